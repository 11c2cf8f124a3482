/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stores the sheet of each block. An empty sheet is kept as a *blank*, in a third of the memory:
 * the view has the rest of its head. Only this file knows the difference.
 */
#include "core/policy/endpoints_private.h"

#include <stdlib.h>

#include "base/siphash.h"
#include "base/vec.h"

#define GRANT_MARK_MAX (UINT64_MAX >> 16)

struct blank {
	struct signature signature;
	uint32_t incarnation, version;
	uint64_t grant_mark : 48, block : 14, urgent : 1, bulk : 1;
};

_Static_assert(BLOCKS_MAX <= 1 << 14, "a blank names its block in 14 bits");

/* Shows whether the view still has the owner, boot and grant that were signed. The key is secret:
 * an owner that found two boots with one mark could make us pass on a wrong signature. */
static uint64_t grant_mark(const struct core *core, const struct sheet_head *head)
{
	struct siphash hash;

	siphash_init(&hash, core->settings.sign_key.seed);
	siphash_update(&hash, head->owner.b, sizeof(head->owner.b));
	siphash_update(&hash, head->boot.b, sizeof(head->boot.b));
	siphash_u64(&hash, head->granted);
	return siphash_final(&hash) & GRANT_MARK_MAX;
}

const struct peer_row *sheets_owner(const struct core *core, size_t block)
{
	const struct ledger *view = &core->view;

	if (block >= view->n_blocks || view->blocks[block].state != BLOCK_OWNED)
		return NULL;
	return ledger_member(view, &view->blocks[block].owner);
}

/* If the grant has ended, the sheet has neither owner nor boot, and so no signer. */
static void unfold_blank(const struct core *core, const struct blank *blank, struct sheet *ret)
{
	const struct peer_row *owner = sheets_owner(core, blank->block);
	struct sheet_head head = { .block = blank->block,
				   .incarnation = blank->incarnation,
				   .version = blank->version,
				   .hash = core->sheets->table.empty_hash,
				   .signature = blank->signature };

	*ret = (struct sheet){ .head = head, .urgent = blank->urgent, .bulk = blank->bulk };
	if (!owner)
		return;
	head.owner = owner->uid;
	head.boot = owner->boot;
	head.granted = core->view.blocks[blank->block].changed;
	if (grant_mark(core, &head) == blank->grant_mark)
		ret->head = head;
}

static bool fits_blank(const struct sheet_head *head)
{
	return !head->used && (head->incarnation | head->version) <= UINT32_MAX;
}

/* These two give the place that the block has, or would have. */
static bool find_blank(const struct sheet_table *table, size_t block, size_t *ret)
{
	*ret = VEC_LOWER_BOUND(table->n_blanks, i, (size_t)table->blanks[i].block < block);
	return *ret < table->n_blanks && (size_t)table->blanks[*ret].block == block;
}

static bool find_whole(const struct sheet_table *table, size_t block, size_t *ret)
{
	*ret = VEC_LOWER_BOUND(table->n_whole, i, table->whole[i]->head.block < block);
	return *ret < table->n_whole && table->whole[*ret]->head.block == block;
}

struct sheet *sheets_look_up(const struct core *core, size_t block, struct sheet *room)
{
	const struct sheet_table *table = &core->sheets->table;
	size_t at;

	if (find_whole(table, block, &at))
		return table->whole[at];
	if (!find_blank(table, block, &at))
		return NULL;
	unfold_blank(core, &table->blanks[at], room);
	return room;
}

size_t sheets_next_block(const struct core *core, size_t from)
{
	const struct sheet_table *table = &core->sheets->table;
	size_t at, next = BLOCKS_MAX;

	(void)find_whole(table, from, &at);
	if (at < table->n_whole)
		next = table->whole[at]->head.block;
	(void)find_blank(table, from, &at);
	if (at < table->n_blanks && (size_t)table->blanks[at].block < next)
		next = table->blanks[at].block;
	return next;
}

struct sheet *sheets_store(struct core *core, uint32_t block, struct sheet *sheet)
{
	struct sheet_table *table = &core->sheets->table;
	struct sheet *old = NULL;
	size_t at, blank_at;

	if (find_whole(table, block, &at)) {
		old = table->whole[at];
		vec_close_gap(table->whole, table->n_whole--, at, sizeof(struct sheet *));
	}
	if (find_blank(table, block, &blank_at))
		vec_close_gap(table->blanks, table->n_blanks--, blank_at, sizeof(struct blank));
	if (!sheet)
		return old;
	if (!fits_blank(&sheet->head)) {
		table->whole = vec_open_gap(table->whole, &table->cap_whole, table->n_whole++, at,
					    sizeof(struct sheet *));
		table->whole[at] = sheet;
		return old;
	}
	table->empty_hash = sheet->head.hash;
	table->blanks = vec_open_gap(table->blanks, &table->cap_blanks, table->n_blanks++, blank_at,
				     sizeof(struct blank));
	table->blanks[blank_at] = (struct blank){
		.signature = sheet->head.signature,
		.incarnation = (uint32_t)sheet->head.incarnation,
		.version = (uint32_t)sheet->head.version,
		.grant_mark = grant_mark(core, &sheet->head) & GRANT_MARK_MAX,
		.block = block % BLOCKS_MAX,
		.urgent = sheet->urgent,
		.bulk = sheet->bulk,
	};
	sheet_free(core->policies, sheet);
	return old;
}

void sheets_free_table(struct core *core)
{
	struct sheet_table *table = &core->sheets->table;

	for (size_t i = 0; i < table->n_whole; i++)
		sheet_free(core->policies, table->whole[i]);
	free(table->whole);
	free(table->blanks);
}
