/* SPDX-License-Identifier: Apache-2.0 */
/* A core between two neighbours, in a cluster whose members 2 to 9 ask and answer queries. */
#pragma once

#include "core/private.h"
#include "neighbours.h"

enum { SPREAD_MS = 224 }; /* of eight rows */

static struct door door;
static uint32_t link_a, link_b; /* with the numbers 2 and 3 */
static size_t n_relayed;        /* answers that the core has sent, its own included */
static size_t largest_batch;    /* bytes of bodies */

static inline void count_answers(uint32_t conn, const struct message *message)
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

static inline void hear_ping(uint32_t conn)
{
	door_hear(&door, conn,
		  &(struct message){ .type = MESSAGE_PING,
				     .ping = { .members_digest = door.core->member.members.digest,
					       .ledger_version = door.core->node.view.version,
					       .ledger_digest = door.core->node.view.digest } });
}

/* Both links stay up. */
static inline void pass_ms(int64_t ms)
{
	for (; ms > 0; ms -= 2000) {
		door_wait(&door, ms < 2000 ? ms : 2000);
		hear_ping(link_a);
		hear_ping(link_b);
	}
}

static inline void begin_cluster(void)
{
	between_two(&door, &link_a, &link_b);
	for (unsigned i = 2; i <= 9; i++)
		if (i != DOOR_SELF)
			door_tell(&door, link_a, door_member_of(i, 1, 1));
	pass_ms(100);
	REQUIRE(query_spread_ms(&door.core->diag) == SPREAD_MS);
	door.overhear = count_answers;
	n_relayed = largest_batch = 0;
	door_forget(&door);
}

static inline struct query_question sign_question(struct query_question question, unsigned signer)
{
	struct sign_key key = sign_key_of(signer);
	struct statement statement;

	query_question_statement(&question, &door.core->node.cluster, &statement);
	question.signature = sign_statement(&key, &statement);
	return question;
}

static inline struct query_question question_of(unsigned asker, uint64_t number, bool routine)
{
	return sign_question((struct query_question){ .id = { uid_of(asker), 100 * asker, number },
						      .epoch = epoch_of(&door.ledger, asker),
						      .topic = QUERY_OF_STATE,
						      .routine = routine },
			     asker);
}

/* True: the core has passed it on. */
static inline bool hear_question(uint32_t conn, struct query_question question)
{
	door_forget(&door);
	door_hear(&door, conn, &(struct message){ .type = MESSAGE_QUERY, .query = question });
	return door_count_sent(&door, MESSAGE_QUERY) > 0;
}

static inline struct query_answer answer_of(const struct query_id *id, unsigned origin,
					    unsigned signer, struct bytes body)
{
	struct query_answer answer = { uid_of(origin), epoch_of(&door.ledger, origin), body };
	struct sign_key key = sign_key_of(signer);
	struct statement statement;

	query_answer_statement(id, &answer, &door.core->node.cluster, &statement);
	answer.signature = sign_statement(&key, &statement);
	return answer;
}

static inline void hear_answer(uint32_t conn, const struct query_id *id, struct query_answer answer)
{
	door_hear(&door, conn,
		  &(struct message){ .type = MESSAGE_QUERY_ANSWERS,
				     .query_answers = { *id, 1, &answer } });
}

static inline bool is_up(uint32_t conn)
{
	return conns_find(&door.core->member.conns, conn)->state == CONN_UP;
}
