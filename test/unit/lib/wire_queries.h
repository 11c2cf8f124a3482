/* SPDX-License-Identifier: Apache-2.0 */
/* The part of wire_messages.h that is about queries. */
#pragma once

#include "core/api/message.h"
#include "lib/wire_random.h"

void random_query(struct prng *prng, struct query_question *question);
void random_query_answers(struct prng *prng, struct arena *arena, struct query_answers *answers);
bool same_query(const struct query_question *a, const struct query_question *b);
bool same_query_answers(const struct query_answers *a, const struct query_answers *b);
