/* SPDX-License-Identifier: Apache-2.0 */
#include "core/node/node.h"

/*
 * Another agent with our uid: a disk that was copied. One meeting proves nothing (an earlier
 * process of ours, a recorded greeting played again); the same foreign nonce twice within a minute
 * is a live agent. This node then warns, keeps its pods, and gives no new address: the other
 * agent may give the same one (protocol.md 2.7).
 */
enum { CLONE_TWICE_MS = 60000, CLONE_ALARM_MS = 300000 };

bool clone_alarm(const struct core *core)
{
	return !instant_is_never(core->clone.until) &&
	       instant_after(core->clone.until, core->out.now);
}

void clone_met(struct core *core, uint64_t nonce)
{
	struct instant now = core->out.now;
	bool again = core->clone.nonce == nonce &&
		     instant_diff_ms(now, core->clone.seen) <= CLONE_TWICE_MS &&
		     core->out.counters[METRIC_DUPLICATE_IDENTITIES] > 0;

	core->out.counters[METRIC_DUPLICATE_IDENTITIES]++;
	core->clone.nonce = nonce;
	core->clone.seen = now;
	if (!again)
		return;
	if (!clone_alarm(core))
		out_trace(&core->out, TRACE_ERR,
			  "another agent runs with this node's identity -> no new addresses "
			  "given; give each node its own disk and machine-id");
	core->clone.until = instant_add_ms(now, CLONE_ALARM_MS);
}
