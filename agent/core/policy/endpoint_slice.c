/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One sheet as an agent holds it (protocol.md 2.14): what its owner signed, and the kind that
 * counts for each pod. The two differ while a kind is on its way. The kind from the sheet before
 * may then stand in, so that no running connection is cut.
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

const struct sheet_pod *sheet_pod_at(const struct sheet *sheet, uint64_t offset)
{
	if (!sheet || !(sheet->head.used & offset_bit(offset)))
		return NULL;
	return &sheet->pods[place_of(sheet->head.used, offset)];
}

static bool same_id(const struct kind_id *a, const struct kind_id *b)
{
	return memcmp(a->b, b->b, sizeof(a->b)) == 0;
}

/* ---- what is signed */

struct hash sheet_hash(uint64_t used, const struct sheet_draft *draft)
{
	uint8_t room[BLOCK_SIZE * (sizeof(struct kind_id) + POD_NAME_MAX + 1)];
	struct writer writer = writer_to(room, sizeof(room));
	struct hash hash;

	FOR_EACH_OFFSET (offset, used) {
		const struct sheet_entry *entry = &draft->at[offset];

		writer_put(&writer, entry->kind.b, sizeof(entry->kind.b));
		writer_put(&writer, entry->name, strlen(entry->name) + 1);
	}
	assert(!writer.broken);
	(void)crypto_generichash(hash.b, sizeof(hash.b), writer.data, writer.len, NULL, 0);
	return hash;
}

bool sheet_draft_from(const struct sheet_update *update, const struct sheet *old,
		      struct sheet_draft *ret)
{
	struct hash hash;

	FOR_EACH_OFFSET (offset, update->head.used) {
		const struct sheet_pod *before = sheet_pod_at(old, offset);

		if (update->given & offset_bit(offset))
			ret->at[offset] = update->entries[place_of(update->given, offset)];
		else if (before)
			ret->at[offset] = before->entry;
		else
			return false;
	}
	hash = sheet_hash(update->head.used, ret);
	return GUARD(sheet_hash, hash_eq(&hash, &update->head.hash));
}

void sheet_statement(const struct sheet_head *head, const struct uuid *cluster,
		     struct statement *ret)
{
	statement_begin(ret, "weft sheet 1", cluster);
	statement_add_u64(ret, head->block);
	statement_add_bytes(ret, head->owner.b, sizeof(head->owner.b));
	statement_add_bytes(ret, head->boot.b, sizeof(head->boot.b));
	statement_add_u64(ret, head->granted);
	statement_add_u64(ret, head->incarnation);
	statement_add_u64(ret, head->version);
	statement_add_u64(ret, head->used);
	statement_add_u64(ret, head->pending);
	statement_add_bytes(ret, head->hash.b, sizeof(head->hash.b));
}

int sheet_compare(const struct sheet_head *a, const struct sheet_head *b)
{
	if (a->incarnation != b->incarnation)
		return a->incarnation < b->incarnation ? -1 : 1;
	if (a->version != b->version)
		return a->version < b->version ? -1 : 1;
	return memcmp(a->signature.b, b->signature.b, sizeof(a->signature.b));
}

uint64_t sheet_leaf(const struct sheet_head *head)
{
	static const uint8_t key[16] = "weft sheets v1";

	return siphash24(key, head->signature.b, sizeof(head->signature.b));
}

/* ---- kinds */

bool sheet_scale_add(struct sheet_scale *scale, const struct held_kind *kind)
{
	for (size_t i = 0; i < scale->n; i++)
		if (scale->kinds[i] == kind)
			return true;
	if (scale->weight + kind_weight(kind) > SHEET_WEIGHT_MAX)
		return false;
	scale->weight += kind_weight(kind);
	scale->kinds[scale->n++] = kind;
	return true;
}

void sheet_resolve(struct policies *policies, struct sheet *sheet)
{
	const struct sheet_head *head = &sheet->head;
	struct sheet_scale scale = { 0 };

	FOR_EACH_OFFSET (offset, head->used & ~head->pending & ~sheet->lacking) {
		const struct held_kind *kind = sheet->pods[place_of(head->used, offset)].kind;

		if (kind)
			(void)sheet_scale_add(&scale, kind);
	}
	FOR_EACH_OFFSET (offset, sheet->lacking) {
		struct sheet_pod *pod = &sheet->pods[place_of(head->used, offset)];
		const struct held_kind *kind = kind_hold_id(policies, &pod->entry.kind);

		if (!kind || !GUARD(sheet_weight, sheet_scale_add(&scale, kind))) {
			kind_release(policies, kind);
			continue;
		}
		kind_release(policies, pod->kind);
		pod->kind = kind;
		sheet->lacking &= ~offset_bit(offset);
	}
}

/* A pending pod may have lost its name with the owner's /run. Stand-ins have a scale of their
 * own: else each sheet of a liar could add to those of the last. */
static void find_stand_ins(struct policies *policies, struct sheet *sheet, const struct sheet *old)
{
	struct sheet_scale scale = { 0 };

	FOR_EACH_OFFSET (offset, sheet->lacking | sheet->head.pending) {
		struct sheet_pod *pod = &sheet->pods[place_of(sheet->head.used, offset)];
		const struct sheet_pod *before = sheet_pod_at(old, offset);

		if (!before || !before->kind || MUTANT(sheet_no_stand_in))
			continue;
		if ((sheet->lacking & offset_bit(offset)) &&
		    !GUARD(stand_in_same_pod, strcmp(before->entry.name, pod->entry.name) == 0))
			continue;
		if (sheet_scale_add(&scale, before->kind))
			pod->kind = kind_hold_id(policies, &before->kind->id);
	}
}

void sheet_end_stand_ins(struct policies *policies, struct sheet *sheet)
{
	FOR_EACH_OFFSET (offset, sheet->lacking) {
		struct sheet_pod *pod = &sheet->pods[place_of(sheet->head.used, offset)];

		kind_release(policies, pod->kind);
		pod->kind = NULL;
	}
}

/* ---- its life */

struct sheet *sheet_new(struct policies *policies, const struct sheet_head *head,
			const struct sheet_draft *draft, const struct sheet *old)
{
	size_t n = (size_t)__builtin_popcountll(head->used), names_len = 0;
	struct sheet *sheet;
	char *name;

	FOR_EACH_OFFSET (offset, head->used)
		names_len += strlen(draft->at[offset].name) + 1;
	sheet = xcalloc(1, sizeof(*sheet) + n * sizeof(struct sheet_pod) + names_len);
	sheet->head = *head;
	name = (char *)(sheet->pods + n);
	FOR_EACH_OFFSET (offset, head->used) {
		const struct sheet_entry *entry = &draft->at[offset];
		const struct sheet_pod *before = sheet_pod_at(old, offset);
		size_t size = strlen(entry->name) + 1;

		sheet->pods[place_of(head->used, offset)].entry =
			(struct sheet_entry){ memcpy(name, entry->name, size), entry->kind };
		name += size;
		if (!same_id(&entry->kind, &(struct kind_id){ 0 }))
			sheet->lacking |= offset_bit(offset) & ~head->pending;
		if (!before || !same_id(&before->entry.kind, &entry->kind) ||
		    strcmp(before->entry.name, entry->name) != 0)
			sheet->fresh |= offset_bit(offset);
	}
	sheet_resolve(policies, sheet);
	find_stand_ins(policies, sheet, old);
	return sheet;
}

void sheet_free(struct policies *policies, struct sheet *sheet)
{
	for (int i = 0; sheet && i < __builtin_popcountll(sheet->head.used); i++)
		kind_release(policies, sheet->pods[i].kind);
	free(sheet);
}
