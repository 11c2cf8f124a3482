/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Slices and identities that the flood did not bring (protocol.md 2.14). Each side of a connection
 * fetches for itself, from one neighbour at a time, so nothing comes twice:
 *
 *   PING         -->  the digests differ
 *                <--  SLICE_DIGEST: 256 sums
 *   WANT_SLICES  -->  blocks of the buckets that differ, with our leaves; ids of lacking identities
 *                <--  SLICES: one page
 *
 * A change that does not fit our slice, or names an identity that we lack, begins at the third
 * line.
 */
#include "core/policy/private.h"

#include <stdlib.h>

#include "base/xalloc.h"

enum {
	PAGE_BYTES = 32 << 10,     /* and one slice, of 22 KiB at most: that fits a frame */
	SERVE_BYTES_PER_MS = 4096, /* to all neighbours together */
};

struct slices_request {
	size_t n_blocks, n_kinds;
	uint32_t blocks[FRAME_SLICES_MAX];
	uint64_t leaves[FRAME_SLICES_MAX];
	struct identity_id kinds[FRAME_IDENTITIES_MAX];
};

/* ---- digests */

void slices_repair_ping(struct policy_ctx *ctx, struct conn *conn, const struct ping *ping)
{
	struct conn_slices *state = &conn->slices;
	bool differ = ping->slices_digest != ctx->slices->digest;

	if (!state->compared) {
		state->compared = true;
		state->digest_due = differ;
	} else if (ping->ledger_version == ctx->view->version &&
		   conn_differed(&state->differ_since, differ, ctx->out->now,
				 ctx->crowd->slack_ms)) {
		state->differ_since = ctx->out->now;
		state->digest_due = true;
	}
	ctx->slices->repairs |= state->digest_due;
}

static void send_digest(struct policy_ctx *ctx, struct conn *conn)
{
	struct message *message;

	conn->slices.digest_due = false;
	if (ctx->slices->digest == 0 || backpressure_is_quiet(ctx->member, conn))
		return;
	message = out_alloc(ctx->out, sizeof(*message));
	message->type = MESSAGE_SLICE_DIGEST;
	message->digest = (struct digest){ MEMBER_BUCKETS, ctx->slices->sums };
	conn_send(conn, message, ctx->out);
}

static void note_bucket(struct policy_ctx *ctx, struct conn *conn, size_t bucket)
{
	conn->slices.differ.b[bucket / 8] |= (uint8_t)(1 << bucket % 8);
	conn->slices.differs = ctx->slices->repairs = true;
}

void slices_repair_digest(struct policy_ctx *ctx, struct conn *conn, const struct digest *digest)
{
	for (size_t i = 0; i < digest->n; i++)
		if (digest->sums[i] != 0 && digest->sums[i] != ctx->slices->sums[i])
			note_bucket(ctx, conn, i);
}

/* ---- fetching */

void slices_want(struct policy_ctx *ctx, struct conn *conn, size_t block)
{
	bitmap_set(&conn->slices.wanted, block);
	conn->slices.wants = ctx->slices->repairs = true;
}

void slices_want_later(struct policy_ctx *ctx, struct conn *conn, uint32_t block)
{
	note_bucket(ctx, conn, slices_bucket(block));
}

/* A newcomer has the digest before the ledger that names the blocks. */
static void want_differing(struct policy_ctx *ctx, struct conn *conn)
{
	struct conn_slices *state = &conn->slices;

	if (!state->differs || state->wants || state->n_asked > 0 || ctx->view->version == 0 ||
	    ctx->view->version < conn->has_version)
		return;
	for (uint32_t block = 0; block < ctx->view->n_blocks; block++) {
		uint8_t bucket = slices_bucket(block);

		if (ctx->view->blocks[block].state == BLOCK_OWNED &&
		    (state->differ.b[bucket / 8] & 1 << bucket % 8))
			slices_want(ctx, conn, block);
	}
	state->differ = (struct bucket_set){ 0 };
	state->differs = false;
}

/* Neighbours take turns. NULL: none is to be asked. */
static struct conn *next_to_ask(const struct policy_ctx *ctx, struct instant *ret_at)
{
	struct instant patience = { 0 };
	struct conn *next = NULL;

	for (size_t i = 0; i < ctx->conns->n; i++) {
		struct conn *conn = ctx->conns->items[i];
		const struct conn_slices *state = &conn->slices;

		if (state->n_asked > 0 && !MUTANT(slices_from_all_at_once))
			patience = instant_max(patience, instant_add_ms(state->asked_at,
									ANTI_ENTROPY_PATIENCE_MS));
		if (state->n_asked == 0 && state->wants &&
		    anti_entropy_is_idle(ctx->member, conn) &&
		    !unjoined_include(ctx->member, conn) &&
		    !backpressure_is_quiet(ctx->member, conn) &&
		    (!next || instant_after(next->slices.rests_until, state->rests_until)))
			next = conn;
	}
	*ret_at = next ? instant_max(patience, next->slices.rests_until) : instant_never();
	return next;
}

/* One that came for another slice is taken when the page is here. */
static void list_identity(struct policy_ctx *ctx, struct slices_request *request,
			  const struct identity_id *id)
{
	const struct held_identity *held = identity_hold_id(ctx->policies, id);

	identity_release(ctx->policies, held);
	if (held)
		return;
	for (size_t i = 0; i < request->n_kinds; i++)
		if (memcmp(&request->kinds[i], id, sizeof(*id)) == 0)
			return;
	request->kinds[request->n_kinds++] = *id;
}

/* False: the request has no room for its identities. */
static bool list_block(struct policy_ctx *ctx, struct slices_request *request, uint32_t block)
{
	const struct slice *slice = slices_at(ctx, block);
	uint64_t lacking = slice ? slice->lacking : 0;

	if (request->n_kinds + (size_t)__builtin_popcountll(lacking) > FRAME_IDENTITIES_MAX)
		return false;
	FOR_EACH_OFFSET (offset, lacking) {
		const struct slice_pod *pod = slice_pod_at(slice, offset);

		if (pod)
			list_identity(ctx, request, &pod->entry.kind);
	}
	request->leaves[request->n_blocks] = slice ? slice_leaf(&slice->head) : 0;
	request->blocks[request->n_blocks++] = block;
	return true;
}

static void ask_for_page(struct policy_ctx *ctx, struct conn *conn)
{
	struct conn_slices *state = &conn->slices;
	struct slices_request *request = out_alloc(ctx->out, sizeof(*request));
	struct message *message = out_alloc(ctx->out, sizeof(*message));
	size_t block = 0;

	while ((block = bitmap_next(&state->wanted, block)) != BITMAP_NONE &&
	       state->n_asked < FRAME_SLICES_MAX && list_block(ctx, request, (uint32_t)block)) {
		state->asked[state->n_asked++] = (uint16_t)block;
		bitmap_clear(&state->wanted, block);
	}
	state->wants = block != BITMAP_NONE;
	state->asked_at = ctx->out->now;
	message->type = MESSAGE_WANT_SLICES;
	message->want_slices = (struct want_slices){ .n_blocks = request->n_blocks,
						     .blocks = request->blocks,
						     .leaves = request->leaves,
						     .n_kinds = request->n_kinds,
						     .kinds = request->kinds };
	conn_send(conn, message, ctx->out);
}

/* A neighbour that brought nothing is not asked for those identities again until its next
 * digest. */
void slices_paged(struct policy_ctx *ctx, struct conn *conn, uint32_t n_done, bool gained)
{
	struct conn_slices *state = &conn->slices;

	for (size_t i = 0; i < state->n_asked; i++) {
		const struct slice *slice = slices_at(ctx, state->asked[i]);

		if (i >= n_done || (gained && slice && slice->lacking))
			slices_want(ctx, conn, state->asked[i]);
	}
	state->n_asked = 0;
	state->rests_until = instant_add_ms(ctx->out->now, gained ? 0 : CONN_FLUSH_MS);
}

/* ---- serving */

void slices_repair_request(struct policy_ctx *ctx, struct conn *conn,
			   const struct want_slices *request)
{
	struct slices_request *copy = xcalloc(1, sizeof(*copy));

	for (; copy->n_blocks < request->n_blocks; copy->n_blocks++) {
		copy->blocks[copy->n_blocks] = request->blocks[copy->n_blocks];
		copy->leaves[copy->n_blocks] = request->leaves[copy->n_blocks];
	}
	for (; copy->n_kinds < request->n_kinds; copy->n_kinds++)
		copy->kinds[copy->n_kinds] = request->kinds[copy->n_kinds];
	free(conn->slices.request);
	conn->slices.request = copy;
	ctx->slices->repairs = true;
}

static struct conn *next_to_serve(const struct policy_ctx *ctx, struct instant *ret_at)
{
	struct conn *next = NULL;

	for (size_t i = 0; i < ctx->conns->n; i++) {
		struct conn *conn = ctx->conns->items[i];

		if (conn->slices.request && anti_entropy_is_idle(ctx->member, conn) &&
		    (!next || instant_after(next->slices.served_at, conn->slices.served_at)))
			next = conn;
	}
	*ret_at = next ? ctx->slices->serve_at : instant_never();
	return next;
}

static void serve_page(struct policy_ctx *ctx, struct conn *conn)
{
	struct slices_request *request = conn->slices.request;
	struct slice_frame frame;
	struct message *message;
	uint32_t n_done = 0;

	slice_frame_init(&frame);
	/* Half for identities: requests for identities that never count must not stop the
	 * slices. */
	for (size_t i = 0; i < request->n_kinds && frame.bytes < PAGE_BYTES / 2; i++) {
		const struct held_identity *kind =
			identity_hold_id(ctx->policies, &request->kinds[i]);

		if (kind)
			slice_frame_add_identity(&frame, kind);
		identity_release(ctx->policies, kind);
	}
	for (; n_done < request->n_blocks && frame.bytes < PAGE_BYTES; n_done++) {
		const struct slice *slice = slices_at(ctx, request->blocks[n_done]);

		if (!slice || slice->lacking || slice_leaf(&slice->head) == request->leaves[n_done])
			continue;
		slice_frame_add(ctx, &frame, slice, slice->head.used);
		bitmap_clear(&conn->dirty_slices, slice->head.block);
	}
	message = slice_frame_message(ctx, &frame);
	message->slices.page = true;
	message->slices.n_done = n_done;
	conn_send(conn, message, ctx->out);
	free(request);
	conn->slices.request = NULL;
	conn->slices.served_at = ctx->out->now;
	if (!MUTANT(slices_served_unpaced))
		ctx->slices->serve_at =
			instant_add_ms(ctx->out->now, (int64_t)frame.bytes / SERVE_BYTES_PER_MS);
}

/* ---- each step */

static void announce_bulk(struct policy_ctx *ctx)
{
	for (size_t i = 0; i < ctx->conns->n; i++) {
		const struct conn *conn = ctx->conns->items[i];

		if (conn->state == CONN_UP && (conn->slices.wants || conn->slices.n_asked > 0))
			return;
	}
	ctx->slices->got_bulk = false;
	for (size_t i = 0; i < ctx->conns->n; i++)
		ctx->conns->items[i]->slices.digest_due |= ctx->conns->items[i]->slices.compared;
}

void slices_repair_run(struct policy_ctx *ctx)
{
	struct instant at;
	struct conn *conn;

	if (!ctx->slices->repairs && !ctx->slices->got_bulk)
		return;
	if (ctx->slices->got_bulk)
		announce_bulk(ctx);
	for (size_t i = 0; i < ctx->conns->n; i++) {
		conn = ctx->conns->items[i];
		if (conn->slices.digest_due && anti_entropy_is_idle(ctx->member, conn))
			send_digest(ctx, conn);
		want_differing(ctx, conn);
	}
	if ((conn = next_to_ask(ctx, &at)) && instant_reached(ctx->out->now, at))
		ask_for_page(ctx, conn);
	while ((conn = next_to_serve(ctx, &at)) && instant_reached(ctx->out->now, at))
		serve_page(ctx, conn);
	ctx->slices->repairs = false;
	for (size_t i = 0; i < ctx->conns->n; i++) {
		const struct conn_slices *state = &ctx->conns->items[i]->slices;

		ctx->slices->repairs |= state->digest_due || state->differs || state->wants ||
					state->request;
	}
}

struct instant slices_repair_deadline(const struct policy_ctx *ctx)
{
	struct instant ask_at, serve_at;

	if (!ctx->slices->repairs)
		return instant_never();
	(void)next_to_ask(ctx, &ask_at);
	(void)next_to_serve(ctx, &serve_at);
	return instant_min(ask_at, serve_at);
}
