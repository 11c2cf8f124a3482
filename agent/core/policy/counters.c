/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Counts packets for each policy, and answers `weftctl policy` and /metrics (policy.md 6). The
 * kernel's counters come and go with its chains, and Prometheus takes a sum that falls for a
 * restart. So each request adds what the counters have gained since the last one.
 */
#include "core/policy/private.h"

#include "base/vec.h"
#include "base/xalloc.h"

struct tally {
	uint64_t policy, allowed, refused;
	bool listed; /* in this report; the others are of policies that are gone */
};

struct tallies {
	size_t n_seen, n, cap;
	struct filter_count *seen; /* owned; at the last request, in the order of compare_counts */
	struct tally *items;       /* owned; in order of policy */
	uint64_t refused;
};

void tallies_free(struct tallies *tallies)
{
	if (!tallies)
		return;
	free(tallies->seen);
	free(tallies->items);
	free(tallies);
}

static int compare_counts(const void *left, const void *right)
{
	const struct filter_count *a = left, *b = right;

	return a->id != b->id ? (a->id > b->id) - (a->id < b->id) : a->refused - b->refused;
}

static struct tally *find_tally(struct tallies *tallies, uint64_t policy, bool create)
{
	size_t at = VEC_LOWER_BOUND(tallies->n, i, tallies->items[i].policy < policy);

	if (at < tallies->n && tallies->items[at].policy == policy)
		return &tallies->items[at];
	if (!create)
		return NULL;
	*VEC_INSERT(tallies->items, tallies->n, tallies->cap, at) =
		(struct tally){ .policy = policy };
	return &tallies->items[at];
}

/* A counter that is lower than before has begun anew. */
static uint64_t gain_of(const struct tallies *tallies, const struct filter_count *now)
{
	size_t at = VEC_LOWER_BOUND(tallies->n_seen, i, compare_counts(&tallies->seen[i], now) < 0);
	bool goes_on = at < tallies->n_seen && compare_counts(&tallies->seen[at], now) == 0 &&
		       tallies->seen[at].packets <= now->packets;

	return now->packets - (goes_on ? tallies->seen[at].packets : 0);
}

static void add_refused(struct policy_ctx *ctx, uint64_t chain, uint64_t packets)
{
	const struct object *const *isolating;
	struct arena arena;
	size_t n;

	arena_init(&arena, ARENA_UNLIMITED);
	n = policies_of_chain(ctx->policies, chain, &arena, &isolating);
	for (size_t i = 0; i < n; i++)
		find_tally(ctx->tallies, policy_id(isolating[i]), true)->refused += packets;
	ctx->tallies->refused += packets;
	arena_done(&arena);
}

static void add_counts(struct policy_ctx *ctx, const struct filter_counts *counts)
{
	struct tallies *tallies = ctx->tallies;
	struct filter_count *seen = xcalloc(counts->n + 1, sizeof(*seen));

	for (size_t i = 0; i < counts->n; i++) {
		uint64_t gain = gain_of(tallies, &counts->items[i]);

		seen[i] = counts->items[i];
		if (seen[i].refused)
			add_refused(ctx, seen[i].id, gain);
		else
			find_tally(tallies, seen[i].id, true)->allowed += gain;
	}
	qsort(seen, counts->n, sizeof(*seen), compare_counts);
	free(tallies->seen);
	tallies->seen = seen;
	tallies->n_seen = counts->n;
}

static void forget_unlisted(struct tallies *tallies)
{
	size_t n = 0;

	for (size_t i = 0; i < tallies->n; i++)
		if (tallies->items[i].listed) {
			tallies->items[n] = tallies->items[i];
			tallies->items[n++].listed = false;
		}
	tallies->n = n;
}

void tallies_requested(struct policy_ctx *ctx, const struct request *request)
{
	struct policy_report *report = out_alloc(ctx->out, sizeof(*report));
	size_t n = policies_count(ctx->policies, OBJECT_POLICY);
	struct policy_row *rows = out_alloc(ctx->out, n * sizeof(*rows));

	if (!ctx->tallies)
		ctx->tallies = xcalloc(1, sizeof(*ctx->tallies));
	if (request->counts)
		add_counts(ctx, request->counts);
	*report = (struct policy_report){ n, 0, rows, ctx->tallies->refused };
	for (size_t i = 0; i < n; i++) {
		const struct object *object = policies_at(ctx->policies, OBJECT_POLICY, i);
		struct tally *tally = find_tally(ctx->tallies, policy_id(object), false);
		struct policy_row row = { .object = object, .selects = "" };

		if (tally) {
			tally->listed = true;
			row.allowed = tally->allowed;
			row.refused = tally->refused;
		}
		if (!request->brief)
			row.selects = wording_selector(ctx->out, &object->policy.subject.pods);
		if (tally || !request->brief)
			rows[report->n_rows++] = row;
	}
	forget_unlisted(ctx->tallies);
	answer_new(ctx->node, request->client)->policies = report;
}
