/* SPDX-License-Identifier: Apache-2.0 */
/* Stories of failure detection (protocol.md 2.6): nodes that die, and liars that say so. */
#include <inttypes.h>

#include "core/member/private.h"
#include "inspect.h"
#include "network.h"
#include "random.h"
#include "script.h"

enum { LIAR = 4, VICTIM = 3, POLL_MS = 250 };

/* Until agents may suspect. */
static void start_and_age(struct world *world)
{
	world->same_peers = true;
	start_all(world);
	pass(world, 60000);
}

/* Running nodes that show the target in another state. */
static uint32_t count_others(struct world *world, uint32_t target, enum liveness state)
{
	uint32_t count = 0;

	for (struct node *node = world->nodes; node < world->nodes + world->n_nodes; node++)
		count += node->core && core_inspect_liveness(node->core, &nth(world, target)->uid,
							     node_now(world, node)) != state;
	return count;
}

static void expect_down_by(struct world *world, uint32_t target, int64_t at_ms)
{
	while (!world->failed && count_others(world, target, LIVENESS_DOWN) > 0) {
		if (world->now_ms >= at_ms)
			world_violation(world, "story", "%u nodes do not show n%u as down",
					count_others(world, target, LIVENESS_DOWN), target);
		pass(world, POLL_MS);
	}
	world_say(world, target - 1, "down everywhere, %" PRId64 " ms early",
		  at_ms - world->now_ms);
}

static void pass_unsuspected(struct world *world, int ms)
{
	for (; ms > 0; ms -= POLL_MS) {
		pass(world, POLL_MS);
		expect_no_suspicion(world, 0);
	}
}

static uint64_t own_version(struct world *world, uint32_t n)
{
	return core_inspect_record(nth(world, n)->core, &nth(world, n)->uid)->version;
}

static uint64_t all_versions(struct world *world)
{
	uint64_t sum = 0;

	for (uint32_t n = 1; n <= world->n_nodes; n++)
		sum += own_version(world, n);
	return sum;
}

static void expect_between(struct world *world, const char *what, uint64_t found, uint64_t least,
			   uint64_t most)
{
	if (found < least || found > most)
		world_violation(world, "story", "%" PRIu64 " %s", found, what);
}

/* ---- honest nodes */

static void tell_crash(struct world *world)
{
	struct node *dead = nth(world, world->n_nodes);
	uint32_t ip;

	start_and_age(world);
	ip = dead->kernel.overlay_ip;
	node_crash(world, dead, false);
	/* 35 s at 10,000 nodes, where a suspicion stands longer. */
	expect_down_by(world, world->n_nodes,
		       world->now_ms + 35000 -
			       (world->n_nodes > 100 ? 1 : 2) * SUSPICIONS_DIGIT_MS);
	pass(world, 4000);
	for (uint32_t n = 1; n < world->n_nodes; n++)
		if (!kernel_leads_to(&nth(world, n)->kernel, ip, dead->ip))
			world_violation(world, "routes", "n%u has no route to a node that is down",
					n);
	node_boot(world, dead);
	node_start(world, dead);
	expect_no_suspicion(world, 15000);
}

static void tell_stop(struct world *world)
{
	start_and_age(world);
	node_stop(world, nth(world, VICTIM));
	pass_unsuspected(world, 1500);
	start(world, VICTIM);
	pass_unsuspected(world, 15000);
	node_stop(world, nth(world, VICTIM));
	expect_down_by(world, VICTIM, world->now_ms + 11000);
}

/* Most of the dead have no living neighbour, and the survivors are mute for a minute. */
static void tell_dead_rack(struct world *world)
{
	int64_t by_ms;

	start_and_age(world);
	for (uint32_t n = 4; n <= world->n_nodes; n++)
		node_crash(world, nth(world, n), false);
	by_ms = world->now_ms + 150000;
	for (uint32_t n = 4; n <= world->n_nodes; n++)
		expect_down_by(world, n, by_ms);
}

static void tell_path_fault(struct world *world)
{
	uint64_t before;

	start_and_age(world);
	before = all_versions(world);
	cut_pair(world, 2, 3);
	pass_unsuspected(world, 180000);
	expect_between(world, "withdrawals", all_versions(world) - before, 0, 0);
}

/* No --peer is left, so only the walk of the ring can join the halves. */
static void tell_halves(struct world *world)
{
	start_and_age(world);
	for (uint32_t n = 1; n <= 3; n++)
		node_crash(world, nth(world, n), false);
	for (uint32_t a = 4; a <= 9; a++)
		for (uint32_t b = 10; b <= 15; b++)
			cut_pair(world, a, b);
	pass(world, 180000);
	for (uint32_t n = 4; n <= 15; n++)
		expect_between(world, "nodes show a cut node as not down",
			       count_others(world, n, LIVENESS_DOWN), 6, 6);
	net_mend_all(world);
	expect_no_suspicion(world, 15000);
}

/* With a back-off of up to 60 s the two would miss the 15 s of L1 and L4. */
static void tell_long_cuts(struct world *world)
{
	start_and_age(world);
	for (int i = 0; i < 8; i++) {
		cut_pair(world, 1, 2);
		pass(world, 300000);
		net_mend_all(world);
		expect_no_suspicion(world, 15000);
	}
}

/* ---- liars */

/* Of the record that the liar holds, to all its neighbours. */
static void suspect(struct world *world, uint32_t target)
{
	liar_suspect(world, nth(world, LIAR), nth(world, target));
}

static void tell_false_suspicions(struct world *world)
{
	uint64_t before;

	start_and_age(world);
	before = own_version(world, VICTIM);
	for (int i = 0; i < 20; i++) {
		suspect(world, VICTIM);
		pass(world, 1000);
		expect_no_suspicion(world, 0);
	}
	expect_between(world, "withdrawals", own_version(world, VICTIM) - before, 20, 20);
	expect_agreement(world);
}

/* Each of the liar's own neighbours answers once a second; beyond them its rate holds. */
static void tell_suspicion_flood(struct world *world)
{
	struct message nothing = { .type = MESSAGE_DELTA };
	uint64_t before, neighbours;

	start_and_age(world);
	before = all_versions(world);
	neighbours = liar_send(world, nth(world, LIAR), NULL, &nothing);
	for (int i = 0; i < 40; i++) {
		for (uint32_t n = 1; n <= world->n_nodes; n++)
			suspect(world, n);
		pass(world, 500);
	}
	expect_between(world, "withdrawals", all_versions(world) - before, 20,
		       (neighbours + 3) * (20 + SUSPICIONS_BURST + 1));
	expect_no_suspicion(world, 30000);
	expect_agreement(world);
}

/* In the first minute no honest node suspects. n2 hears of the suspicion late. */
static void tell_reporter_leaves(struct world *world)
{
	start_all(world);
	node_kill(world, nth(world, VICTIM), "killed with -9");
	node_kill(world, nth(world, 2), "killed with -9");
	suspect(world, VICTIM);
	pass(world, 1000);
	start(world, 2);
	expect_down_by(world, VICTIM, world->now_ms + 20000);
	work_ask(world, nth(world, LIAR), REQUEST_LEAVE);
	pass(world, 2000);
	suspect(world, VICTIM);
	pass(world, 1000);
	expect_between(world, "nodes believe a reporter that has left",
		       count_others(world, VICTIM, LIVENESS_ALIVE), 0, 0);
	expect_down_by(world, VICTIM, 100000);
}

static void tell_question_flood(struct world *world)
{
	struct message question = { .type = MESSAGE_HELPER };
	uint64_t before, helpers = 0;

	start_and_age(world);
	node_kill(world, nth(world, world->n_nodes), "killed with -9");
	pass(world, 60000);
	question.helper.target = nth(world, world->n_nodes)->uid;
	before = world->counters.dials;
	for (int i = 0; i < 1000; i++) {
		helpers = liar_send(world, nth(world, LIAR), NULL, &question);
		pass(world, 30);
	}
	/* The predecessor dials too, at most every 5 s. */
	expect_between(world, "dials in 30 s", world->counters.dials - before, 3 * helpers,
		       3 * helpers + 7);
	expect_no_suspicion(world, 0);
}

const struct story failures[] = {
	{ "a-crash", "it shows everywhere within 35 s, and its routes stay", 20, tell_crash },
	{ "a-crash-of-one-of-two", "the same without any helper", 2, tell_crash },
	{ "a-crash-among-200", "the same for 200 nodes", 200, tell_crash },
	{ "a-clean-stop", "a restart shows nowhere, a stop everywhere", 3, tell_stop },
	{ "a-dead-rack", "three survivors find all the dead", 30, tell_dead_rack },
	{ "a-path-fault", "two nodes that only miss each other suspect nobody", 4,
	  tell_path_fault },
	{ "two-halves", "each shows the other as down, until the cut heals", 15, tell_halves },
	{ "long-cuts", "two nodes meet again within 15 s each time", 2, tell_long_cuts },
	{ "false-suspicions", "suspect, withdraw, suspect: all agree each time", 12,
	  tell_false_suspicions },
	{ "a-flood-of-suspicions", "it costs the cluster a bounded number of records", 30,
	  tell_suspicion_flood },
	{ "an-reporter-leaves", "its suspicion ends everywhere", 4, tell_reporter_leaves },
	{ "a-flood-of-questions", "each helper dials the target once in 10 s", 6,
	  tell_question_flood },
	{ 0 },
};
