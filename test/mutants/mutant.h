/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The switch behind core/api/mutants.h, for the whole process. WEFT_MUTANT=NAME removes that rule.
 * With WEFT_MUTANT=? each rule prints its name when it first decides something: only then can this
 * program notice its mutant.
 */
void mutant_choose(const char *name); /* borrowed */
const char *mutant_chosen(void);      /* or NULL */
