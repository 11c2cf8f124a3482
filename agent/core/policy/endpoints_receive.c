/* SPDX-License-Identifier: Apache-2.0 */
#include "core/policy/endpoints_private.h"

#include "core/member/unjoined.h"

/* ---- receiving */

static void shun_forger(struct core *core, struct link *link, const struct peer_row *signer)
{
	core->out.counters[METRIC_FALSE_RECORDS]++;
	link_shun(&core->links, link, out_text(&core->out, "a forged sheet of %s", signer->name),
		  &core->out);
}

/* A uid has one key for as long as it has a block, so an honest relay has checked with this one. */
static bool verify_head(struct core *core, struct link *link, const struct peer_row *signer,
			const struct sheet_head *head)
{
	struct statement statement;

	sheet_statement(head, &core->cluster, &statement);
	if (GUARD(sheet_signature, sign_verify(&signer->sign_pk, &statement, &head->signature)))
		return true;
	shun_forger(core, link, signer);
	return false;
}

/* NULL: it is not kept. */
static struct sheet *receive_newer(struct core *core, struct link *link,
				   const struct peer_row *signer, const struct sheet_update *update)
{
	const struct sheet_head *head = &update->head;
	const struct sheet *old = sheets_at(core, head->block);
	struct sheet_draft draft;

	if (sheets_speaks_for(core, signer)) {
		if (verify_head(core, link, signer, head) && !MUTANT(sheet_not_outbid))
			sheets_outbid(core, link, head);
		return NULL;
	}
	if (!sheet_draft_from(update, old, &draft)) {
		if (update->given == head->used)
			shun_forger(core, link, signer);
		else
			sheets_want(core, link, head->block);
		return NULL;
	}
	if (!verify_head(core, link, signer, head))
		return NULL;
	return sheet_new(core->policies, head, &draft, old);
}

/* True: the table has a newer sheet now. */
static bool receive_sheet(struct core *core, struct link *link, const struct sheet_batch *batch,
			  const struct sheet_update *update)
{
	const struct sheet_head *head = &update->head;
	const struct peer_row *signer = sheets_signer(core, head);
	const struct sheet *old = sheets_at(core, head->block);
	int order = old ? sheet_compare(head, &old->head) : 1;
	struct sheet *sheet;

	if (!signer) {
		if (!batch->page && core->view.version < link->has_version)
			sheets_want_later(core, link, head->block);
		return false;
	}
	if (order < 0 && !MUTANT(sheet_replayed)) {
		if (old && !bitmap_test(&core->sheets->held, head->block))
			sheets_mark(core, link, old);
		return false;
	}
	bitmap_clear(&link->dirty_sheets, head->block);
	if (order == 0 || !(sheet = receive_newer(core, link, signer, update)))
		return false;
	sheet->novel = sheet->lacking;
	if (batch->page && !old) { /* the other neighbours probably have it */
		sheet->fresh = sheet->novel = 0;
		sheet->bulk = batch->n_sheets > SHEETS_BULK;
	}
	sheets_replace(core, sheet);
	sheets_spread(core, head->block, link);
	return true;
}

/* True: its sheet got a kind. */
static bool complete_sheet(struct core *core, struct link *link, uint32_t block)
{
	struct sheet *sheet = sheets_at(core, block);

	if (!sheet || !sheet->lacking || !sheets_resolve(core, sheet))
		return false;
	sheets_spread(core, block, link);
	return true;
}

static bool lacks_kinds(const struct core *core, uint32_t block)
{
	const struct sheet *sheet = sheets_at(core, block);

	return sheet && sheet->lacking;
}

/* A kind stays only if one of these sheets names it. True: one did. */
static bool receive_kinds(struct core *core, struct link *link, const struct sheet_batch *batch)
{
	const struct held_kind *kinds[FRAME_KINDS_MAX];
	uint32_t blocks[2 * FRAME_SHEETS_MAX];
	bool gained = false;
	size_t n = 0;

	for (size_t i = 0; i < batch->n_sheets; i++)
		if (lacks_kinds(core, batch->sheets[i].head.block))
			blocks[n++] = batch->sheets[i].head.block;
	for (size_t i = 0; batch->page && i < link->sheets.n_asked; i++)
		if (lacks_kinds(core, link->sheets.asked[i]))
			blocks[n++] = link->sheets.asked[i];
	if (n == 0)
		return false;
	for (size_t i = 0; i < batch->n_kinds; i++)
		kinds[i] = kind_hold(core->policies, batch->kinds[i]);
	for (size_t i = 0; i < n; i++) {
		gained |= complete_sheet(core, link, blocks[i]);
		if (!batch->page && lacks_kinds(core, blocks[i]))
			sheets_want(core, link, blocks[i]);
	}
	for (size_t i = 0; i < batch->n_kinds; i++)
		kind_release(core->policies, kinds[i]);
	return gained;
}

void sheets_receive(struct core *core, struct link *link, const struct sheet_batch *batch)
{
	bool gained = false;

	if (GUARD(sheets_no_guest, !guests_include(core, link))) {
		for (size_t i = 0; i < batch->n_sheets && link->state == LINK_UP; i++)
			gained |= receive_sheet(core, link, batch, &batch->sheets[i]);
		gained |= receive_kinds(core, link, batch);
	}
	if (batch->page)
		sheets_paged(core, link, batch->n_done, gained);
}

/* ---- each step */

void sheets_run(struct core *core)
{
	if (instant_reached(core->out.now, core->sheets->stand_ins_end_at))
		sheets_end_stand_ins(core);
	sheets_say(core);
	sheets_release(core);
}

struct instant sheets_deadline(const struct core *core)
{
	const struct sheets *sheets = core->sheets;

	return instant_min(instant_min(sheets->stand_ins_end_at, sheets->say_at),
			   instant_min(sheets->release_at, sheets_repair_deadline(core)));
}
