/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Chooses the FREE blocks that a node gets (protocol.md 3.4). Other nodes need only a single route
 * for an aligned run, so the aim is to keep each node's blocks in one or two runs. Three strategies
 * are tried in turn:
 *
 *   near   a block beside the node's own, in the smallest aligned run that no other node uses
 *   home   the start of an unused aligned run with room to grow. The search begins at a hash of
 *          the uid, so that nodes which join together do not interleave
 *   fit    the smallest aligned free run that is large enough, or else the largest
 *
 * A block is "weak" if it was reclaimed without its owner's consent, so that pods may still run in
 * it. Weak blocks are granted only when no other is left.
 *
 * Every leader must make the same choice, so the result may depend only on the arguments.
 */
#include "core/ledger/private.h"

#include <assert.h>

#include "base/siphash.h"

enum {
	HOME_BLOCKS_MAX = GRANT_BLOCKS_MAX,
	NEAR_LEVEL_MAX = 4, /* the "near" strategy searches runs of up to 2^4 blocks */
};

static const uint8_t home_key[] = "weft home blocks";

void allocator_init(struct allocator *allocator, const struct ledger *ledger, const struct uid *uid,
		    uint32_t members)
{
	*allocator = (struct allocator){ .ledger = ledger, .uid = uid, .members = members };
	for (uint32_t i = 0; i < ledger->n_blocks && allocator->n_own < OWN_BLOCKS_MAX; i++)
		if (ledger_block_is_of(&ledger->blocks[i], uid))
			allocator->own[allocator->n_own++] = i;
}

uint32_t ledger_fair_share(const struct ledger *ledger, uint32_t members)
{
	uint64_t share = (uint64_t)ledger->n_blocks * 2 / (3 * (uint64_t)(members ? members : 1));

	return share ? (uint32_t)share : 1;
}

static bool is_free(const struct allocator *allocator, uint32_t block, bool allow_weak)
{
	const struct block_row *row = &allocator->ledger->blocks[block];

	return row->state == BLOCK_FREE && (allow_weak || !row->weak);
}

/* Finds the first free block of a run. Fails if the run has a block that is neither free nor the
 * node's own. */
static bool first_beside_own(const struct allocator *allocator, uint32_t base, uint32_t len,
			     bool allow_weak, uint32_t *ret)
{
	bool found = false;

	for (uint32_t i = base; i < base + len; i++) {
		if (is_free(allocator, i, allow_weak)) {
			if (!found)
				*ret = i;
			found = true;
		} else if (!ledger_block_is_of(&allocator->ledger->blocks[i], allocator->uid)) {
			return false;
		}
	}
	return found;
}

static bool choose_near(const struct allocator *allocator, bool allow_weak, uint32_t *ret)
{
	for (uint32_t level = 1; level <= NEAR_LEVEL_MAX; level++) {
		uint32_t len = UINT32_C(1) << level, before = UINT32_MAX;

		if (len > allocator->ledger->n_blocks)
			return false;
		for (size_t i = 0; i < allocator->n_own; i++) {
			uint32_t base = allocator->own[i] & ~(len - 1);

			if (base != before &&
			    first_beside_own(allocator, base, len, allow_weak, ret))
				return true;
			before = base;
		}
	}
	return false;
}

static bool run_is_free(const struct allocator *allocator, uint32_t base, uint32_t len,
			bool allow_weak)
{
	for (uint32_t i = base; i < base + len; i++)
		if (!is_free(allocator, i, allow_weak))
			return false;
	return true;
}

static uint32_t power_of_two_up(uint32_t n)
{
	uint32_t power = 1;

	while (power < n)
		power *= 2;
	return power;
}

/* Returns the length in blocks of a "home" run, the free run in which a node starts and can grow.
 * It is limited to the node's fair share of the range, so that enough runs remain for the other
 * nodes, but is never less than the `need` blocks that are being granted now. */
static uint32_t home_len(const struct allocator *allocator, uint32_t need)
{
	uint32_t share = ledger_fair_share(allocator->ledger, allocator->members);
	uint32_t len = need;

	while (len * 2 <= share && len * 2 <= HOME_BLOCKS_MAX)
		len *= 2;
	return len;
}

static bool choose_home(const struct allocator *allocator, uint32_t need, bool allow_weak,
			uint32_t *ret)
{
	uint32_t len = home_len(allocator, need);
	uint32_t slots = allocator->ledger->n_blocks / len;
	uint32_t first;

	if (slots == 0)
		return false;
	first = (uint32_t)(siphash24(home_key, allocator->uid->b, sizeof(allocator->uid->b)) %
			   slots);
	for (uint32_t i = 0; i < slots; i++) {
		*ret = (first + i) % slots * len;
		if (run_is_free(allocator, *ret, len, allow_weak))
			return true;
	}
	return false;
}

/* Returns the length of the largest aligned free run that begins at this free block. */
static uint32_t free_run_len(const struct allocator *allocator, uint32_t base, bool allow_weak)
{
	uint32_t len = 1;

	while (base % (len * 2) == 0 && base + len * 2 <= allocator->ledger->n_blocks &&
	       run_is_free(allocator, base + len, len, allow_weak))
		len *= 2;
	return len;
}

static bool fits_better(uint32_t len, uint32_t best, uint32_t need)
{
	if (best < need)
		return len > best;
	return len >= need && len < best;
}

static bool choose_fit(const struct allocator *allocator, uint32_t need, bool allow_weak,
		       uint32_t *ret)
{
	uint32_t best = 0, len;

	for (uint32_t base = 0; base < allocator->ledger->n_blocks; base += len) {
		len = 1;
		if (!is_free(allocator, base, allow_weak))
			continue;
		len = free_run_len(allocator, base, allow_weak);
		if (fits_better(len, best, need)) {
			best = len;
			*ret = base;
		}
	}
	return best > 0;
}

static bool choose(const struct allocator *allocator, uint32_t need, bool allow_weak, uint32_t *ret)
{
	if (choose_near(allocator, allow_weak, ret))
		return true;
	/* With thousands of nodes, a home run has only two blocks. A node that has filled both will
	 * probably grow further, and each additional run costs every other node a route, so look
	 * for a run of four this time. */
	if (allocator->n_own == 2 && need < 4 && choose_home(allocator, 4, allow_weak, ret))
		return true;
	return choose_home(allocator, need, allow_weak, ret) ||
	       choose_fit(allocator, need, allow_weak, ret);
}

static void remember(struct allocator *allocator, uint32_t block)
{
	size_t at = allocator->n_own;

	for (; at > 0 && allocator->own[at - 1] > block; at--)
		allocator->own[at] = allocator->own[at - 1];
	allocator->own[at] = block;
	allocator->n_own++;
}

bool allocator_next(struct allocator *allocator, size_t wanted, uint32_t *ret_block)
{
	uint32_t need = power_of_two_up((uint32_t)wanted);

	assert(wanted > 0 && wanted <= GRANT_BLOCKS_MAX);
	if (allocator->n_own == OWN_BLOCKS_MAX)
		return false;
	if (!choose(allocator, need, false, ret_block) && !choose(allocator, need, true, ret_block))
		return false;
	remember(allocator, *ret_block);
	return true;
}
