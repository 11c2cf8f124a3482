/* SPDX-License-Identifier: Apache-2.0 */
/* The pod's token as proof (protocol.md 2.1). Honest lives are in test/sim/deletions.c. */
#include "core/leader/private.h"

#include "base/array.h"
#include "lib/jwts.h"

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
		struct harness h;

		start_leader(&h, false, false);
		command = attach_with(&h, 11, "node-11", "eyJ");
		CHECK_INT(command_from(&h, 11, command), OUTCOME_BUSY);
		finding.id += next_question(&h);
		harness_wait(&h, rows[i].late_ms);
		fake_kube_send_finding(&h, finding);
		CHECK_INT(command_from(&h, 11, command), rows[i].outcome);
		/* The result serves no other uid and no other name. */
		CHECK_INT(command_from(&h, 11, attach_with(&h, 21, "node-11", "eyJ")),
			  OUTCOME_BUSY);
		CHECK(command_from(&h, 11, attach_with(&h, 11, "node-12", "eyJ")) != OUTCOME_OK);
		harness_done(&h);
	}
}

TEST(a_plain_host_needs_the_flag_a_token_and_a_name_of_its_own)
{
	for (int allowed = 0; allowed < 2; allowed++) {
		struct harness h;

		start_leader(&h, allowed, false);
		join_proven(&h, 13);
		CHECK_INT(command_from(&h, 2, attach_with(&h, 2, "host", "")), OUTCOME_BUSY);
		make_join_token(&h);
		CHECK_INT(command_from(&h, 2, attach_with(&h, 2, "node-11", "")), OUTCOME_BUSY);
		CHECK_INT(command_from(&h, 2, attach_with(&h, 2, "node-13", "")), OUTCOME_BUSY);
		CHECK_INT(command_from(&h, 2, attach_with(&h, 2, "host", "")),
			  allowed ? OUTCOME_OK : OUTCOME_BUSY);
		harness_done(&h);
	}
}

TEST(bad_jwts_cost_few_reviews)
{
	struct harness h;
	size_t n = 0;

	start_leader(&h, false, false);
	for (unsigned s = 0; s < 60; s++) {
		CHECK_INT(command_from(&h, 2, attach_with(&h, 100 + s, "node-11", "bad")),
			  OUTCOME_BUSY);
		n += next_question(&h) != 0;
		harness_wait(&h, 1000);
	}
	CHECK(n <= QUOTA_BURST + 6);
	join_proven(&h, 11);
	harness_done(&h);
}

TEST(many_addresses_fill_no_table)
{
	struct harness h;

	start_leader(&h, false, false);
	for (unsigned i = 0; i < JWT_REVIEW_MAX + 2 * JWT_REVIEW_OPEN_MAX; i++) {
		command_from(&h, 20 + i / 8, attach_with(&h, 100 + i, "node-11", "bad"));
		if (i < JWT_REVIEW_MAX)
			fake_kube_send_finding(&h, (struct k8s_result){ next_question(&h),
									FINDING_NO });
	}
	CHECK(next_question(&h) && h.k8s->n_questions <= QUESTIONS_MAX);
	CHECK(!next_question(&h));
	harness_wait(&h, REVIEW_VALID_MS);
	join_proven(&h, 11);
	harness_done(&h);
}

static enum outcome claim_eleven(struct harness *h, const char *ref, uint32_t living)
{
	enum outcome outcome = OUTCOME_BUSY;

	for (int s = 0; s < 25 && outcome == OUTCOME_BUSY; s++) {
		outcome = attach_proven(h, 21, attach_with(h, 21, "node-11", ref), ref);
		harness_receive(h, living, &(struct message){ .type = MESSAGE_PING });
		harness_wait(h, 1000);
	}
	return outcome;
}

/* A former leader has seen the token. */
TEST(a_replayed_jwt_beats_no_running_agent)
{
	struct hello hello;
	struct harness h;
	uint32_t conn;

	start_leader(&h, false, false);
	join_proven(&h, 11);
	hello = harness_hello(&h, 11);
	conn = harness_accept(&h, hello);
	CHECK_INT(claim_eleven(&h, "first", conn), OUTCOME_DENIED);
	harness_close(&h, conn);
	harness_wait(&h, 30000);
	CHECK_INT(claim_eleven(&h, "first", 0), OUTCOME_OK);
	CHECK_UINT(owned_by(core_inspect_view(h.core), 21), 0);
	harness_done(&h);
}

TEST(a_row_replaces_the_jwt_for_its_own_name_only)
{
	struct harness h;

	start_leader(&h, false, false);
	join_proven(&h, 11);
	CHECK_INT(command_from(&h, 11, attach_with(&h, 11, "node-11", "")), OUTCOME_OK);
	CHECK_INT(command_from(&h, 11, attach_with(&h, 11, "node-12", "")), OUTCOME_BUSY);
	CHECK(!row_at(&h, "node-12"));
	harness_done(&h);
}

static size_t jwt_sent(struct harness *h, uint32_t conn)
{
	const struct sent_message *sent;

	harness_clear(h);
	harness_wait(h, 1500);
	sent = harness_last_sent(h, conn, MESSAGE_COMMAND);
	return sent ? sent->message.command.attach.jwt.len : SIZE_MAX;
}

TEST(the_jwt_goes_to_the_leader_alone_and_only_for_a_row)
{
	for (unsigned has_row = 0; has_row < 2; has_row++) {
		struct reply redirect = { .seq = 1,
					  .outcome = OUTCOME_REDIRECT,
					  .has_redirect = true,
					  .redirect = uid_of(2) };
		struct command moved = attach_of(SELF, "node-5");
		uint32_t leader, other;
		struct harness h;

		harness_init(&h);
		h.settings.k8s = true;
		harness_was_member(&h);
		harness_start(&h);
		leader = accept_peer(&h, 1);
		other = accept_peer(&h, 2);
		moved.observed.endpoint = endpoint_of(77);
		if (has_row)
			must_apply(&h.ledger, moved);
		harness_attach(&h, leader, 1, SELF - 1);
		harness_receive_ping(&h, leader);
		CHECK_UINT(jwt_sent(&h, leader), has_row ? 0 : SIZE_MAX);
		fake_kube_send(&h, &(struct k8s_news){ .jwt = bytes_of("eyJ") });
		CHECK_UINT(jwt_sent(&h, leader), has_row ? 0 : 3);
		harness_receive(&h, leader,
				&(struct message){ .type = MESSAGE_REPLY, .reply = redirect });
		CHECK_UINT(jwt_sent(&h, other), 0);
		harness_done(&h);
	}
}

TEST(one_node_gets_few_identities)
{
	struct harness h;

	start_leader(&h, false, false);
	for (unsigned i = 0; i <= JWT_REVIEW_IDENTITIES_MAX; i++) {
		CHECK_INT(attach_proven(&h, 11, attach_with(&h, 20 + i, "node-11", "eyJ"), "first"),
			  i < JWT_REVIEW_IDENTITIES_MAX ? OUTCOME_OK : OUTCOME_DENIED);
		harness_wait(&h, 3000);
	}
	harness_done(&h);
}

/* Each new key claims running pods in as many free blocks as it can, and then asks for more. */
TEST(one_node_cannot_own_the_range)
{
	uint32_t owned = 0;
	struct harness h;

	fake_kube_start(&h, 0);
	h.settings.range.len = 16;
	harness_restart(&h);
	fake_kube_send_nodes(&h, 5, 11, 0);
	fake_kube_offer_store(&h);
	for (unsigned key = 20; key < 24; key++) {
		struct command command = attach_with(&h, key, "node-11", "eyJ");
		const struct ledger *view = core_inspect_view(h.core);

		for (uint32_t i = 0; i < view->n_blocks && command.attach.n_holds < OWN_BLOCKS_MAX;
		     i++)
			if (view->blocks[i].state == BLOCK_FREE)
				command.attach.holds[command.attach.n_holds++] = i;
		CHECK_INT(attach_proven(&h, 11, command, "first"), OUTCOME_OK);
		CHECK_INT(command_from(&h, 11, acquire_of(key, 1, 4)), OUTCOME_OK);
		owned += owned_by(core_inspect_view(h.core), key);
		harness_wait(&h, 3000);
	}
	CHECK_UINT(owned, 80);
	harness_done(&h);
}

TEST(one_node_cannot_keep_the_range_cooling)
{
	unsigned n = 0;
	struct harness h;

	start_leader(&h, false, false);
	join_proven(&h, 11);
	for (unsigned seq = 2; seq < 14; seq++) {
		n += command_from(&h, 11, release_of(11, seq, 0)) == OUTCOME_OK;
		harness_wait(&h, 1000);
	}
	CHECK_UINT(n, QUOTA_BURST);
	harness_done(&h);
}
