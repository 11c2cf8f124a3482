/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * `weftctl trace` (protocol.md 2.15): has the nodes of both ends watch a flow, and answers with
 * what their kernels saw. This node may be one of them, both or neither. One trace runs at a time.
 *
 *   RECEIVER --> SENDER --> WAITING --> CLOSING --> (answered: freed)
 *
 * The receiver's node is asked first and stopped last, so it cannot miss a packet that the sender's
 * node has seen. A node that refuses or is silent is left out, and the answer says so.
 *
 * For the page the agent traces its own probes on a torn path. That trace sends nothing, and gives
 * way to an operator's on both nodes.
 */
#include "core/api/event.h"
#include "core/member/conn.h"

enum {
	TRACE_ASK_MS = 3000,        /* for a node to begin, with the dial; and to end */
	TRACE_WAIT_MS = 5000,       /* for a packet */
	TRACE_PROBE_WAIT_MS = 7000, /* for a probe of a torn path */
	TRACE_PAUSE_MS = 300000,    /* between two attempts for the page */
	TRACE_FLIGHT_MS = 1000      /* for a packet that has left one node to reach the other */
};

struct core;

void trace_requested(struct core *core, const struct request *request);
void trace_client_gone(struct core *core, uint32_t client);
/* These two also serve other nodes' traces (capture.h). */
void trace_message(struct core *core, struct link *link, const struct watch_message *message);
void trace_watched(struct core *core, const struct event *event);

/* Somebody looks at the page, which may begin a trace. Returns the trace of a path that is still
 * torn, without the text of any rule, in the step's arena; or NULL. */
const struct trace_report *trace_kept(struct core *core, int64_t *ret_age_ms);

void trace_run(struct core *core);
struct instant trace_deadline(const struct core *core);
