/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Counts packets for each policy, for `weftctl policy` and /metrics (policy.md 6). The kernel's
 * counters disappear with their chains, and Prometheus would interpret a falling total as a
 * restart. We therefore keep our own totals, and on each request add the increase since the last
 * one.
 */
#include "core/policy/private.h"

#include "base/vec.h"
#include "base/xalloc.h"

struct counter {
	uint64_t policy, allowed, refused;
	bool listed; /* the policy still exists; if not, this counter is removed */
};

struct counters {
	size_t n_seen, n, cap;
	/* A copy of the kernel's counters at the last request, sorted by compare_counts(). */
	struct filter_count *seen;
	struct counter *items; /* our running totals, sorted by policy id */
	/* All refused packets. It can be less than the sum of `items`: if several policies restrict
	 * the same pod, one refused packet is counted for each of them. */
	uint64_t refused;
};

void counters_free(struct counters *counters)
{
	if (!counters)
		return;
	free(counters->seen);
	free(counters->items);
	free(counters);
}

static int compare_counts(const void *left, const void *right)
{
	const struct filter_count *a = left, *b = right;

	return a->id != b->id ? (a->id > b->id) - (a->id < b->id) : a->refused - b->refused;
}

static struct counter *find_counter(struct counters *counters, uint64_t policy, bool create)
{
	size_t at = VEC_LOWER_BOUND(counters->n, i, counters->items[i].policy < policy);

	if (at < counters->n && counters->items[at].policy == policy)
		return &counters->items[at];
	if (!create)
		return NULL;
	*VEC_INSERT(counters->items, counters->n, counters->cap, at) =
		(struct counter){ .policy = policy };
	return &counters->items[at];
}

/* Returns a kernel counter's increase since the last request. If the counter has fallen, its chain
 * was recreated and it restarted at zero, so its whole value counts. */
static uint64_t gain_of(const struct counters *counters, const struct filter_count *now)
{
	const struct filter_count *old = VEC_FIND(counters->seen, counters->n_seen, i,
						  compare_counts(&counters->seen[i], now));

	return now->packets - (old && old->packets <= now->packets ? old->packets : 0);
}

static void add_refused(struct policy_ctx *ctx, uint64_t chain, uint64_t packets)
{
	const struct object *const *isolating;
	SCOPED_ARENA(arena);
	size_t n;

	n = acl_of_chain(ctx->policies, chain, &arena, &isolating);
	for (size_t i = 0; i < n; i++)
		find_counter(ctx->counters, acl_policy_id(isolating[i]), true)->refused += packets;
	ctx->counters->refused += packets;
}

static void add_counts(struct policy_ctx *ctx, const struct filter_counts *counts)
{
	struct counters *counters = ctx->counters;
	struct filter_count *seen = xcalloc(counts->n + 1, sizeof(*seen));

	for (size_t i = 0; i < counts->n; i++) {
		uint64_t gain = gain_of(counters, &counts->items[i]);

		seen[i] = counts->items[i];
		if (seen[i].refused)
			add_refused(ctx, seen[i].id, gain);
		else
			find_counter(counters, seen[i].id, true)->allowed += gain;
	}
	qsort(seen, counts->n, sizeof(*seen), compare_counts);
	free(counters->seen);
	counters->seen = seen;
	counters->n_seen = counts->n;
}

static void forget_unlisted(struct counters *counters)
{
	size_t n = 0;

	for (size_t i = 0; i < counters->n; i++)
		if (counters->items[i].listed) {
			counters->items[n] = counters->items[i];
			counters->items[n++].listed = false;
		}
	counters->n = n;
}

static struct counter *counter_of(struct policy_ctx *ctx, const struct object *policy)
{
	return find_counter(ctx->counters, acl_policy_id(policy), false);
}

void counters_update(struct policy_ctx *ctx, const struct filter_counts *counts)
{
	if (!ctx->counters)
		ctx->counters = xcalloc(1, sizeof(*ctx->counters));
	if (counts)
		add_counts(ctx, counts);
	for (size_t i = 0; i < acl_count(ctx->policies, OBJECT_POLICY); i++) {
		struct counter *counter = counter_of(ctx, acl_at(ctx->policies, OBJECT_POLICY, i));

		if (counter)
			counter->listed = true;
	}
	forget_unlisted(ctx->counters);
}

static Weft__Local__Policy *describe_policy(struct policy_ctx *ctx, const struct object *object)
{
	const struct policy_side *sides = object->policy.sides;
	const struct counter *counter = counter_of(ctx, object);
	Weft__Local__Policy *policy = OUT_NEW(ctx->out, policy);

	policy->ns = policy_scope(object);
	policy->name = object->name;
	policy->selects = acl_format_subject(ctx->out, &object->policy.subject);
	policy->ingress = sides[INGRESS].applies;
	policy->egress = sides[EGRESS].applies;
	policy->ingress_rules = (uint32_t)sides[INGRESS].n_rules;
	policy->egress_rules = (uint32_t)sides[EGRESS].n_rules;
	policy->allowed_packets = counter ? counter->allowed : 0;
	policy->refused_packets = counter ? counter->refused : 0;
	/* This truncates the text, so that even the longest list fits into one answer. */
	policy->trouble = out_printable(ctx->out, object->trouble);
	return policy;
}

void counters_list_policies(struct policy_ctx *ctx, uint32_t client)
{
	Weft__Local__Policies *all = OUT_NEW(ctx->out, policies);

	all->refused_packets = ctx->counters->refused;
	all->n_policies = acl_count(ctx->policies, OBJECT_POLICY);
	all->policies = out_list(ctx->out, all->n_policies);
	for (size_t i = 0; i < all->n_policies; i++)
		all->policies[i] = describe_policy(ctx, acl_at(ctx->policies, OBJECT_POLICY, i));
	answer_message(ctx->node, client)->policies = all;
}

void counters_add_metrics(struct policy_ctx *ctx, struct scrape *scrape)
{
	size_t n = acl_count(ctx->policies, OBJECT_POLICY);

	metrics_add(scrape, METRIC_POLICIES, NULL, n);
	metrics_add(scrape, METRIC_DROPPED_PACKETS, "policy", ctx->counters->refused);
	for (size_t i = 0; i < n; i++) {
		const struct object *object = acl_at(ctx->policies, OBJECT_POLICY, i);
		const struct counter *counter = counter_of(ctx, object);
		struct metric_sample sample = { METRIC_POLICY_PACKETS,
						{ policy_scope(object), object->name, "allowed" } };

		if (!counter)
			continue;
		sample.value = counter->allowed;
		metrics_add_sample(scrape, sample);
		sample.labels[2] = "refused";
		sample.value = counter->refused;
		metrics_add_sample(scrape, sample);
	}
}
