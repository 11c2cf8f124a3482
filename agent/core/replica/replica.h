/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Keeps this node's copy of the ledger up to date (protocol.md 2.5 and 2.11).
 *
 * Only the leader writes the ledger, and it signs each version. Most agents have no connection to
 * the leader, so they get the changed rows from a neighbour (sync.c). The copy moves to a new
 * version only when all its rows have arrived and the signature is valid. A neighbour can therefore
 * delay the ledger, but it cannot forge it.
 *
 * Each leader signs with a key of its own term. trust.c decides which key this node believes, when
 * it joins and when the leader changes. snapshot.c checks the copy on this node's disk, with which
 * it starts.
 */
#include "core/ledger/ledger.h"
#include "core/member/member.h"
#include "core/node/node.h"

struct replica_ctx;

/* ---- snapshot.c */

/* NULL: the end of the file. True: the view is a newer one now. */
bool snapshot_read(struct replica_ctx *ctx, const struct feed *feed);

/* ---- sync.c */

struct feeds {
	uint32_t source; /* the connection that has the turn; 0: none */
	struct instant turn_until;
};

struct replica_hooks {
	/* A peer has a later version of our own term than this leader's store. */
	void (*store_went_back)(struct core *top, const char *peer, uint64_t version);
};

/* NULL, or why this config can never be ours. */
const char *sync_why_foreign(struct replica_ctx *ctx, const struct ledger_config *config);
void sync_conn_up(struct replica_ctx *ctx, struct conn *conn);
void sync_ping(struct replica_ctx *ctx, struct conn *conn, const struct ping *ping);
/* True: the view is a newer one now. */
bool sync_receive(struct replica_ctx *ctx, struct conn *conn, const struct feed *feed);
void sync_view_changed(struct replica_ctx *ctx);
void sync_send(struct replica_ctx *ctx, struct conn *conn); /* one frame, if one is pending */

/* ---- trust.c */

enum { TRUST_PROBE_MS = 2000 };

struct trust {
	struct sign_pk term_pk; /* zero: this node is a newcomer */
	uint64_t term;
	struct manager_keys managers; /* of the newest ledger that this node has had */
	bool obeys_store;             /* the ledger is in a shared store */
	struct sign_pk store_pk;      /* the term key that the shared store names; or zero */
	uint64_t least_version;       /* shown last, by this process or the one before */
	struct instant missing_since; /* the leader; never: it is alive */
	struct instant probe_at;
};

void trust_greeted(struct replica_ctx *ctx, struct conn *conn, const struct hello *hello);

void trust_start(struct replica_ctx *ctx, const struct record_node *node);
void trust_view_changed(struct replica_ctx *ctx);
/* This node is a member, and the neighbour follows another key. */
bool trust_differs(const struct replica_ctx *ctx, const struct conn *conn);
/* This member has weft-kube and a shared ledger: only the store names its leader. */
bool trust_obeys_store(const struct replica_ctx *ctx);
bool trust_follows_term(const struct replica_ctx *ctx, const struct conn *conn);
/* A manager has begun the neighbour's term, or this cluster has no managers. */
bool trust_is_endorsed(const struct replica_ctx *ctx, const struct conn *conn);
/* The neighbour has another key, and claims our term at least. */
bool trust_is_rival(const struct replica_ctx *ctx, const struct conn *conn);
/* The rival with the highest claim, or NULL. Any guest can be that one. */
const struct conn *trust_rival(const struct replica_ctx *ctx);
bool trust_is_alive(const struct replica_ctx *ctx, const struct uid *uid);

/* ---- replica.c */

struct replica_ctx {
	struct node_ctx *node;
	struct member_ctx *member;
	/* Short for these members of `node`. */
	struct out *out;
	const struct config *settings;
	struct ledger *view;

	const struct replica_hooks *hooks;
	struct core *top; /* the first argument of each hook */

	struct trust trust;
	struct feeds feeds;
	struct ledger_receiver snapshot; /* while the saved ledger is read */
};

void replica_init(struct replica_ctx *ctx, struct node_ctx *node, struct member_ctx *member,
		  const struct replica_hooks *hooks, struct core *top);
void replica_done(struct replica_ctx *ctx);
void replica_run(struct replica_ctx *ctx);
struct instant replica_deadline(const struct replica_ctx *ctx);
