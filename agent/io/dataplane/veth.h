/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Attaches a pod: creates a veth whose far end is created inside the pod's network namespace.
 *
 * The agent never enters that namespace (setns needs CAP_SYS_ADMIN). It uses a route socket that
 * the CNI program opened there, and closes it after the request. Creating the peer in place takes
 * 0.4 ms; moving it there would hold the node's rtnetlink lock for an RCU barrier, 20 ms and more.
 */
#include "base/err.h"
#include "core/api/action.h"
#include "io/netlink/netlink.h"
#include "io/netlink/rtnl.h"

/* Each host veth is created with these settings, and a pass restores them after drift. */
enum { PODS_SETTINGS = 3 };
extern const struct rtnl_setting pods_settings[PODS_SETTINGS];

/* The node's neighbour entry of a pod. The kernel updates it by ARP, so that a pod may change its
 * MAC, with or without an agent. The flags reduce ARP requests from one every 30 s to one a day: a
 * thousand pods would cause a hundred requests a second, and each leaves an entry in the pod, while
 * all namespaces together may have 1,024 (gc_thresh3). IPv6 asks from the gateway's address, which
 * leaves no entry, so it keeps the 30 s. */
struct rtnl_neigh pods_neigh(uint32_t host_ifindex, struct ip ip, const struct mac *pod_mac);
void pods_put_neigh(struct netlink_batch *batch, const struct rtnl_neigh *neigh, netlink_name name,
		    const void *object);
/* Returns the IPv6 gateway address of a host veth. Without it, the node could neither ask for the
 * pod's MAC nor answer for the gateway, because netlink cannot set proxy_ndp. */
struct rtnl_address pods_gateway6(uint32_t host_ifindex);

enum { PODS_IPV4_ONLY = 1 };

struct nft;

struct pods_sockets {
	struct netlink *route; /* of the host */
	struct nft *nft;       /* of the host */
	struct prefix range;   /* of all pods; length 0: not known */
};

/* Creates the pair, sets up both ends, and allows the pod's source address. Blocks for about 0.4
 * ms. netns_fd and route_fd stay the caller's. On failure only the pod's ifb may be left
 * (bandwidth.h), err is a sentence for the pod's event, and the result is a negative errno.
 * PODS_IPV4_ONLY is success without pod->ip6: the sysctl disable_ipv6 is set at one end. */
int pods_attach(const struct pods_sockets *sockets, const struct attach_pod *pod, int netns_fd,
		int route_fd, struct err *err);

/* Returns the index of the link with this name, or 0 if there is none or the request fails. */
uint32_t pods_link_index(struct netlink *route, const char *name);
/* Returns the index of a host veth, even if another program has renamed it, or 0. The kernel reuses
 * names, but not indices. */
uint32_t pods_ifindex(struct netlink *route, const char *host_if);

/* Removes a host veth, and with it the pod's end; a missing one is success. Blocks for 15 to 30 ms
 * (an RCU barrier). Barriers overlap: call it from as many workers as there may be removals at once
 * (UV_THREADPOOL_SIZE=32; libuv's default of 4 is slow). Opens its own socket. The link is gone,
 * and its name free, before this returns: see kernel_notices.gone. */
int pods_detach(const char *host_if, struct err *err);
/* The same, but only for the link with this index: a newer link with the same name stays. host_if
 * is for messages only. */
int pods_detach_link(uint32_t ifindex, const char *host_if, struct err *err);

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
struct pod_routes {
	bool any;
	bool ours;            /* the default route in use is Weft's */
	uint32_t best, worst; /* metrics */
	uint32_t best_oif;
	bool to_pods; /* there is also a route of Weft's to all pods */
};

int pod_routes_read(struct netlink *inside, uint8_t family, struct pod_routes *ret,
		    struct err *err);

/* ---- checking a pod (veth_check.c) */

/*
 * Looks at an attached pod, and changes nothing. The agent calls this for CNI's CHECK, with the
 * descriptors that the CNI program sent; doctor enters the pods by itself. Only what would cut the
 * pod off counts: later plugins and the pod itself may add addresses and choose other routes.
 */

/* One interface, seen from inside the pod. */
struct pod_iface {
	struct netlink inside; /* the caller's */
	uint32_t ifindex;
	struct rtnl_link link;
	struct ip ips[2]; /* the expected addresses: IPv4, and IPv6 or none */
	bool has[2];
};

/* Returns the index of the host veth's other end if that end is in this namespace, or 0. We ask the
 * kernel, because the paths and process ids of namespaces are reused. */
uint32_t pod_check_peer(struct netlink *host, uint32_t host_ifindex, int netns_fd);
/* Fills in `link` and `has`, and forgets an IPv6 address that the pod has disabled. */
bool pod_check_read(struct pod_iface *iface);
/* Returns what is wrong, as a clause that can follow "the pod", or NULL. */
const char *pod_check_error(struct pod_iface *iface);
/* KubeVirt passes the address to a VM behind a bridge, and gVisor to a sandbox behind a packet
 * socket. We cannot check the inside of such a pod. */
bool pod_check_is_sandbox(const struct pod_iface *iface, bool has_packet_socket);

struct pod_check {
	const struct attach_pod *pod;
	int netns_fd, route_fd; /* -1: the client sent none; only the host veth counts */
	struct mac mac;         /* the MAC that the runtime has recorded; zero: any */
	bool has_packet_socket;
};

/* Returns a negative errno if the pod is cut off; err says why. */
int pod_check(const struct pods_sockets *host, const struct pod_check *check, struct err *err);
