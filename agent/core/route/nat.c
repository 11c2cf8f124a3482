/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the WireGuard endpoint of a peer when either node is behind NAT (protocol.md 3.16).
 * member/hello.c notices the NAT.
 *
 * Our nftables rules let direct echoes leave and arrive at WireGuard's own port. So they use the
 * routers' mappings that WireGuard will use. They show us our outer port, open both routers, and
 * prove the path, while pods' packets still go through the relay.
 */
#include "core/route/private.h"

enum {
	OBSERVE_MS = 5000,
	PAUSE_MS = 40000, /* Linux forgets an unanswered mapping after 30 s */
	PAUSE_EVERY_MS = 60000,
};

bool nat_separates(const struct route_ctx *ctx, const struct uid *peer)
{
	const struct member *member = members_by_uid(&ctx->member->members, peer);

	return member && (member->behind_nat || ctx->relays.behind_nat);
}

struct endpoint nat_endpoint_of(const struct route_ctx *ctx, const struct uid *peer)
{
	const struct member *member = members_by_uid(&ctx->member->members, peer);
	const struct wg_pair *pair = wg_find_pair(&ctx->wg, peer);
	struct member_body body;
	bool is_outside;

	if (!member || !pair)
		return (struct endpoint){ 0 };
	if (pair->endpoint.ip_len && nat_separates(ctx, peer))
		return pair->endpoint;
	gossip_body(ctx->member, member, &body);
	is_outside = ctx->relays.behind_nat && !body.behind_nat && body.outer.ip_len;
	return endpoint_at(is_outside ? endpoint_ip(&body.outer) : body.vtep_ip, body.wg.key.port);
}

/* When two nodes of one home race for a port, the router may give us another one towards the peer
 * than our record names. Echoes without a pause would keep that mapping alive for ever. */
bool nat_pauses(const struct route_ctx *ctx, const struct relay_pair *pair,
		const struct member *peer)
{
	return peer->behind_nat && ctx->relays.behind_nat && pair->via.relayed && !pair->direct &&
	       instant_diff_ms(ctx->out->now, ctx->node->started_at) % PAUSE_EVERY_MS < PAUSE_MS;
}

/* A router that chooses random ports shows the right one only in the peer's own echo. Any member
 * could forge that echo, so the address must be the one in the peer's record. */
void nat_send_to_each_endpoint(struct route_ctx *ctx, const struct path_ends *ends,
			       struct endpoint seen_at, struct datagram echo)
{
	const struct conn *conn = conns_up_with(&ctx->member->conns, &ends->member->uid);
	struct ip seen = endpoint_ip(&seen_at), outer;
	struct member_body body;

	gossip_body(ctx->member, ends->member, &body);
	outer = endpoint_ip(&body.outer);
	echo.underlay = endpoint_at(body.vtep_ip, body.wg.key.port);
	relay_echo_send(ctx, ends, echo);
	if (!outer.len || !nat_separates(ctx, &ends->member->uid))
		return;
	echo.underlay = body.outer;
	/* A member may have told the peer a false outer address. Our own dial is better
	 * evidence. */
	if (conn && conn->translated)
		echo.underlay = endpoint_at(endpoint_ip(&conn->remote), body.wg.key.port);
	relay_echo_send(ctx, ends, echo);
	echo.underlay = seen_at;
	if (ip_eq(&seen, &outer) && seen_at.port != body.outer.port)
		relay_echo_send(ctx, ends, echo);
}

/* The first reply of a tick counts, which within one home comes from the private address. */
void nat_endpoint_answered(struct route_ctx *ctx, const struct uid *peer, struct endpoint at)
{
	struct wg_pair *pair = wg_find_pair(&ctx->wg, peer);

	if (!pair || !at.ip_len || !nat_separates(ctx, peer) || endpoint_eq(&pair->endpoint, &at))
		return;
	pair->endpoint = at;
	ctx->relays.changed = true;
}

/* ---- this node */

void nat_observed(struct route_ctx *ctx, struct endpoint outer)
{
	struct ip ip = endpoint_ip(&outer);

	if (!ip_is_host(&ip) || !outer.port || endpoint_eq(&ctx->node->outer, &outer))
		return;
	ctx->node->outer = outer;
	gossip_self_changed(ctx->member);
}

/* We ask the same neighbour each time, because some routers show another port to each. */
static void observe_self(struct route_ctx *ctx)
{
	struct datagram echo = { DATAGRAM_ECHO, .echo = ECHO_OBSERVE };
	struct path_ends ends;

	FOR_EACH_CONN (conn, &ctx->member->conns) {
		if (conn->state != CONN_UP || !conn->translated ||
		    !path_ends_find(ctx, &conn->uid, &ends))
			continue;
		echo.underlay = nat_endpoint_of(ctx, &conn->uid);
		relay_echo_send(ctx, &ends, echo);
		ctx->relays.observe_at = instant_add_ms(ctx->out->now, OBSERVE_MS);
		return;
	}
}

/* A cloud machine that has joined by a private address is never seen from outside, so homes could
 * not find it. An echo to a neighbour's public address passes our own one-to-one NAT. */
static void observe_self_in_cloud(struct route_ctx *ctx)
{
	struct datagram echo = { DATAGRAM_ECHO, .echo = ECHO_OBSERVE };
	struct member_body body;
	struct path_ends ends;

	ctx->relays.observe_at = instant_add_ms(ctx->out->now, OBSERVE_MS);
	FOR_EACH_CONN (conn, &ctx->member->conns) {
		if (conn->state != CONN_UP || !path_ends_find(ctx, &conn->uid, &ends))
			continue;
		gossip_body(ctx->member, ends.member, &body);
		echo.underlay = body.outer;
		if (body.outer.ip_len && !body.behind_nat)
			relay_echo_send(ctx, &ends, echo);
	}
}

void nat_run(struct route_ctx *ctx)
{
	if (ctx->relays.behind_nat != node_is_behind_nat(ctx->node)) {
		ctx->relays.behind_nat = !ctx->relays.behind_nat;
		ctx->relays.observe_at = ctx->out->now;
		wg_address_changed(ctx);
		route_underlay_changed(ctx);
		route_node_changed(ctx);
	}
	if (!instant_reached(ctx->out->now, ctx->relays.observe_at))
		return;
	if (ctx->relays.behind_nat)
		observe_self(ctx);
	else if (!ctx->node->outer.ip_len && !ctx->node->underlay.advertised.len)
		observe_self_in_cloud(ctx);
}

struct instant nat_deadline(const struct route_ctx *ctx)
{
	return ctx->member->conns.n > 0 ? out_lazy_deadline(ctx->out, ctx->relays.observe_at)
					: instant_never();
}
