/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Mutation testing. These marks give a name to a safety rule, so that the tests can disable one
 * rule at a time and verify that some test then fails. A mark never changes how the code reads:
 * each of the first three stands for its second argument, and none is ever negated.
 *
 *	GUARD(name, condition)	must hold before something is allowed; true in its mutant
 *	RULE(name, condition)	causes a refusal or a precaution; false in its mutant
 *	STEP(name, statement)	is itself the precaution; skipped in its mutant
 *	MUTANT(name)		is true only in its mutant, for a bug that needs code of its own
 *
 * A name is used once, except that a MUTANT may share its name with the STEP that it replaces.
 * Names need not be registered: `test/run test/mutants` finds them in the source. Only the
 * tests' own build of the core has mutants.
 */
#include <stdbool.h>

#ifdef WEFT_MUTANTS
bool mutant_is(const char *name); /* defined in test/mutants/mutant.c */
#define GUARD(name, condition) ((condition) || mutant_is(#name))
#define RULE(name, condition)  ((condition) && !mutant_is(#name))
#define STEP(name, statement)  (mutant_is(#name) ? (void)0 : (void)(statement))
#define MUTANT(name)           mutant_is(#name)
#else
#define GUARD(name, condition) (condition)
#define RULE(name, condition)  (condition)
#define STEP(name, statement)  statement
#define MUTANT(name)           false
#endif
