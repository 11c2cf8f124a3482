/* SPDX-License-Identifier: Apache-2.0 */
#include "base/xalloc.h"

#include "lib/aborts.h"
#include "lib/check.h"

TEST(empty_is_not_null)
{
	_cleanup_(freep) void *a = xmalloc(0);
	_cleanup_(freep) void *b = xcalloc(0, 8);
	_cleanup_(freep) void *c = xmemdup(NULL, 0);

	CHECK(a && b && c);
}

TEST(copies)
{
	_cleanup_(freep) char *text = xstrdup("weft");
	_cleanup_(freep) char *part = xmemdup(text, 2);

	CHECK_STR(text, "weft");
	CHECK_MEM(part, "we", 2);
	text = xrealloc(text, 3, 100);
	CHECK_STR(text, "weft");
}

TEST(calloc_zeroes)
{
	static const char zeroes[64];
	_cleanup_(freep) char *memory = xcalloc(8, 8);

	CHECK_MEM(memory, zeroes, 64);
}

static void ask_for_too_much(void)
{
	volatile size_t huge = SIZE_MAX / 2;

	free(xrealloc(NULL, huge, 4));
}

TEST(impossible_sizes_abort)
{
	CHECK(aborts(ask_for_too_much));
}
