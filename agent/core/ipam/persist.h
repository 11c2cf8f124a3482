/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * State that must be on disk, or in /run, before this process acts on it (protocol.md 3.6):
 * node.log (own session and blocks, synced) and the continuity token (in /run). One store at a
 * time, in one of three chains:
 *
 *              +-> END ---------> ATTACH -------> (ATTACH may leave) ----------+
 *              |   token gone     node.log without a session                   |
 *   IDLE ------+-> SEQ ---------> SEQ_TOKEN ----> (the command may leave) -----+--> IDLE
 *              |   node.log       token with its seq                            |
 *              +-> BLOCKS ------> BLOCKS_TOKEN -> (the next life may go on) ---+
 *                  node.log; stored: what it names is confirmed
 *
 *   from everywhere: IDLE when a store fails; session.c and client.c then begin again, not before
 *   DURABLE_RETRY_MS.
 *
 * A process that dies within a chain leaves no token, or one that does not match node.log: the next
 * process attaches again. session.c and client.c begin the chains and are called back after each
 * step.
 */
#include "base/instant.h"
#include "core/api/record.h"

enum durable_step {
	DURABLE_IDLE,
	DURABLE_END,
	DURABLE_ATTACH,
	DURABLE_SEQ,
	DURABLE_SEQ_TOKEN,
	DURABLE_BLOCKS,
	DURABLE_BLOCKS_TOKEN,
	DURABLE_STEP_COUNT,
};

enum {
	DURABLE_MARK_MS = 60000,
	DURABLE_MARK_VALID_MS = 480000, /* less than a reclaimed block cools */
};

struct durable {
	enum durable_step step; /* whose store is under way */
	uint64_t tag;           /* of that store */
	uint64_t n_stores;
	size_t n_records;        /* in node.log */
	bool rewrite;            /* node.log met an error: the next store replaces it */
	struct instant after;    /* a store failed: none before this */
	struct record_node node; /* the newest content of node.log */
	struct record_token token;
};

struct core;

void durable_init(struct durable *durable);
bool durable_may_begin(const struct core *core);
/* END, SEQ or BLOCKS: begin its chain, with what the session and the blocks are now. */
void durable_begin(struct core *core, enum durable_step first);
/* A store has finished, perhaps not one of ours. */
void durable_stored(struct core *core, uint64_t tag, int error, const char *text);
/* Replaces node.log outside the chains; a failure leaves it as it was. False: not now. */
bool durable_rewrite(struct core *core, uint64_t tag);
/* These three write the token outside a chain, and nothing waits for them. */
void durable_note_ended(struct core *core);
void durable_note_clock(struct core *core);
void durable_run(struct core *core); /* renews its mark */
struct instant durable_deadline(const struct core *core);

#define DURABLE_TAG (UINT64_C(2) << 56)
