/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Reads whether the host lets pods have IPv6 (decisions.md 2). dataplane/dataplane.c asks in each
 * pass.
 *
 * Weft sets none of this. Netlink cannot, /proc/sys is read-only for the agent, and forwarding
 * makes the kernel drop the default routes that it has learnt from routers.
 */
#include "core/api/types.h"
#include "io/netlink/netlink.h"

/* Why pods' IPv6 cannot work, and the cure; or an empty text. disabled_on: one of Weft's links that
 * has disable_ipv6 set, or empty. */
void ipv6_find_trouble(struct netlink *route, const char *disabled_on,
		       char ret[static TEXT_LEN_MAX + 1]);
