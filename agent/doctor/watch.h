/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The checks that weftd repeats on a worker, so that its status can name a cause on the host. They
 * are the doctor's own. A finding counts if it has a code of weft/faults.h.
 */
#include "core/api/event.h"

enum { WATCH_MS = 3000, WATCH_CHECKS = 11 };

/* The caller zeroes it, and fills the first four fields before each run. */
struct watch {
	struct host_view view;
	struct config config;
	struct underlay underlay;
	const char *state_dir;

	struct host_fault found[WATCH_CHECKS]; /* by check; the code 0 means that it has passed */
	struct instant due[WATCH_CHECKS], now;
	size_t n_neighbours, cap_neighbours;
	struct watched_neighbour *neighbours; /* the caller frees them */
};

void watch_run(struct watch *watch, struct instant now);
