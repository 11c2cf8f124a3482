/* SPDX-License-Identifier: Apache-2.0 */
/* Which commands a leader accepts, and how many. */
#include "core/private.h"

#include "doors.h"

static void create_cluster(struct door *door)
{
	door_init_alone(door);
	door_start(door);
	/* A leader that hears no member grants nothing. */
	door_wait(door, 100);
	(void)door_join(door, 99);
}

/* Over a new link each time. */
static enum outcome send_after(struct door *door, struct hello hello, struct command command)
{
	const struct door_sent *reply;
	uint32_t conn;

	hello.uid = command.uid;
	conn = door_accept(door, hello);
	door_forget(door);
	door_hear(door, conn, &(struct message){ .type = MESSAGE_COMMAND, .command = command });
	door_close(door, conn);
	reply = door_sent(door, conn, MESSAGE_REPLY);
	REQUIRE(reply != NULL);
	return reply->message.reply.outcome;
}

/* From the address of number `from`. */
static enum outcome send_from(struct door *door, unsigned from, struct command command)
{
	return send_after(door, door_hello_of(door, from), command);
}

static enum outcome join_from(struct door *door, unsigned from, unsigned number)
{
	return send_from(door, from, attach_of(number, door_hello_of(door, number).name));
}

TEST(eight_commands_then_one_a_second)
{
	struct door door;

	create_cluster(&door);
	CHECK_INT(join_from(&door, 2, 2), OUTCOME_OK);
	CHECK_INT(join_from(&door, 3, 3), OUTCOME_OK);
	for (unsigned seq = 1; seq <= 9; seq++)
		CHECK_INT(send_from(&door, 10 + seq, acquire_of(2, seq, 1)),
			  seq <= 8 ? OUTCOME_OK : OUTCOME_BUSY);
	CHECK_INT(send_from(&door, 3, acquire_of(3, 1, 1)), OUTCOME_OK);
	door_wait(&door, 1000);
	CHECK_INT(send_from(&door, 2, acquire_of(2, 9, 1)), OUTCOME_OK);
	CHECK_INT(send_from(&door, 2, acquire_of(2, 10, 1)), OUTCOME_BUSY);
	door_done(&door);
}

TEST(guests_of_one_address_share_a_quota_and_only_attach)
{
	struct door door;

	create_cluster(&door);
	for (unsigned i = 0; i < 9; i++)
		CHECK_INT(send_from(&door, 2, acquire_of(10 + i, 1, 1)),
			  i < 8 ? OUTCOME_FENCED : OUTCOME_BUSY);
	door_done(&door);
}

static enum outcome join_from_lan(struct door *door, uint8_t high, uint8_t low, unsigned number)
{
	struct hello hello = door_hello_of(door, number);

	hello.listen = endpoint_at((struct ip){ { 0xfd, [11] = high, [15] = low }, 16 }, 6785);
	return send_after(door, hello, attach_of(number, hello.name));
}

static void create_on_ipv6(struct door *door)
{
	struct underlay underlay = { .have = true, .ip = { { 0xfd, 1 }, 16 }, .mtu = 1500 };

	create_cluster(door);
	door_step(door, (struct event){ .type = EVENT_UNDERLAY, .underlay = &underlay });
}

/* Its port is open to IPv6 too, and each host has all of fe80::/64. */
TEST(a_cluster_on_ipv4_counts_a_lan_of_ipv6_as_one_address)
{
	struct door door;

	create_cluster(&door);
	for (uint8_t i = 0; i <= QUOTA_BURST; i++)
		CHECK_INT(join_from_lan(&door, 0, i, 40u + i),
			  i < QUOTA_BURST ? OUTCOME_OK : OUTCOME_BUSY);
	door_done(&door);
}

TEST(a_lan_of_ipv6_has_many_nodes_but_not_endless_quotas)
{
	struct door door;

	create_on_ipv6(&door);
	for (uint8_t i = 10; i < 30; i++)
		CHECK_INT(join_from_lan(&door, i, 0, i), OUTCOME_OK);
	for (uint8_t i = 0; i <= QUOTA_BURST; i++)
		CHECK_INT(join_from_lan(&door, i, 100 - i, 40u + i),
			  i < QUOTA_BURST ? OUTCOME_OK : OUTCOME_BUSY);
	door_done(&door);
}

TEST(an_interrupted_command_is_dropped)
{
	struct reclaim forget = { .name = "node-2" };
	struct request requests[] = {
		{ .type = REQUEST_FORGET, .client = 1, .forget = &forget },
		{ .type = REQUEST_RANGE, .client = 2, .range = { 0x0a200000, 16 } },
	};

	for (uint32_t gone = 1; gone <= 2; gone++) {
		const struct ledger *view;
		struct door door;

		door_init_alone(&door);
		door_start(&door);
		(void)door_join(&door, 2);
		forget.epoch = ledger_peer(&door.core->node.view, "node-2")->epoch;
		catch_up_begin(&door.core->leader); /* the leader waits for node-2 */
		door_hear(&door, CONN_ACCEPTED_BIT | 1,
			  &(struct message){ .type = MESSAGE_PING,
					     .ping.ledger_version = door.core->node.view.version });
		for (size_t i = 0; i < 2; i++)
			door_step(&door,
				  (struct event){ .type = EVENT_REQUEST, .request = &requests[i] });
		door_step(&door, (struct event){ .type = EVENT_REQUEST_GONE, .client = gone });
		door_agree(&door, CONN_ACCEPTED_BIT | 1);
		door_wait(&door, 2000);
		view = core_inspect_view(door.core);
		CHECK((ledger_peer(view, "node-2")->status == PEER_ATTACHED) == (gone == 1));
		CHECK(view->config.range.len != 16); /* one command at a time */
		door_done(&door);
	}
}

TEST(a_name_is_taken_only_if_its_holder_refutes_no_suspicion)
{
	struct command claim = attach_of(9, "node-2");
	struct door door;
	uint32_t holder;

	claim.observed.silent = uid_of(2); /* a lie */
	create_cluster(&door);
	CHECK_INT(send_from(&door, 9, attach_of(9, "node-5")), OUTCOME_DENIED);
	holder = door_join(&door, 2);
	CHECK_INT(send_from(&door, 9, claim), OUTCOME_DENIED);
	for (uint64_t version = 1; version <= 2; version++) {
		door_tell(&door, holder, door_member_of(2, 1, version));
		CHECK_INT(send_from(&door, 9, claim), OUTCOME_DENIED);
		door_wait(&door, SUSPICIONS_REFUTE_MS);
		CHECK_INT(send_from(&door, 9, claim), OUTCOME_BUSY);
	}
	door_wait(&door, SUSPICIONS_REFUTE_MS);
	CHECK_INT(send_from(&door, 9, claim), OUTCOME_OK);
	door_done(&door);
}

TEST(only_a_sender_at_the_holders_address_need_not_wait)
{
	struct message claim = { .type = MESSAGE_COMMAND, .command = attach_of(9, "node-2") };
	uint32_t conn = CONN_ACCEPTED_BIT | 99;
	struct hello hello;
	struct door door;

	create_cluster(&door);
	door_tell(&door, door_join(&door, 2), door_member_of(2, 1, 1));
	hello = door_hello_of(&door, 2);
	hello.uid = uid_of(9);
	door_step(&door, (struct event){ .type = EVENT_CONN_ACCEPTED,
					 .conn = { .conn = conn, .from = endpoint_of(9) } });
	door_greet(&door, conn, hello);
	door_hear(&door, conn, &claim);
	CHECK_INT(door_sent(&door, conn, MESSAGE_REPLY)->message.reply.outcome, OUTCOME_DENIED);
	CHECK_INT(send_from(&door, 2, attach_of(10, "node-2")), OUTCOME_OK);
	door_done(&door);
}
