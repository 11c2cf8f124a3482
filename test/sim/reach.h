/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * A running pod stays reachable wherever the underlay allows. Outside the price (price.h):
 *
 *   R1  no pod is isolated
 *   R2  a kernel that leads to a pod keeps doing so, whatever happens to agents, leader and store
 *   R3  it leads there once both agents have run for 30 s with a clear path between them
 *
 * R2 and R3 cost the square of the nodes, so only small worlds check them. R3 needs a plan.
 */

#include "world.h"

/* Before and after each change of this node's routes. */
void reach_check(struct world *world, const struct node *from);
/* Its kernel is gone, and no longer bound by R2. */
void reach_host_died(struct world *world, const struct node *node);
/* Notes which paths are clear, checks R3, and repeats that each second. */
void reach_poll(struct world *world);
/* The node has had a pod for long enough that the others must have routes to it. */
bool reach_has_old_pod(const struct world *world, const struct node *node);
/* For so long no injected fault has stood between the two agents. */
int64_t reach_clear_ms(const struct world *world, const struct node *a, const struct node *b);
