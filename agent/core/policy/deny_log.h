/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Writes refused packets into the log (policy.md 6). Each sender has a small budget of lines, so a
 * pod that floods can neither fill the log nor hide the refusals of other pods.
 */
#include "core/api/event.h"

enum {
	REFUSALS_SENDER_BURST = 5,
	REFUSALS_SENDER_MS = 30000, /* then one line in this time */
	REFUSALS_BURST = 128,       /* of all senders; then one line a second */
};

struct core;

/* core->refusals is one allocation, for free(). */
void refusals_log(struct core *core, const struct event *event);
/* Names the policies of a chain that has refused a packet. The facts may have changed since. */
const char *refusals_cause(struct core *core, enum direction direction, uint64_t chain);
