/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Records that the flood did not bring (protocol.md 2.5). Each side of a connection fetches for
 * itself:
 *
 *   PING          -->  the digests differ
 *                 <--  DIGEST: 256 sums
 *   WANT_MEMBERS  -->  the buckets that differ, a range of uids, and the leaves that we have there
 *                 <--  DELTA: one page of other records, and a cursor for the next request
 *
 * A neighbour that lies or stalls gets no more than it asks for, and stops no other connection's
 * repair.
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

bool anti_entropy_is_idle(const struct member_ctx *ctx, const struct conn *conn)
{
	return conn->state == CONN_UP && instant_is_never(conn->blocked_since) &&
	       !feeds_pending(ctx, conn) && !conn->feed.paused;
}

/* ---- digests */

void anti_entropy_ping(struct member_ctx *ctx, struct conn *conn, const struct ping *ping)
{
	struct conn_repair *repair = &conn->repair;
	bool differ = ping->members_digest != ctx->members.digest;

	if (!repair->compared) {
		repair->compared = true;
		repair->digest_due = differ && ctx->members.n > 0;
	} else if (ping->ledger_version == ctx->view->version &&
		   conn_differed(&repair->differ_since, differ, ctx->out->now,
				 ctx->crowd.slack_ms)) {
		repair->differ_since = ctx->out->now;
		repair->digest_due = true;
	}
}

static void send_digest(struct member_ctx *ctx, struct conn *conn)
{
	struct message *message = out_alloc(ctx->out, sizeof(*message));

	conn->repair.digest_due = false;
	message->type = MESSAGE_DIGEST;
	message->digest = (struct digest){ MEMBER_BUCKETS, ctx->members.buckets };
	conn_send(conn, message, ctx->out);
}

/* Needs no deadline: the PINGs of our connections wake us. */
static void force_digest(struct member_ctx *ctx)
{
	struct repair *repair = &ctx->repair;
	bool first = repair->forced_at.ms == 0;
	struct conn *chosen = NULL;

	if (!instant_reached(ctx->out->now, repair->forced_at))
		return;
	repair->forced_at = instant_add_ms(
		ctx->out->now, prng_jitter_ms(&ctx->node->prng, ANTI_ENTROPY_FORCED_MS, 50));
	if (first)
		return;
	ctx->members.digest = members_recompute(&ctx->members, ctx->members.buckets);
	for (size_t i = 0, n_up = 0; i < ctx->conns.n; i++)
		if (ctx->conns.items[i]->state == CONN_UP &&
		    prng_below(&ctx->node->prng, ++n_up) == 0)
			chosen = ctx->conns.items[i];
	if (chosen)
		chosen->repair.digest_due = true;
}

/* ---- fetching */

static void begin_fetch(struct conn_repair *repair)
{
	static const struct bucket_set none;

	repair->fetching = memcmp(&repair->later, &none, sizeof(none)) != 0;
	repair->buckets = repair->later;
	repair->later = none;
	repair->cursor = (struct uid){ 0 };
}

void anti_entropy_digest(struct member_ctx *ctx, struct conn *conn, const struct digest *digest)
{
	struct conn_repair *repair = &conn->repair;

	repair->later = (struct bucket_set){ 0 };
	for (size_t i = 0; i < digest->n; i++)
		if (digest->sums[i] != 0 && digest->sums[i] != ctx->members.buckets[i])
			repair->later.b[i / 8] |= (uint8_t)(1 << i % 8);
	if (!repair->awaits_page && uid_is_zero(&repair->cursor))
		begin_fetch(repair);
}

bool anti_entropy_is_bulk(const struct delta *delta)
{
	return delta->page && delta->n_members > ANTI_ENTROPY_FLOOD_MAX;
}

void anti_entropy_page(struct member_ctx *ctx, struct conn *conn, const struct delta *delta)
{
	struct conn_repair *repair = &conn->repair;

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
	for (size_t i = 0; repair->got_bulk && i < ctx->conns.n; i++)
		ctx->conns.items[i]->repair.digest_due |= ctx->conns.items[i] != conn;
	repair->got_bulk = false;
	begin_fetch(repair);
}

/* Neighbours take turns, and each request lists what the others have brought. NULL: none. */
static struct conn *next_to_ask(const struct member_ctx *ctx, struct instant *ret_at)
{
	struct instant patience = { 0 };
	struct conn *next = NULL;

	for (size_t i = 0; i < ctx->conns.n && ctx->view->version > 0; i++) {
		struct conn *conn = ctx->conns.items[i];
		const struct conn_repair *repair = &conn->repair;

		if (repair->awaits_page)
			patience = later_of(patience, instant_add_ms(repair->asked_at,
								     ANTI_ENTROPY_PATIENCE_MS));
		else if (repair->fetching && anti_entropy_is_idle(ctx, conn) &&
			 !unjoined_include(ctx, conn) && !backpressure_is_quiet(ctx, conn) &&
			 (!next || instant_after(next->repair.asked_at, repair->asked_at)))
			next = conn;
	}
	*ret_at = next ? later_of(patience, instant_add_ms(next->repair.asked_at, CONN_FLUSH_MS))
		       : instant_never();
	return next;
}

static void ask_for_page(struct member_ctx *ctx, struct conn *conn)
{
	const struct members *members = &ctx->members;
	struct conn_repair *repair = &conn->repair;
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
	conn_send(conn, message, ctx->out);
}

/* ---- serving */

void anti_entropy_request(struct conn *conn, const struct want_members *request)
{
	struct want_members *copy =
		xcalloc(1, sizeof(*copy) + request->n_leaves * sizeof(uint64_t));
	uint64_t *leaves = (uint64_t *)(copy + 1);

	for (size_t i = 0; i < request->n_leaves; i++)
		leaves[i] = request->leaves[i];
	*copy = *request;
	copy->leaves = leaves;
	free(conn->repair.request);
	conn->repair.request = copy;
}

static struct conn *next_to_serve(const struct member_ctx *ctx, struct instant *ret_at)
{
	struct conn *next = NULL;

	for (size_t i = 0; i < ctx->conns.n; i++) {
		struct conn *conn = ctx->conns.items[i];

		if (conn->repair.request && anti_entropy_is_idle(ctx, conn) &&
		    (!next || instant_after(next->repair.served_at, conn->repair.served_at)))
			next = conn;
	}
	*ret_at = next ? instant_add_ms(next->repair.served_at, CONN_FLUSH_MS) : instant_never();
	if (ctx->repair.n_pages == ANTI_ENTROPY_PAGES_PER_TICK)
		*ret_at = later_of(*ret_at, instant_add_ms(ctx->repair.tick_at, CONN_FLUSH_MS));
	return next;
}

static bool lists_leaf(const struct want_members *want, uint64_t leaf)
{
	for (size_t i = 0; i < want->n_leaves; i++)
		if (want->leaves[i] == leaf)
			return true;
	return false;
}

static void serve_page(struct member_ctx *ctx, struct conn *conn)
{
	const struct members *members = &ctx->members;
	const struct want_members *want = conn->repair.request;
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
	message = gossip_batch_message(ctx, conn, &batch);
	message->delta.page = true;
	message->delta.cursor = cursor;
	conn_send(conn, message, ctx->out);
	free(conn->repair.request);
	conn->repair.request = NULL;
	conn->repair.served_at = ctx->out->now;
	if (instant_diff_ms(ctx->out->now, ctx->repair.tick_at) >= CONN_FLUSH_MS) {
		ctx->repair.tick_at = ctx->out->now;
		ctx->repair.n_pages = 0;
	}
	ctx->repair.n_pages++;
}

void anti_entropy_run(struct member_ctx *ctx)
{
	struct instant at;
	struct conn *conn;

	force_digest(ctx);
	for (size_t i = 0; i < ctx->conns.n; i++)
		if (ctx->conns.items[i]->repair.digest_due &&
		    anti_entropy_is_idle(ctx, ctx->conns.items[i]))
			send_digest(ctx, ctx->conns.items[i]);
	if ((conn = next_to_ask(ctx, &at)) && instant_reached(ctx->out->now, at))
		ask_for_page(ctx, conn);
	while ((conn = next_to_serve(ctx, &at)) && instant_reached(ctx->out->now, at))
		serve_page(ctx, conn);
}

struct instant anti_entropy_deadline(const struct member_ctx *ctx)
{
	struct instant ask_at, serve_at;

	(void)next_to_ask(ctx, &ask_at);
	(void)next_to_serve(ctx, &serve_at);
	return instant_min(ask_at, serve_at);
}
