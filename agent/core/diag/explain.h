/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Answers `weftctl policy explain` (policy.md 6). core/acl/acl judges the flow; this module finds
 * its ends, puts the rulings into words, and says where this node cannot know.
 */
#include "core/api/event.h"

struct core;

void explain_requested(struct core *core, const struct request *request);
/* The flow that the request names. False: there is none, and the client has its answer. */
bool explain_find_flow(struct core *core, const struct request *request, struct flow *ret);
