/* SPDX-License-Identifier: Apache-2.0 */
#include "base/instant.h"
#include "lib/check.h"

static struct instant at(int64_t ms)
{
	return (struct instant){ .ms = ms };
}

TEST(adds)
{
	CHECK_INT(instant_add_ms(at(100), 50).ms, 150);
	CHECK_INT(instant_add_ms(at(100), -150).ms, -50);
}

TEST(never_stays_never)
{
	CHECK(instant_is_never(instant_add_ms(instant_never(), -1)));
	CHECK(instant_is_never(instant_add_ms(at(INT64_MAX - 5), 10)));
	CHECK_INT(instant_add_ms(at(INT64_MIN + 5), -10).ms, INT64_MIN);
	CHECK(!instant_is_never(at(0)));
}

TEST(orders)
{
	CHECK(instant_after(at(2), at(1)));
	CHECK(!instant_after(at(1), at(1)));
	CHECK(instant_after(instant_never(), at(INT64_MAX - 1)));
	CHECK_INT(instant_min(at(3), instant_never()).ms, 3);
	CHECK_INT(instant_min(at(3), at(-3)).ms, -3);
}

TEST(deadlines_come_on_time)
{
	CHECK(!instant_reached(at(9), at(10)));
	CHECK(instant_reached(at(10), at(10)));
	CHECK(instant_reached(at(11), at(10)));
	CHECK(!instant_reached(instant_never(), instant_never()));
}

TEST(differences_are_clamped)
{
	CHECK_INT(instant_diff_ms(at(7), at(10)), -3);
	CHECK_INT(instant_diff_ms(at(INT64_MAX), at(-1)), INT64_MAX);
	CHECK_INT(instant_diff_ms(at(INT64_MIN), at(1)), INT64_MIN);
}
