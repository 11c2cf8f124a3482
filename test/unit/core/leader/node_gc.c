/* SPDX-License-Identifier: Apache-2.0 */
/* When the leader frees the blocks of a deleted Node, and when it must not (protocol.md 3.5). */
#include "core/private.h"

#include "tokens.h"

/* Waits for a question, at most so many seconds. The peer behind `link` stays alive. */
static uint64_t question_within(struct door *door, int seconds, uint32_t conn)
{
	uint64_t id = 0;

	for (int s = 0; s < seconds && !id; s++) {
		door_hear(door, conn, &(struct message){ .type = MESSAGE_PING });
		door_wait(door, 1000);
		id = next_question(door);
	}
	return id;
}

static void delete_eleven(struct door *door, bool manual)
{
	start_leader(door, false, manual);
	join_proven(door, 11);
	join_proven(door, 12);
	tell_gone(door, 6, "node-11");
}

static void attach_again(struct door *door)
{
	CHECK_INT(command_from(door, 11, command_of(11, 2, COMMAND_LEAVE)), OUTCOME_OK);
	CHECK_INT(attach_proven(door, 11, attach_with(door, 11, "node-11", "eyJ"), "first"),
		  OUTCOME_OK);
}

TEST(only_a_fresh_no_frees_blocks)
{
	enum { GONE, EXISTS, FAILED, LATE, LISTED_AGAIN, LINKED, HELD, CASES };

	for (int i = 0; i < CASES; i++) {
		struct k8s_result finding = { .result = i == EXISTS   ? FINDING_YES
							: i == FAILED ? FINDING_FAILED
								      : FINDING_NO };
		struct door door;
		uint32_t conn;

		delete_eleven(&door, false);
		conn = linked(&door, 12);
		CHECK(!question_within(&door, 299, conn));
		CHECK(!warns(&door, "node-11"));
		CHECK_INT(suspicions_presence(&door.core->member, &row_at(&door, "node-11")->uid),
			  LIVENESS_REMOVED);
		finding.id = question_within(&door, 31, conn);
		REQUIRE(finding.id);
		if (i == LATE)
			door_wait(&door, K8S_QUESTION_MS + 1);
		else if (i == LISTED_AGAIN)
			tell_nodes(&door, 7, 11, 2);
		else if (i == LINKED)
			linked(&door, 11);
		else if (i == HELD) /* the leader loses its last link, and waits for witnesses */
			door_close(&door, conn);
		tell_finding(&door, finding);
		door_wait(&door, 40000);
		CHECK_INT(row_at(&door, "node-11")->status,
			  i == GONE ? PEER_FENCED : PEER_ATTACHED);
		door_done(&door);
	}
}

TEST(the_count_begins_anew)
{
	enum { NEW_EPOCH, NEW_RECORD, NOT_WATCHED, CASES };

	for (int i = 0; i < CASES; i++) {
		struct door door;
		uint32_t conn;

		delete_eleven(&door, false);
		CHECK(!question_within(&door, 200, 0));
		if (i == NOT_WATCHED)
			door_wait(&door, NODE_GC_GAP_MS + 1);
		conn = linked(&door, 12);
		if (i == NEW_EPOCH)
			attach_again(&door);
		else if (i == NEW_RECORD)
			door_tell(&door, conn, door_member_of(11, 1, 1));
		CHECK(!question_within(&door, 299, conn));
		CHECK(question_within(&door, 400, conn));
		door_done(&door);
	}
}

TEST(a_node_with_a_record_must_be_down)
{
	struct uid uid = uid_of(11);
	struct door door;
	uint32_t conn;

	delete_eleven(&door, false);
	conn = linked(&door, 12);
	door_tell(&door, conn, door_member_of(11, 1, 1));
	CHECK(question_within(&door, 700, conn));
	CHECK_INT(core_inspect_liveness(door.core, &uid, door.core->node.out.now), LIVENESS_DOWN);
	door_done(&door);
}

TEST(never_in_manual_mode_and_never_a_plain_host)
{
	struct command command;
	struct door door;

	delete_eleven(&door, true);
	CHECK(!question_within(&door, 400, 0));
	door_done(&door);

	start_leader(&door, true, false);
	command = attach_with(&door, 2, "host", "");
	memcpy(command.attach.node_ref, "its own", 8);
	CHECK_INT(command_from(&door, 2, command), OUTCOME_OK);
	CHECK(!question_within(&door, 400, 0));
	door_done(&door);
}

TEST(status_names_a_node_that_waits)
{
	struct door door;

	delete_eleven(&door, false);
	tell_gone(&door, 6, "node-12");
	tell_finding(&door, (struct k8s_result){ question_within(&door, 330, 0), FINDING_NO });
	CHECK(warns(&door, "1 deleted Node wait"));
	CHECK(!question_within(&door, 599, 0));
	CHECK(question_within(&door, 20, 0));
	door_done(&door);
}
