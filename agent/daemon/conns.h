/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The state of conns.c, which manages the connections to other agents. It is declared in a header
 * only so that the unit test can inspect it.
 */
#include "daemon/daemon.h"
#include "wire/peer/peer.h"

/* A connection to another agent. The core refers to it by `id`. */
struct agent_conn {
	uint32_t id;
	struct tcp_conn *tcp; /* owned by io/os/tcp.c; NULL if the connection is proxied */
	uint32_t through;     /* if proxied: the id of the connection to the proxy */
	struct stream stream; /* if proxied: the header of our next message to the proxy */
	/* For a proxied connection: whether the peer has sent anything, whether it has been closed,
	 * and whether the core is due an EVENT_CONN_WRITABLE. io/os/tcp.c tracks the state of
	 * direct connections. */
	bool connected, closed, owes_writable;
	struct framing wire;
	struct endpoint remote;
	bool displaced;
	/* Collects a request from `weftctl join`, in a buffer that is freed with the connection.
	 * Connections from agents have no such buffer. */
	struct writer join;
};

struct agent_conns {
	size_t n, cap;
	struct agent_conn **items; /* the open connections, each freed by drop_conn() */
	uint32_t next_conn;
	struct loop_timer reap;
	uint8_t *frame; /* the buffer in which each outgoing message is encoded */
};
