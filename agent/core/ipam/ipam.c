/* SPDX-License-Identifier: Apache-2.0 */
/* The entry points of address management: setup, teardown and the work after each event. */
#include "core/ipam/private.h"

void ipam_init(struct ipam_ctx *ctx, struct node_ctx *node, struct member_ctx *member,
	       struct replica_ctx *replica, struct policies *policies,
	       const struct ipam_hooks *hooks, struct core *top)
{
	ctx->node = node;
	ctx->member = member;
	ctx->replica = replica;
	ctx->out = &node->out;
	ctx->settings = &node->settings;
	ctx->view = &node->view;
	ctx->hooks = hooks;
	ctx->top = top;
	pods_init(&ctx->pods);
	ctx->pods.policies = policies;
}

void ipam_done(struct ipam_ctx *ctx)
{
	pods_done(&ctx->pods);
	holders_done(&ctx->holders);
	blocks_done(&ctx->blocks);
}

void ipam_run(struct ipam_ctx *ctx)
{
	ipv6_run(ctx);
	session_run(ctx);
	persist_run(ctx);
	pods_run(ctx);
	holders_run(ctx);
}

struct instant ipam_deadline(const struct ipam_ctx *ctx)
{
	struct instant at = ipv6_deadline(ctx);

	at = instant_min(at, session_deadline(ctx));
	at = instant_min(at, persist_deadline(ctx));
	return instant_min(at, ctx->pods.rewrite_at);
}
