/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The kernel state we want, from what the core knows: one FDB entry and one neighbour per peer, one
 * route per aligned run of its blocks, unreachable routes under the range and our own blocks, the
 * node address, and what each pod needs. Sorted arrays in the step's arena; io/kernel compares them
 * with what the kernel has. A module that changes any of it calls forward_changed(), and nothing
 * more.
 */
#include <stdbool.h>

enum forward_change {
	FORWARD_NOTHING,
	FORWARD_PODS, /* a pod is wanted now, or no more: their rows alone are built anew */
	FORWARD_ALL,
};

struct forwarding {
	enum forward_change changed; /* since the last ACTION_FORWARD */
	bool begun;                  /* there was one: it had everything */
};

struct core;
struct uid;

void forward_changed(struct core *core, enum forward_change what);
/* After the record of this member came, changed or went. */
void forward_member_changed(struct core *core, const struct uid *uid);
/* After the view got a new version or was replaced. */
void forward_view_changed(struct core *core);
/* Emit ACTION_FORWARD if anything changed since the last one. Before WIRE and UNWIRE, and at the
 * end of a step. */
void forward_emit(struct core *core);
