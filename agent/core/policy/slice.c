/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The in-memory form of an endpoint slice (protocol.md 2.14).
 *
 * The signed entries refer to identities by hash, so we may have to fetch a new identity after the
 * slice has arrived. The pod's identity from the previous slice stands in meanwhile, so that
 * established connections are not interrupted.
 */
#include "core/policy/private.h"

#include <sodium/crypto_generichash.h>
#include <stdlib.h>

#include "base/siphash.h"
#include "base/xalloc.h"

static size_t place_of(uint64_t mask, uint64_t offset)
{
	return (size_t)__builtin_popcountll(mask & (offset_bit(offset) - 1));
}

const struct slice_pod *slice_pod_at(const struct slice *slice, uint64_t offset)
{
	if (!slice || !(slice->head.used & offset_bit(offset)))
		return NULL;
	return &slice->pods[place_of(slice->head.used, offset)];
}

static bool same_id(const struct identity_id *a, const struct identity_id *b)
{
	return memcmp(a->b, b->b, sizeof(a->b)) == 0;
}

/* ---- hashing, signing and comparing slices */

struct hash slice_hash(uint64_t used, const struct slice_draft *draft)
{
	uint8_t room[BLOCK_SIZE * (sizeof(struct identity_id) + POD_NAME_MAX + 1)];
	struct writer writer = writer_to(room, sizeof(room));
	struct hash hash;

	FOR_EACH_OFFSET (offset, used) {
		const struct slice_entry *entry = &draft->at[offset];

		writer_put(&writer, entry->identity.b, sizeof(entry->identity.b));
		writer_put(&writer, entry->name, strlen(entry->name) + 1);
	}
	assert(!writer.broken);
	(void)crypto_generichash(hash.b, sizeof(hash.b), writer.data, writer.len, NULL, 0);
	return hash;
}

bool slice_draft_from(const struct slice_update *update, const struct slice *old,
		      struct slice_draft *ret)
{
	struct hash hash;

	FOR_EACH_OFFSET (offset, update->head.used) {
		const struct slice_pod *before = slice_pod_at(old, offset);

		if (update->given & offset_bit(offset))
			ret->at[offset] = update->entries[place_of(update->given, offset)];
		else if (before)
			ret->at[offset] = before->entry;
		else
			return false;
	}
	hash = slice_hash(update->head.used, ret);
	return GUARD(slice_hash, hash_eq(&hash, &update->head.hash));
}

void slice_statement(const struct slice_head *head, const struct uuid *cluster,
		     struct statement *ret)
{
	sign_statement_begin(ret, "weft slice 1", cluster);
	sign_statement_add_u64(ret, head->block);
	sign_statement_add_bytes(ret, head->owner.b, sizeof(head->owner.b));
	sign_statement_add_u64(ret, head->granted);
	sign_statement_add_u64(ret, head->incarnation);
	sign_statement_add_u64(ret, head->version);
	sign_statement_add_u64(ret, head->used);
	sign_statement_add_u64(ret, head->pending);
	sign_statement_add_bytes(ret, head->hash.b, sizeof(head->hash.b));
}

int slice_compare(const struct slice_head *a, const struct slice_head *b)
{
	if (a->incarnation != b->incarnation)
		return a->incarnation < b->incarnation ? -1 : 1;
	if (a->version != b->version)
		return a->version < b->version ? -1 : 1;
	return memcmp(a->signature.b, b->signature.b, sizeof(a->signature.b));
}

uint64_t slice_leaf(const struct slice_head *head)
{
	static const uint8_t key[16] = "weft slices v1";

	return siphash24(key, head->signature.b, sizeof(head->signature.b));
}

/* ---- looking up the identities that a slice refers to */

/* Adds an identity's weight (roughly its size in bytes) to the slice's total, unless it is already
 * counted. Returns false, and adds nothing, if the total would exceed the limit for one slice. */
static bool slice_size_add(struct slice_size *scale, const struct held_identity *identity)
{
	for (size_t i = 0; i < scale->n; i++)
		if (scale->identities[i] == identity)
			return true;
	if (scale->weight + identity_weight(identity) > SLICE_WEIGHT_MAX)
		return false;
	scale->weight += identity_weight(identity);
	scale->identities[scale->n++] = identity;
	return true;
}

void slice_resolve(struct policies *policies, struct slice *slice)
{
	const struct slice_head *head = &slice->head;
	struct slice_size scale = { 0 };

	FOR_EACH_OFFSET (offset, head->used & ~head->pending & ~slice->lacking) {
		const struct held_identity *identity =
			slice->pods[place_of(head->used, offset)].identity;

		if (identity)
			(void)slice_size_add(&scale, identity);
	}
	FOR_EACH_OFFSET (offset, slice->lacking) {
		struct slice_pod *pod = &slice->pods[place_of(head->used, offset)];
		const struct held_identity *identity =
			identity_hold_id(policies, &pod->entry.identity);

		if (!identity || RULE(slice_weight, !slice_size_add(&scale, identity))) {
			identity_release(policies, identity);
			continue;
		}
		identity_release(policies, pod->identity);
		pod->identity = identity;
		slice->lacking &= ~offset_bit(offset);
	}
}

/*
 * Lets each pod whose new identity is unknown keep its identity from the old slice. The pod's name
 * must be the same in both slices, or a new pod that reuses the address would inherit its
 * predecessor's labels.
 *
 * The identities kept in this way have the same limit on their total size as a slice's own
 * identities. A malicious node could otherwise waste our memory by making us keep more of them with
 * each slice.
 */
static void find_stand_ins(struct policies *policies, struct slice *slice, const struct slice *old)
{
	struct slice_size scale = { 0 };

	FOR_EACH_OFFSET (offset, slice->lacking | slice->head.pending) {
		struct slice_pod *pod = &slice->pods[place_of(slice->head.used, offset)];
		const struct slice_pod *before = slice_pod_at(old, offset);

		if (!before || !before->identity)
			continue;
		if (RULE(stand_in_same_pod, strcmp(before->entry.name, pod->entry.name) != 0))
			continue;
		if (RULE(slice_has_stand_in, slice_size_add(&scale, before->identity)))
			pod->identity = identity_hold_id(policies, &before->identity->id);
	}
}

void slice_end_stand_ins(struct policies *policies, struct slice *slice)
{
	FOR_EACH_OFFSET (offset, slice->lacking) {
		struct slice_pod *pod = &slice->pods[place_of(slice->head.used, offset)];

		identity_release(policies, pod->identity);
		pod->identity = NULL;
	}
}

/* ---- creating and freeing slices */

struct slice *slice_new(struct policies *policies, const struct slice_head *head,
			const struct slice_draft *draft, const struct slice *old)
{
	size_t n = (size_t)__builtin_popcountll(head->used), names_len = 0;
	struct slice *slice;
	char *name;

	FOR_EACH_OFFSET (offset, head->used)
		names_len += strlen(draft->at[offset].name) + 1;
	slice = xcalloc(1, sizeof(*slice) + n * sizeof(struct slice_pod) + names_len);
	slice->head = *head;
	name = (char *)(slice->pods + n);
	FOR_EACH_OFFSET (offset, head->used) {
		const struct slice_entry *entry = &draft->at[offset];
		const struct slice_pod *before = slice_pod_at(old, offset);
		size_t size = strlen(entry->name) + 1;

		slice->pods[place_of(head->used, offset)].entry =
			(struct slice_entry){ memcpy(name, entry->name, size), entry->identity };
		name += size;
		if (!same_id(&entry->identity, &(struct identity_id){ 0 }))
			slice->lacking |= offset_bit(offset) & ~head->pending;
		if (!before || !same_id(&before->entry.identity, &entry->identity) ||
		    strcmp(before->entry.name, entry->name) != 0)
			slice->fresh |= offset_bit(offset);
	}
	slice_resolve(policies, slice);
	find_stand_ins(policies, slice, old);
	return slice;
}

void slice_free(struct policies *policies, struct slice *slice)
{
	for (int i = 0; slice && i < __builtin_popcountll(slice->head.used); i++)
		identity_release(policies, slice->pods[i].identity);
	free(slice);
}
