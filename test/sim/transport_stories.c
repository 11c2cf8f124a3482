/* SPDX-License-Identifier: Apache-2.0 */
/* Stories of encryption (protocol.md 3.13). wireguard.h has the rules that hold in all of them. */
#include <string.h>

#include "core/private.h"
#include "datagrams.h"
#include "script.h"
#include "wireguard.h"

enum { POLL_MS = 250, GAP_MS = 2000, MOVE_MS = 10000, PATIENCE_MS = 32000 };

static struct wg_host *host_of(struct world *world, uint32_t n)
{
	return wireguard_host(world, nth(world, n));
}

static struct wg_way *way_of(struct world *world, uint32_t from, uint32_t to)
{
	return wireguard_way(world, nth(world, from), nth(world, to));
}

static struct wg_facts facts_of(struct world *world, uint32_t from, uint32_t to)
{
	struct wg_facts facts = { 0 };

	if (nth(world, from)->core)
		wg_facts(&nth(world, from)->core->route, &nth(world, to)->uid, &facts);
	return facts;
}

static void restart_with(struct world *world, uint32_t n, enum encrypt_rule rule)
{
	host_of(world, n)->rule = rule;
	node_kill(world, nth(world, n), "killed with -9");
	pass(world, 300);
	start(world, n);
}

/* The kernel of `from` has this transport for `to`, and no other. */
static bool has_only(struct world *world, uint32_t from, uint32_t to, enum transport transport)
{
	const struct wg_way *way = way_of(world, from, to);

	return wireguard_carries(world, nth(world, from), nth(world, to), VIA_ROUTE) == transport &&
	       way->routed == (transport != TRANSPORT_NONE) &&
	       way->sealed == (transport != TRANSPORT_TUNNEL) && !way->standby &&
	       !way->wg.port == (transport != TRANSPORT_WG);
}

static void expect_pair(struct world *world, uint32_t a, uint32_t b, enum transport transport,
			int64_t within_ms)
{
	for (; !has_only(world, a, b, transport) || !has_only(world, b, a, transport);
	     within_ms -= POLL_MS) {
		if (within_ms <= 0)
			world_violation(world, "story",
					"n%u and n%u have not settled on transport %d", a, b,
					transport);
		if (world->failed)
			return;
		pass(world, POLL_MS);
	}
}

static void expect_all(struct world *world, enum transport transport, int64_t within_ms)
{
	for (uint32_t a = 1; a <= world->n_nodes; a++)
		for (uint32_t b = 1; b < a; b++)
			expect_pair(world, a, b, transport, within_ms);
}

static void pass_faultless(struct world *world, int64_t ms)
{
	for (; ms > 0 && !world->failed; ms -= POLL_MS) {
		pass(world, POLL_MS);
		datagrams_expect_no_fault(world, 0);
	}
}

static void start_with(struct world *world, enum encrypt_rule rule)
{
	if (!world->wireguard)
		wireguard_begin(world);
	world->same_peers = true;
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		host_of(world, n)->rule = rule;
	start_all(world);
}

static void start_lossless(struct world *world, enum encrypt_rule rule)
{
	start_with(world, rule);
	expect_all(world, rule == ENCRYPT_AUTO ? TRANSPORT_TUNNEL : TRANSPORT_WG, MOVE_MS);
	world->wireguard->lossless = true;
}

/* ---- rules */

static void expect_no_trace(struct world *world, uint32_t n)
{
	const struct core *core = nth(world, n)->core;
	struct member_body body;

	gossip_body(&core->member, members_by_uid(&core->member.members, &core->node.settings.uid),
		    &body);
	expect(world, !host_of(world, n)->up, "a device stays");
	expect(world, !body.wg.rule && !body.wg.key.port, "keys stay in the record");
	expect(world, !core->route.wg.pairs && !core->route.forwarding.nexthops.n_transports,
	       "pairs stay in memory");
}

static void tell_on_off(struct world *world)
{
	start_lossless(world, ENCRYPT_AUTO);
	restart_with(world, 1, ENCRYPT_ALL);
	pass_faultless(world, MOVE_MS);
	expect_pair(world, 1, 2, TRANSPORT_WG, 0);
	expect_pair(world, 2, 3, TRANSPORT_TUNNEL, 0);
	for (uint32_t n = 2; n <= world->n_nodes; n++)
		restart_with(world, n, ENCRYPT_ALL);
	pass_faultless(world, 2 * MOVE_MS);
	expect_all(world, TRANSPORT_WG, 0);
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		restart_with(world, n, ENCRYPT_AUTO);
	pass_faultless(world, MOVE_MS);
	expect_all(world, TRANSPORT_TUNNEL, 0);
	for (uint32_t n = 1; n <= world->n_nodes && !world->failed; n++)
		expect_no_trace(world, n);
}

static void tell_set(struct world *world)
{
	start_lossless(world, ENCRYPT_AUTO);
	set_for_all(world, SETTING_ENCRYPT, ENCRYPT_ALL);
	pass_faultless(world, MOVE_MS);
	expect_all(world, TRANSPORT_WG, 0);
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		restart_with(world, n, ENCRYPT_AUTO);
	pass_faultless(world, MOVE_MS);
	expect_all(world, TRANSPORT_WG, 0);
	set_for_all(world, SETTING_ENCRYPT, ENCRYPT_AUTO);
	pass_faultless(world, MOVE_MS);
	expect_all(world, TRANSPORT_TUNNEL, 0);
	for (uint32_t n = 1; n <= world->n_nodes && !world->failed; n++)
		expect_no_trace(world, n);
}

/* What `weftctl set encrypt all` does if the test fails. n2 has no WireGuard, n3 is behind a
 * firewall, and the agent of n4 is away, so that the restarted n1 has never seen its record. */
static void tell_trial(struct world *world)
{
	enum { TRIAL_MS = 21000 };

	start_lossless(world, ENCRYPT_AUTO);
	host_of(world, 2)->no_module = host_of(world, 3)->blocked = true;
	node_kill(world, nth(world, 4), "killed with -9");
	for (uint32_t n = 1; n <= 3; n++)
		node_kill(world, nth(world, n), "killed with -9");
	for (uint32_t n = 1; n <= 3; n++)
		start(world, n);
	pass(world, MOVE_MS);
	set_for_all(world, SETTING_ENCRYPT, ENCRYPT_ALL);
	pass(world, TRIAL_MS);
	expect(world, facts_of(world, 1, 4).blocker == BLOCKER_UNHEARD, "n4's record is known");
	set_for_all(world, SETTING_ENCRYPT, ENCRYPT_AUTO);
	pass(world, PATIENCE_MS);
	expect_all(world, TRANSPORT_TUNNEL, 0);
}

static void tell_trusted(struct world *world)
{
	wireguard_begin(world);
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		host_of(world, n)->trusted = (struct ip_prefix){ ip_from4(0xc6336400), 24 };
	start_with(world, ENCRYPT_AUTO);
	node_move(world, nth(world, 2), 0xc6336402);
	node_move(world, nth(world, 3), 0xc6336503);
	expect_pair(world, 1, 3, TRANSPORT_WG, 2 * MOVE_MS);
	expect_pair(world, 2, 3, TRANSPORT_WG, MOVE_MS);
	expect_pair(world, 1, 2, TRANSPORT_TUNNEL, MOVE_MS);
	restart_with(world, 2, ENCRYPT_ALL);
	expect_all(world, TRANSPORT_WG, MOVE_MS);
}

static void tell_public(struct world *world)
{
	struct node *mover = nth(world, 3);

	start_with(world, ENCRYPT_AUTO);
	expect_all(world, TRANSPORT_TUNNEL, MOVE_MS);
	node_move(world, mover, 0xc6336403);
	for (int ms = 0; ms < 2 * MOVE_MS; ms += 10) {
		struct ip known = members_vtep(
			members_by_uid(&nth(world, 1)->core->member.members, &mover->uid));

		expect(world,
		       mover->core->node.underlay.ip.b[0] != 0xc6 || facts_of(world, 3, 1).sealed,
		       "it sends in clear from a public address");
		expect(world, known.b[0] != 0xc6 || facts_of(world, 1, 3).sealed,
		       "a peer sends in clear to a public address");
		pass(world, 10);
	}
	expect_pair(world, 1, 3, TRANSPORT_WG, 0);
	expect_pair(world, 1, 2, TRANSPORT_TUNNEL, 0);
}

static void tell_no_module(struct world *world)
{
	wireguard_begin(world);
	host_of(world, 3)->no_module = true;
	start_with(world, ENCRYPT_AUTO);
	restart_with(world, 1, ENCRYPT_ALL);
	expect_pair(world, 1, 2, TRANSPORT_WG, MOVE_MS);
	expect_pair(world, 1, 3, TRANSPORT_NONE, PATIENCE_MS);
	expect(world, facts_of(world, 1, 3).blocker == BLOCKER_PEER_ERROR,
	       "the peer is not blamed");
	expect(world, facts_of(world, 3, 1).blocker == BLOCKER_OWN_ERROR,
	       "it does not blame itself");
	pass_faultless(world, 2 * MOVE_MS);
	restart_with(world, 1, ENCRYPT_AUTO);
	expect_pair(world, 1, 3, TRANSPORT_TUNNEL, 2000);
	restart_with(world, 1, ENCRYPT_ALL);
	expect_pair(world, 1, 3, TRANSPORT_NONE, PATIENCE_MS);
	restart_with(world, 2, ENCRYPT_ALL);
	host_of(world, 3)->no_module = false;
	kernel_pass_later(world, nth(world, 3), 1000);
	expect_all(world, TRANSPORT_WG, MOVE_MS);
}

static void tell_lost_device(struct world *world)
{
	start_with(world, ENCRYPT_AUTO);
	restart_with(world, 1, ENCRYPT_ALL);
	expect_all(world, TRANSPORT_WG, 2 * MOVE_MS);
	host_of(world, 2)->no_module = true;
	kernel_pass_later(world, nth(world, 2), 1000);
	expect_all(world, TRANSPORT_NONE, PATIENCE_MS + MOVE_MS);
	restart_with(world, 1, ENCRYPT_AUTO);
	pass(world, MOVE_MS);
	expect(world,
	       wireguard_carries(world, nth(world, 2), nth(world, 1), VIA_ROUTE) == TRANSPORT_NONE,
	       "a record alone makes a pair readable");
	expect_all(world, TRANSPORT_TUNNEL, PATIENCE_MS);
}

static void tell_blocked(struct world *world)
{
	start_lossless(world, ENCRYPT_AUTO);
	host_of(world, 2)->blocked = true;
	restart_with(world, 1, ENCRYPT_ALL);
	pass(world, PATIENCE_MS - 4000);
	expect(world, facts_of(world, 1, 2).blocker == BLOCKER_NO_ANSWER,
	       "the silence is not named");
	world->wireguard->lossless = false;
	pass(world, 4000);
	expect(world, way_of(world, 1, 2)->sealed && way_of(world, 2, 1)->sealed,
	       "a blocked port keeps the pair readable");
	host_of(world, 2)->blocked = false;
	expect_all(world, TRANSPORT_WG, 0);
}

static void tell_away(struct world *world)
{
	start_lossless(world, ENCRYPT_AUTO);
	node_kill(world, nth(world, 2), "killed with -9");
	restart_with(world, 1, ENCRYPT_ALL);
	pass(world, PATIENCE_MS - 4000);
	world->wireguard->lossless = false;
	pass(world, 4000);
	expect(world, has_only(world, 1, 2, TRANSPORT_NONE),
	       "an unheard peer keeps its readable route");
	start(world, 2);
	expect_all(world, TRANSPORT_WG, MOVE_MS);
}

static void tell_restarts(struct world *world)
{
	struct wg_way before;
	struct wg_pk pk;

	start_lossless(world, ENCRYPT_AUTO);
	restart_with(world, 1, ENCRYPT_ALL);
	expect_pair(world, 1, 2, TRANSPORT_WG, MOVE_MS);
	expect_pair(world, 1, 3, TRANSPORT_WG, MOVE_MS);
	before = *way_of(world, 1, 2);
	node_kill(world, nth(world, 2), "killed with -9");
	node_kill(world, nth(world, 3), "killed with -9");
	restart_with(world, 1, ENCRYPT_ALL);
	pass(world, PATIENCE_MS);
	start(world, 2);
	start(world, 3);
	pass(world, MOVE_MS);
	expect(world, memcmp(&before.wg, &way_of(world, 1, 2)->wg, sizeof(before.wg)) == 0,
	       "a restart changes the key");
	world->wireguard->lossless = false;
	pk = host_of(world, 2)->pk;
	node_crash(world, nth(world, 2), false);
	node_boot(world, nth(world, 2));
	start(world, 2);
	expect_pair(world, 1, 2, TRANSPORT_WG, MOVE_MS);
	expect(world, memcmp(&pk, &host_of(world, 2)->pk, sizeof(pk)) != 0,
	       "a key outlives a boot");
	node_kill(world, nth(world, 1), "killed with -9");
	disk_run_lost(nth(world, 1));
	start(world, 1);
	pass(world, MOVE_MS);
	expect_pair(world, 1, 2, TRANSPORT_WG, 0);
}

static void tell_replaced(struct world *world)
{
	struct uid old = nth(world, 3)->uid;

	start_with(world, ENCRYPT_ALL);
	expect_all(world, TRANSPORT_WG, MOVE_MS);
	node_crash(world, nth(world, 3), false);
	pass(world, 4 * MOVE_MS);
	forget(world, 3);
	pass(world, MOVE_MS);
	expect(world,
	       !way_of(world, 2, 3)->wg.port && !wg_find_pair(&nth(world, 2)->core->route.wg, &old),
	       "a forgotten node keeps its session");
	node_install_anew(world, nth(world, 3));
	node_boot(world, nth(world, 3));
	start(world, 3);
	expect_joined(world, 3);
	expect_all(world, TRANSPORT_WG, MOVE_MS);
	node_crash(world, nth(world, 3), false);
	node_install_anew(world, nth(world, 3));
	node_boot(world, nth(world, 3));
	start(world, 3);
	expect_joined(world, 3);
	expect_all(world, TRANSPORT_WG, MOVE_MS);
	expect(world, nth(world, 2)->core->route.wg.n == 3,
	       "the old key is a member still, and has no entry");
}

/* ---- rotation */

static void keep_answer(const struct answer *answer, void *context)
{
	*(struct answer *)context = *answer;
}

static void rotate(struct world *world, uint32_t n)
{
	static struct answer answer;
	struct request request = { .type = REQUEST_ROTATE, .client = STORY_CLIENT };

	answer = (struct answer){ 0 };
	memcpy(request.random, &world->now_ms, sizeof(world->now_ms));
	world->story_answered = keep_answer;
	world->story_context = &answer;
	world_say(world, n - 1, "weftctl rotate-key");
	node_feed(world, nth(world, n),
		  &(struct event){ .type = EVENT_REQUEST, .request = &request });
}

static void expect_answer(struct world *world, enum answer_code code, const char *named,
			  int64_t within_ms)
{
	const struct answer *answer = world->story_context;

	for (; within_ms > 0 && !answer->client; within_ms -= POLL_MS)
		pass(world, POLL_MS);
	if (answer->code != code || !strstr(answer->text, named))
		world_violation(world, "story", "rotate-key says '%s'; expected '%s' in it",
				answer->text, named);
}

static bool has_key(struct world *world, uint32_t n, const struct wg_pk *pk)
{
	return memcmp(&host_of(world, n)->pk, pk, sizeof(*pk)) == 0;
}

static void start_sealed(struct world *world)
{
	start_with(world, ENCRYPT_ALL);
	expect_all(world, TRANSPORT_WG, MOVE_MS);
	world->wireguard->all_sealed = true;
}

static void tell_rotation(struct world *world)
{
	struct wg_pk old;

	start_sealed(world);
	old = host_of(world, 1)->pk;
	rotate(world, 1);
	pass_faultless(world, GAP_MS);
	expect(world, !has_key(world, 1, &old), "the old key stays");
	expect_all(world, TRANSPORT_WG, 0);
	expect_answer(world, ANSWER_OK, "", MOVE_MS);
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		rotate(world, n);
	pass_faultless(world, GAP_MS);
	expect_all(world, TRANSPORT_WG, 0);
	pass_faultless(world, MOVE_MS);
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		expect(world, !nth(world, n)->core->route.wg.n_unacked,
		       "a peer still counts as cut off");
}

static void tell_rotation_away(struct world *world)
{
	start_sealed(world);
	node_kill(world, nth(world, 3), "killed with -9");
	rotate(world, 1);
	expect_answer(world, ANSWER_OK, "n3", PATIENCE_MS);
	expect_pair(world, 1, 2, TRANSPORT_WG, 0);
	expect(world, facts_of(world, 1, 3).key_unacked && !facts_of(world, 1, 2).key_unacked,
	       "n1 does not know who lacks its key");
	pass(world, MOVE_MS);
	start(world, 3);
	expect_all(world, TRANSPORT_WG, MOVE_MS);
	pass(world, MOVE_MS);
	expect(world, facts_of(world, 1, 3).blocker == BLOCKER_NONE, "n3 still counts as cut off");
}

/* The agent dies at each step of a rotation, and stays away until its peer has given up. */
static void tell_rotation_killed(struct world *world)
{
	start_sealed(world);
	for (uint32_t steps = 1; steps <= 12 && !world->failed; steps++) {
		struct wg_pk old = host_of(world, 1)->pk;
		bool was_replaced;

		nth(world, 1)->kill_after = steps;
		rotate(world, 1);
		pass(world, PATIENCE_MS + MOVE_MS);
		expect(world, !nth(world, 1)->core, "the agent was not killed");
		was_replaced = !has_key(world, 1, &old) ||
			       memcmp(&way_of(world, 2, 1)->wg.pk, &old, sizeof(old)) != 0;
		start(world, 1);
		pass(world, MOVE_MS);
		expect_all(world, TRANSPORT_WG, 0);
		expect(world, !was_replaced || !has_key(world, 1, &old), "the old key is back");
	}
}

/* ---- a liar */

static void tell_stolen_key(struct world *world)
{
	struct member_update update = { .version = 1000 };
	struct node *liar = nth(world, 3);

	start_lossless(world, ENCRYPT_ALL);
	world->wireguard->lossless = false;
	update.uid = liar->uid;
	update.incarnation = liar->incarnation;
	gossip_own_body(&liar->core->member, &update.body);
	update.body.wg = wg_own_part(&nth(world, 2)->core->route.wg);
	(void)liar_send_record(world, liar, NULL, update);
	liar_rewrite(liar, liar_withhold_records, NULL);
	for (int i = 0; i < 2 && !world->failed; i++) {
		pass(world, 3000);
		expect_pair(world, 1, 2, TRANSPORT_WG, 0);
		expect(world, has_only(world, 1, 3, TRANSPORT_NONE), "a stolen key is used");
		expect(world, facts_of(world, 1, 3).blocker == BLOCKER_FALSE_KEY,
		       "the liar is not named");
		restart_with(world, 1, ENCRYPT_ALL);
	}
}

/* ---- all at once */

static void strike(struct world *world)
{
	static const enum encrypt_rule rules[] = { ENCRYPT_AUTO, ENCRYPT_AUTO, ENCRYPT_AUTO,
						   ENCRYPT_ALL, ENCRYPT_ALL };
	uint32_t n = 1 + (uint32_t)world_choose(world, RNG_HOST, world->n_nodes);
	uint64_t what = world_choose(world, RNG_HOST, 4);

	if (what == 0)
		restart_with(world, n, rules[world_choose(world, RNG_HOST, 5)]);
	else if (what == 1 && !world->wireguard->lossless)
		rotate(world, n);
	else
		nth(world, n)->kill_after = 1 + (uint32_t)world_choose(world, RNG_HOST, 30);
}

static void pass_supervised(struct world *world, int64_t ms)
{
	for (; ms > 0 && !world->failed; ms -= POLL_MS) {
		pass(world, POLL_MS);
		for (uint32_t n = 1; n <= world->n_nodes; n++)
			if (!nth(world, n)->core)
				start(world, n);
	}
}

/* The storms are short: a pair that must be encrypted is cut if it cannot move for 30 s. Only
 * each third one has rotations, and may lose packets. */
static void tell_storms(struct world *world)
{
	start_lossless(world, ENCRYPT_AUTO);
	for (int round = 0; round < 12 && !world->failed; round++) {
		world->wireguard->lossless = round % 3 != 2;
		world->wireguard->pass_ms = (uint32_t)world_choose(world, RNG_KERNEL, 1500);
		world->datagrams->delay_ms = (uint32_t)world_choose(world, RNG_NET, 700);
		world->datagrams->loss_percent = 10;
		for (int i = 0; i < 8; i++) {
			strike(world);
			pass_supervised(world, 1 + (int64_t)world_choose(world, RNG_HOST, 2500));
		}
		world->wireguard->pass_ms = 0;
		world->datagrams->delay_ms = world->datagrams->loss_percent = 0;
		for (uint32_t n = 1; n <= world->n_nodes; n++)
			nth(world, n)->kill_after = 0;
		pass_supervised(world, PATIENCE_MS);
		for (uint32_t a = 1; a <= world->n_nodes; a++)
			for (uint32_t b = 1; b < a; b++)
				expect_pair(world, a, b,
					    host_of(world, a)->rule || host_of(world, b)->rule
						    ? TRANSPORT_WG
						    : TRANSPORT_TUNNEL,
					    MOVE_MS);
	}
}

const struct story transport_stories[] = {
	{ "encrypt-on-off", "encryption begins and ends without a lost packet", 3, tell_on_off },
	{ "encrypt-public", "a node that gets a public address encrypts at once", 3, tell_public },
	{ "encrypt-trusted", "a trusted public address counts as private", 3, tell_trusted },
	{ "encrypt-trial", "a rule that is taken back in time loses nothing", 4, tell_trial },
	{ "encrypt-no-module", "without WireGuard a pair is plain, or cut", 3, tell_no_module },
	{ "encrypt-lost-device", "a pair without a device goes back to off", 2, tell_lost_device },
	{ "encrypt-blocked", "a firewall cuts a pair at the deadline", 2, tell_blocked },
	{ "encrypt-away", "a peer without an agent is cut at the deadline", 2, tell_away },
	{ "encrypt-restarts", "keys outlive a process, but no boot", 3, tell_restarts },
	{ "encrypt-replaced", "a node is forgotten, and one is installed anew", 3, tell_replaced },
	{ "encrypt-rotation", "new keys, on one node and on all at once", 3, tell_rotation },
	{ "encrypt-rotation-away", "a peer cannot follow a new key", 3, tell_rotation_away },
	{ "encrypt-rotation-killed", "an agent dies while it replaces its key", 2,
	  tell_rotation_killed },
	{ "encrypt-stolen-key", "a liar publishes another node's key", 3, tell_stolen_key },
	{ "encrypt-set", "the cluster's rule comes and goes without loss", 3, tell_set },
	{ "encrypt-storms", "rules, kills and rotations at random", 3, tell_storms },
	{ 0 },
};
