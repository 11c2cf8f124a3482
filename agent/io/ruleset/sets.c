/* SPDX-License-Identifier: Apache-2.0 */
/* The sets of Weft's nftables table that have a fixed name, and its counters. */
#include "io/ruleset/rows.h"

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

#define TYPE_FLOW(ip) \
	((((ip) << TYPE_BITS | (ip)) << TYPE_BITS | TYPE_PROTO) << TYPE_BITS | TYPE_PORT)
#define FILLED_BY_RULES(name, type, len, when)                              \
	{                                                                   \
		name, type, len, ORDER_NETWORK, NFT_EXTRA_REMOVED, when, 0, \
			NFT_SET_EVAL | NFT_SET_TIMEOUT                      \
	}

/* A busier node judges only some of its flows at a time. */
#define SAMPLES(name, when)                                                                    \
	{                                                                                      \
		name, TYPE_FLOW(TYPE_IPADDR), 16, ORDER_NETWORK, NFT_EXTRA_REMOVED, when, 256, \
			NFT_SET_MAP | NFT_SET_EVAL | NFT_SET_TIMEOUT, TYPE_PORT, 2             \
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
	[NFT_ATTEMPTS] = SAMPLES("attempts", ALWAYS),
	[NFT_VISITS] = SAMPLES("publish_attempts", ALWAYS),
	[NFT_ANSWERS] = SAMPLES("dns_answers", NAMES),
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
	[NFT_OPEN_PORTS] = { "front_open_ports",
			     (TYPE_PROTO << TYPE_BITS | TYPE_PORT) << TYPE_BITS | TYPE_PORT, 12,
			     ORDER_NETWORK, NFT_EXTRA_REMOVED, INTERNET_SIDE },
	[NFT_SPARED_PORTS] = { "front_spared_ports", TYPE_PROTO << TYPE_BITS | TYPE_PORT, 8,
			       ORDER_NETWORK, NFT_EXTRA_REMOVED, INTERNET_SIDE },
	[NFT_LISTED_PODS] = { "route_listed_pods", TYPE_MARK << TYPE_BITS | TYPE_IPADDR, 8,
			      ORDER_MIXED, NFT_EXTRA_RELEARNT, ALWAYS },
	[NFT_ASKED_FLOWS] =
		FILLED_BY_RULES("flows_asked_flows", TYPE_FLOW(TYPE_IPADDR), 16, ALWAYS),
	[NFT_ASKED_FLOWS6] =
		FILLED_BY_RULES("flows_asked_flows6", TYPE_FLOW(TYPE_IP6ADDR), 40, IPV6),
	[NFT_ANSWERED_FLOWS] =
		FILLED_BY_RULES("flows_answered_flows", TYPE_FLOW(TYPE_IPADDR), 16, ALWAYS),
	[NFT_ANSWERED_FLOWS6] =
		FILLED_BY_RULES("flows_answered_flows6", TYPE_FLOW(TYPE_IP6ADDR), 40, IPV6),
	[NFT_ASKING_CLIENTS] = FILLED_BY_RULES("flows_asking_clients", TYPE_IPADDR, 4, ALWAYS),
	[NFT_ASKING_CLIENTS6] = FILLED_BY_RULES("flows_asking_clients6", TYPE_IP6ADDR, 16, IPV6),
	[NFT_ASKED_SERVERS] = FILLED_BY_RULES("flows_asked_servers", TYPE_IPADDR, 4, ALWAYS),
	[NFT_ASKED_SERVERS6] = FILLED_BY_RULES("flows_asked_servers6", TYPE_IP6ADDR, 16, IPV6),
	[NFT_ANSWERED_CLIENTS] = FILLED_BY_RULES("flows_answered_clients", TYPE_IPADDR, 4, ALWAYS),
	[NFT_ANSWERED_CLIENTS6] =
		FILLED_BY_RULES("flows_answered_clients6", TYPE_IP6ADDR, 16, IPV6),
	[NFT_ANSWERING_SERVERS] =
		FILLED_BY_RULES("flows_answering_servers", TYPE_IPADDR, 4, ALWAYS),
	[NFT_ANSWERING_SERVERS6] =
		FILLED_BY_RULES("flows_answering_servers6", TYPE_IP6ADDR, 16, IPV6),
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
	[NFT_REPORTED] = "reported_flows",
};
