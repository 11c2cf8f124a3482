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
 * it joins and when the leader changes. snapshot.c decides when to use the copy on this node's
 * disk, which is needed if the leader has lost its own.
 */
#include "core/ledger/ledger.h"
#include "core/member/member.h"

struct replica_ctx;

/* ---- snapshot.c */

/* NULL: the end of the file. True: the view is a newer one now. */
bool snapshot_read(struct replica_ctx *ctx, const struct feed *feed);
void snapshot_run(struct replica_ctx *ctx, bool has_session);
/* The view came late, so it may be a backup, and other nodes may be about to show newer ones. */
bool replica_backups_may_follow(const struct replica_ctx *ctx);
int64_t snapshot_interval_ms(const struct replica_ctx *ctx);
bool snapshot_is_wanted(const struct replica_ctx *ctx, struct instant now);
const struct ledger *snapshot_to_save(const struct replica_ctx *ctx);

/* ---- sync.c */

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
void sync_run(struct replica_ctx *ctx); /* asks for what is missing */
struct instant sync_deadline(const struct replica_ctx *ctx);
void sync_send(struct replica_ctx *ctx, struct conn *conn); /* one frame, if one is pending */

/* ---- trust.c */

enum {
	TRUST_SILENCE_MS = 5000,
	TRUST_SETTLE_MS = 3000, /* honest neighbours have spoken by then */
	TRUST_PROBE_MS = 2000,
	TRUST_LOST_MS = 600000, /* longer than a reboot */
	TRUST_TERM_MS = 5000,   /* at this pace the term numbers last for 2.6 years */
	TRUST_TERMS_BURST = 1024,
};

struct trust {
	struct sign_pk term_pk; /* zero: this node is a newcomer */
	uint64_t term;
	struct sign_pk leader_pk;     /* of the node that began it; zero: only the store vouches */
	struct sign_pk store_pk;      /* the term key that the shared store names; or zero */
	uint64_t least_version;       /* shown last, by this process or the one before */
	bool witnessed;               /* a source has shown a key */
	struct instant alone_at;      /* from then on one source is enough */
	struct uid leader;            /* as the view named it last */
	struct instant missing_since; /* that leader; never: it is alive */
	struct instant agreed_at;     /* a neighbour has last shown a ledger of our term */
	struct instant probe_at;
	struct instant paid_at; /* the term numbers used so far, at TRUST_TERM_MS each */
};

void trust_greeted(struct replica_ctx *ctx, struct conn *conn, const struct hello *hello);

void trust_start(struct replica_ctx *ctx, const struct record_node *node);
void trust_view_changed(struct replica_ctx *ctx);
void trust_run(struct replica_ctx *ctx);
struct instant trust_deadline(const struct replica_ctx *ctx);
/* This node is a member, and the neighbour follows another key. */
bool trust_differs(const struct replica_ctx *ctx, const struct conn *conn);
/* This member has weft-kube and a shared ledger: votes and vouchers count for nothing. */
bool trust_obeys_store(const struct replica_ctx *ctx);
bool trust_follows_term(const struct replica_ctx *ctx, const struct conn *conn);
/* The neighbour has another key, and claims our term at least. */
bool trust_is_rival(const struct replica_ctx *ctx, const struct conn *conn);
/* The rival with the highest claim, or NULL. Any guest can be that one. */
const struct conn *trust_rival(const struct replica_ctx *ctx);
/* At least as many neighbours follow our term as this one's, or their number is irrelevant. */
bool trust_outnumbers(const struct replica_ctx *ctx, const struct conn *conn);
bool trust_is_outvoted(const struct replica_ctx *ctx); /* more of them follow some rival */
bool trust_leader_is_lost(const struct replica_ctx *ctx);
/* A connection counts, too: a node that has rebooted has no record until a leader attaches it. */
bool trust_is_alive(const struct replica_ctx *ctx, const struct uid *uid);
