/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The types that control who may join a cluster, and who may change it (protocol.md 2.11 and 3.7).
 *
 * The ledger records each promotion to manager, signed by the leader at the time. A node that has
 * been offline can follow this chain of signatures from the managers that it knew to the current
 * ones.
 *
 * A token is a signing key, of which the ledger has only the public half. `weftctl join` uses it
 * once, to sign the new node's uid. The resulting ticket is useless to any other node.
 *
 * A ledger in Kubernetes has no managers, because there the API server decides.
 */
#include "base/bytes.h"
#include "core/api/types.h"

enum {
	MANAGERS_MAX = 7,
	/* The most promotions that the ledger keeps. To make room for another, the leader drops the
	 * oldest one whose node is no longer a manager. */
	PROMOTIONS_MAX = 32,
	TOKENS_MAX = 32,
};

struct endorsement {
	struct sign_pk by;
	struct signature signature;
};

struct promotion {
	struct uid uid;
	/* The manager's public key. An entry with a zero key records that the managers have handed
	 * control to Kubernetes. */
	struct sign_pk key;
	uint64_t since; /* the ledger version in which the node was promoted */
	uint64_t until; /* the version in which it was demoted; 0 if it is still a manager */
	struct endorsement sponsor;
};

/* The managers' public keys in one version of the ledger. A node accepts a new leader only with a
 * manager's signature, unless this list is empty, as it is in Kubernetes. */
struct manager_keys {
	uint64_t version;
	size_t n;
	struct sign_pk keys[MANAGERS_MAX];
};

struct token {
	struct sign_pk key;
	uint64_t made_in;   /* the ledger version in which the token was created */
	uint32_t expires_s; /* Unix time; 0 if the token never expires */
	/* How many nodes may join with this token. If 0, uses are neither limited nor counted. */
	uint32_t max_uses;
	uint32_t n_uses;
	bool makes_manager;
	struct uid maker; /* the manager on which the token was created */
	/* A hash of the cluster's settings and secret, as the maker had them. A joining machine
	 * accepts no others. */
	struct hash terms;
};

/* Returns the short id by which users and the ledger refer to a join token. It is the first four
 * bytes of the token's public key, except that 0 becomes 1. */
static inline uint32_t token_id(const struct sign_pk *key)
{
	struct reader first = reader_of((struct bytes){ key->b, sizeof(key->b) });

	return reader_be32(&first) ?: 1;
}

/* The credentials that `weftctl init`, `join` or `recover` has saved for the agent. Any field may
 * be zero. */
struct admission {
	/* A random id for this run of `init`, `join` or `recover`. State that was saved under a
	 * different id belongs to an earlier membership, and is discarded. */
	uint64_t id;
	struct uuid cluster;
	struct endorsement ticket;
	struct manager_keys managers; /* the managers to trust until the first ledger arrives */

	/* The remaining fields are set only on the node that creates the cluster. */
	struct token first_token;
	struct bytes predecessor; /* the saved ledger of the cluster that is being recovered */
};
