/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The UDP socket for path probes. It handles one address family, and the caller chooses the source
 * and destination of each datagram.
 *
 * Pods can reach this socket too. Genuine datagrams start with a cookie, a random number that this
 * agent has chosen. A socket filter drops all others before they can fill the queue or wake the
 * agent.
 */
#include "base/bytes.h"
#include "core/api/types.h"
#include "io/os/loop.h"

enum { UDP_HEAD_MAX = 64 };

struct udp_datagram {
	struct ip local; /* the source address to send from; empty in a received datagram */
	struct endpoint remote;
	uint32_t ifindex;  /* the incoming interface, or the outgoing one (0 for any) */
	uint8_t ttl;       /* for udp_send_like_wireguard() over IPv4; 0 for the usual one */
	struct bytes head; /* the start of the payload; we read at most UDP_HEAD_MAX bytes */
	size_t len;        /* the full payload length; when sending, `head` is padded with zeros */
	bool backlog; /* we are behind with reading, so the datagram may have waited in the queue */
};

struct udp {
	int fd;
	uint16_t port;
	bool six, backlog;
	struct loop_watch watch;
	void (*received)(void *arg, const struct udp_datagram *datagram);
	void *arg;
};

/* The caller must set `port`, `six`, `received` and `arg` first. After a failure there is nothing
 * to close. */
int udp_open(struct udp *udp, struct loop *loop, uint32_t cookie, struct err *err);
/* Sends a datagram without fragmenting it, even if it exceeds the route's MTU, so that probes can
 * measure the path's real MTU. Errors are not reported: the probe simply appears to be lost. */
void udp_send(struct udp *udp, const struct udp_datagram *datagram);
/* Unlike udp_send(), these allow fragmentation, as the real tunnels do. udp_send_like_vxlan() also
 * uses a new source port each time. */
void udp_send_like_wireguard(struct udp *udp, const struct udp_datagram *datagram);
void udp_send_like_vxlan(const struct udp_datagram *datagram);
void udp_close(struct udp *udp);
