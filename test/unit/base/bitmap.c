/* SPDX-License-Identifier: Apache-2.0 */
#include "base/bitmap.h"

#include "base/prng.h"
#include "lib/check.h"

#define BITS 1000

TEST(empty)
{
	struct bitmap bitmap;

	bitmap = (struct bitmap){ 0 };
	CHECK(!bitmap_any(&bitmap));
	CHECK(!bitmap_test(&bitmap, 0));
	CHECK(!bitmap_test(&bitmap, SIZE_MAX));
	CHECK_UINT(bitmap_next(&bitmap, 0), BITMAP_NONE);
	bitmap_clear(&bitmap, 12345);
	bitmap_done(&bitmap);
}

TEST(word_edges)
{
	static const size_t edges[] = { 0, 63, 64, 127, 128, 640 };
	struct bitmap bitmap;
	size_t bit = 0;

	bitmap = (struct bitmap){ 0 };
	for (size_t i = 0; i < 6; i++)
		bitmap_set(&bitmap, edges[i]);
	for (size_t i = 0; i < 6; i++) {
		bit = bitmap_next(&bitmap, bit);
		CHECK_UINT(bit, edges[i]);
		bit++;
	}
	CHECK_UINT(bitmap_next(&bitmap, bit), BITMAP_NONE);
	bitmap_clear(&bitmap, 64);
	CHECK(!bitmap_test(&bitmap, 64) && bitmap_test(&bitmap, 63));
	bitmap_done(&bitmap);
}

/* Against an array of bools. */
TEST(random_moves)
{
	struct bitmap bitmap;
	bool model[BITS] = { false };
	struct prng prng;
	size_t count = 0, seen = 0;

	prng_seed(&prng, 1);
	bitmap = (struct bitmap){ 0 };
	for (int i = 0; i < 20000; i++) {
		size_t bit = prng_below(&prng, BITS);

		model[bit] = prng_below(&prng, 3) == 0;
		if (model[bit])
			bitmap_set(&bitmap, bit);
		else
			bitmap_clear(&bitmap, bit);
	}
	for (size_t bit = 0; bit < BITS; bit++) {
		CHECK(bitmap_test(&bitmap, bit) == model[bit]);
		count += model[bit];
	}
	for (size_t bit = bitmap_next(&bitmap, 0); bit != BITMAP_NONE;
	     bit = bitmap_next(&bitmap, bit + 1), seen++)
		CHECK(model[bit]);
	CHECK_UINT(seen, count);
	bitmap_done(&bitmap);
}
