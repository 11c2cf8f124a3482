/* SPDX-License-Identifier: Apache-2.0 */
/* Which path a pair takes. In each row, the pair is on the first one. */
#include "core/route/choice.h"

#include "base/array.h"
#include "lib/check.h"

#define NATIVE PATH_KIND_NATIVE
#define DIRECT PATH_KIND_DIRECT
#define RELAY  PATH_KIND_RELAYED

#define STABLE .loss = { 0, 0, 65 }, .works = true, .is_stable = true
#define HELD   .loss = { 0, 0, 65 }, .works = true
#define YOUNG  .loss = { 0, 0, 428 }, .works = true
#define DEAD   .loss = { 640, 1000, 1000 }
#define LOSING(least, measured, most) \
	.loss = { least, measured, most }, .works = true, .is_stable = true
#define LOSSY  LOSING(190, 300, 430)
#define SLIGHT LOSING(20, 60, 150)

static const struct {
	const char *what;
	size_t expected;
	struct choice_path paths[3];
} rows[] = {
	{ "a whole link", 0, { { DIRECT, STABLE }, { RELAY, STABLE } } },
	{ "a slow and small one",
	  0,
	  { { DIRECT, STABLE, .rtt_us = 900000, .mtu = 600 }, { RELAY, STABLE } } },
	{ "slight loss", 0, { { DIRECT, SLIGHT }, { RELAY, STABLE } } },
	{ "no return to it either", 0, { { RELAY, STABLE }, { DIRECT, SLIGHT } } },
	{ "heavy loss", 1, { { DIRECT, LOSSY }, { RELAY, STABLE } } },
	{ "and too little evidence", 0, { { DIRECT, LOSSY }, { RELAY, YOUNG } } },
	{ "the same loss on both", 0, { { DIRECT, LOSSY }, { RELAY, LOSSY } } },
	{ "a relay that is no better", 1, { { RELAY, LOSSY }, { DIRECT, LOSSY } } },
	{ "a cut", 1, { { DIRECT, DEAD }, { RELAY, YOUNG } } },
	{ "a lossy relay beats none", 1, { { DIRECT, DEAD }, { RELAY, LOSSY } } },
	{ "a relay that has stopped", 0, { { DIRECT, DEAD }, { RELAY, .is_stable = true } } },
	{ "a link that is just back", 0, { { RELAY, STABLE }, { DIRECT, HELD } } },
	{ "and is all that works", 1, { { RELAY, DEAD }, { DIRECT, YOUNG } } },
	{ "and has stayed healthy",
	  1,
	  { { RELAY, STABLE }, { DIRECT, STABLE, .rtt_us = 900000, .mtu = 600 } } },
	{ "a link without TCP", 1, { { DIRECT, STABLE, .loses_tcp = true }, { RELAY, YOUNG } } },
	{ "a relay without TCP", 1, { { RELAY, STABLE, .loses_tcp = true }, { DIRECT, LOSSY } } },
	{ "no TCP on either",
	  1,
	  { { RELAY, STABLE, .loses_tcp = true }, { DIRECT, STABLE, .loses_tcp = true } } },
	{ "a link without WireGuard",
	  0,
	  { { RELAY, LOSSY }, { DIRECT, STABLE, .loses_wireguard = true } } },
	{ "a nearer relay alone", 0, { { RELAY, STABLE, .rtt_us = 200000 }, { RELAY, STABLE } } },
	{ "the nearer of two",
	  2,
	  { { DIRECT, DEAD }, { RELAY, YOUNG, .rtt_us = 90000 }, { RELAY, YOUNG } } },
	{ "the larger of two",
	  2,
	  { { DIRECT, DEAD }, { RELAY, YOUNG, .mtu = 1300 }, { RELAY, YOUNG } } },
	{ "a public relay, although it is far",
	  1,
	  { { RELAY, STABLE, .is_through_home = true }, { RELAY, STABLE, .rtt_us = 200000 } } },
	{ "a home that loses less",
	  1,
	  { { RELAY, LOSSY }, { RELAY, STABLE, .is_through_home = true } } },
	{ "a native path", 1, { { DIRECT }, { NATIVE, STABLE } } },
	{ "a switch that filters it",
	  1,
	  { { NATIVE, DEAD }, { DIRECT, YOUNG }, { RELAY, YOUNG } } },
	{ "a hidden pair's first path", 1, { { PATH_KIND_NONE }, { RELAY, YOUNG } } },
	{ "within one home", 1, { { DIRECT, .is_outer = true }, { DIRECT, STABLE } } },
};

TEST(each_pair_takes_the_expected_path)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		size_t chosen = choice_make(3, rows[i].paths, 0).path;

		CHECK_STR(chosen == rows[i].expected ? "" : rows[i].what, "");
		CHECK_UINT(choice_make(3, rows[i].paths, chosen).path, chosen);
	}
}
