/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the candidate paths by which a peer could be reached, and describes the chosen one for the
 * kernel. A path is native (without encapsulation), direct to one of the peer's addresses, or
 * through a relay. Each has a fixed slot in peer->paths. */
#include "core/route/private.h"

void paths_clear(struct peer *peer, enum path_slot slot)
{
	peer->paths[slot] = (struct path){ 0 };
	probe_forget(peer, slot);
}

/* Sets the addresses of a direct path. If they have changed, it counts as a new path and its probe
 * results are discarded. Returns true in that case. */
static bool set_direct(struct peer *peer, enum path_slot slot, struct ip vtep, struct endpoint wg)
{
	struct path *path = &peer->paths[slot];

	if (path->kind && ip_eq(&path->vtep, &vtep) && endpoint_eq(&path->wg, &wg))
		return false;
	paths_clear(peer, slot);
	if (vtep.len || wg.ip_len)
		*path = (struct path){ PATH_KIND_DIRECT, .vtep = vtep, .wg = wg };
	return path->kind;
}

static enum path_slot find_endpoint(const struct peer *peer, const struct endpoint *at)
{
	for (enum path_slot slot = SLOT_DIRECT; slot <= SLOT_SEEN; slot++)
		if (endpoint_eq(&peer->paths[slot].wg, at))
			return slot;
	return SLOT_NONE;
}

enum path_slot paths_learn_endpoint(struct route_ctx *ctx, struct peer *peer, struct endpoint at)
{
	if (!find_endpoint(peer, &at) && nat_separates(ctx, &peer->uid)) {
		set_direct(peer, SLOT_SEEN, (struct ip){ 0 }, at);
		route_member_changed(ctx, &peer->uid);
	}
	return find_endpoint(peer, &at);
}

/* An agent that has just restarted announces its own port, until it has asked for the router's. If
 * the path in use works with another port, we stay with that. */
static bool is_guess(const struct peer *peer, const struct member_body *body)
{
	const struct path *path = &peer->paths[SLOT_OUTER];
	struct ip known = endpoint_ip(&path->wg), announced = endpoint_ip(&body->outer);

	return peer->chosen == SLOT_OUTER && peer->verdict.state != PATH_UNREACHABLE &&
	       body->behind_nat && body->outer.port == body->wg.key.port &&
	       ip_eq(&known, &announced);
}

static void list_direct(struct route_ctx *ctx, struct peer *peer, const struct member_body *body)
{
	struct ip outer = endpoint_ip(&body->outer), own = endpoint_ip(&ctx->node->outer);
	struct endpoint outer_wg = nat_outer_endpoint(body);
	bool has_nat = nat_separates(ctx, &peer->uid);
	enum path_slot seen;

	if (ctx->settings->native_routing && !mac_is_zero(&peer->nic) &&
	    !ctx->native_routing.is_front && !wg_is_used(ctx, &peer->uid))
		peer->paths[SLOT_NATIVE].kind = PATH_KIND_NATIVE;
	else
		paths_clear(peer, SLOT_NATIVE);
	set_direct(peer, SLOT_DIRECT, body->vtep_ip, endpoint_at(body->vtep_ip, body->wg.key.port));
	set_direct(peer, SLOT_OTHER_FAMILY, (struct ip){ 0 }, nat_other_endpoint(ctx, body));
	if (!has_nat || nat_is_reserved(ctx, &outer_wg))
		paths_clear(peer, SLOT_OUTER);
	/* An agent that restarts while the public node is down cannot learn its outer endpoint. */
	else if ((outer_wg.ip_len || peer->chosen != SLOT_OUTER) && !is_guess(peer, body) &&
		 set_direct(peer, SLOT_OUTER, (struct ip){ 0 }, outer_wg))
		punch_anew(peer);
	seen = find_endpoint(peer, &peer->paths[SLOT_SEEN].wg);
	if (peer->chosen == SLOT_SEEN)
		peer->chosen = seen;
	if (!has_nat || seen != SLOT_SEEN || nat_is_reserved(ctx, &peer->paths[SLOT_SEEN].wg))
		paths_clear(peer, SLOT_SEEN);
	peer->shares_home = outer.len && ip_eq(&outer, &own);
}

/* Updates the addresses of a relayed path, or removes it if the relay is no longer usable. Just
 * after a restart we may not have heard from the relay yet, and the path then keeps the addresses
 * that we found in the kernel. */
static void follow_relay(struct route_ctx *ctx, struct peer *peer, enum path_slot slot)
{
	struct path *path = &peer->paths[slot];
	struct path_ends relay;

	if (!relay_fits(ctx, &peer->uid, &path->relay)) {
		paths_clear(peer, slot);
	} else if (path_ends_find(ctx, &path->relay, &relay)) {
		path->wg = endpoint_at(ip_from4(relay.peer_ip), relay_port_of(peer->block));
		path->vtep = wg_is_used(ctx, &path->relay) ? (struct ip){ 0 }
							   : members_vtep(relay.member);
	}
}

void paths_refresh(struct route_ctx *ctx, struct peer *peer)
{
	const struct member *member = members_by_uid(&ctx->member->members, &peer->uid);
	struct member_body body;
	enum path_slot first;

	if (!member)
		return;
	gossip_body(ctx->member, member, &body);
	if (body.overlay_ip && peer->block != path_ends_block_of(ctx, body.overlay_ip)) {
		peer->block = path_ends_block_of(ctx, body.overlay_ip);
		if (peer_is_relayed(peer))
			gossip_self_changed(ctx->member);
	}
	peer->nonce = body.nonce;
	list_direct(ctx, peer, &body);
	for (enum path_slot slot = SLOT_RELAY; slot < SLOTS; slot++)
		if (peer->paths[slot].kind)
			follow_relay(ctx, peer, slot);
	first = nat_first_slot(ctx, &body);
	if (peer->has_moved && !peer->paths[peer->chosen].kind)
		move_to_slot(ctx, peer, first ?: SLOT_DIRECT);
	if (!peer->has_moved)
		peer->chosen = first;
	peer->has_moved = peer->chosen != first;
	/* sizes.mtu holds a limit that probing has found below the interfaces' MTUs, or 0 if there
	 * is none. After a restart it is copied from the kernel's route, whose MTU may be low
	 * merely because the peer's interface has a low MTU. Clear it in that case, or we would
	 * report that the path drops large packets. */
	if (ctx->node->underlay.have && member->mtu &&
	    peer->route.sizes.mtu >= paths_full_size(ctx, member, &peer->paths[peer->chosen]))
		peer->route.sizes.mtu = 0;
	route_member_changed(ctx, &peer->uid);
}

void paths_refresh_through(struct route_ctx *ctx, const struct uid *relay)
{
	for (size_t i = 0; i < ctx->peers.n; i++)
		if (paths_find_relay(ctx->peers.items[i], relay))
			paths_refresh(ctx, ctx->peers.items[i]);
}

/* ---- finding paths, and identifying them in probes */

enum path_slot paths_spare_slot(const struct peer *peer)
{
	if (peer->chosen >= SLOT_RELAY)
		return peer->chosen == SLOT_RELAY ? SLOT_OTHER_RELAY : SLOT_RELAY;
	return peer->paths[SLOT_OTHER_RELAY].kind ? SLOT_OTHER_RELAY : SLOT_RELAY;
}

struct path_name paths_name(const struct route_ctx *ctx, const struct path *path)
{
	struct path_name name = { path->kind };

	if (path->kind == PATH_KIND_RELAYED)
		name.relay = (uint16_t)nexthops_first_of(&ctx->forwarding.nexthops, &path->relay);
	return name;
}

enum path_slot paths_find_relay(const struct peer *peer, const struct uid *relay)
{
	for (enum path_slot slot = SLOT_RELAY; slot < SLOTS; slot++)
		if (peer->paths[slot].kind && uid_eq(&peer->paths[slot].relay, relay))
			return slot;
	return SLOT_NONE;
}

enum path_slot paths_find(const struct route_ctx *ctx, const struct peer *peer,
			  struct path_name name)
{
	enum path_slot slot = name.kind == PATH_KIND_NATIVE ? SLOT_NATIVE : SLOT_DIRECT;

	if (name.kind == PATH_KIND_RELAYED && name.relay < ctx->view->n_blocks)
		return paths_find_relay(peer, &ctx->view->blocks[name.relay].owner);
	return name.kind && peer->paths[slot].kind == name.kind ? slot : SLOT_NONE;
}

bool paths_are_apart(const struct route_ctx *ctx, const struct uid *uid)
{
	const struct member *member = members_by_uid(&ctx->member->members, uid);

	return member && (nat_separates(ctx, uid) ||
			  (member->vtep_len && member->vtep_len != ctx->node->underlay_len));
}

bool paths_lack_family(const struct route_ctx *ctx, const struct member *member)
{
	const struct peer *peer = peers_find(&ctx->peers, &member->uid);

	return ctx->node->underlay.have && member->vtep_len &&
	       member->vtep_len != ctx->node->underlay_len &&
	       (!wg_is_used(ctx, &member->uid) || (peer && peer->chosen == SLOT_NONE));
}

/* ---- MTUs and endpoints for the kernel */

bool paths_cross_internet(const struct route_ctx *ctx, const struct uid *uid)
{
	return wg_is_used(ctx, uid) &&
	       (nat_separates(ctx, uid) || wg_pair_is_public(ctx, wg_find_pair(&ctx->wg, uid)));
}

/* A relayed WireGuard packet is encapsulated twice, because it travels inside the tunnels to and
 * from the relay. */
uint32_t paths_mtu(const struct route_ctx *ctx, const struct uid *uid, enum path_kind kind,
		   uint32_t mtu)
{
	if (mtu > PATH_MTU_INTERNET && paths_cross_internet(ctx, uid))
		mtu = PATH_MTU_INTERNET;
	if (kind != PATH_KIND_RELAYED || !wg_is_used(ctx, uid))
		return mtu;
	if (mtu > wg_device_mtu(ctx))
		mtu = wg_device_mtu(ctx);
	return node_transport_mtu(mtu, 4, TRANSPORT_WG) / 16 * 16;
}

uint16_t paths_full_size(const struct route_ctx *ctx, const struct member *peer,
			 const struct path *path)
{
	uint32_t mtu = peer->mtu < ctx->node->underlay.mtu ? peer->mtu : ctx->node->underlay.mtu;
	enum transport transport = wg_transport_to(ctx, &peer->uid);
	bool may_use_ipv6 = ctx->node->underlay.other_ip.len == 16 &&
			    paths_cross_internet(ctx, &peer->uid);
	uint32_t size = node_transport_mtu(mtu, may_use_ipv6 ? 16 : peer->vtep_len, transport);

	/* WireGuard pads packets to a multiple of 16 bytes, up to the MTU of the sender's device.
	 * If the nodes' MTUs differ, padding by the node with the higher MTU could make a packet
	 * too large for the other, so round down to a size that needs no padding. */
	if (transport == TRANSPORT_WG && (peer->mtu != ctx->node->underlay.mtu || may_use_ipv6))
		size -= size % 16;
	size = paths_mtu(ctx, &peer->uid, path->kind, size);
	return size > DATAGRAM_SIZE_MIN ? (uint16_t)size : DATAGRAM_SIZE_MIN;
}

struct want_via paths_via(const struct route_ctx *ctx, const struct uid *uid)
{
	const struct member *member = members_by_uid(&ctx->member->members, uid);
	const struct peer *peer = peers_find(&ctx->peers, uid);
	struct want_via via = { .roams = member && member->behind_nat };

	if (peer)
		via.spare = peer->paths[paths_spare_slot(peer)].vtep;
	if (peer_is_relayed(peer))
		via.relay = peer->paths[peer->chosen].vtep;
	if ((peer && peer->chosen > SLOT_DIRECT) || paths_are_apart(ctx, uid))
		via.wg = peer ? peer->paths[peer->chosen].wg : nat_first_endpoint(ctx, member);
	return via;
}
