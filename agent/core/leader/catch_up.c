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
	bitmap_done(&ctx->witness.shown);
	ctx->witness.n_done = 0;
	ctx->witness.generation = ctx->view->generation;
}

void catch_up_ask(struct leader_ctx *ctx)
{
	ctx->witness.asking = true;
	ctx->witness.linked = false;
	ctx->witness.stored = 0;
	ctx->witness.since = ctx->out->now;
	ctx->witness.until = instant_add_ms(ctx->out->now, ctx->force.client ? CATCH_UP_LINKED_MS
									     : CATCH_UP_ALONE_MS);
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
	return !ctx->witness.asking &&
	       GUARD(duplicate_does_not_lead,
		     ctx->node->id_state == ID_OURS || !node_in_cluster(ctx->node));
}

/* Another node may have been made the leader of a file. Only a member can tell us that. */
static bool must_hear_member(const struct leader_ctx *ctx)
{
	return ctx->witness.asking && ctx->shared.state == K8S_STORE_FOLLOWING &&
	       !ctx->force.client && !GUARD(lone_leader_waits, ctx->witness.linked);
}

const char *catch_up_obstacle(const struct leader_ctx *ctx)
{
	if (must_hear_member(ctx) && !ctx->view->config.shared)
		return "the leader hears no other member, so it grants nothing: start one, or "
		       "if all are off, run 'weftctl leader move --force' there";
	if (!leader_is_active(ctx->node->leader))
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
	ctx->witness.until = ctx->out->now;
}

void catch_up_ping(struct leader_ctx *ctx, const struct conn *conn, const struct ping *ping)
{
	const struct peer_row *row = ctx->witness.asking ? row_behind(ctx, conn) : NULL;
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
	struct witness *witness = &ctx->witness;

	if (witness->generation != ctx->view->generation)
		forget_answers(ctx);
	for (; witness->n_done < ctx->view->n_peers; witness->n_done++)
		if (is_awaited(ctx, witness->n_done))
			return false;
	return ctx->view->version > 0 &&
	       GUARD(witness_without_row, !neighbour_is_ahead(ctx, ctx->view->version));
}

static bool is_linked(const struct leader_ctx *ctx)
{
	FOR_EACH_CONN (conn, ctx->conns) {
		if (conn->state == CONN_UP && conn->placed &&
		    !uid_eq(&conn->uid, &ctx->settings->uid) &&
		    instant_reached(conn->heard, ctx->witness.since) &&
		    (row_behind(ctx, conn) || (ctx->shared.state != K8S_STORE_FOLLOWING &&
					       !sign_pk_is_zero(&conn->feed.shows))))
			return true;
	}
	return false;
}

/* This wait needs no deadline: weft-kube speaks once a second. */
static bool has_heard_early(const struct leader_ctx *ctx)
{
	const struct witness *witness = &ctx->witness;

	return witness->stored > 0 &&
	       GUARD(taker_has_listened,
		     instant_diff_ms(ctx->out->now, witness->early) >= CATCH_UP_LINKED_MS) &&
	       GUARD(taker_knows_no_more, ctx->view->version <= witness->stored &&
						  !neighbour_is_ahead(ctx, witness->stored));
}

void catch_up_run(struct leader_ctx *ctx)
{
	struct witness *witness = &ctx->witness;
	bool linked = (witness->asking || leader_is_active(ctx->node->leader)) && is_linked(ctx);

	if (!witness->asking && leader_is_active(ctx->node->leader) &&
	    !GUARD(ask_after_last_link, linked || !witness->linked))
		catch_up_ask(ctx);
	if (witness->asking && linked && !witness->linked) {
		witness->linked = true;
		witness->until = instant_add_ms(ctx->out->now, CATCH_UP_LINKED_MS);
	}
	if (witness->asking &&
	    (!instant_reached(ctx->out->now, witness->until) || must_hear_member(ctx)) &&
	    !all_have_shown(ctx) && !has_heard_early(ctx))
		return;
	witness->asking = false;
	witness->linked = linked;
	leader_hold(ctx->node->leader, !catch_up_heard(ctx));
}

struct instant catch_up_deadline(const struct leader_ctx *ctx)
{
	return ctx->witness.asking && instant_after(ctx->witness.until, ctx->out->now)
		       ? ctx->witness.until
		       : instant_never();
}
