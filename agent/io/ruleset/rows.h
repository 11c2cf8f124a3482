/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The language in which Weft's nftables rules are written. A rule is a row of steps, each a keyword
 * with an operand, and reads like nft's own syntax: matches from left to right, then a statement.
 * steps.c translates the keywords.
 */
#include <netinet/in.h> /* must precede the kernel's headers */

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>
#include <netinet/tcp.h>

#include "io/ruleset/ruleset.h"

/* ---- conditions: a set, chain or rule exists only while all of its conditions hold */

enum {
	ALWAYS = 0,
	IPV6 = 1 << 0, /* pods have IPv6; a rule with this flag uses IPv6 addresses */
	DUAL = 1 << 1, /* the rule is generated for IPv4, and also for IPv6 if pods have it */
	HAS_UNDERLAY = 1 << 2,
	IPV4_UNDERLAY = 1 << 3,
	NATIVE_ROUTING = 1 << 4,
	ENCRYPTION = 1 << 5,
	PLAIN_MACHINE = 1 << 6, /* this host is not a Kubernetes Node */
	KUBERNETES = 1 << 7,
	POLICY = 1 << 8,
	HOST_PORTS = 1 << 9,
	NAMES = 1 << 10,
	NAT = 1 << 11,            /* the kernel supports NAT */
	NODES_SEE_PODS = 1 << 13, /* pods may reach a node without masquerading */
	IPV6_UNDERLAY = 1 << 14,
	OVERLAP = 1 << 15,      /* the pod range may overlap a host network (--allow-overlap) */
	NOT_A_ROUTER = 1 << 16, /* without Weft, this host would forward nothing */
	/* This node relays for others, or must drop WireGuard packets from an endpoint that a peer
	 * has moved away from. */
	RELAYING = 1 << 20,
	GATEWAY = 1 << 22, /* this node is the gateway of a route to an outside network */
	FAST_PATH = 1 << 23,
};

/* ---- the keywords and their operands */

/* A rule is left out while it refers to an address, device or port that is not known yet. */
enum network {
	RANGE,
	OVERLAY_IP,
	UNDERLAY_IP,
	LOOPBACK,
	POD_LINK_LOCAL,
	LINK_LOCAL,
	MULTICAST,
	PODS_DNS, /* the address to which pods send DNS queries */
	HOSTS_DNS,
	VISITOR,
	/* In a rule's first step, these repeat the rule for each network in WEFT_NO_MASQUERADE_TO
	 * or WEFT_ALLOW_FROM. */
	EACH_UNMASQUERADED,
	EACH_ALLOWED,
};
enum device {
	VETH,
	OVERLAY, /* the tunnel or the WireGuard device */
	WIREGUARD,
	UNDERLAY,
	NO_DEVICE, /* the input device of locally generated packets */
	LO,
	BRIDGE,
	OPENED, /* the input device, if Weft enabled forwarding on it */
	MIRROR, /* this and MIRROR_PEER are the two ends of the mirror's veth pair */
	MIRROR_PEER,
};
enum port { WG, VXLAN, PROBES, AGENT };

enum keyword {
	END,
	/* Address and device matches. The first six can be negated with NOT, as can CT_STATUS.
	 * Where a comment mentions an enum, that is the type of the operand. */
	SADDR, /* takes an enum network, as does DADDR */
	DADDR,
	SADDR_IN, /* takes an enum ruleset_set; an IPv6 rule uses the set's IPv6 version */
	DADDR_IN,
	IIF, /* takes an enum device, as does OIF */
	OIF,
	NIC_OWNS, /* the source MAC belongs to the node that owns the source IP address */
	/* According to the given set, the VXLAN sender owns the inner source address. */
	MEMBER_OWNS,
	INNER_FOREIGN, /* VXLAN's inner source is outside the range */
	NOT_OUR_MAC,   /* VXLAN's inner destination is another node */
	/* The VXLAN sender and destination are not in the given set of relayed pairs. */
	NOT_RELAYED,
	SOURCE_IN,       /* the source address and port are in the given set */
	FROM_OVERLAY_IP, /* the source is the address that each block reserves for its node */
	TO_OVERLAY_IP,
	/* The given address field (IP_SADDR or IP_DADDR) holds the sending pod's own address. */
	SENDER_OWNS,
	RECEIVER_OWNS,
	/* The sending pod is the flow's client (with IP_CT_DIR_ORIGINAL) or its server (with
	 * IP_CT_DIR_REPLY), according to conntrack. */
	SENDER_OWNS_FLOW,
	REVERSE_PATH, /* the route to the source uses the input device */
	NO_REVERSE_PATH,
	TO_CLUSTER_IP, /* the destination was a ClusterIP before kube-proxy translated it */
	TO_DOOR,       /* the destination was a container's door (weft/containers.h) */
	TO_WILDCARD_SOCKET,
	/* Protocol matches. */
	FAMILY,
	L4PROTO, /* the transport protocol; can be negated */
	ICMP,
	TOO_BIG, /* the ICMP error that lowers a path MTU */
	PING,
	/* Follows ICMP: the message quotes a packet that was addressed to the pod range. */
	QUOTES_RANGE,
	/* A local program sent the packet, with an SO_PRIORITY that any user may set. The agent's
	 * probes use a higher priority, and do not match. */
	UNPRIVILEGED,
	UDP_SPORT, /* takes an enum port, as does UDP_DPORT */
	UDP_DPORT,
	TO_PORT_53, /* takes IPPROTO_UDP or IPPROTO_TCP */
	TO_WEFT_DNS,
	ASKS_TOO_OFTEN, /* the sending pod exceeds DNS_PER_SECOND */
	LONGER_THAN_A_QUERY,
	BARE_PROBE,
	TCP_DPORT,
	/* The destination is one of Weft's ports; this match is slow, so put it last. */
	TO_WEFT_PORT,
	FROM_OTHER_PORT, /* the source port is not one of Weft's; as slow as TO_WEFT_PORT */
	TCP_SYN,
	TCP_WITH, /* TCP with all of the given flags */
	NEIGHBOUR_DISCOVERY,
	ANY_DISCOVERY, /* neighbour discovery, router discovery or a redirect */
	/* The packet is not a fragment. This must follow a match of UNDERLAY_IP, which checks the
	 * address family. */
	UNFRAGMENTED,
	/* Packet mark matches. */
	KUBE_MARK, /* kube-proxy will masquerade the packet */
	/* The rules of io/access have marked the packet as allowed to reach this host, or a LAN
	 * behind it. */
	ROUTE_MARK,
	/* Conntrack matches. A sender can choose to have no conntrack entry, by making its packet
	 * invalid, and then only CT_UNKNOWN and CT_NONE match, whatever NOT says. So never make a
	 * drop depend on these: exempt in one rule, and drop in the next
	 * (test/unit/io/ruleset/drops.c). */
	CT_STATUS,
	CT_STATE,
	CT_DIRECTION,
	CT_UNKNOWN, /* the packet's conntrack state is neither established nor related */
	CT_UNTRACKED,
	CT_NONE,           /* the packet is invalid or untracked */
	CT_NEEDS_EACH_ONE, /* a helper or a SYN proxy must see every packet of the flow */
	CT_LABEL,
	/* Statements. */
	ACCEPT,
	RETURN,
	DROP,
	COUNT_DROP, /* drops the packet and counts it under an enum drop_reason */
	GOTO,
	JUMP,
	IIF_VMAP, /* looks up the input device in the given verdict map */
	OIF_VMAP,
	NOTRACK,
	SET_PRIVILEGED,
	CLAMP_MSS,
	MASQUERADE, /* with a random source port for each flow */
	/* Keeps the source port, unless another flow to the same peer has it. */
	MASQUERADE_STABLY,
	SNAT_TO_NODE, /* SNAT to the node's overlay address */
	SNAT_TO_VISITOR,
	KEEP_SOURCE, /* SNAT to the packet's own source, so that no later rule can change it */
	DNAT_HOST_PORT,
	DNAT_TO_NODE,     /* DNAT to the node's overlay address */
	DNAT_TO_WEFT_DNS, /* takes OVERLAY_IP or LOOPBACK as the new destination */
	/* Statements for the fast path. */
	KEEP_SLOW, /* sets MARK_KEEP_SLOW, unless Weft's mark is another than the operand */
	MISLEAD,   /* moves TCP's numbers by 2 GiB; doing it twice restores them */
	ADD_LABEL,
	/* Statements for relays and probes. REFLECT, RESTORE_PROBE_PORT and SET_... edit each
	 * packet's header directly. Unlike NAT, they keep no state in conntrack. */
	COUNT_RELAYED,
	NOTE_BUSY,
	NOTE_ASKED,
	DNAT_TO_MIRROR,
	REFLECT,
	SET_SPORT, /* takes an enum port, as does SET_DPORT */
	SET_DPORT,
	RESTORE_PROBE_PORT,
	SET_SADDR_TO_NODE,
	SET_RELAY_TARGET, /* readdresses a relayed WireGuard packet to its target node */
};

enum { IS = NFT_CMP_EQ, NOT = NFT_CMP_NEQ, STEPS_MAX = 7 };

struct step {
	uint8_t keyword;
	uint32_t operand;
	uint8_t op; /* IS (the default) or NOT, which negates a match */
	unsigned when;
	const char *chain;
};

struct row {
	const char *chain, *comment;
	unsigned when;
	struct step steps[STEPS_MAX];
};

extern const struct row rules[]; /* terminated by a NULL chain */
