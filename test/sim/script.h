/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The words of a story. Nodes are numbered from 1, as people do. An expectation that fails is a
 * broken rule like any other: the world stops, and the rest of the script does nothing.
 */
#include "node.h"

struct story {
	const char *name, *what;
	uint32_t nodes;
	void (*tell)(struct world *world);
};

/* Stories without a trace to compare, judged by what they expect alone. Each table is in the file
 * of its name, ends with an empty row and is listed in stories.c. */
extern const struct story promises[];
extern const struct story stores[];
extern const struct story deletions[];
extern const struct story addresses[];
extern const struct story ledger_liars[];
extern const struct story member_lies[];
extern const struct story slice_stories[];
extern const struct story policy_stories[];
extern const struct story leaders[];
extern const struct story troubles[];
extern const struct story lives[];
extern const struct story snapshots[];
extern const struct story failures[];
extern const struct story commands[];
extern const struct story path_stories[];
extern const struct story transport_stories[];
extern const struct story query_stories[];
extern const struct story relay_stories[];
extern const struct story home_stories[];
extern const struct story twins[];
extern const struct story access_stories[];

struct node *nth(struct world *world, uint32_t n);
void pass(struct world *world, int64_t ms);
void start(struct world *world, uint32_t n);
/* The first alone, a second before the others; then four seconds pass. */
void start_all(struct world *world);
void host_off(struct world *world, uint32_t n);
void host_on(struct world *world, uint32_t n);
/* Cuts the node off from all others, in both directions. */
void cut_node(struct world *world, uint32_t n);
void cut_pair(struct world *world, uint32_t a, uint32_t b);
void add(struct world *world, uint32_t n, const char *pod);
/* The pods p0, p1 and so on, ten a second. */
void add_many(struct world *world, uint32_t n, int count);
void del(struct world *world, uint32_t n, const char *pod);
/* Takes the role from another node if the list is full. */
void make_manager(struct world *world, uint32_t n);
/* `weftctl forget` on the leader. */
void forget(struct world *world, uint32_t n);
void set_for_all(struct world *world, enum setting_id id, uint32_t value); /* `weftctl set` */

/* n4 signs a slice for the first block of `owner`, and sends it to `to` (slice_stories.c). */
uint32_t claim_block(struct world *world, uint32_t to, uint32_t owner);

void expect(struct world *world, bool holds, const char *otherwise);
/* At the end of the story, the errors that its agents have logged are those of NAME.trace. */
void expect_errors(struct world *world);
/* The status of the node has a fault with this code. */
void expect_fault(struct world *world, uint32_t n, enum fault_code code);
void expect_up(struct world *world, uint32_t n, const char *pod, bool up);
/* It has a session within a minute, and a pod that it is given now gets an address. */
void expect_joined(struct world *world, uint32_t n);
/* Within this time it is ready. Then a new pod gets an address. */
void expect_serves(struct world *world, uint32_t n, int64_t within_ms);
/* A pod asks for an address in a free block and gets it, so a leader has written the ledger. */
void expect_grant(struct world *world, uint32_t n);
void expect_route(struct world *world, uint32_t from, uint32_t to);
uint32_t free_address(const struct world *world); /* in the first free block */
