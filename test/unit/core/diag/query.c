/* SPDX-License-Identifier: Apache-2.0 */
/* The asker of a query, among members that are silent or lie. test/sim has whole clusters. */
#include "queried.h"

enum { CLIENT = 70 };

static void request_query(uint32_t client, enum query_topic topic, enum query_scope scope)
{
	struct query_request asked = { .topic = topic, .scope = scope };
	struct request request = { REQUEST_QUERY, client, .brief = true, .query = &asked };

	door_forget(&door);
	door_step(&door, (struct event){ .type = EVENT_REQUEST, .request = &request });
}

static struct query_id flooded_id(void)
{
	const struct door_sent *sent = door_sent(&door, link_a, MESSAGE_QUERY);

	REQUIRE(sent);
	return sent->message.query.id;
}

static void hear_facts(const struct query_id *id, unsigned origin, struct query_facts facts)
{
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	hear_answer(link_a, id, answer_of(id, origin, origin, query_codec.encode(&facts, &arena)));
	arena_done(&arena);
}

/* Each has as many pods as its number. */
static void hear_members(const struct query_id *id, unsigned first, unsigned last)
{
	struct query_facts facts = query_no_facts();

	for (facts.pods = first; facts.pods <= last; facts.pods++)
		if (facts.pods != DOOR_SELF)
			hear_facts(id, facts.pods, facts);
}

/* The report lives until the next step. */
static void await_report(void)
{
	for (int i = 0; i < 100 && door.n_answers == 0; i++) {
		door.now = instant_add_ms(door.now, 100);
		door_step(&door, (struct event){ .type = EVENT_TIME });
	}
	REQUIRE(door.n_answers > 0 && door.answer.query);
}

static const struct query_row *row_of(unsigned number)
{
	const struct query_report *report = door.answer.query;

	for (size_t i = 0; i < report->n_rows; i++)
		if (strcmp(report->rows[i].name, door_hello_of(&door, number).name) == 0)
			return &report->rows[i];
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
	door_step(&door, (struct event){ .type = EVENT_REQUEST_GONE, .client = CLIENT + 2 });
	hear_members(&id, 2, 8);
	CHECK_UINT(door.n_answers + door_count_sent(&door, MESSAGE_QUERY), 0);
	hear_members(&id, 9, 9);
	REQUIRE(door.n_answers == 2 && door.answer.query->n_rows == 8);
	CHECK(row_of(DOOR_SELF) == door.answer.query->rows && row_of(9)->facts->pods == 9);
	CHECK(door.core->diag.queries->states.n == 0 &&
	      instant_is_never(query_deadline(&door.core->diag)));
	door_done(&door);
}

TEST(a_member_whose_slot_moves_is_still_awaited)
{
	struct uid leaver = uid_of(2);
	struct query_id id;

	begin_cluster();
	request_query(CLIENT, QUERY_OF_STATE, QUERY_ALL);
	id = flooded_id();
	hear_members(&id, 2, 3);
	members_remove(&door.core->member.members,
		       members_find(&door.core->member.members, &leaver));
	route_member_changed(&door.core->route, &leaver);
	hear_members(&id, 4, 8);
	CHECK_UINT(door.n_answers, 0);
	hear_members(&id, 9, 9);
	CHECK_UINT(door.n_answers, 1);
	door_done(&door);
}

TEST(the_page_decodes_no_record_outside_its_part)
{
	struct query_request asked = { QUERY_OF_STATE, QUERY_CACHED, .first_row = 2, .n_rows = 1 };
	struct request request = { REQUEST_QUERY, CLIENT, .brief = true, .query = &asked };

	begin_cluster();
	request_query(CLIENT, QUERY_OF_STATE, QUERY_CACHED); /* its flood takes further steps */
	door_step(&door, (struct event){ .type = EVENT_REQUEST, .request = &request });
	REQUIRE(door.n_answers == 2 && door.answer.query->n_rows == 8);
	for (size_t i = 1; i < 8; i++)
		CHECK((door.answer.query->rows[i].version != NULL) == (i == 2));
	door_done(&door);
}

TEST(another_topic_waits_for_its_turn)
{
	struct query_id id;

	begin_cluster();
	request_query(CLIENT, QUERY_OF_STATE, QUERY_ALL);
	id = flooded_id();
	request_query(CLIENT + 1, QUERY_OF_EVENTS, QUERY_ALL);
	hear_members(&id, 2, 9);
	CHECK(door.n_answers == 1 && door_count_sent(&door, MESSAGE_QUERY) == 0);
	door_wait(&door, SPREAD_MS);
	CHECK_UINT(flooded_id().number, id.number + 1);
	door_done(&door);
}

TEST(a_silent_node_is_asked_directly_and_not_blamed)
{
	const struct door_sent *sent;
	struct query_id id;

	begin_cluster();
	request_query(CLIENT, QUERY_OF_STATE, QUERY_ALL);
	id = flooded_id();
	hear_members(&id, 4, 9);
	door_wait(&door, SPREAD_MS + QUERY_GRACE_MS);
	sent = door_sent(&door, link_b, MESSAGE_QUERY);
	CHECK(sent && sent->message.query.direct);
	hear_members(&id, 2, 2);
	await_report();
	CHECK(row_of(2)->facts && !row_of(3)->facts);
	CHECK_STR(liveness_name(row_of(3)->liveness), "alive");
	door_done(&door);
}

TEST(a_liar_speaks_only_for_itself)
{
	struct query_id id;

	begin_cluster();
	request_query(CLIENT, QUERY_OF_STATE, QUERY_ALL);
	id = flooded_id();
	hear_answer(link_a, &id, answer_of(&id, 7, 7, bytes_of("\xff unreadable")));
	hear_members(&id, 7, 8);
	CHECK(is_up(link_a));
	hear_answer(link_b, &id, answer_of(&id, 9, 3, (struct bytes){ 0 }));
	CHECK(!is_up(link_b));
	await_report();
	CHECK(!row_of(7)->facts && row_of(8)->facts && !row_of(9)->facts);
	door_done(&door);
}

static uint32_t encode_block(unsigned number)
{
	const struct peer_row *row = row_by_number(&door.ledger, number);
	struct command command = { .uid = row->uid,
				   .seq = row->last_seq + 1,
				   .op = COMMAND_ACQUIRE,
				   .acquire = { 1, true, number } };

	must(&door.ledger, command);
	door_show(&door, link_a, door.core->node.view.version);
	return door.settings.range.ip + number * BLOCK_SIZE + 1;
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
	REQUIRE(row_of(7)->facts->n_paths == 1);
	CHECK(&door.answer.query->rows[row_of(7)->facts->paths->peer] == row_of(8));
	CHECK_UINT(row_of(7)->facts->paths->rtt_us, 0);
	door_done(&door);
}

TEST(the_page_causes_few_floods_and_is_forgotten)
{
	size_t n_floods = 0;

	begin_cluster();
	for (int i = 0; i < 15; i++) {
		request_query(CLIENT, QUERY_OF_STATE, QUERY_CACHED);
		REQUIRE(door.n_answers == 1);
		if (door_sent(&door, link_a, MESSAGE_QUERY)) {
			struct query_id id = flooded_id();

			CHECK(door_sent(&door, link_a, MESSAGE_QUERY)->message.query.routine);
			hear_members(&id, 2, 8);
			n_floods++;
		} else {
			CHECK(!door.answer.query->pending && row_of(8)->facts && !row_of(9)->facts);
		}
		door_forget(&door);
		pass_ms(2000);
		CHECK_UINT(door_count_sent(&door, MESSAGE_QUERY), 0);
	}
	CHECK_UINT(n_floods, 3);
	pass_ms(QUERY_PAGE_KEEP_MS);
	CHECK(door.core->diag.queries->states.n == 0 &&
	      instant_is_never(query_deadline(&door.core->diag)));
	door_done(&door);
}

TEST(a_client_does_not_share_the_flood_of_the_page)
{
	struct query_id id;

	begin_cluster();
	request_query(CLIENT, QUERY_OF_STATE, QUERY_CACHED);
	id = flooded_id();
	request_query(CLIENT + 1, QUERY_OF_STATE, QUERY_ALL);
	hear_members(&id, 2, 9);
	door_wait(&door, SPREAD_MS);
	CHECK(door.n_answers == 0 && flooded_id().number == id.number + 1);
	await_report();
	CHECK(!row_of(8)->facts);
	door_done(&door);
}

TEST(an_answer_keeps_its_budget)
{
	struct query_question question = { .topic = QUERY_OF_EVENTS };
	struct event_ring event_ring = { 0 };
	struct query_answer answer;
	struct query_facts facts;
	char text[EVENT_RING_TEXT_MAX] = "";

	begin_cluster();
	door.core->node.settings.event_ring = &event_ring;
	for (int i = 0; i < EVENT_RING_LINES; i++) {
		memset(text, 'a' + i % 26, sizeof(text) - 1);
		event_ring_add(&event_ring, (struct instant){ i },
			       i == 255 ? EVENT_RING_CLUSTER : EVENT_RING_WARN, false, text);
	}
	REQUIRE(query_own_answer(&door.core->diag, &question, &answer));
	CHECK(answer.body.len <= query_budget(&door.core->diag));
	REQUIRE(query_codec.decode(answer.body, &door.core->node.out.arena, &facts, NULL));
	CHECK_INT((int64_t)facts.events[0].age_ms, door.now.ms - 254);
	CHECK(facts.more_events_age_ms > facts.events[facts.n_events - 1].age_ms);
	request_query(CLIENT, QUERY_OF_EVENTS, QUERY_HERE);
	CHECK_UINT(door.answer.query->rows[0].facts->n_events, EVENT_RING_LINES);
	door_done(&door);
	event_ring_done(&event_ring);
}

TEST(a_node_without_a_cluster_answers_at_once)
{
	door_init(&door);
	door_start(&door);
	request_query(CLIENT, QUERY_OF_STATE, QUERY_ALL);
	REQUIRE(door.n_answers == 1);
	CHECK(door.answer.query->isolated && door.answer.query->n_rows == 1);
	door_done(&door);
}
