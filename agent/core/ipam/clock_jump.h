/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Notices that the wall clock has jumped against the boot clock (protocol.md 3.6). A machine that
 * was restored with its memory has no other sign of it: its session looks intact, and its blocks
 * may belong to other nodes by now. So no pod gets an address until a neighbour confirms the view.
 */
#include "core/member/conn.h"

enum { CLOCK_JUMP_MS = 2000 };

struct clock {
	int64_t offset_ms;           /* wall clock minus boot clock, since the last jump */
	int64_t confirmed_offset_ms; /* for the token: a restart must not end the hold */
	uint64_t n_jumps;
	bool holds;               /* no new address or block */
	uint64_t known_version;   /* of the ledger, at the jump */
	uint64_t awaited_version; /* a neighbour has shown it since; 0: none has */
};

struct core;

static inline bool clock_differs(const struct clock *clock, int64_t offset_ms)
{
	return offset_ms > clock->offset_ms + CLOCK_JUMP_MS ||
	       offset_ms < clock->offset_ms - CLOCK_JUMP_MS;
}

/* Before each event. */
void clock_read(struct core *core, int64_t offset_ms);
void clock_ping(struct core *core, struct link *link, const struct ping *ping);
void clock_run(struct core *core);
