/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Anti-entropy for endpoint slices (protocol.md 2.14), built on member/anti_entropy.c. A request
 * (WANT_SLICES) lists the blocks and identities that we need, and is answered with a page of
 * slices. Requests usually follow a digest comparison. We also send one when an incremental update
 * does not apply to our copy of the slice, or refers to an unknown identity.
 *
 * The blocks are divided into buckets, and neighbours exchange a digest with one checksum per
 * bucket.
 */
#include "core/policy/private.h"

#include <stdlib.h>

#include "base/xalloc.h"

enum {
	/* The target size of a page. It leaves room in the message for one more slice of up to 22
	 * KiB. */
	PAGE_BYTES = 32 << 10,
	SERVE_BYTES_PER_MS = 4096, /* the rate limit for pages, shared by all neighbours */
};

/* ---- comparing digests with neighbours */

/* Compares the checksum of all slices in a neighbour's PING with ours. A difference on a lazy
 * connection suggests that the tree has lost a change, so we send a digest without the usual delay.
 * We keep the delay if gossip has been slowed down because many nodes are joining, since
 * differences are then normal. */
void slices_sync_ping(struct policy_ctx *ctx, struct conn *conn, const struct ping *ping)
{
	bool differ = ping->slices_digest != ctx->slices->digest;

	anti_entropy_ping(&ctx->slices->engine, conn, ping, differ);
	if (differ && conn->slices.theirs.lazy &&
	    RULE(tree_repaired_early, gossip_tick_ms(ctx->member) == CONN_FLUSH_MS))
		conn->exchanges[TABLE_SLICES].digest_due = true;
}

static void send_digest(void *owner, struct conn *conn)
{
	struct policy_ctx *ctx = owner;

	if (ctx->slices->digest != 0 && !backpressure_is_quiet(ctx->member, conn))
		conn_send_new(conn, MESSAGE_SLICE_DIGEST, ctx->out)->digest =
			(struct digest){ MEMBER_BUCKETS, ctx->slices->sums };
}

void slices_sync_digest(struct policy_ctx *ctx, struct conn *conn, const struct digest *digest)
{
	anti_entropy_compare(&conn->exchanges[TABLE_SLICES], digest, ctx->slices->sums);
}

/* ---- requesting slices and identities */

void slices_want(struct conn *conn, size_t block)
{
	bitmap_set(&conn->slices.wanted, block);
	conn->exchanges[TABLE_SLICES].wants_page = true;
}

/* Requests the blocks in the buckets that differ. The list of blocks comes from our ledger, so we
 * wait until that is as new as the neighbour's. A new node receives the digest before the ledger,
 * and would otherwise request nothing. */
static void want_differing(struct policy_ctx *ctx, struct conn *conn)
{
	struct exchange *exchange = &conn->exchanges[TABLE_SLICES];
	bool is_fetching = exchange->wants_page || exchange->awaits_page;
	bool knows_its_blocks = ctx->view->version > 0 && ctx->view->version >= conn->has_version;

	if (ctx->slices->state == SLICES_IDLE || !bucket_set_any(&exchange->differ))
		return;
	if (is_fetching || !knows_its_blocks)
		return;
	for (uint32_t block = 0; block < ctx->view->n_blocks; block++)
		if (ctx->view->blocks[block].state == BLOCK_OWNED &&
		    bucket_set_has(&exchange->differ, slices_bucket(block)))
			slices_want(conn, block);
	exchange->differ = (struct bucket_set){ 0 };
}

/* Adds an identity to the request, unless it is already listed or we have since received it for
 * another slice. In the latter case, our own copy completes the slice when the page arrives. */
static void list_identity(struct policy_ctx *ctx, struct want_slices *request,
			  const struct identity_id *id)
{
	const struct held_identity *held = identity_hold_id(ctx->policies, id);

	identity_release(ctx->policies, held);
	if (held)
		return;
	for (size_t i = 0; i < request->n_identities; i++)
		if (memcmp(&request->identities[i], id, sizeof(*id)) == 0)
			return;
	request->identities[request->n_identities++] = *id;
}

/* Adds a block to the request. Returns false if there is no room for its missing identities. */
static bool list_block(struct policy_ctx *ctx, struct want_slices *request, uint32_t block)
{
	const struct slice *slice = slices_at(ctx, block);
	uint64_t lacking = slice ? slice->lacking : 0;

	if (request->n_identities + (size_t)__builtin_popcountll(lacking) > FRAME_IDENTITIES_MAX)
		return false;
	FOR_EACH_OFFSET (offset, lacking)
		list_identity(ctx, request, &slice_pod_at(slice, offset)->entry.identity);
	request->leaves[request->n_blocks] = slice ? slice_leaf(&slice->head) : 0;
	request->blocks[request->n_blocks++] = block;
	return true;
}

static void send_request(void *owner, struct conn *conn)
{
	struct policy_ctx *ctx = owner;
	struct conn_slices *state = &conn->slices;
	struct want_slices *request =
		&conn_send_new(conn, MESSAGE_WANT_SLICES, ctx->out)->want_slices;
	size_t block = 0;

	while ((block = bitmap_next(&state->wanted, block)) != BITMAP_NONE &&
	       state->n_asked < FRAME_SLICES_MAX && list_block(ctx, request, (uint32_t)block)) {
		state->asked[state->n_asked++] = (uint16_t)block;
		bitmap_clear(&state->wanted, block);
	}
	conn->exchanges[TABLE_SLICES].wants_page = block != BITMAP_NONE;
}

/* Handles the end of a page. The neighbour had room for only the first `n_done` blocks, so we
 * request the rest again. Slices that still lack identities are requested again only if the page
 * brought something new, or we would keep asking a neighbour that does not have them. */
void slices_paged(struct policy_ctx *ctx, struct conn *conn, uint32_t n_done, bool gained)
{
	struct conn_slices *state = &conn->slices;

	for (size_t i = 0; i < state->n_asked; i++) {
		const struct slice *slice = slices_at(ctx, state->asked[i]);

		if (i >= n_done || (gained && slice && slice->lacking))
			slices_want(conn, state->asked[i]);
	}
	state->n_asked = 0;
	conn->exchanges[TABLE_SLICES].awaits_page = false;
	conn->exchanges[TABLE_SLICES].ask_at =
		instant_add_ms(ctx->out->now, gained ? 0 : CONN_FLUSH_MS);
	if (!ctx->slices->got_bulk || conn->exchanges[TABLE_SLICES].wants_page)
		return;
	/* We do not forward the slices that arrive in large pages. Send each neighbour a digest
	 * instead, so that it can fetch any that it lacks. */
	ctx->slices->got_bulk = false;
	FOR_EACH_CONN (other, &ctx->member->conns)
		if (other->exchanges[TABLE_SLICES].compared)
			other->exchanges[TABLE_SLICES].digest_due = true;
}

/* ---- answering neighbours' requests */

void slices_sync_request(struct conn *conn, const struct want_slices *request)
{
	free(conn->exchanges[TABLE_SLICES].request);
	conn->exchanges[TABLE_SLICES].request = xmemdup(request, sizeof(*request));
}

static void send_page(void *owner, struct conn *conn, const void *asked)
{
	const struct want_slices *request = asked;
	struct policy_ctx *ctx = owner;
	struct slice_frame frame = { 0 };
	struct slice_batch *page;
	uint32_t n_done = 0;

	/* Identities get only half of the page, so that repeated requests for them cannot keep all
	 * slices out. */
	for (size_t i = 0; i < request->n_identities && frame.bytes < PAGE_BYTES / 2; i++) {
		const struct held_identity *identity =
			identity_hold_id(ctx->policies, &request->identities[i]);

		if (identity)
			slice_frame_add_identity(&frame, identity);
		identity_release(ctx->policies, identity);
	}
	for (; n_done < request->n_blocks && frame.bytes < PAGE_BYTES; n_done++) {
		const struct slice *slice = slices_at(ctx, request->blocks[n_done]);

		if (!slice || slice->lacking || slice_leaf(&slice->head) == request->leaves[n_done])
			continue;
		slice_frame_add(ctx, &frame, slice, slice->head.used);
		bitmap_clear(&conn->dirty_slices, slice->head.block);
	}
	page = slice_frame_send(ctx, conn, &frame);
	page->page = true;
	page->n_done = n_done;
	STEP(slices_served_paced,
	     ctx->slices->engine.serve_at =
		     instant_add_ms(ctx->out->now, (int64_t)frame.bytes / SERVE_BYTES_PER_MS));
}

/* ---- setup, and work after each event */

void slices_init(struct policy_ctx *ctx)
{
	static const struct anti_entropy_ops ops = { TABLE_SLICES, 0, send_digest, send_request,
						     send_page };

	ctx->slices = xcalloc(1, sizeof(*ctx->slices));
	ctx->slices->engine =
		(struct anti_entropy){ .ops = &ops, .owner = ctx, .member = ctx->member };
}

void slices_sync_run(struct policy_ctx *ctx)
{
	FOR_EACH_CONN (conn, &ctx->member->conns)
		want_differing(ctx, conn);
	anti_entropy_run(&ctx->slices->engine);
}
