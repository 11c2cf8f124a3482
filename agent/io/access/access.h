/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Configures the kernel for WireGuard clients, routes, exits, published ports and multicast. The
 * core describes them in struct want_access (docs/internals/access.md).
 *
 * The links and nftables tables of a feature exist only while it is in use. A pass reads what the
 * kernel has and corrects it, so the same code handles a change, a restart and another program's
 * interference. All of it goes on working without the agent.
 *
 *   hub.c      the clients' WireGuard device, and its wiring to their veths
 *   hub_kube.c what those clients may reach on a Kubernetes Node
 *   gateway.c  marks the packets of routes, and sends them to the gateway
 *   nodes.c    marks the packets for Kubernetes Nodes, which gateway.c routes too
 *   front.c    adds the rules for exits, and for the visitors of published ports
 *   ports.c    opens the published ports on a front node
 *   copier.c   copies multicast packets to pods and to other nodes
 *   table.c    writes a small nftables table as a whole
 */
#include "core/api/access.h"
#include "io/netlink/netlink.h"

struct access_io;

/* The caller keeps ownership of both netlink sockets. */
struct access_io *access_io_new(struct netlink *route, struct netlink *filter);
void access_io_free(struct access_io *io);

/* Brings the kernel in line with `want`. `table_flags` must be the flags of Weft's main nftables
 * table, so that either all of our tables are locked against changes by other programs, or none
 * is. */
void access_io_pass(struct access_io *io, const struct want_access *want, uint32_t table_flags,
		    struct access_report *ret);
/* Updates the routes to outside networks. Call this when the path to a gateway node may have
 * changed. */
void access_io_follow_paths(struct access_io *io, const struct want_access *want);
/* Returns false if none of these features is installed, so passes can be skipped until one is
 * wanted. */
bool access_io_is_active(const struct access_io *io);
/* Removes the kernel objects of all these features. `weftd --reset` calls this. */
int access_io_reset(struct netlink *route, struct netlink *filter, struct err *err);

/* The NFLOG group on which the agent receives pods' IGMP reports, and multicast packets that it
 * must fragment. The log prefix is the VXLAN ID (VNI) of the network or namespace that the packet
 * belongs to. */
enum { COPIER_LOG_GROUP = 6789 };
