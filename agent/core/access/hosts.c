/* SPDX-License-Identifier: Apache-2.0 */
/* Decides who may connect to a host's own services and host ports. A plain machine is closed to
 * other nodes and their pods, until `weftctl route add NODE` opens it to some networks or nodes. */
#include "core/access/private.h"

const struct access_entry *hosts_entry(const struct access_ctx *ctx, const struct uid *node)
{
	return entries_find(&ctx->view->config,
			    &(struct access_entry){ ACCESS_HOST, .nodes = { *node } });
}

/* A guest that is silent after our restart stays listed, as pods do. */
static struct address_list list_visitors(struct access_ctx *ctx, const struct access_entry *host)
{
	struct address_list pods = scope_list_cluster(ctx, host);
	struct scope_addresses all = { 0 };

	for (size_t i = 0; i < pods.n; i++)
		*VEC_PUSH(all.items, all.n, all.cap) = pods.items[i];
	for (size_t i = 0; i < host->host.n_guests; i++) {
		uint32_t ip = flow_node_address(ctx->policy, &host->host.guests[i]);

		if (!ip || address_list_has(pods, ip))
			continue;
		*VEC_PUSH(all.items, all.n, all.cap) = ip;
		listed_note(ctx, listed_id(host), ip);
	}
	return scope_finish_list(&all, &ctx->arena);
}

void hosts_want(struct access_ctx *ctx)
{
	const struct access_entry *host = hosts_entry(ctx, &ctx->settings->uid);
	struct access_entry agreed;

	ctx->want.is_host_open = host != NULL;
	if (!host)
		return;
	agreed = agreements_narrow(ctx, host);
	ctx->want.open_to = list_visitors(ctx, &agreed);
}

/* Nobody needs a route to reach its own host, or to ping another, except for a client. */
static bool needs_route(const struct access_ctx *ctx, const struct flow *flow, uint32_t from,
			const struct uid *host)
{
	const struct uid *sender = flow_owner_of(ctx->policy, from);
	bool is_ping = flow->protocol == PROTOCOL_ICMP || flow->protocol == PROTOCOL_ICMP6;

	if (!sender ||
	    (from % BLOCK_SIZE == BLOCK_NODE_OFFSET && !config_is_standalone(ctx->settings)))
		return false;
	return entries_client_at(&ctx->view->config, from) || (!uid_eq(sender, host) && !is_ping);
}

static bool is_guest(const struct access_ctx *ctx, const struct access_entry *entry, uint32_t from)
{
	for (size_t i = 0; i < entry->host.n_guests; i++)
		if (flow_node_address(ctx->policy, &entry->host.guests[i]) == from)
			return true;
	return false;
}

const struct peer_row *hosts_closed_to(struct access_ctx *ctx, const struct flow *flow)
{
	struct ip from4 = flow_end_twin(ctx->policy, &flow->from, 4);
	struct ip to4 = flow_end_twin(ctx->policy, &flow->to, 4);
	uint32_t from = ip_to4(&from4), to = ip_to4(&to4);
	const struct uid *owner = flow_owner_of(ctx->policy, to);
	const struct peer_row *host = owner ? ledger_member(ctx->view, owner) : NULL;
	const struct access_entry *entry;

	if (!host || *host->node_ref || to % BLOCK_SIZE != BLOCK_NODE_OFFSET ||
	    !needs_route(ctx, flow, from, owner))
		return NULL;
	entry = hosts_entry(ctx, owner);
	if (entry && (scope_may_use(ctx, entry, from) || is_guest(ctx, entry, from)))
		return NULL;
	return host;
}
