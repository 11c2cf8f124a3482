/* SPDX-License-Identifier: Apache-2.0 */
/* What leader, successor and members say when a disk is full (protocol.md 3.2). */
#include "core/private.h"
#include "neighbours.h"

static struct door door;
static uint32_t other; /* the link to the leader, or to the successor */

static void pass_seconds(int seconds)
{
	for (; seconds > 0; seconds--) {
		struct message ping = { .type = MESSAGE_PING,
					.ping = { .ledger_version = door.core->node.view.version,
						  .ledger_digest = door.core->node.view.digest } };

		door_forget(&door);
		door_hear(&door, other, &ping);
		door_wait(&door, 1000);
	}
}

static void start_member(void)
{
	struct message granted = { .type = MESSAGE_REPLY };

	door_init(&door);
	door_was_member(&door);
	door_start(&door);
	other = door_accept(&door, door_hello_of(&door, 1));
	door_attach(&door, other, 1, 2);
	door_agree(&door, other);
	REQUIRE(door_sent(&door, other, MESSAGE_COMMAND));
	granted.reply =
		must(&door.ledger, door_sent(&door, other, MESSAGE_COMMAND)->message.command);
	door_hear(&door, other, &granted);
	door_show(&door, other, 0);
}

static struct reply ask_as(unsigned number, uint32_t conn)
{
	struct message question = { .type = MESSAGE_COMMAND,
				    .command = { .uid = uid_of(number), .op = COMMAND_LEADER } };

	door_forget(&door);
	door_hear(&door, conn, &question);
	return door_sent(&door, conn, MESSAGE_REPLY)->message.reply;
}

static void end_term(unsigned successor)
{
	must(&door.ledger, (struct command){ .uid = uid_of(1),
					     .op = COMMAND_LEADER,
					     .term.leader = uid_of(successor) });
	door_show(&door, other, 0);
}

TEST(an_successor_writes_before_it_agrees)
{
	start_member();
	CHECK_INT(ask_as(2, door_accept(&door, door_hello_of(&door, 2))).outcome, OUTCOME_DENIED);
	door.refused_stores = 1u << STORE_NODE;
	CHECK_INT(ask_as(1, other).outcome, OUTCOME_DENIED);
	door.refused_stores = 0;
	CHECK_INT(ask_as(1, other).outcome, OUTCOME_OK);
	door.refused_stores = 1u << STORE_LEADER;
	end_term(DOOR_SELF);
	CHECK(warns(&door, "its disk is full"));
	door.refused_stores = 0;
	pass_seconds(6);
	CHECK(ledger_writer_is_active(door.core->node.writer) && !warns(&door, "its disk is full"));
	door_done(&door);
}

TEST(members_warn_of_a_move_that_lasts)
{
	start_member();
	pass_seconds(20);
	end_term(2);
	other = door_accept(&door, door_hello_of(&door, 2));
	pass_seconds(12);
	CHECK(!warns(&door, "has not stored the ledger"));
	pass_seconds(4);
	CHECK(warns(&door, "the new leader node-2 has not stored the ledger"));
	door_done(&door);
}

static void move_to(const char *successor)
{
	struct leader_request typed = { .successor = successor };
	struct request request = { .type = REQUEST_LEADER, .client = 9, .leader = &typed };

	door_step(&door, (struct event){ .type = EVENT_REQUEST, .request = &request });
}

TEST(a_leader_says_how_far_the_move_is)
{
	struct message yes = { .type = MESSAGE_REPLY, .reply.outcome = OUTCOME_OK };

	door_init_alone(&door);
	door_start(&door);
	other = door_join(&door, 2);
	pass_seconds(1);
	move_to("node-2");
	REQUIRE(door_sent(&door, other, MESSAGE_COMMAND));
	yes.reply.seq = door_sent(&door, other, MESSAGE_COMMAND)->message.command.seq;
	door.refused_stores = 1u << STORE_LEADER;
	door_hear(&door, other, &yes);
	CHECK(ledger_writer_is_active(door.core->node.writer) && warns(&door, "its disk is full"));
	door.refused_stores = 0;
	door_hear(&door, other, &yes);
	pass_seconds(26);
	CHECK_STR(door.answer.text,
		  "the leader node-2 does not answer, so the change is not confirmed");
	door_done(&door);
}
