/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* Names and addresses of a flow's ends, in both directions; for explanations and traces. */
#include "core/api/explanation.h"

struct core;

/* Reads all members. The texts are in the step's arena. */
struct flow_end flow_end_at(struct core *core, const struct ip *ip);
/* NULL: it is no pod, or nothing is known of it. */
const struct kind *flow_end_kind(struct core *core, const struct flow_end *end);
/* `word` is an address, a pod or a node. NULL: found; else a sentence that says why not. */
const char *flow_end_find(struct core *core, const char *word, struct ip *ret);
/* The same pod's or node's address in this family; or none. */
struct ip flow_end_twin(const struct core *core, const struct ip *ip, uint8_t len);
