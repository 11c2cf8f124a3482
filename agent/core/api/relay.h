/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The types for relaying pod traffic through a third node (protocol.md 3.15). The want_* structs
 * describe the desired state of the kernel.
 *
 * A member record may list many relayed peers, so to save space each node is identified by the
 * number of the block that contains its overlay address.
 */
#include "base/bytes.h"
#include "core/api/types.h"

enum { RELAYED_PEERS_MAX = 128 };

/* Why two nodes cannot use their direct link. The values are part of the wire protocol. */
enum relay_reason {
	/* No fault of the direct link is reported, for example because the peer chose the relay, or
	 * because we do not know yet whether the relay works any better. */
	RELAY_REASON_NONE,
	RELAY_REASON_CUT,
	RELAY_REASON_HOSTS_APART, /* even the agents' own TCP connection fails */
	RELAY_REASON_LOSS,
	RELAY_REASON_NO_TCP,
	RELAY_REASON_NO_WIREGUARD,
	RELAY_REASONS
};

/* An entry in a node's member record, which announces that `relay` carries the node's packets to
 * `peer`. */
struct relay_entry {
	uint16_t peer, relay;
	enum relay_reason reason;
};

/* A relay has one UDP port on its overlay address for each destination node, as in TURN (RFC 8656).
 * Returns the port to which WireGuard sends in order to reach the node that `block` identifies. */
static inline uint16_t relay_port_of(uint16_t block)
{
	return 0x8000 | block;
}

/* Where the packets for a peer go, if not to its underlay address. Zeroed for most peers. */
struct want_via {
	struct ip relay; /* if set, VXLAN packets are sent to this address, and accepted from it */
	struct ip spare; /* if set, a standby relay from which VXLAN is also accepted */
	bool roams; /* the peer is behind NAT, so keep the endpoint that WireGuard has learnt */
	struct endpoint wg; /* if set, the endpoint to which WireGuard sends */
};

/* One direction of the traffic that this node relays between two other nodes. */
struct want_carried {
	uint32_t from_ip, to_ip; /* the overlay addresses of the sending and receiving nodes */
	uint16_t from_port, to_port;
	/* The sender's underlay address. If it is unset, only WireGuard packets are relayed. */
	struct ip from_underlay;
	struct mac to_mac;
};

struct want_relays {
	/* False just after startup, while the lists below may be incomplete. The kernel's relay
	 * entries from the previous process must then be kept, or relayed traffic would stop. */
	bool known;
	size_t n_carried, n_ignored;
	const struct want_carried *carried;
	/* The endpoints of paths that we no longer use. Packets from them are dropped, because
	 * WireGuard replies to the source of the latest packet, and a late one would switch it back
	 * to the old path. */
	const struct endpoint *ignored;
};
