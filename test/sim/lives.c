/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The ATTACH table of protocol.md 3.3, a story for each row. n1 is the leader and n3 has a pod.
 * Then an agent asks for the name of n3: on the same machine, or on its copy n4.
 */
#include "checker.h"
#include "inspect.h"
#include "network.h"
#include "script.h"

/* Of n3. From RUNS on the copy asks. HIDDEN: from the leader, but not from n2. */
enum destiny { REBOOTS, RESTARTS, LOSES_RUN, RUNS, HIDDEN, SILENT };
enum change { MOVED = 1, NAT = 2, NEW_UID = 4, NEW_MACHINE = 8, NEW_NAME = 16 };
enum result { DENIED, KEEPS_BLOCK, FRESH_BLOCK };

static const struct block_row *block_at(const struct world *world, uint32_t block)
{
	return &checker_chosen(world->checker)->value.blocks[block];
}

static void cut_from_n3(struct world *world, uint32_t n)
{
	net_cut(world, 2, n - 1, true);
	net_cut(world, n - 1, 2, true);
}

/* Returns the block of n3. */
static uint32_t start_three(struct world *world)
{
	world->same_peers = true;
	for (uint32_t n = 1; n <= 3; n++) {
		start(world, n);
		pass(world, 2000);
	}
	add(world, 3, "old");
	pass(world, 1000);
	expect_up(world, 3, "old", true);
	return (work_find(nth(world, 3), "old")->ip - world->range.ip) / BLOCK_SIZE;
}

/* Returns the machine that will ask. */
static struct node *strike_n3(struct world *world, enum destiny verdict)
{
	struct node *original = nth(world, 3), *copy = nth(world, 4);

	if (verdict == REBOOTS)
		node_crash(world, original, false);
	else if (verdict == RESTARTS)
		node_kill(world, original, "killed with -9");
	else if (verdict == LOSES_RUN)
		node_lose_run(world, original);
	if (verdict < RUNS)
		return original;
	cut_from_n3(world, 4);
	if (verdict != RUNS)
		cut_from_n3(world, 1);
	if (verdict == SILENT)
		cut_from_n3(world, 2);
	original->presumed_dead = verdict == SILENT;
	node_crash(world, copy, false);
	node_copy_disk(world, copy, original);
	copy->proof = original->proof;
	return copy;
}

static void change_machine(struct world *world, struct node *node, unsigned changes)
{
	static const struct disk empty;

	if (changes & MOVED)
		node_move(world, node, node->ip + 256);
	if (changes & NAT)
		node->source_ip = node->ip + 256;
	if (changes & NEW_UID) {
		node_new_identity(world, node);
		disk_copy(&node->disk, &empty);
	}
	if (changes & NEW_MACHINE)
		node->proof.b[0] ^= 1;
	if (!(changes & NEW_NAME))
		memcpy(node->name, "n3", 3);
}

static void start_changed(struct world *world, struct node *node, unsigned changes)
{
	change_machine(world, node, changes);
	node_boot(world, node);
	node_start(world, node);
}

static uint32_t play_row(struct world *world, enum destiny verdict, unsigned changes,
			 enum result result)
{
	uint32_t block = start_three(world);
	struct node *asker = strike_n3(world, verdict);
	const struct block_row *row;

	start_changed(world, asker, changes);
	if (result == DENIED) {
		pass(world, 120000);
		expect(world, !core_inspect_epoch(asker->core), "the agent has got a session");
		return block;
	}
	expect_joined(world, asker->index + 1);
	row = block_at(world, block);
	expect(world, uid_eq(&row->owner, &asker->uid), "the old block names another node");
	expect(world, row->state == (result == KEEPS_BLOCK ? BLOCK_OWNED : BLOCK_COOLING),
	       "the old block is in the wrong state");
	return block;
}

#define ROW(name, ...)                              \
	static void name(struct world *world)       \
	{                                           \
		(void)play_row(world, __VA_ARGS__); \
	}

ROW(a_reboot_in_place, REBOOTS, 0, KEEPS_BLOCK)
ROW(a_reboot_with_another_source, REBOOTS, NAT, KEEPS_BLOCK)
ROW(a_reboot_elsewhere, REBOOTS, MOVED, FRESH_BLOCK)
ROW(run_lost_elsewhere, LOSES_RUN, MOVED, KEEPS_BLOCK)
ROW(a_lost_disk, REBOOTS, NEW_UID, KEEPS_BLOCK)
ROW(a_lost_disk_under_pods, RESTARTS, NEW_UID, KEEPS_BLOCK)
ROW(another_machine_at_its_address, REBOOTS, NEW_UID | NEW_MACHINE, DENIED)
ROW(one_image_elsewhere, SILENT, NEW_UID, DENIED)
ROW(one_image_twice, RUNS, NEW_UID, DENIED)
ROW(a_copy_of_a_hidden_node, HIDDEN, 0, DENIED)
ROW(a_copy_of_a_silent_node, SILENT, 0, FRESH_BLOCK)
ROW(a_copy_under_another_name, SILENT, NEW_NAME, DENIED)

/* V11 judges how long each block cools. */
static void tell_two_coolings(struct world *world)
{
	const struct chosen *chosen = checker_chosen(world->checker);
	uint32_t block = play_row(world, REBOOTS, MOVED, FRESH_BLOCK);

	work_ask(world, nth(world, 2), REQUEST_LEAVE);
	pass(world, 35000);
	expect(world, chosen_count(chosen, BLOCK_COOLING) == 1,
	       "a short cooling waits for a long one");
	pass(world, 570000);
	expect(world, block_at(world, block)->state == BLOCK_FREE, "the old block is not free");
}

static void tell_displaced_returns(struct world *world)
{
	struct node *original = nth(world, 3);

	(void)play_row(world, SILENT, 0, FRESH_BLOCK);
	net_mend_all(world);
	cut_from_n3(world, 4);
	for (int life = 0; life < 2; life++) {
		pass(world, 60000);
		expect(world, original->kernel.n_isolated == 1, "the old pod is not isolated");
		expect(world, !core_ready(original->core) && !original->kernel.want.node_ip,
		       "n3 uses its lost block");
		net_cut(world, 3, 1, true); /* n2 links with only one of the two */
		node_stop(world, original);
		node_start(world, original);
	}
	node_crash(world, nth(world, 4), false);
	forget(world, 3);
	expect_joined(world, 3);
	expect(world, original->kernel.n_isolated == 0, "the old pod stays isolated");
}

/* Twice: while its block cools, and after the block has become free. */
static void tell_forgotten_by_mistake(struct world *world)
{
	uint32_t block = start_three(world);

	nth(world, 3)->presumed_dead = true;
	for (int late = 0; late < 2; late++) {
		cut_from_n3(world, 1);
		cut_from_n3(world, 2);
		forget(world, 3);
		pass(world, late ? 610000 : 500000);
		expect(world, block_at(world, block)->state == (late ? BLOCK_FREE : BLOCK_COOLING),
		       "the block does not cool for ten minutes");
		net_mend_all(world);
		pass(world, 20000);
		expect_joined(world, 3);
		expect(world,
		       block_at(world, block)->state == BLOCK_OWNED &&
			       nth(world, 3)->kernel.n_isolated == 0,
		       "the old pod has not got its block back");
	}
}

static void switch_off_agent(struct world *world, uint32_t n)
{
	nth(world, n)->away = true;
	node_stop(world, nth(world, n));
}

static void expect_copy_refused(struct world *world)
{
	pass(world, 90000);
	expect(world, !core_inspect_epoch(nth(world, 4)->core), "the copy has got a session");
}

static void tell_image_at_its_address(struct world *world)
{
	struct node *copy;

	(void)start_three(world);
	copy = strike_n3(world, RUNS);
	copy->ip = copy->source_ip = nth(world, 3)->ip;
	start_changed(world, copy, NEW_UID);
	expect_copy_refused(world);
}

static void outwait_original(struct world *world, enum destiny verdict)
{
	(void)play_row(world, verdict, 0, DENIED);
	switch_off_agent(world, 3);
	expect_copy_refused(world);
}

static void tell_copy_waits(struct world *world)
{
	outwait_original(world, RUNS);
}

static void tell_copy_of_hidden_waits(struct world *world)
{
	outwait_original(world, HIDDEN);
}

static void tell_leader_alone_with_copy(struct world *world)
{
	(void)start_three(world);
	for (uint32_t leader_or_copy = 0; leader_or_copy <= 3; leader_or_copy += 3) {
		net_cut(world, leader_or_copy, 1, true);
		net_cut(world, 1, leader_or_copy, true);
	}
	start_changed(world, strike_n3(world, HIDDEN), 0);
	expect_copy_refused(world);
	net_mend_all(world);
	cut_from_n3(world, 4);
	expect_copy_refused(world);
}

/* The leader gets the address of n2, which all have in --peer. */
static void tell_all_move(struct world *world)
{
	(void)start_three(world);
	for (uint32_t n = 1; n <= 3; n++)
		node_crash(world, nth(world, n), false);
	for (uint32_t n = 3; n >= 1; n--) {
		node_move(world, nth(world, n), n == 1 ? net_first_ip(1) : nth(world, n)->ip + 256);
		node_boot(world, nth(world, n));
		start(world, n);
	}
	for (uint32_t n = 1; n <= 3; n++)
		expect_joined(world, n);
}

static void tell_all_lose_disks(struct world *world)
{
	(void)start_three(world);
	for (uint32_t n = 2; n <= 3; n++) {
		node_crash(world, nth(world, n), false);
		start_changed(world, nth(world, n), NEW_UID | NEW_NAME);
	}
	expect_joined(world, 2);
	expect_joined(world, 3);
}

/* The two agents never run together, so each displaces the other. */
static void tell_copy_has_old_block(struct world *world)
{
	struct node *original = nth(world, 3);
	uint32_t block;

	world->range.len = 24;
	block = play_row(world, SILENT, 0, FRESH_BLOCK);
	switch_off_agent(world, 3);
	pass(world, 620000);
	add_many(world, 4, BLOCK_SIZE + 2);
	expect(world, block_at(world, block)->state == BLOCK_OWNED, "the copy lacks the old block");
	nth(world, 4)->presumed_dead = true;
	switch_off_agent(world, 4);
	net_mend_all(world);
	start(world, 3);
	pass(world, 60000);
	expect(world, core_inspect_epoch(original->core), "n3 has no session");
	expect(world,
	       block_at(world, block)->state == BLOCK_COOLING && original->kernel.n_isolated == 1,
	       "n3 holds a block in which its copy has pods");
}

static void tell_forgotten_under_pods(struct world *world)
{
	(void)play_row(world, RESTARTS, NEW_UID | NEW_MACHINE, DENIED);
	nth(world, 3)->presumed_dead = true;
	forget(world, 3);
	expect_joined(world, 3);
	expect(world, nth(world, 3)->kernel.n_isolated == 1, "the old pod is not isolated");
}

static void tell_forgotten_while_stopped(struct world *world)
{
	(void)start_three(world);
	nth(world, 3)->presumed_dead = true;
	switch_off_agent(world, 3);
	cut_from_n3(world, 1);
	cut_from_n3(world, 2);
	forget(world, 3);
	pass(world, 610000);
	start(world, 3);
	add(world, 3, "new");
	pass(world, 2000);
	expect_up(world, 3, "new", false);
	net_mend_all(world);
	expect_joined(world, 3);
}

const struct story lives[] = {
	{ "a-reboot-in-place", "itself: the connection shows it", 4, a_reboot_in_place },
	{ "a-reboot-with-another-source", "itself: the dial shows it", 4,
	  a_reboot_with_another_source },
	{ "a-reboot-elsewhere", "away: the old block cools", 4, a_reboot_elsewhere },
	{ "run-lost-elsewhere", "away: its pod holds the block", 4, run_lost_elsewhere },
	{ "a-lost-disk", "itself, and the machine is proven", 4, a_lost_disk },
	{ "a-lost-disk-under-pods", "the same, and its pod is adopted", 4, a_lost_disk_under_pods },
	{ "another-machine-at-its-address", "itself, without a proof", 4,
	  another_machine_at_its_address },
	{ "one-image-elsewhere", "away: a proof is not enough", 4, one_image_elsewhere },
	{ "one-image-twice", "alive: the running agent wins", 4, one_image_twice },
	{ "a-copy-of-a-hidden-node", "alive: it answers the suspicion", 4,
	  a_copy_of_a_hidden_node },
	{ "a-copy-of-a-silent-node", "away: pods may live in the old block", 4,
	  a_copy_of_a_silent_node },
	{ "a-copy-under-another-name", "one uid has one name", 4, a_copy_under_another_name },
	{ "two-coolings", "ten minutes after silence, half a minute after a leave", 4,
	  tell_two_coolings },
	{ "a-displaced-node-returns", "its pod is isolated until the copy is forgotten", 4,
	  tell_displaced_returns },
	{ "forgotten-by-mistake", "the node returns, and holds its block", 3,
	  tell_forgotten_by_mistake },
	{ "one-image-at-one-address", "alive: address and proof are not enough", 4,
	  tell_image_at_its_address },
	{ "a-copy-outwaits-its-original", "refused once, it gains nothing by silence", 4,
	  tell_copy_waits },
	{ "a-copy-outwaits-a-hidden-node", "the same, after an answered suspicion", 4,
	  tell_copy_of_hidden_waits },
	{ "the-leader-alone-with-a-copy", "a cut-off leader counts no silence", 4,
	  tell_leader_alone_with_copy },
	{ "all-reboot-elsewhere", "each is the third member for the other", 3, tell_all_move },
	{ "all-lose-their-disks", "the same with new uids", 3, tell_all_lose_disks },
	{ "a-copy-has-the-old-block", "the original does not hold it", 4, tell_copy_has_old_block },
	{ "forgotten-under-pods", "a new identity joins, its old pod is isolated", 3,
	  tell_forgotten_under_pods },
	{ "forgotten-while-stopped", "its old block gives no address at the restart", 3,
	  tell_forgotten_while_stopped },
	{ 0 },
};
