/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Turns a chain of the filter into rules (policy.md 3). Addresses and ports come from the packet,
 * because untracked packets have no others. A chain for answers has source and destination swapped.
 *
 * A rule's comment names the sets and counters that it uses. policy_objects.c learns from it what a
 * chain needs, also if the chain is a former agent's.
 */
#include "core/api/ruleset.h"
#include "io/ruleset/schema.h"

/* False, without a visit: the filter has no such chain. */
bool nft_policy_each(const struct filter *filter, struct nft_name chain,
		     const struct nft_settings *settings, nft_rule_visit visit, void *arg);

/* The role of the set's IPv4 part. */
enum nft_role nft_policy_role(enum filter_set_type type);
