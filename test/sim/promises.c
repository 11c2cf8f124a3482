/* SPDX-License-Identifier: Apache-2.0 */
/* Rules whose absence a random run does not show, because another rule or time makes up for it. */
#include <stdio.h>

#include "checker.h"
#include "core/private.h"
#include "inspect.h"
#include "random.h"
#include "script.h"

static void expect_heard(struct world *world, uint32_t origin, bool heard)
{
	const struct node *node = nth(world, origin);

	for (uint32_t n = 1; n <= world->n_nodes; n++)
		if (n != origin &&
		    core_inspect_agree(nth(world, n)->core, node->core, &node->uid) != heard)
			world_violation(world, "story", "n%u %s the newest record of n%u", n,
					heard ? "lacks" : "has", origin);
}

static void change_record(struct world *world, uint32_t n)
{
	nth(world, n)->mtu++;
	node_underlay_changed(world, nth(world, n));
	pass(world, 1);
	expect_heard(world, n, false);
}

/* A repair would take seconds. */
static void tell_flood(struct world *world)
{
	start_all(world);
	pass(world, 20000);
	for (uint32_t n = 1; n <= world->n_nodes; n++) {
		change_record(world, n);
		pass(world, 300);
		expect_heard(world, n, true);
	}
}

static bool drop_type(struct world *world, struct node *liar, const struct node *to,
		      struct message *message, void *context)
{
	(void)world, (void)liar, (void)to;
	return message->type != *(enum message_type *)context;
}

static void tell_repair(struct world *world)
{
	start_all(world);
	for (int round = 0; round < 5; round++) { /* a forced comparison may repair one */
		pass(world, 20000);
		liar_rewrite(nth(world, 2), drop_type, &(enum message_type){ MESSAGE_DELTA });
		change_record(world, 2);
		pass(world, 500);
		expect_heard(world, 2, false);
		liar_rewrite(nth(world, 2), NULL, NULL);
		expect_agreement(world);
	}
}

/* The kernel of a frozen agent acknowledges all bytes, so TCP sees no fault. */
static void tell_silence(struct world *world)
{
	start_all(world);
	nth(world, 2)->frozen_until_ms = world->now_ms + 60000;
	pass(world, 12500);
	if (conns_with(&nth(world, 1)->core->member.conns, &nth(world, 2)->uid))
		world_violation(world, "story", "n1 keeps its connection with the silent n2");
}

static void expect_owned(struct world *world, uint32_t n)
{
	uint32_t owned = chosen_count(checker_chosen(world->checker), BLOCK_OWNED);

	if (owned != n)
		world_violation(world, "story", "%u blocks are owned, not %u", owned, n);
}

static void tell_surplus(struct world *world)
{
	char pod[16];

	start_all(world);
	for (int i = 0; i < 140 && !world->failed; i++) {
		snprintf(pod, sizeof(pod), "pod-%d", i % 70);
		(i < 70 ? add : del)(world, 2, pod);
		pass(world, 50);
	}
	pass(world, 650000); /* the addresses rest for the first minute */
	expect_owned(world, 3);
	pass(world, 20000);
	expect_owned(world, 2);
}

static void tell_route_shrinks(struct world *world)
{
	start_all(world);
	add(world, 2, "stays");
	work_add_exact(world, nth(world, 2), "goes",
		       (nth(world, 2)->kernel.overlay_ip + 1) ^ BLOCK_SIZE);
	pass(world, 1000);
	del(world, 2, "goes");
	node_stop(world, nth(world, 3));
	expect_owned(world, 4);
	pass(world, 670000);
	expect_owned(world, 3);
	start(world, 3);
	expect_agreement(world);
}

static void tell_run_outlives_kernel(struct world *world)
{
	start_all(world);
	node_crash(world, nth(world, 2), true);
	node_boot(world, nth(world, 2));
	start(world, 2);
	expect(world, !core_ready(nth(world, 2)->core), "n2 does not ask its neighbour");
	expect_joined(world, 2);
}

/* The LEAVE is delayed, and only node.log knows of it. */
static void tell_leave_on_its_way(struct world *world)
{
	start_all(world);
	nth(world, 2)->disk.run_full_until_ms = world->now_ms + 5000;
	liar_rewrite(nth(world, 2), drop_type, &(enum message_type){ MESSAGE_COMMAND });
	work_ask(world, nth(world, 2), REQUEST_LEAVE);
	pass(world, 500);
	node_kill(world, nth(world, 2), "killed with -9");
	start(world, 2);
	pass(world, 15000);
	liar_rewrite(nth(world, 2), NULL, NULL);
	expect_joined(world, 2);
}

static void tell_old_saved_ledger(struct world *world)
{
	start_all(world);
	nth(world, 2)->disk.backup_at_ms = INT64_MAX;
	expect_grant(world, 2);
	node_lose_run(world, nth(world, 2));
	start(world, 2);
	expect_joined(world, 2);
}

static void tell_slow_ledger(struct world *world)
{
	start_all(world);
	host_off(world, 2);
	expect_grant(world, 1);
	liar_rewrite(nth(world, 1), drop_type, &(enum message_type){ MESSAGE_FEED });
	host_on(world, 2);
	pass(world, 9000);
	expect(world, !core_ready(nth(world, 2)->core), "n2 does not wait for the newer ledger");
	expect_serves(world, 2, 2000);
}

static void tell_last_address_rests(struct world *world)
{
	start_all(world);
	node_crash(world, nth(world, 1), false);
	add(world, 2, "first");
	pass(world, 1000);
	for (int i = 0; i < BLOCK_SIZE; i++) {
		char pod[16];

		snprintf(pod, sizeof(pod), "p%d", i);
		add(world, 2, pod);
	}
	pass(world, 1000);
	del(world, 2, "first");
	pass(world, 500);
	add(world, 2, "next");
	pass(world, 10000);
}

const struct story promises[] = {
	{ "run-outlives-its-kernel", "its checkpoint gives no continuity", 2,
	  tell_run_outlives_kernel },
	{ "the-last-address-rests", "also while pods wait for it (V11)", 2,
	  tell_last_address_rests },
	{ "a-leave-on-its-way", "the next process does not use its blocks (V4)", 2,
	  tell_leave_on_its_way },
	{ "an-old-saved-ledger", "it takes no block away (R1)", 2, tell_old_saved_ledger },
	{ "a-slow-ledger", "a node that boots waits 10 s for it", 2, tell_slow_ledger },
	{ "a-route-shrinks", "a new agent keeps it until it has the record (R2)", 3,
	  tell_route_shrinks },
	{ "news-is-flooded", "a changed record reaches all in 0.3 s", 12, tell_flood },
	{ "lost-news-is-repaired", "a record that the flood missed comes by the digests", 2,
	  tell_repair },
	{ "a-silent-link", "it is closed after 12 s", 2, tell_silence },
	{ "a-surplus-block", "it is kept for ten minutes", 2, tell_surplus },
	{ 0 },
};
