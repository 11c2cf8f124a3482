/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The rules that add connections to flowtable `fast`, as rows of rules.c. The kernel forwards
 * their further packets straight from the flowtable's devices (flowtable.h), past all rules.
 */
#include <stdio.h> /* libnftnl needs it */

#include "io/ruleset/schema.h"

bool nft_offload_to_tunnel(struct nftnl_rule *rule, const struct nft_settings *settings);
bool nft_offload_to_pods(struct nftnl_rule *rule, const struct nft_settings *settings);
