/* SPDX-License-Identifier: Apache-2.0 */
#include "io/ruleset/rules_direct.h"

#include <linux/netfilter/nf_tables.h>

static void match_leaving(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_meta_u32(rule, NFT_META_OIF, settings->card);
	nft_match_prefix(rule, IP_DADDR, NFT_CMP_EQ, settings->range);
}

bool nft_direct_clamp(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_syn(rule);
	match_leaving(rule, settings);
	nft_clamp_mss(rule);
	return settings->card != 0;
}

/* Masquerading takes the output device's address. Unlike the tunnel's, a card's is outside the
 * range, so the peer's forward chain may drop it; and a card on an IPv6 lan has none. */
static bool translate_source(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	match_leaving(rule, settings);
	nft_translate_source(rule, ip_from4(settings->node_ip));
	return settings->node_ip != 0;
}

bool nft_direct_translate_marked(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_marked(rule);
	return translate_source(rule, settings);
}

/* Docker, podman and libvirt masquerade what comes from their bridges, and set no mark. The card
 * itself may be a bridge. */
bool nft_direct_translate_bridged(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_prefix(rule, IP_SADDR, NFT_CMP_NEQ, settings->range);
	nft_match_link(rule, NFT_META_IIFKIND, NFT_CMP_EQ, "bridge");
	nft_load_meta(rule, NFT_META_IIF, NFT_REG_1);
	nft_compare(rule, NFT_CMP_NEQ, &settings->card, sizeof(settings->card));
	return translate_source(rule, settings);
}
