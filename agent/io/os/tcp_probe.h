/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Short TCP connections to the mirrors of other nodes (io/dataplane/mirror.c). A mirror returns
 * each segment, so the socket connects to itself (a simultaneous open, RFC 9293 section 3.5), and
 * reads what it has written. No program has to listen.
 */
#include "core/api/datagram.h"
#include "io/os/loop.h"

enum { TCP_PROBES_MAX = 128 };

struct tcp_probes {
	uint16_t port;
	void (*ended)(void *arg, const struct tcp_test *test);
	void *arg;
	int priority; /* the SO_PRIORITY of new sockets */
	size_t n;
	struct tcp_probe {
		struct tcp_test test;
		int fd, n_written, n_polls;
	} items[TCP_PROBES_MAX];
	struct loop_timer poll;
};

/* The caller has set `port`, `ended` and `arg`. */
void tcp_probes_init(struct tcp_probes *probes, struct loop *loop);
void tcp_probes_done(struct tcp_probes *probes);
/* If this host cannot begin the test, it has no result. */
void tcp_probes_start(struct tcp_probes *probes, const struct tcp_test *test);
