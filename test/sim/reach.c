/* SPDX-License-Identifier: Apache-2.0 */
#include "reach.h"

#include "api.h"
#include "network.h"
#include "node.h"
#include "watch.h"
#include "wireguard.h"

enum { POLL_MS = 1000, LEARN_MS = 30000 };

/* With a shared store an agent must read a new term there, so the store is part of each path. */
static bool is_troubled(const struct world *world, const struct node *node)
{
	const struct api_node *api = &world->api->nodes[node->index];

	return !node->core || node->frozen_until_ms > world->now_ms ||
	       node->slow_until_ms > world->now_ms || node->no_underlay ||
	       world->now_ms - node->moved_ms <= POLL_MS || node->ip != net_first_ip(node->index) ||
	       node->liar.rewrite || node->liar.was_lied_to ||
	       (world->climate.shared && (world->api->away || api->cut || api->flaky ||
					  world->api->restoring_until_ms > world->now_ms));
}

int64_t reach_clear_ms(const struct world *world, const struct node *a, const struct node *b)
{
	int64_t since_ms = a->started_ms > b->started_ms ? a->started_ms : b->started_ms;

	if (world->n_nodes > WORLD_SMALL || world->options.story || is_troubled(world, a) ||
	    is_troubled(world, b))
		return 0;
	if (since_ms < watch_of(world, a)->troubled_ms[b->index])
		since_ms = watch_of(world, a)->troubled_ms[b->index];
	return world->now_ms - since_ms;
}

/* The model of WireGuard knows a peer only by its routes. */
bool reach_has_old_pod(const struct world *world, const struct node *node)
{
	const struct watch *watch = watch_of(world, node);

	for (size_t i = 0; i < watch->n_blocks; i++)
		if (watch->blocks[i].reachable &&
		    world->now_ms - watch->blocks[i].reachable_ms > LEARN_MS &&
		    !price_covers_loss(world, node, watch->blocks[i].index))
			return true;
	return false;
}

/* A third node may hold the Lease behind a cut. Its term hides the older ledger of a neighbour
 * until the Lease has moved again (docs/guides/addresses.md). */
static int64_t learn_ms(const struct world *world, const struct node *node)
{
	bool cut = world->now_ms - watch_of(world, node)->cut_ms < LEARN_MS;

	return world->climate.shared && cut ? 2 * LEARN_MS : LEARN_MS;
}

static void check_block(struct world *world, const struct node *from, const struct node *to,
			struct watch_block *block)
{
	uint32_t ip = world->range.ip + block->index * BLOCK_ADDRESSES;
	uint64_t bit = UINT64_C(1) << from->index;
	bool routed = kernel_leads_to(&from->kernel, ip, to->ip);
	bool is_member = chosen_member(&world->checker->chosen, &from->uid) &&
			 !price_covers_loss(world, from, block->index);

	if (!block->reachable || price_covers_loss(world, to, block->index) || to->moved_ms)
		block->reached_by = 0;
	else if (routed)
		block->reached_by |= bit;
	else if (price_covers_use(world, from, block->index))
		block->reached_by &= ~bit;
	else if (block->reached_by & bit)
		world_violation(world, "R2", "n%u loses its route to the pods of n%u in block %u",
				from->index + 1, to->index + 1, block->index);
	if (block->reachable && is_member && !price_covers_loss(world, to, block->index) &&
	    world->now_ms - block->reachable_ms > LEARN_MS &&
	    world->now_ms - watch_of(world, from)->joined_ms > LEARN_MS &&
	    reach_clear_ms(world, from, to) > learn_ms(world, from) &&
	    (!routed || (reach_has_old_pod(world, from) &&
			 wireguard_carries(world, from, to, VIA_ROUTE) == TRANSPORT_NONE)))
		world_violation(world, "R3", "n%u has no %s to the pods of n%u in block %u",
				from->index + 1, routed ? "transport" : "route", to->index + 1,
				block->index);
}

void reach_check(struct world *world, const struct node *from)
{
	for (uint32_t n = 0; world->n_nodes <= WORLD_SMALL && n < world->n_nodes; n++) {
		struct watch *watch = &world->checker->watch[n];

		for (size_t i = 0; n != from->index && i < watch->n_blocks; i++)
			check_block(world, from, &world->nodes[n], &watch->blocks[i]);
	}
}

void reach_host_died(struct world *world, const struct node *node)
{
	for (uint32_t n = 0; world->n_nodes <= WORLD_SMALL && n < world->n_nodes; n++)
		for (size_t i = 0; i < world->checker->watch[n].n_blocks; i++)
			world->checker->watch[n].blocks[i].reached_by &=
				~(UINT64_C(1) << node->index);
}

void reach_poll(struct world *world)
{
	if (world->n_nodes > WORLD_SMALL)
		return;
	for (uint32_t a = 0; a < world->n_nodes; a++) {
		for (uint32_t b = 0; b < world->n_nodes; b++) {
			bool cut = net_is_cut(world, a, b) || net_is_cut(world, b, a);

			if (cut)
				world->checker->watch[a].cut_ms = world->now_ms;
			if (cut || is_troubled(world, &world->nodes[a]) ||
			    is_troubled(world, &world->nodes[b]))
				world->checker->watch[a].troubled_ms[b] = world->now_ms;
		}
		reach_check(world, &world->nodes[a]);
	}
	world_push(world, POLL_MS, (struct task){ .kind = TASK_REACH });
}
