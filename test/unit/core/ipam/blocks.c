/* SPDX-License-Identifier: Apache-2.0 */
#include "core/ipam/private.h"

#include "base/prng.h"
#include "lib/check.h"

static const struct prefix range = { .ip = 0x0a200000, .len = 12 };
static const struct instant start = { .ms = 1000 };

static void with_block(struct blocks *blocks, uint32_t index, bool random)
{
	struct prng prng;

	prng_seed(&prng, 1);
	blocks_init(blocks, range, random);
	blocks_add(blocks, index, &prng, start);
}

TEST(paused_blocks_give_nothing)
{
	struct blocks blocks;
	uint32_t ip;

	with_block(&blocks, 3, false);
	blocks.paused = true;
	CHECK(!blocks_alloc(&blocks, start, &ip));
	blocks_done(&blocks);
}

TEST(reserved_are_never_given)
{
	struct blocks first, last;
	uint32_t ip, given = 0;

	with_block(&first, 0, false);
	while (blocks_alloc(&first, start, &ip)) {
		CHECK(ip != range.ip && ip != range.ip + 1);
		given++;
	}
	CHECK_UINT(given, BLOCK_SIZE - 2);
	with_block(&last, BLOCKS_MAX - 1, false);
	for (given = 0; blocks_alloc(&last, start, &ip); given++)
		CHECK(ip != prefix_last(range) && (ip & 0x3f) != 1);
	CHECK_UINT(given, BLOCK_SIZE - 2);
	blocks_done(&first);
	blocks_done(&last);
}

TEST(a_freed_address_is_quarantined)
{
	struct blocks blocks;
	struct instant later = instant_add_ms(start, QUARANTINE_MS);
	uint32_t ip, other;

	with_block(&blocks, 1, false);
	REQUIRE(blocks_alloc(&blocks, start, &ip));
	blocks_free(&blocks, ip, start);
	for (int i = 0; i < BLOCK_SIZE - 2; i++) {
		REQUIRE(blocks_alloc(&blocks, start, &other));
		CHECK(other != ip);
	}
	CHECK(!blocks_alloc(&blocks, instant_add_ms(start, QUARANTINE_MIN_MS - 1), &other));
	CHECK(blocks_alloc(&blocks, instant_add_ms(start, QUARANTINE_MIN_MS), &other));
	CHECK_UINT(other, ip);
	blocks_free(&blocks, ip, start);
	blocks_end_quarantine(&blocks, instant_add_ms(later, -1));
	CHECK_UINT(blocks_count(&blocks).quarantined, 1);
	blocks_end_quarantine(&blocks, later);
	CHECK_UINT(blocks_count(&blocks).free, 1);
	blocks_done(&blocks);
}

/* Next-fit: an address comes back only after all the others were tried. */
TEST(a_freed_address_is_reused_last)
{
	struct blocks blocks;
	struct instant now = start;
	uint32_t first, ip;
	int between = 0;

	with_block(&blocks, 1, false);
	REQUIRE(blocks_alloc(&blocks, now, &first));
	blocks_free(&blocks, first, now);
	do {
		now = instant_add_ms(now, QUARANTINE_MS);
		blocks_end_quarantine(&blocks, now);
		REQUIRE(blocks_alloc(&blocks, now, &ip));
		blocks_free(&blocks, ip, now);
		between++;
	} while (ip != first);
	CHECK_INT(between, BLOCK_SIZE - 1);
	blocks_done(&blocks);
}

TEST(surplus_is_never_the_first)
{
	struct blocks blocks;
	struct prng prng;
	struct instant late = instant_add_ms(start, SURPLUS_MS);
	uint32_t ip;

	prng_seed(&prng, 1);
	with_block(&blocks, 1, false);
	blocks_add(&blocks, 2, &prng, start);
	CHECK_INT(blocks_surplus(&blocks, 1, false).at.ms, late.ms);
	CHECK_INT(blocks_surplus(&blocks, 1, true).at.ms, start.ms);
	CHECK(blocks_surplus(&blocks, 1, false).block == blocks.own[1]);
	CHECK(!blocks_surplus(&blocks, 2, true).block);
	while (blocks_count(&blocks).used < 55)
		REQUIRE(blocks_alloc(&blocks, start, &ip));
	CHECK(blocks_surplus(&blocks, 1, true).block && !blocks_surplus(&blocks, 1, false).block);
	REQUIRE(blocks_alloc(&blocks, start, &ip));
	CHECK(!blocks_surplus(&blocks, 1, true).block);
	blocks_untake(&blocks, ip);
	ip = blocks.own[1]->base + 5;
	blocks_use(&blocks, ip);
	CHECK(!blocks_surplus(&blocks, 1, true).block);
	blocks_free(&blocks, ip, late);
	blocks_end_quarantine(&blocks, late);
	CHECK(!blocks_surplus(&blocks, 1, true).block);
	blocks_done(&blocks);
}

TEST(node_address_is_of_the_earliest)
{
	struct blocks blocks;
	struct prng prng;

	prng_seed(&prng, 1);
	blocks_init(&blocks, range, false);
	CHECK_UINT(blocks_overlay_ip(&blocks), 0);
	blocks_add(&blocks, 9, &prng, start);
	blocks_add(&blocks, 2, &prng, start);
	CHECK_UINT(blocks_overlay_ip(&blocks), range.ip + 9 * BLOCK_SIZE + 1);
	blocks_remove(&blocks, 9);
	CHECK_UINT(blocks_overlay_ip(&blocks), range.ip + 2 * BLOCK_SIZE + 1);
	blocks_done(&blocks);
}

/* Against two plain arrays: used, and when freed. */
TEST(random_history)
{
	struct blocks blocks;
	struct prng prng;
	bool used[2 * BLOCK_SIZE] = { false };
	int64_t freed_ms[2 * BLOCK_SIZE];
	struct instant now = start;

	prng_seed(&prng, 20260711);
	with_block(&blocks, 4, true);
	blocks_add(&blocks, 5, &prng, start);
	for (int i = 0; i < 2 * BLOCK_SIZE; i++)
		freed_ms[i] = INT64_MIN / 2;
	for (int step = 0; step < 20000; step++) {
		uint32_t base = range.ip + 4 * BLOCK_SIZE, ip, at;

		now = instant_add_ms(now, (int64_t)prng_below(&prng, 3000));
		blocks_end_quarantine(&blocks, now);
		if (prng_below(&prng, 2) && blocks_alloc(&blocks, now, &ip)) {
			at = ip - base;
			REQUIRE(at < 2 * BLOCK_SIZE && !used[at] && at % BLOCK_SIZE != 1);
			CHECK(now.ms - freed_ms[at] >= QUARANTINE_MIN_MS);
			used[at] = true;
		} else {
			at = (uint32_t)prng_below(&prng, 2 * BLOCK_SIZE);
			if (!used[at])
				continue;
			used[at] = false;
			freed_ms[at] = now.ms;
			blocks_free(&blocks, base + at, now);
		}
	}
	blocks_done(&blocks);
}
