/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * This folder converts between netlink messages and plain structs: rtnl.h for links, addresses,
 * routes and neighbours, wireguard.h and conntrack.h for their families. host.h answers questions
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
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/types.h>

#include "base/bytes.h"
#include "base/err.h"
#include "core/api/types.h"

struct netlink {
	int fd; /* -1: closed */
	bool owned;
	uint32_t portid; /* notifications about our own changes carry this number */
	uint32_t seq;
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
const struct nlattr *attr_find(const struct nlmsghdr *message, size_t extra, uint16_t type);
const struct nlattr *attr_in(const struct nlattr *nest, uint16_t type);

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
