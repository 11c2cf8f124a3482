/* SPDX-License-Identifier: Apache-2.0 */
/* The core that the functions of queries.h and slices.h work on, and its two connections. */
#pragma once

#include "lib/neighbours.h"

extern struct harness harness;
extern uint32_t link_a, link_b; /* with the nodes 2 and 3 */
