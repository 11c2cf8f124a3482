/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/queries.h"

#include "core/private.h"

size_t n_relayed;
size_t largest_batch;

static void count_answers(uint32_t conn, const struct message *message)
{
	size_t bytes = 0;

	(void)conn;
	if (message->type != MESSAGE_QUERY_ANSWERS)
		return;
	n_relayed += message->query_answers.n;
	for (size_t i = 0; i < message->query_answers.n; i++)
		bytes += message->query_answers.items[i].body.len;
	largest_batch = bytes > largest_batch ? bytes : largest_batch;
}

void receive_ping(uint32_t conn)
{
	harness_receive(
		&harness, conn,
		&(struct message){ .type = MESSAGE_PING,
				   .ping = { .members_digest = harness.core->member.members.digest,
					     .ledger_version = harness.core->node.view.version,
					     .ledger_digest = harness.core->node.view.digest } });
}

void pass_ms(int64_t ms)
{
	for (; ms > 0; ms -= 2000) {
		harness_wait(&harness, ms < 2000 ? ms : 2000);
		receive_ping(link_a);
		receive_ping(link_b);
	}
}

void begin_cluster(void)
{
	start_between_two(&harness, &link_a, &link_b);
	for (unsigned i = 2; i <= 9; i++)
		if (i != SELF)
			harness_receive_member(&harness, link_a, member_update_of(i, 1, 1));
	pass_ms(100);
	REQUIRE(query_spread_ms(&harness.core->diag) == SPREAD_MS);
	harness.on_send = count_answers;
	n_relayed = largest_batch = 0;
	harness_clear(&harness);
}

struct query_question sign_question(struct query_question question, unsigned signer)
{
	struct sign_key key = sign_key_of(signer);
	struct statement statement;

	query_question_statement(&question, &harness.core->node.cluster, &statement);
	question.signature = sign_statement(&key, &statement);
	return question;
}

struct query_question question_of(unsigned asker, uint64_t number, bool routine)
{
	return sign_question((struct query_question){ .id = { uid_of(asker), 100 * asker, number },
						      .epoch = epoch_of(&harness.ledger, asker),
						      .topic = QUERY_OF_STATE,
						      .routine = routine },
			     asker);
}

bool receive_question(uint32_t conn, struct query_question question)
{
	harness_clear(&harness);
	harness_receive(&harness, conn,
			&(struct message){ .type = MESSAGE_QUERY, .query = question });
	return harness_count_sent(&harness, MESSAGE_QUERY) > 0;
}

struct query_answer answer_of(const struct query_id *id, unsigned origin, unsigned signer,
			      struct bytes body)
{
	struct query_answer answer = { uid_of(origin), epoch_of(&harness.ledger, origin), body };
	struct sign_key key = sign_key_of(signer);
	struct statement statement;

	query_answer_statement(id, &answer, &harness.core->node.cluster, &statement);
	answer.signature = sign_statement(&key, &statement);
	return answer;
}

void receive_answer(uint32_t conn, const struct query_id *id, struct query_answer answer)
{
	harness_receive(&harness, conn,
			&(struct message){ .type = MESSAGE_QUERY_ANSWERS,
					   .query_answers = { *id, 1, &answer } });
}

bool conn_is_up(uint32_t conn)
{
	return conns_find(&harness.core->member.conns, conn)->state == CONN_UP;
}
