/* SPDX-License-Identifier: Apache-2.0 */
/* A core between two neighbours, in a cluster whose members 2 to 9 ask and answer queries. */
#pragma once

#include "lib/one_core.h"

enum { SPREAD_MS = 224 }; /* of eight rows */

extern size_t n_relayed;     /* answers that the core has sent, its own included */
extern size_t largest_batch; /* bytes of bodies */

void receive_ping(uint32_t conn);

/* Both links stay up. */
void pass_ms(int64_t ms);
void begin_cluster(void);
struct query_question sign_question(struct query_question question, unsigned signer);
struct query_question question_of(unsigned asker, uint64_t number, bool routine);

/* True: the core has passed it on. */
bool receive_question(uint32_t conn, struct query_question question);
struct query_answer answer_of(const struct query_id *id, unsigned origin, unsigned signer,
			      struct bytes body);
void receive_answer(uint32_t conn, const struct query_id *id, struct query_answer answer);
bool conn_is_up(uint32_t conn);
