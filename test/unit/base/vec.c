/* SPDX-License-Identifier: Apache-2.0 */
#include "base/vec.h"

#include "base/array.h"
#include "base/xalloc.h"
#include "lib/aborts.h"
#include "lib/check.h"

TEST(appends_keep_their_items)
{
	_cleanup_(freep) uint32_t *items = NULL;
	size_t cap = 0, moves = 0;

	for (uint32_t i = 0; i < 100000; i++) {
		size_t before = cap;

		items = vec_reserve(items, &cap, i + 1, sizeof(*items));
		moves += cap != before;
		items[i] = i;
	}
	CHECK_UINT(items[0], 0);
	CHECK_UINT(items[77777], 77777);
	CHECK_UINT(items[99999], 99999);
	/* 8 times 1.5 to the n passes 100000 at n = 24: geometric, not one by one. */
	CHECK(moves <= 30);
}

TEST(room_is_kept)
{
	_cleanup_(freep) uint64_t *items = NULL;
	uint64_t *before;
	size_t cap = 0;

	CHECK(vec_reserve(NULL, &cap, 0, 8) == NULL);
	items = vec_reserve(items, &cap, 1000, sizeof(*items));
	CHECK(cap >= 1000);
	before = items;
	items = vec_reserve(items, &cap, 1000, sizeof(*items));
	CHECK(items == before);
}

TEST(gaps_open_and_close)
{
	_cleanup_(freep) int *items = NULL;
	size_t cap = 0, count = 0;
	static const int inserted[] = { 10, 20, 30, 40 };
	static const int closed[] = { 20, 30 };

	for (size_t i = 0; i < 2; i++) { /* 20 40, then 10 in front and 30 between */
		items = vec_open_gap(items, &cap, count, i, sizeof(*items));
		items[i] = i == 0 ? 20 : 40;
		count++;
	}
	items = vec_open_gap(items, &cap, count++, 0, sizeof(*items));
	items[0] = 10;
	items = vec_open_gap(items, &cap, count++, 2, sizeof(*items));
	items[2] = 30;
	CHECK_MEM(items, inserted, sizeof(inserted));

	vec_close_gap(items, count--, 3, sizeof(*items));
	vec_close_gap(items, count--, 0, sizeof(*items));
	CHECK_UINT(count, 2);
	CHECK_MEM(items, closed, sizeof(closed));
}

TEST(the_first_that_is_not_before)
{
	static const int sorted[] = { 10, 20, 20, 30 };
	static const struct {
		int key;
		size_t at;
	} rows[] = { { 9, 0 }, { 10, 0 }, { 11, 1 }, { 20, 1 }, { 21, 3 }, { 30, 3 }, { 31, 4 } };

	for (size_t r = 0; r < ARRAY_SIZE(rows); r++) {
		CHECK_UINT(VEC_LOWER_BOUND(4, i, sorted[i] < rows[r].key), rows[r].at);
		CHECK_UINT(VEC_LOWER_BOUND(0, i, sorted[i] < rows[r].key), 0);
	}
}

static void overflow(void)
{
	volatile size_t need = SIZE_MAX / 8 + 2;
	size_t cap = 0;

	free(vec_reserve(NULL, &cap, need, 8));
}

TEST(overflow_aborts)
{
	CHECK(aborts(overflow));
}

TEST(typed_macros_keep_an_array_sorted)
{
	int *items = NULL;
	size_t n = 0, cap = 0;

	for (int k = 0; k < 100; k++) {
		int key = k * 37 % 100;

		*VEC_INSERT(items, n, cap, VEC_LOWER_BOUND(n, i, items[i] < key)) = key;
	}
	*VEC_PUSH(items, n, cap) = 100;
	VEC_REMOVE(items, n, 50);
	CHECK_UINT(n, 100);
	for (int key = -1; key <= 101; key++) {
		int *found = VEC_FIND(items, n, i, items[i] - key);

		CHECK(key < 0 || key == 50 || key > 100 ? !found : found && *found == key);
	}
	free(items);
}
