/* SPDX-License-Identifier: Apache-2.0 */
#include "core/leader/k8s_call.h"

#include "core/node/node.h"

struct store_call *calls_open(struct core *core, struct open_call *open, enum call_type type)
{
	struct store_call *call = out_alloc(&core->out, sizeof(*call));

	call->id = open->id = 1 + prng_below(&core->prng, UINT64_MAX);
	call->type = open->type = type;
	open->until = instant_add_ms(core->out.now, CALL_PATIENCE_MS);
	out_add(&core->out, ACTION_CALL)->call = call;
	return call;
}

const struct call_answer *calls_close(const struct core *core, struct open_call *open,
				      const struct call_answer *answer)
{
	static const struct call_answer silence = { .text = "the API server does not answer" };

	if (!open->id)
		return NULL;
	/* A process that was frozen may get an answer from before the store went back. */
	if (!GUARD(call_in_time, !instant_reached(core->out.now, open->until)))
		answer = &silence;
	else if (!answer || !GUARD(call_is_open, answer->id == open->id))
		return NULL;
	open->id = 0;
	text_line(open->trouble, "%s", answer->result == CALL_FAILED ? answer->text : "");
	return answer;
}
