/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* What happens to the leader, for the stories of leaders.c and the verbs of faults.c. */
#include "node.h"
#include "plan.h"

struct node *leader_of(struct world *world);   /* by the newest value; else the first node */
bool has_kept_ledger(const struct node *node); /* in a file */
/* The key of a file's leader is gone, or those of all other members are. That needs --force. */
bool leader_is_lost(struct world *world);
void leader_move(struct world *world, const struct node *successor);
void leader_force(struct world *world, struct node *node);

void fault_move_leader(struct world *world, struct node *node, const struct step *step);
/* The operator forces the node, whether the old leader runs or not. */
void fault_force_leader(struct world *world, struct node *node, const struct step *step);
void fault_replace_lost_leader(struct world *world, struct node *node, const struct step *step);
