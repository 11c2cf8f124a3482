/* SPDX-License-Identifier: Apache-2.0 */
#include "base/event_ring.h"

#include <stdio.h>

#include "lib/check.h"

static struct event_ring event_ring;

static void add(int64_t at_ms, const char *text)
{
	event_ring_add(&event_ring, (struct instant){ at_ms }, EVENT_RING_WARN, false, text);
}

TEST(a_repeated_line_is_counted)
{
	add(1, "unreachable -> shown");
	add(2, "unreachable -> shown");
	add(3, "whole -> withdrawn");
	add(4, "unreachable -> shown");
	REQUIRE(event_ring.n == 3);
	CHECK(event_ring.lines[0]->count == 2 && event_ring.lines[0]->at.ms == 2);
	CHECK_UINT(event_ring.lines[2]->count, 1);
	event_ring_done(&event_ring);
}

TEST(a_flood_leaves_other_lines_alone)
{
	char text[64];

	add(0, "the disk is full -> retrying");
	for (int i = 1; i <= 1000; i++) {
		snprintf(text, sizeof(text), "route %c deleted -> restored %d times", 'a' + i % 26,
			 i);
		add(i, text);
	}
	REQUIRE(event_ring.n == 1 + EVENT_RING_ALIKE_MAX);
	CHECK_STR(event_ring.lines[0]->text, "the disk is full -> retrying");
	CHECK_INT(event_ring.lines[1]->at.ms, 1001 - EVENT_RING_ALIKE_MAX);
	event_ring_done(&event_ring);
}

TEST(the_oldest_line_goes_first)
{
	for (int i = 0; i < 300; i++)
		add(i, (char[]){ (char)('a' + i % 26), '\0' });
	REQUIRE(event_ring.n == EVENT_RING_LINES);
	CHECK_INT(event_ring.lines[0]->at.ms, 300 - EVENT_RING_LINES);
	event_ring_done(&event_ring);
}

TEST(a_text_is_short_and_plain)
{
	char text[1000] = "\033[2J\n\xc3";

	memset(text + 6, 'x', sizeof(text) - 7);
	add(0, text);
	CHECK_UINT(strlen(event_ring.lines[0]->text), EVENT_RING_TEXT_MAX);
	CHECK_MEM(event_ring.lines[0]->text, "?[2J??x", 7);
	event_ring_done(&event_ring);
}
