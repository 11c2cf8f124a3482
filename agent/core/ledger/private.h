/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Declarations shared by the files of ledger/. No other subsystem includes this header.
 *
 * Each change creates a new version, and the "root" is the Merkle hash of all rows. On the leader,
 * the writer applies commands in batches called rounds. It stores each result in the file
 * leader.log, and first in the shared store if there is one.
 */
#include "core/ledger/ledger.h"

struct block_row;

/* ---- allocator.c: choosing which blocks to grant to a node */

struct allocator {
	const struct ledger *ledger;
	const struct uid *uid;
	uint32_t members; /* the number of nodes, which determines each one's share of the blocks */
	size_t n_own;
	/* The node's blocks in ascending order, including those just chosen. */
	uint32_t own[OWN_BLOCKS_MAX];
};

/* Prepares to choose blocks for the node `uid`. The allocator keeps both pointers, so they must
 * stay valid while it is in use. */
void allocator_init(struct allocator *allocator, const struct ledger *ledger, const struct uid *uid,
		    uint32_t members);
/* Chooses one block for a node that needs `wanted` blocks. The caller must mark it OWNED before
 * calling again, or it could be chosen twice. Returns false if no block is FREE, or if the node
 * already has the maximum of OWN_BLOCKS_MAX blocks. */
bool allocator_next(struct allocator *allocator, size_t wanted, uint32_t *ret_block);

/* ---- apply.c and apply_attach.c: how each command changes the ledger */

enum { NAME_SHOWN = 64 }; /* a reply quotes at most this many characters of a name */

void ledger_set_block(struct ledger *ledger, uint32_t block, enum block_state state,
		      const struct uid *owner, enum evidence evidence);

bool apply_attach(struct ledger *ledger, const struct command *command, struct reply *reply);

/* The most blocks that one Kubernetes Node may own in total. Without this limit, a faulty Node
 * could use up the range by generating new node keys, since each key joins as a separate identity
 * with blocks of its own. */
enum { NODE_BLOCKS_MAX = OWN_BLOCKS_MAX + OWN_BLOCKS_USUAL };
/* Returns how many blocks this member may own, after allowing for those owned by other identities
 * of the same Node. */
uint32_t ledger_node_block_limit(const struct ledger *ledger, const struct uid *uid);

/* ---- entries.c: the list of access entries */

/* Returns an upper bound for the encoded size of the entries. */
size_t entries_bytes(const struct ledger_config *config);
bool entries_apply(struct ledger *ledger, const struct access_change *change, struct reply *reply);
void entries_remove_node(struct ledger *ledger, const struct uid *uid);

/* ---- entries_front.c: the functions of struct entry_kind for exits and published ports */

/* Returns false if the list has no room. */
bool entries_append_scope(char scopes[static NAME_LEN_MAX + 1], const char *scope);
bool entries_exit_is_same(const struct access_entry *a, const struct access_entry *b);
void entries_exit_title(char text[static TEXT_ENTRY_MAX], const struct access_entry *entry);
void entries_exit_prepare(const struct ledger *ledger, struct access_entry *new,
			  struct reply *reply);
void entries_exit_check_removal(const struct ledger_config *config,
				const struct access_entry *asked, struct reply *reply);
bool entries_exit_subtract(struct access_entry *entry, const struct access_entry *asked);

bool entries_ports_is_same(const struct access_entry *a, const struct access_entry *b);
void entries_ports_title(char text[static TEXT_ENTRY_MAX], const struct access_entry *entry);
size_t entries_ports_bytes(const struct access_entry *entry);
void entries_ports_prepare(const struct ledger *ledger, struct access_entry *new,
			   struct reply *reply);
void entries_ports_check_removal(const struct ledger_config *config,
				 const struct access_entry *asked, struct reply *reply);
bool entries_ports_subtract(struct access_entry *entry, const struct access_entry *asked);

/*
 * ---- managers.c and tokens.c: changing the lists of managers and join tokens
 *
 * Every change must belong to a new ledger version. The *_apply() functions handle a whole command,
 * and increment the version themselves. The others make only part of a change, so their caller must
 * increment it first.
 */

bool managers_apply(struct ledger *ledger, const struct command *command, struct reply *reply);
bool managers_can_take(const struct ledger *ledger, const struct peer_row *row);
void managers_add(struct ledger *ledger, const struct peer_row *row, const struct sign_key *leader);
void managers_remove(struct ledger *ledger, const struct uid *uid);
/* Demotes all managers permanently. Used when a cluster moves into Kubernetes, which then decides
 * who may lead. */
void managers_resign(struct ledger *ledger, const struct sign_key *leader);
void managers_sign_term(struct ledger_config *config, const struct sign_key *leader);

bool tokens_apply(struct ledger *ledger, const struct command *command, struct reply *reply);
void tokens_count_use(struct ledger *ledger, struct token token);
void tokens_revoke(struct ledger *ledger, uint32_t id);
/* Revokes all tokens if `maker` is NULL. */
void tokens_revoke_made_by(struct ledger *ledger, const struct uid *maker);

/* ---- ledger.c: changing and copying the rows in memory */

/* These three set a row and update the indexes. They validate nothing, and the root is stale until
 * ledger_rehash(). If a new config resizes the address range, existing blocks keep their numbers.
 * The range may shrink only if the blocks that it loses were never used. */
void ledger_put_config(struct ledger *ledger, const struct ledger_config *config);
void ledger_put_block(struct ledger *ledger, uint32_t block, const struct block_row *row);
void ledger_put_peer(struct ledger *ledger, const struct peer_row *row);
/* Drops the rows of departed nodes that expire between versions `from` and `to`. */
void ledger_expire_rows(struct ledger *ledger, uint64_t from, uint64_t to);
/* Returns true if another node's row in the ledger has the same uid as `row`. */
bool ledger_has_duplicate_uid(const struct ledger *ledger, const struct peer_row *row);

/* Moves the content of `from` into `to`, which must be initialised, and leaves `from` empty. */
void ledger_move(struct ledger *to, struct ledger *from);
/* Copies the config, version and root, but only the rows that have changed after version `after`,
 * which must not be older than ledger_rows_kept_since(). The result is not a complete ledger. It
 * serves to bring a ledger at version `after` up to date, through ledger_update_from() or
 * ledger_rows_after(). */
void ledger_copy_changes(struct ledger *to, const struct ledger *from, uint64_t after);

/* A transaction records each change so that it can be undone, which avoids copying the whole
 * ledger. After a rollback, pointers to the strings of a row are still valid, but the row itself
 * may have moved. */
void ledger_begin(struct ledger *ledger);
void ledger_commit(struct ledger *ledger);
void ledger_roll_back(struct ledger *ledger);

/* ---- merkle.c: the hash tree over the ledger's rows */

/* The mark functions tell the tree that a row has changed; ledger_rehash() updates the root. */
struct merkle *merkle_new(void);
void merkle_free(struct merkle *tree);
/* Marks a block's row as changed. Marking block 0 also marks the config, because the two share a
 * leaf of the hash tree. */
void merkle_mark_block(struct ledger *ledger, uint32_t block);
/* Marks the node row at this index in ledger->peers as new or changed. */
void merkle_mark_peer(struct ledger *ledger, uint16_t position);
void merkle_drop_peer(struct ledger *ledger, uint16_t position);
void ledger_rehash(struct ledger *ledger);

static inline bool ledger_block_is_of(const struct block_row *row, const struct uid *uid)
{
	return row->state == BLOCK_OWNED && uid_eq(&row->owner, uid);
}

/* ---- feed.c: collecting the rows that have changed since a given version */

/* Collects about max_bytes of the rows that have changed after ledger version `after`. The changes
 * of one version are never split, and at least one version is included even if it is larger.
 * Returns the last version included. The rows are allocated from `arena`. */
uint64_t ledger_rows_after(const struct ledger *ledger, uint64_t after, size_t max_bytes,
			   struct arena *arena, struct rows *ret);
/* Returns an upper bound for the size of these rows on the wire or in a log. */
size_t ledger_rows_bytes(const struct rows *rows);

/* ---- describe.c: log messages about changes to the ledger */

/* Logs a command that has taken effect in this ledger, or a node's request to join (ATTACH) that
 * was denied. */
void describe_command(struct out *out, const struct ledger *ledger, const struct command *command,
		      const struct reply *reply);
/* Logs that n blocks, `first` among them, have become FREE. */
void describe_expired(struct out *out, const struct ledger *ledger, uint32_t first, size_t n);

/* ---- leader_log.c: the file leader.log, in which the leader stores the ledger */

struct leader_log {
	uint8_t term_seed[32];
	/* leader.log contains the private key with which the leader signs the ledger. This is the
	 * matching public key, or zero if the file is known to hold no key. */
	struct sign_pk term_pk;
	/* The earliest time to erase the term key from the file; "never" once erasing has begun. */
	struct instant erase_at;
	/* The sequence number of the last write, even if it was incomplete; 0 for an empty file. */
	uint64_t last_write;
	/* The newest stored version. Points to `own`, or to the agent's main copy of the ledger. */
	struct ledger *value;
	struct ledger own;  /* holds the ledger until ledger_writer_use_view() is called */
	bool contradictory; /* the records are inconsistent, so the file cannot be trusted */

	/* A large ledger version spans several records in the file. While the file is being read,
	 * they are collected here until the version is complete. */
	struct leader_log_parts {
		bool open, whole;
		uint64_t base_version, version;
		uint64_t after; /* the next record has the rows that changed after this version */
		size_t bytes;
		struct ledger value;
	} parts;

	/* The estimated sizes of the file's snapshot and of the changes after it. */
	size_t whole_bytes, change_bytes;
	size_t written_bytes; /* the size of the write in progress */
	bool written_whole;
	/* The last write failed and may have left a partial record, so the next write must replace
	 * the file rather than append to it. */
	bool rewrite;
};

void leader_log_init(struct leader_log *log, const struct rows_codec *codec);
void leader_log_done(struct leader_log *log);

/* Loads one record of leader.log. Returns false if it contradicts the earlier ones. */
bool leader_log_read(struct leader_log *log, const struct record_leader *record);

/* Returns the complete ledger as it will be once `next` is stored. `next` is either the first
 * version of a term, or a partial copy with only the latest changes. These are temporarily applied
 * to log->value, so call leader_log_end_preview() before anything else reads it. */
const struct ledger *leader_log_preview(struct leader_log *log, const struct ledger *next);
void leader_log_end_preview(struct leader_log *log);

/* Starts writing the ledger version `next` to leader.log and syncing it. The result is reported
 * later, with `tag`. */
void leader_log_write(struct leader_log *log, const struct ledger *next, uint64_t tag,
		      struct out *out);
/* Call this when leader_log_write() has succeeded. It brings log->value up to the version in
 * `next`, and leaves `next` empty. */
void leader_log_written(struct leader_log *log, struct ledger *next);
/* Call this when leader_log_write() has failed. The file may now end in a partial record, so the
 * next write will replace it. */
void leader_log_not_written(struct leader_log *log);
/* Starts emptying leader.log if it may contain a term's signing key, which should not remain on a
 * former leader's disk. */
void leader_log_erase(struct leader_log *log, uint64_t tag, struct out *out);
void leader_log_erased(struct leader_log *log, int error, const char *text, struct out *out);

/* ---- writer.c: applying commands on the leader, and storing the resulting ledger */

/*
 * The states of the writer. BEGINNING stores the first version of a term, and STORING any other.
 *
 *      +------------- leader.log names this node -------------+
 *      |                                                      v
 *   STOPPED -- new cluster or term --> BEGINNING -- stored --> IDLE -- commands --> STORING
 *                                        |   ^                  ^                      |
 *                              disk full v   | 5 s later        +-- stored, or full ---+
 *                                     BEGIN_LATER
 *
 * The end of a term leads from any state to STOPPED. Any other disk error leads to DEAD, and the
 * process exits.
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

/* A command, from its arrival until its reply. */
struct job {
	uint32_t conn;
	bool gone;  /* the sender's connection has closed, so no reply is needed */
	bool acted; /* the command changed the ledger */
	struct instant since;
	struct command command;
	struct reply reply;
};

struct jobs {
	size_t n, cap;
	struct job *items; /* a heap array, in order of arrival */
};

/* The timer of a COOLING block. It starts when this leader first sees the block in that state. */
struct cooling {
	uint32_t block;
	uint64_t changed; /* the timer is obsolete if the row has changed since this version */
	struct instant until;
};

struct ledger_writer {
	enum writer_state state;
	struct uid uid;
	struct leader_log log;
	const struct sign_key *node_key;
	struct sign_key term_key;
	uint64_t n_stores;
	bool held;
	bool pending;   /* `next` has yet to be accepted by the shared store */
	bool suspended; /* commands are refused until the shared store has been read again */

	/* A heap copy of the network policies in the queued POLICIES command. Only one such command
	 * may be queued at a time. */
	uint8_t *policies;
	struct jobs waiting;
	size_t n_expected; /* the next round waits for this many commands, until `gather_until` */
	struct instant gather_until;
	struct jobs round;
	struct ledger next; /* the version being stored; in state STORING, only its changed rows */
	size_t n_expired;   /* the number of cooling blocks that this round frees */
	uint32_t first_expired;

	size_t n_answers, cap_answers;
	/* A heap array of the replies that ledger_writer_take_replies() has yet to collect. */
	struct ledger_writer_reply *answers;

	size_t n_cooling, cap_cooling;
	/* A heap array of the cooling blocks' timers, sorted by `until`. If a block stops cooling
	 * early, its timer is removed only when it reaches the front. */
	struct cooling *cooling;
	/* After a write has failed on a full disk, the writer's own work, such as freeing cooled
	 * blocks, waits until this time so that it is not retried in a tight loop. A new command
	 * can still start a write. */
	struct instant not_before;
};
