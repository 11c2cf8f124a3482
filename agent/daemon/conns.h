/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The state of conns.c. It has a header only so that the unit test can look at it. */
#include "daemon/daemon.h"
#include "wire/peer/peer.h"

/* One connection with another agent, by the number that the core knows it by. */
struct agent_conn {
	uint32_t id;
	struct tcp_conn *tcp; /* owned by io/os/tcp.c; NULL: it runs through a proxy */
	uint32_t through;     /* the connection with that proxy */
	struct stream stream; /* the header of our next message to it */
	bool connected, closed, owes_writable; /* as io/os/tcp.c knows of the others */
	struct framing wire;
	struct endpoint remote;
	bool displaced;
	struct writer join; /* the request of `weftctl join`, in an owned buffer; or zero */
};

struct agent_conns {
	size_t n, cap;
	struct agent_conn **items; /* owned */
	uint32_t next_conn;
	struct loop_timer reap;
	uint8_t *frame; /* owned; the buffer for encoding one frame */
};
