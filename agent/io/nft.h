/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Maintains the nftables table `inet weft` over netlink. kernel.c calls it in each pass, and pods.c
 * to allow a new pod's address.
 *
 * Each rule's comment ends with a hash of its expressions. So a pass that reads chains, sets,
 * counters and comments notices each rule that another program changed, added or removed, without
 * understanding rules. Sets are compared and changed element by element. Any other difference
 * replaces the whole table, except for its counters. All changes of a pass are one transaction,
 * bound to the state that was read: no packet meets half of it, and no other program's change is
 * lost in between.
 */
#include "core/event.h"
#include "base/err.h"
#include "io/netlink.h"

#define NFT_TABLE "weft"

struct log;
struct nft;

struct nft_report {
	uint32_t wanted;                /* chains, rules, sets, counters and elements */
	uint32_t added;                 /* of them, when the table is new */
	uint32_t sent;                  /* messages that changed something */
	uint32_t repaired;              /* changes by other programs, all logged */
	uint64_t dropped[DROP_REASONS]; /* packets, since the table was first made */
};

struct nft *nft_new(struct log *log);
void nft_free(struct nft *nft);

/* Notes a device whose forwarding we switch on, in the table's set `opened`, where a later reset
 * finds it. Call this before the pass. */
void nft_remember_opened(struct nft *nft, const char *dev);

/* `members`: the addresses that may use the tunnel. On failure the table is as it was. */
int nft_pass(struct nft *nft, struct netlink *nl, const struct forward *forward,
	     const uint32_t *members, size_t n_members, struct nft_report *ret, struct err *err);

/* Adds a pod's host end and address to the allowed sources. Succeeds without a table, too: then
 * nothing is blocked, and the next pass restores everything. */
int nft_allow_pod(struct netlink *nl, const char *host_if, uint32_t ip, struct err *err);
