/* SPDX-License-Identifier: Apache-2.0 */
#include <netinet/in.h> /* before the kernel's own */

#include "io/ruleset/rules_wg.h"

#include <linux/netfilter.h>
#include <linux/netfilter/nf_nat.h>
#include <linux/netfilter/nf_tables.h>
#include <string.h>

#include "weft/net.h"

static void match_beginning(struct nftnl_rule *rule, uint32_t key, uint32_t op, const char *text)
{
	nft_load_meta(rule, key, NFT_REG_1);
	nft_compare(rule, op, text, (uint32_t)strlen(text));
}

void nft_match_lane(struct nftnl_rule *rule, uint32_t key, uint32_t op,
		    const struct nft_settings *settings)
{
	if (settings->lanes)
		match_beginning(rule, key, op, "weft-");
	else
		nft_match_link(rule, key, op, settings->tunnel);
}

void nft_match_beside(struct nftnl_rule *rule, uint32_t key, const struct nft_settings *settings)
{
	nft_match_host_end(rule, key, NFT_CMP_NEQ);
	nft_match_lane(rule, key, NFT_CMP_NEQ, settings);
}

static bool is_six(const struct nft_settings *settings)
{
	return settings->range.ip.len == 16;
}

/* ---- WireGuard's own packets. It knows its peers by their keys, and chooses its source address by
 * the route, so no rule asks who sends. */

static bool untrack(struct nftnl_rule *rule, const struct nft_settings *settings, size_t which,
		    uint32_t field)
{
	uint16_t port = htons(settings->wg_ports[which]);

	nft_match_meta_u8(rule, NFT_META_L4PROTO, NFT_CMP_EQ, IPPROTO_UDP);
	nft_load_payload(rule, NFT_PAYLOAD_TRANSPORT_HEADER, field, sizeof(port), NFT_REG_1);
	nft_compare(rule, NFT_CMP_EQ, &port, sizeof(port));
	if (field == DPORT) { /* an untracked first fragment would never meet the others */
		nft_match_ip(rule, IP_DADDR, &settings->local_ip);
		nft_match_whole(rule, settings->local_ip.len);
	}
	nft_add_expr(rule, "notrack");
	nft_verdict(rule, NF_ACCEPT, NULL);
	return port != 0 && settings->local_ip.len > 0;
}

bool nft_lanes_untrack_in(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	return untrack(rule, settings, 0, DPORT);
}

bool nft_lanes_untrack_in1(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	return untrack(rule, settings, 1, DPORT);
}

bool nft_lanes_untrack_out(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	return untrack(rule, settings, 0, SPORT);
}

bool nft_lanes_untrack_out1(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	return untrack(rule, settings, 1, SPORT);
}

/* ---- sealed blocks. One element for each, because a hash is faster than intervals. */

static void match_sealed(struct nftnl_rule *rule, const struct nft_settings *settings,
			 uint32_t field)
{
	static const uint8_t block4[4] = { 255, 255, 255, 256 - BLOCK_SIZE };
	static const uint8_t block6[16] = { 255, 255, 255, 255, 255, 255, 255, 255 };

	nft_load_ip(rule, field, settings->range.ip.len);
	nft_mask(rule, is_six(settings) ? block6 : block4, settings->range.ip.len);
	nft_look_up(rule, nft_sets[NFT_SEALED + is_six(settings)].name, false);
}

/* By the inner source: anybody can forge a member's outer one, and a member any inner one. */
bool nft_lanes_drop_arriving(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	match_beginning(rule, NFT_META_IIFNAME, NFT_CMP_NEQ, WEFT_WG_NAME);
	match_sealed(rule, settings, IP_SADDR);
	nft_count(rule, nft_counters[DROP_STRANGER]);
	nft_verdict(rule, NF_DROP, NULL);
	return settings->lanes;
}

/* By the outer source too: the inner one may be outside the range, and so in no sealed block. */
static bool drop_muted(struct nftnl_rule *rule, const struct nft_settings *settings,
		       enum nft_set set)
{
	nft_match_udp_dport(rule, settings->port);
	nft_load_ip(rule, IP_SADDR, (uint8_t)nft_sets[set].key_len);
	nft_look_up(rule, nft_sets[set].name, false);
	nft_count(rule, nft_counters[DROP_STRANGER]);
	nft_verdict(rule, NF_DROP, NULL);
	return settings->lanes && settings->port != 0;
}

bool nft_lanes_drop_muted(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	return drop_muted(rule, settings, NFT_MUTED);
}

bool nft_lanes_drop_muted6(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	return drop_muted(rule, settings, NFT_MUTED6);
}

/* Another program's route may win against ours. And with --allow-overlap the default route takes
 * the place of one that is gone. */
bool nft_lanes_drop_leaving(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	match_beginning(rule, NFT_META_OIFNAME, NFT_CMP_NEQ, WEFT_WG_NAME);
	match_sealed(rule, settings, IP_DADDR);
	nft_verdict(rule, NF_DROP, NULL);
	return settings->lanes;
}

/* ---- sources */

static bool translate_source(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_translate_source(rule,
			     is_six(settings) ? settings->node_ip6 : ip_from4(settings->node_ip));
	return settings->node_ip != 0;
}

/* The kernel ends a masqueraded connection when its output device changes, and keeps this one. */
bool nft_lanes_translate_marked(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_marked(rule);
	nft_match_lane(rule, NFT_META_OIFNAME, NFT_CMP_EQ, settings);
	nft_match_prefix(rule, IP_DADDR, NFT_CMP_EQ, settings->range);
	return translate_source(rule, settings);
}

/* The peer's WireGuard accepts only sources in our blocks. What the node merely forwards is left
 * to that fate: with the node's address it would pass a policy that admits the node. */
bool nft_lanes_translate_own(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_meta_u32(rule, NFT_META_IIF, 0);
	nft_match_prefix(rule, IP_SADDR, NFT_CMP_NEQ, settings->range);
	match_beginning(rule, NFT_META_OIFNAME, NFT_CMP_EQ, WEFT_WG_NAME);
	return translate_source(rule, settings);
}

/* Else that node would answer through WireGuard, from an address outside its blocks. */
bool nft_lanes_masquerade(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_prefix(rule, IP_SADDR, NFT_CMP_EQ, settings->range);
	nft_load_ip(rule, IP_DADDR, settings->range.ip.len);
	nft_look_up(rule, nft_sets[is_six(settings) ? NFT_MEMBERS6 : NFT_MEMBERS].name, false);
	nftnl_expr_set_u32(nft_add_expr(rule, "masq"), NFTNL_EXPR_MASQ_FLAGS,
			   NF_NAT_RANGE_PROTO_RANDOM_FULLY);
	return settings->lanes &&
	       !(settings->config->masquerade && settings->config->masquerade_nodes);
}
