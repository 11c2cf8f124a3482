/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds a peer's WireGuard endpoint when either node is behind NAT (protocol.md 3.16). The NAT
 * itself is detected in member/hello.c.
 *
 * Our nftables rules let the agent send and receive "bare" (unencapsulated) datagrams on
 * WireGuard's own port, so these use the same NAT mappings as WireGuard. With them we discover our
 * external port, punch holes in both NATs and test the path, while pod traffic still goes through
 * the relay.
 */
#include "core/route/private.h"

enum { OBSERVE_MS = 5000, OBSERVE_AGAIN_MS = 20000 };

bool nat_separates(const struct route_ctx *ctx, const struct uid *peer)
{
	const struct member *member = members_by_uid(&ctx->member->members, peer);

	return member && (member->behind_nat || ctx->nat.is_behind);
}

bool nat_hides_both(const struct route_ctx *ctx, const struct uid *peer)
{
	const struct member *member = members_by_uid(&ctx->member->members, peer);

	return member && member->behind_nat && ctx->nat.is_behind;
}

struct endpoint nat_other_endpoint(const struct route_ctx *ctx, const struct member_body *peer)
{
	bool is_usable = node_source_ip(ctx->node, peer->other_ip.len).len && peer->wg.key.port;

	return is_usable ? endpoint_at(peer->other_ip, peer->wg.key.port) : (struct endpoint){ 0 };
}

/* IPv6 has no NAT, so both nodes know the right endpoint even if a firewall stands in between. */
enum path_slot nat_first_slot(const struct route_ctx *ctx, const struct member_body *peer)
{
	if (peer->vtep_ip.len != ctx->node->underlay_len && peer->wg.key.port) {
		if (nat_other_endpoint(ctx, peer).ip_len)
			return SLOT_OTHER_FAMILY;
		return ctx->node->underlay.other_ip.len ? SLOT_DIRECT : SLOT_NONE;
	}
	if (peer->vtep_ip.len == 16)
		return SLOT_DIRECT;
	if (ctx->nat.is_behind && peer->behind_nat && ctx->settings->probe_port &&
	    peer->answers_probes)
		return SLOT_NONE;
	return ctx->nat.is_behind && !peer->behind_nat && peer->outer.ip_len ? SLOT_OUTER
									     : SLOT_DIRECT;
}

/* Returns the peer's WireGuard endpoint as seen from the internet. A peer that has an external
 * address but is not marked as behind NAT is on a cloud's one-to-one NAT. That preserves ports, so
 * we use the port on which its WireGuard listens. */
struct endpoint nat_outer_endpoint(const struct member_body *peer)
{
	if (peer->behind_nat || !peer->outer.ip_len)
		return peer->outer;
	return endpoint_at(endpoint_ip(&peer->outer), peer->wg.key.port);
}

struct endpoint nat_first_endpoint(const struct route_ctx *ctx, const struct member *peer)
{
	struct member_body body;

	gossip_body(ctx->member, peer, &body);
	if (nat_first_slot(ctx, &body) == SLOT_OUTER)
		return nat_outer_endpoint(&body);
	if (nat_first_slot(ctx, &body) == SLOT_OTHER_FAMILY)
		return nat_other_endpoint(ctx, &body);
	return endpoint_at(body.vtep_ip, body.wg.key.port);
}

/*
 * ---- sharing a home with the node whose ports are forwarded
 *
 * All nodes send from the same port, and a router gives its mapping to whoever sends first. After
 * a restart of the router that could be us. A distant home's packets for the forwarded port would
 * then come here, and that home would lose its only public node. So we leave the internet to that
 * node, which relays for us across the LAN.
 */

/* Whether we have no way to the internet but the router that has this address. From inside a home,
 * we learn no outer address at all, or the router's own, or its address on the LAN. */
static bool is_inside(const struct route_ctx *ctx, struct ip router)
{
	struct ip own = endpoint_ip(&ctx->node->outer);

	if (!ip_is_private(&ctx->node->underlay.ip) || ctx->node->underlay.advertised.len)
		return false;
	if (!ctx->nat.is_behind)
		return !own.len;
	return ip_is_private(&own) || ip_eq(&own, &router);
}

static void set_public_node(struct route_ctx *ctx, struct uid node)
{
	if (uid_eq(&node, &ctx->nat.public_node))
		return;
	ctx->nat.public_node = node;
	for (size_t i = 0; i < ctx->peers.n; i++)
		paths_refresh(ctx, ctx->peers.items[i]);
}

/* We keep a public node whose address changes, since that is when the mappings are at stake. */
void nat_follow_record(struct route_ctx *ctx, const struct uid *uid, const struct member_body *body)
{
	struct ip outer = body ? endpoint_ip(&body->outer) : (struct ip){ 0 };
	bool is_own = uid_eq(uid, &ctx->settings->uid);
	bool is_public = body && !body->behind_nat && ip_is_public(&outer);

	/* A new connection tells us our outer address, but leaves the port to a guess. */
	if (is_own && body && !endpoint_eq(&body->outer, &ctx->nat.observed))
		ctx->nat.observe_at =
			instant_min(ctx->nat.observe_at, route_in_ms(ctx, OBSERVE_MS / 10));
	if (is_own ? is_public : uid_eq(uid, &ctx->nat.public_node) && (!body || body->behind_nat))
		set_public_node(ctx, (struct uid){ 0 });
	else if (!is_own && is_public && uid_is_zero(&ctx->nat.public_node) &&
		 is_inside(ctx, outer))
		set_public_node(ctx, *uid);
}

bool nat_is_reserved(const struct route_ctx *ctx, const struct endpoint *to)
{
	struct ip ip = endpoint_ip(to);

	return !uid_is_zero(&ctx->nat.public_node) && ip.len == 4 && ip_is_public(&ip);
}

/* ---- discovering this node's external address */

/* Whether our question to a neighbour's public address has turned round in our common router. A
 * node that is not behind NAT would pass for a public one if it announced such an address. */
static bool is_hairpin(const struct route_ctx *ctx, const struct datagram *answer)
{
	struct ip seen = endpoint_ip(&answer->seen_at), asked = endpoint_ip(&answer->remote);

	return !ctx->nat.is_behind &&
	       (ip_eq(&seen, &asked) || (ip_is_private(&seen) && ip_is_public(&asked)));
}

void nat_received(struct route_ctx *ctx, const struct path_ends *ends,
		  const struct datagram *datagram)
{
	struct ip ip = endpoint_ip(&datagram->seen_at);

	if (datagram->via != VIA_BARE)
		return;
	if (datagram->type == DATAGRAM_ENDPOINT_ASK) {
		channel_send(ctx, ends,
			     (struct datagram){ DATAGRAM_ENDPOINT_ANSWER,
						.seen_at = datagram->remote, .via = VIA_BARE,
						.remote = datagram->remote });
	} else if (uid_eq(&ends->member->uid, &ctx->nat.asked) && ip_is_host(&ip) &&
		   datagram->seen_at.port && !is_hairpin(ctx, datagram)) {
		if (!endpoint_eq(&ctx->node->outer, &datagram->seen_at))
			gossip_self_changed(ctx->member);
		ctx->node->outer = ctx->nat.observed = datagram->seen_at;
		ctx->nat.asked = (struct uid){ 0 };
		ctx->nat.observe_at = route_in_ms(ctx, OBSERVE_AGAIN_MS);
	}
}

/* We learn our external address by asking a connected peer where our datagrams come from. Returns
 * the endpoint at which to ask this peer, or an empty one if it cannot see that address. A cloud
 * machine that joined over a private address asks at the peer's public address, so that the request
 * passes through its own one-to-one NAT. */
static struct endpoint find_observer(const struct route_ctx *ctx, const struct conn *conn,
				     const struct member *member)
{
	struct member_body body;

	gossip_body(ctx->member, member, &body);
	if (ctx->nat.is_behind && conn->translated)
		return nat_first_endpoint(ctx, member);
	return ctx->nat.is_behind || body.behind_nat ? (struct endpoint){ 0 } : body.outer;
}

/* Asks a peer for our external address and port. We always ask the first suitable peer: some
 * routers map us to a different port for each destination, so asking different peers would keep
 * changing the endpoint that we publish. */
static void observe_self(struct route_ctx *ctx)
{
	struct datagram ask = { DATAGRAM_ENDPOINT_ASK, .via = VIA_BARE };
	struct path_ends ends;

	FOR_EACH_CONN (conn, &ctx->member->conns)
		if (!ask.remote.ip_len && conn->state == CONN_UP &&
		    path_ends_find(ctx, &conn->uid, &ends))
			ask.remote = find_observer(ctx, conn, ends.member);
	if (ask.remote.ip_len || !ctx->nat.is_behind)
		ctx->nat.observe_at = route_in_ms(ctx, OBSERVE_MS);
	if (!ask.remote.ip_len)
		return;
	ctx->nat.asked = ends.member->uid;
	channel_send(ctx, &ends, ask);
}

void nat_run(struct route_ctx *ctx)
{
	if (ctx->nat.is_behind != node_is_behind_nat(ctx->node)) {
		ctx->nat.is_behind = !ctx->nat.is_behind;
		ctx->nat.observe_at = ctx->out->now;
		ctx->nat.public_node = (struct uid){ 0 };
		wg_address_changed(ctx);
		peers_follow_all(ctx);
		route_underlay_changed(ctx);
		route_node_changed(ctx);
	}
	if (!instant_reached(ctx->out->now, ctx->nat.observe_at) || ctx->node->underlay_len != 4)
		return;
	if (ctx->nat.is_behind || (!ctx->node->outer.ip_len && !ctx->node->underlay.advertised.len))
		observe_self(ctx);
}

struct instant nat_deadline(const struct route_ctx *ctx)
{
	return ctx->member->conns.n > 0 ? out_lazy_deadline(ctx->out, ctx->nat.observe_at)
					: instant_never();
}
