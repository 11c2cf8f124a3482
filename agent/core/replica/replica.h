/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Keeps this node's copy of the ledger up to date (protocol.md 2.5 and 2.11).
 *
 * Only the leader writes the ledger, and it signs each version. Most agents have no connection to
 * the leader, so they get the changed rows from a neighbour (sync.c). An update may take several
 * frames. The copy moves to a new version only when all its rows have arrived and the signature is
 * valid. A neighbour can therefore delay the ledger, but cannot forge it.
 *
 * trust.c decides which key this node trusts ("follows"), when it joins and when the leader
 * changes. snapshot.c loads the copy on this node's disk at startup.
 */
#include "core/ledger/ledger.h"
#include "core/member/member.h"
#include "core/node/node.h"

struct replica_ctx;

/* ---- snapshot.c */

/* Processes one frame of the ledger saved on disk, or NULL at the end of the file. Returns true if
 * our copy of the ledger was updated. */
bool snapshot_read(struct replica_ctx *ctx, const struct feed *feed);

/* ---- sync.c */

struct feeds {
	uint32_t source; /* the connection from which we are fetching rows, or 0 */
	struct instant turn_until;
};

struct replica_hooks {
	/* Called on the leader when a peer has a ledger version that we signed but no longer have.
	 * This means that our stored ledger was rolled back. */
	void (*store_went_back)(struct core *top, const char *peer, uint64_t version);
};

/* Returns why a ledger with this config cannot belong to our cluster, or NULL if it can. */
const char *sync_why_foreign(struct replica_ctx *ctx, const struct ledger_config *config);
void sync_conn_up(struct replica_ctx *ctx, struct conn *conn);
void sync_ping(struct replica_ctx *ctx, struct conn *conn, const struct ping *ping);
/* Handles a message that carries or requests ledger rows. Returns true if our copy of the ledger
 * was updated. */
bool sync_receive(struct replica_ctx *ctx, struct conn *conn, const struct feed *feed);
void sync_view_changed(struct replica_ctx *ctx);
void sync_send(struct replica_ctx *ctx, struct conn *conn); /* sends one frame, if any is due */

/* ---- trust.c */

enum { TRUST_PROBE_MS = 2000 };

struct trust {
	/* The leader's signing key that we trust; zero until we have joined. */
	struct sign_pk term_pk;
	uint64_t term;
	struct manager_keys managers; /* the managers in the newest ledger that we have seen */
	bool obeys_store;             /* the ledger is in a shared store */
	struct sign_pk store_pk;      /* the leader key recorded in etcd or Kubernetes, or zero */
	/* The latest ledger version that this agent has used, even before a restart. Older versions
	 * are rejected. */
	uint64_t least_version;
	struct instant missing_since; /* when the leader began to seem down; "never" if it is up */
	struct instant probe_at;
};

void trust_greeted(struct replica_ctx *ctx, struct conn *conn, const struct hello *hello);

void trust_start(struct replica_ctx *ctx, const struct record_node *node);
void trust_view_changed(struct replica_ctx *ctx);
/* Returns true if this node and the neighbour follow different leader keys. */
bool trust_differs(const struct replica_ctx *ctx, const struct conn *conn);
/* Returns true if the ledger is in Kubernetes or etcd and this node has access to that store. It
 * then accepts only the leader that the store names. */
bool trust_obeys_store(const struct replica_ctx *ctx);
bool trust_follows_term(const struct replica_ctx *ctx, const struct conn *conn);
/* Returns true if a manager authorised the leadership term that this neighbour follows, or if the
 * cluster has no managers. */
bool trust_is_endorsed(const struct replica_ctx *ctx, const struct conn *conn);
/* Returns true if the neighbour is a rival: it follows a different leader key, whose term number is
 * at least as high as ours. */
bool trust_is_rival(const struct replica_ctx *ctx, const struct conn *conn);
/* Returns the rival neighbour with the highest term, or NULL if no neighbour is a rival. The term
 * is only what the neighbour claims: it has not been verified, and the neighbour may not even be a
 * member of the cluster. */
const struct conn *trust_rival(const struct replica_ctx *ctx);
bool trust_is_alive(const struct replica_ctx *ctx, const struct uid *uid);

/* ---- replica.c */

struct replica_ctx {
	struct node_ctx *node;
	struct member_ctx *member;
	/* Shortcuts to the fields of the same names in `node`. */
	struct out *out;
	const struct config *settings;
	struct ledger *view;

	const struct replica_hooks *hooks;
	struct core *top; /* the first argument of each hook */

	struct trust trust;
	struct feeds feeds;
	struct ledger_receiver snapshot; /* used while the saved ledger is being read */
};

void replica_init(struct replica_ctx *ctx, struct node_ctx *node, struct member_ctx *member,
		  const struct replica_hooks *hooks, struct core *top);
void replica_done(struct replica_ctx *ctx);
void replica_run(struct replica_ctx *ctx);
struct instant replica_deadline(const struct replica_ctx *ctx);
