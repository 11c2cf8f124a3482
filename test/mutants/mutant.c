/* SPDX-License-Identifier: Apache-2.0 */
#include "mutant.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/api/mutants.h"

enum { RULES_MAX = 1024 };

static const char *chosen;
static bool surveying;

void mutant_choose(const char *name)
{
	surveying = name && strcmp(name, "?") == 0;
	chosen = surveying ? NULL : name;
}

__attribute__((constructor)) static void choose_by_environment(void)
{
	mutant_choose(getenv("WEFT_MUTANT"));
	if (chosen) /* a crash must not lose the failed check before it */
		setlinebuf(stdout);
}

const char *mutant_chosen(void)
{
	return chosen;
}

static void print_once(const char *name)
{
	static const char *printed[RULES_MAX];
	static size_t n;

	for (size_t i = 0; i < n; i++)
		if (printed[i] == name)
			return;
	assert(n < RULES_MAX);
	printed[n++] = name;
	fprintf(stderr, "\nreached %s\n", name);
}

bool mutant_is(const char *name)
{
	if (surveying)
		print_once(name);
	return chosen && strcmp(chosen, name) == 0;
}
