/* SPDX-License-Identifier: Apache-2.0 */
/* Each step of a move between transports (protocol.md 3.13). The test plays the peers and the
 * kernel. */
#include "core/private.h"
#include "doors.h"

enum { PEER = 2, OTHER = 3, FIRST_PROBE = 2000, PATIENCE = 31000 };

static struct door door;
static uint32_t last_link;
static uint64_t version;
static bool peers_are_deaf;

static struct pair *pair_of(unsigned number)
{
	struct uid uid = uid_of(number);
	struct pair *pair = transports_find(&door.core->route.transports, &uid);

	REQUIRE(pair);
	return pair;
}

static struct want_nexthop way_of(unsigned number)
{
	struct uid uid = uid_of(number);
	struct mac mac = uid_mac(&uid);
	struct want_nexthop nexthop;

	CHECK(door.forward.nexthops.by_mac(door.forward.nexthops.nexthops, &mac, &nexthop));
	return nexthop;
}

static uint32_t node_ip_of(unsigned number)
{
	struct uid uid = uid_of(number);

	return door.settings.range.ip + 1 +
	       nexthops_first_of(&door.core->route.forwarding.nexthops, &uid) * BLOCK_SIZE;
}

static void report(enum wg_trouble trouble)
{
	struct kernel_report kernel = { .serial = door.forward.serial, .wg_trouble = trouble };

	for (size_t i = 0; i < WG_DEVICES; i++)
		kernel.wg_up[i] = door.forward.wg[i].wanted && !trouble;
	door_step(&door, (struct event){ .type = EVENT_KERNEL, .kernel = &kernel });
}

static void pass_with_kernel(int64_t ms)
{
	for (; ms > 0; ms -= 100) {
		report(WG_NO_TROUBLE);
		door_wait(&door, 100);
	}
	report(WG_NO_TROUBLE);
}

/* The keys number `key` and the next one, proven for this member. */
static struct member_wg part_of(unsigned number, enum encrypt_rule rule, unsigned key)
{
	struct member_wg part = { .rule = rule };
	struct uid uid = uid_of(number);
	struct statement statement;

	transports_key_statement(&uid, &statement);
	for (unsigned i = 0; key && i < WG_DEVICES; i++) {
		struct sign_key pair = sign_key_of(key + i);

		part.keys[i] =
			(struct wg_claim){ pair.pk, sign_statement(&pair, &statement), 6786 };
	}
	return part;
}

static void tell(unsigned number, struct member_wg part)
{
	struct member_update update = door_member_of(number, 1, ++version);
	struct arena arena;

	update.body.node_ip = node_ip_of(number);
	update.body.answers_probes = !peers_are_deaf;
	update.body.nic = (struct mac){ { 2, 0, 0, 0, 1, (uint8_t)number } };
	update.body.wg = part;
	arena_init(&arena, ARENA_UNLIMITED);
	door_sign(&door, &update, &arena);
	door_tell(&door, last_link, door_decoded(update));
	arena_done(&arena);
}

static void join(unsigned number)
{
	last_link = door_join(&door, number);
	door_hear(&door, last_link,
		  &(struct message){ .type = MESSAGE_COMMAND,
				     .command = acquire_of(number, 1, 1) });
}

static void begin(enum encrypt_rule rule, uint64_t key_id)
{
	door_init_alone(&door);
	door.settings.encrypt = rule;
	door.settings.native_routing = true;
	door.settings.probe_port = 6787;
	door.settings.wg_ports[0] = 6786;
	door.settings.wg_ports[1] = 6788;
	door.settings.keys.id[0] = door.key_id = key_id;
	door_start(&door);
	pass_with_kernel(100);
	join(OTHER);
	join(PEER);
	tell(PEER, part_of(PEER, ENCRYPT_OFF, 0));
}

/* Returns the datagram that the core sends back; type 0: none. */
static struct datagram receive(struct datagram datagram)
{
	struct event event = { EVENT_DATAGRAM, door.now, .datagram = &datagram };
	const struct actions *actions;
	struct datagram sent = { 0 };

	datagram.from_ip = node_ip_of(PEER);
	datagram.to_ip = node_ip_of(DOOR_SELF);
	datagram.sender = uid_of(PEER);
	datagram.key = door.settings.nonce;
	actions = core_step(door.core, &event);
	for (size_t i = 0; i < actions->n; i++) {
		door_keep(&door, &actions->items[i]);
		if (actions->items[i].type == ACTION_DATAGRAM &&
		    actions->items[i].datagram->type == DATAGRAM_ANSWER)
			sent = *actions->items[i].datagram;
	}
	return sent;
}

static enum datagram_via via_of(enum transport transport)
{
	return transport == TRANSPORT_TUNNEL ? VIA_TUNNEL : VIA_WG + (transport - TRANSPORT_WG);
}

static struct datagram probe(enum transport transport)
{
	return receive(
		(struct datagram){ DATAGRAM_PROBE, via_of(transport), .came_by = transport });
}

static void answer(enum transport transport, enum transport theirs)
{
	receive((struct datagram){ DATAGRAM_ANSWER, via_of(transport), .came_by = transport,
				   .transport = theirs, .token = pair_of(PEER)->token });
}

static void move_to(enum transport transport)
{
	pass_with_kernel(FIRST_PROBE);
	answer(transport, transport);
	pass_with_kernel(100);
	answer(transport, transport);
	pass_with_kernel(1200);
}

static struct status_encryption status(void)
{
	struct status_encryption encryption;

	encryption =
		report_gather(&door.core->status, &(struct request){ .brief = true })->encryption;
	return encryption;
}

static bool hint_has(struct status_fault fault, const char *words)
{
	return fault.what && strstr(fault.next, words);
}

static void begin_move(void)
{
	begin(ENCRYPT_OFF, 1);
	tell(PEER, part_of(PEER, ENCRYPT_ALL, 100));
	pass_with_kernel(FIRST_PROBE);
}

TEST(the_stricter_rule_wins)
{
	struct ip near = ip_from4(0x0a000001), far = ip_from4(0x0a000101);
	struct wg_policy off = { ENCRYPT_OFF, { far, 0 } }, prefer = { ENCRYPT_PREFER, { far, 0 } };
	struct wg_policy wide = { ENCRYPT_UNTRUSTED, { far, 16 } };
	struct wg_policy narrow = { ENCRYPT_UNTRUSTED, { near, 24 } };

	CHECK_INT(pair_rule_of(&off, &off), PAIR_PLAIN);
	CHECK_INT(pair_rule_of(&off, &prefer), PAIR_MAY);
	CHECK_INT(pair_rule_of(&wide, &off), PAIR_PLAIN);
	CHECK_INT(pair_rule_of(&wide, &prefer), PAIR_MAY);
	CHECK_INT(pair_rule_of(&wide, &narrow), PAIR_MUST);
	CHECK_INT(pair_rule_of(&narrow, &wide), PAIR_MUST);
	CHECK_INT(pair_rule_of(&prefer, &(struct wg_policy){ ENCRYPT_ALL }), PAIR_MUST);
}

TEST(without_a_rule_nothing_is_made)
{
	begin(ENCRYPT_OFF, 1);
	pass_with_kernel(1000);
	CHECK(!door.core->route.transports.pairs &&
	      !door.core->route.forwarding.nexthops.transports);
	CHECK(!door.forward.wg[0].wanted && !door.n_records[STORE_WG]);
	CHECK(instant_is_never(transports_deadline(&door.core->route.transports)));
	door_done(&door);
	begin(ENCRYPT_OFF, KEY_ID_NONE);
	tell(PEER, part_of(PEER, ENCRYPT_ALL, 100));
	pass_with_kernel(1000);
	CHECK(!door.forward.wg[0].wanted && !way_of(PEER).sealed);
	door_done(&door);
}

TEST(a_transport_closes_when_both_kernels_have_left)
{
	begin_move();
	CHECK(way_of(PEER).transport == TRANSPORT_TUNNEL && way_of(PEER).wg[0].port == 6786);
	answer(TRANSPORT_WG, TRANSPORT_WG);
	CHECK(way_of(PEER).transport == TRANSPORT_WG && way_of(PEER).mtu == 1440);
	CHECK_INT(probe(TRANSPORT_WG).type, 0);
	answer(TRANSPORT_WG, TRANSPORT_WG);
	pass_with_kernel(2000);
	CHECK(!way_of(PEER).sealed);
	CHECK_INT(probe(TRANSPORT_WG).transport, TRANSPORT_WG);
	answer(TRANSPORT_WG, TRANSPORT_TUNNEL);
	pass_with_kernel(2000);
	answer(TRANSPORT_WG, TRANSPORT_WG);
	pass_with_kernel(900);
	CHECK(!way_of(PEER).sealed);
	pass_with_kernel(300);
	CHECK(way_of(PEER).sealed);
	CHECK(instant_is_never(transports_deadline(&door.core->route.transports)));
	CHECK_UINT(door_ask(&door, REQUEST_ADD, "pod").mtu, 1440);
	door_done(&door);
}

TEST(only_a_fresh_answer_on_the_transport_counts)
{
	struct datagram old = { DATAGRAM_ANSWER, VIA_WG, .transport = TRANSPORT_WG };

	begin_move();
	old.token = pair_of(PEER)->token;
	receive(old);
	CHECK_INT(way_of(PEER).transport, TRANSPORT_TUNNEL);
	tell(PEER, part_of(PEER, ENCRYPT_OFF, 100));
	tell(PEER, part_of(PEER, ENCRYPT_ALL, 100));
	pass_with_kernel(FIRST_PROBE);
	old.came_by = TRANSPORT_WG;
	receive(old);
	CHECK_INT(way_of(PEER).transport, TRANSPORT_TUNNEL);
	door_done(&door);
}

TEST(an_answer_keeps_its_transport_open)
{
	begin_move();
	CHECK_INT(probe(TRANSPORT_DETOUR).type, 0);
	CHECK_INT(probe(TRANSPORT_TUNNEL).transport, TRANSPORT_NONE);
	CHECK_INT(probe(TRANSPORT_WG).leaves_by, VIA_WG);
	tell(PEER, part_of(PEER, ENCRYPT_OFF, 100));
	pass_with_kernel(5000);
	CHECK(way_of(PEER).wg[0].port && door.forward.wg[0].wanted);
	move_to(TRANSPORT_TUNNEL);
	pass_with_kernel(2500);
	CHECK(!door.forward.wg[0].wanted && !door.core->route.transports.n);
	door_done(&door);
}

/* Such a record may be an old one that a liar has kept. */
TEST(a_record_alone_makes_no_route_readable)
{
	begin_move();
	move_to(TRANSPORT_WG);
	tell(PEER, part_of(PEER, ENCRYPT_OFF, 0));
	pass_with_kernel(FIRST_PROBE);
	answer(TRANSPORT_TUNNEL, TRANSPORT_NONE);
	CHECK(way_of(PEER).transport == TRANSPORT_WG && way_of(PEER).standby);
	answer(TRANSPORT_TUNNEL, TRANSPORT_TUNNEL);
	CHECK(way_of(PEER).transport == TRANSPORT_TUNNEL && !way_of(PEER).standby);
	door_done(&door);
}

TEST(a_native_route_ends_but_its_mac_is_accepted_until_sealed)
{
	struct underlay underlay;
	struct uid uid = uid_of(PEER);

	begin_move();
	underlay = door.core->node.underlay;
	underlay.nic = (struct mac){ { 2 } };
	underlay.link_len = 24;
	door_step(&door, (struct event){ .type = EVENT_UNDERLAY, .underlay = &underlay });
	for (int i = 0; i <= NATIVE_ROUNDS; i++) {
		pass_with_kernel(NATIVE_ROUND_MS);
		receive((struct datagram){ DATAGRAM_ANSWER, VIA_LINK,
					   .token = path_ends_token(&door.core->route, &uid) });
	}
	CHECK(way_of(PEER).native);
	answer(TRANSPORT_WG, TRANSPORT_TUNNEL);
	CHECK(!way_of(PEER).native && way_of(PEER).nic.b[0]);
	move_to(TRANSPORT_WG);
	CHECK(way_of(PEER).sealed && !way_of(PEER).nic.b[0]);
	door_done(&door);
}

TEST(a_key_counts_for_one_member)
{
	begin(ENCRYPT_ALL, 1);
	tell(OTHER, part_of(PEER, ENCRYPT_ALL, 100));
	tell(PEER, part_of(PEER, ENCRYPT_ALL, 100));
	CHECK(way_of(OTHER).transport == TRANSPORT_NONE && !way_of(OTHER).wg[0].port);
	CHECK(way_of(PEER).transport == TRANSPORT_WG && way_of(PEER).wg[0].port);
	CHECK(door_said(&door, "node-3 publishes a WireGuard key that is not its own"));
	door_forget(&door);
	tell(OTHER, part_of(OTHER, ENCRYPT_ALL, 100));
	CHECK(way_of(OTHER).transport == TRANSPORT_NONE && way_of(PEER).wg[0].port);
	CHECK(!door_said(&door, "not its own"));
	tell(PEER, part_of(PEER, ENCRYPT_ALL, 200));
	tell(OTHER, part_of(OTHER, ENCRYPT_ALL, 0));
	tell(OTHER, part_of(OTHER, ENCRYPT_ALL, 100));
	CHECK_INT(way_of(OTHER).transport, TRANSPORT_WG);
	door_done(&door);
}

TEST(a_silent_pair_is_sealed_at_its_deadline)
{
	begin_move();
	door_wait(&door, PATIENCE - 2 * FIRST_PROBE);
	CHECK_INT(way_of(PEER).transport, TRANSPORT_TUNNEL);
	door_wait(&door, FIRST_PROBE);
	CHECK(way_of(PEER).transport == TRANSPORT_WG && way_of(PEER).sealed);
	door_done(&door);
}

TEST(a_lost_device_gets_time_to_return)
{
	begin(ENCRYPT_PREFER, 1);
	tell(PEER, part_of(PEER, ENCRYPT_OFF, 100));
	move_to(TRANSPORT_WG);
	report(WG_PORT_TAKEN);
	door_wait(&door, 29000);
	CHECK(way_of(PEER).sealed &&
	      transports_own_part(&door.core->route.transports).keys[0].port);
	door_wait(&door, 2000);
	CHECK(way_of(PEER).standby && door.forward.wg[0].wanted);
	CHECK_INT(transports_own_part(&door.core->route.transports).trouble, WG_PORT_TAKEN);
	door_done(&door);
}

TEST(a_flapping_rule_costs_few_records)
{
	uint64_t before;

	begin(ENCRYPT_OFF, 1);
	before = door.core->member.gossip.version;
	for (int i = 0; i < 20; i++) {
		tell(PEER, part_of(PEER, i % 2 ? ENCRYPT_OFF : ENCRYPT_PREFER, 0));
		pass_with_kernel(3000);
	}
	CHECK_UINT(door.core->member.gossip.version - before, 5);
	door_done(&door);
}

TEST(a_key_is_stored_before_it_is_used)
{
	struct want_wg_device before;

	begin(ENCRYPT_OFF, 1);
	CHECK_INT(door_ask(&door, REQUEST_ROTATE, "").code, ANSWER_FAILED);
	door.refused_stores = 1u << STORE_WG;
	tell(OTHER, part_of(OTHER, ENCRYPT_ALL, 100));
	pass_with_kernel(6000);
	CHECK(!door.forward.wg[0].wanted && way_of(OTHER).transport == TRANSPORT_NONE &&
	      door.n_errors == 1);
	CHECK(hint_has(door_ask(&door, REQUEST_STATUS, "").status->faults[0], "make room in /run"));
	CHECK_INT(transports_own_part(&door.core->route.transports).trouble, WG_REFUSED);
	door.refused_stores = 0;
	pass_with_kernel(5000);
	CHECK(!status().trouble && !status().no_wg[0]);
	CHECK_INT(way_of(OTHER).transport, TRANSPORT_WG);
	before = door.forward.wg[0];
	door.refused_stores = 1u << STORE_WG;
	CHECK_INT(door_ask(&door, REQUEST_ROTATE, "").code, ANSWER_IO);
	pass_with_kernel(6000);
	CHECK(!door.forward.wg[1].wanted);
	CHECK(memcmp(before.secret_key, door.forward.wg[0].secret_key, 32) == 0);
	door_done(&door);
}

/* The route leads to PEER's block, and was made for this member. */
static void restart_with_route(struct found_route *route, unsigned number)
{
	struct uid uid = uid_of(number);
	struct ledger view;

	route->hop = nexthops_hop_of(&door.core->route.forwarding.nexthops, &uid);
	route->dst = (struct prefix){ node_ip_of(PEER) - 1, BLOCK_LEN };
	view = (struct ledger){ 0 };
	ledger_copy(&view, &door.core->node.view);
	ledger_done(&door.ledger);
	door.ledger = view;
	door.routes = route;
	door.n_routes = 1;
	door.settings.init = false;
	door.settings.wg_seed[0]++;
	door_again(&door);
}

TEST(a_restart_wants_what_the_kernel_has)
{
	struct found_route route = { .transport = TRANSPORT_WG,
				     .sealed = true,
				     .wg = { true, true } };
	struct want_wg_device before;
	struct member_wg part;

	begin_move();
	move_to(TRANSPORT_WG);
	before = door.forward.wg[0];
	restart_with_route(&route, PEER);
	part = transports_own_part(&door.core->route.transports);
	CHECK(part.keys[0].port && door.forward.wg[0].wanted);
	CHECK(memcmp(before.secret_key, door.forward.wg[0].secret_key, 32) == 0);
	door_show(&door, door_accept(&door, door_hello_of(&door, OTHER)), 0);
	door_wait(&door, 2 * PATIENCE);
	CHECK(way_of(PEER).sealed && !way_of(PEER).dst.len && door.forward.wg[1].wanted);
	door.settings.boot.b[0]++;
	door_again(&door);
	CHECK(!transports_own_part(&door.core->route.transports).keys[0].port);
	door_done(&door);
}

/* Of a node alone. With `random`, after a rotation. */
static struct wg_pk key_from(uint8_t term_seed, uint8_t wg_seed, uint8_t random)
{
	struct request request = { .type = REQUEST_ROTATE, .client = 1, .random = { random } };
	struct wg_pk pk;

	door_init_alone(&door);
	door.settings.encrypt = ENCRYPT_ALL;
	door.settings.term_seed[0] ^= term_seed;
	door.settings.wg_seed[0] = wg_seed;
	door_start(&door);
	pass_with_kernel(100);
	if (random)
		door_step(&door, (struct event){ .type = EVENT_REQUEST, .request = &request });
	pass_with_kernel(500);
	pk = door.core->route.transports.devices[0].pk;
	door_done(&door);
	return pk;
}

TEST(no_stored_or_earlier_secret_gives_a_key)
{
	CHECK(memcmp(key_from(0, 1, 0).b, key_from(1, 1, 0).b, 32) == 0);
	CHECK(memcmp(key_from(0, 1, 0).b, key_from(0, 2, 0).b, 32) != 0);
	CHECK(memcmp(key_from(0, 1, 1).b, key_from(0, 1, 2).b, 32) != 0);
}

TEST(a_route_of_the_last_owner_counts_for_nothing)
{
	for (unsigned owner = PEER; owner <= OTHER; owner++) {
		struct found_route route = { .transport = TRANSPORT_TUNNEL };

		begin(ENCRYPT_ALL, 1);
		restart_with_route(&route, owner);
		door_show(&door, door_accept(&door, door_hello_of(&door, OTHER)), 0);
		CHECK_INT(pair_of(PEER)->transport,
			  owner == PEER ? TRANSPORT_TUNNEL : TRANSPORT_NONE);
		door_done(&door);
	}
}

TEST(a_may_pair_begins_anew_when_the_peer_has_rebooted)
{
	for (enum encrypt_rule rule = ENCRYPT_PREFER; rule <= ENCRYPT_ALL; rule += 2) {
		begin(ENCRYPT_OFF, 1);
		tell(PEER, part_of(PEER, rule, 100));
		move_to(TRANSPORT_WG);
		tell(PEER, part_of(PEER, rule, 100));
		CHECK(way_of(PEER).sealed);
		tell(PEER, part_of(PEER, rule, 200));
		pass_with_kernel(FIRST_PROBE);
		answer(TRANSPORT_WG, TRANSPORT_TUNNEL);
		CHECK(way_of(PEER).sealed && !pair_needs_answer(pair_of(PEER)));
		tell(PEER, part_of(PEER, rule, 300));
		pass_with_kernel(25000);
		CHECK(way_of(PEER).transport == TRANSPORT_WG && way_of(PEER).sealed);
		pass_with_kernel(15000);
		CHECK_INT(way_of(PEER).transport,
			  rule == ENCRYPT_ALL ? TRANSPORT_WG : TRANSPORT_TUNNEL);
		CHECK_INT(way_of(PEER).sealed, rule == ENCRYPT_ALL);
		move_to(TRANSPORT_WG);
		CHECK(way_of(PEER).transport == TRANSPORT_WG && way_of(PEER).sealed);
		door_done(&door);
	}
}

TEST(what_the_kernel_refused_is_not_claimed)
{
	struct kernel_report kernel = { .wg_up = { true } };
	struct event event = { .type = EVENT_KERNEL, .kernel = &kernel };
	struct uid peer = uid_of(PEER), other = uid_of(OTHER);
	struct transport_facts facts;

	begin_move();
	kernel.serial = door.forward.serial;
	kernel.refused_hops[0] = nexthops_hop_of(&door.core->route.forwarding.nexthops, &other);
	door_step(&door, event);
	CHECK_INT(probe(TRANSPORT_WG).type, DATAGRAM_ANSWER);
	kernel.refused_hops[1] = way_of(PEER).hop;
	door_step(&door, event);
	CHECK_INT(probe(TRANSPORT_WG).type, 0);
	door_wait(&door, PATIENCE);
	strcpy(kernel.no_table, "refused");
	door_step(&door, event);
	transports_facts(&door.core->route, &peer, &facts);
	CHECK(way_of(PEER).sealed && !facts.sealed && facts.blocker == BLOCKER_OWN_KERNEL);
	door_done(&door);
}

TEST(a_cut_pair_returns_only_after_an_answer)
{
	begin_move();
	move_to(TRANSPORT_WG);
	tell(PEER, part_of(PEER, ENCRYPT_ALL, 0));
	CHECK_INT(way_of(PEER).transport, TRANSPORT_NONE);
	tell(PEER, part_of(PEER, ENCRYPT_OFF, 0));
	pass_with_kernel(2 * PATIENCE);
	CHECK(way_of(PEER).transport == TRANSPORT_WG && way_of(PEER).standby &&
	      door.forward.wg[0].wanted);
	answer(TRANSPORT_TUNNEL, TRANSPORT_TUNNEL);
	CHECK_INT(way_of(PEER).transport, TRANSPORT_TUNNEL);
	door_done(&door);
}

TEST(a_record_without_probes_must_last)
{
	begin_move();
	move_to(TRANSPORT_WG);
	peers_are_deaf = true;
	tell(PEER, part_of(PEER, ENCRYPT_OFF, 0));
	peers_are_deaf = false;
	pass_with_kernel(25000);
	CHECK_INT(way_of(PEER).transport, TRANSPORT_WG);
	pass_with_kernel(10000);
	CHECK_INT(way_of(PEER).transport, TRANSPORT_TUNNEL);
	door_done(&door);
}

TEST(a_refused_table_blames_no_peer_and_breaks_no_seal)
{
	struct found_route route = { .transport = TRANSPORT_WG, .sealed = true, .wg = { true } };
	struct kernel_report kernel = { .wg_up = { true }, .no_table = "refused" };
	struct event event = { .type = EVENT_KERNEL, .kernel = &kernel };

	begin_move();
	door_step(&door, event);
	door_wait(&door, 20000);
	CHECK(pair_of(PEER)->n_probes <= 3);
	CHECK(hint_has(door_ask(&door, REQUEST_STATUS, "").status->faults[0], door.settings.name));
	CHECK(hint_has(door_ask(&door, REQUEST_STATUS, "").status->faults[0], "weftctl doctor"));
	move_to(TRANSPORT_WG);
	restart_with_route(&route, PEER);
	door_show(&door, door_accept(&door, door_hello_of(&door, OTHER)), 0);
	door_step(&door, event);
	CHECK_UINT(status().pairs.in_state[PAIR_IS_ENCRYPTED], 1);
	door_done(&door);
}
