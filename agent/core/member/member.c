/* SPDX-License-Identifier: Apache-2.0 */
/* What core.c calls: the set-up and the end of member/, and its share of each step. */
#include "core/member/private.h"

#include <stdlib.h>

void member_init(struct member_ctx *ctx, struct node_ctx *node, const struct member_hooks *hooks,
		 struct core *top)
{
	ctx->node = node;
	ctx->out = &node->out;
	ctx->settings = &node->settings;
	ctx->view = &node->view;
	ctx->hooks = hooks;
	ctx->top = top;
	ctx->gossip.release_at = instant_never();
	records_sync_init(ctx);
}

void member_done(struct member_ctx *ctx)
{
	dial_done(&ctx->dial);
	free(ctx->suspicions.reporters);
	conns_done(&ctx->conns);
	bitmap_done(&ctx->gossip.held);
	members_done(&ctx->members);
}
