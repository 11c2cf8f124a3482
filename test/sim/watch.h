/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* Shared by the parts of the checker alone: checker.c (processes, views), check_use.c (which node
 * uses which address), check_ways.c (where the tunnel leads), check_pods.c (records, requests,
 * commands). */
#include "checker.h"
#include "node.h"
#include "price.h"

enum { BLOCK_ADDRESSES = 64 };

struct pod_key { /* a record in /run */
	char container_id[CONTAINER_ID_MAX + 1];
	char ifname[IFNAME_LEN_MAX + 1];
	uint32_t ip;
};

struct watch_block { /* a block that one node has had to do with; bit i is its address i */
	uint32_t index;
	bool proven; /* confirmed by the rule V4, in this process life */
	uint64_t use;
	uint64_t ends;                     /* on host veths */
	uint64_t reachable;                /* on those that are not isolated */
	int64_t reachable_ms;              /* since then it has had some */
	uint64_t reached_by;               /* bits: the nodes whose kernel has led here since */
	uint64_t quarantined;              /* in the core's memory, as it was last seen */
	uint64_t taken;                    /* given by that memory */
	int64_t freed_ms[BLOCK_ADDRESSES]; /* when this host last freed it; 0: never */
};

struct watch { /* what is known of one node from outside */
	size_t n_blocks, cap_blocks;
	struct watch_block *blocks; /* owned */
	size_t n_records, cap_records;
	struct pod_key *records;             /* owned; pods.log as a reader would find it now */
	struct record_checkpoint checkpoint; /* likewise */
	struct record_node node;             /* node.log, as durable */
	size_t n_found;
	struct host_veth *found; /* owned; at the start of this process; ip 0: freed since */
	struct chosen_log leader_log;
	uint64_t sent_seq;                /* the last command that may have left */
	int64_t troubled_ms[WORLD_SMALL]; /* when the path to each node last had a fault */
	int64_t cut_ms;                   /* when it was last cut from any node */
	int64_t joined_ms;
	uint64_t epoch; /* of its row; 0: it is no member */
	bool reading;   /* the process reads its logs back: what they say counts at their end */
	bool left;      /* its row is LEFT, or was when it expired */
	uint64_t shown; /* the view's version after the last step */
	uint64_t digest;
	uint64_t remembered; /* which of its pods rights_remember() saw last */
	uint64_t judged;     /* which desired state and view A5 saw last */
};

struct checker {
	struct chosen chosen;
	uint32_t n_blocks, n_nodes;
	struct price price;
	struct watch *watch; /* owned; per node */
	uint64_t steps;
	int64_t udp_lost_ms;   /* when the last fault of the probes ends at the latest */
	uint32_t *rights_ever; /* owned; for each address of the range (rights.h) */
};

static inline struct watch *watch_of(const struct world *world, const struct node *node)
{
	return &world->checker->watch[node->index];
}

/* Adds the block if it is new to this node, which moves the others. */
struct watch_block *watch_block(struct watch *watch, uint32_t index);
bool watch_owns(const struct world *world, const struct node *node, uint32_t block);
/* Two in one sentence need two buffers. */
const char *watch_dotted(uint32_t ip, char buf[static 16]);

/* check_use.c */
void use_look_inside(struct world *world, struct node *node);
void use_recount(struct world *world, struct node *node);
void use_check(struct world *world, const struct node *node);
void use_ledger_moved(struct world *world);

/* check_ways.c: after a step, if what is wanted of the kernel moved. */
void ways_check(struct world *world, struct node *node);

/* check_pods.c */
void pods_read_run(struct watch *watch, const struct record *record);
