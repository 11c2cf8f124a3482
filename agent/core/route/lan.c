/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides whether this node is on the cluster's private network (protocol.md 3.13).
 *
 * Having a private address does not prove it. The machine may have been moved to another network
 * with the same address range, where unrelated hosts have our peers' addresses. After a boot, and
 * whenever it loses its carrier or its address, a node therefore neither sends nor accepts
 * unencrypted pod traffic until it has a connection to a member without address translation.
 */
#include "core/route/private.h"

static void set_proven(struct route_ctx *ctx, bool proven)
{
	ctx->node->lan_proven = proven;
	route_underlay_changed(ctx);
}

/* If the kernel has routes that allow unencrypted traffic, the previous agent process has already
 * verified the network. */
void lan_start(struct route_ctx *ctx, const struct start *start)
{
	for (size_t i = 0; i < start->n_routes; i++)
		ctx->node->lan_proven |= !start->routes[i].sealed;
}

void lan_address_lost(struct route_ctx *ctx)
{
	if (ctx->node->lan_proven && ctx->view->n_attached > 1)
		out_log(ctx->out, TRACE_INFO,
			"this node may be on another network now -> no unencrypted traffic until "
			"a member reaches it directly");
	ctx->nat.public_node = (struct uid){ 0 };
	set_proven(ctx, false);
}

/* Whether the peer is, or may be, behind NAT. Reaching such a peer without address translation
 * would prove only that we are on its LAN, not that we are on the cluster's private network. */
static bool is_outside(const struct route_ctx *ctx, const struct conn *conn,
		       const struct message *message)
{
	const struct member *member = members_by_uid(&ctx->member->members, &conn->uid);

	if (message->type == MESSAGE_HELLO)
		return message->hello.behind_nat;
	return !member || member->behind_nat;
}

void lan_heard(struct route_ctx *ctx, const struct conn *conn, const struct message *message)
{
	if (ctx->node->lan_proven || !ctx->node->underlay.have || !conn->greeted ||
	    conn->standing == STANDING_STRANGER)
		return;
	if (conn->is_direct && endpoint_ip(&conn->remote).len == ctx->node->underlay_len &&
	    !is_outside(ctx, conn, message))
		set_proven(ctx, true);
}

/* Whether unencrypted pod traffic is allowed. A node with --advertise needs no proof: the operator
 * has declared that its address is translated, so it might never have an untranslated
 * connection. */
bool lan_allows_clear_text(const struct route_ctx *ctx)
{
	return ctx->node->lan_proven || ctx->node->underlay.advertised.len > 0;
}
