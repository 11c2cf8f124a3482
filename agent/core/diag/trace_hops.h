/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Turns what two kernels saw into hops, a verdict and the next command, for trace.c. Another node
 * may lie, so each hop stands under the name of the node that reported it, and only plain names get
 * into a command.
 */
#include "core/api/explanation.h"
#include "core/api/message.h"

enum { SENDER, RECEIVER, TRACE_SIDES };

/* The node of one end. */
struct trace_side {
	struct uid uid; /* zero: the end is on no node, or both are on the other side's */
	char name[TEXT_LEN_MAX + 1];
	bool asked;
	struct watch_message news; /* its last; WATCH_UNKNOWN: none came */
};

struct trace_facts {
	struct flow flow;
	bool sent;     /* by this node, for --send */
	bool had_time; /* the receiver's node watched before and long after the tunnel packet */
	struct trace_side sides[TRACE_SIDES];
};

struct core;

/* The node has no more to say about its packet. */
bool trace_hops_are_whole(const struct watch_message *news);
/* In the step's arena; it borrows nothing from the facts. */
const struct trace_report *trace_hops_report(struct core *core, const struct trace_facts *facts);
