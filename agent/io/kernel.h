/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Keeps the kernel's part of the data plane as the core wants it (struct forward).
 *
 * One pass reads the kernel's state, compares it, and sends the difference: the tunnel, its FDB,
 * neighbours and routes, the node's address, pods' host ends with their routes and neighbours,
 * forwarding per device, and the nftables table (nft.h). Start, repair, restart and upgrade all use
 * this code. A pass adds and replaces before it removes, and never deletes an object to add it
 * again. It touches only Weft's objects: routes of protocol 87, everything on weft-vx and on wf*
 * links, and table inet weft. A pass without differences sends nothing.
 *
 * Runs on the loop's thread and needs CAP_NET_ADMIN only. A failed pass is reported, not returned
 * as an error: the caller informs the core and tries again.
 */
#include "core/action.h"
#include "core/event.h"
#include "base/err.h"
#include "io/netlink.h"

struct kernel;
struct log;
struct nft;

/* Opens its sockets in the current network namespace. The log stays the caller's. */
int kernel_new(struct log *log, struct kernel **ret, struct err *err);
void kernel_free(struct kernel *kernel);

/* Sets the wanted state for the next passes. Copies the pods and borrows the ways, which
 * only kernel_pass() reads. Add a pod before the first pass after its wiring, or that pass removes
 * the pod's route. */
void kernel_want(struct kernel *kernel, const struct forward *forward);

/* Runs one pass; does nothing before the first kernel_want(). Call it after kernel_want(), after
 * kernel_events() reported `drift`, and every 60 s. */
void kernel_pass(struct kernel *kernel, struct kernel_report *ret);

/* The number of changes that the last pass sent: 0 if all was as wanted. */
uint32_t kernel_sent(const struct kernel *kernel);

/* ---- what others did */

/* Readable when the kernel reports something (an epoll descriptor over the monitors). */
int kernel_events_fd(const struct kernel *kernel);

struct kernel_news {
	bool drift;    /* another program changed an object of ours: kernel_pass() */
	bool underlay; /* an address, link or route changed that may move it: host_underlay() */
	bool pods;     /* host ends vanished: kernel_pods(), EVENT_HOST_ENDS */
	/* The host ends that vanished: their names, which may be used again from now on, and their
	 * numbers, which the kernel does not reuse. Valid until the next call. */
	size_t n_gone;
	const char (*gone)[IFNAME_LEN_MAX + 1];
	const uint32_t *gone_ifindex;
};

/* Reads pending notifications without waiting. If more are left, the descriptor stays readable. */
void kernel_events(struct kernel *kernel, struct kernel_news *ret);

/* ---- pods */

/* Lists each wf* link with its alias, route and MTU. The arrays are valid until the next call. */
int kernel_pods(struct kernel *kernel, struct host_ends *ret, struct err *err);

/* The socket for requests by host.h and pods.h on the loop's thread. */
struct netlink *kernel_route_socket(struct kernel *kernel);
struct nft *kernel_nft(struct kernel *kernel);
