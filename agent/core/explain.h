/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Answers `weftctl policy explain` (policy.md 6). core/policy judges the flow; this module finds
 * its ends, puts the rulings into words, and says where this node cannot know.
 */
#include "core/event.h"

struct core;

void explain_requested(struct core *core, const struct request *request);
