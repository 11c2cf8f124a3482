/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The basic types that core/, wire/ and io/ share: identities, addresses and limits. They are plain
 * values, with small functions to compare and convert them.
 */
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/bytes.h"
#include "base/instant.h"
#include "weft/codes.h"

enum {
	NAME_LEN_MAX = 253,     /* the longest node name that Kubernetes allows */
	CONTAINER_ID_MAX = 200, /* "ID/IFNAME" must fit into a 255-byte interface alias */
	IFNAME_LEN_MAX = 15,    /* the longest interface name, IFNAMSIZ - 1 */
	POD_NAME_MAX = 320,     /* the longest "namespace/name" of a pod */
	/* The length limit for the path of a pod's network namespace. */
	NETNS_PATH_MAX = 255,
	NODE_REF_MAX = 64, /* room for the UID of a Kubernetes Node, which has 36 bytes */
	AGENT_VERSION_MAX = 31,
	TEXT_LEN_MAX = 255,  /* the length limit of a one-line message for users */
	MEMBERS_MAX = 10240, /* Weft is designed for up to 10,000 nodes */
	/* Nodes compare their member records by exchanging a checksum for each bucket. A record's
	 * bucket is the first byte of its uid. */
	MEMBER_BUCKETS = 256,
	MEMBER_BODY_MAX = 1920,  /* the size limit of an encoded member record's body */
	DELTA_MEMBERS_MAX = 256, /* the most member records in one frame */
	WANT_LEAVES_MAX = 256,   /* the most record hashes in one request for member records */
	FEED_PEERS_MAX = 128,    /* the most ledger rows for nodes in one frame */
	FEED_BLOCKS_MAX = 1024,  /* the most ledger rows for blocks in one frame */
	COMMAND_BLOCKS_MAX = 64, /* the most blocks that one command to the leader can free */
	BLOCKS_MAX = 16384,      /* the number of /26 blocks in the largest pod range, a /12 */
	/* A block's prefix length. Messages and state files have a field for it, but only this
	 * value is accepted. */
	BLOCK_LEN = 26,
	BLOCK_SIZE = 64,
	RANGE_LEN_MIN = 12,
	RANGE_LEN_MAX = 24,
	IP6_MTU_MIN = 1280,    /* RFC 8200 section 5; below it a link has no IPv6 at all */
	OWN_BLOCKS_MAX = 64,   /* the most blocks that a node can own, enough for 4,032 pods */
	OWN_BLOCKS_USUAL = 16, /* the default for the max-blocks setting */
	GRANT_BLOCKS_MAX = 16, /* the most blocks that the leader grants for one request */
	PODS_MAX = 16384,
	PEER_CACHE_MAX = 64,
	TRY_INSTEAD_MAX = 8,
	KEY_IDS_MAX = 4,
	/* The size limit of the encoded policies, which must fit into one frame together with other
	 * ledger rows. */
	PACKED_POLICIES_MAX = 32 << 10,
	JWT_MAX = 4096,
	QUESTIONS_MAX = 32, /* the most queries to the Kubernetes API that may be outstanding */
};

struct uid {
	uint8_t b[16]; /* the BLAKE2b-128 hash of the node's long-term public key */
};

/* An Ed25519 public key (sign.h). */
struct sign_pk {
	uint8_t b[32];
};

struct sign_key {
	uint8_t seed[32]; /* the private key, as an Ed25519 seed */
	struct sign_pk pk;
};

struct signature {
	uint8_t b[64];
};

struct hash {
	uint8_t b[32]; /* a BLAKE2b-256 digest */
};

/* The BLAKE2b-128 hash of a pod's identity (acl/acl.h). It is zero if the labels are not known. */
struct identity_id {
	uint8_t b[16];
};

struct mac {
	uint8_t b[6];
};

/* Identifies one boot of the kernel together with the agent's network namespace. If it has changed,
 * the pods and the state in /run that an earlier agent left are no longer valid. */
struct boot_id {
	uint8_t b[16];
};

struct uuid {
	uint8_t b[16]; /* all zero if unset */
};

/* An IPv4 or IPv6 address in network byte order. The bytes after the first `len` are zero. */
struct ip {
	uint8_t b[16];
	uint8_t len; /* 4 or 16 bytes; 0 for no address */
};

struct ip_prefix {
	struct ip ip;
	uint8_t len; /* the prefix length in bits */
};

struct endpoint {
	uint8_t ip[16];
	uint8_t ip_len; /* 4 or 16 bytes; 0 for no address */
	uint16_t port;
};

/* The addresses of recently connected peers, newest first. A restarted agent tries them to find the
 * cluster again, but does not depend on them (protocol.md 2.8). */
struct peer_cache {
	size_t n;
	struct endpoint at[PEER_CACHE_MAX];
};

/* An IPv4 prefix. The address is in host byte order, so that the core can calculate with it; wire/
 * and io/ convert it. */
struct prefix {
	uint32_t ip;
	uint8_t len;
};

/* The IPv6 prefix of all pods. Its first byte is zero if there is none. */
struct prefix48 {
	uint8_t b[6];
};

enum { POD_PORTS_MAX = 1024 };

/* A port on the node that is forwarded to a pod. */
struct host_port {
	/* The node address on which the port is open. Empty means all addresses, and 0.0.0.0
	 * or :: all addresses of one family. */
	struct ip host_ip;
	uint8_t protocol; /* the IANA protocol number */
	uint16_t port, pod_port;
};

static inline int host_port_cmp(const struct host_port *a, const struct host_port *b)
{
	return a->port != b->port ? a->port - b->port : a->protocol - b->protocol;
}

struct rate_limit {
	uint64_t bits_per_s; /* the bandwidth limit; 0 means unlimited */
	uint64_t burst_bits; /* the burst size; 0 selects a default */
};

/* The options that a container runtime requests for a pod besides its address (CNI calls them
 * capabilities). All zero if there are none, or if they are unknown. */
struct pod_caps {
	/* The network's name in the CNI configuration. If NULL, all other fields are zero too. */
	const char *network;
	struct mac mac; /* if zero, the MAC is derived from the pod's address */
	bool no_default_route;
	/* The minimum metric for the pod's routes ("routeMetric" in the CNI configuration). A high
	 * value lets the routes of an interface that is added to the pod later take precedence. It
	 * is not saved in pods.log. */
	uint16_t route_metric;
	struct rate_limit ingress, egress; /* directions are from the pod's point of view */
	size_t n_ports;
	const struct host_port *ports; /* the pod's host ports, sorted by port and protocol */
};

/* The public ids of the keys in the cluster secret, with the preferred key first. */
struct key_ids {
	size_t n;
	uint64_t id[KEY_IDS_MAX];
};

/* Why a connection was refused or closed. Each reason has a counter. */
enum conn_fault {
	CONN_FAULT_NONE,
	CONN_FAULT_FOREIGN, /* the peer uses a different protocol, version or cluster name */
	CONN_FAULT_WRONG_KEY,
	CONN_FAULT_HANDSHAKE, /* the handshake was replayed, downgraded or tampered with */
	/* A frame was replayed or tampered with, or a HELLO claimed another node's identity. */
	CONN_FAULT_FORGED,
	CONN_FAULT_LENGTH,
	CONN_FAULT_MALFORMED,
	CONN_FAULT_TRUNCATED,
	CONN_FAULT_SLOW,
	CONN_FAULT_DISPLACED,
	CONN_FAULT_COUNT,
};

/* Orders uids like memcmp(). They are hashes and usually differ in the first byte, so testing that
 * byte first saves most calls. */
static inline int uid_cmp(const struct uid *a, const struct uid *b)
{
	return a->b[0] - b->b[0] ?: memcmp(a->b, b->b, sizeof(a->b));
}

static inline bool uid_eq(const struct uid *a, const struct uid *b)
{
	return uid_cmp(a, b) == 0;
}

static inline bool uid_is_zero(const struct uid *a)
{
	static const struct uid zero;

	return uid_eq(a, &zero);
}

/* Derives a node's tunnel MAC address: a locally administered unicast address made from the first
 * 46 bits of the uid. Uids with the same MAC are therefore adjacent when sorted, which makes a
 * collision easy to find. */
static inline struct mac uid_mac(const struct uid *uid)
{
	struct mac mac = { { (uint8_t)((uid->b[5] & 0xfc) | 2) } };

	memcpy(mac.b + 1, uid->b, 5);
	return mac;
}

static inline bool mac_eq(const struct mac *a, const struct mac *b)
{
	return memcmp(a->b, b->b, sizeof(a->b)) == 0;
}

static inline bool mac_is_zero(const struct mac *a)
{
	return mac_eq(a, &(struct mac){ 0 });
}

static inline bool uuid_eq(const struct uuid *a, const struct uuid *b)
{
	return memcmp(a->b, b->b, sizeof(a->b)) == 0;
}

static inline bool uuid_is_zero(const struct uuid *a)
{
	static const struct uuid zero;

	return uuid_eq(a, &zero);
}

static inline bool hash_eq(const struct hash *a, const struct hash *b)
{
	return memcmp(a->b, b->b, sizeof(a->b)) == 0;
}

static inline bool sign_pk_eq(const struct sign_pk *a, const struct sign_pk *b)
{
	return memcmp(a->b, b->b, sizeof(a->b)) == 0;
}

static inline bool sign_pk_is_zero(const struct sign_pk *a)
{
	return sign_pk_eq(a, &(struct sign_pk){ 0 });
}

static inline bool boot_eq(const struct boot_id *a, const struct boot_id *b)
{
	return memcmp(a->b, b->b, sizeof(a->b)) == 0;
}

static inline struct ip ip_from4(uint32_t ip)
{
	return (struct ip){
		{ (uint8_t)(ip >> 24), (uint8_t)(ip >> 16), (uint8_t)(ip >> 8), (uint8_t)ip }, 4
	};
}

/* Like ip_from4(), but converts 0 to the empty address. */
static inline struct ip ip_from4_or_none(uint32_t ip)
{
	return ip != 0 ? ip_from4(ip) : (struct ip){ 0 };
}

/* Returns an IPv4 address as a number in host byte order, or 0 for any other address. */
static inline uint32_t ip_to4(const struct ip *ip)
{
	const uint8_t *b = ip->b;

	return ip->len != 4
		       ? 0
		       : (uint32_t)b[0] << 24 | (uint32_t)b[1] << 16 | (uint32_t)b[2] << 8 | b[3];
}

/* The empty address sorts first, then IPv4, then IPv6. */
static inline int ip_cmp(const struct ip *a, const struct ip *b)
{
	return a->len != b->len ? a->len - b->len : memcmp(a->b, b->b, sizeof(a->b));
}

static inline bool ip_eq(const struct ip *a, const struct ip *b)
{
	return ip_cmp(a, b) == 0;
}

static inline bool ip_prefix_has(struct ip_prefix prefix, const struct ip *ip)
{
	size_t whole = prefix.len / 8, bits = prefix.len % 8;

	return prefix.ip.len == ip->len && memcmp(prefix.ip.b, ip->b, whole) == 0 &&
	       (bits == 0 || (prefix.ip.b[whole] ^ ip->b[whole]) >> (8 - bits) == 0);
}

static inline bool ip_prefix_eq(struct ip_prefix a, struct ip_prefix b)
{
	return a.len == b.len && ip_eq(&a.ip, &b.ip);
}

static inline bool ip_prefix_overlaps(struct ip_prefix a, struct ip_prefix b)
{
	return ip_prefix_has(a, &b.ip) || ip_prefix_has(b, &a.ip);
}

/* The prefix's address without its host bits. */
static inline struct ip ip_prefix_first(struct ip_prefix prefix)
{
	for (unsigned bit = prefix.len; bit < 8U * prefix.ip.len; bit++)
		prefix.ip.b[bit / 8] &= (uint8_t) ~(0x80 >> bit % 8);
	return prefix.ip;
}

static inline struct ip_prefix ip_prefix_from4(struct prefix prefix)
{
	return (struct ip_prefix){ ip_from4(prefix.ip), prefix.len };
}

static inline struct ip_prefix ip_prefix_of_host(struct ip ip)
{
	return (struct ip_prefix){ ip, (uint8_t)(ip.len * 8) };
}

/* Returns true for the empty address, 0.0.0.0 and ::. */
static inline bool ip_is_any(const struct ip *ip)
{
	return ip_eq(ip, &(struct ip){ .len = ip->len });
}

static inline bool ip_is_loopback4(const struct ip *ip)
{
	return ip->len == 4 && ip->b[0] == 127;
}

/* Whether other hosts can send to this address. That excludes loopback, multicast, IPv6 link-local
 * and IPv4-mapped addresses. */
static inline bool ip_is_host(const struct ip *ip)
{
	const uint8_t *b = ip->b;

	if (ip->len == 4)
		return b[0] != 0 && b[0] != 127 && b[0] < 224;
	return (b[0] != 0 || b[1] != 0) && b[0] != 0xff && (b[0] != 0xfe || (b[1] & 0xc0) != 0x80);
}

/* Whether the address belongs to the ranges of RFC 1918 or RFC 4193. */
static inline bool ip_is_private(const struct ip *ip)
{
	return ip_prefix_has((struct ip_prefix){ { { 10 }, 4 }, 8 }, ip) ||
	       ip_prefix_has((struct ip_prefix){ { { 172, 16 }, 4 }, 12 }, ip) ||
	       ip_prefix_has((struct ip_prefix){ { { 192, 168 }, 4 }, 16 }, ip) ||
	       ip_prefix_has((struct ip_prefix){ { { 0xfc }, 16 }, 7 }, ip);
}

static inline bool ip_is_public(const struct ip *ip)
{
	return ip->len > 0 && ip_is_host(ip) && !ip_is_private(ip);
}

/* Returns the name of the address family whose addresses are `len` bytes long. */
static inline const char *ip_family_name(uint8_t len)
{
	return len == 16 ? "IPv6" : "IPv4";
}

static inline struct ip endpoint_ip(const struct endpoint *endpoint)
{
	struct ip ip = { .len = endpoint->ip_len };

	memcpy(ip.b, endpoint->ip, ip.len);
	return ip;
}

static inline struct endpoint endpoint_at(struct ip ip, uint16_t port)
{
	struct endpoint endpoint = { .ip_len = ip.len, .port = port };

	memcpy(endpoint.ip, ip.b, sizeof(ip.b));
	return endpoint;
}

static inline int endpoint_cmp(const struct endpoint *a, const struct endpoint *b)
{
	if (a->ip_len != b->ip_len)
		return a->ip_len < b->ip_len ? -1 : 1;
	if (a->port != b->port)
		return a->port < b->port ? -1 : 1;
	return memcmp(a->ip, b->ip, a->ip_len);
}

static inline bool endpoint_eq(const struct endpoint *a, const struct endpoint *b)
{
	return a->ip_len == b->ip_len && a->port == b->port && memcmp(a->ip, b->ip, a->ip_len) == 0;
}

/* Returns the position of a cluster secret key's id in `ids`, or ids->n if it is not listed. */
static inline size_t key_ids_find(const struct key_ids *ids, uint64_t id)
{
	size_t i = 0;

	while (i < ids->n && ids->id[i] != id)
		i++;
	return i;
}

static inline bool key_ids_have(const struct key_ids *ids, uint64_t id)
{
	return key_ids_find(ids, id) < ids->n;
}

static inline uint32_t prefix_mask(uint8_t len)
{
	return len == 0 ? 0 : ~UINT32_C(0) << (32 - len);
}

static inline uint32_t prefix_last(struct prefix p)
{
	return p.ip | ~prefix_mask(p.len);
}

static inline bool prefix_eq(struct prefix a, struct prefix b)
{
	return a.ip == b.ip && a.len == b.len;
}

static inline bool prefix_has(struct prefix p, uint32_t ip)
{
	return (ip & prefix_mask(p.len)) == p.ip;
}

/* ---- a pod's IPv6 address is derived from its IPv4 address (protocol.md 3.9) */

static inline bool prefix48_is_none(struct prefix48 prefix)
{
	return prefix.b[0] == 0;
}

static inline bool prefix48_eq(struct prefix48 a, struct prefix48 b)
{
	return memcmp(a.b, b.b, sizeof(a.b)) == 0;
}

static inline struct ip_prefix prefix48_whole(struct prefix48 prefix)
{
	struct ip_prefix whole = { .ip.len = 16, .len = 48 };

	memcpy(whole.ip.b, prefix.b, sizeof(prefix.b));
	return whole;
}

/* Returns the IPv6 prefix that corresponds to an IPv4 prefix of whole blocks. The i-th block of the
 * range maps to the i-th /64 of the /48. */
static inline struct ip_prefix ip6_of_blocks(struct prefix48 prefix, struct prefix range,
					     struct prefix blocks)
{
	struct ip_prefix ret = prefix48_whole(prefix);
	uint32_t block = (blocks.ip - range.ip) / BLOCK_SIZE;

	ret.ip.b[6] = (uint8_t)(block >> 8);
	ret.ip.b[7] = (uint8_t)block;
	ret.len = (uint8_t)(blocks.len + 64 - BLOCK_LEN);
	return ret;
}

static inline struct ip ip6_ending_in(struct ip ip6, uint32_t ip)
{
	struct ip end = ip_from4(ip);

	memcpy(ip6.b + 12, end.b, 4);
	return ip6;
}

/* Derives a pod's IPv6 address from its IPv4 address `ip`. Returns the empty address if `prefix` is
 * unset, or if `ip` is outside the pod range. */
static inline struct ip ip6_of(struct prefix48 prefix, struct prefix range, uint32_t ip)
{
	if (prefix48_is_none(prefix) || !prefix_has(range, ip))
		return (struct ip){ 0 };
	return ip6_ending_in(ip6_of_blocks(prefix, range, (struct prefix){ ip, BLOCK_LEN }).ip, ip);
}

/* Returns the IPv6 link-local address that ends in the IPv4 address `ip`. Weft uses such addresses
 * for pods, their gateway and nexthops. */
static inline struct ip ip6_link_local(uint32_t ip)
{
	return ip6_ending_in((struct ip){ { 0xfe, 0x80 }, 16 }, ip);
}

/* Returns the last 32 bits of an IPv4 or IPv6 address. */
static inline uint32_t ip_last4(const struct ip *ip)
{
	struct ip end = { .len = 4 };

	memcpy(end.b, ip->b + (ip->len == 16 ? 12 : 0), 4);
	return ip_to4(&end);
}
