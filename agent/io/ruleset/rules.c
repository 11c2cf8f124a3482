/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Defines Weft's nftables table (inet weft) as data: its sets, chains and rules, and the conditions
 * under which each exists. A rule is a row of steps, each a keyword with an operand, and reads like
 * nft's own syntax: matches from left to right, then a statement. Only the chains of individual
 * network policies are built elsewhere, in rules_policy.c.
 *
 * "Weft's ports" are those on which agents, VXLAN and WireGuard listen. The mirror is a veth pair
 * that stands in for a pod and reflects other nodes' TCP probes (dataplane/mirror.c).
 */
#include <netinet/in.h> /* must precede the kernel's headers */

#include <assert.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>
#include <linux/netfilter/nf_nat.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter_ipv4.h>
#include <net/ethernet.h>
#include <net/if_arp.h>
#include <netinet/icmp6.h>
#include <netinet/tcp.h>
#include <string.h>

#include "base/array.h"
#include "io/ruleset/ruleset.h"
#include "weft/containers.h"
#include "weft/net.h"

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

bool ruleset_holds(const struct ruleset_settings *settings, unsigned when)
{
	const struct config *config = settings->config;
	unsigned now = DUAL;

	now |= settings->range6.len > 0 ? IPV6 : 0;
	now |= settings->local_ip.len > 0 ? HAS_UNDERLAY : 0;
	now |= settings->local_ip.len == 4 ? IPV4_UNDERLAY : 0;
	now |= settings->local_ip.len == 16 ? IPV6_UNDERLAY : 0;
	now |= settings->nic != 0 ? NATIVE_ROUTING : 0;
	now |= settings->transports ? ENCRYPTION : 0;
	now |= config->k8s ? KUBERNETES : PLAIN_MACHINE;
	now |= settings->filtering ? POLICY : 0;
	now |= settings->host_ports ? HOST_PORTS : 0;
	now |= config->names ? NAMES : 0;
	now |= settings->relaying ? RELAYING : 0;
	now |= !settings->lacks[NFT_PART_NAT] ? NAT : 0;
	now |= networks_have(&config->unmasqueraded, &settings->local_ip) ? NODES_SEE_PODS : 0;
	now |= settings->is_gateway ? GATEWAY : 0;
	now |= config->allow_overlap ? OVERLAP : 0;
	now |= !settings->is_router ? NOT_A_ROUTER : 0;
	now |= settings->is_tolerant && features_suit_ebpf(settings->lacks) ? FAST_PATH : 0;
	return (now & when) == when;
}

/* ---- sets, counters and chains */

#define PORT_MAP(name, type, len, when)                                                       \
	{                                                                                     \
		name, ((type) << TYPE_BITS | TYPE_PROTO) << TYPE_BITS | TYPE_PORT, (len) + 8, \
			ORDER_NETWORK, NFT_EXTRA_REMOVED, when, 0, NFT_SET_MAP,               \
			(type) << TYPE_BITS | TYPE_PORT, (len) + 4                            \
	}

#define CHAIN_MAP(name)                                                                      \
	{                                                                                    \
		name, TYPE_IFNAME, 16, ORDER_HOST, NFT_EXTRA_REMOVED, POLICY, 0, NFT_SET_MAP \
	}

/* The capacity of the set of members' underlay addresses. Each member may have two there while its
 * address changes. Declaring a size costs 256 KiB, but saves the kernel from repeatedly rehashing
 * the set as it fills. */
enum { MEMBERS_SET_SIZE = 2 * MEMBERS_MAX };
/* The size of the set that says which node may send VXLAN from which block. Each block needs one
 * element for IPv4 and one for IPv6. The remaining third is room for blocks whose sender is
 * changing. */
enum { SOURCES_SET_SIZE = 3 * BLOCKS_MAX };
/* The agent reads the busy blocks every second, which takes longer the larger the set may become.
 * This many belong to more nodes than it would probe. */
enum { BUSY_SET_SIZE = 1024 };

const struct ruleset_set_kind nft_sets[NFT_SETS] = {
	[NFT_MEMBERS] = { "members", TYPE_IPADDR, 4, ORDER_NETWORK, NFT_EXTRA_WAITS, ALWAYS,
			  MEMBERS_SET_SIZE },
	[NFT_MEMBERS6] = { "members6", TYPE_IP6ADDR, 16, ORDER_NETWORK, NFT_EXTRA_WAITS, ALWAYS },
	[NFT_ENCRYPTED_NODES] = { "encrypted_nodes", TYPE_IPADDR, 4, ORDER_NETWORK, NFT_EXTRA_WAITS,
				  ENCRYPTION },
	[NFT_ENCRYPTED_NODES6] = { "encrypted_nodes6", TYPE_IP6ADDR, 16, ORDER_NETWORK,
				   NFT_EXTRA_WAITS, ENCRYPTION },
	[NFT_VXLAN_SOURCES] = { "vxlan_sources", TYPE_IPADDR << TYPE_BITS | TYPE_INTEGER, 8,
				ORDER_MIXED, NFT_EXTRA_RELAY, ALWAYS, SOURCES_SET_SIZE },
	[NFT_VXLAN_SOURCES6] = { "vxlan_sources6", TYPE_IP6ADDR << TYPE_BITS | TYPE_INTEGER, 20,
				 ORDER_MIXED, NFT_EXTRA_RELAY, ALWAYS },
	[NFT_NATIVE_SOURCES] = { "native_sources", TYPE_ETHER << TYPE_BITS | TYPE_IPADDR, 12,
				 ORDER_MIXED, NFT_EXTRA_WAITS, NATIVE_ROUTING },
	[NFT_ENCRYPTED_BLOCKS] = { "encrypted_blocks", TYPE_IPADDR, 4, ORDER_NETWORK,
				   NFT_EXTRA_WAITS, ENCRYPTION },
	[NFT_ENCRYPTED_BLOCKS6] = { "encrypted_blocks6", TYPE_IP6ADDR, 16, ORDER_NETWORK,
				    NFT_EXTRA_WAITS, ENCRYPTION | IPV6 },
	[NFT_RELAY_VXLAN_PAIRS] = { "relay_vxlan_pairs", TYPE_IPADDR << TYPE_BITS | TYPE_INTEGER, 8,
				    ORDER_MIXED, NFT_EXTRA_RELAY, RELAYING },
	[NFT_RELAY_VXLAN_PAIRS6] = { "relay_vxlan_pairs6", TYPE_IP6ADDR << TYPE_BITS | TYPE_INTEGER,
				     20, ORDER_MIXED, NFT_EXTRA_RELAY, RELAYING },
	[NFT_RELAY_WG_TARGETS] = { "relay_wg_targets", TYPE_IPADDR << TYPE_BITS | TYPE_PORT, 8,
				   ORDER_NETWORK, NFT_EXTRA_RELAY, RELAYING, 0, NFT_SET_MAP,
				   TYPE_IPADDR, 4 },
	[NFT_RELAY_WG_PORTS] = { "relay_wg_ports", TYPE_IPADDR, 4, ORDER_NETWORK, NFT_EXTRA_RELAY,
				 RELAYING, 0, NFT_SET_MAP, TYPE_PORT, 2 },
	[NFT_STALE_WG_ENDPOINTS] = { "stale_wg_endpoints", TYPE_IPADDR << TYPE_BITS | TYPE_PORT, 8,
				     ORDER_NETWORK, NFT_EXTRA_RELAY, RELAYING },
	[NFT_STALE_WG_ENDPOINTS6] = { "stale_wg_endpoints6", TYPE_IP6ADDR << TYPE_BITS | TYPE_PORT,
				      20, ORDER_NETWORK, NFT_EXTRA_RELAY, RELAYING },
	[NFT_BUSY_BLOCKS] = { "busy_blocks", TYPE_IPADDR, 4, ORDER_NETWORK, NFT_EXTRA_REMOVED,
			      ALWAYS, BUSY_SET_SIZE, NFT_SET_EVAL | NFT_SET_TIMEOUT },
	[NFT_BUSY_BLOCKS6] = { "busy_blocks6", TYPE_IP6ADDR, 16, ORDER_NETWORK, NFT_EXTRA_REMOVED,
			       IPV6, BUSY_SET_SIZE, NFT_SET_EVAL | NFT_SET_TIMEOUT },
	[NFT_ASKED_PODS] = { "asked_pods", TYPE_IPADDR, 4, ORDER_NETWORK, NFT_EXTRA_REMOVED, POLICY,
			     2 * ASKED_ADDRESSES, NFT_SET_EVAL | NFT_SET_TIMEOUT },
	[NFT_ASKED_PODS6] = { "asked_pods6", TYPE_IP6ADDR, 16, ORDER_NETWORK, NFT_EXTRA_REMOVED,
			      POLICY | IPV6, 2 * ASKED_ADDRESSES, NFT_SET_EVAL | NFT_SET_TIMEOUT },
	[NFT_DNS_RATES] = { "dns_rates", TYPE_IFNAME, 16, ORDER_HOST, NFT_EXTRA_REMOVED, NAMES,
			    BLOCKS_MAX, NFT_SET_EVAL | NFT_SET_TIMEOUT },
	[NFT_PODS] = { "pods", TYPE_IFNAME << TYPE_BITS | TYPE_IPADDR, 20, ORDER_MIXED,
		       NFT_EXTRA_REMOVED, ALWAYS },
	[NFT_FORWARDING_ENABLED] = { "forwarding_enabled", TYPE_IFNAME << TYPE_BITS | TYPE_IFNAME,
				     32, ORDER_MIXED, NFT_EXTRA_ADOPTED, ALWAYS },
	[NFT_WEFT_PORTS] = { "weft_ports", TYPE_PROTO << TYPE_BITS | TYPE_PORT, 8, ORDER_NETWORK,
			     NFT_EXTRA_REMOVED, ALWAYS },
	[NFT_HOST_PORTS] = PORT_MAP("host_ports", TYPE_IPADDR, 4, HOST_PORTS),
	[NFT_HOST_PORTS6] = PORT_MAP("host_ports6", TYPE_IP6ADDR, 16, HOST_PORTS | IPV6),
	[NFT_PODS6] = { "pods6", TYPE_IFNAME << TYPE_BITS | TYPE_IP6ADDR, 32, ORDER_MIXED,
			NFT_EXTRA_REMOVED, IPV6 },
	[NFT_INGRESS_POLICY] = CHAIN_MAP("ingress_policy"),
	[NFT_EGRESS_POLICY] = CHAIN_MAP("egress_policy"),
	[NFT_INGRESS_REPLY_POLICY] = CHAIN_MAP("ingress_reply_policy"),
	[NFT_EGRESS_REPLY_POLICY] = CHAIN_MAP("egress_reply_policy"),
};

const char *const nft_counters[NFT_COUNTERS] = {
	[DROP_SPOOFED] = "drop_spoofed_by_pod",
	[DROP_FORGED] = "drop_forged_pod_address",
	[DROP_NOT_NODE] = "drop_weft_port_not_node",
	[DROP_STRANGER] = "drop_vxlan_from_stranger",
	[DROP_LOOPBACK] = "drop_loopback_from_outside",
	[DROP_NOT_OWNER] = "drop_vxlan_not_owner",
	[DROP_OUTSIDER] = "drop_outsider_to_pod",
	[DROP_TRANSIT] = "drop_transit",
	[DROP_HOST_CLOSED] = "drop_pod_to_host",
	[DROP_DNS_FLOOD] = "drop_dns_flood",
	[NFT_RELAYED] = "relayed",
};

/*
 * The table's chains. The priorities of the base chains are chosen so that they run:
 *   -450           before reassembly, to check the source of each fragment. Otherwise a forged
 *                  fragment could become part of another pod's packet, or be quoted in an ICMP
 *                  error to the address that it claims to come from
 *   raw (-300)     before conntrack and all DNAT rules: packets dropped or untracked up to here
 *                  create no conntrack entry, and still have their original addresses
 *   dstnat + 10    after kube-proxy: a Service on a node address takes precedence over a host port
 *   dstnat + 20    after those two
 *   filter (0)     after all DNAT rules
 *   filter + 1000  after all other firewalls (firewalld has filter + 10)
 *   srcnat - 10    before kube-proxy
 *   srcnat + 10    after kube-proxy and the SNAT rules of other programs: the first to
 *                  decide about a connection's source wins
 *   srcnat + 20    after all SNAT rules
 *
 * Every base chain that a packet passes costs time, and so does every rule up to its first failing
 * match. On Linux 6.12 a chain costs 220 instructions, matching a number 80, an address or the
 * conntrack status 160, a device name 210, a set lookup 300 to 600, and a reverse path lookup 630.
 * Each rule therefore starts with the match that most packets fail, and rare packets are handled in
 * separate chains.
 */
const struct ruleset_chain_kind nft_chains[] = {
	{ "from_pods", NULL, 0, 0, ALWAYS },
	{ "outside_to_range", NULL, 0, 0, ALWAYS },
	{ "overlay_to_host", NULL, 0, 0, PLAIN_MACHINE },
	{ "check_nat", NULL, 0, 0, ALWAYS },
	{ "check_vxlan_source", NULL, 0, 0, ALWAYS },
	{ "check_foreign_source", NULL, 0, 0, ALWAYS },
	{ "forward_new", NULL, 0, 0, ALWAYS },
	{ "overlay_to_outside", NULL, 0, 0, ALWAYS },
	{ "outside_to_pods", NULL, 0, 0, ALWAYS },
	{ "from_local_programs", NULL, 0, 0, ALWAYS },
	{ "to_other_nodes", NULL, 0, 0, ALWAYS },
	{ "check_pod_icmp", NULL, 0, 0, ALWAYS },
	{ "to_weft_dns", NULL, 0, 0, NAMES },
	{ "input6", NULL, 0, 0, ALWAYS },
	{ "relay_vxlan", NULL, 0, 0, RELAYING },
	{ "policy_request", NULL, 0, 0, POLICY },
	{ "policy_request_from_pod", NULL, 0, 0, POLICY },
	{ "policy_reply", NULL, 0, 0, POLICY },
	{ "policy_reply_from_pod", NULL, 0, 0, POLICY },
	{ "policy_exceptions", NULL, 0, 0, POLICY },
	{ "policy_forward", "filter", NF_INET_FORWARD, NF_IP_PRI_FILTER, POLICY },
	{ "policy_input", "filter", NF_INET_LOCAL_IN, NF_IP_PRI_FILTER + 1, POLICY },
	{ "prerouting", "filter", NF_INET_PRE_ROUTING, NF_IP_PRI_RAW_BEFORE_DEFRAG, ALWAYS },
	{ "relay_wg", "filter", NF_INET_PRE_ROUTING, NF_IP_PRI_RAW, RELAYING },
	{ "before_conntrack", "filter", NF_INET_PRE_ROUTING, NF_IP_PRI_CONNTRACK - 1, FAST_PATH },
	{ "after_conntrack", "filter", NF_INET_PRE_ROUTING, NF_IP_PRI_CONNTRACK + 1, FAST_PATH },
	{ "host_ports_prerouting", "nat", NF_INET_PRE_ROUTING, NF_IP_PRI_NAT_DST + 10,
	  HOST_PORTS | NAT },
	{ "host_ports_output", "nat", NF_INET_LOCAL_OUT, NF_IP_PRI_NAT_DST + 10, HOST_PORTS | NAT },
	{ "dns_prerouting", "nat", NF_INET_PRE_ROUTING, NF_IP_PRI_NAT_DST - 10, NAMES | NAT },
	{ "mirror_prerouting", "nat", NF_INET_PRE_ROUTING, NF_IP_PRI_NAT_DST - 10, NAT },
	{ "node_prerouting", "nat", NF_INET_PRE_ROUTING, NF_IP_PRI_NAT_DST + 20,
	  KUBERNETES | ENCRYPTION | NAT },
	{ "dns_output", "nat", NF_INET_LOCAL_OUT, NF_IP_PRI_NAT_DST - 10, NAMES | NAT },
	{ "antispoof", "filter", NF_INET_PRE_ROUTING, NF_IP_PRI_FILTER, ALWAYS },
	{ "output", "filter", NF_INET_LOCAL_OUT, NF_IP_PRI_RAW, ALWAYS },
	{ "input", "filter", NF_INET_LOCAL_IN, NF_IP_PRI_FILTER, ALWAYS },
	{ "wg_input", "filter", NF_INET_LOCAL_IN, NF_IP_PRI_FILTER + 1000, ENCRYPTION },
	{ "forward", "filter", NF_INET_FORWARD, NF_IP_PRI_FILTER + 1000, ALWAYS },
	{ "native_snat", "nat", NF_INET_POST_ROUTING, NF_IP_PRI_NAT_SRC - 10,
	  NATIVE_ROUTING | NAT },
	{ "record_asked_pods", "nat", NF_INET_POST_ROUTING, NF_IP_PRI_NAT_SRC - 20, POLICY | NAT },
	{ "no_snat", "nat", NF_INET_POST_ROUTING, NF_IP_PRI_NAT_SRC - 10, PLAIN_MACHINE | NAT },
	{ "wg_snat", "nat", NF_INET_POST_ROUTING, NF_IP_PRI_NAT_SRC - 10, ENCRYPTION | NAT },
	{ "postrouting", "nat", NF_INET_POST_ROUTING, NF_IP_PRI_NAT_SRC + 10, NAT },
	{ "postrouting_filter", "filter", NF_INET_POST_ROUTING, NF_IP_PRI_NAT_SRC + 20, ALWAYS },
	{ 0 },
};

/* ---- the rules, and the keywords and operands in which they are written */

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

enum { IS = NFT_CMP_EQ, NOT = NFT_CMP_NEQ, STEPS_MAX = 7, BUSY_MS = 2000 };
/* The large clouds allow a whole virtual machine about as many queries. The burst is what Docker's
 * resolver forwards at once, and must fit into weft-dns's queue (dns/main.c) several times. */
enum { DNS_PER_SECOND = 1000, DNS_AT_ONCE = 1024 };
enum { DNS_PACKET_MAX = 511 }; /* also a mask; a query with the longest name has under 400 bytes */

struct step {
	uint8_t keyword;
	uint32_t operand;
	uint8_t op; /* IS (the default) or NOT, which negates a match */
	unsigned when;
	const char *chain;
};

/* clang-format off */
static const struct row {
	const char *chain, *comment;
	unsigned when;
	struct step steps[STEPS_MAX];
} rules[] = {
	{ "from_pods", "pods do not reach the node's loopback", ALWAYS,
	  { { DADDR, LOOPBACK }, { IIF, LO, NOT }, { COUNT_DROP, DROP_LOOPBACK } } },
	{ "from_pods", "a pod's own address", ALWAYS,
	  { { SENDER_OWNS, IP_SADDR }, { ACCEPT } } },
	{ "from_pods", "the mirror returns a TCP probe", ALWAYS,
	  { { IIF, MIRROR_PEER }, { TCP_DPORT, PROBES }, { FROM_OVERLAY_IP }, { REFLECT },
	    { ACCEPT } } },
	{ "from_pods", "the mirror returns nothing else", ALWAYS,
	  { { IIF, MIRROR_PEER }, { DROP } } },
	{ "from_pods", "not the pod's own address", ALWAYS,
	  { { FAMILY, NFPROTO_IPV4 }, { COUNT_DROP, DROP_SPOOFED } } },
	/* To verify a pod's IPv6 source address, it is enough to check that the route to that
	 * address leads back to the same veth, because no other address is routed there. A pod that
	 * Weft has cut off has no route, and fails the check. */
	{ "from_pods", "a pod's own address", IPV6,
	  { { SADDR, RANGE }, { REVERSE_PATH }, { ACCEPT } } },
	/* Neighbour discovery is all that a pod may send from a link-local address. That blocks
	 * router advertisements and redirects, which need such a source (RFC 4861 sections 6.1.2,
	 * 8.1). We accept only one fixed link-local address, so that a pod cannot fill the node's
	 * neighbour table by inventing more. */
	{ "from_pods", "a pod and its gateway find each other", IPV6,
	  { { SADDR, POD_LINK_LOCAL }, { NEIGHBOUR_DISCOVERY }, { ACCEPT } } },
	{ "from_pods", "not the pod's own address", IPV6,
	  { { SADDR, LINK_LOCAL, NOT }, { DADDR, MULTICAST, NOT }, { COUNT_DROP, DROP_SPOOFED } } },
	/* These drops are not counted as spoofing, because every pod sends router solicitations
	 * when it starts. */
	{ "from_pods", "no other IPv6", ALWAYS,
	  { { DROP } } },

	/* Most VXLAN packets arrive on the underlay interface. The rule after next would handle
	 * them too, but catching them here saves them the slower name match for pods' veths.
	 * Fragments stay tracked: only the first has a UDP header to match, and if it alone were
	 * untracked, it would not be reassembled with the others. */
	{ "prerouting", "tunnel packets need no conntrack", ALWAYS,
	  { { IIF, UNDERLAY }, { UDP_DPORT, VXLAN }, { DADDR, UNDERLAY_IP }, { UNFRAGMENTED },
	    { NOTRACK }, { ACCEPT } } },
	{ "prerouting", "packets from pods", ALWAYS,
	  { { IIF, VETH }, { GOTO, .chain = "from_pods" } } },
	/* This handles VXLAN packets from the remaining interfaces, even those nested inside our
	 * own tunnel. Accepting nested packets here is safe: DNAT cannot redirect an untracked
	 * packet, so they go on to chain `input`, which drops them. */
	{ "prerouting", "tunnel packets need no conntrack", ALWAYS,
	  { { UDP_DPORT, VXLAN }, { DADDR, UNDERLAY_IP }, { UNFRAGMENTED }, { NOTRACK },
	    { ACCEPT } } },
	/* Unlike VXLAN, WireGuard packets may come from any address. WireGuard authenticates peers
	 * by key, and a peer with several addresses sends from whichever one its routes select. */
	{ "prerouting", "WireGuard's packets need no conntrack", ALWAYS,
	  { { UDP_DPORT, WG }, { DADDR, UNDERLAY_IP }, { UNFRAGMENTED }, { NOTRACK },
	    { ACCEPT } } },
	/* If a node must encrypt, packets from its blocks are genuine only if they come out of the
	 * WireGuard device. Blocking VXLAN from that node's underlay address is not enough, because
	 * an attacker could send it from another member's address. We therefore test the source of
	 * the packet after decapsulation. */
	{ "prerouting", "this source must come encrypted", ENCRYPTION | DUAL,
	  { { IIF, WIREGUARD, NOT }, { SADDR_IN, NFT_ENCRYPTED_BLOCKS },
	    { COUNT_DROP, DROP_STRANGER } } },
	{ "prerouting", "127.0.0.0/8 never comes from outside", ALWAYS,
	  { { DADDR, LOOPBACK }, { IIF, LO, NOT }, { COUNT_DROP, DROP_LOOPBACK } } },
	{ "prerouting", "the host's firewall sees all probes of a peer as one flow", ALWAYS,
	  { { UDP_DPORT, PROBES }, { DADDR, OVERLAY_IP }, { IIF, OVERLAY }, { FROM_OVERLAY_IP },
	    { RESTORE_PROBE_PORT } } },
	/* Linux accepts a packet for any of its addresses on any interface. We check before DNAT,
	 * so that a host port on the overlay address is closed too. */
	{ "prerouting", "the node's address in the range is as closed as its pods", DUAL,
	  { { DADDR, OVERLAY_IP }, { IIF, OVERLAY, NOT }, { IIF, LO, NOT },
	    { GOTO, .chain = "outside_to_range" } } },

	{ "outside_to_range", "chain antispoof checks this source", DUAL,
	  { { SADDR, RANGE }, { RETURN } } },
	{ "outside_to_range", "a node on a native route", NATIVE_ROUTING,
	  { { SADDR_IN, NFT_MEMBERS }, { IIF, UNDERLAY }, { RETURN } } },
	{ "outside_to_range", "WEFT_ALLOW_FROM", ALWAYS,
	  { { SADDR, EACH_ALLOWED }, { RETURN } } },
	{ "outside_to_range", "WEFT_NO_MASQUERADE_TO", ALWAYS,
	  { { SADDR, EACH_UNMASQUERADED }, { RETURN } } },
	{ "outside_to_range", "the source is not in WEFT_ALLOW_FROM", ALWAYS,
	  { { COUNT_DROP, DROP_OUTSIDER } } },

	/* Each node that we relay for has a port on this node. A packet from A to B's port is
	 * rewritten into a packet to B from A's port. Its source address must become ours, but
	 * routing rejects an incoming packet with a local source, so `postrouting_filter` makes
	 * that change later. This chain runs after reassembly, and sees only whole datagrams. */
	{ "relay_wg", "WireGuard between two other nodes", ALWAYS,
	  { { UDP_SPORT, WG }, { IIF, OVERLAY }, { DADDR, OVERLAY_IP }, { SET_RELAY_TARGET },
	    { SET_DPORT, WG }, { NOTRACK }, { COUNT_RELAYED } } },

	/* Conntrack draws wrong conclusions from the few packets that the fast path leaves to it.
	 * Once it has seen a SYN-ACK with wrong numbers, it finds all packets out of its window,
	 * and draws none (docs/internals/ebpf.md). The two rules must match the same packets. */
	{ "before_conntrack", "hide the numbers of a connection between pods", FAST_PATH | DUAL,
	  { { TCP_WITH, TH_SYN | TH_ACK }, { SADDR, RANGE }, { DADDR, RANGE }, { MISLEAD } } },
	{ "after_conntrack", "restore them", FAST_PATH | DUAL,
	  { { TCP_WITH, TH_SYN | TH_ACK }, { SADDR, RANGE }, { DADDR, RANGE }, { MISLEAD },
	    { ADD_LABEL, CT_LABEL_MISLED } } },

	/* A member's source address proves nothing on a link where anybody can write it, such as a
	 * public link or Docker's bridge. Before reassembly, fragments could hide the port. */
	{ "antispoof", "a member's tunnel packets come from its direction", ALWAYS,
	  { { IIF, UNDERLAY, NOT }, { UDP_DPORT, VXLAN }, { NO_REVERSE_PATH },
	    { COUNT_DROP, DROP_STRANGER } } },
	{ "antispoof", "a pod lowers a path MTU", DUAL,
	  { { TOO_BIG }, { IIF, VETH }, { GOTO, .chain = "check_pod_icmp" } } },
	{ "antispoof", "members use native routes", NATIVE_ROUTING,
	  { { SADDR, RANGE }, { IIF, UNDERLAY }, { DADDR, RANGE },
	    { NIC_OWNS }, { ACCEPT } } },
	{ "antispoof", "a pod's address on a foreign device", DUAL,
	  { { SADDR, RANGE }, { IIF, VETH, NOT }, { IIF, OVERLAY, NOT },
	    { GOTO, .chain = "check_foreign_source" } } },

	/* This chain sees packets that have a pod's source address, but came from neither a pod's
	 * veth nor a tunnel. A reply to a client outside the pod range can legitimately do that:
	 * the request went through the tunnel, but the pod's node routes the reply over the
	 * underlay. */
	{ "check_foreign_source", "a pod answers over the underlay", DUAL,
	  { { DADDR, RANGE, NOT }, { CT_DIRECTION, IP_CT_DIR_REPLY }, { ACCEPT } } },
	{ "check_foreign_source", "WEFT_NO_MASQUERADE_TO", ALWAYS,
	  { { DADDR, EACH_UNMASQUERADED }, { DADDR, RANGE, NOT }, { ACCEPT } } },
	{ "check_foreign_source", "an unmasqueraded pod asks a NodePort", NODES_SEE_PODS,
	  { { CT_STATUS, IPS_DST_NAT }, { ACCEPT } } },
	/* Chain `antispoof` has already accepted members' native traffic by its MAC address, so
	 * what is left is forged. The reverse path check in the next rule would not catch it,
	 * because native routes to pods do lead through the underlay interface. */
	{ "check_foreign_source", "only members use native routes", NATIVE_ROUTING,
	  { { FAMILY, NFPROTO_IPV4 }, { IIF, UNDERLAY }, { DADDR, RANGE, .when = OVERLAP },
	    { COUNT_DROP, DROP_FORGED } } },
	/* Another network inside the pod range (--allow-overlap) passes this check, because its
	 * packets arrive on the device that it is routed to. */
	{ "check_foreign_source", "only pods use pods' addresses", ALWAYS,
	  { { NO_REVERSE_PATH }, { COUNT_DROP, DROP_FORGED } } },

	/* Linux trusts an ICMP "too big" error from any sender, so a pod could use one to lower the
	 * path MTU for other pods' traffic. We accept such errors only about the pod's own flows.
	 * We cannot drop them all, because a pod that runs a VPN or a virtual machine needs to send
	 * them. */
	{ "check_pod_icmp", "about a client's own flow", DUAL,
	  { { SENDER_OWNS_FLOW, IP_CT_DIR_ORIGINAL }, { ACCEPT } } },
	{ "check_pod_icmp", "about a server's own flow", DUAL,
	  { { SENDER_OWNS_FLOW, IP_CT_DIR_REPLY }, { ACCEPT } } },
	{ "check_pod_icmp", "about the packets of others", DUAL,
	  { { TOO_BIG }, { COUNT_DROP, DROP_SPOOFED } } },

	{ "output", "tunnel packets need no conntrack", ALWAYS,
	  { { UDP_DPORT, VXLAN }, { SADDR, UNDERLAY_IP }, { NOTRACK }, { ACCEPT } } },
	{ "output", "bare probes share WireGuard's port", ENCRYPTION,
	  { { UDP_SPORT, PROBES }, { BARE_PROBE }, { SET_SPORT, WG } } },
	{ "output", "WireGuard's packets need no conntrack", HAS_UNDERLAY,
	  { { UDP_SPORT, WG }, { NOTRACK }, { ACCEPT } } },

	/* A pod could send to a NodePort that DNAT redirects to one of Weft's ports. The pod's own
	 * node sees a harmless port and masquerades the packet, so here it would seem to come from
	 * that node. We therefore drop everything that reaches Weft's ports through DNAT. */
	{ "input", "Weft's ports are closed to DNAT", ALWAYS,
	  { { CT_STATUS, IPS_DST_NAT }, { TO_WEFT_PORT }, { COUNT_DROP, DROP_NOT_NODE } } },
	/* Drop VXLAN from the underlay address of a node that must encrypt. The check of the inner
	 * source in `prerouting` is not enough, because it covers only addresses in the pod
	 * range. */
	{ "input", "this node must send encrypted", ENCRYPTION,
	  { { UDP_DPORT, VXLAN }, { SADDR_IN, NFT_ENCRYPTED_NODES },
	    { COUNT_DROP, DROP_STRANGER } } },
	{ "input", "a tunnel packet for another node", RELAYING,
	  { { UDP_DPORT, VXLAN }, { NOT_OUR_MAC }, { JUMP, .chain = "relay_vxlan" } } },
	/* Valid VXLAN packets are the common case, so accept them early to save time. This skips
	 * the rules that drop packets from the tunnel, from pods and from non-members, but none of
	 * those could match. The packet arrived on the underlay interface from a member that may
	 * send VXLAN, and no member's underlay address is in the pod range
	 * (core/route/nexthop.c). */
	{ "input", "a member's tunnel packet", IPV4_UNDERLAY | DUAL,
	  { { IIF, UNDERLAY }, { UDP_DPORT, VXLAN }, { MEMBER_OWNS, NFT_VXLAN_SOURCES },
	    { ACCEPT } } },
	{ "input", "a member's tunnel packet", IPV6_UNDERLAY | DUAL,
	  { { IIF, UNDERLAY }, { UDP_DPORT, VXLAN }, { MEMBER_OWNS, NFT_VXLAN_SOURCES6 },
	    { ACCEPT } } },
	{ "input", "WireGuard's packets from a relay", ENCRYPTION,
	  { { DADDR, OVERLAY_IP }, { UDP_DPORT, WG }, { IIF, OVERLAY }, { FROM_OVERLAY_IP },
	    { ACCEPT } } },
	/* Homes have no other way to each other while their public node is down. WireGuard has
	 * verified the source, and `check_nat` on the sender keeps its containers from using it. */
	{ "input", "an agent dials through the tunnel", ENCRYPTION,
	  { { TCP_DPORT, AGENT }, { IIF, WIREGUARD }, { SADDR, RANGE }, { FROM_OVERLAY_IP },
	    { DADDR, OVERLAY_IP }, { ACCEPT } } },
	/* The following rules protect the node's DNS server and Weft's ports. Apart from the above,
	 * agents and tunnels use underlay addresses only, so a packet from the pod range or from
	 * the tunnel cannot be from an agent. */
	{ "input", "weft-dns serves only this node and its pods", NAMES,
	  { { TO_WEFT_DNS, IPPROTO_UDP }, { IIF, VETH, NOT }, { IIF, LO, NOT },
	    { JUMP, .chain = "to_weft_dns" } } },
	{ "input", "weft-dns serves only this node and its pods", NAMES,
	  { { TO_WEFT_DNS, IPPROTO_TCP }, { IIF, VETH, NOT }, { IIF, LO, NOT },
	    { JUMP, .chain = "to_weft_dns" } } },
	{ "input", "no query is this long", NAMES,
	  { { TO_WEFT_DNS, IPPROTO_UDP }, { IIF, VETH }, { LONGER_THAN_A_QUERY },
	    { COUNT_DROP, DROP_DNS_FLOOD } } },
	{ "input", "one pod does not fill weft-dns's queue", NAMES,
	  { { TO_WEFT_DNS, IPPROTO_UDP }, { IIF, VETH }, { ASKS_TOO_OFTEN },
	    { COUNT_DROP, DROP_DNS_FLOOD } } },
	{ "input", "Weft's ports are closed to pods", ALWAYS,
	  { { SADDR, RANGE }, { TO_WEFT_PORT }, { COUNT_DROP, DROP_NOT_NODE } } },
	{ "input", "Weft's ports are closed to the tunnel", ALWAYS,
	  { { IIF, OVERLAY }, { TO_WEFT_PORT }, { COUNT_DROP, DROP_NOT_NODE } } },
	{ "input", "from another node or its pods", PLAIN_MACHINE,
	  { { IIF, OVERLAY }, { JUMP, .chain = "overlay_to_host" } } },
	{ "input", "from another node or its pods", PLAIN_MACHINE | NATIVE_ROUTING,
	  { { DADDR, OVERLAY_IP }, { IIF, UNDERLAY }, { SADDR, RANGE },
	    { JUMP, .chain = "overlay_to_host" } } },
	{ "input", "only members send through the tunnel", ALWAYS,
	  { { UDP_DPORT, VXLAN }, { SADDR_IN, NFT_MEMBERS, NOT }, { COUNT_DROP, DROP_STRANGER } } },
	/* With a separate chain, IPv4 packets skip all IPv6 rules in one comparison. */
	{ "input", "IPv6", ALWAYS,
	  { { FAMILY, NFPROTO_IPV6 }, { JUMP, .chain = "input6" } } },
	{ "input", "the source inside a tunnel packet", ALWAYS,
	  { { UDP_DPORT, VXLAN }, { GOTO, .chain = "check_vxlan_source" } } },

	/* The tunnel leads past the provider's firewall and the home's router, on which this host's
	 * services may rely. A host port is forwarded, and does not come here. */
	{ "overlay_to_host", "another node", DUAL,
	  { { SADDR, RANGE }, { FROM_OVERLAY_IP }, { RETURN } } },
	{ "overlay_to_host", "answers", ALWAYS,
	  { { CT_DIRECTION, IP_CT_DIR_REPLY }, { RETURN } } },
	{ "overlay_to_host", "a route to this host", ALWAYS,
	  { { ROUTE_MARK }, { RETURN } } },
	{ "overlay_to_host", "ping", DUAL,
	  { { PING }, { RETURN } } },
	{ "overlay_to_host", "this host is closed to other nodes' pods", ALWAYS,
	  { { COUNT_DROP, DROP_HOST_CLOSED } } },

	{ "to_weft_dns", "a client on this host uses the port as its source", ALWAYS,
	  { { CT_DIRECTION, IP_CT_DIR_REPLY }, { RETURN } } },
	{ "to_weft_dns", "weft-dns serves only this node and its pods", ALWAYS,
	  { { COUNT_DROP, DROP_NOT_NODE } } },

	/* This chain only decides whether we relay between the two nodes. A packet that passes
	 * returns to chain `input`, which checks its inner source address. The tc filters of
	 * dataplane/relay.c then forward it to its target. */
	{ "relay_vxlan", "only for pairs that have asked", ALWAYS,
	  { { NOT_RELAYED, NFT_RELAY_VXLAN_PAIRS }, { DROP } } },
	{ "relay_vxlan", "only for pairs that have asked", ALWAYS,
	  { { NOT_RELAYED, NFT_RELAY_VXLAN_PAIRS6 }, { DROP } } },
	{ "relay_vxlan", "VXLAN between two other nodes", ALWAYS,
	  { { COUNT_RELAYED } } },

	/* "Bare" probes test the underlay without a tunnel, and arrive on WireGuard's port. We
	 * redirect them to the agent's probe port after the host's firewall has run, so that no
	 * additional port has to be opened. */
	{ "wg_input", "bare probes share WireGuard's port", ALWAYS,
	  { { UDP_DPORT, WG }, { BARE_PROBE }, { SET_DPORT, PROBES } } },
	{ "wg_input", "the peer has moved away from this path", RELAYING,
	  { { UDP_DPORT, WG }, { SOURCE_IN, NFT_STALE_WG_ENDPOINTS }, { DROP } } },
	{ "wg_input", "the peer has moved away from this path", RELAYING,
	  { { UDP_DPORT, WG }, { SOURCE_IN, NFT_STALE_WG_ENDPOINTS6 }, { DROP } } },

	/* A node must not pose as another node's pods, so the source address inside a VXLAN packet
	 * must belong to the node that sent it. We check this before decapsulation, because
	 * afterwards the outer header is gone. */
	{ "check_vxlan_source", "in a block of the sender", DUAL,
	  { { MEMBER_OWNS, NFT_VXLAN_SOURCES }, { ACCEPT } } },
	{ "check_vxlan_source", "in a block of the sender", DUAL,
	  { { MEMBER_OWNS, NFT_VXLAN_SOURCES6 }, { ACCEPT } } },
	{ "check_vxlan_source", "a Service's client outside the range", DUAL,
	  { { INNER_FOREIGN }, { ACCEPT } } },
	/* This also drops frames that are neither IPv4 nor IPv6. A sender could otherwise hide a
	 * forged IP packet from the checks above by adding a VLAN tag. */
	{ "check_vxlan_source", "not in a block of the sender", ALWAYS,
	  { { COUNT_DROP, DROP_NOT_OWNER } } },

	{ "input6", "this node must send encrypted", ENCRYPTION,
	  { { UDP_DPORT, VXLAN }, { SADDR_IN, NFT_ENCRYPTED_NODES6 },
	    { COUNT_DROP, DROP_STRANGER } } },
	/* This rule is needed even on an IPv4 underlay. A VXLAN device from an earlier IPv6
	 * underlay may still be listening, and would accept packets from anyone. The set is empty
	 * in that case, so all VXLAN over IPv6 is dropped. */
	{ "input6", "only members send through the tunnel", ALWAYS,
	  { { UDP_DPORT, VXLAN }, { SADDR_IN, NFT_MEMBERS6, NOT },
	    { COUNT_DROP, DROP_STRANGER } } },
	/* Another node could change this host's IPv6 routes by sending router advertisements or
	 * redirects through the tunnel, so drop all discovery messages from there. This is needed
	 * even if pods have no IPv6, because the tunnel inherits the host's accept_ra setting,
	 * which netlink cannot change. */
	{ "input6", "members are no routers of this host", ALWAYS,
	  { { IIF, OVERLAY }, { ANY_DISCOVERY }, { DROP } } },
	{ "input6", "Weft's ports are closed to pods", IPV6,
	  { { SADDR, RANGE }, { TO_WEFT_PORT }, { COUNT_DROP, DROP_NOT_NODE } } },

	{ "forward", "only the first packet of a flow is judged", ALWAYS,
	  { { CT_UNKNOWN }, { IIF, VETH, NOT }, { JUMP, .chain = "forward_new" } } },
	/* Conntrack relates an error to the flow that it quotes, whoever has sent it. No router
	 * outside ever sees the packets between two pods. */
	{ "forward", "an error about a packet between pods", DUAL,
	  { { ICMP }, { CT_STATE, IP_CT_RELATED }, { QUOTES_RANGE }, { DADDR, RANGE },
	    { IIF, OVERLAY, NOT }, { GOTO, .chain = "outside_to_range" } } },

	/* The fast path repeats what the kernel did with a packet, unless that has a mark.
	 * MARK_AT_GATEWAY does not count, because io/access removes it before the packet leaves. */
	{ "forward", "an exit leads back to a pod", FAST_PATH | DUAL,
	  { { DADDR, RANGE }, { KEEP_SLOW, MARK_AT_GATEWAY } } },
	/* A packet without a conntrack entry has missed NAT, and would teach the fast path to skip
	 * NAT too. */
	{ "forward", "no example for the fast path", FAST_PATH | DUAL,
	  { { CT_NONE }, { DADDR, RANGE }, { KEEP_SLOW } } },
	{ "forward", "conntrack needs each packet", FAST_PATH | DUAL,
	  { { CT_NEEDS_EACH_ONE }, { DADDR, RANGE }, { KEEP_SLOW } } },
	/* If conntrack missed the last ACK, it would take a new connection with the same ports for
	 * the end of this one. */
	{ "forward", "a connection begins to close", FAST_PATH,
	  { { TCP_WITH, TH_FIN }, { CT_LABEL, CT_LABEL_MISLED },
	    { ADD_LABEL, CT_LABEL_CLOSING } } },
	{ "forward", "conntrack must see it close", FAST_PATH,
	  { { CT_LABEL, CT_LABEL_CLOSING }, { KEEP_SLOW } } },
	{ "forward", "conntrack may miss packets", FAST_PATH,
	  { { CT_LABEL, CT_LABEL_MISLED }, { ACCEPT } } },
	{ "forward", "conntrack follows the sequence numbers", FAST_PATH | DUAL,
	  { { TCP_WITH, TH_ACK }, { DADDR, RANGE }, { KEEP_SLOW } } },

	/*
	 * Weft forwards only its own traffic. A local pod may open any flow. Other new flows are
	 * handled as follows:
	 *
	 *                      to pods             to the outside
	 *   from the overlay   if they are local   overlay_to_outside
	 *   from the outside   outside_to_pods     as without Weft
	 */
	{ "forward_new", "from the overlay to a local pod", ALWAYS,
	  { { IIF, OVERLAY }, { OIF, VETH }, { RETURN } } },
	{ "forward_new", "from the overlay to elsewhere", ALWAYS,
	  { { IIF, OVERLAY }, { GOTO, .chain = "overlay_to_outside" } } },
	{ "forward_new", "to a local pod", ALWAYS,
	  { { OIF, VETH }, { GOTO, .chain = "outside_to_pods" } } },
	{ "forward_new", "to another node's pod", ALWAYS,
	  { { OIF, OVERLAY }, { GOTO, .chain = "outside_to_pods" } } },
	{ "forward_new", "to another node's pod", NATIVE_ROUTING,
	  { { OIF, UNDERLAY }, { DADDR, RANGE }, { GOTO, .chain = "outside_to_pods" } } },
	/* With br_netfilter, frames that a bridge switches between its own ports pass the forward
	 * hook too. They are not being routed, so exempt them from the drop rules below. */
	{ "forward_new", "within a bridge", NOT_A_ROUTER,
	  { { IIF, BRIDGE }, { OIF, OPENED }, { RETURN } } },
	{ "forward_new", "a host port or a Service", NOT_A_ROUTER,
	  { { CT_STATUS, IPS_DST_NAT }, { RETURN } } },
	{ "forward_new", "this host is no router: net.ipv4.ip_forward is 0", NOT_A_ROUTER,
	  { { FAMILY, NFPROTO_IPV4 }, { IIF, OPENED }, { COUNT_DROP, DROP_TRANSIT } } },
	/* The IPv4 setting decides for IPv6 too. The operator had to enable IPv6 forwarding
	 * globally for Weft, so that setting does not tell us whether the host is meant to be a
	 * router. */
	{ "forward_new", "this host is no router: net.ipv4.ip_forward is 0", NOT_A_ROUTER | IPV6,
	  { { FAMILY, NFPROTO_IPV6 }, { IIF, OPENED }, { COUNT_DROP, DROP_TRANSIT } } },

	{ "overlay_to_outside", "a host port or a Service", ALWAYS,
	  { { CT_STATUS, IPS_DST_NAT }, { RETURN } } },
	{ "overlay_to_outside", "a route through this node", GATEWAY,
	  { { ROUTE_MARK }, { RETURN } } },
	/* The `relay_wg` chain disables conntrack for the packets that it relays, so an untracked
	 * packet here belongs to a pair of nodes that we relay for. */
	{ "overlay_to_outside", "WireGuard between two other nodes", RELAYING,
	  { { CT_UNTRACKED }, { UDP_DPORT, WG }, { OIF, OVERLAY }, { RETURN } } },
	{ "overlay_to_outside", "other nodes reach only this node's pods", ALWAYS,
	  { { COUNT_DROP, DROP_TRANSIT } } },

	/* The source address can be trusted, because the `antispoof` chain has checked the sender's
	 * MAC. */
	{ "outside_to_pods", "a pod on a native route", NATIVE_ROUTING,
	  { { SADDR, RANGE }, { IIF, UNDERLAY }, { OIF, VETH }, { RETURN } } },
	{ "outside_to_pods", "a node on a native route", NATIVE_ROUTING,
	  { { SADDR_IN, NFT_MEMBERS }, { IIF, UNDERLAY }, { OIF, VETH }, { RETURN } } },
	{ "outside_to_pods", "WEFT_ALLOW_FROM", ALWAYS,
	  { { SADDR, EACH_ALLOWED }, { RETURN } } },
	{ "outside_to_pods", "a ClusterIP, and the source is not in WEFT_ALLOW_FROM", DUAL,
	  { { TO_CLUSTER_IP }, { COUNT_DROP, DROP_OUTSIDER } } },
	{ "outside_to_pods", "a host port, a published port or a Service", ALWAYS,
	  { { CT_STATUS, IPS_DST_NAT }, { RETURN } } },
	{ "outside_to_pods", "the source is not in WEFT_ALLOW_FROM", ALWAYS,
	  { { COUNT_DROP, DROP_OUTSIDER } } },

	{ "record_asked_pods", "such a flow must end with its pod", DUAL,
	  { { L4PROTO, IPPROTO_TCP, NOT }, { IIF, VETH }, { DADDR, RANGE }, { OIF, VETH, NOT },
	    { NOTE_ASKED } } },

	/* kube-proxy is about to masquerade this packet to a remote pod. On a native route, that
	 * would give it the NIC's address, which the peer's forward chain might drop for being
	 * outside the pod range. On an IPv6-only LAN, the NIC has no IPv4 address at all. We
	 * translate the source first, to the overlay address that the packet would get in the
	 * tunnel (protocol.md 3.12). */
	{ "native_snat", "Services come from the node's address", ALWAYS,
	  { { KUBE_MARK }, { OIF, UNDERLAY }, { DADDR, RANGE }, { SNAT_TO_NODE } } },
	/* Docker, podman and libvirt also masquerade traffic from their bridges, but unlike
	 * kube-proxy they set no mark, so we match the input device. We exclude the underlay
	 * interface, which may itself be a bridge. */
	{ "native_snat", "containers come from the node's address", ALWAYS,
	  { { SADDR, RANGE, NOT }, { IIF, BRIDGE }, { IIF, UNDERLAY, NOT }, { OIF, UNDERLAY },
	    { DADDR, RANGE }, { SNAT_TO_NODE } } },

	/* Some hosts masquerade all that they forward. A pod would then arrive with the node's
	 * address, which other hosts and their containers trust. */
	{ "no_snat", "kube-proxy decides about these", ALWAYS,
	  { { KUBE_MARK }, { ACCEPT } } },
	{ "no_snat", "a pod does not pass for its node", DUAL,
	  { { DADDR, RANGE }, { IIF, VETH }, { OIF, VETH, NOT }, { KEEP_SOURCE } } },

	/* We use SNAT instead of kube-proxy's masquerading, because the kernel drops a masqueraded
	 * connection when its output device changes. That happens when a peer moves between VXLAN
	 * and WireGuard. */
	{ "wg_snat", "Services come from the node's address", DUAL,
	  { { KUBE_MARK }, { OIF, OVERLAY }, { DADDR, RANGE }, { SNAT_TO_NODE } } },
	/* Masquerade traffic from pods to other nodes' underlay addresses, even if
	 * WEFT_NO_MASQUERADE_TO covers them. A node that saw the pod's own address would route its
	 * reply through WireGuard. Our WireGuard device would drop that reply, because its source,
	 * an underlay address, is not among the peer's allowed IPs. */
	{ "wg_snat", "nodes must not answer through WireGuard", NODES_SEE_PODS | DUAL,
	  { { SADDR, RANGE }, { DADDR_IN, NFT_MEMBERS }, { MASQUERADE } } },

	{ "dns_prerouting", "pods ask weft-dns", DUAL,
	  { { TO_PORT_53, IPPROTO_UDP }, { DADDR, PODS_DNS }, { IIF, VETH },
	    { DNAT_TO_WEFT_DNS, OVERLAY_IP } } },
	{ "dns_prerouting", "pods ask weft-dns", DUAL,
	  { { TO_PORT_53, IPPROTO_TCP }, { DADDR, PODS_DNS }, { IIF, VETH },
	    { DNAT_TO_WEFT_DNS, OVERLAY_IP } } },
	{ "dns_output", "the host asks weft-dns", ALWAYS,
	  { { TO_PORT_53, IPPROTO_UDP }, { DADDR, HOSTS_DNS }, { DNAT_TO_WEFT_DNS, LOOPBACK } } },
	{ "dns_output", "the host asks weft-dns", ALWAYS,
	  { { TO_PORT_53, IPPROTO_TCP }, { DADDR, HOSTS_DNS }, { DNAT_TO_WEFT_DNS, LOOPBACK } } },

	{ "mirror_prerouting", "another node tests TCP", ALWAYS,
	  { { TCP_DPORT, PROBES }, { DADDR, OVERLAY_IP }, { SADDR, RANGE }, { FROM_OVERLAY_IP },
	    { DNAT_TO_MIRROR } } },

	/* Other nodes reach this Node's own address through the tunnel (io/access/nodes.c). A UDP
	 * server that is bound to no address would answer from the tunnel's. */
	{ "node_prerouting", "a UDP answer keeps the Node's address", IPV4_UNDERLAY,
	  { { IIF, WIREGUARD }, { L4PROTO, IPPROTO_UDP }, { DADDR, UNDERLAY_IP },
	    { TO_WILDCARD_SOCKET }, { DNAT_TO_NODE } } },

	{ "host_ports_prerouting", "host ports", DUAL,
	  { { DNAT_HOST_PORT } } },
	{ "host_ports_output", "host ports", DUAL,
	  { { DNAT_HOST_PORT } } },

	/*
	 * Make local programs reach remote pods from the node's overlay address. A program can have
	 * a source outside the pod range if it bound to that address or connected to a Service.
	 * WireGuard would reject such a request. With VXLAN, the reply would return outside the
	 * tunnel and any relay, and a strict rp_filter would drop it.
	 *
	 * Forwarded packets are not translated, because with the node's address they would pass
	 * policies that admit only the node.
	 */
	{ "postrouting", "the node asks pods from its address in the range", DUAL,
	  { { IIF, NO_DEVICE }, { OIF, OVERLAY }, { SADDR, RANGE, NOT }, { SNAT_TO_NODE } } },
	/* A pod that connects to its own host port would receive a packet from its own address, and
	 * drop it. We change the source to the node's overlay address. Masquerading is unsuitable:
	 * a host veth has no address, so the kernel would pick one from an arbitrary device. */
	{ "postrouting", "a pod reaches its own host port", HOST_PORTS | DUAL,
	  { { CT_STATUS, IPS_DST_NAT }, { RECEIVER_OWNS, IP_SADDR }, { SNAT_TO_NODE } } },
	{ "postrouting", "docker-proxy brings a visitor", HOST_PORTS | PLAIN_MACHINE,
	  { { SADDR, LOOPBACK }, { OIF, VETH }, { TO_DOOR }, { SNAT_TO_VISITOR } } },
	{ "postrouting", "the node's loopback reaches host ports", HOST_PORTS,
	  { { SADDR, LOOPBACK }, { OIF, VETH }, { SNAT_TO_NODE } } },
	{ "postrouting", "stays in the range", ALWAYS,
	  { { DADDR, RANGE }, { ACCEPT } } },
	{ "postrouting", "stays in the range", ALWAYS,
	  { { OIF, OVERLAY }, { ACCEPT } } },
	{ "postrouting", "stays in the range", ALWAYS,
	  { { OIF, VETH }, { ACCEPT } } },
	{ "postrouting", "sees pods' own addresses", ALWAYS,
	  { { DADDR, EACH_UNMASQUERADED }, { ACCEPT } } },
	{ "postrouting", "kube-proxy decides about these", ALWAYS,
	  { { KUBE_MARK }, { ACCEPT } } },
	{ "postrouting", "stays in the range", IPV6,
	  { { DADDR, RANGE }, { ACCEPT } } },
	/* Match the source address, because this chain also sees the host's own traffic, which must
	 * not be masqueraded. As on Docker's bridge, all peers of a socket see the same port, which
	 * hole punching needs. A container must not choose one of Weft's ports, though: it could
	 * pose as this node, and would receive the connections that are meant for the agent. */
	{ "postrouting", "leaves the range from its own port", PLAIN_MACHINE | DUAL,
	  { { SADDR, RANGE }, { FROM_OTHER_PORT }, { MASQUERADE_STABLY } } },
	{ "postrouting", "leaves the range", DUAL,
	  { { SADDR, RANGE }, { MASQUERADE } } },

	/* Our routes send traffic for these blocks into WireGuard, but another program's route may
	 * override them, and with --allow-overlap the default route takes over if ours is missing.
	 * Drop the packet in those cases, rather than let it leave unencrypted. */
	{ "postrouting_filter", "this destination must go encrypted", ENCRYPTION | DUAL,
	  { { OIF, WIREGUARD, NOT }, { DADDR_IN, NFT_ENCRYPTED_BLOCKS }, { OIF, MIRROR, NOT },
	    { DROP } } },
	{ "postrouting_filter", "relayed packets come from the relay", RELAYING,
	  { { UDP_DPORT, WG }, { IIF, OVERLAY }, { OIF, OVERLAY }, { FROM_OVERLAY_IP },
	    { SET_SADDR_TO_NODE } } },
	{ "postrouting_filter", "packets for another node", ALWAYS,
	  { { OIF, OVERLAY }, { JUMP, .chain = "to_other_nodes" } } },
	{ "postrouting_filter", "packets for another node", NATIVE_ROUTING,
	  { { OIF, UNDERLAY }, { DADDR, RANGE }, { JUMP, .chain = "to_other_nodes" } } },
	{ "postrouting_filter", "packets of this host's programs", ALWAYS,
	  { { UNPRIVILEGED }, { JUMP, .chain = "from_local_programs" } } },
	{ "postrouting_filter", "translated connections", ALWAYS,
	  { { CT_STATUS, IPS_NAT_MASK }, { GOTO, .chain = "check_nat" } } },

	/* Lower the MSS in SYNs that go to another node, so that the connection's segments fit the
	 * route's MTU. Incoming SYNs need no rule, because the sending node has applied this
	 * one. */
	{ "to_other_nodes", "TCP segments fit the route", ALWAYS,
	  { { TCP_SYN }, { CLAMP_MSS } } },
	{ "to_other_nodes", "the agents' own traffic wakes no pair", ALWAYS,
	  { { FROM_OVERLAY_IP }, { TO_OVERLAY_IP }, { RETURN } } },
	{ "to_other_nodes", "the path of a packet is probed", DUAL,
	  { { DADDR, RANGE }, { NOTE_BUSY } } },

	/* With IPV6_FREEBIND, any local user can send from any source address, and could pose as a
	 * pod to get past other nodes' policies. */
	{ "from_local_programs", "programs do not use pods' addresses", IPV6,
	  { { SADDR, RANGE }, { SADDR, OVERLAY_IP, NOT }, { OIF, OVERLAY },
	    { COUNT_DROP, DROP_FORGED } } },
	/* The next rule stops unprivileged programs from forging VXLAN packets. It would also drop
	 * their ordinary traffic to remote pods, because a real VXLAN packet inherits the socket
	 * and priority of the packet inside it. We therefore raise the priority on the way into the
	 * tunnel, which keeps the resulting VXLAN packet out of this chain. */
	{ "from_local_programs", "the tunnel will wrap this packet", ALWAYS,
	  { { OIF, OVERLAY }, { SET_PRIVILEGED } } },
	{ "from_local_programs", "the tunnel's port is closed to programs", ALWAYS,
	  { { UDP_DPORT, VXLAN }, { OIF, VETH, NOT }, { COUNT_DROP, DROP_NOT_NODE } } },

	/* The node itself passes all policies, and its packets miss chain `policy_forward`. */
	{ "check_nat", "a visitor is an outsider", HOST_PORTS | PLAIN_MACHINE | POLICY,
	  { { SADDR, VISITOR }, { JUMP, .chain = "policy_request" } } },
	/* `policy_forward` has seen the address that this visitor claimed. */
	{ "check_nat", "a disguised visitor is an outsider", GATEWAY | POLICY | DUAL,
	  { { SADDR, VISITOR }, { JUMP, .chain = "policy_request" } } },
	/* This chain keeps translated packets away from Weft's ports. A client may happen to use
	 * one of those as its source port, so let TCP replies through. UDP replies are not exempt:
	 * a pod could send from the VXLAN port, and have the server reply with a forged tunnel
	 * packet, which would arrive at that port of the pod's node. */
	{ "check_nat", "TCP answers", ALWAYS,
	  { { L4PROTO, IPPROTO_TCP }, { CT_DIRECTION, IP_CT_DIR_REPLY }, { ACCEPT } } },
	/* A masqueraded pod or container has this node's source address, so peers would trust what
	 * it sends to Weft's ports. Drop such packets for all destinations, because any machine may
	 * be or become a node. The node's own packets (no input device) are exempt: many hosts
	 * masquerade all outgoing traffic, including the agent's. */
	{ "check_nat", "other nodes' Weft ports are closed to SNAT", ALWAYS,
	  { { CT_DIRECTION, IP_CT_DIR_ORIGINAL }, { CT_STATUS, IPS_SRC_NAT },
	    { IIF, NO_DEVICE, NOT }, { OIF, VETH, NOT }, { OIF, OVERLAY, NOT }, { TO_WEFT_PORT },
	    { COUNT_DROP, DROP_NOT_NODE } } },
	{ "check_nat", "other nodes' Weft ports are closed to SNAT", ALWAYS,
	  { { CT_DIRECTION, IP_CT_DIR_ORIGINAL }, { TCP_DPORT, AGENT }, { IIF, NO_DEVICE, NOT },
	    { OIF, OVERLAY }, { TO_OVERLAY_IP }, { COUNT_DROP, DROP_NOT_NODE } } },
	/* A pod on node A could send to a Service on this node that leads to node B's VXLAN port. A
	 * masquerades the packet, so if we forwarded it without SNAT, B would accept it as a tunnel
	 * packet from A. */
	{ "check_nat", "a Service does not lead to a tunnel", ALWAYS,
	  { { UDP_DPORT, VXLAN }, { CT_STATUS, IPS_DST_NAT }, { CT_STATUS, IPS_SRC_NAT, NOT },
	    { IIF, UNDERLAY }, { OIF, UNDERLAY }, { COUNT_DROP, DROP_NOT_NODE } } },
	/* A pod may send an ICMP "too big" error about its own flow. If that flow is translated,
	 * however, NAT rewrites the error to refer to node addresses. The receiving node would then
	 * lower its path MTU to another node, so we drop the error. */
	{ "check_nat", "pods do not lower the MTU between nodes", DUAL,
	  { { TOO_BIG }, { IIF, VETH }, { DADDR_IN, NFT_MEMBERS },
	    { COUNT_DROP, DROP_SPOOFED } } },
	{ "check_nat", "pods do not lower the MTU between nodes", DUAL,
	  { { TOO_BIG }, { IIF, OVERLAY }, { DADDR_IN, NFT_MEMBERS },
	    { COUNT_DROP, DROP_SPOOFED } } },
	/* When a pod replies on a DNAT connection, such as a host port, the reply's source is
	 * translated back to this node's address. Peers would trust it just like a masqueraded
	 * packet, so it must not reach Weft's ports either. */
	{ "check_nat", "other nodes' Weft ports are closed to SNAT", ALWAYS,
	  { { CT_DIRECTION, IP_CT_DIR_REPLY }, { CT_STATUS, IPS_DST_NAT }, { IIF, NO_DEVICE, NOT },
	    { OIF, VETH, NOT }, { OIF, OVERLAY, NOT }, { TO_WEFT_PORT },
	    { COUNT_DROP, DROP_NOT_NODE } } },

	/*
	 * These rules lead each packet to the policy chains of its pods (policy.md 3).
	 *
	 *   policy_forward -+- policy_request - policy_request_from_pod: the sender's egress,
	 *                   |                   and then the receiver's ingress
	 *                   +- policy_reply --- policy_reply_from_pod: the same two, mirrored
	 *   policy_input ---------------------- policy_request_from_pod
	 *
	 * A pod's chain returns if it allows the packet. Before dropping a packet, it jumps to
	 * `policy_exceptions`, which accepts a few that policies must not block.
	 */
	{ "policy_forward", "answers", ALWAYS,
	  { { CT_DIRECTION, IP_CT_DIR_REPLY }, { GOTO, .chain = "policy_reply" } } },
	{ "policy_forward", "all other packets", ALWAYS,
	  { { GOTO, .chain = "policy_request" } } },

	{ "policy_input", "policies apply only to pods", ALWAYS,
	  { { IIF, VETH, NOT }, { ACCEPT } } },
	{ "policy_input", "the node reaches its pods", ALWAYS,
	  { { CT_STATE, IP_CT_ESTABLISHED }, { CT_DIRECTION, IP_CT_DIR_REPLY }, { ACCEPT } } },
	{ "policy_input", "a pod and its gateway find each other", IPV6,
	  { { NEIGHBOUR_DISCOVERY }, { ACCEPT } } },
	{ "policy_input", "weft-dns decides what a pod may ask", NAMES,
	  { { TO_WEFT_DNS, IPPROTO_UDP }, { ACCEPT } } },
	{ "policy_input", "weft-dns decides what a pod may ask", NAMES,
	  { { TO_WEFT_DNS, IPPROTO_TCP }, { ACCEPT } } },
	{ "policy_input", "the node is a destination like others", ALWAYS,
	  { { GOTO, .chain = "policy_request_from_pod" } } },

	{ "policy_request", "the sender's egress", ALWAYS,
	  { { IIF, VETH }, { JUMP, .chain = "policy_request_from_pod" } } },
	{ "policy_request", "the receiver's ingress", ALWAYS,
	  { { OIF_VMAP, NFT_INGRESS_POLICY } } },
	{ "policy_request", "an unknown pod is closed", ALWAYS,
	  { { OIF, VETH }, { OIF, MIRROR, NOT }, { DROP } } },
	{ "policy_request_from_pod", "the sender's egress", ALWAYS,
	  { { IIF_VMAP, NFT_EGRESS_POLICY } } },
	{ "policy_request_from_pod", "an unknown pod is closed", ALWAYS,
	  { { DROP } } },

	/* To save time, TCP replies skip the policy check: dropping the client's packets is enough
	 * to stall a denied connection. */
	{ "policy_reply", "TCP stalls without the client's packets", ALWAYS,
	  { { L4PROTO, IPPROTO_TCP }, { ACCEPT } } },
	{ "policy_reply", "any pod can write an ICMP error", ALWAYS,
	  { { CT_STATE, IP_CT_RELATED }, { GOTO, .chain = "policy_request" } } },
	{ "policy_reply", "the server's ingress", ALWAYS,
	  { { IIF, VETH }, { JUMP, .chain = "policy_reply_from_pod" } } },
	{ "policy_reply", "the client's egress", ALWAYS,
	  { { OIF_VMAP, NFT_EGRESS_REPLY_POLICY } } },
	{ "policy_reply", "an unknown pod is closed", ALWAYS,
	  { { OIF, VETH }, { DROP } } },
	{ "policy_reply_from_pod", "the server's ingress", ALWAYS,
	  { { IIF_VMAP, NFT_INGRESS_REPLY_POLICY } } },
	{ "policy_reply_from_pod", "an unknown pod is closed", ALWAYS,
	  { { IIF, MIRROR_PEER, NOT }, { DROP } } },

	{ "policy_exceptions", "a pod reaches itself through a Service", DUAL,
	  { { SENDER_OWNS, IP_DADDR }, { ACCEPT } } },
	{ "policy_exceptions", "ICMP errors from elsewhere", DUAL,
	  { { CT_STATE, IP_CT_RELATED }, { ICMP }, { IIF, VETH, NOT }, { ACCEPT } } },
	{ "policy_exceptions", "a pod's ICMP errors", DUAL,
	  { { CT_STATE, IP_CT_RELATED }, { ICMP }, { JUMP, .chain = "check_pod_icmp" } } },
};
/* clang-format on */

/* ---- translating a row of rules[] into nftables expressions */

struct builder {
	struct nftnl_rule *rule;
	const struct ruleset_settings *settings;
	bool six;
	struct ip_prefix each;
	bool incomplete; /* an operand is not known yet, so the rule must be left out */
};

/* Returns the node's overlay address in the rule's family, or an empty address if it is unknown. */
static struct ip overlay_ip_of(const struct builder *b)
{
	uint32_t ip = b->settings->overlay_ip;

	return b->six ? ruleset_ip6_of(b->settings, ip) : ip_from4_or_none(ip);
}

static void match_network(struct builder *b, uint32_t field, const struct step *step)
{
	const struct ip_prefix networks[] = {
		[RANGE] = b->six ? b->settings->range6 : b->settings->range,
		[OVERLAY_IP] = ip_prefix_of_host(overlay_ip_of(b)),
		[UNDERLAY_IP] = ip_prefix_of_host(b->settings->local_ip),
		[EACH_UNMASQUERADED] = b->each,
		[EACH_ALLOWED] = b->each,
		[PODS_DNS] =
			ip_prefix_of_host(b->six ? overlay_ip_of(b) : ip_from4(WEFT_POD_GATEWAY)),
		[HOSTS_DNS] = ip_prefix_of_host(ip_from4(WEFT_DNS_HOST)),
		[VISITOR] = ip_prefix_of_host(access_visitor(b->six ? 16 : 4)),
		[LOOPBACK] = { ip_from4(0x7f000000), 8 },
		[POD_LINK_LOCAL] = { ip6_link_local(WEFT_POD_LINK_LOCAL), 128 },
		[LINK_LOCAL] = { ip6_link_local(0), 10 },
		[MULTICAST] = { { { 0xff }, 16 }, 8 },
	};

	if (networks[step->operand].ip.len == 0)
		b->incomplete = true;
	nft_match_prefix(b->rule, field, step->op, networks[step->operand]);
}

static const uint8_t block4[4] = { 255, 255, 255, 256 - BLOCK_SIZE };
static const uint8_t block6[16] = { 255, 255, 255, 255, 255, 255, 255, 255 };

/* Looks up the packet's source or destination address in a set. NFT_ENCRYPTED_BLOCKS holds only the
 * first address of each block, because a hash lookup is faster than matching ranges. For that set,
 * we first round the address down to the start of its block. */
static void match_set(struct builder *b, uint32_t field, const struct step *step)
{
	const struct ruleset_set_kind *set = &nft_sets[step->operand + b->six];

	nft_load_ip(b->rule, field, (uint8_t)set->key_len);
	if (step->operand == NFT_ENCRYPTED_BLOCKS)
		nft_mask(b->rule, NFT_REG_1, b->six ? block6 : block4, set->key_len);
	nft_look_up(b->rule, set->name, step->op == NOT);
}

/* Matches the source address inside a VXLAN packet: INNER_FOREIGN if it is outside the pod range,
 * and MEMBER_OWNS if it is in one of the sender's blocks. For IPv6, MEMBER_OWNS looks only at the
 * block's number, the 16 bits after the cluster's prefix. An address with another prefix may match
 * by accident, which is harmless, because the INNER_FOREIGN rule would accept it anyway. */
static void match_inner_source(struct builder *b, const struct step *step)
{
	static const uint8_t number6[4] = { 0, 0, 255, 255 };
	struct ip_prefix range = b->six ? b->settings->range6 : b->settings->range;
	uint32_t source = VXLAN_INNER_IP + (b->six ? IP6_SADDR : IP_SADDR);
	uint16_t type = htons(b->six ? ETHERTYPE_IPV6 : ETHERTYPE_IP);
	uint8_t outer_len = step->operand == NFT_VXLAN_SOURCES6 ? 16 : 4;
	uint32_t reg = NFT_REG32_00 + outer_len / 4;

	nft_load_payload(b->rule, NFT_PAYLOAD_TRANSPORT_HEADER, VXLAN_INNER_IP - 2, 2, NFT_REG_1);
	nft_compare(b->rule, IS, &type, sizeof(type));
	if (step->keyword == INNER_FOREIGN) {
		nft_load_payload(b->rule, NFT_PAYLOAD_TRANSPORT_HEADER, source, range.ip.len,
				 NFT_REG_1);
		nft_compare_prefix(b->rule, NOT, range);
		return;
	}
	nft_load_ip(b->rule, IP_SADDR, outer_len);
	nft_load_payload(b->rule, NFT_PAYLOAD_TRANSPORT_HEADER, source + (b->six ? 4 : 0), 4, reg);
	nft_mask(b->rule, reg, b->six ? number6 : block4, 4);
	nft_look_up(b->rule, nft_sets[step->operand].name, false);
}

/* Matches if Weft enabled forwarding on the input device. If `name` is NFT_META_OIFNAME, the packet
 * must also leave through that same device. nftables cannot compare the input and output device
 * directly, so the set holds each name as a pair (eth0 . eth0), and we look up both devices
 * together. */
static void match_opened(struct builder *b, uint32_t name, uint32_t op)
{
	nft_load_meta(b->rule, NFT_META_IIFNAME, NFT_REG_1);
	nft_load_meta(b->rule, name, NFT_REG_2);
	nft_look_up(b->rule, nft_sets[NFT_FORWARDING_ENABLED].name, op == NOT);
}

static void match_device(struct builder *b, bool in, enum device device, uint32_t op)
{
	static const char *const names[] = { [WIREGUARD] = WEFT_WG_NAME,
					     [LO] = "lo",
					     [MIRROR] = WEFT_MIRROR_NAME,
					     [MIRROR_PEER] = WEFT_MIRROR_PEER_NAME };
	uint32_t name = in ? NFT_META_IIFNAME : NFT_META_OIFNAME;
	uint32_t ifindex = device == UNDERLAY ? b->settings->underlay : 0;

	if (device == UNDERLAY && ifindex == 0)
		b->incomplete = true;
	if (device == UNDERLAY || device == NO_DEVICE)
		nft_match_meta_u32(b->rule, in ? NFT_META_IIF : NFT_META_OIF, op, ifindex);
	else if (device == BRIDGE)
		nft_match_link(b->rule, in ? NFT_META_IIFKIND : NFT_META_OIFKIND, op, "bridge");
	else if (device == OPENED)
		match_opened(b, name, op);
	else if (device == VETH)
		nft_match_links(b->rule, name, op, "wf");
	else if (names[device])
		nft_match_link(b->rule, name, op, names[device]);
	else if (b->settings->transports)
		nft_match_links(b->rule, name, op, "weft-");
	else
		nft_match_link(b->rule, name, op, b->settings->tunnel);
}

/* Matches if an address belongs to the pod behind the input or output device. The lookup key is the
 * device's name, which fills register 1, followed by the address in register 2. */
static void match_pod(struct builder *b, const struct step *step)
{
	if (step->keyword != SENDER_OWNS_FLOW)
		nft_match_meta_u8(b->rule, NFT_META_NFPROTO, IS,
				  b->six ? NFPROTO_IPV6 : NFPROTO_IPV4);
	nft_load_meta(b->rule, step->keyword == RECEIVER_OWNS ? NFT_META_OIFNAME : NFT_META_IIFNAME,
		      NFT_REG_1);
	if (step->keyword == SENDER_OWNS_FLOW)
		nftnl_expr_set_u8(nft_load_ct(b->rule, b->six ? NFT_CT_SRC_IP6 : NFT_CT_SRC_IP,
					      NFT_REG_2),
				  NFTNL_EXPR_CT_DIR, step->operand);
	else
		nft_load_address(b->rule, step->operand, b->six ? 16 : 4, NFT_REG_2);
	nft_look_up(b->rule, nft_sets[b->six ? NFT_PODS6 : NFT_PODS].name, false);
}

static void match_first_destination(struct builder *b, struct ip_prefix network)
{
	nftnl_expr_set_u8(nft_load_ct(b->rule, b->six ? NFT_CT_DST_IP6 : NFT_CT_DST_IP, NFT_REG_1),
			  NFTNL_EXPR_CT_DIR, IP_CT_DIR_ORIGINAL);
	nft_compare_prefix(b->rule, IS, network);
}

/* Matches flows whose original destination is in the Service range. Many LANs lie inside kubeadm's
 * default range, 10.96.0.0/12. We leave the rule out on such a LAN: it could not tell a ClusterIP
 * from the address of a node or load balancer, and would block host ports and NodePorts too. */
static void match_cluster_ip(struct builder *b)
{
	struct ip_prefix range = b->six ? b->settings->services.v6 : b->settings->services.v4;

	if (range.ip.len == 0 || ip_prefix_has(range, &b->settings->local_ip))
		b->incomplete = true;
	match_first_destination(b, range);
}

/* This works for IPv6 too, because Weft's IPv6 addresses end with the IPv4 address. */
static void match_node_offset(struct builder *b, uint32_t field)
{
	uint8_t offset_bits[16] = { 0 }, of_node[16] = { 0 }, len = b->six ? 16 : 4;

	offset_bits[len - 1] = BLOCK_SIZE - 1;
	of_node[len - 1] = BLOCK_NODE_OFFSET;
	nft_load_ip(b->rule, field, len);
	nft_mask(b->rule, NFT_REG_1, offset_bits, len);
	nft_compare(b->rule, IS, of_node, len);
}

/* Loads the source address, and a field of the transport header, as a key of this set. */
static const char *load_source_and(struct builder *b, enum ruleset_set set, uint32_t field,
				   uint32_t len)
{
	uint32_t ip_len = nft_sets[set].key_len - 4;

	nft_load_ip(b->rule, IP_SADDR, (uint8_t)ip_len);
	nft_load_payload(b->rule, NFT_PAYLOAD_TRANSPORT_HEADER, field, len,
			 NFT_REG32_00 + ip_len / 4);
	return nft_sets[set].name;
}

static void add_address_match(struct builder *b, const struct step *step)
{
	switch (step->keyword) {
	case SADDR:
	case DADDR:
		match_network(b, step->keyword == SADDR ? IP_SADDR : IP_DADDR, step);
		break;
	case SADDR_IN:
	case DADDR_IN:
		match_set(b, step->keyword == SADDR_IN ? IP_SADDR : IP_DADDR, step);
		break;
	case IIF:
	case OIF:
		match_device(b, step->keyword == IIF, step->operand, step->op);
		break;
	case NIC_OWNS:
		nft_load_meta(b->rule, NFT_META_IIFTYPE, NFT_REG_1);
		nft_compare(b->rule, IS, &(uint16_t){ ARPHRD_ETHER }, sizeof(uint16_t));
		nft_load_payload(b->rule, NFT_PAYLOAD_LL_HEADER, ETHER_SADDR, sizeof(struct mac),
				 NFT_REG_1);
		nft_load_address(b->rule, IP_SADDR, 4, NFT_REG32_02);
		nft_mask(b->rule, NFT_REG32_02, block4, 4);
		nft_look_up(b->rule, nft_sets[NFT_NATIVE_SOURCES].name, false);
		break;
	case MEMBER_OWNS:
	case INNER_FOREIGN:
		match_inner_source(b, step);
		break;
	case NOT_OUR_MAC:
		nft_load_payload(b->rule, NFT_PAYLOAD_TRANSPORT_HEADER, VXLAN_MAC_END, 4,
				 NFT_REG_1);
		nft_compare(b->rule, NOT, b->settings->config->vtep_mac.b + 2, 4);
		break;
	case NOT_RELAYED:
		nft_look_up(b->rule, load_source_and(b, step->operand, VXLAN_MAC_END, 4), true);
		break;
	case SOURCE_IN:
		nft_look_up(b->rule, load_source_and(b, step->operand, SPORT, 2), false);
		break;
	case FROM_OVERLAY_IP:
	case TO_OVERLAY_IP:
		match_node_offset(b, step->keyword == FROM_OVERLAY_IP ? IP_SADDR : IP_DADDR);
		break;
	case SENDER_OWNS:
	case RECEIVER_OWNS:
	case SENDER_OWNS_FLOW:
		match_pod(b, step);
		break;
	case TO_CLUSTER_IP:
		match_cluster_ip(b);
		break;
	case TO_DOOR:
		match_first_destination(b,
					(struct ip_prefix){ ip_from4(WEFT_DOORS), WEFT_DOORS_LEN });
		break;
	case TO_WILDCARD_SOCKET:
		nft_match_wildcard_socket(b->rule);
		break;
	case REVERSE_PATH:
	case NO_REVERSE_PATH:
		nft_match_reverse_path(b->rule, step->keyword == REVERSE_PATH);
		break;
	default:
		assert(false && "not a match of an address");
	}
}

/* Loads the transport protocol and the destination port as parts of a set key. Each takes a 4-byte
 * register, starting at `reg`. */
static void load_protocol_and_port(struct nftnl_rule *rule, uint32_t field, uint32_t reg)
{
	nft_load_meta(rule, NFT_META_L4PROTO, reg);
	nft_load_payload(rule, NFT_PAYLOAD_TRANSPORT_HEADER, field, 2, reg + 1);
}

static void match_weft_ports(struct nftnl_rule *rule, bool is_other_source)
{
	load_protocol_and_port(rule, is_other_source ? SPORT : DPORT, NFT_REG32_00);
	nft_look_up(rule, nft_sets[NFT_WEFT_PORTS].name, is_other_source);
}

/* Returns the number of one of Weft's ports. settings->wg_port is 0 on a node that does not
 * encrypt, yet such a node may relay other nodes' WireGuard packets. A relay therefore takes that
 * port from the configuration. */
static uint16_t port_of(struct builder *b, enum port which)
{
	const struct ruleset_settings *settings = b->settings;
	uint16_t wg = settings->relaying ? settings->config->wg_port : settings->wg_port;
	uint16_t port = which == WG ? wg : which == AGENT ? settings->peer_port : settings->port;

	if (port == 0)
		b->incomplete = true;
	return which == PROBES ? probe_port_beside(port) : port;
}

static void match_icmp(struct builder *b, enum keyword keyword)
{
	enum { ECHO_REQUEST = 8, QUOTED_PACKET = 8 };
	struct ip_prefix range = b->six ? b->settings->range6 : b->settings->range;

	if (keyword == QUOTES_RANGE) {
		nft_load_payload(b->rule, NFT_PAYLOAD_TRANSPORT_HEADER,
				 QUOTED_PACKET + (b->six ? IP6_DADDR : IP_DADDR), range.ip.len,
				 NFT_REG_1);
		nft_compare_prefix(b->rule, IS, range);
		return;
	}
	if (keyword == PING)
		nft_match_meta_u8(b->rule, NFT_META_NFPROTO, IS,
				  b->six ? NFPROTO_IPV6 : NFPROTO_IPV4);
	nft_match_meta_u8(b->rule, NFT_META_L4PROTO, IS, b->six ? IPPROTO_ICMPV6 : IPPROTO_ICMP);
	if (keyword != PING)
		return;
	nft_load_payload(b->rule, NFT_PAYLOAD_TRANSPORT_HEADER, 0, 1, NFT_REG_1);
	nft_compare(b->rule, IS, &(uint8_t){ b->six ? ICMP6_ECHO_REQUEST : ECHO_REQUEST }, 1);
}

static void match_tcp_flags(struct nftnl_rule *rule, const struct step *step)
{
	if (step->keyword == TCP_SYN)
		nft_match_tcp_flags(rule, TH_SYN | TH_RST, IS, TH_SYN);
	else
		nft_match_tcp_flags(rule, step->operand, IS, step->operand);
}

static void add_protocol_match(struct builder *b, const struct step *step)
{
	const struct ruleset_settings *settings = b->settings;
	struct nftnl_rule *rule = b->rule;

	switch (step->keyword) {
	case FAMILY:
		nft_match_meta_u8(rule, NFT_META_NFPROTO, IS, step->operand);
		break;
	case L4PROTO:
		nft_match_meta_u8(rule, NFT_META_L4PROTO, step->op, step->operand);
		break;
	case ICMP:
	case PING:
	case QUOTES_RANGE:
		match_icmp(b, step->keyword);
		break;
	case TOO_BIG:
		nft_match_too_big(rule, b->six);
		break;
	case UNPRIVILEGED:
		nft_match_unprivileged(rule);
		break;
	case UDP_SPORT:
	case UDP_DPORT:
		nft_match_udp_port(rule, step->keyword == UDP_SPORT ? SPORT : DPORT,
				   port_of(b, step->operand));
		break;
	case TO_PORT_53:
	case TO_WEFT_DNS:
		nft_match_dport(rule, step->operand,
				step->keyword == TO_PORT_53 ? 53 : WEFT_DNS_PORT);
		break;
	case ASKS_TOO_OFTEN:
		nft_load_meta(rule, NFT_META_IIFNAME, NFT_REG_1);
		nft_exceed_by_key(rule, nft_sets[NFT_DNS_RATES].name, DNS_PER_SECOND, DNS_AT_ONCE);
		break;
	case LONGER_THAN_A_QUERY:
		nft_load_meta(rule, NFT_META_LEN, NFT_REG_1);
		nft_mask(rule, NFT_REG_1, &(uint32_t){ ~(uint32_t)DNS_PACKET_MAX }, 4);
		nft_compare(rule, NOT, &(uint32_t){ 0 }, 4);
		break;
	case BARE_PROBE:
		nft_load_payload(rule, NFT_PAYLOAD_TRANSPORT_HEADER, UDP_PAYLOAD, 1, NFT_REG_1);
		nft_compare(rule, IS, &(uint8_t){ DATAGRAM_BARE_MARK }, 1);
		break;
	case TCP_DPORT:
		nft_match_dport(rule, IPPROTO_TCP, port_of(b, step->operand));
		break;
	case TO_WEFT_PORT:
	case FROM_OTHER_PORT:
		match_weft_ports(rule, step->keyword == FROM_OTHER_PORT);
		break;
	case TCP_SYN:
	case TCP_WITH:
		match_tcp_flags(rule, step);
		break;
	case NEIGHBOUR_DISCOVERY:
		nft_match_icmp6(rule, ND_NEIGHBOR_SOLICIT, ND_NEIGHBOR_ADVERT);
		break;
	case ANY_DISCOVERY:
		nft_match_icmp6(rule, ND_ROUTER_SOLICIT, ND_REDIRECT);
		break;
	case UNFRAGMENTED:
		nft_match_unfragmented(rule, settings->local_ip.len);
		break;
	default:
		assert(false && "not a match of a protocol");
	}
}

static void add_mark_match(struct nftnl_rule *rule, const struct step *step)
{
	if (step->keyword == KUBE_MARK)
		nft_match_marked(rule);
	else
		nft_match_mark(rule, MARK_AT_GATEWAY);
}

static void add_conntrack_match(struct nftnl_rule *rule, const struct step *step)
{
	uint32_t none = NF_CT_STATE_INVALID_BIT | NF_CT_STATE_UNTRACKED_BIT;

	switch (step->keyword) {
	case CT_STATUS:
		nft_match_ct_bits(rule, NFT_CT_STATUS, step->operand, step->op == IS);
		break;
	case CT_STATE:
		nft_match_ct_bits(rule, NFT_CT_STATE, (uint32_t)NF_CT_STATE_BIT(step->operand),
				  true);
		break;
	case CT_DIRECTION:
		nft_match_direction(rule, step->operand);
		break;
	case CT_UNKNOWN:
		nft_match_ct_bits(rule, NFT_CT_STATE, none | NF_CT_STATE_BIT(IP_CT_NEW), true);
		break;
	case CT_UNTRACKED:
		nft_match_ct_bits(rule, NFT_CT_STATE, NF_CT_STATE_UNTRACKED_BIT, true);
		break;
	case CT_LABEL:
		nft_match_ct_label(rule, step->operand);
		break;
	case CT_NONE:
		nft_match_ct_bits(rule, NFT_CT_STATE, none, true);
		break;
	case CT_NEEDS_EACH_ONE:
		nft_match_ct_bits(rule, NFT_CT_STATUS, IPS_HELPER | IPS_SEQ_ADJUST, true);
		break;
	default:
		assert(false && "not a match of conntrack");
	}
}

static void translate_host_port(struct nftnl_rule *rule, bool six)
{
	uint32_t behind = six ? NFT_REG32_04 : NFT_REG32_01; /* the register after the address */

	nft_load_ip(rule, IP_DADDR, six ? 16 : 4);
	load_protocol_and_port(rule, DPORT, behind);
	nft_map(rule, nft_sets[NFT_HOST_PORTS + six].name, NFT_REG_1);
	nftnl_expr_set_u32(nft_nat(rule, NFT_NAT_DNAT, six), NFTNL_EXPR_NAT_REG_PROTO_MIN, behind);
}

static void translate_to_weft_dns(struct builder *b, enum network at)
{
	struct ip ip = at == LOOPBACK ? ip_from4(INADDR_LOOPBACK) : overlay_ip_of(b);

	if (ip.len == 0)
		b->incomplete = true;
	nft_translate_destination(b->rule, ip, WEFT_DNS_PORT);
}

static void translate_to_node(struct builder *b)
{
	if (b->settings->overlay_ip == 0)
		b->incomplete = true;
	nft_load_constant(b->rule, overlay_ip_of(b).b, 4);
	(void)nft_nat(b->rule, NFT_NAT_DNAT, false);
}

/* Sends a TCP probe back to its sender by swapping the source and destination addresses and ports.
 * The destination is always the mirror (the first address of the pod range), so the new source is a
 * constant. Swapping fields does not change the checksums. */
static void reflect_probe(struct builder *b)
{
	nft_load_address(b->rule, IP_SADDR, 4, NFT_REG_1);
	nft_rewrite(b->rule, IP_DADDR, false);
	nft_load_constant(b->rule, b->settings->range.ip.b, 4);
	nft_rewrite(b->rule, IP_SADDR, false);
	nft_load_payload(b->rule, NFT_PAYLOAD_TRANSPORT_HEADER, SPORT, 2, NFT_REG_1);
	nft_rewrite(b->rule, DPORT, false);
	nft_load_constant(b->rule, &(uint16_t){ htons(port_of(b, PROBES)) }, 2);
	nft_rewrite(b->rule, SPORT, false);
}

static void add_fast_path_statement(struct nftnl_rule *rule, const struct step *step)
{
	switch (step->keyword) {
	case MISLEAD:
		nft_flip_tcp_numbers(rule);
		break;
	case ADD_LABEL:
		nft_add_ct_label(rule, step->operand);
		break;
	case KEEP_SLOW:
		nft_match_mark(rule, step->operand);
		nft_set_mark(rule, MARK_KEEP_SLOW);
		break;
	default:
		assert(false && "not a statement for the fast path");
	}
}

static void add_statement(struct builder *b, const struct step *step)
{
	const struct ruleset_settings *settings = b->settings;
	struct nftnl_rule *rule = b->rule;

	switch (step->keyword) {
	case ACCEPT:
	case DROP:
		nft_verdict(rule, step->keyword == ACCEPT ? NF_ACCEPT : NF_DROP, NULL);
		break;
	case RETURN:
		nft_verdict(rule, NFT_RETURN, NULL);
		break;
	case COUNT_DROP:
		nft_count(rule, nft_counters[step->operand]);
		nft_verdict(rule, NF_DROP, NULL);
		break;
	case GOTO:
	case JUMP:
		nft_verdict(rule, step->keyword == GOTO ? NFT_GOTO : NFT_JUMP, step->chain);
		break;
	case IIF_VMAP:
	case OIF_VMAP:
		nft_load_meta(rule, step->keyword == IIF_VMAP ? NFT_META_IIFNAME : NFT_META_OIFNAME,
			      NFT_REG_1);
		nft_map(rule, nft_sets[step->operand].name, NFT_REG_VERDICT);
		break;
	case NOTRACK:
		nft_add_expr(rule, "notrack");
		break;
	case SET_PRIVILEGED:
		nft_set_privileged(rule);
		break;
	case CLAMP_MSS:
		nft_clamp_mss(rule);
		break;
	case MASQUERADE:
		nftnl_expr_set_u32(nft_add_expr(rule, "masq"), NFTNL_EXPR_MASQ_FLAGS,
				   NF_NAT_RANGE_PROTO_RANDOM_FULLY);
		break;
	case MASQUERADE_STABLY:
		nft_add_expr(rule, "masq");
		break;
	case SNAT_TO_NODE:
		if (settings->overlay_ip == 0)
			b->incomplete = true;
		nft_translate_source(rule, overlay_ip_of(b));
		break;
	case SNAT_TO_VISITOR:
		nft_translate_source(rule, ip_from4(WEFT_VISITOR));
		break;
	case KEEP_SOURCE:
		nft_load_address(rule, IP_SADDR, b->six ? 16 : 4, NFT_REG_1);
		(void)nft_nat(rule, NFT_NAT_SNAT, b->six);
		break;
	case DNAT_TO_WEFT_DNS:
		translate_to_weft_dns(b, step->operand);
		break;
	case DNAT_TO_NODE:
		translate_to_node(b);
		break;
	case DNAT_HOST_PORT:
		translate_host_port(rule, b->six);
		break;
	default:
		assert(false && "not a statement");
	}
}

/* Records that a remote pod was sent non-TCP traffic, so that its conntrack entries are purged when
 * it is deleted. Only the low bits of its address are stored, so that an address scan cannot fill
 * the set. */
static void note_asked(struct builder *b)
{
	static const uint8_t mask[16] = { [14] = (ASKED_ADDRESSES - 1) >> 8, [15] = 255 };
	uint8_t len = b->six ? 16 : 4;

	nft_load_address(b->rule, IP_DADDR, len, NFT_REG_1);
	nft_mask(b->rule, NFT_REG_1, mask + sizeof(mask) - len, len);
	nft_remember(b->rule, nft_sets[NFT_ASKED_PODS + b->six].name, NFT_ASKED_MS);
}

static void add_relay_statement(struct builder *b, const struct step *step)
{
	struct nftnl_rule *rule = b->rule;

	switch (step->keyword) {
	case DNAT_TO_MIRROR:
		nft_translate_destination(rule, b->settings->range.ip, port_of(b, PROBES));
		break;
	case REFLECT:
		reflect_probe(b);
		break;
	case COUNT_RELAYED:
		nft_count(rule, nft_counters[NFT_RELAYED]);
		break;
	case NOTE_BUSY:
		nft_load_address(rule, IP_DADDR, b->six ? 16 : 4, NFT_REG_1);
		nft_mask(rule, NFT_REG_1, b->six ? block6 : block4, b->six ? 16 : 4);
		nft_remember(rule, nft_sets[NFT_BUSY_BLOCKS + b->six].name, BUSY_MS);
		break;
	case NOTE_ASKED:
		note_asked(b);
		break;
	/* Probes arrive from varying source ports, which we reset so that conntrack sees a single
	 * flow. They have no UDP checksum to update. */
	case RESTORE_PROBE_PORT:
		nft_load_constant(rule, &(uint16_t){ htons(port_of(b, PROBES)) }, 2);
		nft_rewrite(rule, SPORT, false);
		break;
	case SET_SPORT:
	case SET_DPORT:
		nft_load_constant(rule, &(uint16_t){ htons(port_of(b, step->operand)) }, 2);
		nft_rewrite(rule, step->keyword == SET_SPORT ? SPORT : DPORT, true);
		break;
	case SET_SADDR_TO_NODE:
		if (b->settings->overlay_ip == 0)
			b->incomplete = true;
		nft_load_constant(rule, overlay_ip_of(b).b, 4);
		nft_rewrite(rule, IP_SADDR, true);
		break;
	case SET_RELAY_TARGET:
		nft_map(rule, load_source_and(b, NFT_RELAY_WG_TARGETS, DPORT, 2), NFT_REG_1);
		nft_rewrite(rule, IP_DADDR, true);
		nft_load_address(rule, IP_SADDR, 4, NFT_REG_1);
		nft_map(rule, nft_sets[NFT_RELAY_WG_PORTS].name, NFT_REG_1);
		nft_rewrite(rule, SPORT, true);
		break;
	default:
		assert(false && "not a statement for relays");
	}
}

static void visit_row(const struct row *row, struct builder b, nft_rule_visit visit, void *arg)
{
	const struct ruleset_settings *settings = b.settings;

	b.rule = nft_new_rule(NFPROTO_INET, NFT_TABLE, row->chain);
	for (const struct step *step = row->steps; step < row->steps + STEPS_MAX; step++) {
		if (step->keyword == END || !ruleset_holds(settings, step->when))
			continue;
		if (step->keyword < FAMILY)
			add_address_match(&b, step);
		else if (step->keyword < KUBE_MARK)
			add_protocol_match(&b, step);
		else if (step->keyword < CT_STATUS)
			add_mark_match(b.rule, step);
		else if (step->keyword < ACCEPT)
			add_conntrack_match(b.rule, step);
		else if (step->keyword < KEEP_SLOW)
			add_statement(&b, step);
		else if (step->keyword < COUNT_RELAYED)
			add_fast_path_statement(b.rule, step);
		else
			add_relay_statement(&b, step);
	}
	if (!b.incomplete)
		nft_offer_rule(b.rule, row->comment, settings->lacks, visit, arg);
	nftnl_rule_free(b.rule);
}

/* Repeats the rule for each network. IPv6 networks are skipped if pods have no IPv6. */
static void visit_each(const struct row *row, struct builder b, const struct networks *networks,
		       nft_rule_visit visit, void *arg)
{
	for (size_t i = 0; i < networks->n; i++) {
		b.each = networks->items[i];
		b.six = b.each.ip.len == 16;
		if (!b.six || ruleset_holds(b.settings, IPV6))
			visit_row(row, b, visit, arg);
	}
}

/* Returns the networks for which a row is repeated, or NULL. */
static const struct networks *networks_of(const struct row *row, const struct config *config)
{
	const struct step *first = &row->steps[0];

	if (first->keyword != SADDR && first->keyword != DADDR)
		return NULL;
	if (first->operand == EACH_UNMASQUERADED)
		return &config->unmasqueraded;
	return first->operand == EACH_ALLOWED ? &config->allowed : NULL;
}

void rules_each(const struct ruleset_settings *settings, nft_rule_visit visit, void *arg)
{
	for (const struct row *row = rules; row < rules + ARRAY_SIZE(rules); row++) {
		const struct networks *networks = networks_of(row, settings->config);
		struct builder b = { .settings = settings, .six = row->when & IPV6 };
		const struct ruleset_chain_kind *chain = nft_chains;

		while (strcmp(chain->name, row->chain) != 0)
			chain++;
		if (!ruleset_holds(settings, chain->when | row->when))
			continue;
		if (networks)
			visit_each(row, b, networks, visit, arg);
		else
			visit_row(row, b, visit, arg);
		b.six = true;
		if ((row->when & DUAL) && ruleset_holds(settings, IPV6))
			visit_row(row, b, visit, arg);
	}
}
