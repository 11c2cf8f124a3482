/* SPDX-License-Identifier: Apache-2.0 */
/* What a core does differently among many (protocol.md 2.12). */
#include "core/member/private.h"

#include "neighbours.h"

enum { LEADER = 1, FIRST = 10, LAST = 49 };

static void ping(struct door *door, uint32_t conn)
{
	door_hear(door, conn, &(struct message){ .type = MESSAGE_PING });
}

static void wait_linked(struct door *door, uint32_t conn, int64_t ms)
{
	for (; ms > 0; ms -= 1000) {
		ping(door, conn);
		door_wait(door, 1000);
	}
}

static size_t dials_to(const struct door *door, unsigned number)
{
	size_t n = 0;

	for (size_t i = 0; i < door->n_dials; i++)
		n += door->dials[i].to.ip[3] == number;
	return n;
}

/* Its --peer are a member, which has told it everything, and the leader, which has not greeted. */
static uint32_t arrive(struct door *door, uint32_t *ret_to_leader)
{
	struct endpoint peers[] = { endpoint_of(FIRST), endpoint_of(LEADER) };
	uint32_t conn;

	door_init(door);
	door->settings.peers = peers;
	door->settings.n_peers = 2;
	door_start(door);
	conn = door->dials[0].conn;
	*ret_to_leader = door->dials[1].conn;
	door_forget(door);
	door_step(door,
		  (struct event){ .type = EVENT_CONN_CONNECTED, .conn.conn = *ret_to_leader });
	door_reach(door, conn, door_hello_of(door, FIRST));
	ping(door, conn);
	door_attach(door, conn, LEADER, LEADER);
	door_attach(door, conn, FIRST, LAST);
	door_tell(door, conn, door_member_of(LEADER, 1, 1));
	for (unsigned number = FIRST; number <= LAST; number++)
		door_tell(door, conn, door_member_of(number, 1, 1));
	return conn;
}

/* The leader applies the last command, and the neighbour shows the result. */
static void grant(struct door *door, uint32_t to_leader, uint32_t conn)
{
	const struct door_sent *sent = door_sent(door, to_leader, MESSAGE_COMMAND);

	REQUIRE(sent != NULL);
	must(&door->ledger, sent->message.command);
	door_forget(door);
	door_show(door, conn, core_inspect_view(door->core)->version);
	door_wait(door, 100);
}

static uint32_t attach(struct door *door, uint32_t *ret_to_leader)
{
	uint32_t conn = arrive(door, ret_to_leader);

	door_greet(door, *ret_to_leader, door_hello_of(door, LEADER));
	grant(door, *ret_to_leader, conn);
	return conn;
}

TEST(a_newcomer_relies_on_one_link_for_a_minute)
{
	struct door door;
	uint32_t to_leader, conn = arrive(&door, &to_leader);

	wait_linked(&door, conn, BACKPRESSURE_ADMISSION_MS - 2000);
	CHECK_UINT(door.n_dials, dials_to(&door, LEADER));
	wait_linked(&door, conn, 4000);
	CHECK(door.n_dials > dials_to(&door, LEADER));
	door_done(&door);
}

TEST(a_dial_keeps_its_place_in_the_leaders_queue)
{
	struct door door;
	uint32_t to_leader, conn = arrive(&door, &to_leader);

	wait_linked(&door, conn, BACKPRESSURE_QUEUE_MS - 1000);
	door_greet(&door, to_leader, door_hello_of(&door, LEADER));
	REQUIRE(door_sent(&door, to_leader, MESSAGE_COMMAND) != NULL);
	CHECK_INT(door_sent(&door, to_leader, MESSAGE_HELLO)->message.hello.want,
		  CONN_WANT_COMMAND);
	door_done(&door);
}

TEST(a_newcomer_sends_no_helper_to_the_leader)
{
	struct door door;
	uint32_t to_leader, conn = arrive(&door, &to_leader);

	door_close(&door, to_leader);
	for (int i = 0; i < 90; i++) {
		for (size_t d = 0; d < door.n_dials; d++)
			door_close(&door, door.dials[d].conn);
		REQUIRE(door_count_sent(&door, MESSAGE_HELPER) == 0);
		door_forget(&door);
		wait_linked(&door, conn, 1000);
	}
	door_done(&door);
}

TEST(a_join_makes_one_record)
{
	struct door door;
	uint32_t to_leader, conn = attach(&door, &to_leader);

	CHECK(!said_of(&door, conn, DOOR_SELF));
	grant(&door, to_leader, conn);
	REQUIRE(said_of(&door, conn, DOOR_SELF) != NULL);
	CHECK_UINT(said_of(&door, conn, DOOR_SELF)->version, 1);
	CHECK(said_of(&door, conn, DOOR_SELF)->body.node_ip != 0);
	CHECK(door.n_dials > 0);
	door_done(&door);
}

TEST(a_record_comes_without_a_block_too)
{
	struct door door;
	uint32_t to_leader, conn = attach(&door, &to_leader);

	wait_linked(&door, conn, BACKPRESSURE_BLOCK_WAIT_MS + 1000);
	CHECK(said_of(&door, conn, DOOR_SELF) != NULL);
	door_done(&door);
}

TEST(a_peer_is_a_member_like_any_other)
{
	struct door door;
	uint32_t to_leader, conn = attach(&door, &to_leader);

	grant(&door, to_leader, conn);
	door_close(&door, to_leader);
	for (size_t i = 0; i < door.n_dials; i++)
		door_reach(&door, door.dials[i].conn, door_hello_of(&door, door.dials[i].to.ip[3]));
	wait_linked(&door, conn, 5000);
	CHECK_UINT(dials_to(&door, LEADER), 0);
	door_done(&door);
}

TEST(a_command_link_carries_only_what_a_command_needs)
{
	struct message command = { .type = MESSAGE_COMMAND };
	uint64_t sums[MEMBER_BUCKETS] = { 1 };
	struct hello hello;
	uint32_t lasting, conn;
	struct door door;

	door_init_alone(&door);
	door_start(&door);
	for (unsigned number = FIRST; number <= LAST; number++)
		door_close(&door, door_join(&door, number));
	lasting = linked(&door, FIRST);
	ping(&door, lasting);
	hello = door_hello_of(&door, LAST);
	hello.want = CONN_WANT_COMMAND;
	hello.ledger_version = core_inspect_view(door.core)->version;
	conn = door_accept(&door, hello);
	door_wait(&door, 100);
	door_forget(&door);
	door_hear(&door, conn,
		  &(struct message){ .type = MESSAGE_DIGEST, .digest = { MEMBER_BUCKETS, sums } });
	door_tell(&door, lasting, door_member_of(FIRST, 1, 1));
	(void)door_join(&door, LAST + 1);
	door_wait(&door, 100);
	for (size_t i = 0; i < door.n_sent; i++)
		CHECK(door.sent[i].conn != conn);
	command.command = acquire_of(LAST, 1, 1);
	door_hear(&door, conn, &command);
	CHECK(door_sent(&door, conn, MESSAGE_FEED) != NULL);
	door_close(&door, lasting);
	door_tell(&door, linked(&door, FIRST + 1), door_member_of(FIRST + 1, 1, 1));
	door_wait(&door, 100);
	CHECK(said_of(&door, conn, FIRST + 1) != NULL);
	door_done(&door);
}

/* News every 100 ms for 4 s, with timers that fire or do not. Returns the frames that relay it. */
static size_t relay(struct door *door, uint32_t from, uint32_t to, bool punctual)
{
	door_forget(door);
	ping(door, to);
	for (unsigned number = FIRST; number <= LAST; number++) {
		uint64_t version = (uint64_t)door->now.ms;

		door_tell(door, from, door_member_of(number, 1, version));
		door_tell(door, from, door_member_of(number, 1, version + 1));
		if (punctual)
			door_wait(door, 100);
		else
			door->now = instant_add_ms(door->now, 100);
	}
	return door_count_sent(door, MESSAGE_DELTA);
}

TEST(a_late_agent_sends_fuller_frames_and_recovers)
{
	struct door door;
	uint32_t to_leader, from = arrive(&door, &to_leader), to = linked(&door, LAST);
	struct message differs = { .type = MESSAGE_PING };
	size_t frames;

	CHECK(relay(&door, from, to, true) >= 70);
	door_attach(&door, from, 50, 99);
	(void)relay(&door, from, to, false);
	frames = relay(&door, from, to, false);
	CHECK(frames >= 2 && frames <= 3); /* 91 rows: a tick of 1.84 s */
	/* News that is on its way is no reason for repair. */
	differs.ping.ledger_version = door.ledger.version;
	door_forget(&door);
	door_hear(&door, to, &differs);
	door_wait(&door, CONN_DIFFER_MS);
	door_hear(&door, to, &differs);
	CHECK(!door_sent(&door, to, MESSAGE_DIGEST));
	for (unsigned i = 0; i < 8; i++) { /* the rush goes on */
		door_attach(&door, from, 100 + 10 * i, 109 + 10 * i);
		frames = relay(&door, from, to, true);
	}
	CHECK(frames >= 70);
	for (int i = 0; i < 8; i++) /* it ends */
		frames = relay(&door, from, to, false);
	CHECK(frames >= 39);
	door_done(&door);
}

TEST(all_links_get_their_ping_in_one_step)
{
	struct door door;
	uint32_t a, b;

	between_two(&door, &a, &b);
	(void)linked(&door, 4);
	door_forget(&door);
	while (door_count_sent(&door, MESSAGE_PING) == 0)
		door_wait(&door, 1);
	CHECK_UINT(door_count_sent(&door, MESSAGE_PING), 3);
	door_done(&door);
}

TEST(a_full_peer_is_asked_less_and_less)
{
	struct message full = { .type = MESSAGE_BYE, .bye.reason = BYE_FULL };
	struct endpoint peer = endpoint_of(FIRST);
	struct door door;
	size_t dials = 0;

	door_init(&door);
	door.settings.peers = &peer;
	door.settings.n_peers = 1;
	door_start(&door);
	for (int i = 0; i < 600; i++, door_wait(&door, 100)) {
		uint32_t conn = door.dials[0].conn;

		if (door.n_dials == 0)
			continue;
		dials++;
		door_forget(&door);
		door_reach(&door, conn, door_hello_of(&door, FIRST));
		door_hear(&door, conn, &full);
		door_close(&door, conn);
	}
	CHECK(dials >= 5 && dials <= 20);
	door_done(&door);
}

static void refuse(struct door *door, uint32_t to_leader)
{
	door_forget(door);
	door_reach(door, to_leader, door_hello_of(door, LEADER));
	door_hear(door, to_leader,
		  &(struct message){ .type = MESSAGE_BYE, .bye.reason = BYE_FULL });
	door_close(door, to_leader);
}

TEST(a_full_leader_is_asked_for_a_command_place_at_once)
{
	struct endpoint peers[] = { endpoint_of(FIRST), endpoint_of(LEADER) };
	struct door door;
	uint32_t conn;

	door_init(&door);
	door.settings.peers = peers;
	door.settings.n_peers = 2;
	door_start(&door);
	conn = door.dials[0].conn;
	refuse(&door, door.dials[1].conn);
	door_reach(&door, conn, door_hello_of(&door, FIRST));
	ping(&door, conn);
	door_attach(&door, conn, LEADER, LEADER);
	door_tell(&door, conn, door_member_of(LEADER, 1, 1));
	REQUIRE(door.n_dials == 1 && dials_to(&door, LEADER) == 1);
	conn = door.dials[0].conn;
	refuse(&door, conn);
	CHECK_INT(door_sent(&door, conn, MESSAGE_HELLO)->message.hello.want, CONN_WANT_COMMAND);
	/* This refusal counts. */
	door_wait(&door, DIAL_BACKOFF_FIRST_MS / 2);
	CHECK_UINT(door.n_dials, 0);
	door_done(&door);
}

TEST(a_crowd_does_not_dial_a_dead_member_for_ever)
{
	struct door door;
	uint32_t to_leader, conn = attach(&door, &to_leader);

	door.core->node.started_in_cluster = true;
	door_attach(&door, conn, LAST + 1, LAST + 1);
	wait_linked(&door, conn, 20000);
	CHECK_UINT(dials_to(&door, LAST + 1), 0);
	door_done(&door);
}
