/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * This folder converts between netlink messages and plain structs: rtnl.c for links, addresses,
 * routes and neighbours, wg.c and conntrack.c for their families. host.c answers questions
 * about the machine. Which objects should exist is not known here, but in dataplane/.
 *
 * Netlink access to the kernel: one blocking socket, batches of requests, and dumps.
 *
 * The kernel handles rtnetlink and nfnetlink requests inside sendmsg(), so every answer is queued
 * when it returns. Nothing here waits: a missing answer is lost (the queue overflowed), not late.
 * Used by the loop's thread, and by the workers that remove host veths, each with its own socket.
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

/* ---- netlink.c */

struct netlink {
	int fd; /* -1: closed */
	bool owned;
	uint32_t portid; /* notifications about our own changes carry this number */
	uint32_t seq;
	/* With `stepwise`, a dump pauses after each datagram and returns -EINPROGRESS. The same
	 * call continues it. */
	bool stepwise, paused;
	uint8_t *buffer; /* of one received datagram */
};

#define NETLINK_CLOSED ((struct netlink){ .fd = -1 })

/* protocol: NETLINK_ROUTE, NETLINK_NETFILTER or NETLINK_GENERIC. */
int netlink_open(struct netlink *nl, int protocol, struct err *err);

/* Listen to these multicast groups. */
int netlink_subscribe(struct netlink *nl, size_t n, const int *groups, struct err *err);

/* Asks the kernel to drop the notifications that the socket `portid` has caused. The kernel may
 * refuse, so the reader must still skip them. */
void netlink_ignore(struct netlink *nl, uint32_t portid);

/* Receives one datagram into nl->buffer without waiting; returns 0 if none is queued, -ENOBUFS if
 * some were lost. */
ssize_t netlink_receive(struct netlink *nl);

/* Steps through the messages that wait in a socket. The caller sets the first two fields. */
struct netlink_cursor {
	struct netlink *nl;
	int budget; /* datagrams that may still be read; negative after it has ended the reading */
	int error;  /* the last errno, which means that messages were lost; or 0 */
	const struct nlmsghdr *message;
	int left; /* bytes from `message` to the end of its datagram */
};

/* Moves to the next message, or returns false. An overflow (ENOBUFS) does not end the reading. */
bool netlink_next(struct netlink_cursor *cursor);

bool netlink_is_route(int fd);
/* Uses a socket that another process opened, in any network namespace, and that stays the caller's.
 * Accepts rtnetlink sockets only, and discards what waits in them. */
int netlink_borrow(struct netlink *nl, int fd, struct err *err);

void netlink_close(struct netlink *nl);

/* The inode that names the network namespace the socket was opened in (needs CAP_NET_ADMIN). */
int netlink_namespace(const struct netlink *nl, uint64_t *ret_inode, struct err *err);

/* ---- batches */

/* Writes the name of a message's object for people: "route 10.32.4.0/26". Called only when the
 * kernel rejects the message; object must live until the batch has run. */
typedef void (*netlink_name)(const void *object, char *text, size_t size);

/* Use this if the object is a string that holds the name. */
void netlink_name_text(const void *object, char *text, size_t size);

struct netlink_item;

/* A new batch has only `nl` set. */
struct netlink_batch {
	struct netlink *nl;
	/* The batch is an nfnetlink transaction. It is sent as one datagram of any size, and its
	 * first and last messages mark the beginning and the end. */
	bool whole;
	uint8_t *data;
	size_t cap;
	size_t n, cap_items;
	struct netlink_item *items; /* one per message */
	uint32_t failed;            /* messages refused in the last run */
};

void netlink_batch_done(struct netlink_batch *batch);
size_t netlink_batch_bytes(const struct netlink_batch *batch);

/* Append a message and return it, to be filled with libmnl until the next call, with at most
 * NETLINK_MESSAGE_MAX bytes. extra: size of the family header, zeroed, at
 * mnl_nlmsg_get_payload(). flags: NLM_F_REQUEST is added. */
#define NETLINK_MESSAGE_MAX 65536
struct nlmsghdr *netlink_batch_add(struct netlink_batch *batch, uint16_t type, uint16_t flags,
				   size_t extra, netlink_name name, const void *object);

/* For the last message, treat this errno as success: the object to delete does not exist, for
 * example. */
void netlink_batch_tolerate(struct netlink_batch *batch, int error);
/* If the last message fails with this errno, the borrowed text replaces the kernel's. */
void netlink_batch_explain(struct netlink_batch *batch, int error, const char *explanation);

/* Sends all messages in datagrams of at most 64 KiB, with one acknowledgement each unless `whole`,
 * and empties the batch. A rejected message does not stop the next ones. Returns 0 or the first
 * failure's negative errno; err names its object ("route 10.32.4.0/26: the kernel's text"), and
 * batch->failed counts the failures. */
int netlink_batch_run(struct netlink_batch *batch, struct err *err);

/* Runs the batch and frees it. */
int netlink_batch_finish(struct netlink_batch *batch, struct err *err);
/* Returns the errno of one message of the last run, even a tolerated one, or 0. Call it before the
 * next message is added. */
int netlink_batch_error(const struct netlink_batch *batch, size_t index);

/* ---- requests and dumps */

typedef void (*netlink_visit)(void *arg, const struct nlmsghdr *message);

/* Sends `request` as a dump and visits every answer. If the table changes meanwhile, the dump
 * starts again, at most NETLINK_DUMP_TRIES times in all; `restart` lets the visitor drop its
 * results. The request's buffer is the caller's. */
#define NETLINK_DUMP_TRIES 8
int netlink_dump(struct netlink *nl, struct nlmsghdr *request, netlink_visit visit,
		 void (*restart)(void *arg), void *arg, struct err *err);

/* A `restart` for a visitor that fills a list. The first member of `list` must be its count. */
void netlink_clear_list(void *list);

/* Sends one request and visits the first answer, if any. Of its flags only NLM_F_ECHO counts.
 * `visit` may be NULL. */
int netlink_ask(struct netlink *nl, struct nlmsghdr *request, netlink_visit visit, void *arg,
		struct err *err);
/* Like netlink_ask(), but copies up to `size` bytes of one attribute of the answer, if it is
 * present. `extra` is the size of the family header. */
int netlink_ask_attr(struct netlink *nl, struct nlmsghdr *request, size_t extra, uint16_t type,
		     void *ret, size_t size, struct err *err);
/* Looks up the number of a generic netlink family. */
int netlink_find_family(struct netlink *nl, const char *name, uint16_t *ret, struct err *err);

/* A request header in the caller's buffer, with `extra` zeroed bytes behind it. */
struct nlmsghdr *netlink_request(void *buffer, uint16_t type, size_t extra);

/* ---- attributes */

/*
 * Reads netlink attributes and checks their lengths. We trust the kernel to be honest, not to be
 * complete: an attribute may be missing, shorter, or newer than these headers.
 */

/* Returns the payload, which is empty for an absent attribute. */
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

/* The attributes of a message, after its family header of `extra` bytes. */
static inline void attr_table(const struct nlmsghdr *message, size_t extra,
			      const struct nlattr *table[], size_t n)
{
	size_t len = mnl_nlmsg_get_payload_len(message);
	size_t skip = (extra + MNL_ALIGNTO - 1) & ~(size_t)(MNL_ALIGNTO - 1);

	attr_table_of((const char *)mnl_nlmsg_get_payload(message) + skip,
		      len > skip ? len - skip : 0, table, n);
}

/* The attributes inside another one; all absent if that is absent. */
static inline void attr_nested(const struct nlattr *nest, const struct nlattr *table[], size_t n)
{
	struct bytes payload = attr_bytes(nest);

	attr_table_of(payload.data, payload.len, table, n);
}

/* These two return one attribute, of a message or of a nest, or NULL. Code that needs many
 * attributes of many messages fills a table instead. */
const struct nlattr *netlink_attr_find(const struct nlmsghdr *message, size_t extra, uint16_t type);
const struct nlattr *netlink_attr_in(const struct nlattr *nest, uint16_t type);

/* Walk a list: the first inside `nest` when `previous` is NULL, then each next; NULL at the end. */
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

/* Copies an attribute of exactly `size` bytes. For any other, writes zeroes and returns false. */
static inline bool attr_copy(const struct nlattr *attr, void *out, size_t size)
{
	if (!attr || mnl_attr_get_payload_len(attr) != size) {
		memset(out, 0, size);
		return false;
	}
	memcpy(out, mnl_attr_get_payload(attr), size);
	return true;
}

/* The attribute's length decides the family. An absent attribute gives length 0. */
static inline struct ip attr_ip(const struct nlattr *attr)
{
	struct ip ip = { 0 };
	size_t len = attr_bytes(attr).len;

	if ((len == 4 || len == 16) && attr_copy(attr, ip.b, len))
		ip.len = (uint8_t)len;
	return ip;
}

/* Adds nothing if the address has length 0. */
static inline void attr_put_ip(struct nlmsghdr *message, uint16_t type, const struct ip *ip)
{
	if (ip->len > 0)
		mnl_attr_put(message, type, ip->len, ip->b);
}

/* Copies a string, cuts it to fit and terminates it. An absent attribute gives "". */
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

/* ---- rtnl.c */

/*
 * Converts rtnetlink messages to plain structs and back: links, addresses, routes, neighbours and
 * forwarding entries, as far as Weft uses them. All code that reads or
 * changes these in the kernel uses this module, so that each format has one place.
 */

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
	char qdisc[IFNAME_LEN_MAX + 1];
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
/* TRANSPORT_TUNNEL for any link but Weft's WireGuard device. */
enum transport rtnl_transport_of(const struct rtnl_link *link);

/* Each appends one message. type: RTM_NEW... or RTM_DEL... */
void rtnl_put_address(struct netlink_batch *batch, uint16_t type,
		      const struct rtnl_address *address, netlink_name name, const void *object);
void rtnl_put_route(struct netlink_batch *batch, uint16_t type, uint16_t flags,
		    const struct rtnl_route *route, netlink_name name, const void *object);
void rtnl_put_neigh(struct netlink_batch *batch, uint16_t type, const struct rtnl_neigh *neigh,
		    netlink_name name, const void *object);

/* A routing rule: packets from `source` use this table. The caller may add conditions. */
struct nlmsghdr *rtnl_put_rule(struct netlink_batch *batch, uint16_t type, struct ip_prefix source,
			       uint32_t table, uint32_t priority);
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
struct nlmsghdr *rtnl_tc_address(struct nlmsghdr *message, uint32_t ifindex, uint32_t parent,
				 uint32_t handle, uint32_t info);

/* Adds the qdisc clsact, which unlike `ingress` can hold other programs' filters in both
 * directions. If the link has either qdisc already, that one stays. */
void rtnl_put_clsact(struct netlink_batch *batch, uint32_t ifindex);

/* These are about the filters at a link's ingress (tc.c). */

struct tc_u32_key;

/* Begins a filter that matches the key, or all frames if that is NULL. No later filter sees such a
 * frame. The caller may add actions, and must end the nest. */
struct nlmsghdr *tc_put_u32(struct netlink_batch *batch, uint32_t ifindex, uint16_t priority,
			    const struct tc_u32_key *key, struct nlattr **ret_options);
/* Sends all frames out of the link `to`. */
void tc_put_redirect(struct netlink_batch *batch, uint32_t ifindex, uint16_t priority, uint32_t to);
void tc_put_removal(struct netlink_batch *batch, uint32_t ifindex, uint16_t priority);
int tc_read_filters(struct netlink *route, uint32_t ifindex, netlink_visit visit, void *arg,
		    struct err *err);

/* ---- wg.c */

/*
 * Reads and changes WireGuard devices by generic netlink (linux/wireguard.h), for dataplane/. The
 * links themselves are created through rtnl.c. No error text contains a key.
 */

struct wg_socket {
	struct netlink nl;
	uint16_t family;
};

/* A peer, or one of its allowed prefixes. */
struct wg_entry {
	struct wg_pk pk;
	struct ip_prefix allowed; /* without an address: this is the peer itself */
	struct ip dst;
	uint16_t port;
	uint16_t keepalive_s;
	uint32_t handshake_s; /* when read: the Unix time of the last one, or 0 */
	bool preshared;       /* when read: it has such a key, which we never set */
	bool handshake;       /* when written: begin a handshake now */
	bool remove;          /* when written: remove the peer and its prefixes */
};

struct wg_device {
	uint8_t secret_key[32];
	uint16_t port;
};

/* Opens the socket if it is closed, and asks for the family's number. That exists while the module
 * is loaded, and changes when it is loaded again. */
int wg_connect(struct wg_socket *wg, struct err *err);

typedef void (*wg_visit)(void *arg, const struct wg_entry *entry);

/* `restart` as in netlink_dump(). */
int wg_read(struct wg_socket *wg, uint32_t ifindex, struct wg_device *ret, wg_visit visit,
	    void (*restart)(void *), void *arg, struct err *err);
bool wg_device_is(const struct wg_device *have, const struct want_wg_device *want);
/* The kernel keeps its sessions if the key does not change. */
int wg_write_device(struct wg_socket *wg, uint32_t ifindex, const struct want_wg_device *want,
		    struct err *err);

/* Call this before deleting a device. The deletion waits for one RCU grace period for each peer,
 * which takes minutes for 10,000. Removing peers holds the RTNL lock, under which these waits are
 * short. */
int wg_remove_peers(struct wg_socket *wg, uint32_t ifindex, struct err *err);

/* Sends as many entries as fit into one message, and sets *ret_n to their number, also after a
 * failure. If another peer has one of the prefixes, the kernel moves it. */
int wg_write_peers(struct wg_socket *wg, uint32_t ifindex, size_t n, const struct wg_entry *entries,
		   size_t *ret_n, struct err *err);

/* ---- port_mapping.c */

/* A hostPort at one address of the node: one element of a map in table inet weft. */

struct port_mapping {
	struct ip ip, pod_ip; /* of one family */
	uint8_t protocol;
	uint16_t port, pod_port;
	/* For dataplane/hostport.c. */
	uint8_t rank; /* among mappings with the same key, the lowest rank wins */
	bool is_new;  /* conntrack may still send its flows elsewhere */
};

struct port_mappings {
	size_t n, cap;
	struct port_mapping *items; /* owned */
};

/* Sorts the list, and keeps one mapping for each key: address, protocol and port. */
void port_mappings_sort(struct port_mappings *mappings);
/* Returns the mapping with this key from a sorted list, or NULL. */
const struct port_mapping *port_mappings_find(const struct port_mappings *mappings,
					      const struct port_mapping *key);
/* Returns that mapping only if it also leads to the same address and port of a pod. */
const struct port_mapping *port_mappings_find_same(const struct port_mappings *mappings,
						   const struct port_mapping *mapping);
void port_mappings_done(struct port_mappings *mappings);

/* ---- conntrack.c */

/*
 * Deletes the connections that conntrack remembers of freed addresses. Without that, the next pod
 * with such an address would inherit the NAT mappings of the previous pod, and would pass firewalls
 * as "established". daemon/conntrack.c calls this on a worker: the kernel's whole table must be
 * read.
 */

struct conntrack_address {
	uint32_t ip;
	/* The address belongs to another node's pod, which may still run. We delete only the flows
	 * that it serves without a handshake, so not TCP or SCTP. The client's next packet creates
	 * them again. */
	bool remote;
	/* a new pod has the address, so its flows stay; set by another thread */
	atomic_bool reused;
};

/* The blocks of other nodes whose routes have moved to WireGuard. WireGuard drops sources outside
 * the range, so they need SNAT. Only a new connection can get that, and an older one would hang. */
struct conntrack_moves {
	size_t n, cap;
	struct prefix *runs; /* owned; ascending and disjoint */
	struct prefix range;
	struct prefix48 prefix6;
};

/* The pods that may be the server of a flow without a handshake, by their address's last bits. */
enum { ASKED_ADDRESSES = 8192 };
struct conntrack_asked {
	struct prefix range; /* the caller sets this */
	bool by_address[ASKED_ADDRESSES];
};

/* Deletes the flows of `addresses`, which must be sorted, and of their IPv6 counterparts if there
 * is a prefix. Also deletes untranslated flows to the sorted `ports`, and the flows that `moves`
 * describes. Returns 0 or a negative errno. */
int conntrack_purge(size_t n, const struct conntrack_address *addresses, struct prefix48 prefix6,
		    const struct port_mappings *ports, const struct conntrack_moves *moves,
		    struct conntrack_asked *asked, struct err *err);

struct conntrack_traffic {
	struct prefix range;
	uint16_t ignored_port;
	struct bitmap blocks; /* the caller's; those in which a flow has an end */
};

int conntrack_find_traffic(struct conntrack_traffic *traffic, struct err *err);

struct conntrack_flows {
	size_t n, cap;
	struct flow *items; /* the caller frees them, after a failure too */
	size_t n_left_out;
};

/* Adds the connections that are in a flowtable. It reads the whole table, too. */
int conntrack_offloaded(struct conntrack_flows *flows, struct err *err);
/* Adds each kind of open and answered connection that has an end in the range, once. */
int conntrack_running(struct prefix range, struct conntrack_flows *flows, struct err *err);
/* Finds the addresses of the range that have the most entries. It reads the whole table, too. */
void conntrack_top_users(struct prefix range, struct prefix48 prefix6,
			 struct conntrack_user ret[static CONNTRACK_USERS]);

/* One direction of a flow, as its packets arrive. */
struct conntrack_tuple {
	struct ip ip, to_ip;
	uint16_t port, to_port;
	uint8_t protocol;
};

bool conntrack_tuple_eq(const struct conntrack_tuple *a, const struct conntrack_tuple *b);

struct conntrack_entry {
	struct conntrack_tuple back; /* the other direction */
	enum conntrack_phase {
		CONNTRACK_IN_HANDSHAKE, /* the opening one or the closing one */
		CONNTRACK_RUNNING,      /* UDP always is */
		CONNTRACK_RESET,
	} phase;
	bool is_answered;
	bool needs_each_packet; /* IPVS, a helper, a SYN proxy or a flowtable has the flow */
};

/* These three return 0 or a negative errno, which is -ENOENT if zone 0 has no such entry. */
int conntrack_find(struct netlink *nl, const struct conntrack_tuple *tuple,
		   struct conntrack_entry *ret);
/* Makes an entry accept packets outside TCP's window, and sets its timeout. */
enum { CONNTRACK_SAME_TIMEOUT = 0 };
int conntrack_loosen(struct netlink *nl, const struct conntrack_tuple *tuple, uint32_t timeout_s);
/* Keeps a full table from evicting the entry of an answered flow. */
int conntrack_assure(struct netlink *nl, const struct conntrack_tuple *tuple);
/* Loosens each running TCP connection between pods. It reads the whole table. */
int conntrack_loosen_all(struct netlink *nl, struct prefix range, struct prefix48 prefix6,
			 struct err *err);

/* ---- host.c */

/*
 * Reads facts about the host: which address and device carry the tunnel, whether its routes overlap
 * the range, and the host's identity. Called at start, and when addresses or links change. It only
 * reads. Any fact may be missing, and the caller decides what that means.
 */

struct underlay_config {
	struct ip node_ip, advertise; /* the flags; none: not given */
	const char *iface;            /* --iface; NULL or "": not given */
	struct ip of_node; /* the address of Kubernetes' Node, used if a device has it; or none */
	size_t n_peers;
	const struct endpoint *peers; /* as far as known */
	uint8_t last_ip_len;          /* the address length of the last peer connections, or 0 */
	struct ip present;            /* the underlay's address until now; or none */
	struct prefix range;          /* the underlay must be outside it; length 0: not known yet */
};

/* Returns the length of the underlay's addresses, or 0 if either family will do. The flags decide
 * first, then the Node, the peers (IPv4 if any has it), and the last connections. So a node waits
 * for a lost address instead of changing its family. */
uint8_t host_family(const struct underlay_config *config);

/* Chooses the underlay and always fills *ret. `text` explains the choice and names the address that
 * was not used; without a usable address `have` is false and `text` says why. */
void host_underlay(struct netlink *nl, const struct underlay_config *config, struct underlay *ret);

/* Whether this is one of Weft's VXLAN or WireGuard devices. */
bool host_is_tunnel(const struct rtnl_link *link);

/* Returns -EEXIST and a sentence if another program's route or address lies inside the range. */
int host_range_overlap(struct netlink *nl, struct ip_prefix range, struct err *err);
/* The same. With -EEXIST it also gives the device of that route. */
int host_range_overlap_on(struct netlink *nl, struct ip_prefix range, uint32_t *ret_ifindex,
			  struct err *err);
/* For a range that this host is about to take: also looks for gateways, DNS servers and connected
 * hosts inside it. */
int host_range_check(struct netlink *nl, struct prefix range, struct err *err);

struct host_facts {
	/* Unique until the next boot, when the kernel counts from the start again; 0: the kernel
	 * has none (before 5.14). */
	uint64_t netns_cookie;
	char boot_id[40]; /* without the final newline; empty: missing */
};

void host_facts(struct netlink *nl, struct host_facts *ret);
/* Returns the first number in the file's first line. */
long host_read_number(const char *path, long absent);
bool host_kernel_is_at_least(const char *version);

/* Reads net.ipv4.ip_forward. Weft never sets it. If it is on, another program needs forwarding,
 * such as a container engine or a VPN. */
int host_read_ip_forward(struct netlink *nl, uint32_t *ret, struct err *err);

/* The resources that this process uses. */
struct host_usage {
	uint64_t cpu_us;
	uint64_t resident_bytes; /* 0: /proc cannot be read */
};

struct host_usage host_usage(void);
/* Says in `err` who holds this port of "tcp" or "udp". */
void host_port_taken(const char *protocol, uint16_t port, struct err *err);

/* Is `path`, or the nearest existing directory above it, in memory (tmpfs or ramfs)? Pod records
 * must vanish with the kernel. */
int host_is_memory(const char *path, bool *ret, struct err *err);

/* Does this kernel speak IPv6 at all? */
bool host_has_ipv6(void);

/* ---- IPv6 on the host */

/*
 * Reads whether the host lets pods have IPv6 (decisions.md 2). dataplane/dataplane.c asks in each
 * pass.
 *
 * Weft sets none of this. Netlink cannot, /proc/sys is read-only for the agent, and forwarding
 * makes the kernel drop the default routes that it has learnt from routers.
 */

/* Writes why pods cannot use IPv6, with a hint, or an empty text. `disabled_on` names one of Weft's
 * links that has disable_ipv6 set, or is empty. */
void host_check_ipv6(struct netlink *route, const char *disabled_on, struct hint *ret);
