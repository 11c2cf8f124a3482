/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The owner of a cluster on plain Linux. All machines join with one token for managers, so the
 * first seven can lead, and later ones are ordinary nodes.
 */
#include "node.h"
#include "plan.h"

struct admission owner_admission(const struct node *node);
/* `weftctl forget` revokes that token. Unless world->withholds_token, the owner then lets the
 * machines join again. Call it after each step of a node. */
void owner_renew_token(struct world *world, struct node *node);
/* Types the command on this node if it is a manager, and else on the leader. */
void owner_type(struct world *world, struct node *node, struct command command);
/* `weftctl promote` or `demote`, on the leader. */
void owner_set_role(struct world *world, const struct node *node, bool manager);
void fault_change_role(struct world *world, struct node *node, const struct step *step);
