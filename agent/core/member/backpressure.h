/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Rules for a large cluster in which many agents join at once (protocol.md 2.12). Places at the
 * --peer, the keeper's time and everybody's CPU are scarce then. dial, gossip, feeds and repair ask
 * here; in a small cluster every answer is no. No wait here needs a deadline: PINGs wake us.
 */
#include "core/member/conn.h"

enum {
	CROWD_ROWS = 32,
	CROWD_ADMISSION_MS = 60000,  /* a newcomer relies on its first link for so long */
	CROWD_QUEUE_MS = 30000,      /* for the keeper's greeting */
	CROWD_BLOCK_WAIT_MS = 10000, /* of a first record, for the node address */
	CROWD_LATE_MS = 10,          /* a frame that leaves later shows a lack of CPU */
	CROWD_VERSION_MS = 500,      /* each ledger version puts calm_at off by so much */
	CROWD_RUSH_MS = 8000,        /* a rush: calm_at is further away */
	CROWD_RUSH_MAX_MS = 30000,
	CROWD_SLACK_PER_ROW_MS = 20,
	CROWD_SLACK_MAX_MS = 5000,
};

struct crowd {
	int64_t slack_ms; /* is added to the flush tick */
	struct instant calm_at;
	uint64_t version;           /* the last that calm_at counts */
	struct instant block_until; /* our first record waits until then; 0: it has not waited */
};

struct core;

bool crowd_is_here(const struct core *core);
/* This newcomer has the one link that it needs, and dials only the keeper. */
bool crowd_awaits_admission(const struct core *core);
/* Our first record waits. `row` is ours. */
bool crowd_awaits_block(struct core *core, const struct peer_row *row);
/* This link carries no flood. */
bool crowd_is_quiet(const struct core *core, const struct link *link);
/* `link` (may be NULL) is our dial of the keeper's address, and we have a command for it. */
void crowd_queue_at_keeper(const struct core *core, struct link *link);
/* First in each step. */
void crowd_adapt_tick(struct core *core);
