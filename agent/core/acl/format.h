/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Parts of policies in words, for explanations and the log. Tenants write policies of any size, so
 * a text that would exceed WORDING_MAX ends in "...". Results lie in the step's arena.
 */
#include "core/api/k8s_objects.h"
#include "core/api/out.h"

enum { WORDING_MAX = 200 };

const char *wording_labels(struct out *out, const struct labels *labels);
/* As kubectl takes it after -l; empty if it selects all. */
const char *wording_selector(struct out *out, const struct selector *selector);
/* "app=web or 192.0.2.0/24 on tcp/80" */
const char *wording_rule(struct out *out, const struct policy_rule *rule);
/* All its rules, or "nothing". */
const char *wording_side(struct out *out, const struct policy_side *side);
/* "tcp/80", "icmp" */
const char *wording_port(struct out *out, const struct flow *flow);
const char *wording_direction(enum direction direction);
