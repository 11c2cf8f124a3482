/* SPDX-License-Identifier: Apache-2.0 */
/* The words of a refused write outlast reads that succeed. */
#include "core/leader/private.h"

#include "lib/check.h"

static const struct call_answer refused = { .id = 1, .result = CALL_FAILED, .text = "a webhook" };
static const struct call_answer first = { .id = 1, .result = CALL_DONE, .revision = { "1" } };
static const struct call_answer second = { .id = 1, .result = CALL_DONE, .revision = { "2" } };

static const char *trouble_after(struct shared_call *open, enum call_type type,
				 const struct call_answer *answer)
{
	struct out out;
	struct leader_ctx ctx = { .out = &out };

	out_init(&out);
	open->id = answer->id;
	open->type = type;
	open->until = instant_never();
	CHECK(shared_call_close(&ctx, open, answer) == answer);
	out_done(&out);
	return open->trouble;
}

TEST(a_refusal_lasts_until_some_node_writes)
{
	struct shared_call open = { 0 };

	CHECK_STR(trouble_after(&open, CALL_READ_LEDGER, &first), "");
	CHECK_STR(trouble_after(&open, CALL_WRITE_LEDGER, &refused), "a webhook");
	CHECK_STR(trouble_after(&open, CALL_READ_LEDGER, &first), "a webhook");
	CHECK_STR(trouble_after(&open, CALL_READ_HEAD, &second), "");
	CHECK_STR(trouble_after(&open, CALL_WRITE_LEDGER, &refused), "a webhook");
	CHECK_STR(trouble_after(&open, CALL_WRITE_LEDGER, &first), "");
}
