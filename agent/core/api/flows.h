/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The record of who has talked to whom (docs/internals/flows.md). */
#include "core/api/k8s_objects.h"
#include "weft/codes.h"

enum {
	EDGES_MAX = 16384,
	RECORDING_BYTES_MAX = 8 << 20,
	EDGE_POLICY_MAX = 120,
};

/* The name of an outside end that stands for all addresses. */
#define MANY_ADDRESSES "many addresses"

/* One end of an edge. Pods that differ only in their rollout share one. */
struct workload {
	enum end_type type;
	const char *scope; /* a pod's namespace, or one of its networks; or empty */
	const char *name;
	struct bytes identity; /* of a pod */
	struct ip ip;          /* the last address that it used */
	struct ip underlay;    /* of a node */
	uint32_t number;       /* its index in struct recording */
};

/* The format's numbers. */
enum edge_state { EDGE_REFUSED, EDGE_UNANSWERED, EDGE_ANSWERED, EDGE_STATES };

/* All flows between two workloads on one port. Refused ones have an edge of their own. */
struct edge {
	struct workload *from, *to;
	char *policy;             /* that has decided the last flow; or empty */
	uint32_t first_s, last_s; /* Unix time */
	uint16_t port;
	uint8_t protocol;
	bool is_from_own_node; /* so no policy applies */
	enum edge_state state;
};

/* What one node has recorded. */
struct recording {
	uint64_t begun_in; /* the ledger version that switched it on */
	uint64_t missed;
	uint32_t watched_s;
	char trouble[TEXT_LEN_MAX + 1]; /* why the node does not record at present; or empty */
	size_t n_workloads, n_edges;
	struct workload **workloads;
	struct edge *edges;
};

/* A range of an encoded recording. */
struct recording_part {
	struct bytes bytes;
	uint32_t total, checksum; /* of all its bytes */
};

/* ---- from the daemon to the core */

enum sighting_kind { SEEN_ASKING, SEEN_ANSWERED, SEEN_IN_CONNTRACK };

struct sighting {
	struct flow flow;
	enum sighting_kind kind;
};

struct flow_news {
	size_t n;
	const struct sighting *sightings;
	const struct recording *saved; /* from the disk; or NULL */
	uint64_t missed;               /* since the last news, like the next */
	uint32_t watched_s;
	const char *trouble; /* NULL: unchanged */
};
