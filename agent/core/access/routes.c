/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the gateway for each external route, based on this node's own probes, and lists the pods
 * that may use the route. */
#include "core/access/private.h"

#include <assert.h>
#include <stdlib.h>

#include "base/xalloc.h"
#include "core/api/mutants.h"

enum {
	/* The time that probes need after startup to show which gateways answer. */
	FIRST_VERDICTS_MS = 8000,
	/* Probes are answered by the gateway's agent, but packets are forwarded by its kernel,
	 * which keeps working while the agent restarts. A gateway that stops answering therefore
	 * stays in use for this long, unless another gateway is in better health. */
	RESTART_MS = 15000,
};

static int64_t ms_since(const struct access_ctx *ctx, struct instant then)
{
	return instant_diff_ms(ctx->out->now, then);
}

static bool is_starting(const struct access_ctx *ctx)
{
	return ms_since(ctx, ctx->node->started_at) < FIRST_VERDICTS_MS;
}

enum node_health routes_health_of(const struct access_ctx *ctx, const struct uid *gateway)
{
	const struct member *member = members_by_uid(&ctx->route->member->members, gateway);
	const struct path_verdict *path = verdict_find(ctx->route, gateway);
	enum path_state state = path ? path->state : PATH_UNKNOWN;
	struct instant silent_since;

	if (!ledger_member(ctx->view, gateway) || state == PATH_UNREACHABLE)
		return NODE_HEALTH_DEAD;
	if (uid_eq(gateway, &ctx->settings->uid))
		return NODE_HEALTH_ANSWERS;
	if (!member)
		return is_starting(ctx) ? NODE_HEALTH_UNTESTED : NODE_HEALTH_DEAD;
	if (state == PATH_SILENT)
		silent_since = path->since;
	else if (state == PATH_UNKNOWN && member->suspicion)
		silent_since = member->since;
	else
		return state == PATH_UNKNOWN ? NODE_HEALTH_UNTESTED : NODE_HEALTH_ANSWERS;
	return ms_since(ctx, silent_since) < RESTART_MS ? NODE_HEALTH_JUST_SILENT
							: NODE_HEALTH_DEAD;
}

bool routes_gateway_is_down(const struct access_ctx *ctx, const struct uid *gateway)
{
	return routes_health_of(ctx, gateway) < NODE_HEALTH_UNTESTED;
}

/* Chooses the healthiest gateway, or the first listed among equals. A node that is itself one of
 * the route's gateways always chooses itself, because two gateways that chose each other would pass
 * packets back and forth. */
const struct uid *routes_gateway(const struct access_ctx *ctx, const struct access_entry *route,
				 const struct uid *from)
{
	enum node_health best = NODE_HEALTH_DEAD;
	const struct uid *chosen = NULL;

	if (entries_uses_front(route))
		return front_node(ctx);
	if (RULE(gateway_uses_itself, access_has_node(route, from)))
		return from;
	for (size_t i = 0; i < route->n_nodes; i++) {
		enum node_health health = routes_health_of(ctx, &route->nodes[i]);

		if (health > best) {
			best = health;
			chosen = &route->nodes[i];
		}
	}
	return chosen;
}

/* Returns true if the agent has just started, and the first gateway in the route's list that is not
 * known to be down has yet to answer a probe. Choosing now could move traffic to a backup gateway
 * merely because it answered sooner, so the kernel's existing route is kept. */
bool routes_is_too_early(const struct access_ctx *ctx, const struct access_entry *route)
{
	for (size_t i = 0; is_starting(ctx) && i < route->n_nodes; i++) {
		enum node_health health = routes_health_of(ctx, &route->nodes[i]);

		if (health >= NODE_HEALTH_UNTESTED)
			return health == NODE_HEALTH_UNTESTED;
	}
	return false;
}

static struct want_gateway choose_gateway(const struct access_ctx *ctx,
					  const struct access_entry *route)
{
	const struct uid *gateway = routes_gateway(ctx, route, &ctx->settings->uid);
	struct want_gateway want = { route->route.prefix, GATEWAY_NONE };

	if (gateway == &ctx->settings->uid)
		want.state = GATEWAY_HERE;
	else if (routes_is_too_early(ctx, route))
		want.state = GATEWAY_UNDECIDED;
	else if (gateway && (want.ip = flow_node_address(ctx->policy, gateway)))
		want.state = GATEWAY_ELSEWHERE;
	return want;
}

static void log_choice(struct access_ctx *ctx, const struct access_entry *route,
		       enum gateway_state state)
{
	const struct uid *gateway = routes_gateway(ctx, route, &ctx->settings->uid);

	if (state == GATEWAY_NONE)
		out_log(ctx->out, TRACE_WARN, "the %s has no gateway -> its packets are refused",
			entries_title(TEXT_BUF(ENTRY), route));
	else if (gateway && state != GATEWAY_UNDECIDED)
		out_log(ctx->out, TRACE_INFO, "%s -> through %s",
			entries_title(TEXT_BUF(ENTRY), route), node_name_of(ctx->node, gateway));
}

/* Packets for a route's network wake no pair, since their destination is outside the range, and a
 * standby gets none at all. If any pod uses the route, we therefore keep its gateways awake. */
static void watch_gateways(struct access_ctx *ctx, const struct access_entry *route, size_t index)
{
	bool is_used = index < ctx->want.n_routes && ctx->want.routes[index].pods.n > 0;

	for (size_t i = 0; is_used && i < route->n_nodes; i++)
		peers_wake(ctx->route, &route->nodes[i]);
}

bool routes_run(struct access_ctx *ctx)
{
	bool has_changed = false;
	size_t n = 0;

	FOR_EACH_ENTRY (entry, &ctx->view->config) {
		struct want_gateway now, *was;

		if (entry->kind != ACCESS_ROUTE)
			continue;
		if (!ctx->gateways)
			ctx->gateways = xcalloc(ACCESS_ENTRIES_MAX, sizeof(*ctx->gateways));
		assert(n < ACCESS_ENTRIES_MAX);
		watch_gateways(ctx, entry, n);
		now = choose_gateway(ctx, entry);
		was = &ctx->gateways[n++];
		if (ip_prefix_eq(was->prefix, now.prefix) && was->state == now.state &&
		    was->ip == now.ip)
			continue;
		*was = now;
		has_changed = true;
		log_choice(ctx, entry, now.state);
	}
	return has_changed || n != ctx->want.n_routes;
}

/* ---- who may use a route */

static bool leads_to(const struct access_ctx *ctx, const struct access_entry *entry,
		     const struct ip *to, bool is_from_client)
{
	if (entry->kind == ACCESS_EXIT)
		return !is_from_client && front_is_internet(ctx, to);
	return entry->kind == ACCESS_ROUTE && ip_prefix_has(entry->route.prefix, to);
}

const struct access_entry *routes_of_flow(const struct access_ctx *ctx, const struct flow *flow)
{
	struct ip from = flow_end_twin(ctx->policy, &flow->from, 4);
	bool is_client = entries_client_at(&ctx->view->config, ip_to4(&from));

	FOR_EACH_ENTRY (entry, &ctx->view->config)
		if (leads_to(ctx, entry, &flow->to, is_client) &&
		    scope_may_use(ctx, entry, ip_to4(&from)))
			return entry;
	return NULL;
}

static struct address_list list_pods(struct access_ctx *ctx, const struct access_entry *route)
{
	struct access_entry agreed = agreements_narrow(ctx, route);

	return access_has_node(route, &ctx->settings->uid) ? scope_list_cluster(ctx, &agreed)
							   : scope_list_local(ctx, route);
}

void routes_want(struct access_ctx *ctx)
{
	const struct ledger_config *config = &ctx->view->config;
	struct want_access_route *routes =
		arena_array(&ctx->arena, config->n_access, sizeof(*routes));
	size_t n = 0;

	FOR_EACH_ENTRY (entry, config)
		if (entry->kind == ACCESS_ROUTE) {
			/* Or the pods would get another route than theirs. */
			assert(ip_prefix_eq(ctx->gateways[n].prefix, entry->route.prefix));
			routes[n] = (struct want_access_route){ ctx->gateways[n],
								list_pods(ctx, entry) };
			n++;
		}
	ctx->want.routes = routes;
	ctx->want.n_routes = n;
}
