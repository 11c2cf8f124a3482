/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The data for the agent's status web page: this node's status, a part of the list of nodes, the
 * workloads, and a packet trace of this node's worst path. wire/ctl/page_json.c converts it to
 * JSON.
 */
#include "core/api/types.h"
#include "proto/local.pb-c.h"

enum {
	OVERVIEW_ROWS = 64, /* the most nodes in one response, however large the cluster is */
	OVERVIEW_BLOCKS = 4,
	/* The web page draws blocks only for the nodes with the most pods. This is the number of
	 * such nodes. */
	OVERVIEW_FULLEST = 42,
	OVERVIEW_WORKLOADS = 512,
	OVERVIEW_WORKLOAD_NODES = 4,
};

/* The usage of one block. In each mask, bit i stands for address i of the block. */
struct overview_block {
	uint32_t ip;
	bool known; /* we have received the list of this block's pods */
	/* The addresses in use, and those freed too recently to be reused. The latter are known
	 * only for this node's blocks. */
	uint64_t used, quarantined;
};

struct overview_node {
	/* What gossip and the last query say of the node. Its paths refer to other nodes by their
	 * rows in the whole list. */
	const Weft__Local__QueryNode *queried;
	enum encrypt_rule encrypt; /* from the node's member record; not set for this node */
	uint32_t pods, n_blocks;
	bool among_fullest;
	const char *relay; /* the name of one relay that the node uses, or NULL */
	struct overview_block blocks[OVERVIEW_BLOCKS]; /* the node's blocks, fullest first */
};

struct overview_workload {
	const char *application, *name;
	const char *address, *ports; /* of its first replica */
	uint32_t n_replicas, n_down;
	size_t n_nodes;
	const char *nodes[OVERVIEW_WORKLOAD_NODES]; /* the first nodes that run a replica */
};

enum overview_progress {
	OVERVIEW_PENDING, /* the first query has not finished yet */
	OVERVIEW_DONE,
	OVERVIEW_ISOLATED,  /* this node is not a member, or is not connected to one */
	OVERVIEW_TOO_LARGE, /* the cluster is too large for the web page to query */
};

struct overview {
	const Weft__Local__Status *status;
	enum overview_progress progress;
	const Weft__Local__Trace *trace; /* the trace of the worst path, or NULL */
	int64_t traced_s;                /* the Unix time of that trace */
	bool has_flows;                  /* flow recording is enabled in the cluster */
	size_t n_all_rows;               /* the length of the whole list of nodes */
	/* A checksum of all the names in that list. The page fetches the list in several requests.
	 * If a node joins or leaves in between, the rows shift, and the changed checksum tells the
	 * page that the parts do not fit together. */
	uint32_t rows_sum;
	size_t first_row, n_rows; /* the part of the list that `nodes` describes */
	struct overview_node nodes[OVERVIEW_ROWS];
	size_t n_workloads;
	struct overview_workload *workloads; /* sorted by application, and then by name */
	bool has_more_workloads;
};
