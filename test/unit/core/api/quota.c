/* SPDX-License-Identifier: Apache-2.0 */
#include "core/api/quota.h"

#include "lib/check.h"

static bool spend(struct quota *quota, unsigned sender, int64_t now_ms)
{
	struct uid uid = { { (uint8_t)(sender >> 8), (uint8_t)sender } };

	return quota_admit(quota, &uid, 1000, (struct instant){ now_ms });
}

TEST(silence_saves_one_burst)
{
	struct quota quota = { 0 };

	for (int64_t now_ms = 0; now_ms <= 100000; now_ms += 100000) {
		for (unsigned i = 0; i < 8; i++)
			CHECK(spend(&quota, 1, now_ms));
		CHECK(!spend(&quota, 1, now_ms + 999));
		CHECK(spend(&quota, 1, now_ms + 1000));
	}
	quota_done(&quota);
}

TEST(senders_are_bounded_and_forgotten)
{
	struct quota quota = { 0 };

	for (unsigned i = 0; i < QUOTA_SENDERS_MAX; i++)
		CHECK(spend(&quota, i, 0));
	CHECK(!spend(&quota, QUOTA_SENDERS_MAX, 999));
	CHECK(spend(&quota, QUOTA_SENDERS_MAX, 1000));
	CHECK_UINT(quota.n, 1);
	quota_done(&quota);
}
