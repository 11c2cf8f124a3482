/* SPDX-License-Identifier: Apache-2.0 */
#include "core/node/node.h"

/*
 * Another agent with our uid: a disk that was copied. One meeting proves nothing (an earlier
 * process of ours, a recorded greeting played again); the same foreign nonce twice within a minute
 * is a live agent. This node then warns, keeps its pods, and gives no new address: the other
 * agent may give the same one (protocol.md 2.7).
 */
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
