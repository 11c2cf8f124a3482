/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The ledger: one value that says who is in the cluster and who owns which block.
 * Pure value: every change is ledger_apply(), every copy is brought up to date by the change feed,
 * and both give the same rows and the same root on every agent. Who may change it is the leader's
 * business (writer.c); what we do about it is ipam/blocks.c's.
 *
 *   ledger.c         the value: rows and their indexes
 *   merkle.c    its hash tree and its signature
 *   apply.c   the law: what each command does
 *   apply_attach.c  ... and ATTACH
 *   allocator.c  which blocks an ACQUIRE gets
 *   feed.c    rows in order of change, out of one copy
 *   receiver.c  ... and into another
 */
#include "base/arena.h"
#include "core/api/message.h"
#include "core/api/out.h"

/* In the name of a member whose own name a new key has taken. */
#define LEDGER_REPLACED_MARK ".old-"

/* ---- ledger.c */

enum {
	LEDGER_DENIED_RETRY_MS = 30000,
	LEDGER_NO_SPACE_RETRY_MS = 5000,
	LEDGER_ROW_AGE = 8192,     /* versions, for which a row outlives its member */
	LEDGER_ROW_BATCH = 256,    /* ... and up to so many more: readers start anew when rows go */
	LEDGER_RECLAIMS_MAX = 100, /* of deleted Nodes, in 10 min */
};

struct ledger {
	uint64_t version; /* 0: nothing known, everything below is empty */
	struct hash root;
	uint64_t digest;            /* the start of the root, for PINGs */
	struct signature signature; /* valid once the leader has stored this version */
	/* Rises when a walk cannot tell what changed: the whole value was replaced, or a uid lost
	 * its row. A reader then starts anew. Not part of the value. */
	uint64_t generation;
	struct ledger_config config;
	struct uid *banned; /* owned; BANNED_MAX from the first ban on, so it never moves */
	uint8_t *policies;  /* the same with PACKED_POLICIES_MAX */
	size_t n_peers, cap_peers, n_attached;
	struct peer_row *peers;     /* owned, with their texts; in no order */
	uint16_t *by_name, *by_uid; /* owned; n_peers positions in `peers` each */
	size_t n_changes, cap_changes;
	uint16_t *by_change; /* owned; blocks, and BLOCKS_MAX + positions, in order of `changed` */
	struct merkle *tree; /* owned; NULL until there is a config */
	uint32_t n_blocks;
	uint32_t n_taken;         /* of them are not FREE */
	struct block_row *blocks; /* owned; n_blocks of them, dense; NULL until there is a config */
	struct ledger_undo *undo; /* owned; NULL between the core's steps (private.h) */
};

void ledger_done(struct ledger *ledger);
/* `to` is initialised; its content is replaced. */
void ledger_copy(struct ledger *to, const struct ledger *from);
/* The same if `to` is empty or an earlier version of `from`, at the cost of the difference. */
void ledger_update_from(struct ledger *to, const struct ledger *from);
const struct ledger_config *ledger_config_copy(const struct ledger_config *config,
					       struct arena *arena);
struct peer_row ledger_row_copy(const struct peer_row *row, struct arena *arena);

void ledger_sign(struct ledger *ledger, const struct sign_key *term_key);
/* The leader of this config has signed the version and root that the frame names. */
bool ledger_verify(const struct ledger_config *config, const struct feed *feed);

/* The versions of term t begin at ((t - 1) << 32) + 1, above all that an earlier leader can
 * make. */
#define LEDGER_TERM_MAX (UINT64_C(1) << 24)

static inline uint64_t ledger_term_of(uint64_t version)
{
	return (version >> 32) + 1;
}

/* The first value: version 1, one leader, everything FREE. The ledger is empty before. */
void ledger_create(struct ledger *ledger, const struct ledger_config *config);

/* The law. Reads the ledger and the command with its stamp, nothing else. True: a new version
 * exists. *reply is always filled; reply->text says in a sentence why not. */
bool ledger_apply(struct ledger *ledger, const struct command *command, struct reply *reply);
void ledger_reply(struct reply *reply, enum outcome outcome, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* Whether an ATTACH of this node would get the block back for its running pods. */
bool ledger_may_regain(const struct ledger *ledger, uint32_t block, const struct uid *uid);
/* This version lacks the rows whose members left before the returned one (protocol.md 3.1). */
uint64_t ledger_rows_kept_since(uint64_t version);
/* How many rows may be reclaimed now because their Nodes are gone (protocol.md 3.5). */
size_t ledger_reclaim_room(const struct ledger *ledger);

bool ledger_owns(const struct ledger *ledger, const struct uid *uid, uint32_t block);
bool ledger_bans(const struct ledger *ledger, const struct uid *uid);
const struct peer_row *ledger_peer(const struct ledger *ledger, const char *name);
const struct peer_row *ledger_peer_by_uid(const struct ledger *ledger, const struct uid *uid);
/* The same if the row is ATTACHED; else NULL. */
const struct peer_row *ledger_member(const struct ledger *ledger, const struct uid *uid);
/* The row of another uid with the same tunnel MAC; or NULL. */
const struct peer_row *ledger_mac_rival(const struct ledger *ledger, const struct uid *uid);
const struct uid *ledger_leader(const struct ledger *ledger); /* zero in an empty ledger */
bool ledger_is_leader(const struct ledger *ledger, const struct uid *uid);
struct prefix ledger_block_prefix(const struct ledger *ledger, uint32_t block);
bool ledger_is_full(const struct ledger *ledger); /* no block is FREE: pressure */
/* The most that ACQUIRE gives one name: the setting max-blocks, up to OWN_BLOCKS_MAX. */
uint32_t ledger_max_blocks(const struct ledger *ledger);
/* The IPv6 prefix of pods: the one that was set, else a ULA made of the cluster's uuid. */
struct prefix48 ledger_prefix6(const struct ledger *ledger);
uint32_t ledger_block_count(const struct ledger_config *config);

/* The rows changed since a version, each once, in their newest form, oldest change first. */
struct ledger_walk {
	const struct peer_row *peer; /* NULL: the row is a block's */
	uint32_t block;
	uint64_t changed;
	size_t next;
};

struct ledger_walk ledger_walk_after(const struct ledger *ledger, uint64_t version);
bool ledger_walk_next(const struct ledger *ledger, struct ledger_walk *walk); /* false: the end */

/* ---- the change feed */

/* The next frame for a neighbour that has every row with changed <= max(after, cursor): a frame
 * stands for itself and brings exactly the rows with ret->after < changed <= ret->cursor, as they
 * are in version ret->up_to. About max_bytes on the wire, but always the whole of one version's
 * changes. Complete when it reaches ledger->version; continue from ret->cursor otherwise. Rows
 * live in the arena. */
void ledger_feed_next(const struct ledger *ledger, uint64_t after, uint64_t cursor,
		      size_t max_bytes, struct arena *arena, struct feed *ret);

/* The whole value, for a store that is replaced whole; ledger_load_rows() reads it back. */
void ledger_all_rows(const struct ledger *ledger, struct arena *arena, struct rows *ret);

/* Rows arriving over one connection, held back until complete: a view never shows half a
 * version. */
struct ledger_receiver {
	bool full;       /* a copy from 0: replaces the view instead of adding to it */
	uint64_t cursor; /* every row with changed <= cursor is in the view or held here */
	uint64_t up_to;  /* the newest version that rows held here come from */
	uint64_t oldest; /* ... and the oldest; 0: none is held */
	struct ledger held;
};

enum receiver_result {
	RECEIVER_MORE,       /* kept; not complete yet */
	RECEIVER_APPLIED,    /* the ledger is now at feed->up_to */
	RECEIVER_OLD,        /* nothing newer than what we show */
	RECEIVER_GAP,        /* does not continue what we have: ask again from receiver_wants() */
	RECEIVER_WRONG_ROOT, /* the view and these rows do not give the root: ask for a full copy */
	RECEIVER_BEHIND,     /* rows may have gone unseen: ask for a full copy, and blame nobody */
	RECEIVER_REFUSED,    /* breaks a rule (order, another cluster or range): blame the peer */
	RECEIVER_FORGED,     /* a wrong signature, or a full copy that does not give its root */
};

void receiver_done(struct ledger_receiver *receiver);
/* Forget what is held. after: the version that the ledger shows, never receiver_wants(), which
 * counts what is forgotten here; or 0: a full copy is wanted, to replace what the ledger shows. */
void receiver_restart(struct ledger_receiver *receiver, uint64_t after);
/* From where to ask for rows: what is held already need not come again. */
uint64_t receiver_wants(const struct ledger_receiver *receiver, const struct ledger *ledger);
/* Take a frame, in whatever order, however often, from whomever. The ledger never goes back.
 * A full copy into an empty ledger, or of a later term, may have any key: the caller checks it. */
enum receiver_result receiver_feed(struct ledger_receiver *receiver, struct ledger *ledger,
				   const struct feed *feed);

/* Rows of a trusted log (leader.log) with after < changed <= version, where everything up to
 * `after` is there already: the feed's law of order, no root; the ledger is then at `version`.
 * False: they break the law, and nothing was taken. */
bool ledger_load_rows(struct ledger *ledger, uint64_t after, uint64_t version,
		      const struct rows *rows);

/* ---- allocator.c */

/* One peer's part of the range, with room for the cluster to grow by half; at least 1. */
uint32_t ledger_fair_share(const struct ledger *ledger, uint32_t members);

/* ---- the cluster's settings (protocol.md 3.14), for apply.c and `weftctl set` */

struct setting {
	const char *name;
	size_t offset; /* of a uint32_t in struct ledger_config */
	uint32_t min, max;
	const char *help;
	uint32_t unset;       /* the value that 0 stands for */
	const char *words[5]; /* the values' names, and NULL; none: it is a number */
	bool is_age;          /* in seconds; 0: never */
};

extern const struct setting ledger_settings[SETTING_COUNT];

uint32_t ledger_setting(const struct ledger_config *config, enum setting_id id);

/* ---- writer.c */

enum {
	WRITER_WAITING_MAX = 256,
	WRITER_GATHER_MIN = 32,       /* with so many commands around one shared write ... */
	WRITER_GATHER_MS = 200,       /* ... the next one waits so long for as many */
	LEDGER_COOL_MS = 30000,       /* a block, after RELEASE or LEAVE */
	LEDGER_COOL_WEAK_MS = 600000, /* ... without its owner's word */
	WRITER_RETRY_MS = 5000,       /* after a disk that was full */
	LEADER_LOG_MIN = 64 << 10, /* bytes of changes below which leader.log is never rewritten */
	LEADER_LOG_FACTOR = 4,     /* of the whole value: more changes than this, and it is */
};

struct ledger_writer_result { /* what finished: for core.c to carry out */
	bool chosen;          /* ledger_writer_value() is newer than before */
	size_t n_replies;
	struct ledger_writer_reply {
		uint32_t conn; /* 0: from this agent itself */
		struct uid uid;
		enum command_op op;
		struct reply reply;
	} * replies; /* in the step's arena */
};

struct ledger_writer_term { /* all is borrowed */
	const struct ledger *base;
	uint64_t number;
	uint8_t seed[32];
	const struct uid *uid;
};

struct ledger_writer *ledger_writer_new(void);
void ledger_writer_free(struct ledger_writer *writer);

/* Records of leader.log, oldest first, before ledger_writer_start. Returns false if they contradict each
 * other; then this log is not trusted any more, whatever follows. */
bool ledger_writer_load(struct ledger_writer *writer, const struct record_leader *record);
/* True if leader.log has a value to show: it names `uid` as leader, or it hands the ledger over.
 * log_lost: the file was there and could not be read. The trace says why not. */
bool ledger_writer_start(struct ledger_writer *writer, const struct uid *uid, bool log_lost,
			 struct out *out);
/* Create a cluster: version 1 with this leader, on its way to disk; chosen when stored. Tried
 * again by ledger_writer_run if the disk is full. Nothing was saved before. */
void ledger_writer_create_cluster(struct ledger_writer *writer, const struct ledger_config *config,
				  const struct uid *uid, const uint8_t term_seed[32],
				  struct out *out);
/* The same with a later term on any value. It ends a term that this agent has. */
void ledger_writer_begin_term(struct ledger_writer *writer, const struct ledger_writer_term *term,
			      struct out *out);
/* Submits the last command of this term (successor: this node, for a move into the shared store);
 * the leader stops once it is stored. As ledger_writer_submit(). */
bool ledger_writer_end_term(struct ledger_writer *writer, const struct peer_row *successor,
			    struct out *out);
/* The term is over here: commands that wait are refused, a store under way is never shown. */
void ledger_writer_stop(struct ledger_writer *writer, struct out *out);
/* Empties a leader.log that has another key than this one. Call again: the disk may refuse. */
void ledger_writer_erase_log(struct ledger_writer *writer, const struct sign_pk *current,
			     struct out *out);
/* While it is held, commands wait and nothing expires. */
void ledger_writer_hold(struct ledger_writer *writer, bool held);

bool ledger_writer_is_active(const struct ledger_writer *writer);
bool ledger_writer_is_stopped(
	const struct ledger_writer *writer); /* neither active nor about to be */
/* The disk has refused the last write. */
bool ledger_writer_disk_is_full(const struct ledger_writer *writer);
/* The newest value that is chosen and durable here; version 0 before. */
const struct ledger *ledger_writer_value(const struct ledger_writer *writer);
/* From now on that value lives in `view`, which stays the caller's. Only the leader may change it
 * while ledger_writer_is_active(). A round may move its rows: hold no pointer to one over a call here. */
void ledger_writer_use_view(struct ledger_writer *writer, struct ledger *view);

/* A command, already stamped with what this leader observed (`cooled` is the leader's own to say).
 * False: the queue is full (answer BUSY). Starts a round if none runs. Call ledger_writer_take_replies()
 * after: what changes nothing, a repeat or a refusal, is answered without a store. */
bool ledger_writer_submit(struct ledger_writer *writer, uint32_t conn,
			  const struct command *command, struct out *out);
/* Replies that wait for nobody's disk. */
void ledger_writer_take_replies(struct ledger_writer *writer, struct out *out,
				struct ledger_writer_result *ret);
/* EXPIRE what has cooled by this leader's own clock since it saw the change (after a restart: since
 * the start); call from time to time, at the latest at ledger_writer_deadline(). */
void ledger_writer_run(struct ledger_writer *writer, struct out *out);
/* A connection that had commands waiting is gone: their replies have nowhere to go (the commands
 * still act). */
void ledger_writer_conn_closed(struct ledger_writer *writer, uint32_t conn);
/* Finished store; tag as given in the action. True if the tag was the leader's. */
bool ledger_writer_stored(struct ledger_writer *writer, uint64_t tag, int error, const char *text,
			  struct out *out, struct ledger_writer_result *ret);
struct instant ledger_writer_deadline(const struct ledger_writer *writer);

/* ---- with a shared store */

bool ledger_writer_is_writing(const struct ledger_writer *writer);
/* The config, version and root of the value that waits to be written there; or NULL. */
const struct ledger *ledger_writer_pending(const struct ledger_writer *writer);
void ledger_writer_pending_rows(struct ledger_writer *writer, struct arena *arena,
				struct rows *ret);
/* The store has said "stored". ledger_writer_stored() follows as with a file. */
void ledger_writer_pending_stored(struct ledger_writer *writer, struct out *out);
/* It has said "changed", or nothing. That value is dropped, and all commands are BUSY until
 * ledger_writer_resume(): their senders repeat them, so each is stamped anew. */
void ledger_writer_suspend(struct ledger_writer *writer, struct out *out);
void ledger_writer_resume(struct ledger_writer *writer);

/* Store tags: the top byte says whose; leader's are these. */
#define WRITER_TAG (UINT64_C(1) << 56)
