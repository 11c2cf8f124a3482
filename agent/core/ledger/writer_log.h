/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The ledger in keeper.log: values as changes to the one before, and now and then a whole one.
 * Private to writer.c.
 */
#include "core/api/out.h"
#include "core/ledger/ledger.h"

struct keeper_log {
	uint8_t term_seed[32];
	struct sign_pk term_pk;  /* whose seed may be on the disk; zero: none */
	struct instant erase_at; /* not before; never: it is under way, or done */
	uint64_t last_write;  /* complete or not: its number is never used again; 0: an empty log */
	struct ledger *value; /* the newest durable one; version 0: none */
	struct ledger own;    /* holds it until keeper_log_move_value() */
	bool contradictory;   /* the log cannot be what this agent wrote */

	struct keeper_log_parts { /* of a value that spans records, until its last one */
		bool open, whole;
		uint64_t base_version, version;
		uint64_t after; /* where the next part's rows begin */
		size_t bytes;
		struct ledger value;
	} parts;

	size_t whole_bytes, change_bytes; /* what the log holds, estimated */
	size_t written_bytes;             /* by the store under way */
	bool written_whole;
	bool rewrite; /* a store failed half-way, perhaps: the next one replaces the file */
};

void keeper_log_init(struct keeper_log *log);
void keeper_log_done(struct keeper_log *log);
void keeper_log_move_value(struct keeper_log *log, struct ledger *to);

/* One record, oldest first. False: it contradicts what came before. */
bool keeper_log_read(struct keeper_log *log, const struct record_keeper *record);

/* `next` is the first value of a term, or the changes to the log's value. A preview has all its
 * rows. It may use the log's value for that, so it must end before anything else reads that. */
const struct ledger *keeper_log_preview(struct keeper_log *log, const struct ledger *next);
void keeper_log_end_preview(struct keeper_log *log);

/* Ask io/ to make `next` durable. */
void keeper_log_write(struct keeper_log *log, const struct ledger *next, uint64_t tag,
		      struct out *out);
/* It is durable: the value catches up with `next`, which is left empty. */
void keeper_log_written(struct keeper_log *log, struct ledger *next);
/* It is not, and the file may have a torn tail. */
void keeper_log_not_written(struct keeper_log *log);
/* Ask io/ to empty the file, if it may hold a term key. */
void keeper_log_erase(struct keeper_log *log, uint64_t tag, struct out *out);
void keeper_log_erased(struct keeper_log *log, int error, const char *text, struct out *out);
