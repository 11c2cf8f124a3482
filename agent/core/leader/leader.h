/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Everything that an agent does to become the leader, and while it is the leader (protocol.md 3.2).
 *
 * The leader is the one agent that writes the ledger. It receives the commands of other nodes
 * (commands.c), checks their sender (token_review.c), and passes them to the
 * writer in core/ledger. Running pods do not need the leader. admin.c brings it the commands of
 * operators from any node.
 *
 * On plain Linux the ledger is a file on the leader's disk. bootstrap.c creates it. transfer.c
 * hands the role to another node, force.c takes it from a dead one, and election.c begins the new
 * term.
 *
 * In Kubernetes the ledger is a ConfigMap (shared_store.c), and the holder of a Lease is the leader
 * (lease.c). node_gc.c frees the blocks of deleted Nodes.
 *
 * Either store can be restored from an old backup. So a leader first asks the members for their
 * newest version (catch_up.c), and writes only after that.
 */
#include "base/bitmap.h"
#include "core/api/event.h"
#include "core/api/quota.h"
#include "core/api/types.h"
#include "core/ledger/ledger.h"
#include "core/member/member.h"

struct leader_ctx;
struct token_reviews;

/* ---- admin.c */

void admin_request(struct leader_ctx *ctx, uint32_t client, const struct command *command);
void admin_move(struct leader_ctx *ctx, uint32_t client, const struct leader_request *request);
void admin_reply(struct leader_ctx *ctx, const struct uid *from, const struct reply *reply);
void admin_end(struct leader_ctx *ctx);
/* Returns a client whose policies are in the view now, and which the caller answers; or 0. */
uint32_t admin_run(struct leader_ctx *ctx);
const struct uid *admin_leader_to_reach(const struct leader_ctx *ctx); /* or NULL */
struct instant admin_deadline(const struct leader_ctx *ctx);

/* ---- bootstrap.c */

void bootstrap_try(struct leader_ctx *ctx);
/* A sentence on why no cluster is created or joined yet; empty: it is. */
void bootstrap_waiting_for(const struct leader_ctx *ctx, char text[static TEXT_LEN_MAX + 1]);

/* ---- catch_up.c */

/* Earlier answers no longer count. An active leader is held until catch_up_is_done(). */
void catch_up_begin(struct leader_ctx *ctx);
bool catch_up_is_done(const struct leader_ctx *ctx);
/* Returns why this node, which the ledger names as leader, accepts no command now; or NULL. */
const char *catch_up_obstacle(const struct leader_ctx *ctx);
void catch_up_ping(struct leader_ctx *ctx, const struct conn *conn, const struct ping *ping);
struct instant catch_up_deadline(const struct leader_ctx *ctx);

/* ---- commands.c */

void commands_receive(struct leader_ctx *ctx, struct conn *conn, const struct command *command);
/* A command of this agent. False: the leader is busy. */
bool commands_submit_own(struct leader_ctx *ctx, struct command *command);
void commands_reply(struct leader_ctx *ctx, const struct ledger_writer_result *chosen);
/* The write by which a successor tests its disk has finished. */
void commands_successor_stored(struct leader_ctx *ctx, int error, const char *text);

#define SUCCESSOR_TAG (UINT64_C(4) << 56)

/* ---- election.c */

struct election {
	uint64_t begun;  /* the last term that this process tried */
	uint64_t proven; /* this version was signed: no term begins by itself on less */
	uint64_t shown;  /* the view's term */
	bool named;      /* the view names this node, and the witnesses were asked */
	struct instant again_at;
	struct instant successor_until; /* this process has just agreed to a hand-over */
	uint32_t asked_on;              /* the connection that waits for this consent; 0: none */
	uint64_t asked_seq;
	struct instant changed_at; /* the view */
};

/* True: leader.log has a value to show. */
bool election_start(struct leader_ctx *ctx, bool log_lost);
/* `who` shows this leader's signature under a version that its store lacks. */
void election_store_rolled_back(struct leader_ctx *ctx, const char *who, uint64_t version);
bool election_view_changed(struct leader_ctx *ctx); /* true: to another term */
void election_run(struct leader_ctx *ctx);

/* ---- force.c */

void force_requested(struct leader_ctx *ctx, uint32_t client, const char *successor);
void force_run(struct leader_ctx *ctx);

/* ---- shared_store.c */

/* NULL: only time has passed. */
void shared_store_answered(struct leader_ctx *ctx, const struct call_answer *answer);
/* After all that submits commands. */
void shared_store_run(struct leader_ctx *ctx);
struct instant shared_store_deadline(const struct leader_ctx *ctx);

/* Why no block can be granted, now or soon, in the step's arena; or NULL. */
const char *shared_store_warning(struct leader_ctx *ctx);
/* Why our last write has failed, until a write of any node succeeds; or NULL. */
const char *shared_store_refusal(const struct leader_ctx *ctx);
/* The ledger has moved to etcd, whether this node has the setting or not. */
bool shared_store_is_etcd(const struct leader_ctx *ctx);

/* This node holds the Lease, and asks the listed nodes whether they have a ledger. */
bool shared_store_searches(const struct leader_ctx *ctx);
/* The leader's node, if gossip does not bring its term; or NULL. */
const char *shared_store_node_to_dial(const struct leader_ctx *ctx);
/* This leader has gone on without such a term, so blocks that seem FREE may have pods. */
bool shared_store_defers(const struct leader_ctx *ctx, const struct command *command);

/* ---- node_gc.c */

enum {
	NODE_GC_SCAN_MS = 15000,
	NODE_GC_GAP_MS = 60000, /* between two looks: the count begins anew */
	NODE_GC_SILENCE_MS = 300000,
	NODE_GC_QUESTIONS = 8, /* in one look */
};

void node_gc_update(struct leader_ctx *ctx, const struct k8s_news *news);
/* Returns how many questions there are. */
size_t node_gc_ask(struct leader_ctx *ctx, struct k8s_question ret[static NODE_GC_QUESTIONS]);
/* For the leader's status; or NULL. */
const char *node_gc_warning(struct leader_ctx *ctx);

/* ---- restore.c */

void restore_save(struct leader_ctx *ctx, uint32_t client);
/* True: the view is a newer one now. */
bool restore_requested(struct leader_ctx *ctx, const struct request *request);

/* ---- token_review.c */

void token_review_done(struct token_reviews *reviews);
void token_review_update(struct leader_ctx *ctx, const struct k8s_news *news);
/* Returns how many new questions there are; at most `room` are open at once. */
size_t token_review_ask(struct leader_ctx *ctx, size_t room, struct k8s_question *ret);

/* The token for our ATTACH, in the step's arena; empty if it needs none. False: we lack it. */
bool token_review_own_token(struct leader_ctx *ctx, const struct uid *to, struct bytes *ret);
/* The leader's own ATTACH needs no review: the store has let this node write. */
void token_review_stamp_own(const struct leader_ctx *ctx, struct command *command);

/* ---- transfer.c */

enum transfer_state { TRANSFER_NONE, TRANSFER_ASKING, TRANSFER_ENDING, TRANSFER_STATE_COUNT };

struct transfer {
	enum transfer_state state;
	uint64_t request;  /* the seq of the MOVE that has begun it; 0: this node leaves */
	uint64_t term;     /* that shall end */
	struct uid wanted; /* zero: any member */
	uint64_t seq;      /* of the question; random, so only those that were asked know it */
	struct instant ask_at, until;
	char why[TEXT_LEN_MAX + 1]; /* it has not happened yet */
};

/* The successor's answer, or any other reply. */
void transfer_reply(struct leader_ctx *ctx, const struct conn *conn, const struct reply *reply);
void transfer_run(struct leader_ctx *ctx);
struct instant transfer_deadline(const struct transfer *transfer);
