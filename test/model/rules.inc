/* SPDX-License-Identifier: Apache-2.0 */
/* As in agent/core/api/mutants.h, with the same names. test_models.py defines each without_NAME. */
#define GUARD(name, condition) ((condition) || without_##name)
#define RULE(name, condition) ((condition) && !without_##name)
#define MUTANT(name) without_##name
