/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Records who talks to whom, while the cluster's setting `flows` is on (docs/internals/flows.md).
 *
 * The daemon reports flows by their addresses. Addresses are soon given to other pods, so flows.c
 * at once asks workload.c for the names and labels of both ends, and core/acl for the verdict.
 * edges.c keeps the result in a bounded table. Other nodes fetch that table by a query (core/diag).
 */
#include "core/api/flows.h"
#include "core/policy/policy.h"

/* ---- edges.c */

enum {
	EDGES_FAILED_MAX = 256, /* refused or unanswered edges of one workload */
	EDGES_OUTSIDE_MAX = 16, /* outside addresses of one workload and port */
	EDGES_SHARE = EDGES_MAX / 16,
	EDGES_WORKLOAD_BYTES_MAX = 2 << 20,
};

struct edges {
	struct recording recording; /* owns all that it points to; both lists are sorted */
	size_t cap_workloads, cap_edges, workload_bytes;
	uint64_t version; /* rises when an edge is added or gets its first answer */
};

/* Adds a copy of the edge, or updates the one that is there. */
void edges_put(struct edges *edges, const struct edge *edge);
/* Numbers the workloads. The result is valid until the next change. */
const struct recording *edges_export(struct edges *edges);
void edges_done(struct edges *edges);

/* ---- workload.c */

struct workload workload_of_pod(const char *title, const struct pod_identity *identity,
				struct arena *arena);

/* ---- flows.c */

struct flows_ctx {
	struct policy_ctx *policy;
	/* Short for these members of the node. */
	struct out *out;
	const struct ledger *view;

	struct edges edges;
	size_t n_waiting, cap_waiting;
	struct waiting_flow {
		struct sighting sighting;
		struct instant until;
	} * waiting;            /* owned; for the labels of a new pod, the oldest first */
	uint64_t names_version; /* when they were last tried */
	struct bytes encoded;   /* owned; the recording that askers are fetching */
	struct instant encoded_until;
};

void flows_init(struct flows_ctx *ctx, struct policy_ctx *policy);
void flows_done(struct flows_ctx *ctx);
void flows_run(struct flows_ctx *ctx);
void flows_receive(struct flows_ctx *ctx, const struct flow_news *news);
/* The bytes are in the step's arena. */
struct recording_part flows_read(struct flows_ctx *ctx, uint32_t offset, size_t max);
/* Names what has decided a flow, or returns "". */
char *flows_decider(const struct evaluation *evaluation, struct arena *arena);
