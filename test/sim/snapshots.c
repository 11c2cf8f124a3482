/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Machines that go back in time or exist twice (protocol.md 3.6, 3.11). A core cannot be copied. So
 * the snapshot of a machine is that machine, frozen, while the spare n4 lives on in its place.
 */
#include "checker.h"
#include "core/private.h"
#include "inspect.h"
#include "leader_faults.h"
#include "network.h"
#include "owner.h"
#include "script.h"

enum { SPARE = 4, AGE_MS = 120000 };

static void start_three(struct world *world)
{
	world->same_peers = true;
	world->range.len = 24;
	for (uint32_t n = 1; n <= 3; n++)
		start(world, n);
	pass(world, 5000);
}

static void copy_with_memory(struct world *world, const struct node *from)
{
	struct node *copy = nth(world, SPARE);

	node_crash(world, copy, false);
	node_copy_disk(world, copy, from);
	node_boot(world, copy);
	disk_copy_file(&copy->disk, &from->disk, STORE_PODS);
	memcpy(copy->name, from->name, sizeof(copy->name));
	copy->boot_id = from->boot_id;
	copy->booted_ms = from->booted_ms;
	copy->incarnation--;
	node_start(world, copy);
	copy->nonce = copy->core->node.settings.nonce = from->nonce;
	copy->core->member.gossip.version = from->core->member.gossip.version;
}

static void swap_addresses(struct world *world, uint32_t n)
{
	uint32_t ip = nth(world, n)->ip;

	nth(world, n)->ip = nth(world, SPARE)->ip;
	nth(world, SPARE)->ip = ip;
}

static void take_snapshot(struct world *world, uint32_t n)
{
	nth(world, n)->frozen_until_ms = world->now_ms + AGE_MS;
	cut_node(world, n);
	swap_addresses(world, n);
	copy_with_memory(world, nth(world, n));
	pass(world, 30000);
}

static void restore_snapshot(struct world *world, uint32_t n, bool set_clock)
{
	world_run_until(world, nth(world, n)->frozen_until_ms - 1);
	node_crash(world, nth(world, SPARE), false);
	swap_addresses(world, n);
	nth(world, n)->booted_ms += AGE_MS;
	if (set_clock)
		node_step_clock(world, nth(world, n), AGE_MS);
	pass(world, 1);
}

/* n2 gets the block that n3 had, and the last free one. */
static void give_block_away(struct world *world, uint32_t leaver)
{
	work_ask(world, nth(world, leaver), REQUEST_LEAVE);
	pass(world, 35000);
	add_many(world, 2, 2 * BLOCK_SIZE + 10);
	expect(world, chosen_count(checker_chosen(world->checker), BLOCK_OWNED) == 4,
	       "n2 has not got the block of n3");
}

static void expect_attached_without_block(struct world *world)
{
	add(world, 3, "new");
	pass(world, 3000);
	net_mend_all(world);
	pass(world, 25000);
	expect_up(world, 3, "new", false);
	expect(world, core_inspect_epoch(nth(world, 3)->core) && !nth(world, 3)->kernel.overlay_ip,
	       "n3 has no session, or keeps its overlay address");
}

static void tell_memory_restored(struct world *world)
{
	start_three(world);
	take_snapshot(world, 3);
	give_block_away(world, SPARE);
	restore_snapshot(world, 3, true);
	price_old_disk(world, nth(world, 3));
	net_mend_all(world);
	pass(world, 15000);
	price_end(world);
	expect_attached_without_block(world);
}

static void tell_disk_restored(struct world *world)
{
	start_three(world);
	node_snapshot(world, nth(world, 3));
	node_stop(world, nth(world, 3));
	start(world, 3);
	pass(world, 2000);
	give_block_away(world, 3);
	node_crash(world, nth(world, 3), false);
	node_put_back(world, nth(world, 3));
	node_boot(world, nth(world, 3));
	start(world, 3);
	expect_attached_without_block(world);
}

static bool has_released_block(struct world *world, uint32_t n)
{
	const struct ledger *view = &nth(world, n)->core->node.view;

	for (uint32_t i = 0; i < view->n_blocks; i++)
		if (view->blocks[i].evidence == EVIDENCE_RELEASED)
			return true;
	return false;
}

static void tell_clock_not_set(struct world *world)
{
	start_three(world);
	take_snapshot(world, 3);
	add_many(world, SPARE, BLOCK_SIZE);
	restore_snapshot(world, 3, false);
	net_mend_all(world);
	pass(world, 25000);
	expect(world, has_released_block(world, 1), "n3 does not return its later block");
	expect_joined(world, 3);
}

static void tell_leader_restored(struct world *world)
{
	start_three(world);
	take_snapshot(world, 1);
	add_many(world, 2, BLOCK_SIZE + 10);
	restore_snapshot(world, 1, true);
	net_mend_all(world);
	pass(world, 25000);
	add_many(world, 3, BLOCK_SIZE + 10);
	expect(world, ledger_writer_is_active(nth(world, 1)->core->node.writer),
	       "n1 keeps no ledger");
	expect(world, nth(world, 3)->core->ipam.blocks.n == 1, "n3 has got a block of n2");
}

/* The last record of leader.log was synced and shown, and reads as a partial tail. */
static void tell_last_grant_damaged(struct world *world)
{
	struct disk_file *log = &nth(world, 1)->disk.file[STORE_LEADER];

	start_three(world);
	add_many(world, 2, BLOCK_SIZE + 10);
	node_crash(world, nth(world, 1), false);
	log->data[log->len - 1] ^= 1;
	add_many(world, 3, BLOCK_SIZE + 10);
	node_boot(world, nth(world, 1));
	start(world, 1);
	expect_joined(world, 1);
	pass(world, 10000);
	expect(world, nth(world, 3)->core->ipam.blocks.n == 1, "n3 has got a block of n2");
}

static void tell_memory_cloned(struct world *world)
{
	const struct chosen *chosen = checker_chosen(world->checker);
	uint64_t before;

	world->same_peers = true;
	for (uint32_t n = 1; n <= 3; n++)
		start(world, n);
	pass(world, 5000);
	before = chosen->value.version;
	world->first_blocks = 2;
	copy_with_memory(world, nth(world, 3));
	pass(world, 30000);
	for (int s = 0; s < 100; s++) {
		expect(world,
		       core_ready(nth(world, 3)->core) != core_ready(nth(world, SPARE)->core),
		       "not exactly one of the two gives addresses");
		pass(world, 1000);
	}
	expect(world, chosen->value.version < before + 20, "the two attach in turn without end");
	node_crash(world, nth(world, SPARE), false);
	pass(world, 45000);
	expect_joined(world, 3);
}

static void tell_two_operators(struct world *world)
{
	const struct chosen *chosen = checker_chosen(world->checker);
	uint64_t before;

	start_three(world);
	world->withholds_token = true;
	before = chosen->value.version;
	node_crash(world, nth(world, 3), false);
	work_ask(world, nth(world, 2), REQUEST_LEAVE);
	forget(world, 3);
	forget(world, 3);
	pass(world, 5000);
	expect(world,
	       chosen->value.version == before + 2 && chosen_count(chosen, BLOCK_COOLING) == 2,
	       "one leave and one forget have not acted once each");
}

static void tell_backup_taken_among_many(struct world *world)
{
	struct node *taker = nth(world, 20);

	world->same_peers = true;
	start_all(world);
	make_manager(world, 20);
	pass(world, 80000);
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		node_crash(world, nth(world, n), false);
	for (uint32_t n = 2; n <= world->n_nodes; n++) {
		node_boot(world, nth(world, n));
		start(world, n);
	}
	leader_force(world, taker);
	pass(world, 15000);
	for (uint32_t n = 2; n <= world->n_nodes; n++)
		expect_serves(world, n, 0);
	expect_grant(world, 2);
}

/* Most members are not the leader's neighbours, so it has to dial them. */
static void tell_files_restored(struct world *world)
{
	struct node *leader = nth(world, 1);

	start_all(world);
	pass(world, 60000);
	node_snapshot(world, leader);
	host_off(world, 30);
	expect_grant(world, 2);
	host_off(world, 1);
	node_put_back(world, leader);
	leader->n_restores++;
	host_on(world, 1);
	pass(world, 90000);
	expect(world, !core_ready(leader->core), "n1 gives addresses before it has heard n30");
	host_on(world, 30);
	expect_serves(world, 1, 30000);
	expect_grant(world, 3);
}

/* The agent cannot tell a snapshot of the whole disk from a reboot. */
static void tell_snapshot_moved(struct world *world)
{
	struct node *leader = nth(world, 1);

	start_all(world);
	for (uint32_t n = 2; n <= 3; n++) {
		owner_set_role(world, nth(world, n), false);
		pass(world, 2000);
	}
	node_snapshot(world, leader);
	set_for_all(world, SETTING_MAX_BLOCKS, 20);
	pass(world, 5000);
	host_off(world, 1);
	node_put_back(world, leader);
	node_move(world, leader, net_first_ip(world->n_nodes + 1));
	cut_node(world, 1);
	host_on(world, 1);
	pass(world, 60000);
	net_mend_all(world);
	pass(world, 60000);
	expect(world, ledger_max_blocks(&leader->core->node.view) == 20, "the last change is lost");
	expect_grant(world, 2);
}

const struct story snapshots[] = {
	{ "a-leader-from-a-backup", "it waits for every member", 30, tell_files_restored },
	{ "a-snapshot-at-a-new-address", "the leader writes nothing by itself while it is alone", 3,
	  tell_snapshot_moved },
	{ "an-old-disk", "its block is another node's by now", 4, tell_disk_restored },
	{ "a-snapshot-with-memory", "the same, once it has heard a member", 4,
	  tell_memory_restored },
	{ "a-snapshot-with-its-old-clock", "the ledger shows its later commands", 4,
	  tell_clock_not_set },
	{ "a-leader-restored-with-memory", "it grants no block twice", 4, tell_leader_restored },
	{ "a-damaged-last-grant", "the members have what leader.log lost", 4,
	  tell_last_grant_damaged },
	{ "a-clone-with-memory", "only one of the two serves", 4, tell_memory_cloned },
	{ "two-operators", "their commands are ordered, and each acts once", 4,
	  tell_two_operators },
	{ "backups-taken-among-many", "after a power cut few nodes have a connection to the taker",
	  30, tell_backup_taken_among_many },
	{ 0 },
};
