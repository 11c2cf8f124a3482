/* SPDX-License-Identifier: Apache-2.0 */
/* Stories of relays (protocol.md 3.15). relays.h has the rules that hold in all of them. */
#include <inttypes.h>
#include <stdio.h>

#include "core/private.h"
#include "datagrams.h"
#include "network.h"
#include "relays.h"
#include "script.h"
#include "wireguard.h"

enum { POLL_MS = 50, BUSY_MS = 5000, IDLE_MS = 15000 };

static void start_relaying(struct world *world)
{
	world->climate.probes = 1;
	world->climate.relays = 1;
	world->same_peers = true;
	start_all(world);
	pass(world, 15000);
}

static bool passes(struct world *world, uint32_t from, uint32_t to)
{
	return !net_is_cut(world, from - 1, to - 1) && nth(world, to)->host_up;
}

static bool are_neighbours(struct world *world, uint32_t a, uint32_t b)
{
	return passes(world, a, b) && passes(world, b, a);
}

static bool arrives(struct world *world, uint32_t from, uint32_t to)
{
	const struct node *hop = relays_first_hop(world, nth(world, from), nth(world, to));

	return hop && passes(world, from, hop->index + 1) && passes(world, hop->index + 1, to);
}

static bool works(struct world *world, uint32_t a, uint32_t b)
{
	return arrives(world, a, b) && arrives(world, b, a);
}

static uint32_t relay_of(struct world *world, uint32_t from, uint32_t to)
{
	return relays_state(world, from - 1, to - 1)->through;
}

static void await_pair(struct world *world, uint32_t a, uint32_t b, int64_t within_ms)
{
	for (int64_t ms = 0; ms < within_ms && !works(world, a, b); ms += POLL_MS)
		pass(world, POLL_MS);
	expect(world, works(world, a, b), "the pair has no working path in time");
}

/* Returns how often n1 has moved its packets for n2. */
static unsigned watch_pair(struct world *world, int64_t ms, bool lossless)
{
	unsigned n_moves = 0;

	for (; ms > 0 && !world->failed; ms--) {
		uint32_t before = relay_of(world, 1, 2);

		pass(world, 1);
		n_moves += before != relay_of(world, 1, 2);
		expect(world, !lossless || works(world, 1, 2), "packets are lost");
	}
	return n_moves;
}

static void tell_cut(struct world *world)
{
	uint32_t relay;

	start_relaying(world);
	cut_pair(world, 1, 2);
	await_pair(world, 1, 2, BUSY_MS);
	relay = relay_of(world, 1, 2);
	for (uint32_t n = 1; n <= world->n_nodes; n++) {
		node_kill(world, nth(world, n), "killed");
		expect(world, watch_pair(world, 12000, true) == 0,
		       "a stopped agent moves the pair");
		start(world, n);
		expect(world, watch_pair(world, 15000, true) == 0, "a restart moves the pair");
	}
	if (world->failed)
		return;
	host_off(world, relay);
	await_pair(world, 1, 2, BUSY_MS);
	for (uint32_t from = 0; from < 2 && !world->wireguard; from++) {
		net_cut(world, from, !from, false);
		watch_pair(world, 40000, true);
		expect(world, !relay_of(world, from + 1, 2 - from), "a whole direction is relayed");
		cut_pair(world, 1, 2);
		for (int64_t ms = 0; ms < BUSY_MS; ms += POLL_MS) {
			pass(world, POLL_MS);
			expect(world, arrives(world, 2 - from, from + 1), "a good relay is left");
		}
		await_pair(world, 1, 2, 0);
	}
	net_mend_all(world);
	expect(world, watch_pair(world, 60000, true) == 1, "the pair does not return once");
	expect(world, !relays_state(world, 0, 1)->believes, "the relay is still believed");
}

static void encrypt_all(struct world *world)
{
	wireguard_begin(world);
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		wireguard_host(world, nth(world, n))->rule = ENCRYPT_ALL;
}

static void tell_encrypted_cut(struct world *world)
{
	encrypt_all(world);
	tell_cut(world);
}

static void tell_damping(struct world *world)
{
	unsigned n_moves = 0;

	start_relaying(world);
	world->datagrams->loss = (struct loss){ 1, 2, 20, .and_back = true };
	expect(world, watch_pair(world, 300000, false) == 0, "a light loss moves the pair");
	world->datagrams->loss = (struct loss){ 0, 2, 300 };
	expect(world, watch_pair(world, 300000, false) <= 1, "it moves between equal paths");
	world->datagrams->loss = (struct loss){ 1, 2, 300 };
	world->datagrams->backlog = true;
	expect(world, watch_pair(world, 120000, false) == 0, "an overloaded agent searches");
	world->datagrams->backlog = false;
	watch_pair(world, 45000, false);
	expect(world, relay_of(world, 1, 2), "a heavy loss is not relayed");
	expect(world, watch_pair(world, 600000, true) == 0, "a lossy path flaps");
	for (int i = 0; i < 40; i++) {
		world->datagrams->backlog = i % 2 == 0;
		expect(world, watch_pair(world, 5000, true) == 0, "an overload ends the relay");
	}
	datagrams_mend_all(world);
	pass(world, 600000);
	for (int i = 0; i < 40; i++) {
		cut_pair(world, 1, 2);
		n_moves += watch_pair(world, 7000, false);
		net_mend_all(world);
		n_moves += watch_pair(world, 8000, false);
	}
	expect(world, n_moves <= 5, "the pair follows a flapping link");
}

/* The stopped n3 stands for the queue in which echoes wait for ARP, until n2's link is back. */
static void tell_late_echoes(struct world *world)
{
	start_relaying(world);
	nth(world, 3)->frozen_until_ms = world->now_ms + 5000;
	cut_pair(world, 1, 2);
	pass(world, 5000);
	net_mend_all(world);
	expect(world, watch_pair(world, 10000, true) == 0, "a path that works again is relayed");
}

static void tell_route_taken(struct world *world)
{
	start_relaying(world);
	for (uint32_t n = 1; n <= 2; n++) {
		world->datagrams->route_taken = (struct loss){ n, 3 - n };
		expect(world, watch_pair(world, 60000, false) == 0, "it tries a useless relay");
	}
}

static void tell_settings(struct world *world)
{
	start_relaying(world);
	nth(world, 3)->core->node.settings.is_relay = false;
	cut_pair(world, 1, 2);
	expect(world, watch_pair(world, 20000, false) == 0, "--be-relay=off is ignored");
	nth(world, 3)->core->node.settings.is_relay = true;
	nth(world, 2)->core->node.settings.uses_relays = false;
	expect(world, watch_pair(world, 20000, false) == 0, "--relay=off is ignored");
	nth(world, 2)->core->node.settings.uses_relays = true;
	await_pair(world, 1, 2, BUSY_MS);
}

/* n1's record goes on asking for a relay that now needs a relay itself. */
static void tell_second_hop(struct world *world)
{
	uint32_t relay;

	start_relaying(world);
	cut_pair(world, 1, 2);
	await_pair(world, 1, 2, BUSY_MS);
	if (world->failed)
		return;
	relay = relay_of(world, 1, 2);
	node_kill(world, nth(world, 1), "killed");
	cut_pair(world, relay, 2);
	await_pair(world, relay, 2, IDLE_MS);
	start(world, 1);
	await_pair(world, 1, 2, IDLE_MS);
}

/* Three peers each propose the next as their relay to the node with the largest uid. */
static void tell_cycle(struct world *world)
{
	struct node *victim = world->nodes;
	struct route_ctx *route;

	start_relaying(world);
	for (uint32_t n = 2; n <= 4; n++)
		victim = uid_cmp(&nth(world, n)->uid, &victim->uid) > 0 ? nth(world, n) : victim;
	route = &victim->core->route;
	for (uint32_t i = 1; i < 4; i++) {
		const struct node *next = &world->nodes[(victim->index + i % 3 + 1) % 4];

		relay_doubt(route, &world->nodes[(victim->index + i) % 4].uid)->theirs.relay =
			relay_block_of(route, next->kernel.overlay_ip);
	}
	for (size_t i = 0; i < route->relays.n; i++)
		expect(world,
		       !relay_fits(route, &route->relays.pairs[i].uid,
				   route->relays.pairs[i].theirs.relay),
		       "it agrees to a cycle");
	route->relays.changed = true;
	pass(world, 5000);
}

/* The daemon reports a new flow within a second. */
static void tell_first_packet(struct world *world)
{
	struct bitmap blocks = { 0 };
	uint32_t n = 2;

	start_relaying(world);
	while (paths_find(&nth(world, 1)->core->route.paths, &nth(world, n)->uid) ||
	       paths_find(&nth(world, n)->core->route.paths, &nth(world, 1)->uid))
		n++;
	cut_pair(world, 1, n);
	bitmap_set(&blocks, (nth(world, n)->kernel.overlay_ip - world->range.ip) / BLOCK_SIZE);
	node_feed(world, nth(world, 1), &(struct event){ EVENT_TRAFFIC, .busy_blocks = &blocks });
	bitmap_done(&blocks);
	await_pair(world, 1, n, BUSY_MS - 1000);
}

/* Finds a pair that has a common neighbour, and does not work. */
static bool find_broken(struct world *world, uint32_t *a, uint32_t *b)
{
	for (*a = 1; *a <= world->n_nodes; ++*a)
		for (*b = 1; *b < *a; ++*b)
			for (uint32_t c = 1; c <= world->n_nodes && !works(world, *a, *b); c++)
				if (are_neighbours(world, *a, c) && are_neighbours(world, c, *b))
					return true;
	return false;
}

/* Each direction is cut by itself. More cuts come while the first ones are relayed. */
static void tell_random_cuts(struct world *world)
{
	uint32_t percent = 2 + (uint32_t)world_choose(world, RNG_NET, 14), a = 0, b = 0;

	if (world_chance(world, RNG_NET, 30))
		encrypt_all(world);
	start_relaying(world);
	for (int round = 0; round < 3; round++) {
		int64_t last_ms = 0;

		for (uint32_t i = 0; i < world->n_nodes * world->n_nodes; i++)
			if (world_chance(world, RNG_NET, percent))
				net_cut(world, i / world->n_nodes, i % world->n_nodes, true);
		for (int64_t ms = 0; ms < 2 * IDLE_MS && !world->failed; ms += POLL_MS) {
			last_ms = find_broken(world, &a, &b) ? ms : last_ms;
			if (last_ms >= IDLE_MS)
				world_violation(world, "story", "n%u and n%u are apart", a, b);
			pass(world, POLL_MS);
		}
		printf("%u %% more cuts among %u nodes: relayed in %" PRId64 " ms\n", percent,
		       world->n_nodes, last_ms);
	}
}

const struct story relay_stories[] = {
	{ "relay", "a cut pair through restarts, a dead relay and its repair", 4, tell_cut },
	{ "relay-encrypted", "the same with WireGuard", 4, tell_encrypted_cut },
	{ "relay-damping", "loss and a flapping link move a pair seldom", 4, tell_damping },
	{ "relay-late-echoes", "old echoes that come at once move nothing", 3, tell_late_echoes },
	{ "relay-route-taken", "no relay helps against a foreign route", 3, tell_route_taken },
	{ "relay-settings", "nodes that use no relay, or are none", 3, tell_settings },
	{ "relay-second-hop", "no packet passes two relays", 4, tell_second_hop },
	{ "relay-cycle", "proposals that exclude each other", 4, tell_cycle },
	{ "relay-first-packet", "a pair whose path nobody probes", 50, tell_first_packet },
	{ "random-cuts", "a common neighbour implies delivery", 8, tell_random_cuts },
	{ "random-cuts-30", "the same in the largest cluster that probes all paths", 30,
	  tell_random_cuts },
	{ 0 },
};
