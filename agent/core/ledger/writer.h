/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The one agent that writes the ledger: it applies commands and makes the result durable in its
 * store before it answers (protocol.md 3.2). writer_log.c is the store's half, keeper.log.
 *
 *   IDLE -commands wait-> STORING -durable-> (chosen) IDLE
 *                         STORING -ENOSPC...-> IDLE, commands answered BUSY with the reason
 *                         STORING -any other error-> DIE: what a failed sync left on disk is
 *                                                    unknown, and a keeper may not guess
 *
 * A store that fails with ENOSPC or EDQUOT must leave the file readable; the keeper writes the
 * whole file anew after one. `replace` stores are atomic.
 */
#include "core/api/out.h"
#include "core/ledger/ledger.h"

enum {
	KEEPER_WAITING_MAX = 256,
	KEEPER_GATHER_MIN = 32,       /* with so many commands around one shared write ... */
	KEEPER_GATHER_MS = 200,       /* ... the next one waits so long for as many */
	KEEPER_COOL_MS = 30000,       /* a block, after RELEASE or LEAVE */
	KEEPER_COOL_WEAK_MS = 600000, /* ... without its owner's word */
	KEEPER_RETRY_MS = 5000,       /* after a disk that was full */
	KEEPER_LOG_MIN = 64 << 10, /* bytes of changes below which keeper.log is never rewritten */
	KEEPER_LOG_FACTOR = 4,     /* of the whole value: more changes than this, and it is */
};

struct keeper_chosen { /* what finished: for core.c to carry out */
	bool chosen;   /* keeper_value() is newer than before */
	size_t n_replies;
	struct keeper_reply {
		uint32_t link; /* 0: from this agent itself */
		struct uid uid;
		enum command_op op;
		struct reply reply;
	} * replies; /* in the step's arena */
};

struct keeper_term { /* all is borrowed */
	const struct ledger *base;
	uint64_t number;
	uint8_t seed[32];
	const struct uid *uid;
	const struct sign_key *node_key;
};

struct keeper;

struct keeper *keeper_new(void);
void keeper_free(struct keeper *keeper);

/* Records of keeper.log, oldest first, before keeper_start. Returns false if they contradict each
 * other; then this log is not trusted any more, whatever follows. */
bool keeper_saved(struct keeper *keeper, const struct record_keeper *record);
/* True if keeper.log has a value to show: it names `uid` as keeper, or it hands the ledger over.
 * log_lost: the file was there and could not be read. The trace says why not. */
bool keeper_start(struct keeper *keeper, const struct uid *uid, bool log_lost, struct out *out);
/* Found a cluster: version 1 with this keeper, on its way to disk; chosen when stored. Tried
 * again by keeper_thaw if the disk is full. Nothing was saved before. */
void keeper_found(struct keeper *keeper, const struct ledger_config *config, const struct uid *uid,
		  const uint8_t term_seed[32], struct out *out);
/* The same with a later term on any value. It ends a term that this agent has. */
void keeper_begin(struct keeper *keeper, const struct keeper_term *term, struct out *out);
/* Submits the last command of this term (heir: this node, for a move into the shared store); the
 * keeper stops once it is stored. As keeper_submit(). */
bool keeper_hand_over(struct keeper *keeper, const struct peer_row *heir, struct out *out);
/* The term is over here: commands that wait are refused, a store under way is never shown. */
void keeper_stop(struct keeper *keeper, struct out *out);
/* Empties a keeper.log that has another key than this one. Call again: the disk may refuse. */
void keeper_erase(struct keeper *keeper, const struct sign_pk *current, struct out *out);
/* While it is held, commands wait and nothing thaws. */
void keeper_hold(struct keeper *keeper, bool held);

bool keeper_is_active(const struct keeper *keeper);
bool keeper_is_silent(const struct keeper *keeper); /* neither active nor about to be */
/* The disk has refused the last write. */
bool keeper_disk_is_full(const struct keeper *keeper);
/* The newest value that is chosen and durable here; version 0 before. */
const struct ledger *keeper_value(const struct keeper *keeper);
/* From now on that value lives in `view`, which stays the caller's. Only the keeper may change it
 * while keeper_is_active(). A round may move its rows: hold no pointer to one over a call here. */
void keeper_show(struct keeper *keeper, struct ledger *view);

/* A command, already stamped with what this keeper observed (`cooled` is the keeper's own to say).
 * False: the queue is full (answer BUSY). Starts a round if none runs. Call keeper_answered()
 * after: what changes nothing, a repeat or a refusal, is answered without a store. */
bool keeper_submit(struct keeper *keeper, uint32_t link, const struct command *command,
		   struct out *out);
/* Replies that wait for nobody's disk. */
void keeper_answered(struct keeper *keeper, struct out *out, struct keeper_chosen *ret);
/* THAW what has cooled by this keeper's own clock since it saw the change (after a restart: since
 * the start); call from time to time, at the latest at keeper_deadline(). */
void keeper_thaw(struct keeper *keeper, struct out *out);
/* A link that had commands waiting is gone: their replies have nowhere to go (the commands still
 * act). */
void keeper_link_closed(struct keeper *keeper, uint32_t link);
/* Drops a command of this agent, unless its round has begun. */
void keeper_withdraw(struct keeper *keeper, enum command_op op, uint64_t seq);
/* Finished store; tag as given in the action. True if the tag was the keeper's. */
bool keeper_stored(struct keeper *keeper, uint64_t tag, int error, const char *text,
		   struct out *out, struct keeper_chosen *ret);
struct instant keeper_deadline(const struct keeper *keeper);

/* ---- with a shared store */

bool keeper_is_writing(const struct keeper *keeper);
/* The config, version and root of the value that waits to be written there; or NULL. */
const struct ledger *keeper_unshared(const struct keeper *keeper);
void keeper_unshared_rows(struct keeper *keeper, struct arena *arena, struct rows *ret);
/* The store has said "stored". keeper_stored() follows as with a file. */
void keeper_shared(struct keeper *keeper, struct out *out);
/* It has said "changed", or nothing. That value is dropped, and all commands are BUSY until
 * keeper_resume(): their senders repeat them, so each is stamped anew. */
void keeper_suspend(struct keeper *keeper, struct out *out);
void keeper_resume(struct keeper *keeper);

/* Store tags: the top byte says whose; keeper's are these. */
#define KEEPER_TAG (UINT64_C(1) << 56)
