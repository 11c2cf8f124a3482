/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Named rules, which tests remove one at a time to prove that some test notices:
 *
 *	if (!GUARD(seq_order, command->seq > row->last_seq))	the mutant always passes
 *	if (!MUTANT(no_rest))						a rule that is no condition
 *
 * The name is written nowhere else: `test/run --suite mutants` finds it, and the test that notices.
 * Only the tests' own build of the core has mutants. In every other build a guard is its condition.
 */
#include <stdbool.h>

#ifdef WEFT_MUTANTS
bool mutant_is(const char *name); /* test/mutants/mutant.c */
#define MUTANT(name)           mutant_is(#name)
#define GUARD(name, condition) ((condition) || mutant_is(#name))
#else
#define MUTANT(name)           false
#define GUARD(name, condition) (condition)
#endif
