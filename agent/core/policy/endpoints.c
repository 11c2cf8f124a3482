/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tells every agent which pod has which address (protocol.md 2.14). The owner of a block signs one
 * slice for it: the name and the identity of each pod there. This module gives those of other nodes
 * to core/acl, and with them the range, the nodes' addresses, and which blocks are known.
 *
 *   endpoint_slice.c     one slice
 *   endpoints.c          stores the slices, and follows the ledger
 *   endpoints_local.c    makes this node's slices
 *   endpoints_send.c     floods changes
 *   endpoints_receive.c  checks what neighbours send
 *   endpoints_sync.c     fetches what the flood has missed
 */
#include "core/policy/private.h"

#include <stdlib.h>

#include "base/siphash.h"
#include "base/vec.h"
#include "base/xalloc.h"

struct slices *slices_new(void)
{
	struct slices *slices = xcalloc(1, sizeof(*slices));

	slices->stand_ins_end_at = slices->announce_at = slices->release_at = instant_never();
	return slices;
}

void slices_free(struct policy_ctx *ctx)
{
	struct slices *slices = ctx->slices;

	for (size_t i = 0; i < slices->table.n_whole; i++)
		slice_free(ctx->policies, slices->table.whole[i]);
	free(slices->table.whole);
	free(slices->table.blanks);
	for (size_t i = 0; i < slices->n_pods; i++) {
		identity_release(ctx->policies, slices->pods[i].identity);
		free(slices->pods[i].name);
	}
	bitmap_done(&slices->known);
	bitmap_done(&slices->with_node);
	bitmap_done(&slices->missing);
	bitmap_done(&slices->unannounced);
	bitmap_done(&slices->to_refute);
	bitmap_done(&slices->too_heavy);
	bitmap_done(&slices->held);
	free(slices->pods);
	free(slices->origins);
	free(slices);
}

/*
 * Stores the slice of each block. An empty slice is kept as a *blank*, in a third of the memory:
 * the view has the rest of its head. Only this file knows the difference.
 */

#define GRANT_MARK_MAX (UINT64_MAX >> 16)

struct blank {
	struct signature signature;
	uint32_t incarnation, version;
	uint64_t grant_mark : 48, block : 14, urgent : 1, bulk : 1;
};

_Static_assert(BLOCKS_MAX <= 1 << 14, "a blank names its block in 14 bits");

/* Shows whether the view still has the owner and grant that were signed. The key is secret:
 * an owner that found two grants with one mark could make us pass on a wrong signature. */
static uint64_t grant_mark(const struct policy_ctx *ctx, const struct slice_head *head)
{
	struct siphash hash;

	siphash_init(&hash, ctx->settings->sign_key.seed);
	siphash_update(&hash, head->owner.b, sizeof(head->owner.b));
	siphash_u64(&hash, head->granted);
	return siphash_final(&hash) & GRANT_MARK_MAX;
}

const struct peer_row *slices_owner(const struct policy_ctx *ctx, size_t block)
{
	const struct ledger *view = ctx->view;

	if (block >= view->n_blocks || view->blocks[block].state != BLOCK_OWNED)
		return NULL;
	return ledger_member(view, &view->blocks[block].owner);
}

/* If the grant has ended, the slice has no owner, and so no signer. */
static void unfold_blank(const struct policy_ctx *ctx, const struct blank *blank, struct slice *ret)
{
	const struct peer_row *owner = slices_owner(ctx, blank->block);
	struct slice_head head = { .block = blank->block,
				   .incarnation = blank->incarnation,
				   .version = blank->version,
				   .hash = ctx->slices->table.empty_hash,
				   .signature = blank->signature };

	*ret = (struct slice){ .head = head, .urgent = blank->urgent, .bulk = blank->bulk };
	if (!owner)
		return;
	head.owner = owner->uid;
	head.granted = ctx->view->blocks[blank->block].changed;
	if (grant_mark(ctx, &head) == blank->grant_mark)
		ret->head = head;
}

static bool fits_blank(const struct slice_head *head)
{
	return !head->used && (head->incarnation | head->version) <= UINT32_MAX;
}

/* These two give the place that the block has, or would have. */
static bool find_blank(const struct slice_table *table, size_t block, size_t *ret)
{
	*ret = VEC_LOWER_BOUND(table->n_blanks, i, (size_t)table->blanks[i].block < block);
	return *ret < table->n_blanks && (size_t)table->blanks[*ret].block == block;
}

static bool find_whole(const struct slice_table *table, size_t block, size_t *ret)
{
	*ret = VEC_LOWER_BOUND(table->n_whole, i, table->whole[i]->head.block < block);
	return *ret < table->n_whole && table->whole[*ret]->head.block == block;
}

struct slice *slices_look_up(const struct policy_ctx *ctx, size_t block, struct slice *room)
{
	const struct slice_table *table = &ctx->slices->table;
	size_t at;

	if (find_whole(table, block, &at))
		return table->whole[at];
	if (!find_blank(table, block, &at))
		return NULL;
	unfold_blank(ctx, &table->blanks[at], room);
	return room;
}

/* The first block from this one on that has a slice; or BLOCKS_MAX. */
static size_t slices_next_block(const struct policy_ctx *ctx, size_t from)
{
	const struct slice_table *table = &ctx->slices->table;
	size_t at, next = BLOCKS_MAX;

	(void)find_whole(table, from, &at);
	if (at < table->n_whole)
		next = table->whole[at]->head.block;
	(void)find_blank(table, from, &at);
	if (at < table->n_blanks && (size_t)table->blanks[at].block < next)
		next = table->blanks[at].block;
	return next;
}

/* Takes `slice`, or NULL, and may free it at once. The caller frees the result: the one before. */
static struct slice *slices_store(struct policy_ctx *ctx, uint32_t block, struct slice *slice)
{
	struct slice_table *table = &ctx->slices->table;
	struct slice *old = NULL;
	size_t at, blank_at;

	if (find_whole(table, block, &at)) {
		old = table->whole[at];
		VEC_REMOVE(table->whole, table->n_whole, at);
	}
	if (find_blank(table, block, &blank_at))
		VEC_REMOVE(table->blanks, table->n_blanks, blank_at);
	if (!slice)
		return old;
	if (!fits_blank(&slice->head)) {
		*VEC_INSERT(table->whole, table->n_whole, table->cap_whole, at) = slice;
		return old;
	}
	table->empty_hash = slice->head.hash;
	*VEC_INSERT(table->blanks, table->n_blanks, table->cap_blanks, blank_at) = (struct blank){
		.signature = slice->head.signature,
		.incarnation = (uint32_t)slice->head.incarnation,
		.version = (uint32_t)slice->head.version,
		.grant_mark = grant_mark(ctx, &slice->head) & GRANT_MARK_MAX,
		.block = block % BLOCKS_MAX,
		.urgent = slice->urgent,
		.bulk = slice->bulk,
	};
	slice_free(ctx->policies, slice);
	return old;
}

uint32_t slices_base(const struct policy_ctx *ctx, size_t block)
{
	return ctx->settings->range.ip + (uint32_t)block * BLOCK_SIZE;
}

/* ---- who may sign a slice */

const struct peer_row *slices_signer(const struct policy_ctx *ctx, const struct slice_head *head)
{
	const struct peer_row *row = ledger_member(ctx->view, &head->owner);
	const struct peer_row *owner = slices_owner(ctx, head->block);

	if (!row || !owner || !GUARD(slice_own_block, row == owner) ||
	    !GUARD(slice_same_grant, ctx->view->blocks[head->block].changed == head->granted))
		return NULL;
	return row;
}

bool slices_speaks_for(const struct policy_ctx *ctx, const struct peer_row *owner)
{
	return owner && uid_eq(&owner->uid, &ctx->settings->uid) && ctx->node->id_state == ID_OURS;
}

void slices_own_changed(struct policy_ctx *ctx, size_t block)
{
	bitmap_set(&ctx->slices->unannounced, block);
	ctx->slices->announce_at = ctx->out->now;
}

size_t slices_own_place(const struct slices *slices, uint32_t ip)
{
	return VEC_LOWER_BOUND(slices->n_pods, i, slices->pods[i].ip < ip);
}

const struct own_pod *slices_own_pod(const struct policy_ctx *ctx, uint32_t ip)
{
	const struct slices *slices = ctx->slices;
	size_t at = slices_own_place(slices, ip);

	return at < slices->n_pods && slices->pods[at].ip == ip ? &slices->pods[at] : NULL;
}

/* ---- what core/acl is told */

static bool is_remote(const struct policy_ctx *ctx, const struct slice *slice)
{
	return slice && !uid_eq(&slice->head.owner, &ctx->settings->uid);
}

static const struct held_identity *remote_identity(const struct policy_ctx *ctx,
						   const struct slice *slice, uint64_t offset)
{
	const struct slice_pod *pod = slice_pod_at(slice, offset);

	return pod && is_remote(ctx, slice) ? pod->identity : NULL;
}

static void export_pod(struct policy_ctx *ctx, size_t block, uint64_t offset)
{
	acl_set_remote(ctx->policies, slices_base(ctx, block) + (uint32_t)offset,
		       remote_identity(ctx, slices_at(ctx, block), offset));
}

void slices_set_known(struct policy_ctx *ctx, size_t block, bool known)
{
	if (bitmap_test(&ctx->slices->known, block) == known)
		return;
	bitmap_assign(&ctx->slices->known, block, known);
	acl_set_known(ctx->policies, slices_base(ctx, block), known);
}

/* A block is known once we have its complete slice, and its owner's record for the node address. It
 * then stays known, because the kernel no longer has entries for it from an earlier process. */
static void update_known(struct policy_ctx *ctx, size_t block)
{
	const struct peer_row *owner = slices_owner(ctx, block);
	const struct slice *slice = slices_at(ctx, block);
	bool whole = !owner ||
		     (slice && GUARD(known_with_kinds, !slice->lacking) &&
		      GUARD(known_complete, !slice->head.pending) &&
		      GUARD(known_with_record, members_by_uid(ctx->members, &owner->uid)));

	bitmap_assign(&ctx->slices->missing, block,
		      !whole && !uid_eq(&owner->uid, &ctx->settings->uid));
	if (whole)
		slices_set_known(ctx, block, true);
}

/* Address 1 of any block may be its owner's node address, and is never a pod's. We keep it for as
 * long as the slice, even if the owner's record ends earlier. */
static void export_node(struct policy_ctx *ctx, size_t block, const struct peer_row *owner)
{
	struct slices *slices = ctx->slices;
	struct ip ip = owner ? members_underlay_ip(ctx->members, &owner->uid) : (struct ip){ 0 };

	if (ip.len == 0 && (!bitmap_test(&slices->with_node, block) || slices_at(ctx, block)))
		return;
	bitmap_assign(&slices->with_node, block, ip.len > 0);
	acl_set_node(ctx->policies, slices_base(ctx, block) + 1, ip);
}

static void export_range(struct policy_ctx *ctx)
{
	struct slices *slices = ctx->slices;

	if (prefix_eq(slices->range, ctx->settings->range) &&
	    prefix48_eq(slices->prefix6, ctx->ipv6->prefix))
		return;
	slices->n_local_changes++;
	slices->range = ctx->settings->range;
	slices->prefix6 = ctx->ipv6->prefix;
	acl_set_range(ctx->policies, slices->range, slices->prefix6);
}

/* ---- the table */

static uint64_t summand_of(const struct slice *slice)
{
	return slice && !slice->lacking ? slice_leaf(&slice->head) : 0;
}

static void add_to_sums(struct slices *slices, uint32_t block, uint64_t amount)
{
	slices->digest += amount;
	slices->sums[slices_bucket(block)] += amount;
}

/* Deletes the conntrack entries of pods that are gone. The next pod at such an address could
 * otherwise answer in a flow that one of our pods has begun. */
static void purge_gone(struct policy_ctx *ctx, const struct slice *old, const struct slice *now)
{
	if (!is_remote(ctx, old) || acl_count(ctx->policies, OBJECT_POLICY) == 0)
		return;
	FOR_EACH_OFFSET (offset, old->head.used) {
		const struct slice_pod *pod = slice_pod_at(now, offset);

		if (!pod || strcmp(pod->entry.name, slice_pod_at(old, offset)->entry.name) != 0)
			pods_purge_address(ctx->ipam,
					   slices_base(ctx, old->head.block) + (uint32_t)offset,
					   true);
	}
}

static void put_slice(struct policy_ctx *ctx, uint32_t block, struct slice *slice)
{
	const struct slice *now;
	struct slice *old;

	add_to_sums(ctx->slices, block, summand_of(slice) - summand_of(slices_at(ctx, block)));
	old = slices_store(ctx, block, slice);
	now = slices_at(ctx, block);
	FOR_EACH_OFFSET (offset, (old ? old->head.used : 0) | (now ? now->head.used : 0))
		if (remote_identity(ctx, old, offset) != remote_identity(ctx, now, offset))
			export_pod(ctx, block, offset);
	purge_gone(ctx, old, now);
	slice_free(ctx->policies, old);
}

void slices_keep(struct policy_ctx *ctx, struct slice *slice)
{
	struct slices *slices = ctx->slices;
	uint32_t block = slice->head.block;

	slice->since = ctx->out->now;
	if (slice->lacking)
		slices->stand_ins_end_at = instant_min(
			slices->stand_ins_end_at, instant_add_ms(slice->since, SLICES_STAND_IN_MS));
	put_slice(ctx, block, slice);
	update_known(ctx, block);
}

bool slices_resolve(struct policy_ctx *ctx, struct slice *slice)
{
	uint64_t lacked = slice->lacking;

	slice_resolve(ctx->policies, slice);
	if (slice->lacking == lacked)
		return false;
	FOR_EACH_OFFSET (offset, lacked & ~slice->lacking)
		export_pod(ctx, slice->head.block, offset);
	add_to_sums(ctx->slices, slice->head.block, summand_of(slice));
	update_known(ctx, slice->head.block);
	return true;
}

void slices_end_stand_ins(struct policy_ctx *ctx)
{
	struct slices *slices = ctx->slices;

	slices->stand_ins_end_at = instant_never();
	for (size_t block = 0; (block = bitmap_next(&slices->missing, block)) != BITMAP_NONE;
	     block++) {
		struct slice *slice = slices_at(ctx, block);
		struct instant at;

		if (!slice || !slice->lacking)
			continue;
		at = instant_add_ms(slice->since, SLICES_STAND_IN_MS);
		if (!instant_reached(ctx->out->now, at)) {
			slices->stand_ins_end_at = instant_min(slices->stand_ins_end_at, at);
			continue;
		}
		slice_end_stand_ins(ctx->policies, slice);
		FOR_EACH_OFFSET (offset, slice->lacking)
			export_pod(ctx, block, offset);
	}
}

/* ---- following the ledger */

static void follow_block(struct policy_ctx *ctx, uint32_t block)
{
	const struct peer_row *owner = slices_owner(ctx, block);
	const struct slice *slice = slices_at(ctx, block);

	if (slice && !slices_signer(ctx, &slice->head))
		put_slice(ctx, block, NULL);
	export_node(ctx, block, owner);
	update_known(ctx, block);
	if (slices_speaks_for(ctx, owner))
		slices_own_changed(ctx, block);
}

void slices_member_changed(struct policy_ctx *ctx, const struct uid *uid)
{
	const struct nexthops *nexthops = &ctx->forwarding->nexthops;

	for (uint32_t i = nexthops_first_of(nexthops, uid); i != NEXTHOPS_NO_BLOCK;
	     i = nexthops->blocks[i].next)
		follow_block(ctx, i);
}

void slices_view_changed(struct policy_ctx *ctx)
{
	struct slices *slices = ctx->slices;
	const struct ledger *view = ctx->view;
	bool anew = slices->version == 0 || slices->generation != view->generation ||
		    !prefix_eq(slices->range, ctx->settings->range);

	export_range(ctx);
	if (anew) {
		for (uint32_t i = 0; i < ctx->forwarding->nexthops.n_blocks ||
				     slices_next_block(ctx, i) < BLOCKS_MAX;
		     i++)
			follow_block(ctx, i);
	} else {
		struct ledger_walk walk = ledger_walk_after(view, slices->version);

		while (ledger_walk_next(view, &walk))
			if (walk.peer)
				slices_member_changed(ctx, &walk.peer->uid);
			else
				follow_block(ctx, walk.block);
	}
	slices->version = view->version;
	slices->generation = view->generation;
}

void slices_start(struct policy_ctx *ctx)
{
	ctx->slices->incarnation = ctx->settings->incarnation;
	export_range(ctx);
}

/* ---- questions */

uint64_t slices_digest(const struct policy_ctx *ctx)
{
	return ctx->slices->digest;
}

const char *slices_missing(const struct policy_ctx *ctx)
{
	const struct bitmap *missing = &ctx->slices->missing;

	if (!GUARD(missing_without_view, ctx->view->version > 0))
		return "the other nodes";
	for (size_t block = 0; (block = bitmap_next(missing, block)) != BITMAP_NONE; block++) {
		const struct peer_row *owner = slices_owner(ctx, block);
		const struct member *member = owner ? members_by_uid(ctx->members, &owner->uid)
						    : NULL;

		if (owner && (!member || suspicions_liveness(ctx->member, member, ctx->out->now) !=
						 LIVENESS_DOWN))
			return owner->name;
	}
	return NULL;
}

const char *slices_name_of(struct policy_ctx *ctx, uint32_t ip)
{
	const struct slice *slice = slices_at(ctx, (ip - ctx->settings->range.ip) / BLOCK_SIZE);
	const struct slice_pod *pod = slice_pod_at(slice, ip % BLOCK_SIZE);
	const struct own_pod *own = slices_own_pod(ctx, ip);

	if (pod && is_remote(ctx, slice))
		return out_text(ctx->out, "%s", pod->entry.name);
	return own ? out_text(ctx->out, "%s", own->name) : NULL;
}

static bool is_called(const char *name, const char *wanted)
{
	return strcmp(wanted[0] == '/' ? name + strcspn(name, "/") : name, wanted) == 0;
}

static uint32_t find_remote(const struct policy_ctx *ctx, const char *name, uint32_t after)
{
	for (size_t i = 0; i < ctx->slices->table.n_whole; i++) {
		const struct slice *slice = ctx->slices->table.whole[i];
		const struct slice_pod *pod;

		if (!is_remote(ctx, slice))
			continue;
		pod = slice->pods;
		FOR_EACH_OFFSET (offset, slice->head.used) {
			uint32_t ip = slices_base(ctx, slice->head.block) + (uint32_t)offset;

			if (is_called((pod++)->entry.name, name) && ip > after)
				return ip;
		}
	}
	return 0;
}

uint32_t slices_find(const struct policy_ctx *ctx, const char *name, uint32_t after)
{
	uint32_t remote = find_remote(ctx, name, after);

	for (size_t i = 0; i < ctx->slices->n_pods; i++) {
		const struct own_pod *pod = &ctx->slices->pods[i];

		if (pod->ip > after && (!remote || pod->ip < remote) && is_called(pod->name, name))
			return pod->ip;
	}
	return remote;
}

bool slices_are_sound(const struct policy_ctx *ctx)
{
	uint64_t sums[MEMBER_BUCKETS] = { 0 }, digest = 0;

	for (size_t block = 0; (block = slices_next_block(ctx, block)) < BLOCKS_MAX; block++) {
		const struct slice *slice = slices_at(ctx, block);

		if (!slice || !slices_signer(ctx, &slice->head))
			return false;
		sums[slices_bucket(slice->head.block)] += summand_of(slice);
		digest += summand_of(slice);
	}
	return digest == ctx->slices->digest && memcmp(sums, ctx->slices->sums, sizeof(sums)) == 0;
}
