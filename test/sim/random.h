/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* A random run: rounds of faults and work, each followed by a time in which nothing breaks and
 * everything must come right (L1 and L3 of checker.h), and every pod that is wanted comes up.
 */
#include "plan.h"

/* Ends early when a rule is broken (world->failed). */
void random_run(struct world *world, const struct plan *plan);
/* L1: within 15 s all nodes show the newest ledger and each other's newest records. */
void expect_agreement(struct world *world);
/* L2: in the end no block cools, and each owner exists. */
void expect_no_leak(struct world *world);
/* L3: a node below low water gets a free block. */
void expect_no_thirst(struct world *world, int64_t healed_ms);
/* L4: within this time no running node holds a suspicion of a running node. */
void expect_no_suspicion(struct world *world, int64_t within_ms);
