/* SPDX-License-Identifier: Apache-2.0 */
#include "core/api/token_bucket.h"

#include "check.h"

static int64_t spend(struct quota *quota, unsigned sender, uint64_t deed, int64_t now_ms)
{
	struct uid uid = { { (uint8_t)(sender >> 8), (uint8_t)sender } };

	return quota_spend(quota, &uid, deed, 1000, (struct instant){ now_ms });
}

static void a_repeat_is_free_and_silence_saves_one_burst(void)
{
	struct quota quota = { 0 };

	for (int64_t now_ms = 0; now_ms <= 100000; now_ms += 100000) {
		for (unsigned i = 0; i < 16; i++)
			CHECK_INT(spend(&quota, 1, 1 + i / 2, now_ms), 0);
		CHECK_INT(spend(&quota, 1, 9, now_ms + 300), 700);
		CHECK_INT(spend(&quota, 1, 9, now_ms + 999), 1);
	}
	quota_done(&quota);
}

static void senders_are_bounded_and_forgotten(void)
{
	struct quota quota = { 0 };

	for (unsigned i = 0; i < QUOTA_SENDERS_MAX; i++)
		CHECK_INT(spend(&quota, i, 0, 0), 0);
	CHECK_INT(spend(&quota, QUOTA_SENDERS_MAX, 0, 999), 1000);
	CHECK_INT(spend(&quota, QUOTA_SENDERS_MAX, 0, 1000), 0);
	CHECK_UINT(quota.n, 1);
	quota_done(&quota);
}

int main(void)
{
	RUN(a_repeat_is_free_and_silence_saves_one_burst);
	RUN(senders_are_bounded_and_forgotten);
	return check_report();
}
