/* SPDX-License-Identifier: Apache-2.0 */
/* What a greeting is worth. */
#include "core/member/private.h"

#include "lib/harness.h"

static void start(struct harness *h)
{
	harness_init(h);
	harness_start(h);
}

static bool is_up(const struct harness *h, uint32_t conn)
{
	return harness_last_sent(h, conn, MESSAGE_PING) != NULL;
}

static enum bye_reason bye_on(const struct harness *h, uint32_t conn)
{
	const struct sent_message *bye = harness_last_sent(h, conn, MESSAGE_BYE);

	return bye ? bye->message.bye.reason : BYE_UNKNOWN;
}

TEST(a_peer_is_welcome)
{
	const struct sent_message *hello;
	struct harness h;
	uint32_t conn;

	start(&h);
	conn = harness_accept(&h, harness_hello(&h, 2));
	hello = harness_last_sent(&h, conn, MESSAGE_HELLO);
	REQUIRE(hello != NULL);
	CHECK(uid_eq(&hello->message.hello.uid, &h.settings.uid));
	CHECK_UINT(hello->message.hello.incarnation, 3);
	CHECK_UINT(hello->message.hello.listen.ip[3], SELF);
	CHECK(is_up(&h, conn));
	CHECK_SCREEN(harness_log_about(&h, "node-2"));
	CHECK_INT(bye_on(&h, conn), BYE_UNKNOWN);
	harness_done(&h);
}

TEST(an_unfit_peer_is_told_why)
{
	struct harness h;
	struct hello other;
	uint32_t conn;

	start(&h);
	other = harness_hello(&h, 2);
	other.range = (struct prefix){ 0x0a400000, 12 };
	conn = harness_accept(&h, other);
	CHECK_INT(bye_on(&h, conn), BYE_CLUSTER_MISMATCH);
	CHECK_SCREEN(harness_bye(&h, conn)->text);
	CHECK(!is_up(&h, conn));
	other = harness_hello(&h, 3);
	other.block_len = 25;
	CHECK_INT(bye_on(&h, harness_accept(&h, other)), BYE_CLUSTER_MISMATCH);
	other = harness_hello(&h, 7);
	other.listen.port = 7785;
	conn = harness_accept(&h, other);
	CHECK_SCREEN(harness_bye(&h, conn)->text);
	CHECK(!is_up(&h, conn));
	other = harness_hello(&h, 8);
	other.tunnel_port = 7786;
	conn = harness_accept(&h, other);
	CHECK_SCREEN(harness_bye(&h, conn)->text);
	CHECK(!is_up(&h, conn));
	/* Of a cluster, while we are of none: we join it. */
	other = harness_hello(&h, 4);
	other.cluster.b[0] = 0xc1;
	conn = harness_accept(&h, other);
	CHECK(is_up(&h, conn));
	must_apply(&h.ledger, attach_of(4, "node-4"));
	harness_receive_ledger(&h, conn, 0);
	/* Of another than ours now. */
	other = harness_hello(&h, 6);
	other.cluster.b[0] = 0xc2;
	conn = harness_accept(&h, other);
	CHECK_INT(bye_on(&h, conn), BYE_CLUSTER_MISMATCH);
	CHECK(!is_up(&h, conn));
	/* Each is an error in our log: the first one may have been anybody's. */
	CHECK_UINT(h.n_errors, 5);
	harness_done(&h);
}

TEST(a_dial_that_meets_itself_rests)
{
	struct endpoint own = endpoint_of(SELF);
	struct harness h;
	struct hello self;

	harness_init(&h);
	h.settings.peers = &own; /* a list made for all nodes names every one */
	h.settings.n_peers = 1;
	harness_start(&h);
	REQUIRE(h.n_dials == 1);
	self = harness_hello(&h, SELF);
	self.nonce = h.settings.nonce;
	harness_connect(&h, h.dials[0].conn, self);
	CHECK_INT(bye_on(&h, h.dials[0].conn), BYE_SELF);
	harness_close(&h, h.dials[0].conn);
	harness_clear(&h);
	harness_wait(&h, 299000);
	CHECK_UINT(h.n_dials, 0);
	harness_done(&h);
}

/* Both dialled each other. The link that the smaller uid dialled stays, whoever greets last. */
static void of_two_links_the_smaller_dialled_stays(unsigned number, bool dial_first)
{
	struct uid self = uid_of(SELF), other = uid_of(number);
	bool ours_stays = uid_cmp(&self, &other) < 0;
	struct endpoint peer = endpoint_of(number);
	uint32_t dialled, accepted, stays, goes;
	struct harness h;

	harness_init(&h);
	h.settings.peers = &peer;
	h.settings.n_peers = 1;
	harness_start(&h);
	dialled = h.dials[0].conn;
	if (dial_first)
		harness_connect(&h, dialled, harness_hello(&h, number));
	accepted = harness_accept(&h, harness_hello(&h, number));
	if (!dial_first)
		harness_connect(&h, dialled, harness_hello(&h, number));
	stays = ours_stays ? dialled : accepted;
	goes = ours_stays ? accepted : dialled;
	CHECK_INT(bye_on(&h, goes), BYE_DUPLICATE);
	CHECK_INT(bye_on(&h, stays), BYE_UNKNOWN);
	CHECK(is_up(&h, stays));
	harness_done(&h);
}

TEST(two_links_with_one_peer)
{
	unsigned larger = 0, smaller = 0;
	struct uid self = uid_of(SELF);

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
	struct harness h;
	struct hello hello;
	uint32_t old, again, late;

	start(&h);
	hello = harness_hello(&h, 2);
	hello.incarnation = earlier;
	old = harness_accept(&h, hello);
	hello.incarnation = later;
	again = harness_accept(&h, hello);
	CHECK_INT(bye_on(&h, old), BYE_SUPERSEDED);
	CHECK(is_up(&h, again));
	hello.incarnation = earlier;
	late = harness_accept(&h, hello);
	CHECK_INT(bye_on(&h, late), BYE_SUPERSEDED);
	CHECK_INT(bye_on(&h, again), BYE_UNKNOWN);
	harness_done(&h);
}

TEST(a_restarted_peer_replaces_its_connection)
{
	takes_the_place(1, 2);
}

TEST(nothing_is_said_before_the_greeting)
{
	struct message ping = { .type = MESSAGE_PING };
	struct message hello = { .type = MESSAGE_HELLO };
	struct harness h;
	uint32_t conn = CONN_ACCEPTED_BIT | 99;

	start(&h);
	harness_step(&h, (struct event){ .type = EVENT_CONN_ACCEPTED,
					 .conn = { .conn = conn, .from = endpoint_of(2) } });
	harness_step(&h, (struct event){ .type = EVENT_CONN_SECURED, .conn.conn = conn });
	harness_receive(&h, conn, &ping);
	CHECK_INT(bye_on(&h, conn), BYE_PROTOCOL);
	harness_close(&h, conn);
	/* Nor a greeting twice. */
	conn = harness_accept(&h, harness_hello(&h, 3));
	hello.hello = harness_hello(&h, 3);
	CHECK(is_up(&h, conn));
	harness_receive(&h, conn, &hello);
	CHECK_INT(bye_on(&h, conn), BYE_PROTOCOL);
	harness_close(&h, conn);
	/* Nor nothing at all, for long. */
	conn = CONN_ACCEPTED_BIT | 100;
	harness_step(&h, (struct event){ .type = EVENT_CONN_ACCEPTED,
					 .conn = { .conn = conn, .from = endpoint_of(4) } });
	harness_clear(&h);
	harness_wait(&h, CONN_GREET_MS);
	REQUIRE(h.n_hung_up > 0);
	CHECK_UINT(h.hung_up[0], conn);
	harness_done(&h);
}

TEST(the_table_is_full_for_some_before_others)
{
	const struct sent_message *bye;
	struct harness h;
	struct hello hello;
	uint32_t conn;
	unsigned number = 10;

	start(&h);
	for (; number < 10 + CONN_ACCEPTED_SOFT; number++)
		CHECK(is_up(&h, harness_accept(&h, harness_hello(&h, number))));
	harness_attach(&h, CONN_ACCEPTED_BIT | 1, 10, 40);
	harness_receive_member(&h, CONN_ACCEPTED_BIT | 1, member_update_of(10, 1, 1));
	conn = harness_accept(&h, harness_hello(&h, number++));
	bye = harness_last_sent(&h, conn, MESSAGE_BYE);
	REQUIRE(bye != NULL);
	CHECK_INT(bye->message.bye.reason, BYE_FULL);
	/* Whom it may ask instead: other members whose address is known, here number 10. */
	CHECK_UINT(bye->message.bye.n_try_instead, 1);
	/* Who has nowhere else to go is taken in, and beyond that in the place of another. */
	harness_clear(&h);
	for (; number < 11 + CONN_ACCEPTED_HARD; number++) {
		hello = harness_hello(&h, number);
		hello.want = CONN_WANT_HIGH;
		CHECK(is_up(&h, harness_accept(&h, hello)));
		CHECK_UINT(h.n_hung_up, 0);
	}
	hello = harness_hello(&h, number);
	hello.want = CONN_WANT_HIGH;
	CHECK(is_up(&h, harness_accept(&h, hello)));
	REQUIRE(h.n_hung_up == 1);
	CHECK_INT(bye_on(&h, h.hung_up[0]), BYE_REBALANCE);
	harness_done(&h);
}

/* A full table, and a second link with a peer that has one. */
TEST(a_link_goes_when_the_next_has_its_place)
{
	struct uid self = uid_of(SELF), other;
	unsigned number = 40;
	struct endpoint peer;
	uint32_t dialled, again, first;
	struct harness h;

	/* If both dialled, the other's link is the one that stays. */
	do
		other = uid_of(++number);
	while (uid_cmp(&other, &self) > 0);
	peer = endpoint_of(number);
	harness_init(&h);
	h.settings.peers = &peer;
	h.settings.n_peers = 1;
	harness_start(&h);
	dialled = h.dials[0].conn;
	harness_connect(&h, dialled, harness_hello(&h, number));
	REQUIRE(is_up(&h, dialled));
	first = harness_accept(&h, harness_hello(&h, 100));
	for (unsigned i = 1; i < CONN_ACCEPTED_SOFT; i++)
		CHECK(is_up(&h, harness_accept(&h, harness_hello(&h, 100 + i))));
	again = harness_accept(&h, harness_hello(&h, number));
	CHECK_INT(bye_on(&h, again), BYE_FULL);
	CHECK_INT(bye_on(&h, dialled), BYE_UNKNOWN);
	/* The old one's own place is enough. */
	again = harness_accept(&h, harness_hello(&h, 100));
	CHECK(is_up(&h, again));
	CHECK_INT(bye_on(&h, again), BYE_UNKNOWN);
	CHECK_INT(bye_on(&h, first), BYE_SUPERSEDED);
	harness_done(&h);
}

/* Afterwards the harness remembers only the answers to this peer. */
static uint32_t accept_wanting(struct harness *h, unsigned number, enum conn_want want)
{
	struct hello hello = harness_hello(h, number);

	hello.listen.ip[1] = (uint8_t)(number >> 8);
	hello.want = want;
	harness_clear(h);
	return harness_accept(h, hello);
}

/* Peers from number 1000 on. Returns the first link; the others follow it. */
static uint32_t fill_places(struct harness *h, unsigned n, enum conn_want want)
{
	uint32_t first = CONN_ACCEPTED_BIT | (h->accepted + 1);

	for (unsigned i = 0; i < n; i++)
		CHECK(is_up(h, accept_wanting(h, 1000 + i, want)));
	return first;
}

TEST(every_member_is_an_alternative_some_time)
{
	bool named[256] = { false };
	struct harness h;
	uint32_t first;

	start(&h);
	first = fill_places(&h, CONN_ACCEPTED_SOFT, CONN_WANT_LOW);
	harness_attach(&h, first, 10, 30);
	harness_attach(&h, first, 1000, 1000 + CONN_ACCEPTED_SOFT);
	for (unsigned number = 10; number <= 30; number++)
		harness_receive_member(&h, first, member_update_of(number, 1, 1));
	for (int i = 0; i < 50; i++) {
		uint32_t conn = accept_wanting(&h, 30, CONN_WANT_LOW);
		const struct sent_message *bye = harness_last_sent(&h, conn, MESSAGE_BYE);

		REQUIRE(bye && bye->message.bye.n_try_instead == TRY_INSTEAD_MAX);
		for (size_t k = 0; k < TRY_INSTEAD_MAX; k++)
			named[bye->message.bye.try_instead[k].ip[3]] = true;
		harness_close(&h, conn);
	}
	for (unsigned number = 0; number < 256; number++)
		CHECK(named[number] == (number >= 10 && number < 30));
	harness_done(&h);
}

TEST(the_command_place_idle_longest_is_reclaimed)
{
	struct message command = { .type = MESSAGE_COMMAND };
	struct event event = { .type = EVENT_CONN_MESSAGE, .conn.message = &command };
	struct harness h;
	uint32_t first;

	harness_init_alone(&h);
	harness_start(&h);
	first = fill_places(&h, 256, CONN_WANT_COMMAND);
	CHECK_INT(bye_on(&h, accept_wanting(&h, 10, CONN_WANT_COMMAND)), BYE_FULL);
	harness_wait(&h, 1);
	command.command = attach_of(1000, "answered");
	harness_receive(&h, first, &command);
	/* Past the harness, so that the leader's disk never finishes. */
	command.command = attach_of(1001, "unanswered");
	event.now = h.now;
	event.conn.conn = first + 1;
	(void)core_step(h.core, &event);
	harness_wait(&h, CONN_COMMAND_GRACE_MS);
	for (unsigned i = 2; i <= 256; i++) {
		CHECK(is_up(&h, accept_wanting(&h, 2000 + i, CONN_WANT_COMMAND)));
		REQUIRE(bye_on(&h, first + i % 256) == BYE_REBALANCE);
		harness_close(&h, first + i % 256);
	}
	CHECK_INT(bye_on(&h, accept_wanting(&h, 11, CONN_WANT_COMMAND)), BYE_FULL);
	harness_done(&h);
}

TEST(a_peer_displaces_one_link_only)
{
	struct harness h;
	uint32_t conn = 0;

	start(&h);
	(void)fill_places(&h, CONN_ACCEPTED_SOFT, CONN_WANT_LOW);
	for (unsigned number = CONN_ACCEPTED_SOFT; number <= CONN_ACCEPTED_HARD; number++)
		conn = accept_wanting(&h, number, CONN_WANT_HIGH);
	CHECK(is_up(&h, conn) && h.n_hung_up == 1);
	harness_close(&h, conn);
	CHECK(is_up(&h, accept_wanting(&h, 30, CONN_WANT_HIGH)));
	conn = accept_wanting(&h, CONN_ACCEPTED_HARD, CONN_WANT_HIGH);
	CHECK_INT(bye_on(&h, conn), BYE_FULL);
	CHECK(is_up(&h, accept_wanting(&h, 31, CONN_WANT_HIGH)));
	harness_done(&h);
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
	struct harness h;
	uint32_t first;

	start(&h);
	first = fill_places(&h, CONN_ACCEPTED_HARD, CONN_WANT_HIGH);
	/* A command link gets no lasting place in this way. */
	harness_receive(&h, accept_wanting(&h, 11, CONN_WANT_COMMAND), &ping);
	CHECK_INT(bye_on(&h, accept_wanting(&h, 10, CONN_WANT_HIGH)), BYE_FULL);
	harness_receive(&h, first + 3, &ping);
	CHECK(is_up(&h, accept_wanting(&h, 10, CONN_WANT_HIGH)));
	CHECK_INT(bye_on(&h, first + 3), BYE_REBALANCE);
	harness_done(&h);
}
