/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sends changed endpoint slices to our neighbours. A frame carries only the entries that have
 * changed, and each owner's changes are forwarded at a limited rate.
 */
#include "core/policy/private.h"

#include "base/xalloc.h"

/* ---- building a frame of slices */

enum { AROUND_SLICE = 190, AROUND_ITEM = 3 }; /* encoding overhead, in bytes */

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

	frame->slices[frame->n_slices++] =
		(struct slice_update){ .head = slice->head, .given = given, .entries = entry };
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

struct slice_batch *slice_frame_send(struct policy_ctx *ctx, struct conn *conn,
				     const struct slice_frame *frame)
{
	struct slice_batch *batch = &conn_send_new(conn, MESSAGE_SLICES, ctx->out)->slices;
	struct bytes *identities = out_alloc(ctx->out, frame->n_identities * sizeof(*identities));
	struct arena *arena = &ctx->out->arena;

	for (size_t i = 0; i < frame->n_identities; i++)
		identities[i] = identity_bytes(frame->identities[i], arena);
	*batch = (struct slice_batch){ .n_slices = frame->n_slices,
				       .n_identities = frame->n_identities,
				       .slices = NULL,
				       .identities = identities };
	batch->slices =
		arena_memdup(arena, frame->slices, frame->n_slices * sizeof(*frame->slices));
	return batch;
}

/* ---- queueing and sending changed slices */

void slices_mark(struct policy_ctx *ctx, struct conn *conn, const struct slice *slice)
{
	bitmap_set(&conn->dirty_slices, slice->head.block);
	conn_touch(conn, ctx->out->now);
	if (RULE(slice_sent_at_once, slice->fresh))
		conn->flush_at = instant_min(conn->flush_at, ctx->out->now);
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

/* A connection is outside the tree only if neither side needs it. */
static bool is_lazy(const struct conn *conn)
{
	return conn->slices.ours.lazy && conn->slices.theirs.lazy;
}

/* Queues a slice for our neighbours. If its owner exceeds the rate limit, the block is held back
 * and its newest slice is sent later. Our own slices never wait: if a deleted pod's address were
 * reused in the meantime, other nodes would give the new pod the old pod's access. */
void slices_spread(struct policy_ctx *ctx, size_t block, const struct conn *except)
{
	struct slices *slices = ctx->slices;
	const struct slice *slice = slices_at(ctx, block);
	/* `except` is the connection on which the slice arrived. If it is lazy, the tree failed to
	 * deliver the slice to us and may have missed other nodes too, so we forward it to all
	 * neighbours. */
	bool lost = except && is_lazy(except);
	struct ratelimit *ratelimit;
	struct instant due;
	size_t first;

	bitmap_clear(&slices->held, block);
	if (!slice || slice->lacking)
		return;
	if (RULE(slices_bulk_not_flooded, slice->bulk)) {
		slices->got_bulk = true;
		return;
	}
	if (!slices->ratelimits)
		slices->ratelimits = xcalloc(BLOCKS_MAX, sizeof(*slices->ratelimits));
	first = nexthops_first_of(&ctx->route->forwarding.nexthops, &slice->head.owner) %
		BLOCKS_MAX;
	ratelimit = &slices->ratelimits[first];
	due = ratelimit_next(ratelimit, rate_every_ms(SLICES_PACE_MS, SLICES_BURST));
	if (!uid_eq(&slice->head.owner, &ctx->settings->uid) &&
	    RULE(slices_paced, !instant_reached(ctx->out->now, due))) {
		bitmap_set(&slices->held, block);
		slices->release_at = instant_min(slices->release_at, due);
		return;
	}
	ratelimit_charge(ratelimit,
			 SLICES_PACE_MS + (int64_t)news_bytes(slice) / SLICES_PACE_BYTES_PER_MS,
			 ctx->out->now);
	FOR_EACH_CONN (conn, &ctx->member->conns) {
		if (conn->state != CONN_UP || conn == except)
			continue;
		if (GUARD(slices_by_tree, lost || !is_lazy(conn)) &&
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
	FOR_EACH_CONN (conn, &ctx->member->conns)
		if (conn->state == CONN_UP && bitmap_test(&conn->dirty_slices, slice->head.block))
			return false;
	return !slice->lacking && !bitmap_test(&ctx->slices->held, slice->head.block);
}

void slices_replace(struct policy_ctx *ctx, struct slice *slice)
{
	const struct slice *old = slices_at(ctx, slice->head.block);

	if (old && RULE(slice_keeps_news, !has_left(ctx, old))) {
		slice->fresh |= old->fresh & slice->head.used;
		slice->novel |= old->novel & slice->head.used;
	}
	slice->since = ctx->out->now;
	if (slice->lacking && instant_is_never(ctx->slices->stand_ins_end_at))
		ctx->slices->stand_ins_end_at = instant_add_ms(slice->since, SLICES_STAND_IN_MS);
	slices_put(ctx, slice->head.block, slice);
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

/* Resumes after the last block sent, so that busy low-numbered blocks cannot starve the others. */
void slices_send(struct policy_ctx *ctx, struct conn *conn)
{
	struct slice_frame frame = { 0 };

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
		(void)slice_frame_send(ctx, conn, &frame);
}
