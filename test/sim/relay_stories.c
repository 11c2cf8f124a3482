/* SPDX-License-Identifier: Apache-2.0 */
/* Stories of relays (protocol.md 3.15). relays.h has the rules that hold in all of them. */
#include <inttypes.h>
#include <stdio.h>

#include "core/private.h"
#include "datagrams.h"
#include "network.h"
#include "relays.h"
#include "script.h"
#include "traffic.h"
#include "wireguard.h"

enum { POLL_MS = 50, BUSY_MS = 2000, IDLE_MS = 5000 };

static void start_relaying(struct world *world)
{
	world->climate.probes = 1;
	world->climate.relays = 1;
	world->same_peers = true;
	start_all(world);
	traffic_watch_all(world, true);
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

static bool works(struct world *world, uint32_t a, uint32_t b)
{
	return datagrams_request(world, nth(world, a), nth(world, b));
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
	unsigned n_moves = 0, n_between = 0;

	for (; ms > 0 && !world->failed; ms--) {
		uint32_t before = relays_between(world, 1, 2);

		pass(world, 1);
		n_moves += before != relays_between(world, 1, 2);
		/* With WireGuard, the end that has moved drops what is still on the old path. */
		if (world->wireguard &&
		    relays_between(world, 1, 2) != relays_between(world, 2, 1) && n_between++ < 10)
			continue;
		expect(world, !lossless || works(world, 1, 2), "packets are lost");
	}
	return n_moves;
}

static void restart_all(struct world *world)
{
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		node_kill(world, nth(world, n), "killed");
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		start(world, n);
}

static void tell_cut(struct world *world)
{
	uint32_t relay;

	start_relaying(world);
	cut_pair(world, 1, 2);
	await_pair(world, 1, 2, BUSY_MS);
	relay = relays_between(world, 1, 2);
	for (uint32_t n = 1; n <= world->n_nodes; n++) {
		node_kill(world, nth(world, n), "killed");
		expect(world, watch_pair(world, 12000, true) == 0,
		       "a stopped agent moves the pair");
		start(world, n);
		expect(world, watch_pair(world, 15000, true) == 0, "a restart moves the pair");
	}
	restart_all(world);
	expect(world, watch_pair(world, 40000, true) == 0, "a restart of all moves the pair");
	if (world->failed)
		return;
	host_off(world, relay);
	await_pair(world, 1, 2, BUSY_MS);
	net_cut(world, 0, 1, false);
	expect(world, watch_pair(world, 40000, true) == 0, "one whole direction moves the pair");
	net_mend_all(world);
	expect(world, watch_pair(world, 60000, true) == 1, "the pair does not return once");
	expect(world, !relays_nexthop(world, 0, 1)->believes, "the relay is still believed");
}

static void tell_encrypted_cut(struct world *world)
{
	wireguard_begin_for_all(world);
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
	world->datagrams->backlog = true;
	pass(world, 5000);
	world->datagrams->loss = (struct loss){ 1, 2, 300 };
	expect(world, watch_pair(world, 120000, false) == 0, "an overloaded agent searches");
	world->datagrams->backlog = false;
	watch_pair(world, 45000, false);
	expect(world, relays_between(world, 1, 2), "a heavy loss is not relayed");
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

/* The stopped n3 stands for the queue in which datagrams wait for ARP, until n2's link is back. */
static void tell_late_datagrams(struct world *world)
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
	relay = relays_between(world, 1, 2);
	node_kill(world, nth(world, 1), "killed");
	cut_pair(world, relay, 2);
	await_pair(world, relay, 2, IDLE_MS);
	start(world, 1);
	await_pair(world, 1, 2, IDLE_MS);
}

static void tell_liars(struct world *world)
{
	bool first_chooses = uid_cmp(&nth(world, 1)->uid, &nth(world, 2)->uid) < 0;
	struct node *chooser = nth(world, 2 - first_chooses),
		    *follower = nth(world, 1 + first_chooses);
	struct datagram install = { DATAGRAM_RELAY, .relay = { RELAY_INSTALL, .is_passed = true } };
	struct datagram old = { DATAGRAM_PROBE,
				.probe = { .path.kind = PATH_KIND_DIRECT, .is_chosen = true } };

	start_relaying(world);
	install.relay.far_end =
		path_ends_block_of(&chooser->core->route, chooser->kernel.overlay_ip);
	datagrams_forge(world, nth(world, 3), nth(world, 3), follower, install);
	cut_pair(world, 1, 2);
	await_pair(world, 1, 2, BUSY_MS);
	datagrams_forge(world, chooser, chooser, follower, old);
	await_pair(world, 1, 2, 0);
}

static void tell_times(struct world *world)
{
	enum { CUTS = 100 };
	int n_slow = 0;

	start_relaying(world);
	for (int i = 0; i < CUTS; i++) {
		int64_t cut_ms = world->now_ms;

		cut_pair(world, 1, 2);
		await_pair(world, 1, 2, BUSY_MS);
		n_slow += world->now_ms - cut_ms > 1000;
		net_mend_all(world);
		pass(world, 15000 + (int64_t)world_choose(world, RNG_NET, 1000));
		expect(world, !relays_between(world, 1, 2), "a whole link is not used");
		node_kill(world, nth(world, 2), "killed"); /* its rounds get another phase */
		start(world, 2);
		pass(world, 5000 + (int64_t)world_choose(world, RNG_NET, 900));
	}
	printf("%d of %d cuts cost more than a second\n", n_slow, CUTS);
	expect(world, n_slow < CUTS / 2, "cuts are relayed too slowly");
}

static void tell_starved(struct world *world)
{
	uint32_t n = world->n_nodes;

	start_relaying(world);
	for (int i = 0; i < 3000 && !world->failed; i++) {
		struct node *node = &world->nodes[world_choose(world, RNG_NET, n)];

		if (node->frozen_until_ms < world->now_ms)
			node->frozen_until_ms =
				world->now_ms +
				(int64_t)world_choose(world, RNG_NET, 100U << i % 6);
		pass(world, 100);
		for (uint32_t pair = 0; pair < n * n; pair++) {
			if (i == 1000)
				*link_of(world, pair / n, pair % n) =
					(struct link){ .delay_ms = 80, .jitter_ms = 40 };
			expect(world, !relays_between(world, pair / n + 1, pair % n + 1),
			       "a pair has moved");
		}
	}
}

static int64_t count_lost_ms(struct world *world, int64_t ms)
{
	int64_t lost_ms = 0;

	for (; ms > 0; ms -= POLL_MS, pass(world, POLL_MS))
		lost_ms += works(world, 1, 2) ? 0 : POLL_MS;
	return lost_ms;
}

static void tell_blocked(struct world *world)
{
	wireguard_begin_for_all(world);
	start_relaying(world);
	link_of(world, 0, 1)->drops_wireguard = true;
	await_pair(world, 1, 2, 12000);
	expect(world, count_lost_ms(world, 3600000) <= 1000, "tries cost more than a second");
	cut_pair(world, 1, 2);
	pass(world, 15000);
	net_mend_all(world);
	datagrams_mend_all(world);
	expect(world, watch_pair(world, 20000, true) == 1, "news of the link leads to no try");
	world->datagrams->route_taken = (struct loss){ 1, 2 };
	expect(world, watch_pair(world, 300000, false) <= 2, "a foreign route makes the pair flap");
	world->datagrams->route_taken = (struct loss){ 0 };
	pass(world, 15000);
	expect(world, !relays_between(world, 1, 2), "the pair stays relayed after the repair");
}

static void tell_blame(struct world *world)
{
	start_relaying(world);
	cut_pair(world, 1, 2);
	await_pair(world, 1, 2, BUSY_MS);
	world->datagrams->loss = (struct loss){ 3, 0, 300, .and_back = true };
	pass(world, 60000);
	for (uint32_t n = 1; n <= 3; n++)
		expect(world, strcmp(datagrams_verdict(nth(world, n)).node, "n3") == 0,
		       "an end is blamed");
}

static void tell_lasting_cost(struct world *world)
{
	start_relaying(world);
	for (uint32_t per_mille = 5; per_mille <= 320; per_mille *= 2) {
		uint64_t bytes;

		world->datagrams->loss = (struct loss){ 1, 2, per_mille, .and_back = true };
		pass(world, 100000);
		bytes = world->datagrams->n_bytes;
		pass(world, 300000);
		bytes = (world->datagrams->n_bytes - bytes) / 300;
		printf("%.1f %% of loss: all nodes send %" PRIu64 " bytes a second\n",
		       per_mille / 10.0, bytes);
		expect(world, bytes < 50000, "a lasting fault is probed too hard");
	}
}

/* A fault of n2 hits all its paths. At its end, a new relay looks better than the old evidence. */
static void tell_repairs(struct world *world)
{
	start_relaying(world);
	for (int i = 0; i < 60 && !world->failed; i++) {
		if (i % 2)
			world->datagrams->no_tcp = 2;
		else
			world->datagrams->loss = (struct loss){ 2, 0, 250, .and_back = true };
		pass(world, 60000 + (int64_t)world_choose(world, RNG_NET, 5000));
		datagrams_mend_all(world);
		expect(world, watch_pair(world, 30000, false) == 0, "a repair moves the pair");
	}
}

static void tell_homes(struct world *world)
{
	wireguard_begin(world);
	world->climate.relays = 1;
	world->same_peers = true;
	for (uint32_t n = 1; n <= 4; n++) {
		nth(world, n)->home =
			(struct home){ n == 1 ? 0 : 1 + n % 2, .has_random_ports = true };
		start(world, n);
		pass(world, 100);
		for (uint32_t other = 1; other < n; other++)
			await_pair(world, n, other, other == 1 ? IDLE_MS : 2000);
	}
	pass(world, 10000);
	expect(world, relays_between(world, 2, 3) == 1, "two homes do not use the public node");
	expect(world, !relays_between(world, 2, 4), "one home is relayed");
	cut_pair(world, 2, 4);
	await_pair(world, 2, 4, BUSY_MS);
	pass(world, 25000);
	net_mend_all(world);
	pass(world, 10000);
	expect(world, !relays_between(world, 2, 4), "one home stays relayed");
	for (int has_random_ports = 1; has_random_ports >= 0; has_random_ports--) {
		for (uint32_t n = 2; n <= 4; n++)
			nth(world, n)->home.has_random_ports = has_random_ports;
		pass(world, 90000);
		restart_all(world);
		for (int ms = 0; ms < 30000; ms++, pass(world, 1))
			expect(world, works(world, 2, 3), "a restart of all loses packets");
	}
	expect(world, !relays_between(world, 2, 3), "routers that keep ports give no direct path");
	datagrams_expect_no_fault(world, 0);
}

/* The daemon reports a new flow within a second. */
static void tell_first_packet(struct world *world)
{
	struct bitmap blocks = { 0 };
	uint32_t n = 2;

	start_relaying(world);
	while (peers_find(&nth(world, 1)->core->route.peers, &nth(world, n)->uid) ||
	       peers_find(&nth(world, n)->core->route.peers, &nth(world, 1)->uid))
		n++;
	cut_pair(world, 1, n);
	bitmap_set(&blocks, (nth(world, n)->kernel.overlay_ip - world->range.ip) / BLOCK_SIZE);
	node_feed(world, nth(world, 1), &(struct event){ EVENT_TRAFFIC, .busy_blocks = &blocks });
	bitmap_done(&blocks);
	await_pair(world, 1, n, BUSY_MS);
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
		wireguard_begin_for_all(world);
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
	{ "relay-late-datagrams", "old ones that come at once move nothing", 3,
	  tell_late_datagrams },
	{ "relay-route-taken", "no relay helps against a foreign route", 3, tell_route_taken },
	{ "relay-settings", "nodes that use no relay, or are none", 3, tell_settings },
	{ "relay-second-hop", "no packet passes two relays", 4, tell_second_hop },
	{ "relay-liars", "a member makes itself the relay, or replays a choice", 3, tell_liars },
	{ "relay-times", "a clean cut costs a second", 4, tell_times },
	{ "relay-starved", "stalls, delay and jitter move nothing", 12, tell_starved },
	{ "relay-blocked", "a firewall passes probes, but not WireGuard", 3, tell_blocked },
	{ "relay-blame", "a relay's own loss is blamed on the relay", 3, tell_blame },
	{ "relay-cost", "probes slow down while a fault lasts", 3, tell_lasting_cost },
	{ "relay-repairs", "the end of a node's fault moves nothing", 3, tell_repairs },
	{ "homes", "three nodes in two homes, and one in public", 4, tell_homes },
	{ "relay-first-packet", "a pair whose path nobody probes", 50, tell_first_packet },
	{ "random-cuts", "a common neighbour implies delivery", 8, tell_random_cuts },
	{ "random-cuts-30", "the same in the largest cluster that probes all paths", 30,
	  tell_random_cuts },
	{ 0 },
};
