/* SPDX-License-Identifier: Apache-2.0 */
/* The functions through which core.c drives leader/: setup, teardown, and the work that follows
 * each event. */
#include "core/leader/private.h"

#include <stdlib.h>

void leader_init(struct leader_ctx *ctx, struct node_ctx *node, struct member_ctx *member,
		 struct replica_ctx *replica, struct ipam_ctx *ipam,
		 const struct leader_hooks *hooks, struct core *top)
{
	ctx->node = node;
	ctx->member = member;
	ctx->replica = replica;
	ctx->ipam = ipam;
	ctx->out = &node->out;
	ctx->settings = &node->settings;
	ctx->view = &node->view;
	ctx->store.value.codec = node->view.codec;
	ctx->hooks = hooks;
	ctx->top = top;
}

void leader_done(struct leader_ctx *ctx)
{
	quota_done(&ctx->command_quota);
	jwt_review_done(&ctx->reviews);
	free(ctx->node_gc.items);
	admin_end(ctx);
	bitmap_done(&ctx->catch_up.shown);
	ledger_done(&ctx->store.value);
}

void leader_run(struct leader_ctx *ctx)
{
	bootstrap_try(ctx);
	election_run(ctx);
	admin_run(ctx);
	transfer_run(ctx);
	force_run(ctx);
	ledger_writer_run(ctx->node->writer, ctx->out);
}

void leader_flush(struct leader_ctx *ctx)
{
	struct ledger_writer_result result = { 0 };

	shared_store_run(ctx);
	ledger_writer_take_replies(ctx->node->writer, ctx->out, &result);
	commands_reply(ctx, &result);
}

struct instant leader_deadline(const struct leader_ctx *ctx)
{
	struct instant at = catch_up_deadline(ctx);

	at = instant_min(at, admin_deadline(ctx));
	at = instant_min(at, transfer_deadline(&ctx->transfer));
	at = instant_min(at, ledger_writer_deadline(ctx->node->writer));
	return instant_min(at, shared_store_deadline(ctx));
}
