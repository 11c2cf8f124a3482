/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/peer/query.h"

#include <errno.h>

enum { UNSETTLED = 64 }; /* added to a path's state */

#define AGE_MAX_MS (UINT64_C(3650) * 86400 * 1000)

/* ---- messages */

bool survey_take_question(const Weft__Peer__Survey *from, struct survey_question *ret,
			  struct err *err)
{
	*ret = (struct survey_question){ .id = { .nonce = from->nonce, .number = from->number },
					 .epoch = from->epoch,
					 .topic = from->topic,
					 .routine = from->routine,
					 .direct = from->direct,
					 .begin = from->begin };
	return take_uid(&from->asker, "Survey.asker", &ret->id.asker, err) &&
	       take_bytes_or_none(&from->signature, "Survey.signature", ret->signature.b,
				  sizeof(ret->signature.b), err);
}

Weft__Peer__Survey *survey_give_question(const struct survey_question *from, struct arena *arena)
{
	Weft__Peer__Survey *to = give_room(arena, 1, sizeof(*to));

	weft__peer__survey__init(to);
	to->asker = give_bytes(from->id.asker.b, sizeof(from->id.asker.b));
	to->nonce = from->id.nonce;
	to->number = from->id.number;
	to->epoch = from->epoch;
	to->topic = from->topic;
	to->routine = from->routine;
	to->direct = from->direct;
	to->begin = from->begin;
	to->signature = give_bytes_or_none(from->signature.b, sizeof(from->signature.b));
	return to;
}

static bool take_answer(const Weft__Peer__SurveyAnswer *from, struct survey_answer *ret,
			struct err *err)
{
	if (from->body.len > SURVEY_BODY_MAX) {
		err_refuse(err, EBADMSG, "SurveyAnswer.body has %zu bytes, at most %d are allowed",
			   from->body.len, SURVEY_BODY_MAX);
		return false;
	}
	ret->epoch = from->epoch;
	ret->body = (struct bytes){ from->body.data, from->body.len };
	return take_uid(&from->uid, "SurveyAnswer.uid", &ret->uid, err) &&
	       take_bytes(&from->signature, "SurveyAnswer.signature", ret->signature.b,
			  sizeof(ret->signature.b), err);
}

bool survey_take_answers(const Weft__Peer__SurveyAnswers *from, struct arena *arena,
			 struct survey_answers *ret, struct err *err)
{
	struct survey_answer *items;

	if (!take_room(arena, from->n_answers, sizeof(*items), &items, err))
		return false;
	for (size_t i = 0; i < from->n_answers; i++)
		if (!take_answer(from->answers[i], &items[i], err))
			return false;
	*ret = (struct survey_answers){ { .nonce = from->nonce, .number = from->number },
					from->n_answers,
					items };
	return take_uid(&from->asker, "SurveyAnswers.asker", &ret->id.asker, err);
}

Weft__Peer__SurveyAnswers *survey_give_answers(const struct survey_answers *from,
					       struct arena *arena)
{
	Weft__Peer__SurveyAnswers *to = give_room(arena, 1, sizeof(*to));

	weft__peer__survey_answers__init(to);
	to->asker = give_bytes(from->id.asker.b, sizeof(from->id.asker.b));
	to->nonce = from->id.nonce;
	to->number = from->id.number;
	to->n_answers = from->n;
	to->answers = give_room(arena, from->n, sizeof(Weft__Peer__SurveyAnswer *));
	for (size_t i = 0; i < from->n; i++) {
		const struct survey_answer *answer = &from->items[i];
		Weft__Peer__SurveyAnswer *item = give_room(arena, 1, sizeof(*item));

		weft__peer__survey_answer__init(item);
		item->uid = give_bytes(answer->uid.b, sizeof(answer->uid.b));
		item->epoch = answer->epoch;
		item->body = give_bytes(answer->body.data, answer->body.len);
		item->signature = give_bytes(answer->signature.b, sizeof(answer->signature.b));
		to->answers[i] = item;
	}
	return to;
}

/* ---- the body */

static bool take_sentence(const char *from, const char *field, size_t max, struct arena *arena,
			  const char **ret, struct err *err)
{
	char *to;

	if (!take_room(arena, strlen(from) + 1, 1, &to, err))
		return false;
	*ret = to;
	return take_text(from, field, to, max, err);
}

static uint64_t clamp_age(uint64_t age_ms)
{
	return age_ms < AGE_MAX_MS ? age_ms : AGE_MAX_MS;
}

static bool take_paths(const Weft__Peer__SurveyBody *from, struct arena *arena,
		       struct survey_facts *ret, struct err *err)
{
	size_t n = from->n_path_peer;

	if (from->n_path_state != n || from->n_path_size != n || from->n_path_rtt_us != n) {
		err_refuse(err, EBADMSG, "SurveyBody has columns of different lengths");
		return false;
	}
	if (!take_room(arena, n, sizeof(*ret->paths), &ret->paths, err))
		return false;
	for (size_t i = 0; i < n; i++) {
		uint32_t state = from->path_state[i] & ~(uint32_t)UNSETTLED;
		uint32_t size = from->path_size[i], rtt_us = from->path_rtt_us[i];
		struct survey_path *path = &ret->paths[ret->n_paths++];

		path->peer = from->path_peer[i];
		path->unsettled = from->path_state[i] & UNSETTLED;
		path->state = state < SURVEY_PATH_STATES ? (enum survey_path_state)state
							 : SURVEY_PATH_UNKNOWN;
		if (path->state <= SURVEY_PATH_SILENT)
			continue;
		path->size = size < UINT16_MAX ? (uint16_t)size : UINT16_MAX;
		path->rtt_us = rtt_us < SURVEY_RTT_MAX_US ? rtt_us : SURVEY_RTT_MAX_US;
	}
	return true;
}

static bool take_events(const Weft__Peer__SurveyBody *from, struct arena *arena,
			struct survey_facts *ret, struct err *err)
{
	if (!take_room(arena, from->n_events, sizeof(*ret->events), &ret->events, err))
		return false;
	for (size_t i = 0; i < from->n_events; i++) {
		const Weft__Peer__SurveyEvent *item = from->events[i];
		struct survey_event *event = &ret->events[ret->n_events++];

		event->age_ms = clamp_age(item->age_ms);
		event->count = item->count;
		event->level = item->level <= DIARY_ERR ? (enum diary_level)item->level
							: DIARY_INFO;
		if (!take_sentence(item->text, "SurveyEvent.text", DIARY_TEXT_MAX, arena,
				   &event->text, err))
			return false;
	}
	return true;
}

#define TAKE_SENTENCE(field, max) \
	take_sentence(from->field, "SurveyBody." #field, max, arena, &ret->field, err)

static bool decode_facts(struct bytes body, struct arena *arena, struct survey_facts *ret,
			 struct err *err)
{
	const Weft__Peer__SurveyBody *from =
		unpack(&weft__peer__survey_body__descriptor, &peer_limits, body, arena, err);

	if (!from)
		return false;
	*ret = (struct survey_facts){ .n_warnings = from->warnings,
				      .pods = from->pods,
				      .blocks = from->blocks,
				      .addresses_free = from->addresses_free,
				      .weave_stage = from->weave_stage,
				      .weave_pods = from->weave_pods,
				      .more_events_age_ms = clamp_age(from->more_events_age_ms) };
	ret->state = (enum agent_state)from->state;
	return TAKE_SENTENCE(fault, SURVEY_TEXT_MAX) && TAKE_SENTENCE(detail, SURVEY_TEXT_MAX) &&
	       TAKE_SENTENCE(warning, SURVEY_TEXT_MAX) && take_paths(from, arena, ret, err) &&
	       take_events(from, arena, ret, err);
}

static void give_paths(const struct survey_facts *facts, Weft__Peer__SurveyBody *to,
		       struct arena *arena)
{
	size_t n = facts->n_paths;

	to->n_path_peer = to->n_path_state = to->n_path_size = to->n_path_rtt_us = n;
	to->path_peer = give_room(arena, n, sizeof(uint32_t));
	to->path_state = give_room(arena, n, sizeof(uint32_t));
	to->path_size = give_room(arena, n, sizeof(uint32_t));
	to->path_rtt_us = give_room(arena, n, sizeof(uint32_t));
	for (size_t i = 0; i < n; i++) {
		const struct survey_path *path = &facts->paths[i];

		to->path_peer[i] = path->peer;
		to->path_state[i] = (uint32_t)path->state + (path->unsettled ? UNSETTLED : 0U);
		to->path_size[i] = path->size;
		to->path_rtt_us[i] = path->rtt_us;
	}
}

static struct bytes encode_facts(const struct survey_facts *facts, struct arena *arena)
{
	Weft__Peer__SurveyBody to = WEFT__PEER__SURVEY_BODY__INIT;
	uint8_t *packed;

	to.state = facts->state;
	to.fault = give_text(facts->fault, arena);
	to.detail = give_text(facts->detail, arena);
	to.warning = give_text(facts->warning, arena);
	to.warnings = facts->n_warnings;
	to.pods = facts->pods;
	to.blocks = facts->blocks;
	to.addresses_free = facts->addresses_free;
	to.weave_stage = facts->weave_stage;
	to.weave_pods = facts->weave_pods;
	give_paths(facts, &to, arena);
	to.more_events_age_ms = facts->more_events_age_ms;
	to.n_events = facts->n_events;
	to.events = give_room(arena, facts->n_events, sizeof(Weft__Peer__SurveyEvent *));
	for (size_t i = 0; i < facts->n_events; i++) {
		Weft__Peer__SurveyEvent *item = to.events[i] = give_room(arena, 1, sizeof(*item));

		weft__peer__survey_event__init(item);
		item->age_ms = facts->events[i].age_ms;
		item->count = facts->events[i].count;
		item->level = facts->events[i].level;
		item->text = give_text(facts->events[i].text, arena);
	}
	packed = give_room(arena, protobuf_c_message_get_packed_size(&to.base), 1);
	return (struct bytes){ packed, protobuf_c_message_pack(&to.base, packed) };
}

const struct survey_codec survey_codec = { encode_facts, decode_facts };
