/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The ledger says which nodes are in the cluster, and which node owns which block of addresses
 * (protocol.md 3). It is a small replicated database with three kinds of rows: one config, one row
 * for each node's name, and one for each block.
 *
 * A node is a member while its row has the status ATTACHED. The leader stores the ledger in the
 * file leader.log, and also in etcd or a Kubernetes ConfigMap if the cluster has a shared store.
 *
 * Every agent has a complete copy. Only one agent, the leader, changes the ledger. It applies
 * commands such as "give me a block", stores the result, and signs it. Each change makes a new
 * version, and each row records the version that last changed it. So "all rows changed after
 * version N" is enough to bring any copy up to date. That stream of rows is the change feed, and
 * neighbours pass it on to each other. The signature covers a hash of all rows, so a copy can be
 * verified whoever sent it.
 *
 * Each term has its own signing key, and its versions are higher than those of all earlier terms.
 *
 * A block is FREE, OWNED or COOLING. A block that its owner has given up cools before it is free
 * again, so that the old routes and connections are gone when another node gets it.
 *
 *   ledger.c        the rows in memory, their indexes, and transactions
 *   merkle.c        the hash tree over the rows, and the signature of its root
 *   apply.c         what each command does; ledger_apply() is the place to start reading
 *   apply_attach.c  the command ATTACH, by which a node joins
 *   managers.c      which nodes may lead, and the signatures that prove it
 *   tokens.c        the tokens that admit new keys
 *   entries.c       the list of access entries, such as WireGuard clients and routes
 *   entries_kinds.c one descriptor for each kind of entry
 *   entries_front.c how exits and published ports grow and shrink
 *   allocator.c     which blocks the command ACQUIRE grants
 *   feed.c          makes the frames of the change feed
 *   receiver.c      verifies such frames, and applies them to a copy
 *   writer.c        on the leader: queues commands, applies them, and stores the result
 *   leader_log.c    the writer's file, leader.log
 *   describe.c      the writer's log messages
 *
 * This folder knows nothing of connections. core/leader decides when this node runs the writer,
 * core/replica carries the feed, and core/ipam follows what the ledger says about this node.
 */
#include "base/arena.h"
#include "core/api/message.h"
#include "core/api/out.h"

/* If a new node takes over a member's name, as after a reinstallation, the old member is renamed to
 * NAME.old-SUFFIX. */
#define LEDGER_REPLACED_MARK ".old-"

/* ---- ledger.c: the ledger's rows in memory, and queries on them */

enum {
	LEDGER_DENIED_RETRY_MS = 30000,
	LEDGER_NO_SPACE_RETRY_MS = 5000,
	/* The row of a node that has left is kept for this many versions, so that the change feed
	 * can still tell outdated copies of its departure. */
	LEDGER_ROW_AGE = 8192,
	/* Expired rows are dropped in batches, once every this many versions, because each drop
	 * forces the modules that follow the ledger to reread all of it. */
	LEDGER_ROW_BATCH = 256,
	/* At most this many nodes are reclaimed automatically in 10 minutes. */
	LEDGER_RECLAIMS_MAX = 100,
};

struct ledger {
	/* The owner sets this once. It survives ledger_done(), and a copy inherits it. */
	const struct rows_codec *codec;
	uint64_t version; /* 0: the ledger is empty */
	struct hash root;
	/* The first 8 bytes of the root hash. PING messages carry them so that agents can compare
	 * their copies. */
	uint64_t digest;
	struct signature signature; /* valid once the leader has stored this version */
	/* Incremented when ledger_walk_after() cannot report what has changed, because the whole
	 * ledger was replaced or a node's row has disappeared. A reader must then read all rows
	 * again. This number is local to one copy. */
	uint64_t generation;
	struct ledger_config config;
	/* These four buffers hold the lists that `config` points to, and are owned by the ledger.
	 * Each is allocated at its maximum size on first use, so it never moves. */
	struct promotion *promotions;
	struct token *tokens;
	struct access_entry *access;
	uint8_t *policies;
	size_t n_peers, cap_peers, n_attached;
	/* The nodes' rows, unsorted; the ledger owns them and their strings. */
	struct peer_row *peers;
	uint16_t *by_name, *by_uid; /* heap arrays of positions in `peers`, in name and uid order */
	size_t n_changes, cap_changes;
	/* A heap array that lists all rows, sorted by the version that last changed them. An entry
	 * is either a block number, or BLOCKS_MAX plus a position in `peers`. */
	uint16_t *by_change;
	struct merkle *tree; /* the hash tree over the rows; NULL until there is a config */
	uint32_t n_blocks;
	uint32_t n_taken; /* the number of blocks that are not FREE */
	/* A heap array, indexed by block number; NULL until there is a config. */
	struct block_row *blocks;
	struct ledger_undo *undo; /* the undo log of the open transaction, or NULL */
};

void ledger_done(struct ledger *ledger);
/* Replaces the content of `to`, which must be initialised. */
void ledger_copy(struct ledger *to, const struct ledger *from);
/* Makes `to` equal to `from` by copying only the rows that have changed. `to` must be empty, or an
 * earlier version of `from`. */
void ledger_update_from(struct ledger *to, const struct ledger *from);
const struct ledger_config *ledger_config_copy(const struct ledger_config *config,
					       struct arena *arena);
struct peer_row ledger_row_copy(const struct peer_row *row, struct arena *arena);

void ledger_sign(struct ledger *ledger, const struct sign_key *term_key);
/* Returns true if the ledger version and root hash in this change feed frame are signed with the
 * leader's key, config->term_pk. */
bool ledger_verify(const struct ledger_config *config, const struct feed *feed);

/* The upper 32 bits of a version count the terms: term t begins at version ((t - 1) << 32) + 1. A
 * former leader can therefore never produce a version as high as those of its successor. */
#define LEDGER_TERM_MAX (UINT64_C(1) << 24)

static inline uint64_t ledger_term_of(uint64_t version)
{
	return (version >> 32) + 1;
}

/* Turns an empty ledger into version 1 of a new cluster, in which all blocks are FREE. */
void ledger_create(struct ledger *ledger, const struct ledger_config *config);

/* Applies one command, and returns true if this created a new version. The result depends only on
 * the ledger and the command, because the leader puts all other inputs, such as the time, into
 * command->observed. *reply is always filled in, and its text explains a refusal. */
bool ledger_apply(struct ledger *ledger, const struct command *command, struct reply *reply);
void ledger_reply(struct reply *reply, enum outcome outcome, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* A node that still runs pods in a block that it has lost can ask for the block back in its ATTACH
 * command. Returns true if that request would succeed. */
bool ledger_may_regain(const struct ledger *ledger, uint32_t block, const struct uid *uid);
/* The rows of departed nodes are eventually dropped (protocol.md 3.1). Returns the oldest version
 * whose departures are still recorded in `version`. A copy older than that could miss a departure
 * in the change feed, so it must be replaced with a full copy. */
uint64_t ledger_rows_kept_since(uint64_t version);
/* Automatic removal of nodes is rate-limited. Returns how many more may be removed at present
 * (protocol.md 3.5). */
size_t ledger_reclaim_room(const struct ledger *ledger);

bool ledger_owns(const struct ledger *ledger, const struct uid *uid, uint32_t block);
/* Returns true if node `uid` needs no join token: it is a member or a manager, or the ledger has no
 * managers, as in Kubernetes. */
bool ledger_has_admitted(const struct ledger *ledger, const struct uid *uid);
const struct peer_row *ledger_peer(const struct ledger *ledger, const char *name);
const struct peer_row *ledger_peer_by_uid(const struct ledger *ledger, const struct uid *uid);
/* Returns the node's row if it is currently a member (ATTACHED), and otherwise NULL. */
const struct peer_row *ledger_member(const struct ledger *ledger, const struct uid *uid);
/* A node's tunnel MAC address is derived from its uid. Returns the row of another node that would
 * have the same MAC address as `uid`, or NULL if there is no such collision. */
const struct peer_row *ledger_mac_rival(const struct ledger *ledger, const struct uid *uid);
/* Returns the leader's uid, which is all zeros if the ledger is empty. */
const struct uid *ledger_leader(const struct ledger *ledger);
bool ledger_is_leader(const struct ledger *ledger, const struct uid *uid);
struct prefix ledger_block_prefix(const struct ledger *ledger, uint32_t block);
bool ledger_is_full(const struct ledger *ledger); /* true if no block is FREE */
/* Returns how many blocks one node may own: the setting max-blocks, up to OWN_BLOCKS_MAX. */
uint32_t ledger_max_blocks(const struct ledger *ledger);
/* Returns the IPv6 prefix for pods. If none was configured, this is a unique local prefix derived
 * from the cluster's UUID. */
struct prefix48 ledger_prefix6(const struct ledger *ledger);
uint32_t ledger_block_count(const struct ledger_config *config);

/* Iterates over the peer and block rows that have changed after a version, oldest change first. */
struct ledger_walk {
	/* The current node row, or NULL if the walk is at a block row. */
	const struct peer_row *peer;
	uint32_t block;
	uint64_t changed;
	size_t next;
};

struct ledger_walk ledger_walk_after(const struct ledger *ledger, uint64_t version);
/* Returns false when there are no more rows. */
bool ledger_walk_next(const struct ledger *ledger, struct ledger_walk *walk);

/* ---- managers.c: which nodes may lead and administer the cluster */

struct manager_keys managers_in_version(const struct ledger_config *config, uint64_t version);
size_t managers_count(const struct ledger_config *config);
bool managers_include(const struct ledger_config *config, const struct uid *uid);
/* Returns true if this node may lead and administer the cluster, which requires being a manager. In
 * Kubernetes there are no managers and the API server decides, so every node passes this check. */
bool managers_allow(const struct ledger_config *config, const struct uid *uid);
/* Returns true if the config's term was begun by one of the `known` managers, or by a node that
 * they have since promoted, directly or through a chain of promotions. */
bool managers_endorse_term(const struct manager_keys *known, const struct ledger_config *config);

/* ---- tokens.c: the join tokens that admit new nodes */

enum token_state { TOKEN_VALID, TOKEN_EXPIRED, TOKEN_USED_UP };

enum token_state tokens_state(const struct token *token, uint32_t wall_s);
/* These look up a join token by its id or its public key, and return NULL if there is none.
 * tokens_find_valid() also returns NULL if the token has expired, is used up, or was
 * made before the node `uid` left the cluster. */
const struct token *tokens_find(const struct ledger_config *config, uint32_t id);
const struct token *tokens_find_valid(const struct ledger *ledger, const struct sign_pk *key,
				      const struct uid *uid, uint32_t wall_s);
bool tokens_predate_leave(const struct ledger *ledger, const struct token *token,
			  const struct uid *uid);
struct endorsement tokens_sign_ticket(const struct sign_key *token, const struct uid *uid);
bool tokens_verify_ticket(const struct endorsement *ticket, const struct uid *uid);

/* ---- entries.c: the list of access entries */

#define FOR_EACH_ENTRY(entry, config)                             \
	for (const struct access_entry *entry = (config)->access; \
	     entry && entry < (config)->access + (config)->n_access; entry++)

enum { TEXT_ENTRY_MAX = TEXT_LEN_MAX + 1 };

/* These three lookups return NULL if nothing matches. entries_find() returns the entry that
 * `like` would replace. */
const struct access_entry *entries_find(const struct ledger_config *config,
					const struct access_entry *like);
const struct access_entry *entries_client_at(const struct ledger_config *config, uint32_t address);
const struct access_entry *entries_route_into(const struct ledger_config *config,
					      struct ip_prefix prefix);
bool entries_share_scope(const struct access_entry *a, const struct access_entry *b);
/* Whether the entry offers what lies behind this node: its services, its LAN or its line. */
bool entries_is_offer_of(const struct access_entry *entry, const struct uid *node);
/* Lists all to which that node's root must agree, and returns how many there are. */
size_t entries_list_clauses(const struct access_entry *offer,
			    struct clause ret[static ENTRY_CLAUSES_MAX]);
/* Takes the scopes and guests out of an offer for whose clauses stays() returns false. Returns
 * whether any clause is left. */
bool entries_keep_clauses(struct access_entry *offer,
			  bool (*stays)(const void *arg, const struct clause *clause),
			  const void *arg);
/* Whether any offer of this node has the clause. */
bool entries_have_clause(const struct ledger_config *config, const struct uid *node,
			 const struct clause *clause);
/* Describes the entry for use in messages, for example "client laptop", "route to 192.168.1.0/24"
 * or "multicast for shop". */
const char *entries_title(char text[static TEXT_ENTRY_MAX], const struct access_entry *entry);

/* ---- entries_kinds.c: what differs from one kind of entry to another */

/* How an entry is related to the nodes that it lists. */
enum entry_nodes {
	ENTRY_HAS_NO_NODES,
	ENTRY_IS_ON_NODE,   /* it belongs to one node, and is removed with that node */
	ENTRY_HAS_GATEWAYS, /* it outlives its nodes */
	ENTRY_USES_FRONT,   /* likewise, and all such entries list the same nodes */
};

/* The functions get only entries of their own kind. One that takes a reply refuses the command by
 * putting the reason there. If you add a field, give EVERY_FIELD() another parameter. */
struct entry_kind {
	enum entry_nodes nodes;
	/* Returns the block that holds the entry's address, which the leader grants to its node.
	 * NULL for a kind that has no address. */
	uint32_t (*block)(const struct ledger *ledger, const struct access_entry *entry);
	/* Whether the one would replace the other. */
	bool (*is_same)(const struct access_entry *a, const struct access_entry *b);
	void (*title)(char text[static TEXT_ENTRY_MAX], const struct access_entry *entry);
	/* Returns the encoded size of those fields in the union whose length varies. */
	size_t (*more_bytes)(const struct access_entry *entry);
	/* Checks a requested entry, and fills in what the leader decides, such as an address. */
	void (*prepare)(const struct ledger *ledger, struct access_entry *new, struct reply *reply);
	void (*check_removal)(const struct ledger_config *config, const struct access_entry *asked,
			      struct reply *reply);
	/* Takes from `entry` what a removal asks for. Returns false if nothing is left of it. */
	bool (*subtract)(struct access_entry *entry, const struct access_entry *asked);
};

const struct entry_kind *entries_kind(const struct access_entry *entry);

static inline bool entries_uses_front(const struct access_entry *entry)
{
	return entries_kind(entry)->nodes == ENTRY_USES_FRONT;
}

static inline bool entries_needs_block(const struct access_entry *entry)
{
	return entries_kind(entry)->block != NULL;
}

/* ---- entries_front.c: exits and published ports */

/* Returns any exit or published ports, which all list the same nodes; or NULL. */
const struct access_entry *entries_front(const struct ledger_config *config);
const char *entries_port_text(char text[static TEXT_ENTRY_MAX], struct port_range ports);

/* ---- feed.c: sending changed ledger rows to a neighbour */

/* Builds the next change feed frame for a neighbour that is up to date as far as version max(after,
 * cursor). The frame has exactly the rows with ret->after < changed <= ret->cursor, as they are in
 * version ret->up_to. It takes about max_bytes on the wire, but never splits the changes of one
 * version. Unless ret->complete is set, call again with ret->cursor. The rows are allocated from
 * the arena. */
void ledger_feed_next(const struct ledger *ledger, uint64_t after, uint64_t cursor,
		      size_t max_bytes, struct arena *arena, struct feed *ret);

/* Collects all rows of the ledger in *ret, for a shared store, where each write replaces the whole
 * ledger. ledger_load_rows() loads them again. */
void ledger_all_rows(const struct ledger *ledger, struct arena *arena, struct rows *ret);

/* ---- receiver.c: verifying and applying the ledger rows that a neighbour sends */

/* Receives the change feed from one connection. Rows are buffered in `held` until a version is
 * complete and verified, so that our copy of the ledger never contains half a version. */
struct ledger_receiver {
	bool full; /* we are receiving a full copy, which will replace our own */
	/* All rows changed up to this ledger version have been applied or buffered. */
	uint64_t cursor;
	uint64_t up_to;  /* the newest ledger version from which rows are buffered */
	uint64_t oldest; /* the oldest version from which rows are buffered, or 0 if none are */
	struct ledger held;
};

enum receiver_result {
	RECEIVER_MORE,       /* the rows were buffered, and more must follow */
	RECEIVER_APPLIED,    /* our ledger now has the frame's version, feed->up_to */
	RECEIVER_OLD,        /* our ledger already has the frame's version */
	RECEIVER_GAP,        /* rows are missing: ask again from receiver_wants() */
	RECEIVER_WRONG_ROOT, /* our copy has diverged: ask for a full one */
	RECEIVER_BEHIND,     /* our copy is too old to be updated: ask for a full one */
	RECEIVER_REFUSED,    /* the peer sent invalid rows, or those of another cluster */
	RECEIVER_FORGED,     /* the peer sent a wrong signature or hash */
};

void receiver_done(struct ledger_receiver *receiver);
/* Discards the buffered rows. `after` is the version of our ledger, or 0 to expect a full copy. Do
 * not pass receiver_wants(): it counts the buffered rows as received, so they would not be
 * requested again. */
void receiver_restart(struct ledger_receiver *receiver, uint64_t after);
/* Returns the version after which to request rows, so that buffered rows are not sent again. */
uint64_t receiver_wants(const struct ledger_receiver *receiver, const struct ledger *ledger);
/* Processes a frame. Frames may come in any order, more than once and from any sender; the ledger
 * never returns to an older version. A full copy that fills an empty ledger, or is of a later term,
 * brings its own signing key. The caller must decide whether to trust that key. */
enum receiver_result receiver_feed(struct ledger_receiver *receiver, struct ledger *ledger,
				   const struct feed *feed);

/* Loads rows from a store that we trust, so no signature is checked. They must be the rows with
 * after < changed <= version, and the ledger must have all earlier ones. Returns false, and changes
 * nothing, if they are invalid or out of order. */
bool ledger_load_rows(struct ledger *ledger, uint64_t after, uint64_t version,
		      const struct rows *rows);

/* ---- allocator.c: choosing which blocks to grant to a node */

/* Returns how many blocks each node would get if the range were divided equally, but at least 1. To
 * leave room for new nodes, it assumes 50% more nodes than `members`. */
uint32_t ledger_fair_share(const struct ledger *ledger, uint32_t members);

/* ---- the cluster-wide settings, which `weftctl set` changes (protocol.md 3.14) */

struct setting {
	const char *name;
	size_t offset; /* the offset of its uint32_t field in struct ledger_config */
	uint32_t min, max;
	const char *help;
	uint32_t unset; /* the default, which applies while the field is 0 */
	/* The names of the values, ending in NULL; empty for a numeric setting. */
	const char *words[5];
	bool is_age; /* the value is a time in seconds, where 0 means never */
};

extern const struct setting ledger_settings[SETTING_COUNT];

uint32_t ledger_setting(const struct ledger_config *config, enum setting_id id);

/* ---- writer.c: applying commands on the leader, and storing the resulting ledger */

enum {
	WRITER_WAITING_MAX = 256,
	/* A write to a shared store costs the same for one command as for many. If at least
	 * WRITER_GATHER_MIN commands were pending during one write, the next therefore waits up to
	 * WRITER_GATHER_MS for a batch of the same size. */
	WRITER_GATHER_MIN = 32,
	WRITER_GATHER_MS = 200,
	LEDGER_COOL_MS = 30000, /* the delay before a released block is free again */
	/* The delay before a block that was taken from a node without its consent is free again. It
	 * is longer because that node may still run pods in the block. */
	LEDGER_COOL_WEAK_MS = 600000,
	WRITER_RETRY_MS = 5000, /* the delay before retrying a write to a full disk */
	/* leader.log is compacted when its changes take more than LEADER_LOG_MIN bytes, and also
	 * more than LEADER_LOG_FACTOR times as much as the whole ledger. */
	LEADER_LOG_MIN = 64 << 10,
	LEADER_LOG_FACTOR = 4,
};

/* The results of the commands that the writer has completed. The caller sends the replies. */
struct ledger_writer_result {
	bool changed; /* A new ledger version was stored; ledger_writer_value() returns it. */
	size_t n_replies;
	struct ledger_writer_reply {
		uint32_t conn; /* the connection to reply on, or 0 for this agent's own command */
		struct uid uid;
		enum command_op op;
		struct reply reply;
	} * replies; /* allocated with out_alloc(), so the caller must not free them */
};

/* The parameters for beginning a new term, starting from the ledger `base`. The writer copies what
 * it needs, and does not keep the pointers. */
struct ledger_writer_term {
	const struct ledger *base;
	uint64_t number;
	uint8_t seed[32];
	const struct uid *uid;
};

/* Creates a writer. `node_key` signs terms and promotions, and must outlive the writer. It may be
 * NULL if the writer is used only to read leader.log. */
struct ledger_writer *ledger_writer_new(const struct sign_key *node_key,
					const struct rows_codec *codec);
void ledger_writer_free(struct ledger_writer *writer);

/* Loads one record of leader.log. Call it for each, oldest first, before ledger_writer_start().
 * Returns false if the records contradict each other; the whole file is then ignored. */
bool ledger_writer_load(struct ledger_writer *writer, const struct record_leader *record);
/* Resumes after a restart. Returns true if leader.log has a usable ledger, in which either `uid` is
 * the leader or the term has ended. `log_lost` means that the file exists but cannot be read. */
bool ledger_writer_start(struct ledger_writer *writer, const struct uid *uid, bool log_lost,
			 struct out *out);
/* Creates a cluster with this node as its leader. Version 1 takes effect only once it is stored. If
 * the disk is full, ledger_writer_run() tries again. `predecessor` is NULL, except after `weftctl
 * recover`, when it holds the rows of the cluster that is being replaced. */
void ledger_writer_create_cluster(struct ledger_writer *writer, const struct ledger_config *config,
				  const struct rows *predecessor, const uint8_t term_seed[32],
				  struct out *out);
/* Begins a new term with this node as the leader, ending any term that it leads now. As with a new
 * cluster, the term counts only once it is stored. */
void ledger_writer_begin_term(struct ledger_writer *writer, const struct ledger_writer_term *term,
			      struct out *out);
/* Submits the last command of this term, which names the next leader. If the ledger is moving into
 * a shared store, that is this node again. The writer stops once the command is stored. Returns
 * false if the command queue is full. */
bool ledger_writer_end_term(struct ledger_writer *writer, struct term_change end, struct out *out);
/* Stops leading. Queued commands are refused, and the result of a write in progress is ignored. */
void ledger_writer_stop(struct ledger_writer *writer, struct out *out);
/* Empties leader.log if it contains a term signing key other than `current`, so that old keys do
 * not remain on disk. Call it repeatedly, because the write may fail. */
void ledger_writer_erase_log(struct ledger_writer *writer, const struct sign_pk *current,
			     struct out *out);
/* Pauses or resumes the writer. While it is paused, commands stay in its queue and no cooling block
 * is freed. */
void ledger_writer_hold(struct ledger_writer *writer, bool held);

bool ledger_writer_is_active(const struct ledger_writer *writer);
/* A writer that is still storing the first version of its term is neither active nor stopped. */
bool ledger_writer_is_stopped(const struct ledger_writer *writer);
/* Returns true if the last write failed because the disk was full. */
bool ledger_writer_disk_is_full(const struct ledger_writer *writer);
/* Returns the newest ledger that this writer has stored, or an empty ledger (version 0) if there is
 * none. */
const struct ledger *ledger_writer_value(const struct ledger_writer *writer);
/* Moves the writer's ledger into the caller's `view`, so that the leader needs no second copy.
 * While the writer is active, nothing else may change the view. Any call to the writer may move
 * rows in memory, which invalidates pointers to them. */
void ledger_writer_use_view(struct ledger_writer *writer, struct ledger *view);

/* Queues a command. If no write is in progress, the queued commands are processed straight away.
 * The caller puts what it knows about the sender, such as its address, in command->observed; the
 * writer adds the time and the leader's key. Returns false if the queue is full. Call
 * ledger_writer_take_replies() afterwards, because a command that changes nothing is answered at
 * once. */
bool ledger_writer_submit(struct ledger_writer *writer, uint32_t conn,
			  const struct command *command, struct out *out);
/* Returns the replies that are ready to be sent, and removes them from the writer. */
void ledger_writer_take_replies(struct ledger_writer *writer, struct out *out,
				struct ledger_writer_result *ret);
/* Frees the blocks whose cooling period has ended, and starts any write that was postponed. Call it
 * no later than ledger_writer_deadline(). */
void ledger_writer_run(struct ledger_writer *writer, struct out *out);
/* Drops the replies for a connection that has closed. Its commands still take effect. */
void ledger_writer_conn_closed(struct ledger_writer *writer, uint32_t conn);
/* Reports that a write to the disk has finished. Returns false if `tag`, which identifies the
 * write, shows that it is not the ledger writer's. */
bool ledger_writer_stored(struct ledger_writer *writer, uint64_t tag, int error, const char *text,
			  struct out *out, struct ledger_writer_result *ret);
struct instant ledger_writer_deadline(const struct ledger_writer *writer);

/* ---- the writer's interface to a shared store (core/leader/shared_store.c) */

bool ledger_writer_is_writing(const struct ledger_writer *writer);
/* Returns the ledger version that is waiting to be written to the shared store, or NULL if none is
 * waiting. It may contain only the changed rows, so read just its config, version and root hash,
 * and get the full set of rows from ledger_writer_pending_rows(). */
const struct ledger *ledger_writer_pending(const struct ledger_writer *writer);
void ledger_writer_pending_rows(struct ledger_writer *writer, struct arena *arena,
				struct rows *ret);
/* Reports that the shared store has accepted the pending version. The writer now writes it to
 * leader.log too; report the result with ledger_writer_stored(). */
void ledger_writer_pending_stored(struct ledger_writer *writer, struct out *out);
/* Call this when the shared store has reported a conflict, or has not answered. The pending version
 * is dropped, and all commands are refused with BUSY until ledger_writer_resume(), so their senders
 * will retry. Keeping them queued would be unsafe, because each carries what the leader found when
 * it arrived, for example that the node whose name it takes was down. After a long outage that may
 * no longer be true. */
void ledger_writer_suspend(struct ledger_writer *writer, struct out *out);
void ledger_writer_resume(struct ledger_writer *writer);

/* Each disk write has a tag, which comes back with its result. The tag's top byte identifies the
 * module that started the write. */
#define WRITER_TAG (UINT64_C(1) << 56)
