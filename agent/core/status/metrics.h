/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The core's numbers for /metrics. daemon/metrics.c reads them after a step. Reading changes
 * nothing, and the result has one size, however large the cluster is.
 */
#include "core/api/status.h"

enum { GAUGES_PATHS_MAX = 128, GAUGES_PATH_STATES = 6 };

struct gauges {
	const char *agent_version;
	bool ready;

	struct gauges_peers {
		uint32_t alive, suspect, down, unheard;
		uint64_t longest_down_ms;
	} peers;
	struct gauges_links {
		uint32_t connecting, greeting, up;
		uint32_t missed; /* dial.h */
		uint64_t closed;
	} links;

	/* The faults that this node answers for. A torn path counts unless the peer accuses itself,
	 * so a node's closed port shows on that node alone. */
	bool torn, firewall;
	struct gauges_path_state {
		const char *name;
		uint32_t n;
	} path_states[GAUGES_PATH_STATES];
	size_t n_paths;
	struct gauges_path {
		const char *peer, *state; /* valid until the next step */
		bool answers;             /* else it has no round trip */
		uint32_t rtt_us;
	} paths[GAUGES_PATHS_MAX];

	bool encrypts; /* else `pairs` is empty */
	struct status_pairs pairs;

	uint32_t kernel_wanted, kernel_refused; /* none wanted: there was no pass yet */
	uint64_t repaired[DRIFT_KINDS], dropped[DROP_REASONS];

	struct gauges_addresses {
		uint32_t used, resting, free; /* in the blocks that serve new pods */
		uint32_t pods, orphans;
		uint32_t awaited, awaited_exact; /* by ADDs */
	} addresses;
	uint64_t ledger_version; /* 0: there is no ledger, and `blocks` is empty */
	struct gauges_blocks {
		uint32_t all, free, owned, cooling, held;
		uint32_t unreachable; /* owned by a peer that is down or not heard of */
	} blocks;
	const char *keeper; /* as in struct status_keeper */
};

struct core;

void gauges_read(const struct core *core, struct gauges *ret);
