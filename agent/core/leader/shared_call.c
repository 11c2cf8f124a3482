/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks one call to the Kubernetes API server or etcd, such as renewing the leader's lease or
 * storing the ledger. weft-kube or weft-etcd carries it out. Each call completes exactly once: with
 * its first answer, or as FAILED when it times out.
 */
#include "core/leader/private.h"

struct store_call *shared_call_open(struct leader_ctx *ctx, struct shared_call *open,
				    enum call_type type)
{
	struct store_call *call = out_alloc(ctx->out, sizeof(*call));

	call->id = open->id = 1 + prng_below(&ctx->node->prng, UINT64_MAX);
	call->type = open->type = type;
	open->until = instant_add_ms(ctx->out->now, CALL_TIMEOUT_MS);
	out_add(ctx->out, ACTION_CALL)->call = call;
	return call;
}

/* Remembers the last write error. Reads may succeed while all writes fail, so a read clears the
 * error only if the stored value has a new revision, which shows that some node can write. */
static void track_refusal(const struct leader_ctx *ctx, struct shared_call *open,
			  const struct call_answer *answer)
{
	bool writes = open->type == CALL_WRITE_LEDGER || open->type == CALL_WRITE_LEASE;

	if (answer->result == CALL_DONE) {
		if (writes || !revision_eq(&open->seen, &answer->revision))
			open->refusal[0] = '\0';
		open->seen = answer->revision;
	} else if (writes && answer->result == CALL_FAILED) {
		if (strcmp(open->refusal, answer->text) != 0)
			out_log(ctx->out, TRACE_WARN, "%s -> the write has failed", answer->text);
		text_line(open->refusal, "%s", answer->text);
		open->refused_at = ctx->out->now;
	}
}

const struct call_answer *shared_call_close(const struct leader_ctx *ctx, struct shared_call *open,
					    const struct call_answer *answer)
{
	static const struct call_answer silence = { .text = "the API server does not answer" };
	static const struct call_answer etcd_silence = { .text = "weft-etcd does not answer" };

	if (!open->id)
		return NULL;
	/* Treat an answer that arrives after the timeout as a failure. This process may have been
	 * suspended for a long time, and the store restored from a backup meanwhile. We would then
	 * act on a value that the store no longer has. */
	if (RULE(call_in_time, instant_reached(ctx->out->now, open->until)))
		answer = ctx->settings->etcd ? &etcd_silence : &silence;
	else if (!answer || RULE(call_is_open, answer->id != open->id))
		return NULL;
	open->id = 0;
	track_refusal(ctx, open, answer);
	text_line(open->trouble, "%s",
		  answer->result == CALL_FAILED ? answer->text : open->refusal);
	return answer;
}
