/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The verbs of a plan: what each fault does to the world, and how it ends. */
#include "plan.h"

enum fault_value {
	VALUE_NONE,
	VALUE_MS,
	VALUE_SHORT_MS,
	VALUE_LONG_MS,
	VALUE_CUT_MS,
	VALUE_ACTIONS,
	VALUE_MTU,
	VALUE_PODS,
	VALUE_CHOICE, /* the verb says what it chooses */
};

struct fault {
	const char *name;
	uint32_t percent; /* of the seeds have it */
	uint32_t n_nodes; /* that its step names: 1 or 2 */
	enum fault_value value;
	void (*strike)(struct world *world, struct node *node, const struct step *step);
	/* After `value` ms, and for all nodes at faults_end. NULL: it ends by itself. */
	void (*heal)(struct world *world, struct node *node);
};

/* addresses.c */
void request_one_address(struct world *world, struct node *node, const struct step *step);
void double_range(struct world *world, struct node *node, const struct step *step);

/* Both end with an empty row. The features are the verbs of access.h and those for flows. They
 * break nothing, so none of them has to be healed. */
extern const struct fault faults[], features[];

void faults_strike(struct world *world, const struct step *step);
void faults_task(struct world *world, const struct task *task);
/* Repair everything but copies, and bring all nodes back; nothing breaks while world->quiet
 * stays. */
void faults_end(struct world *world);
