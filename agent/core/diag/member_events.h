/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Puts the cluster's news into the diary: a node has joined or left, is down or back. Every agent
 * sees them, so they stay out of the log. This module has no timer: each PING brings a step.
 */
#include "base/instant.h"
#include "core/api/types.h"

struct roster {
	uint64_t version; /* of the view that was read last */
	struct instant look_at;
	size_t n_down, cap_down;
	struct uid *down; /* owned; in order */
};

struct core;

void roster_run(struct core *core);
