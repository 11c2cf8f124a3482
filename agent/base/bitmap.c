/* SPDX-License-Identifier: Apache-2.0 */
/* A growable set of small numbers, with one bit for each (bitmap.h). */
#include "bitmap.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "vec.h"

#define WORD_BITS 64

static uint64_t bit_mask(size_t bit)
{
	return UINT64_C(1) << (bit % WORD_BITS);
}

void bitmap_done(struct bitmap *bitmap)
{
	free(bitmap->words);
	*bitmap = (struct bitmap){ 0 };
}

void bitmap_set(struct bitmap *bitmap, size_t bit)
{
	size_t before = bitmap->cap;

	assert(bit != BITMAP_NONE);
	VEC_RESERVE(bitmap->words, bitmap->cap, bit / WORD_BITS + 1);
	if (bitmap->cap > before)
		memset(bitmap->words + before, 0, (bitmap->cap - before) * sizeof(*bitmap->words));
	bitmap->words[bit / WORD_BITS] |= bit_mask(bit);
}

void bitmap_clear(struct bitmap *bitmap, size_t bit)
{
	if (bit / WORD_BITS < bitmap->cap)
		bitmap->words[bit / WORD_BITS] &= ~bit_mask(bit);
}

void bitmap_assign(struct bitmap *bitmap, size_t bit, bool value)
{
	(value ? bitmap_set : bitmap_clear)(bitmap, bit);
}

bool bitmap_test(const struct bitmap *bitmap, size_t bit)
{
	return bit / WORD_BITS < bitmap->cap &&
	       (bitmap->words[bit / WORD_BITS] & bit_mask(bit)) != 0;
}

bool bitmap_any(const struct bitmap *bitmap)
{
	return bitmap_next(bitmap, 0) != BITMAP_NONE;
}

size_t bitmap_next(const struct bitmap *bitmap, size_t from)
{
	size_t index = from / WORD_BITS;
	uint64_t word;

	if (index >= bitmap->cap)
		return BITMAP_NONE;
	word = bitmap->words[index] & ~(bit_mask(from) - 1);
	while (word == 0) {
		if (++index == bitmap->cap)
			return BITMAP_NONE;
		word = bitmap->words[index];
	}
	return index * WORD_BITS + (size_t)__builtin_ctzll(word);
}
