/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The types for relays (protocol.md 3.15), which all layers share. A record may name many nodes,
 * so a node is named by the number of the block that holds its overlay address.
 */
#include "base/bytes.h"
#include "core/api/types.h"

enum { RELAYED_PEERS_MAX = 128, RELAY_ENTRY_LEN = 4, RELAY_NONE = BLOCKS_MAX };

/* With this entry in its record, a node lets the relay carry its packets to and from the peer. */
struct relay_entry {
	uint16_t peer, relay;
	bool in_use; /* its own packets go through the relay */
	bool lossy;  /* the direct path is not dead, but loses many packets */
};

static inline void relay_entry_write(struct writer *w, struct relay_entry entry)
{
	writer_be16(w, (uint16_t)(entry.peer | entry.in_use << 15));
	writer_be16(w, (uint16_t)(entry.relay | entry.lossy << 15));
}

static inline bool relay_entry_read(struct reader *r, struct relay_entry *ret)
{
	uint16_t peer = reader_be16(r), relay = reader_be16(r);

	*ret = (struct relay_entry){ peer % BLOCKS_MAX, relay % BLOCKS_MAX, peer >> 15,
				     relay >> 15 };
	return !r->broken;
}

/* WireGuard reaches a peer at this port of the relay's overlay address, as with TURN (RFC 8656). */
static inline uint16_t relay_port_of(uint16_t block)
{
	return 0x8000 | block;
}

/* The path of an echo and of its reply. The numbers are the protocol's. */
enum echo_path {
	ECHO_ROUTE,    /* like pods' packets */
	ECHO_DIRECT,   /* to the peer's underlay address, whatever the route is */
	ECHO_TO_RELAY, /* to the agent of a relay; `size` names the node that it is for */
	ECHO_RELAYED,  /* from that agent; `size` names the node that it is from */
	ECHO_OBSERVE,  /* the reply's stamp and size are the address and port that it came from */
	ECHO_PATHS,
};

/* Where the packets for a peer go, if not to its underlay address. Zeroed for most peers. */
struct want_via {
	struct ip relay; /* this address may send VXLAN for the peer; or none */
	bool relayed;    /* we send through the relay */
	bool roams;      /* the peer is behind NAT, so WireGuard knows its endpoint best */
	/* WireGuard's endpoint, or none. Unless relayed, the port is for the first device alone. */
	struct endpoint wg;
};

/* One direction of a pair whose packets this node carries. */
struct want_carried {
	uint32_t from_ip, to_ip; /* overlay addresses */
	uint16_t from_port, to_port;
	struct ip from_underlay; /* none: only WireGuard's packets are carried */
	struct mac to_mac;
};

struct want_relays {
	bool known; /* false just after a start: remove nothing that the last agent has left */
	bool notes_flows; /* idle paths are not probed, so the core must hear of each new flow */
	size_t n_carried, n_ignored;
	const struct want_carried *carried;
	const struct endpoint *ignored; /* WireGuard must not roam to these endpoints */
};
