/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Records who talks to whom, while the cluster's `flows` setting is on (docs/internals/flows.md).
 *
 * The daemon reports flows by address. Addresses are soon reused, so flows.c immediately resolves
 * both ends to workloads (workload.c) and gets the policy verdict from core/acl. The result is an
 * edge. edges.c keeps the edges in a table of limited size, which other nodes fetch with a query
 * (core/diag).
 */
#include "core/api/flows.h"
#include "core/policy/policy.h"

/* ---- edges.c: the table of edges */

enum {
	EDGES_FAILED_MAX = 256, /* the most refused or unanswered edges per workload */
	EDGES_OUTSIDE_MAX = 16, /* the most external addresses listed per workload and port */
	EDGES_SHARE = EDGES_MAX / 16,
	EDGES_WORKLOAD_BYTES_MAX = 2 << 20,
};

struct edges {
	struct recording recording; /* the sorted workloads and edges, all owned */
	size_t cap_workloads, cap_edges, workload_bytes;
	uint64_t version; /* incremented when an edge is added or first sees a reply */
};

/* Adds a copy of the edge, or updates the existing entry. */
void edges_put(struct edges *edges, const struct edge *edge);
/* Returns the recording, ready for encoding: each workload's `number` is set to its index in the
 * list. The result is valid until the table of edges next changes. */
const struct recording *edges_export(struct edges *edges);
void edges_done(struct edges *edges);

/* ---- workload.c: finding a pod's workload */

struct workload workload_of_pod(const char *title, const struct pod_identity *identity,
				struct arena *arena);

/* ---- flows.c: recording the flows that the daemon reports */

struct flows_ctx {
	struct policy_ctx *policy;
	/* Shortcuts to the fields of the same names in `policy`. */
	struct out *out;
	const struct ledger *view;

	struct edges edges;
	size_t n_waiting, cap_waiting;
	struct waiting_flow {
		struct sighting sighting;
		struct instant until;
	} * waiting; /* flows that are waiting for a new pod's labels, oldest first; owned */
	/* The value of names_version() when the waiting flows were last retried. A change means
	 * that the missing labels may have arrived. */
	uint64_t names_version;
	/* The encoded recording; owned. Other nodes fetch it in several parts, which must all come
	 * from this one snapshot even if new flows are recorded meanwhile. */
	struct bytes encoded;
	struct instant encoded_until;
};

void flows_init(struct flows_ctx *ctx, struct policy_ctx *policy);
void flows_done(struct flows_ctx *ctx);
void flows_run(struct flows_ctx *ctx);
void flows_receive(struct flows_ctx *ctx, const struct flow_news *news);
/* Returns up to `max` bytes of the encoded recording from `offset`. They stay valid until the core
 * handles its next event. */
struct recording_part flows_read(struct flows_ctx *ctx, uint32_t offset, size_t max);
/* Returns the name of the policy that decided a flow. Returns "the network" if the two ends share
 * no network, or "" if no policy applies. */
char *flows_decider(const struct evaluation *evaluation, struct arena *arena);
