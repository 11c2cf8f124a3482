/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tells every agent which pod has which address (protocol.md 2.14). The owner of each block signs
 * an endpoint slice for it. This module passes the remote pods to core/acl, along with the address
 * range, the nodes' addresses, and which blocks are fully known.
 *
 *   slice.c     one slice
 *   slices.c          stores the slices, and follows the ledger
 *   slices_demand.c   decides whether slices spread, and builds their tree
 *   slices_local.c    makes this node's slices
 *   slices_send.c     sends changes along the tree
 *   slices_receive.c  checks what neighbours send
 *   slices_sync.c     fetches what the tree has missed
 */
#include "core/policy/private.h"

#include <stdlib.h>

#include "base/vec.h"

void slices_free(struct policy_ctx *ctx)
{
	struct slices *slices = ctx->slices;

	for (size_t i = 0; i < slices->n; i++)
		slice_free(ctx->policies, slices->items[i]);
	free(slices->items);
	for (size_t i = 0; i < slices->n_pods; i++) {
		identity_release(ctx->policies, slices->pods[i].identity);
		free(slices->pods[i].name);
	}
	bitmap_done(&slices->missing);
	bitmap_done(&slices->unannounced);
	bitmap_done(&slices->to_refute);
	bitmap_done(&slices->too_heavy);
	bitmap_done(&slices->held);
	free(slices->pods);
	free(slices->ratelimits);
	free(slices);
}

const struct peer_row *slices_owner(const struct policy_ctx *ctx, size_t block)
{
	const struct ledger *view = ctx->view;

	if (block >= view->n_blocks || view->blocks[block].state != BLOCK_OWNED)
		return NULL;
	return ledger_member(view, &view->blocks[block].owner);
}

static size_t place_of_block(const struct slices *slices, size_t block)
{
	return VEC_LOWER_BOUND(slices->n, i, slices->items[i]->head.block < block);
}

struct slice *slices_at(const struct policy_ctx *ctx, size_t block)
{
	const struct slices *slices = ctx->slices;
	size_t at = place_of_block(slices, block);

	return at < slices->n && slices->items[at]->head.block == block ? slices->items[at] : NULL;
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

	if (!row || !owner || RULE(slice_own_block, row != owner) ||
	    RULE(slice_same_grant, ctx->view->blocks[head->block].changed != head->granted))
		return NULL;
	return row;
}

bool slices_speaks_for(const struct policy_ctx *ctx, const struct peer_row *owner)
{
	return owner && uid_eq(&owner->uid, &ctx->settings->uid) && ctx->node->id_state == ID_OURS;
}

void slices_own_changed(struct policy_ctx *ctx, size_t block, struct instant at)
{
	if (block >= BLOCKS_MAX || ctx->slices->state == SLICES_IDLE || ctx->slices->no_pods_yet)
		return;
	bitmap_set(&ctx->slices->unannounced, block);
	ctx->slices->announce_at = instant_min(ctx->slices->announce_at, at);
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

/* ---- passing remote pods and nodes to the policy compiler (core/acl) */

static bool is_remote(const struct policy_ctx *ctx, const struct slice *slice)
{
	return slice && !uid_eq(&slice->head.owner, &ctx->settings->uid);
}

static void export_pod(struct policy_ctx *ctx, size_t block, uint64_t offset)
{
	const struct slice *slice = slices_at(ctx, block);
	const struct slice_pod *pod = slice_pod_at(slice, offset);

	acl_set_remote(ctx->policies, slices_base(ctx, block) + (uint32_t)offset,
		       pod && is_remote(ctx, slice) ? pod->identity : NULL);
}

/* Whether we have all that policies need to know about a block: the identity of every pod, and the
 * owner's member record, which gives the node's own addresses. An owner whose record says
 * `no_pods_yet` sends no slice, so its record is enough. */
static bool is_whole(const struct policy_ctx *ctx, const struct peer_row *owner, size_t block)
{
	const struct member *member = members_by_uid(&ctx->member->members, &owner->uid);
	const struct slice *slice = slices_at(ctx, block);
	struct member_body body;

	if (slice)
		return GUARD(known_with_kinds, !slice->lacking) &&
		       GUARD(known_complete, !slice->head.pending) &&
		       GUARD(known_with_record, member);
	if (member)
		gossip_body(ctx->member, member, &body);
	return member && body.no_pods_yet;
}

/* Tells core/acl whether we know all pods in the block. After a restart, each block is "unknown",
 * which keeps its addresses in the nftables sets as the previous agent left them, so that its pods
 * are not cut off before their slice arrives. Once the block is known, those old elements are
 * replaced and there is nothing left to preserve. A later incomplete slice therefore does not make
 * it unknown again; only the end of slice distribution does. */
static void update_known(struct policy_ctx *ctx, size_t block)
{
	const struct peer_row *owner = slices_owner(ctx, block);
	bool whole = !owner || (ctx->slices->state != SLICES_IDLE && is_whole(ctx, owner, block));
	bool missing = !whole && !uid_eq(&owner->uid, &ctx->settings->uid);

	if (whole && slices_lack(ctx, block))
		ctx->slices->gained_at = ctx->out->now;
	bitmap_assign(&ctx->slices->missing, block, missing);
	if (whole || (missing && ctx->slices->state == SLICES_IDLE))
		acl_set_known(ctx->policies, slices_base(ctx, block), whole);
}

/* Tells core/acl which underlay address belongs to the owner's overlay address (address 1 of the
 * block). A node's packets to pods come from its overlay address, and an ipBlock that lists its
 * underlay address must admit them. We keep the mapping as long as we have the slice, even if the
 * owner's member record disappears first. */
static void export_node(struct policy_ctx *ctx, size_t block, const struct peer_row *owner)
{
	struct ip ip = owner ? members_underlay_ip(&ctx->member->members, &owner->uid)
			     : (struct ip){ 0 };

	if (ip.len > 0 || !slices_at(ctx, block))
		acl_set_node(ctx->policies, slices_base(ctx, block) + 1, ip);
}

/* ---- storing and replacing slices */

static uint64_t summand_of(const struct slice *slice)
{
	return slice && !slice->lacking ? slice_leaf(&slice->head) : 0;
}

static void add_to_sums(struct slices *slices, uint32_t block, uint64_t amount)
{
	slices->digest += amount;
	slices->sums[slices_bucket(block)] += amount;
}

/* Deletes the conntrack entries of remote pods that are gone. The next pod to get the address could
 * otherwise use a leftover entry to reach one of our pods despite its policies. */
static void purge_gone(struct policy_ctx *ctx, const struct slice *old, const struct slice *now)
{
	if (!is_remote(ctx, old) || RULE(purge_if_isolated, !acl_isolates(ctx->policies)))
		return;
	FOR_EACH_OFFSET (offset, old->head.used) {
		const struct slice_pod *pod = slice_pod_at(now, offset);

		if (!pod || strcmp(pod->entry.name, slice_pod_at(old, offset)->entry.name) != 0)
			pods_purge_address(ctx->ipam,
					   slices_base(ctx, old->head.block) + (uint32_t)offset,
					   true);
	}
}

void slices_put(struct policy_ctx *ctx, uint32_t block, struct slice *now)
{
	struct slices *slices = ctx->slices;
	struct slice *old = slices_at(ctx, block);
	size_t at = place_of_block(slices, block);

	add_to_sums(slices, block, summand_of(now) - summand_of(old));
	if (old)
		VEC_REMOVE(slices->items, slices->n, at);
	if (now)
		*VEC_INSERT(slices->items, slices->n, slices->cap, at) = now;
	FOR_EACH_OFFSET (offset, (old ? old->head.used : 0) | (now ? now->head.used : 0))
		export_pod(ctx, block, offset);
	purge_gone(ctx, old, now);
	slice_free(ctx->policies, old);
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

	if (slice && (ctx->slices->state == SLICES_IDLE || !slices_signer(ctx, &slice->head)))
		slices_put(ctx, block, NULL);
	export_node(ctx, block, ctx->slices->state != SLICES_IDLE ? owner : NULL);
	update_known(ctx, block);
	if (slices_speaks_for(ctx, owner))
		slices_own_changed(ctx, block, ctx->out->now);
}

void slices_member_changed(struct policy_ctx *ctx, const struct uid *uid)
{
	const struct nexthops *nexthops = &ctx->route->forwarding.nexthops;

	for (uint32_t i = nexthops_first_of(nexthops, uid); i != NEXTHOPS_NO_BLOCK;
	     i = nexthops->blocks[i].next)
		follow_block(ctx, i);
}

void slices_follow_all(struct policy_ctx *ctx)
{
	for (uint32_t i = 0;
	     ctx->view->version > 0 && (i < ctx->route->forwarding.nexthops.n_blocks ||
					place_of_block(ctx->slices, i) < ctx->slices->n);
	     i++)
		follow_block(ctx, i);
}

void slices_view_changed(struct policy_ctx *ctx)
{
	struct slices *slices = ctx->slices;
	const struct ledger *view = ctx->view;
	bool new_range = acl_set_range(ctx->policies, ctx->settings->range, ctx->ipam->ipv6.prefix);

	slices->n_local_changes += new_range;
	if (new_range || slices->version == 0 || slices->generation != view->generation) {
		slices_follow_all(ctx);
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
	acl_set_standalone(ctx->policies, config_is_standalone(ctx->settings));
	ctx->slices->n_local_changes +=
		acl_set_range(ctx->policies, ctx->settings->range, ctx->ipam->ipv6.prefix);
}

/* ---- looking up pods and missing slices */

bool slices_lack(const struct policy_ctx *ctx, size_t block)
{
	return bitmap_test(&ctx->slices->missing, block);
}

static const char *find_missing(const struct policy_ctx *ctx, int64_t excused_after_ms)
{
	const struct bitmap *missing = &ctx->slices->missing;

	if (RULE(missing_without_view, ctx->view->version == 0))
		return "the other nodes";
	for (size_t block = 0; (block = bitmap_next(missing, block)) != BITMAP_NONE; block++) {
		const struct peer_row *owner = slices_owner(ctx, block);
		const struct member *member =
			owner ? members_by_uid(&ctx->member->members, &owner->uid) : NULL;

		if (owner && (!member || !member->suspicion ||
			      instant_diff_ms(ctx->out->now, member->since) < excused_after_ms))
			return owner->name;
	}
	return NULL;
}

const char *slices_missing(const struct policy_ctx *ctx)
{
	return find_missing(ctx, ENFORCE_SLICES_MS);
}

const char *slices_unknown(const struct policy_ctx *ctx)
{
	return find_missing(ctx, INT64_MAX);
}

const char *slices_name_at(const struct policy_ctx *ctx, uint32_t ip)
{
	const struct slice *slice = slices_at(ctx, (ip - ctx->settings->range.ip) / BLOCK_SIZE);
	const struct slice_pod *pod = slice_pod_at(slice, ip % BLOCK_SIZE);
	const struct own_pod *own = slices_own_pod(ctx, ip);

	if (pod && is_remote(ctx, slice))
		return pod->entry.name;
	return own ? own->name : NULL;
}

const char *slices_name_of(struct policy_ctx *ctx, uint32_t ip)
{
	const char *name = slices_name_at(ctx, ip);

	return name ? out_text(ctx->out, "%s", name) : NULL;
}

static bool is_called(const char *name, const char *wanted)
{
	return !wanted || strcmp(wanted[0] == '/' ? name + strcspn(name, "/") : name, wanted) == 0;
}

uint32_t slices_find(const struct policy_ctx *ctx, const char *name, uint32_t after)
{
	struct prefix range = ctx->settings->range;

	for (uint32_t ip = after ? after + 1 : range.ip; prefix_has(range, ip); ip++) {
		const char *found = slices_name_at(ctx, ip);

		if (found && is_called(found, name))
			return ip;
		if (!slices_at(ctx, (ip - range.ip) / BLOCK_SIZE) &&
		    slices_own_place(ctx->slices, ip) ==
			    slices_own_place(ctx->slices, ip + BLOCK_SIZE))
			ip |= BLOCK_SIZE - 1; /* The rest of this block has no pods. */
	}
	return 0;
}
