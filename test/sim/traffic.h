/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* What keeps pairs of nodes awake. As the daemon does, each node reports once a second where its
 * pods have sent packets. */
#include "world.h"

#define TRAFFIC_CLIENT (UINT32_MAX - 3) /* `weftctl status` at the local socket */

struct node;

/* A pod of `from` sends a packet to a pod of `to`. */
void traffic_note(struct world *world, const struct node *from, const struct node *to);
void traffic_ask_status(struct world *world, struct node *node);
/* From now on somebody keeps asking each node for its status, or no longer does. */
void traffic_watch_all(struct world *world, bool watches);
void traffic_task(struct world *world, const struct task *task);
