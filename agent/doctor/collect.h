/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* Gathers what all checks share (context.h). A part that cannot be read is marked as blind. */
#include "doctor/context.h"

/* The caller has set `report`, `agent` and `status`. */
void sight_gather(struct exam *exam);
void sight_done(struct exam *exam);

/* The underlay that an agent with these flags would choose. */
struct underlay sight_underlay(struct exam *exam, struct ip node_ip, const char *iface);

/* Adds the report's lines. */
void sight_describe(struct exam *exam);
