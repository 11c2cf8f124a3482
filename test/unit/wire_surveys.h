/* SPDX-License-Identifier: Apache-2.0 */
/* The part of wire_messages.h that is about surveys. */
#pragma once

#include "core/api/message.h"
#include "wire_random.h"

static inline void random_survey_id(struct prng *prng, struct survey_id *id)
{
	random_bytes(prng, id->asker.b, sizeof(id->asker.b));
	id->nonce = random_u64(prng);
	id->number = random_u64(prng);
}

static inline void random_survey(struct prng *prng, struct survey_question *question)
{
	random_survey_id(prng, &question->id);
	question->epoch = random_u64(prng);
	question->topic = random_u32(prng);
	question->routine = random_bool(prng);
	question->direct = random_bool(prng);
	question->begin = random_bool(prng);
	random_bytes(prng, question->signature.b, sizeof(question->signature.b));
}

static inline void random_survey_answers(struct prng *prng, struct arena *arena,
					 struct survey_answers *answers)
{
	struct survey_answer *items;

	random_survey_id(prng, &answers->id);
	answers->n = prng_below(prng, 5);
	answers->items = items = arena_array(arena, answers->n, sizeof(*items));
	for (size_t i = 0; i < answers->n; i++) {
		size_t len = prng_below(prng, random_bool(prng) ? 64 : SURVEY_BODY_MAX + 1);
		uint8_t *body = arena_alloc(arena, len);

		random_bytes(prng, body, len);
		random_bytes(prng, items[i].uid.b, sizeof(items[i].uid.b));
		random_bytes(prng, items[i].signature.b, sizeof(items[i].signature.b));
		items[i].epoch = random_u64(prng);
		items[i].body = (struct bytes){ body, len };
	}
}

static inline bool same_survey(const struct survey_question *a, const struct survey_question *b)
{
	return memcmp(&a->id, &b->id, sizeof(a->id)) == 0 && a->epoch == b->epoch &&
	       a->topic == b->topic && a->routine == b->routine && a->direct == b->direct &&
	       a->begin == b->begin && memcmp(&a->signature, &b->signature, 64) == 0;
}

static inline bool same_survey_answers(const struct survey_answers *a,
				       const struct survey_answers *b)
{
	if (memcmp(&a->id, &b->id, sizeof(a->id)) != 0 || a->n != b->n)
		return false;
	for (size_t i = 0; i < a->n; i++) {
		const struct survey_answer *x = &a->items[i], *y = &b->items[i];

		if (!uid_eq(&x->uid, &y->uid) || x->epoch != y->epoch ||
		    !bytes_equal(x->body, y->body) || memcmp(&x->signature, &y->signature, 64) != 0)
			return false;
	}
	return true;
}
