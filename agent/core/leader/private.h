/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Declarations shared by the files of leader/. No other subsystem includes this header. leader.h
 * gives an overview.
 *
 * A "revision" is a shared store's own version marker for a value, and is unrelated to ledger
 * versions.
 */
#include "core/leader/leader.h"

/* ---- admin.c: forwarding an operator's weftctl commands to the leader */

struct admin {
	/* The operator's command in progress; command.op is 0 if there is none. If the command sets
	 * the network policies (POLICIES), it points to a heap copy of them, which admin_end()
	 * frees. */
	struct command command;
	uint32_t client; /* the waiting weftctl client, or 0 for the agent's own command */
	/* The leader to which the command was sent; zero if it has not been sent yet. */
	struct uid asked;
	uint64_t done_in; /* the ledger version with the change; 0 until the leader confirms it */
	struct instant send_at, heard_at, until;
	struct instant raise_at;
	char why[TEXT_LEN_MAX + 1]; /* why the command is not complete yet */
};

bool admin_wants_lease(const struct leader_ctx *ctx);
void admin_not_allowed(struct leader_ctx *ctx, const char *why);
void admin_run(struct leader_ctx *ctx);
struct instant admin_deadline(const struct leader_ctx *ctx);

/* ---- bootstrap.c: creating the cluster */

/* Creates the cluster. Call it when we hold the lease and have found the shared store empty.
 * Returns false if a cluster is known to exist, if we still lack the pod range or the cluster
 * secret, or if we are still asking the other Nodes whether they have a cluster. */
bool bootstrap_try_shared(struct leader_ctx *ctx);
void bootstrap_try(struct leader_ctx *ctx);

/* ---- catch_up.c: learning the members' ledger versions before the leader writes */

enum { CATCH_UP_LINKED_MS = 10000, CATCH_UP_ONLY_MANAGER_MS = 20000, CATCH_UP_ALONE_MS = 30000 };

struct catch_up {
	bool asking; /* we are waiting for the members, and ledger writes are paused */
	/* Whether we are connected to a member. While `asking`, it stays set after the first such
	 * connection. */
	bool linked;
	struct instant since, until;
	/* `shown` and `n_done` refer to positions in the ledger's array of nodes. They are valid
	 * only while the ledger's `generation` counter has this value. */
	uint64_t generation;
	struct bitmap shown; /* the members that have reported a ledger no newer than ours */
	size_t n_done;       /* we no longer wait for the first n_done nodes in the ledger */
	/* The member that a restored leader has last dialled, and when it may dial it again. */
	struct uid dialled;
	struct instant dial_again_at;
	/* When we began to wait for the previous leader's lease to expire. Members were already
	 * reporting their versions then, so the wait can count towards catching up. */
	struct instant listening_since;
	/* The stored ledger's version while we waited for the lease to expire, or 0 if that wait
	 * does not count towards catching up. */
	uint64_t stored;
};

/* Shortens the catch-up of a node that has taken over an expired lease. It has been receiving the
 * members' versions since `since`, while the store had version `stored`. That time is deducted from
 * the wait, unless this node or a neighbour has a newer version. Call it after catch_up_begin(). */
void catch_up_backdate(struct leader_ctx *ctx, struct instant since, uint64_t stored);
/* Stops waiting for the members' ledger versions. shared_store.c calls this when its own checks
 * have found that it may begin to lead. */
void catch_up_end(struct leader_ctx *ctx);
/* At startup, finds out whether this node's state was restored from a backup. */
void catch_up_start(struct leader_ctx *ctx);
void catch_up_run(struct leader_ctx *ctx);
struct instant catch_up_deadline(const struct leader_ctx *ctx);

/* ---- commands.c: checking and carrying out commands on the leader */

enum { COMMANDS_INTERVAL_MS = 1000 };

/* Checks an operator's command against what this node knows. Returns an error message, or NULL if
 * it finds nothing wrong. */
const char *commands_objection(struct leader_ctx *ctx, const struct command *command);
/* Returns NULL if node `uid` may run administrative commands, and otherwise an error message that
 * says where to run them. */
const char *commands_why_no_manager(struct leader_ctx *ctx, const struct uid *uid);
/* Carries out an operator's command on the leader. Returns true if the writer has queued it and
 * will reply; otherwise *ret is the reply. */
bool commands_administer(struct leader_ctx *ctx, uint32_t conn, const struct command *command,
			 struct reply *ret);

/* ---- election.c: deciding when this node begins a term as leader */

enum {
	/* The minimum interval between terms that we begin automatically. */
	ELECTION_AGAIN_MS = 10000,
	/* The minimum interval between terms that we begin to displace a competing leader, if the
	 * ledger is in a shared store. */
	ELECTION_SHARED_AGAIN_MS = 600000,
	ELECTION_TIE_MS = 5000,
	ELECTION_SUCCESSOR_MS = 10000,
	ELECTION_RIVAL_MS = 30000, /* a competing leader normally steps down within this time */
	/* We displace a competing leader by beginning a higher term. If it claims to be more than
	 * this many terms ahead, it is ignored instead, so that it cannot exhaust the term
	 * numbers. */
	ELECTION_RIVAL_AHEAD = 64,
};

/* Makes this node the leader in a new term, with a new key for signing the ledger, starting from
 * the ledger `base`. The term's number is higher than `above`, and than that of any term that this
 * node has seen. */
void election_begin(struct leader_ctx *ctx, const struct ledger *base, uint64_t above);
void election_run(struct leader_ctx *ctx);

/* ---- force.c: becoming the leader without the old leader's consent */

enum force_state {
	/* We are collecting the members' ledger versions. If one is newer than the backup that is
	 * being restored, the restore is cancelled. */
	FORCE_CHECKING,
	FORCE_STORING, /* the new term's first ledger version is being stored */
};

struct force {
	/* The waiting weftctl client; 0 if no takeover or restore is in progress. */
	uint32_t client;
	enum force_state state;
	/* The ledger version of the backup that is being restored; 0 if this is not a restore. */
	uint64_t restored;
	bool needs_all;       /* the restore fails unless every member reports its ledger version */
	struct instant until; /* the timeout for a restore into a shared store */
};

const struct ledger *force_newest_value(const struct leader_ctx *ctx);
void force_run(struct leader_ctx *ctx);

/* ---- shared_call.c: tracking one request to etcd or the Kubernetes API server */

struct shared_call {
	uint64_t id; /* identifies the call in progress; 0 if there is none */
	enum call_type type;
	struct instant until;
	/* The error from the last call, or empty if there was none. */
	char trouble[TEXT_LEN_MAX + 1];
	struct revision seen; /* the revision that the last successful call saw */
	/* The error from our last failed write. It is cleared when any node writes successfully. */
	char refusal[TEXT_LEN_MAX + 1];
	struct instant refused_at;
};

/* Starts a request to the shared store. The caller fills in the rest of the returned structure, and
 * must not free it. */
struct store_call *shared_call_open(struct leader_ctx *ctx, struct shared_call *open,
				    enum call_type type);
/* Completes the call if `answer` belongs to it or it has timed out, and returns the result.
 * Otherwise returns NULL. `answer` may be NULL. */
const struct call_answer *shared_call_close(const struct leader_ctx *ctx, struct shared_call *open,
					    const struct call_answer *answer);

static inline bool revision_eq(const struct revision *a, const struct revision *b)
{
	return strcmp(a->text, b->text) == 0;
}

/* ---- lease.c: taking and renewing the lease that determines the leader */

enum {
	LEASE_READ_MS = 2000,
	LEASE_WATCHERS = 8, /* about this many nodes poll the lease at a time */
	/* The longest interval between reads of the lease while the leader appears to be down. */
	LEASE_MISSED_MS = 60000,
	/* A node that has had no incoming connection for this long assumes that it is
	 * unreachable. */
	LEASE_HIDDEN_MS = 30000,
	/* A node that others cannot reach, or that cannot store the ledger, would make a poor
	 * leader. It waits this long before renewing or taking the lease, so that a healthier node
	 * gets it first. */
	LEASE_POOR_RENEW_MS = 2 * LEASE_DURATION_MS,
	LEASE_POOR_TAKE_MS = 3 * LEASE_DURATION_MS,
};

struct lease {
	struct shared_call call;
	/* We hold the lease. This stays set during an outage of the store, until we read that
	 * another node holds it. */
	bool held;
	/* Our latest read or write of the lease succeeded, so `revision` and `holder` are up to
	 * date. */
	bool current;
	struct revision revision;
	char holder[NAME_LEN_MAX + 1];
	struct instant since;       /* when we first saw `revision` */
	bool taken;                 /* our last write took the lease from another node */
	struct instant quiet_since; /* when we first saw the previous holder's last renewal */
	struct instant holder_since;
	struct instant answered_at;
	int64_t rest_ms;           /* the pause between `answered_at` and the next read */
	struct instant not_before; /* we do not try to take the lease before then */
	struct instant dialled_at; /* when others could last reach this node */
};

void lease_run(struct leader_ctx *ctx);
void lease_answered(struct leader_ctx *ctx, const struct call_answer *answer);
/* Stops renewing the lease, and leaves it to other nodes for `ms` milliseconds. */
void lease_give_up(struct leader_ctx *ctx, int64_t ms);
struct instant lease_deadline(const struct leader_ctx *ctx);

/* ---- shared_store.c: keeping the ledger in etcd or a ConfigMap */

enum {
	/* The base retry delay, which doubles with each call that makes no progress. */
	SHARED_STORE_RETRY_MS = 250,
	SHARED_STORE_RETRY_MAX_MS = 2000,
	/* How often we read the stored ledger's head while that matches our own copy of the
	 * ledger. */
	SHARED_STORE_HEAD_MS = 60000,
	/* To limit the load on the store, polling intervals are multiplied by 1 + (number of nodes
	 * / this value). */
	SHARED_STORE_HEAD_NODES = 100,
	/* A new leader's ledger normally reaches us through other agents within this time. */
	SHARED_STORE_GOSSIP_MS = 5000,
	/* How long a new leader waits for a ledger version that is known to have existed, but that
	 * it cannot find. */
	SHARED_STORE_MISSING_MS = 60000,
	/* If the store has gone back to an older ledger, as after a restore from a backup, the
	 * lease holder has this long to bring it up to date. After that, a node with a newer ledger
	 * takes the lease. */
	SHARED_STORE_STRANDED_MS = 20000,
	/* After recent ledger versions have been lost, no block is granted for this long, so that
	 * nodes can first claim back the blocks in which they have pods. */
	SHARED_STORE_HOLDS_MS = 30000,
	SHARED_STORE_UNFIT_MS = 60000,
	SHARED_STORE_FAILURES_MAX = 8,
	SHARED_STORE_WARN_PERCENT = 90,
	/* The store limits the ledger's size. Once the ledger reaches 95% of that limit no new node
	 * may join, and at 99% no block is granted. The remainder is reserved for changes that free
	 * space. */
	SHARED_STORE_NAMES_PERCENT = 95,
	SHARED_STORE_BLOCKS_PERCENT = 99,
};

enum shared_store_state {
	SHARED_STORE_FOLLOWING,
	SHARED_STORE_READING,
	SHARED_STORE_ASKING,
	SHARED_STORE_LEADING,
	SHARED_STORE_STATE_COUNT,
};

struct shared_store {
	enum shared_store_state state;
	struct instant since; /* when `state` was entered */
	struct shared_call call;
	struct shared_call check; /* the call that tests etcd before the ledger is moved there */
	struct instant answered_at;
	uint32_t n_tries; /* the number of calls since we last made progress */
	/* The number of failed ledger reads and writes. It is reset when a lease call fails too,
	 * since the whole store is then down and another leader would do no better. */
	uint32_t n_failures;
	/* When the head last showed a new signing key, and thus a new term; 0 if we have never seen
	 * a head. */
	struct instant head_since;
	/* When we noticed that the stored ledger was missing, or was from an earlier term than the
	 * one that we follow. */
	struct instant behind_since;
	/* After recent ledger versions have been lost, no block is granted before this time, so
	 * that nodes can first claim back the blocks in which they have pods. */
	struct instant grants_at;
	/* The highest term that we or a neighbour followed when we last read the store. If a
	 * neighbour reports another new term, we reread the head promptly to verify it. */
	uint64_t claimed;
	struct revision revision; /* the revision that our next write replaces */
	struct ledger value;      /* the ledger as read from the store; kept only in state ASKING */
	struct ledger_head written; /* the head that the call in progress is writing */
	uint32_t bytes; /* the stored ledger's size, plus an estimate for queued commands */
	char unfit[TEXT_LEN_MAX + 1]; /* why we cannot use the stored ledger, or empty */
};

/* Returns false if this command would add a node or grant a block while the ledger is close to the
 * store's size limit. The command must then be refused, because beyond the limit every write would
 * fail. */
bool shared_store_reserve_room(struct leader_ctx *ctx, const struct command *command);

bool shared_store_may_lead(const struct leader_ctx *ctx);
/* Returns true if we keep failing to read or write the ledger, in the shared store or on our own
 * disk. Another node may then be a better leader. */
bool shared_store_is_failing(const struct leader_ctx *ctx);
/* Returns true if the store has neither the term that this node follows nor a later one, as happens
 * when it is restored from a backup. */
bool shared_store_is_behind(const struct leader_ctx *ctx);
/* Returns true if the store has lost the term that we follow, and the lease holder has not brought
 * it back in time. This node cannot return to an earlier term, so it must take the lease itself. */
bool shared_store_is_stranded(const struct leader_ctx *ctx);
/* Returns true if our ledger and the stored one have diverged: although our version number is
 * higher, the stored ledger has a change that ours cannot include. */
bool shared_store_has_forked(const struct leader_ctx *ctx);
/* To limit the load on the store, nodes pause for a random time between periods of polling the
 * lease. Returns the upper limit of that time. */
int64_t shared_store_jitter_ms(const struct leader_ctx *ctx);
size_t shared_store_other_nodes(const struct leader_ctx *ctx);
/* Call this after all code that may submit a command, because it writes the resulting ledger to the
 * store. */
void shared_store_run(struct leader_ctx *ctx);
struct instant shared_store_deadline(const struct leader_ctx *ctx);

/* ---- node_gc.c: reclaiming the blocks of nodes that are gone for good */

/* A member that may be gone for good: Kubernetes does not list its Node or, with etcd, it is
 * suspected to be down. */
struct unlisted {
	struct uid uid;
	uint64_t epoch;
	/* These identify the latest record that the member has published about itself, and are 0 if
	 * there is none. A change shows that it is alive. */
	uint64_t incarnation, version;
	bool was_down; /* the member has been considered DOWN since it published that record */
	struct instant since; /* when the three fields above last changed */
	uint64_t question;    /* the ID of our pending API server query about its Node, or 0 */
};

struct node_gc {
	size_t n;
	struct unlisted *items; /* a heap array, sorted by uid */
	struct instant scanned_at;
};

/* ---- restore.c: saving the ledger to a backup, and restoring it */

/* The timeout for restoring a backup into a shared store. It allows for the old leader's lease to
 * expire, and for the members to report their ledger versions. */
enum { RESTORE_WAIT_MS = 120000 };

/* Checks that restoring a backup with this ledger version would not replace a newer ledger. Returns
 * an error message if this node knows of one, and otherwise NULL. */
const char *restore_why_older(struct leader_ctx *ctx, uint64_t version);

/* ---- jwt_review.c: verifying a joining agent's Kubernetes service account token */

enum {
	JWT_REVIEW_MAX = 1024,
	JWT_REVIEW_OPEN_MAX = 256, /* the most reviews that may be awaiting a result */
	/* The most members that one Kubernetes Node may have in the ledger. It joins as a new
	 * member each time that its agent generates a new node key. */
	JWT_REVIEW_IDENTITIES_MAX = 8,
	/* After an initial burst, each source address may start one token review in this
	 * interval. */
	REVIEW_INTERVAL_MS = 10000,
	REVIEW_VALID_MS = 30000, /* how long the API server's verdict on a token is cached */
	REVIEW_RETRY_MS = 2000,
};

enum jwt_review_state {
	REVIEW_WAITING,
	REVIEW_ASKED,
	REVIEW_PROVEN,
	REVIEW_REJECTED,
	REVIEW_FAILED
};

struct jwt_review {
	struct hash key; /* a hash of the sender's uid, name and token */
	struct hash name;
	enum jwt_review_state state;
	struct instant until;
	uint64_t question;
	/* A heap copy of the service account token, which is freed when the review leaves state
	 * WAITING. */
	uint8_t *jwt;
	size_t jwt_len;
	char ref[NODE_REF_MAX + 1];
};

struct jwt_reviews {
	size_t n, cap;
	struct jwt_review *items; /* a heap array, oldest review first */
	struct quota quota;
	uint8_t *own_jwt; /* a heap copy of this agent's own service account token */
	size_t own_len;
};

/* Checks the service account token in an ATTACH, and replaces it with the UID of the sender's
 * Kubernetes Node. `source` identifies the sender's address for rate limiting. Unless the result is
 * OK, *ret_why is set. */
enum outcome jwt_review_stamp(struct leader_ctx *ctx, const struct uid *source,
			      struct command *command, const char **ret_why);
/* Rate-limits the commands that give blocks back (RELEASE and LEAVE), since each makes blocks
 * unusable for a while. Returns false if this command must be refused. */
bool jwt_review_admit_return(struct leader_ctx *ctx, const struct command *command);
void jwt_review_done(struct jwt_reviews *reviews);

/* ---- transfer.c: handing the ledger to another node or to a shared store */

/* A transfer of the ledger times out before weftctl does, so that the operator is told why. */
enum { TRANSFER_ASK_MS = 500, TRANSFER_WAIT_MS = 25000 };

/* Returns true if the ledger has finished moving to `name`, which is a node name, "store:etcd" or
 * "store:kubernetes". If `name` is another node, the result is always false, because our copy of
 * the ledger cannot show whether that node is alive and leading. */
bool transfer_is_done(const struct leader_ctx *ctx, const char *name);
/* Returns why the ledger cannot move to the node or store called `name`, or NULL if it can. */
const char *transfer_why_not(struct leader_ctx *ctx, const char *name);
/* Handles `weftctl leader move` (the MOVE command). Starts transferring the ledger unless a
 * transfer is running, and reports the progress in *ret. */
void transfer_requested(struct leader_ctx *ctx, const struct command *command, struct reply *ret);
/* Returns why this node refuses to become the leader (it is leaving the cluster, or is not ready),
 * or NULL if it accepts. */
const char *transfer_objection(const struct leader_ctx *ctx);
/* Handles our writer's reply to the command that ends the term. */
void transfer_stored(struct leader_ctx *ctx, const struct reply *reply);
void transfer_etcd_answered(struct leader_ctx *ctx, const struct call_answer *answer);
bool transfer_can_use_etcd(const struct leader_ctx *ctx, const struct uid *uid);
void transfer_run(struct leader_ctx *ctx);
struct instant transfer_deadline(const struct transfer *transfer);

struct leader_ctx {
	struct node_ctx *node;
	struct member_ctx *member;
	struct replica_ctx *replica;
	struct ipam_ctx *ipam;
	/* Shortcuts to the fields of the same names in `node`. */
	struct out *out;
	const struct config *settings;
	struct ledger *view;

	const struct leader_hooks *hooks;
	struct core *top; /* the first argument of each hook */

	struct lease lease;
	struct shared_store store;
	struct election election;
	struct transfer transfer;
	struct force force;
	struct catch_up catch_up;
	struct quota command_quota; /* rate-limits each sender's commands */
	struct jwt_reviews reviews;
	struct node_gc node_gc;
	struct admin admin;
};
