/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Shared by writer.c (the rounds of a term) and writer.c (how a term begins and ends).
 *
 *   SILENT --keeper.log is good--> IDLE <--durable, or refused-- STORING
 *     |                              ^ |                            ^
 *     found, begin                   | +------commands wait---------+
 *     v                              |
 *   FOUNDING --durable---------------+      from everywhere: SILENT, when the term is over
 *     v ^                                   after a failed sync: DEAD, and the process ends
 *   FOUND_LATER: the disk was full
 */
#include "core/ledger/writer.h"
#include "core/ledger/writer_log.h"

enum keeper_state {
	KEEPER_SILENT,
	KEEPER_FOUNDING,
	KEEPER_FOUND_LATER,
	KEEPER_IDLE,
	KEEPER_STORING,
	KEEPER_DEAD,
	KEEPER_STATE_COUNT,
};

struct job { /* a command from submit to answer */
	uint32_t link;
	bool gone;  /* nobody waits for the answer */
	bool acted; /* it made a new version */
	struct instant since;
	struct command command;
	struct reply reply;
};

struct jobs {
	size_t n, cap;
	struct job *items; /* owned */
};

struct cooling { /* a block that cools, as this keeper saw it begin */
	uint32_t block;
	uint64_t changed; /* if the row has another, it is another cooling, or over */
	struct instant until;
};

struct keeper {
	enum keeper_state state;
	struct uid uid;
	struct keeper_log log;
	struct sign_key term_key;
	uint64_t n_stores;
	bool held;
	bool unshared;  /* the shared store must have `next` before keeper.log */
	bool suspended; /* that store is in doubt */

	struct jobs waiting;
	size_t n_expected; /* the next round waits for so many, until `gather_until` */
	struct instant gather_until;
	struct jobs round;
	struct ledger next; /* STORING: only what the round changes; FOUNDING: the whole value */
	size_t n_thawed;    /* blocks that this round makes FREE */
	uint32_t first_thawed;

	size_t n_answers, cap_answers;
	struct keeper_reply *answers; /* owned; since the core last took them */

	size_t n_cooling, cap_cooling;
	struct cooling *cooling;   /* owned; in order of `until`; the first is never outdated */
	struct instant not_before; /* no store of our own accord before this: the disk was full */
};

void keeper_become(struct keeper *keeper, enum keeper_state next);
void keeper_refuse_suspended(struct keeper *keeper, struct jobs *jobs);
void keeper_store_next(struct keeper *keeper, struct out *out);
/* The value has been replaced: a cooling that this keeper has not seen before begins now. */
void keeper_review_cooling(struct keeper *keeper, struct instant now);
