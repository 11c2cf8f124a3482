/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A store can go back, and the leader cannot see that in the store (protocol.md 3.2). So it writes
 * only after the members have shown what they know. Any agent may ask, also before it is the
 * leader: gossip brings the newest version into its view meanwhile.
 */
#include "core/leader/private.h"

static void forget_answers(struct leader_ctx *ctx)
{
	bitmap_done(&ctx->witness.shown);
	ctx->witness.n_done = 0;
	ctx->witness.generation = ctx->view->generation;
}

void catch_up_ask(struct leader_ctx *ctx)
{
	ctx->witness.asking = true;
	ctx->witness.linked = false;
	ctx->witness.stored = 0;
	ctx->witness.until = instant_add_ms(ctx->out->now, CATCH_UP_ALONE_MS);
	forget_answers(ctx);
	leader_hold(ctx->node->leader, true);
}

void catch_up_backdate(struct leader_ctx *ctx, struct instant since, uint64_t stored)
{
	ctx->witness.early = since;
	ctx->witness.stored = stored;
}

bool catch_up_heard(const struct leader_ctx *ctx)
{
	return !ctx->witness.asking && !readdress_holds(ctx);
}

void catch_up_end(struct leader_ctx *ctx)
{
	ctx->witness.until = ctx->out->now;
}

void catch_up_ping(struct leader_ctx *ctx, const struct conn *conn, const struct ping *ping)
{
	const struct peer_row *row = ctx->witness.asking ? ledger_member(ctx->view, &conn->uid)
							 : NULL;
	const struct ledger *view = ctx->view;

	if (!GUARD(rival_is_no_witness,
		   !trust_differs(ctx->replica, conn) || ping->ledger_version == 0 ||
			   ledger_term_of(ping->ledger_version) < ctx->trust->term))
		return;
	if (row && GUARD(witness_knows_no_more, ping->ledger_version < view->version ||
							(ping->ledger_version == view->version &&
							 ping->ledger_digest == view->digest)))
		bitmap_set(&ctx->witness.shown, (size_t)(row - view->peers));
}

static bool is_awaited(const struct leader_ctx *ctx, size_t position)
{
	const struct peer_row *row = &ctx->view->peers[position];

	return row->status == PEER_ATTACHED && !uid_eq(&row->uid, &ctx->settings->uid) &&
	       !bitmap_test(&ctx->witness.shown, position) &&
	       (!k8s_list_held(ctx->node) || k8s_lists(ctx->node, row->name));
}

static bool neighbour_is_ahead(const struct leader_ctx *ctx, uint64_t version)
{
	FOR_EACH_CONN (conn, ctx->conns)
		if (conn->state == CONN_UP && conn->has_version > version)
			return true;
	return false;
}

/* An old value has no rows for the nodes that know most, so any neighbour may object. */
static bool all_have_shown(struct leader_ctx *ctx)
{
	struct witness *witness = &ctx->witness;

	if (witness->generation != ctx->view->generation)
		forget_answers(ctx);
	for (; witness->n_done < ctx->view->n_peers; witness->n_done++)
		if (is_awaited(ctx, witness->n_done))
			return false;
	return ctx->view->version > 0 &&
	       GUARD(witness_without_row, !neighbour_is_ahead(ctx, ctx->view->version));
}

static bool is_linked_for(const struct leader_ctx *ctx, int64_t ms)
{
	FOR_EACH_CONN (conn, ctx->conns) {
		if (conn->state == CONN_UP && conn->placed &&
		    instant_diff_ms(ctx->out->now, conn->since) >= ms &&
		    (!sign_pk_is_zero(&conn->feed.shows) || ledger_member(ctx->view, &conn->uid)))
			return true;
	}
	return false;
}

/* These waits need no deadline: weft-kube speaks once a second. */
static bool has_heard_early(const struct leader_ctx *ctx)
{
	const struct witness *witness = &ctx->witness;
	int64_t wait_ms = is_linked_for(ctx, CATCH_UP_LINKED_MS) ? CATCH_UP_LINKED_MS
								 : CATCH_UP_TAKER_MS;

	return witness->stored > 0 &&
	       GUARD(taker_has_listened,
		     instant_diff_ms(ctx->out->now, witness->early) >= wait_ms) &&
	       GUARD(taker_knows_no_more, ctx->view->version <= witness->stored &&
						  !neighbour_is_ahead(ctx, witness->stored));
}

void catch_up_await_followers(struct leader_ctx *ctx, size_t n)
{
	ctx->witness.n_followers_awaited = n;
}

bool catch_up_lacks_followers(const struct leader_ctx *ctx)
{
	return !GUARD(take_is_followed, ctx->witness.n_followers_awaited == 0);
}

static void count_followers(struct leader_ctx *ctx)
{
	size_t n_linked = 0, n = 0;

	if (leader_is_silent(ctx->node->leader))
		ctx->witness.n_followers_awaited = 0;
	if (ctx->witness.n_followers_awaited == 0 || !leader_is_active(ctx->node->leader))
		return;
	FOR_EACH_CONN (conn, ctx->conns) {
		if (conn->state != CONN_UP || !ledger_member(ctx->view, &conn->uid))
			continue;
		n_linked++;
		n += sign_pk_eq(&conn->feed.shows, &ctx->view->config.term_pk);
	}
	if (n >= ctx->witness.n_followers_awaited ||
	    (n >= CATCH_UP_FOLLOWERS_MIN && 2 * n > n_linked))
		ctx->witness.n_followers_awaited = 0;
}

void catch_up_run(struct leader_ctx *ctx)
{
	struct witness *witness = &ctx->witness;
	bool linked = (witness->asking || leader_is_active(ctx->node->leader)) &&
		      is_linked_for(ctx, 0);

	count_followers(ctx);
	if (!witness->asking && leader_is_active(ctx->node->leader) &&
	    !GUARD(ask_after_last_link, linked || !witness->linked))
		catch_up_ask(ctx);
	if (witness->asking && linked && !witness->linked) {
		witness->linked = true;
		witness->until = instant_add_ms(ctx->out->now, CATCH_UP_LINKED_MS);
	}
	if (witness->asking && !instant_reached(ctx->out->now, witness->until) &&
	    !all_have_shown(ctx) && !has_heard_early(ctx))
		return;
	if (witness->asking && !GUARD(outvoted_leader_waits, !trust_is_outvoted(ctx->replica)))
		return;
	witness->asking = false;
	witness->linked = linked;
	leader_hold(ctx->node->leader, readdress_holds(ctx) || catch_up_lacks_followers(ctx));
}

struct instant catch_up_deadline(const struct leader_ctx *ctx)
{
	return ctx->witness.asking && instant_after(ctx->witness.until, ctx->out->now)
		       ? ctx->witness.until
		       : instant_never();
}
