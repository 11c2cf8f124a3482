/* SPDX-License-Identifier: Apache-2.0 */
#include "io/ruleset/rules_offload.h"

#include <linux/netfilter/nf_tables.h>

#include "io/nft/nft.h"
#include "io/ruleset/rules_wg.h"

/*
 * Only a packet from a pod may add a flow, which then serves both directions. The kernel looks for
 * the way back through the device that the packet came from. For a packet from the tunnel that way
 * does not exist while this node sends to the peer directly, and the flow would lose every answer.
 * The kernel itself leaves out what it cannot offload, such as ICMP and connections with a helper.
 */
static bool offload(struct nftnl_rule *rule)
{
	nft_match_established(rule);
	nft_match_host_end(rule, NFT_META_IIFNAME, NFT_CMP_EQ);
	nftnl_expr_set_str(nft_add_expr(rule, "flow_offload"), NFTNL_EXPR_FLOW_TABLE_NAME,
			   NFT_FLOWTABLE);
	return true;
}

bool nft_offload_to_tunnel(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_lane(rule, NFT_META_OIFNAME, NFT_CMP_EQ, settings);
	return offload(rule);
}

bool nft_offload_to_pods(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	(void)settings;
	nft_match_host_end(rule, NFT_META_OIFNAME, NFT_CMP_EQ);
	return offload(rule);
}
