/* SPDX-License-Identifier: Apache-2.0 */
/* Stories of paths (protocol.md 2.13): faults that only probes find, and silence that is none. */
#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/array.h"
#include "core/private.h"
#include "datagrams.h"
#include "inspect.h"
#include "network.h"
#include "random.h"
#include "script.h"
#include "traffic.h"

enum { VICTIM = 3, OTHER = 2, LIAR = 4, POLL_MS = 250, FULL = 1450 };

static void start_probing(struct world *world)
{
	world->climate.probes = 1;
	world->same_peers = true;
	start_all(world);
	traffic_watch_all(world, true);
	pass(world, 15000);
}

static const struct peer *path_of(struct world *world, uint32_t from, uint32_t to)
{
	return peers_find(&nth(world, from)->core->route.peers, &nth(world, to)->uid);
}

static enum path_state state_of(struct world *world, uint32_t from, uint32_t to)
{
	const struct peer *peer = path_of(world, from, to);

	return peer ? peer->verdict.state : PATH_UNKNOWN;
}

static void limit_pair(struct world *world, uint32_t from, uint32_t to, uint16_t largest)
{
	datagrams_limit(world, from - 1, to - 1, largest);
}

static void limit_node(struct world *world, uint32_t n, enum unreachable directions,
		       uint16_t largest)
{
	for (uint32_t other = 1; other <= world->n_nodes; other++) {
		if (directions & UNREACHABLE_IN)
			limit_pair(world, other, n, largest);
		if (directions & UNREACHABLE_OUT)
			limit_pair(world, n, other, largest);
	}
}

/* What the first fault in a node's status must be. A member that is NULL matches anything. */
struct expected_fault {
	enum fault_code code;
	const char *node, *from, *to;
	const char
		*values; /* for fnmatch(): the names and numbers in its text, without the words */
};

#define NO_FAULT   ((struct expected_fault){ FAULT_NONE })
#define FAULT(...) ((struct expected_fault){ __VA_ARGS__ })

static bool fits(const char *pattern, const char *text)
{
	return !pattern || (text && fnmatch(pattern, text, 0) == 0);
}

static bool is_expected(Weft__Local__Fault fault, struct expected_fault expected)
{
	return fault.code == expected.code && fits(expected.node, fault.node) &&
	       fits(expected.from, fault.from) && fits(expected.to, fault.to) &&
	       fits(expected.values, fault.what);
}

static bool says(struct node *node, struct expected_fault expected)
{
	return is_expected(datagrams_verdict(node), expected);
}

/* Returns how long it took until all nodes said so. */
static int64_t await_verdict(struct world *world, struct expected_fault expected, int64_t within_ms)
{
	int64_t from_ms = world->now_ms;

	for (uint32_t n = 1; n <= world->n_nodes && !world->failed;) {
		if (!nth(world, n)->core || says(nth(world, n), expected)) {
			n++;
			continue;
		}
		if (world->now_ms - from_ms >= within_ms)
			world_violation(world, "story", "n%u says '%s', not '%s'", n,
					datagrams_verdict(nth(world, n)).what,
					fault_code_name(expected.code));
		pass(world, POLL_MS);
		n = 1;
	}
	world_say(world, 0, "after %" PRId64 " ms all say: %s", world->now_ms - from_ms,
		  fault_code_name(expected.code));
	return world->now_ms - from_ms;
}

static void expect_verdict(struct world *world, struct expected_fault expected)
{
	(void)await_verdict(world, expected, DATAGRAMS_NOTICED_MS);
}

static void pass_faultless(struct world *world, int64_t ms)
{
	for (; ms > 0 && !world->failed; ms -= POLL_MS) {
		pass(world, POLL_MS);
		datagrams_expect_no_fault(world, 0);
	}
}

static void expect_hint(struct world *world)
{
	datagrams_mend_all(world);
	expect_verdict(world, NO_FAULT);
	pass_faultless(world, 12000);
}

static uint64_t count_records(struct world *world)
{
	uint64_t sum = 0;

	for (uint32_t n = 1; n <= world->n_nodes; n++)
		sum += nth(world, n)->core->member.gossip.version;
	return sum;
}

/* ---- faults */

static void tell_unreachable_node(struct world *world)
{
	static const struct expected_fault faults[] = {
		[UNREACHABLE_IN] = { FAULT_DEAF, "n3" },
		[UNREACHABLE_OUT] = { FAULT_MUTE, "n3" },
		[UNREACHABLE_BOTH] = { FAULT_CUT_OFF, "n3" },
	};

	start_probing(world);
	for (enum unreachable unreachable = UNREACHABLE_IN; unreachable <= UNREACHABLE_BOTH;
	     unreachable++) {
		uint64_t records;

		limit_node(world, VICTIM, unreachable, 0);
		expect_verdict(world, faults[unreachable]);
		pass(world, 20000);
		records = count_records(world);
		pass(world, 70000);
		expect(world, says(nth(world, 1), faults[unreachable]), "the fault is forgotten");
		expect(world, count_records(world) == records, "a lasting fault makes new records");
		expect_hint(world);
	}
}

static void tell_unreachable_ends(struct world *world)
{
	start_probing(world);
	limit_node(world, 1, UNREACHABLE_OUT, 0);
	limit_node(world, 2, UNREACHABLE_OUT, 0);
	expect_verdict(world, FAULT(FAULT_MUTE));
	expect_hint(world);
	limit_node(world, 1, UNREACHABLE_IN, 0);
	limit_node(world, 2, UNREACHABLE_IN, 0);
	expect_verdict(world, FAULT(FAULT_DEAF));
	limit_node(world, 3, UNREACHABLE_IN, 0);
	expect_verdict(world, FAULT(FAULT_ALL_UNREACHABLE));
	expect_hint(world);
}

static uint32_t unlinked_peer(struct world *world, uint32_t n)
{
	uint32_t peer = n - 1;

	while (peer > 1 && conns_with(&nth(world, n)->core->member.conns, &nth(world, peer)->uid))
		peer--;
	return peer;
}

static void tell_unreachable_pair(struct world *world)
{
	uint32_t last = world->n_nodes, peer;
	char from[16], to[16];

	start_probing(world);
	peer = unlinked_peer(world, last);
	limit_pair(world, last, peer, 0);
	snprintf(from, sizeof(from), "n%u", last);
	snprintf(to, sizeof(to), "n%u", peer);
	expect_verdict(world, FAULT(FAULT_UNREACHABLE, .from = from, .to = to));
	pass(world, 15000);
	expect(world,
	       path_of(world, last, peer)->verdict.unreachable == UNREACHABLE_OUT &&
		       path_of(world, peer, last)->verdict.unreachable == UNREACHABLE_IN,
	       "the two ends do not know the direction");
	expect_hint(world);
	limit_pair(world, last, peer, 0);
	limit_pair(world, peer, last, 0);
	expect_verdict(world, FAULT(FAULT_UNREACHABLE));
	pass(world, 15000);
	expect(world,
	       path_of(world, last, peer)->verdict.unreachable == UNREACHABLE_BOTH &&
		       path_of(world, peer, last)->verdict.unreachable == UNREACHABLE_BOTH,
	       "the two ends do not know that both directions fail");
	expect_hint(world);
}

static void expect_mtu(struct world *world, uint32_t from, uint32_t to, uint16_t mtu)
{
	expect(world,
	       route_mtu_to(&nth(world, from)->core->route, &nth(world, to)->uid) == (mtu ?: FULL),
	       "another MTU was learnt");
	expect(world, !path_of(world, from, to)->tcp.is_lost, "an MTU hole counts against TCP");
}

static void tell_small(struct world *world)
{
	static const uint16_t sizes[] = { 1350, FULL - 1, 1000, PATH_MTU_MIN };
	char values[64];

	start_probing(world);
	for (size_t i = 0; i < ARRAY_SIZE(sizes); i++) {
		limit_node(world, VICTIM, UNREACHABLE_IN, sizes[i]);
		snprintf(values, sizeof(values), "* %u *n?*n3*", sizes[i]);
		expect_verdict(world, FAULT(FAULT_SMALL_PACKETS, .values = values));
		pass(world, 12000);
		expect_mtu(world, 1, VICTIM, sizes[i]);
		expect_mtu(world, VICTIM, 1, 0);
	}
	expect_hint(world);
	expect_mtu(world, 1, VICTIM, 0);
	limit_node(world, VICTIM, UNREACHABLE_OUT, 1300);
	expect_verdict(world, FAULT(FAULT_SMALL_PACKETS, "n3",
				    .values = "* 1300 *n3*n[0-9]*n[0-9]*n[0-9]*"));
	node_kill(world, nth(world, 1), "killed");
	pass(world, 30000);
	expect_mtu(world, VICTIM, 1, 1300);
	expect_hint(world);
}

static void tell_small_to_many(struct world *world)
{
	start_probing(world);
	limit_node(world, VICTIM, UNREACHABLE_OUT, 1300);
	expect_verdict(world,
		       FAULT(FAULT_SMALL_PACKETS, "n3", .values = "* 1300 *n3*n[0-9]*n[0-9]* 2 *"));
	expect_hint(world);
}

/* The last record of a dead node names a fault for ever. */
static void tell_dead_witness(struct world *world)
{
	start_probing(world);
	pass(world, DETECTOR_MUTE_MS);
	limit_node(world, VICTIM, UNREACHABLE_IN, 0);
	expect_verdict(world, FAULT(FAULT_DEAF, "n3"));
	pass(world, 15000);
	node_crash(world, nth(world, VICTIM), false);
	expect_verdict(world, NO_FAULT);
	pass(world, 10000);
	expect(world, state_of(world, 1, VICTIM) == PATH_SILENT, "a dead node's path is judged");
	for (int i = 0; i < 70000 / POLL_MS; i++) {
		pass(world, POLL_MS);
		expect(world,
		       path_of(world, 1, VICTIM)->direction_test.state == DIRECTION_TEST_NONE,
		       "a suspected node is dialled for a direction test");
	}
}

static void tell_sample(struct world *world)
{
	uint64_t records, dials;

	start_probing(world);
	pass(world, 10000);
	records = count_records(world);
	limit_node(world, VICTIM, UNREACHABLE_IN, 0);
	expect_verdict(world, FAULT(FAULT_DEAF, "n3"));
	pass(world, 10000);
	dials = world->counters.dials;
	pass(world, 20000);
	expect(world, world->counters.dials - dials < 10, "a known fault is tried again and again");
	expect(world, count_records(world) - records < world->n_nodes / 2,
	       "most nodes repeat a known fault");
	datagrams_mend_all(world);
	expect_verdict(world, NO_FAULT);
	/* Between two samples, these two are all the paths that the node has measured. */
	limit_pair(world, 1, VICTIM, 0);
	limit_pair(world, OTHER, VICTIM, 0);
	for (int i = 0; i < 60 && !world->failed; i++) {
		for (uint32_t n = 1; n <= OTHER; n++)
			if (!path_of(world, VICTIM, n))
				peers_sample(&nth(world, VICTIM)->core->route, &nth(world, n)->uid,
					     0);
		pass(world, 500);
		expect(world, !nth(world, VICTIM)->core->route.faults.unreachable_from_all,
		       "two unreachable paths make a node blame itself");
	}
	expect(world, state_of(world, VICTIM, 1) == PATH_UNREACHABLE,
	       "a fault has left the sample");
}

/* ---- loss, TCP and cuts */

static void expect_one_fault(struct world *world)
{
	for (uint32_t n = 1; n <= world->n_nodes; n++) {
		Weft__Local__Status report = WEFT__LOCAL__STATUS__INIT;

		report_faults(&nth(world, n)->core->status, &report);
		expect(world, report.n_faults == 1, "one cause is not one fault");
	}
}

/* Loss is random, so one run in a hundred may be late. */
static void time_loss(struct world *world, struct loss loss, int64_t within_ms, int runs)
{
	int64_t sum_ms = 0, worst_ms = 0;
	int n_late = 0;

	for (int run = 0; run < runs && !world->failed; run++) {
		int64_t ms;

		world->datagrams->loss = loss;
		ms = await_verdict(world, FAULT(FAULT_PACKET_LOSS), 3 * within_ms);
		sum_ms += ms;
		worst_ms = ms > worst_ms ? ms : worst_ms;
		n_late += ms > within_ms;
		pass(world, 5000);
		datagrams_mend_all(world);
		expect_verdict(world, NO_FAULT);
		pass(world, 10000 + run * 130 % 4000);
	}
	printf("%u%% loss is named in %" PRId64 " ms, at worst %" PRId64 "; %d of %d are late\n",
	       loss.per_mille / 10, sum_ms / runs, worst_ms, n_late, runs);
	expect(world, n_late <= runs / 100, "loss is named too late");
}

static void tell_loss_times(struct world *world)
{
	start_probing(world);
	time_loss(world, (struct loss){ 1, 2, 50 }, 60000, 200);
	time_loss(world, (struct loss){ 1, 2, 300 }, 20000, 100);
	time_loss(world, (struct loss){ 1, 2, 300, true }, 20000, 100);
	time_loss(world, (struct loss){ 1, 2, 400, true, true }, 90000, 20);
}

static void tell_lasting_loss(struct world *world)
{
	static const uint32_t percents[] = { 5, 30, 50 };

	start_probing(world);
	for (size_t i = 0; i < ARRAY_SIZE(percents); i++) {
		uint64_t records;
		uint32_t measured;

		world->datagrams->loss = (struct loss){ 1, 2, 10 * percents[i], true };
		pass(world, 90000);
		records = count_records(world);
		for (int s = 0; s < 1800; s++) {
			pass(world, 1000);
			expect(world, state_of(world, 1, 2) == PATH_LOSSY, "loss has another name");
		}
		measured = path_of(world, 1, 2)->verdict.loss_percent;
		expect(world, measured + 4 >= percents[i] && measured <= percents[i] + 4,
		       "the rate is wrong");
		expect(world, count_records(world) - records <= 4, "lasting loss floods records");
		expect_hint(world);
	}
}

static void tell_flapping(struct world *world)
{
	start_probing(world);
	for (int s = 0; s < 300; s++) {
		world->datagrams->loss.per_mille = s % 5 < 2 ? 1000 : 0;
		pass(world, 1000);
		expect(world, s < 45 || state_of(world, 1, 2) == PATH_LOSSY,
		       "outages do not add up");
	}
	expect_hint(world);
}

/* A switch does this if two machines have one MAC address. A loss of 2 % neither raises nor lowers
 * the score of the loss test. */
static void tell_almost_dead(struct world *world)
{
	start_probing(world);
	for (int i = 0; i < 30 && !world->failed; i++) {
		limit_pair(world, 1, 2, 0);
		pass(world, DATAGRAMS_NOTICED_MS);
		datagrams_mend_all(world);
		for (int ms = 0; ms < 10000 && path_of(world, 1, 2)->prober.is_silent; ms++)
			pass(world, 1);
		limit_pair(world, 1, 2, 0);
		for (int s = 0; s < 20; s++) {
			pass(world, 1000);
			expect(world, path_of(world, 1, 2)->verdict.unreachable,
			       "one answer ends a fault");
		}
		datagrams_mend_all(world);
		world->datagrams->loss = (struct loss){ 1, 2, 20 };
		pass(world, 15000);
		expect(world, !path_of(world, 1, 2)->verdict.unreachable,
		       "a light loss hides the repair");
	}
}

static void pass_lossy(struct world *world, int64_t ms)
{
	for (; ms > 0; ms -= POLL_MS) {
		pass(world, POLL_MS);
		expect(world, says(nth(world, 1), FAULT(FAULT_PACKET_LOSS)),
		       "the report of loss ends too early");
	}
}

/* With a duplicate MAC address, a lossy path also goes silent for several seconds, and TCP stalls
 * with it, so the direction test gives no result. */
static void tell_lossy_then_silent(struct world *world)
{
	struct loss heavy = { 1, 2, 300 };

	start_probing(world);
	for (int lucky_ms = 0; lucky_ms <= 4000; lucky_ms += 4000) {
		world->datagrams->loss = heavy;
		pass(world, 60000);
		datagrams_mend_all(world);
		pass_lossy(world, lucky_ms);
		cut_pair(world, 1, 2);
		pass_lossy(world, 8000);
		net_mend_all(world);
		pass_lossy(world, 5000);
		expect_verdict(world, NO_FAULT);
	}
	world->datagrams->loss = heavy;
	pass(world, 60000);
	node_kill(world, nth(world, 2), "killed");
	pass(world, 60000);
	expect(world, !path_of(world, 1, 2)->verdict.is_faulty, "a dead node still loses packets");
}

static void tell_lossy_node(struct world *world)
{
	static const struct {
		struct loss loss;
		struct expected_fault expected;
	} cases[] = {
		{ { VICTIM, 0, 50 }, { FAULT_PACKET_LOSS, "n3", .values = "*n3*n[0-9]*" } },
		{ { 0, VICTIM, 50 }, { FAULT_PACKET_LOSS, "n3", .values = "*n[0-9]*n3*" } },
		{ { VICTIM, 0, 300, true }, { FAULT_PACKET_LOSS, "n3" } },
	};

	start_probing(world);
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		world->datagrams->loss = cases[i].loss;
		(void)await_verdict(world, cases[i].expected, i < 2 ? 60000 : 20000);
		pass(world, 30000);
		expect_one_fault(world);
		datagrams_mend_all(world);
		pass(world, 15000); /* calm probes must first give a reason to hurry */
		expect_hint(world);
	}
	world->datagrams->no_tcp = VICTIM;
	(void)await_verdict(world, FAULT(FAULT_TCP_LOST, "n3"), 60000);
	pass(world, 40000);
	expect_one_fault(world);
	expect_hint(world);
}

static void cut_and_mend(struct world *world, uint32_t a, uint32_t b)
{
	cut_pair(world, a, b);
	expect_verdict(world, FAULT(FAULT_UNREACHABLE));
	pass(world, 100000);
	expect_one_fault(world);
	net_mend_all(world);
	expect_hint(world);
}

static void tell_cut_pair(struct world *world)
{
	start_probing(world);
	for (uint32_t n = 2; n <= world->n_nodes; n += 1 + n / 3)
		cut_and_mend(world, 1, n);
}

static void tell_busy_pair(struct world *world)
{
	struct bitmap blocks = { 0 };
	uint32_t peer = 2;

	start_probing(world);
	while (path_of(world, 1, peer) || path_of(world, peer, 1))
		peer++;
	bitmap_set(&blocks, (nth(world, peer)->kernel.overlay_ip -
			     nth(world, 1)->core->node.settings.range.ip) /
				    BLOCK_SIZE);
	for (int i = 0; i < 8; i++) {
		node_feed(world, nth(world, 1),
			  &(struct event){ EVENT_TRAFFIC, .busy_blocks = &blocks });
		pass(world, PEERS_REVIEW_MS);
		expect(world, state_of(world, 1, peer) == PATH_REACHABLE,
		       "traffic is not followed");
	}
	bitmap_done(&blocks);
	cut_and_mend(world, 1, peer);
}

static void tell_idle_cost(struct world *world)
{
	world->climate.relays = 1;
	start_probing(world);
	for (int jumbo = 0; jumbo <= 1; jumbo++) {
		uint64_t bytes;

		pass(world, 20000);
		bytes = world->datagrams->n_bytes;
		pass(world, 180000);
		bytes = (world->datagrams->n_bytes - bytes) / 180 / world->n_nodes;
		printf("probes of %u nodes with MTU %u: %" PRIu64 " bytes a second and node\n",
		       world->n_nodes, nth(world, 1)->mtu, bytes);
		/* Gossip and the longer headers of IPv6 need the rest of the 5 and 20 KB/s. */
		expect(world, bytes < (world->n_nodes <= 8 ? 4290 : 17800), "probes cost too much");
		for (uint32_t n = 1; n <= world->n_nodes; n++) {
			nth(world, n)->mtu = 9000;
			node_underlay_changed(world, nth(world, n));
		}
	}
}

static void report_kernel(struct world *world, uint32_t n, const char *firewall)
{
	struct kernel_report report = { 0 };

	snprintf(report.firewall.fact, sizeof(report.firewall.fact), "%s", firewall);
	node_feed(world, nth(world, n), &(struct event){ .type = EVENT_KERNEL, .kernel = &report });
}

static void tell_kernel(struct world *world)
{
	static const struct expected_fault firewall = { FAULT_FIREWALL, "n3" };
	uint64_t records;

	start_probing(world);
	records = count_records(world);
	report_kernel(world, VICTIM, "open it");
	expect(world, says(nth(world, VICTIM), firewall), "a node hides its own trouble");
	pass(world, HEALTH_ANNOUNCE_MS - 1);
	report_kernel(world, VICTIM, "");
	pass_faultless(world, 5000);
	expect(world, count_records(world) == records, "a short trouble is flooded");
	report_kernel(world, VICTIM, "open it");
	expect_verdict(world, firewall);
	report_kernel(world, VICTIM, "");
	expect_verdict(world, NO_FAULT);
}

/* ---- no faults */

static void freeze(struct world *world, uint32_t n, int64_t ms)
{
	nth(world, n)->frozen_until_ms = world->now_ms + ms;
}

static void tell_away(struct world *world)
{
	start_probing(world);
	for (int64_t ms = 700; ms < 16000; ms += 900) {
		freeze(world, VICTIM, ms);
		pass_faultless(world, ms + 1250);
		node_kill(world, nth(world, OTHER), "killed");
		pass_faultless(world, ms);
		start(world, OTHER);
	}
	for (uint32_t n = 1; n < world->n_nodes; n++)
		net_cut(world, n, 0, true);
	pass_faultless(world, 40000);
	expect(world, state_of(world, 1, OTHER) == PATH_SILENT, "the cut is not noticed");
	net_mend_all(world);
	pass_faultless(world, 20000);
	expect(world, state_of(world, 1, OTHER) == PATH_REACHABLE, "the path is not whole");
}

/* n1 does not hear n2. Returns what n1's first direction test makes of it. */
static uint8_t try_path(struct world *world, uint32_t stalled)
{
	uint8_t unreachable;

	limit_pair(world, 2, 1, 0);
	for (int ms = 0;
	     ms < 20000 && path_of(world, 1, 2)->direction_test.state != DIRECTION_TEST_ASKED;
	     ms += 10)
		pass(world, 10);
	pass(world, 100);
	if (stalled)
		freeze(world, stalled, 1700);
	pass(world, 6000);
	unreachable = path_of(world, 1, 2)->verdict.unreachable;
	datagrams_mend_all(world);
	pass(world, 15000);
	return unreachable;
}

static bool falsify_question(struct world *world, struct node *liar, const struct node *to,
			     struct message *message, void *context)
{
	(void)context;
	(void)world;
	(void)liar;
	(void)to;
	if (message->type == MESSAGE_DIRECTION_TEST)
		message->direction_test.ends++;
	return true;
}

static void tell_void_direction_tests(struct world *world)
{
	start_probing(world);
	expect(world, try_path(world, 0) == UNREACHABLE_IN, "a direction test finds nothing");
	expect(world, !try_path(world, 1), "a direction test counts although the asker stalled");
	expect(world, !try_path(world, 2), "a direction test counts although the peer stalled");
	liar_rewrite(nth(world, 1), falsify_question, NULL);
	expect(world, !try_path(world, 0), "a direction test counts although a record is old");
}

static void pass_unblamed(struct world *world, int64_t ms)
{
	for (; ms > 0 && !world->failed; ms -= POLL_MS) {
		pass(world, POLL_MS);
		expect(world,
		       state_of(world, 1, OTHER) != PATH_UNREACHABLE &&
			       state_of(world, OTHER, 1) != PATH_UNREACHABLE,
		       "an overloaded agent is taken for a broken path");
	}
}

/* n1 reads so slowly that its socket overflows, and n2's datagrams happen to be the ones dropped.
 * Its timers are punctual all the same. */
static void tell_full_socket(struct world *world)
{
	start_probing(world);
	world->datagrams->slow_reader = 1;
	limit_pair(world, OTHER, 1, 0);
	pass_unblamed(world, 40000);
	world->datagrams->slow_reader = 0;
	pass(world, DATAGRAMS_NOTICED_MS);
	expect(world, state_of(world, 1, OTHER) == PATH_UNREACHABLE, "a real fault stays hidden");
}

static bool vouch_for_all(struct world *world, struct node *liar, const struct node *to,
			  struct message *message, void *context)
{
	(void)context;
	(void)world;
	(void)liar;
	(void)to;
	if (message->type == MESSAGE_HELPER)
		message->helper.reachable = message->helper.answer;
	return true;
}

/* An overloaded agent answers some nodes in time, but not others. To imitate that, n2 is stopped
 * while n1 and n3 tell each other that they reach it. */
static void tell_slow_peer(struct world *world)
{
	start_probing(world);
	liar_rewrite(nth(world, 1), vouch_for_all, NULL);
	liar_rewrite(nth(world, 3), vouch_for_all, NULL);
	freeze(world, OTHER, 100000);
	pass_unblamed(world, 110000);
}

static void tell_lossy(struct world *world)
{
	start_probing(world);
	world->datagrams->loss.per_mille = 5;
	pass_faultless(world, 600000);
	world->datagrams->loss.per_mille = 0;
	for (uint32_t ms = 150; ms < 1000; ms += 600) {
		world->datagrams->delay_ms = ms;
		pass_faultless(world, 40000);
		expect(world, state_of(world, 1, OTHER) == PATH_REACHABLE, "delay is a fault");
	}
	world->datagrams->delay_ms = 0;
	/* An outage, as while a route changes, at each phase of the trains. */
	for (int i = 0; i < 40; i++) {
		world->datagrams->loss.per_mille = i % 2 ? 1000 : 500;
		pass_faultless(world, 2000);
		world->datagrams->loss.per_mille = 0;
		pass_faultless(world, 15250);
	}
}

/* An agent of the previous version, or one whose port is taken. And an interface that is smaller,
 * and says so. */
static void tell_unlike(struct world *world)
{
	start_probing(world);
	node_stop(world, nth(world, VICTIM));
	world->climate.probes = 0;
	start(world, VICTIM);
	world->climate.probes = 1;
	nth(world, OTHER)->mtu = 1400;
	node_underlay_changed(world, nth(world, OTHER));
	pass_faultless(world, 40000);
	expect(world, !path_of(world, 1, VICTIM), "an agent that answers no probes is probed");
	expect(world, path_of(world, 1, OTHER)->verdict.size == 1350,
	       "probes exceed the peer's MTU");
}

/* ---- liars */

/* Another member knows all nonces and addresses, but not the pair's key. */
static void tell_forgeries(struct world *world)
{
	struct datagram probe = { DATAGRAM_PROBE };

	start_probing(world);
	for (int is_forged = 0; is_forged <= 1; is_forged++) {
		uint64_t sent = world->datagrams->n_sent;

		datagrams_forge(world, nth(world, is_forged ? LIAR : OTHER), nth(world, OTHER),
				nth(world, 1), probe);
		expect(world, world->datagrams->n_sent - sent == !is_forged,
		       "a false probe is answered, or a true one is not");
	}
	limit_pair(world, OTHER, 1, 0);
	for (int i = 0; i < DATAGRAMS_NOTICED_MS / POLL_MS; i++) {
		struct datagram forged = { i % 2 ? DATAGRAM_ANSWER : DATAGRAM_BEACON,
					   .answer.number =
						   path_of(world, 1, OTHER)->prober.number - 1 };

		datagrams_forge(world, nth(world, LIAR), nth(world, OTHER), nth(world, 1), forged);
		pass(world, POLL_MS);
	}
	expect(world, path_of(world, 1, OTHER)->verdict.unreachable == UNREACHABLE_IN,
	       "forged answers hide a fault");
}

static void tell_lying_record(struct world *world)
{
	struct path_fault faults[PATH_FAULTS_MAX];
	struct member_update update = { .version = 1000 };
	struct node *liar = nth(world, LIAR);

	start_probing(world);
	for (uint32_t i = 0; i < PATH_FAULTS_MAX; i++)
		faults[i] = (struct path_fault){ .peer = nth(world, 1 + i % world->n_nodes)->uid,
						 .minute = UINT32_MAX,
						 .mtu = 100 };
	faults[0].peer.b[0]++;
	update.uid = liar->uid;
	update.incarnation = liar->incarnation;
	gossip_own_body(&liar->core->member, &update.body);
	update.body.n_faults = PATH_FAULTS_MAX;
	update.body.faults = faults;
	(void)liar_send_record(world, liar, NULL, update);
	liar_rewrite(liar, liar_withhold_records, NULL);
	pass(world, 20);
	expect(world,
	       says(nth(world, 1), FAULT(FAULT_SMALL_PACKETS, .values = "* 100 *n4*n[0-9]*")),
	       "a lie blames paths that are not the liar's");
	expect_mtu(world, 1, LIAR, 0);
	expect(world, state_of(world, 1, LIAR) == PATH_REACHABLE, "hearsay changes a path");
	limit_pair(world, 1, OTHER, 0);
	pass(world, DATAGRAMS_NOTICED_MS);
	expect(world, says(nth(world, 1), FAULT(FAULT_UNREACHABLE, .from = "n1", .to = "n2")),
	       "a lie hides our own fault");
	update.version += 1000;
	update.body.overlay_ip = nth(world, VICTIM)->kernel.overlay_ip + 1;
	liar_rewrite(liar, NULL, NULL);
	(void)liar_send_record(world, liar, NULL, update);
	liar_rewrite(liar, liar_withhold_records, NULL);
	pass(world, PEERS_REVIEW_MS + 1000);
	expect(world, !path_of(world, 1, LIAR), "a liar has another node's pod probed");
}

static bool lists(struct node *node, struct expected_fault expected)
{
	Weft__Local__Status report = WEFT__LOCAL__STATUS__INIT;
	bool found = false;

	report_faults(&node->core->status, &report);
	for (size_t i = 0; i < report.n_faults; i++)
		found |= is_expected(*report.faults[i], expected);
	return found;
}

/* Each of the last eight says that its kernel is in trouble. */
static void tell_lying_crowd(struct world *world)
{
	start_probing(world);
	for (uint32_t n = world->n_nodes - 7; n <= world->n_nodes; n++)
		report_kernel(world, n, "a lie");
	limit_pair(world, 1, OTHER, 0);
	pass(world, DATAGRAMS_NOTICED_MS);
	expect(world, lists(nth(world, 1), FAULT(FAULT_UNREACHABLE, .from = "n1", .to = "n2")),
	       "liars hide our unreachable path");
	limit_node(world, VICTIM, UNREACHABLE_IN, 0);
	pass(world, DATAGRAMS_NOTICED_MS);
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		expect(world, lists(nth(world, n), FAULT(FAULT_DEAF, "n3")),
		       "liars hide the cause of our unreachable path");
}

const struct story path_stories[] = {
	{ "unreachable-node", "UDP is blocked into a node, out of it, and both", 3,
	  tell_unreachable_node },
	{ "unreachable-node-12", "the same where most nodes have no connection with it", 12,
	  tell_unreachable_node },
	{ "unreachable-ends", "UDP is blocked on two nodes of three, then on all", 3,
	  tell_unreachable_ends },
	{ "unreachable-two", "the only path of a cluster is unreachable", 2,
	  tell_unreachable_pair },
	{ "unreachable-pair", "one path is unreachable, between nodes without a connection", 16,
	  tell_unreachable_pair },
	{ "unreachable-sample", "a deaf node among more peers than are probed", 110, tell_sample },
	{ "loss-times", "5 % of loss are named in 60 s, and 30 % in 20 s", 2, tell_loss_times },
	{ "lasting-loss", "loss is never taken for a cut or an MTU hole", 2, tell_lasting_loss },
	{ "flapping-link", "a link is dead for two seconds of five", 2, tell_flapping },
	{ "almost-dead", "a dead path works for a moment", 2, tell_almost_dead },
	{ "lossy-then-silent", "a lossy path goes silent for a while", 2, tell_lossy_then_silent },
	{ "lossy-node", "a node that loses packets or TCP is blamed once", 4, tell_lossy_node },
	{ "lossy-node-30", "the same with the most paths", 30, tell_lossy_node },
	{ "lossy-sample", "the same where paths are sampled", 50, tell_lossy_node },
	{ "cut-pair", "neither TCP nor UDP passes between two nodes", 3, tell_cut_pair },
	{ "cut-pair-30", "the same, mostly without a connection", 30, tell_cut_pair },
	{ "busy-pair", "a pair with traffic stays in the sample", 50, tell_busy_pair },
	{ "idle-probes", "the probes of a small cluster", 8, tell_idle_cost },
	{ "idle-probes-30", "those of the largest that probes all paths", 30, tell_idle_cost },
	{ "idle-sample", "those of a sample", 50, tell_idle_cost },
	{ "small-packets", "large packets are lost, and the size is found", 4, tell_small },
	{ "small-to-many", "of more than three nodes, the rest is counted", 5, tell_small_to_many },
	{ "dead-witness", "a deaf node dies, and its fault is no longer shown", 4,
	  tell_dead_witness },
	{ "kernel-trouble", "a lasting trouble of one kernel is shown everywhere", 4, tell_kernel },
	{ "silent-paths", "stopped, restarting and cut off agents tear no path", 4, tell_away },
	{ "void-direction-tests", "a stall or an old record makes a direction test void", 2,
	  tell_void_direction_tests },
	{ "a-full-socket", "an agent that reads too slowly blames no path", 3, tell_full_socket },
	{ "a-slow-peer", "a host that accepts connections is not cut off", 3, tell_slow_peer },
	{ "lossy-paths", "slight loss, delay and short outages are no fault", 4, tell_lossy },
	{ "unlike-peers", "a peer without probes, and one with a small MTU", 3, tell_unlike },
	{ "forged-probes", "forged datagrams get no answer and hide no fault", 4, tell_forgeries },
	{ "lying-faults", "a record with invented faults changes no path", 4, tell_lying_record },
	{ "lying-crowd", "eight liars push no fault of ours off the screen", 11, tell_lying_crowd },
	{ 0 },
};
