/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the table of this node's pods, and publishes a new endpoint slice whenever one of them
 * changes.
 *
 * The total weight of the identities in a slice is limited to 64 KiB (SLICE_WEIGHT_MAX).
 */
#include "core/policy/private.h"

#include <stdlib.h>

#include "base/text.h"
#include "base/vec.h"
#include "base/xalloc.h"

/* ---- the table of this node's pods */

_Static_assert((int)SLICES_END_MS < (int)QUARANTINE_MIN_MS,
	       "a pod's removal is announced before its address is reused");

/* A pod's removal is announced at the next full second of the wall clock, so that removals from all
 * nodes are batched. Any other change is sent at once, along with the pending removals. */
static void pod_changed(struct policy_ctx *ctx, uint32_t ip, bool ended)
{
	int64_t wall_ms = ctx->out->now.ms + ctx->out->wall_offset_ms;
	int64_t wait_ms = ended ? SLICES_END_MS - wall_ms % SLICES_END_MS : 0;

	slices_own_changed(ctx, (ip - ctx->settings->range.ip) / BLOCK_SIZE,
			   instant_add_ms(ctx->out->now, wait_ms));
}

/* A node that has never had pods says so in its member record instead of signing empty slices.
 * Clearing that flag changes the record, which makes slices_member_changed() announce each of our
 * blocks. */
static void begin_signing(struct policy_ctx *ctx)
{
	if (RULE(record_shows_pods, ctx->slices->no_pods_yet))
		gossip_self_changed(ctx->member);
	ctx->slices->no_pods_yet = false;
}

/* Sanitises the name, because neighbours close the connection if they receive an invalid one. */
static char *copy_name(const char *name)
{
	char *copy = xstrdup(*name ? name : "?");

	copy[strnlen(copy, POD_NAME_MAX)] = '\0';
	for (size_t i = 0; copy[i]; i++)
		if (copy[i] <= ' ' || copy[i] > '~')
			copy[i] = '?';
	return copy;
}

void slices_set_own(struct policy_ctx *ctx, uint32_t ip, const char *name,
		    const struct held_identity *identity)
{
	struct slices *slices = ctx->slices;
	struct own_pod pod = { .ip = ip, .early = !slices->begun };
	size_t at = slices_own_place(slices, ip);

	if (name) {
		pod.name = copy_name(name);
		pod.identity = identity ? identity_hold_id(ctx->policies, &identity->id) : NULL;
	}
	if (slices_own_pod(ctx, ip)) {
		pod.early = slices->pods[at].early;
		identity_release(ctx->policies, slices->pods[at].identity);
		free(slices->pods[at].name);
		VEC_REMOVE(slices->pods, slices->n_pods, at);
	}
	if (name)
		*VEC_INSERT(slices->pods, slices->n_pods, slices->cap_pods, at) = pod;
	slices->n_local_changes++;
	begin_signing(ctx);
	pod_changed(ctx, ip, !name);
}

static bool is_pending(const struct slices *slices, const struct own_pod *pod)
{
	return !slices->complete && GUARD(pending_only_early, pod->early) &&
	       (!pod->identity || pod->identity->unlabelled);
}

/* ---- building and signing this node's slices */

/* The pods of one block. */
struct own_span {
	const struct own_pod *at[BLOCK_SIZE];
	uint64_t used, pending;
};

static struct own_span span_of(const struct policy_ctx *ctx, size_t block)
{
	const struct slices *slices = ctx->slices;
	uint32_t base = slices_base(ctx, block);
	struct own_span span = { 0 };

	for (size_t i = slices_own_place(slices, base);
	     i < slices->n_pods && slices->pods[i].ip - base < BLOCK_SIZE; i++) {
		uint32_t offset = slices->pods[i].ip - base;

		span.at[offset] = &slices->pods[i];
		span.used |= offset_bit(offset);
		if (is_pending(slices, &slices->pods[i]))
			span.pending |= offset_bit(offset);
	}
	return span;
}

/* The identities to announce in a slice. Each is a counted reference, or NULL. */
struct slice_identities {
	const struct held_identity *at[BLOCK_SIZE];
};

/* Returns a bit mask of positions in `told` that includes each identity once, even if several pods
 * share it. */
static uint64_t distinct_identities(const struct slice_identities *told)
{
	uint64_t distinct = 0;

	for (size_t i = 0; i < BLOCK_SIZE; i++) {
		bool is_new = told->at[i] != NULL;

		FOR_EACH_OFFSET (offset, is_new ? distinct : 0)
			if (told->at[offset] == told->at[i])
				is_new = false;
		distinct |= is_new ? offset_bit(i) : 0;
	}
	return distinct;
}

/* Sums the weights of the identities in namespace `ns`, or in all namespaces if it is NULL. */
static size_t weigh_identities(const struct slice_identities *told, uint64_t offsets,
			       const char *ns)
{
	size_t weight = 0;

	FOR_EACH_OFFSET (offset, offsets)
		if (!ns || strcmp(told->at[offset]->ns, ns) == 0)
			weight += identity_weight(told->at[offset]);
	return weight;
}

/*
 * If the slice is too heavy, picks an identity to omit: the heaviest one in the heaviest namespace.
 * Returns NULL if all fit.
 *
 * A tenant could spread large identities over many namespaces, so that an innocent namespace
 * becomes the heaviest. We therefore never pick an identity that is within one pod's fair share of
 * the limit, unless its namespace uses more than half the limit.
 */
static const struct held_identity *identity_to_leave_out(const struct slice_identities *told)
{
	uint64_t distinct = distinct_identities(told);
	const struct held_identity *worst = NULL;
	size_t worst_share = 0, worst_weight = 0;

	if (weigh_identities(told, distinct, NULL) <= SLICE_WEIGHT_MAX)
		return NULL;
	FOR_EACH_OFFSET (offset, distinct) {
		const struct held_identity *identity = told->at[offset];
		size_t share = weigh_identities(told, distinct, identity->ns);
		size_t weight = identity_weight(identity);

		if (weight <= SLICE_WEIGHT_MAX / BLOCK_SIZE && share <= SLICE_WEIGHT_MAX / 2)
			continue;
		if (share > worst_share || (share == worst_share && weight > worst_weight)) {
			worst = identity;
			worst_share = share;
			worst_weight = weight;
		}
	}
	return worst;
}

static void warn_too_heavy(struct policy_ctx *ctx, size_t block, const char *ns)
{
	if (bitmap_test(&ctx->slices->too_heavy, block))
		return;
	bitmap_set(&ctx->slices->too_heavy, block);
	out_log(ctx->out, TRACE_WARN,
		"the labels of the pods in %s take more than %d KiB -> other nodes know only the "
		"namespace of the largest pods in %s; give these pods fewer labels",
		text_prefix(TEXT_BUF(PREFIX), slices_base(ctx, block), BLOCK_LEN),
		SLICE_WEIGHT_MAX >> 10, ns);
}

/* Chooses the identities to announce for a block. If they exceed the weight limit, the heaviest
 * pods are announced with only their namespace. */
static struct slice_identities choose_identities(struct policy_ctx *ctx, size_t block,
						 const struct own_span *span)
{
	struct slice_identities told = { 0 };
	const struct held_identity *heavy;

	FOR_EACH_OFFSET (offset, span->used & ~span->pending)
		if (span->at[offset]->identity)
			told.at[offset] =
				identity_hold_id(ctx->policies, &span->at[offset]->identity->id);
	heavy = identity_to_leave_out(&told);
	if (heavy)
		warn_too_heavy(ctx, block, heavy->ns);
	else
		bitmap_clear(&ctx->slices->too_heavy, block);
	for (; heavy; heavy = identity_to_leave_out(&told))
		FOR_EACH_OFFSET (offset, span->used)
			if (told.at[offset] == heavy) {
				told.at[offset] =
					identity_hold_unlabelled(ctx->policies, heavy->ns);
				/* `heavy` stays valid, because the pod has its own reference. */
				identity_release(ctx->policies, heavy);
			}
	return told;
}

static bool names_identity(const struct slice *slice, const struct held_identity *identity)
{
	for (int i = 0; slice && i < __builtin_popcountll(slice->head.used); i++)
		if (slice->pods[i].identity == identity)
			return true;
	return false;
}

/* This node may have signed the slice before its agent restarted, with a higher version than we are
 * using now. Continue counting from that version, so that our next slice supersedes it. */
static void count_from(struct slices *slices, const struct slice_head *head)
{
	if (head->incarnation > slices->incarnation ||
	    (head->incarnation == slices->incarnation && head->version > slices->own_version)) {
		slices->incarnation = head->incarnation;
		slices->own_version = head->version;
	}
}

static void sign_head(struct policy_ctx *ctx, uint32_t block, struct slice_head *head)
{
	struct statement statement;

	head->block = block;
	head->owner = ctx->settings->uid;
	head->granted = ctx->view->blocks[block].changed;
	head->incarnation = ctx->slices->incarnation;
	head->version = ++ctx->slices->own_version;
	slice_statement(head, &ctx->node->cluster, &statement);
	head->signature = sign_statement(&ctx->settings->sign_key, &statement);
}

static bool has_same_pods(const struct slice_head *a, const struct slice_head *b)
{
	return a->used == b->used && a->pending == b->pending && hash_eq(&a->hash, &b->hash);
}

static void announce_slice(struct policy_ctx *ctx, uint32_t block, const struct own_span *span,
			   const struct slice_identities *told)
{
	const struct slice *old = slices_at(ctx, block);
	struct slice_head head = { .used = span->used, .pending = span->pending };
	struct slice_draft draft = { 0 };
	struct slice *slice;
	uint64_t novel = 0;

	FOR_EACH_OFFSET (offset, span->used) {
		const struct held_identity *identity = told->at[offset];

		draft.at[offset].name = span->at[offset]->name;
		if (!identity)
			continue;
		draft.at[offset].identity = identity->id;
		if (!names_identity(old, identity))
			novel |= offset_bit(offset);
	}
	head.hash = slice_hash(head.used, &draft);
	if (old && has_same_pods(&old->head, &head) && !bitmap_test(&ctx->slices->to_refute, block))
		return;
	bitmap_clear(&ctx->slices->to_refute, block);
	if (old)
		count_from(ctx->slices, &old->head);
	sign_head(ctx, block, &head);
	slice = slice_new(ctx->policies, &head, &draft, old);
	slice->novel = novel;
	slices_replace(ctx, slice);
	slices_spread(ctx, block, NULL);
}

static void announce_block(struct policy_ctx *ctx, uint32_t block)
{
	struct own_span span = span_of(ctx, block);
	struct slice_identities told = choose_identities(ctx, block, &span);

	announce_slice(ctx, block, &span, &told);
	FOR_EACH_OFFSET (offset, span.used)
		identity_release(ctx->policies, told.at[offset]);
}

/*
 * Signs a block's slice again, with a higher version than the peer's copy. After our disk is
 * restored from a backup, our version numbers have gone backwards, and peers would otherwise ignore
 * our slices as outdated.
 *
 * The rate is limited, because we and a running clone of this node would keep outbidding each other
 * until the clone is detected (protocol.md 2.7).
 */
void slices_refute(struct policy_ctx *ctx, const struct conn *conn, const struct slice_head *head)
{
	struct slices *slices = ctx->slices;

	count_from(slices, head);
	begin_signing(ctx);
	if (bitmap_test(&slices->to_refute, head->block))
		return;
	out_log(ctx->out, TRACE_DEBUG,
		"%s has a newer slice of this node than the node itself -> sent again with a "
		"higher version",
		conn->name);
	bitmap_set(&slices->to_refute, head->block);
	bitmap_set(&slices->unannounced, head->block);
	slices->announce_at =
		instant_min(slices->announce_at, instant_max(slices->refute_at, ctx->out->now));
}

/* Tells the policy compiler that we know all pods in our own blocks. This must work without a
 * ledger, because a restarted agent assigns addresses before it has one. */
static void know_own_blocks(struct policy_ctx *ctx)
{
	for (size_t i = 0; i < ctx->ipam->blocks.n; i++) {
		const struct own_block *block = ctx->ipam->blocks.own[i];

		if (!acl_know(ctx->policies, block->base) && !span_of(ctx, block->index).pending)
			acl_set_known(ctx->policies, block->base, true);
	}
}

void slices_announce(struct policy_ctx *ctx)
{
	struct slices *slices = ctx->slices;

	slices->begun = true;
	know_own_blocks(ctx);
	if (!instant_reached(ctx->out->now, slices->announce_at))
		return;
	slices->announce_at = instant_never();
	for (size_t block = 0; (block = bitmap_next(&slices->unannounced, block)) != BITMAP_NONE;
	     block++) {
		if (bitmap_test(&slices->to_refute, block))
			slices->refute_at = instant_add_ms(ctx->out->now, GOSSIP_REFUTE_MS);
		if (slices->state != SLICES_IDLE &&
		    slices_speaks_for(ctx, slices_owner(ctx, block)))
			announce_block(ctx, (uint32_t)block);
		bitmap_clear(&slices->unannounced, block);
	}
}
