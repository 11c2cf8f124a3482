/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers shared by the client, route, publish and multicast commands. */
#include "cli/cli.h"
#include "cli/print.h"
#include "core/ledger/ledger.h"

static void add_scopes(const struct call *call, struct access_entry *entry, const char *option,
		       const char *list, const char *prefix)
{
	for (char *rest = arena_strdup(call->arena, list), *name; (name = strsep(&rest, ","));) {
		struct access_entry one = { 0 };
		size_t len = strlen(entry->scopes), room = sizeof(entry->scopes) - len;

		if (!text_is_node_name(name, ACCESS_NAME_MAX))
			die(call, EXIT_USAGE,
			    "--%s %.80s: expected a comma-separated list of names", option, list);
		snprintf(one.scopes, sizeof(one.scopes), "%s%s", prefix, name);
		if (!entries_share_scope(entry, &one) &&
		    snprintf(entry->scopes + len, room, "%s%s", len ? "," : "", one.scopes) >=
			    (int)room)
			die(call, EXIT_USAGE,
			    "the list of names is too long: the limit is %d characters",
			    NAME_LEN_MAX);
	}
}

void access_read_scopes(const struct call *call, struct access_entry *entry)
{
	for (size_t i = 0; i < call->networks.n; i++)
		add_scopes(call, entry, "network", call->networks.items[i], "");
	if (call->ns)
		add_scopes(call, entry, "namespace", call->ns, SCOPE_NAMESPACE);
	if (!*entry->scopes && !(entry->kind == ACCESS_HOST && call->node))
		die(call, EXIT_USAGE,
		    "'%s' needs --network NAME, or --namespace NAME in Kubernetes%s",
		    call->verb->name,
		    entry->kind == ACCESS_CLIENT ? "; 'weftctl names' lists the networks" : "");
}

/* Warns if a network given with --network has no containers, which often means that its name is
 * wrong. For example, Docker Compose turns the network "backend" of the project "shop" into
 * "shop_backend". We therefore suggest a network whose name contains the given name. */
void access_note_empty_networks(const struct call *call, const struct access_entry *entry)
{
	const Weft__Local__Status *status = client_ask_status(call, 0);
	char scope[NAME_LEN_MAX + 1];

	if (!status->names || call->json)
		return;
	status = client_ask_status(call, WITH_CONTAINERS);
	for (const char *list = entry->scopes; access_next_scope(&list, scope);) {
		bool is_used = begins_with(scope, SCOPE_NAMESPACE);
		const char *advice = "if it is a Docker bridge, give it the driver weft";

		for (size_t i = 0; i < status->n_containers; i++) {
			const char *network = status->containers[i]->network;

			is_used |= strcmp(network, scope) == 0;
			if (strstr(network, scope))
				advice = arena_printf(call->arena, "did you mean %s?", network);
		}
		if (!is_used)
			show_error("no container is on a Weft network called %s; %s", scope,
				   advice);
	}
}

struct uid access_find_node(const struct call *call, const struct rows *rows, const char *name)
{
	for (size_t i = 0; i < rows->n_peers; i++)
		if (rows->peers[i].status == PEER_ATTACHED &&
		    strcmp(rows->peers[i].name, name) == 0)
			return rows->peers[i].uid;
	die(call, EXIT_FAILED, "the cluster has no node '%.80s'; see 'weftctl peers'", name);
}

const char *access_node_name(const struct rows *rows, const struct uid *uid)
{
	for (size_t i = 0; i < rows->n_peers; i++)
		if (rows->peers[i].status == PEER_ATTACHED && uid_eq(&rows->peers[i].uid, uid))
			return rows->peers[i].name;
	return NULL;
}

void access_read_nodes(const struct call *call, const struct rows *rows, const char *list,
		       struct access_entry *entry)
{
	for (char *rest = arena_strdup(call->arena, list), *name; (name = strsep(&rest, ","));) {
		struct uid node = access_find_node(call, rows, name);

		if (entry->n_nodes == ACCESS_GATEWAYS_MAX || access_has_node(entry, &node))
			die(call, EXIT_USAGE, "give at most %d gateways, without duplicates",
			    ACCESS_GATEWAYS_MAX);
		entry->nodes[entry->n_nodes++] = node;
	}
}

const Weft__Local__QueryNode *access_ask_node(const struct call *call, const char *name,
					      bool is_here)
{
	const Weft__Local__Query *query =
		client_query_try(call, WEFT__LOCAL__QUERY_ASK__TOPIC__CLIENTS, is_here, NULL);

	for (size_t i = 0; query && i < query->n_nodes; i++)
		if (query->nodes[i]->answered && strcmp(query->nodes[i]->name, name) == 0)
			return query->nodes[i];
	return NULL;
}

static const char *gateway_remark(const Weft__Local__Gateway *gateway)
{
	if (gateway->left)
		return " (left)";
	if (gateway->down)
		return " (down)";
	return gateway->waits ? " (waiting)" : "";
}

const char *access_gateways_text(struct arena *arena, const Weft__Local__Route *route)
{
	const char *text = NULL;

	for (size_t i = 0; i < route->n_gateways; i++)
		text = print_list_add(arena, text, "%s%s", route->gateways[i]->node,
				      gateway_remark(route->gateways[i]));
	return text ?: "-";
}

void access_note_front(const struct call *call, const struct rows *before,
		       const struct access_entry *added)
{
	const struct access_entry *old = entries_front(before->config);
	const Weft__Local__Status *status = client_ask_status(call, WITH_PEERS);
	const char *name = added->n_nodes ? access_node_name(before, &added->nodes[0]) : NULL;

	for (size_t i = 0; name && i < status->n_peers; i++)
		if (status->peers[i]->behind_nat && strcmp(status->peers[i]->name, name) == 0)
			show_error("%s is behind NAT: exits use its router's address, and that "
				   "router must forward each published port",
				   name);
	if (old && added->n_nodes > 0 &&
	    (old->n_nodes != added->n_nodes ||
	     memcmp(old->nodes, added->nodes, old->n_nodes * sizeof(*old->nodes)) != 0))
		show_sentence("all other exits and published ports now use the same nodes");
}

void access_note_unrouted(const char *containers)
{
	show_error("this does not work for %s, whose default route Weft does not have; see "
		   "'weftctl status'",
		   containers);
}

/* Returns the entry with the nodes that root means. A command without `via` means this node only if
 * root has already agreed that it is a front node. A stolen manager may have listed it. */
static struct access_entry as_meant(const struct call *call, const struct access_entry *typed)
{
	const Weft__Local__Status *status;
	struct access_entry entry = *typed;
	struct rows rows;

	if (entry.n_nodes > 0 || !entries_uses_front(&entry))
		return entry;
	status = client_ask_status(call, 0);
	rows = ledger_fetch(call);
	FOR_EACH_ENTRY (other, rows.config)
		if (entries_uses_front(other) && !access_agree_waits(status, other, status->name)) {
			entry.n_nodes = other->n_nodes;
			memcpy(entry.nodes, other->nodes, sizeof(entry.nodes));
		}
	return entry;
}

/* We agree to the entry as it was typed, if it names this node. What else the ledger has in it goes
 * on waiting. */
void access_add(const struct call *call, const struct access_entry *entry)
{
	struct access_entry meant = as_meant(call, entry);
	const Weft__Local__Status *status;

	ledger_send(call, &(struct command){ .op = COMMAND_ACCESS, .access = { *entry } });
	status = client_ask_status(call, 0);
	if (status->n_waiting > 0 && meant.n_nodes > 0)
		ledger_agree(call, &meant, false);
}

void access_remove(const struct call *call, const struct access_entry *entry)
{
	ledger_send(call, &(struct command){ .op = COMMAND_ACCESS, .access = { *entry, true } });
}

/* Formats a route's prefix for a WireGuard client's AllowedIPs, from which wg-quick creates routes
 * into the tunnel. A laptop that is currently on the routed LAN already has a direct route for the
 * same prefix, and wg-quick would fail on the duplicate. We therefore widen the prefix of a private
 * LAN by one bit (a /24 becomes a /23). The laptop's direct route is then more specific, and wins
 * whenever it exists. */
const char *access_allowed_ips(struct arena *arena, struct ip_prefix route)
{
	uint32_t ip = ip_to4(&route.ip);
	bool is_private = ip >> 24 == 10 || ip >> 20 == 0xac1 || ip >> 16 == 0xc0a8;

	if ((is_private && route.len > 16 && route.len < 32) || route.len == 64) {
		route.len--;
		route.ip = ip_prefix_first(route);
	}
	return arena_printf(arena, "%s/%u", text_ip(TEXT_BUF(IP), route.ip.b, route.ip.len),
			    route.len);
}

static const char *way_text(struct arena *arena, const Weft__Local__Route *route)
{
	return *route->through ? arena_printf(arena, "through %s", route->through)
			       : "without a gateway";
}

void access_print_status(struct arena *arena, const Weft__Local__Status *status)
{
	struct client_query_names clients = { 0 };
	const char *routes = NULL, *scopes = NULL;
	const Weft__Local__Route *exit = NULL;

	for (size_t i = 0; i < status->n_clients; i++)
		client_query_names_add(&clients, status->clients[i]->name);
	for (size_t i = 0; i < status->n_routes; i++) {
		const Weft__Local__Route *route = status->routes[i];

		if (strcmp(route->prefix, "default") == 0)
			exit = route;
		else
			routes = print_list_add(arena, routes, "%s %s", route->prefix,
						way_text(arena, route));
	}
	for (size_t i = 0; i < status->n_open_hosts; i++)
		routes = print_list_add(arena, routes, "the host %s", status->open_hosts[i]->node);
	for (size_t i = 0; i < status->n_multicast; i++) {
		const Weft__Local__Multicast *multicast = status->multicast[i];

		scopes = print_list_add(arena, scopes, "%s (%zu group%s)", multicast->scope,
					multicast->n_groups, plural(multicast->n_groups));
	}
	if (clients.n > 0)
		print_paragraph("clients", "%s",
				client_query_names_text(TEXT_BUF(NAMES), &clients));
	for (size_t i = 0; i < status->n_publications; i++) {
		const Weft__Local__Publication *one = status->publications[i];

		print_paragraph(i ? "" : "published", "%s on %s -> %s", one->ports,
				*one->route->through ? one->route->through : "no node",
				*one->why ? "no target" : one->targets);
	}
	if (exit)
		print_paragraph("exit", "%s for %s%s%s", way_text(arena, exit), exit->scopes,
				*exit->empty_scopes ? "; nothing runs in " : "",
				exit->empty_scopes);
	if (routes)
		print_paragraph("routes", "%s", routes);
	if (scopes)
		print_paragraph("multicast", "%s", scopes);
}
