/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tells every agent which pod has which address (protocol.md 2.14). The owner of a block signs one
 * sheet for it: the name and the kind of each pod there. This module gives those of other nodes to
 * core/acl/acl, and with them the range, the nodes' addresses, and which blocks are known.
 *
 *   endpoint_slice.c          one sheet
 *   endpoints.c   stores them
 *   endpoints.c         follows the ledger, and feeds core/acl/acl
 *   endpoints_send.c   passes changes on
 *   endpoints_local.c     this node's pods and sheets
 *   endpoints_sync.c  sheets and kinds that the flood did not bring
 *   endpoints_receive.c  what neighbours send, and what is due in a step
 */
#include "core/policy/private.h"

#include <stdlib.h>

#include "base/siphash.h"
#include "base/vec.h"
#include "base/xalloc.h"

struct sheets *sheets_new(void)
{
	struct sheets *sheets = xcalloc(1, sizeof(*sheets));

	sheets->stand_ins_end_at = sheets->say_at = sheets->release_at = instant_never();
	return sheets;
}

void sheets_free(struct policy_ctx *ctx)
{
	struct sheets *sheets = ctx->sheets;

	sheets_free_table(ctx);
	for (size_t i = 0; i < sheets->n_pods; i++) {
		kind_release(ctx->policies, sheets->pods[i].kind);
		free(sheets->pods[i].name);
	}
	bitmap_done(&sheets->known);
	bitmap_done(&sheets->with_node);
	bitmap_done(&sheets->missing);
	bitmap_done(&sheets->unsaid);
	bitmap_done(&sheets->outbid);
	bitmap_done(&sheets->too_heavy);
	bitmap_done(&sheets->held);
	free(sheets->pods);
	free(sheets->origins);
	free(sheets);
}

/* ---- whose word counts */

/* Pods live as long as a boot. A session may end under them. */
const struct peer_row *sheets_signer(const struct policy_ctx *ctx, const struct sheet_head *head)
{
	const struct peer_row *row = ledger_member(ctx->view, &head->owner);
	const struct peer_row *owner = sheets_owner(ctx, head->block);

	if (!row || !owner || !GUARD(sheet_own_block, row == owner) ||
	    !GUARD(sheet_same_boot, boot_eq(&row->boot, &head->boot)) ||
	    !GUARD(sheet_same_grant, ctx->view->blocks[head->block].changed == head->granted))
		return NULL;
	return row;
}

bool sheets_speaks_for(const struct policy_ctx *ctx, const struct peer_row *owner)
{
	return owner && uid_eq(&owner->uid, &ctx->settings->uid) &&
	       boot_eq(&owner->boot, &ctx->settings->boot);
}

void sheets_own_changed(struct policy_ctx *ctx, size_t block)
{
	bitmap_set(&ctx->sheets->unsaid, block);
	ctx->sheets->say_at = ctx->out->now;
}

size_t sheets_own_place(const struct sheets *sheets, uint32_t ip)
{
	return VEC_LOWER_BOUND(sheets->n_pods, i, sheets->pods[i].ip < ip);
}

const struct own_pod *sheets_own_pod(const struct policy_ctx *ctx, uint32_t ip)
{
	const struct sheets *sheets = ctx->sheets;
	size_t at = sheets_own_place(sheets, ip);

	return at < sheets->n_pods && sheets->pods[at].ip == ip ? &sheets->pods[at] : NULL;
}

/* ---- what core/acl/acl is told */

static bool is_remote(const struct policy_ctx *ctx, const struct sheet *sheet)
{
	return sheet && !uid_eq(&sheet->head.owner, &ctx->settings->uid);
}

static const struct held_kind *remote_kind(const struct policy_ctx *ctx, const struct sheet *sheet,
					   uint64_t offset)
{
	const struct sheet_pod *pod = sheet_pod_at(sheet, offset);

	return pod && is_remote(ctx, sheet) ? pod->kind : NULL;
}

static void tell_pod(struct policy_ctx *ctx, size_t block, uint64_t offset)
{
	policies_set_remote(ctx->policies, sheets_base(ctx, block) + (uint32_t)offset,
			    remote_kind(ctx, sheets_at(ctx, block), offset));
}

void sheets_set_known(struct policy_ctx *ctx, size_t block, bool known)
{
	if (bitmap_test(&ctx->sheets->known, block) == known)
		return;
	if (known)
		bitmap_set(&ctx->sheets->known, block);
	else
		bitmap_clear(&ctx->sheets->known, block);
	policies_set_known(ctx->policies, sheets_base(ctx, block), known);
}

/* A known block stays so: from then on the kernel has nothing that this process did not want. The
 * owner's record belongs to it, for the node address. */
static void judge_knowledge(struct policy_ctx *ctx, size_t block)
{
	const struct peer_row *owner = sheets_owner(ctx, block);
	const struct sheet *sheet = sheets_at(ctx, block);
	bool whole = !owner ||
		     (sheet && GUARD(known_with_kinds, !sheet->lacking) &&
		      GUARD(known_complete, !sheet->head.pending) &&
		      GUARD(known_with_record, members_by_uid(ctx->members, &owner->uid)));

	if (whole || uid_eq(&owner->uid, &ctx->settings->uid))
		bitmap_clear(&ctx->sheets->missing, block);
	else
		bitmap_set(&ctx->sheets->missing, block);
	if (whole)
		sheets_set_known(ctx, block, true);
}

/* Address 1 of any block may be its owner's node address, and is never a pod's. It outlasts the
 * record of an ended session while the sheet does. */
static void tell_node(struct policy_ctx *ctx, size_t block, const struct peer_row *owner)
{
	struct sheets *sheets = ctx->sheets;
	struct ip ip = owner ? members_underlay_ip(ctx->members, &owner->uid) : (struct ip){ 0 };

	if (ip.len > 0) {
		bitmap_set(&sheets->with_node, block);
		policies_set_node(ctx->policies, sheets_base(ctx, block) + 1, ip);
	} else if (bitmap_test(&sheets->with_node, block) && !sheets_at(ctx, block)) {
		bitmap_clear(&sheets->with_node, block);
		policies_set_node(ctx->policies, sheets_base(ctx, block) + 1, ip);
	}
}

static void tell_range(struct policy_ctx *ctx)
{
	struct sheets *sheets = ctx->sheets;

	if (sheets->range.len == ctx->settings->range.len &&
	    prefix48_eq(sheets->prefix6, ctx->ipv6->prefix))
		return;
	sheets->range = ctx->settings->range;
	sheets->prefix6 = ctx->ipv6->prefix;
	policies_set_range(ctx->policies, sheets->range, sheets->prefix6);
}

/* ---- the table */

static uint64_t summand_of(const struct sheet *sheet)
{
	return sheet && !sheet->lacking ? sheet_leaf(&sheet->head) : 0;
}

static void add_to_sums(struct sheets *sheets, uint32_t block, uint64_t amount)
{
	sheets->digest += amount;
	sheets->sums[sheets_bucket(block)] += amount;
}

/* Else the next pod at such an address could answer in a flow that one of our pods has begun. */
static void purge_gone(struct policy_ctx *ctx, const struct sheet *old, const struct sheet *now)
{
	if (!is_remote(ctx, old) || policies_count(ctx->policies, OBJECT_POLICY) == 0)
		return;
	FOR_EACH_OFFSET (offset, old->head.used) {
		const struct sheet_pod *pod = sheet_pod_at(now, offset);

		if (!pod || strcmp(pod->entry.name, sheet_pod_at(old, offset)->entry.name) != 0)
			pods_purge_address(ctx->ipam,
					   sheets_base(ctx, old->head.block) + (uint32_t)offset,
					   true);
	}
}

static void put_sheet(struct policy_ctx *ctx, uint32_t block, struct sheet *sheet)
{
	const struct sheet *now;
	struct sheet *old;

	add_to_sums(ctx->sheets, block, summand_of(sheet) - summand_of(sheets_at(ctx, block)));
	old = sheets_store(ctx, block, sheet);
	now = sheets_at(ctx, block);
	FOR_EACH_OFFSET (offset, (old ? old->head.used : 0) | (now ? now->head.used : 0))
		if (remote_kind(ctx, old, offset) != remote_kind(ctx, now, offset))
			tell_pod(ctx, block, offset);
	purge_gone(ctx, old, now);
	sheet_free(ctx->policies, old);
}

void sheets_keep(struct policy_ctx *ctx, struct sheet *sheet)
{
	struct sheets *sheets = ctx->sheets;
	uint32_t block = sheet->head.block;

	sheet->since = ctx->out->now;
	if (sheet->lacking)
		sheets->stand_ins_end_at = instant_min(
			sheets->stand_ins_end_at, instant_add_ms(sheet->since, SHEETS_STAND_IN_MS));
	put_sheet(ctx, block, sheet);
	judge_knowledge(ctx, block);
}

bool sheets_resolve(struct policy_ctx *ctx, struct sheet *sheet)
{
	uint64_t lacked = sheet->lacking;

	sheet_resolve(ctx->policies, sheet);
	if (sheet->lacking == lacked)
		return false;
	FOR_EACH_OFFSET (offset, lacked & ~sheet->lacking)
		tell_pod(ctx, sheet->head.block, offset);
	add_to_sums(ctx->sheets, sheet->head.block, summand_of(sheet));
	judge_knowledge(ctx, sheet->head.block);
	return true;
}

void sheets_end_stand_ins(struct policy_ctx *ctx)
{
	struct sheets *sheets = ctx->sheets;

	sheets->stand_ins_end_at = instant_never();
	for (size_t block = 0; (block = bitmap_next(&sheets->missing, block)) != BITMAP_NONE;
	     block++) {
		struct sheet *sheet = sheets_at(ctx, block);
		struct instant at;

		if (!sheet || !sheet->lacking)
			continue;
		at = instant_add_ms(sheet->since, SHEETS_STAND_IN_MS);
		if (!instant_reached(ctx->out->now, at)) {
			sheets->stand_ins_end_at = instant_min(sheets->stand_ins_end_at, at);
			continue;
		}
		sheet_end_stand_ins(ctx->policies, sheet);
		FOR_EACH_OFFSET (offset, sheet->lacking)
			tell_pod(ctx, block, offset);
	}
}

/* ---- following the ledger */

static void follow_block(struct policy_ctx *ctx, uint32_t block)
{
	const struct peer_row *owner = sheets_owner(ctx, block);
	const struct sheet *sheet = sheets_at(ctx, block);

	if (sheet && !sheets_signer(ctx, &sheet->head)) {
		/* An agent that lost its disk has a new uid, and still has its pods. */
		if (owner && boot_eq(&owner->boot, &sheet->head.boot) &&
		    !uid_eq(&owner->uid, &sheet->head.owner))
			sheets_set_known(ctx, block, false);
		put_sheet(ctx, block, NULL);
	}
	tell_node(ctx, block, owner);
	judge_knowledge(ctx, block);
	if (sheets_speaks_for(ctx, owner))
		sheets_own_changed(ctx, block);
}

void sheets_member_changed(struct policy_ctx *ctx, const struct uid *uid)
{
	const struct ways *ways = &ctx->forwarding->ways;

	for (uint32_t i = ways_first_of(ways, uid); i != WAYS_NO_BLOCK; i = ways->blocks[i].next)
		follow_block(ctx, i);
}

void sheets_view_changed(struct policy_ctx *ctx)
{
	struct sheets *sheets = ctx->sheets;
	const struct ledger *view = ctx->view;
	bool anew = sheets->version == 0 || sheets->generation != view->generation ||
		    sheets->range.len != ctx->settings->range.len;

	tell_range(ctx);
	if (anew) {
		for (uint32_t i = 0;
		     i < ctx->forwarding->ways.n_blocks || sheets_next_block(ctx, i) < BLOCKS_MAX;
		     i++)
			follow_block(ctx, i);
	} else {
		struct ledger_walk walk = ledger_walk_after(view, sheets->version);

		while (ledger_walk_next(view, &walk))
			if (walk.peer)
				sheets_member_changed(ctx, &walk.peer->uid);
			else
				follow_block(ctx, walk.block);
	}
	sheets->version = view->version;
	sheets->generation = view->generation;
}

void sheets_start(struct policy_ctx *ctx)
{
	ctx->sheets->incarnation = ctx->settings->incarnation;
	tell_range(ctx);
}

/* ---- questions */

uint64_t sheets_digest(const struct policy_ctx *ctx)
{
	return ctx->sheets->digest;
}

const char *sheets_missing(const struct policy_ctx *ctx)
{
	const struct bitmap *missing = &ctx->sheets->missing;

	if (!GUARD(missing_without_view, ctx->view->version > 0))
		return "the other nodes";
	for (size_t block = 0; (block = bitmap_next(missing, block)) != BITMAP_NONE; block++) {
		const struct peer_row *owner = sheets_owner(ctx, block);
		const struct member *member = owner ? members_by_uid(ctx->members, &owner->uid)
						    : NULL;

		if (owner && (!member || accusations_liveness(ctx->member, member, ctx->out->now) !=
						 LIVENESS_DOWN))
			return owner->name;
	}
	return NULL;
}

const char *sheets_name_of(struct policy_ctx *ctx, uint32_t ip)
{
	const struct sheet *sheet = sheets_at(ctx, (ip - ctx->settings->range.ip) / BLOCK_SIZE);
	const struct sheet_pod *pod = sheet_pod_at(sheet, ip % BLOCK_SIZE);
	const struct own_pod *own = sheets_own_pod(ctx, ip);

	if (pod && is_remote(ctx, sheet))
		return out_text(ctx->out, "%s", pod->entry.name);
	return own ? out_text(ctx->out, "%s", own->name) : NULL;
}

static bool is_called(const char *name, const char *wanted)
{
	return strcmp(wanted[0] == '/' ? name + strcspn(name, "/") : name, wanted) == 0;
}

static uint32_t find_remote(const struct policy_ctx *ctx, const char *name, uint32_t after)
{
	for (size_t i = 0; i < ctx->sheets->table.n_whole; i++) {
		const struct sheet *sheet = ctx->sheets->table.whole[i];
		const struct sheet_pod *pod;

		if (!is_remote(ctx, sheet))
			continue;
		pod = sheet->pods;
		FOR_EACH_OFFSET (offset, sheet->head.used) {
			uint32_t ip = sheets_base(ctx, sheet->head.block) + (uint32_t)offset;

			if (is_called((pod++)->entry.name, name) && ip > after)
				return ip;
		}
	}
	return 0;
}

uint32_t sheets_find(const struct policy_ctx *ctx, const char *name, uint32_t after)
{
	uint32_t remote = find_remote(ctx, name, after);

	for (size_t i = 0; i < ctx->sheets->n_pods; i++) {
		const struct own_pod *pod = &ctx->sheets->pods[i];

		if (pod->ip > after && (!remote || pod->ip < remote) && is_called(pod->name, name))
			return pod->ip;
	}
	return remote;
}

bool sheets_are_sound(const struct policy_ctx *ctx)
{
	uint64_t sums[MEMBER_BUCKETS] = { 0 }, digest = 0;

	for (size_t block = 0; (block = sheets_next_block(ctx, block)) < BLOCKS_MAX; block++) {
		const struct sheet *sheet = sheets_at(ctx, block);

		if (!sheet || !sheets_signer(ctx, &sheet->head))
			return false;
		sums[sheets_bucket(sheet->head.block)] += summand_of(sheet);
		digest += summand_of(sheet);
	}
	return digest == ctx->sheets->digest && memcmp(sums, ctx->sheets->sums, sizeof(sums)) == 0;
}

/*
 * Stores the sheet of each block. An empty sheet is kept as a *blank*, in a third of the memory:
 * the view has the rest of its head. Only this file knows the difference.
 */

#define GRANT_MARK_MAX (UINT64_MAX >> 16)

struct blank {
	struct signature signature;
	uint32_t incarnation, version;
	uint64_t grant_mark : 48, block : 14, urgent : 1, bulk : 1;
};

_Static_assert(BLOCKS_MAX <= 1 << 14, "a blank names its block in 14 bits");

/* Shows whether the view still has the owner, boot and grant that were signed. The key is secret:
 * an owner that found two boots with one mark could make us pass on a wrong signature. */
static uint64_t grant_mark(const struct policy_ctx *ctx, const struct sheet_head *head)
{
	struct siphash hash;

	siphash_init(&hash, ctx->settings->sign_key.seed);
	siphash_update(&hash, head->owner.b, sizeof(head->owner.b));
	siphash_update(&hash, head->boot.b, sizeof(head->boot.b));
	siphash_u64(&hash, head->granted);
	return siphash_final(&hash) & GRANT_MARK_MAX;
}

const struct peer_row *sheets_owner(const struct policy_ctx *ctx, size_t block)
{
	const struct ledger *view = ctx->view;

	if (block >= view->n_blocks || view->blocks[block].state != BLOCK_OWNED)
		return NULL;
	return ledger_member(view, &view->blocks[block].owner);
}

/* If the grant has ended, the sheet has neither owner nor boot, and so no signer. */
static void unfold_blank(const struct policy_ctx *ctx, const struct blank *blank, struct sheet *ret)
{
	const struct peer_row *owner = sheets_owner(ctx, blank->block);
	struct sheet_head head = { .block = blank->block,
				   .incarnation = blank->incarnation,
				   .version = blank->version,
				   .hash = ctx->sheets->table.empty_hash,
				   .signature = blank->signature };

	*ret = (struct sheet){ .head = head, .urgent = blank->urgent, .bulk = blank->bulk };
	if (!owner)
		return;
	head.owner = owner->uid;
	head.boot = owner->boot;
	head.granted = ctx->view->blocks[blank->block].changed;
	if (grant_mark(ctx, &head) == blank->grant_mark)
		ret->head = head;
}

static bool fits_blank(const struct sheet_head *head)
{
	return !head->used && (head->incarnation | head->version) <= UINT32_MAX;
}

/* These two give the place that the block has, or would have. */
static bool find_blank(const struct sheet_table *table, size_t block, size_t *ret)
{
	*ret = VEC_LOWER_BOUND(table->n_blanks, i, (size_t)table->blanks[i].block < block);
	return *ret < table->n_blanks && (size_t)table->blanks[*ret].block == block;
}

static bool find_whole(const struct sheet_table *table, size_t block, size_t *ret)
{
	*ret = VEC_LOWER_BOUND(table->n_whole, i, table->whole[i]->head.block < block);
	return *ret < table->n_whole && table->whole[*ret]->head.block == block;
}

struct sheet *sheets_look_up(const struct policy_ctx *ctx, size_t block, struct sheet *room)
{
	const struct sheet_table *table = &ctx->sheets->table;
	size_t at;

	if (find_whole(table, block, &at))
		return table->whole[at];
	if (!find_blank(table, block, &at))
		return NULL;
	unfold_blank(ctx, &table->blanks[at], room);
	return room;
}

size_t sheets_next_block(const struct policy_ctx *ctx, size_t from)
{
	const struct sheet_table *table = &ctx->sheets->table;
	size_t at, next = BLOCKS_MAX;

	(void)find_whole(table, from, &at);
	if (at < table->n_whole)
		next = table->whole[at]->head.block;
	(void)find_blank(table, from, &at);
	if (at < table->n_blanks && (size_t)table->blanks[at].block < next)
		next = table->blanks[at].block;
	return next;
}

struct sheet *sheets_store(struct policy_ctx *ctx, uint32_t block, struct sheet *sheet)
{
	struct sheet_table *table = &ctx->sheets->table;
	struct sheet *old = NULL;
	size_t at, blank_at;

	if (find_whole(table, block, &at)) {
		old = table->whole[at];
		VEC_REMOVE(table->whole, table->n_whole, at);
	}
	if (find_blank(table, block, &blank_at))
		VEC_REMOVE(table->blanks, table->n_blanks, blank_at);
	if (!sheet)
		return old;
	if (!fits_blank(&sheet->head)) {
		*VEC_INSERT(table->whole, table->n_whole, table->cap_whole, at) = sheet;
		return old;
	}
	table->empty_hash = sheet->head.hash;
	*VEC_INSERT(table->blanks, table->n_blanks, table->cap_blanks, blank_at) = (struct blank){
		.signature = sheet->head.signature,
		.incarnation = (uint32_t)sheet->head.incarnation,
		.version = (uint32_t)sheet->head.version,
		.grant_mark = grant_mark(ctx, &sheet->head) & GRANT_MARK_MAX,
		.block = block % BLOCKS_MAX,
		.urgent = sheet->urgent,
		.bulk = sheet->bulk,
	};
	sheet_free(ctx->policies, sheet);
	return old;
}

void sheets_free_table(struct policy_ctx *ctx)
{
	struct sheet_table *table = &ctx->sheets->table;

	for (size_t i = 0; i < table->n_whole; i++)
		sheet_free(ctx->policies, table->whole[i]);
	free(table->whole);
	free(table->blanks);
}

uint32_t sheets_base(const struct policy_ctx *ctx, size_t block)
{
	return ctx->settings->range.ip + (uint32_t)block * BLOCK_SIZE;
}
