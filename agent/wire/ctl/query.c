/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/ctl/query.h"

#include <errno.h>

#include "base/text.h"
#include "wire/util/pb_fields.h"

SAME_NUMBER(SURVEY_OF_STATE, WEFT__LOCAL__SURVEY_ASK__TOPIC__STATE);
SAME_NUMBER(SURVEY_OF_EVENTS, WEFT__LOCAL__SURVEY_ASK__TOPIC__EVENTS);
SAME_NUMBER(SURVEY_OF_PATH, WEFT__LOCAL__SURVEY_ASK__TOPIC__PATH);

const struct survey_request *local_survey_take(const Weft__Local__SurveyAsk *from,
					       struct arena *arena, struct err *err)
{
	struct survey_request *request = give_room(arena, 1, sizeof(*request));
	char *node = give_room(arena, NAME_LEN_MAX + 1, 1);
	unsigned topic = (unsigned)from->topic;

	if (topic < SURVEY_OF_STATE || topic > SURVEY_OF_PATH) {
		err_refuse(err, EINVAL, "this agent does not know the topic");
		return NULL;
	}
	if (topic == SURVEY_OF_PATH && !take_name(from->node, "the node's name", node, err))
		return NULL;
	*request = (struct survey_request){ (enum survey_topic)topic,
					    from->here ? SURVEY_HERE : SURVEY_ALL, node };
	return request;
}

static void give_paths(const struct survey_facts *facts, Weft__Local__SurveyNode *to,
		       struct arena *arena)
{
	size_t n = facts->n_paths;

	to->n_path_peer = to->n_path_state = to->n_path_size = to->n_path_rtt_us = n;
	to->n_path_unsettled = n;
	to->path_peer = give_room(arena, n, sizeof(*to->path_peer));
	to->path_state = give_room(arena, n, sizeof(*to->path_state));
	to->path_size = give_room(arena, n, sizeof(*to->path_size));
	to->path_rtt_us = give_room(arena, n, sizeof(*to->path_rtt_us));
	to->path_unsettled = give_room(arena, n, sizeof(*to->path_unsettled));
	for (size_t i = 0; i < n; i++) {
		to->path_peer[i] = facts->paths[i].peer;
		to->path_state[i] = facts->paths[i].state;
		to->path_size[i] = facts->paths[i].size;
		to->path_rtt_us[i] = facts->paths[i].rtt_us;
		to->path_unsettled[i] = facts->paths[i].unsettled;
	}
}

static void give_events(const struct survey_row *row, Weft__Local__SurveyNode *to,
			struct arena *arena)
{
	static const enum event_level levels[DIARY_LEVELS] = { SEVERITY_INFO, SEVERITY_WARN,
							       SEVERITY_ERR, SEVERITY_INFO };
	const struct survey_facts *facts = row->facts;

	if (facts->more_events_age_ms)
		to->more_events_age_ms = facts->more_events_age_ms + row->age_ms;
	to->n_events = facts->n_events;
	to->events = give_room(arena, facts->n_events, sizeof(Weft__Local__Event *));
	for (size_t i = 0; i < facts->n_events; i++) {
		Weft__Local__Event *item = to->events[i] = give_room(arena, 1, sizeof(*item));

		weft__local__event__init(item);
		item->age_ms = facts->events[i].age_ms + row->age_ms;
		item->count = facts->events[i].count;
		item->level = levels[facts->events[i].level];
		item->text = give_string(facts->events[i].text);
	}
}

static Weft__Local__SurveyNode *give_node(const struct survey_row *row, struct arena *arena)
{
	Weft__Local__SurveyNode *to = give_room(arena, 1, sizeof(*to));
	const struct survey_facts *facts = row->facts;

	weft__local__survey_node__init(to);
	to->name = give_string(row->name);
	to->liveness = row->liveness;
	to->liveness_ms = row->liveness_ms;
	to->version = give_string(row->version);
	if (row->underlay.len)
		to->underlay = give_string(text_ip(give_room(arena, TEXT_IP_MAX, 1),
						   row->underlay.b, row->underlay.len));
	if (!facts)
		return to;
	to->answered = true;
	to->state = facts->state;
	to->fault = give_string(facts->fault);
	to->detail = give_string(facts->detail);
	to->warning = give_string(facts->warning);
	to->warnings = facts->n_warnings;
	to->pods = facts->pods;
	to->blocks = facts->blocks;
	to->addresses_free = facts->addresses_free;
	to->weave_stage = facts->weave_stage;
	to->weave_pods = facts->weave_pods;
	give_paths(facts, to, arena);
	give_events(row, to, arena);
	return to;
}

Weft__Local__Survey *local_survey_give(const struct survey_report *report, struct arena *arena)
{
	Weft__Local__Survey *to = give_room(arena, 1, sizeof(*to));

	weft__local__survey__init(to);
	to->sampled = report->sampled;
	to->isolated = report->isolated;
	to->n_nodes = report->n_rows;
	to->nodes = give_room(arena, report->n_rows, sizeof(Weft__Local__SurveyNode *));
	for (size_t i = 0; i < report->n_rows; i++)
		to->nodes[i] = give_node(&report->rows[i], arena);
	return to;
}
