/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The state of replica/, and what its files share. No other subsystem includes this. */
#include "core/member/member.h"
#include "core/node/node.h"
#include "core/replica/replica.h"

/* ---- sync.c */

enum {
	/* while others wait; doubles with each turn that a connection has lost */
	SYNC_TURN_MS = 5000,
	SYNC_COPY_FIRST_MS = 1000,
	SYNC_COPY_MAX_MS = 300000,
};

struct feeds {
	uint32_t source; /* the connection that has the turn; 0: none */
	struct instant turn_until;
};

/* ---- trust.c */

/* A ledger may come over this connection. */
bool trust_admits(const struct replica_ctx *ctx, const struct conn *conn);

/* The neighbour has sent this config. False: no honest relay sends it. */
bool trust_offered(struct replica_ctx *ctx, struct conn *conn, const struct ledger_config *config);

struct replica_ctx {
	/* These belong to the folders below. core_connect() sets them. */
	struct node_ctx *node;
	struct member_ctx *member;
	struct out *out;
	const struct config *settings;
	struct ledger *view;
	const struct members *members;
	const struct backpressure *backpressure;
	struct conns *conns;
	struct dial *dial;

	const struct replica_hooks *hooks;
	struct core *top; /* the first argument of each hook */

	struct trust trust;
	struct feeds feeds;
	struct ledger_receiver snapshot; /* while the saved ledger is read */
};

/* Returns true if we have no ledger, and this peer's names us as the leader of a file. Then we
 * cannot wait for our last version or term, which perhaps nobody has heard. */
bool trust_lost_own_log(const struct replica_ctx *ctx, const struct conn *conn);
