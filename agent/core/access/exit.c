/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Confines the pods that have an exit. Such a pod is usually the one that the internet visits, and
 * so the likeliest to be broken into. It reaches other pods, its routes and the front node, and
 * nothing else: neither this host, nor its LAN, nor its line.
 *
 * The list of these pods comes from agreed.log and not from the ledger, which may be missing.
 */
#include "core/access/private.h"

static void add_address(struct scope_addresses *list, uint32_t address)
{
	if (address)
		*VEC_PUSH(list->items, list->n, list->cap) = address;
}

static struct address_list list_nodes(struct access_ctx *ctx)
{
	const struct members *members = &ctx->route->member->members;
	struct scope_addresses found = { 0 };

	for (size_t i = 0; !config_is_standalone(ctx->settings) && i < members->n; i++) {
		const struct peer_row *row = ledger_member(ctx->view, &members->slots[i]->uid);
		struct member_body body;

		if (!row || !*row->node_ref)
			continue;
		gossip_body(ctx->route->member, members->slots[i], &body);
		add_address(&found, ip_to4(&body.vtep_ip));
		add_address(&found, ip_to4(&body.node_ip));
	}
	return scope_finish_list(&found, &ctx->arena);
}

/* A client has rules of its own, which open nothing but its routes. */
void exit_want(struct access_ctx *ctx)
{
	struct scope_addresses pods = { 0 }, off_lan = { 0 };
	struct want_access *want = &ctx->want;
	struct access_entry exit = { ACCESS_EXIT };
	struct address_list local = { 0 };

	memcpy(exit.scopes, ctx->agreements.record.exit_scopes, sizeof(exit.scopes));
	want->exit.is_used = *exit.scopes;
	if (want->exit.is_used)
		local = scope_list_local(ctx, &exit);
	for (size_t i = 0; i < local.n; i++)
		if (!entries_client_at(&ctx->view->config, local.items[i])) {
			add_address(&pods, local.items[i]);
			add_address(&off_lan, local.items[i]);
		}
	for (size_t i = 0; i < want->n_clients; i++)
		add_address(&off_lan, want->clients[i].ip);
	want->exit.pods = scope_finish_list(&pods, &ctx->arena);
	want->off_lan = scope_finish_list(&off_lan, &ctx->arena);
	if (want->exit.pods.n > 0)
		want->exit.nodes = list_nodes(ctx);
}

const struct peer_row *exit_confines(struct access_ctx *ctx, const struct flow *flow)
{
	struct ip from4 = flow_end_twin(ctx->policy, &flow->from, 4);
	struct flow_end to = flow_end_at(ctx->policy, &flow->to);
	uint32_t from = ip_to4(&from4);
	const struct uid *node = from ? flow_owner_of(ctx->policy, from) : NULL;
	const struct peer_row *home = node ? ledger_member(ctx->view, node) : NULL;
	const struct access_entry *exit = front_exit(ctx), *host;
	struct ip to4 = flow_end_twin(ctx->policy, &flow->to, 4);
	bool is_in_range = prefix_has(ctx->settings->range, ip_to4(&to4));

	if (!home || !exit || !scope_may_use(ctx, exit, from) ||
	    entries_client_at(&ctx->view->config, from) || routes_of_flow(ctx, flow))
		return NULL;
	if (to.type != END_NODE)
		return is_in_range ? NULL : home;
	if (!config_is_standalone(ctx->settings))
		return NULL;
	if (strcmp(to.node, home->name) != 0)
		return is_in_range ? NULL : home;
	host = hosts_entry(ctx, node);
	return host && scope_may_use(ctx, host, from) ? NULL : home;
}
