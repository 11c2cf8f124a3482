/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Notices that the wall clock has jumped against the boot clock (protocol.md 3.6). A machine that
 * was restored with its memory has no other sign of it: its session looks intact, and its blocks
 * may belong to other nodes by now. So no pod gets an address until a neighbour confirms the view.
 */
#include "core/ipam/private.h"

/* A restored socket may hold old frames. Only a new handshake proves that a frame is recent. */
static void clock_jumped(struct ipam_ctx *ctx, int64_t offset_ms)
{
	struct clock *clock = &ctx->clock;

	out_log(ctx->out, TRACE_WARN,
		"the clock jumped by %+lld s, as after a restored snapshot -> new pods wait "
		"until another node confirms the ledger",
		(long long)(offset_ms - clock->offset_ms) / 1000);
	clock->offset_ms = offset_ms;
	clock->holds = true;
	clock->known_version = ctx->trust->least_version;
	clock->awaited_version = 0;
	FOR_EACH_CONN (conn, ctx->conns)
		conn_bye(conn, BYE_SUPERSEDED, "the clock jumped", ctx->out);
	dial_at_once(ctx->member);
	ctx->hooks->clock_jumped(ctx->top);
}

void clock_read(struct ipam_ctx *ctx, int64_t offset_ms)
{
	if (!node_in_cluster(ctx->node))
		ctx->clock.offset_ms = ctx->clock.confirmed_offset_ms = offset_ms;
	else if (clock_differs(&ctx->clock, offset_ms))
		clock_jumped(ctx, offset_ms);
}

/* The lowest version counts: a liar can name one that never comes. */
void clock_ping(struct ipam_ctx *ctx, struct conn *conn, const struct ping *ping)
{
	struct clock *clock = &ctx->clock;
	uint64_t version = ping->ledger_version;

	conn->clock_known = ping->wall_s != 0;
	conn->clock_ahead_s = (int32_t)(ping->wall_s - ctx->out->wall_s);
	if (!clock->holds || !GUARD(clock_witness_recent, version >= clock->known_version) ||
	    !GUARD(clock_witness_member, ledger_member(ctx->view, &conn->uid)))
		return;
	if (!clock->awaited_version || version < clock->awaited_version)
		clock->awaited_version = version;
}

static bool is_only_member(const struct ipam_ctx *ctx)
{
	for (size_t i = 0; i < ctx->view->n_peers; i++)
		if (ctx->view->peers[i].status == PEER_ATTACHED &&
		    !uid_eq(&ctx->view->peers[i].uid, &ctx->settings->uid))
			return false;
	return ctx->view->version > 0;
}

void clock_run(struct ipam_ctx *ctx)
{
	struct clock *clock = &ctx->clock;
	bool witnessed = clock->awaited_version &&
			 GUARD(clock_view_reached, ctx->view->version >= clock->awaited_version);

	if (!clock->holds || !(witnessed || is_only_member(ctx)))
		return;
	clock->holds = false;
	clock->confirmed_offset_ms = clock->offset_ms;
	persist_note_clock(ctx);
	out_event(ctx->out, TRACE_INFO,
		  "ledger version %llu is confirmed after the clock's jump -> pods no longer wait",
		  (unsigned long long)ctx->view->version);
}
