/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Converts rtnetlink messages to plain structs and back: links, addresses, routes, neighbours and
 * forwarding entries, as far as Weft uses them. All code that reads or
 * changes these in the kernel uses this module, so that each format has one place.
 */
#include <linux/ip.h>
#include <linux/rtnetlink.h>

#include "core/api/action.h"
#include "io/netlink/netlink.h"

#define RTNL_PROTOCOL_WEFT 87 /* routes with it are ours */
/* NLM_F_REPLACE would also replace another program's route. So we add routes with NLM_F_EXCL, and
 * explain EEXIST with this text. */
#define RTNL_ROUTE_IN_THE_WAY "another program's route to the same destination is in the way"
/* An address for documentation (RFC 5737): its route is the default route. */
#define RTNL_SOMEWHERE_OUTSIDE 0xc6336401u /* 198.51.100.1 */

struct rtnl_vxlan {
	uint32_t vni, link;
	struct ip local;
	uint16_t port;
	bool learning;
	bool foreign; /* it has modes that we never set and cannot change */
};

#define RTNL_NO_NSID UINT32_MAX

struct rtnl_link {
	uint32_t ifindex, flags, mtu;
	uint32_t master;          /* the bridge or bond that it is a port of; 0: none */
	uint32_t peer, peer_nsid; /* a veth's other end, and the id of its namespace */
	uint16_t hardware;        /* ARPHRD_... */
	struct mac mac;
	char name[IFNAME_LEN_MAX + 1]; /* for our links, the name that we gave them */
	bool renamed;                  /* it has another name now */
	char kind[IFNAME_LEN_MAX + 1]; /* "vxlan", "veth"; "" for hardware */
	char alias[256];
	bool has_inet;
	uint32_t inet[IPV4_DEVCONF_ROUTE_LOCALNET + 1]; /* indexed by IPV4_DEVCONF_... */
	bool has_inet6, ipv6_is_on;                     /* on: it can have addresses and routes */
	uint8_t addr_gen_mode;
	uint32_t mtu6; /* a router's advertisement may set it below `mtu`; 0: no IPv6 */
	struct rtnl_vxlan vxlan;
};

struct rtnl_address {
	uint32_t ifindex;
	struct ip ip;
	uint8_t len, scope;
	uint8_t flags; /* IFA_F_... */
};

struct rtnl_route {
	struct ip_prefix dst; /* its address has a family, also in a default route */
	uint32_t metric;
	uint8_t type, scope, protocol, tos;
	uint32_t table; /* when writing, 0 means the main table */
	uint32_t oif;
	struct ip via, src; /* or none */
	uint32_t mtu;       /* 0: its device's */
	bool onlink;
	bool more; /* when read: it has attributes that we never set */
};

/* A neighbour (family AF_INET or AF_INET6: ip) or a forwarding entry (AF_BRIDGE: dst). */
struct rtnl_neigh {
	uint8_t family, flags;
	uint8_t protocol; /* marks our entries on the host's NIC; otherwise 0 */
	uint16_t state;
	uint32_t ifindex;
	struct ip ip, dst;
	struct mac mac;
	bool more; /* when read: it has attributes that we never set */
};

struct rtnl_neigh rtnl_permanent_neigh(uint32_t ifindex, struct ip ip, struct mac mac);

/* Each decodes one message. It returns false for another type of message or another family. */
bool rtnl_read_link(const struct nlmsghdr *message, struct rtnl_link *ret);
bool rtnl_read_address(const struct nlmsghdr *message, struct rtnl_address *ret);
bool rtnl_read_route(const struct nlmsghdr *message, struct rtnl_route *ret);
bool rtnl_read_neigh(const struct nlmsghdr *message, struct rtnl_neigh *ret);

/* Is it the name of a host veth: "wf" and 12 hex digits? */
bool rtnl_is_host_veth(const char *name);
/* TRANSPORT_TUNNEL for any link but Weft's two WireGuard devices. */
enum transport rtnl_transport_of(const struct rtnl_link *link);

/* Each appends one message. type: RTM_NEW... or RTM_DEL... */
void rtnl_put_address(struct netlink_batch *batch, uint16_t type,
		      const struct rtnl_address *address, netlink_name name, const void *object);
void rtnl_put_route(struct netlink_batch *batch, uint16_t type, uint16_t flags,
		    const struct rtnl_route *route, netlink_name name, const void *object);
void rtnl_put_neigh(struct netlink_batch *batch, uint16_t type, const struct rtnl_neigh *neigh,
		    netlink_name name, const void *object);

/* Makes this link probe by multicast before it gives a neighbour up. For ARP, it also sets the
 * reachable time to `trust_ms` and the proxy delay to 0. */
void rtnl_put_neigh_parms(struct netlink_batch *batch, uint8_t family, uint32_t ifindex,
			  uint64_t trust_ms, netlink_name name, const void *object);

/* Appends a message about a link, to which the caller may add attributes. If ifindex is 0, the link
 * is addressed by name, and RTM_NEWLINK creates it. `change` selects the bits of `flags` to apply.
 * The borrowed label names the message if it fails. */
struct nlmsghdr *rtnl_put_link(struct netlink_batch *batch, uint16_t type, uint32_t ifindex,
			       const char *name, uint32_t flags, uint32_t change,
			       const char *label);

/* One IPv4 sysctl of a device. */
struct rtnl_setting {
	uint32_t number; /* IPV4_DEVCONF_... */
	uint32_t value;
};

/* Sets sysctls over netlink, because /proc/sys is read-only in a container. With `quiet`, the
 * kernel generates no IPv6 address on the link. */
void rtnl_put_settings(struct nlmsghdr *message, size_t n, const struct rtnl_setting *settings,
		       bool quiet);

/* Works like `ip route get`. Returns -ENETUNREACH or -EHOSTUNREACH if there is no route. */
int rtnl_find_route(struct netlink *nl, struct ip ip, struct rtnl_route *ret, struct err *err);
/* Works like `ip route get fibmatch`: returns the matching route as its table has it. */
int rtnl_match_route(struct netlink *nl, struct ip ip, struct rtnl_route *ret, struct err *err);
/* Looks up the route of a packet that arrives on `iif`. Fails if the kernel would not forward
 * it. */
int rtnl_route_flow(struct netlink *nl, const struct flow *flow, uint32_t iif,
		    struct rtnl_route *ret, struct err *err);

/* -ENODEV: no link has this name. After any failure *ret is zero. */
int rtnl_get_link(struct netlink *nl, const char *name, struct rtnl_link *ret, struct err *err);
/* Returns false if no link has this index, or if the request fails. */
bool rtnl_get_link_at(struct netlink *nl, uint32_t ifindex, struct rtnl_link *ret);
/* Sets *ret to the link's index, or to 0 if no link has this name. For a missing link, SIOCGIFINDEX
 * and if_nametoindex() would run modprobe and wait for it (dev_load). */
int rtnl_find_link(struct netlink *nl, const char *name, uint32_t *ret, struct err *err);
/* Returns false if there is no such link. */
bool rtnl_count_bytes(struct netlink *nl, uint32_t ifindex, uint64_t *ret_received,
		      uint64_t *ret_sent);

/* Works like netlink_dump() for RTM_GETLINK, RTM_GETADDR, RTM_GETROUTE or RTM_GETNEIGH. AF_UNSPEC
 * stands for IPv4 and IPv6, and the neighbours of AF_BRIDGE are the forwarding entries. Unless it
 * is 0, `only` selects the routes of one protocol, or the forwarding entries of one ifindex. */
int rtnl_dump(struct netlink *nl, uint16_t type, uint8_t family, uint32_t only, netlink_visit visit,
	      void (*restart)(void *), void *arg, struct err *err);

struct rtnl_links {
	size_t n, cap; /* `n` comes first, for netlink_clear_list() */
	struct rtnl_link *items;
};

struct rtnl_addresses {
	size_t n, cap; /* `n` comes first, for netlink_clear_list() */
	struct rtnl_address *items;
};

/* These two replace the content of a list. The caller frees its items, also after a failure. */
int rtnl_list_links(struct netlink *nl, struct rtnl_links *list, struct err *err);
int rtnl_list_addresses(struct netlink *nl, struct rtnl_addresses *list, struct err *err);
/* These two return NULL if the list has no such link. */
const struct rtnl_link *rtnl_link_at(const struct rtnl_links *list, uint32_t ifindex);
const struct rtnl_link *rtnl_link_named(const struct rtnl_links *list, const char *name);

/* ---- traffic control */

/* Fills the message's struct tcmsg, and returns the message. */
struct nlmsghdr *tc_address(struct nlmsghdr *message, uint32_t ifindex, uint32_t parent,
			    uint32_t handle, uint32_t info);

/* Adds the qdisc clsact, which unlike `ingress` can hold other programs' filters in both
 * directions. If the link has either qdisc already, that one stays. */
void tc_put_clsact(struct netlink_batch *batch, uint32_t ifindex);
