/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Records that the flood did not bring (protocol.md 2.5). Each side of a link fetches for itself:
 *
 *   PING          -->  the digests differ
 *                 <--  DIGEST: 256 sums
 *   WANT_MEMBERS  -->  the buckets that differ, a range of uids, and the leaves that we have there
 *                 <--  DELTA: one page of other records, and a cursor for the next request
 *
 * A neighbour that lies or stalls gets no more than it asks for, and stops no other link's repair.
 */
#include "core/member/private.h"

#include <stdlib.h>

#include "base/xalloc.h"

static struct instant later_of(struct instant a, struct instant b)
{
	return instant_after(a, b) ? a : b;
}

/* The first ring position from `at` on whose member is in one of these buckets, or members->n. */
static size_t next_in_buckets(const struct members *members, const struct bucket_set *set,
			      size_t at)
{
	while (at < members->n) {
		struct uid last = members->slots[members->ring[at]]->uid;

		if (set->b[last.b[0] / 8] & (1 << last.b[0] % 8))
			break;
		memset(last.b + 1, 0xff, sizeof(last.b) - 1);
		at = members_count_upto(members, &last);
	}
	return at;
}

bool repair_is_idle(const struct member_ctx *ctx, const struct link *link)
{
	return link->state == LINK_UP && instant_is_never(link->blocked_since) &&
	       !feeds_pending(ctx, link) && !link->feed.paused;
}

/* ---- digests */

void repair_ping(struct member_ctx *ctx, struct link *link, const struct ping *ping)
{
	struct link_repair *repair = &link->repair;
	bool differ = ping->members_digest != ctx->members.digest;

	if (!repair->compared) {
		repair->compared = true;
		repair->digest_due = differ && ctx->members.n > 0;
	} else if (ping->ledger_version == ctx->view->version &&
		   link_differed(&repair->differ_since, differ, ctx->out->now,
				 ctx->crowd.slack_ms)) {
		repair->differ_since = ctx->out->now;
		repair->digest_due = true;
	}
}

static void send_digest(struct member_ctx *ctx, struct link *link)
{
	struct message *message = out_alloc(ctx->out, sizeof(*message));

	link->repair.digest_due = false;
	message->type = MESSAGE_DIGEST;
	message->digest = (struct digest){ MEMBER_BUCKETS, ctx->members.buckets };
	link_send(link, message, ctx->out);
}

/* Needs no deadline: the PINGs of our links wake us. */
static void force_digest(struct member_ctx *ctx)
{
	struct repair *repair = &ctx->repair;
	bool first = repair->forced_at.ms == 0;
	struct link *chosen = NULL;

	if (!instant_reached(ctx->out->now, repair->forced_at))
		return;
	repair->forced_at = instant_add_ms(ctx->out->now,
					   prng_jitter_ms(&ctx->node->prng, REPAIR_FORCED_MS, 50));
	if (first)
		return;
	ctx->members.digest = members_recompute(&ctx->members, ctx->members.buckets);
	for (size_t i = 0, n_up = 0; i < ctx->links.n; i++)
		if (ctx->links.items[i]->state == LINK_UP &&
		    prng_below(&ctx->node->prng, ++n_up) == 0)
			chosen = ctx->links.items[i];
	if (chosen)
		chosen->repair.digest_due = true;
}

/* ---- fetching */

static void begin_fetch(struct link_repair *repair)
{
	static const struct bucket_set none;

	repair->fetching = memcmp(&repair->later, &none, sizeof(none)) != 0;
	repair->buckets = repair->later;
	repair->later = none;
	repair->cursor = (struct uid){ 0 };
}

void repair_digest(struct member_ctx *ctx, struct link *link, const struct digest *digest)
{
	struct link_repair *repair = &link->repair;

	repair->later = (struct bucket_set){ 0 };
	for (size_t i = 0; i < digest->n; i++)
		if (digest->sums[i] != 0 && digest->sums[i] != ctx->members.buckets[i])
			repair->later.b[i / 8] |= (uint8_t)(1 << i % 8);
	if (!repair->awaits_page && uid_is_zero(&repair->cursor))
		begin_fetch(repair);
}

bool repair_is_bulk(const struct delta *delta)
{
	return delta->page && delta->n_members > REPAIR_FLOOD_MAX;
}

void repair_page(struct member_ctx *ctx, struct link *link, const struct delta *delta)
{
	struct link_repair *repair = &link->repair;

	/* A newcomer ignores records until it trusts a ledger, and must fetch them then. */
	if (ctx->view->version == 0) {
		memset(&repair->later, 0xff, sizeof(repair->later));
		begin_fetch(repair);
	}
	if (!delta->page || !repair->awaits_page)
		return;
	repair->awaits_page = false;
	if (uid_cmp(&delta->cursor, &repair->cursor) > 0) {
		repair->cursor = delta->cursor;
		return;
	}
	for (size_t i = 0; repair->got_bulk && i < ctx->links.n; i++)
		ctx->links.items[i]->repair.digest_due |= ctx->links.items[i] != link;
	repair->got_bulk = false;
	begin_fetch(repair);
}

/* Neighbours take turns, and each request lists what the others have brought. NULL: none. */
static struct link *next_to_ask(const struct member_ctx *ctx, struct instant *ret_at)
{
	struct instant patience = { 0 };
	struct link *next = NULL;

	for (size_t i = 0; i < ctx->links.n && ctx->view->version > 0; i++) {
		struct link *link = ctx->links.items[i];
		const struct link_repair *repair = &link->repair;

		if (repair->awaits_page)
			patience = later_of(patience,
					    instant_add_ms(repair->asked_at, REPAIR_PATIENCE_MS));
		else if (repair->fetching && repair_is_idle(ctx, link) &&
			 !guests_include(ctx, link) && !crowd_is_quiet(ctx, link) &&
			 (!next || instant_after(next->repair.asked_at, repair->asked_at)))
			next = link;
	}
	*ret_at = next ? later_of(patience, instant_add_ms(next->repair.asked_at, LINK_FLUSH_MS))
		       : instant_never();
	return next;
}

static void ask_for_page(struct member_ctx *ctx, struct link *link)
{
	const struct members *members = &ctx->members;
	struct link_repair *repair = &link->repair;
	struct message *message = out_alloc(ctx->out, sizeof(*message));
	uint64_t *leaves = out_alloc(ctx->out, WANT_LEAVES_MAX * sizeof(*leaves));
	struct want_members *want = &message->want_members;
	size_t at = members_count_upto(members, &repair->cursor);

	message->type = MESSAGE_WANT_MEMBERS;
	*want = (struct want_members){ .buckets = repair->buckets,
				       .after = repair->cursor,
				       .leaves = leaves };
	while ((at = next_in_buckets(members, &want->buckets, at)) < members->n) {
		const struct member *member = members->slots[members->ring[at++]];

		leaves[want->n_leaves++] = members_leaf(member);
		if (want->n_leaves == WANT_LEAVES_MAX) {
			want->upto = member->uid;
			break;
		}
	}
	repair->awaits_page = true;
	repair->asked_at = ctx->out->now;
	link_send(link, message, ctx->out);
}

/* ---- serving */

void repair_request(struct link *link, const struct want_members *request)
{
	struct want_members *copy =
		xcalloc(1, sizeof(*copy) + request->n_leaves * sizeof(uint64_t));
	uint64_t *leaves = (uint64_t *)(copy + 1);

	for (size_t i = 0; i < request->n_leaves; i++)
		leaves[i] = request->leaves[i];
	*copy = *request;
	copy->leaves = leaves;
	free(link->repair.request);
	link->repair.request = copy;
}

static struct link *next_to_serve(const struct member_ctx *ctx, struct instant *ret_at)
{
	struct link *next = NULL;

	for (size_t i = 0; i < ctx->links.n; i++) {
		struct link *link = ctx->links.items[i];

		if (link->repair.request && repair_is_idle(ctx, link) &&
		    (!next || instant_after(next->repair.served_at, link->repair.served_at)))
			next = link;
	}
	*ret_at = next ? instant_add_ms(next->repair.served_at, LINK_FLUSH_MS) : instant_never();
	if (ctx->repair.n_pages == REPAIR_PAGES_PER_TICK)
		*ret_at = later_of(*ret_at, instant_add_ms(ctx->repair.tick_at, LINK_FLUSH_MS));
	return next;
}

static bool lists_leaf(const struct want_members *want, uint64_t leaf)
{
	for (size_t i = 0; i < want->n_leaves; i++)
		if (want->leaves[i] == leaf)
			return true;
	return false;
}

static void serve_page(struct member_ctx *ctx, struct link *link)
{
	const struct members *members = &ctx->members;
	const struct want_members *want = link->repair.request;
	size_t at = members_count_upto(members, &want->after);
	size_t end = uid_is_zero(&want->upto) ? members->n
					      : members_count_upto(members, &want->upto);
	struct gossip_batch batch = { 0 };
	struct uid cursor = want->upto;
	struct message *message;

	while ((at = next_in_buckets(members, &want->buckets, at)) < end) {
		uint32_t slot = members->ring[at++];

		if (!lists_leaf(want, members_leaf(members->slots[slot])) &&
		    !gossip_batch_add(ctx, &batch, slot)) {
			cursor = members->slots[slot]->uid;
			break;
		}
	}
	message = gossip_batch_message(ctx, link, &batch);
	message->delta.page = true;
	message->delta.cursor = cursor;
	link_send(link, message, ctx->out);
	free(link->repair.request);
	link->repair.request = NULL;
	link->repair.served_at = ctx->out->now;
	if (instant_diff_ms(ctx->out->now, ctx->repair.tick_at) >= LINK_FLUSH_MS) {
		ctx->repair.tick_at = ctx->out->now;
		ctx->repair.n_pages = 0;
	}
	ctx->repair.n_pages++;
}

void repair_run(struct member_ctx *ctx)
{
	struct instant at;
	struct link *link;

	force_digest(ctx);
	for (size_t i = 0; i < ctx->links.n; i++)
		if (ctx->links.items[i]->repair.digest_due &&
		    repair_is_idle(ctx, ctx->links.items[i]))
			send_digest(ctx, ctx->links.items[i]);
	if ((link = next_to_ask(ctx, &at)) && instant_reached(ctx->out->now, at))
		ask_for_page(ctx, link);
	while ((link = next_to_serve(ctx, &at)) && instant_reached(ctx->out->now, at))
		serve_page(ctx, link);
}

struct instant repair_deadline(const struct member_ctx *ctx)
{
	struct instant ask_at, serve_at;

	(void)next_to_ask(ctx, &ask_at);
	(void)next_to_serve(ctx, &serve_at);
	return instant_min(ask_at, serve_at);
}
