/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/wire_slices.h"

static void random_slice(struct prng *prng, struct arena *arena, struct slice_update *ret)
{
	struct slice_entry *entries = arena_array(arena, BLOCK_SIZE, sizeof(*entries));

	random_bytes(prng, &ret->head, sizeof(ret->head));
	ret->head.block %= BLOCKS_MAX;
	ret->head.pending &= ret->head.used;
	ret->given = ret->head.used & random_u64(prng);
	ret->entries = entries;
	for (int i = 0; i < __builtin_popcountll(ret->given); i++) {
		char *name = arena_alloc(arena, POD_NAME_MAX + 1);

		random_string(prng, name, 1, prng_below(prng, 8) ? 30 : POD_NAME_MAX, '!');
		entries[i].name = name;
		random_bytes(prng, &entries[i].identity, sizeof(entries[i].identity));
	}
}

void random_slices(struct prng *prng, struct arena *arena, struct slice_batch *ret)
{
	struct slice_update *slices = arena_array(arena, 4, sizeof(*slices));
	struct bytes *kinds = arena_array(arena, 4, sizeof(*kinds));

	*ret = (struct slice_batch){ .slices = slices, .identities = kinds };
	for (size_t n = prng_below(prng, 5); ret->n_slices < n;)
		random_slice(prng, arena, &slices[ret->n_slices++]);
	for (size_t n = prng_below(prng, 5); ret->n_identities < n;) {
		size_t len = prng_below(prng, 300);
		uint8_t *data = arena_alloc(arena, len);

		random_bytes(prng, data, len);
		kinds[ret->n_identities++] = (struct bytes){ data, len };
	}
	ret->page = random_bool(prng);
	ret->n_done = random_u32(prng);
}

void random_want_slices(struct prng *prng, struct want_slices *ret)
{
	uint32_t *blocks = ret->blocks;
	uint64_t *leaves = ret->leaves;
	struct identity_id *kinds = ret->identities;

	ret->n_blocks = prng_below(prng, FRAME_SLICES_MAX + 1);
	ret->n_identities = prng_below(prng, FRAME_IDENTITIES_MAX + 1);
	for (size_t i = 0; i < ret->n_blocks; i++) {
		blocks[i] = (uint32_t)prng_below(prng, BLOCKS_MAX);
		leaves[i] = random_u64(prng);
	}
	random_bytes(prng, kinds, ret->n_identities * sizeof(*kinds));
}

static bool same_slice(const struct slice_update *a, const struct slice_update *b)
{
	const struct slice_head *x = &a->head, *y = &b->head;
	bool same = x->block == y->block && uid_eq(&x->owner, &y->owner) &&
		    x->granted == y->granted && x->incarnation == y->incarnation &&
		    x->version == y->version && x->used == y->used && x->pending == y->pending &&
		    hash_eq(&x->hash, &y->hash) &&
		    memcmp(&x->signature, &y->signature, sizeof(x->signature)) == 0 &&
		    a->given == b->given;

	for (int i = 0; same && i < __builtin_popcountll(a->given); i++)
		same = strcmp(a->entries[i].name, b->entries[i].name) == 0 &&
		       memcmp(&a->entries[i].identity, &b->entries[i].identity,
			      sizeof(struct identity_id)) == 0;
	return same;
}

bool same_slices(const struct slice_batch *a, const struct slice_batch *b)
{
	bool same = a->n_slices == b->n_slices && a->n_identities == b->n_identities &&
		    a->page == b->page && a->n_done == b->n_done;

	for (size_t i = 0; same && i < a->n_slices; i++)
		same = same_slice(&a->slices[i], &b->slices[i]);
	for (size_t i = 0; same && i < a->n_identities; i++)
		same = bytes_equal(a->identities[i], b->identities[i]);
	return same;
}

bool same_want_slices(const struct want_slices *a, const struct want_slices *b)
{
	bool same = a->n_blocks == b->n_blocks && a->n_identities == b->n_identities;

	for (size_t i = 0; same && i < a->n_blocks; i++)
		same = a->blocks[i] == b->blocks[i] && a->leaves[i] == b->leaves[i];
	for (size_t i = 0; same && i < a->n_identities; i++)
		same = memcmp(&a->identities[i], &b->identities[i], sizeof(struct identity_id)) ==
		       0;
	return same;
}
