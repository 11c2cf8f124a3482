/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Defines the rules of the table's fixed chains. Each is a row of a table, and may depend on the
 * settings. ruleset.c makes the kernel's table the same.
 */
#include "io/ruleset/schema.h"

/* Each rule in the order of its chain. */
void nft_rules_each(const struct nft_settings *settings, nft_rule_visit visit, void *arg);
