/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Makes the kernel report each kind of flow once in a while (docs/internals/flows.md).
 *
 * The rules are in a table of their own, inet weft-flows, which exists only while the cluster
 * records. They drop nothing. They look only at flows that conntrack has not yet assured, so all
 * other packets cost one comparison, and none if they take a fast path.
 */
#include "io/netlink/netlink.h"

/* Reports go to this NFLOG group. The prefix of an answer is FLOWS_ANSWER. */
enum { FLOWS_LOG_GROUP = 6790 };
#define FLOWS_ANSWER "answered"

/* Creates the table, or replaces it. */
int flows_table_write(struct netlink *nl, struct prefix range, struct prefix48 prefix6,
		      struct err *err);
/* Reads how many reports were due since then, sent or not. False: the table is gone. */
bool flows_table_count(struct netlink *nl, uint64_t *ret);
int flows_table_remove(struct netlink *nl, struct err *err);
