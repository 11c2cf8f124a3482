/* SPDX-License-Identifier: Apache-2.0 */
/* Played members in a survey. Each has measured a full sample, and has more events than fit. The
 * member DEAF hears nobody. */
#include "core/diag/private.h"
#include "stage.h"
#include "wire/peer/codec.h"

enum { DEAF = 400, EVENTS = 20, STRIDE = 7919 /* a prime: scatters the samples evenly */ };

static void add_paths(struct stage *stage, uint32_t number, struct survey_facts *facts)
{
	const struct core *keeper = stage->cores[0];

	facts->paths = arena_array(&stage->arena, PATHS_SAMPLE, sizeof(*facts->paths));
	for (size_t at = number * STRIDE; facts->n_paths < PATHS_SAMPLE; at++) {
		const struct member *peer =
			keeper->member.members
				.slots[keeper->member.members.ring[at % keeper->member.members.n]];
		uint32_t block = ways_first_of(&keeper->route.forwarding.ways, &peer->uid);
		struct survey_path path = { keeper->node.view.config.range.ip + block * BLOCK_SIZE +
						    1,
					    200 + randombytes_uniform(1200), 1450,
					    SURVEY_PATH_WHOLE };
		struct endpoint deaf = stage_endpoint(DEAF);
		struct member_body body;

		gossip_body(&keeper->member, peer, &body);
		if (block == WAYS_NO_BLOCK ||
		    memcmp(body.control.ip, stage_endpoint(number).ip, 4) == 0)
			continue;
		if (number == DEAF || memcmp(body.control.ip, deaf.ip, 4) == 0)
			path.state = number == DEAF ? SURVEY_PATH_TORN_IN : SURVEY_PATH_TORN_OUT;
		facts->paths[facts->n_paths++] = path;
	}
}

static void add_events(struct stage *stage, uint32_t number, struct survey_facts *facts)
{
	facts->events = arena_array(&stage->arena, EVENTS, sizeof(*facts->events));
	for (uint32_t i = 0; i < EVENTS; i++)
		facts->events[facts->n_events++] = (struct survey_event){
			60000 * i + number, 1, DIARY_WARN,
			"route to 10.32.4.0/26 deleted by another program -> restored"
		};
}

struct survey_answer stage_make_answer(struct stage *stage, uint32_t number, const struct uid *uid,
				       struct sign_key key, const struct survey_question *question)
{
	const struct core *keeper = stage->cores[0];
	struct survey_answer answer = { *uid, gossip_row(&keeper->member, uid)->epoch };
	struct survey_facts facts = survey_no_facts();
	struct statement statement;

	if (question->topic == SURVEY_OF_EVENTS) {
		add_events(stage, number, &facts);
	} else {
		facts.state = AGENT_IS_READY;
		facts.fault = number == DEAF ? "worker-00400.example does not hear the others" : "";
		add_paths(stage, number, &facts);
	}
	survey_trim(&facts, survey_budget(&keeper->diag));
	answer.body = survey_codec.encode(&facts, &stage->arena);
	survey_answer_statement(&question->id, &answer, &keeper->node.cluster, &statement);
	answer.signature = sign_statement(&key, &statement);
	return answer;
}
