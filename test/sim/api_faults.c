/* SPDX-License-Identifier: Apache-2.0 */
#include "api_faults.h"

#include <stdio.h>

#include "api.h"
#include "core/private.h"
#include "node.h"

enum { POLL_MS = 250, SERVES_MS = 30000 };

void api_goes_away(struct world *world, struct node *node, const struct step *step)
{
	(void)node, (void)step;
	world->api->away = true;
}

void api_is_cut(struct world *world, struct node *node, const struct step *step)
{
	(void)step;
	world->api->nodes[node->index].cut = true;
}

void api_flakes(struct world *world, struct node *node, const struct step *step)
{
	(void)node, (void)step;
	for (uint32_t i = 0; i < world->n_nodes; i++)
		world->api->nodes[i].flaky = true;
}

void api_fools(struct world *world, struct node *node, const struct step *step)
{
	(void)step;
	world->api->nodes[node->index].fooled = true;
}

void api_heals(struct world *world, struct node *node)
{
	world->api->away = world->api->refuses_writes = false;
	world->api->nodes[node->index].cut = world->api->nodes[node->index].fooled = false;
	for (uint32_t i = 0; i < world->n_nodes; i++)
		world->api->nodes[i].flaky = false;
}

/* One node has the Lease, and would write the next command at once. */
static bool a_leader_serves(const struct world *world)
{
	const struct api *api = world->api;
	uint32_t n = 0;

	for (uint32_t i = 0; i < world->n_nodes; i++) {
		const struct core *core = world->nodes[i].core;

		if (!core || !core->leader.lease.held)
			continue;
		if (core->leader.store.state != SHARED_STORE_LEADING ||
		    !catch_up_is_done(&core->leader) ||
		    !ledger_writer_is_active(core->node.writer) ||
		    core->node.view.version != api->ledger.value.version ||
		    strcmp(api->lease.holder, world->nodes[i].name) != 0)
			return false;
		n++;
	}
	return n == 1;
}

/* A call that was lost before the healing fails seconds after it. */
static bool a_call_may_be_lost(const struct world *world, int64_t healed_ms)
{
	for (uint32_t i = 0; i < world->n_nodes && healed_ms <= CALL_TIMEOUT_MS; i++) {
		const struct core *core = world->nodes[i].core;

		if (core && core->leader.lease.held &&
		    (core->leader.lease.call.id || core->leader.store.call.id))
			return true;
	}
	return false;
}

void api_expect_leader(struct world *world)
{
	for (int64_t ms = 0; world->climate.shared && !world->failed &&
			     (!a_leader_serves(world) || a_call_may_be_lost(world, ms));
	     ms += POLL_MS) {
		if (ms > SERVES_MS + CALL_TIMEOUT_MS + CATCH_UP_LINKED_MS)
			world_violation(world, "L1", "no leader serves %d s after the last fault",
					(int)(ms / 1000));
		world_run_until(world, world->now_ms + POLL_MS);
	}
}

void api_refuses_writes(struct world *world, struct node *node, const struct step *step)
{
	(void)node, (void)step;
	world->api->refuses_writes = true;
}

void api_deletes_node(struct world *world, struct node *node, const struct step *step)
{
	(void)step;
	if (world->climate.shared)
		world->api->nodes[node->index].deleted = node->price.forgotten = true;
}

void api_lists_node(struct world *world, struct node *node)
{
	world->api->nodes[node->index].deleted = false;
}

static void go_back(struct world *world, void (*lose)(struct world *world))
{
	if (!world->climate.shared)
		return;
	price_may_fork(world);
	world->api->restoring_until_ms = world->now_ms + RESTORE_MS;
	lose(world);
}

void api_is_saved(struct world *world, struct node *node, const struct step *step)
{
	(void)node, (void)step;
	api_backup(world);
}

void api_is_restored(struct world *world, struct node *node, const struct step *step)
{
	(void)node, (void)step;
	go_back(world, api_restore);
}

void api_loses_ledger(struct world *world, struct node *node, const struct step *step)
{
	(void)node, (void)step;
	go_back(world, api_delete_ledger);
}

/* A new machine with a new name gets its address. Each old one takes 12 min to reclaim. */
void api_replaces_node(struct world *world, struct node *node, const struct step *step)
{
	uint32_t *n = &world->api->nodes[node->index].n_replaced;

	(void)step;
	if (!world->climate.shared || !node->host_up || *n == 3 || !api_admits_new_key(world, node))
		return;
	node_crash(world, node, false);
	node_install_anew(world, node);
	snprintf(node->name, sizeof(node->name), "n%u-%u", node->index + 1, ++*n);
}

void api_replaces_all(struct world *world, struct node *node, const struct step *step)
{
	for (node = world->nodes; world->climate.shared && node < world->nodes + world->n_nodes;
	     node++) {
		api_replaces_node(world, node, step);
		node_boot(world, node);
	}
}
