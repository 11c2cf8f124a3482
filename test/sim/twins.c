/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A relay must never make things worse. Each of these stories is played twice, with relays and
 * without, and is judged only by the requests between pods that fail.
 */
#include <inttypes.h>
#include <stdio.h>

#include "base/array.h"
#include "base/prng.h"
#include "core/private.h"
#include "datagrams.h"
#include "links.h"
#include "network.h"
#include "relays.h"
#include "script.h"
#include "traffic.h"
#include "wireguard.h"

enum { POLL_MS = 50, SETTLE_MS = 30000, NODES_MAX = 8 };

static struct world *begin_twin(const struct world *world, bool uses_relays, bool encrypts)
{
	struct world *twin = world_new(&world->options);

	twin->climate.probes = 1;
	twin->climate.relays = uses_relays;
	twin->same_peers = true;
	if (encrypts)
		wireguard_begin_for_all(twin);
	start_all(twin);
	traffic_watch_all(twin, true);
	pass(twin, 15000 + (int64_t)(world->options.seed * 7919 % 40000));
	return twin;
}

static void end_twin(struct world *world, struct world *twin)
{
	if (twin->failed)
		world_violation(world, "twin", "%s", twin->violation);
	world_free(twin);
}

static void set_both_ways(struct world *world, uint32_t a, uint32_t b, struct link link)
{
	*link_of(world, a - 1, b - 1) = *link_of(world, b - 1, a - 1) = link;
}

static void set_around(struct world *world, uint32_t n, struct link link)
{
	for (uint32_t other = 1; other <= world->n_nodes; other++)
		set_both_ways(world, n, other, link);
}

/* ---- partial faults between n1 and n2 */

static void lose_flows(struct world *world)
{
	set_both_ways(world, 1, 2, (struct link){ .dead_flows = LINK_FLOWS / 2 });
}

static void lose_large(struct world *world)
{
	set_both_ways(world, 1, 2, (struct link){ .large_loss_percent = 50 });
}

static void lose_tcp(struct world *world)
{
	set_both_ways(world, 1, 2, (struct link){ .drops_tcp = true });
}

static void lose_tcp_and_a_little(struct world *world)
{
	set_both_ways(world, 1, 2, (struct link){ .loss_percent = 3, .drops_tcp = true });
}

static void lose_a_fifth(struct world *world)
{
	link_of(world, 0, 1)->loss_percent = 20;
}

static void lose_on_a_long_way(struct world *world)
{
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		set_around(world, n, (struct link){ .delay_ms = 50, .jitter_ms = 30 });
	lose_a_fifth(world);
}

static void lose_on_every_path(struct world *world)
{
	set_around(world, 2, (struct link){ .loss_percent = 20 });
}

static void lose_tcp_at_the_relay(struct world *world)
{
	cut_pair(world, 1, 2);
	pass(world, 20000);
	set_around(world, relays_between(world, 1, 2) ?: 3, (struct link){ .drops_tcp = true });
}

static void all_relays_lose_tcp(struct world *world)
{
	set_around(world, 3, (struct link){ .drops_tcp = true });
	set_around(world, 4, (struct link){ .drops_tcp = true });
	pass(world, 60000);
	lose_a_fifth(world);
}

static void relays_get_worse_than_the_link(struct world *world)
{
	lose_tcp(world);
	pass(world, 600000);
	datagrams_mend_all(world);
	set_around(world, 3, (struct link){ .loss_percent = 10 });
	set_around(world, 4, (struct link){ .loss_percent = 10 });
}

static void relays_are_small(struct world *world)
{
	set_around(world, 3, (struct link){ .too_large = 1301 });
	set_around(world, 4, (struct link){ .too_large = 1301 });
	pass(world, 30000);
	cut_pair(world, 1, 2);
}

/* Only n3 reaches both, and its link to n1 has just been repaired. */
static void leg_has_flapped(struct world *world)
{
	for (int i = 0; i < 5; i++) {
		pass(world, 5000 << i);
		cut_pair(world, 1, 3);
		pass(world, 6000);
		net_mend_all(world);
	}
	cut_pair(world, 1, 2);
	cut_pair(world, 4, 2);
}

static bool withhold(struct world *world, struct node *node, const struct node *to,
		     struct message *message, void *context)
{
	(void)world;
	(void)node;
	(void)context;
	return to->index < 2 || message->type != MESSAGE_DELTA;
}

static void relays_get_no_gossip(struct world *world)
{
	for (uint32_t n = 1; n <= 2; n++)
		liar_rewrite(nth(world, n), withhold, NULL);
	lose_a_fifth(world);
}

static const struct partial_fault {
	const char *name;
	void (*begin)(struct world *world);
	int64_t cured_ms; /* from then on no request fails; 0: no path is healthy */
} partial_faults[] = {
	{ "half of the flows are lost", lose_flows, SETTLE_MS },
	{ "half of the large packets are lost", lose_large, SETTLE_MS },
	{ "TCP is lost", lose_tcp, SETTLE_MS },
	{ "the same beside a slight loss", lose_tcp_and_a_little, 2 * SETTLE_MS },
	{ "the same is repaired, and the relays lose packets", relays_get_worse_than_the_link,
	  SETTLE_MS },
	{ "a fifth is lost", lose_a_fifth, SETTLE_MS },
	{ "the same with delay and jitter", lose_on_a_long_way, SETTLE_MS },
	{ "the same while the relays get no gossip", relays_get_no_gossip, SETTLE_MS },
	{ "the same while all relays lose TCP", all_relays_lose_tcp, 0 },
	{ "a fifth is lost on every path", lose_on_every_path, 0 },
	{ "a cut, and then the relay loses TCP", lose_tcp_at_the_relay, SETTLE_MS },
	{ "a cut, and all relays are behind an MTU hole", relays_are_small, 2000 },
	{ "a cut, and a leg of the only relay has flapped", leg_has_flapped, 5000 },
};

static int count_failed_per_mille(struct world *world, const struct partial_fault *fault,
				  bool uses_relays)
{
	enum { REQUESTS = 6000 };
	struct world *twin = begin_twin(world, uses_relays, false);
	int n_failed = 0;

	fault->begin(twin);
	pass(twin, fault->cured_ms);
	for (int i = 0; i < REQUESTS && !twin->failed; i++) {
		n_failed += !datagrams_request(twin, nth(twin, 1), nth(twin, 2));
		pass(twin, POLL_MS);
	}
	end_twin(world, twin);
	return 1000 * n_failed / REQUESTS;
}

static void tell_partial_faults(struct world *world)
{
	enum { NOISE_PER_MILLE = 40 }; /* four standard deviations */

	for (size_t i = 0; i < ARRAY_SIZE(partial_faults); i++) {
		const struct partial_fault *fault = &partial_faults[i];
		int with = count_failed_per_mille(world, fault, true);
		int without = count_failed_per_mille(world, fault, false);

		printf("%s: %.1f %% fail, %.1f %% without relays\n", fault->name, with / 10.0,
		       without / 10.0);
		expect(world, with < (fault->cured_ms ? 10 : without + NOISE_PER_MILLE),
		       fault->name);
	}
}

/* ---- ten minutes of cuts that come and go, and of restarts */

struct storm {
	struct world *world;
	struct prng dice; /* both twins get the same faults */
	struct storm_pair {
		int64_t mends_ms; /* of this direction */
		int64_t whole_ms; /* so long its link has worked in both directions */
		int64_t curable_ms, needless_ms; /* the lengths of the present outage */
	} pairs[NODES_MAX][NODES_MAX];
	unsigned n_failed;
	unsigned n_long;     /* above 5 s, although a common neighbour exists */
	unsigned n_needless; /* above 1 s, although the pair's link has been whole for 15 s */
};

static bool is_whole(const struct world *world, uint32_t a, uint32_t b)
{
	return !net_is_cut(world, a, b) && !net_is_cut(world, b, a);
}

static void add_faults(struct storm *storm)
{
	struct world *world = storm->world;
	uint32_t n = world->n_nodes, a = (uint32_t)prng_below(&storm->dice, n);
	uint32_t b = (uint32_t)prng_below(&storm->dice, n);

	if (prng_below(&storm->dice, 140000 / POLL_MS) < n * n) {
		storm->pairs[a][b].mends_ms =
			world->now_ms + 3000 + (int64_t)prng_below(&storm->dice, 45000);
		world_say(world, a, "is cut from n%u until %" PRId64, b + 1,
			  storm->pairs[a][b].mends_ms);
		if (prng_below(&storm->dice, 2))
			storm->pairs[b][a].mends_ms = storm->pairs[a][b].mends_ms;
	}
	if (prng_below(&storm->dice, 40000 / POLL_MS) == 0) {
		node_kill(world, &world->nodes[a], "killed");
		node_start(world, &world->nodes[a]);
	}
	for (uint32_t i = 0; i < n * n; i++)
		net_cut(world, i / n, i % n, world->now_ms < storm->pairs[i / n][i % n].mends_ms);
}

static void watch_pair(struct storm *storm, uint32_t a, uint32_t b)
{
	struct world *world = storm->world;
	struct storm_pair *pair = &storm->pairs[a][b];
	bool fails = !datagrams_request(world, &world->nodes[a], &world->nodes[b]);
	bool has_neighbour = false;

	for (uint32_t c = 0; c < world->n_nodes; c++)
		has_neighbour |= is_whole(world, a, c) && is_whole(world, c, b);
	pair->whole_ms = is_whole(world, a, b) ? pair->whole_ms + POLL_MS : 0;
	pair->curable_ms = fails && has_neighbour ? pair->curable_ms + POLL_MS : 0;
	pair->needless_ms = fails && pair->whole_ms > 15000 ? pair->needless_ms + POLL_MS : 0;
	storm->n_failed += fails;
	storm->n_long += pair->curable_ms == 5000;
	storm->n_needless += pair->needless_ms == 1000;
	if (pair->curable_ms == 5000 || pair->needless_ms == 1000)
		world_say(world, a, "has no path to n%u for too long", b + 1);
}

static struct storm play_storm(struct world *world, bool uses_relays, bool encrypts)
{
	struct storm storm = { begin_twin(world, uses_relays, encrypts) };

	prng_seed(&storm.dice, world->options.seed);
	for (int i = 0; i < 600000 / POLL_MS && !storm.world->failed; i++) {
		add_faults(&storm);
		pass(storm.world, POLL_MS);
		for (uint32_t a = 0; a < world->n_nodes; a++)
			for (uint32_t b = 0; b < a; b++)
				watch_pair(&storm, a, b);
	}
	end_twin(world, storm.world);
	return storm;
}

static void tell_storm(struct world *world)
{
	for (int encrypts = 0; encrypts <= 1; encrypts++) {
		struct storm with = play_storm(world, true, encrypts);
		struct storm without = play_storm(world, false, encrypts);

		printf("%s: %u long and %u needless outages; %u requests fail, %u without relays\n",
		       encrypts ? "WireGuard" : "in clear", with.n_long, with.n_needless,
		       with.n_failed, without.n_failed);
		expect(world, with.n_long <= 1, "pairs with a common neighbour stay apart");
		expect(world, with.n_needless == 0, "a pair with a whole link loses its traffic");
		expect(world, with.n_failed < without.n_failed, "relays do harm");
	}
}

const struct story twins[] = {
	{ "partial-faults", "loss by chance, flow, size and protocol", 4, tell_partial_faults },
	{ "storm", "cuts come and go, and agents restart", 5, tell_storm },
	{ "storm-8", "the same among more nodes", NODES_MAX, tell_storm },
	{ 0 },
};
