/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The content of an interval set, for policy_objects.c. It never changes under the set's name, so
 * it is written whole and compared by a digest.
 */
#include "core/api/ruleset.h"
#include "io/netlink/netlink.h"
#include "io/ruleset/schema.h"

uint64_t nft_ranges_digest(const struct nft_set_kind *kind, const struct filter_set *set);
int nft_ranges_read(struct netlink *nl, const struct nft_set_kind *kind, uint64_t *ret_digest,
		    struct err *err);
/* Into an empty set. */
void nft_ranges_put(struct netlink_batch *batch, const struct nft_set_kind *kind,
		    const struct filter_set *set);
