/* SPDX-License-Identifier: Apache-2.0 */
/* The next step of the move from Weave Net. It follows from what the nodes are now: nothing is
 * stored, so a step that was interrupted is simply offered again. */
#pragma once

#include "cli/query.h"
#include "doctor/doctor.h"

enum { PLAN_ITEMS_MAX = 6 };

struct migrate_facts {
	const Weft__Local__Status *status;
	const Weft__Local__Survey *survey;
	struct doctor_migration here;
	bool accepted; /* the operator has read the cautions */
};

enum plan_step { PLAN_REPAIR, PLAN_ACCEPT, PLAN_PROXY, PLAN_MOVE, PLAN_REMOVE, PLAN_DONE };

struct plan {
	enum plan_step step;
	size_t n_moved;
	const char *node;  /* of PLAN_MOVE; else NULL */
	const char *what;  /* one sentence */
	const char *where; /* to run the commands */
	const char *then;  /* what is left to do by hand; or NULL */
	size_t n_cautions, n_commands;
	const char *cautions[PLAN_ITEMS_MAX];
	const char *commands[PLAN_ITEMS_MAX]; /* each only if the one before has succeeded */
};

/* Its texts are in the arena, or borrowed from the facts. */
struct plan migrate_plan(const struct migrate_facts *facts, struct arena *arena);
bool migrate_is_known(const Weft__Local__SurveyNode *node);
/* Why this node's new pods do not go to Weft. */
const char *migrate_why_not_weft(const struct doctor_migration *here, struct arena *arena);
/* Weave has pods there, or may get the new ones. */
bool migrate_is_due(const Weft__Local__SurveyNode *node);
