/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sheets and kinds that the flood did not bring (protocol.md 2.14). Each side of a link fetches
 * for itself, from one neighbour at a time, so nothing comes twice:
 *
 *   PING         -->  the digests differ
 *                <--  SHEET_DIGEST: 256 sums
 *   WANT_SHEETS  -->  blocks of the buckets that differ, with our leaves; ids of lacking kinds
 *                <--  SHEETS: one page
 *
 * A change that does not fit our sheet, or names a kind that we lack, begins at the third line.
 */
#include "core/policy/private.h"

#include <stdlib.h>

#include "base/xalloc.h"

enum {
	PAGE_BYTES = 32 << 10,     /* and one sheet, of 22 KiB at most: that fits a frame */
	SERVE_BYTES_PER_MS = 4096, /* to all neighbours together */
};

struct sheets_request {
	size_t n_blocks, n_kinds;
	uint32_t blocks[FRAME_SHEETS_MAX];
	uint64_t leaves[FRAME_SHEETS_MAX];
	struct kind_id kinds[FRAME_KINDS_MAX];
};

/* ---- digests */

void sheets_repair_ping(struct policy_ctx *ctx, struct link *link, const struct ping *ping)
{
	struct link_sheets *state = &link->sheets;
	bool differ = ping->sheets_digest != ctx->sheets->digest;

	if (!state->compared) {
		state->compared = true;
		state->digest_due = differ;
	} else if (ping->ledger_version == ctx->view->version &&
		   link_differed(&state->differ_since, differ, ctx->out->now,
				 ctx->crowd->slack_ms)) {
		state->differ_since = ctx->out->now;
		state->digest_due = true;
	}
	ctx->sheets->repairs |= state->digest_due;
}

static void send_digest(struct policy_ctx *ctx, struct link *link)
{
	struct message *message;

	link->sheets.digest_due = false;
	if (ctx->sheets->digest == 0 || crowd_is_quiet(ctx->member, link))
		return;
	message = out_alloc(ctx->out, sizeof(*message));
	message->type = MESSAGE_SHEET_DIGEST;
	message->digest = (struct digest){ MEMBER_BUCKETS, ctx->sheets->sums };
	link_send(link, message, ctx->out);
}

static void note_bucket(struct policy_ctx *ctx, struct link *link, size_t bucket)
{
	link->sheets.differ.b[bucket / 8] |= (uint8_t)(1 << bucket % 8);
	link->sheets.differs = ctx->sheets->repairs = true;
}

void sheets_repair_digest(struct policy_ctx *ctx, struct link *link, const struct digest *digest)
{
	for (size_t i = 0; i < digest->n; i++)
		if (digest->sums[i] != 0 && digest->sums[i] != ctx->sheets->sums[i])
			note_bucket(ctx, link, i);
}

/* ---- fetching */

void sheets_want(struct policy_ctx *ctx, struct link *link, size_t block)
{
	bitmap_set(&link->sheets.wanted, block);
	link->sheets.wants = ctx->sheets->repairs = true;
}

void sheets_want_later(struct policy_ctx *ctx, struct link *link, uint32_t block)
{
	note_bucket(ctx, link, sheets_bucket(block));
}

/* A newcomer has the digest before the ledger that names the blocks. */
static void want_differing(struct policy_ctx *ctx, struct link *link)
{
	struct link_sheets *state = &link->sheets;

	if (!state->differs || state->wants || state->n_asked > 0 || ctx->view->version == 0 ||
	    ctx->view->version < link->has_version)
		return;
	for (uint32_t block = 0; block < ctx->view->n_blocks; block++) {
		uint8_t bucket = sheets_bucket(block);

		if (ctx->view->blocks[block].state == BLOCK_OWNED &&
		    (state->differ.b[bucket / 8] & 1 << bucket % 8))
			sheets_want(ctx, link, block);
	}
	state->differ = (struct bucket_set){ 0 };
	state->differs = false;
}

/* Neighbours take turns. NULL: none is to be asked. */
static struct link *next_to_ask(const struct policy_ctx *ctx, struct instant *ret_at)
{
	struct instant patience = { 0 };
	struct link *next = NULL;

	for (size_t i = 0; i < ctx->links->n; i++) {
		struct link *link = ctx->links->items[i];
		const struct link_sheets *state = &link->sheets;

		if (state->n_asked > 0 && !MUTANT(sheets_from_all_at_once))
			patience = instant_max(patience,
					       instant_add_ms(state->asked_at, REPAIR_PATIENCE_MS));
		if (state->n_asked == 0 && state->wants && repair_is_idle(ctx->member, link) &&
		    !guests_include(ctx->member, link) && !crowd_is_quiet(ctx->member, link) &&
		    (!next || instant_after(next->sheets.rests_until, state->rests_until)))
			next = link;
	}
	*ret_at = next ? instant_max(patience, next->sheets.rests_until) : instant_never();
	return next;
}

/* One that came for another sheet is taken when the page is here. */
static void list_kind(struct policy_ctx *ctx, struct sheets_request *request,
		      const struct kind_id *id)
{
	const struct held_kind *held = kind_hold_id(ctx->policies, id);

	kind_release(ctx->policies, held);
	if (held)
		return;
	for (size_t i = 0; i < request->n_kinds; i++)
		if (memcmp(&request->kinds[i], id, sizeof(*id)) == 0)
			return;
	request->kinds[request->n_kinds++] = *id;
}

/* False: the request has no room for its kinds. */
static bool list_block(struct policy_ctx *ctx, struct sheets_request *request, uint32_t block)
{
	const struct sheet *sheet = sheets_at(ctx, block);
	uint64_t lacking = sheet ? sheet->lacking : 0;

	if (request->n_kinds + (size_t)__builtin_popcountll(lacking) > FRAME_KINDS_MAX)
		return false;
	FOR_EACH_OFFSET (offset, lacking) {
		const struct sheet_pod *pod = sheet_pod_at(sheet, offset);

		if (pod)
			list_kind(ctx, request, &pod->entry.kind);
	}
	request->leaves[request->n_blocks] = sheet ? sheet_leaf(&sheet->head) : 0;
	request->blocks[request->n_blocks++] = block;
	return true;
}

static void ask_for_page(struct policy_ctx *ctx, struct link *link)
{
	struct link_sheets *state = &link->sheets;
	struct sheets_request *request = out_alloc(ctx->out, sizeof(*request));
	struct message *message = out_alloc(ctx->out, sizeof(*message));
	size_t block = 0;

	while ((block = bitmap_next(&state->wanted, block)) != BITMAP_NONE &&
	       state->n_asked < FRAME_SHEETS_MAX && list_block(ctx, request, (uint32_t)block)) {
		state->asked[state->n_asked++] = (uint16_t)block;
		bitmap_clear(&state->wanted, block);
	}
	state->wants = block != BITMAP_NONE;
	state->asked_at = ctx->out->now;
	message->type = MESSAGE_WANT_SHEETS;
	message->want_sheets = (struct want_sheets){ .n_blocks = request->n_blocks,
						     .blocks = request->blocks,
						     .leaves = request->leaves,
						     .n_kinds = request->n_kinds,
						     .kinds = request->kinds };
	link_send(link, message, ctx->out);
}

/* A neighbour that brought nothing is not asked for those kinds again until its next digest. */
void sheets_paged(struct policy_ctx *ctx, struct link *link, uint32_t n_done, bool gained)
{
	struct link_sheets *state = &link->sheets;

	for (size_t i = 0; i < state->n_asked; i++) {
		const struct sheet *sheet = sheets_at(ctx, state->asked[i]);

		if (i >= n_done || (gained && sheet && sheet->lacking))
			sheets_want(ctx, link, state->asked[i]);
	}
	state->n_asked = 0;
	state->rests_until = instant_add_ms(ctx->out->now, gained ? 0 : LINK_FLUSH_MS);
}

/* ---- serving */

void sheets_repair_request(struct policy_ctx *ctx, struct link *link,
			   const struct want_sheets *request)
{
	struct sheets_request *copy = xcalloc(1, sizeof(*copy));

	for (; copy->n_blocks < request->n_blocks; copy->n_blocks++) {
		copy->blocks[copy->n_blocks] = request->blocks[copy->n_blocks];
		copy->leaves[copy->n_blocks] = request->leaves[copy->n_blocks];
	}
	for (; copy->n_kinds < request->n_kinds; copy->n_kinds++)
		copy->kinds[copy->n_kinds] = request->kinds[copy->n_kinds];
	free(link->sheets.request);
	link->sheets.request = copy;
	ctx->sheets->repairs = true;
}

static struct link *next_to_serve(const struct policy_ctx *ctx, struct instant *ret_at)
{
	struct link *next = NULL;

	for (size_t i = 0; i < ctx->links->n; i++) {
		struct link *link = ctx->links->items[i];

		if (link->sheets.request && repair_is_idle(ctx->member, link) &&
		    (!next || instant_after(next->sheets.served_at, link->sheets.served_at)))
			next = link;
	}
	*ret_at = next ? ctx->sheets->serve_at : instant_never();
	return next;
}

static void serve_page(struct policy_ctx *ctx, struct link *link)
{
	struct sheets_request *request = link->sheets.request;
	struct sheet_frame frame;
	struct message *message;
	uint32_t n_done = 0;

	sheet_frame_init(&frame);
	/* Half for kinds: requests for kinds that never count must not stop the sheets. */
	for (size_t i = 0; i < request->n_kinds && frame.bytes < PAGE_BYTES / 2; i++) {
		const struct held_kind *kind = kind_hold_id(ctx->policies, &request->kinds[i]);

		if (kind)
			sheet_frame_add_kind(&frame, kind);
		kind_release(ctx->policies, kind);
	}
	for (; n_done < request->n_blocks && frame.bytes < PAGE_BYTES; n_done++) {
		const struct sheet *sheet = sheets_at(ctx, request->blocks[n_done]);

		if (!sheet || sheet->lacking || sheet_leaf(&sheet->head) == request->leaves[n_done])
			continue;
		sheet_frame_add(ctx, &frame, sheet, sheet->head.used);
		bitmap_clear(&link->dirty_sheets, sheet->head.block);
	}
	message = sheet_frame_message(ctx, &frame);
	message->sheets.page = true;
	message->sheets.n_done = n_done;
	link_send(link, message, ctx->out);
	free(request);
	link->sheets.request = NULL;
	link->sheets.served_at = ctx->out->now;
	if (!MUTANT(sheets_served_unpaced))
		ctx->sheets->serve_at =
			instant_add_ms(ctx->out->now, (int64_t)frame.bytes / SERVE_BYTES_PER_MS);
}

/* ---- each step */

static void announce_bulk(struct policy_ctx *ctx)
{
	for (size_t i = 0; i < ctx->links->n; i++) {
		const struct link *link = ctx->links->items[i];

		if (link->state == LINK_UP && (link->sheets.wants || link->sheets.n_asked > 0))
			return;
	}
	ctx->sheets->got_bulk = false;
	for (size_t i = 0; i < ctx->links->n; i++)
		ctx->links->items[i]->sheets.digest_due |= ctx->links->items[i]->sheets.compared;
}

void sheets_repair_run(struct policy_ctx *ctx)
{
	struct instant at;
	struct link *link;

	if (!ctx->sheets->repairs && !ctx->sheets->got_bulk)
		return;
	if (ctx->sheets->got_bulk)
		announce_bulk(ctx);
	for (size_t i = 0; i < ctx->links->n; i++) {
		link = ctx->links->items[i];
		if (link->sheets.digest_due && repair_is_idle(ctx->member, link))
			send_digest(ctx, link);
		want_differing(ctx, link);
	}
	if ((link = next_to_ask(ctx, &at)) && instant_reached(ctx->out->now, at))
		ask_for_page(ctx, link);
	while ((link = next_to_serve(ctx, &at)) && instant_reached(ctx->out->now, at))
		serve_page(ctx, link);
	ctx->sheets->repairs = false;
	for (size_t i = 0; i < ctx->links->n; i++) {
		const struct link_sheets *state = &ctx->links->items[i]->sheets;

		ctx->sheets->repairs |= state->digest_due || state->differs || state->wants ||
					state->request;
	}
}

struct instant sheets_repair_deadline(const struct policy_ctx *ctx)
{
	struct instant ask_at, serve_at;

	if (!ctx->sheets->repairs)
		return instant_never();
	(void)next_to_ask(ctx, &ask_at);
	(void)next_to_serve(ctx, &serve_at);
	return instant_min(ask_at, serve_at);
}
