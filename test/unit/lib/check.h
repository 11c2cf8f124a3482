/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Unit tests and their checks. A test registers itself, and runs in a process of its own (main.c),
 * so it finds every static variable fresh:
 *
 *	TEST(grows_by_half)
 *	{
 *		CHECK_UINT(vec_next_capacity(8), 12);
 *	}
 *
 * A CHECK that fails prints where it is, what it found and what it expected, and the test goes on.
 * A REQUIRE that fails ends the test. Neither uses assert, so no build flag turns them off.
 *
 * Compare codes and fields, not sentences. screen.h is for tests of the wording itself.
 */
#pragma once

#include <inttypes.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/screen.h"

struct test {
	const char *file;
	int line;
	const char *name;
	void (*run)(void);
};

#define TEST(name)                                                                      \
	static void test_##name(void);                                                  \
	__attribute__((constructor)) static void register_##name(void)                  \
	{                                                                               \
		test_register((struct test){ __FILE__, __LINE__, #name, test_##name }); \
	}                                                                               \
	static void test_##name(void)

#define CHECK(condition)            check_true((condition), #condition, __FILE__, __LINE__)
#define CHECK_INT(found, expected)  check_int((found), (expected), #found, __FILE__, __LINE__)
#define CHECK_UINT(found, expected) check_uint((found), (expected), #found, __FILE__, __LINE__)
#define CHECK_STR(found, expected)  check_str((found), (expected), #found, __FILE__, __LINE__)
#define CHECK_MEM(found, expected, len) \
	check_mem((found), (expected), (len), #found, __FILE__, __LINE__)
#define REQUIRE(condition) \
	((condition) ? (void)CHECK(true) : check_stop(#condition, __FILE__, __LINE__))

void test_register(struct test test);
/* Ends the test, because this machine cannot run it. */
_Noreturn void test_skip(const char *reason);

void check_begin(const char *name);
bool check_failed(void); /* so far */
bool check_passed(void); /* something was checked, and all of it held */

bool check_true(bool held, const char *text, const char *file, int line);
_Noreturn void check_stop(const char *text, const char *file, int line);
bool check_int(int64_t found, int64_t expected, const char *text, const char *file, int line);
bool check_uint(uint64_t found, uint64_t expected, const char *text, const char *file, int line);
bool check_str(const char *found, const char *expected, const char *text, const char *file,
	       int line);
bool check_mem(const void *found, const void *expected, size_t len, const char *text,
	       const char *file, int line);
