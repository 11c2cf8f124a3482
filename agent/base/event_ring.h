/* SPDX-License-Identifier: Apache-2.0 */
/* The last lines of the log that are worth reading later: what `weftctl events` shows.
 *
 * log/ writes it, surveys and the page read it. Lines with one decision ("... -> restored") share a
 * quarter of the places, so a flood of them leaves the others alone. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/instant.h"

enum { DIARY_LINES = 256, DIARY_ALIKE_MAX = 64, DIARY_TEXT_MAX = 250 };

/* The protocol's numbers. */
enum diary_level {
	DIARY_INFO,
	DIARY_WARN,
	DIARY_ERR,
	DIARY_NEWS, /* of the cluster: every node has this line, so no survey asks for it */
	DIARY_LEVELS,
};

struct diary_line {
	struct instant at; /* by the boot clock; its last time */
	uint32_t count;    /* in a row */
	uint32_t decision; /* a hash */
	enum diary_level level;
	bool of_nodes; /* it names no pod and no rule */
	char text[];   /* plain ASCII */
};

/* Begins as { 0 }. */
struct diary {
	size_t n;
	struct diary_line *lines[DIARY_LINES]; /* owned; the oldest first */
};

void diary_add(struct diary *diary, struct instant at, enum diary_level level, bool of_nodes,
	       const char *text);
void diary_done(struct diary *diary);
