/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/wire_queries.h"

static void random_query_id(struct prng *prng, struct query_id *id)
{
	random_bytes(prng, id->asker.b, sizeof(id->asker.b));
	id->nonce = random_u64(prng);
	id->number = random_u64(prng);
}

void random_query(struct prng *prng, struct query_question *question)
{
	random_query_id(prng, &question->id);
	question->epoch = random_u64(prng);
	question->topic = random_u32(prng);
	question->routine = random_bool(prng);
	question->unicast = random_bool(prng);
	random_bytes(prng, question->signature.b, sizeof(question->signature.b));
}

void random_query_answers(struct prng *prng, struct arena *arena, struct query_answers *answers)
{
	struct query_answer *items;

	random_query_id(prng, &answers->id);
	answers->n = prng_below(prng, 5);
	answers->items = items = arena_array(arena, answers->n, sizeof(*items));
	for (size_t i = 0; i < answers->n; i++) {
		size_t len = prng_below(prng, random_bool(prng) ? 64 : QUERY_BODY_MAX + 1);
		uint8_t *body = arena_alloc(arena, len);

		random_bytes(prng, body, len);
		random_bytes(prng, items[i].uid.b, sizeof(items[i].uid.b));
		random_bytes(prng, items[i].signature.b, sizeof(items[i].signature.b));
		items[i].epoch = random_u64(prng);
		items[i].body = (struct bytes){ body, len };
	}
}

bool same_query(const struct query_question *a, const struct query_question *b)
{
	return memcmp(&a->id, &b->id, sizeof(a->id)) == 0 && a->epoch == b->epoch &&
	       a->topic == b->topic && a->routine == b->routine && a->unicast == b->unicast &&
	       memcmp(&a->signature, &b->signature, 64) == 0;
}

bool same_query_answers(const struct query_answers *a, const struct query_answers *b)
{
	if (memcmp(&a->id, &b->id, sizeof(a->id)) != 0 || a->n != b->n)
		return false;
	for (size_t i = 0; i < a->n; i++) {
		const struct query_answer *x = &a->items[i], *y = &b->items[i];

		if (!uid_eq(&x->uid, &y->uid) || x->epoch != y->epoch ||
		    !bytes_equal(x->body, y->body) || memcmp(&x->signature, &y->signature, 64) != 0)
			return false;
	}
	return true;
}
