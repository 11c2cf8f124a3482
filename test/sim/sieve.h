/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * What one host's kernel has of the filter: the twin of io/ruleset/policy, for sets of addresses.
 * It keeps the chains of held pods and the elements in unknown blocks, and survives the agent.
 */
#include "base/arena.h"
#include "core/api/filter.h"

struct sieve {
	struct arena arena; /* has all below */
	bool needed;
	struct sieve_set *sets;
	struct sieve_pod *pods;
};

void sieve_follow(struct sieve *sieve, const struct filter *filter);
/* The transaction of an ADD: nothing stays of a former pod at this address. */
void sieve_add_pod(struct sieve *sieve, uint32_t ip);
/* It is empty afterwards, as after a boot. */
void sieve_clear(struct sieve *sieve);
/* Does any pod have a chain? */
bool sieve_isolates(const struct sieve *sieve);
/* Of a TCP connection between the pod at this host veth and another address. */
bool sieve_passes(const struct sieve *sieve, const char *host_if, enum direction direction,
		  uint32_t other, uint16_t port);
