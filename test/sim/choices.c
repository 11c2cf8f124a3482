/* SPDX-License-Identifier: Apache-2.0 */
#include "choices.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/xalloc.h"

void choices_init(struct choices *choices, uint64_t seed, uint32_t n_nodes, bool log)
{
	*choices = (struct choices){ .log = log };
	choices->generators = xcalloc(n_nodes + 1, sizeof(*choices->generators));
	for (uint64_t actor = 0; actor <= n_nodes; actor++)
		for (uint64_t rng = 0; rng < RNG_COUNT; rng++)
			prng_seed(&choices->generators[actor][rng],
				  seed * 7 + (actor << 48 | rng << 40));
}

void choices_done(struct choices *choices)
{
	free(choices->generators);
}

uint64_t choose(struct choices *choices, enum rng rng, uint64_t n)
{
	static const char *const names[RNG_COUNT] = { "ids",   "net",  "disk",  "kernel",
						      "host",  "work", "check", "handshake",
						      "timer", "plan", "api" };
	uint64_t value = n ? prng_below(&choices->generators[choices->actor][rng], n) : 0;

	if (choices->log)
		fprintf(stderr, "n%u chooses %s: %" PRIu64 " of %" PRIu64 "\n", choices->actor,
			names[rng], value, n);
	return value;
}
