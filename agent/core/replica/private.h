/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* What the files of replica/ share. No other subsystem includes this. */
#include "core/replica/replica.h"

/* ---- sync.c */

enum {
	/* while others wait; doubles with each turn that a connection has lost */
	SYNC_TURN_MS = 5000,
	SYNC_COPY_FIRST_MS = 1000,
	SYNC_COPY_MAX_MS = 300000,
};
void sync_run(struct replica_ctx *ctx); /* asks for what is missing */
struct instant sync_deadline(const struct replica_ctx *ctx);

/* ---- trust.c */

/* A ledger may come over this connection. */
bool trust_admits(const struct replica_ctx *ctx, const struct conn *conn);

/* The neighbour has sent this config. False: no honest relay sends it. */
bool trust_offered(struct replica_ctx *ctx, struct conn *conn, const struct ledger_config *config);

/* Returns true if we have no ledger, and this peer's names us as the leader of a file. Then we
 * cannot wait for our last version or term, which perhaps nobody has heard. */
bool trust_lost_own_log(const struct replica_ctx *ctx, const struct conn *conn);
void trust_run(struct replica_ctx *ctx);
