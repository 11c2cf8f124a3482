/* SPDX-License-Identifier: Apache-2.0 */
/* Sends and receives the UDP probes of path.c, native_routing.c and wg.c. The addresses and keys
 * of a path's two ends come from the member records. */
#include "core/route/private.h"

#include "base/siphash.h"

static uint16_t full_size(const struct route_ctx *ctx, const struct member *peer)
{
	uint32_t mtu = peer->mtu < ctx->node->underlay.mtu ? peer->mtu : ctx->node->underlay.mtu;
	enum transport transport = wg_transport_to(ctx, &peer->uid);
	uint32_t size = node_transport_mtu(mtu, peer->vtep_len, transport);

	/* WireGuard pads to a multiple of 16, up to the MTU of the sender's device. */
	if (transport == TRANSPORT_WG && peer->mtu != ctx->node->underlay.mtu)
		size -= size % 16;
	size = relay_mtu(ctx, &peer->uid, size);
	return size > DATAGRAM_SIZE_MIN ? (uint16_t)size : DATAGRAM_SIZE_MIN;
}

uint64_t path_ends_token(const struct route_ctx *ctx, const struct uid *uid)
{
	return siphash24(ctx->settings->term_seed, uid->b, sizeof(uid->b));
}

bool path_ends_find(const struct route_ctx *ctx, const struct uid *uid, struct path_ends *ret)
{
	const struct member *member = members_by_uid(&ctx->member->members, uid);
	uint32_t own_ip = blocks_overlay_ip(&ctx->ipam->blocks);
	struct member_body body;

	if (!ctx->settings->probe_port || !member || uid_eq(uid, &ctx->settings->uid) ||
	    !ctx->node->underlay.have || member->vtep_len != ctx->node->underlay.ip.len ||
	    wg_transport_to(ctx, uid) == TRANSPORT_NONE || !node_own_row(ctx->node) ||
	    !node_owns_address(ctx->node, &ctx->settings->uid, own_ip))
		return false;
	gossip_body(ctx->member, member, &body);
	*ret = (struct path_ends){ .member = member,
				   .own_ip = own_ip,
				   .peer_ip = body.overlay_ip,
				   .peer_key = body.nonce,
				   .full = full_size(ctx, member) };
	ret->token = path_ends_token(ctx, uid);
	ret->hash = (ctx->settings->nonce ^ own_ip) + (body.nonce ^ body.overlay_ip);
	return body.answers_probes && node_owns_address(ctx->node, uid, body.overlay_ip);
}

void path_ends_send(struct route_ctx *ctx, const struct path_ends *ends, struct datagram datagram)
{
	struct datagram *sent = out_alloc(ctx->out, sizeof(*sent));

	*sent = datagram;
	sent->from_ip = ends->own_ip;
	sent->to_ip = ends->peer_ip;
	sent->sender = ctx->settings->uid;
	sent->key = ends->peer_key;
	/* native_routing.c probes the native route itself. Other probes for such a peer test the
	 * tunnel, which IPv6 and the return traffic may still need. */
	sent->leaves_by =
		datagram.via == VIA_ROUTE &&
				native_routing_find(&ctx->native_routing, &ends->member->uid) &&
				wg_transport_to(ctx, &ends->member->uid) == TRANSPORT_TUNNEL
			? VIA_TUNNEL
			: datagram.via;
	out_add(ctx->out, ACTION_DATAGRAM)->datagram = sent;
}

void path_ends_send_probe(struct route_ctx *ctx, const struct path_ends *ends,
			  enum datagram_via via, uint16_t size)
{
	struct datagram probe = { DATAGRAM_PROBE, via, .token = ends->token, .size = size };

	path_ends_send(ctx, ends, probe);
}

void route_datagram(struct route_ctx *ctx, const struct datagram *datagram)
{
	bool is_echo = datagram->type >= DATAGRAM_ECHO, from_outside = datagram->underlay.ip_len;
	struct path_ends ends;

	if (from_outside &&
	    !(is_echo && (datagram->echo == ECHO_DIRECT || datagram->echo == ECHO_OBSERVE)))
		return;
	if (datagram->key == ctx->settings->nonce && datagram->type == DATAGRAM_BEACON) {
		paths_beacon(ctx, datagram);
		return;
	}
	/* The datagram must be for this process, and come from the node that it names. */
	if (datagram->key != ctx->settings->nonce ||
	    !path_ends_find(ctx, &datagram->sender, &ends) ||
	    (!from_outside &&
	     (datagram->from_ip != ends.peer_ip || datagram->to_ip != ends.own_ip)))
		return;
	if (is_echo)
		relay_echo_datagram(ctx, &ends, datagram);
	else if (datagram->via == VIA_ROUTE)
		paths_datagram(ctx, &ends, datagram);
	else if (datagram->via == VIA_LINK || !wg_datagram(ctx, &ends, datagram))
		native_routing_datagram(ctx, &ends, datagram);
}
