/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The verbs of a plan that strike Kubernetes (faults.c). They do nothing in a world with a file. */
#include "plan.h"

void api_goes_away(struct world *world, struct node *node, const struct step *step);
void api_is_cut(struct world *world, struct node *node, const struct step *step);
void api_flakes(struct world *world, struct node *node, const struct step *step);
void api_fools(struct world *world, struct node *node, const struct step *step);
void api_heals(struct world *world, struct node *node);
void api_refuses_writes(struct world *world, struct node *node, const struct step *step);
/* The machine runs on. */
void api_deletes_node(struct world *world, struct node *node, const struct step *step);
void api_lists_node(struct world *world, struct node *node);
void api_is_saved(struct world *world, struct node *node, const struct step *step);
void api_is_restored(struct world *world, struct node *node, const struct step *step);
void api_loses_ledger(struct world *world, struct node *node, const struct step *step);
void api_replaces_node(struct world *world, struct node *node, const struct step *step);
void api_replaces_all(struct world *world, struct node *node, const struct step *step);

/* L1 counts from here: the next leader, and one more search after a call that was lost. */
void api_expect_leader(struct world *world);
