/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The UDP datagrams with which agents measure and choose paths (protocol.md 2.13). To save space, a
 * node is identified by the number of the block that contains its overlay address. The enum values
 * are part of the wire protocol.
 */
#include "base/bytes.h"
#include "core/api/transport.h"
#include "core/api/types.h"

/* The kinds of path between two nodes, most preferred first. */
enum path_kind {
	PATH_KIND_NONE,
	PATH_KIND_NATIVE, /* over a shared Ethernet, without a tunnel */
	PATH_KIND_DIRECT, /* VXLAN or WireGuard to one of the peer's endpoints */
	PATH_KIND_RELAYED,
	PATH_KINDS
};

/* Identifies a path between two nodes. Both ends use the same value. */
struct path_name {
	enum path_kind kind;
	uint16_t relay;
};

struct datagram_probe {
	uint32_t number;   /* a sequence number over all probes to this peer */
	uint32_t stamp_us; /* the time of sending, filled in by the daemon */
	/* The path to test. If unset, the probe follows the current route, as pod traffic does. */
	struct path_name path;
	uint8_t loss_percent; /* the loss that the sender measures on the current route */
	bool is_chosen;       /* the sender has chosen `path`, and the receiver must switch to it */
	bool in_doubt; /* the sender suspects a fault, so the receiver should also probe faster */
	/* The sender's test TCP connections through the tunnel fail, so the receiver should run
	 * such a test too. */
	bool doubts_tcp;
	/* The sender and receiver currently talk through a relay, but a pair of nodes with no
	 * working path needs their direct link as one leg of its own relayed path. The receiver
	 * should return to the direct link without the usual wait. */
	bool needs_direct;
	bool punches; /* the sender is trying to get through both NATs, and needs our help */
	bool rouses;  /* an operator is looking at the sender's status, so no pair should rest */
};

struct datagram_answer {
	uint32_t number, stamp_us; /* copied from the probe */
	uint32_t missing;          /* bit N is set if probe (number - N) has not arrived */
	struct path_name in_use;   /* the path that the answering node currently uses */
};

enum relay_step { RELAY_ASK, RELAY_OFFER, RELAY_INSTALL, RELAY_STEPS };

/* Sets up a relay for a pair of nodes. One node sends this to the relay, whose agent forwards it to
 * the other node. */
struct datagram_relay {
	enum relay_step step;
	bool is_passed;   /* set once the relay has forwarded the datagram */
	uint16_t far_end; /* the final recipient or, once forwarded, the original sender */
	uint32_t number;
	/* The packet loss on the pair's current path. The relay helps only if its own links to the
	 * two nodes are clearly better. */
	uint8_t loss_percent;
	/* The smaller MTU of the relay's links to the two nodes, filled in by the relay; 0 if its
	 * probes have found no MTU limit on either link. */
	uint16_t mtu;
	/* An authentication code that proves to one end node that the other has agreed to this
	 * relay. It uses the key that authenticates the datagrams between those two nodes, so the
	 * relay cannot forge it. */
	uint64_t proof;
};

/* Tests a transport when a pair of nodes switches from one to the other (protocol.md 3.13). */
struct datagram_transport {
	uint64_t attempt_id;
	enum transport asked;  /* the transport on which this datagram must arrive */
	enum transport routed; /* in an answer: the transport that the sender's routes use */
};

enum datagram_type {
	DATAGRAM_PROBE = 1,
	DATAGRAM_ANSWER,
	/* Sent to a peer whose probes go unanswered. If it arrives, the peer knows that the
	 * direction from us to it works. As VIA_BARE, it only opens our own NAT. */
	DATAGRAM_BEACON,
	DATAGRAM_RELAY,
	DATAGRAM_TRANSPORT_ASK,
	DATAGRAM_TRANSPORT_ANSWER,
	DATAGRAM_ENDPOINT_ASK, /* asks which source address and port the receiver sees */
	DATAGRAM_ENDPOINT_ANSWER,
};

enum datagram_via {
	VIA_ROUTE,
	/* Send through the underlay device, whatever the routes say. VIA_TUNNEL and VIA_WG likewise
	 * force the datagram through the VXLAN or the WireGuard device. */
	VIA_LINK,
	VIA_TUNNEL,
	VIA_WG,
	/* The daemon adds the VXLAN header itself, so that it can probe a path other than the one
	 * in the kernel's forwarding database. */
	VIA_WRAPPED,
	VIA_BARE, /* sent between the two WireGuard ports, but outside the WireGuard tunnel */
};

enum {
	DATAGRAM_SIZE_MIN = 72, /* every datagram fits into an IPv4 packet of this size */
	/* The first byte of a VIA_BARE datagram, which arrives on WireGuard's port. No WireGuard
	 * message starts with this byte, so the two can be told apart. */
	DATAGRAM_BARE_MARK = 0x57,
	DATAGRAM_COOKIE_MASK = 0xffffff,
};

struct datagram {
	enum datagram_type type;
	uint16_t sender;
	/* 24 bits of the random number that the receiving agent chose at startup. Hosts outside the
	 * cluster do not know it, so the receiver's socket filter can drop their datagrams before
	 * they wake the agent. */
	uint32_t cookie;
	union {
		struct datagram_probe probe;
		struct datagram_answer answer;
		struct datagram_relay relay;
		struct datagram_transport transport;
		struct endpoint seen_at;
	};

	/* The remaining fields are not sent. They pass only between the core and the daemon. */
	/* The datagram is padded to the size of a pod's packet of this many bytes, to test the
	 * path's MTU. */
	uint16_t size;
	uint8_t ttl;             /* VIA_BARE: the packet's TTL, or 0 for the usual one */
	enum datagram_via via;   /* on receipt, this is VIA_TUNNEL, VIA_WG or VIA_BARE */
	uint32_t from_ip, to_ip; /* the overlay addresses of the sender and the receiver */
	/* `local` and `remote` are the underlay addresses, for VIA_WRAPPED and VIA_BARE. */
	struct ip local;
	struct endpoint remote;
	struct mac to_mac;    /* VIA_WRAPPED: the inner destination MAC address */
	uint8_t mac_key[16];  /* when sending: the SipHash key that authenticates the datagram */
	struct bytes covered; /* on receipt: the bytes that `mac` authenticates */
	uint64_t mac;
	uint32_t received_us; /* the time of arrival, on the same clock as stamp_us */
	/* Datagrams are arriving faster than the daemon reads them. Late answers may then be our
	 * own fault, so the core does not react to them by probing faster. */
	bool backlog;
};

/* A test of whether TCP works through the tunnel, and its result. The test connects to the peer's
 * "mirror", a veth that reflects each segment back to its sender (io/dataplane/mirror.c). */
struct tcp_test {
	uint32_t own_ip, peer_ip, number;
	uint16_t timeout_ms;
	bool passed;
};

/* Derives the probe port from the VXLAN port, in the same way on all nodes. The offset is 2 because
 * the port next to VXLAN's is WireGuard's (decisions.md 1). */
static inline uint16_t probe_port_beside(uint16_t vxlan_port)
{
	return vxlan_port < UINT16_MAX - 1 ? vxlan_port + 2 : vxlan_port - 2;
}

/* The same for the port of multicast packets between nodes. */
static inline uint16_t multicast_port_beside(uint16_t vxlan_port)
{
	return vxlan_port < UINT16_MAX - 4 ? vxlan_port + 4 : vxlan_port - 4;
}
