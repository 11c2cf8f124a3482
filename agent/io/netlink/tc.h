/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The messages of traffic control that dataplane/bandwidth.c and dataplane/ebpf.c share. */
#include "io/netlink/netlink.h"

/* Fills the message's struct tcmsg, and returns the message. */
struct nlmsghdr *tc_address(struct nlmsghdr *message, uint32_t ifindex, uint32_t parent,
			    uint32_t handle, uint32_t info);

/* Unlike the qdisc `ingress`, clsact has room for other programs' filters in both directions. One
 * of the two that exists stays. */
void tc_put_clsact(struct netlink_batch *batch, uint32_t ifindex);
