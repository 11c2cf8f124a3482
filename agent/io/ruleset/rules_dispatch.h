/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The fixed rules of network policy (policy.md 3). They lead each packet to the chains of its pods
 * (rules_policy.h), and exist only while some pod has a chain.
 *
 *   judge_forward --+-- asking ----- asking_pod: the sender's egress; then the receiver's ingress
 *                   +-- answering -- answering_pod: the same two chains, mirrored
 *   judge_input ---------------------asking_pod
 *
 * A pod's chain returns if it allows. Before it refuses, it asks chain `exempt`.
 */
#include "io/ruleset/schema.h"

void nft_judge_each(const struct nft_settings *settings, nft_rule_visit visit, void *arg);
