/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Limits a pod's rates with qdiscs on the node, where a pod with CAP_NET_ADMIN cannot remove them.
 * A qdisc queues only what a link sends, so the pod's own packets pass a second link, an ifb:
 *
 *   to the pod      tbf of wf... -> pod
 *   from the pod    wf... -> clsact, u32, mirred -> tbf of wb... -> received by wf... again
 *
 * The qdiscs go with the host veth; the ifb does not. Without its ifb the pod can send nothing.
 * veth.c, veth_check.c and bandwidth_sync.c call this module. For a pod without limits,
 * shaping_install and shaping_check make no system call.
 */
#include "io/netlink/rtnl.h"

/* Creates what is missing, and replaces what differs. A failure may leave the ifb behind. */
int shaping_install(struct netlink *route, const struct want_pod *pod, uint32_t host_ifindex,
		    struct err *err);
/* Returns 0 if the kernel limits the pod as wanted. With -ESTALE, err names the difference. -ENODEV
 * means that a link has just vanished. */
int shaping_check(struct netlink *route, const struct want_pod *pod, uint32_t host_ifindex,
		  struct err *err);

/* Returns true if the link is a pod's ifb, and then writes the name of that pod's host veth. */
bool shaping_is_ifb(const struct rtnl_link *link, char ret_host_if[static IFNAME_LEN_MAX + 1]);
/* Returns the index of the ifb that belongs to this host veth, or 0. */
uint32_t shaping_find_ifb(struct netlink *route, const char *host_if);
