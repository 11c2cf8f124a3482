/* SPDX-License-Identifier: Apache-2.0 */
/* Nodes of Kubernetes that are reinstalled or deleted (protocol.md 3.3, 3.5). n1 is the leader. */
#include "api.h"
#include "checker.h"
#include "inspect.h"
#include "network.h"
#include "random.h"
#include "script.h"

enum { MINUTE_MS = 60000 };

/* Returns the block in which node n has its pod. */
static uint32_t start_cluster(struct world *world, uint32_t n)
{
	world->climate.shared = true;
	for (uint32_t i = 0; i < world->n_nodes; i++)
		world->api->nodes[i].deleted = true;
	for (uint32_t i = 0; i < world->n_nodes; i++) {
		world->api->nodes[i].deleted = false;
		start(world, i + 1);
		pass(world, 3000);
	}
	add(world, n, "old");
	pass(world, MINUTE_MS);
	expect_up(world, n, "old", true);
	return (work_find(nth(world, n), "old")->ip - world->range.ip) / BLOCK_SIZE;
}

static void expect_evidence(struct world *world, uint32_t block, enum evidence evidence)
{
	const struct chosen_value *value = &checker_chosen(world->checker)->value;

	if (!world->failed && value->blocks[block].evidence != evidence)
		world_violation(world, "story", "block %u has evidence %d, not %d", block,
				(int)value->blocks[block].evidence, (int)evidence);
}

static void reinstall(struct world *world, uint32_t n, bool elsewhere)
{
	struct node *node = nth(world, n);

	node_crash(world, node, false);
	node_install_anew(world, node);
	if (elsewhere)
		node_move(world, node, node->ip + 256);
	node_boot(world, node);
	start(world, n);
}

static void tell_reinstalled(struct world *world)
{
	uint32_t block = start_cluster(world, 3);

	reinstall(world, 3, false);
	pass(world, 5000);
	expect(world, core_ready(nth(world, 3)->core), "n3 is not ready after 5 s");
	expect_evidence(world, block, EVIDENCE_GRANTED);
	reinstall(world, 3, true);
	expect_serves(world, 3, 15000);
	expect_no_leak(world);
}

static void tell_files_lost(struct world *world)
{
	static const struct disk empty;
	uint32_t block = start_cluster(world, 3);
	struct node *node = nth(world, 3);

	world->api->away = true;
	node_kill(world, node, "killed with -9");
	node_new_identity(world, node);
	disk_copy(&node->disk, &empty);
	price_old_disk(world, node);
	start(world, 3);
	pass(world, MINUTE_MS);
	expect(world, !core_ready(node->core), "n3 is ready without a review");
	world->api->away = false;
	expect_joined(world, 3);
	expect_evidence(world, block, EVIDENCE_GRANTED);
	expect(world, node->kernel.n_isolated == 1, "the pod of the old key is not isolated");
}

static void tell_all_reinstalled(struct world *world)
{
	(void)start_cluster(world, 1);
	for (int elsewhere = 0; elsewhere < 2; elsewhere++) {
		for (uint32_t n = 1; n <= 3; n++)
			reinstall(world, n, elsewhere);
		pass(world, 14000);
		for (uint32_t n = 1; n <= 3; n++)
			expect(world, core_ready(nth(world, n)->core),
			       "a node is not ready in time");
		expect_joined(world, 3);
	}
}

/* Above eight members the last one has no helper, and its detector suspects nobody. */
static void tell_scaled_down(struct world *world)
{
	const struct chosen *chosen = checker_chosen(world->checker);

	(void)start_cluster(world, 1);
	for (uint32_t n = 2; n <= world->n_nodes; n++) {
		node_crash(world, nth(world, n), false);
		world->api->nodes[n - 1].deleted = true;
	}
	pass(world, 10 * MINUTE_MS);
	expect(world, chosen_count(chosen, BLOCK_COOLING) == 0, "reclaimed without a suspicion");
	pass(world, 2 * MINUTE_MS);
	expect(world, chosen_count(chosen, BLOCK_COOLING) == 1, "not one node is reclaimed");
	expect_no_leak(world);
}

static void tell_deleted_alive(struct world *world)
{
	uint32_t block = start_cluster(world, 3);

	world->api->nodes[2].deleted = true;
	net_cut(world, 0, 2, true);
	net_cut(world, 2, 0, true);
	pass(world, 12 * MINUTE_MS);
	expect_evidence(world, block, EVIDENCE_GRANTED);
	nth(world, 3)->price.forgotten = true;
	net_cut(world, 1, 2, true);
	net_cut(world, 2, 1, true);
	pass(world, 7 * MINUTE_MS);
	expect_evidence(world, block, EVIDENCE_NODE_GONE);
	world->api->nodes[2].deleted = false;
	net_mend_all(world);
	pass(world, 30000);
	expect_evidence(world, block, EVIDENCE_HELD);
	expect(world, nth(world, 3)->kernel.n_isolated == 0, "the old pod stays isolated");
}

static void tell_late_list(struct world *world)
{
	uint32_t block = start_cluster(world, 3);

	node_crash(world, nth(world, 3), false);
	world->api->nodes[2].deleted = true;
	pass(world, 4 * MINUTE_MS);
	world->api->nodes[0].list_is_stuck = true;
	world->api->nodes[2].deleted = false;
	reinstall(world, 3, false);
	expect_joined(world, 3);
	nth(world, 3)->away = true;
	node_stop(world, nth(world, 3));
	block = (nth(world, 3)->kernel.overlay_ip - world->range.ip) / BLOCK_SIZE;
	pass(world, 7 * MINUTE_MS);
	expect_evidence(world, block, EVIDENCE_GRANTED);
}

/* n2 and n3 each miss a version that they have shown, and take the Lease from each other. */
static void tell_old_backups(struct world *world)
{
	world->climate.shared = true;
	start_all(world);
	pass(world, MINUTE_MS);
	nth(world, 2)->disk.backup_at_ms = nth(world, 3)->disk.backup_at_ms = INT64_MAX;
	for (uint32_t n = 2; n <= 3; n++)
		add_many(world, n, BLOCK_SIZE);
	for (uint32_t n = 1; n <= 3; n++)
		node_crash(world, nth(world, n), false);
	world->api->nodes[0].deleted = true;
	api_delete_ledger(world);
	price_may_fork(world);
	for (uint32_t n = 2; n <= 3; n++) {
		node_boot(world, nth(world, n));
		start(world, n);
	}
	pass(world, MINUTE_MS - 5000);
	expect(world, world->api->ledger.value.version == 0, "nobody waits for the lost version");
	pass(world, MINUTE_MS);
	expect_joined(world, 2);
	expect_errors(world); /* one says that a version is lost */
}

const struct story deletions[] = {
	{ "jwt-reinstalled", "in place it serves in 5 s; old blocks are freed", 3,
	  tell_reinstalled },
	{ "jwt-files-lost", "it joins after the review, as a new node", 3, tell_files_lost },
	{ "jwt-all-reinstalled", "pods start in 15 s, also at new addresses", 3,
	  tell_all_reinstalled },
	{ "nodes-deleted", "the last node frees all blocks, slowly", 9, tell_scaled_down },
	{ "node-deleted-alive", "reclaimed only when silent; it returns", 3, tell_deleted_alive },
	{ "node-name-used-again", "the leader's list is late", 3, tell_late_list },
	{ "node-deleted-with-ledger", "the others have only old backups", 3, tell_old_backups },
	{ 0 },
};
