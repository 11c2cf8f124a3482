/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Who may join a cluster, and who may change it (protocol.md 2.11 and 3.7).
 *
 * A manager is a node that may lead and administer. The ledger records each promotion, signed by
 * the manager that led at the time. So a node that was off can follow those signatures from the
 * managers that it knew to those of today.
 *
 * A token is a signing key, of which the ledger has only the public half. `weftctl join` uses it
 * once, to sign the new node's uid. That signature is the node's ticket, and admits no other key.
 *
 * A ledger in Kubernetes has no managers, because there the API server decides.
 */
#include "base/bytes.h"
#include "core/api/types.h"

enum {
	MANAGERS_MAX = 7,
	PROMOTIONS_MAX = 32, /* beyond this, the ledger drops the oldest of a former manager */
	TOKENS_MAX = 32,
};

struct endorsement {
	struct sign_pk by;
	struct signature signature;
};

struct promotion {
	struct uid uid;
	struct sign_pk key; /* zero: the managers have handed the ledger to Kubernetes */
	uint64_t since;     /* a version of the ledger */
	uint64_t until;     /* the version that has demoted it; 0: it is a manager */
	struct endorsement sponsor;
};

/* The managers in one version of the ledger. If there are none, any key may begin a term. */
struct manager_keys {
	uint64_t version;
	size_t n;
	struct sign_pk keys[MANAGERS_MAX];
};

struct token {
	struct sign_pk key;
	uint64_t made_in;   /* a version of the ledger */
	uint32_t expires_s; /* Unix time; 0: never */
	uint32_t max_uses;  /* 0: no limit, and uses are not counted */
	uint32_t n_uses;
	bool makes_manager;
};

/* Names a token for people and in rows. It is never 0. */
static inline uint32_t token_id(const struct sign_pk *key)
{
	struct reader first = reader_of((struct bytes){ key->b, sizeof(key->b) });

	return reader_be32(&first) ?: 1;
}

/* What `weftctl init`, `join` or `recover` has left for the agent. Each part may be zero. */
struct admission {
	uint64_t id; /* random; what the node has learnt under another id is void */
	struct uuid cluster;
	struct endorsement ticket;
	struct manager_keys managers; /* trusted until a ledger has come */

	/* For the node that creates the cluster. */
	struct token first_token;
	struct bytes predecessor; /* the saved ledger of the cluster that is being recovered */
};
