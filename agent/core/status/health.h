/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The health of this node in a word and a sentence: for status, and for the log if trouble lasts
 * longer than a normal start does.
 */
#include <stdint.h>

#include "base/instant.h"
#include "weft/codes.h"

enum {
	HEALTH_LASTS_MS = 5000,
	HEALTH_AGAIN_MS = 30000, /* trouble that comes and goes is logged at most this often */
};

struct health {
	struct instant since; /* not well since then, for whatever reason; never: it is well */
	struct instant look_at;
	uint64_t said; /* hash of the last line, as long as it is not well */
};

struct core;

enum agent_state health_agent_state(const struct core *core);
/* Why it is not "ready", or what else to know; empty: nothing. Lives until the next step. */
const char *health_detail(struct core *core, enum warning_code *ret_code);
/* At the end of a step. */
void health_say(struct core *core);
struct instant health_deadline(const struct core *core);
/* NULL, or a warning: this node seems to be the keeper's machine, installed anew. */
const char *health_lost_keeper(struct core *core);
