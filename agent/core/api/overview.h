/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * What the page shows beside the status and the query: the addresses of each node's pods, from the
 * ledger and the slices, and the trace of this node's worst path. The query's answer calls this
 * module; wire/ctl/page_json.c translates the result. All of it is in the step's arena.
 */
#include "core/api/types.h"

enum {
	OVERVIEW_ROWS = 64, /* at once, so that no answer grows with the cluster */
	OVERVIEW_BLOCKS = 4,
	OVERVIEW_FULLEST = 42, /* the page draws the blocks of so many nodes */
};

/* Bit i of a mask is address i of the block. */
struct overview_block {
	uint32_t ip;
	bool known;                 /* its slice is here */
	uint64_t used, quarantined; /* quarantined: of this node's blocks only */
};

struct overview_node {
	uint32_t pods, n_blocks;
	bool among_fullest;
	const char *relay;                             /* one that it uses; or NULL */
	struct overview_block blocks[OVERVIEW_BLOCKS]; /* the fullest first */
};

struct overview {
	const struct trace_report *trace; /* or NULL */
	int64_t traced_s;                 /* Unix time */
	bool has_flows;                   /* the cluster records them */
	size_t first_row, n_rows;         /* of the query */
	struct overview_node nodes[OVERVIEW_ROWS];
};
