/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Looks at an attached pod, and changes nothing. The agent calls this for CNI's CHECK, with the
 * descriptors that the CNI program sent; doctor enters the pods by itself. Only what would cut the
 * pod off counts: later plugins and the pod itself may add addresses and choose other routes.
 */
#include "io/dataplane/veth.h"

/* One interface, seen from inside the pod. */
struct pod_view {
	struct netlink inside; /* the caller's */
	uint32_t ifindex;
	struct rtnl_link link;
	struct ip ips[2]; /* that it should have: IPv4, and IPv6 or none */
	bool has[2];
};

/* The number of the host end's peer, if that is in this namespace; else 0. Paths and process ids
 * are used again, but the kernel knows where a host end leads. */
uint32_t pod_check_peer(struct netlink *host, uint32_t host_ifindex, int netns_fd);
/* Fills in `link` and `has`, and forgets an IPv6 address that the pod has disabled. */
bool pod_check_read(struct pod_view *view);
/* A clause that follows "the pod", or NULL. */
const char *pod_check_trouble(struct pod_view *view);
/* KubeVirt gives the address to a guest behind a bridge, and gVisor to one behind a packet
 * socket. Nothing can be said of such a pod's inside. */
bool pod_check_serves_guest(const struct pod_view *view, bool has_packet_socket);

struct pod_check {
	const struct wire_pod *pod;
	int netns_fd, route_fd; /* -1: an older CNI program sent none; only the host end counts */
	struct mac mac;         /* that the runtime has recorded; zero: any */
	bool has_packet_socket;
};

/* Negative: err says what is wrong. */
int pod_check(const struct pods_sockets *host, const struct pod_check *check, struct err *err);
