/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Counts packets for each policy, and answers `weftctl policy` and /metrics (policy.md 6). The
 * kernel's counters come and go with its chains, and Prometheus takes a sum that falls for a
 * restart. So each request adds what the counters have gained since the last one.
 */
#include "core/api/event.h"

struct core;
struct tallies;

void tallies_requested(struct core *core, const struct request *request);
void tallies_free(struct tallies *tallies); /* or NULL */
