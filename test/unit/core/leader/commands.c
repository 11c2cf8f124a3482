/* SPDX-License-Identifier: Apache-2.0 */
/* Which commands a leader accepts, and how many. */
#include "core/private.h"

#include "lib/harness.h"

static void create_cluster(struct harness *h)
{
	harness_init_alone(h);
	harness_start(h);
	/* A leader that hears no member grants nothing. */
	harness_wait(h, 100);
	(void)harness_join(h, 99);
}

/* Over a new link each time. */
static enum outcome send_after(struct harness *h, struct hello hello, struct command command)
{
	const struct sent_message *reply;
	uint32_t conn;

	hello.uid = command.uid;
	conn = harness_accept(h, hello);
	harness_clear(h);
	harness_receive(h, conn, &(struct message){ .type = MESSAGE_COMMAND, .command = command });
	harness_close(h, conn);
	reply = harness_last_sent(h, conn, MESSAGE_REPLY);
	REQUIRE(reply != NULL);
	return reply->message.reply.outcome;
}

/* From the address of number `from`. */
static enum outcome send_from(struct harness *h, unsigned from, struct command command)
{
	return send_after(h, harness_hello(h, from), command);
}

static enum outcome join_from(struct harness *h, unsigned from, unsigned number)
{
	return send_from(h, from, attach_of(number, harness_hello(h, number).name));
}

TEST(eight_commands_then_one_a_second)
{
	struct harness h;

	create_cluster(&h);
	CHECK_INT(join_from(&h, 2, 2), OUTCOME_OK);
	CHECK_INT(join_from(&h, 3, 3), OUTCOME_OK);
	for (unsigned seq = 1; seq <= 9; seq++)
		CHECK_INT(send_from(&h, 10 + seq, acquire_of(2, seq, 1)),
			  seq <= 8 ? OUTCOME_OK : OUTCOME_BUSY);
	CHECK_INT(send_from(&h, 3, acquire_of(3, 1, 1)), OUTCOME_OK);
	harness_wait(&h, 1000);
	CHECK_INT(send_from(&h, 2, acquire_of(2, 9, 1)), OUTCOME_OK);
	CHECK_INT(send_from(&h, 2, acquire_of(2, 10, 1)), OUTCOME_BUSY);
	harness_done(&h);
}

TEST(guests_of_one_address_share_a_quota_and_only_attach)
{
	struct harness h;

	create_cluster(&h);
	for (unsigned i = 0; i < 9; i++)
		CHECK_INT(send_from(&h, 2, acquire_of(10 + i, 1, 1)),
			  i < 8 ? OUTCOME_FENCED : OUTCOME_BUSY);
	harness_done(&h);
}

static enum outcome join_from_lan(struct harness *h, uint8_t high, uint8_t low, unsigned number)
{
	struct hello hello = harness_hello(h, number);

	hello.listen = endpoint_at((struct ip){ { 0xfd, [11] = high, [15] = low }, 16 }, 6785);
	return send_after(h, hello, attach_of(number, hello.name));
}

static void create_on_ipv6(struct harness *h)
{
	struct underlay underlay = { .have = true, .ip = { { 0xfd, 1 }, 16 }, .mtu = 1500 };

	create_cluster(h);
	harness_step(h, (struct event){ .type = EVENT_UNDERLAY, .underlay = &underlay });
}

/* Its port is open to IPv6 too, and each host has all of fe80::/64. */
TEST(a_cluster_on_ipv4_counts_a_lan_of_ipv6_as_one_address)
{
	struct harness h;

	create_cluster(&h);
	for (uint8_t i = 0; i <= QUOTA_BURST; i++)
		CHECK_INT(join_from_lan(&h, 0, i, 40u + i),
			  i < QUOTA_BURST ? OUTCOME_OK : OUTCOME_BUSY);
	harness_done(&h);
}

TEST(a_lan_of_ipv6_has_many_nodes_but_not_endless_quotas)
{
	struct harness h;

	create_on_ipv6(&h);
	for (uint8_t i = 10; i < 30; i++)
		CHECK_INT(join_from_lan(&h, i, 0, i), OUTCOME_OK);
	for (uint8_t i = 0; i <= QUOTA_BURST; i++)
		CHECK_INT(join_from_lan(&h, i, 100 - i, 40u + i),
			  i < QUOTA_BURST ? OUTCOME_OK : OUTCOME_BUSY);
	harness_done(&h);
}

TEST(an_interrupted_command_is_dropped)
{
	struct command forget = { .op = COMMAND_RECLAIM, .reclaim.name = "node-2" };
	struct request requests[] = {
		{ .type = REQUEST_COMMAND, .client = 1, .command = &forget },
		{ .type = REQUEST_RANGE, .client = 2, .range = { 0x0a200000, 16 } },
	};

	for (uint32_t gone = 1; gone <= 2; gone++) {
		const struct ledger *view;
		struct harness h;

		harness_init_alone(&h);
		harness_start(&h);
		(void)harness_join(&h, 2);
		forget.reclaim.epoch = ledger_peer(&h.core->node.view, "node-2")->epoch;
		catch_up_begin(&h.core->leader); /* the leader waits for node-2 */
		harness_receive(&h, CONN_ACCEPTED_BIT | 1,
				&(struct message){ .type = MESSAGE_PING,
						   .ping.ledger_version =
							   h.core->node.view.version });
		for (size_t i = 0; i < 2; i++)
			harness_step(&h, (struct event){ .type = EVENT_REQUEST,
							 .request = &requests[i] });
		harness_step(&h, (struct event){ .type = EVENT_REQUEST_GONE, .client = gone });
		harness_receive_ping(&h, CONN_ACCEPTED_BIT | 1);
		harness_wait(&h, 2000);
		view = core_inspect_view(h.core);
		CHECK((ledger_peer(view, "node-2")->status == PEER_ATTACHED) == (gone == 1));
		CHECK(view->config.range.len != 16); /* one command at a time */
		harness_done(&h);
	}
}

TEST(a_name_is_taken_only_if_its_holder_refutes_no_suspicion)
{
	struct command claim = attach_of(9, "node-2");
	struct harness h;
	uint32_t holder;

	claim.observed.silent = uid_of(2); /* a lie */
	create_cluster(&h);
	CHECK_INT(send_from(&h, 9, attach_of(9, "node-5")), OUTCOME_DENIED);
	holder = harness_join(&h, 2);
	CHECK_INT(send_from(&h, 9, claim), OUTCOME_DENIED);
	for (uint64_t version = 1; version <= 2; version++) {
		harness_receive_member(&h, holder, member_update_of(2, 1, version));
		CHECK_INT(send_from(&h, 9, claim), OUTCOME_DENIED);
		harness_wait(&h, SUSPICIONS_REFUTE_MS);
		CHECK_INT(send_from(&h, 9, claim), OUTCOME_BUSY);
	}
	harness_wait(&h, SUSPICIONS_REFUTE_MS);
	CHECK_INT(send_from(&h, 9, claim), OUTCOME_OK);
	harness_done(&h);
}

TEST(only_a_sender_at_the_holders_address_need_not_wait)
{
	struct message claim = { .type = MESSAGE_COMMAND, .command = attach_of(9, "node-2") };
	uint32_t conn = CONN_ACCEPTED_BIT | 99;
	struct hello hello;
	struct harness h;

	create_cluster(&h);
	harness_receive_member(&h, harness_join(&h, 2), member_update_of(2, 1, 1));
	hello = harness_hello(&h, 2);
	hello.uid = uid_of(9);
	harness_step(&h, (struct event){ .type = EVENT_CONN_ACCEPTED,
					 .conn = { .conn = conn, .from = endpoint_of(9) } });
	harness_handshake(&h, conn, hello);
	harness_receive(&h, conn, &claim);
	CHECK_INT(harness_last_sent(&h, conn, MESSAGE_REPLY)->message.reply.outcome,
		  OUTCOME_DENIED);
	CHECK_INT(send_from(&h, 2, attach_of(10, "node-2")), OUTCOME_OK);
	harness_done(&h);
}
