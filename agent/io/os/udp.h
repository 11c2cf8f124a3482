/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The probe socket: datagrams of one family, with both addresses chosen for each. Pods
 * can send to it. So the kernel drops every datagram that does not begin with our key, before it
 * takes space in the queue or wakes the agent.
 */
#include "base/bytes.h"
#include "core/api/types.h"
#include "io/os/loop.h"

enum { UDP_HEAD_MAX = 64 };

struct udp_datagram {
	struct ip local; /* a received IPv6 datagram has none */
	struct endpoint remote;
	uint32_t ifindex;  /* where it arrived; where it must leave, or 0 */
	struct bytes head; /* at most UDP_HEAD_MAX bytes are read */
	size_t len;        /* of the payload; zeros are sent behind the head */
	bool backlog;      /* the last turn of the loop was slow, and did not empty the queue */
};

struct udp {
	int fd;
	uint16_t port;
	bool six, backlog;
	struct loop_watch watch;
	void (*received)(void *arg, const struct udp_datagram *datagram);
	void *arg;
};

/* The caller has set `port`, `six`, `received` and `arg`. After a failure there is nothing to
 * close. */
int udp_open(struct udp *udp, struct loop *loop, uint64_t key, struct err *err);
/* Never fragments, whatever the route's MTU is. A failure to send counts as packet loss. */
void udp_send(struct udp *udp, const struct udp_datagram *datagram);
/* The tunnel takes its source port from the flow hash. So the next datagrams may take another link
 * of a bundle, while the hosts' firewalls still see one flow. */
void udp_change_flow(struct udp *udp);
void udp_close(struct udp *udp);
