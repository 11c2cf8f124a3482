/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A store can go back, and the leader cannot see that in the store (protocol.md 3.2). So it writes
 * only after the members have shown what they know. Any agent may ask, also before it is the
 * leader: gossip brings the newest version into its view meanwhile.
 */
#include "core/leader/private.h"

#include "base/text.h"

static void forget_answers(struct leader_ctx *ctx)
{
	bitmap_done(&ctx->catch_up.shown);
	ctx->catch_up.n_done = 0;
	ctx->catch_up.generation = ctx->view->generation;
}

void catch_up_begin(struct leader_ctx *ctx)
{
	ctx->catch_up.asking = true;
	ctx->catch_up.linked = false;
	ctx->catch_up.stored = 0;
	ctx->catch_up.since = ctx->out->now;
	ctx->catch_up.until = instant_add_ms(ctx->out->now, ctx->force.client ? CATCH_UP_LINKED_MS
									      : CATCH_UP_ALONE_MS);
	forget_answers(ctx);
	ledger_writer_hold(ctx->node->writer, true);
}

void catch_up_backdate(struct leader_ctx *ctx, struct instant since, uint64_t stored)
{
	ctx->catch_up.early = since;
	ctx->catch_up.stored = stored;
}

bool catch_up_is_done(const struct leader_ctx *ctx)
{
	return !ctx->catch_up.asking &&
	       GUARD(duplicate_does_not_lead,
		     ctx->node->id_state == ID_OURS || !node_in_cluster(ctx->node));
}

/* Another node may have been made the leader of a file. Only a member can tell us that. */
static bool must_hear_member(const struct leader_ctx *ctx)
{
	return ctx->catch_up.asking && ctx->store.state == SHARED_STORE_FOLLOWING &&
	       !ctx->force.client && !GUARD(lone_leader_waits, ctx->catch_up.linked);
}

const char *catch_up_obstacle(const struct leader_ctx *ctx)
{
	if (must_hear_member(ctx) && !ctx->view->config.shared)
		return "the leader hears no other member, so it grants nothing: start one, or "
		       "if all are off, run 'weftctl leader move --force' there";
	if (!ledger_writer_is_active(ctx->node->writer))
		return "this node is named as leader, and has not stored the ledger yet";
	return NULL;
}

/* A machine that was installed anew has a member's name and address, and knows nothing. The old
 * row's name may have got a suffix already. */
static const struct peer_row *row_behind(const struct leader_ctx *ctx, const struct conn *conn)
{
	const struct peer_row *own = ledger_member(ctx->view, &conn->uid);

	for (size_t i = 0; !own && !conn->proxied && i < ctx->view->n_peers; i++) {
		const struct peer_row *row = &ctx->view->peers[i];

		if (row->status == PEER_ATTACHED && endpoint_eq(&row->endpoint, &conn->listens) &&
		    begins_with(row->name, conn->name))
			return row;
	}
	return own;
}

void catch_up_end(struct leader_ctx *ctx)
{
	ctx->catch_up.until = ctx->out->now;
}

void catch_up_ping(struct leader_ctx *ctx, const struct conn *conn, const struct ping *ping)
{
	const struct peer_row *row = ctx->catch_up.asking ? row_behind(ctx, conn) : NULL;
	const struct ledger *view = ctx->view;

	if (!GUARD(catch_up_ignores_rival,
		   !trust_differs(ctx->replica, conn) || ping->ledger_version == 0 ||
			   ledger_term_of(ping->ledger_version) < ctx->trust->term))
		return;
	if (row && GUARD(catch_up_knows_no_more, ping->ledger_version < view->version ||
							 (ping->ledger_version == view->version &&
							  ping->ledger_digest == view->digest)))
		bitmap_set(&ctx->catch_up.shown, (size_t)(row - view->peers));
}

static bool is_awaited(const struct leader_ctx *ctx, size_t position)
{
	const struct peer_row *row = &ctx->view->peers[position];

	return row->status == PEER_ATTACHED && !uid_eq(&row->uid, &ctx->settings->uid) &&
	       !bitmap_test(&ctx->catch_up.shown, position) &&
	       !(ctx->force.client && !ctx->force.restored &&
		 ledger_is_leader(ctx->view, &row->uid)) &&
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
	struct catch_up *catch_up = &ctx->catch_up;

	if (catch_up->generation != ctx->view->generation)
		forget_answers(ctx);
	for (; catch_up->n_done < ctx->view->n_peers; catch_up->n_done++)
		if (is_awaited(ctx, catch_up->n_done))
			return false;
	return ctx->view->version > 0 &&
	       GUARD(catch_up_without_row, !neighbour_is_ahead(ctx, ctx->view->version));
}

static bool is_linked(const struct leader_ctx *ctx)
{
	FOR_EACH_CONN (conn, ctx->conns) {
		if (conn->state == CONN_UP && conn->placed &&
		    !uid_eq(&conn->uid, &ctx->settings->uid) &&
		    instant_reached(conn->heard, ctx->catch_up.since) &&
		    (row_behind(ctx, conn) || (ctx->store.state != SHARED_STORE_FOLLOWING &&
					       !sign_pk_is_zero(&conn->feed.shows))))
			return true;
	}
	return false;
}

/* This wait needs no deadline: weft-kube speaks once a second. */
static bool has_heard_early(const struct leader_ctx *ctx)
{
	const struct catch_up *catch_up = &ctx->catch_up;

	return catch_up->stored > 0 &&
	       GUARD(taker_has_listened,
		     instant_diff_ms(ctx->out->now, catch_up->early) >= CATCH_UP_LINKED_MS) &&
	       GUARD(taker_knows_no_more, ctx->view->version <= catch_up->stored &&
						  !neighbour_is_ahead(ctx, catch_up->stored));
}

void catch_up_run(struct leader_ctx *ctx)
{
	struct catch_up *catch_up = &ctx->catch_up;
	bool linked = (catch_up->asking || ledger_writer_is_active(ctx->node->writer)) &&
		      is_linked(ctx);

	if (!catch_up->asking && ledger_writer_is_active(ctx->node->writer) &&
	    !GUARD(ask_after_last_link, linked || !catch_up->linked))
		catch_up_begin(ctx);
	if (catch_up->asking && linked && !catch_up->linked) {
		catch_up->linked = true;
		catch_up->until = instant_add_ms(ctx->out->now, CATCH_UP_LINKED_MS);
	}
	if (catch_up->asking &&
	    (!instant_reached(ctx->out->now, catch_up->until) || must_hear_member(ctx)) &&
	    !all_have_shown(ctx) && !has_heard_early(ctx))
		return;
	catch_up->asking = false;
	catch_up->linked = linked;
	ledger_writer_hold(ctx->node->writer, !catch_up_is_done(ctx));
}

struct instant catch_up_deadline(const struct leader_ctx *ctx)
{
	return ctx->catch_up.asking && instant_after(ctx->catch_up.until, ctx->out->now)
		       ? ctx->catch_up.until
		       : instant_never();
}
