/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Finds out which optional parts of nftables a kernel has. The kernel rejects a whole transaction
 * for one expression that it does not know, so ruleset.c asks here after a rejection.
 */
#include "io/netlink/netlink.h"
#include "io/ruleset/schema.h"

/* Both return true if they have changed settings->lacks. */
bool nft_parts_find_missing(struct netlink *nl, struct nft_settings *settings);
bool nft_parts_find_new(struct netlink *nl, struct nft_settings *settings);

/* One sentence about what does not work and what to do, or "". A flowtable is not missed. */
void nft_parts_describe(const bool lacks[NFT_PARTS], char *text, size_t size);
