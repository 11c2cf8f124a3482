/* SPDX-License-Identifier: Apache-2.0 */
#include "core/api/out.h"

#include "lib/check.h"
#include "core/member/member.h"

TEST(a_lazy_deadline_lets_the_next_ping_come_first)
{
	struct out out = { .now.ms = 1000 };
	struct instant at = out_lazy_deadline(&out, out.now);

	CHECK(!instant_is_never(at));
	CHECK(instant_diff_ms(at, out.now) > CONN_PING_MS + CONN_PING_MS / 10); /* with jitter */
}

TEST(a_lazy_deadline_is_never_in_the_past)
{
	struct out out = { .now.ms = 1000 + OUT_SLACK_MS };

	CHECK(instant_is_never(out_lazy_deadline(&out, (struct instant){ 1000 })));
	CHECK(instant_is_never(out_lazy_deadline(&out, instant_never())));
}
