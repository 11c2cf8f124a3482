/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Follows the underlay that io/netlink/host chose.
 *
 * A running pod keeps the MTU of its interface. CAP_NET_ADMIN reaches into its namespace only to
 * read and to delete (decisions.md 2), and a veth whose ends differ drops packets silently. So the
 * tunnel and the routes get the MTU, and the kernel tells the pod by ICMP and by the MSS clamp.
 */
#include "core/api/event.h"

struct underlay_change {
	bool address, family;
};

struct core;

void underlay_start(struct core *core, const struct underlay *underlay);
struct underlay_change underlay_update(struct core *core, const struct underlay *underlay);
