/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Troubles that people meet: each story is a world, an event, and what should hold after it.
 */
#include <inttypes.h>

#include "checker.h"
#include "core/private.h"
#include "inspect.h"
#include "network.h"
#include "script.h"

static uint32_t other_ip(const struct node *node)
{
	return node->ip + 256;
}

static void power_off(struct world *world, uint32_t n)
{
	node_crash(world, nth(world, n), false);
	pass(world, 20000);
}

static void power_on(struct world *world, uint32_t n)
{
	node_boot(world, nth(world, n));
	start(world, n);
}

static uint64_t in_a_minute(struct world *world, const uint64_t *counter)
{
	uint64_t before = *counter;

	pass(world, 60000);
	return *counter - before;
}

/* ---- many nodes, with the same three --peer everywhere */

static void tell_44th_node(struct world *world)
{
	world->same_peers = true;
	for (uint32_t n = 1; n <= world->n_nodes; n++) {
		start(world, n);
		pass(world, 100);
	}
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		expect_joined(world, n);
}

static void start_at_once(struct world *world)
{
	uint32_t n_late = world->n_nodes;
	int ms = 0;

	for (uint32_t n = 1; n <= world->n_nodes; n++)
		start(world, n);
	for (; n_late > 0 && ms < 10000; ms += 100) {
		pass(world, 100);
		n_late = 0;
		for (uint32_t n = 1; n <= world->n_nodes; n++)
			n_late += !core_ready(nth(world, n)->core);
	}
	if (n_late > 0)
		world_violation(world, "L1", "%u nodes are not ready ten seconds after all started",
				n_late);
	else
		world_say(world, 0, "all nodes are ready after %d ms", ms);
}

static void tell_power_cut(struct world *world)
{
	world->same_peers = true;
	start_at_once(world);
	if (world->failed)
		return;
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		node_crash(world, nth(world, n), false);
	pass(world, 20000);
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		node_boot(world, nth(world, n));
	start_at_once(world);
}

static void tell_quiet_cluster(struct world *world)
{
	uint64_t dials, port_tests = 0;

	world->same_peers = true;
	start_all(world);
	pass(world, 120000);
	dials = in_a_minute(world, &world->counters.dials);
	/* A node that has accepted no connection has its port tested (protocol.md 2.6). */
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		if (conns_count(&nth(world, n)->core->member.conns, CONN_UP, false) == 0)
			port_tests += 2;
	if (dials > port_tests)
		world_violation(world, "quiet", "idle nodes dial %" PRIu64 " times a minute",
				dials);
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		if (conns_count(&nth(world, n)->core->member.conns, CONN_UP, true) !=
		    CONN_DIALLED_WANTED)
			world_violation(world, "quiet", "n%u has not three dialled connections", n);
}

/* ---- another address */

static void reboot_elsewhere(struct world *world, uint32_t n)
{
	start_all(world);
	power_off(world, n);
	node_move(world, nth(world, n), other_ip(nth(world, n)));
	power_on(world, n);
	expect_joined(world, n);
}

static void tell_reboot_elsewhere(struct world *world)
{
	reboot_elsewhere(world, 3);
}

static void tell_creator_reboots_elsewhere(struct world *world)
{
	reboot_elsewhere(world, 1);
}

static void tell_new_lease_then_reboot(struct world *world)
{
	start_all(world);
	node_move(world, nth(world, 3), other_ip(nth(world, 3)));
	pass(world, 60000);
	expect_joined(world, 3);
	power_off(world, 3);
	power_on(world, 3);
	expect_joined(world, 3);
}

static void tell_reboot_behind_nat(struct world *world)
{
	start_all(world);
	power_off(world, 2);
	nth(world, 2)->source_ip = other_ip(nth(world, 2));
	power_on(world, 2);
	expect_joined(world, 2);
}

static void tell_creator_without_address(struct world *world)
{
	nth(world, 1)->no_underlay = true;
	start_all(world);
	nth(world, 1)->no_underlay = false;
	node_underlay_changed(world, nth(world, 1));
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		expect_joined(world, n);
}

/* ---- disks */

static void tell_copied_node(struct world *world)
{
	const struct sandbox *pod;

	start_all(world);
	add(world, 2, "web");
	pass(world, 1000);
	expect_up(world, 2, "web", true);
	pod = work_find(nth(world, 2), "web");
	power_off(world, 3);
	node_copy_disk(world, nth(world, 3), nth(world, 2));
	power_on(world, 3);
	for (int i = 0; i < 3000 && !world->failed; i++) {
		pass(world, 10);
		if (!kernel_leads_to(&nth(world, 1)->kernel, pod->ip, nth(world, 2)->ip))
			world_violation(world, "routes",
					"n1 sends packets for a pod of n2 to its copy");
	}
}

/* A container without a volume, restarted by whoever watches it. */
static void tell_no_disk(struct world *world)
{
	uint64_t bytes;

	start_all(world);
	for (int i = 0; i < 30; i++) {
		node_crash(world, nth(world, 4), false);
		node_install_anew(world, nth(world, 4));
		power_on(world, 4);
		pass(world, 1000);
	}
	pass(world, 180000);
	bytes = in_a_minute(world, &world->counters.bytes);
	if (bytes > 60000 * world->n_nodes)
		world_violation(world, "quiet", "idle nodes send %" PRIu64 " bytes a minute",
				bytes);
}

/* ---- the secret */

#define KEY_NEXT "2222222222222222222222222222222222222222222222222222222222222222\n"

/* The last node reboots between any two steps, and needs the leader each time. */
static void tell_new_key(struct world *world)
{
	static const char *const steps[] = { NODE_KEY_FIRST KEY_NEXT, KEY_NEXT };

	start_all(world);
	for (size_t step = 0; step < 2; step++)
		for (uint32_t n = 1; n <= world->n_nodes; n++) {
			node_set_secret(world, nth(world, n), steps[step]);
			power_off(world, world->n_nodes);
			power_on(world, world->n_nodes);
			expect_joined(world, world->n_nodes);
			expect_grant(world, world->n_nodes);
		}
}

/* ---- leaving */

static void tell_leave_and_switch_off(struct world *world)
{
	const struct chosen *chosen = checker_chosen(world->checker);

	start_all(world);
	work_ask(world, nth(world, 3), REQUEST_LEAVE);
	for (int i = 0; i < 30000 && !nth(world, 3)->left; i++)
		pass(world, 1);
	node_crash(world, nth(world, 3), false);
	pass(world, 120000);
	if (chosen_count(chosen, BLOCK_OWNED) > 2)
		world_violation(world, "L2",
				"n3 is told that it has left, and its block is not free");
}

const struct story troubles[] = {
	{ "the-44th-node", "with the same three --peer everywhere it joins like the others", 44,
	  tell_44th_node },
	{ "after-a-power-cut", "90 machines start at once and are back within ten seconds", 90,
	  tell_power_cut },
	{ "after-a-large-power-cut", "the same for 200", 200, tell_power_cut },
	{ "a-quiet-cluster", "24 nodes that have their connections do not dial", 24,
	  tell_quiet_cluster },
	{ "a-large-quiet-cluster", "the same for 100", 100, tell_quiet_cluster },
	{ "a-reboot-with-another-address", "a machine that comes back elsewhere joins again", 3,
	  tell_reboot_elsewhere },
	{ "a-creator-that-reboots-with-another-address", "the same for the only leader", 3,
	  tell_creator_reboots_elsewhere },
	{ "a-new-lease-and-a-reboot", "an address that changed long ago locks nobody out", 3,
	  tell_new_lease_then_reboot },
	{ "a-reboot-behind-nat", "nor does another source address", 2, tell_reboot_behind_nat },
	{ "a-creator-without-an-address-yet", "its interface comes up later, and the others join",
	  3, tell_creator_without_address },
	{ "an-agent-without-a-disk", "its many identities do not keep the others busy", 4,
	  tell_no_disk },
	{ "a-copied-node", "its original keeps its traffic", 3, tell_copied_node },
	{ "a-new-key", "nodes join at every stage of a rotation", 4, tell_new_key },
	{ "leave-and-switch-off",
	  "the blocks of a node that has left are free, however soon it "
	  "is off",
	  3, tell_leave_and_switch_off },
	{ 0 },
};
