/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * What the table has more while this node takes part in encryption (protocol.md 3.13): rows of
 * rules.c.
 */
#include "io/ruleset/schema.h"

/* The tunnel, or one of the WireGuard devices. */
void nft_match_lane(struct nftnl_rule *rule, uint32_t key, uint32_t op,
		    const struct nft_settings *settings);
/* A link that is neither a pod's nor a lane. */
void nft_match_beside(struct nftnl_rule *rule, uint32_t key, const struct nft_settings *settings);

bool nft_lanes_untrack_in(struct nftnl_rule *rule, const struct nft_settings *settings);
bool nft_lanes_untrack_in1(struct nftnl_rule *rule, const struct nft_settings *settings);
bool nft_lanes_untrack_out(struct nftnl_rule *rule, const struct nft_settings *settings);
bool nft_lanes_untrack_out1(struct nftnl_rule *rule, const struct nft_settings *settings);
bool nft_lanes_drop_arriving(struct nftnl_rule *rule, const struct nft_settings *settings);
bool nft_lanes_drop_muted(struct nftnl_rule *rule, const struct nft_settings *settings);
bool nft_lanes_drop_muted6(struct nftnl_rule *rule, const struct nft_settings *settings);
bool nft_lanes_drop_leaving(struct nftnl_rule *rule, const struct nft_settings *settings);
bool nft_lanes_translate_marked(struct nftnl_rule *rule, const struct nft_settings *settings);
bool nft_lanes_translate_own(struct nftnl_rule *rule, const struct nft_settings *settings);
bool nft_lanes_masquerade(struct nftnl_rule *rule, const struct nft_settings *settings);
