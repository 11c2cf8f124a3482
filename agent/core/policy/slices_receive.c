/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Verifies the endpoint slices and identities that a neighbour sends, and stores those that are
 * newer than ours.
 *
 * A slice refers to identities by hash, and is incomplete until we have them all.
 */
#include "core/policy/private.h"

/* ---- verifying and storing received slices */

static void ban_forger(struct policy_ctx *ctx, struct conn *conn, const struct peer_row *signer)
{
	ctx->out->counters[METRIC_FALSE_RECORDS]++;
	conn_ban(&ctx->member->conns, conn,
		 out_text(ctx->out, "a forged slice of %s", signer->name), ctx->out);
}

/* Checks the owner's signature on a slice, and bans the neighbour if it is invalid. That cannot be
 * an innocent mistake: agents verify a slice before forwarding it, and they all use the same key,
 * since a node's key cannot change while it owns a block. */
static bool verify_head(struct policy_ctx *ctx, struct conn *conn, const struct peer_row *signer,
			const struct slice_head *head)
{
	struct statement statement;

	slice_statement(head, &ctx->node->cluster, &statement);
	if (GUARD(slice_signature, sign_verify(&signer->sign_pk, &statement, &head->signature)))
		return true;
	ban_forger(ctx, conn, signer);
	return false;
}

/* Returns the new slice, or NULL if it is not to be kept. */
static struct slice *receive_newer(struct policy_ctx *ctx, struct conn *conn,
				   const struct peer_row *signer, const struct slice_update *update)
{
	const struct slice_head *head = &update->head;
	const struct slice *old = slices_at(ctx, head->block);
	struct slice_draft draft;

	if (slices_speaks_for(ctx, signer)) {
		if (RULE(slice_is_outbid, verify_head(ctx, conn, signer, head)))
			slices_refute(ctx, conn, head);
		return NULL;
	}
	if (!slice_draft_from(update, old, &draft)) {
		if (update->given == head->used)
			ban_forger(ctx, conn, signer);
		else
			slices_want(conn, head->block);
		return NULL;
	}
	if (!verify_head(ctx, conn, signer, head))
		return NULL;
	return slice_new(ctx->policies, head, &draft, old);
}

/* Whether a slice has been incomplete for so long that a lower version may replace it. An owner
 * that was restored from a backup signs lower versions, and normally raises them when a peer sends
 * back the higher one. We never send an incomplete slice, however, so without this exception we
 * would keep rejecting the owner's current slices. */
static bool is_abandoned(const struct policy_ctx *ctx, const struct slice *slice)
{
	return slice && slice->lacking &&
	       instant_diff_ms(ctx->out->now, slice->since) >= SLICES_STAND_IN_MS;
}

/* Returns true if the slice was stored. */
static bool receive_slice(struct policy_ctx *ctx, struct conn *conn,
			  const struct slice_batch *batch, const struct slice_update *update)
{
	const struct slice_head *head = &update->head;
	const struct peer_row *signer = slices_signer(ctx, head);
	const struct slice *old = slices_at(ctx, head->block);
	int order = old ? slice_compare(head, &old->head) : 1;
	struct slice *slice;

	if (!signer) {
		/* The signer does not own this block in our ledger, which may be out of date.
		 * Arrange to fetch the slice again once our ledger has caught up. */
		if (!batch->page && ctx->view->version < conn->has_version)
			bucket_set_add(&conn->exchanges[TABLE_SLICES].differ,
				       slices_bucket(head->block));
		return false;
	}
	if (RULE(slice_not_replayed, order < 0 && !(batch->page && is_abandoned(ctx, old)))) {
		if (old && !bitmap_test(&ctx->slices->held, head->block))
			slices_mark(ctx, conn, old);
		return false;
	}
	bitmap_clear(&conn->dirty_slices, head->block);
	if (order == 0 || !(slice = receive_newer(ctx, conn, signer, update)))
		return false;
	slice->novel = slice->lacking;
	/* We requested this slice and had no earlier version, so we are only catching up. Our other
	 * neighbours probably have it already, so do not mark its entries for forwarding. */
	if (batch->page && !old) {
		slice->fresh = slice->novel = 0;
		slice->bulk = batch->n_slices > SLICES_BULK;
	}
	slices_replace(ctx, slice);
	slices_spread(ctx, head->block, conn);
	return true;
}

static bool lacks_identities(const struct policy_ctx *ctx, uint32_t block)
{
	const struct slice *slice = slices_at(ctx, block);

	return slice && slice->lacking;
}

/* An identity is kept only if a received or requested slice refers to it. Returns true if any was
 * kept. */
static bool receive_identities(struct policy_ctx *ctx, struct conn *conn,
			       const struct slice_batch *batch)
{
	const struct held_identity *identities[FRAME_IDENTITIES_MAX];
	uint32_t blocks[2 * FRAME_SLICES_MAX];
	bool gained = false;
	size_t n = 0;

	for (size_t i = 0; i < batch->n_slices; i++)
		if (lacks_identities(ctx, batch->slices[i].head.block))
			blocks[n++] = batch->slices[i].head.block;
	for (size_t i = 0; batch->page && i < conn->slices.n_asked; i++)
		if (lacks_identities(ctx, conn->slices.asked[i]))
			blocks[n++] = conn->slices.asked[i];
	if (n == 0)
		return false;
	for (size_t i = 0; i < batch->n_identities; i++)
		identities[i] = identity_hold(ctx->policies, batch->identities[i]);
	for (size_t i = 0; i < n; i++) {
		if (slices_resolve(ctx, slices_at(ctx, blocks[i]))) {
			slices_spread(ctx, blocks[i], conn);
			gained = true;
		}
		if (!batch->page && lacks_identities(ctx, blocks[i]))
			slices_want(conn, blocks[i]);
	}
	for (size_t i = 0; i < batch->n_identities; i++)
		identity_release(ctx->policies, identities[i]);
	return gained;
}

void slices_receive(struct policy_ctx *ctx, struct conn *conn, const struct slice_batch *batch)
{
	bool gained = false;

	if (ctx->slices->state != SLICES_IDLE &&
	    GUARD(slices_no_guest, !unjoined_include(ctx->member, conn))) {
		for (size_t i = 0; i < batch->n_slices && conn->state == CONN_UP; i++)
			if (receive_slice(ctx, conn, batch, &batch->slices[i]))
				gained = true;
		if (receive_identities(ctx, conn, batch))
			gained = true;
	}
	if (batch->page)
		slices_paged(ctx, conn, batch->n_done, gained);
}

/* ---- work after each event */

void slices_run(struct policy_ctx *ctx)
{
	if (instant_reached(ctx->out->now, ctx->slices->stand_ins_end_at))
		slices_end_stand_ins(ctx);
	slices_announce(ctx);
	slices_release(ctx);
}

struct instant slices_deadline(const struct policy_ctx *ctx)
{
	const struct slices *slices = ctx->slices;
	struct instant at = instant_min(slices->stand_ins_end_at, slices->announce_at);

	return instant_min(instant_min(at, slices_demand_deadline(ctx)),
			   instant_min(slices->release_at, anti_entropy_deadline(&slices->engine)));
}
