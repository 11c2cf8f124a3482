/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The inside of core/policy, for its own files:
 *
 *	policy_kinds   kinds and namespaces, each held once
 *	policy         the other facts; policy_copy copies objects
 *	policy_judge   what the facts mean: selectors, the policies of a pod, policies_judge()
 *	policy_sets    the filter's sets; policy_ranges merges ipBlocks
 *	policy_chains  the filter's chains
 *	policy_filter  lends the filter, and lists its changes
 *
 * A changed address updates the sets at once. All other facts only mark pods and sets as outdated,
 * and policies_lend() makes these anew: a list of 1,000 policies is compiled once. Tables are
 * sorted arrays, because strangers choose the keys.
 */
#include "base/bitmap.h"
#include "core/policy.h"

struct sorted {
	void **at;
	size_t n, cap;
};

/* A namespace that an object, a kind, a local pod or a set names. */
struct space {
	size_t refs;
	struct labels labels; /* its object's */
	struct resident {
		const struct held_kind *kind;
		uint32_t ip;
	} * residents; /* its pods on all nodes; those of one kind stand together */
	size_t n_residents, cap_residents;
	char name[];
};

struct policies {
	struct sorted kinds;  /* by id */
	struct sorted spaces; /* by name */
};

static inline void *sorted_at(const struct sorted *sorted, size_t i)
{
	return i < sorted->n ? sorted->at[i] : NULL;
}

/* ---- policy_kinds.c */

void sorted_insert(struct sorted *sorted, size_t i, void *item);
void sorted_remove(struct sorted *sorted, size_t i);
struct space *space_hold(struct policies *policies, const char *name);
void space_release(struct policies *policies, struct space *space); /* or NULL */
struct space *kind_space(const struct held_kind *kind);
/* Another reference; NULL stays NULL. */
const struct held_kind *kind_share(const struct held_kind *kind);
/* Frees kinds and namespaces, whoever holds them. */
void kinds_done(struct policies *policies);
