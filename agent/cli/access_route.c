/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl route add`, `list` and `remove`, which manage routes to a host or to the LAN behind
 * it. */
#include "cli/cli.h"
#include "cli/print.h"
#include "core/ledger/ledger.h"

static struct access_entry read_prefix(const struct call *call)
{
	struct ip_prefix prefix = { 0 };
	struct ip first;

	if (text_parse_ip(call->arg, prefix.ip.b, &prefix.ip.len))
		prefix = ip_prefix_of_host(prefix.ip);
	else if (!text_parse_network(call->arg, prefix.ip.b, &prefix.ip.len, &prefix.len))
		die(call, EXIT_USAGE, "expected a prefix like 192.168.1.0/24, got '%.80s'",
		    call->arg);
	first = ip_prefix_first(prefix);
	if (!ip_eq(&first, &prefix.ip))
		die(call, EXIT_USAGE, "%s has host bits; did you mean %s/%u?", call->arg,
		    text_ip(TEXT_BUF(IP), first.b, first.len), prefix.len);
	return (struct access_entry){ ACCESS_ROUTE, .route = { prefix } };
}

/* A node's name has a letter, and neither a slash nor a colon. */
static bool names_host(const struct call *call)
{
	return !call->args[1] && text_is_node_name(call->arg, NAME_LEN_MAX) &&
	       call->arg[strspn(call->arg, "0123456789.")];
}

static struct access_entry read_host(const struct call *call, const struct rows *rows)
{
	return (struct access_entry){ ACCESS_HOST, .n_nodes = 1,
				      .nodes = { access_find_node(call, rows, call->arg) } };
}

/* A WireGuard client tunnels only the prefixes in its own AllowedIPs, which we cannot change
 * remotely. Tell the user which clients have gained access to this route, and so need the prefix
 * added by hand. */
static void advise_clients(const struct call *call, const struct ledger_config *before,
			   const struct access_entry *route)
{
	const struct access_entry *old = entries_find(before, route);
	struct client_query_names clients = { 0 };

	FOR_EACH_ENTRY (client, before)
		if (client->kind == ACCESS_CLIENT && entries_share_scope(client, route) &&
		    !(old && entries_share_scope(client, old)))
			client_query_names_add(&clients, client->client.name);
	if (clients.n > 0)
		show_sentence("to use it from %s, append %s to AllowedIPs there",
			      client_query_names_text(TEXT_BUF(NAMES), &clients),
			      access_allowed_ips(call->arena, route->route.prefix));
}

static void name_losers(const struct access_entry *old, const struct access_entry *route)
{
	struct access_entry one = { 0 };

	for (const char *list = old ? old->scopes : ""; access_next_scope(&list, one.scopes);)
		if (!entries_share_scope(&one, route))
			show_sentence("it is no longer open to %s", one.scopes);
}

static void read_guests(const struct call *call, const struct rows *rows, struct access_entry *host)
{
	for (char *rest = arena_strdup(call->arena, call->node), *name;
	     (name = strsep(&rest, ","));) {
		struct uid guest = access_find_node(call, rows, name);

		if (host->host.n_guests == ACCESS_GUESTS_MAX)
			die(call, EXIT_USAGE, "give at most %d nodes", ACCESS_GUESTS_MAX);
		host->host.guests[host->host.n_guests++] = guest;
	}
}

static void name_lost_guests(const struct rows *rows, const struct access_entry *old,
			     const struct access_entry *host)
{
	for (size_t i = 0; old && i < old->host.n_guests; i++) {
		const char *name = access_node_name(rows, &old->host.guests[i]);
		bool stays = false;

		for (size_t k = 0; k < host->host.n_guests; k++)
			stays |= uid_eq(&old->host.guests[i], &host->host.guests[k]);
		if (name && !stays)
			show_sentence("it is no longer open to the host %s", name);
	}
}

static enum exit_status open_host(const struct call *call)
{
	struct rows rows = ledger_fetch(call);
	struct access_entry host = read_host(call, &rows);
	const struct access_entry *old = entries_find(rows.config, &host);
	bool waits;

	access_read_scopes(call, &host);
	if (call->node)
		read_guests(call, &rows, &host);
	access_add(call, &host);
	waits = access_agree_advise(call, &rows, &host);
	if (call->json) {
		json_end(call, json_with("added", call->arg));
		return EXIT_OK;
	}
	show_sentence("%s%s%s %s reach %s.node.weft on every port that its firewall allows",
		      host.scopes, *host.scopes && call->node ? " and " : "", call->node ?: "",
		      waits ? "will then" : "can", call->arg);
	name_losers(old, &host);
	name_lost_guests(&rows, old, &host);
	access_note_empty_networks(call, &host);
	return EXIT_OK;
}

static bool names_internet(const struct call *call)
{
	return strcmp(call->arg, "default") == 0 || strcmp(call->arg, "0.0.0.0/0") == 0 ||
	       strcmp(call->arg, "::/0") == 0;
}

static enum exit_status add_exit(const struct call *call)
{
	struct access_entry exit = { ACCESS_EXIT };
	const Weft__Local__Status *status;
	struct rows rows;
	bool waits;

	if (call->args[1] && (!call->args[2] || strcmp(call->args[1], "via") != 0))
		die(call, EXIT_USAGE, "usage: weftctl route add default via NODES --network NAME");
	access_read_scopes(call, &exit);
	rows = ledger_fetch(call);
	if (call->args[1])
		access_read_nodes(call, &rows, call->args[2], &exit);
	access_add(call, &exit);
	waits = access_agree_advise(call, &rows, &exit);
	if (call->json) {
		json_end(call, json_with("added", call->arg));
		return EXIT_OK;
	}
	status = client_ask_status(call, WITH_CONTAINERS);
	for (size_t i = 0; i < status->n_routes; i++)
		if (strcmp(status->routes[i]->prefix, "default") == 0)
			show_sentence(
				"%s %s the internet through %s, and no longer its own LAN or host",
				exit.scopes, waits ? "will then reach" : "now reaches",
				status->routes[i]->gateways[0]->node);
	access_note_front(call, &rows, &exit);
	if (*status->unrouted)
		access_note_unrouted(status->unrouted);
	access_note_empty_networks(call, &exit);
	return EXIT_OK;
}

static enum exit_status run_add(const struct call *call)
{
	struct access_entry route;
	struct rows rows;
	bool waits;

	if (call->node && (names_internet(call) || !names_host(call)))
		die(call, EXIT_USAGE, "--node goes only with 'route add NODE'");
	if (names_internet(call))
		return add_exit(call);
	if (names_host(call))
		return open_host(call);
	route = read_prefix(call);
	if (!call->args[1] || !call->args[2] || strcmp(call->args[1], "via") != 0)
		die(call, EXIT_USAGE, "usage: weftctl route add PREFIX via NODES --network NAME");
	access_read_scopes(call, &route);
	rows = ledger_fetch(call);
	access_read_nodes(call, &rows, call->args[2], &route);
	if (route.route.prefix.ip.len == 16 && !*client_ask_status(call, 0)->range6)
		die(call, EXIT_FAILED, "pods have no IPv6 here: set WEFT_FAMILIES=v4,v6 first");
	access_add(call, &route);
	waits = access_agree_advise(call, &rows, &route);
	if (call->json) {
		json_end(call, json_with("added", call->arg));
		return EXIT_OK;
	}
	show_sentence("%s %s open to %s through %s", call->arg, waits ? "will then be" : "is",
		      route.scopes, call->args[2]);
	name_losers(entries_find(rows.config, &route), &route);
	advise_clients(call, rows.config, &route);
	access_note_empty_networks(call, &route);
	return EXIT_OK;
}

const struct verb verb_route_add = {
	.name = "route add",
	.arg = "NODE|PREFIX [via NODES]",
	.options = { "network", "namespace", "node" },
	.summary = "give containers a way to a host, a LAN or an exit",
	.help = "'route add NODE' opens the services and host ports of that host, such as SSH,\n"
		"which other nodes, their containers and clients cannot otherwise reach.\n\n"
		"'route add PREFIX via NODES' routes traffic for PREFIX through a gateway node.\n"
		"NODES is a comma-separated list of up to four gateways, and the first one that\n"
		"responds is used. The gateway masquerades the traffic, so hosts on the LAN see\n"
		"the gateway's own address.\n\n"
		"'route add default via NODES' adds an exit: all traffic for the internet leaves\n"
		"from that node, or not at all, unless a Docker bridge has the container's\n"
		"default route. The containers then need a route for their own host and its LAN\n"
		"too. Exits and published ports share their NODES.\n\n"
		"Run this on a manager. If it opens another node, run 'weftctl agree' there.\n\n"
		"Use at least one of the options below to say who may use the route. Each accepts\n"
		"a comma-separated list. An existing route for the same host or prefix is\n"
		"replaced, but an exit keeps the networks that it has.\n\n"
		"Options:\n"
		"  --network NAME  Allow the containers and clients of this network.\n"
		"  --namespace NS  Allow the pods of this Kubernetes namespace.\n"
		"  --node NODE     With 'route add NODE', allow the programs of this other host.\n",
	.run = run_add,
};

static void add_row(struct table *table, const Weft__Local__Route *route)
{
	print_table_cell(table, "TO", "%s", route->prefix);
	print_table_cell(table, "VIA", "%s", access_gateways_text(table->arena, route));
	print_table_cell(table, "FOR", "%s", route->scopes);
	print_table_cell(table, "STATE", "%s%s", *route->through ? "through " : "no gateway",
			 route->through)
		->colour = *route->through ? SHOW_PLAIN : SHOW_BAD;
}

static void add_host_row(struct table *table, const Weft__Local__OpenHost *host)
{
	print_table_cell(table, "TO", "%s", host->node);
	print_table_cell(table, "VIA", "-");
	print_table_cell(table, "FOR", "%s%s%s%s", host->scopes,
			 *host->scopes && *host->guests ? " and " : "",
			 *host->guests ? "the host " : "", host->guests);
	print_table_cell(table, "STATE", "%s", host->waits ? "waiting" : "the host is open")
		->colour = host->waits ? SHOW_BAD : SHOW_PLAIN;
}

static enum exit_status run_list(const struct call *call)
{
	const Weft__Local__Status *status = client_ask_status(call, 0);
	struct table table = { call->arena };

	if (call->json) {
		cJSON *json = JSON_FIELD(cJSON_CreateObject(), status, routes);

		json_end(call,
			 JSON_FIELD(JSON_FIELD(json, status, open_hosts), status, node_routes));
	} else if (status->n_routes + status->n_open_hosts + status->n_node_routes == 0) {
		show_line("there are no routes; see 'weftctl route add --help'");
	} else {
		for (size_t i = 0; i < status->n_routes; i++)
			add_row(&table, status->routes[i]);
		for (size_t i = 0; i < status->n_open_hosts; i++)
			add_host_row(&table, status->open_hosts[i]);
		for (size_t i = 0; i < status->n_node_routes; i++)
			add_row(&table, status->node_routes[i]);
		print_table_end(&table);
	}
	return EXIT_OK;
}

const struct verb verb_route_list = {
	.name = "route list",
	.summary = "list the routes and their gateways",
	.help = "Shows each route, its gateways (VIA) and who may use it (FOR). A gateway is\n"
		"marked \"down\" if it does not respond, \"left\" if it is no longer in the\n"
		"cluster, and \"waiting\" if its root has yet to run 'weftctl agree'. Every node\n"
		"chooses a gateway independently, and STATE shows the one that this node uses. In\n"
		"Kubernetes, the list ends with the Nodes that this node reaches at their own\n"
		"addresses through the tunnel.\n",
	.run = run_list,
};

/* After a restore, the ledger can have an entry for a host that has not come back. We therefore go
 * by the name that `weftctl route list` shows, which lists the hosts in the ledger's order. */
static struct access_entry find_open_host(const struct call *call)
{
	const Weft__Local__Status *status = client_ask_status(call, 0);
	struct rows rows = ledger_fetch(call);
	size_t i = 0;

	FOR_EACH_ENTRY (entry, rows.config)
		if (entry->kind == ACCESS_HOST && status->ledger_version >= rows.config->changed &&
		    i < status->n_open_hosts &&
		    strcmp(status->open_hosts[i++]->node, call->arg) == 0)
			return *entry;
	return read_host(call, &rows);
}

static enum exit_status run_remove(const struct call *call)
{
	struct access_entry route = { ACCESS_EXIT };

	if (!names_internet(call))
		route = names_host(call) ? find_open_host(call) : read_prefix(call);
	if ((call->networks.n > 0 || call->ns) && route.kind != ACCESS_EXIT)
		die(call, EXIT_USAGE, "only 'route remove default' takes a network or namespace");
	if (call->networks.n > 0 || call->ns)
		access_read_scopes(call, &route);
	access_remove(call, &route);
	if (call->json)
		json_end(call, json_with("removed", call->arg));
	else if (route.kind == ACCESS_EXIT)
		show_line("the exit is removed%s%s", *route.scopes ? " for " : "", route.scopes);
	else
		show_line("the route to %s is removed", call->arg);
	return EXIT_OK;
}

const struct verb verb_route_remove = {
	.name = "route remove",
	.arg = "NODE|PREFIX",
	.options = { "network", "namespace" },
	.summary = "remove a route",
	.help = "Removes a route that was created with 'weftctl route add'. Run this on a\n"
		"manager. Afterwards, the host NODE is closed again, or traffic for PREFIX leaves\n"
		"through the sender's own node, like any other external traffic.\n\n"
		"'route remove default' removes the exit of all networks, or of those given.\n\n"
		"Options:\n"
		"  --network NAME  With 'default', only this network.\n"
		"  --namespace NS  With 'default', only this Kubernetes namespace.\n",
	.run = run_remove,
};
