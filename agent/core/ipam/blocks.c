/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Allocates addresses from this node's blocks; session.c decides which blocks those are. Each block
 * is tracked in 64-bit masks, and searched by next-fit. A freed address is quarantined for a while,
 * so that packets for the old pod do not reach a new one.
 */
#include "core/ipam/private.h"

#include <assert.h>
#include <stdlib.h>

#include "base/vec.h"
#include "base/xalloc.h"

_Static_assert(BLOCK_SIZE == 1 << (32 - BLOCK_LEN) && BLOCK_SIZE == 64, "maps are uint64_t");

void blocks_init(struct blocks *blocks, struct prefix range, bool start_random)
{
	*blocks = (struct blocks){ .range = range, .start_random = start_random };
}

void blocks_done(struct blocks *blocks)
{
	for (size_t i = 0; i < blocks->n; i++)
		free(blocks->own[i]);
	blocks->n = 0;
}

struct own_block *blocks_find(const struct blocks *blocks, uint32_t index)
{
	for (size_t i = 0; i < blocks->n; i++)
		if (blocks->own[i]->index == index)
			return blocks->own[i];
	return NULL;
}

struct own_block *blocks_of_ip(const struct blocks *blocks, uint32_t ip)
{
	if (!prefix_has(blocks->range, ip))
		return NULL;
	return blocks_find(blocks, (ip - blocks->range.ip) / BLOCK_SIZE);
}

bool blocks_is_reserved(struct prefix range, uint32_t ip)
{
	return ip % BLOCK_SIZE == 1 || ip == range.ip || ip == prefix_last(range);
}

static void reserve_offsets(struct own_block *block, struct prefix range)
{
	block->reserved = 0;
	for (uint32_t offset = 0; offset < BLOCK_SIZE; offset++)
		if (blocks_is_reserved(range, block->base + offset))
			block->reserved |= offset_bit(offset);
}

void blocks_set_range(struct blocks *blocks, struct prefix range)
{
	blocks->range = range;
	for (size_t i = 0; i < blocks->n; i++)
		reserve_offsets(blocks->own[i], range);
}

struct own_block *blocks_add(struct blocks *blocks, uint32_t index, struct prng *prng,
			     struct instant now)
{
	struct own_block *block = xcalloc(1, sizeof(*block));

	assert(blocks->n < OWN_BLOCKS_MAX);
	block->index = index;
	block->base = blocks->range.ip + index * BLOCK_SIZE;
	reserve_offsets(block, blocks->range);
	block->next = blocks->start_random ? (uint8_t)prng_below(prng, BLOCK_SIZE) : 2;
	block->empty_since = now;
	blocks->own[blocks->n++] = block;
	return block;
}

void blocks_remove(struct blocks *blocks, uint32_t index)
{
	for (size_t i = 0; i < blocks->n; i++) {
		if (blocks->own[i]->index != index)
			continue;
		free(blocks->own[i]);
		VEC_REMOVE(blocks->own, blocks->n, i);
		return;
	}
}

static bool serves_pods(const struct blocks *blocks, const struct own_block *block)
{
	return !blocks->paused && !block->is_for_clients;
}

static uint64_t free_map(const struct own_block *block)
{
	return ~(block->reserved | block->used | block->quarantined);
}

/* Returns the first offset in `map` at or after `next`, wrapping around at the end, so that an
 * address is reused as late as possible. */
static uint32_t next_in(const struct own_block *block, uint64_t map)
{
	uint64_t after = map & (~UINT64_C(0) << block->next);

	return (uint32_t)__builtin_ctzll(after ? after : map);
}

static uint32_t take_offset(struct own_block *block, uint32_t offset)
{
	block->used |= offset_bit(offset);
	block->quarantined &= ~offset_bit(offset);
	block->next = (uint8_t)((offset + 1) % BLOCK_SIZE);
	block->empty_since = instant_never();
	return block->base + offset;
}

static bool min_quarantine_over(const struct own_block *block, uint32_t offset, struct instant now)
{
	return instant_reached(now, instant_add_ms(block->freed_at[offset], QUARANTINE_MIN_MS));
}

/* The last resort when no address is free: takes the address that has been quarantined longest.
 * Fails if none has been quarantined for at least five seconds (QUARANTINE_MIN_MS). */
static bool take_quarantined(struct blocks *blocks, struct instant now, uint32_t *ret_ip)
{
	struct own_block *best = NULL;
	uint32_t best_offset = 0;

	for (size_t i = 0; i < blocks->n; i++) {
		struct own_block *block = blocks->own[i];

		for (uint64_t map = serves_pods(blocks, block) ? block->quarantined : 0; map;
		     map &= map - 1) {
			uint32_t offset = (uint32_t)__builtin_ctzll(map);

			if (!min_quarantine_over(block, offset, now))
				continue;
			if (best &&
			    !instant_after(best->freed_at[best_offset], block->freed_at[offset]))
				continue;
			best = block;
			best_offset = offset;
		}
	}
	if (!best)
		return false;
	*ret_ip = take_offset(best, best_offset);
	return true;
}

bool blocks_alloc_unremembered(struct blocks *blocks, uint32_t *ret_ip)
{
	for (size_t i = 0; i < blocks->n; i++) {
		struct own_block *block = blocks->own[i];
		uint64_t map = free_map(block) & ~block->remembered;

		if (!serves_pods(blocks, block) || map == 0)
			continue;
		*ret_ip = take_offset(block, next_in(block, map));
		return true;
	}
	return false;
}

bool blocks_alloc(struct blocks *blocks, struct instant now, uint32_t *ret_ip)
{
	return blocks_alloc_unremembered(blocks, ret_ip) || take_quarantined(blocks, now, ret_ip);
}

bool blocks_alloc_again(struct blocks *blocks, uint32_t ip)
{
	const struct own_block *block = blocks_of_ip(blocks, ip);

	if (!block || !serves_pods(blocks, block) ||
	    (block->reserved | block->used) & offset_bit(ip - block->base))
		return false;
	blocks_use(blocks, ip);
	return true;
}

bool blocks_alloc_exact(struct blocks *blocks, struct instant now, uint32_t ip)
{
	struct own_block *block = blocks_of_ip(blocks, ip);
	uint32_t offset = ip % BLOCK_SIZE;

	if (!block || RULE(exact_confirmed, blocks->paused) ||
	    RULE(exact_unused, (block->reserved | block->used) & offset_bit(offset)))
		return false;
	if (block->quarantined & offset_bit(offset) &&
	    RULE(exact_rested, !min_quarantine_over(block, offset, now)))
		return false;
	blocks_use(blocks, ip);
	return true;
}

void blocks_use(struct blocks *blocks, uint32_t ip)
{
	struct own_block *block = blocks_of_ip(blocks, ip);

	if (!block)
		return;
	block->used |= offset_bit(ip - block->base);
	block->quarantined &= ~offset_bit(ip - block->base);
	block->empty_since = instant_never();
}

void blocks_free(struct blocks *blocks, uint32_t ip, struct instant now)
{
	struct own_block *block = blocks_of_ip(blocks, ip);
	uint32_t offset = ip % BLOCK_SIZE;

	if (!block)
		return;
	block->used &= ~offset_bit(offset);
	block->quarantined |= offset_bit(offset);
	block->freed_at[offset] = now;
}

void blocks_untake(struct blocks *blocks, uint32_t ip)
{
	struct own_block *block = blocks_of_ip(blocks, ip);

	if (block)
		block->used &= ~offset_bit(ip - block->base);
}

void blocks_end_quarantine(struct blocks *blocks, struct instant now)
{
	for (size_t i = 0; i < blocks->n; i++) {
		struct own_block *block = blocks->own[i];

		for (uint64_t map = block->quarantined; map; map &= map - 1) {
			uint32_t offset = (uint32_t)__builtin_ctzll(map);

			if (instant_reached(now,
					    instant_add_ms(block->freed_at[offset], QUARANTINE_MS)))
				block->quarantined &= ~offset_bit(offset);
		}
		if (!block->used && !block->quarantined && instant_is_never(block->empty_since))
			block->empty_since = now;
	}
}

struct blocks_counts blocks_count(const struct blocks *blocks)
{
	struct blocks_counts counts = { 0 };

	for (size_t i = 0; i < blocks->n; i++) {
		const struct own_block *block = blocks->own[i];

		if (!serves_pods(blocks, block))
			continue;
		counts.confirmed++;
		counts.size += BLOCK_SIZE - (uint32_t)__builtin_popcountll(block->reserved);
		counts.used += (uint32_t)__builtin_popcountll(block->used);
		counts.quarantined += (uint32_t)__builtin_popcountll(block->quarantined);
		counts.free += (uint32_t)__builtin_popcountll(free_map(block));
	}
	return counts;
}

uint32_t blocks_low_water(uint32_t size)
{
	return size / 8 > 8 ? size / 8 : 8;
}

uint32_t blocks_overlay_ip(const struct blocks *blocks)
{
	return blocks->n ? blocks->own[0]->base + 1 : 0;
}

/* Returns true if the block can be returned to the leader. The node must have enough free addresses
 * without it, or it would request another block at once. */
static bool may_leave(const struct blocks *blocks, const struct own_block *block, bool pressed)
{
	struct blocks_counts counts = blocks_count(blocks);
	uint32_t here = BLOCK_SIZE - (uint32_t)__builtin_popcountll(block->reserved);

	return serves_pods(blocks, block) && !block->used && !block->quarantined &&
	       GUARD(surplus_above_low_water,
		     counts.free - here >=
			     (pressed ? 1 : 2) * blocks_low_water(counts.size - here));
}

/* Finds the next unused block to return to the leader. The first block is never returned, because
 * it contains the node's own address. */
struct surplus blocks_surplus(const struct blocks *blocks, uint32_t first_grant, bool pressed)
{
	struct surplus next = { .at = instant_never() };

	for (size_t i = 1; blocks->n > first_grant && i < blocks->n; i++) {
		struct own_block *block = blocks->own[i];
		struct instant at;

		if (instant_is_never(block->empty_since) || !may_leave(blocks, block, pressed))
			continue;
		at = instant_add_ms(block->empty_since, pressed ? 0 : SURPLUS_MS);
		if (!instant_after(at, next.at))
			next = (struct surplus){ block, at };
	}
	return next;
}

struct instant blocks_quarantine_deadline(const struct blocks *blocks)
{
	struct instant at = instant_never();

	for (size_t i = 0; i < blocks->n; i++) {
		const struct own_block *block = blocks->own[i];

		for (uint64_t map = block->quarantined; map; map &= map - 1)
			at = instant_min(at, instant_add_ms(block->freed_at[__builtin_ctzll(map)],
							    QUARANTINE_MS));
	}
	return at;
}
