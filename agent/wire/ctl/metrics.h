/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The body of /metrics, in Prometheus' text format 0.0.4. daemon/metrics.c gathers the numbers, and
 * The manual lists the families. A number that is not known is left out: as 0 it would look
 * like a counter that has begun anew.
 */
#include "base/arena.h"
#include "core/status/metrics.h"

enum { METRICS_BUCKETS = 10, METRICS_LEVELS_MAX = 8 };

struct metrics_histogram {
	uint64_t counts[METRICS_BUCKETS + 1]; /* not summed up; the last: above all bounds */
	uint64_t sum_us;
};

/* Zeroed at first; it lasts from one scrape to the next. */
struct metrics {
	struct metrics_histogram cni[REQUEST_CHECK + 1][2]; /* by command; failed, succeeded */
	struct metrics_histogram rtt;
};

struct metrics_scrape {
	struct gauges gauges;
	const struct policy_report *policies;
	bool each_path; /* --path-metrics */
	bool has_tunnel;
	uint64_t received_bytes, sent_bytes;
	bool has_wg;
	uint64_t wg_received_bytes, wg_sent_bytes;
	bool has_ebpf;
	uint64_t ebpf_received, ebpf_sent; /* packets */
	uint64_t cpu_us, resident_bytes;   /* the second: 0 if not known */
	size_t n_levels;
	struct metrics_level {
		const char *name;
		uint64_t lines;
	} levels[METRICS_LEVELS_MAX];
};

/* Ignores all but ADD, DEL and CHECK. */
void metrics_count_request(struct metrics *metrics, enum request_type type, bool succeeded,
			   uint64_t took_us);
/* Adds the paths' round trips to their histogram. The text lacks the last newline, as http_encode()
 * takes it. The arena must have no limit. */
const char *metrics_encode(struct metrics *metrics, const struct metrics_scrape *scrape,
			   struct arena *arena);
