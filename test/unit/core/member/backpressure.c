/* SPDX-License-Identifier: Apache-2.0 */
/* What a core does differently among many (protocol.md 2.12). */

#include "core/private.h"
#include "lib/neighbours.h"

enum { LEADER = 1, FIRST = 10, LAST = 49 };

static void ping(struct harness *h, uint32_t conn)
{
	harness_receive(h, conn, &(struct message){ .type = MESSAGE_PING });
}

static void wait_linked(struct harness *h, uint32_t conn, int64_t ms)
{
	for (; ms > 0; ms -= 1000) {
		ping(h, conn);
		harness_wait(h, 1000);
	}
}

static size_t dials_to(const struct harness *h, unsigned number)
{
	size_t n = 0;

	for (size_t i = 0; i < h->n_dials; i++)
		n += h->dials[i].to.ip[3] == number;
	return n;
}

/* Its --peer are a member, which has told it everything, and the leader, which has not greeted. */
static uint32_t arrive(struct harness *h, uint32_t *ret_to_leader)
{
	struct endpoint peers[] = { endpoint_of(FIRST), endpoint_of(LEADER) };
	uint32_t conn;

	harness_init(h);
	h->settings.peers = peers;
	h->settings.n_peers = 2;
	harness_start(h);
	conn = h->dials[0].conn;
	*ret_to_leader = h->dials[1].conn;
	harness_clear(h);
	harness_step(h,
		     (struct event){ .type = EVENT_CONN_CONNECTED, .conn.conn = *ret_to_leader });
	harness_connect(h, conn, harness_hello(h, FIRST));
	ping(h, conn);
	harness_attach(h, conn, LEADER, LEADER);
	harness_attach(h, conn, FIRST, LAST);
	harness_receive_member(h, conn, member_update_of(LEADER, 1, 1));
	for (unsigned number = FIRST; number <= LAST; number++)
		harness_receive_member(h, conn, member_update_of(number, 1, 1));
	return conn;
}

/* The leader applies the last command, and the neighbour shows the result. */
static void grant(struct harness *h, uint32_t to_leader, uint32_t conn)
{
	const struct sent_message *sent = harness_last_sent(h, to_leader, MESSAGE_COMMAND);

	REQUIRE(sent != NULL);
	must_apply(&h->ledger, sent->message.command);
	harness_clear(h);
	harness_receive_ledger(h, conn, core_inspect_view(h->core)->version);
	harness_wait(h, 100);
}

static uint32_t attach(struct harness *h, uint32_t *ret_to_leader)
{
	uint32_t conn = arrive(h, ret_to_leader);

	harness_handshake(h, *ret_to_leader, harness_hello(h, LEADER));
	grant(h, *ret_to_leader, conn);
	return conn;
}

TEST(a_newcomer_relies_on_one_link_for_a_minute)
{
	struct harness h;
	uint32_t to_leader, conn = arrive(&h, &to_leader);

	wait_linked(&h, conn, BACKPRESSURE_ADMISSION_MS - 2000);
	CHECK_UINT(h.n_dials, dials_to(&h, LEADER));
	wait_linked(&h, conn, 4000);
	CHECK(h.n_dials > dials_to(&h, LEADER));
	harness_done(&h);
}

TEST(a_dial_keeps_its_place_in_the_leaders_queue)
{
	struct harness h;
	uint32_t to_leader, conn = arrive(&h, &to_leader);

	wait_linked(&h, conn, BACKPRESSURE_QUEUE_MS - 1000);
	harness_handshake(&h, to_leader, harness_hello(&h, LEADER));
	REQUIRE(harness_last_sent(&h, to_leader, MESSAGE_COMMAND) != NULL);
	CHECK_INT(harness_last_sent(&h, to_leader, MESSAGE_HELLO)->message.hello.want,
		  CONN_WANT_COMMAND);
	harness_done(&h);
}

TEST(a_newcomer_sends_no_helper_to_the_leader)
{
	struct harness h;
	uint32_t to_leader, conn = arrive(&h, &to_leader);

	harness_close(&h, to_leader);
	for (int i = 0; i < 90; i++) {
		for (size_t d = 0; d < h.n_dials; d++)
			harness_close(&h, h.dials[d].conn);
		REQUIRE(harness_count_sent(&h, MESSAGE_HELPER) == 0);
		harness_clear(&h);
		wait_linked(&h, conn, 1000);
	}
	harness_done(&h);
}

TEST(a_join_makes_one_record)
{
	struct harness h;
	uint32_t to_leader, conn = attach(&h, &to_leader);

	CHECK(!sent_member(&h, conn, SELF));
	grant(&h, to_leader, conn);
	REQUIRE(sent_member(&h, conn, SELF) != NULL);
	CHECK_UINT(sent_member(&h, conn, SELF)->version, 1);
	CHECK(sent_member(&h, conn, SELF)->body.overlay_ip != 0);
	CHECK(h.n_dials > 0);
	harness_done(&h);
}

TEST(a_record_comes_without_a_block_too)
{
	struct harness h;
	uint32_t to_leader, conn = attach(&h, &to_leader);

	wait_linked(&h, conn, BACKPRESSURE_BLOCK_WAIT_MS + 1000);
	CHECK(sent_member(&h, conn, SELF) != NULL);
	harness_done(&h);
}

TEST(a_peer_is_a_member_like_any_other)
{
	struct harness h;
	uint32_t to_leader, conn = attach(&h, &to_leader);

	grant(&h, to_leader, conn);
	harness_close(&h, to_leader);
	for (size_t i = 0; i < h.n_dials; i++)
		harness_connect(&h, h.dials[i].conn, harness_hello(&h, h.dials[i].to.ip[3]));
	wait_linked(&h, conn, 5000);
	CHECK_UINT(dials_to(&h, LEADER), 0);
	harness_done(&h);
}

TEST(a_command_link_carries_only_what_a_command_needs)
{
	struct message command = { .type = MESSAGE_COMMAND };
	uint64_t sums[MEMBER_BUCKETS] = { 1 };
	struct hello hello;
	uint32_t lasting, conn;
	struct harness h;

	harness_init_alone(&h);
	harness_start(&h);
	for (unsigned number = FIRST; number <= LAST; number++)
		harness_close(&h, harness_join(&h, number));
	lasting = accept_peer(&h, FIRST);
	ping(&h, lasting);
	hello = harness_hello(&h, LAST);
	hello.want = CONN_WANT_COMMAND;
	hello.ledger_version = core_inspect_view(h.core)->version;
	conn = harness_accept(&h, hello);
	harness_wait(&h, 100);
	harness_clear(&h);
	harness_receive(&h, conn,
			&(struct message){ .type = MESSAGE_DIGEST,
					   .digest = { MEMBER_BUCKETS, sums } });
	harness_receive_member(&h, lasting, member_update_of(FIRST, 1, 1));
	(void)harness_join(&h, LAST + 1);
	harness_wait(&h, 100);
	for (size_t i = 0; i < h.n_sent; i++)
		CHECK(h.sent[i].conn != conn);
	command.command = acquire_of(LAST, 1, 1);
	harness_receive(&h, conn, &command);
	CHECK(harness_last_sent(&h, conn, MESSAGE_FEED) != NULL);
	harness_close(&h, lasting);
	harness_receive_member(&h, accept_peer(&h, FIRST + 1), member_update_of(FIRST + 1, 1, 1));
	harness_wait(&h, 100);
	CHECK(sent_member(&h, conn, FIRST + 1) != NULL);
	harness_done(&h);
}

/* News every 100 ms for 4 s, with timers that fire or do not. Returns the frames that relay it. */
static size_t relay(struct harness *h, uint32_t from, uint32_t to, bool punctual)
{
	harness_clear(h);
	ping(h, to);
	for (unsigned number = FIRST; number <= LAST; number++) {
		uint64_t version = (uint64_t)h->now.ms;

		harness_receive_member(h, from, member_update_of(number, 1, version));
		harness_receive_member(h, from, member_update_of(number, 1, version + 1));
		if (punctual)
			harness_wait(h, 100);
		else
			h->now = instant_add_ms(h->now, 100);
	}
	return harness_count_sent(h, MESSAGE_DELTA);
}

TEST(a_late_agent_sends_fuller_frames_and_recovers)
{
	struct harness h;
	uint32_t to_leader, from = arrive(&h, &to_leader), to = accept_peer(&h, LAST);
	struct message differs = { .type = MESSAGE_PING };
	size_t frames;

	CHECK(relay(&h, from, to, true) >= 70);
	harness_attach(&h, from, 50, 99);
	(void)relay(&h, from, to, false);
	frames = relay(&h, from, to, false);
	CHECK(frames >= 2 && frames <= 3); /* 91 rows: a tick of 1.84 s */
	/* News that is on its way is no reason for repair. */
	differs.ping.ledger_version = h.ledger.version;
	harness_clear(&h);
	harness_receive(&h, to, &differs);
	harness_wait(&h, CONN_DIFFER_MS);
	harness_receive(&h, to, &differs);
	CHECK(!harness_last_sent(&h, to, MESSAGE_DIGEST));
	for (unsigned i = 0; i < 8; i++) { /* the rush goes on */
		harness_attach(&h, from, 100 + 10 * i, 109 + 10 * i);
		frames = relay(&h, from, to, true);
	}
	CHECK(frames >= 70);
	for (int i = 0; i < 8; i++) /* it ends */
		frames = relay(&h, from, to, false);
	CHECK(frames >= 39);
	harness_done(&h);
}

TEST(all_links_get_their_ping_in_one_step)
{
	struct harness h;
	uint32_t a, b;

	start_between_two(&h, &a, &b);
	(void)accept_peer(&h, 4);
	harness_clear(&h);
	while (harness_count_sent(&h, MESSAGE_PING) == 0)
		harness_wait(&h, 1);
	CHECK_UINT(harness_count_sent(&h, MESSAGE_PING), 3);
	harness_done(&h);
}

TEST(a_full_peer_is_asked_less_and_less)
{
	struct message full = { .type = MESSAGE_BYE, .bye.reason = BYE_FULL };
	struct endpoint peer = endpoint_of(FIRST);
	struct harness h;
	size_t dials = 0;

	harness_init(&h);
	h.settings.peers = &peer;
	h.settings.n_peers = 1;
	harness_start(&h);
	for (int i = 0; i < 600; i++, harness_wait(&h, 100)) {
		uint32_t conn = h.dials[0].conn;

		if (h.n_dials == 0)
			continue;
		dials++;
		harness_clear(&h);
		harness_connect(&h, conn, harness_hello(&h, FIRST));
		harness_receive(&h, conn, &full);
		harness_close(&h, conn);
	}
	CHECK(dials >= 5 && dials <= 20);
	harness_done(&h);
}

static void refuse(struct harness *h, uint32_t to_leader)
{
	harness_clear(h);
	harness_connect(h, to_leader, harness_hello(h, LEADER));
	harness_receive(h, to_leader,
			&(struct message){ .type = MESSAGE_BYE, .bye.reason = BYE_FULL });
	harness_close(h, to_leader);
}

TEST(a_full_leader_is_asked_for_a_command_place_at_once)
{
	struct endpoint peers[] = { endpoint_of(FIRST), endpoint_of(LEADER) };
	struct harness h;
	uint32_t conn;

	harness_init(&h);
	h.settings.peers = peers;
	h.settings.n_peers = 2;
	harness_start(&h);
	conn = h.dials[0].conn;
	refuse(&h, h.dials[1].conn);
	harness_connect(&h, conn, harness_hello(&h, FIRST));
	ping(&h, conn);
	harness_attach(&h, conn, LEADER, LEADER);
	harness_receive_member(&h, conn, member_update_of(LEADER, 1, 1));
	REQUIRE(h.n_dials == 1 && dials_to(&h, LEADER) == 1);
	conn = h.dials[0].conn;
	refuse(&h, conn);
	CHECK_INT(harness_last_sent(&h, conn, MESSAGE_HELLO)->message.hello.want,
		  CONN_WANT_COMMAND);
	/* This refusal counts. */
	harness_wait(&h, DIAL_BACKOFF_FIRST_MS / 2);
	CHECK_UINT(h.n_dials, 0);
	harness_done(&h);
}

TEST(a_crowd_does_not_dial_a_dead_member_for_ever)
{
	struct harness h;
	uint32_t to_leader, conn = attach(&h, &to_leader);

	h.core->node.started_in_cluster = true;
	harness_attach(&h, conn, LAST + 1, LAST + 1);
	wait_linked(&h, conn, 20000);
	CHECK_UINT(dials_to(&h, LAST + 1), 0);
	harness_done(&h);
}
