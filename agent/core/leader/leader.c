/* SPDX-License-Identifier: Apache-2.0 */
/* What core.c calls: the set-up and the end of leader/, and its share of each step. */
#include "core/leader/private.h"

#include <stdlib.h>

void leader_init(struct leader_ctx *ctx, struct node_ctx *node, struct member_ctx *member,
		 struct replica_ctx *replica, struct ipam_ctx *ipam)
{
	ctx->node = node;
	ctx->member = member;
	ctx->replica = replica;
	ctx->ipam = ipam;
	ctx->out = &node->out;
	ctx->settings = &node->settings;
	ctx->view = &node->view;
}

void leader_done(struct leader_ctx *ctx)
{
	quota_done(&ctx->command_quota);
	token_review_done(&ctx->reviews);
	free(ctx->node_gc.items);
	admin_end(ctx);
	bitmap_done(&ctx->catch_up.shown);
	ledger_done(&ctx->store.value);
}
