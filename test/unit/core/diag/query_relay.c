/* SPDX-License-Identifier: Apache-2.0 */
/* Other nodes' queries, among members that repeat, forge and flood. */
#include "core/private.h"
#include "lib/queries.h"

static const uint8_t junk[QUERY_BODY_MAX] = { 0xff };

static struct query_answer junk_of(const struct query_id *id, unsigned origin, size_t len)
{
	return answer_of(id, origin, origin, (struct bytes){ junk, len });
}

TEST(a_question_is_passed_on_and_answered_once)
{
	begin_cluster();
	CHECK(receive_question(link_a, question_of(7, 1, false)));
	CHECK(harness_last_sent(&harness, link_b, MESSAGE_QUERY) &&
	      !harness_last_sent(&harness, link_a, MESSAGE_QUERY));
	CHECK(!receive_question(link_b, question_of(7, 1, false)));
	pass_ms(SPREAD_MS);
	CHECK(harness_last_sent(&harness, link_a, MESSAGE_QUERY_ANSWERS));
	CHECK_UINT(n_relayed, 1);
	harness_done(&harness);
}

TEST(a_recorded_question_is_never_flooded_again)
{
	struct query_question other;

	begin_cluster();
	CHECK(receive_question(link_a, question_of(7, 5, false)));
	pass_ms(20000);
	CHECK(instant_is_never(query_deadline(&harness.core->diag)));
	CHECK(!receive_question(link_a, question_of(7, 5, false)));
	CHECK(!receive_question(link_a, question_of(7, 4, false)));
	other = question_of(7, 6, false);
	other.id.nonce++;
	CHECK(!receive_question(link_a, sign_question(other, 7)));
	other = question_of(7, 6, false);
	other.epoch++;
	CHECK(!receive_question(link_a, sign_question(other, 2)));
	CHECK(conn_is_up(link_a) && receive_question(link_a, question_of(7, 6, false)));
	harness_done(&harness);
}

TEST(a_restarted_asker_counts_anew)
{
	struct member_update record = member_update_of(7, 2, 1);
	struct query_question question;

	begin_cluster();
	CHECK(receive_question(link_a, question_of(7, 5, false)));
	question = question_of(7, 1, false);
	question.id.nonce = ++record.body.nonce;
	harness_receive_member(&harness, link_a, record);
	CHECK(receive_question(link_a, sign_question(question, 7)));
	harness_done(&harness);
}

TEST(a_forged_question_costs_its_victim_nothing)
{
	struct query_question forged;

	begin_cluster();
	forged = question_of(7, 9, true);
	forged.routine = false;
	CHECK(!receive_question(link_b, forged) && !conn_is_up(link_b));
	(void)receive_question(link_a, question_of(7, 1, false));
	pass_ms(SPREAD_MS);
	CHECK_UINT(n_relayed, 1);
	harness_done(&harness);
}

TEST(a_guest_neither_asks_nor_hears)
{
	struct query_question unicast = { .id = { uid_of(12) }, .topic = 1, .unicast = true };
	uint32_t guest;

	begin_cluster();
	guest = accept_peer(&harness, 12);
	receive_ping(guest);
	CHECK(!receive_question(guest, unicast) && n_relayed == 0);
	CHECK(!receive_question(guest, question_of(7, 1, false)));
	CHECK(receive_question(link_a, question_of(7, 1, false)));
	CHECK(!harness_last_sent(&harness, guest, MESSAGE_QUERY));
	harness_done(&harness);
}

TEST(an_asker_gets_one_flood_in_a_spread)
{
	uint64_t number = 1;

	begin_cluster();
	while (number < 50 && receive_question(link_a, question_of(7, number, false)))
		number++;
	CHECK_UINT(number, QUERY_ASKER_BURST + 1);
	CHECK(receive_question(link_a, question_of(8, 1, false)));
	pass_ms(SPREAD_MS);
	CHECK(receive_question(link_a, question_of(7, 50, false)));
	CHECK(!receive_question(link_a, question_of(7, 51, false)));
	harness_done(&harness);
}

TEST(pages_leave_places_for_people)
{
	begin_cluster();
	CHECK(receive_question(link_a, question_of(2, 1, true)));
	CHECK(receive_question(link_a, question_of(4, 1, true)));
	CHECK(!receive_question(link_a, question_of(6, 1, true)));
	CHECK(receive_question(link_a, question_of(7, 1, false)));
	CHECK(receive_question(link_a, question_of(8, 1, false)));
	CHECK(!receive_question(link_a, question_of(9, 1, false)));
	pass_ms(SPREAD_MS + QUERY_GRACE_MS);
	CHECK(receive_question(link_a, question_of(9, 2, false)));
	harness_done(&harness);
}

TEST(a_topic_from_the_future_is_passed_on)
{
	struct query_question question;

	begin_cluster();
	question = question_of(7, 1, false);
	question.topic = 99;
	CHECK(receive_question(link_a, sign_question(question, 7)));
	receive_answer(link_b, &question.id, junk_of(&question.id, 8, 10));
	pass_ms(SPREAD_MS);
	CHECK_UINT(n_relayed, 1);
	harness_done(&harness);
}

TEST(one_true_answer_of_each_origin_is_relayed)
{
	struct query_answer stale;
	struct query_id id, other;

	begin_cluster();
	id = other = question_of(7, 1, false).id;
	other.number++;
	(void)receive_question(link_a, question_of(7, 1, false));
	receive_answer(link_b, &id, junk_of(&id, 8, 10));
	receive_answer(link_b, &id, junk_of(&id, 8, 11));
	receive_answer(link_b, &other, junk_of(&other, 9, 10));
	receive_answer(link_a, &id, junk_of(&id, 9, 10));
	receive_answer(link_b, &id, junk_of(&id, 9, QUERY_BODY_MAX));
	stale = junk_of(&id, 9, 10);
	stale.epoch++;
	receive_answer(link_b, &id, stale);
	CHECK(conn_is_up(link_b));
	receive_answer(link_b, &id, junk_of(&other, 9, 10));
	CHECK(!conn_is_up(link_b));
	pass_ms(SPREAD_MS + CONN_FLUSH_MS);
	CHECK_UINT(n_relayed, 2);
	harness_done(&harness);
}

TEST(a_slow_link_gets_a_bounded_queue)
{
	struct query_id id;

	begin_cluster();
	harness_attach(&harness, link_a, 10, 22);
	for (unsigned i = 10; i <= 22; i++)
		harness_receive_member(&harness, link_a, member_update_of(i, 1, 1));
	pass_ms(100);
	id = question_of(7, 1, false).id;
	(void)receive_question(link_a, question_of(7, 1, false));
	harness.slow = link_a;
	for (unsigned i = 8; i <= 22; i++)
		receive_answer(link_b, &id, junk_of(&id, i, 7000));
	harness_wait(&harness, 1000); /* ends only if no deadline spins */
	CHECK_UINT(n_relayed, 1);
	harness.slow = 0;
	harness_step(&harness, (struct event){ .type = EVENT_CONN_WRITABLE, .conn.conn = link_a });
	CHECK_UINT(n_relayed, 3);
	harness_wait(&harness, 1000);
	CHECK_UINT(n_relayed, 1 + QUERY_QUEUE_BYTES / 7104 + 1);
	CHECK(largest_batch < 2 * QUERY_BATCH_BYTES);
	harness_done(&harness);
}

TEST(direct_questions_have_a_budget_for_each_asker)
{
	struct query_question unicast = { .id = { uid_of(2) }, .topic = 1, .unicast = true };

	begin_cluster();
	CHECK(!receive_question(link_b, unicast) && n_relayed == 0);
	for (int i = 0; i < 100; i++)
		CHECK(!receive_question(link_a, unicast));
	CHECK_UINT(n_relayed, QUERY_UNICAST_BURST);
	unicast.id.asker = uid_of(3);
	(void)receive_question(link_b, unicast);
	CHECK_UINT(n_relayed, QUERY_UNICAST_BURST + 1);
	harness_done(&harness);
}
