/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Rules for packets that leave by a direct route (protocol.md 3.12), for rules.c. They give
 * such a packet the source and the segment size that it would get in the tunnel.
 */
#include "io/ruleset/rules.h"

bool nft_direct_clamp(struct nftnl_rule *rule, const struct nft_settings *settings);
bool nft_direct_translate_marked(struct nftnl_rule *rule, const struct nft_settings *settings);
bool nft_direct_translate_bridged(struct nftnl_rule *rule, const struct nft_settings *settings);
