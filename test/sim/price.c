/* SPDX-License-Identifier: Apache-2.0 */
#include "price.h"

#include "node.h"
#include "reach.h"
#include "watch.h"

enum { WITNESS_MS = 20000 };

void price_old_disk(struct world *world, struct node *node)
{
	node->price.old_disk = true;
	node->price.owed = world->checker->chosen.value.version;
	node->price.heard = 0;
}

void price_copy(struct node *copy, struct node *original)
{
	copy->price.copied = original->price.copied = true;
}

void price_may_fork(struct world *world)
{
	world->checker->price.may_fork = true;
}

static bool has_witness(const struct world *world, const struct node *writer, uint64_t base)
{
	for (const struct node *node = world->nodes; node < world->nodes + world->n_nodes; node++)
		if (!uid_eq(&node->uid, &writer->uid) && node->price.named > base &&
		    world->now_ms - node->price.named_ms > WITNESS_MS &&
		    reach_clear_ms(world, writer, node) > WITNESS_MS)
			return true;
	return false;
}

bool price_admits_fork(struct world *world, const struct node *writer, uint64_t base)
{
	struct price *price = &world->checker->price;

	if (price->may_fork || writer->price.old_disk || writer->price.copied)
		price->forked |= !has_witness(world, writer, base);
	return price->forked;
}

bool price_is_open(const struct world *world)
{
	for (uint32_t i = 0; i < world->n_nodes; i++)
		if (world->nodes[i].price.old_disk || world->nodes[i].price.copied)
			return true;
	return world->checker->price.may_fork;
}

bool price_covers_use(const struct world *world, const struct node *node, uint32_t block)
{
	return node->price.heard < node->price.owed || node->price.copied ||
	       bitmap_test(&world->checker->price.contested, block);
}

bool price_covers_loss(const struct world *world, const struct node *node, uint32_t block)
{
	return node->price.owed > 0 || price_covers_use(world, node, block);
}

void price_end(struct world *world)
{
	struct price *price = &world->checker->price;

	bitmap_done(&price->contested);
	*price = (struct price){ .merged_ms = price->forked ? world->now_ms : price->merged_ms };
	for (uint32_t i = 0; i < world->n_nodes; i++)
		world->nodes[i].price = (struct node_price){ 0 };
	for (uint32_t i = 0; i < world->n_nodes; i++)
		use_check(world, &world->nodes[i]);
}
