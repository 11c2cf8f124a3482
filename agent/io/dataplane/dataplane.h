/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Keeps the kernel's part of the data plane as the core wants it (struct forward).
 *
 * That is the tunnel, its FDB, neighbours and routes, the node's address, pods' host veths with
 * routes and neighbours, forwarding per device, and the nftables table (ruleset/ruleset.h). A pass
 * sends the difference between the desired state (`want`) and the kernel's (`have`). When only
 * peers have changed, it assumes that the kernel has the previous desired state, and reads nothing.
 * An audit is a pass that reads everything: start, repair, restart and upgrade all use it. A pass
 * adds and replaces before it removes, and never deletes an object to add it again. It touches only
 * Weft's objects: routes of protocol 87, everything on weft-vx, weft-wg and weft-wg1 and on wf* and
 * wb* links, and table inet weft. A pass without differences sends nothing.
 *
 *   desired.c    says which routes, neighbours and addresses the node, a peer and a pod need
 *   items.c      reads, compares and writes each kind of these objects
 *   dump.c       reads what the kernel has; monitor.c notices when another program changes it
 *   diff.c       sends the difference
 *   links.c      does the same for devices, and wireguard.c for WireGuard's devices and peers
 *   ruleset.c    fills the nftables sets, with hostport.c and flowtable.c
 *   veth.c       attaches a pod; bandwidth.c limits its rate
 *   dataplane.c  runs a pass
 *
 * Runs on the loop's thread and needs CAP_NET_ADMIN only. A failed pass is reported, not returned
 * as an error: the caller informs the core and tries again.
 */
#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "core/api/action.h"
#include "core/api/event.h"
#include "io/netlink/conntrack.h"
#include "io/netlink/netlink.h"

struct kernel;
struct log;
struct nft;
struct port_mappings;

/* Opens its sockets in the current network namespace. The log stays the caller's. `err` must not be
 * NULL. */
int kernel_new(struct log *log, struct kernel **ret, struct err *err);
void kernel_free(struct kernel *kernel);

/* Sets the wanted state. Copies the pods and borrows the nexthops, which passes and kernel_events()
 * read. */
void kernel_want(struct kernel *kernel, const struct forward *forward);
/* Call these before a pod is attached or detached. Only the second makes a pass due, and that pass
 * may wait until the runtime has its answer. */
void kernel_want_pod(struct kernel *kernel, const struct attach_pod *pod);
void kernel_forget_pod(struct kernel *kernel, const char *host_if);
/* Puts the host veths of pods that were attached since the last call on the fast path, in one
 * transaction. Pods work without it, so call this when their runtimes have their answers. */
void kernel_offload_new_veths(struct kernel *kernel);

enum kernel_due {
	KERNEL_DUE_NOTHING,
	KERNEL_DUE_CHANGES,
	KERNEL_DUE_AUDIT, /* after drift or many changes; the caller may let it wait for more */
	KERNEL_DUE_NODE,  /* an audit, because more than the peers has changed */
};

/* What the next pass will do. Ask after kernel_want(), after `drift`, and after a pass. */
enum kernel_due kernel_due(const struct kernel *kernel);
/* Makes the next pass an audit. Call it every 60 s, and to retry after a failure. */
void kernel_audit(struct kernel *kernel);
/* Returns true if it was an audit. With nothing due it only reads the table's counters; before the
 * first kernel_want() it does nothing. */
bool kernel_pass(struct kernel *kernel, struct kernel_report *ret);

/* The number of changes that the last pass sent: 0 if all was as wanted. */
uint32_t kernel_sent(const struct kernel *kernel);

/* ---- what others did */

/* Returns a descriptor that becomes readable when the kernel has sent a notification. */
int kernel_events_fd(const struct kernel *kernel);

struct kernel_notices {
	bool drift;    /* another program has changed one of our objects; call kernel_due() */
	bool underlay; /* the underlay may have moved; call host_underlay() */
	bool pods;     /* notifications were lost, so any host veth may have vanished */
	/* The indices of host veths that vanished; their names may be used again from now on. Valid
	 * until the next call. */
	size_t n_gone;
	const uint32_t *gone;
};

/* Reads pending notifications without waiting. If more are left, the descriptor stays readable. */
void kernel_events(struct kernel *kernel, struct kernel_notices *ret);

/* ---- pods */

/* Lists each wf* link with its alias, route and MTU. The arrays are valid until the next call. */
int kernel_pods(struct kernel *kernel, struct host_veths *ret, struct err *err);

/* Returns the index of a host veth, or 0. Before kernel_forget_pod() the answer comes from memory.
 * Later it needs a request, which waits while the removal of another pod holds the RTNL lock. */
uint32_t kernel_veth_of(struct kernel *kernel, const char *host_if);
/* Returns the index of the pod's ifb (bandwidth.h), or 0. Call it before kernel_forget_pod(), so
 * that a pod without limits costs no system call. */
uint32_t kernel_ifb_of(struct kernel *kernel, const char *host_if);

/* Installs the hostPorts of a pod that was just attached. */
int kernel_open_ports(struct kernel *kernel, const struct attach_pod *pod, struct err *err);
/* For CHECK: fails if the kernel's maps lack a hostPort of this pod. */
int kernel_check_ports(struct kernel *kernel, const char *host_if, struct err *err);
/* Conntrack may still send the flows of a new UDP or SCTP hostPort elsewhere, so the caller must
 * purge them. The second function moves these ports into *ret, in sorted order. */
bool kernel_has_new_ports(const struct kernel *kernel);
void kernel_pop_new_ports(struct kernel *kernel, struct port_mappings *ret);
/* These two do the same for routes that have moved to WireGuard. The caller owns *ret. */
bool kernel_has_moves(const struct kernel *kernel);
void kernel_pop_moves(struct kernel *kernel, struct conntrack_moves *ret);

/* Lists the routes to peers that an earlier agent has left. The caller frees the array. */
int kernel_found_routes(struct kernel *kernel, struct found_route **ret, size_t *ret_n,
			struct err *err);
/* Returns the index of the transport's device as of the last audit, or 0. */
uint32_t kernel_transport_index(const struct kernel *kernel, enum transport transport);
/* TRANSPORT_TUNNEL for any link but the WireGuard devices. */
enum transport kernel_transport_of(const struct kernel *kernel, uint32_t ifindex);

bool kernel_has_flowtable(const struct kernel *kernel);
/* Returns NULL while there is no underlay. */
const struct want_tunnel *kernel_wanted_tunnel(const struct kernel *kernel);
/* Returns the indices of all pods' host veths in ascending order. The caller frees the array. */
uint32_t *kernel_veth_indices(const struct kernel *kernel, size_t *ret_n);

/* The socket for requests by netlink/host.h and veth.h on the loop's thread. */
struct netlink *kernel_route_socket(struct kernel *kernel);
struct nft *kernel_nft(struct kernel *kernel);

/* ---- removing everything (reset.c) */

/*
 * Removes everything of Weft from the kernel, for `weftd --reset`, while no agent runs. It
 * recognises Weft's objects by the kernel's state alone (names and kinds of links, aliases of host
 * veths, protocol 87, table inet weft). So an interrupted reset can be repeated, and a node without
 * its files can be reset.
 *
 * Host veths go first, because no pod may send without the table's checks. The table goes last,
 * after its work is done: only the table lists the devices whose forwarding Weft switched on.
 *
 * Works in the current network namespace and needs CAP_NET_ADMIN there.
 */

struct kernel_reset {
	bool found;    /* at least one object of Weft existed */
	bool failed;   /* at least one of them could not be removed */
	uint32_t pods; /* the pods that have lost their interface */
};

/* Logs what it removed, and what it could not remove. */
void kernel_reset(struct log *log, struct kernel_reset *ret);
