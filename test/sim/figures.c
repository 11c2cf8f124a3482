/* SPDX-License-Identifier: Apache-2.0 */
#include "figures.h"

#include <stdio.h>

#include "core/private.h"
#include "script.h"

static bool agrees(const struct world *world, const struct node *node)
{
	const struct core *core = node->core, *leader = world->nodes[0].core;

	return core_ready(core) && core->node.view.version == leader->node.view.version &&
	       core->member.members.digest == leader->member.members.digest &&
	       core->policy.slices->digest == leader->policy.slices->digest &&
	       core->member.members.n == core->node.view.n_attached;
}

static bool shows_last_down(const struct world *world, const struct node *node)
{
	const struct core *core = node->core;
	const struct member *member =
		members_by_uid(&core->member.members, &world->nodes[world->n_nodes - 1].uid);

	return member &&
	       suspicions_liveness(&core->member, member, node_now(world, node)) == LIVENESS_DOWN;
}

static double seconds_until_all(struct world *world,
				bool (*holds)(const struct world *, const struct node *))
{
	int64_t began_ms = world->now_ms;
	uint32_t i = 0;

	while (i < world->n_nodes && !world->failed) {
		pass(world, 1);
		for (i = 0; i < world->n_nodes; i++)
			if (world->nodes[i].core && !holds(world, &world->nodes[i]))
				break;
		if (world->now_ms - began_ms > 300000)
			world_violation(world, "L1", "n%u is behind for five minutes", i + 1);
	}
	return (double)(world->now_ms - began_ms) / 1000;
}

static void print_links(const struct world *world)
{
	size_t sum = 0, most = 0;

	for (uint32_t i = 0; i < world->n_nodes; i++) {
		size_t n = world->nodes[i].core->member.conns.n;

		sum += n;
		most = n > most ? n : most;
	}
	printf("links_mean %f\nlinks_max %zu\n", (double)sum / world->n_nodes, most);
}

/* The mean over all but the last node. */
static double bytes_within(struct world *world, int64_t ms)
{
	uint64_t before = world->counters.bytes;

	pass(world, ms);
	return (double)(world->counters.bytes - before) / (world->n_nodes - 1);
}

/* A join's bytes include the copy of ledger and members for the newcomer. */
static void measure_world(struct world *world)
{
	uint32_t last = world->n_nodes;
	double idle;

	for (uint32_t n = 1; n < last; n++)
		start(world, n);
	printf("first_start_s %f\n", seconds_until_all(world, agrees));
	pass(world, 90000);
	idle = bytes_within(world, 60000) / 60;
	printf("idle_bytes_per_s %f\n", idle);
	start(world, last);
	printf("join_bytes %f\n", bytes_within(world, 12000) - 12 * idle);
	(void)seconds_until_all(world, agrees);
	print_links(world);
	nth(world, last)->mtu--;
	node_underlay_changed(world, nth(world, last));
	printf("change_reaches_all_s %f\n", seconds_until_all(world, agrees));
	node_crash(world, nth(world, last), false);
	printf("crash_shows_s %f\n", seconds_until_all(world, shows_last_down));
	for (uint32_t n = 1; n < last; n++)
		node_crash(world, nth(world, n), false);
	pass(world, 20000);
	for (uint32_t n = 1; n <= last; n++)
		node_boot(world, nth(world, n));
	for (uint32_t n = 1; n <= last; n++)
		start(world, n);
	printf("power_cut_s %f\n", seconds_until_all(world, agrees));
}

bool figures_run(struct world_options options)
{
	struct world *world;
	bool good;

	if (options.nodes < 4) {
		fputs("--figures needs four nodes or more\n", stderr);
		return false;
	}
	setlinebuf(stdout);
	options.story = true;
	world = world_new(&options);
	world->same_peers = true;
	measure_world(world);
	good = !world->failed;
	if (!good)
		fprintf(stderr, "%s\n", world->violation);
	world_free(world);
	return good;
}
