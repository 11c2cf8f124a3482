/* SPDX-License-Identifier: Apache-2.0 */
#include "core/policy/private.h"

#include "base/vec.h"

/* ---- frames */

enum { AROUND_SHEET = 190, AROUND_ITEM = 3 }; /* the head, and tags */

void sheet_frame_init(struct sheet_frame *frame)
{
	frame->n_sheets = frame->n_kinds = frame->bytes = 0;
}

static size_t entry_bytes(const struct sheet_entry *entry)
{
	return AROUND_ITEM + strlen(entry->name) + sizeof(entry->kind);
}

void sheet_frame_add(struct policy_ctx *ctx, struct sheet_frame *frame, const struct sheet *sheet,
		     uint64_t given)
{
	struct sheet_entry *entry =
		out_alloc(ctx->out, (size_t)__builtin_popcountll(given) * sizeof(*entry));
	const struct sheet_pod *pod = sheet->pods;

	frame->sheets[frame->n_sheets++] = (struct sheet_update){ sheet->head, given, entry };
	frame->bytes += AROUND_SHEET;
	FOR_EACH_OFFSET (offset, sheet->head.used) {
		if (given & offset_bit(offset)) {
			*entry++ = pod->entry;
			frame->bytes += entry_bytes(&pod->entry);
		}
		pod++;
	}
}

void sheet_frame_add_kind(struct sheet_frame *frame, const struct held_kind *kind)
{
	for (size_t i = 0; i < frame->n_kinds; i++)
		if (frame->kinds[i] == kind)
			return;
	frame->kinds[frame->n_kinds++] = kind;
	frame->bytes += AROUND_ITEM + kind->len;
}

struct message *sheet_frame_message(struct policy_ctx *ctx, const struct sheet_frame *frame)
{
	struct message *message = out_alloc(ctx->out, sizeof(*message));
	struct sheet_update *sheets = out_alloc(ctx->out, frame->n_sheets * sizeof(*sheets));
	struct bytes *kinds = out_alloc(ctx->out, frame->n_kinds * sizeof(*kinds));

	for (size_t i = 0; i < frame->n_sheets; i++)
		sheets[i] = frame->sheets[i];
	for (size_t i = 0; i < frame->n_kinds; i++)
		kinds[i] = kind_bytes(frame->kinds[i], &ctx->out->arena);
	message->type = MESSAGE_SHEETS;
	message->sheets = (struct sheet_batch){ .n_sheets = frame->n_sheets,
						.sheets = sheets,
						.n_kinds = frame->n_kinds,
						.kinds = kinds };
	return message;
}

/* ---- sending */

void sheets_mark(struct policy_ctx *ctx, struct link *link, const struct sheet *sheet)
{
	bitmap_set(&link->dirty_sheets, sheet->head.block);
	link_touch(link, ctx->out->now);
	if (sheet->urgent && !MUTANT(sheet_waits_for_tick))
		link->flush_at = instant_min(link->flush_at, ctx->out->now);
}

/* An origin whose pace lies in the past is like one that never spoke. */
static struct instant *pace_of(struct policy_ctx *ctx, const struct uid *uid)
{
	struct sheets *sheets = ctx->sheets;
	size_t i = 0;

	while (i < sheets->n_origins) {
		if (instant_reached(ctx->out->now, sheets->origins[i].paced))
			sheets->origins[i] = sheets->origins[--sheets->n_origins];
		else if (uid_eq(&sheets->origins[i++].uid, uid))
			return &sheets->origins[i - 1].paced;
	}
	VEC_RESERVE(sheets->origins, sheets->cap_origins, i + 1);
	sheets->origins[sheets->n_origins++] = (struct sheets_origin){ *uid, ctx->out->now };
	return &sheets->origins[i].paced;
}

static size_t news_bytes(const struct sheet *sheet)
{
	const struct sheet_pod *pod = sheet->pods;
	size_t bytes = 0;

	FOR_EACH_OFFSET (offset, sheet->head.used) {
		if (sheet->fresh & offset_bit(offset))
			bytes += entry_bytes(&pod->entry);
		if ((sheet->novel & offset_bit(offset)) && pod->kind)
			bytes += pod->kind->len;
		pod++;
	}
	return bytes;
}

/* A held sheet is sent as it is then. */
void sheets_spread(struct policy_ctx *ctx, size_t block, const struct link *except)
{
	struct sheets *sheets = ctx->sheets;
	const struct sheet *sheet = sheets_at(ctx, block);
	struct instant *paced, due;

	bitmap_clear(&sheets->held, block);
	if (!sheet || sheet->lacking)
		return;
	if (sheet->bulk && !MUTANT(sheets_bulk_flooded)) {
		sheets->got_bulk = true;
		return;
	}
	paced = pace_of(ctx, &sheet->head.owner);
	due = instant_add_ms(*paced, (int64_t)(1 - SHEETS_BURST) * SHEETS_PACE_MS);
	if (!GUARD(sheets_paced, instant_reached(ctx->out->now, due))) {
		bitmap_set(&sheets->held, block);
		sheets->release_at = instant_min(sheets->release_at, due);
		return;
	}
	*paced = instant_add_ms(*paced, SHEETS_PACE_MS + (int64_t)news_bytes(sheet) /
								 SHEETS_PACE_BYTES_PER_MS);
	for (size_t i = 0; i < ctx->links->n; i++) {
		struct link *link = ctx->links->items[i];

		if (link->state == LINK_UP && link != except && !crowd_is_quiet(ctx->member, link))
			sheets_mark(ctx, link, sheet);
	}
}

void sheets_release(struct policy_ctx *ctx)
{
	struct sheets *sheets = ctx->sheets;

	if (!instant_reached(ctx->out->now, sheets->release_at))
		return;
	sheets->release_at = instant_never();
	for (size_t block = 0; (block = bitmap_next(&sheets->held, block)) != BITMAP_NONE; block++)
		sheets_spread(ctx, block, NULL);
}

static bool has_left(const struct policy_ctx *ctx, const struct sheet *sheet)
{
	for (size_t i = 0; i < ctx->links->n; i++)
		if (ctx->links->items[i]->state == LINK_UP &&
		    bitmap_test(&ctx->links->items[i]->dirty_sheets, sheet->head.block))
			return false;
	return !sheet->lacking && !bitmap_test(&ctx->sheets->held, sheet->head.block);
}

void sheets_replace(struct policy_ctx *ctx, struct sheet *sheet)
{
	const struct sheet *old = sheets_at(ctx, sheet->head.block);

	sheet->urgent = sheet->fresh || (old && old->head.used != sheet->head.used);
	if (old && !has_left(ctx, old) && !MUTANT(sheet_forgets_news)) {
		sheet->fresh |= old->fresh & sheet->head.used;
		sheet->novel |= old->novel & sheet->head.used;
		sheet->urgent |= old->urgent;
	}
	sheets_keep(ctx, sheet);
}

/* The neighbour asks for kinds that find no room. */
static void add_news(struct policy_ctx *ctx, struct sheet_frame *frame, const struct sheet *sheet)
{
	sheet_frame_add(ctx, frame, sheet, sheet->fresh);
	FOR_EACH_OFFSET (offset, sheet->novel) {
		const struct sheet_pod *pod = sheet_pod_at(sheet, offset);

		if (pod && pod->kind && frame->n_kinds < FRAME_KINDS_MAX &&
		    frame->bytes < GOSSIP_TURN_BYTES)
			sheet_frame_add_kind(frame, pod->kind);
	}
}

/* Continues after the block sent last, so that busy low blocks starve no others. */
void sheets_send(struct policy_ctx *ctx, struct link *link)
{
	struct sheet_frame frame;

	sheet_frame_init(&frame);
	while (frame.n_sheets < FRAME_SHEETS_MAX && frame.bytes < GOSSIP_TURN_BYTES) {
		size_t block = bitmap_next(&link->dirty_sheets, link->dirty_sheets_from);
		const struct sheet *sheet = sheets_at(ctx, block);

		if (block == BITMAP_NONE && link->dirty_sheets_from == 0)
			break;
		link->dirty_sheets_from = block == BITMAP_NONE ? 0 : block + 1;
		bitmap_clear(&link->dirty_sheets, block);
		if (sheet && !sheet->lacking)
			add_news(ctx, &frame, sheet);
	}
	if (frame.n_sheets > 0)
		link_send(link, sheet_frame_message(ctx, &frame), ctx->out);
}
