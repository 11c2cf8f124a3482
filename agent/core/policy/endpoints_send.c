/* SPDX-License-Identifier: Apache-2.0 */
/* Floods changed slices. A frame carries only the entries that have changed, and each owner's
 * changes are passed on at a limited rate. */
#include "core/policy/private.h"

#include "base/vec.h"

/* ---- frames */

enum { AROUND_SLICE = 190, AROUND_ITEM = 3 }; /* the head, and tags */

void slice_frame_init(struct slice_frame *frame)
{
	frame->n_slices = frame->n_identities = frame->bytes = 0;
}

static size_t entry_bytes(const struct slice_entry *entry)
{
	return AROUND_ITEM + strlen(entry->name) + sizeof(entry->identity);
}

void slice_frame_add(struct policy_ctx *ctx, struct slice_frame *frame, const struct slice *slice,
		     uint64_t given)
{
	struct slice_entry *entry =
		out_alloc(ctx->out, (size_t)__builtin_popcountll(given) * sizeof(*entry));
	const struct slice_pod *pod = slice->pods;

	frame->slices[frame->n_slices++] = (struct slice_update){ slice->head, given, entry };
	frame->bytes += AROUND_SLICE;
	FOR_EACH_OFFSET (offset, slice->head.used) {
		if (given & offset_bit(offset)) {
			*entry++ = pod->entry;
			frame->bytes += entry_bytes(&pod->entry);
		}
		pod++;
	}
}

void slice_frame_add_identity(struct slice_frame *frame, const struct held_identity *identity)
{
	for (size_t i = 0; i < frame->n_identities; i++)
		if (frame->identities[i] == identity)
			return;
	frame->identities[frame->n_identities++] = identity;
	frame->bytes += AROUND_ITEM + identity->len;
}

struct message *slice_frame_message(struct policy_ctx *ctx, const struct slice_frame *frame)
{
	struct message *message = out_alloc(ctx->out, sizeof(*message));
	struct slice_update *slices = out_alloc(ctx->out, frame->n_slices * sizeof(*slices));
	struct bytes *identities = out_alloc(ctx->out, frame->n_identities * sizeof(*identities));

	for (size_t i = 0; i < frame->n_slices; i++)
		slices[i] = frame->slices[i];
	for (size_t i = 0; i < frame->n_identities; i++)
		identities[i] = identity_bytes(frame->identities[i], &ctx->out->arena);
	message->type = MESSAGE_SLICES;
	message->slices = (struct slice_batch){ .n_slices = frame->n_slices,
						.slices = slices,
						.n_identities = frame->n_identities,
						.identities = identities };
	return message;
}

/* ---- sending */

void slices_mark(struct policy_ctx *ctx, struct conn *conn, const struct slice *slice)
{
	bitmap_set(&conn->dirty_slices, slice->head.block);
	conn_touch(conn, ctx->out->now);
	if (slice->urgent && !MUTANT(slice_waits_for_tick))
		conn->flush_at = instant_min(conn->flush_at, ctx->out->now);
}

/* Returns the rate limit of an owner. Entries whose time has passed hold no information, and are
 * removed on the way. */
static struct instant *pace_of(struct policy_ctx *ctx, const struct uid *uid)
{
	struct slices *slices = ctx->slices;
	size_t i = 0;

	while (i < slices->n_origins) {
		if (instant_reached(ctx->out->now, slices->origins[i].paced))
			slices->origins[i] = slices->origins[--slices->n_origins];
		else if (uid_eq(&slices->origins[i++].uid, uid))
			return &slices->origins[i - 1].paced;
	}
	VEC_RESERVE(slices->origins, slices->cap_origins, i + 1);
	slices->origins[slices->n_origins++] = (struct slices_origin){ *uid, ctx->out->now };
	return &slices->origins[i].paced;
}

static size_t news_bytes(const struct slice *slice)
{
	const struct slice_pod *pod = slice->pods;
	size_t bytes = 0;

	FOR_EACH_OFFSET (offset, slice->head.used) {
		if (slice->fresh & offset_bit(offset))
			bytes += entry_bytes(&pod->entry);
		if ((slice->novel & offset_bit(offset)) && pod->identity)
			bytes += pod->identity->len;
		pod++;
	}
	return bytes;
}

/* If the owner is over its rate, the block is held back, and its newest slice is sent later. */
void slices_spread(struct policy_ctx *ctx, size_t block, const struct conn *except)
{
	struct slices *slices = ctx->slices;
	const struct slice *slice = slices_at(ctx, block);
	struct instant *paced, due;

	bitmap_clear(&slices->held, block);
	if (!slice || slice->lacking)
		return;
	if (slice->bulk && !MUTANT(slices_bulk_flooded)) {
		slices->got_bulk = true;
		return;
	}
	paced = pace_of(ctx, &slice->head.owner);
	due = instant_add_ms(*paced, (int64_t)(1 - SLICES_BURST) * SLICES_PACE_MS);
	if (!GUARD(slices_paced, instant_reached(ctx->out->now, due))) {
		bitmap_set(&slices->held, block);
		slices->release_at = instant_min(slices->release_at, due);
		return;
	}
	*paced = instant_add_ms(*paced, SLICES_PACE_MS + (int64_t)news_bytes(slice) /
								 SLICES_PACE_BYTES_PER_MS);
	FOR_EACH_CONN (conn, ctx->conns) {
		if (conn->state == CONN_UP && conn != except &&
		    !backpressure_is_quiet(ctx->member, conn))
			slices_mark(ctx, conn, slice);
	}
}

void slices_release(struct policy_ctx *ctx)
{
	struct slices *slices = ctx->slices;

	if (!instant_reached(ctx->out->now, slices->release_at))
		return;
	slices->release_at = instant_never();
	for (size_t block = 0; (block = bitmap_next(&slices->held, block)) != BITMAP_NONE; block++)
		slices_spread(ctx, block, NULL);
}

static bool has_left(const struct policy_ctx *ctx, const struct slice *slice)
{
	FOR_EACH_CONN (conn, ctx->conns)
		if (conn->state == CONN_UP && bitmap_test(&conn->dirty_slices, slice->head.block))
			return false;
	return !slice->lacking && !bitmap_test(&ctx->slices->held, slice->head.block);
}

void slices_replace(struct policy_ctx *ctx, struct slice *slice)
{
	const struct slice *old = slices_at(ctx, slice->head.block);

	slice->urgent = slice->fresh || (old && old->head.used != slice->head.used);
	if (old && !has_left(ctx, old) && !MUTANT(slice_forgets_news)) {
		slice->fresh |= old->fresh & slice->head.used;
		slice->novel |= old->novel & slice->head.used;
		slice->urgent |= old->urgent;
	}
	slices_keep(ctx, slice);
}

/* Identities that do not fit the frame are left out. The neighbour then asks for them. */
static void add_news(struct policy_ctx *ctx, struct slice_frame *frame, const struct slice *slice)
{
	slice_frame_add(ctx, frame, slice, slice->fresh);
	FOR_EACH_OFFSET (offset, slice->novel) {
		const struct slice_pod *pod = slice_pod_at(slice, offset);

		if (pod && pod->identity && frame->n_identities < FRAME_IDENTITIES_MAX &&
		    frame->bytes < GOSSIP_TURN_BYTES)
			slice_frame_add_identity(frame, pod->identity);
	}
}

/* Continues after the block sent last, so that busy low blocks starve no others. */
void slices_send(struct policy_ctx *ctx, struct conn *conn)
{
	struct slice_frame frame;

	slice_frame_init(&frame);
	while (frame.n_slices < FRAME_SLICES_MAX && frame.bytes < GOSSIP_TURN_BYTES) {
		size_t block = bitmap_next(&conn->dirty_slices, conn->dirty_slices_from);
		const struct slice *slice = slices_at(ctx, block);

		if (block == BITMAP_NONE && conn->dirty_slices_from == 0)
			break;
		conn->dirty_slices_from = block == BITMAP_NONE ? 0 : block + 1;
		bitmap_clear(&conn->dirty_slices, block);
		if (slice && !slice->lacking)
			add_news(ctx, &frame, slice);
	}
	if (frame.n_slices > 0)
		conn_send(conn, slice_frame_message(ctx, &frame), ctx->out);
}
