/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Machines that go back in time or exist twice (protocol.md 3.6, 3.11). A core cannot be copied. So
 * the snapshot of a machine is that machine, frozen, while the spare n4 lives on in its place.
 */
#include "checker.h"
#include "core/private.h"
#include "leader_faults.h"
#include "network.h"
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

static void cut_off(struct world *world, uint32_t n)
{
	for (uint32_t i = 0; i < world->n_nodes; i++) {
		net_cut(world, n - 1, i, true);
		net_cut(world, i, n - 1, true);
	}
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
	nth(world, n)->presumed_dead = true;
	cut_off(world, n);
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

static void expect_held_until_linked(struct world *world, uint32_t n)
{
	add(world, n, "held");
	pass(world, 3000);
	expect_up(world, n, "held", false);
	net_mend_all(world);
	pass(world, 25000);
	expect_up(world, n, "held", true);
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
	expect(world,
	       session_is_shown(&nth(world, 3)->core->ipam) && !nth(world, 3)->kernel.node_ip,
	       "n3 has no session, or keeps its node address");
}

static void tell_memory_restored(struct world *world)
{
	start_three(world);
	take_snapshot(world, 3);
	give_block_away(world, SPARE);
	restore_snapshot(world, 3, true);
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

static void tell_clock_not_set(struct world *world)
{
	start_three(world);
	take_snapshot(world, 3);
	add_many(world, SPARE, BLOCK_SIZE);
	restore_snapshot(world, 3, false);
	net_mend_all(world);
	pass(world, 25000);
	expect(world, session_is_shown(&nth(world, 3)->core->ipam),
	       "n3 goes on with a session that the ledger has overtaken");
	expect_joined(world, 3);
}

static void tell_leader_restored(struct world *world)
{
	start_three(world);
	take_snapshot(world, 1);
	add_many(world, 2, BLOCK_SIZE + 10);
	restore_snapshot(world, 1, true);
	expect_held_until_linked(world, 1);
	add_many(world, 3, BLOCK_SIZE + 10);
	expect(world, leader_is_active(nth(world, 1)->core->node.leader), "n1 keeps no ledger");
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

/* The copy asks for a block, which ends the session of the original. */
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
	for (int s = 0; s < 400; s++) {
		expect(world,
		       duplicate_id_alarm(&nth(world, 3)->core->node) &&
			       duplicate_id_alarm(&nth(world, SPARE)->core->node),
		       "one of the two gives addresses");
		pass(world, 1000);
	}
	expect(world, chosen->value.version < before + 20, "the two attach in turn without end");
	node_crash(world, nth(world, SPARE), false);
	pass(world, 310000);
	expect_joined(world, 3);
}

static void tell_clocks_jump(struct world *world)
{
	const struct chosen *chosen = checker_chosen(world->checker);
	uint64_t before;

	start_three(world);
	before = chosen->value.version;
	for (uint32_t n = 1; n <= 3; n++) {
		node_step_clock(world, nth(world, n), n == 2 ? -3600000 : 3600000);
		add(world, n, "at-once");
	}
	pass(world, 2000);
	for (uint32_t n = 1; n <= 3; n++)
		expect_up(world, n, "at-once", true);
	cut_off(world, 3);
	node_step_clock(world, nth(world, 3), 2001);
	expect_held_until_linked(world, 3);
	expect(world, chosen->value.version == before, "a jump has changed the ledger");
}

static void tell_two_operators(struct world *world)
{
	const struct chosen *chosen = checker_chosen(world->checker);
	uint64_t before;

	start_three(world);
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

/* ---- a leader at another address */

/* n4 has the newest leader.log, and cannot reach the first nodes. */
static void fork_leader(struct world *world, uint32_t n_hidden)
{
	start_three(world);
	node_crash(world, nth(world, 4), false);
	node_copy_disk(world, nth(world, 4), nth(world, 1));
	memcpy(nth(world, 4)->name, "n1", 3);
	for (uint32_t i = 0; i < n_hidden; i++) {
		net_cut(world, i, 3, true);
		net_cut(world, 3, i, true);
	}
	node_boot(world, nth(world, 4));
	start(world, 4);
	pass(world, n_hidden ? 120000 : 5000);
	node_stop(world, nth(world, 1));
	pass(world, 90000);
	expect(world, nth(world, 4)->core->ipam.session.epoch == 0, "the copy has attached itself");
	start(world, 1);
	pass(world, 10000);
	node_crash(world, nth(world, 4), false);
	node_lose_run(world, nth(world, 2));
	start(world, 2);
	expect_joined(world, 2);
}

static void tell_fork_meets_original(struct world *world)
{
	fork_leader(world, 0);
}

static void tell_fork_meets_members(struct world *world)
{
	fork_leader(world, 1);
}

static void tell_fork_alone(struct world *world)
{
	fork_leader(world, 3);
}

static void reboot_n1_elsewhere(struct world *world)
{
	node_crash(world, nth(world, 1), false);
	node_move(world, nth(world, 1), nth(world, 1)->ip + 256);
	node_boot(world, nth(world, 1));
	start(world, 1);
}

static void tell_leader_moves(struct world *world)
{
	start_all(world);
	reboot_n1_elsewhere(world);
	expect_joined(world, 1);
	expect(world, chosen_count(checker_chosen(world->checker), BLOCK_COOLING) == 1,
	       "the old block does not cool");
}

static void tell_last_leader_moves(struct world *world)
{
	start_all(world);
	node_crash(world, nth(world, 2), false);
	reboot_n1_elsewhere(world);
	leader_take(world, nth(world, 1), "n2");
	expect_joined(world, 1);
}

static void tell_backup_taken_among_many(struct world *world)
{
	struct node *taker = nth(world, 20);

	world->same_peers = true;
	start_all(world);
	pass(world, 80000);
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		node_crash(world, nth(world, n), false);
	for (uint32_t n = 2; n <= world->n_nodes; n++) {
		node_boot(world, nth(world, n));
		start(world, n);
	}
	pass(world, 2 * SNAPSHOT_ALONE_MS + TRUST_LOST_MS);
	leader_take(world, taker, NULL);
	pass(world, 15000);
	expect(world, leader_is_silent(taker->core->node.leader), "a few neighbours were enough");
	leader_take(world, taker, NULL);
	for (uint32_t n = 2; n <= world->n_nodes; n++)
		expect_joined(world, n);
}

const struct story snapshots[] = {
	{ "an-old-disk", "its block is another node's by now", 4, tell_disk_restored },
	{ "a-snapshot-with-memory", "the same: the clock's jump holds ADD", 4,
	  tell_memory_restored },
	{ "a-snapshot-with-its-old-clock", "the ledger shows its later commands", 4,
	  tell_clock_not_set },
	{ "a-leader-restored-with-memory", "it grants no block twice", 4, tell_leader_restored },
	{ "a-damaged-last-grant", "the members have what leader.log lost", 4,
	  tell_last_grant_damaged },
	{ "a-clone-with-memory", "both hold ADD until one is gone", 4, tell_memory_cloned },
	{ "clocks-jump", "pods wait only while no other node answers", 4, tell_clocks_jump },
	{ "two-operators", "their commands are ordered, and each acts once", 4,
	  tell_two_operators },
	{ "a-leader-meets-its-original", "the copy never writes", 4, tell_fork_meets_original },
	{ "a-leader-hears-of-its-original", "the same", 4, tell_fork_meets_members },
	{ "a-copied-leader-alone", "the same", 4, tell_fork_alone },
	{ "the-leader-reboots-elsewhere", "its old block cools", 3, tell_leader_moves },
	{ "a-lone-leader-reboots-elsewhere", "it waits for no member", 1, tell_leader_moves },
	{ "the-last-node-reboots-elsewhere", "a take ends its wait", 2, tell_last_leader_moves },
	{ "backups-taken-among-many", "after a power cut few nodes have a connection to the taker",
	  30, tell_backup_taken_among_many },
	{ 0 },
};
