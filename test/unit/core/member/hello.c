/* SPDX-License-Identifier: Apache-2.0 */
/* What a greeting is worth, seen through the door of a core that is number 5. */
#include "core/member/private.h"

#include "doors.h"

static void start(struct door *door)
{
	door_init(door);
	door_start(door);
}

static bool is_up(const struct door *door, uint32_t conn)
{
	return door_sent(door, conn, MESSAGE_PING) != NULL;
}

static enum bye_reason bye_on(const struct door *door, uint32_t conn)
{
	const struct door_sent *bye = door_sent(door, conn, MESSAGE_BYE);

	return bye ? bye->message.bye.reason : BYE_UNKNOWN;
}

TEST(a_peer_is_welcome)
{
	const struct door_sent *hello;
	struct door door;
	uint32_t conn;

	start(&door);
	conn = door_accept(&door, door_hello_of(&door, 2));
	hello = door_sent(&door, conn, MESSAGE_HELLO);
	REQUIRE(hello != NULL);
	CHECK(uid_eq(&hello->message.hello.uid, &door.settings.uid));
	CHECK_UINT(hello->message.hello.incarnation, 3);
	CHECK_UINT(hello->message.hello.listen.ip[3], DOOR_SELF);
	CHECK(is_up(&door, conn));
	CHECK(door_said(&door, "connection to node-2 up (it dialled)"));
	CHECK_INT(bye_on(&door, conn), BYE_UNKNOWN);
	door_done(&door);
}

TEST(who_cannot_be_one_of_us_is_told_why)
{
	struct door door;
	struct hello other;
	uint32_t conn;

	start(&door);
	other = door_hello_of(&door, 2);
	other.range = (struct prefix){ 0x0a400000, 12 };
	conn = door_accept(&door, other);
	CHECK_INT(bye_on(&door, conn), BYE_CLUSTER_MISMATCH);
	CHECK_STR(door_bye_text(&door, conn),
		  "its --range is 10.64.0.0/12 in /26 blocks, ours is 10.32.0.0/20 in /26: start "
		  "both with the same --range");
	CHECK(!is_up(&door, conn));
	other = door_hello_of(&door, 3);
	other.block_len = 25;
	CHECK_INT(bye_on(&door, door_accept(&door, other)), BYE_CLUSTER_MISMATCH);
	other = door_hello_of(&door, 7);
	other.listen.port = 7785;
	conn = door_accept(&door, other);
	CHECK_STR(door_bye_text(&door, conn),
		  "its --port is 7785, ours 6785: start both with the same");
	CHECK(!is_up(&door, conn));
	other = door_hello_of(&door, 8);
	other.tunnel_port = 7786;
	conn = door_accept(&door, other);
	CHECK_STR(door_bye_text(&door, conn),
		  "its --vxlan-port is 7786, ours 6785: start both with the same");
	CHECK(!is_up(&door, conn));
	/* Of a cluster, while we are of none: we join it. */
	other = door_hello_of(&door, 4);
	other.cluster.b[0] = 0xc1;
	conn = door_accept(&door, other);
	CHECK(is_up(&door, conn));
	must(&door.ledger, attach_of(4, "node-4"));
	door_show(&door, conn, 0);
	/* Of another than ours now. */
	other = door_hello_of(&door, 6);
	other.cluster.b[0] = 0xc2;
	conn = door_accept(&door, other);
	CHECK_INT(bye_on(&door, conn), BYE_CLUSTER_MISMATCH);
	CHECK(!is_up(&door, conn));
	/* Each is an error in our log: the first one may have been anybody's. */
	CHECK_UINT(door.n_errors, 5);
	door_done(&door);
}

TEST(a_dial_that_meets_itself_rests)
{
	struct endpoint own = endpoint_of(DOOR_SELF);
	struct door door;
	struct hello self;

	door_init(&door);
	door.settings.peers = &own; /* a list made for all nodes names every one */
	door.settings.n_peers = 1;
	door_start(&door);
	REQUIRE(door.n_dials == 1);
	self = door_hello_of(&door, DOOR_SELF);
	self.nonce = door.settings.nonce;
	door_reach(&door, door.dials[0].conn, self);
	CHECK_INT(bye_on(&door, door.dials[0].conn), BYE_SELF);
	door_close(&door, door.dials[0].conn);
	door_forget(&door);
	door_wait(&door, 299000);
	CHECK_UINT(door.n_dials, 0);
	door_done(&door);
}

/* Both dialled each other. The link that the smaller uid dialled stays, whoever greets last. */
static void of_two_links_the_smaller_dialled_stays(unsigned number, bool dial_first)
{
	struct uid self = uid_of(DOOR_SELF), other = uid_of(number);
	bool ours_stays = uid_cmp(&self, &other) < 0;
	struct endpoint peer = endpoint_of(number);
	uint32_t dialled, accepted, stays, goes;
	struct door door;

	door_init(&door);
	door.settings.peers = &peer;
	door.settings.n_peers = 1;
	door_start(&door);
	dialled = door.dials[0].conn;
	if (dial_first)
		door_reach(&door, dialled, door_hello_of(&door, number));
	accepted = door_accept(&door, door_hello_of(&door, number));
	if (!dial_first)
		door_reach(&door, dialled, door_hello_of(&door, number));
	stays = ours_stays ? dialled : accepted;
	goes = ours_stays ? accepted : dialled;
	CHECK_INT(bye_on(&door, goes), BYE_DUPLICATE);
	CHECK_INT(bye_on(&door, stays), BYE_UNKNOWN);
	CHECK(is_up(&door, stays));
	door_done(&door);
}

TEST(two_links_with_one_peer)
{
	unsigned larger = 0, smaller = 0;
	struct uid self = uid_of(DOOR_SELF);

	for (unsigned number = 10; number < 30; number++) {
		struct uid uid = uid_of(number);

		if (uid_cmp(&uid, &self) < 0)
			smaller = number;
		else
			larger = number;
	}
	REQUIRE(smaller && larger);
	of_two_links_the_smaller_dialled_stays(smaller, true);
	of_two_links_the_smaller_dialled_stays(smaller, false);
	of_two_links_the_smaller_dialled_stays(larger, true);
	of_two_links_the_smaller_dialled_stays(larger, false);
}

/* A peer that was killed dials again before its old connection is noticed dead. */
static void takes_the_place(uint64_t earlier, uint64_t later)
{
	struct door door;
	struct hello hello;
	uint32_t old, again, late;

	start(&door);
	hello = door_hello_of(&door, 2);
	hello.incarnation = earlier;
	old = door_accept(&door, hello);
	hello.incarnation = later;
	again = door_accept(&door, hello);
	CHECK_INT(bye_on(&door, old), BYE_SUPERSEDED);
	CHECK(is_up(&door, again));
	hello.incarnation = earlier;
	late = door_accept(&door, hello);
	CHECK_INT(bye_on(&door, late), BYE_SUPERSEDED);
	CHECK_INT(bye_on(&door, again), BYE_UNKNOWN);
	door_done(&door);
}

TEST(a_later_life_takes_the_place)
{
	takes_the_place(1, 2);
}

TEST(nothing_is_said_before_the_greeting)
{
	struct message ping = { .type = MESSAGE_PING };
	struct message hello = { .type = MESSAGE_HELLO };
	struct door door;
	uint32_t conn = CONN_ACCEPTED_BIT | 99;

	start(&door);
	door_step(&door, (struct event){ .type = EVENT_CONN_ACCEPTED,
					 .conn = { .conn = conn, .from = endpoint_of(2) } });
	door_step(&door, (struct event){ .type = EVENT_CONN_SECURED, .conn.conn = conn });
	door_hear(&door, conn, &ping);
	CHECK_INT(bye_on(&door, conn), BYE_PROTOCOL);
	door_close(&door, conn);
	/* Nor a greeting twice. */
	conn = door_accept(&door, door_hello_of(&door, 3));
	hello.hello = door_hello_of(&door, 3);
	CHECK(is_up(&door, conn));
	door_hear(&door, conn, &hello);
	CHECK_INT(bye_on(&door, conn), BYE_PROTOCOL);
	door_close(&door, conn);
	/* Nor nothing at all, for long. */
	conn = CONN_ACCEPTED_BIT | 100;
	door_step(&door, (struct event){ .type = EVENT_CONN_ACCEPTED,
					 .conn = { .conn = conn, .from = endpoint_of(4) } });
	door_forget(&door);
	door_wait(&door, CONN_GREET_MS);
	REQUIRE(door.n_hung_up > 0);
	CHECK_UINT(door.hung_up[0], conn);
	door_done(&door);
}

TEST(the_table_is_full_for_some_before_others)
{
	const struct door_sent *bye;
	struct door door;
	struct hello hello;
	uint32_t conn;
	unsigned number = 10;

	start(&door);
	for (; number < 10 + CONN_ACCEPTED_SOFT; number++)
		CHECK(is_up(&door, door_accept(&door, door_hello_of(&door, number))));
	door_attach(&door, CONN_ACCEPTED_BIT | 1, 10, 40);
	door_tell(&door, CONN_ACCEPTED_BIT | 1, door_member_of(10, 1, 1));
	conn = door_accept(&door, door_hello_of(&door, number++));
	bye = door_sent(&door, conn, MESSAGE_BYE);
	REQUIRE(bye != NULL);
	CHECK_INT(bye->message.bye.reason, BYE_FULL);
	/* Whom it may ask instead: other members whose address is known, here number 10. */
	CHECK_UINT(bye->message.bye.n_try_instead, 1);
	/* Who has nowhere else to go is taken in, and beyond that in the place of another. */
	door_forget(&door);
	for (; number < 11 + CONN_ACCEPTED_HARD; number++) {
		hello = door_hello_of(&door, number);
		hello.want = CONN_WANT_HIGH;
		CHECK(is_up(&door, door_accept(&door, hello)));
		CHECK_UINT(door.n_hung_up, 0);
	}
	hello = door_hello_of(&door, number);
	hello.want = CONN_WANT_HIGH;
	CHECK(is_up(&door, door_accept(&door, hello)));
	REQUIRE(door.n_hung_up == 1);
	CHECK_INT(bye_on(&door, door.hung_up[0]), BYE_REBALANCE);
	door_done(&door);
}

/* A full table, and a second link with a peer that has one. */
TEST(a_link_goes_when_the_next_has_its_place)
{
	struct uid self = uid_of(DOOR_SELF), other;
	unsigned number = 40;
	struct endpoint peer;
	uint32_t dialled, again, first;
	struct door door;

	/* If both dialled, the other's link is the one that stays. */
	do
		other = uid_of(++number);
	while (uid_cmp(&other, &self) > 0);
	peer = endpoint_of(number);
	door_init(&door);
	door.settings.peers = &peer;
	door.settings.n_peers = 1;
	door_start(&door);
	dialled = door.dials[0].conn;
	door_reach(&door, dialled, door_hello_of(&door, number));
	REQUIRE(is_up(&door, dialled));
	first = door_accept(&door, door_hello_of(&door, 100));
	for (unsigned i = 1; i < CONN_ACCEPTED_SOFT; i++)
		CHECK(is_up(&door, door_accept(&door, door_hello_of(&door, 100 + i))));
	again = door_accept(&door, door_hello_of(&door, number));
	CHECK_INT(bye_on(&door, again), BYE_FULL);
	CHECK_INT(bye_on(&door, dialled), BYE_UNKNOWN);
	/* The old one's own place is enough. */
	again = door_accept(&door, door_hello_of(&door, 100));
	CHECK(is_up(&door, again));
	CHECK_INT(bye_on(&door, again), BYE_UNKNOWN);
	CHECK_INT(bye_on(&door, first), BYE_SUPERSEDED);
	door_done(&door);
}

/* Afterwards the door remembers only the answers to this peer. */
static uint32_t accept_wanting(struct door *door, unsigned number, enum conn_want want)
{
	struct hello hello = door_hello_of(door, number);

	hello.listen.ip[1] = (uint8_t)(number >> 8);
	hello.want = want;
	door_forget(door);
	return door_accept(door, hello);
}

/* Peers from number 1000 on. Returns the first link; the others follow it. */
static uint32_t fill_places(struct door *door, unsigned n, enum conn_want want)
{
	uint32_t first = CONN_ACCEPTED_BIT | (door->accepted + 1);

	for (unsigned i = 0; i < n; i++)
		CHECK(is_up(door, accept_wanting(door, 1000 + i, want)));
	return first;
}

TEST(every_member_is_an_alternative_some_time)
{
	bool named[256] = { false };
	struct door door;
	uint32_t first;

	start(&door);
	first = fill_places(&door, CONN_ACCEPTED_SOFT, CONN_WANT_LOW);
	door_attach(&door, first, 10, 30);
	door_attach(&door, first, 1000, 1000 + CONN_ACCEPTED_SOFT);
	for (unsigned number = 10; number <= 30; number++)
		door_tell(&door, first, door_member_of(number, 1, 1));
	for (int i = 0; i < 50; i++) {
		uint32_t conn = accept_wanting(&door, 30, CONN_WANT_LOW);
		const struct door_sent *bye = door_sent(&door, conn, MESSAGE_BYE);

		REQUIRE(bye && bye->message.bye.n_try_instead == TRY_INSTEAD_MAX);
		for (size_t k = 0; k < TRY_INSTEAD_MAX; k++)
			named[bye->message.bye.try_instead[k].ip[3]] = true;
		door_close(&door, conn);
	}
	for (unsigned number = 0; number < 256; number++)
		CHECK(named[number] == (number >= 10 && number < 30));
	door_done(&door);
}

TEST(the_command_place_idle_longest_is_reclaimed)
{
	struct message command = { .type = MESSAGE_COMMAND };
	struct event event = { .type = EVENT_CONN_MESSAGE, .conn.message = &command };
	struct door door;
	uint32_t first;

	door_init_alone(&door);
	door_start(&door);
	first = fill_places(&door, 256, CONN_WANT_COMMAND);
	CHECK_INT(bye_on(&door, accept_wanting(&door, 10, CONN_WANT_COMMAND)), BYE_FULL);
	door_wait(&door, 1);
	command.command = attach_of(1000, "answered");
	door_hear(&door, first, &command);
	/* Past the door, so that the leader's disk never finishes. */
	command.command = attach_of(1001, "unanswered");
	event.now = door.now;
	event.conn.conn = first + 1;
	(void)core_step(door.core, &event);
	door_wait(&door, CONN_COMMAND_GRACE_MS);
	for (unsigned i = 2; i <= 256; i++) {
		CHECK(is_up(&door, accept_wanting(&door, 2000 + i, CONN_WANT_COMMAND)));
		REQUIRE(bye_on(&door, first + i % 256) == BYE_REBALANCE);
		door_close(&door, first + i % 256);
	}
	CHECK_INT(bye_on(&door, accept_wanting(&door, 11, CONN_WANT_COMMAND)), BYE_FULL);
	door_done(&door);
}

TEST(a_peer_displaces_one_link_only)
{
	struct door door;
	uint32_t conn = 0;

	start(&door);
	(void)fill_places(&door, CONN_ACCEPTED_SOFT, CONN_WANT_LOW);
	for (unsigned number = CONN_ACCEPTED_SOFT; number <= CONN_ACCEPTED_HARD; number++)
		conn = accept_wanting(&door, number, CONN_WANT_HIGH);
	CHECK(is_up(&door, conn) && door.n_hung_up == 1);
	door_close(&door, conn);
	CHECK(is_up(&door, accept_wanting(&door, 30, CONN_WANT_HIGH)));
	conn = accept_wanting(&door, CONN_ACCEPTED_HARD, CONN_WANT_HIGH);
	CHECK_INT(bye_on(&door, conn), BYE_FULL);
	CHECK(is_up(&door, accept_wanting(&door, 31, CONN_WANT_HIGH)));
	door_done(&door);
}

TEST(displacers_are_bounded_and_kept_ten_minutes)
{
	struct uid first = uid_of(0);
	struct conns conns;

	conns = (struct conns){ 0 };
	for (unsigned i = 0; i < 2 * CONN_DISPLACERS_MAX; i++) {
		struct uid uid = uid_of(i);

		CHECK(conns_add_displacer(&conns, &uid, (struct instant){ 0 }) ==
		      (i < CONN_DISPLACERS_MAX));
	}
	CHECK(!conns_add_displacer(&conns, &first, (struct instant){ 599999 }));
	CHECK(conns_add_displacer(&conns, &first, (struct instant){ 600000 }));
	conns_done(&conns);
}

TEST(a_link_that_says_low_may_be_displaced)
{
	struct message ping = { .type = MESSAGE_PING, .ping.want_low = true };
	struct door door;
	uint32_t first;

	start(&door);
	first = fill_places(&door, CONN_ACCEPTED_HARD, CONN_WANT_HIGH);
	/* A command link gets no lasting place in this way. */
	door_hear(&door, accept_wanting(&door, 11, CONN_WANT_COMMAND), &ping);
	CHECK_INT(bye_on(&door, accept_wanting(&door, 10, CONN_WANT_HIGH)), BYE_FULL);
	door_hear(&door, first + 3, &ping);
	CHECK(is_up(&door, accept_wanting(&door, 10, CONN_WANT_HIGH)));
	CHECK_INT(bye_on(&door, first + 3), BYE_REBALANCE);
	door_done(&door);
}
