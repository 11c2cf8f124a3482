/* SPDX-License-Identifier: Apache-2.0 */
#include "core/route/probe_packet.h"

#include "base/siphash.h"
#include "core/node/node.h"

static uint16_t full_size(const struct core *core, const struct member *peer)
{
	uint32_t mtu = peer->mtu < core->underlay.mtu ? peer->mtu : core->underlay.mtu;
	enum lane lane = lanes_lane_to(core, &peer->uid);
	uint32_t size = core_lane_mtu(mtu, peer->vtep_len, lane);

	/* WireGuard pads to a multiple of 16, up to the MTU of the sender's device. */
	if (lane_is_wg(lane) && peer->mtu != core->underlay.mtu)
		size -= size % 16;
	return size > DATAGRAM_SIZE_MIN ? (uint16_t)size : DATAGRAM_SIZE_MIN;
}

bool path_ends_find(const struct core *core, const struct uid *uid, struct path_ends *ret)
{
	const struct member *member = members_by_uid(&core->members, uid);
	uint32_t own_ip = blocks_node_ip(&core->blocks);
	struct member_body body;

	if (!core->settings.probe_port || !member || uid_eq(uid, &core->settings.uid) ||
	    !core->underlay.have || member->vtep_len != core->underlay.ip.len ||
	    lanes_lane_to(core, uid) == LANE_NONE || !core_own_row(core) ||
	    !core_owns_address(core, &core->settings.uid, own_ip))
		return false;
	gossip_body(core, member, &body);
	*ret = (struct path_ends){ .member = member,
				   .own_ip = own_ip,
				   .peer_ip = body.node_ip,
				   .peer_key = body.nonce,
				   .full = full_size(core, member) };
	return body.answers_probes && core_owns_address(core, uid, body.node_ip);
}

bool path_ends_of_datagram(const struct core *core, const struct datagram *datagram,
			   struct path_ends *ret)
{
	return datagram->key == core->settings.nonce &&
	       path_ends_find(core, &datagram->sender, ret) && datagram->from_ip == ret->peer_ip &&
	       datagram->to_ip == ret->own_ip;
}

uint64_t path_ends_hash(const struct core *core, const struct path_ends *ends)
{
	return (core->settings.nonce ^ ends->own_ip) + (ends->peer_key ^ ends->peer_ip);
}

uint64_t path_ends_token(const struct core *core, const struct uid *uid)
{
	return siphash24(core->settings.term_seed, uid->b, sizeof(uid->b));
}

void path_ends_send(struct core *core, const struct path_ends *ends, struct datagram datagram)
{
	struct datagram *sent = out_alloc(&core->out, sizeof(*sent));

	*sent = datagram;
	sent->from_ip = ends->own_ip;
	sent->to_ip = ends->peer_ip;
	sent->sender = core->settings.uid;
	sent->key = ends->peer_key;
	/* A direct route has its own probes. Pods' IPv6 and the way back still need the tunnel. */
	sent->leaves_by = datagram.via == VIA_ROUTE &&
					  direct_find(&core->direct, &ends->member->uid) &&
					  lanes_lane_to(core, &ends->member->uid) == LANE_TUNNEL
				  ? VIA_TUNNEL
				  : datagram.via;
	out_add(&core->out, ACTION_DATAGRAM)->datagram = sent;
}
