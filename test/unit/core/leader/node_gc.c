/* SPDX-License-Identifier: Apache-2.0 */
/* When the leader frees the blocks of a deleted Node, and when it must not (protocol.md 3.5). */
#include "core/private.h"

#include "lib/jwts.h"

/* Waits for a question, at most so many seconds. The peer behind `link` stays alive. */
static uint64_t question_within(struct harness *h, int seconds, uint32_t conn)
{
	uint64_t id = 0;

	for (int s = 0; s < seconds && !id; s++) {
		harness_receive(h, conn, &(struct message){ .type = MESSAGE_PING });
		harness_wait(h, 1000);
		id = next_question(h);
	}
	return id;
}

static void delete_eleven(struct harness *h, bool manual)
{
	start_leader(h, false, manual);
	join_proven(h, 11);
	join_proven(h, 12);
	fake_kube_delete_node(h, 6, "node-11");
}

static void attach_again(struct harness *h)
{
	CHECK_INT(command_from(h, 11, command_of(11, 2, COMMAND_LEAVE)), OUTCOME_OK);
	CHECK_INT(attach_proven(h, 11, attach_with(h, 11, "node-11", "eyJ"), "first"), OUTCOME_OK);
}

TEST(only_a_fresh_no_frees_blocks)
{
	enum { GONE, EXISTS, FAILED, LATE, LISTED_AGAIN, LINKED, HELD, CASES };

	for (int i = 0; i < CASES; i++) {
		struct k8s_result finding = { .result = i == EXISTS   ? FINDING_YES
							: i == FAILED ? FINDING_FAILED
								      : FINDING_NO };
		struct harness h;
		uint32_t conn;

		delete_eleven(&h, false);
		conn = accept_peer(&h, 12);
		CHECK(!question_within(&h, 299, conn));
		CHECK(!strstr(harness_warnings(&h, FAULT_K8S_NO_AGENT), "node-11"));
		CHECK_INT(suspicions_presence(&h.core->member, &row_at(&h, "node-11")->uid),
			  LIVENESS_REMOVED);
		finding.id = question_within(&h, 31, conn);
		REQUIRE(finding.id);
		if (i == LATE)
			harness_wait(&h, K8S_QUESTION_MS + 1);
		else if (i == LISTED_AGAIN)
			fake_kube_send_nodes(&h, 7, 11, 2);
		else if (i == LINKED)
			accept_peer(&h, 11);
		else if (i == HELD) /* the leader loses its last link, and waits for witnesses */
			harness_close(&h, conn);
		fake_kube_send_finding(&h, finding);
		harness_wait(&h, 40000);
		CHECK_INT(row_at(&h, "node-11")->status, i == GONE ? PEER_FENCED : PEER_ATTACHED);
		harness_done(&h);
	}
}

TEST(the_count_begins_anew)
{
	enum { NEW_EPOCH, NEW_RECORD, NOT_WATCHED, CASES };

	for (int i = 0; i < CASES; i++) {
		struct harness h;
		uint32_t conn;

		delete_eleven(&h, false);
		CHECK(!question_within(&h, 200, 0));
		if (i == NOT_WATCHED)
			harness_wait(&h, NODE_GC_GAP_MS + 1);
		conn = accept_peer(&h, 12);
		if (i == NEW_EPOCH)
			attach_again(&h);
		else if (i == NEW_RECORD)
			harness_receive_member(&h, conn, member_update_of(11, 1, 1));
		CHECK(!question_within(&h, 299, conn));
		CHECK(question_within(&h, 400, conn));
		harness_done(&h);
	}
}

TEST(a_node_with_a_record_must_be_down)
{
	struct uid uid = uid_of(11);
	struct harness h;
	uint32_t conn;

	delete_eleven(&h, false);
	conn = accept_peer(&h, 12);
	harness_receive_member(&h, conn, member_update_of(11, 1, 1));
	CHECK(question_within(&h, 700, conn));
	CHECK_INT(core_inspect_liveness(h.core, &uid, h.core->node.out.now), LIVENESS_DOWN);
	harness_done(&h);
}

TEST(never_in_manual_mode_and_never_a_plain_host)
{
	struct command command;
	struct harness h;

	delete_eleven(&h, true);
	CHECK(!question_within(&h, 400, 0));
	harness_done(&h);

	start_leader(&h, true, false);
	make_join_token(&h);
	command = attach_with(&h, 2, "host", "");
	memcpy(command.attach.node_ref, "its own", 8);
	CHECK_INT(command_from(&h, 2, command), OUTCOME_OK);
	CHECK(!question_within(&h, 400, 0));
	harness_done(&h);
}

TEST(status_names_a_node_that_waits)
{
	struct harness h;

	delete_eleven(&h, false);
	fake_kube_delete_node(&h, 6, "node-12");
	fake_kube_send_finding(&h, (struct k8s_result){ question_within(&h, 330, 0), FINDING_NO });
	CHECK_WARNING(&h, FAULT_K8S_NODES);
	CHECK(!question_within(&h, 599, 0));
	CHECK(question_within(&h, 20, 0));
	harness_done(&h);
}
