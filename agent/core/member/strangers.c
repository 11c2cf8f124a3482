/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rejects strangers (protocol.md 2.3). Knowing the cluster's shared secret is not enough, because
 * it can be stolen from any node. A peer must also be a member, or present a ticket from a valid
 * join token.
 *
 * Our own ledger may be too old to list the peer, so a stranger that claims to have a newer ledger
 * gets a short time to deliver it. Meanwhile we send it no cluster data, and ignore its other
 * messages.
 */
#include "core/member/private.h"

enum {
	DELIVERY_MS = 20000,
	FAREWELL_MS = 2000, /* time for a removed node to receive the ledger that removes it */
};

bool strangers_may_exchange(enum message_type type)
{
	return type == MESSAGE_HELLO || type == MESSAGE_BYE || type == MESSAGE_PING ||
	       type == MESSAGE_FEED;
}

const struct token *strangers_token_of(const struct member_ctx *ctx, struct conn *conn)
{
	const struct token *token =
		tokens_find_valid(ctx->view, &conn->ticket.by, &conn->uid, ctx->out->wall_s);

	if (!token || conn->ticket_is_verified)
		return token;
	conn->ticket_is_verified = tokens_verify_ticket(&conn->ticket, &conn->uid);
	if (conn->ticket_is_verified)
		return token;
	conn->ticket = (struct endorsement){ 0 };
	return NULL;
}

/* In Kubernetes every peer counts as admitted, because a new Node has no ticket and proves its
 * identity only to the leader. */
static enum conn_standing standing_of(const struct member_ctx *ctx, struct conn *conn)
{
	if (ctx->settings->k8s || uid_eq(&conn->uid, &ctx->settings->uid) ||
	    GUARD(peer_is_admitted, ledger_has_admitted(ctx->view, &conn->uid)))
		return STANDING_ADMITTED;
	return strangers_token_of(ctx, conn) ? STANDING_INVITED : STANDING_STRANGER;
}

static void expel(struct member_ctx *ctx, struct conn *conn)
{
	conn->refused = true;
	out_log(ctx->out, TRACE_PEER, "%s is not a member and has no valid token -> not connected",
		conn->name);
	conn_bye(conn, BYE_STRANGER, "this node is not a member and has no valid token", ctx->out);
}

bool strangers_check(struct member_ctx *ctx, struct conn *conn)
{
	conn->standing = standing_of(ctx, conn);
	conn->expel_at = instant_add_ms(ctx->out->now, DELIVERY_MS);
	if (conn->standing != STANDING_STRANGER || conn->has_version > ctx->view->version)
		return true;
	expel(ctx, conn);
	return false;
}

/* Returns true if this node seems to have been removed from the cluster. A peer that rejects us
 * sends no ledger, so we cannot verify its claim. We therefore believe it only while no other peer
 * accepts us. */
bool strangers_include_self(const struct member_ctx *ctx)
{
	for (size_t i = 0; i < ctx->conns.n && ctx->conns.called_stranger; i++) {
		const struct conn *conn = ctx->conns.items[i];

		if (conn->state == CONN_UP && conn->placed && conn->standing != STANDING_STRANGER)
			return false;
	}
	return ctx->conns.called_stranger;
}

static void review(struct member_ctx *ctx, struct conn *conn)
{
	enum conn_standing was = conn->standing, is = standing_of(ctx, conn);

	if (is != STANDING_STRANGER) {
		/* The peer was a stranger, but our ledger now admits it. Either side may be waiting
		 * for a message that we dropped in the meantime, so close the connection and let a
		 * new one start afresh. */
		if (was == STANDING_STRANGER)
			conn_bye(conn, BYE_SUPERSEDED, "it has caught up with the ledger",
				 ctx->out);
		conn->standing = is;
	} else if (was == STANDING_ADMITTED || was == STANDING_INVITED) {
		conn->standing = STANDING_REMOVED;
		conn->expel_at = instant_add_ms(ctx->out->now, FAREWELL_MS);
	} else if (instant_reached(ctx->out->now, conn->expel_at)) {
		expel(ctx, conn);
	}
}

void strangers_view_changed(struct member_ctx *ctx)
{
	FOR_EACH_CONN (conn, &ctx->conns)
		if (conn->state == CONN_UP)
			review(ctx, conn);
}

/* Rechecks the peers that are not members. This needs no timer, because each connection's heartbeat
 * wakes the agent regularly. */
void strangers_run(struct member_ctx *ctx)
{
	FOR_EACH_CONN (conn, &ctx->conns)
		if (conn->state == CONN_UP && conn->standing != STANDING_ADMITTED)
			review(ctx, conn);
}
