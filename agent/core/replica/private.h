/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Declarations shared by the files of replica/, which keeps this node's copy of the ledger up to
 * date. No other subsystem includes this.
 */
#include "core/replica/replica.h"

/* ---- sync.c */

enum {
	/* We fetch the ledger from one neighbour at a time. This is how long it gets before we try
	 * another. The time doubles whenever that neighbour fails to finish within it. */
	SYNC_TURN_MS = 5000,
	SYNC_COPY_FIRST_MS = 1000,
	SYNC_COPY_MAX_MS = 300000,
};
void sync_run(struct replica_ctx *ctx); /* requests missing ledger rows */
struct instant sync_deadline(const struct replica_ctx *ctx);

/* ---- trust.c */

/* Returns true if we trust the leader key that this neighbour presents, and may therefore accept
 * its copy of the ledger. */
bool trust_admits(const struct replica_ctx *ctx, const struct conn *conn);

/* Records which leadership term the neighbour follows, from the ledger config row that it has sent.
 * Returns false if the row is evidently forged, because its leader key belongs to a different
 * term. */
bool trust_offered(struct replica_ctx *ctx, struct conn *conn, const struct ledger_config *config);

/* Returns true if this node is a leader that has lost its ledger file: we have no ledger, but the
 * peer's copy shows us as the leader. We must then accept that copy even if it is older than the
 * last version that we wrote, which may never have reached another node. */
bool trust_lost_own_log(const struct replica_ctx *ctx, const struct conn *conn);
void trust_run(struct replica_ctx *ctx);
