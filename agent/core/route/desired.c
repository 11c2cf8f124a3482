/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Computes the desired kernel state: one FDB entry and one neighbour entry for each peer, routes to
 * its blocks, unreachable routes for the range and our own blocks, this node's overlay address, and
 * what each pod needs. The result is emitted as an ACTION_FORWARD, which io/dataplane compares with
 * the kernel.
 *
 * Other modules call a route_*_changed() function when an input changes. If a peer's nexthop stays
 * the same, no action is emitted. Most updates cover only the peers; a "full update" also lists all
 * pods.
 */
#include "core/route/private.h"

#include "weft/net.h"

/* ---- nexthops and routes to peers */

/* Returns the lower of the MTU that the peer announces and the one that our probes have found. A
 * malicious peer could announce a tiny MTU, so the value applies only to the routes to that peer,
 * and is raised to at least PATH_MTU_MIN. */
uint16_t route_mtu_to(const struct route_ctx *ctx, const struct uid *uid)
{
	const struct member *member = members_by_uid(&ctx->member->members, uid);
	const struct peer *peer = peers_find(&ctx->peers, uid);
	uint16_t learnt = peer ? peer->route.sizes.mtu : 0, announced;

	if (learnt && learnt < PATH_MTU_MIN)
		learnt = PATH_MTU_MIN;
	if (!member || member->mtu == 0)
		return learnt;
	announced = (uint16_t)paths_mtu(
		ctx, uid, peer ? peer->paths[peer->chosen].kind : PATH_KIND_DIRECT,
		node_transport_mtu(member->mtu, member->vtep_len, wg_transport_to(ctx, uid)));
	/* The MTU of our WireGuard device leaves no room for the longer header of IPv6. */
	if (peer && ctx->node->underlay.other_ip.len == 16 && wg_is_used(ctx, uid))
		announced = paths_full_size(ctx, member, &peer->paths[peer->chosen]);
	if (announced < PATH_MTU_MIN)
		announced = PATH_MTU_MIN;
	return learnt != 0 && learnt < announced ? learnt : announced;
}

static void close_tunnel(struct nexthop_transport *transport)
{
	if (transport->transport == TRANSPORT_TUNNEL)
		transport->transport = TRANSPORT_NONE;
	transport->sealed = true;
	transport->standby = false;
}

/* Updates a peer's nexthop. It gets an underlay address only if the ledger lists it as a member. A
 * node must not gain access to the tunnel merely by announcing itself to other agents. */
static void follow_row(const struct route_ctx *ctx, struct nexthops *nexthops,
		       const struct peer_row *row)
{
	bool reachable = row->status == PEER_ATTACHED && !uid_eq(&row->uid, &ctx->settings->uid);
	struct ip dst = members_underlay_ip(&ctx->member->members, &row->uid);
	const struct peer *peer = peers_find(&ctx->peers, &row->uid);
	struct nexthop_transport transport = wg_pair_nexthop(wg_find_pair(&ctx->wg, &row->uid));

	/* If the peer claims our own underlay address, ignore the address: VXLAN packets sent there
	 * would loop back to us. The exception is an encrypted pair separated by NAT, where both
	 * nodes may well have the same private address and no VXLAN packets are sent. */
	if (ip_eq(&dst, &ctx->node->underlay.ip) &&
	    !(transport.sealed && nat_separates(ctx, &row->uid)))
		dst = (struct ip){ 0 };
	if (reachable && !lan_allows_clear_text(ctx) &&
	    (dst.len > 0 || nexthops_was_routed(&ctx->forwarding.nexthops, &row->uid)))
		close_tunnel(&transport);
	/* Do not configure the WireGuard peer until there is a path. Its first handshake would be
	 * lost, and WireGuard retries only after 5 s. */
	if (peer && peer->chosen == SLOT_NONE)
		transport.wg = (struct want_wg_peer){ 0 };
	transport.via = paths_via(ctx, &row->uid);
	nexthops->dst_len = ctx->node->underlay_len;
	nexthops_set_peer(nexthops, &row->uid, reachable ? dst : (struct ip){ 0 });
	/* Forget that we had routes to a peer that has left. A peer with existing routes may stay
	 * unencrypted while it switches to WireGuard, and one that rejoins must not get that grace
	 * period. */
	if (!reachable)
		nexthops_note_routed(nexthops, &row->uid, false);
	nexthops_set_mtu(nexthops, &row->uid, reachable ? route_mtu_to(ctx, &row->uid) : 0);
	nexthops_set_native(
		nexthops, &row->uid, peer && !transport.sealed ? peer->nic : (struct mac){ 0 },
		peer && peer->chosen == SLOT_NATIVE && transport.transport == TRANSPORT_TUNNEL);
	nexthops_set_transport(nexthops, &row->uid, &transport);
}

void route_member_changed(struct route_ctx *ctx, const struct uid *uid)
{
	const struct peer_row *row = ledger_peer_by_uid(ctx->view, uid);

	if (row)
		follow_row(ctx, &ctx->forwarding.nexthops, row);
}

/* Removes peers that have vanished from the ledger, as happens when a new node takes over the name
 * of one that has left. The ledger does not record which ID has vanished, so we must search for
 * it. */
static void remove_rowless(struct route_ctx *ctx)
{
	struct nexthops *nexthops = &ctx->forwarding.nexthops;

	for (size_t i = 0; nexthops->n > ctx->view->n_peers; i++) {
		struct uid uid = nexthops->peers[i % nexthops->n].uid;

		if (ledger_peer_by_uid(ctx->view, &uid))
			continue;
		nexthops_remove_peer(nexthops, &uid);
		ctx->forwarding.n_rowless++;
	}
}

static void follow_block(const struct ledger *view, struct nexthops *nexthops, uint32_t block)
{
	bool owned = block < view->n_blocks && view->blocks[block].state == BLOCK_OWNED;

	if (block < nexthops->n_blocks)
		nexthops_set_block(nexthops, block, owned ? &view->blocks[block].owner : NULL);
}

static void follow_all(const struct route_ctx *ctx, struct nexthops *nexthops)
{
	for (struct ledger_walk walk = ledger_walk_after(ctx->view, 0);
	     ledger_walk_next(ctx->view, &walk);)
		if (walk.peer)
			follow_row(ctx, nexthops, walk.peer);
	for (uint32_t block = 0; block < nexthops->n_blocks; block++)
		follow_block(ctx->view, nexthops, block);
}

/* Applies the ledger changes after version `after`. Peers come first, because a block refers to its
 * owner's nexthop. */
static void follow_changes(const struct route_ctx *ctx, struct nexthops *nexthops, uint64_t after)
{
	const struct ledger *view = ctx->view;
	struct ledger_walk peers = ledger_walk_after(view, after), blocks = peers;

	while (ledger_walk_next(view, &peers))
		if (peers.peer)
			follow_row(ctx, nexthops, peers.peer);
	while (ledger_walk_next(view, &blocks))
		if (!blocks.peer)
			follow_block(view, nexthops, blocks.block);
}

void route_view_changed(struct route_ctx *ctx, bool is_behind)
{
	struct forwarding *forwarding = &ctx->forwarding;

	if (forwarding->generation == ctx->view->generation)
		follow_changes(ctx, &forwarding->nexthops, forwarding->version);
	else
		follow_all(ctx, &forwarding->nexthops);
	remove_rowless(ctx);
	if (!forwarding->peers_known)
		route_node_changed(ctx);
	forwarding->peers_known |= GUARD(backup_not_behind, !is_behind);
	forwarding->version = ctx->view->version;
	forwarding->generation = ctx->view->generation;
	if (ctx->n_found > 0)
		route_resume(ctx);
	wg_view_changed(ctx);
	native_routing_view_changed(ctx);
}

void route_range_changed(struct route_ctx *ctx)
{
	struct nexthops *nexthops = &ctx->forwarding.nexthops;

	nexthops_done(nexthops);
	nexthops_init(nexthops, &ctx->settings->uid, ctx->settings->range);
	follow_all(ctx, nexthops);
	route_node_changed(ctx);
}

void route_underlay_changed(struct route_ctx *ctx)
{
	if (ctx->forwarding.begun)
		follow_all(ctx, &ctx->forwarding.nexthops);
}

bool route_is_sound(const struct route_ctx *ctx)
{
	struct nexthops fresh;
	bool sound;

	if (!ctx->forwarding.begun)
		return true;
	nexthops_init(&fresh, &ctx->settings->uid, ctx->settings->range);
	follow_all(ctx, &fresh);
	sound = nexthops_equal(&fresh, &ctx->forwarding.nexthops);
	nexthops_done(&fresh);
	return sound;
}

/* ---- this node's pods, devices and addresses */

static bool isolates(const struct route_ctx *ctx, uint32_t ip)
{
	return RULE(lost_block_isolated, !ipam_may_own(ctx->ipam, ip));
}

static bool isolates_any(const struct route_ctx *ctx)
{
	bool any = false;

	for (size_t i = 0; i < ctx->ipam->pods.n; i++)
		any |= isolates(ctx, ctx->ipam->pods.items[i]->ip);
	for (size_t i = 0; i < ctx->ipam->pods.n_left; i++)
		any |= isolates(ctx, ctx->ipam->pods.left[i].end.ip);
	return any;
}

static void add_pods(struct route_ctx *ctx, struct forward *forward)
{
	size_t n = ctx->ipam->pods.n + ctx->ipam->pods.n_left;
	struct want_pod *pods = out_alloc(ctx->out, (n + 1) * sizeof(*pods));

	for (size_t i = 0; i < ctx->ipam->pods.n; i++) {
		const struct pod *pod = ctx->ipam->pods.items[i];
		struct want_pod *want = &pods[forward->n_pods];

		if (pod->state != POD_ATTACHING && pod->state != POD_UP)
			continue;
		memcpy(want->host_if, pod->host_if, sizeof(want->host_if));
		want->ip = pod->ip;
		want->mtu = pod->mtu;
		want->isolated = isolates(ctx, pod->ip);
		want->ipv6_only = pod->ipv6_only;
		want->ipv6 = pod_is_under(pod, ctx->ipam->ipv6.prefix);
		want->pod_mac = pod_mac(pod);
		pod_alias(pod, want->alias);
		want->ingress = pod->caps.ingress;
		want->egress = pod->caps.egress;
		if (pod->caps.n_ports > 0 && !pod_lost_veth(pod)) {
			want->n_ports = pod->caps.n_ports;
			want->ports = pod_caps_copy_into(&ctx->out->arena, &pod->caps).ports;
		}
		forward->n_pods++;
	}
	/* A veth for which we have no pod record may still lead to a running container. Keep its
	 * route, unless it is being removed or one of our pods has the same address. */
	for (size_t i = 0; i < ctx->ipam->pods.n_left; i++) {
		const struct host_veth *end = &ctx->ipam->pods.left[i].end;
		struct want_pod *want = &pods[forward->n_pods];

		if (ctx->ipam->pods.left[i].job || end->ip == 0 ||
		    pods_by_ip(&ctx->ipam->pods, end->ip))
			continue;
		*want = (struct want_pod){ .ip = end->ip, .pod_mac = pod_mac_of(end->ip) };
		want->isolated = isolates(ctx, end->ip);
		memcpy(want->host_if, end->host_if, sizeof(want->host_if));
		forward->n_pods++;
	}
	forward->pods = pods;
	ctx->forwarding.isolates = isolates_any(ctx);
}

static void want_tunnel(const struct route_ctx *ctx, struct forward *forward)
{
	const struct underlay *underlay = &ctx->node->underlay;

	forward->have_tunnel = underlay->have;
	forward->tunnel = (struct want_tunnel){
		.name = WEFT_TUNNEL_NAME,
		.vni = TUNNEL_VNI,
		.port = ctx->settings->vxlan_port,
		.mac = ctx->settings->vtep_mac,
		.mtu = ctx->node->last_mtu,
		.local_ip = underlay->ip,
		.dev_ifindex = underlay->ifindex,
	};
}

static void want_wireguard(struct route_ctx *ctx, struct forward *forward)
{
	const struct underlay *underlay = &ctx->node->underlay;
	const struct wg_own_device *device = &ctx->wg.device;

	/* If this node is behind NAT, it sends WireGuard keepalives to preserve the NAT mapping. */
	ctx->forwarding.nexthops.keepalive =
		ctx->nat.is_behind ||
		(underlay->advertised.len > 0 && !ip_eq(&underlay->advertised, &underlay->ip));
	forward->wg.wanted = device->wanted;
	forward->wg.port = ctx->settings->wg_port;
	forward->wg.mtu = wg_device_mtu(ctx);
	if (device->wanted)
		memcpy(forward->wg.secret_key, device->secret_key, sizeof(device->secret_key));
}

/*
 * Lists the endpoints whose WireGuard packets we drop. WireGuard replies to the source of the last
 * packet, so after a path change, packets still in flight on the old path would pull both kernels
 * back to it. One node of each pair chooses the path, and that node drops such packets.
 *
 * A direct endpoint that has never answered is not listed. It may be a private address on a distant
 * LAN, and we would cut off another peer that has the same address on ours.
 */
static void want_ignored(struct route_ctx *ctx, struct want_relays *want)
{
	struct endpoint *ignored =
		out_alloc(ctx->out, (ctx->peers.n * SLOTS + 1) * sizeof(*ignored));

	want->ignored = ignored;
	for (size_t i = 0; i < ctx->peers.n && ctx->wg.n > 0; i++) {
		const struct peer *peer = ctx->peers.items[i];

		if (!peer_follows_us(ctx, peer) || !wg_is_used(ctx, &peer->uid))
			continue;
		for (enum path_slot slot = SLOT_DIRECT; slot < SLOTS; slot++) {
			const struct path *path = &peer->paths[slot];
			bool is_old = slot >= SLOT_RELAY ||
				      (peer_is_relayed(peer) && path->history.has_answered);

			if (path->kind && slot != peer->chosen && is_old)
				ignored[want->n_ignored++] = path->wg;
		}
	}
}

static void want_unreachable(const struct route_ctx *ctx, struct forward *forward)
{
	if (!ctx->settings->allow_overlap)
		forward->unreachable[forward->n_unreachable++] = ctx->settings->range;
	for (size_t i = 0; i < ctx->ipam->blocks.n; i++)
		forward->unreachable[forward->n_unreachable++] =
			(struct prefix){ ctx->ipam->blocks.own[i]->base, BLOCK_LEN };
}

/* Whether the overlay address must be removed from the tunnel, because another node may use it
 * (protocol.md 3.4). That is so if a clone has taken over this node's identity, or if the ledger
 * confirms that we own no blocks. */
static bool is_overlay_ip_lost(const struct route_ctx *ctx)
{
	return ctx->node->id_state == ID_DUPLICATE ||
	       (ctx->ipam->blocks.n == 0 && ctx->ipam->session.is_current);
}

void route_node_changed(struct route_ctx *ctx)
{
	ctx->forwarding.node_changed = true;
}

void route_blocks_changed(struct route_ctx *ctx)
{
	ctx->forwarding.blocks_changed = true;
}

uint64_t route_next_serial(struct route_ctx *ctx)
{
	ctx->forwarding.serial_awaited = true;
	return ctx->forwarding.serial + 1;
}

/* Whether a change to this node's blocks needs a full update. Usually it affects only the
 * unreachable routes, which every update includes. It can also change the overlay address, or
 * isolate or reconnect pods, and only a full update applies those changes. */
static bool have_blocks_changed_more(const struct route_ctx *ctx)
{
	const struct forwarding *forwarding = &ctx->forwarding;

	return forwarding->blocks_changed &&
	       (forwarding->overlay_ip != blocks_overlay_ip(&ctx->ipam->blocks) ||
		forwarding->isolates || isolates_any(ctx));
}

/* ACTION_ATTACH, which connects a single pod, cannot express that the pod is isolated, or that it
 * takes over the address of a leftover veth. These cases need a full update. */
void route_pod_attached(struct route_ctx *ctx, uint32_t ip)
{
	bool special = isolates(ctx, ip);

	for (size_t i = 0; i < ctx->ipam->pods.n_left; i++)
		special |= ctx->ipam->pods.left[i].end.ip == ip;
	if (special)
		route_node_changed(ctx);
}

void route_emit(struct route_ctx *ctx)
{
	struct forwarding *forwarding = &ctx->forwarding;
	bool lost = is_overlay_ip_lost(ctx);
	struct forward *forward;

	if (lost != forwarding->overlay_ip_lost || have_blocks_changed_more(ctx) ||
	    forwarding->records_flows != ctx->view->config.flows)
		route_node_changed(ctx);
	forwarding->overlay_ip_lost = lost;
	if (!forwarding->node_changed && !forwarding->blocks_changed &&
	    !forwarding->nexthops.changed && !forwarding->serial_awaited)
		return;
	forward = out_alloc(ctx->out, sizeof(*forward));
	forward->peers_only = !forwarding->node_changed;
	forward->peers_known = forwarding->peers_known;
	forwarding->overlay_ip = blocks_overlay_ip(&ctx->ipam->blocks);
	forward->overlay_ip = lost ? 0 : forwarding->overlay_ip;
	forward->overlay_ip_lost = lost;
	forward->range = ctx->settings->range;
	forward->prefix6 = ctx->ipam->ipv6.prefix;
	forward->config = ctx->settings;
	forward->accepts_native = ctx->native_routing.accepts;
	forward->sends_native = ctx->settings->native_routing;
	forward->port = ctx->settings->port;
	forward->serial = ++forwarding->serial;
	forward->records_flows = forwarding->records_flows = ctx->view->config.flows;
	want_tunnel(ctx, forward);
	want_wireguard(ctx, forward);
	want_unreachable(ctx, forward);
	relay_carry_export(ctx, &forward->relays);
	want_ignored(ctx, &forward->relays);
	nexthops_export(&forwarding->nexthops, forward);
	if (!forward->peers_only)
		add_pods(ctx, forward);
	forwarding->node_changed = forwarding->blocks_changed = forwarding->serial_awaited = false;
	forwarding->begun = true;
	out_add(ctx->out, ACTION_FORWARD)->forward = forward;
}
