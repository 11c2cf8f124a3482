/* SPDX-License-Identifier: Apache-2.0 */
/* test/system/install/test_systemd.py compares the quoting with a real systemd's. */
#include "base/envfile.h"

#include <errno.h>

#include "lib/check.h"

/* `expected`: the variables with '|' after each, then the odd line's number; or the error. */
static void reads_bytes(struct bytes file, const char *expected)
{
	struct err err = { 0 };
	struct envfile found;
	struct arena arena;
	const char *all = "";

	arena_init(&arena, ARENA_UNLIMITED);
	if (CHECK_INT(envfile_decode(file, &arena, &found, &err), 0)) {
		for (size_t i = 0; i < found.n; i++)
			all = arena_printf(&arena, "%s%s|", all, found.variables[i]);
		CHECK(!found.variables[found.n]);
		CHECK_STR(arena_printf(&arena, "%s%u", all, found.odd_line), expected);
	}
	arena_done(&arena);
}

static void reads(const char *text, const char *expected)
{
	reads_bytes(bytes_of(text), expected);
}

TEST(lines)
{
	reads_bytes((struct bytes){ 0 }, "0");
	reads("A=1\nB=\nA=2", "A=2|B=|A=1|0");
	reads("# it's A=1\n ; B=2\n\n\t C \t= x  y \r\nD=#no comment\n", "D=#no comment|C=x  y|0");
	reads("# ends with \\\nA=1\n", "A=1|0");
}

TEST(quotes_and_escapes)
{
	reads("A='x \\ \"y\" '\n", "A=x \\ \"y\" |0");
	reads("A=\"\\\"\\$\\\\\\n\\\nx\"\n", "A=\"$\\\\nx|0");
	reads("A=x\\\ny\\ \nB=x'y'\nC='a' \"b\" c\nD=\\", "D=|C=abc|B=x'y'|A=xy |0");
	reads("A=\"x\ny\"\n", "A=x\ny|0");
}

TEST(odd_lines_are_counted)
{
	reads("A='\n'\nB\nexport C=1\n=2\nD=3\n", "D=3|A=\n|3");
	reads("export C=1\n", "1");
}

static void refused(struct bytes file)
{
	struct arena arena = { .limit = ARENA_UNLIMITED };
	struct err err = { 0 };
	struct envfile found;

	CHECK(envfile_decode(file, &arena, &found, &err) < 0);
	CHECK(!strstr(err.text, "secret"));
	CHECK_SCREEN(err.text);
	arena_done(&arena);
}

TEST(damage_is_refused_and_never_quoted)
{
	refused(bytes_of("A=1\nB=\"secret\n"));
	refused(bytes_of("A='x\nB=secret\n# the node's\n"));
	refused(bytes_of("A=\"x\\"));
	refused((struct bytes){ (const uint8_t *)"A=1\n\0\0", 6 });
}
