/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Words what route/wg.h knows of each pair, for status, peers and /metrics: one state, and if that
 * is not the wanted one, the reason and the cure. A pair counts as encrypted only if neither node
 * can send to the other in clear.
 */
#include "core/api/status.h"

struct core;

/* Changes nothing. False: no node asks this one for encryption, and all counts are 0. */
bool report_pairs_count(const struct core *core, struct status_pairs *ret);
void report_pairs(struct core *core, struct status_report *report);
void report_pair(struct core *core, struct status_peer *peer);
/* The UDP ports of pods' packets between this node and others, for advice. */
const char *report_pairs_ports(struct core *core);
