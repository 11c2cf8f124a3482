/* SPDX-License-Identifier: Apache-2.0 */
/* What core.c calls: the set-up and the end of route/, and its share of each step. */
#include "core/route/private.h"

void route_init(struct route_ctx *ctx, struct node_ctx *node, struct member_ctx *member,
		struct ipam_ctx *ipam)
{
	ctx->node = node;
	ctx->member = member;
	ctx->ipam = ipam;
	ctx->out = &node->out;
	ctx->settings = &node->settings;
	ctx->view = &node->view;
	paths_init(&ctx->paths);
	ctx->relays.due = instant_never();
}

void route_done(struct route_ctx *ctx)
{
	nexthops_done(&ctx->forwarding.nexthops);
	paths_done(&ctx->paths);
	relays_done(&ctx->relays);
	native_routing_done(&ctx->native_routing);
	wg_done(&ctx->wg);
}

void route_run(struct route_ctx *ctx)
{
	wg_run(ctx);
	paths_run(ctx);
	relays_run(ctx);
	native_routing_run(ctx);
}

struct instant route_deadline(const struct route_ctx *ctx)
{
	struct instant at = wg_deadline(&ctx->wg);

	at = instant_min(at, ctx->paths.due);
	at = instant_min(at, ctx->relays.due);
	at = instant_min(at, nat_deadline(ctx));
	return instant_min(at, ctx->native_routing.due);
}
