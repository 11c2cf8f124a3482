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
 * Weft's objects: routes of protocol 87, everything on weft-vx and weft-wg and on wf* and wb*
 * links, and table inet weft. A pass without differences sends nothing.
 *
 *   desired.c    says which routes, neighbours and addresses the node, a peer and a pod need
 *   items.c      reads, compares and writes each kind of these objects
 *   dump.c       reads what the kernel has; monitor.c notices when another program changes it
 *   diff.c       sends the difference
 *   links.c      does the same for devices, and wireguard.c for WireGuard's device and peers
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
#include "io/netlink/netlink.h"
#include "weft/ebpf.h"

/* ---- dataplane.c */

struct dataplane;
struct log;
struct ruleset;
struct port_mappings;

/* Opens its sockets in the current network namespace. The log stays the caller's. `err` must not be
 * NULL. */
int dataplane_new(struct log *log, struct dataplane **ret, struct err *err);
void dataplane_free(struct dataplane *dp);

/* Sets the wanted state. Copies the pods and borrows the nexthops, which passes and
 * dataplane_events() read. */
void dataplane_want(struct dataplane *dp, const struct forward *forward);
/* Call these before a pod is attached or detached. Only the second makes a pass due, and that pass
 * may wait until the runtime has its answer. */
void dataplane_want_pod(struct dataplane *dp, const struct attach_pod *pod);
void dataplane_forget_pod(struct dataplane *dp, const char *host_if);
/* Puts the host veths of pods that were attached since the last call on the fast path, in one
 * transaction. Pods work without it, so call this when their runtimes have their answers. */
void flowtable_add_new_veths(struct dataplane *dp);

enum dataplane_due {
	DATAPLANE_DUE_NOTHING,
	DATAPLANE_DUE_CHANGES,
	DATAPLANE_DUE_AUDIT, /* after drift or many changes; the caller may let it wait for more */
	DATAPLANE_DUE_NODE,  /* an audit, because more than the peers has changed */
};

/* What the next pass will do. Ask after dataplane_want(), after `drift`, and after a pass. */
enum dataplane_due dataplane_due(const struct dataplane *dp);
/* Makes the next pass an audit. Call it every 60 s, and to retry after a failure. */
void dataplane_audit(struct dataplane *dp);
/* If an audit is due, reads one datagram of its dump. Returns true if it should be called again
 * before dataplane_pass(). Any other function may be called in between. */
bool dataplane_read_ahead(struct dataplane *dp);
/* Returns true if it was an audit. With nothing due it only reads the table's counters; before the
 * first dataplane_want() it does nothing. */
bool dataplane_pass(struct dataplane *dp, struct kernel_report *ret);

/* The number of changes that the last pass sent: 0 if all was as wanted. */
uint32_t dataplane_sent(const struct dataplane *dp);

/* ---- what others did */

/* Returns a descriptor that becomes readable when the kernel has sent a notification. */
int dataplane_events_fd(const struct dataplane *dp);

struct dataplane_notices {
	bool drift;    /* another program has changed one of our objects; call dataplane_due() */
	bool underlay; /* the underlay may have moved; call host_underlay() */
	bool pods;     /* notifications were lost, so any host veth may have vanished */
	/* The indices of host veths that vanished; their names may be used again from now on. Valid
	 * until the next call. */
	size_t n_gone;
	const uint32_t *gone;
};

/* Reads pending notifications without waiting. If more are left, the descriptor stays readable. */
void dataplane_events(struct dataplane *dp, struct dataplane_notices *ret);

/* ---- pods */

/* Lists each wf* link with its alias, route and MTU. The arrays are valid until the next call. */
int veth_list_read(struct dataplane *dp, struct host_veths *ret, struct err *err);

/* Returns the index of a host veth, or 0. Before dataplane_forget_pod() the answer comes from
 * memory. Later it needs a request, which waits while the removal of another pod holds the RTNL
 * lock. */
uint32_t veth_of(struct dataplane *dp, const char *host_if);
/* Returns the index of the pod's ifb (bandwidth.c), or 0. Call it before dataplane_forget_pod(), so
 * that a pod without limits costs no system call. */
uint32_t bandwidth_ifb_of(struct dataplane *dp, const char *host_if);

/* Installs the hostPorts of a pod that was just attached. */
int dataplane_open_ports(struct dataplane *dp, const struct attach_pod *pod, struct err *err);
/* For CHECK: fails if the kernel's maps lack a hostPort of this pod. */
int dataplane_check_ports(struct dataplane *dp, const char *host_if, struct err *err);
/* Conntrack may still send the flows of a new UDP or SCTP hostPort elsewhere, so the caller must
 * purge them. The second function moves these ports into *ret, in sorted order. */
bool dataplane_has_new_ports(const struct dataplane *dp);
void dataplane_pop_new_ports(struct dataplane *dp, struct port_mappings *ret);
/* These two do the same for routes that have moved to WireGuard. The caller owns *ret. */
bool dataplane_has_moves(const struct dataplane *dp);
void dataplane_pop_moves(struct dataplane *dp, struct conntrack_moves *ret);

/* Lists the routes to peers that an earlier agent has left. The caller frees the array. */
int route_list_read(struct dataplane *dp, struct found_route **ret, size_t *ret_n, struct err *err);
/* Has an earlier agent left policy chains for its pods? */
bool dataplane_found_filter(struct dataplane *dp);
/* Returns the index of the transport's device as of the last audit, or 0. */
uint32_t dataplane_transport_index(const struct dataplane *dp, enum transport transport);
/* TRANSPORT_TUNNEL for any link but the WireGuard device. */
enum transport dataplane_transport_of(const struct dataplane *dp, uint32_t ifindex);

/* The socket for requests by netlink/netlink.h and veth.c on the loop's thread. */
struct netlink *dataplane_route_socket(struct dataplane *dp);
struct netlink *dataplane_filter_socket(struct dataplane *dp);
struct ruleset *dataplane_ruleset(struct dataplane *dp);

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

struct dataplane_reset {
	bool found;    /* at least one object of Weft existed */
	bool failed;   /* at least one of them could not be removed */
	uint32_t pods; /* the pods that have lost their interface */
};

/* Logs what it removed, and what it could not remove. */
void dataplane_reset(struct log *log, struct dataplane_reset *ret);

/* ---- veth.c */

/*
 * Attaches a pod: creates a veth whose far end is created inside the pod's network namespace.
 *
 * The agent never enters that namespace (setns needs CAP_SYS_ADMIN). It uses a route socket that
 * the CNI program opened there, and closes it after the request. Creating the peer in place takes
 * 0.4 ms; moving it there would hold the node's rtnetlink lock for an RCU barrier, 20 ms and more.
 */

/* Each host veth is created with these settings, and a pass restores them after drift. */
enum { PODS_SETTINGS = 3 };
extern const struct rtnl_setting pods_settings[PODS_SETTINGS];

/* The node's neighbour entry of a pod. The kernel updates it by ARP, so that a pod may change its
 * MAC, with or without an agent. The flags reduce ARP requests from one every 30 s to one a day: a
 * thousand pods would cause a hundred requests a second, and each leaves an entry in the pod, while
 * all namespaces together may have 1,024 (gc_thresh3). IPv6 asks from the gateway's address, which
 * leaves no entry, so it keeps the 30 s. */
struct rtnl_neigh veth_neigh(uint32_t host_ifindex, struct ip ip, const struct mac *pod_mac);
void veth_put_neigh(struct netlink_batch *batch, const struct rtnl_neigh *neigh, netlink_name name,
		    const void *object);
/* Returns the IPv6 gateway address of a host veth. Without it, the node could neither ask for the
 * pod's MAC nor answer for the gateway, because netlink cannot set proxy_ndp. */
struct rtnl_address veth_gateway6(uint32_t host_ifindex);

enum { VETH_IPV4_ONLY = 1 };

struct ruleset;

struct veth_sockets {
	struct netlink *route;   /* of the host */
	struct ruleset *ruleset; /* of the host */
	struct prefix range;     /* of all pods; length 0: not known */
	bool expects_ebpf;
};

/* Creates the pair, sets up both ends, and allows the pod's source address. Blocks for about 0.4
 * ms. netns_fd and route_fd stay the caller's. On failure only the pod's ifb may be left
 * (bandwidth.c), err is a sentence for the pod's event, and the result is a negative errno.
 * VETH_IPV4_ONLY is success without pod->ip6: the sysctl disable_ipv6 is set at one end. */
int veth_attach(const struct veth_sockets *sockets, const struct attach_pod *pod, int netns_fd,
		int route_fd, struct err *err);
/* The same for a WireGuard client. The far end stays on the node, where io/access takes it over. */
int veth_attach_client(const struct veth_sockets *sockets, const struct attach_pod *pod,
		       struct err *err);

/* Returns the index of the link with this name, or 0 if there is none or the request fails. */
uint32_t veth_link_index(struct netlink *route, const char *name);
/* Returns the index of a host veth, even if another program has renamed it, or 0. The kernel reuses
 * names, but not indices. */
uint32_t veth_ifindex(struct netlink *route, const char *host_if);

/* Removes a host veth, and with it the pod's end; a missing one is success. Blocks for 15 to 30 ms
 * (an RCU barrier). Barriers overlap: call it from as many workers as there may be removals at once
 * (UV_THREADPOOL_SIZE=32; libuv's default of 4 is slow). Opens its own socket. The link is gone,
 * and its name free, before this returns: see dataplane_notices.gone. */
int veth_detach(const char *host_if, struct err *err);
/* The same, but only for the link with this index: a newer link with the same name stays. host_if
 * is for messages only. */
int veth_detach_link(uint32_t ifindex, const char *host_if, struct err *err);

/* ---- routes inside the pod */

/*
 * Sets the routes for one interface inside a pod's network namespace. veth.c uses this while it
 * attaches the interface.
 *
 * The first interface brings a default route. If the namespace already has one, of Weft or of
 * another network, that one stays in use: people who add a second network expect it (multus: "eth0
 * has the default route"). The later interface gets
 *
 *   - the same routes with a higher metric, so that they take over when the others go;
 *   - the route to all pods, unless the default route in use is already Weft's;
 *   - a rule that what is sent from its address leaves by it: the node accepts each address from
 *     one interface only, so an answer that left by the default route would be dropped as spoofed.
 *
 * An interface that asks for no default route gets the route to all pods and the rule. Its metric
 * is high, so an interface of Weft with a default route still carries what goes to pods.
 *
 * The kernel removes an interface's routes with it, but not its rule. That rule is harmless,
 * because its table is empty. DEL cannot enter the namespace, so the rule stays until another
 * interface takes its place.
 */

/* The default routes of one family that exist already. */
struct veth_routes {
	bool any;
	bool ours;            /* the default route in use is Weft's */
	uint32_t best, worst; /* metrics */
	uint32_t best_oif;
	bool to_pods; /* there is also a route of Weft's to all pods */
};

int veth_read_routes(struct netlink *inside, uint8_t family, struct veth_routes *ret,
		     struct err *err);

/* ---- checking a pod (veth_check.c) */

/*
 * Looks at an attached pod, and changes nothing. The agent calls this for CNI's CHECK, with the
 * descriptors that the CNI program sent; doctor enters the pods by itself. Only what would cut the
 * pod off counts: later plugins and the pod itself may add addresses and choose other routes.
 */

/* One interface, seen from inside the pod. */
struct veth_iface {
	struct netlink inside; /* the caller's */
	uint32_t ifindex;
	struct rtnl_link link;
	struct ip ips[2]; /* the expected addresses: IPv4 and IPv6; one may be none */
	bool has[2];
};

/* The index of the first address that the pod should have. */
static inline size_t pod_check_first(const struct veth_iface *iface)
{
	return iface->ips[0].len > 0 ? 0 : 1;
}

/* Returns the index of the host veth's other end if that end is in this namespace, or 0. We ask the
 * kernel, because the paths and process ids of namespaces are reused. */
uint32_t veth_check_peer(struct netlink *host, uint32_t host_ifindex, int netns_fd);
/* Fills in `link` and `has`, and forgets an IPv6 address that the pod has disabled. */
bool veth_check_read(struct veth_iface *iface);
/* Returns what is wrong, as a clause that can follow "the pod", or NULL. */
const char *veth_check_error(struct veth_iface *iface);
/* KubeVirt passes the address to a VM behind a bridge, and gVisor to a sandbox behind a packet
 * socket. We cannot check the inside of such a pod. */
bool veth_check_is_sandbox(const struct veth_iface *iface, bool has_packet_socket);

struct veth_check {
	const struct attach_pod *pod;
	int netns_fd, route_fd; /* -1: the client sent none; only the host veth counts */
	struct mac mac;         /* the MAC that the runtime has recorded; zero: any */
	bool has_packet_socket;
};

/* Returns a negative errno if the pod is cut off; err says why. */
int veth_check(const struct veth_sockets *host, const struct veth_check *check, struct err *err);

/* ---- bandwidth.c */

/*
 * Limits a pod's rates with qdiscs on the node, where a pod with CAP_NET_ADMIN cannot remove them.
 * A qdisc queues only what a link sends, so the pod's own packets pass a second link, an ifb:
 *
 *   to the pod      tbf of wf... -> pod
 *   from the pod    wf... -> clsact, u32, mirred -> tbf of wb... -> received by wf... again
 *
 * The qdiscs go with the host veth; the ifb does not. Without its ifb the pod can send nothing.
 * veth.c, veth_check.c and bandwidth_sync.c call this module. For a pod without limits,
 * bandwidth_install and bandwidth_check make no system call.
 */

/* Creates what is missing, and replaces what differs. A failure may leave the ifb behind. */
int bandwidth_install(struct netlink *route, const struct want_pod *pod, uint32_t host_ifindex,
		      struct err *err);
/* Returns 0 if the kernel limits the pod as wanted. With -ESTALE, err names the difference. -ENODEV
 * means that a link has just vanished. */
int bandwidth_check(struct netlink *route, const struct want_pod *pod, uint32_t host_ifindex,
		    struct err *err);

/* Returns true if the link is a pod's ifb, and then writes the name of that pod's host veth. */
bool bandwidth_is_ifb(const struct rtnl_link *link, char ret_host_if[static IFNAME_LEN_MAX + 1]);
/* Returns the index of the ifb that belongs to this host veth, or 0. */
uint32_t bandwidth_find_ifb(struct netlink *route, const char *host_if);

/* ---- ebpf.c, ebpf_tables.c and ebpf_leases.c */

/*
 * Attaches the eBPF programs of weft-fast, and fills their tables from the desired state
 * (docs/internals/ebpf.md). daemon/ebpf.c calls it. It needs CAP_NET_ADMIN and no bpf().
 *
 * The filters come last, so other programs' filters act first. The qdisc clsact is never removed:
 * the device would drop packets for a moment, and other programs may use it.
 */

struct ebpf;

/* After success it owns the descriptors. It borrows `traced`, the addresses of two pods whose
 * packets must take the kernel's path. Both functions return all flows to the kernel. */
int ebpf_new(struct dataplane *dp, const int fds[static EBPF_FDS], const uint32_t traced[static 2],
	     struct ebpf **ret, struct err *err);
void ebpf_free(struct ebpf *ebpf);

/* Gives a new tunnel and its card their qdiscs. That drops packets for a moment, so call it before
 * the node is ready. */
void ebpf_prepare_devices(struct dataplane *dp);
/* Call it once a second. Returns false while the programs cannot carry anything. */
bool ebpf_tick(struct ebpf *ebpf, bool ethernet);
/* Call it when the descriptor EBPF_REQUESTS is readable. */
void ebpf_leases_grant(struct ebpf *ebpf);
/* Whether packets to this address bypass the tunnel's device. */
bool ebpf_wraps_for(const struct ebpf *ebpf, uint32_t ip);

/* These four accept NULL. Call the first before routes change, and after rules have changed. The
 * next two send flows back to the kernel, until it has let them pass again. */
void ebpf_sync(struct ebpf *ebpf);
void ebpf_doubt_address(struct ebpf *ebpf, uint32_t ip);
void ebpf_doubt_all(struct ebpf *ebpf);
uint64_t ebpf_count(const struct ebpf *ebpf, enum ebpf_counter counter);

/* Removes the filters of a killed agent, and keeps their connections alive. Returns false if that
 * has to wait for the desired state. */
bool ebpf_take_over(struct dataplane *dp);
/* Removes the filters of any agent from all links. Returns their number, or a negative errno. */
int ebpf_sweep(struct netlink *route, struct err *err);

/* ---- mirror.c */

bool mirror_has_link(const struct rtnl_link *link);
