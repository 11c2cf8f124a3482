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
 */
#include "core/event.h"
#include "core/links.h"

enum {
	TRACE_ASK_MS = 3000,   /* for a node to begin, with the dial; and to end */
	TRACE_WAIT_MS = 5000,  /* for a packet */
	TRACE_FLIGHT_MS = 1000 /* for a packet that has left one node to reach the other */
};

struct core;

void trace_requested(struct core *core, const struct request *request);
void trace_client_gone(struct core *core, uint32_t client);
/* These two also serve other nodes' traces (watch.h). */
void trace_message(struct core *core, struct link *link, const struct watch_message *message);
void trace_watched(struct core *core, const struct event *event);

void trace_run(struct core *core);
struct instant trace_deadline(const struct core *core);
