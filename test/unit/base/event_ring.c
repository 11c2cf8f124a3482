/* SPDX-License-Identifier: Apache-2.0 */
#include "base/event_ring.h"

#include <stdio.h>

#include "check.h"

static struct diary diary;

static void add(int64_t at_ms, const char *text)
{
	diary_add(&diary, (struct instant){ at_ms }, DIARY_WARN, false, text);
}

static void a_repeated_line_is_counted(void)
{
	add(1, "torn -> shown");
	add(2, "torn -> shown");
	add(3, "whole -> withdrawn");
	add(4, "torn -> shown");
	REQUIRE(diary.n == 3);
	CHECK(diary.lines[0]->count == 2 && diary.lines[0]->at.ms == 2);
	CHECK_UINT(diary.lines[2]->count, 1);
	diary_done(&diary);
}

static void a_flood_leaves_other_lines_alone(void)
{
	char text[64];

	add(0, "the disk is full -> retrying");
	for (int i = 1; i <= 1000; i++) {
		snprintf(text, sizeof(text), "route %c deleted -> restored %d times", 'a' + i % 26,
			 i);
		add(i, text);
	}
	REQUIRE(diary.n == 1 + DIARY_ALIKE_MAX);
	CHECK_STR(diary.lines[0]->text, "the disk is full -> retrying");
	CHECK_INT(diary.lines[1]->at.ms, 1001 - DIARY_ALIKE_MAX);
	diary_done(&diary);
}

static void the_oldest_line_goes_first(void)
{
	for (int i = 0; i < 300; i++)
		add(i, (char[]){ (char)('a' + i % 26), '\0' });
	REQUIRE(diary.n == DIARY_LINES);
	CHECK_INT(diary.lines[0]->at.ms, 300 - DIARY_LINES);
	diary_done(&diary);
}

static void a_text_is_short_and_plain(void)
{
	char text[1000] = "\033[2J\n\xc3";

	memset(text + 6, 'x', sizeof(text) - 7);
	add(0, text);
	CHECK_UINT(strlen(diary.lines[0]->text), DIARY_TEXT_MAX);
	CHECK_MEM(diary.lines[0]->text, "?[2J??x", 7);
	diary_done(&diary);
}

int main(void)
{
	RUN(a_repeated_line_is_counted);
	RUN(a_flood_leaves_other_lines_alone);
	RUN(the_oldest_line_goes_first);
	RUN(a_text_is_short_and_plain);
	return check_report();
}
