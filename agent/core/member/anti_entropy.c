/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Anti-entropy keeps replicated tables in sync by fetching the updates that gossip failed to
 * deliver (protocol.md 2.5, 2.14). Each entry of a table has a hash, called its leaf, and belongs
 * to one of 256 buckets. Each side of a connection fetches what it lacks:
 *
 *   PING     -->  the sum of all our leaves
 *            <--  a digest, if that sum differs: one sum for each bucket
 *   request  -->  the parts that differ, with the leaves that we have there
 *            <--  one page of the entries that we lack
 *
 * This file decides when each message is sent, and to whom. records_sync.c fills the messages for
 * the member records, and policy/slices_sync.c for the endpoint slices.
 */
#include "core/member/private.h"

#include <stdlib.h>

static struct exchange *exchange_with(const struct anti_entropy *engine, struct conn *conn)
{
	return &conn->exchanges[engine->ops->table];
}

/* Returns true if the connection has nothing more important to send. Ledger updates in particular
 * must go first, because the neighbour ignores entries from nodes that its ledger does not list. */
static bool is_idle(const struct member_ctx *ctx, const struct conn *conn)
{
	return conn->state == CONN_UP && instant_is_never(conn->blocked_since) &&
	       !gossip_feeds_pending(ctx, conn) && !conn->feed.paused;
}

/* Handles a PING; `differ` is set if the sum in it does not match our table. A new neighbour then
 * gets a digest at once. Later on, a difference usually means that gossip is still delivering an
 * update, so we send a digest only if the difference persists. */
void anti_entropy_ping(const struct anti_entropy *engine, struct conn *conn,
		       const struct ping *ping, bool differ)
{
	struct exchange *exchange = exchange_with(engine, conn);
	const struct member_ctx *ctx = engine->member;

	if (!exchange->compared) {
		exchange->compared = true;
		exchange->digest_due = differ;
	} else if (ping->ledger_version == ctx->view->version &&
		   conn_differed(&exchange->differ_since, differ, ctx->out->now,
				 ctx->backpressure.slack_ms)) {
		exchange->differ_since = ctx->out->now;
		exchange->digest_due = true;
	}
}

void anti_entropy_compare(struct exchange *exchange, const struct digest *theirs,
			  const uint64_t ours[static MEMBER_BUCKETS])
{
	for (size_t i = 0; i < theirs->n; i++)
		if (theirs->sums[i] != 0 && theirs->sums[i] != ours[i])
			bucket_set_add(&exchange->differ, i);
}

static bool may_ask(const struct member_ctx *ctx, const struct conn *conn)
{
	if (ctx->view->version == 0 || !is_idle(ctx, conn))
		return false;
	return !unjoined_include(ctx, conn) && !backpressure_is_quiet(ctx, conn);
}

/* Returns the neighbour from which to request a page next, or NULL. We ask one at a time, so that
 * we do not fetch an entry twice. A neighbour that does not answer delays the others by only 200 ms
 * (ANTI_ENTROPY_PATIENCE_MS). */
static struct conn *next_to_ask(const struct anti_entropy *engine, struct instant *ret_at)
{
	const struct member_ctx *ctx = engine->member;
	struct instant patience = { 0 }, at = instant_never();
	struct conn *next = NULL;

	FOR_EACH_CONN (conn, &ctx->conns) {
		const struct exchange *exchange = exchange_with(engine, conn);

		if (exchange->awaits_page) {
			STEP(slices_from_one_at_a_time,
			     patience = instant_max(patience,
						    instant_add_ms(exchange->asked_at,
								   ANTI_ENTROPY_PATIENCE_MS)));
		} else if (exchange->wants_page && may_ask(ctx, conn) &&
			   instant_after(at, exchange->ask_at)) {
			next = conn;
			at = exchange->ask_at;
		}
	}
	*ret_at = instant_max(patience, at);
	return next;
}

/* Returns the neighbour whose request to answer next. The least recently served goes first, so that
 * a greedy neighbour cannot starve the others. */
static struct conn *next_to_serve(const struct anti_entropy *engine, struct instant *ret_at)
{
	struct instant served_at = instant_never();
	struct conn *next = NULL;

	FOR_EACH_CONN (conn, &engine->member->conns) {
		const struct exchange *exchange = exchange_with(engine, conn);

		if (exchange->request && is_idle(engine->member, conn) &&
		    instant_after(served_at, exchange->served_at)) {
			next = conn;
			served_at = exchange->served_at;
		}
	}
	*ret_at = instant_max(engine->serve_at,
			      instant_add_ms(served_at, engine->ops->serve_interval_ms));
	return next;
}

void anti_entropy_run(struct anti_entropy *engine)
{
	struct instant now = engine->member->out->now, at;
	struct conn *next;

	FOR_EACH_CONN (conn, &engine->member->conns)
		if (exchange_with(engine, conn)->digest_due && is_idle(engine->member, conn)) {
			exchange_with(engine, conn)->digest_due = false;
			engine->ops->send_digest(engine->owner, conn);
		}
	if ((next = next_to_ask(engine, &at)) && instant_reached(now, at)) {
		exchange_with(engine, next)->awaits_page = true;
		exchange_with(engine, next)->asked_at = now;
		engine->ops->send_request(engine->owner, next);
	}
	while ((next = next_to_serve(engine, &at)) && instant_reached(now, at)) {
		struct exchange *exchange = exchange_with(engine, next);

		engine->ops->send_page(engine->owner, next, exchange->request);
		free(exchange->request);
		exchange->request = NULL;
		exchange->served_at = now;
	}
}

struct instant anti_entropy_deadline(const struct anti_entropy *engine)
{
	struct instant ask_at, serve_at;

	(void)next_to_ask(engine, &ask_at);
	(void)next_to_serve(engine, &serve_at);
	return instant_min(ask_at, serve_at);
}
