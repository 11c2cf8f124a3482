/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The types for `weftctl flows`, which records which workloads talk to each other
 * (docs/internals/flows.md).
 *
 * Each node's recording is a graph of workloads and edges.
 */
#include "core/api/k8s_objects.h"
#include "weft/codes.h"

enum {
	EDGES_MAX = 16384,
	RECORDING_BYTES_MAX = 8 << 20,
	EDGE_POLICY_MAX = 120,
};

/* When a workload talks to too many external addresses on one port, the further addresses are
 * merged into a single workload with this name. */
#define MANY_ADDRESSES "many addresses"

/* The source or destination of recorded traffic. Pods from different rollouts of the same
 * Deployment count as one workload. */
struct workload {
	enum end_type type;
	const char *scope; /* for pods: their namespace or one of their networks; otherwise empty */
	const char *name;
	struct bytes identity; /* for pods: the encoded namespace, labels and named ports */
	struct ip ip;          /* the address at which the workload was last seen */
	struct ip underlay;    /* for a node: its underlay address */
	uint32_t number;       /* the workload's index in recording.workloads */
};

/* How far an edge's connections got. The numbers are saved and sent to other nodes, so they must
 * not change. */
enum edge_state { EDGE_REFUSED, EDGE_UNANSWERED, EDGE_ANSWERED, EDGE_STATES };

/* All flows between two workloads on one port. Refused flows get a separate edge. */
struct edge {
	struct workload *from, *to;
	char *policy;             /* the policy that decided the most recent flow, or empty */
	uint32_t first_s, last_s; /* when the edge was first and last seen, in Unix time */
	uint16_t port;
	uint8_t protocol;
	bool is_from_own_node; /* the source is the pod's own node, so no policy applies */
	enum edge_state state;
};

/* What one node has recorded. */
struct recording {
	uint64_t begun_in; /* the ledger version in which `weftctl set flows on` took effect */
	uint64_t missed;
	uint32_t watched_s;
	char trouble[TEXT_LEN_MAX + 1]; /* why recording is not working; empty if it is */
	size_t n_workloads, n_edges;
	struct workload **workloads;
	struct edge *edges;
};

/* One chunk of an encoded recording, which may be too large to fetch in a single query. */
struct recording_part {
	struct bytes bytes;
	uint32_t total, checksum; /* the length and checksum of the whole recording */
};

/* ---- reports of newly observed connections */

enum sighting_kind { SEEN_ASKING, SEEN_ANSWERED, SEEN_IN_CONNTRACK };

struct sighting {
	struct flow flow;
	enum sighting_kind kind;
};

struct flow_news {
	size_t n;
	const struct sighting *sightings;
	const struct recording *saved; /* an earlier recording that was read from disk, or NULL */
	/* The number of flows that could not be recorded, and the seconds spent watching, both
	 * since the previous report. */
	uint64_t missed;
	uint32_t watched_s;
	const char *trouble; /* why recording does not work; NULL if that has not changed */
};
