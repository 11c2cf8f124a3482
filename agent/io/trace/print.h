/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Words another program's rule much as nft would, for nftrace.c. libnftables is too large for the
 * agent, so this knows what firewalls commonly test: devices, addresses, protocols, ports and
 * states. "..." stands for all else. The text is for people; no command may contain it.
 */
#include "core/api/message.h"
#include "io/netlink/netlink.h"

/* `expressions` is a rule's NFTA_RULE_EXPRESSIONS, or NULL. `six`: it has matched IPv6. */
void nft_words_of_rule(char ret[static WATCH_RULE_MAX + 1], const struct nlattr *expressions,
		       bool six);
