/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The keeper looks for a session before an ATTACH may end it (protocol.md 3.3): it dials where the
 * session was last heard of, and accuses it. commands.c answers BUSY meanwhile. The repeated ATTACH
 * drives the search instead of a timer, so a frozen or cut-off keeper counts no silence.
 */
#include "core/links.h"

enum {
	INQUIRY_SILENCE_MS = 15000,
	INQUIRY_STEP_MS = 2000, /* of silence at most, from one ATTACH to the next */
	INQUIRY_DIAL_MS = 4000,
	INQUIRY_IDLE_MS = 10000, /* without an ATTACH: the inquiry ends */
	INQUIRIES_MAX = 256,
};

struct inquiry_agent {
	struct uid uid;
	struct boot_id boot;
};

struct inquiry {
	uint64_t epoch; /* the key */
	struct inquiry_agent sought,
		answers; /* the session's; the one that we dialled at `place` */
	struct endpoint place;
	bool has_record, alive;
	uint64_t incarnation, version; /* of that record */
	struct instant asked_at, dial_at;
	int64_t silent_ms;
};

struct inquiries {
	size_t n, cap;
	struct inquiry *items; /* owned */
};

struct core;

/* Stamps observed.found of an ATTACH that came over this link. False: not known yet. */
bool inquiries_stamp(struct core *core, const struct link *link, struct command *command);
/* A message came over this greeted link. */
void inquiries_heard(struct core *core, const struct link *link);
