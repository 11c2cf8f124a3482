/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Detects another agent with our uid, as after a disk was copied (protocol.md 2.7). One such HELLO
 * proves nothing: it may come from our previous process, or be a replay. The same foreign nonce
 * twice within a minute shows a running agent. This node then keeps its pods, but gives no new
 * addresses, because the other agent could give the same ones.
 */
#include "core/node/node.h"

enum { CLONE_TWICE_MS = 60000, CLONE_ALARM_MS = 300000 };

bool duplicate_id_alarm(const struct node_ctx *ctx)
{
	return !instant_is_never(ctx->clone.until) && instant_after(ctx->clone.until, ctx->out.now);
}

void duplicate_id_met(struct node_ctx *ctx, uint64_t nonce)
{
	struct instant now = ctx->out.now;
	bool again = ctx->clone.nonce == nonce &&
		     instant_diff_ms(now, ctx->clone.seen) <= CLONE_TWICE_MS &&
		     ctx->out.counters[METRIC_DUPLICATE_IDENTITIES] > 0;

	ctx->out.counters[METRIC_DUPLICATE_IDENTITIES]++;
	ctx->clone.nonce = nonce;
	ctx->clone.seen = now;
	if (!again)
		return;
	if (!duplicate_id_alarm(ctx))
		out_log(&ctx->out, TRACE_ERR,
			"another agent runs with this node's identity -> no new addresses "
			"given; give each node its own disk and machine-id");
	ctx->clone.until = instant_add_ms(now, CLONE_ALARM_MS);
}
