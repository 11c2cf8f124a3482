/* SPDX-License-Identifier: Apache-2.0 */
/* The checks. Their counters belong to the process, because each test has a process of its own. */
#include "lib/check.h"

static const char *test_name = "main";
static unsigned long checks, failures;

void check_begin(const char *name)
{
	test_name = name;
}

bool check_failed(void)
{
	return failures > 0;
}

bool check_passed(void)
{
	if (checks == 0)
		printf("%s checked nothing\n", test_name);
	return checks > 0 && failures == 0;
}

/* test/mutants looks for this line. */
static bool check_count(bool held, const char *file, int line)
{
	checks++;
	if (held)
		return true;
	failures++;
	printf("%s:%d: in %s: ", file, line, test_name);
	return false;
}

bool check_true(bool held, const char *text, const char *file, int line)
{
	if (!check_count(held, file, line))
		printf("not true: %s\n", text);
	return held;
}

void check_stop(const char *text, const char *file, int line)
{
	check_true(false, text, file, line);
	printf("nothing after this makes sense -> stop\n");
	exit(1);
}

bool check_int(int64_t found, int64_t expected, const char *text, const char *file, int line)
{
	if (check_count(found == expected, file, line))
		return true;
	printf("%s is %" PRId64 ", expected %" PRId64 "\n", text, found, expected);
	return false;
}

bool check_uint(uint64_t found, uint64_t expected, const char *text, const char *file, int line)
{
	if (check_count(found == expected, file, line))
		return true;
	printf("%s is %" PRIu64 " (0x%" PRIx64 "), expected %" PRIu64 " (0x%" PRIx64 ")\n", text,
	       found, found, expected, expected);
	return false;
}

bool check_str(const char *found, const char *expected, const char *text, const char *file,
	       int line)
{
	bool held = found && expected ? strcmp(found, expected) == 0 : found == expected;

	if (check_count(held, file, line))
		return true;
	printf("%s is\n  \"%s\"\nexpected\n  \"%s\"\n", text, found ? found : "(null)",
	       expected ? expected : "(null)");
	return false;
}

static void check_print_hex(const char *label, const uint8_t *bytes, size_t len)
{
	printf("  %s", label);
	for (size_t i = 0; i < len && i < 64; i++)
		printf(" %02x", bytes[i]);
	printf("%s\n", len > 64 ? " ..." : "");
}

bool check_mem(const void *found, const void *expected, size_t len, const char *text,
	       const char *file, int line)
{
	if (check_count(len == 0 || memcmp(found, expected, len) == 0, file, line))
		return true;
	printf("%s (%zu bytes) differs\n", text, len);
	check_print_hex("found   ", found, len);
	check_print_hex("expected", expected, len);
	return false;
}
