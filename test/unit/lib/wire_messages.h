/* SPDX-License-Identifier: Apache-2.0 */
/* Messages for tests: random ones within peer.proto's bounds, and a comparison field by field (what
 * an encoder forgets would be missing on both sides of a comparison of bytes). The fuzzers use the
 * comparison too. */
#pragma once

#include "base/arena.h"
#include "base/array.h"
#include "base/prng.h"
#include "core/api/message.h"
#include "wire/peer/peer.h"
#include "lib/wire_queries.h"
#include "lib/wire_random.h"
#include "lib/wire_slices.h"
#include "lib/wire_watches.h"

void random_uid(struct prng *prng, struct uid *uid);
struct prefix random_prefix(struct prng *prng);
void random_member_body(struct prng *prng, struct member_body *body);
void random_config(struct prng *prng, struct ledger_config *config);
void random_peer_row(struct prng *prng, struct arena *arena, struct peer_row *row);
void random_block_change(struct prng *prng, struct block_change *change);
void random_rows(struct prng *prng, struct arena *arena, struct rows *rows);

static const enum message_type all_types[] = {
	MESSAGE_HELLO,         MESSAGE_BYE,         MESSAGE_PING,           MESSAGE_DELTA,
	MESSAGE_WANT_MEMBERS,  MESSAGE_FEED,        MESSAGE_COMMAND,        MESSAGE_REPLY,
	MESSAGE_DIGEST,        MESSAGE_HELPER,      MESSAGE_DIRECTION_TEST, MESSAGE_SLICES,
	MESSAGE_SLICE_DIGEST,  MESSAGE_WANT_SLICES, MESSAGE_CAPTURE,        MESSAGE_QUERY,
	MESSAGE_QUERY_ANSWERS, MESSAGE_STREAM,
};

enum { N_TYPES = ARRAY_SIZE(all_types) };

void random_message(struct prng *prng, struct arena *arena, enum message_type type,
		    struct message *message);

/* ---- comparison; SAME and the like work on `a` and `b` of the function around them */

#define SAME(field)        (a->field == b->field)
#define SAME_BYTES(field)  (memcmp(&a->field, &b->field, sizeof(a->field)) == 0)
#define SAME_STRING(field) (strcmp(a->field, b->field) == 0)

bool same_prefix(struct prefix a, struct prefix b);
bool same_blocks(const uint32_t *a, size_t n_a, const uint32_t *b, size_t n_b);
bool same_rows(const struct rows *a, const struct rows *b);
bool same_message(const struct message *a, const struct message *b);
