/* SPDX-License-Identifier: Apache-2.0 */
#include "core/policy/private.h"

/* ---- receiving */

static void shun_forger(struct policy_ctx *ctx, struct link *link, const struct peer_row *signer)
{
	ctx->out->counters[METRIC_FALSE_RECORDS]++;
	link_shun(ctx->links, link, out_text(ctx->out, "a forged slice of %s", signer->name),
		  ctx->out);
}

/* A uid has one key for as long as it has a block, so an honest relay has checked with this one. */
static bool verify_head(struct policy_ctx *ctx, struct link *link, const struct peer_row *signer,
			const struct slice_head *head)
{
	struct statement statement;

	slice_statement(head, &ctx->node->cluster, &statement);
	if (GUARD(slice_signature, sign_verify(&signer->sign_pk, &statement, &head->signature)))
		return true;
	shun_forger(ctx, link, signer);
	return false;
}

/* NULL: it is not kept. */
static struct slice *receive_newer(struct policy_ctx *ctx, struct link *link,
				   const struct peer_row *signer, const struct slice_update *update)
{
	const struct slice_head *head = &update->head;
	const struct slice *old = slices_at(ctx, head->block);
	struct slice_draft draft;

	if (slices_speaks_for(ctx, signer)) {
		if (verify_head(ctx, link, signer, head) && !MUTANT(slice_not_outbid))
			slices_outbid(ctx, link, head);
		return NULL;
	}
	if (!slice_draft_from(update, old, &draft)) {
		if (update->given == head->used)
			shun_forger(ctx, link, signer);
		else
			slices_want(ctx, link, head->block);
		return NULL;
	}
	if (!verify_head(ctx, link, signer, head))
		return NULL;
	return slice_new(ctx->policies, head, &draft, old);
}

/* True: the table has a newer slice now. */
static bool receive_slice(struct policy_ctx *ctx, struct link *link,
			  const struct slice_batch *batch, const struct slice_update *update)
{
	const struct slice_head *head = &update->head;
	const struct peer_row *signer = slices_signer(ctx, head);
	const struct slice *old = slices_at(ctx, head->block);
	int order = old ? slice_compare(head, &old->head) : 1;
	struct slice *slice;

	if (!signer) {
		if (!batch->page && ctx->view->version < link->has_version)
			slices_want_later(ctx, link, head->block);
		return false;
	}
	if (order < 0 && !MUTANT(slice_replayed)) {
		if (old && !bitmap_test(&ctx->slices->held, head->block))
			slices_mark(ctx, link, old);
		return false;
	}
	bitmap_clear(&link->dirty_slices, head->block);
	if (order == 0 || !(slice = receive_newer(ctx, link, signer, update)))
		return false;
	slice->novel = slice->lacking;
	if (batch->page && !old) { /* the other neighbours probably have it */
		slice->fresh = slice->novel = 0;
		slice->bulk = batch->n_slices > SLICES_BULK;
	}
	slices_replace(ctx, slice);
	slices_spread(ctx, head->block, link);
	return true;
}

/* True: its slice got a kind. */
static bool complete_slice(struct policy_ctx *ctx, struct link *link, uint32_t block)
{
	struct slice *slice = slices_at(ctx, block);

	if (!slice || !slice->lacking || !slices_resolve(ctx, slice))
		return false;
	slices_spread(ctx, block, link);
	return true;
}

static bool lacks_kinds(const struct policy_ctx *ctx, uint32_t block)
{
	const struct slice *slice = slices_at(ctx, block);

	return slice && slice->lacking;
}

/* A kind stays only if one of these slices names it. True: one did. */
static bool receive_kinds(struct policy_ctx *ctx, struct link *link,
			  const struct slice_batch *batch)
{
	const struct held_kind *kinds[FRAME_KINDS_MAX];
	uint32_t blocks[2 * FRAME_SLICES_MAX];
	bool gained = false;
	size_t n = 0;

	for (size_t i = 0; i < batch->n_slices; i++)
		if (lacks_kinds(ctx, batch->slices[i].head.block))
			blocks[n++] = batch->slices[i].head.block;
	for (size_t i = 0; batch->page && i < link->slices.n_asked; i++)
		if (lacks_kinds(ctx, link->slices.asked[i]))
			blocks[n++] = link->slices.asked[i];
	if (n == 0)
		return false;
	for (size_t i = 0; i < batch->n_kinds; i++)
		kinds[i] = kind_hold(ctx->policies, batch->kinds[i]);
	for (size_t i = 0; i < n; i++) {
		gained |= complete_slice(ctx, link, blocks[i]);
		if (!batch->page && lacks_kinds(ctx, blocks[i]))
			slices_want(ctx, link, blocks[i]);
	}
	for (size_t i = 0; i < batch->n_kinds; i++)
		kind_release(ctx->policies, kinds[i]);
	return gained;
}

void slices_receive(struct policy_ctx *ctx, struct link *link, const struct slice_batch *batch)
{
	bool gained = false;

	if (GUARD(slices_no_guest, !guests_include(ctx->member, link))) {
		for (size_t i = 0; i < batch->n_slices && link->state == LINK_UP; i++)
			gained |= receive_slice(ctx, link, batch, &batch->slices[i]);
		gained |= receive_kinds(ctx, link, batch);
	}
	if (batch->page)
		slices_paged(ctx, link, batch->n_done, gained);
}

/* ---- each step */

void slices_run(struct policy_ctx *ctx)
{
	if (instant_reached(ctx->out->now, ctx->slices->stand_ins_end_at))
		slices_end_stand_ins(ctx);
	slices_say(ctx);
	slices_release(ctx);
}

struct instant slices_deadline(const struct policy_ctx *ctx)
{
	const struct slices *slices = ctx->slices;

	return instant_min(instant_min(slices->stand_ins_end_at, slices->say_at),
			   instant_min(slices->release_at, slices_repair_deadline(ctx)));
}
