/* SPDX-License-Identifier: Apache-2.0 */
/* Reports WireGuard clients, open hosts, routes with their gateways, and multicast groups. */
#include "core/status/private.h"

/* The most multicast groups listed per network or namespace, since pods can join very many. */
enum { GROUPS_SHOWN = 64 };

static const char *node_text(struct status_ctx *ctx, const struct uid *uid)
{
	const struct peer_row *row = ledger_peer_by_uid(ctx->view, uid);

	return row ? out_text(ctx->out, "%s", row->name)
		   : out_text(ctx->out, "forgotten-%02x%02x", uid->b[0], uid->b[1]);
}

static Weft__Local__Client *client_of(struct status_ctx *ctx, const struct access_entry *entry)
{
	Weft__Local__Client *client = OUT_NEW(ctx->out, client);

	client->name = out_text(ctx->out, "%s", entry->client.name);
	client->address = report_text_ip4(ctx, entry->client.address);
	client->node = node_text(ctx, &entry->nodes[0]);
	client->has_exit = entry->client.has_exit;
	client->networks = out_text(ctx->out, "%s", entry->scopes);
	return client;
}

static bool has_pod(const struct status_ctx *ctx, const char *scope)
{
	for (struct named_pod pod = { 0 }; names_next_pod(ctx->policy, &pod);)
		if (scope_has_container(scope, pod.identity))
			return true;
	return false;
}

/* A misspelt network would leave the real one without its exit. */
static const char *find_empty_scopes(struct status_ctx *ctx, const char *scopes)
{
	char scope[NAME_LEN_MAX + 1];
	const char *list = "";

	while (ctx->access->want.is_complete && access_next_scope(&scopes, scope))
		if (!has_pod(ctx, scope))
			list = out_text(ctx->out, "%s%s%s", list, *list ? "," : "", scope);
	return list;
}

Weft__Local__Route *report_access_route(struct status_ctx *ctx, const struct access_entry *entry)
{
	const struct uid *through = routes_gateway(ctx->access, entry, &ctx->settings->uid);
	Weft__Local__Route *route = OUT_NEW(ctx->out, route);

	route->prefix = entries_uses_front(entry)
				? "default"
				: out_text(ctx->out, "%s/%u",
					   report_text_ip(ctx, entry->route.prefix.ip),
					   entry->route.prefix.len);
	route->scopes = out_text(ctx->out, "%s", entry->scopes);
	if (entry->kind == ACCESS_EXIT)
		route->empty_scopes = find_empty_scopes(ctx, entry->scopes);
	if (through && !routes_gateway_is_down(ctx->access, through))
		route->through = node_text(ctx, through);
	route->gateways = out_list(ctx->out, entry->n_nodes);
	for (size_t i = 0; i < entry->n_nodes; i++) {
		Weft__Local__Gateway *gateway = OUT_NEW(ctx->out, gateway);

		gateway->node = node_text(ctx, &entry->nodes[i]);
		gateway->down = routes_gateway_is_down(ctx->access, &entry->nodes[i]);
		gateway->left = !ledger_member(ctx->view, &entry->nodes[i]);
		gateway->waits = agreements_are_awaited(ctx->access, entry, &entry->nodes[i], NULL);
		route->gateways[route->n_gateways++] = gateway;
	}
	return route;
}

static const char *guests_text(struct status_ctx *ctx, const struct access_entry *host)
{
	const char *text = "";

	for (size_t i = 0; i < host->host.n_guests; i++)
		text = out_text(ctx->out, "%s%s%s", text, i ? "," : "",
				node_text(ctx, &host->host.guests[i]));
	return text;
}

static Weft__Local__OpenHost *host_of(struct status_ctx *ctx, const struct access_entry *entry)
{
	Weft__Local__OpenHost *host = OUT_NEW(ctx->out, open_host);

	host->node = node_text(ctx, &entry->nodes[0]);
	host->scopes = out_text(ctx->out, "%s", entry->scopes);
	host->guests = guests_text(ctx, entry);
	host->waits = agreements_are_awaited(ctx->access, entry, &entry->nodes[0], NULL);
	return host;
}

static Weft__Local__Multicast *multicast_of(struct status_ctx *ctx,
					    const struct access_entry *entry)
{
	struct address_list joins = multicast_joins(ctx->access, entry, &ctx->out->arena);
	Weft__Local__Multicast *multicast = OUT_NEW(ctx->out, multicast);

	multicast->scope = out_text(ctx->out, "%s", entry->scopes);
	multicast->groups = out_list(ctx->out, GROUPS_SHOWN);
	for (size_t i = 0; i < joins.n && multicast->n_groups < GROUPS_SHOWN;) {
		Weft__Local__Group *group = OUT_NEW(ctx->out, group);
		uint32_t address = joins.items[i];

		group->address = report_text_ip4(ctx, address);
		for (; i < joins.n && joins.items[i] == address; i++)
			group->listeners++;
		multicast->groups[multicast->n_groups++] = group;
	}
	return multicast;
}

static void list_entries(struct status_ctx *ctx, Weft__Local__Status *report)
{
	const struct ledger_config *config = &ctx->view->config;

	report->clients = out_list(ctx->out, config->n_access);
	report->routes = out_list(ctx->out, config->n_access);
	report->open_hosts = out_list(ctx->out, config->n_access);
	report->multicast = out_list(ctx->out, config->n_access);
	FOR_EACH_ENTRY (entry, config)
		switch (entry->kind) {
		case ACCESS_CLIENT:
			report->clients[report->n_clients++] = client_of(ctx, entry);
			break;
		case ACCESS_ROUTE:
		case ACCESS_EXIT:
			report->routes[report->n_routes++] = report_access_route(ctx, entry);
			break;
		case ACCESS_HOST:
			report->open_hosts[report->n_open_hosts++] = host_of(ctx, entry);
			break;
		case ACCESS_MULTICAST:
			report->multicast[report->n_multicast++] = multicast_of(ctx, entry);
			break;
		case ACCESS_PORTS: /* report_ports() lists them */
			break;
		}
}

static void list_node_routes(struct status_ctx *ctx, Weft__Local__Status *report)
{
	const struct want_nodes *nodes = &ctx->access->nodes.want;

	report->node_routes = out_list(ctx->out, nodes->n);
	for (size_t i = 0; i < nodes->n; i++) {
		const struct uid *node = flow_owner_of(ctx->policy, nodes->items[i].ip);
		Weft__Local__Route *route = OUT_NEW(ctx->out, route);

		if (!node || nodes->items[i].state != GATEWAY_ELSEWHERE)
			continue;
		route->prefix = report_text_ip(ctx, nodes->items[i].prefix.ip);
		route->scopes = "all";
		route->through = node_text(ctx, node);
		report->node_routes[report->n_node_routes++] = route;
	}
}

static const char *absence_text(size_t n_dead, size_t n_left)
{
	if (n_left == 0)
		return n_dead == 1 ? "is down or cut off" : "are down or cut off";
	if (n_left < n_dead)
		return "are down or have left the cluster";
	return n_left == 1 ? "has left the cluster" : "have left the cluster";
}

static void add_dead_gateways(struct status_ctx *ctx, Weft__Local__Status *report,
			      const Weft__Local__Route *route)
{
	struct fault_draft fault = { *route->through ? FAULT_GATEWAY_DOWN : FAULT_NO_GATEWAY };
	const char *to = strcmp(route->prefix, "default") == 0 ? "the internet" : route->prefix;
	const char *dead = NULL;
	size_t n_dead = 0, n_left = 0;

	for (size_t i = 0; i < route->n_gateways; i++) {
		if (!route->gateways[i]->down)
			continue;
		fault.node = route->gateways[i]->node;
		n_left += route->gateways[i]->left != 0;
		dead = n_dead++ ? out_text(ctx->out, "%s and %s", dead, fault.node) : fault.node;
	}
	if (!dead)
		return;
	if (*route->through)
		fault.what = out_text(ctx->out, "the route to %s has lost its gateway%s %s", to,
				      plural(n_dead), dead);
	else
		fault.what = out_text(ctx->out, "the route to %s has no gateway: %s %s", to, dead,
				      absence_text(n_dead, n_left));
	if (n_left == n_dead)
		fault.next = "give the route new gateways with 'weftctl route add', or delete it "
			     "with 'weftctl route remove'";
	report_add(ctx, report, fault);
}

static const char *offer_text(struct status_ctx *ctx, const struct access_entry *offer)
{
	const char *guests = offer->kind == ACCESS_HOST ? guests_text(ctx, offer) : "";
	const char *title = out_text(ctx->out, "%s", entries_title(TEXT_BUF(ENTRY), offer));

	if (offer->kind == ACCESS_CLIENT)
		return out_text(ctx->out, "the exit of the %s", title);
	if (offer->kind == ACCESS_HOST)
		title = out_text(ctx->out, "route to %s", node_text(ctx, &offer->nodes[0]));
	return out_text(ctx->out, "the %s for %s%s%s", title, offer->scopes,
			*offer->scopes && *guests ? " and " : "", guests);
}

static void list_waiting(struct status_ctx *ctx, Weft__Local__Status *report)
{
	const struct ledger_config *config = &ctx->view->config;

	report->standalone = config_is_standalone(ctx->settings);
	report->waiting = out_list(ctx->out, config->n_access * ACCESS_GATEWAYS_MAX);
	FOR_EACH_ENTRY (entry, config)
		for (size_t i = 0; i < entry->n_nodes; i++) {
			Weft__Local__Waiting *one;
			uint32_t clause;

			if (!agreements_are_awaited(ctx->access, entry, &entry->nodes[i], &clause))
				continue;
			one = report->waiting[report->n_waiting++] = OUT_NEW(ctx->out, waiting);
			one->node = node_text(ctx, &entry->nodes[i]);
			one->clause = clause;
			one->what = out_printable(ctx->out, offer_text(ctx, entry));
			report_add(ctx, report,
				   (struct fault_draft){ FAULT_WAITING, one->node,
							 .detail = one->what });
		}
}

void report_access(struct status_ctx *ctx, Weft__Local__Status *report)
{
	const struct access_report *kernel = ctx->access->report;

	list_entries(ctx, report);
	list_node_routes(ctx, report);
	list_waiting(ctx, report);
	for (size_t i = 0; i < report->n_routes; i++)
		add_dead_gateways(ctx, report, report->routes[i]);
	report_ports(ctx, report);
	if (report->n_publications > 0 && !front_exit(ctx->access))
		add_dead_gateways(ctx, report, report->publications[0]->route);
	for (enum access_part part = 0; kernel && part < ACCESS_PARTS; part++)
		if (*kernel->error[part])
			report_add(ctx, report,
				   (struct fault_draft){ FAULT_ACCESS, .node = ctx->settings->name,
							 .why = kernel->error[part] });
}

void report_access_metrics(struct status_ctx *ctx, struct scrape *scrape)
{
	const struct access_report *kernel = ctx->access->report;
	Weft__Local__Status *all = OUT_NEW(ctx->out, status);

	list_entries(ctx, all);
	for (size_t i = 0; kernel && i < kernel->n_handshakes; i++) {
		const struct client_handshake *last = &kernel->handshakes[i];
		const struct access_entry *client = entries_client_at(&ctx->view->config, last->ip);

		if (client)
			metrics_add(scrape, METRIC_CLIENT_HANDSHAKE, client->client.name,
				    last->at_s);
	}
	for (size_t i = 0; i < all->n_routes; i++)
		for (size_t k = 0; k < all->routes[i]->n_gateways; k++) {
			const Weft__Local__Gateway *gateway = all->routes[i]->gateways[k];
			struct metric_sample sample = { METRIC_GATEWAY_UP,
							{ all->routes[i]->prefix, gateway->node },
							!gateway->down };

			metrics_add_sample(scrape, sample);
		}
	for (size_t i = 0; i < all->n_multicast; i++)
		for (size_t k = 0; k < all->multicast[i]->n_groups; k++) {
			const Weft__Local__Group *group = all->multicast[i]->groups[k];
			struct metric_sample sample = { METRIC_GROUP_LISTENERS,
							{ all->multicast[i]->scope,
							  group->address },
							group->listeners };

			metrics_add_sample(scrape, sample);
		}
}
