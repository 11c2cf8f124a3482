/* SPDX-License-Identifier: Apache-2.0 */
/* Each step of a move between transports (protocol.md 3.13). The test plays the peers and the
 * kernel. */
#include "base/siphash.h"
#include "core/private.h"
#include "lib/harness.h"

enum { PEER = 2, OTHER = 3, FIRST_PROBE = 2000, PATIENCE = 31000 };

static struct harness harness;
static uint32_t last_link;
static uint64_t version;
static bool peers_are_deaf;

static struct wg_pair *pair_of(unsigned number)
{
	struct uid uid = uid_of(number);
	struct wg_pair *pair = wg_find_pair(&harness.core->route.wg, &uid);

	REQUIRE(pair);
	return pair;
}

static struct want_nexthop way_of(unsigned number)
{
	struct uid uid = uid_of(number);
	struct mac mac = uid_mac(&uid);
	struct want_nexthop nexthop;

	CHECK(harness.forward.nexthops.by_mac(harness.forward.nexthops.nexthops, &mac, &nexthop));
	return nexthop;
}

static uint32_t overlay_ip_of(unsigned number)
{
	struct uid uid = uid_of(number);

	return harness.settings.range.ip + 1 +
	       nexthops_first_of(&harness.core->route.forwarding.nexthops, &uid) * BLOCK_SIZE;
}

static void report(enum wg_trouble trouble)
{
	struct kernel_report kernel = { .serial = harness.forward.serial, .wg_trouble = trouble };

	kernel.wg_up = harness.forward.wg.wanted && !trouble;
	harness_step(&harness, (struct event){ .type = EVENT_KERNEL, .kernel = &kernel });
}

static void pass_with_kernel(int64_t ms)
{
	for (; ms > 0; ms -= 100) {
		report(WG_NO_TROUBLE);
		harness_wait(&harness, 100);
	}
	report(WG_NO_TROUBLE);
}

/* With the key of this number, proven for this member. 0: no key. */
static struct member_wg part_of(unsigned number, enum encrypt_rule rule, unsigned key)
{
	struct member_wg part = { .rule = rule };
	struct sign_key pair = sign_key_of(key);
	struct uid uid = uid_of(number);
	struct statement statement;

	wg_key_statement(&uid, &statement);
	if (key)
		part.key = (struct wg_claim){ pair.pk, sign_statement(&pair, &statement), 6786 };
	return part;
}

static void tell(unsigned number, struct member_wg part)
{
	struct member_update update = member_update_of(number, 1, ++version);
	struct arena arena;

	update.body.overlay_ip = overlay_ip_of(number);
	update.body.answers_probes = !peers_are_deaf;
	update.body.nic = (struct mac){ { 2, 0, 0, 0, 1, (uint8_t)number } };
	update.body.wg = part;
	arena_init(&arena, ARENA_UNLIMITED);
	harness_sign(&harness, &update, &arena);
	harness_receive_member(&harness, last_link, decode_member(update));
	arena_done(&arena);
}

static void join(unsigned number)
{
	last_link = harness_join(&harness, number);
	harness_receive(&harness, last_link,
			&(struct message){ .type = MESSAGE_COMMAND,
					   .command = acquire_of(number, 1, 1) });
}

static void begin(enum encrypt_rule rule)
{
	harness_init_alone(&harness);
	harness.settings.encrypt = rule;
	harness.settings.native_routing = true;
	harness.settings.probe_port = 6787;
	harness.settings.wg_port = 6786;
	harness_start(&harness);
	pass_with_kernel(100);
	join(OTHER);
	join(PEER);
	tell(PEER, part_of(PEER, ENCRYPT_AUTO, 0));
}

/* Returns the datagram that the core sends back; type 0: none. */
static struct datagram receive(struct datagram datagram)
{
	struct event event = { EVENT_DATAGRAM, harness.now, .datagram = &datagram };
	const struct actions *actions;
	struct datagram sent = { 0 };
	struct route_ctx *route = &harness.core->route;
	struct uid uid = uid_of(PEER);
	struct path_ends ends;

	REQUIRE(path_ends_find(route, &uid, &ends));
	datagram.sender = path_ends_block_of(route, overlay_ip_of(PEER));
	datagram.mac = siphash24(channel_to(route, &ends)->receive_key, "", 0);
	actions = core_step(harness.core, &event);
	for (size_t i = 0; i < actions->n; i++) {
		record_action(&harness, &actions->items[i]);
		if (actions->items[i].type == ACTION_DATAGRAM &&
		    actions->items[i].datagram->type == DATAGRAM_TRANSPORT_ANSWER)
			sent = *actions->items[i].datagram;
	}
	return sent;
}

static enum datagram_via via_of(enum transport transport)
{
	return transport == TRANSPORT_TUNNEL ? VIA_TUNNEL : VIA_WG;
}

static struct datagram probe(enum transport transport)
{
	return receive((struct datagram){ DATAGRAM_TRANSPORT_ASK, .transport.asked = transport,
					  .via = via_of(transport) });
}

static void answer(enum transport transport, enum transport theirs)
{
	receive((struct datagram){ DATAGRAM_TRANSPORT_ANSWER,
				   .transport = { pair_of(PEER)->attempt_id, transport, theirs },
				   .via = via_of(transport) });
}

static void move_to(enum transport transport)
{
	pass_with_kernel(FIRST_PROBE);
	answer(transport, transport);
	pass_with_kernel(100);
	answer(transport, transport);
	pass_with_kernel(1200);
}

static Weft__Local__Encryption status(void)
{
	return *report_gather(&harness.core->status, &(struct status_request){ 0 })->encryption;
}

static bool hint_has(const Weft__Local__Fault *fault, const char *words)
{
	return *fault->what && strstr(fault->next, words);
}

static void begin_move(void)
{
	begin(ENCRYPT_AUTO);
	tell(PEER, part_of(PEER, ENCRYPT_ALL, 100));
	pass_with_kernel(FIRST_PROBE);
}

TEST(without_a_rule_nothing_is_made)
{
	begin(ENCRYPT_AUTO);
	pass_with_kernel(1000);
	CHECK(!harness.core->route.wg.pairs && !harness.core->route.forwarding.nexthops.transports);
	CHECK(!harness.forward.wg.wanted && !harness.n_records[STORE_WG]);
	CHECK(instant_is_never(wg_deadline(&harness.core->route.wg)));
	harness_done(&harness);
}

TEST(a_transport_closes_when_both_kernels_have_left)
{
	begin_move();
	CHECK(way_of(PEER).transport == TRANSPORT_TUNNEL && way_of(PEER).wg.port == 6786);
	answer(TRANSPORT_WG, TRANSPORT_WG);
	CHECK(way_of(PEER).transport == TRANSPORT_WG && way_of(PEER).mtu == 1440);
	CHECK_INT(probe(TRANSPORT_WG).type, 0);
	answer(TRANSPORT_WG, TRANSPORT_WG);
	pass_with_kernel(2000);
	CHECK(!way_of(PEER).sealed);
	CHECK_INT(probe(TRANSPORT_WG).transport.routed, TRANSPORT_WG);
	answer(TRANSPORT_WG, TRANSPORT_TUNNEL);
	pass_with_kernel(2000);
	answer(TRANSPORT_WG, TRANSPORT_WG);
	pass_with_kernel(900);
	CHECK(!way_of(PEER).sealed);
	pass_with_kernel(300);
	CHECK(way_of(PEER).sealed);
	CHECK(instant_is_never(wg_deadline(&harness.core->route.wg)));
	CHECK_UINT(harness_request(&harness, REQUEST_ADD, "pod").pod.mtu, 1440);
	harness_done(&harness);
}

TEST(only_a_fresh_answer_on_the_transport_counts)
{
	struct datagram old = { DATAGRAM_TRANSPORT_ANSWER,
				.transport = { 0, TRANSPORT_WG, TRANSPORT_WG }, .via = VIA_TUNNEL };

	begin_move();
	old.transport.attempt_id = pair_of(PEER)->attempt_id;
	receive(old);
	CHECK_INT(way_of(PEER).transport, TRANSPORT_TUNNEL);
	tell(PEER, part_of(PEER, ENCRYPT_AUTO, 100));
	tell(PEER, part_of(PEER, ENCRYPT_ALL, 100));
	pass_with_kernel(FIRST_PROBE);
	old.via = VIA_WG;
	receive(old);
	CHECK_INT(way_of(PEER).transport, TRANSPORT_TUNNEL);
	harness_done(&harness);
}

TEST(an_answer_keeps_its_transport_open)
{
	begin_move();
	CHECK_INT(probe(TRANSPORT_TUNNEL).type, 0);
	CHECK_INT(probe(TRANSPORT_WG).via, VIA_WG);
	tell(PEER, part_of(PEER, ENCRYPT_AUTO, 100));
	pass_with_kernel(5000);
	CHECK(way_of(PEER).wg.port && harness.forward.wg.wanted);
	move_to(TRANSPORT_TUNNEL);
	pass_with_kernel(2500);
	CHECK(!harness.forward.wg.wanted && !harness.core->route.wg.n);
	harness_done(&harness);
}

/* Such a record may be an old one that a liar has kept. */
TEST(a_record_alone_makes_no_route_readable)
{
	begin_move();
	move_to(TRANSPORT_WG);
	tell(PEER, part_of(PEER, ENCRYPT_AUTO, 0));
	pass_with_kernel(FIRST_PROBE);
	CHECK(way_of(PEER).transport == TRANSPORT_WG && way_of(PEER).standby);
	answer(TRANSPORT_TUNNEL, TRANSPORT_TUNNEL);
	CHECK(way_of(PEER).transport == TRANSPORT_TUNNEL && !way_of(PEER).standby);
	harness_done(&harness);
}

TEST(a_native_route_ends_but_its_mac_is_accepted_until_sealed)
{
	struct underlay underlay;
	struct uid uid = uid_of(PEER);

	begin_move();
	underlay = harness.core->node.underlay;
	underlay.nic = (struct mac){ { 2 } };
	underlay.link_len = 24;
	harness_step(&harness, (struct event){ .type = EVENT_UNDERLAY, .underlay = &underlay });
	move_to_slot(&harness.core->route, peers_find(&harness.core->route.peers, &uid),
		     SLOT_NATIVE);
	pass_with_kernel(100);
	CHECK(way_of(PEER).native);
	answer(TRANSPORT_WG, TRANSPORT_TUNNEL);
	CHECK(!way_of(PEER).native && way_of(PEER).nic.b[0]);
	move_to(TRANSPORT_WG);
	CHECK(way_of(PEER).sealed && !way_of(PEER).nic.b[0]);
	harness_done(&harness);
}

TEST(a_key_counts_for_one_member)
{
	begin(ENCRYPT_ALL);
	harness_clear(&harness);
	tell(OTHER, part_of(PEER, ENCRYPT_ALL, 100));
	tell(PEER, part_of(PEER, ENCRYPT_ALL, 100));
	CHECK(way_of(OTHER).transport == TRANSPORT_NONE && !way_of(OTHER).wg.port);
	CHECK(way_of(PEER).transport == TRANSPORT_WG && way_of(PEER).wg.port);
	CHECK_SCREEN(harness_log_about(&harness, "node-3"));
	harness_clear(&harness);
	tell(OTHER, part_of(OTHER, ENCRYPT_ALL, 100));
	CHECK(way_of(OTHER).transport == TRANSPORT_NONE && way_of(PEER).wg.port);
	CHECK_SCREEN(harness_log_about(&harness, "node-3"));
	tell(PEER, part_of(PEER, ENCRYPT_ALL, 200));
	tell(OTHER, part_of(OTHER, ENCRYPT_ALL, 0));
	tell(OTHER, part_of(OTHER, ENCRYPT_ALL, 100));
	CHECK_INT(way_of(OTHER).transport, TRANSPORT_WG);
	harness_done(&harness);
}

TEST(a_silent_pair_is_sealed_at_its_deadline)
{
	begin_move();
	harness_wait(&harness, PATIENCE - 2 * FIRST_PROBE);
	CHECK_INT(way_of(PEER).transport, TRANSPORT_TUNNEL);
	harness_wait(&harness, FIRST_PROBE);
	CHECK(way_of(PEER).transport == TRANSPORT_WG && way_of(PEER).sealed);
	harness_done(&harness);
}

TEST(a_peer_cannot_postpone_the_deadline)
{
	begin_move();
	for (int i = 0; i * FIRST_PROBE < PATIENCE; i++) {
		tell(PEER, part_of(PEER, ENCRYPT_ALL, i % 2 ? 100 : 0));
		pass_with_kernel(FIRST_PROBE);
	}
	CHECK(way_of(PEER).sealed);
	harness_done(&harness);
}

TEST(a_lost_device_gets_time_to_return)
{
	begin(ENCRYPT_ALL);
	tell(PEER, part_of(PEER, ENCRYPT_AUTO, 100));
	move_to(TRANSPORT_WG);
	report(WG_PORT_TAKEN);
	harness_wait(&harness, 29000);
	CHECK(way_of(PEER).sealed && wg_own_part(&harness.core->route.wg).key.port);
	harness_wait(&harness, 2000);
	CHECK(way_of(PEER).transport == TRANSPORT_NONE && harness.forward.wg.wanted);
	CHECK_INT(wg_own_part(&harness.core->route.wg).trouble, WG_PORT_TAKEN);
	harness_done(&harness);
}

TEST(a_flapping_rule_costs_few_records)
{
	uint64_t before;

	begin(ENCRYPT_AUTO);
	before = harness.core->member.gossip.version;
	for (int i = 0; i < 20; i++) {
		tell(PEER, part_of(PEER, i % 2 ? ENCRYPT_AUTO : ENCRYPT_ALL, 0));
		pass_with_kernel(3000);
	}
	CHECK_UINT(harness.core->member.gossip.version - before, 5);
	harness_done(&harness);
}

TEST(a_key_is_stored_before_it_is_used)
{
	struct want_wg_device before;

	begin(ENCRYPT_AUTO);
	CHECK_INT(harness_request(&harness, REQUEST_ROTATE, "").code, ANSWER_FAILED);
	harness.refused_stores = 1u << STORE_WG;
	tell(OTHER, part_of(OTHER, ENCRYPT_ALL, 100));
	pass_with_kernel(6000);
	CHECK(!harness.forward.wg.wanted && way_of(OTHER).transport == TRANSPORT_NONE &&
	      harness.n_errors == 1);
	CHECK_SCREEN(harness_status(&harness)->faults[0]->next);
	CHECK_INT(wg_own_part(&harness.core->route.wg).trouble, WG_REFUSED);
	harness.refused_stores = 0;
	pass_with_kernel(5000);
	CHECK(!status().trouble && !status().trouble_text[0]);
	CHECK_INT(way_of(OTHER).transport, TRANSPORT_WG);
	before = harness.forward.wg;
	harness.refused_stores = 1u << STORE_WG;
	CHECK_INT(harness_request(&harness, REQUEST_ROTATE, "").code, ANSWER_IO);
	pass_with_kernel(6000);
	CHECK(memcmp(before.secret_key, harness.forward.wg.secret_key, 32) == 0);
	harness_done(&harness);
}

/* The route leads to PEER's block, and was made for this member. */
static void restart_with_route(struct found_route *route, unsigned number)
{
	struct uid uid = uid_of(number);
	struct ledger view;

	route->hop = nexthops_hop_of(&harness.core->route.forwarding.nexthops, &uid);
	route->dst = (struct prefix){ overlay_ip_of(PEER) - 1, BLOCK_LEN };
	view = (struct ledger){ 0 };
	ledger_copy(&view, &harness.core->node.view);
	ledger_done(&harness.ledger);
	harness.ledger = view;
	harness.routes = route;
	harness.n_routes = 1;
	harness.settings.init = false;
	harness.settings.wg_seed[0]++;
	harness_restart(&harness);
}

TEST(a_restart_wants_what_the_kernel_has)
{
	struct found_route route = { .transport = TRANSPORT_WG, .sealed = true, .wg = true };
	struct want_wg_device before;
	struct member_wg part;

	begin_move();
	move_to(TRANSPORT_WG);
	before = harness.forward.wg;
	restart_with_route(&route, PEER);
	part = wg_own_part(&harness.core->route.wg);
	CHECK(part.key.port && harness.forward.wg.wanted);
	CHECK(memcmp(before.secret_key, harness.forward.wg.secret_key, 32) == 0);
	harness_receive_ledger(&harness, harness_accept(&harness, harness_hello(&harness, OTHER)),
			       0);
	harness_wait(&harness, 2 * PATIENCE);
	CHECK(way_of(PEER).sealed && !way_of(PEER).dst.len && harness.forward.wg.wanted);
	harness.settings.boot.b[0]++;
	harness_restart(&harness);
	CHECK(!wg_own_part(&harness.core->route.wg).key.port);
	harness_done(&harness);
}

/* Of a node alone. With `random`, after a rotation. */
static struct wg_pk key_from(uint8_t term_seed, uint8_t wg_seed, uint8_t random)
{
	struct request request = { .type = REQUEST_ROTATE, .client = 1, .random = { random } };
	struct wg_pk pk;

	harness_init_alone(&harness);
	harness.settings.encrypt = ENCRYPT_ALL;
	harness.settings.term_seed[0] ^= term_seed;
	harness.settings.wg_seed[0] = wg_seed;
	harness_start(&harness);
	pass_with_kernel(100);
	if (random)
		harness_step(&harness,
			     (struct event){ .type = EVENT_REQUEST, .request = &request });
	pass_with_kernel(500);
	pk = harness.core->route.wg.device.pk;
	harness_done(&harness);
	return pk;
}

TEST(no_stored_or_earlier_secret_gives_a_key)
{
	CHECK(memcmp(key_from(0, 1, 0).b, key_from(1, 1, 0).b, 32) == 0);
	CHECK(memcmp(key_from(0, 1, 0).b, key_from(0, 2, 0).b, 32) != 0);
	CHECK(memcmp(key_from(0, 1, 1).b, key_from(0, 1, 2).b, 32) != 0);
}

static void rotate(void)
{
	struct request request = { .type = REQUEST_ROTATE, .client = 1, .random = { 1 } };

	harness_step(&harness, (struct event){ .type = EVENT_REQUEST, .request = &request });
}

TEST(only_an_answer_to_the_new_key_ends_a_rotation)
{
	struct datagram old = { DATAGRAM_TRANSPORT_ANSWER,
				.transport = { 0, TRANSPORT_WG, TRANSPORT_WG }, .via = VIA_WG };

	begin_move();
	move_to(TRANSPORT_WG);
	old.transport.attempt_id = pair_of(PEER)->attempt_id;
	rotate();
	CHECK_INT(harness_request(&harness, REQUEST_ROTATE, "").code, ANSWER_TRY_LATER);
	harness_wait(&harness, FIRST_PROBE);
	CHECK_UINT(pair_of(PEER)->n_probes, 0); /* the kernel still has the old key */
	pass_with_kernel(FIRST_PROBE);
	receive(old);
	CHECK_UINT(status().pairs[PAIR_IS_CHANGING - PAIR_IS_PLAIN]->value, 1);
	CHECK(way_of(PEER).transport == TRANSPORT_WG && way_of(PEER).sealed);
	answer(TRANSPORT_WG, TRANSPORT_WG);
	CHECK_UINT(status().pairs[PAIR_IS_ENCRYPTED - PAIR_IS_PLAIN]->value, 1);
	CHECK_UINT(harness.core->route.wg.client, 0);
	harness_done(&harness);
}

TEST(a_rotation_waits_for_the_ledger)
{
	struct found_route route = { .transport = TRANSPORT_WG, .sealed = true, .wg = true };

	begin_move();
	move_to(TRANSPORT_WG);
	restart_with_route(&route, PEER);
	CHECK_INT(harness_request(&harness, REQUEST_ROTATE, "").code, ANSWER_TRY_LATER);
	harness_done(&harness);
}

TEST(a_route_of_the_last_owner_counts_for_nothing)
{
	for (unsigned owner = PEER; owner <= OTHER; owner++) {
		struct found_route route = { .transport = TRANSPORT_TUNNEL };

		begin(ENCRYPT_ALL);
		restart_with_route(&route, owner);
		harness_receive_ledger(&harness,
				       harness_accept(&harness, harness_hello(&harness, OTHER)), 0);
		CHECK_INT(pair_of(PEER)->state, owner == PEER ? PAIR_AWAITING_KEYS : PAIR_BLOCKED);
		harness_done(&harness);
	}
}

TEST(a_silent_peer_with_a_new_key_stays_sealed)
{
	begin_move();
	move_to(TRANSPORT_WG);
	tell(PEER, part_of(PEER, ENCRYPT_ALL, 200));
	pass_with_kernel(2 * PATIENCE);
	CHECK(way_of(PEER).transport == TRANSPORT_WG && way_of(PEER).sealed);
	harness_done(&harness);
}

TEST(what_the_kernel_refused_is_not_claimed)
{
	struct kernel_report kernel = { .wg_up = true };
	struct event event = { .type = EVENT_KERNEL, .kernel = &kernel };
	struct uid peer = uid_of(PEER), other = uid_of(OTHER);
	struct wg_facts facts;

	begin_move();
	kernel.serial = harness.forward.serial;
	kernel.refused_hops[0] = nexthops_hop_of(&harness.core->route.forwarding.nexthops, &other);
	harness_step(&harness, event);
	CHECK_INT(probe(TRANSPORT_WG).type, DATAGRAM_TRANSPORT_ANSWER);
	kernel.refused_hops[1] = way_of(PEER).hop;
	harness_step(&harness, event);
	CHECK_INT(probe(TRANSPORT_WG).type, 0);
	harness_wait(&harness, PATIENCE);
	strcpy(kernel.no_table, "refused");
	harness_step(&harness, event);
	wg_facts(&harness.core->route, &peer, &facts);
	CHECK(way_of(PEER).sealed && !facts.sealed && facts.blocker == BLOCKER_OWN_KERNEL);
	harness_done(&harness);
}

TEST(a_cut_pair_returns_only_after_an_answer)
{
	begin_move();
	move_to(TRANSPORT_WG);
	tell(PEER, part_of(PEER, ENCRYPT_ALL, 0));
	CHECK_INT(way_of(PEER).transport, TRANSPORT_NONE);
	tell(PEER, part_of(PEER, ENCRYPT_AUTO, 0));
	pass_with_kernel(2 * PATIENCE);
	CHECK(way_of(PEER).transport == TRANSPORT_WG && way_of(PEER).standby &&
	      harness.forward.wg.wanted);
	answer(TRANSPORT_TUNNEL, TRANSPORT_TUNNEL);
	CHECK_INT(way_of(PEER).transport, TRANSPORT_TUNNEL);
	harness_done(&harness);
}

TEST(a_record_without_probes_must_last)
{
	begin_move();
	move_to(TRANSPORT_WG);
	peers_are_deaf = true;
	tell(PEER, part_of(PEER, ENCRYPT_AUTO, 0));
	peers_are_deaf = false;
	pass_with_kernel(25000);
	CHECK_INT(way_of(PEER).transport, TRANSPORT_WG);
	pass_with_kernel(10000);
	CHECK_INT(way_of(PEER).transport, TRANSPORT_TUNNEL);
	harness_done(&harness);
}

TEST(a_refused_table_blames_no_peer_and_breaks_no_seal)
{
	struct found_route route = { .transport = TRANSPORT_WG, .sealed = true, .wg = true };
	struct kernel_report kernel = { .wg_up = true, .no_table = "refused" };
	struct event event = { .type = EVENT_KERNEL, .kernel = &kernel };

	begin_move();
	harness_step(&harness, event);
	harness_wait(&harness, 20000);
	CHECK(pair_of(PEER)->n_probes <= 3);
	CHECK(hint_has(harness_status(&harness)->faults[0], harness.settings.name));
	CHECK(hint_has(harness_status(&harness)->faults[0], "weftctl doctor"));
	move_to(TRANSPORT_WG);
	restart_with_route(&route, PEER);
	harness_receive_ledger(&harness, harness_accept(&harness, harness_hello(&harness, OTHER)),
			       0);
	harness_step(&harness, event);
	CHECK_UINT(status().pairs[PAIR_IS_ENCRYPTED - PAIR_IS_PLAIN]->value, 1);
	harness_done(&harness);
}

/* The assertions of wg_pair.c are part of the check. */
TEST(no_sequence_of_records_and_probes_exposes_a_pair)
{
	struct prng prng;
	unsigned seen = 0;

	prng_seed(&prng, 1);
	begin_move();
	for (int i = 0; i < 3000; i++) {
		struct uid uid = uid_of(PEER);
		const struct wg_pair *pair = wg_find_pair(&harness.core->route.wg, &uid);
		bool was_sealed = way_of(PEER).sealed;
		enum transport transport = prng_below(&prng, 2) ? TRANSPORT_WG : TRANSPORT_TUNNEL;
		uint64_t what = prng_below(&prng, 40);
		struct path_ends ends;
		bool has_path = path_ends_find(&harness.core->route, &uid, &ends);

		seen |= 1U << (pair ? pair->state : PAIR_PLAIN);
		peers_are_deaf = what == 0;
		if (what < 8)
			tell(PEER, part_of(PEER, prng_below(&prng, 2) ? ENCRYPT_ALL : ENCRYPT_AUTO,
					   100 * (unsigned)prng_below(&prng, 4)));
		else if (what < 12 && has_path)
			probe(transport);
		else if (what < 28 && has_path && pair)
			answer(transport, (enum transport)prng_below(&prng, 3));
		else if (what == 28)
			rotate();
		else
			pass_with_kernel(what == 29 ? 2000 : 100);
		pair = wg_find_pair(&harness.core->route.wg, &uid);
		if (was_sealed && pair && pair->peer.rule == ENCRYPT_ALL)
			REQUIRE(way_of(PEER).sealed && way_of(PEER).transport != TRANSPORT_TUNNEL);
	}
	peers_are_deaf = false;
	CHECK_UINT(seen, (1U << WG_STATE_COUNT) - (1U << PAIR_PLAIN));
	harness_done(&harness);
}
