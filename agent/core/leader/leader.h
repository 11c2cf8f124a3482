/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Everything that an agent does to become the leader, and while it is the leader (protocol.md 3.2).
 *
 * The leader is needed for a node to join or to get another block, but not by running pods. There
 * is no voting: the store in which the ledger is kept decides who leads.
 *
 * On plain Linux the store is a file on the leader's disk, and the role moves only when an operator
 * says so or the leader leaves. In Kubernetes it is a ConfigMap, and elsewhere it may be etcd. With
 * these two, the holder of a lease is the leader.
 *
 * Any store can be restored from an old backup, and a leader cannot tell that from the store. But
 * every member has a signed copy of the ledger. A leader therefore first catches up: it learns
 * which version the members have, and writes only when none has a newer one.
 *
 *   commands.c      receives other nodes' commands, checks them, and passes them to the writer
 *   jwt_review.c    in Kubernetes, checks that a joining agent runs on the Node that it names
 *   node_gc.c       reclaims the blocks of nodes that are gone
 *   admin.c         on any node: carries an operator's command to the leader
 *   catch_up.c      pauses the writer until the members have reported their versions
 *   bootstrap.c     creates the cluster, and with it the first term
 *   election.c      begins every later term
 *   transfer.c      hands the ledger to another node, or moves it into a shared store
 *   force.c         takes over from a leader that is permanently down
 *   restore.c       saves the ledger to a file, and restores it
 *   shared_store.c  reads and writes the ledger in a shared store
 *   lease.c         takes and renews that store's lease
 *   shared_call.c   one call to that store, with its timeout
 *
 * A `client` parameter identifies a weftctl request.
 */
#include "base/bitmap.h"
#include "core/api/event.h"
#include "core/api/quota.h"
#include "core/api/types.h"
#include "core/ipam/ipam.h"
#include "core/ledger/ledger.h"
#include "core/member/member.h"
#include "core/node/node.h"
#include "core/replica/replica.h"

struct leader_ctx;
struct jwt_reviews;

/* ---- admin.c: sending an operator's command to the leader */

struct leader_hooks {
	/* Called when the network policies that a weftctl client has loaded appear in our copy of
	 * the ledger. The callee replies to the client. */
	void (*policies_stored)(struct core *top, uint32_t client);
};

void admin_request(struct leader_ctx *ctx, uint32_t client, const struct command *command);
void admin_move(struct leader_ctx *ctx, uint32_t client, const struct leader_request *request);
void admin_reply(struct leader_ctx *ctx, const struct uid *from, const struct reply *reply);
void admin_end(struct leader_ctx *ctx);
/* Returns the leader if we need a connection to it for an operator's command, and otherwise
 * NULL. */
const struct uid *admin_leader_to_reach(const struct leader_ctx *ctx);

/* ---- bootstrap.c: creating the cluster */

/* Explains why this node has not created or joined a cluster yet. Empty once it has. */
void bootstrap_waiting_for(const struct leader_ctx *ctx, char text[static TEXT_LEN_MAX + 1]);

/* ---- catch_up.c: checking that no member has a newer ledger than the leader */

/* Begins to collect the members' ledger versions, and pauses ledger writes until
 * catch_up_is_done(). Versions that members reported before this call do not count. */
void catch_up_begin(struct leader_ctx *ctx);
bool catch_up_is_done(const struct leader_ctx *ctx);
/* If the ledger names this node as leader but it cannot accept commands yet, for example because it
 * is still collecting the members' ledger versions, returns the reason. Otherwise returns NULL. */
const char *catch_up_obstacle(const struct leader_ctx *ctx);
/* Returns the name of a member that has not reported its ledger version yet, or NULL. */
const char *catch_up_awaited(const struct leader_ctx *ctx);
void catch_up_ping(struct leader_ctx *ctx, const struct conn *conn, const struct ping *ping);

/* ---- commands.c: receiving requests to change the ledger */

void commands_receive(struct leader_ctx *ctx, struct conn *conn, const struct command *command);
/* Submits a command from the leader's own node to the ledger writer. Returns false if the caller
 * must retry later: the writer cannot take it now, block grants are on hold, or we are still
 * checking whether another member with our name is alive. */
bool commands_submit_own(struct leader_ctx *ctx, struct command *command);
void commands_reply(struct leader_ctx *ctx, const struct ledger_writer_result *chosen);
/* Before a node agrees to take over as leader, it writes to its disk to check that it could store
 * the ledger. This handles the result of that write, and answers the current leader. */
void commands_successor_stored(struct leader_ctx *ctx, int error, const char *text);

#define SUCCESSOR_TAG (UINT64_C(4) << 56)

/* ---- election.c: beginning a term as leader */

struct election {
	uint64_t begun;          /* the last term that this process has tried to begin */
	uint64_t proven;         /* the highest ledger version that is known to have existed */
	uint64_t shown;          /* the term of our ledger when we last logged a change of term */
	bool named;              /* our ledger names us as leader, and we have begun to catch up */
	struct instant again_at; /* the earliest time to begin another term automatically */
	/* A new leader normally first checks that no member has a newer ledger. After agreeing to a
	 * handover, we may skip that check until this time, because we continue from the old
	 * leader's final version. */
	struct instant successor_until;
	/* The connection on which the leader has asked us to take over and awaits our answer, or
	 * 0. */
	uint32_t asked_on;
	uint64_t asked_seq;
	struct instant changed_at; /* when our copy of the ledger last changed */
};

/* At startup, resumes as leader with the ledger saved in leader.log. Returns false if that file has
 * no usable ledger, for example because it is older than a version that this node has already
 * seen. */
bool election_start(struct leader_ctx *ctx, bool log_lost);
/* Stops writing because our store must have been restored from a backup: node `who` has seen a
 * ledger version that we signed, but that the store lacks. */
void election_store_rolled_back(struct leader_ctx *ctx, const char *who, uint64_t version);
/* Call this when our copy of the ledger has changed. Returns true if a new term has begun. */
bool election_view_changed(struct leader_ctx *ctx);
/* Returns when our copy of the ledger last changed. */
struct instant election_changed_at(const struct leader_ctx *ctx);

/* ---- force.c: taking over from a leader that is permanently down */

void force_requested(struct leader_ctx *ctx, uint32_t client, const char *successor);

/* ---- shared_store.c: keeping the ledger in etcd or a Kubernetes ConfigMap */

/* Handles the shared store's answer to a request. If `answer` is NULL, only checks for timeouts. */
void shared_store_answered(struct leader_ctx *ctx, const struct call_answer *answer);

/* Returns a warning if a problem with the store prevents granting blocks, or soon will, and
 * otherwise NULL. The caller must not keep the text beyond this step. */
const char *shared_store_warning(struct leader_ctx *ctx);
/* Returns the error from our last write to the store, or NULL once any node has written
 * successfully. */
const char *shared_store_refusal(const struct leader_ctx *ctx);
/* Returns true if the cluster keeps its ledger in etcd, even if WEFT_STORE is not set here. */
bool shared_store_is_etcd(const struct leader_ctx *ctx);

/* Returns true while this node holds the leader's lease in etcd or Kubernetes but has no copy of
 * the ledger, and is waiting to learn whether another node has one. */
bool shared_store_searches(const struct leader_ctx *ctx);
/* If the store has a newer ledger that other agents have not passed on to us in time, returns the
 * leader's name so that we can connect to it directly. Otherwise returns NULL. */
const char *shared_store_node_to_dial(const struct leader_ctx *ctx);
/* Returns true if this command would allocate a block, and must wait. After recent versions of the
 * ledger have been lost, blocks that seem FREE may have pods in them, so their nodes are given time
 * to claim them back. */
bool shared_store_defers(const struct leader_ctx *ctx, const struct command *command);

/* ---- node_gc.c: reclaiming the blocks of nodes that are gone */

enum {
	NODE_GC_SCAN_MS = 15000,
	/* A node is removed only after the leader has seen it stay silent for NODE_GC_SILENCE_MS.
	 * If two scans are further apart than this, as when the leader was suspended, it may have
	 * missed a sign of life, so the count starts again. */
	NODE_GC_GAP_MS = 60000,
	NODE_GC_SILENCE_MS = 300000,
	NODE_GC_QUESTIONS = 8, /* the most API server queries in one scan */
};

void node_gc_update(struct leader_ctx *ctx, const struct k8s_news *news);
/* Scans for members whose Kubernetes Node seems to have been deleted, if a scan is due. Fills `ret`
 * with API server queries to confirm this, and returns their number. */
size_t node_gc_ask(struct leader_ctx *ctx, Weft__Local__Question *ret[static NODE_GC_QUESTIONS]);
/* At most a fifth of the nodes are reclaimed in 10 minutes. If that limit is delaying the release
 * of deleted Nodes' blocks, returns a warning for `weftctl status`; otherwise NULL. */
const char *node_gc_warning(struct leader_ctx *ctx);

/* ---- restore.c: backing up and restoring the ledger */

void restore_save(struct leader_ctx *ctx, uint32_t client);
/* Handles `weftctl ledger restore`. Returns true if our copy of the ledger was replaced. */
bool restore_requested(struct leader_ctx *ctx, const struct request *request);

/* ---- jwt_review.c: verifying a joining agent's identity in Kubernetes */

void jwt_review_update(struct leader_ctx *ctx, const struct k8s_news *news);
/* Fills `ret` with requests for the API server to verify joining agents' service account tokens,
 * and returns their number. At most `room` such requests are in flight at once. */
size_t jwt_review_ask(struct leader_ctx *ctx, size_t room, Weft__Local__Question **ret);

/* In Kubernetes, a joining agent proves its Node's name with its pod's service account token. Sets
 * *ret to a copy of that token in the step's arena, or to empty if our ATTACH to `to` needs none.
 * Returns false if we need the token and do not have it yet. */
bool jwt_review_own_jwt(struct leader_ctx *ctx, const struct uid *to, struct bytes *ret);
/* Marks the leader's own ATTACH as verified. It needs no review, because the API server already
 * lets this node write the ledger. */
void jwt_review_stamp_own(const struct leader_ctx *ctx, struct command *command);

/* ---- transfer.c: handing the ledger to another leader or to a shared store */

enum transfer_state { TRANSFER_NONE, TRANSFER_ASKING, TRANSFER_ENDING, TRANSFER_STATE_COUNT };

struct transfer {
	enum transfer_state state;
	/* The sequence number of the operator's MOVE command, or 0 if the transfer was started
	 * because this node is leaving. */
	uint64_t request;
	uint64_t term;     /* the term that is to end */
	struct uid wanted; /* the successor, or zero if any eligible node may take over */
	/* The sequence number of our request that the successor take over, which its reply must
	 * repeat. It is random, so that a node that was not asked cannot guess it. */
	uint64_t seq;
	struct instant ask_at, until;
	char why[TEXT_LEN_MAX + 1]; /* why the transfer is not complete yet */
};

/* Handles the intended successor's answer to our request that it take over as leader. Any other
 * reply is ignored. */
void transfer_reply(struct leader_ctx *ctx, const struct conn *conn, const struct reply *reply);

/* ---- leader.c: setup, teardown and the work after each event */

void leader_init(struct leader_ctx *ctx, struct node_ctx *node, struct member_ctx *member,
		 struct replica_ctx *replica, struct ipam_ctx *ipam,
		 const struct leader_hooks *hooks, struct core *top);
void leader_done(struct leader_ctx *ctx);
void leader_run(struct leader_ctx *ctx);
/* Starts storing the commands submitted during this step, including this node's own, and sends the
 * replies that are ready. */
void leader_flush(struct leader_ctx *ctx);
struct instant leader_deadline(const struct leader_ctx *ctx);
