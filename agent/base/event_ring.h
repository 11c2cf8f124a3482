/* SPDX-License-Identifier: Apache-2.0 */
/* The last lines of the log that are worth reading later: what `weftctl events` shows.
 *
 * log/ writes it, queries and the page read it. Lines with one decision ("... -> restored") share a
 * quarter of the places, so a flood of them leaves the others alone. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/instant.h"

enum { EVENT_RING_LINES = 256, EVENT_RING_ALIKE_MAX = 64, EVENT_RING_TEXT_MAX = 250 };

/* The protocol's numbers. */
enum event_ring_level {
	EVENT_RING_INFO,
	EVENT_RING_WARN,
	EVENT_RING_ERR,
	EVENT_RING_NEWS, /* of the cluster: every node has this line, so no query asks for it */
	EVENT_RING_LEVELS,
};

struct event_ring_line {
	struct instant at; /* by the boot clock; its last time */
	uint32_t count;    /* in a row */
	uint32_t decision; /* a hash */
	enum event_ring_level level;
	bool of_nodes; /* it names no pod and no rule */
	char text[];   /* plain ASCII */
};

/* Begins as { 0 }. */
struct event_ring {
	size_t n;
	struct event_ring_line *lines[EVENT_RING_LINES]; /* owned; the oldest first */
};

void event_ring_add(struct event_ring *event_ring, struct instant at, enum event_ring_level level,
		    bool of_nodes, const char *text);
void event_ring_done(struct event_ring *event_ring);
