/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Reads whether the host lets pods have IPv6 (decisions.md 2). The reconciler asks in each audit.
 *
 * Weft sets none of this. Netlink cannot, /proc/sys is read-only for the agent, and forwarding
 * makes the kernel drop the default routes that it has learnt from routers.
 */
#include "core/types.h"
#include "io/netlink.h"

/* The link can have IPv6 addresses and routes. */
bool ipv6_is_on(const char *link);
/* Why pods' IPv6 cannot work, and the cure; or an empty text. */
void ipv6_find_trouble(struct netlink *route, const char *tunnel,
		       char ret[static TEXT_LEN_MAX + 1]);
