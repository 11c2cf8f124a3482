/* SPDX-License-Identifier: Apache-2.0 */
/* The entry points of the membership subsystem: setup, teardown and the work after each event. */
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

void member_run(struct member_ctx *ctx)
{
	failure_detector_run(ctx);
	conns_expire(&ctx->conns, ctx->out);
	strangers_run(ctx);
	duplicate_id_run(ctx);
	known_at_run(ctx);
}

void member_flush(struct member_ctx *ctx, const struct dial_needs *needs, bool has_block)
{
	if (ctx->keys.ids.n > 0)
		dial_run(ctx, needs);
	gossip_announce(ctx, has_block);
	gossip_flush(ctx);
	records_sync_run(ctx);
}

struct instant member_deadline(const struct member_ctx *ctx)
{
	struct instant at = failure_detector_deadline(ctx);

	at = instant_min(at, conns_deadline(&ctx->conns));
	at = instant_min(at, duplicate_id_deadline(ctx));
	at = instant_min(at, gossip_deadline(ctx));
	if (ctx->keys.ids.n > 0)
		at = instant_min(at, dial_deadline(ctx));
	return instant_min(at, records_sync_deadline(ctx));
}
