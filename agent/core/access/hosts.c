/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which pods of other nodes may connect to a host's own services. A plain machine is closed
 * to them, until a manager opens it to some networks with `weftctl route add NODE`. */
#include "core/access/private.h"

const struct access_entry *hosts_entry(const struct access_ctx *ctx, const struct uid *node)
{
	return entries_find(&ctx->view->config,
			    &(struct access_entry){ ACCESS_HOST, .nodes = { *node } });
}

void hosts_want(struct access_ctx *ctx)
{
	const struct access_entry *host = hosts_entry(ctx, &ctx->settings->uid);

	ctx->want.is_host_open = host != NULL;
	if (host)
		ctx->want.open_to = scope_list_cluster(ctx, host);
}

/* A container needs no route to reach its own host, or to ping another. A client does. */
static bool needs_route(const struct access_ctx *ctx, const struct flow *flow, uint32_t from,
			const struct uid *host)
{
	const struct uid *sender = flow_owner_of(ctx->policy, from);
	bool is_ping = flow->protocol == PROTOCOL_ICMP || flow->protocol == PROTOCOL_ICMP6;

	if (!sender || from % BLOCK_SIZE == BLOCK_NODE_OFFSET)
		return false;
	return entries_client_at(&ctx->view->config, from) || (!uid_eq(sender, host) && !is_ping);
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
	if (entry && scope_may_use(ctx, entry, from))
		return NULL;
	return host;
}
