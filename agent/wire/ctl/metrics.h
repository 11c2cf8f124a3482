/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The body of /metrics, in Prometheus' text format 0.0.4. daemon/metrics.c gathers the numbers, and
 * core/api/metrics.h lists the families. Only the two histograms are kept here.
 */
#include "base/arena.h"
#include "core/api/event.h"
#include "core/api/metrics.h"

enum { METRICS_BUCKETS = 10 };

struct metrics_histogram {
	uint64_t counts[METRICS_BUCKETS + 1]; /* not cumulative; the last is for +Inf */
	uint64_t sum_us;
};

/* Starts zeroed, and is kept from one scrape to the next. */
struct metrics {
	struct metrics_histogram cni[REQUEST_CHECK + 1][2]; /* by command; failed, succeeded */
	struct metrics_histogram rtt;
};

/* Ignores all but ADD, DEL and CHECK. */
void metrics_count_request(struct metrics *metrics, enum request_type type, bool succeeded,
			   uint64_t took_us);
/* Formats the scrape, and adds the paths' round-trip times to their histogram. The text has no
 * final newline, because http_encode() adds one. The arena must be unlimited. */
const char *metrics_encode(struct metrics *metrics, const struct scrape *scrape, bool per_peer,
			   struct arena *arena);
