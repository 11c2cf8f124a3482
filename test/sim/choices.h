/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The one source of chance in the simulator. Each kind of choice on each node has its own
 * generator, so one more message or one node less leaves the other choices as they were. That lets
 * a failing run shrink, and a case outlive changes of the agent.
 */
#include <stdbool.h>

#include "base/prng.h"

enum rng {
	RNG_IDS,
	RNG_NET,
	RNG_DISK,
	RNG_KERNEL,
	RNG_HOST,
	RNG_WORK,
	RNG_CHECK,
	RNG_HANDSHAKE,
	RNG_TIMER,
	RNG_PLAN,
	RNG_API,
	RNG_COUNT
};

struct choices {
	struct prng (*generators)[RNG_COUNT]; /* owned; by actor */
	uint32_t actor;                       /* the node that acts now, from 1; 0: the world */
	bool log;                             /* each choice to stderr */
};

void choices_init(struct choices *choices, uint64_t seed, uint32_t n_nodes, bool log);
void choices_done(struct choices *choices);
/* Uniform in 0 .. n-1; 0 for n = 0. */
uint64_t choose(struct choices *choices, enum rng rng, uint64_t n);
