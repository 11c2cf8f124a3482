/* SPDX-License-Identifier: Apache-2.0 */
/* The pod's token as proof (protocol.md 2.1). Honest lives are in test/sim/deletions.c. */
#include "core/leader/private.h"

#include "base/array.h"
#include "tokens.h"

TEST(only_a_yes_for_this_node_admits)
{
	static const struct {
		struct k8s_result finding;
		int64_t late_ms;
		enum outcome outcome;
	} rows[] = {
		{ { 0, FINDING_YES, "node-11" }, 0, OUTCOME_OK },
		{ { 1, FINDING_YES, "node-11" }, 0, OUTCOME_BUSY },
		{ { 0, FINDING_YES, "node-11" }, K8S_QUESTION_MS, OUTCOME_BUSY },
		{ { 0, FINDING_YES, "node-12" }, 0, OUTCOME_DENIED },
		{ { 0, FINDING_NO, "node-11" }, 0, OUTCOME_DENIED },
		{ { 0, FINDING_FAILED, "node-11" }, 0, OUTCOME_BUSY },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct k8s_result finding = rows[i].finding;
		struct command command;
		struct door door;

		start_leader(&door, false, false);
		command = attach_with(&door, 11, "node-11", "eyJ");
		CHECK_INT(command_from(&door, 11, command), OUTCOME_BUSY);
		finding.id += next_question(&door);
		door_wait(&door, rows[i].late_ms);
		tell_finding(&door, finding);
		CHECK_INT(command_from(&door, 11, command), rows[i].outcome);
		/* The result serves no other uid and no other name. */
		CHECK_INT(command_from(&door, 11, attach_with(&door, 21, "node-11", "eyJ")),
			  OUTCOME_BUSY);
		CHECK(command_from(&door, 11, attach_with(&door, 11, "node-12", "eyJ")) !=
		      OUTCOME_OK);
		door_done(&door);
	}
}

TEST(a_plain_host_needs_the_flag_and_a_name_of_its_own)
{
	for (int allowed = 0; allowed < 2; allowed++) {
		struct door door;

		start_leader(&door, allowed, false);
		join_proven(&door, 13);
		CHECK_INT(command_from(&door, 2, attach_with(&door, 2, "node-11", "")),
			  OUTCOME_BUSY);
		CHECK_INT(command_from(&door, 2, attach_with(&door, 2, "node-13", "")),
			  OUTCOME_BUSY);
		CHECK_INT(command_from(&door, 2, attach_with(&door, 2, "host", "")),
			  allowed ? OUTCOME_OK : OUTCOME_BUSY);
		door_done(&door);
	}
}

TEST(bad_tokens_cost_few_reviews)
{
	struct door door;
	size_t n = 0;

	start_leader(&door, false, false);
	for (unsigned s = 0; s < 60; s++) {
		CHECK_INT(command_from(&door, 2, attach_with(&door, 100 + s, "node-11", "bad")),
			  OUTCOME_BUSY);
		n += next_question(&door) != 0;
		door_wait(&door, 1000);
	}
	CHECK(n <= QUOTA_BURST + 6);
	join_proven(&door, 11);
	door_done(&door);
}

TEST(many_addresses_fill_no_table)
{
	struct door door;

	start_leader(&door, false, false);
	for (unsigned i = 0; i < TOKEN_REVIEW_MAX + 2 * TOKEN_REVIEW_OPEN_MAX; i++) {
		command_from(&door, 20 + i / 8, attach_with(&door, 100 + i, "node-11", "bad"));
		if (i < TOKEN_REVIEW_MAX)
			tell_finding(&door,
				     (struct k8s_result){ next_question(&door), FINDING_NO });
	}
	CHECK(next_question(&door) && door.k8s.n_questions <= QUESTIONS_MAX);
	CHECK(!next_question(&door));
	door_wait(&door, REVIEW_VALID_MS);
	join_proven(&door, 11);
	door_done(&door);
}

static enum outcome claim_eleven(struct door *door, const char *ref, uint32_t living)
{
	enum outcome outcome = OUTCOME_BUSY;

	for (int s = 0; s < 25 && outcome == OUTCOME_BUSY; s++) {
		outcome = attach_proven(door, 21, attach_with(door, 21, "node-11", ref), ref);
		door_hear(door, living, &(struct message){ .type = MESSAGE_PING });
		door_wait(door, 1000);
	}
	return outcome;
}

/* A former leader has seen the token. */
TEST(a_replayed_token_beats_no_running_agent)
{
	struct hello hello;
	struct door door;
	uint32_t conn;

	start_leader(&door, false, false);
	join_proven(&door, 11);
	hello = door_hello_of(&door, 11);
	conn = door_accept(&door, hello);
	CHECK_INT(claim_eleven(&door, "first", conn), OUTCOME_DENIED);
	door_close(&door, conn);
	door_wait(&door, 30000);
	CHECK_INT(claim_eleven(&door, "first", 0), OUTCOME_OK);
	CHECK_UINT(owned_by(core_inspect_view(door.core), 21), 0);
	door_done(&door);
}

TEST(a_row_replaces_the_token_for_its_own_name_only)
{
	struct door door;

	start_leader(&door, false, false);
	join_proven(&door, 11);
	CHECK_INT(command_from(&door, 11, attach_with(&door, 11, "node-11", "")), OUTCOME_OK);
	CHECK_INT(command_from(&door, 11, attach_with(&door, 11, "node-12", "")), OUTCOME_BUSY);
	CHECK(!row_at(&door, "node-12"));
	door_done(&door);
}

static size_t token_sent(struct door *door, uint32_t conn)
{
	const struct door_sent *sent;

	door_forget(door);
	door_wait(door, 1500);
	sent = door_sent(door, conn, MESSAGE_COMMAND);
	return sent ? sent->message.command.attach.token.len : SIZE_MAX;
}

TEST(the_token_goes_to_the_leader_alone_and_only_for_a_row)
{
	for (unsigned has_row = 0; has_row < 2; has_row++) {
		struct reply redirect = { .seq = 1,
					  .outcome = OUTCOME_REDIRECT,
					  .has_redirect = true,
					  .redirect = uid_of(2) };
		struct command moved = attach_of(DOOR_SELF, "node-5");
		uint32_t leader, other;
		struct door door;

		door_init(&door);
		door.settings.k8s = true;
		door_was_member(&door);
		door_start(&door);
		leader = linked(&door, 1);
		other = linked(&door, 2);
		moved.observed.endpoint = endpoint_of(77);
		if (has_row)
			must(&door.ledger, moved);
		door_attach(&door, leader, 1, DOOR_SELF - 1);
		door_agree(&door, leader);
		CHECK_UINT(token_sent(&door, leader), has_row ? 0 : SIZE_MAX);
		tell(&door, &(struct k8s_news){ .token = bytes_of("eyJ") });
		CHECK_UINT(token_sent(&door, leader), has_row ? 0 : 3);
		door_hear(&door, leader,
			  &(struct message){ .type = MESSAGE_REPLY, .reply = redirect });
		CHECK_UINT(token_sent(&door, other), 0);
		door_done(&door);
	}
}

TEST(one_node_gets_few_identities)
{
	struct door door;

	start_leader(&door, false, false);
	for (unsigned i = 0; i <= TOKEN_REVIEW_IDENTITIES_MAX; i++) {
		CHECK_INT(attach_proven(&door, 11, attach_with(&door, 20 + i, "node-11", "eyJ"),
					"first"),
			  i < TOKEN_REVIEW_IDENTITIES_MAX ? OUTCOME_OK : OUTCOME_DENIED);
		door_wait(&door, 3000);
	}
	door_done(&door);
}

/* Each new key claims running pods in as many free blocks as it can, and then asks for more. */
TEST(one_node_cannot_own_the_range)
{
	uint32_t owned = 0;
	struct door door;

	start(&door, 0);
	door.settings.range.len = 16;
	door_again(&door);
	tell_nodes(&door, 5, 11, 0);
	offer_store(&door);
	for (unsigned key = 20; key < 24; key++) {
		struct command command = attach_with(&door, key, "node-11", "eyJ");
		const struct ledger *view = core_inspect_view(door.core);

		for (uint32_t i = 0; i < view->n_blocks && command.attach.n_holds < OWN_BLOCKS_MAX;
		     i++)
			if (view->blocks[i].state == BLOCK_FREE)
				command.attach.holds[command.attach.n_holds++] = i;
		CHECK_INT(attach_proven(&door, 11, command, "first"), OUTCOME_OK);
		CHECK_INT(command_from(&door, 11, acquire_of(key, 1, 4)), OUTCOME_OK);
		owned += owned_by(core_inspect_view(door.core), key);
		door_wait(&door, 3000);
	}
	CHECK_UINT(owned, 80);
	door_done(&door);
}

TEST(one_node_cannot_keep_the_range_cooling)
{
	unsigned n = 0;
	struct door door;

	start_leader(&door, false, false);
	join_proven(&door, 11);
	for (unsigned seq = 2; seq < 14; seq++) {
		n += command_from(&door, 11, release_of(11, seq, 0)) == OUTCOME_OK;
		door_wait(&door, 1000);
	}
	CHECK_UINT(n, QUOTA_BURST);
	door_done(&door);
}
