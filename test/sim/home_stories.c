/* SPDX-License-Identifier: Apache-2.0 */
/* Stories of homes on real internet lines (protocol.md 3.16), and of pairs that rest. n1 is public,
 * and nobody asks for a status unless the story says so. */
#include <inttypes.h>
#include <stdio.h>

#include "api.h"
#include "base/array.h"
#include "core/private.h"
#include "datagrams.h"
#include "network.h"
#include "random.h"
#include "script.h"
#include "traffic.h"
#include "wireguard.h"

enum { POLL_MS = 50, RESTED_MS = 90000, MINUTE_MS = 60000, PPPOE = 1492, DS_LITE = 1460 };

#define SYMMETRIC .has_random_ports = true
#define BEGIN(world, ...) \
	begin(world, ARRAY_SIZE(((struct home[]){ __VA_ARGS__ })), (struct home[]){ __VA_ARGS__ })

/* The homes are those of n2, n3 and so on, which join one after the other. */
static void begin(struct world *world, size_t n_homes, const struct home *homes)
{
	wireguard_begin(world);
	world->climate.relays = 1;
	start(world, 1);
	for (uint32_t n = 2; n < n_homes + 2; n++) {
		pass(world, 1000);
		nth(world, n)->home = homes[n - 2];
		nth(world, n)->home.number = (uint8_t)n;
		nth(world, n)->corrected_peer_ip = nth(world, 1)->ip;
		start(world, n);
	}
	pass(world, 20000);
}

static bool works(struct world *world, uint32_t a, uint32_t b)
{
	return datagrams_request(world, nth(world, a), nth(world, b));
}

/* Returns how long it took. */
static int64_t await_pair(struct world *world, uint32_t a, uint32_t b, int64_t within_ms)
{
	int64_t ms = 0;

	for (; ms < within_ms && !works(world, a, b); ms += POLL_MS)
		pass(world, POLL_MS);
	expect(world, works(world, a, b), "the pair has no working path in time");
	return ms;
}

static void use_pair(struct world *world, uint32_t a, uint32_t b, int64_t ms)
{
	for (; ms > 0 && !world->failed; ms -= 100, pass(world, 100))
		expect(world, works(world, a, b), "packets are lost");
}

static void expect_relay(struct world *world, uint32_t a, uint32_t b, uint32_t relay)
{
	if (relays_between(world, a, b) != relay || relays_between(world, b, a) != relay)
		world_violation(world, "story", "the relay of n%u and n%u is n%u, not n%u", a, b,
				relays_between(world, a, b), relay);
}

/* ---- direct paths */

static void tell_kinds(struct world *world)
{
	BEGIN(world, { 0 }, { .has_carrier = true }, { .tracks_strangers = true },
	      { .tracks_strangers = true }, { .tracks_strangers = true, .has_carrier = true },
	      { SYMMETRIC, .has_ipv6 = true }, { SYMMETRIC, .has_ipv6 = true });
	for (int round = 0; round < 2; round++, pass(world, 10 * MINUTE_MS))
		for (uint32_t a = 2; a <= world->n_nodes; a++)
			for (uint32_t b = a + 1; b <= world->n_nodes; b++) {
				expect_relay(world, a, b, a <= 6 && b > 6);
				await_pair(world, a, b, 0);
			}
	datagrams_expect_no_fault(world, 0);
}

static void tell_nights(struct world *world)
{
	BEGIN(world, { .tracks_strangers = true }, { .tracks_strangers = true },
	      { SYMMETRIC, .has_ipv6 = true }, { SYMMETRIC, .has_ipv6 = true });
	for (uint32_t night = 0; night < 16; night++) {
		uint32_t moved = 2 + night % 4, other = moved ^ 1;

		pass(world, RESTED_MS + 1700 * night);
		home_move(world, (uint8_t)moved);
		await_pair(world, moved, other, 10000);
		pass(world, 2 * MINUTE_MS);
		expect_relay(world, moved, other, 0);
		await_pair(world, other, moved, 0);
	}
}

static void tell_public_relay(struct world *world)
{
	BEGIN(world, { 0 }, { 0 }, { 0 });
	cut_pair(world, 2, 3);
	await_pair(world, 2, 3, 5000);
	expect_relay(world, 2, 3, 1);
	host_off(world, 1);
	await_pair(world, 2, 3, 10000);
	expect_relay(world, 2, 3, 4);
	host_on(world, 1);
	pass(world, 2 * MINUTE_MS);
	expect_relay(world, 2, 3, 1);
}

/* ---- the MTU */

static void tell_fragments(struct world *world)
{
	BEGIN(world, { .mtu = PPPOE, .has_ipv6 = true }, { .mtu = DS_LITE },
	      { SYMMETRIC, .mtu = PPPOE, .has_ipv6 = true },
	      { .mtu = 1400, .drops_fragments = true });
	pass(world, 30000);
	for (uint32_t a = 1; a <= world->n_nodes; a++)
		for (uint32_t b = 1; b < a; b++)
			use_pair(world, a, b, 10000);
	for (uint32_t n = 2; n <= 4; n++)
		expect(world, nth(world, n)->home.n_fragmented == 0, "a packet was fragmented");
	datagrams_expect_no_fault(world, 0);
}

/* ---- resting */

static uint64_t bytes_a_second(struct world *world, uint32_t n, int64_t ms)
{
	uint64_t before = nth(world, n)->home.n_bytes;

	pass(world, ms);
	return (nth(world, n)->home.n_bytes - before) * 1000 / (uint64_t)ms;
}

static void tell_quiet(struct world *world)
{
	enum { AT_REST = 200, AWAKE = 1500 }; /* the agents' TCP needs the rest of 400 */
	uint64_t bytes;

	BEGIN(world, { SYMMETRIC }, { 0 });
	pass(world, 10 * MINUTE_MS);
	bytes = bytes_a_second(world, 2, 60 * MINUTE_MS);
	printf("an idle home's datagrams: %" PRIu64 " bytes a second\n", bytes);
	expect(world, bytes < AT_REST, "an idle home is not quiet");
	await_pair(world, 2, 3, 0);
	expect(world, bytes_a_second(world, 2, 10000) > AWAKE, "a packet wakes no pair");
	pass(world, RESTED_MS);
	expect(world, bytes_a_second(world, 2, 20 * MINUTE_MS) < AT_REST, "a pair stays awake");
	traffic_ask_status(world, nth(world, 1));
	expect(world, bytes_a_second(world, 2, 10000) > AWAKE, "a person wakes no pair");
	host_off(world, 3);
	pass(world, 10 * MINUTE_MS);
	expect(world, bytes_a_second(world, 2, 10 * MINUTE_MS) < 2 * AT_REST,
	       "a machine that is off keeps the others awake");
}

/* As in test/bench/lines: a request to each other node and a status, every ten seconds. */
static uint64_t bytes_in_use(struct world *world, int64_t ms)
{
	uint64_t before = nth(world, 2)->home.n_bytes;

	for (int64_t left = ms; left > 0; left -= 10000, pass(world, 10000)) {
		expect(world, works(world, 2, 1) && works(world, 2, 3), "a request has failed");
		traffic_ask_status(world, nth(world, 2));
	}
	return (nth(world, 2)->home.n_bytes - before) * 1000 / (uint64_t)ms;
}

static void tell_poor_line(struct world *world)
{
	static const struct {
		uint16_t loss_per_mille;
		uint64_t idle, in_use;
	} limits[] = { { 0, 200, 3000 }, { 10, 200, 5100 }, { 40, 350, 12000 } };

	BEGIN(world, { .line = { 65, 20 } }, { .line = { 1 } });
	for (size_t i = 0; i < ARRAY_SIZE(limits); i++) {
		uint64_t idle, in_use;

		nth(world, 2)->home.line.loss_per_mille = limits[i].loss_per_mille;
		(void)bytes_in_use(world, 5 * MINUTE_MS);
		in_use = bytes_in_use(world, 30 * MINUTE_MS);
		pass(world, RESTED_MS);
		idle = bytes_a_second(world, 2, 120 * MINUTE_MS);
		printf("with %u per mille of loss: %" PRIu64 " bytes a second idle, %" PRIu64
		       " in use\n",
		       limits[i].loss_per_mille, idle, in_use);
		expect(world, idle < limits[i].idle && in_use < limits[i].in_use,
		       "loss keeps the pairs hurrying");
		expect_relay(world, 2, 1, 0);
	}
}

static void tell_loss_on_poor_line(struct world *world)
{
	int64_t worst_ms = 0;

	BEGIN(world, { .line = { 65, 20, 10 } });
	for (int i = 0; i < 10 && !world->failed; i++) {
		int64_t ms = 0;

		for (; ms < 10 * MINUTE_MS; ms += 10000, pass(world, 10000))
			await_pair(world, 2, 1, 0);
		datagrams_expect_no_fault(world, 0);
		nth(world, 2)->home.line.loss_per_mille = 200;
		for (ms = 0;
		     ms < MINUTE_MS && !datagrams_has_fault(nth(world, 2), FAULT_PACKET_LOSS);
		     ms += 500, pass(world, 500))
			await_pair(world, 2, 1, 0);
		expect(world, ms < MINUTE_MS, "a spent budget hides heavy loss");
		worst_ms = ms > worst_ms ? ms : worst_ms;
		nth(world, 2)->home.line.loss_per_mille = 10;
	}
	printf("heavy loss on a poor line is named after at most %" PRId64 " ms\n", worst_ms);
}

static void tell_long_queue(struct world *world)
{
	BEGIN(world, { 0 }, { .line = { 1100, 100, 5 } });
	pass(world, 40000);
	await_pair(world, 3, 1, 0);
}

static void tell_first_connection(struct world *world)
{
	int64_t worst_ms = 0;

	BEGIN(world, { 0 }, { 0 });
	for (uint32_t i = 0; i < 40 && !world->failed; i++) {
		int64_t ms;

		pass(world, 2 * RESTED_MS + 510 * i);
		expect_relay(world, 2, 3, 0);
		cut_pair(world, 2, 3);
		ms = await_pair(world, 2 + i % 2, 3 - i % 2, 3000); /* TCP's second retry */
		worst_ms = ms > worst_ms ? ms : worst_ms;
		net_mend_all(world);
	}
	printf("a rested pair has a relay after at most %" PRId64 " ms\n", worst_ms);
}

static void tell_unasked(struct world *world)
{
	int64_t worst_ms = 0;

	world->climate.probes = 1;
	start_all(world);
	for (uint32_t i = 0; i < 30 && !world->failed; i++) {
		int64_t ms = 0;

		pass(world, RESTED_MS + 700 * i);
		datagrams_expect_no_fault(world, 0);
		if (i % 2)
			cut_pair(world, 2, 3);
		else
			datagrams_limit(world, 1, 2, 0);
		for (; ms < MINUTE_MS && !datagrams_verdict(nth(world, 1)).code; ms += POLL_MS)
			pass(world, POLL_MS);
		expect(world, ms < MINUTE_MS, "the fault of a rested pair is not named");
		worst_ms = ms > worst_ms ? ms : worst_ms;
		net_mend_all(world);
		datagrams_mend_all(world);
	}
	printf("a cut of a rested pair is named after at most %" PRId64 " ms\n", worst_ms);
}

static void tell_large_rest(struct world *world)
{
	uint64_t bytes;

	world->climate.probes = world->climate.relays = 1;
	world->same_peers = true;
	start_all(world);
	pass(world, RESTED_MS);
	bytes = world->datagrams->n_bytes;
	pass(world, 20 * MINUTE_MS);
	bytes = (world->datagrams->n_bytes - bytes) / (20 * 60) / world->n_nodes;
	printf("%u nodes at rest: %" PRIu64 " bytes a second and node\n", world->n_nodes, bytes);
	expect(world, bytes < 1000, "an idle node probes too much");
}

/* ---- without the public node */

static bool has_news_of(struct world *world, uint32_t n, uint32_t other)
{
	const struct member *member =
		members_by_uid(&nth(world, n)->core->member.members, &nth(world, other)->uid);

	return member && !member->suspicion &&
	       member->incarnation == nth(world, other)->incarnation &&
	       conns_up_with(&nth(world, n)->core->member.conns, &member->uid);
}

static void expect_homes_talk(struct world *world)
{
	use_pair(world, 2, 3, 30000);
	expect(world, has_news_of(world, 2, 3) && has_news_of(world, 3, 2), "the agents are apart");
}

static void tell_no_public_node(struct world *world)
{
	BEGIN(world, { 0 }, { 0 });
	pass(world, RESTED_MS);
	host_off(world, 1);
	expect_homes_talk(world);
	for (uint32_t who = 1; who <= 3; who++) {
		for (uint32_t n = 2; n <= 3; n++)
			if (who & (n - 1))
				node_kill(world, nth(world, n), "killed");
		for (uint32_t n = 2; n <= 3; n++)
			if (who & (n - 1))
				start(world, n);
		expect_homes_talk(world);
	}
	host_on(world, 1);
	use_pair(world, 2, 3, MINUTE_MS);
	expect(world, !has_news_of(world, 2, 3), "the connection in the tunnel stays");
	expect(world, has_news_of(world, 2, 1) && has_news_of(world, 3, 1), "n1 is not back");
	datagrams_expect_no_fault(world, 0);
}

/* A booted host has only its default route, by which a dial in the tunnel would leave. */
static void tell_boots(struct world *world)
{
	BEGIN(world, { 0 }, { 0 });
	for (uint32_t boot = 0; boot < 8; boot++) {
		host_off(world, 2 + boot % 2);
		host_on(world, 2 + boot % 2);
		pass(world, 30000);
		await_pair(world, 2, 3, 0);
	}
}

/* ---- in Kubernetes, where the public nodes are the control plane */

static void begin_kubernetes(struct world *world, uint32_t n_homes)
{
	world->climate.shared = world->climate.relays = 1;
	world->climate.homes = n_homes;
	homes_begin(world);
	start_all(world);
	pass(world, MINUTE_MS);
}

/* Connected to each other in the tunnel, the homes no longer feel alone. */
static void tell_cloud_moves(struct world *world)
{
	begin_kubernetes(world, 4);
	host_off(world, 1);
	pass(world, MINUTE_MS);
	node_move(world, nth(world, 1), nth(world, 1)->ip + 256);
	host_on(world, 1);
	pass(world, MINUTE_MS);
	expect_agreement(world);
}

/* No agent that runs has ever had a connection to n3, and none can dial it. */
static void tell_home_deleted(struct world *world)
{
	begin_kubernetes(world, 1);
	host_off(world, 3);
	for (uint32_t n = 1; n <= 2; n++, pass(world, 500)) {
		node_kill(world, nth(world, n), "killed");
		start(world, n);
	}
	world->api->nodes[2].deleted = nth(world, 3)->price.forgotten = true;
	pass(world, 2 * MINUTE_MS);
	expect(world,
	       members_by_uid(&nth(world, 1)->core->member.members, &nth(world, 3)->uid)->suspicion,
	       "the deleted Node counts as alive");
}

const struct story home_stories[] = {
	{ "lines", "which kinds of homes are direct", 8, tell_kinds },
	{ "lines-nights", "homes get new addresses, and are direct again", 5, tell_nights },
	{ "lines-public-relay", "a home relays only while no public node can", 4,
	  tell_public_relay },
	{ "lines-fragments", "common lines fragment nothing, and a small one is no fault", 5,
	  tell_fragments },
	{ "lines-no-public-node", "homes with a direct path go on", 3, tell_no_public_node },
	{ "lines-boots", "a home that boots dials no overlay address too early", 3, tell_boots },
	{ "lines-cloud-moves", "homes find the control plane at its new address", 5,
	  tell_cloud_moves },
	{ "lines-home-deleted", "a deleted Node behind NAT is suspected", 3, tell_home_deleted },
	{ "rest", "an idle home is quiet, until a pod or a person wakes it", 3, tell_quiet },
	{ "lines-poor", "loss costs few probes", 3, tell_poor_line },
	{ "lines-poor-worse", "heavy loss is named on a spent budget, and withdrawn", 2,
	  tell_loss_on_poor_line },
	{ "lines-long-queue", "a home joins with a round trip above two seconds", 3,
	  tell_long_queue },
	{ "rest-first-connection", "the direct path has died meanwhile", 3, tell_first_connection },
	{ "rest-unasked", "a cut is named within a minute", 3, tell_unasked },
	{ "rest-30", "all pairs rest", 30, tell_large_rest },
	{ "rest-sample", "a sample rests too", 50, tell_large_rest },
	{ 0 },
};
