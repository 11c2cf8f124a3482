/* SPDX-License-Identifier: Apache-2.0 */
/* The key is the node: reboots, new names and addresses, lost disks and copies. n1 is the leader,
 * and n4 a spare machine. */
#include <string.h>

#include "base/array.h"
#include "checker.h"
#include "core/private.h"
#include "inspect.h"
#include "leader_faults.h"
#include "network.h"
#include "script.h"

enum { SERVES_MS = 15000, SPARE = 4 };

static const struct chosen *stored(const struct world *world)
{
	return checker_chosen(world->checker);
}

/* Node n has a pod. Returns its block. */
static uint32_t start_three(struct world *world, uint32_t n)
{
	world->same_peers = true;
	for (uint32_t i = 1; i <= 3; i++)
		start(world, i);
	pass(world, 6000);
	add(world, n, "old");
	pass(world, 15000);
	expect_up(world, n, "old", true);
	return (work_find(nth(world, n), "old")->ip - world->range.ip) / BLOCK_SIZE;
}

static void new_lease(struct world *world, uint32_t n)
{
	node_move(world, nth(world, n), nth(world, n)->ip + 256);
}

/* ---- reboots */

/* In the second turn one of the two survivors has a new address. */
static void tell_any_one_stays_off(struct world *world)
{
	(void)start_three(world, 3);
	for (uint32_t round = 0; round < 6; round++) {
		uint32_t off = round % 3 + 1, a = off % 3 + 1, b = a % 3 + 1;
		uint64_t version = stored(world)->value.version;

		for (uint32_t n = 1; n <= 3; n++)
			host_off(world, n);
		if (round >= 3)
			new_lease(world, a);
		host_on(world, a);
		host_on(world, b);
		pass(world, SERVES_MS);
		expect_route(world, a, b);
		expect_route(world, b, a);
		expect_serves(world, a, 0);
		expect_serves(world, b, 0);
		expect(world, round >= 3 || stored(world)->value.version == version,
		       "a reboot has changed the ledger");
		host_on(world, off);
		pass(world, 30000);
	}
	expect(world,
	       chosen_count(stored(world), BLOCK_OWNED) == 3 &&
		       chosen_count(stored(world), BLOCK_COOLING) == 0,
	       "a block has changed hands");
}

static void tell_alone_after_boot(struct world *world)
{
	(void)start_three(world, 3);
	for (uint32_t n = 3; n >= 1; n--) {
		for (uint32_t i = 1; i <= 3; i++)
			host_off(world, i);
		host_on(world, n);
		expect_serves(world, n, SERVES_MS);
		node_step_clock(world, nth(world, n), 3600000);
		expect_serves(world, n, 0);
	}
}

static void no_address(struct world *world, uint32_t n)
{
	nth(world, n)->no_underlay = true;
	cut_node(world, n);
}

static void new_address(struct world *world, uint32_t n)
{
	net_mend_all(world);
	nth(world, n)->no_underlay = false;
	new_lease(world, n);
}

/* Docker and podman start their containers as soon as the agent runs, and never try again. */
static void boot_alone_with_pod(struct world *world, uint32_t n, int64_t address_after_ms)
{
	uint64_t failed = world->counters.adds_failed;

	for (uint32_t i = 1; i <= 3; i++)
		host_off(world, i);
	if (address_after_ms > 0)
		no_address(world, n);
	host_on(world, n);
	add(world, n, "always");
	for (int64_t ms = 100; ms <= SERVES_MS + 200 || ms <= address_after_ms; ms += 100) {
		pass(world, 100);
		if (ms == SERVES_MS + 200)
			expect_up(world, n, "always", true);
		if (ms == address_after_ms)
			new_address(world, n);
	}
	expect(world, world->counters.adds_failed == failed, "the first ADD has failed");
	for (uint32_t i = 1; i <= 3; i++)
		if (i != n)
			host_on(world, i);
	pass(world, 60000);
	expect_route(world, n, 2);
	expect_route(world, 2, n);
	expect(world, nth(world, n)->kernel.n_isolated == 0, "the pod is isolated");
}

/* The longest wait is for an address that arrives just before the agent would do without. */
static void tell_first_add(struct world *world)
{
	static const int64_t address_after_ms[] = { 0, 4900, 120000 };

	(void)start_three(world, 3);
	for (size_t i = 0; i < ARRAY_SIZE(address_after_ms); i++) {
		boot_alone_with_pod(world, 3, address_after_ms[i]);
		boot_alone_with_pod(world, 1, address_after_ms[i]);
	}
}

static void tell_long_stop(struct world *world)
{
	(void)start_three(world, 3);
	host_off(world, 1);
	node_stop(world, nth(world, 3));
	pass(world, 540000);
	start(world, 3);
	expect(world, !core_ready(nth(world, 3)->core), "n3 does not ask its neighbours");
	expect_serves(world, 3, SERVES_MS);
}

/* The leader gets the address of n2, which all have in --peer. */
static void tell_all_move(struct world *world)
{
	(void)start_three(world, 3);
	for (uint32_t n = 1; n <= 3; n++)
		host_off(world, n);
	for (uint32_t n = 3; n >= 1; n--) {
		node_move(world, nth(world, n), n == 1 ? net_first_ip(1) : nth(world, n)->ip + 256);
		host_on(world, n);
	}
	pass(world, SERVES_MS);
	for (uint32_t n = 1; n <= 3; n++)
		expect_grant(world, n);
}

/* ---- names */

static void tell_renamed(struct world *world)
{
	(void)start_three(world, 1);
	for (uint32_t n = 1; n <= 2; n++) {
		node_stop(world, nth(world, n));
		nth(world, n)->name[0] = 'm';
		start(world, n);
		expect_serves(world, n, 0);
		pass(world, 5000);
		expect(world, chosen_peer(stored(world), nth(world, n)->name),
		       "the old name stays");
		expect_grant(world, n);
	}
}

static void tell_reinstalled(struct world *world)
{
	uint32_t block = start_three(world, 3);
	struct uid old = nth(world, 3)->uid;

	for (int elsewhere = 0; elsewhere < 2; elsewhere++) {
		host_off(world, 3);
		node_install_anew(world, nth(world, 3));
		if (elsewhere)
			new_lease(world, 3);
		host_on(world, 3);
		expect_serves(world, 3, SERVES_MS);
	}
	expect(world, ledger_owns(core_inspect_view(nth(world, 1)->core), &old, block),
	       "the old key has lost its block");
}

static void tell_fifty_installations(struct world *world)
{
	world->same_peers = true;
	start_all(world);
	for (int i = 0; i < 50; i++) {
		work_ask(world, nth(world, 2), REQUEST_LEAVE);
		pass(world, 1000);
		host_off(world, 2);
		node_install_anew(world, nth(world, 2));
		host_on(world, 2);
		pass(world, 3000);
		expect(world, core_ready(nth(world, 2)->core), "an installation is refused");
	}
	expect(world, chosen_count(stored(world), BLOCK_OWNED) == 2, "a block has leaked");
}

/* The leader hears n3 only through n2. */
static void tell_name_in_use(struct world *world)
{
	(void)start_three(world, 3);
	net_cut(world, 0, 2, true);
	net_cut(world, 2, 0, true);
	memcpy(nth(world, SPARE)->name, "n3", 3);
	start(world, SPARE);
	pass(world, 90000);
	expect(world, !chosen_member(stored(world), &nth(world, SPARE)->uid), "n4 has the name");
	expect_fault(world, SPARE, FAULT_NAME_IN_USE);
}

/* ---- copies */

static void boot_copy(struct world *world, uint32_t of)
{
	host_off(world, SPARE);
	node_copy_disk(world, nth(world, SPARE), nth(world, of));
	memcpy(nth(world, SPARE)->name, nth(world, of)->name, sizeof(nth(world, of)->name));
	host_on(world, SPARE);
}

static void expect_original_wins(struct world *world, uint32_t n)
{
	expect(world,
	       !core_ready(nth(world, SPARE)->core) &&
		       !ledger_writer_is_active(nth(world, SPARE)->core->node.writer),
	       "the copy serves or leads");
	expect(world, duplicate_id_warning(&nth(world, 2)->core->member),
	       "n2 does not name the copy");
	expect(world, nth(world, n)->kernel.n_isolated == 0, "the oldest pod is isolated");
	expect_route(world, 2, n);
	expect_grant(world, n);
	expect_grant(world, 2);
}

/* The original is heard, so the checker allows nothing. */
static void copy_running(struct world *world, uint32_t n)
{
	(void)start_three(world, n);
	boot_copy(world, n);
	add(world, SPARE, "young");
	pass(world, 120000);
	expect_up(world, SPARE, "young", false);
	expect_original_wins(world, n);
}

static void copy_stopped(struct world *world, uint32_t n)
{
	(void)start_three(world, n);
	node_stop(world, nth(world, n));
	price_copy(nth(world, SPARE), nth(world, n));
	boot_copy(world, n);
	expect_serves(world, SPARE, SERVES_MS);
	pass(world, 30000);
	start(world, n);
	pass(world, 30000);
	price_end(world);
	expect(world, nth(world, SPARE)->kernel.n_isolated == 1, "the copy's pod is not isolated");
	expect_original_wins(world, n);
}

/* The copy cannot ask anyone, and starts a pod. Neither the time that passes nor a restart of its
 * agent may spare it the question once it has an address. */
static void tell_copy_without_address(struct world *world)
{
	(void)start_three(world, 3);
	price_copy(nth(world, SPARE), nth(world, 3));
	no_address(world, SPARE);
	boot_copy(world, 3);
	add(world, SPARE, "young");
	pass(world, 120000);
	expect_up(world, SPARE, "young", true);
	node_stop(world, nth(world, SPARE));
	pass(world, 2000);
	start(world, SPARE);
	pass(world, SERVES_MS);
	new_address(world, SPARE);
	for (int i = 0; i < 3000 && !world->failed; i++) {
		pass(world, 10);
		expect(world, nth(world, SPARE)->core->node.id_state != ID_OURS,
		       "the copy uses the identity");
	}
	price_end(world);
	expect(world, nth(world, SPARE)->kernel.n_isolated == 1, "the copy's pod is not isolated");
	expect_original_wins(world, 3);
}

static void tell_member_copied(struct world *world)
{
	copy_running(world, 3);
	cut_node(world, SPARE);
	pass(world, 120000);
	expect_up(world, SPARE, "young", false);
}

static void tell_leader_copied(struct world *world)
{
	copy_running(world, 1);
}

static void tell_stopped_member_copied(struct world *world)
{
	copy_stopped(world, 3);
}

static void tell_stopped_leader_copied(struct world *world)
{
	copy_stopped(world, 1);
}

static void tell_disk_in_new_machine(struct world *world)
{
	(void)start_three(world, 1);
	host_off(world, 1);
	boot_copy(world, 1);
	expect_serves(world, SPARE, SERVES_MS);
	expect_grant(world, 2);
}

/* ---- forgotten nodes */

/* Twice: while its block cools, and after the block has become free. */
static void tell_forgotten_by_mistake(struct world *world)
{
	uint32_t block = start_three(world, 3);

	for (int late = 0; late < 2; late++) {
		cut_node(world, 3);
		forget(world, 3);
		pass(world, late ? 610000 : 500000);
		expect(world,
		       stored(world)->value.blocks[block].state ==
			       (late ? BLOCK_FREE : BLOCK_COOLING),
		       "the block does not cool for ten minutes");
		net_mend_all(world);
		pass(world, SERVES_MS);
		price_end(world);
		expect(world, nth(world, 3)->kernel.n_isolated == 0,
		       "the old pod has not got its block back");
	}
}

static void expect_dropped(struct world *world, struct node *node, const struct node *stolen)
{
	expect(world, !conns_up_with(&node->core->member.conns, &stolen->uid),
	       "a connection stays");
	expect(world, !kernel_leads_to(&node->kernel, stolen->kernel.overlay_ip, stolen->ip),
	       "a route stays");
	for (size_t i = 0; i < node->kernel.n_members; i++)
		expect(world, node->kernel.members[i] != stolen->ip, "the tunnel stays open");
}

static void tell_stolen(struct world *world)
{
	uint32_t last = (uint32_t)world->n_nodes;
	struct node stolen;

	for (uint32_t n = 1; n <= last; n++)
		start(world, n);
	pass(world, 30000);
	stolen = *nth(world, last);
	expect(world, kernel_leads_to(&nth(world, 2)->kernel, stolen.kernel.overlay_ip, stolen.ip),
	       "the node has not joined");
	world->withholds_token = true;
	forget(world, last);
	pass(world, 5000);
	for (uint32_t n = 1; n < last; n++)
		expect_dropped(world, nth(world, n), &stolen);
	host_off(world, last);
}

/* V11 judges how long each block cools. */
static void tell_two_coolings(struct world *world)
{
	(void)start_three(world, 3);
	host_off(world, 3);
	forget(world, 3);
	work_ask(world, nth(world, 2), REQUEST_LEAVE);
	pass(world, 45000);
	expect(world, chosen_count(stored(world), BLOCK_COOLING) == 1,
	       "a short cooling waits for a long one");
	pass(world, 570000);
	expect(world, chosen_count(stored(world), BLOCK_COOLING) == 0, "the old block is not free");
}

static void tell_block_given_away(struct world *world)
{
	(void)start_three(world, 3);
	cut_node(world, 3);
	forget(world, 3);
	pass(world, 900000);
	work_add_exact(world, nth(world, 2), "twin", work_find(nth(world, 3), "old")->ip);
	pass(world, 2000);
	net_mend_all(world);
	pass(world, SERVES_MS);
	price_end(world);
	expect_fault(world, 3, FAULT_FOREIGN_PODS);
	node_lose_run(world, nth(world, 3));
	start(world, 3);
	expect_serves(world, 3, SERVES_MS);
}

const struct story lives[] = {
	{ "any-one-stays-off", "after a power cut the others serve in 15 s", 3,
	  tell_any_one_stays_off },
	{ "alone-after-a-boot", "it serves in 15 s, also if its clock steps", 3,
	  tell_alone_after_boot },
	{ "the-first-add-after-a-boot", "it succeeds, also alone and without an address", 3,
	  tell_first_add },
	{ "a-long-stop", "the agent asks first, and needs no leader", 3, tell_long_stop },
	{ "all-reboot-elsewhere", "they find each other", 3, tell_all_move },
	{ "a-new-host-name", "neither leader nor member waits", 3, tell_renamed },
	{ "reinstalled", "a new key takes the name, and fresh blocks", 3, tell_reinstalled },
	{ "fifty-installations", "each joins, and leaves nothing", 2, tell_fifty_installations },
	{ "a-name-in-use", "a node that is heard keeps it", 4, tell_name_in_use },
	{ "a-copied-member", "the copy never serves", 4, tell_member_copied },
	{ "a-copied-leader", "... nor leads", 4, tell_leader_copied },
	{ "a-copy-without-an-address", "it still asks first, and then yields", 4,
	  tell_copy_without_address },
	{ "a-copy-of-a-stopped-member", "the oldest pod wins", 4, tell_stopped_member_copied },
	{ "a-copy-of-a-stopped-leader", "the same", 4, tell_stopped_leader_copied },
	{ "a-disk-in-a-new-machine", "it is the same leader", 4, tell_disk_in_new_machine },
	{ "forgotten-by-mistake", "the node returns, and holds its block", 3,
	  tell_forgotten_by_mistake },
	{ "stolen", "5 s after forget, all others have dropped it", 20, tell_stolen },
	{ "two-coolings", "ten minutes after forget, half a minute after a leave", 3,
	  tell_two_coolings },
	{ "forgotten-for-too-long", "its pod is isolated, named, and stays so", 3,
	  tell_block_given_away },
	{ 0 },
};
