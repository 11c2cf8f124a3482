/* SPDX-License-Identifier: Apache-2.0 */
/* Moving the ledger, and what the nodes say if a disk is full meanwhile (protocol.md 3.2). */
#include "core/private.h"
#include "lib/fake_kube.h"
#include "lib/neighbours.h"

static struct harness harness;
static uint32_t other; /* the link to the leader, or to the successor */

static void pass_seconds(int seconds)
{
	for (; seconds > 0; seconds--) {
		struct message ping = { .type = MESSAGE_PING,
					.ping = { .ledger_version = harness.core->node.view.version,
						  .ledger_digest =
							  harness.core->node.view.digest } };

		harness_clear(&harness);
		harness_receive(&harness, other, &ping);
		harness_wait(&harness, 1000);
	}
}

static void start_member(void)
{
	struct message granted = { .type = MESSAGE_REPLY };

	harness_init(&harness);
	harness_was_member(&harness);
	harness_start(&harness);
	other = harness_accept(&harness, harness_hello(&harness, 1));
	harness_attach(&harness, other, 1, 2);
	harness_receive_ping(&harness, other);
	REQUIRE(harness_last_sent(&harness, other, MESSAGE_COMMAND));
	granted.reply =
		must_apply(&harness.ledger,
			   harness_last_sent(&harness, other, MESSAGE_COMMAND)->message.command);
	harness_receive(&harness, other, &granted);
	harness_receive_ledger(&harness, other, 0);
}

static struct reply ask_as(unsigned number, uint32_t conn)
{
	struct message question = { .type = MESSAGE_COMMAND,
				    .command = { .uid = uid_of(number), .op = COMMAND_LEADER } };

	harness_clear(&harness);
	harness_receive(&harness, conn, &question);
	return harness_last_sent(&harness, conn, MESSAGE_REPLY)->message.reply;
}

static void end_term(unsigned successor)
{
	must_apply(&harness.ledger, (struct command){ .uid = uid_of(1),
						      .op = COMMAND_LEADER,
						      .term.leader = uid_of(successor) });
	harness_receive_ledger(&harness, other, 0);
}

TEST(a_successor_writes_before_it_agrees)
{
	start_member();
	CHECK_INT(ask_as(2, harness_accept(&harness, harness_hello(&harness, 2))).outcome,
		  OUTCOME_DENIED);
	harness.refused_stores = 1u << STORE_NODE;
	CHECK_INT(ask_as(1, other).outcome, OUTCOME_DENIED);
	harness.refused_stores = 0;
	CHECK_INT(ask_as(1, other).outcome, OUTCOME_OK);
	harness.refused_stores = 1u << STORE_LEADER;
	end_term(SELF);
	CHECK_WARNING(&harness, FAULT_LEADER);
	harness.refused_stores = 0;
	pass_seconds(6);
	CHECK(ledger_writer_is_active(harness.core->node.writer) &&
	      !harness_has_fault(&harness, FAULT_LEADER));
	harness_done(&harness);
}

TEST(members_warn_of_a_move_that_lasts)
{
	start_member();
	pass_seconds(20);
	end_term(2);
	other = harness_accept(&harness, harness_hello(&harness, 2));
	pass_seconds(12);
	CHECK(!harness_has_fault(&harness, FAULT_LEADER));
	pass_seconds(4);
	CHECK_WARNING(&harness, FAULT_LEADER);
	harness_done(&harness);
}

static void move_to(const char *successor)
{
	struct leader_request typed = { .successor = successor };
	struct request request = { .type = REQUEST_LEADER, .client = 9, .leader = typed };

	harness_step(&harness, (struct event){ .type = EVENT_REQUEST, .request = &request });
}

TEST(a_leader_says_how_far_the_move_is)
{
	struct message yes = { .type = MESSAGE_REPLY, .reply.outcome = OUTCOME_OK };

	harness_init_alone(&harness);
	harness_start(&harness);
	other = harness_join(&harness, 2);
	pass_seconds(1);
	move_to("node-2");
	REQUIRE(harness_last_sent(&harness, other, MESSAGE_COMMAND));
	yes.reply.seq = harness_last_sent(&harness, other, MESSAGE_COMMAND)->message.command.seq;
	harness.refused_stores = 1u << STORE_LEADER;
	harness_receive(&harness, other, &yes);
	CHECK(ledger_writer_is_active(harness.core->node.writer));
	CHECK_WARNING(&harness, FAULT_LEADER);
	harness.refused_stores = 0;
	harness_receive(&harness, other, &yes);
	pass_seconds(26);
	CHECK_SCREEN(harness.answer.text);
	harness_done(&harness);
}

TEST(another_node_is_told_why_its_move_is_refused)
{
	struct message move = { .type = MESSAGE_COMMAND,
				.command = { .uid = uid_of(2), .seq = 7, .op = COMMAND_MOVE } };
	const struct sent_message *sent;

	strcpy(move.command.move.name, "misspelt");
	harness_init_alone(&harness);
	harness_start(&harness);
	other = harness_join(&harness, 2);
	pass_seconds(1);
	harness_receive(&harness, other, &move);
	sent = harness_last_sent(&harness, other, MESSAGE_REPLY);
	REQUIRE(sent && sent->message.reply.seq == move.command.seq);
	CHECK_INT(sent->message.reply.outcome, OUTCOME_DENIED);
	CHECK(strstr(sent->message.reply.text, "misspelt"));
	CHECK(ledger_writer_is_active(harness.core->node.writer));
	harness_done(&harness);
}

TEST(the_ledger_moves_to_an_empty_etcd)
{
	harness_init_alone(&harness);
	harness_start(&harness);
	harness.core->node.settings.etcd = true; /* as after a restart with --store */
	fake_kube_serve_store(&harness);
	fake_kube_offer_store(&harness);
	harness_wait(&harness, 10000);
	REQUIRE(is_leader(&harness) && !api.ledger.revision.text[0]);
	harness_clear(&harness);
	move_to("store:etcd");
	harness_wait(&harness, 10000);
	CHECK(harness.n_answers == 1 && harness.answer.code == ANSWER_OK);
	CHECK(api.value.config.shared && row_by_number(&api.value, SELF));
	harness_done(&harness);
}
