/* SPDX-License-Identifier: Apache-2.0 */
#include "io/ruleset/rules.h"

#include <netinet/in.h> /* before the kernel's own */
#include <netinet/icmp6.h>
#include <net/if_arp.h>
#include <libnftnl/expr.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>
#include <linux/netfilter/nf_nat.h>
#include <linux/netfilter/nf_tables.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "io/nft/nft.h"
#include "io/ruleset/hostport.h"
#include "io/ruleset/rules_direct.h"
#include "io/ruleset/rules_dispatch.h"
#include "io/ruleset/rules_offload.h"
#include "io/ruleset/rules_wg.h"
#include "weft/net.h"

/* ---- parts of rules that name our own objects */

static void drop_counted(struct nftnl_rule *rule, enum drop_reason reason)
{
	nft_count(rule, nft_counters[reason]);
	nft_verdict(rule, NF_DROP, NULL);
}

static void match_member(struct nftnl_rule *rule, enum nft_set set, uint32_t field, bool inverted)
{
	nft_load_ip(rule, field, (uint8_t)nft_sets[set].key_len);
	nft_look_up(rule, nft_sets[set].name, inverted);
}

/* ---- rules. Each returns false if it has no place with these settings. */

static bool accept_own(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	(void)settings;
	nft_match_ipv4(rule);
	nft_load_meta(rule, NFT_META_IIFNAME,
		      NFT_REG_1); /* 16 bytes: the address comes behind them */
	nft_load_payload(rule, NFT_PAYLOAD_NETWORK_HEADER, IP_SADDR, 4, NFT_REG_2);
	nft_look_up(rule, nft_sets[NFT_PODS].name, false);
	nft_verdict(rule, NF_ACCEPT, NULL);
	return true;
}

static bool drop_spoofed(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	(void)settings;
	nft_match_ipv4(rule);
	drop_counted(rule, DROP_SPOOFED);
	return true;
}

/* Only a pod's own address has a route into its link, and none has while it is isolated. */
static bool accept_own6(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_prefix(rule, IP_SADDR, NFT_CMP_EQ, settings->range);
	nft_match_on_way(rule);
	nft_verdict(rule, NF_ACCEPT, NULL);
	return true;
}

/* Nothing else passes from a link-local address, and the kernel takes router advertisements and
 * redirects from no other (RFC 4861 sections 6.1.2, 8.1). One address makes one neighbour. */
static bool accept_discovery(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	struct ip own = ip6_link_local(WEFT_POD_LINK_LOCAL);

	(void)settings;
	nft_match_ip(rule, IP_SADDR, &own);
	nft_match_icmp6(rule, ND_NEIGHBOR_SOLICIT, ND_NEIGHBOR_ADVERT);
	nft_verdict(rule, NF_ACCEPT, NULL);
	return true;
}

static bool drop_spoofed6(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	(void)settings;
	nft_match_prefix(rule, IP_SADDR, NFT_CMP_NEQ, (struct ip_prefix){ ip6_link_local(0), 10 });
	nft_match_prefix(rule, IP_DADDR, NFT_CMP_NEQ, (struct ip_prefix){ { { 0xff }, 16 }, 8 });
	drop_counted(rule, DROP_SPOOFED);
	return true;
}

/* Not counted, because every pod asks for IPv6 routers when it starts. */
static bool drop_rest(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	(void)settings;
	nft_verdict(rule, NF_DROP, NULL);
	return true;
}

static bool drop_loopback(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	struct ip_prefix loopback = { ip_from4(0x7f000000), 8 };

	(void)settings;
	nft_match_prefix(rule, IP_DADDR, NFT_CMP_EQ, loopback);
	nft_match_link(rule, NFT_META_IIFNAME, NFT_CMP_NEQ, "lo");
	drop_counted(rule, DROP_LOOPBACK);
	return true;
}

static bool jump_from_pods(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	(void)settings;
	nft_match_host_end(rule, NFT_META_IIFNAME, NFT_CMP_EQ);
	nft_verdict(rule, NFT_GOTO, "from_pods");
	return true;
}

static bool untrack(struct nftnl_rule *rule, const struct nft_settings *settings, uint32_t field)
{
	nft_match_udp_dport(rule, settings->port);
	nft_match_ip(rule, field, &settings->local_ip);
	if (field == IP_DADDR) /* an untracked first fragment would never meet the others */
		nft_match_whole(rule, settings->local_ip.len);
	nft_add_expr(rule, "notrack");
	nft_verdict(rule, NF_ACCEPT, NULL);
	return settings->port != 0 && settings->local_ip.len > 0;
}

/* Such a packet may also come out of the tunnel. Untracked, it can only go to chain input, which
 * drops it. */
static bool untrack_in(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	return untrack(rule, settings, IP_DADDR);
}

/* A shortcut: the underlay's device is no host end, and a number is cheaper than a name. */
static bool untrack_underlay(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_meta_u32(rule, NFT_META_IIF, settings->underlay);
	return untrack_in(rule, settings) && settings->underlay != 0;
}

static bool untrack_out(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	return untrack(rule, settings, IP_SADDR);
}

/* Drops packets to Weft's own ports, TCP or UDP. This match comes last, because it is slow. */
static bool drop_at_ports(struct nftnl_rule *rule)
{
	nft_load_meta(rule, NFT_META_L4PROTO,
		      NFT_REG32_00); /* 4 bytes: the port comes behind them */
	nft_load_payload(rule, NFT_PAYLOAD_TRANSPORT_HEADER, DPORT, 2, NFT_REG32_01);
	nft_look_up(rule, nft_sets[NFT_PORTS].name, false);
	drop_counted(rule, DROP_NOT_NODE);
	return true;
}

/* Agents and tunnels use underlay addresses only. A packet from the range, or from the tunnel, is
 * not from an agent. */
static bool drop_from_range(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_prefix(rule, IP_SADDR, NFT_CMP_EQ, settings->range);
	return drop_at_ports(rule);
}

static bool drop_from_tunnel(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_lane(rule, NFT_META_IIFNAME, NFT_CMP_EQ, settings);
	return drop_at_ports(rule);
}

/* Redirected by a NodePort, for example: the sender may be a pod that another node masquerades. */
static bool drop_led_here(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	(void)settings;
	nft_match_translated(rule, NFT_CMP_NEQ, IPS_DST_NAT);
	return drop_at_ports(rule);
}

static bool jump_translated(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	(void)settings;
	nft_match_translated(rule, NFT_CMP_NEQ, IPS_NAT_MASK);
	nft_verdict(rule, NFT_GOTO, "translated");
	return true;
}

/* Answers go to the port that the client chose, which may be ours. TCP only: with UDP, a pod that
 * asks from our port could have a tunnel packet sent back to its node. */
static bool accept_answers(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	(void)settings;
	nft_match_meta_u8(rule, NFT_META_L4PROTO, NFT_CMP_EQ, IPPROTO_TCP);
	nft_match_direction(rule, IP_CT_DIR_REPLY);
	nft_verdict(rule, NF_ACCEPT, NULL);
	return true;
}

/*
 * Peers would take a masqueraded pod, or a masqueraded container of another engine, for this node.
 * The node's own packets have no input device, and may be translated: many hosts masquerade
 * everything that leaves. Packets that a router forwards unchanged have the sender's own address.
 * Any machine may be or become a node, so the port is closed towards all addresses, not only
 * towards members.
 */
static bool drop_in_our_name(struct nftnl_rule *rule, const struct nft_settings *settings,
			     uint8_t direction, uint32_t translated)
{
	uint32_t none = 0;

	nft_match_direction(rule, direction);
	nft_match_translated(rule, NFT_CMP_NEQ, translated);
	nft_load_meta(rule, NFT_META_IIF, NFT_REG_1);
	nft_compare(rule, NFT_CMP_NEQ, &none, sizeof(none));
	nft_match_beside(rule, NFT_META_OIFNAME, settings);
	return drop_at_ports(rule);
}

static bool drop_asked_in_our_name(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	return drop_in_our_name(rule, settings, IP_CT_DIR_ORIGINAL, IPS_SRC_NAT);
}

/* Answers to a connection whose destination was translated come from that destination. */
static bool drop_answered_in_our_name(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	return drop_in_our_name(rule, settings, IP_CT_DIR_REPLY, IPS_DST_NAT);
}

static bool drop_not_member(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_udp_dport(rule, settings->port);
	match_member(rule, NFT_MEMBERS, IP_SADDR, true);
	drop_counted(rule, DROP_STRANGER);
	return settings->port != 0;
}

/* A shortcut past rules that cannot match: that device is not the tunnel, and no member has an
 * address in the range (core/route/nexthop.c). */
static bool accept_member(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_meta_u32(rule, NFT_META_IIF, settings->underlay);
	nft_match_udp_dport(rule, settings->port);
	match_member(rule, NFT_MEMBERS, IP_SADDR, false);
	nft_verdict(rule, NF_ACCEPT, NULL);
	return settings->underlay != 0 && settings->local_ip.len == 4;
}

/* IPv4 pays one comparison for all rules of that chain. */
static bool jump_input6(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	(void)settings;
	nft_match_meta_u8(rule, NFT_META_NFPROTO, NFT_CMP_EQ, NFPROTO_IPV6);
	nft_verdict(rule, NFT_JUMP, "input6");
	return true;
}

/* Also without pods' IPv6: the tunnel has the host's accept_ra, which netlink cannot change. */
static bool drop_discovery(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_lane(rule, NFT_META_IIFNAME, NFT_CMP_EQ, settings);
	nft_match_icmp6(rule, ND_ROUTER_SOLICIT, ND_REDIRECT);
	nft_verdict(rule, NF_DROP, NULL);
	return true;
}

/* Also on an IPv4 underlay, where the set is empty: the tunnel may outlive our knowledge of it. */
static bool drop_not_member6(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_udp_dport(rule, settings->port);
	match_member(rule, NFT_MEMBERS6, IP_SADDR, true);
	drop_counted(rule, DROP_STRANGER);
	return settings->port != 0;
}

static bool drop_as_forged(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	if (!settings->config->masquerade || !settings->config->masquerade_nodes)
		nft_match_translated(rule, NFT_CMP_EQ, IPS_DST_NAT);
	drop_counted(rule, DROP_FORGED);
	return true;
}

/* From pod to pod over the underlay's device. False: there are no direct routes. */
static bool match_direct(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_prefix(rule, IP_SADDR, NFT_CMP_EQ, settings->range);
	nft_match_meta_u32(rule, NFT_META_IIF, settings->card);
	nft_match_prefix(rule, IP_DADDR, NFT_CMP_EQ, settings->range);
	return nft_has_card(settings);
}

static bool accept_direct(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	uint16_t ether = ARPHRD_ETHER;
	bool wanted = match_direct(rule, settings);

	nft_load_meta(rule, NFT_META_IIFTYPE, NFT_REG_1);
	nft_compare(rule, NFT_CMP_EQ, &ether, sizeof(ether));
	nft_load_payload(rule, NFT_PAYLOAD_LL_HEADER, ETHER_SADDR, sizeof(struct mac), NFT_REG_1);
	nft_look_up(rule, nft_sets[NFT_CARDS].name, false);
	nft_verdict(rule, NF_ACCEPT, NULL);
	return wanted;
}

/* With a direct route the way back uses that device, so drop_forged() lets any host there pass. */
static bool drop_not_direct(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	return match_direct(rule, settings) && drop_as_forged(rule, settings);
}

/* A packet that claims to go from pod to pod. A foreign network inside the range (--allow-overlap)
 * uses the device of its own route. Without masquerading, pods also reach other nodes' Services
 * this way, and there nothing tells the two apart. */
static bool drop_forged(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_prefix(rule, IP_SADDR, NFT_CMP_EQ, settings->range);
	nft_match_beside(rule, NFT_META_IIFNAME, settings);
	nft_match_prefix(rule, IP_DADDR, NFT_CMP_EQ, settings->range);
	nft_match_off_way(rule);
	return drop_as_forged(rule, settings);
}

/* Only towards a peer: the sending node has clamped packets that come from one. */
static bool clamp(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_syn(rule);
	nft_match_lane(rule, NFT_META_OIFNAME, NFT_CMP_EQ, settings);
	nft_clamp_mss(rule);
	return true;
}

static bool leave_inside(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_prefix(rule, IP_DADDR, NFT_CMP_EQ, settings->range);
	nft_verdict(rule, NF_ACCEPT, NULL);
	return settings->config->masquerade;
}

static bool leave_tunnel(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_lane(rule, NFT_META_OIFNAME, NFT_CMP_EQ, settings);
	nft_verdict(rule, NF_ACCEPT, NULL);
	return settings->config->masquerade;
}

static bool leave_pods(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_host_end(rule, NFT_META_OIFNAME, NFT_CMP_EQ);
	nft_verdict(rule, NF_ACCEPT, NULL);
	return settings->config->masquerade;
}

static bool leave_marked(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_marked(rule);
	nft_verdict(rule, NF_ACCEPT, NULL);
	return settings->config->masquerade;
}

static bool leave_nodes(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	match_member(rule, settings->range.ip.len == 4 ? NFT_MEMBERS : NFT_MEMBERS6, IP_DADDR,
		     false);
	nft_verdict(rule, NF_ACCEPT, NULL);
	return settings->config->masquerade && !settings->config->masquerade_nodes;
}

static bool masquerade(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	/* Match the range explicitly: the chain also sees the host's own traffic. */
	nft_match_prefix(rule, IP_SADDR, NFT_CMP_EQ, settings->range);
	nftnl_expr_set_u32(nft_add_expr(rule, "masq"), NFTNL_EXPR_MASQ_FLAGS,
			   NF_NAT_RANGE_PROTO_RANDOM_FULLY);
	return settings->config->masquerade;
}

/* A rule with this mark exists only if pods have IPv6, and sees their IPv6 range as the range. */
#define PODS6 true

static const struct {
	const char *chain;
	const char *comment;
	bool (*build)(struct nftnl_rule *rule, const struct nft_settings *settings);
	bool pods6;
} rules[] = {
	{ "from_pods", "pods do not reach the node's loopback", drop_loopback },
	{ "from_pods", "a pod's own address", accept_own },
	{ "from_pods", "not the pod's own address", drop_spoofed },
	{ "from_pods", "a pod's own address", accept_own6, PODS6 },
	{ "from_pods", "a pod and its gateway find each other", accept_discovery, PODS6 },
	{ "from_pods", "not the pod's own address", drop_spoofed6, PODS6 },
	{ "from_pods", "no other IPv6", drop_rest },
	{ "prerouting", "tunnel packets need no conntrack", untrack_underlay },
	{ "prerouting", "packets from pods", jump_from_pods },
	{ "prerouting", "tunnel packets need no conntrack", untrack_in },
	{ "prerouting", "WireGuard's packets need no conntrack", nft_lanes_untrack_in },
	{ "prerouting", "WireGuard's packets need no conntrack", nft_lanes_untrack_in1 },
	{ "prerouting", "this source must come encrypted", nft_lanes_drop_arriving },
	{ "prerouting", "this source must come encrypted", nft_lanes_drop_arriving, PODS6 },
	{ "prerouting", "127.0.0.0/8 never comes from outside", drop_loopback },
	{ "arriving", "members send directly", accept_direct },
	{ "arriving", "only members send directly", drop_not_direct },
	{ "arriving", "only pods use pods' addresses", drop_forged },
	{ "arriving", "only pods use pods' addresses", drop_forged, PODS6 },
	{ "output", "tunnel packets need no conntrack", untrack_out },
	{ "output", "WireGuard's packets need no conntrack", nft_lanes_untrack_out },
	{ "output", "WireGuard's packets need no conntrack", nft_lanes_untrack_out1 },
	{ "input", "Weft's ports are closed to DNAT", drop_led_here },
	{ "input", "this node must send encrypted", nft_lanes_drop_muted },
	{ "input", "a member's tunnel packet", accept_member },
	{ "input", "Weft's ports are closed to pods", drop_from_range },
	{ "input", "Weft's ports are closed to the tunnel", drop_from_tunnel },
	{ "input", "only members send through the tunnel", drop_not_member },
	{ "input", "IPv6", jump_input6 },
	{ "input6", "this node must send encrypted", nft_lanes_drop_muted6 },
	{ "input6", "only members send through the tunnel", drop_not_member6 },
	{ "input6", "members are no routers of this host", drop_discovery },
	{ "input6", "Weft's ports are closed to pods", drop_from_range, PODS6 },
	{ "forward", "fast path to other nodes", nft_offload_to_tunnel },
	{ "forward", "fast path on this node", nft_offload_to_pods },
	{ "direct", "Services come from the node's address", nft_direct_translate_marked },
	{ "direct", "containers come from the node's address", nft_direct_translate_bridged },
	{ "lanes", "Services come from the node's address", nft_lanes_translate_marked },
	{ "lanes", "Services come from the node's address", nft_lanes_translate_marked, PODS6 },
	{ "lanes", "WireGuard carries the range only", nft_lanes_translate_own },
	{ "lanes", "WireGuard carries the range only", nft_lanes_translate_own, PODS6 },
	{ "lanes", "nodes must not answer through WireGuard", nft_lanes_masquerade },
	{ "lanes", "nodes must not answer through WireGuard", nft_lanes_masquerade, PODS6 },
	{ "to_ports", "hostPorts", nft_ports_translate },
	{ "to_ports", "hostPorts", nft_ports_translate, PODS6 },
	{ "node_to_ports", "hostPorts", nft_ports_translate },
	{ "node_to_ports", "hostPorts", nft_ports_translate, PODS6 },
	{ "postrouting", "a pod reaches its own hostPort", nft_ports_from_itself },
	{ "postrouting", "a pod reaches its own hostPort", nft_ports_from_itself, PODS6 },
	{ "postrouting", "the node's loopback reaches hostPorts", nft_ports_from_loopback },
	{ "postrouting", "stays in the range", leave_inside },
	{ "postrouting", "stays in the range", leave_tunnel },
	{ "postrouting", "stays in the range", leave_pods },
	{ "postrouting", "kube-proxy decides about these", leave_marked },
	{ "postrouting", "nodes see pods' own addresses", leave_nodes },
	{ "postrouting", "leaves the range", masquerade },
	{ "postrouting", "stays in the range", leave_inside, PODS6 },
	{ "postrouting", "nodes see pods' own addresses", leave_nodes, PODS6 },
	{ "postrouting", "leaves the range", masquerade, PODS6 },
	{ "leaving", "this destination must go encrypted", nft_lanes_drop_leaving },
	{ "leaving", "this destination must go encrypted", nft_lanes_drop_leaving, PODS6 },
	{ "leaving", "TCP segments fit the tunnel", clamp },
	{ "leaving", "TCP segments fit the direct route", nft_direct_clamp },
	{ "leaving", "translated connections", jump_translated },
	{ "translated", "TCP answers", accept_answers },
	{ "translated", "other nodes' Weft ports are closed to SNAT", drop_asked_in_our_name },
	{ "translated", "other nodes' Weft ports are closed to SNAT", drop_answered_in_our_name },
};

void nft_rules_each(const struct nft_settings *settings, nft_rule_visit visit, void *arg)
{
	struct nft_settings six = *settings;

	six.range = settings->range6;
	for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]); i++) {
		struct nftnl_rule *rule;

		if (rules[i].pods6 && six.range.len == 0)
			continue;
		rule = nft_new_rule(NFPROTO_INET, NFT_TABLE, rules[i].chain);
		if (rules[i].build(rule, rules[i].pods6 ? &six : settings))
			nft_offer_rule(rule, rules[i].comment, settings->lacks, visit, arg);
		nftnl_rule_free(rule);
	}
	if (settings->filtering)
		nft_judge_each(settings, visit, arg);
}
