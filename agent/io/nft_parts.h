/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Finds out which optional parts of nftables a kernel has. The kernel rejects a whole transaction
 * for one expression that it does not know, so nft.c asks here after a rejection.
 */
#include "io/netlink.h"
#include "io/nft_rules.h"

/* Rehearses a rule that uses the part: the kernel loads its modules if it can, and keeps nothing.
 * False, too, if the kernel rejects the rule for another reason. */
bool nft_part_is_missing(struct netlink *nl, enum nft_part part);

/* One sentence about what does not work and what to do, or "". A flowtable is not missed. */
void nft_parts_describe(const bool lacks[NFT_PARTS], char *text, size_t size);
