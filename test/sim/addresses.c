/* SPDX-License-Identifier: Apache-2.0 */
/* Pressure, limits, requested addresses and a range that grows (protocol.md 3.4). */
#include <stdio.h>

#include "checker.h"
#include "faults.h"
#include "inspect.h"
#include "network.h"
#include "script.h"

/* ---- verbs of a plan */

/* On two nodes at once. Low offsets are often reserved, in use or quarantined. */
void request_one_address(struct world *world, struct node *node, const struct step *step)
{
	uint64_t block = world_choose(world, RNG_WORK, 1U << (BLOCK_LEN - world->range.len));
	uint64_t at = block * BLOCK_SIZE + world_choose(world, RNG_WORK, 8);

	for (int i = 0; i < 2; i++, node = &world->nodes[step->other])
		if (node->host_up && !node->wants_leave && !node->left)
			work_add_exact(world, node, NULL, world->range.ip + (uint32_t)at);
}

void double_range(struct world *world, struct node *node, const struct step *step)
{
	const struct ledger_config *config = &checker_chosen(world->checker)->value.config;
	struct request request = { .type = REQUEST_RANGE, .range = config->range };
	struct node *leader = node_by_uid(world, &config->leader);

	(void)node, (void)step;
	if (!leader || !leader->core || leader->frozen_until_ms > world->now_ms ||
	    request.range.len <= world->range.len)
		return;
	request.range.len--;
	node_feed(world, leader, &(struct event){ .type = EVENT_REQUEST, .request = &request });
}

/* ---- stories */

static void for_pods(struct world *world, uint32_t n, int count,
		     void (*verb)(struct world *world, uint32_t n, const char *pod))
{
	for (int i = 0; i < count && !world->failed; i++) {
		char pod[32];

		snprintf(pod, sizeof(pod), "p%d", i);
		verb(world, n, pod);
		pass(world, 50);
	}
}

static void expect_no_new_version(struct world *world)
{
	const struct chosen_value *value = &checker_chosen(world->checker)->value;
	uint64_t before = value->version;

	pass(world, 40000);
	if (value->version != before)
		world_violation(world, "story", "an agent asks for a block in vain");
}

/* Four blocks on three nodes: n2 has two, and the last pod of n3 has no address. */
static void fill_range(struct world *world)
{
	world->climate.doublings = 24U - world->range.len;
	start_all(world);
	for_pods(world, 2, 60, add);
	for_pods(world, 3, 64, add);
	expect_no_new_version(world);
	expect_up(world, 3, "p63", false);
}

static void tell_pressure(struct world *world)
{
	fill_range(world);
	for_pods(world, 2, 8, del);
	pass(world, 100000);
	expect_up(world, 3, "p63", true);
	expect_no_new_version(world);
}

static void tell_unsent_release(struct world *world)
{
	fill_range(world);
	net_cut(world, 1, 0, true);
	for_pods(world, 2, 8, del);
	pass(world, 65000);
	node_kill(world, nth(world, 2), "killed with -9");
	net_mend_all(world);
	start(world, 2);
	pass(world, 60000);
	expect_up(world, 3, "p63", true);
}

static void tell_first_grants_shrink(struct world *world)
{
	world->first_blocks = 8;
	start(world, 4);
	for (uint32_t n = 1; n <= 3; n++) {
		start(world, n);
		pass(world, 40000);
		expect_joined(world, n);
	}
}

static void tell_limit(struct world *world)
{
	start_all(world);
	set_for_all(world, SETTING_MAX_BLOCKS, 1);
	pass(world, 2000);
	for_pods(world, 2, 64, add);
	expect_no_new_version(world);
	expect_up(world, 2, "p63", false);
	set_for_all(world, SETTING_MAX_BLOCKS, 2);
	pass(world, 30000);
	expect_up(world, 2, "p63", true);
}

static void tell_range_grows(struct world *world)
{
	fill_range(world);
	node_crash(world, nth(world, 2), false);
	double_range(world, NULL, NULL);
	pass(world, 7000);
	expect_up(world, 3, "p63", true);
	node_kill(world, nth(world, 1), "killed with -9");
	start(world, 1);
	node_boot(world, nth(world, 2));
	start(world, 2);
	expect_joined(world, 2);
	if (!kernel_leads_to(&nth(world, 2)->kernel, work_find(nth(world, 3), "p63")->ip,
			     nth(world, 3)->ip))
		world_violation(world, "story", "n2 has no route into the new part");
}

static void tell_one_address_twice(struct world *world)
{
	uint32_t ip = prefix_last(world->range) - 1, winners = 0;

	world->climate.doublings = 1;
	start_all(world);
	double_range(world, NULL, NULL);
	pass(world, 1000);
	for (uint32_t n = 2; n <= 3; n++)
		work_add_exact(world, nth(world, n), "fixed", ip);
	pass(world, 2000);
	for (uint32_t n = 2; n <= 3; n++) {
		if (work_find(nth(world, n), "fixed")->ip != ip)
			continue;
		winners++;
		del(world, n, "fixed");
		pass(world, 100);
		work_add_exact(world, nth(world, n), "again", ip);
		pass(world, 5100);
		if (work_find(nth(world, n), "again")->ip != ip)
			world_violation(world, "story", "it is not given again");
	}
	if (winners != 1)
		world_violation(world, "story", "not exactly one pod has the address");
}

const struct story addresses[] = {
	{ "pressure", "an unused block moves to the node that needs it", 3, tell_pressure },
	{ "pressure-and-an-unsent-release", "the next process returns the block", 3,
	  tell_unsent_release },
	{ "first-grants-shrink", "early nodes leave room for later ones", 4,
	  tell_first_grants_shrink },
	{ "max-blocks", "a node at the limit is quiet until it rises", 2, tell_limit },
	{ "the-range-grows", "also for a node that was off", 3, tell_range_grows },
	{ "one-address-requested-twice", "one node gets its block", 3, tell_one_address_twice },
	{ 0 },
};
