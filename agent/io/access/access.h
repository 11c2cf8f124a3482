/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Makes the kernel serve WireGuard clients, routes through a node, and multicast, as the core's
 * struct want_access says (docs/internals/access.md).
 *
 * Each feature is one file, with links and nftables tables of its own that exist only while it is
 * in use. A pass reads what the kernel has and corrects it, so the same code handles a change, a
 * restart and another program's interference. All of it goes on working without the agent.
 *
 *   hub.c      the clients' WireGuard device, and its wiring to their veths
 *   gateway.c  marks the packets of routes, and sends them to the gateway
 *   copier.c   copies multicast packets to pods and to other nodes
 *   table.c    writes a small nftables table as a whole
 */
#include "core/api/access.h"
#include "io/netlink/netlink.h"

struct access_io;

/* Borrows both sockets. */
struct access_io *access_io_new(struct netlink *route, struct netlink *filter);
void access_io_free(struct access_io *io);

/* `table_flags` are those of table inet weft, so that all our tables are locked alike. */
void access_io_pass(struct access_io *io, const struct want_access *want, uint32_t table_flags,
		    struct access_report *ret);
/* Call this when the routes to other nodes may have changed. */
void access_io_follow_paths(struct access_io *io, const struct want_access *want);
/* False if the kernel has nothing of these features, so that no pass is needed before a change. */
bool access_io_is_active(const struct access_io *io);
/* Removes everything, for `weftd --reset`. */
int access_io_reset(struct netlink *route, struct netlink *filter, struct err *err);

/* IGMP reports, and packets that are too large for a listener, go to this NFLOG group. Their
 * prefix is the VNI. */
enum { COPIER_LOG_GROUP = 6789 };
