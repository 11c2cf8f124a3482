/* SPDX-License-Identifier: Apache-2.0 */
/* The rules of hostport.h. rules.c calls this module. */
#include <netinet/in.h> /* before the kernel's own */

#include "io/ruleset/hostport.h"

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_tables.h>

static bool is_ipv6(const struct nft_settings *settings)
{
	return settings->range.ip.len == 16;
}

bool nft_ports_translate(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	bool six = is_ipv6(settings);
	uint32_t behind = six ? NFT_REG32_04 : NFT_REG32_01; /* the address in register 1 */
	struct nftnl_expr *expr;

	nft_load_ip(rule, IP_DADDR, settings->range.ip.len);
	nft_load_meta(rule, NFT_META_L4PROTO, behind);
	nft_load_payload(rule, NFT_PAYLOAD_TRANSPORT_HEADER, DPORT, 2, behind + 1);
	expr = nft_add_expr(rule, "lookup");
	nftnl_expr_set_u32(expr, NFTNL_EXPR_LOOKUP_SREG, NFT_REG_1);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_LOOKUP_DREG, NFT_REG_1);
	nftnl_expr_set_str(expr, NFTNL_EXPR_LOOKUP_SET, nft_sets[NFT_HOST_PORTS + six].name);
	expr = nft_add_expr(rule, "nat");
	nftnl_expr_set_u32(expr, NFTNL_EXPR_NAT_TYPE, NFT_NAT_DNAT);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_NAT_FAMILY, six ? NFPROTO_IPV6 : NFPROTO_IPV4);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_NAT_REG_ADDR_MIN, NFT_REG_1);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_NAT_REG_PROTO_MIN, behind);
	return true;
}

/* Not masquerading: a host end has no address, so the kernel would take that of any device. */
static bool come_from_node(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	struct ip source = is_ipv6(settings) ? settings->node_ip6 : ip_from4(settings->node_ip);

	if (!settings->host_ports || settings->node_ip == 0)
		return false;
	nft_translate_source(rule, source);
	return true;
}

/* A pod drops packets from its own address. */
bool nft_ports_from_itself(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	bool six = is_ipv6(settings);

	nft_match_translated(rule, NFT_CMP_NEQ, IPS_DST_NAT);
	nft_match_meta_u8(rule, NFT_META_NFPROTO, NFT_CMP_EQ, six ? NFPROTO_IPV6 : NFPROTO_IPV4);
	nft_load_meta(rule, NFT_META_OIFNAME, NFT_REG_1);
	nft_load_payload(rule, NFT_PAYLOAD_NETWORK_HEADER, six ? IP6_SADDR : IP_SADDR,
			 settings->range.ip.len, NFT_REG_2);
	nft_look_up(rule, nft_sets[six ? NFT_PODS6 : NFT_PODS].name, false);
	return come_from_node(rule, settings);
}

bool nft_ports_from_loopback(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_prefix(rule, IP_SADDR, NFT_CMP_EQ, (struct ip_prefix){ ip_from4(0x7f000000), 8 });
	nft_match_host_end(rule, NFT_META_OIFNAME, NFT_CMP_EQ);
	return come_from_node(rule, settings);
}
