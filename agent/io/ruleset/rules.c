/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rules for pods: who may send from which address, what other nodes and outsiders reach, NAT,
 * relays, and the way into the policies. rows.h explains how to read a row.
 *
 * "Weft's ports" are those on which agents, VXLAN and WireGuard listen. The mirror is a veth pair
 * that stands in for a pod and reflects other nodes' TCP probes (dataplane/mirror.c).
 */
#include "io/ruleset/rows.h"

/* IPv6 networks are skipped if pods have no IPv6. */
static void add_networks(const struct ruleset_settings *settings, const struct networks *networks,
			 struct instances *list)
{
	for (size_t i = 0; i < networks->n; i++)
		if (ruleset_range_of(settings, networks->items[i].ip.len).ip.len > 0)
			instances_add_prefix(list, networks->items[i]);
}

static void each_allowed(const struct ruleset_settings *settings, struct instances *list)
{
	add_networks(settings, &settings->config->allowed, list);
}

static void each_unmasqueraded(const struct ruleset_settings *settings, struct instances *list)
{
	add_networks(settings, &settings->config->unmasqueraded, list);
}

static const struct chain_row chains[] = {
	{ { "from_pods" }, ALWAYS },
	{ { "sample_attempts" }, ALWAYS },
	{ { "outside_to_range" }, ALWAYS },
	{ { "overlay_to_host" }, PLAIN_MACHINE },
	{ { "check_nat" }, ALWAYS },
	{ { "check_vxlan_source" }, ALWAYS },
	{ { "check_foreign_source" }, ALWAYS },
	{ { "forward_new" }, ALWAYS },
	{ { "overlay_to_outside" }, ALWAYS },
	{ { "outside_to_pods" }, ALWAYS },
	{ { "from_local_programs" }, ALWAYS },
	{ { "to_other_nodes" }, ALWAYS },
	{ { "check_pod_icmp" }, ALWAYS },
	{ { "to_weft_dns" }, NAMES },
	{ { "input6" }, ALWAYS },
	{ { "relay_vxlan" }, RELAYING },
	{ { "policy_request" }, POLICY },
	{ { "policy_request_from_pod" }, POLICY },
	{ { "policy_reply" }, POLICY },
	{ { "policy_reply_from_pod" }, POLICY },
	{ { "policy_exceptions" }, POLICY },
	{ { 0 } },
};

/* clang-format off */
static const struct row rows[] = {
	{ "from_pods", "pods do not reach the node's loopback", ALWAYS,
	  { { DADDR, LOOPBACK }, { IIF, LO, NOT }, { COUNT_DROP, DROP_LOOPBACK } } },
	{ "from_pods", "a pod's own address", ALWAYS,
	  { { SENDER_OWNS, IP_SADDR }, { GOTO, .name = "sample_attempts" } } },
	{ "from_pods", "the mirror returns a TCP probe", ALWAYS,
	  { { IIF, MIRROR_PEER }, { TCP_DPORT, PROBES }, { FROM_OVERLAY_IP }, { REFLECT },
	    { ACCEPT } } },
	{ "from_pods", "the mirror returns nothing else", ALWAYS,
	  { { IIF, MIRROR_PEER }, { DROP } } },
	/* The host's DHCP client talks into the mirror, and into a container's end of its veth
	 * until Docker has moved that. Neither is spoofing. */
	{ "from_pods", "no DHCP", ALWAYS,
	  { { UDP_DPORT, DHCP_PORT }, { DROP } } },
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

	{ "sample_attempts", "the agent checks that connections are answered", ALWAYS,
	  { { TCP_OPENS }, { SAMPLE, NFT_ATTEMPTS } } },
	{ "sample_attempts", "the agent checks that queries are answered", NAMES,
	  { { TO_PORT_53, IPPROTO_UDP }, { DADDR, PODS_DNS }, { SAMPLE, NFT_ATTEMPTS } } },

	/* Most VXLAN packets arrive on the underlay interface. The rule after next would handle
	 * them too, but catching them here saves them the slower name match for pods' veths.
	 * Fragments stay tracked: only the first has a UDP header to match, and if it alone were
	 * untracked, it would not be reassembled with the others. */
	{ "prerouting", "tunnel packets need no conntrack", ALWAYS,
	  { { IIF, UNDERLAY }, { UDP_DPORT, VXLAN }, { DADDR, UNDERLAY_IP }, { UNFRAGMENTED },
	    { NOTRACK }, { ACCEPT } } },
	{ "prerouting", "packets from pods", ALWAYS,
	  { { IIF, VETH }, { GOTO, .name = "from_pods" } } },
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
	    { RESTORE_SPORT, PROBES } } },
	/* Linux accepts a packet for any of its addresses on any interface. We check before DNAT,
	 * so that a host port on the overlay address is closed too. */
	{ "prerouting", "the node's address in the range is as closed as its pods", DUAL,
	  { { DADDR, OVERLAY_IP }, { IIF, OVERLAY, NOT }, { IIF, LO, NOT },
	    { GOTO, .name = "outside_to_range" } } },

	{ "outside_to_range", "chain antispoof checks this source", DUAL,
	  { { SADDR, RANGE }, { RETURN } } },
	{ "outside_to_range", "a node on a native route", NATIVE_ROUTING,
	  { { SADDR_IN, NFT_MEMBERS }, { IIF, UNDERLAY }, { RETURN } } },
	{ "outside_to_range", "WEFT_ALLOW_FROM", ALWAYS,
	  { { SADDR, ITS }, { RETURN } }, each_allowed },
	{ "outside_to_range", "WEFT_NO_MASQUERADE_TO", ALWAYS,
	  { { SADDR, ITS }, { RETURN } }, each_unmasqueraded },
	{ "outside_to_range", "the source is not in WEFT_ALLOW_FROM", ALWAYS,
	  { { COUNT_DROP, DROP_OUTSIDER } } },

	/* Each node that we relay for has a port on this node. A packet from A to B's port is
	 * rewritten into a packet to B from A's port. Its source address must become ours, but
	 * routing rejects an incoming packet with a local source, so `postrouting_filter` makes
	 * that change later. This chain runs after reassembly, and sees only whole datagrams. */
	{ "relay_wg", "WireGuard between two other nodes", ALWAYS,
	  { { UDP_SPORT, WG }, { IIF, OVERLAY }, { DADDR, OVERLAY_IP }, { SET_RELAY_TARGET },
	    { SET_DPORT, WG }, { NOTRACK }, { COUNT, NFT_RELAYED } } },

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
	  { { TOO_BIG }, { IIF, VETH }, { GOTO, .name = "check_pod_icmp" } } },
	{ "antispoof", "members use native routes", NATIVE_ROUTING,
	  { { SADDR, RANGE }, { IIF, UNDERLAY }, { DADDR, RANGE },
	    { NIC_OWNS }, { ACCEPT } } },
	{ "antispoof", "a pod's address on a foreign device", DUAL,
	  { { SADDR, RANGE }, { IIF, VETH, NOT }, { IIF, OVERLAY, NOT },
	    { GOTO, .name = "check_foreign_source" } } },

	/* This chain sees packets that have a pod's source address, but came from neither a pod's
	 * veth nor a tunnel. A reply to a client outside the pod range can legitimately do that:
	 * the request went through the tunnel, but the pod's node routes the reply over the
	 * underlay. */
	{ "check_foreign_source", "a pod answers over the underlay", DUAL,
	  { { DADDR, RANGE, NOT }, { CT_DIRECTION, IP_CT_DIR_REPLY }, { ACCEPT } } },
	{ "check_foreign_source", "WEFT_NO_MASQUERADE_TO", ALWAYS,
	  { { DADDR, ITS }, { DADDR, RANGE, NOT }, { ACCEPT } }, each_unmasqueraded },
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
	{ "output", "the agent checks that queries are answered", NAMES,
	  { { TO_PORT_53, IPPROTO_UDP }, { FORWARDED_QUERY }, { SAMPLE, NFT_ATTEMPTS } } },
	{ "dns_input", "a DNS answer has arrived", NAMES,
	  { { UDP_SPORT, DNS_PORT }, { CT_DIRECTION, IP_CT_DIR_REPLY }, { SAMPLE, NFT_ANSWERS } } },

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
	  { { UDP_DPORT, VXLAN }, { NOT_OUR_MAC }, { JUMP, .name = "relay_vxlan" } } },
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
	    { JUMP, .name = "to_weft_dns" } } },
	{ "input", "weft-dns serves only this node and its pods", NAMES,
	  { { TO_WEFT_DNS, IPPROTO_TCP }, { IIF, VETH, NOT }, { IIF, LO, NOT },
	    { JUMP, .name = "to_weft_dns" } } },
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
	  { { IIF, OVERLAY }, { JUMP, .name = "overlay_to_host" } } },
	{ "input", "from another node or its pods", PLAIN_MACHINE | NATIVE_ROUTING,
	  { { DADDR, OVERLAY_IP }, { IIF, UNDERLAY }, { SADDR, RANGE },
	    { JUMP, .name = "overlay_to_host" } } },
	{ "input", "only members send through the tunnel", ALWAYS,
	  { { UDP_DPORT, VXLAN }, { SADDR_IN, NFT_MEMBERS, NOT }, { COUNT_DROP, DROP_STRANGER } } },
	/* With a separate chain, IPv4 packets skip all IPv6 rules in one comparison. */
	{ "input", "IPv6", ALWAYS,
	  { { FAMILY, NFPROTO_IPV6 }, { JUMP, .name = "input6" } } },
	{ "input", "the source inside a tunnel packet", ALWAYS,
	  { { UDP_DPORT, VXLAN }, { GOTO, .name = "check_vxlan_source" } } },

	/* The tunnel leads past the provider's firewall and the home's router, on which this host's
	 * services and host ports may rely. Only in Kubernetes do the nodes trust each other. */
	{ "overlay_to_host", "another node", DUAL,
	  { { UDP_DPORT, PROBES, .when = STANDALONE }, { SADDR, RANGE }, { FROM_OVERLAY_IP },
	    { RETURN } } },
	{ "overlay_to_host", "another node's multicast", STANDALONE,
	  { { UDP_DPORT, COPIES }, { SADDR, RANGE }, { FROM_OVERLAY_IP }, { RETURN } } },
	{ "overlay_to_host", "a relay lowers a path MTU", STANDALONE,
	  { { TOO_BIG }, { SADDR, RANGE }, { FROM_OVERLAY_IP }, { RETURN } } },
	{ "overlay_to_host", "answers", ALWAYS,
	  { { CT_DIRECTION, IP_CT_DIR_REPLY }, { RETURN } } },
	{ "overlay_to_host", "a route to this host", ALWAYS,
	  { { MARK, MARK_AT_GATEWAY }, { RETURN } } },
	{ "overlay_to_host", "ping", DUAL,
	  { { PING }, { RETURN } } },
	{ "overlay_to_host", "this host is closed to other nodes", ALWAYS,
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
	  { { COUNT, NFT_RELAYED } } },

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
	  { { CT_UNKNOWN }, { IIF, VETH, NOT }, { JUMP, .name = "forward_new" } } },
	/* Conntrack relates an error to the flow that it quotes, whoever has sent it. No router
	 * outside ever sees the packets between two pods. */
	{ "forward", "an error about a packet between pods", DUAL,
	  { { ICMP }, { CT_STATE, IP_CT_RELATED }, { QUOTES_RANGE }, { DADDR, RANGE },
	    { IIF, OVERLAY, NOT }, { GOTO, .name = "outside_to_range" } } },

	/* The fast path repeats what the kernel did with a packet, unless that has a mark.
	 * MARK_AT_GATEWAY does not count, because chain `route_finish` removes it. */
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
	{ "forward_new", "a host port is as closed as its host", STANDALONE,
	  { { CT_STATUS, IPS_DST_NAT }, { IIF, OVERLAY }, { OIF, MIRROR, NOT },
	    { JUMP, .name = "overlay_to_host" } } },
	{ "forward_new", "a host port is as closed as its host", STANDALONE | NATIVE_ROUTING,
	  { { CT_STATUS, IPS_DST_NAT }, { IIF, UNDERLAY }, { FIRST_DADDR, OVERLAY_IP },
	    { OIF, MIRROR, NOT }, { JUMP, .name = "overlay_to_host" } } },
	{ "forward_new", "from the overlay to a local pod", ALWAYS,
	  { { IIF, OVERLAY }, { OIF, VETH }, { RETURN } } },
	{ "forward_new", "from the overlay to elsewhere", ALWAYS,
	  { { IIF, OVERLAY }, { GOTO, .name = "overlay_to_outside" } } },
	{ "forward_new", "to a local pod", ALWAYS,
	  { { OIF, VETH }, { GOTO, .name = "outside_to_pods" } } },
	{ "forward_new", "to another node's pod", ALWAYS,
	  { { OIF, OVERLAY }, { GOTO, .name = "outside_to_pods" } } },
	{ "forward_new", "to another node's pod", NATIVE_ROUTING,
	  { { OIF, UNDERLAY }, { DADDR, RANGE }, { GOTO, .name = "outside_to_pods" } } },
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
	{ "overlay_to_outside", "a route through this node", ALWAYS,
	  { { MARK, MARK_AT_GATEWAY }, { RETURN } } },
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
	  { { SADDR, ITS }, { RETURN } }, each_allowed },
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

	/* With the NIC's address, a program would pass the boundaries of other hosts' networks. */
	{ "native_snat", "programs come from the node's address", STANDALONE,
	  { { IIF, NO_DEVICE }, { OIF, UNDERLAY }, { DADDR, RANGE }, { SADDR, RANGE, NOT },
	    { SNAT_TO_NODE } } },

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

	/* Other nodes reach this Node's own address through the tunnel (rules_nodes.c). A UDP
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
	  { { DADDR, ITS }, { ACCEPT } }, each_unmasqueraded },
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
	    { SET_SADDR, OVERLAY_IP } } },
	{ "postrouting_filter", "packets for another node", ALWAYS,
	  { { OIF, OVERLAY }, { JUMP, .name = "to_other_nodes" } } },
	{ "postrouting_filter", "packets for another node", NATIVE_ROUTING,
	  { { OIF, UNDERLAY }, { DADDR, RANGE }, { JUMP, .name = "to_other_nodes" } } },
	{ "postrouting_filter", "packets of this host's programs", ALWAYS,
	  { { UNPRIVILEGED }, { JUMP, .name = "from_local_programs" } } },
	{ "postrouting_filter", "translated connections", ALWAYS,
	  { { CT_STATUS, IPS_NAT_MASK }, { GOTO, .name = "check_nat" } } },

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

	/* Chain `policy_forward` has seen the address that a disguised visitor claimed. It has not
	 * seen one that docker-proxy brings, and the node itself passes all policies. */
	{ "check_nat", "a visitor is an outsider", POLICY | DUAL,
	  { { SADDR, VISITOR }, { JUMP, .name = "policy_request" } } },
	/* This chain keeps translated packets away from Weft's ports. A client may happen to use
	 * one of those as its source port, so let TCP replies through. UDP replies are not exempt:
	 * a pod could send from the VXLAN port, and have the server reply with a forged tunnel
	 * packet, which would arrive at that port of the pod's node. */
	{ "check_nat", "TCP answers", ALWAYS,
	  { { L4PROTO, IPPROTO_TCP }, { CT_DIRECTION, IP_CT_DIR_REPLY }, { ACCEPT } } },
	{ "check_nat", "a DNS answer has arrived", NAMES,
	  { { UDP_SPORT, DNS_PORT }, { SADDR, PODS_DNS }, { SAMPLE, NFT_ANSWERS } } },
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
	  { { CT_DIRECTION, IP_CT_DIR_REPLY }, { GOTO, .name = "policy_reply" } } },
	{ "policy_forward", "all other packets", ALWAYS,
	  { { GOTO, .name = "policy_request" } } },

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
	  { { GOTO, .name = "policy_request_from_pod" } } },

	{ "policy_request", "the sender's egress", ALWAYS,
	  { { IIF, VETH }, { JUMP, .name = "policy_request_from_pod" } } },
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
	  { { CT_STATE, IP_CT_RELATED }, { GOTO, .name = "policy_request" } } },
	{ "policy_reply", "the server's ingress", ALWAYS,
	  { { IIF, VETH }, { JUMP, .name = "policy_reply_from_pod" } } },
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
	  { { CT_STATE, IP_CT_RELATED }, { ICMP }, { JUMP, .name = "check_pod_icmp" } } },
	{ 0 },
};
/* clang-format on */

/* Pods keep the rules that a kernel can have, and status says what the others would have done. */
const struct subject rules_pods = { "", "pods", 0, rows, .chains = chains };
