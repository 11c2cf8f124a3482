/* SPDX-License-Identifier: Apache-2.0 */
/*
 * All base chains of Weft's nftables tables, in the order in which a packet meets them. A verdict
 * `accept` ends only its own base chain, and the packet goes on to the next one. Chains of the type
 * nat see only a flow's first packet, and the first that translates it wins.
 *
 * Every base chain that a packet passes costs time, and so does every rule up to its first failing
 * match. On Linux 6.12 a chain costs 220 instructions, matching a number 80, an address or the
 * conntrack status 160, a device name 210, a set lookup 300 to 600, and a reverse path lookup 630.
 * Each rule therefore starts with the match that most packets fail, and rare packets are handled in
 * separate chains.
 */
#include "io/ruleset/rows.h"

#include <linux/netfilter_ipv4.h>

#define INGRESS(name, each)                                            \
	{                                                              \
		{ name, "filter", NF_NETDEV_INGRESS, 0 }, WIRING, each \
	}
#define ON(hook, type, name, priority, when)                   \
	{                                                      \
		{ name, type, NF_INET_##hook, priority }, when \
	}

enum {
	/* Attempts are sampled before any other firewall can drop them, and answers after all have
	 * let them pass (docs/internals/promises.md). The kernel defragments at -400. */
	FIRST = -3000,
	LAST = 3000,
	RAW = NF_IP_PRI_RAW,             /* -300 */
	CONNTRACK = NF_IP_PRI_CONNTRACK, /* -200 */
	DSTNAT = NF_IP_PRI_NAT_DST,      /* -100, where kube-proxy and Docker translate */
	FILTER = NF_IP_PRI_FILTER,       /* 0; firewalld has 10 */
	SRCNAT = NF_IP_PRI_NAT_SRC,      /* 100, where they masquerade */
};

/* clang-format off */
const struct chain_row base_chains[] = {
	INGRESS("client_from_*", rules_each_hub),
	INGRESS("client_to_*", rules_each_far_end),
	INGRESS("multicast_from_*", rules_each_sender),
	INGRESS("multicast_scope_#", rules_each_scope),

	/* We check the source of each fragment. Otherwise a forged fragment could become part of
	 * another pod's packet, or be quoted in an ICMP error to the address that it claims. */
	ON(PRE_ROUTING, "filter", "prerouting", FIRST, ALWAYS),
	ON(PRE_ROUTING, "filter", "publish_sample", FIRST + 1, ALWAYS),
	/* Packets that are dropped or untracked up to here create no conntrack entry. */
	ON(PRE_ROUTING, "filter", "relay_wg", RAW, RELAYING),
	ON(PRE_ROUTING, "filter", "before_conntrack", CONNTRACK - 1, FAST_PATH),
	ON(PRE_ROUTING, "filter", "after_conntrack", CONNTRACK + 1, FAST_PATH),
	/* These two see the destination before DNAT, and the second needs the first one's mark. At
	 * mangle (-150) many hosts replace the whole mark with conntrack's. */
	ON(PRE_ROUTING, "filter", "front_let_out", DSTNAT - 21, INTERNET_SIDE),
	ON(PRE_ROUTING, "filter", "client_prerouting", DSTNAT - 20, PLAIN_MACHINE),
	ON(PRE_ROUTING, "nat", "dns_prerouting", DSTNAT - 10, NAMES | NAT),
	ON(PRE_ROUTING, "nat", "mirror_prerouting", DSTNAT - 10, NAT),
	ON(PRE_ROUTING, "nat", "client_dns", DSTNAT - 10, PLAIN_MACHINE),
	/* A Service on a node's address comes before a host port, and that before a published
	 * port. */
	ON(PRE_ROUTING, "nat", "host_ports_prerouting", DSTNAT + 10, HOST_PORTS | NAT),
	ON(PRE_ROUTING, "nat", "publish_prerouting", DSTNAT + 15, ALWAYS),
	ON(PRE_ROUTING, "nat", "node_prerouting", DSTNAT + 20, KUBERNETES | ENCRYPTION | NAT),
	ON(PRE_ROUTING, "filter", "antispoof", FILTER, ALWAYS),
	ON(PRE_ROUTING, "filter", "flows_prerouting", FILTER + 5, ALWAYS),
	/* After DNAT, so that a Service's backend is reached by a route too. */
	ON(PRE_ROUTING, "filter", "route_choose", FILTER + 10, ALWAYS),
	ON(PRE_ROUTING, "filter", "front_choose", FILTER + 11, POD_SIDE),
	/* It drops what those two have not marked. */
	ON(PRE_ROUTING, "filter", "exit_confine", FILTER + 12, ALWAYS),
	ON(PRE_ROUTING, "filter", "nodes_from_pods", FILTER + 20, ALWAYS),

	ON(LOCAL_IN, "filter", "client_input", FILTER - 1, KUBERNETES),
	ON(LOCAL_IN, "filter", "input", FILTER, ALWAYS),
	ON(LOCAL_IN, "filter", "route_keep_out", FILTER, ALWAYS),
	ON(LOCAL_IN, "filter", "multicast_input", FILTER, ALWAYS),
	ON(LOCAL_IN, "filter", "policy_input", FILTER + 1, POLICY),
	/* Here and below, 1000 is after all other firewalls. */
	ON(LOCAL_IN, "filter", "wg_input", FILTER + 1000, ENCRYPTION),
	ON(LOCAL_IN, "filter", "dns_input", LAST, NAMES),

	ON(FORWARD, "filter", "client_forward", FILTER - 1, KUBERNETES),
	ON(FORWARD, "filter", "policy_forward", FILTER, POLICY),
	ON(FORWARD, "filter", "multicast_forward", FILTER, ALWAYS),
	ON(FORWARD, "filter", "forward", FILTER + 1000, ALWAYS),
	/* It removes the marks that all those filters have read. */
	ON(FORWARD, "filter", "route_finish", FILTER + 2000, ALWAYS),

	ON(LOCAL_OUT, "filter", "output", FIRST, ALWAYS),
	ON(LOCAL_OUT, "filter", "multicast_output", RAW, ALWAYS),
	ON(LOCAL_OUT, "nat", "dns_output", DSTNAT - 10, NAMES | NAT),
	ON(LOCAL_OUT, "nat", "host_ports_output", DSTNAT + 10, HOST_PORTS | NAT),
	ON(LOCAL_OUT, "nat", "publish_output", DSTNAT + 15, ALWAYS),
	ON(LOCAL_OUT, "filter", "front_discretion", FILTER, POD_SIDE),
	ON(LOCAL_OUT, "filter", "flows_output", FILTER + 5, ALWAYS),
	ON(LOCAL_OUT, "route", "nodes_from_host", FILTER + 20, ALWAYS),

	ON(POST_ROUTING, "filter", "nodes_finish", FILTER, ALWAYS),
	ON(POST_ROUTING, "nat", "record_asked_pods", SRCNAT - 20, POLICY | NAT),
	/* These five decide about a source before another program can. */
	ON(POST_ROUTING, "nat", "publish_sources", SRCNAT - 16, ALWAYS),
	ON(POST_ROUTING, "nat", "front_keep_source", SRCNAT - 15, POD_SIDE),
	ON(POST_ROUTING, "nat", "native_snat", SRCNAT - 10, NATIVE_ROUTING | NAT),
	ON(POST_ROUTING, "nat", "no_snat", SRCNAT - 10, PLAIN_MACHINE | NAT),
	ON(POST_ROUTING, "nat", "wg_snat", SRCNAT - 10, ENCRYPTION | NAT),
	ON(POST_ROUTING, "nat", "postrouting", SRCNAT + 10, NAT),
	ON(POST_ROUTING, "filter", "front_check_source", SRCNAT + 21, POD_SIDE | HAS_EXIT),
	ON(POST_ROUTING, "filter", "postrouting_filter", LAST, ALWAYS),
	{ { 0 } },
};
/* clang-format on */
