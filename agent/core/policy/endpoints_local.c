/* SPDX-License-Identifier: Apache-2.0 */
#include "core/policy/private.h"

#include <stdlib.h>

#include "base/text.h"
#include "base/vec.h"
#include "base/xalloc.h"

/* ---- pods */

static void pod_changed(struct policy_ctx *ctx, uint32_t ip)
{
	size_t block = (ip - ctx->settings->range.ip) / BLOCK_SIZE;

	if (block < BLOCKS_MAX)
		sheets_own_changed(ctx, block);
}

/* Neighbours hang up at any other name. */
static char *copy_name(const char *name)
{
	char *copy = xstrdup(*name ? name : "?");

	for (size_t i = 0; copy[i]; i++)
		if (i == POD_NAME_MAX) {
			copy[i] = '\0';
			break;
		} else if (copy[i] <= ' ' || copy[i] > '~') {
			copy[i] = '?';
		}
	return copy;
}

void sheets_set_own(struct policy_ctx *ctx, uint32_t ip, const char *name,
		    const struct held_kind *kind)
{
	struct sheets *sheets = ctx->sheets;
	struct own_pod pod = { .ip = ip, .early = !sheets->begun };
	size_t at = sheets_own_place(sheets, ip);

	if (name) {
		pod.name = copy_name(name);
		pod.kind = kind ? kind_hold_id(ctx->policies, &kind->id) : NULL;
	}
	if (sheets_own_pod(ctx, ip)) {
		pod.early = sheets->pods[at].early;
		kind_release(ctx->policies, sheets->pods[at].kind);
		free(sheets->pods[at].name);
		VEC_REMOVE(sheets->pods, sheets->n_pods, at);
	}
	if (name) {
		*VEC_INSERT(sheets->pods, sheets->n_pods, sheets->cap_pods, at) = pod;
	}
	pod_changed(ctx, ip);
}

static bool is_pending(const struct sheets *sheets, const struct own_pod *pod)
{
	return !sheets->complete && GUARD(pending_only_early, pod->early) &&
	       (!pod->kind || pod->kind->unlabelled);
}

void sheets_own_complete(struct policy_ctx *ctx)
{
	struct sheets *sheets = ctx->sheets;

	for (size_t i = 0; !sheets->complete && i < sheets->n_pods; i++)
		if (is_pending(sheets, &sheets->pods[i]))
			pod_changed(ctx, sheets->pods[i].ip);
	sheets->complete = true;
}

/* ---- sheets */

/* The pods of one block. */
struct own_span {
	const struct own_pod *at[BLOCK_SIZE];
	uint64_t used, pending;
};

static struct own_span span_of(const struct policy_ctx *ctx, size_t block)
{
	const struct sheets *sheets = ctx->sheets;
	uint32_t base = sheets_base(ctx, block);
	struct own_span span = { 0 };

	for (size_t i = sheets_own_place(sheets, base);
	     i < sheets->n_pods && sheets->pods[i].ip - base < BLOCK_SIZE; i++) {
		uint32_t offset = sheets->pods[i].ip - base;

		span.at[offset] = &sheets->pods[i];
		span.used |= offset_bit(offset);
		if (is_pending(sheets, &sheets->pods[i]))
			span.pending |= offset_bit(offset);
	}
	return span;
}

/* The kinds that a sheet will name: references, or NULL. */
struct told_kinds {
	const struct held_kind *at[BLOCK_SIZE];
};

/* One offset for each kind. */
static uint64_t distinct_kinds(const struct told_kinds *told)
{
	uint64_t distinct = 0;

	for (size_t i = 0; i < BLOCK_SIZE; i++) {
		bool is_new = told->at[i] != NULL;

		FOR_EACH_OFFSET (offset, is_new ? distinct : 0)
			is_new &= told->at[offset] != told->at[i];
		distinct |= is_new ? offset_bit(i) : 0;
	}
	return distinct;
}

/* `ns` NULL: of all namespaces. */
static size_t weigh_kinds(const struct told_kinds *told, uint64_t offsets, const char *ns)
{
	size_t weight = 0;

	FOR_EACH_OFFSET (offset, offsets)
		if (!ns || strcmp(told->at[offset]->ns, ns) == 0)
			weight += kind_weight(told->at[offset]);
	return weight;
}

/* The heaviest kind of the heaviest namespace; NULL: all fit. An ordinary kind of a namespace with
 * at most half the budget is spared: else a tenant with many small namespaces could displace it. */
static const struct held_kind *kind_to_leave_out(const struct told_kinds *told)
{
	uint64_t distinct = distinct_kinds(told);
	const struct held_kind *worst = NULL;
	size_t worst_share = 0, worst_weight = 0;

	if (weigh_kinds(told, distinct, NULL) <= SHEET_WEIGHT_MAX)
		return NULL;
	FOR_EACH_OFFSET (offset, distinct) {
		const struct held_kind *kind = told->at[offset];
		size_t share = weigh_kinds(told, distinct, kind->ns);
		size_t weight = kind_weight(kind);

		if (weight <= SHEET_WEIGHT_MAX / BLOCK_SIZE && share <= SHEET_WEIGHT_MAX / 2)
			continue;
		if (share > worst_share || (share == worst_share && weight > worst_weight)) {
			worst = kind;
			worst_share = share;
			worst_weight = weight;
		}
	}
	return worst;
}

static void warn_too_heavy(struct policy_ctx *ctx, size_t block, const char *ns)
{
	if (bitmap_test(&ctx->sheets->too_heavy, block))
		return;
	bitmap_set(&ctx->sheets->too_heavy, block);
	out_trace(ctx->out, TRACE_WARN,
		  "the labels of the pods in %s take more than %d KiB -> other nodes know only the "
		  "namespace of the largest pods in %s; give these pods fewer labels",
		  text_prefix(TEXT_BUF(PREFIX), sheets_base(ctx, block), BLOCK_LEN),
		  SHEET_WEIGHT_MAX >> 10, ns);
}

/* A pod whose labels are left out keeps its namespace. */
static struct told_kinds choose_kinds(struct policy_ctx *ctx, size_t block,
				      const struct own_span *span)
{
	struct told_kinds told = { 0 };
	const struct held_kind *heavy;

	FOR_EACH_OFFSET (offset, span->used & ~span->pending)
		if (span->at[offset]->kind)
			told.at[offset] = kind_hold_id(ctx->policies, &span->at[offset]->kind->id);
	heavy = kind_to_leave_out(&told);
	if (heavy)
		warn_too_heavy(ctx, block, heavy->ns);
	else
		bitmap_clear(&ctx->sheets->too_heavy, block);
	for (; heavy; heavy = kind_to_leave_out(&told))
		FOR_EACH_OFFSET (offset, span->used)
			if (told.at[offset] == heavy) {
				told.at[offset] = kind_hold_unlabelled(ctx->policies, heavy->ns);
				kind_release(ctx->policies, heavy); /* the pod still holds it */
			}
	return told;
}

static bool names_kind(const struct sheet *sheet, const struct held_kind *kind)
{
	for (int i = 0; sheet && i < __builtin_popcountll(sheet->head.used); i++)
		if (sheet->pods[i].kind == kind)
			return true;
	return false;
}

static void sign_head(struct policy_ctx *ctx, uint32_t block, struct sheet_head *head)
{
	struct statement statement;

	head->block = block;
	head->owner = ctx->settings->uid;
	head->boot = ctx->settings->boot;
	head->granted = ctx->view->blocks[block].changed;
	head->incarnation = ctx->sheets->incarnation;
	head->version = ++ctx->sheets->own_version;
	sheet_statement(head, &ctx->node->cluster, &statement);
	head->signature = sign_statement(&ctx->settings->sign_key, &statement);
}

static void say_kinds(struct policy_ctx *ctx, uint32_t block, const struct own_span *span,
		      const struct told_kinds *told)
{
	const struct sheet *old = sheets_at(ctx, block);
	struct sheet_head head = { .used = span->used, .pending = span->pending };
	struct sheet_draft draft = { 0 };
	struct sheet *sheet;
	uint64_t novel = 0;

	FOR_EACH_OFFSET (offset, span->used) {
		const struct held_kind *kind = told->at[offset];

		draft.at[offset].name = span->at[offset]->name;
		if (!kind)
			continue;
		draft.at[offset].kind = kind->id;
		if (!names_kind(old, kind))
			novel |= offset_bit(offset);
	}
	head.hash = sheet_hash(head.used, &draft);
	if (old && old->head.used == head.used && old->head.pending == head.pending &&
	    hash_eq(&old->head.hash, &head.hash) && !bitmap_test(&ctx->sheets->outbid, block))
		return;
	bitmap_clear(&ctx->sheets->outbid, block);
	sign_head(ctx, block, &head);
	sheet = sheet_new(ctx->policies, &head, &draft, old);
	sheet->novel = novel;
	sheets_replace(ctx, sheet);
	sheets_spread(ctx, block, NULL);
}

static void say_block(struct policy_ctx *ctx, uint32_t block)
{
	struct own_span span = span_of(ctx, block);
	struct told_kinds told = choose_kinds(ctx, block, &span);

	say_kinds(ctx, block, &span, &told);
	FOR_EACH_OFFSET (offset, span.used)
		kind_release(ctx->policies, told.at[offset]);
}

/* A restored disk has an old incarnation. A living clone answers in kind, so this is paced like
 * the same case of a record, which raises the alarm (protocol.md 2.7). */
void sheets_outbid(struct policy_ctx *ctx, const struct link *link, const struct sheet_head *head)
{
	struct sheets *sheets = ctx->sheets;

	if (head->incarnation > sheets->incarnation ||
	    (head->incarnation == sheets->incarnation && head->version > sheets->own_version)) {
		sheets->incarnation = head->incarnation;
		sheets->own_version = head->version;
	}
	if (bitmap_test(&sheets->outbid, head->block))
		return;
	out_trace(ctx->out, TRACE_DEBUG,
		  "%s has a newer sheet of this node than the node itself -> sent again with a "
		  "higher version",
		  link->name);
	bitmap_set(&sheets->outbid, head->block);
	bitmap_set(&sheets->unsaid, head->block);
	sheets->say_at = instant_min(sheets->say_at, instant_max(sheets->outbid_at, ctx->out->now));
}

/* This needs no ledger: a restarted agent gives addresses without one. */
static void know_own_blocks(struct policy_ctx *ctx)
{
	for (size_t i = 0; i < ctx->blocks->n; i++) {
		uint32_t block = ctx->blocks->own[i]->index;

		if (!bitmap_test(&ctx->sheets->known, block) && !span_of(ctx, block).pending)
			sheets_set_known(ctx, block, true);
	}
}

void sheets_say(struct policy_ctx *ctx)
{
	struct sheets *sheets = ctx->sheets;

	sheets->begun = true;
	know_own_blocks(ctx);
	if (!instant_reached(ctx->out->now, sheets->say_at))
		return;
	sheets->say_at = instant_never();
	for (size_t block = 0; (block = bitmap_next(&sheets->unsaid, block)) != BITMAP_NONE;
	     block++) {
		if (bitmap_test(&sheets->outbid, block))
			sheets->outbid_at = instant_add_ms(ctx->out->now, GOSSIP_OUTDO_MS);
		if (sheets_speaks_for(ctx, sheets_owner(ctx, block)))
			say_block(ctx, (uint32_t)block);
		bitmap_clear(&sheets->unsaid, block);
	}
}
