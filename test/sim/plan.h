/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The plan of a random run: the kind of world, and what happens to which node when. It is drawn
 * before the first agent starts, so no change of the agent changes it. As text it is a case:
 *
 *   nodes 3                    a setting; one that is absent has its least value
 *   4000 one-way n2 n3 9000    at 4 s, for 9 s (faults.c has the verbs)
 *   20000 heal                 all must come right; the plan's clock stands still meanwhile
 */
#include "world.h"

struct step {
	uint64_t at_ms;
	const struct fault *fault; /* NULL: heal */
	uint32_t node, other, value;
};

struct plan {
	uint32_t nodes;
	struct climate climate;
	size_t n_steps, cap_steps;
	struct step *steps; /* owned */
};

void plan_draw(struct plan *ret, const struct world_options *options);
/* False: the reason is printed. The plan needs plan_done in both cases. */
bool plan_read(struct plan *ret, const char *path);
void plan_print(const struct plan *plan);
void plan_done(struct plan *plan);
