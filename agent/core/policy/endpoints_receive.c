/* SPDX-License-Identifier: Apache-2.0 */
#include "core/policy/private.h"

/* ---- receiving */

static void shun_forger(struct policy_ctx *ctx, struct link *link, const struct peer_row *signer)
{
	ctx->out->counters[METRIC_FALSE_RECORDS]++;
	link_shun(ctx->links, link, out_text(ctx->out, "a forged sheet of %s", signer->name),
		  ctx->out);
}

/* A uid has one key for as long as it has a block, so an honest relay has checked with this one. */
static bool verify_head(struct policy_ctx *ctx, struct link *link, const struct peer_row *signer,
			const struct sheet_head *head)
{
	struct statement statement;

	sheet_statement(head, &ctx->node->cluster, &statement);
	if (GUARD(sheet_signature, sign_verify(&signer->sign_pk, &statement, &head->signature)))
		return true;
	shun_forger(ctx, link, signer);
	return false;
}

/* NULL: it is not kept. */
static struct sheet *receive_newer(struct policy_ctx *ctx, struct link *link,
				   const struct peer_row *signer, const struct sheet_update *update)
{
	const struct sheet_head *head = &update->head;
	const struct sheet *old = sheets_at(ctx, head->block);
	struct sheet_draft draft;

	if (sheets_speaks_for(ctx, signer)) {
		if (verify_head(ctx, link, signer, head) && !MUTANT(sheet_not_outbid))
			sheets_outbid(ctx, link, head);
		return NULL;
	}
	if (!sheet_draft_from(update, old, &draft)) {
		if (update->given == head->used)
			shun_forger(ctx, link, signer);
		else
			sheets_want(ctx, link, head->block);
		return NULL;
	}
	if (!verify_head(ctx, link, signer, head))
		return NULL;
	return sheet_new(ctx->policies, head, &draft, old);
}

/* True: the table has a newer sheet now. */
static bool receive_sheet(struct policy_ctx *ctx, struct link *link,
			  const struct sheet_batch *batch, const struct sheet_update *update)
{
	const struct sheet_head *head = &update->head;
	const struct peer_row *signer = sheets_signer(ctx, head);
	const struct sheet *old = sheets_at(ctx, head->block);
	int order = old ? sheet_compare(head, &old->head) : 1;
	struct sheet *sheet;

	if (!signer) {
		if (!batch->page && ctx->view->version < link->has_version)
			sheets_want_later(ctx, link, head->block);
		return false;
	}
	if (order < 0 && !MUTANT(sheet_replayed)) {
		if (old && !bitmap_test(&ctx->sheets->held, head->block))
			sheets_mark(ctx, link, old);
		return false;
	}
	bitmap_clear(&link->dirty_sheets, head->block);
	if (order == 0 || !(sheet = receive_newer(ctx, link, signer, update)))
		return false;
	sheet->novel = sheet->lacking;
	if (batch->page && !old) { /* the other neighbours probably have it */
		sheet->fresh = sheet->novel = 0;
		sheet->bulk = batch->n_sheets > SHEETS_BULK;
	}
	sheets_replace(ctx, sheet);
	sheets_spread(ctx, head->block, link);
	return true;
}

/* True: its sheet got a kind. */
static bool complete_sheet(struct policy_ctx *ctx, struct link *link, uint32_t block)
{
	struct sheet *sheet = sheets_at(ctx, block);

	if (!sheet || !sheet->lacking || !sheets_resolve(ctx, sheet))
		return false;
	sheets_spread(ctx, block, link);
	return true;
}

static bool lacks_kinds(const struct policy_ctx *ctx, uint32_t block)
{
	const struct sheet *sheet = sheets_at(ctx, block);

	return sheet && sheet->lacking;
}

/* A kind stays only if one of these sheets names it. True: one did. */
static bool receive_kinds(struct policy_ctx *ctx, struct link *link,
			  const struct sheet_batch *batch)
{
	const struct held_kind *kinds[FRAME_KINDS_MAX];
	uint32_t blocks[2 * FRAME_SHEETS_MAX];
	bool gained = false;
	size_t n = 0;

	for (size_t i = 0; i < batch->n_sheets; i++)
		if (lacks_kinds(ctx, batch->sheets[i].head.block))
			blocks[n++] = batch->sheets[i].head.block;
	for (size_t i = 0; batch->page && i < link->sheets.n_asked; i++)
		if (lacks_kinds(ctx, link->sheets.asked[i]))
			blocks[n++] = link->sheets.asked[i];
	if (n == 0)
		return false;
	for (size_t i = 0; i < batch->n_kinds; i++)
		kinds[i] = kind_hold(ctx->policies, batch->kinds[i]);
	for (size_t i = 0; i < n; i++) {
		gained |= complete_sheet(ctx, link, blocks[i]);
		if (!batch->page && lacks_kinds(ctx, blocks[i]))
			sheets_want(ctx, link, blocks[i]);
	}
	for (size_t i = 0; i < batch->n_kinds; i++)
		kind_release(ctx->policies, kinds[i]);
	return gained;
}

void sheets_receive(struct policy_ctx *ctx, struct link *link, const struct sheet_batch *batch)
{
	bool gained = false;

	if (GUARD(sheets_no_guest, !guests_include(ctx->member, link))) {
		for (size_t i = 0; i < batch->n_sheets && link->state == LINK_UP; i++)
			gained |= receive_sheet(ctx, link, batch, &batch->sheets[i]);
		gained |= receive_kinds(ctx, link, batch);
	}
	if (batch->page)
		sheets_paged(ctx, link, batch->n_done, gained);
}

/* ---- each step */

void sheets_run(struct policy_ctx *ctx)
{
	if (instant_reached(ctx->out->now, ctx->sheets->stand_ins_end_at))
		sheets_end_stand_ins(ctx);
	sheets_say(ctx);
	sheets_release(ctx);
}

struct instant sheets_deadline(const struct policy_ctx *ctx)
{
	const struct sheets *sheets = ctx->sheets;

	return instant_min(instant_min(sheets->stand_ins_end_at, sheets->say_at),
			   instant_min(sheets->release_at, sheets_repair_deadline(ctx)));
}
