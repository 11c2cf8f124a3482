/* SPDX-License-Identifier: Apache-2.0 */
/* The fixed sets, counters and chains of Weft's nftables table. */
#include "io/ruleset/rows.h"

#include <linux/netfilter_ipv4.h>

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
