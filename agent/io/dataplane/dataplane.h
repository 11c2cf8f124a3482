/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Keeps the kernel's network configuration in the state that the core asks for (struct forward).
 * This covers the tunnel with its FDB, neighbours and routes, the node's address, the pods' host
 * veths with their routes and neighbours, per-device forwarding, and the nftables table
 * (ruleset/ruleset.h).
 *
 * The work is done in passes. A pass sends the difference between the desired state (`want`) and
 * the kernel's state (`have`), and sends nothing if they match. If only peers have changed, it
 * assumes that the kernel still has the previous desired state. An audit reads everything from the
 * kernel first. Audits run at startup and repair drift. To avoid interrupting traffic, a pass adds
 * and replaces before it removes. It touches only Weft's objects: routes with protocol 87,
 * everything on weft-vx, weft-wg and the wf* and wb* links, and table inet weft.
 *
 *   desired.c    says which routes, neighbours and addresses the node, a peer and a pod need
 *   items.c      reads, compares and writes each kind of these objects
 *   dump.c       reads what the kernel has; monitor.c notices when another program changes it
 *   diff.c       sends the difference
 *   links.c      does the same for devices, and wireguard.c for WireGuard's device and peers
 *   ruleset.c    fills the nftables sets, with hostport.c
 *   veth.c       attaches a pod; bandwidth.c limits its rate
 *   dataplane.c  runs a pass
 *
 * Runs on the event loop's thread and needs only CAP_NET_ADMIN. A failed pass is reported, not
 * returned as an error: the caller informs the core and tries again.
 */
#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "core/api/action.h"
#include "core/api/event.h"
#include "io/access/access.h"
#include "io/netlink/netlink.h"
#include "weft/ebpf.h"

/* ---- dataplane.c */

struct dataplane;
struct log;
struct ruleset;
struct port_mappings;

/* Opens the netlink sockets in the current network namespace. The caller keeps ownership of `log`.
 * `err` must not be NULL. */
int dataplane_new(struct log *log, struct dataplane **ret, struct err *err);
void dataplane_free(struct dataplane *dp);

/* Sets the desired state. The pods are copied. The nexthops are only borrowed and must remain
 * valid, because later passes and dataplane_events() read them. */
void dataplane_want(struct dataplane *dp, const struct forward *forward);
/* These add a pod to the desired state before it is attached, and remove it before it is detached.
 * Only dataplane_forget_pod() schedules a pass, which can wait until the container runtime has been
 * answered. */
void dataplane_want_pod(struct dataplane *dp, const struct attach_pod *pod);
void dataplane_forget_pod(struct dataplane *dp, const char *host_if);

/* Applies the state of ACTION_ACCESS at once, and schedules a pass for the rest. */
void dataplane_want_access(struct dataplane *dp, const struct want_access *want);
/* Makes the next pass look at what the kernel does not announce about clients and published ports.
 * Returns false if none of the features of io/access is in use. */
bool dataplane_check_access(struct dataplane *dp);

enum dataplane_due {
	DATAPLANE_DUE_NOTHING,
	DATAPLANE_DUE_CHANGES,
	/* An audit is needed, because another program has changed our objects or there are too many
	 * changes to track individually. The caller may delay it to let further changes
	 * accumulate. */
	DATAPLANE_DUE_AUDIT,
	/* An audit is needed, because a part of the desired state other than the peers has
	 * changed. */
	DATAPLANE_DUE_NODE,
};

/* Returns what the next pass will do. Check it after dataplane_want(), after dataplane_events() has
 * reported drift, and after each pass. */
enum dataplane_due dataplane_due(const struct dataplane *dp);
/* Makes the next pass an audit. Call it every 60 s, and to retry after a failure. */
void dataplane_audit(struct dataplane *dp);
/* If an audit is due, reads one datagram of its netlink dump in advance, so that a large dump does
 * not block the event loop. Returns true if it should be called again before dataplane_pass(). Any
 * other function may be called in between. */
bool dataplane_read_ahead(struct dataplane *dp);
/* Runs a pass, and returns true if the pass was an audit. If nothing is due, it only reads the
 * nftables counters. Before the first dataplane_want() it does nothing. */
bool dataplane_pass(struct dataplane *dp, struct kernel_report *ret);

/* Returns how many changes the last pass sent: 0 if the kernel was already up to date. */
uint32_t dataplane_sent(const struct dataplane *dp);

/* ---- changes made by other programs */

/* Returns a descriptor that becomes readable when the kernel has sent a notification. */
int dataplane_events_fd(const struct dataplane *dp);

struct dataplane_notices {
	bool drift; /* another program has changed one of our objects; call dataplane_due() */
	/* The node's underlay interface or address may have changed; the caller should check it
	 * with host_underlay(). */
	bool underlay;
	bool pods; /* notifications were lost, so any host veth may have vanished */
	/* The indices of host veths that vanished; their names may be used again from now on. Valid
	 * until the next call. */
	size_t n_gone;
	const uint32_t *gone;
};

/* Reads pending notifications without waiting. If more are left, the descriptor stays readable. */
void dataplane_events(struct dataplane *dp, struct dataplane_notices *ret);

/* ---- pods' interfaces and host ports */

/* Lists each host veth with its alias, route and MTU. The arrays are valid until the next call. */
int veth_list_read(struct dataplane *dp, struct host_veths *ret, struct err *err);

/* Returns the ifindex of a host veth, or 0 if it is not found. Call it before
 * dataplane_forget_pod() if possible, while the index is still cached. Afterwards it needs a
 * netlink request, which blocks while the removal of another pod holds the RTNL lock. */
uint32_t veth_of(struct dataplane *dp, const char *host_if);
/* Returns the ifindex of the ifb device that limits the pod's outgoing bandwidth, or 0 if it has
 * none. Call it before dataplane_forget_pod(): while we still know that a pod has no limit, we need
 * not query the kernel. */
uint32_t bandwidth_ifb_of(struct dataplane *dp, const char *host_if);

/* Installs the host ports of a pod that was just attached. */
int dataplane_open_ports(struct dataplane *dp, const struct attach_pod *pod, struct err *err);
/* For CNI CHECK: fails if one of the pod's host ports is missing from the nftables maps. */
int dataplane_check_ports(struct dataplane *dp, const char *host_if, struct err *err);
/* NAT is decided on a flow's first packet, so a UDP or SCTP flow that began before its host port
 * existed keeps missing the pod until the caller deletes its conntrack entry.
 * dataplane_pop_new_ports() moves the ports that need such a purge into *ret, sorted. */
bool dataplane_has_new_ports(const struct dataplane *dp);
void dataplane_pop_new_ports(struct dataplane *dp, struct port_mappings *ret);
/* WireGuard drops packets whose source is outside the pod range, so when a route moves to it, flows
 * from such sources need SNAT. Only a new conntrack entry can get SNAT, so they hang until the
 * caller purges their old entries. dataplane_pop_moves() returns the prefixes that have moved, and
 * the caller then owns *ret. */
bool dataplane_has_moves(const struct dataplane *dp);
void dataplane_pop_moves(struct dataplane *dp, struct conntrack_moves *ret);

/* Lists the routes to peers that the previous agent left behind. The caller frees the array. */
int route_list_read(struct dataplane *dp, struct found_route **ret, size_t *ret_n, struct err *err);
/* Returns true if the previous agent left network policy chains in the kernel. */
bool dataplane_found_filter(struct dataplane *dp);
/* Returns the ifindex of the VXLAN or WireGuard device as of the last audit. Returns 0 if the
 * device did not exist or, for WireGuard, was not fully set up. */
uint32_t dataplane_transport_index(const struct dataplane *dp, enum transport transport);
/* Returns TRANSPORT_WG for the WireGuard device, and TRANSPORT_TUNNEL for any other link. */
enum transport dataplane_transport_of(const struct dataplane *dp, uint32_t ifindex);

/* These let other modules share our socket and ruleset, on the event loop's thread only. */
struct netlink *dataplane_route_socket(struct dataplane *dp);
struct access_io *dataplane_access_io(struct dataplane *dp);
struct ruleset *dataplane_ruleset(struct dataplane *dp);

/* ---- removing everything (reset.c) */

/*
 * Removes all of Weft's objects from the kernel, for `weftd --reset`. No agent may be running. The
 * objects are recognised from kernel state alone (link names and kinds, host veth aliases, route
 * protocol 87, table inet weft). An interrupted reset can therefore be repeated, and a node can be
 * reset even if its state files are lost.
 *
 * Host veths are removed first, so that no pod can send once the nftables checks are gone. The
 * table is removed last, because it holds the only record of the devices on which Weft enabled
 * forwarding.
 *
 * Works in the current network namespace and needs CAP_NET_ADMIN there.
 */

struct dataplane_reset {
	bool found;    /* at least one of Weft's objects existed */
	bool failed;   /* at least one object could not be removed */
	uint32_t pods; /* the number of pods that lost their interface */
};

/* Logs what it removed, and what it could not remove. */
void dataplane_reset(struct log *log, struct dataplane_reset *ret);

/* ---- veth.c */

/*
 * Attaches a pod by creating a veth pair with one end inside the pod's network namespace.
 *
 * The agent never enters that namespace, because setns() needs CAP_SYS_ADMIN. Instead it uses a
 * route socket that the CNI plugin opened there, and closes it after the request. Creating the
 * pod's end in place takes 0.4 ms. Moving it there afterwards would hold the node's RTNL lock for
 * an RCU barrier, which takes 20 ms or more.
 */

/* The sysctls of every host veth. A pass restores them if another program changes them. */
enum { PODS_SETTINGS = 3 };
extern const struct rtnl_setting pods_settings[PODS_SETTINGS];

/*
 * Returns the node's neighbour entry for a pod. The kernel updates the entry by ARP, so a pod can
 * change its MAC even while no agent is running.
 *
 * veth_put_neigh() also reduces ARP requests from one every 30 s to one a day. Otherwise a thousand
 * pods would cause a hundred requests a second. Each request leaves a neighbour entry in the pod,
 * and all namespaces share a limit of 1,024 entries (gc_thresh3). IPv6 keeps the 30 s, because its
 * solicitations come from the gateway address and so create no new entry.
 */
struct rtnl_neigh veth_neigh(uint32_t host_ifindex, struct ip ip, const struct mac *pod_mac);
void veth_put_neigh(struct netlink_batch *batch, const struct rtnl_neigh *neigh, netlink_name name,
		    const void *object);
/* Returns the pods' IPv6 gateway address, to be assigned to a host veth. The node uses it as the
 * source when it resolves the pod's MAC. Owning the address also makes the node answer the pod's
 * solicitations for the gateway. IPv4 uses proxy ARP for that, but the IPv6 equivalent, proxy_ndp,
 * cannot be enabled through netlink. */
struct rtnl_address veth_gateway6(uint32_t host_ifindex);

enum { VETH_IPV4_ONLY = 1 };

struct ruleset;

struct veth_sockets {
	struct netlink *route; /* an rtnetlink socket in the host's network namespace */
	struct ruleset *ruleset;
	struct prefix range; /* the cluster's pod range; length 0 if unknown */
	bool expects_ebpf;
};

/*
 * Creates the veth pair, configures both ends, and lets the pod send from its address. Blocks for
 * about 0.4 ms. The caller keeps ownership of netns_fd and route_fd.
 *
 * Returns 0 on success, or VETH_IPV4_ONLY if pod->ip6 was left out because disable_ipv6 is set at
 * one end. On failure it returns a negative errno, with a message for the pod's event in `err`, and
 * leaves nothing behind except perhaps the pod's ifb device (bandwidth.c).
 */
int veth_attach(const struct veth_sockets *sockets, const struct attach_pod *pod, int netns_fd,
		int route_fd, struct err *err);
/* Like veth_attach(), but for a client such as a laptop that connects with the WireGuard app. Both
 * ends of the veth pair stay on the node, and io/access connects the end that a pod would have to
 * the client. */
int veth_attach_client(const struct veth_sockets *sockets, const struct attach_pod *pod,
		       struct err *err);

/* Returns the index of the link with this name, or 0 if there is none or the request fails. */
uint32_t veth_link_index(struct netlink *route, const char *name);
/* Returns the ifindex of a host veth, even if another program has renamed it, or 0 if it is not
 * found. Unlike the name, which a later pod's link may reuse, the ifindex identifies this
 * particular link. */
uint32_t veth_ifindex(struct netlink *route, const char *host_if);

/*
 * Removes a host veth, and with it the pod's end. A link that is already gone counts as success.
 *
 * The call blocks for an RCU barrier of 15 to 30 ms, so it opens its own socket and belongs on a
 * worker thread. Concurrent barriers overlap, so use one worker per removal (UV_THREADPOOL_SIZE=32;
 * libuv's default of 4 is slow). The link's name can be reused before the call returns, as soon as
 * dataplane_events() reports the link as gone.
 */
int veth_detach(const char *host_if, struct err *err);
/* Like veth_detach(), but selects the link by index, so that a newer link with the same name is
 * left alone. host_if is used only in error messages. */
int veth_detach_link(uint32_t ifindex, const char *host_if, struct err *err);

/* ---- routes inside the pod */

/*
 * Sets the routes for one interface inside a pod's network namespace. veth.c uses this while it
 * attaches the interface.
 *
 * The pod's first interface provides its default route. If there already is one, from Weft or
 * another network, it stays in use, as Multus users expect ("eth0 has the default route"). An
 * additional interface then gets
 *
 *   - the same routes with a higher metric, so that they take over when the others go;
 *   - the route to all pods, unless the default route in use is already Weft's;
 *   - a routing rule that sends packets with its source address through it. The node accepts each
 *     address on one interface only, so a reply on the default route would be dropped as spoofed.
 *
 * An interface configured without a default route gets only the route to the pod range and the
 * routing rule. Its metric is high, so a Weft interface with a default route is still preferred for
 * traffic to pods.
 *
 * When an interface is removed, the kernel removes its routes but not its routing rule. CNI DEL
 * cannot enter the namespace, so the rule stays until another interface replaces it. It is
 * harmless, because its table is empty.
 */

/* The default routes that the pod already has, for one address family. */
struct veth_routes {
	bool any;
	bool ours;            /* the default route in use is Weft's */
	uint32_t best, worst; /* the lowest and highest metric among the default routes */
	uint32_t best_oif;
	bool to_pods; /* the pod also has a Weft route to the whole pod range */
};

int veth_read_routes(struct netlink *inside, uint8_t family, struct veth_routes *ret,
		     struct err *err);

/* ---- checking a pod (veth_check.c) */

/*
 * Inspects an attached pod without changing anything. The agent calls this for CNI CHECK, with the
 * descriptors that the CNI plugin sent; `weftctl doctor` enters the pod's namespace itself. Only
 * faults that would disconnect the pod are reported, because chained plugins and the pod itself are
 * free to add addresses and change routes.
 */

/* One interface, seen from inside the pod. */
struct veth_iface {
	struct netlink inside; /* a route socket in the pod; the caller opens and closes it */
	uint32_t ifindex;
	struct rtnl_link link;
	struct ip ips[2]; /* the expected IPv4 and IPv6 address; one may be empty */
	bool has[2];
};

/* Returns the index in `ips` of the pod's first address: 0 for IPv4, or 1 if the pod has only
 * IPv6. */
static inline size_t pod_check_first(const struct veth_iface *iface)
{
	return iface->ips[0].len > 0 ? 0 : 1;
}

/* Returns the ifindex of the pod's end of the veth pair if that end is in the namespace `netns_fd`,
 * or 0. This confirms that we have opened the right namespace: the path or process id recorded for
 * the pod may since have been reused by another container. */
uint32_t veth_check_peer(struct netlink *host, uint32_t host_ifindex, int netns_fd);
/* Reads the interface's link into iface->link, and records in iface->has which of the expected
 * addresses are present. Stops expecting an IPv6 address if a dual-stack pod has disabled IPv6.
 * Returns false if the link or its addresses cannot be read. */
bool veth_check_read(struct veth_iface *iface);
/* Describes what is wrong with the interface, in words that can follow "the pod", such as "has its
 * link down". Returns NULL if nothing is wrong. */
const char *veth_check_error(struct veth_iface *iface);
/* Returns true if the pod seems to have handed its address to a sandbox, which we cannot inspect.
 * KubeVirt runs a VM behind a bridge, and gVisor runs its own network stack behind a packet
 * socket. */
bool veth_check_is_sandbox(const struct veth_iface *iface, bool has_packet_socket);

struct veth_check {
	const struct attach_pod *pod;
	/* The pod's network namespace and a route socket in it. They are -1 if the request came
	 * without them, in which case only the host side is checked. */
	int netns_fd, route_fd;
	/* The MAC that the container runtime recorded for the pod; if it is zero, any MAC is
	 * accepted. */
	struct mac mac;
	bool has_packet_socket;
};

/* Returns a negative errno if the pod is cut off; err says why. */
int veth_check(const struct veth_sockets *host, const struct veth_check *check, struct err *err);

/* ---- bandwidth.c */

/*
 * Limits a pod's bandwidth with qdiscs on the node, where even a pod with CAP_NET_ADMIN cannot
 * remove them. A qdisc can only shape outgoing traffic, so packets from the pod are redirected
 * through an ifb device:
 *
 *   to the pod      tbf of wf... -> pod
 *   from the pod    wf... -> clsact, u32, mirred -> tbf of wb... -> received by wf... again
 *
 * Deleting the host veth removes its qdiscs, but the ifb must be deleted separately. If the ifb is
 * missing, the pod cannot send at all. For a pod without limits, bandwidth_install() and
 * bandwidth_check() make no system calls.
 */

/* Installs the pod's bandwidth limits, replacing any that differ. A failure may leave the ifb
 * device behind. */
int bandwidth_install(struct netlink *route, const struct want_pod *pod, uint32_t host_ifindex,
		      struct err *err);
/* Returns 0 if the pod has the desired bandwidth limits, -ESTALE if they differ (`err` says how),
 * or -ENODEV if one of its links has just been removed. */
int bandwidth_check(struct netlink *route, const struct want_pod *pod, uint32_t host_ifindex,
		    struct err *err);

/* Returns true if the link is a pod's ifb, and then writes the name of that pod's host veth. */
bool bandwidth_is_ifb(const struct rtnl_link *link, char ret_host_if[static IFNAME_LEN_MAX + 1]);
/* Returns the ifindex of the ifb device that belongs to this host veth, or 0 if none is found. */
uint32_t bandwidth_find_ifb(struct netlink *route, const char *host_if);

/* ---- ebpf.c and ebpf_doubts.c */

/*
 * Attaches the eBPF fast path programs, which weft-fast has loaded, and tells them when
 * rules or routes change (docs/internals/ebpf.md). Called by daemon/ebpf.c. This needs
 * CAP_NET_ADMIN, but never calls bpf().
 *
 * Our tc filters run after those of other programs. We never remove the clsact qdisc, because the
 * device would briefly drop packets, and other programs may be using it.
 */

struct ebpf;

/* On success, ebpf_new() takes ownership of the descriptors. It borrows `traced`, the addresses of
 * up to two pods that `weftctl trace` is following. Their packets must stay off the fast path,
 * because a trace sees only what passes through nftables. */
int ebpf_new(struct dataplane *dp, const int fds[static EBPF_FDS], const uint32_t traced[static 2],
	     struct ebpf **ret, struct err *err);
void ebpf_free(struct ebpf *ebpf);

/* Adds a clsact qdisc to the tunnel, the WireGuard device and the underlay interface. A device
 * briefly drops packets when it gets a qdisc, so call this after each pass. It does nothing
 * unless one of the devices is new. */
void ebpf_prepare_devices(struct dataplane *dp);
/* Asks for the nftables rules that the fast path relies on, if weft-fast has raised conntrack's
 * sysctls. They stay while it is away, so that new connections can take the fast path later. Call
 * this before each pass. */
void ebpf_prepare_rules(struct dataplane *dp);
/* Keeps the eBPF programs attached. Call this once a second. Returns
 * false while they are not attached to the tunnel, and so cannot forward any traffic. */
bool ebpf_tick(struct ebpf *ebpf, bool ethernet);
/* Returns true if the kernel has refused the programs on the tunnel, or their rules. */
bool ebpf_is_refused(const struct ebpf *ebpf);
/* The programs note how the kernel encapsulates a packet with EBPF_WATCH_PRIORITY. The first
 * function forgets that, and the second returns true if they have seen another such packet. */
void ebpf_test_begin(struct ebpf *ebpf);
bool ebpf_test_is_ready(const struct ebpf *ebpf);

/* The following functions accept a NULL `ebpf`. Call ebpf_sync() when pods, nftables rules or
 * `traced` have changed outside a pass. The ebpf_doubt_*() functions send flows back to the
 * kernel's normal path, until its rules have accepted them again. */
void ebpf_before_pass(struct ebpf *ebpf);
void ebpf_after_pass(struct ebpf *ebpf, bool audited);
void ebpf_sync(struct ebpf *ebpf);
void ebpf_doubt_address(struct ebpf *ebpf, uint32_t ip);
void ebpf_doubt_all(struct ebpf *ebpf);
uint64_t ebpf_count(const struct ebpf *ebpf, enum ebpf_counter counter);

/* Removes Weft's eBPF filters from all links. Returns how many it removed, or a negative errno. */
int ebpf_sweep(struct netlink *route, struct err *err);
bool ebpf_veth_has_foreign_filters(const char *name);

/* ---- mirror.c */

bool mirror_has_link(const struct rtnl_link *link);
