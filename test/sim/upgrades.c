/* SPDX-License-Identifier: Apache-2.0 */
/* Stories of agents with different feature levels (protocol.md 2.9). */
#include "core/inspect.h"
#include "core/replica/protocol_version.h"
#include "script.h"

enum { OLD = FEATURE_LEVEL, NEW };

static void install_agent(struct world *world, uint32_t n, uint32_t level)
{
	if (nth(world, n)->core)
		node_stop(world, nth(world, n));
	pass(world, 500);
	nth(world, n)->feature_level = level;
	start(world, n);
	pass(world, LEVELS_LOOK_MS + 5000);
}

static void expect_level(struct world *world, uint32_t level)
{
	for (uint32_t n = 1; n <= world->n_nodes && !world->failed; n++)
		if (core_inspect_view(nth(world, n)->core)->config.feature_level != level)
			world_violation(world, "story", "n%u does not show level %u", n, level);
}

/* It has no ledger, logs why, and does not dial again at once. */
static void expect_refused(struct world *world, uint32_t n)
{
	uint32_t accepted = nth(world, 1)->accepted;

	pass(world, 60000);
	if (core_inspect_view(nth(world, n)->core)->version > 0)
		world_violation(world, "story", "n%u has a ledger", n);
	if (!strstr(world->story, "refuses: the cluster needs feature level"))
		world_violation(world, "story", "n%u does not say why it is alone", n);
	if (nth(world, 1)->accepted != accepted)
		world_violation(world, "story", "n%u keeps dialling", n);
}

static void tell_upgrade(struct world *world)
{
	start_all(world);
	add(world, 3, "a");
	for (uint32_t n = 1; n <= world->n_nodes; n++) {
		expect_level(world, LEVEL_MANY_BLOCKS - 1); /* no node asks for more blocks */
		install_agent(world, n, NEW);
	}
	expect_level(world, NEW);
	install_agent(world, 1, NEW); /* the keeper reads the level from its log */
	install_agent(world, 3, OLD);
	expect_refused(world, 3);
	expect_up(world, 3, "a", true);
	install_agent(world, 3, NEW);
	expect_level(world, NEW);
	expect_joined(world, 3);
}

static void tell_old_newcomer(struct world *world)
{
	nth(world, 1)->feature_level = nth(world, 2)->feature_level = NEW;
	start_all(world);
	pass(world, 30000);
	expect_refused(world, 3);
	install_agent(world, 3, NEW);
	expect_joined(world, 3);
}

const struct story upgrades[] = {
	{ "an-upgrade", "the level rises with the last node; none can go back", 3, tell_upgrade },
	{ "an-old-newcomer", "it is told why it cannot join", 3, tell_old_newcomer },
	{ 0 },
};
