/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The price of serving without a leader. An address may exist twice, or a pod lose its network,
 * only if
 *
 *   (a) its node was forgotten, reclaimed or put back to an old disk, and has heard no newer ledger
 *   (b) its node has a copy that runs
 *   (c) a leader was forced or a store put back, and two branches of the ledger differ in its block
 *
 * Only an injected fault opens an allowance, and the next healing closes it. An agent can end one
 * earlier, by naming the newer ledger on the wire, but cannot prolong one.
 */

#include "base/bitmap.h"
#include "world.h"

struct node_price {
	bool forgotten, old_disk, copied;
	uint64_t owed;  /* the version that ends (a) */
	uint64_t named; /* the last version that its present agent has named in a PING */
	uint64_t heard; /* the same, once no ADD from before is under way */
	int64_t named_ms;
};

struct price {
	bool may_fork, forked;
	int64_t merged_ms;       /* when the last fork ended */
	struct bitmap contested; /* blocks */
};

/* The faults. A story that does not call these allows nothing. */
void price_old_disk(struct world *world, struct node *node);
void price_copy(struct node *copy, struct node *original);
void price_may_fork(struct world *world);

/* The ledger continues from `base`, which is not its newest version. False: no fault allows
 * that. */
bool price_admits_fork(struct world *world, const struct node *writer, uint64_t base);
bool price_is_open(const struct world *world);
/* The node may use this block without owning it, or beside another node. */
bool price_covers_use(const struct world *world, const struct node *node, uint32_t block);
/* Its pods in this block may lose their network. */
bool price_covers_loss(const struct world *world, const struct node *node, uint32_t block);
/* All nodes have met. From now on each address is reachable only on the owner of its block. */
void price_end(struct world *world);
