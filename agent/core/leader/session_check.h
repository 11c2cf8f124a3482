/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The keeper looks for a session before an ATTACH may end it (protocol.md 3.3): it dials where the
 * session was last heard of, and accuses it. commands.c answers BUSY meanwhile. The repeated ATTACH
 * drives the search instead of a timer, so a frozen or cut-off keeper counts no silence.
 */
#include "core/member/conn.h"

enum {
	INQUIRY_SILENCE_MS = 15000,
	INQUIRY_STEP_MS = 2000, /* of silence at most, from one ATTACH to the next */
	INQUIRY_DIAL_MS = 4000,
	INQUIRY_IDLE_MS = 10000, /* without an ATTACH: the inquiry ends */
	INQUIRY_WITNESS_MS = 2 * LINK_PING_MS,
	INQUIRY_RECORDS_ALIVE = 3, /* the one that we had, one that may be late, and an answer */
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
	bool alive;
	uint32_t n_records;
	uint64_t incarnation, version; /* of the last record */
	struct instant asked_at, dial_at;
	int64_t silent_ms;
};

/* A session that ran while another agent claimed its row. Its silence never counts again. */
struct rivalry {
	struct uid uid;
	uint64_t epoch;
};

struct inquiries {
	size_t n, cap;
	struct inquiry *items; /* owned */
	size_t n_rivalries, cap_rivalries;
	struct rivalry *rivalries; /* owned; at most one for each row */
};

struct core;

/* Stamps observed.found of an ATTACH that came over this link. False: not known yet. */
bool inquiries_stamp(struct core *core, const struct link *link, struct command *command);
void inquiries_stamp_own(const struct core *core, struct command *command);
/* This link gives way to an older one with the same uid, so no ATTACH can come over it. */
void inquiries_twin_refused(struct core *core, const struct link *link);
/* A message came over this greeted link. */
void inquiries_heard(struct core *core, const struct link *link);
/* The ledger has a third member, and this node hears none. */
bool core_may_be_cut_off(const struct core *core, const struct uid *sought);
