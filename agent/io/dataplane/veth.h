/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Wires a pod: creates a veth whose far end is created inside the pod's network namespace.
 *
 * The agent never enters that namespace (setns needs CAP_SYS_ADMIN). It uses a route socket that
 * the CNI program opened there, and closes it after the request. Creating the peer in place takes
 * 0.4 ms; moving it there would hold the node's rtnetlink lock for an RCU barrier, 20 ms and more.
 */
#include "base/err.h"
#include "core/api/action.h"
#include "io/netlink/rtnl.h"

/* Settings of each host end, from the start, and restored when another program changes them. */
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
/* Of a host end whose pod has IPv6. Without it the node could neither ask for the pod's MAC nor
 * answer for the gateway: proxy_ndp cannot be set by netlink. */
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
int pods_wire(const struct pods_sockets *sockets, const struct wire_pod *pod, int netns_fd,
	      int route_fd, struct err *err);

/* 0: rtnl_find_link finds none, or fails. */
uint32_t pods_link_number(struct netlink *route, const char *name);
/* The number of a host end, also after another program renamed it; 0: there is none. The kernel
 * does not reuse numbers, unlike names. */
uint32_t pods_ifindex(struct netlink *route, const char *host_if);

/* Removes a host end, and with it the pod's end; a missing one is success. Blocks for 15 to 30 ms
 * (an RCU barrier). Barriers overlap: call it from as many workers as there may be removals at once
 * (UV_THREADPOOL_SIZE=32; libuv's default of 4 is slow). Opens its own socket. The link is gone,
 * and its name free, before this returns: see kernel_news.gone. */
int pods_unwire(const char *host_if, struct err *err);
/* The same, but only for the link with this number: a newer link with the same name stays. host_if
 * is for messages only. */
int pods_unwire_link(uint32_t ifindex, const char *host_if, struct err *err);
