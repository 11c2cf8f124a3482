/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * This folder converts between netlink messages and plain structs. rtnl.c handles links, addresses,
 * routes and neighbours; wg.c and conntrack.c handle WireGuard and conntrack; host.c reads facts
 * about the machine. Deciding which objects should exist is left to dataplane/.
 *
 * netlink.c provides the sockets, batched requests and dumps. The kernel handles rtnetlink and
 * nfnetlink requests inside sendmsg(), so all replies are already queued when that call returns. We
 * therefore never wait for a reply: a missing one was lost to a queue overflow. The event loop and
 * each worker thread use separate sockets.
 */
#include <endian.h>
#include <libmnl/libmnl.h>
#include <linux/ip.h>
#include <linux/rtnetlink.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/types.h>

#include "base/bitmap.h"
#include "base/bytes.h"
#include "base/err.h"
#include "core/api/action.h"
#include "core/api/event.h"
#include "core/api/k8s_objects.h"
#include "core/api/transport.h"
#include "core/api/types.h"

/* ---- netlink sockets (netlink.c) */

struct netlink {
	int fd; /* the socket, or -1 if it is closed */
	bool owned;
	/* The socket's netlink address. Notifications about changes made through this socket carry
	 * it, which lets us tell them from other programs' changes. */
	uint32_t portid;
	uint32_t seq;
	/* If `stepwise` is set, a dump pauses after each datagram and returns -EINPROGRESS, so that
	 * the caller can do other work during a long dump. Repeat the call to continue. */
	bool stepwise, paused;
	uint8_t *buffer; /* holds the last datagram received */
};

#define NETLINK_CLOSED ((struct netlink){ .fd = -1 })

/* Opens a socket. `protocol` is NETLINK_ROUTE, NETLINK_NETFILTER or NETLINK_GENERIC. */
int netlink_open(struct netlink *nl, int protocol, struct err *err);

/* Subscribes the socket to the notifications of these netlink multicast groups. */
int netlink_subscribe(struct netlink *nl, size_t n, const int *groups, struct err *err);

/* Attaches a filter that drops notifications about changes made through the socket `portid`.
 * Attaching it may fail, so the reader must still be prepared to skip them. */
void netlink_ignore(struct netlink *nl, uint32_t portid);

/* Receives one datagram into nl->buffer without waiting, and returns its length. Returns 0 if none
 * is queued, -ENOBUFS if the socket's queue has overflowed, or another negative errno. */
ssize_t netlink_receive(struct netlink *nl);

/* Iterates over the messages queued on a socket. The caller sets `nl` and `budget`. */
struct netlink_cursor {
	struct netlink *nl;
	/* How many more datagrams may be read; negative if this limit ended the iteration. */
	int budget;
	int error; /* the last errno, or 0; an error means that messages were lost */
	const struct nlmsghdr *message;
	int left; /* bytes from `message` to the end of its datagram */
};

/* Moves cursor->message to the next message. Returns false if the socket's queue is empty, the
 * budget is used up, or a read fails. A queue overflow (ENOBUFS) is recorded in cursor->error, but
 * does not end the iteration. */
bool netlink_next(struct netlink_cursor *cursor);

bool netlink_is_route(int fd);
/* Wraps a socket that another process opened, possibly in another network namespace. The caller
 * keeps ownership of `fd`. Accepts only rtnetlink sockets, and discards any queued messages. */
int netlink_borrow(struct netlink *nl, int fd, struct err *err);

void netlink_close(struct netlink *nl);

/* Gets the inode number of the socket's network namespace. Needs CAP_NET_ADMIN. */
int netlink_namespace(const struct netlink *nl, uint64_t *ret_inode, struct err *err);

/* ---- sending requests in batches */

/* Describes a message's object for an error text, such as "route 10.32.4.0/26". It is called only
 * if the kernel rejects the message, so `object` must remain valid until the batch has run. */
typedef void (*netlink_name)(const void *object, char *text, size_t size);

/* A netlink_name for an object that is simply its name as a string. */
void netlink_name_text(const void *object, char *text, size_t size);

struct netlink_item;

/* A list of requests to send together. To create one, set `nl` and zero the rest. */
struct netlink_batch {
	struct netlink *nl;
	/* The batch is an nfnetlink transaction. It is sent as one datagram of any size, and its
	 * first and last messages mark the beginning and the end. */
	bool whole;
	uint8_t *data;
	size_t cap;
	size_t n, cap_items;
	struct netlink_item *items; /* the offset, description and result of each message */
	uint32_t failed;            /* how many messages the kernel rejected in the last run */
};

void netlink_batch_done(struct netlink_batch *batch);
size_t netlink_batch_bytes(const struct netlink_batch *batch);

/* Appends a message and returns it. Until the next call, the caller can fill it using libmnl, up to
 * NETLINK_MESSAGE_MAX bytes. `extra` is the size of the family header, which is zeroed and
 * available at mnl_nlmsg_get_payload(). NLM_F_REQUEST is added to `flags`. */
#define NETLINK_MESSAGE_MAX 65536
struct nlmsghdr *netlink_batch_add(struct netlink_batch *batch, uint16_t type, uint16_t flags,
				   size_t extra, netlink_name name, const void *object);

/* Treats this errno as success for the most recently added message, such as ENOENT for a
 * deletion. */
void netlink_batch_tolerate(struct netlink_batch *batch, int error);
/* If the last message fails with this errno, report `explanation` instead of the kernel's text. The
 * string is not copied. */
void netlink_batch_explain(struct netlink_batch *batch, int error, const char *explanation);

/* Sends all messages and empties the batch. Unless `whole` is set, they are split into datagrams of
 * at most 64 KiB, and a rejected message does not stop the following ones. Returns 0 or the
 * negative errno of the first failure, which `err` describes ("route 10.32.4.0/26: the kernel's
 * text"). batch->failed counts all failures. */
int netlink_batch_run(struct netlink_batch *batch, struct err *err);

/* Runs the batch and frees it. */
int netlink_batch_finish(struct netlink_batch *batch, struct err *err);
/* Returns the errno with which the kernel rejected message number `index` when the batch was sent,
 * or 0 if it succeeded. This includes errors ignored through netlink_batch_tolerate(). Call it
 * before adding another message, which discards the results. */
int netlink_batch_error(const struct netlink_batch *batch, size_t index);

/* ---- requests and dumps */

typedef void (*netlink_visit)(void *arg, const struct nlmsghdr *message);

/* Sends `request` as a dump and calls `visit` for every reply. If the kernel's table changes
 * meanwhile, the dump is repeated, up to NETLINK_DUMP_TRIES times in all. `restart` is called
 * before each repeat, so that the caller can discard partial results. */
#define NETLINK_DUMP_TRIES 8
int netlink_dump(struct netlink *nl, struct nlmsghdr *request, netlink_visit visit,
		 void (*restart)(void *arg), void *arg, struct err *err);

/* A `restart` callback for netlink_dump() that empties a list. The list's first member must be its
 * item count. */
void netlink_clear_list(void *list);

/* Sends one request and passes the first reply, if any, to `visit`, which may be NULL. All flags in
 * the request are ignored except NLM_F_ECHO. */
int netlink_ask(struct netlink *nl, struct nlmsghdr *request, netlink_visit visit, void *arg,
		struct err *err);
/* Like netlink_ask(), but copies up to `size` bytes of one attribute of the answer, if it is
 * present. `extra` is the size of the family header. */
int netlink_ask_attr(struct netlink *nl, struct nlmsghdr *request, size_t extra, uint16_t type,
		     void *ret, size_t size, struct err *err);
/* Looks up the number of a generic netlink family. */
int netlink_find_family(struct netlink *nl, const char *name, uint16_t *ret, struct err *err);

/* Starts a request in `buffer`, with a zeroed family header of `extra` bytes. */
struct nlmsghdr *netlink_request(void *buffer, uint16_t type, size_t extra);

/* ---- reading and writing message attributes */

/*
 * These helpers read netlink attributes and check their lengths. We trust the kernel, but depending
 * on its version an attribute may be missing, shorter than expected, or unknown to us.
 */

/* Returns the attribute's payload, or an empty result if `attr` is NULL. */
static inline struct bytes attr_bytes(const struct nlattr *attr)
{
	if (!attr)
		return (struct bytes){ 0 };
	return (struct bytes){ mnl_attr_get_payload(attr), mnl_attr_get_payload_len(attr) };
}

/* Fills table[0..n) with the attributes by their type, and with NULL for absent ones. If a type
 * repeats, the last one wins. */
static inline void attr_table_of(const void *data, size_t len, const struct nlattr *table[],
				 size_t n)
{
	const struct nlattr *attr = data;
	int left = (int)len;

	memset(table, 0, n * sizeof(*table));
	while (mnl_attr_ok(attr, left)) {
		uint16_t type = mnl_attr_get_type(attr);

		if (type < n)
			table[type] = attr;
		left -= (int)MNL_ALIGN(attr->nla_len);
		attr = mnl_attr_next(attr);
	}
}

/* Fills `table` with the attributes of a message whose family header has `extra` bytes. */
static inline void attr_table(const struct nlmsghdr *message, size_t extra,
			      const struct nlattr *table[], size_t n)
{
	size_t len = mnl_nlmsg_get_payload_len(message);
	size_t skip = (extra + MNL_ALIGNTO - 1) & ~(size_t)(MNL_ALIGNTO - 1);

	attr_table_of((const char *)mnl_nlmsg_get_payload(message) + skip,
		      len > skip ? len - skip : 0, table, n);
}

/* Fills `table` with the attributes nested in `nest`. If `nest` is NULL, all are absent. */
static inline void attr_nested(const struct nlattr *nest, const struct nlattr *table[], size_t n)
{
	struct bytes payload = attr_bytes(nest);

	attr_table_of(payload.data, payload.len, table, n);
}

/* These look up a single attribute in a message or in a nested attribute, and return NULL if it is
 * absent. To read many attributes, attr_table() is faster. */
const struct nlattr *netlink_attr_find(const struct nlmsghdr *message, size_t extra, uint16_t type);
const struct nlattr *netlink_attr_in(const struct nlattr *nest, uint16_t type);

/* Iterates over the attributes in `nest`. Pass NULL to get the first; returns NULL at the end. */
static inline const struct nlattr *attr_next(const struct nlattr *nest,
					     const struct nlattr *previous)
{
	const struct nlattr *attr = previous ? mnl_attr_next(previous) : mnl_attr_get_payload(nest);
	const char *end = (const char *)mnl_attr_get_payload(nest) + mnl_attr_get_payload_len(nest);

	return mnl_attr_ok(attr, (int)(end - (const char *)attr)) ? attr : NULL;
}

static inline uint8_t attr_u8(const struct nlattr *attr, uint8_t absent)
{
	return attr_bytes(attr).len >= 1 ? mnl_attr_get_u8(attr) : absent;
}

static inline uint16_t attr_u16(const struct nlattr *attr, uint16_t absent)
{
	return attr_bytes(attr).len >= 2 ? mnl_attr_get_u16(attr) : absent;
}

static inline uint32_t attr_u32(const struct nlattr *attr, uint32_t absent)
{
	return attr_bytes(attr).len >= 4 ? mnl_attr_get_u32(attr) : absent;
}

static inline uint64_t attr_u64(const struct nlattr *attr, uint64_t absent)
{
	return attr_bytes(attr).len >= 8 ? mnl_attr_get_u64(attr) : absent;
}

/* These convert from network order, which ports, addresses and all of nftables use. */
static inline uint16_t attr_be16(const struct nlattr *attr, uint16_t absent)
{
	return attr_bytes(attr).len >= 2 ? be16toh(mnl_attr_get_u16(attr)) : absent;
}

static inline uint32_t attr_be32(const struct nlattr *attr, uint32_t absent)
{
	return attr_bytes(attr).len >= 4 ? be32toh(mnl_attr_get_u32(attr)) : absent;
}

static inline uint64_t attr_be64(const struct nlattr *attr, uint64_t absent)
{
	return attr_bytes(attr).len >= 8 ? be64toh(mnl_attr_get_u64(attr)) : absent;
}

/* Copies an attribute of exactly `size` bytes. Otherwise zeroes `out` and returns false. */
static inline bool attr_copy(const struct nlattr *attr, void *out, size_t size)
{
	if (!attr || mnl_attr_get_payload_len(attr) != size) {
		memset(out, 0, size);
		return false;
	}
	memcpy(out, mnl_attr_get_payload(attr), size);
	return true;
}

/* Reads an IPv4 or IPv6 address, depending on the attribute's length. If the attribute is absent,
 * the result has length 0. */
static inline struct ip attr_ip(const struct nlattr *attr)
{
	struct ip ip = { 0 };
	size_t len = attr_bytes(attr).len;

	if ((len == 4 || len == 16) && attr_copy(attr, ip.b, len))
		ip.len = (uint8_t)len;
	return ip;
}

/* Appends an address attribute, unless the address has length 0. */
static inline void attr_put_ip(struct nlmsghdr *message, uint16_t type, const struct ip *ip)
{
	if (ip->len > 0)
		mnl_attr_put(message, type, ip->len, ip->b);
}

/* Copies a string, truncating it if necessary, and adds a NUL. An absent attribute yields "". */
static inline void attr_text(const struct nlattr *attr, char *out, size_t size)
{
	size_t len = attr_bytes(attr).len;

	if (len > size - 1)
		len = size - 1;
	if (len > 0)
		memcpy(out, mnl_attr_get_payload(attr), len);
	memset(out + len, 0, size - len);
}

static inline void attr_put_be32(struct nlmsghdr *message, uint16_t type, uint32_t value)
{
	mnl_attr_put_u32(message, type, htobe32(value));
}

static inline void attr_put_be64(struct nlmsghdr *message, uint16_t type, uint64_t value)
{
	mnl_attr_put_u64(message, type, htobe64(value));
}

/* ---- links, addresses, routes and neighbours (rtnl.c) */

/*
 * Converts between rtnetlink messages and plain structs, for the parts of links, addresses, routes,
 * neighbours and FDB entries that Weft uses. All other code goes through this module, so that each
 * format is handled in one place.
 */

#define RTNL_PROTOCOL_WEFT 87 /* the routing protocol number that marks our routes */
/* We add routes with NLM_F_EXCL, because NLM_F_REPLACE could overwrite another program's route.
 * This text explains the resulting EEXIST. */
#define RTNL_ROUTE_IN_THE_WAY "another program's route to the same destination is in the way"
/* An address for finding the host's default route with a route lookup. It is reserved for
 * documentation (RFC 5737), so a host is unlikely to have a more specific route to it. */
#define RTNL_SOMEWHERE_OUTSIDE 0xc6336401u /* 198.51.100.1 */

struct rtnl_vxlan {
	uint32_t vni, link;
	struct ip local;
	uint16_t port;
	bool learning;
	/* The device has options that Weft never sets, such as a multicast group. We can only get
	 * rid of them by recreating it. */
	bool foreign;
};

#define RTNL_NO_NSID UINT32_MAX

struct rtnl_link {
	uint32_t ifindex, flags, mtu;
	uint32_t carrier_changes; /* how often the carrier has come or gone */
	uint32_t master;          /* ifindex of the bridge or bond that the link belongs to, or 0 */
	uint32_t peer, peer_nsid; /* the ifindex and namespace ID of a veth's other end */
	uint16_t hardware;        /* the hardware type (ARPHRD_...) */
	struct mac mac;
	/* The link's name; for a renamed host veth, its original name. */
	char name[IFNAME_LEN_MAX + 1];
	bool renamed; /* another program has renamed the link, so `name` is not its current name */
	char kind[IFNAME_LEN_MAX + 1]; /* the link type, such as "veth", or "" for hardware */
	char qdisc[IFNAME_LEN_MAX + 1];
	char alias[256];
	bool has_inet;
	/* The link's IPv4 sysctls, indexed by IPV4_DEVCONF_... */
	uint32_t inet[IPV4_DEVCONF_ROUTE_LOCALNET + 1];
	bool has_inet6, ipv6_is_on; /* whether the link supports IPv6, and has it enabled */
	uint8_t addr_gen_mode;
	uint32_t mtu6; /* the IPv6 MTU, which a router advertisement can lower; 0 without IPv6 */
	struct rtnl_vxlan vxlan;
};

struct rtnl_address {
	uint32_t ifindex;
	struct ip ip;
	uint8_t len, scope;
	uint8_t flags; /* the address flags (IFA_F_...) */
};

struct rtnl_route {
	/* The destination; dst.ip.len gives the family, even for a default route. */
	struct ip_prefix dst;
	uint32_t metric;
	uint8_t type, scope, protocol, tos;
	uint32_t table; /* the routing table; when writing, 0 means the main table */
	uint32_t oif;
	struct ip via, src; /* the gateway and the preferred source; either may be empty */
	uint32_t mtu;       /* the route's MTU, or 0 to use the device's */
	bool onlink;
	/* The route was read from the kernel and has attributes that Weft never sets, such as
	 * multiple next hops. It therefore differs from any route that we want. */
	bool more;
};

/* A neighbour entry (AF_INET or AF_INET6, uses `ip`) or an FDB entry (AF_BRIDGE, uses `dst`). */
struct rtnl_neigh {
	uint8_t family, flags;
	/* Identifies the program that added the entry (NDA_PROTOCOL). When pod traffic is routed
	 * without a tunnel, we add neighbour entries on the host's own interface, and set this
	 * field to tell them from the host's entries. We leave it 0 otherwise. */
	uint8_t protocol;
	uint16_t state;
	uint32_t ifindex;
	struct ip ip, dst;
	struct mac mac;
	bool more; /* the FDB entry has its own port, VNI or device, which Weft never sets */
};

struct rtnl_neigh rtnl_permanent_neigh(uint32_t ifindex, struct ip ip, struct mac mac);

/* Each of these decodes one rtnetlink message into *ret. It returns false if the message is about
 * another kind of object, or an address family that we do not handle. */
bool rtnl_read_link(const struct nlmsghdr *message, struct rtnl_link *ret);
bool rtnl_read_address(const struct nlmsghdr *message, struct rtnl_address *ret);
bool rtnl_read_route(const struct nlmsghdr *message, struct rtnl_route *ret);
bool rtnl_read_neigh(const struct nlmsghdr *message, struct rtnl_neigh *ret);

/* Returns true if the name has the form of a host veth: "wf" followed by 12 hex digits. */
bool rtnl_is_host_veth(const char *name);
/* Returns TRANSPORT_WG for Weft's WireGuard device, and TRANSPORT_TUNNEL for any other link. */
enum transport rtnl_transport_of(const struct rtnl_link *link);

/* Each of these appends one message to the batch. `type` is RTM_NEW... or RTM_DEL... */
struct nlmsghdr *rtnl_put_address(struct netlink_batch *batch, uint16_t type,
				  const struct rtnl_address *address, netlink_name name,
				  const void *object);
void rtnl_put_route(struct netlink_batch *batch, uint16_t type, uint16_t flags,
		    const struct rtnl_route *route, netlink_name name, const void *object);
void rtnl_put_neigh(struct netlink_batch *batch, uint16_t type, const struct rtnl_neigh *neigh,
		    netlink_name name, const void *object);

/* Appends an ip rule that routes packets from `source` by `table`. The caller may add
 * conditions. */
struct nlmsghdr *rtnl_put_rule(struct netlink_batch *batch, uint16_t type, struct ip_prefix source,
			       uint32_t table, uint32_t priority);
/* Tunes neighbour resolution on one link. If unicast probes go unanswered, as they do after a pod
 * changes its MAC, the kernel will retry by multicast before giving up. For ARP, entries also stay
 * reachable for about `trust_ms`, and proxy ARP answers without a delay. */
void rtnl_put_neigh_parms(struct netlink_batch *batch, uint8_t family, uint32_t ifindex,
			  uint64_t trust_ms, netlink_name name, const void *object);

/* Appends a message about a link, to which the caller may add attributes. If ifindex is 0, the link
 * is addressed by name, and RTM_NEWLINK creates it. `change` selects the bits of `flags` to apply.
 * `label` describes the request in error messages, and is not copied. */
struct nlmsghdr *rtnl_put_link(struct netlink_batch *batch, uint16_t type, uint32_t ifindex,
			       const char *name, uint32_t flags, uint32_t change,
			       const char *label);

/* One IPv4 sysctl of a device. */
struct rtnl_setting {
	uint32_t number; /* which sysctl to set (IPV4_DEVCONF_...) */
	uint32_t value;
};

/* Adds per-device IPv4 sysctls to a message from rtnl_put_link(). We set them over netlink because
 * /proc/sys is read-only in a container. With `quiet`, the kernel generates no IPv6 address on the
 * link. */
void rtnl_put_settings(struct nlmsghdr *message, size_t n, const struct rtnl_setting *settings,
		       bool quiet);

/* Works like `ip route get`. Returns -ENETUNREACH or -EHOSTUNREACH if there is no route. */
int rtnl_find_route(struct netlink *nl, struct ip ip, struct rtnl_route *ret, struct err *err);
/* Works like `ip route get fibmatch`: returns the routing table entry that matches. */
int rtnl_match_route(struct netlink *nl, struct ip ip, struct rtnl_route *ret, struct err *err);
/* Looks up the route of a packet with this firewall mark that arrives on `iif`, or that the host
 * sends if `iif` is 0. Fails if the kernel would not forward it. */
int rtnl_route_flow(struct netlink *nl, const struct flow *flow, uint32_t iif, uint32_t mark,
		    struct rtnl_route *ret, struct err *err);

/* Reads a link by name. Returns -ENODEV if there is none. After any failure, *ret is zeroed. */
int rtnl_get_link(struct netlink *nl, const char *name, struct rtnl_link *ret, struct err *err);
/* Returns false if no link has this index, or if the request fails. */
bool rtnl_get_link_at(struct netlink *nl, uint32_t ifindex, struct rtnl_link *ret);
/* Sets *ret to the link's index, or to 0 if no link has this name. Prefer this to SIOCGIFINDEX and
 * if_nametoindex(), which run modprobe and wait for it if the link is missing (dev_load). */
int rtnl_find_link(struct netlink *nl, const char *name, uint32_t *ret, struct err *err);
/* Reads a link's byte counters. Returns false if the link does not exist. */
bool rtnl_count_bytes(struct netlink *nl, uint32_t ifindex, uint64_t *ret_received,
		      uint64_t *ret_sent);

/* Works like netlink_dump() for RTM_GETLINK, RTM_GETADDR, RTM_GETROUTE or RTM_GETNEIGH. Pass
 * AF_UNSPEC for both IPv4 and IPv6, or AF_BRIDGE with RTM_GETNEIGH for FDB entries. A non-zero
 * `only` restricts routes to that protocol, or FDB entries to that ifindex. */
int rtnl_dump(struct netlink *nl, uint16_t type, uint8_t family, uint32_t only, netlink_visit visit,
	      void (*restart)(void *), void *arg, struct err *err);

struct rtnl_links {
	size_t n, cap; /* netlink_clear_list() requires `n` to be the first member */
	struct rtnl_link *items;
};

struct rtnl_addresses {
	size_t n, cap; /* netlink_clear_list() requires `n` to be the first member */
	struct rtnl_address *items;
};

/* These replace the list's contents with a fresh dump. The caller frees `items`, even on
 * failure. */
int rtnl_list_links(struct netlink *nl, struct rtnl_links *list, struct err *err);
int rtnl_list_addresses(struct netlink *nl, struct rtnl_addresses *list, struct err *err);
/* These two return NULL if the list has no such link. */
const struct rtnl_link *rtnl_link_at(const struct rtnl_links *list, uint32_t ifindex);
const struct rtnl_link *rtnl_link_named(const struct rtnl_links *list, const char *name);

/* ---- traffic control */

/* Fills the message's struct tcmsg, and returns the message. */
struct nlmsghdr *rtnl_tc_address(struct nlmsghdr *message, uint32_t ifindex, uint32_t parent,
				 uint32_t handle, uint32_t info);

/* Adds a clsact qdisc, unless the link already has a clsact or ingress qdisc. We prefer clsact
 * because it lets other programs add egress filters too. */
void rtnl_put_clsact(struct netlink_batch *batch, uint32_t ifindex);

/* The following functions (tc.c) manage the ingress filters of a link. */

struct tc_u32_key;

/* Starts a u32 filter that matches `key`, or every frame if `key` is NULL. Matching frames skip all
 * later filters. The caller may add actions, and must close the nested attribute *ret_options. */
struct nlmsghdr *tc_put_u32(struct netlink_batch *batch, uint32_t ifindex, uint16_t priority,
			    const struct tc_u32_key *key, struct nlattr **ret_options);
/* Adds a filter that redirects every frame to the egress of link `to`. */
void tc_put_redirect(struct netlink_batch *batch, uint32_t ifindex, uint16_t priority, uint32_t to);
void tc_put_removal(struct netlink_batch *batch, uint32_t ifindex, uint16_t priority);
int tc_read_filters(struct netlink *route, uint32_t ifindex, netlink_visit visit, void *arg,
		    struct err *err);

/* ---- WireGuard devices (wg.c) */

/*
 * Reads and changes the keys and peers of WireGuard devices over generic netlink
 * (linux/wireguard.h). The devices themselves are created through rtnl.c. Error messages never
 * contain a WireGuard key, so they are safe to log.
 */

struct wg_socket {
	struct netlink nl;
	uint16_t family;
};

/* A WireGuard peer, or one of its allowed IP prefixes. */
struct wg_entry {
	struct wg_pk pk;
	struct ip_prefix allowed; /* the allowed prefix; empty if the entry is the peer itself */
	struct ip dst;
	uint16_t port;
	uint16_t keepalive_s;
	/* The Unix time of the last handshake with the peer, or 0. wg_read() sets this. */
	uint32_t handshake_s;
	/* wg_read() sets this if the peer has a preshared key, which Weft never configures. */
	bool preshared;
	bool handshake; /* makes wg_write_peers() start a handshake with the peer */
	bool remove;    /* makes wg_write_peers() remove the peer and its prefixes */
};

struct wg_device {
	uint8_t secret_key[32];
	uint16_t port;
};

/* Opens the socket if necessary, and looks up WireGuard's generic netlink family ID. The ID exists
 * only while the module is loaded, and changes when it is reloaded. */
int wg_connect(struct wg_socket *wg, struct err *err);

typedef void (*wg_visit)(void *arg, const struct wg_entry *entry);

/* Reads the device, and calls `visit` for each peer and allowed prefix. If the dump has to be
 * repeated, `restart` is called first so that the caller can discard partial results. */
int wg_read(struct wg_socket *wg, uint32_t ifindex, struct wg_device *ret, wg_visit visit,
	    void (*restart)(void *), void *arg, struct err *err);
bool wg_device_is(const struct wg_device *have, const struct want_wg_device *want);
/* Sets the WireGuard device's private key and UDP port. Existing sessions with peers survive if the
 * key does not change. */
int wg_write_device(struct wg_socket *wg, uint32_t ifindex, const struct want_wg_device *want,
		    struct err *err);

/* Removes all peers. Call this before deleting a device, which otherwise waits for one RCU grace
 * period per peer and takes minutes with 10,000 peers. This request holds the RTNL lock, under
 * which the kernel expedites those waits. */
int wg_remove_peers(struct wg_socket *wg, uint32_t ifindex, struct err *err);

/* Adds, updates or removes WireGuard peers and their allowed prefixes. One call sends only as many
 * entries as fit into a netlink message, and sets *ret_n to their number, even on failure. If a
 * prefix already belongs to another peer, the kernel reassigns it. */
int wg_write_peers(struct wg_socket *wg, uint32_t ifindex, size_t n, const struct wg_entry *entries,
		   size_t *ret_n, struct err *err);

/* ---- lists of host ports (port_mapping.c) */

/* Maps a host port on one of the node's addresses to a pod's port. Each mapping becomes an
 * element of an nftables map. */

struct port_mapping {
	struct ip ip, pod_ip; /* the node's and the pod's address, in the same family */
	uint8_t protocol;
	uint16_t port, pod_port;
	/* Only dataplane/hostport.c sets the remaining fields. */
	/* If mappings share an address, protocol and port, the lowest rank wins. A port that is
	 * on one specific address has a lower rank than one that is on all addresses. */
	uint8_t rank;
	/* The port has just been mapped. Earlier flows to it bypass the DNAT, and their
	 * conntrack entries have yet to be deleted. */
	bool is_new;
};

struct port_mappings {
	size_t n, cap;
	struct port_mapping *items; /* the mappings, which port_mappings_done() frees */
};

/* Sorts the list, and keeps one mapping for each key: address, protocol and port. */
void port_mappings_sort(struct port_mappings *mappings);
/* Searches a sorted list for the mapping with the same node address, protocol and port as `key`.
 * Returns NULL if there is none. */
const struct port_mapping *port_mappings_find(const struct port_mappings *mappings,
					      const struct port_mapping *key);
/* Like port_mappings_find(), but the pod's address and port must match too. */
const struct port_mapping *port_mappings_find_same(const struct port_mappings *mappings,
						   const struct port_mapping *mapping);
void port_mappings_done(struct port_mappings *mappings);

/* ---- the connection tracking table (conntrack.c) */

/*
 * Deletes the conntrack entries of freed addresses. Otherwise the next pod to get such an address
 * would inherit the previous pod's NAT mappings, and would pass firewalls as "established".
 * daemon/conntrack.c calls this on a worker thread, because the whole table must be read.
 */

struct conntrack_address {
	uint32_t ip;
	/* The address belongs to a pod on another node, which may still be running. We then delete
	 * only connectionless flows (not TCP or SCTP) in which it is the server. That is harmless,
	 * because the client's next packet recreates the entry. */
	bool remote;
	/* Another thread sets this if a new pod gets the address while we are still scanning. We
	 * then stop deleting its entries, because they may be the new pod's connections. */
	atomic_bool reused;
};

/* Describes other nodes' address blocks whose routes have just switched to WireGuard. WireGuard
 * drops packets whose source is outside the pod range, so flows from such sources now need SNAT.
 * NAT is only set up for new conntrack entries, so these flows would hang unless we deleted their
 * entries. */
struct conntrack_moves {
	size_t n, cap;
	/* Ranges of adjacent blocks, sorted and disjoint; this struct owns the array. */
	struct prefix *runs;
	struct prefix range;
	struct prefix48 prefix6;
};

/* Records which pods may be the server of a connectionless flow such as UDP, with flags that are
 * indexed by the low bits of the pod's address. When a pod on another node is deleted, we remove
 * only such flows from conntrack. If that pod's flag is not set, there is nothing to remove, and we
 * can skip the slow scan of the conntrack table. */
enum { ASKED_ADDRESSES = 8192 };
struct conntrack_asked {
	struct prefix range; /* the pod range, which the caller sets */
	bool by_address[ASKED_ADDRESSES];
};

/* The addresses and ports of one direction of a flow, before this node applies any NAT. */
struct conntrack_tuple {
	struct ip ip, to_ip;
	uint16_t port, to_port;
	uint8_t protocol;
};

struct conntrack_entry {
	struct conntrack_tuple client, server;
	bool is_visit, is_exit; /* it has CT_LABEL_VISIT, or CT_LABEL_EXIT */
};

/* Names further entries to delete. `is_stale` may be NULL. */
struct conntrack_judge {
	bool (*is_stale)(void *arg, const struct conntrack_entry *entry);
	void *arg;
};

/* Deletes three kinds of stale conntrack entry: flows of the freed pod `addresses` (including IPv6
 * if `prefix6` is set), flows to newly mapped `ports` that lack DNAT, and flows that need SNAT
 * because their route has switched to WireGuard (`moves`). `addresses` and `ports` must be sorted.
 * The scan also marks in `asked` each pod that is the server of a connectionless flow. Returns 0 or
 * a negative errno. */
int conntrack_purge(size_t n, const struct conntrack_address *addresses, struct prefix48 prefix6,
		    const struct port_mappings *ports, const struct conntrack_moves *moves,
		    struct conntrack_judge judge, struct conntrack_asked *asked, struct err *err);

/* Whether the server of this IPv4 flow has answered, and with TCP, whether the client has heard it.
 * Returns 1 or 0, or a negative errno if conntrack cannot be asked. */
int conntrack_is_answered(struct netlink *netfilter, const struct conntrack_tuple *client);

struct conntrack_flows {
	size_t n, cap;
	struct flow *items; /* the flows; the caller frees the array, even after a failure */
	size_t n_left_out;
};

/* Collects the established connections to or from the pod range, with one entry for each
 * combination of client, server, protocol and port. */
int conntrack_running(struct prefix range, struct conntrack_flows *flows, struct err *err);
/* Finds the pods and the visitor with the most conntrack entries. Reads the whole table. */
void conntrack_top_users(struct prefix range, struct prefix48 prefix6,
			 struct conntrack_user ret[static CONNTRACK_USERS],
			 struct conntrack_visitor *ret_visitor);

/* ---- facts about the host (host.c, host_range.c) */

/*
 * Reads facts about the host: which address and device carry the tunnel, whether the host's routes
 * overlap the pod range, and the IDs of the current boot and network namespace. The agent calls
 * these functions at startup, and when addresses or links change. They change nothing on the host.
 * If a fact is unavailable, the caller decides how to proceed.
 */

struct underlay_config {
	struct ip node_ip, advertise; /* the addresses given in the agent's settings, if any */
	const char *iface;            /* the value of --iface, or NULL or "" if it is not set */
	/* The address in this node's Kubernetes Node object, if any. We use it only if it is
	 * assigned to a local interface. */
	struct ip of_node;
	size_t n_peers;
	const struct endpoint *peers; /* the addresses of other nodes, as far as they are known */
	/* The address family of our last connections to other nodes, as an address length: 4 for
	 * IPv4, 16 for IPv6, or 0 if unknown. */
	uint8_t last_ip_len;
	struct ip present;   /* the underlay address currently in use, if any */
	struct prefix range; /* the pod range, which the underlay must avoid; length 0 if unknown */
};

/* Returns the underlay's address length (4 or 16), or 0 if either family will do. In order of
 * precedence, the family comes from the settings, the Kubernetes Node, the other nodes' addresses
 * (IPv4 if any has it) and our most recent connections to them. A node that loses its address
 * therefore waits for it to return, rather than switching to the other family. */
uint8_t host_family(const struct underlay_config *config);

/* Chooses the underlay address and always fills in *ret. ret->text explains the choice to the user.
 * If there is no usable address, ret->have is false and the text says why. */
void host_underlay(struct netlink *nl, const struct underlay_config *config, struct underlay *ret);

/* Returns true if this is one of Weft's VXLAN or WireGuard devices. */
bool host_is_tunnel(const struct rtnl_link *link);

/* Checks the pod range `range` for conflicts. Fails with -EEXIST if another program's route or
 * address lies inside it. */
int host_range_overlap(struct netlink *nl, struct ip_prefix range, struct err *err);
/* A stricter host_range_overlap(), for a pod range that this host is about to start using. It also
 * fails if the range contains one of the host's gateways or DNS servers, or the remote end of a TCP
 * connection. Routing the range to pods would make those machines unreachable. */
int host_range_check(struct netlink *nl, struct prefix range, struct err *err);
/* Returns the name of the pod network that has made this link, such as "flannel", or NULL. */
const char *host_range_network_of(const struct rtnl_link *link);
/* Returns the name of another pod network that has routes inside the range, or NULL. */
const char *host_range_find_rival(struct netlink *nl, struct prefix range);
/* Suggests another pod range that passes this check. Its length is 0 if there is none. */
struct prefix host_range_find_free(struct netlink *nl, struct prefix rejected);

struct host_facts {
	/* Identifies the network namespace, but only until the next reboot. It is 0 on kernels
	 * before 5.14. */
	uint64_t netns_cookie;
	char boot_id[40]; /* the kernel's random ID for this boot, or "" if unavailable */
};

void host_facts(struct netlink *nl, struct host_facts *ret);
/* Returns the first number in the file's first line, or `absent` if the file is empty or cannot be
 * read. */
long host_read_number(const char *path, long absent);

/* Reads the sysctl net.ipv4.ip_forward. Weft enables forwarding only on individual devices, so if
 * this global switch is on, something else on the host needs it, such as a container engine or a
 * VPN. */
int host_read_ip_forward(struct netlink *nl, uint32_t *ret, struct err *err);

/* The resources that this process uses. */
struct host_usage {
	uint64_t cpu_us;
	uint64_t resident_bytes; /* the resident set size, or 0 if /proc cannot be read */
};

struct host_usage host_usage(void);
/* Adds the ports at which a program listens for other hosts. */
void host_list_servers(const char *protocol, struct bitmap *ports);
/* Sets `err` to a message about who is using the port. `protocol` is "tcp" or "udp". */
void host_port_taken(const char *protocol, uint16_t port, struct err *err);

/* Checks whether `path`, or its nearest existing parent, is on tmpfs or ramfs. The agent's list of
 * attached pods belongs on such a file system, because it must not survive a reboot. */
int host_is_memory(const char *path, bool *ret, struct err *err);

/* Returns true if the kernel supports IPv6. */
bool host_has_ipv6(void);

/* ---- checking that the host's sysctls allow IPv6 for pods */

/*
 * Checks whether the host's sysctls allow pods to use IPv6 (decisions.md 2). dataplane/dataplane.c
 * calls this whenever it synchronises the kernel's links and routes.
 *
 * Weft does not change these sysctls. Netlink cannot set them, /proc/sys is read-only for the
 * agent, and enabling forwarding would make the kernel drop default routes learnt from router
 * advertisements.
 */

/* Sets *ret to the reason why pods cannot use IPv6, or clears it if they can. `disabled_on` is the
 * name of a Weft link that has disable_ipv6 set, or "". */
void host_check_ipv6(struct netlink *route, const char *disabled_on, struct hint *ret);
