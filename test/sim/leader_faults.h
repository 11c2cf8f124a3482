/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* What happens to the leader, for the stories of leaders.c and the verbs of faults.c. */
#include "node.h"
#include "plan.h"

struct node *leader_of(struct world *world); /* by the newest value; else the first node */
/* Its disk may have a term that it would continue. */
bool has_kept_ledger(struct world *world, const struct node *node);
void leader_move(struct world *world, const struct node *successor);
void leader_take(struct world *world, struct node *node, const char *without); /* or NULL */

void fault_move_leader(struct world *world, struct node *node, const struct step *step);
void fault_lose_leader(struct world *world, struct node *node, const struct step *step);
void fault_put_leader_back(struct world *world, struct node *node, const struct step *step);

/* A restarted node has missed a term, and hears of the newest from one neighbour alone. It waits
 * for TRUST_LOST_MS (protocol.md 2.11). */
bool a_node_lacks_a_second_voice(const struct world *world);
