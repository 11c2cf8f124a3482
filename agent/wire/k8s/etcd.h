/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Encodes weft-etcd's transactions for etcd's v3 JSON gateway. The ledger and the leader's lease
 * are each stored as up to three keys under one prefix, which are read and written together: a
 * revision, the head, and the data itself.
 *
 * Here, a "revision" is a random string that the writer chooses for each write, for use in
 * compare-and-swap. We do not use etcd's built-in counters, because they can repeat after etcd is
 * restored from a backup. Also, when a response is lost and the write is retried, finding its own
 * string tells the writer that the original write succeeded.
 */
#include "wire/k8s/api.h"

#define ETCD_TXN_PATH "/v3/kv/txn"

/* For the lease, ETCD_HEAD holds the name of its holder, and ETCD_VALUE is unused. */
enum etcd_key { ETCD_REVISION, ETCD_HEAD, ETCD_VALUE, ETCD_KEY_COUNT };

/* Encodes a transaction that reads the first `n` keys of enum etcd_key under `prefix`. Like the
 * next function, it allocates its result in the arena. */
const char *etcd_read_encode(const char *prefix, size_t n, struct arena *arena);
/* Encodes a transaction that writes `values` to the first `n` keys, but only if the stored revision
 * equals `replaces`. An empty `replaces` requires that no revision is stored yet. The transaction
 * always reads the revision back, so the caller can see whether its write took effect. */
const char *etcd_write_encode(const char *prefix, const char *replaces, const struct bytes *values,
			      size_t n, struct arena *arena);

/* Decodes a response with `n` keys. ret->version receives the revision, or "" if nothing is
 * stored. */
int etcd_stored_decode(struct bytes json, size_t n, struct arena *arena, struct k8s_stored *ret,
		       struct err *err);
/* Extracts a printable message from an error response, which may be plain text from a proxy. */
void etcd_error_decode(struct bytes body, char ret[static KUBE_TEXT_MAX + 1]);
