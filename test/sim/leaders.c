/* SPDX-License-Identifier: Apache-2.0 */
/* A leader with a file changes (protocol.md 2.11, 3.2, 3.8). n1 is the first leader. */
#include "api.h"
#include "core/private.h"
#include "leader_faults.h"
#include "network.h"
#include "random.h"
#include "script.h"
#include "watch.h"
#include "wire/disk/disk.h"

enum { LOST_MS = 680000 }; /* nobody suspects in its first minute */

/* All that run follow n, no other has a term key on disk, and none has blamed a relay. */
static void expect_leader(struct world *world, uint32_t n, uint64_t term)
{
	for (uint32_t i = 1; i <= world->n_nodes; i++) {
		const struct core *core = nth(world, i)->core;
		bool has_log = nth(world, i)->disk.file[STORE_LEADER].len > WIRE_RECORDS_HEADER_LEN;

		if (!core)
			continue;
		if (!ledger_is_leader(&core->node.view, &nth(world, n)->uid) ||
		    core->node.view.config.term != term ||
		    leader_is_active(core->node.leader) != (i == n))
			world_violation(world, "story", "n%u does not follow n%u in term %u", i, n,
					(unsigned)term);
		if (has_log != (i == n))
			world_violation(world, "story", "n%u keeps the key of an ended term", i);
		if (core->member.conns.n_bans ||
		    core->node.out.counters[METRIC_FALSE_LEDGER_COPIES] ||
		    core->node.out.counters[METRIC_LEDGER_ROWS_REFUSED])
			world_violation(world, "story", "n%u blames an honest relay", i);
	}
}

static void host_off(struct world *world, uint32_t n)
{
	node_crash(world, nth(world, n), false);
}

static void host_on(struct world *world, uint32_t n)
{
	node_boot(world, nth(world, n));
	start(world, n);
}

static void expect_new_session(struct world *world, uint32_t n)
{
	host_off(world, n);
	host_on(world, n);
	expect_joined(world, n);
}

static void start_cluster(struct world *world)
{
	world->same_peers = true;
	start_all(world);
}

static void move_to(struct world *world, uint32_t n)
{
	leader_move(world, nth(world, n));
	pass(world, 2000);
}

/* The successor's disk fills up just after the write that tests it. */
static void move_to_filling_disk(struct world *world, uint32_t n, int64_t full_ms)
{
	leader_move(world, nth(world, n));
	for (int i = 0; i < 2000 && !nth(world, n)->core->leader.terms.asked_on; i++)
		pass(world, 1);
	nth(world, n)->disk.full_until_ms = world->now_ms + full_ms;
	pass(world, 2000);
}

static void take_on(struct world *world, uint32_t n, const char *without)
{
	leader_take(world, nth(world, n), without);
	pass(world, 15000);
}

static void cut_after(struct world *world, uint32_t n)
{
	for (uint32_t i = 0; i < world->n_nodes; i++)
		for (uint32_t j = 0; j < world->n_nodes; j++)
			net_cut(world, i, j, (i < n) != (j < n));
}

/* ---- handing over */

static void tell_leader_leaves(struct world *world)
{
	start_cluster(world);
	nth(world, 2)->disk.stalled_until_ms = world->now_ms + 8000;
	work_ask(world, nth(world, 2), REQUEST_LEAVE);
	pass(world, 100);
	leader_move(world, nth(world, 2));
	work_ask(world, nth(world, 1), REQUEST_LEAVE);
	pass(world, 27000);
	expect_leader(world, 3, 2);
	host_off(world, 1);
	pass(world, 31000);
	if (chosen_count(checker_chosen(world->checker), BLOCK_FREE) + 1 !=
	    checker_chosen(world->checker)->value.n_blocks)
		world_violation(world, "L2", "the blocks of n1 and n2 are not free");
	expect_new_session(world, 3);
}

/* n2 agrees to be the successor, and sends its LEAVE before it becomes the leader. */
static void tell_all_leave(struct world *world)
{
	start_cluster(world);
	nth(world, 1)->disk.stalled_until_ms = world->now_ms + 3000;
	work_ask(world, nth(world, 1), REQUEST_LEAVE);
	pass(world, 2000);
	work_ask(world, nth(world, 2), REQUEST_LEAVE);
	pass(world, 15000);
	host_off(world, 1);
	expect_leader(world, 2, 2);
	expect_joined(world, 2);
	expect(world, !nth(world, 2)->core->ipam.session.leave_wanted, "n2 is still leaving");
	expect(world, nth(world, 2)->core->ipam.durable.node.n_blocks == 1,
	       "n2 has not stored its block");
}

static void tell_killed_handover(struct world *world)
{
	start_cluster(world);
	for (uint32_t round = 0; round < 64 && !world->failed; round++) {
		struct node *from = leader_of(world), *to = nth(world, (from->index + 1) % 3 + 1);
		struct node *victim = round % 2 ? from : to;

		victim->kill_after = 1 + round / 4;
		move_to(world, to->index + 1);
		if (round % 4 >= 2)
			host_off(world, victim->index + 1);
		node_kill(world, victim, "killed with -9");
		host_on(world, victim->index + 1);
		pass(world, 12000);
		move_to(world, to->index + 1);
		expect_leader(world, to->index + 1, round + 2);
	}
}

static void tell_last_entry_alone(struct world *world)
{
	start_cluster(world);
	leader_move(world, nth(world, 2));
	for (int i = 0; i < 2000 && leader_of(world)->index == 0; i++)
		pass(world, 1);
	for (uint32_t n = 1; n <= 3; n++)
		host_off(world, n);
	host_on(world, 1);
	pass(world, 60000);
	host_off(world, 1);
	for (uint32_t n = 1; n <= 3; n++)
		host_on(world, n);
	expect_joined(world, 1);
	expect_leader(world, 2, 2);
}

static void tell_full_disks(struct world *world)
{
	start_cluster(world);
	nth(world, 1)->disk.full_until_ms = world->now_ms + 4000;
	move_to(world, 2);
	expect_leader(world, 1, 1);
	pass(world, 2000);
	move_to_filling_disk(world, 2, 10000);
	nth(world, 1)->disk.full_until_ms = world->now_ms + 30000;
	pass(world, 90000);
	expect_leader(world, 2, 2);
}

/* n4 is off, n5 is cut off. Then n4 loses its disk: its machine was proven in term 1. */
static void tell_missed_terms(struct world *world)
{
	static const struct disk empty;

	start_cluster(world);
	node_kill(world, nth(world, 4), "killed with -9");
	cut_after(world, 4);
	move_to(world, 2);
	move_to(world, 3);
	host_off(world, 1);
	pass(world, 20000);
	net_mend_all(world);
	start(world, 4);
	pass(world, 20000);
	expect_leader(world, 3, 3);
	host_off(world, 4);
	node_new_identity(world, nth(world, 4));
	disk_copy(&nth(world, 4)->disk, &empty);
	expect_new_session(world, 4);
}

static void tell_large_move(struct world *world)
{
	start_cluster(world);
	pass(world, 20000);
	for (uint32_t term = 2; term <= 3; term++) {
		move_to(world, 20 * term);
		expect_leader(world, 20 * term, term);
	}
	expect_agreement(world);
}

/* Three plain hosts become Kubernetes nodes. */
static void tell_move_to_store(struct world *world)
{
	static const struct node store = { .name = "store:kubernetes" };

	start_cluster(world);
	leader_move(world, &store);
	pass(world, 2000);
	world->climate.shared = true;
	for (uint32_t n = 1; n <= 3; n++) {
		node_stop(world, nth(world, n));
		start(world, n);
		pass(world, 5000);
	}
	expect_leader(world, 1, 1);
	leader_move(world, &store);
	pass(world, 20000);
	take_on(world, leader_of(world)->index + 1, NULL);
	move_to(world, (leader_of(world)->index + 1) % 3 + 1);
	if (world->api->ledger.value.config.term != 2 ||
	    checker_chosen(world->checker)->value.config.term != 2)
		world_violation(world, "story", "the API server does not have term 2");
	host_off(world, 1);
	expect_new_session(world, 2);
}

/* ---- taking */

static void lose_leader(struct world *world)
{
	start_cluster(world);
	host_off(world, 1);
	pass(world, LOST_MS);
}

static void tell_leader_lost(struct world *world)
{
	start_cluster(world);
	host_off(world, 1);
	pass(world, 580000);
	take_on(world, 2, NULL);
	expect_leader(world, 1, 1);
	host_off(world, 3);
	pass(world, 100000);
	take_on(world, 2, NULL);
	expect_leader(world, 1, 1);
	take_on(world, 2, "n3");
	expect_leader(world, 2, 2);
	host_on(world, 3);
	pass(world, 600000);
	expect_joined(world, 3);
	host_on(world, 1);
	expect_joined(world, 1);
	expect_leader(world, 2, 2);
}

static void take_twice(struct world *world, bool smaller_first)
{
	uint32_t smaller = uid_cmp(&nth(world, 2)->uid, &nth(world, 3)->uid) < 0 ? 2 : 3;

	lose_leader(world);
	leader_take(world, nth(world, smaller_first ? smaller : 5 - smaller), NULL);
	pass(world, smaller_first ? 0 : 5000);
	take_on(world, smaller_first ? 5 - smaller : smaller, NULL);
	expect_leader(world, smaller, 2);
}

static void tell_taken_at_once(struct world *world)
{
	take_twice(world, true);
}

static void tell_taken_in_turn(struct world *world)
{
	take_twice(world, false);
}

static void tell_two_takers_meet(struct world *world)
{
	lose_leader(world);
	cut_after(world, 2);
	leader_take(world, nth(world, 2), NULL);
	take_on(world, 3, NULL);
	pass(world, 30000);
	world->checker->chosen.may_lose = true;
	net_mend_all(world);
	pass(world, 60000);
	expect_leader(world, 3, 3);
	expect_new_session(world, 2);
}

/* The old leader runs on, and gives n2 a session that the taken ledger lacks. */
static void tell_cut_off_leader(struct world *world)
{
	uint32_t taker = world->n_nodes;

	start_cluster(world);
	cut_after(world, (world->n_nodes - 1) / 2);
	pass(world, LOST_MS + 60000);
	expect_new_session(world, 2);
	world->checker->chosen.may_lose = true;
	take_on(world, taker, NULL);
	pass(world, 15000);
	net_mend_all(world);
	pass(world, 60000);
	expect_leader(world, taker, 2);
	expect_agreement(world);
	expect_joined(world, 2);
}

static void tell_successor_dies(struct world *world)
{
	start_cluster(world);
	nth(world, 3)->disk.full_until_ms = world->now_ms + LOST_MS + 80000;
	move_to_filling_disk(world, 2, LOST_MS + 80000);
	host_off(world, 2);
	pass(world, LOST_MS);
	take_on(world, 3, NULL);
	pass(world, 90000);
	take_on(world, 1, NULL);
	host_on(world, 2);
	expect_joined(world, 2);
	expect_leader(world, 1, 2);
}

/* The cut heals before n3 follows. n1 wins, so n2 must not have written. */
static void tell_unfollowed_take(struct world *world)
{
	start_cluster(world);
	cut_after(world, 1);
	pass(world, LOST_MS);
	world->checker->chosen.may_lose = true;
	leader_take(world, nth(world, 2), NULL);
	pass(world, FORCE_ANNOUNCE_MS + 500);
	forget(world, 1);
	pass(world, 500);
	expect(world, ledger_member(&nth(world, 2)->core->node.view, &nth(world, 1)->uid),
	       "n2 writes before any node follows it");
	cut_after(world, 2);
	net_cut(world, 0, 1, true);
	net_cut(world, 0, 2, false);
	net_cut(world, 2, 0, false);
	pass(world, 60000);
	net_mend_all(world);
	pass(world, 90000);
	expect_leader(world, 1, 3);
}

static void tell_last_survivor(struct world *world)
{
	const char *off[] = { "n2", "n3", "n4", "n5", "n6", "n7", "n8" };
	struct leader_request typed = { .take = true, .n_without = 7, .without = off };
	struct request request = { .type = REQUEST_LEADER, .leader = &typed };

	start_cluster(world);
	for (uint32_t n = 1; n <= 8; n++)
		host_off(world, n);
	pass(world, LOST_MS);
	take_on(world, 9, NULL);
	expect_leader(world, 1, 1);
	node_feed(world, nth(world, 9),
		  &(struct event){ .type = EVENT_REQUEST, .request = &request });
	pass(world, 15000);
	expect_leader(world, 9, 2);
	expect_new_session(world, 9);
}

/* ---- a store that goes back */

static void move_on_from_snapshot(struct world *world)
{
	start_cluster(world);
	node_snapshot(world, nth(world, 1));
	expect_new_session(world, 3);
}

static void put_n1_back(struct world *world)
{
	host_off(world, 1);
	node_put_back(world, nth(world, 1));
	host_on(world, 1);
}

/* n2 has missed the last version, and answers first. The second time the snapshot lacks a term. */
static void tell_late_witness(struct world *world)
{
	move_on_from_snapshot(world);
	for (uint64_t term = 2; term <= 3; term++) {
		for (uint32_t i = 0; i < 3; i += 2)
			net_cut(world, i, 1, true);
		expect_new_session(world, 3);
		pass(world, 15000);
		nth(world, 3)->frozen_until_ms = world->now_ms + 4000;
		put_n1_back(world);
		net_mend_all(world);
		expect_joined(world, 1);
		expect_leader(world, 1, term);
	}
}

static void tell_former_leader_put_back(struct world *world)
{
	move_on_from_snapshot(world);
	move_to(world, 2);
	put_n1_back(world);
	expect_joined(world, 1);
	expect_leader(world, 2, 2);
}

/* /run knows better than the disk, so no time-out lets the leader write. */
static void tell_files_put_back(struct world *world)
{
	move_on_from_snapshot(world);
	node_kill(world, nth(world, 1), "killed with -9");
	disk_copy(&nth(world, 1)->disk, &nth(world, 1)->snapshot.disk);
	cut_after(world, 1);
	start(world, 1);
	pass(world, 60000);
	forget(world, 2);
	net_mend_all(world);
	pass(world, 25000);
	expect_leader(world, 1, 2);
}

static void tell_log_lost(struct world *world)
{
	start_cluster(world);
	host_off(world, 1);
	nth(world, 1)->disk.file[STORE_LEADER].data[WIRE_RECORDS_HEADER_LEN + 20] ^= 1;
	expect_new_session(world, 1);
	expect_leader(world, 1, 2);
}

static void tell_only_log_lost(struct world *world)
{
	start_cluster(world);
	host_off(world, 1);
	nth(world, 1)->disk.file[STORE_LEADER].data[WIRE_RECORDS_HEADER_LEN + 20] ^= 1;
	host_on(world, 1);
	pass(world, 1000);
	expect(world,
	       strstr(health_detail(&nth(world, 1)->core->status, &(enum warning_code){ 0 }),
		      "weftd --reset"),
	       "the status names no way out");
}

static void tell_copied_leader(struct world *world)
{
	start_cluster(world);
	host_off(world, 4);
	node_copy_disk(world, nth(world, 4), nth(world, 1));
	memcpy(nth(world, 4)->name, "n1", 3);
	expect_new_session(world, 3);
	node_kill(world, nth(world, 1), "killed with -9");
	host_on(world, 4);
	pass(world, 60000);
	host_off(world, 4);
	start(world, 1);
	expect_new_session(world, 2);
	expect_leader(world, 1, 1);
}

/* ---- the members' backups */

enum { SAVED_MS = 40000 };

/* n2's backup lacks the last version, and n2 is the first to show one. */
static void cut_power_and_lose_log(struct world *world)
{
	static const struct disk empty;

	world->same_peers = true;
	for (uint32_t n = 1; n <= 3; n++) {
		start(world, n);
		pass(world, 1000);
	}
	pass(world, 2 * SAVED_MS);
	host_off(world, 2);
	host_on(world, 4);
	expect_joined(world, 4);
	pass(world, SAVED_MS);
	for (uint32_t n = 1; n <= 4; n++)
		host_off(world, n);
	disk_copy_file(&nth(world, 1)->disk, &empty, STORE_LEADER);
	host_on(world, 2);
}

static void tell_backup_taken(struct world *world)
{
	cut_power_and_lose_log(world);
	pass(world, 60000);
	host_on(world, 3);
	pass(world, LOST_MS);
	expect(world, !core_ready(nth(world, 3)->core), "a backup has confirmed a block");
	take_on(world, 2, NULL);
	host_on(world, 4);
	for (uint32_t n = 2; n <= 4; n++)
		expect_joined(world, n);
	expect_leader(world, 2, 2);
}

static void tell_backup_restores_log(struct world *world)
{
	cut_power_and_lose_log(world);
	host_on(world, 1);
	pass(world, SNAPSHOT_ALONE_MS - 1000);
	host_on(world, 3);
	host_on(world, 4);
	expect_joined(world, 1);
	expect_leader(world, 1, 2);
}

static void tell_backup_restores_object(struct world *world)
{
	world->climate.shared = true;
	cut_power_and_lose_log(world);
	world->api->away = true;
	pass(world, SNAPSHOT_SHARED_MS + 20000);
	expect(world, nth(world, 2)->core->node.view.version == 0, "the object may still exist");
	host_off(world, 2);
	world->api->away = false;
	api_delete_ledger(world);
	host_on(world, 2);
	pass(world, SNAPSHOT_SHARED_MS - 1000);
	host_on(world, 3);
	expect_joined(world, 2);
	expect(world, world->api->ledger.value.n_attached == 4, "rows are lost");
}

/* n2's is older than its routes, n3's has a false row, n4's is of an earlier term. */
static void tell_unfit_backups(struct world *world)
{
	start_cluster(world);
	pass(world, SAVED_MS);
	node_snapshot(world, nth(world, 4));
	move_to(world, 5);
	pass(world, SAVED_MS);
	nth(world, 2)->disk.full_until_ms = world->now_ms + 60000;
	expect_new_session(world, 1);
	node_kill(world, nth(world, 2), "killed with -9");
	for (uint32_t n = 1; n <= 5; n++)
		if (n != 2)
			host_off(world, n);
	nth(world, 3)->disk.backup.peers[0].last_seq++;
	ledger_copy(&nth(world, 4)->disk.backup, &nth(world, 4)->snapshot.disk.backup);
	for (uint32_t n = 2; n <= 4; n++) {
		host_on(world, n);
		pass(world, 2 * SNAPSHOT_ALONE_MS);
		expect(world, nth(world, n)->core->node.view.version == 0,
		       "an unfit backup is shown");
	}
}

const struct story leaders[] = {
	{ "the-leader-leaves", "it hands over first, and not to a node that leaves", 3,
	  tell_leader_leaves },
	{ "all-leave-at-once", "the last node stays, and serves", 2, tell_all_leave },
	{ "killed-in-a-hand-over", "either side, after each action", 3, tell_killed_handover },
	{ "a-power-cut-in-a-hand-over", "the last entry is on one disk", 3, tell_last_entry_alone },
	{ "a-hand-over-with-full-disks", "each step waits for room", 3, tell_full_disks },
	{ "a-file-moves-into-the-api-server", "then the leader changes by itself", 3,
	  tell_move_to_store },
	{ "missed-terms", "two neighbours bring a node into the newest", 5, tell_missed_terms },
	{ "a-move-among-many", "all follow in two seconds", 300, tell_large_move },
	{ "a-lost-leader", "taken after ten minutes, by a majority; it gives way", 3,
	  tell_leader_lost },
	{ "taken-twice-at-once", "the smaller uid goes on", 4, tell_taken_at_once },
	{ "taken-twice-in-turn", "the same if it comes second", 4, tell_taken_in_turn },
	{ "two-takers-meet", "the larger side moves a term ahead", 4, tell_two_takers_meet },
	{ "a-cut-off-leader", "its side gives way after a take", 5, tell_cut_off_leader },
	{ "a-cut-off-leader-among-many", "the same for 7 of 16", 16, tell_cut_off_leader },
	{ "the-successor-dies", "an ended term can be taken", 3, tell_successor_dies },
	{ "a-late-witness", "a leader that went back waits for it", 3, tell_late_witness },
	{ "a-former-leader-put-back", "it follows its successor", 3, tell_former_leader_put_back },
	{ "the-leaders-files-put-back", "it waits however long it is alone", 3,
	  tell_files_put_back },
	{ "a-damaged-leader-log", "the members' copy restores it", 3, tell_log_lost },
	{ "the-only-ledger-is-lost", "the status says what to do", 1, tell_only_log_lost },
	{ "a-copied-leader", "the copy begins no term", 4, tell_copied_leader },
	{ "backups-taken", "a power cut destroys the leader: the newest counts", 4,
	  tell_backup_taken },
	{ "backups-restore-the-log", "... or only its leader.log", 4, tell_backup_restores_log },
	{ "backups-restore-the-object", "... or the ConfigMap too", 4,
	  tell_backup_restores_object },
	{ "backups-unfit", "old or false ones are ignored", 5, tell_unfit_backups },
	{ "a-take-that-nobody-follows", "it writes nothing", 3, tell_unfollowed_take },
	{ "the-last-of-nine", "it suspects nobody, and can take", 9, tell_last_survivor },
	{ 0 },
};
