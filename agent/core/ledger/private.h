/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The state of ledger/, and what its files share. No other subsystem includes this. */
#include "core/ledger/ledger.h"

struct block_row;

/* ---- allocator.c */

struct allocator {
	const struct ledger *ledger;
	const struct uid *uid;
	uint32_t members; /* as the leader counted them */
	size_t n_own;
	uint32_t own[OWN_BLOCKS_MAX]; /* ascending; grows with what was chosen */
};

/* Looks up what the peer owns; ledger and uid are borrowed. */
void allocator_init(struct allocator *allocator, const struct ledger *ledger, const struct uid *uid,
		    uint32_t members);
/* The next block for somebody who still wants `wanted`. The caller must make it OWNED before it
 * asks again. False: none is FREE, or the peer has OWN_BLOCKS_MAX. */
bool allocator_next(struct allocator *allocator, size_t wanted, uint32_t *ret_block);

enum { NAME_SHOWN = 64 };

void ledger_set_block(struct ledger *ledger, uint32_t block, enum block_state state,
		      const struct uid *owner, enum evidence evidence);

bool apply_attach(struct ledger *ledger, const struct command *command, struct reply *reply);

/* All keys of one Kubernetes Node share this limit, because a broken Node can make new keys. */
enum { NODE_BLOCKS_MAX = OWN_BLOCKS_MAX + OWN_BLOCKS_USUAL };
/* Returns how many blocks this member may own beside those of its Node's other keys. */
uint32_t ledger_node_block_limit(const struct ledger *ledger, const struct uid *uid);

/*
 * How the ledger's own files put rows in: no law is asked here, but the indexes are kept.
 * The root is valid again after ledger_rehash(). For ledger*.c and writer.c alone.
 */

/* Block numbers stay. The range may shrink only by blocks that were never touched. */
void ledger_put_config(struct ledger *ledger, const struct ledger_config *config);
void ledger_put_block(struct ledger *ledger, uint32_t block, const struct block_row *row);
void ledger_put_peer(struct ledger *ledger, const struct peer_row *row);
/* Drops the rows that go between these versions. */
void ledger_expire_rows(struct ledger *ledger, uint64_t from, uint64_t to);
/* Another row has this row's uid. */
bool ledger_has_duplicate_uid(const struct ledger *ledger, const struct peer_row *row);

/* As ledger_copy(), but `from` is left empty. */
void ledger_move(struct ledger *to, struct ledger *from);
/* The config, version and root of `from`, with only the rows changed after a version within the
 * horizon. That is enough for ledger_update_from() and ledger_rows_after() from that version. */
void ledger_copy_changes(struct ledger *to, const struct ledger *from, uint64_t after);

/* A transaction, at the cost of what it changes. After a rollback the texts of all rows are where
 * they were, but the rows themselves may have moved. */
void ledger_begin(struct ledger *ledger);
void ledger_commit(struct ledger *ledger);
void ledger_roll_back(struct ledger *ledger);

struct merkle *merkle_new(void);
void merkle_free(struct merkle *tree);
void merkle_mark_block(struct ledger *ledger, uint32_t block);   /* block 0: the config too */
void merkle_mark_peer(struct ledger *ledger, uint16_t position); /* changed, or new */
void merkle_drop_peer(struct ledger *ledger, uint16_t position);
void ledger_rehash(struct ledger *ledger);

static inline bool ledger_block_is_of(const struct block_row *row, const struct uid *uid)
{
	return row->state == BLOCK_OWNED && uid_eq(&row->owner, uid);
}

/* Rows changed after `after`, whole versions only, about max_bytes of them but at least one
 * version's. Returns the version up to which nothing is missing. Rows live in the arena. */
uint64_t ledger_rows_after(const struct ledger *ledger, uint64_t after, size_t max_bytes,
			   struct arena *arena, struct rows *ret);
/* What they take on the wire or in a log, estimated from above. */
size_t ledger_rows_bytes(const struct rows *rows);

/* ---- describe.c */

/* A command that took effect in this ledger, or an ATTACH that was denied: fact -> decision. */
void describe_command(struct out *out, const struct ledger *ledger, const struct command *command,
		      const struct reply *reply);
/* n blocks, `first` among them, have become FREE. */
void describe_expired(struct out *out, const struct ledger *ledger, uint32_t first, size_t n);

/* ---- leader_log.c */

struct leader_log {
	uint8_t term_seed[32];
	struct sign_pk term_pk;  /* whose seed may be on the disk; zero: none */
	struct instant erase_at; /* not before; never: it is under way, or done */
	uint64_t last_write;  /* complete or not: its number is never used again; 0: an empty log */
	struct ledger *value; /* the newest durable one; version 0: none */
	struct ledger own;    /* holds it until ledger_writer_use_view() */
	bool contradictory;   /* the log cannot be what this agent wrote */

	struct leader_log_parts { /* of a value that spans records, until its last one */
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

void leader_log_init(struct leader_log *log);
void leader_log_done(struct leader_log *log);

/* One record, oldest first. False: it contradicts what came before. */
bool leader_log_read(struct leader_log *log, const struct record_leader *record);

/* `next` is the first value of a term, or the changes to the log's value. A preview has all its
 * rows. It may use the log's value for that, so it must end before anything else reads that. */
const struct ledger *leader_log_preview(struct leader_log *log, const struct ledger *next);
void leader_log_end_preview(struct leader_log *log);

/* Ask io/ to make `next` durable. */
void leader_log_write(struct leader_log *log, const struct ledger *next, uint64_t tag,
		      struct out *out);
/* It is durable: the value catches up with `next`, which is left empty. */
void leader_log_written(struct leader_log *log, struct ledger *next);
/* It is not, and the file may have a partial tail. */
void leader_log_not_written(struct leader_log *log);
/* Ask io/ to empty the file, if it may hold a term key. */
void leader_log_erase(struct leader_log *log, uint64_t tag, struct out *out);
void leader_log_erased(struct leader_log *log, int error, const char *text, struct out *out);

/*
 * Shared by writer.c (the rounds of a term) and writer.c (how a term begins and ends).
 *
 *   SILENT --leader.log is good--> IDLE <--durable, or refused-- STORING
 *     |                              ^ |                            ^
 *     create, begin                  | +------commands wait---------+
 *     v                              |
 *   CREATING --durable---------------+      from everywhere: SILENT, when the term is over
 *     v ^                                   after a failed sync: DEAD, and the process ends
 *   CREATE_LATER: the disk was full
 */

enum writer_state {
	WRITER_STOPPED,
	WRITER_BEGINNING,
	WRITER_BEGIN_LATER,
	WRITER_IDLE,
	WRITER_STORING,
	WRITER_DEAD,
	WRITER_STATE_COUNT,
};

struct job { /* a command from submit to answer */
	uint32_t conn;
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

struct cooling { /* a block that cools, as this leader saw it begin */
	uint32_t block;
	uint64_t changed; /* if the row has another, it is another cooling, or over */
	struct instant until;
};

struct ledger_writer {
	enum writer_state state;
	struct uid uid;
	struct leader_log log;
	struct sign_key term_key;
	uint64_t n_stores;
	bool held;
	bool unshared;  /* the shared store must have `next` before leader.log */
	bool suspended; /* that store is in doubt */

	uint8_t *policies; /* owned; of the one POLICIES among the jobs */
	struct jobs waiting;
	size_t n_expected; /* the next round waits for so many, until `gather_until` */
	struct instant gather_until;
	struct jobs round;
	struct ledger next; /* STORING: only what the round changes; CREATING: the whole value */
	size_t n_expired;   /* blocks that this round makes FREE */
	uint32_t first_expired;

	size_t n_answers, cap_answers;
	struct ledger_writer_reply *answers; /* owned; since the core last took them */

	size_t n_cooling, cap_cooling;
	struct cooling *cooling;   /* owned; in order of `until`; the first is never outdated */
	struct instant not_before; /* no store of our own accord before this: the disk was full */
};
