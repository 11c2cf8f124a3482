/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/query.h"

#include <stdio.h>
#include <string.h>

Weft__Local__Answer *survey_ask(const struct call *call, Weft__Local__SurveyAsk__Topic topic,
				bool here, const char *node)
{
	Weft__Local__SurveyAsk ask = WEFT__LOCAL__SURVEY_ASK__INIT;
	/* A survey is slow by nature, so a quick question shows first whether the agent hangs. */
	_cleanup_(client_answer_freep) Weft__Local__Answer *alive = client_ask_status(call, 0);

	if (!alive)
		return NULL;
	ask.topic = topic;
	ask.here = here;
	if (node)
		ask.node = (char *)(uintptr_t)node;
	return client_ask(call, REQUEST(SURVEY, .survey = &ask), CLIENT_SURVEY_MS);
}

bool survey_is_down(const Weft__Local__SurveyNode *node)
{
	return !node->answered && node->liveness == LIVENESS_DOWN;
}

bool survey_is_broken(const Weft__Local__SurveyNode *node)
{
	return node->answered && (*node->fault || node->state != AGENT_IS_READY);
}

struct survey_names survey_silent(const Weft__Local__Survey *survey)
{
	struct survey_names names = { 0 };

	for (size_t i = 0; i < survey->n_nodes; i++)
		if (!survey->nodes[i]->answered && !survey_is_down(survey->nodes[i]))
			survey_names_add(&names, survey->nodes[i]->name);
	return names;
}

const char *survey_rtt(char text[static SURVEY_RTT_SIZE], uint32_t rtt_us)
{
	if (rtt_us < 10000)
		snprintf(text, SURVEY_RTT_SIZE, "%u.%02u ms", rtt_us / 1000, rtt_us % 1000 / 10);
	else
		snprintf(text, SURVEY_RTT_SIZE, "%u ms", rtt_us / 1000);
	return text;
}

void survey_names_add(struct survey_names *names, const char *name)
{
	for (size_t i = 0; i <= names->n && i < sizeof(names->first) / sizeof(*names->first); i++)
		if (i == names->n || strverscmp(name, names->first[i]) < 0) {
			const char *later = names->first[i];

			names->first[i] = name;
			name = later;
		}
	names->n++;
}

const char *survey_names_text(char text[static SURVEY_NAMES_SIZE], const struct survey_names *names)
{
	const char *const *first = names->first;

	if (names->n <= 1)
		snprintf(text, SURVEY_NAMES_SIZE, "%s", names->n ? first[0] : "no node");
	else if (names->n == 2)
		snprintf(text, SURVEY_NAMES_SIZE, "%s and %s", first[0], first[1]);
	else if (names->n == 3)
		snprintf(text, SURVEY_NAMES_SIZE, "%s, %s and %s", first[0], first[1], first[2]);
	else
		snprintf(text, SURVEY_NAMES_SIZE, "%s, %s, %s and %zu more", first[0], first[1],
			 first[2], names->n - 3);
	return text;
}
