/* SPDX-License-Identifier: Apache-2.0 */
/* Expands the list in metrics.h into a table, and collects the samples of a scrape. */
#include "core/api/metrics.h"

#include "base/vec.h"

#define METRIC_ROW(id, ...) [id] = { __VA_ARGS__ },
const struct metric metric_table[METRIC_COUNT] = { METRIC_LIST(METRIC_ROW) };

void metrics_add_sample(struct scrape *scrape, struct metric_sample sample)
{
	*VEC_PUSH(scrape->items, scrape->n, scrape->cap) = sample;
}

void metrics_add(struct scrape *scrape, enum metric_id id, const char *label, uint64_t value)
{
	metrics_add_sample(scrape,
			   (struct metric_sample){ .id = id, .labels = { label }, .value = value });
}
