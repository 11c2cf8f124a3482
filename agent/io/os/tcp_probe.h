/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Short TCP connections that test a path. Both ends connect (a simultaneous open, RFC 9293 section
 * 3.5), so a host firewall that admits only its own connections lets them pass, and there is no
 * server that a pod could reach. Nothing is read: the acknowledgement is the result.
 */
#include "io/os/loop.h"

enum { TCP_PROBES_MAX = 128 };

struct tcp_probe {
	uint32_t own_ip, peer_ip, number;
	uint16_t own_port, peer_port; /* own_port 0: the kernel chooses */
	int fd;
	bool written, idle;
};

struct tcp_probes {
	int fd; /* holds the port */
	size_t n;
	struct tcp_probe items[TCP_PROBES_MAX];
	struct loop_timer sweep;
};

/* After a failure there is nothing to close. */
int tcp_probes_open(struct tcp_probes *probes, struct loop *loop, uint16_t port, struct err *err);
void tcp_probes_close(struct tcp_probes *probes);

/* Finds a connection by its peer's address and port, and its number. One that nobody has looked for
 * in a few seconds is closed. */
struct tcp_probe *tcp_probe_find(struct tcp_probes *probes, struct tcp_probe want);
/* Finds or begins it. Returns NULL if this host cannot. */
struct tcp_probe *tcp_probe_connect(struct tcp_probes *probes, struct tcp_probe want);
/* Sends the data once the connection stands. Returns true when the peer has answered it. */
bool tcp_probe_advance(struct tcp_probe *probe);
