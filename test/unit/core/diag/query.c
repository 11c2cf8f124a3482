/* SPDX-License-Identifier: Apache-2.0 */
/* The asker of a query, among members that are silent or lie. test/sim has whole clusters. */
#include "core/api/overview.h"
#include "core/private.h"
#include "lib/queries.h"

enum { CLIENT = 70 };

static void request_query(uint32_t client, enum query_topic topic, enum query_scope scope)
{
	struct query_request asked = { .topic = topic, .scope = scope };
	struct request request = { REQUEST_QUERY, client, .query = asked };

	harness_clear(&harness);
	harness_step(&harness, (struct event){ .type = EVENT_REQUEST, .request = &request });
}

/* The page's view of the nodes from row `first` on. It lives until the next step. */
static const struct overview *request_overview(size_t first, size_t n_rows)
{
	struct request request = { REQUEST_OVERVIEW, CLIENT, .overview = { first, n_rows } };

	harness_clear(&harness);
	harness_step(&harness, (struct event){ .type = EVENT_REQUEST, .request = &request });
	REQUIRE(harness.n_answers == 1 && harness.answer.type == ANSWER_WITH_OVERVIEW);
	return harness.answer.overview;
}

static struct query_id flooded_id(void)
{
	const struct sent_message *sent = harness_last_sent(&harness, link_a, MESSAGE_QUERY);

	REQUIRE(sent);
	return sent->message.query.id;
}

static void hear_facts(const struct query_id *id, unsigned origin, struct query_facts facts)
{
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	receive_answer(link_a, id,
		       answer_of(id, origin, origin, query_codec.encode(&facts, &arena)));
	arena_done(&arena);
}

/* Each has as many pods as its number. */
static void hear_members(const struct query_id *id, unsigned first, unsigned last)
{
	struct query_facts facts = query_no_facts();

	for (facts.pods = first; facts.pods <= last; facts.pods++)
		if (facts.pods != SELF)
			hear_facts(id, facts.pods, facts);
}

/* The report lives until the next step. */
static void await_report(void)
{
	for (int i = 0; i < 100 && harness.n_answers == 0; i++) {
		harness.now = instant_add_ms(harness.now, 100);
		harness_step(&harness, (struct event){ .type = EVENT_TIME });
	}
	REQUIRE(harness.n_answers > 0 && harness_message(&harness)->query);
}

static const Weft__Local__QueryNode *row_of(unsigned number)
{
	const Weft__Local__Query *report = harness_message(&harness)->query;

	for (size_t i = 0; i < report->n_nodes; i++)
		if (strcmp(report->nodes[i]->name, harness_hello(&harness, number).name) == 0)
			return report->nodes[i];
	abort();
}

TEST(clients_share_a_query_that_ends_with_its_last_answer)
{
	struct query_id id;

	begin_cluster();
	request_query(CLIENT, QUERY_OF_STATE, QUERY_ALL);
	id = flooded_id();
	request_query(CLIENT + 1, QUERY_OF_STATE, QUERY_ALL);
	request_query(CLIENT + 2, QUERY_OF_STATE, QUERY_ALL);
	harness_step(&harness, (struct event){ .type = EVENT_REQUEST_GONE, .client = CLIENT + 2 });
	hear_members(&id, 2, 8);
	CHECK_UINT(harness.n_answers + harness_count_sent(&harness, MESSAGE_QUERY), 0);
	hear_members(&id, 9, 9);
	REQUIRE(harness.n_answers == 2 && harness_message(&harness)->query->n_nodes == 8);
	CHECK(row_of(SELF) == harness_message(&harness)->query->nodes[0] && row_of(9)->pods == 9);
	CHECK(harness.core->diag.queries->states.n == 0 &&
	      instant_is_never(query_deadline(&harness.core->diag)));
	harness_done(&harness);
}

TEST(a_member_whose_slot_moves_is_still_awaited)
{
	struct uid leaver = uid_of(2);
	struct query_id id;

	begin_cluster();
	request_query(CLIENT, QUERY_OF_STATE, QUERY_ALL);
	id = flooded_id();
	hear_members(&id, 2, 3);
	members_remove(&harness.core->member.members,
		       members_find(&harness.core->member.members, &leaver));
	route_member_changed(&harness.core->route, &leaver);
	hear_members(&id, 4, 8);
	CHECK_UINT(harness.n_answers, 0);
	hear_members(&id, 9, 9);
	CHECK_UINT(harness.n_answers, 1);
	harness_done(&harness);
}

TEST(the_page_gets_only_its_part)
{
	const struct overview *overview;
	uint32_t sum;

	begin_cluster();
	request_overview(0, OVERVIEW_ROWS); /* its flood takes further steps, which free it */
	sum = request_overview(0, OVERVIEW_ROWS)->rows_sum;
	overview = request_overview(2, 1);
	CHECK(overview->n_all_rows == 8 && overview->n_rows == 1 && overview->rows_sum == sum);
	CHECK_STR(overview->nodes[0].queried->name, harness_hello(&harness, 3).name);
	CHECK_UINT(request_overview(8, 1)->n_rows, 0);
	harness_attach(&harness, link_a, 10, 10);
	CHECK(request_overview(2, 1)->rows_sum != sum);
	harness_done(&harness);
}

TEST(another_topic_waits_for_its_turn)
{
	struct query_id id;

	begin_cluster();
	request_query(CLIENT, QUERY_OF_STATE, QUERY_ALL);
	id = flooded_id();
	request_query(CLIENT + 1, QUERY_OF_EVENTS, QUERY_ALL);
	hear_members(&id, 2, 9);
	CHECK(harness.n_answers == 1 && harness_count_sent(&harness, MESSAGE_QUERY) == 0);
	harness_wait(&harness, SPREAD_MS);
	CHECK_UINT(flooded_id().number, id.number + 1);
	harness_done(&harness);
}

TEST(a_silent_node_is_asked_directly_and_not_blamed)
{
	const struct sent_message *sent;
	struct query_id id;

	begin_cluster();
	request_query(CLIENT, QUERY_OF_STATE, QUERY_ALL);
	id = flooded_id();
	hear_members(&id, 4, 9);
	harness_wait(&harness, SPREAD_MS + QUERY_GRACE_MS);
	sent = harness_last_sent(&harness, link_b, MESSAGE_QUERY);
	CHECK(sent && sent->message.query.unicast);
	hear_members(&id, 2, 2);
	await_report();
	CHECK(row_of(2)->answered && !row_of(3)->answered);
	CHECK_INT(row_of(3)->liveness, LIVENESS_ALIVE);
	harness_done(&harness);
}

TEST(a_liar_speaks_only_for_itself)
{
	struct query_id id;

	begin_cluster();
	request_query(CLIENT, QUERY_OF_STATE, QUERY_ALL);
	id = flooded_id();
	receive_answer(link_a, &id, answer_of(&id, 7, 7, bytes_of("\xff unreadable")));
	hear_members(&id, 7, 8);
	CHECK(conn_is_up(link_a));
	receive_answer(link_b, &id, answer_of(&id, 9, 3, (struct bytes){ 0 }));
	CHECK(!conn_is_up(link_b));
	await_report();
	CHECK(!row_of(7)->answered && row_of(8)->answered && !row_of(9)->answered);
	harness_done(&harness);
}

static uint32_t encode_block(unsigned number)
{
	const struct peer_row *row = row_by_number(&harness.ledger, number);
	struct command command = { .uid = row->uid,
				   .seq = row->last_seq + 1,
				   .op = COMMAND_ACQUIRE,
				   .acquire = { 1, true, number } };

	must_apply(&harness.ledger, command);
	harness_receive_ledger(&harness, link_a, harness.core->node.view.version);
	return harness.settings.range.ip + number * BLOCK_SIZE + 1;
}

TEST(a_liar_has_one_path_to_each_other_node)
{
	struct query_facts facts = query_no_facts();
	struct query_path paths[5] = { { .peer = 0x08080808 }, { .peer = 0x0a200f01 } };
	struct query_id id;

	begin_cluster();
	paths[2].peer = encode_block(7);
	paths[3] = paths[4] = (struct query_path){ encode_block(8), 5, 5, QUERY_PATH_UNREACHABLE };
	facts.paths = paths;
	facts.n_paths = 5;
	request_query(CLIENT, QUERY_OF_STATE, QUERY_ALL);
	id = flooded_id();
	hear_facts(&id, 7, facts);
	await_report();
	REQUIRE(row_of(7)->n_path_peer == 1);
	CHECK(harness_message(&harness)->query->nodes[row_of(7)->path_peer[0]] == row_of(8));
	CHECK_UINT(row_of(7)->path_rtt_us[0], 0);
	harness_done(&harness);
}

TEST(the_page_causes_few_floods_and_is_forgotten)
{
	size_t n_floods = 0;

	begin_cluster();
	for (int i = 0; i < 15; i++) {
		const struct overview *overview = request_overview(6, 2); /* nodes 8 and 9 */

		if (harness_last_sent(&harness, link_a, MESSAGE_QUERY)) {
			struct query_id id = flooded_id();

			CHECK(harness_last_sent(&harness, link_a, MESSAGE_QUERY)
				      ->message.query.routine);
			hear_members(&id, 2, 8);
			n_floods++;
		} else {
			CHECK_INT(overview->progress, OVERVIEW_DONE);
			CHECK(overview->nodes[0].queried->answered &&
			      !overview->nodes[1].queried->answered);
		}
		harness_clear(&harness);
		pass_ms(2000);
		CHECK_UINT(harness_count_sent(&harness, MESSAGE_QUERY), 0);
	}
	CHECK_UINT(n_floods, 3);
	pass_ms(QUERY_PAGE_KEEP_MS);
	CHECK(harness.core->diag.queries->states.n == 0 &&
	      instant_is_never(query_deadline(&harness.core->diag)));
	harness_done(&harness);
}

TEST(a_client_does_not_share_the_flood_of_the_page)
{
	struct query_id id;

	begin_cluster();
	request_overview(0, 1);
	id = flooded_id();
	request_query(CLIENT + 1, QUERY_OF_STATE, QUERY_ALL);
	hear_members(&id, 2, 9);
	harness_wait(&harness, SPREAD_MS);
	CHECK(harness.n_answers == 0 && flooded_id().number == id.number + 1);
	await_report();
	CHECK(!row_of(8)->answered);
	harness_done(&harness);
}

TEST(an_answer_keeps_its_budget)
{
	struct query_question question = { .topic = QUERY_OF_EVENTS };
	struct event_ring event_ring = { 0 };
	struct query_answer answer;
	struct query_facts facts;
	char text[EVENT_RING_TEXT_MAX] = "";

	begin_cluster();
	harness.core->node.settings.event_ring = &event_ring;
	for (int i = 0; i < EVENT_RING_LINES; i++) {
		memset(text, 'a' + i % 26, sizeof(text) - 1);
		event_ring_add(&event_ring, (struct instant){ i },
			       i == 255 ? EVENT_RING_CLUSTER : EVENT_RING_WARN, false, text);
	}
	REQUIRE(query_own_answer(&harness.core->diag, &question, &answer));
	CHECK(answer.body.len <= query_budget(&harness.core->diag));
	REQUIRE(query_codec.decode(answer.body, &harness.core->node.out.arena, &facts, NULL));
	CHECK_INT((int64_t)facts.events[0].age_ms, harness.now.ms - 254);
	CHECK(facts.more_events_age_ms > facts.events[facts.n_events - 1].age_ms);
	request_query(CLIENT, QUERY_OF_EVENTS, QUERY_HERE);
	CHECK_UINT(harness_message(&harness)->query->nodes[0]->n_events, EVENT_RING_LINES);
	harness_done(&harness);
	event_ring_done(&event_ring);
}

TEST(a_node_without_a_cluster_answers_at_once)
{
	harness_init(&harness);
	harness_start(&harness);
	request_query(CLIENT, QUERY_OF_STATE, QUERY_ALL);
	REQUIRE(harness.n_answers == 1);
	CHECK(harness_message(&harness)->query->isolated &&
	      harness_message(&harness)->query->n_nodes == 1);
	harness_done(&harness);
}
