/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Implements the nftables netlink protocol: sending a transaction, reading a dump, and building a
 * rule from expressions. The rules themselves are defined elsewhere: ruleset/ has our own table
 * (inet weft), firewall/ deals with the tables of other programs, and trace/ has the temporary
 * table of `weftctl trace`.
 *
 * We use libnftnl for the expressions of a rule, and libmnl for everything else. libnftables would
 * be larger than the agent, and would run a parser each time a pod is attached.
 */
#include <stdio.h> /* before libnftnl, which uses FILE */

#include <libnftnl/expr.h>
#include <libnftnl/rule.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>

#include "base/bytes.h"
#include "core/api/types.h"
#include "io/netlink/netlink.h"
#include "weft/marks.h"

/* ---- requests and transactions */

#define NFT_TABLE      "weft"
#define NFT_TYPE(what) ((uint16_t)(NFNL_SUBSYS_NFTABLES << 8 | (what)))

/* Starts a request in `buffer`, for use outside a transaction. */
struct nlmsghdr *nft_request(void *buffer, uint16_t what, uint8_t family);
/* Starts a request for one object in a table, or for all objects if `name` is NULL. For rules,
 * `name` is the chain; for elements, it is the set. */
struct nlmsghdr *nft_request_in(void *buffer, uint16_t what, uint8_t family, const char *table,
				const char *name);
/* Like nft_request_in(), for table inet weft. */
struct nlmsghdr *nft_request_ours(void *buffer, uint16_t what, const char *name);

/* Begins a transaction. The kernel increments a generation number with every commit. If
 * `generation` is not NFT_ANY_GENERATION, our commit fails with -ERESTART unless that generation is
 * still current. */
enum { NFT_ANY_GENERATION = 0 };
struct netlink_batch nft_begin(struct netlink *nl, uint32_t generation);
/* Sends the messages, if any, and frees the batch. The kernel applies all of them or none. */
int nft_commit(struct netlink_batch *batch, struct err *err);

/* Appends a message to a transaction. `name` is used in error texts, and is not copied. */
struct nlmsghdr *nft_put_message(struct netlink_batch *batch, uint16_t what, uint16_t flags,
				 uint8_t family, const char *name);

/* Adds the table and the name of an object to a message, as nft_request_in() does. */
struct nlmsghdr *nft_put_names(struct nlmsghdr *message, const char *table, const char *name);
/* Appends a message about Weft's table in this family, or about the object `name` in it. */
struct nlmsghdr *nft_put_in(struct netlink_batch *batch, uint16_t what, uint16_t flags,
			    uint8_t family, const char *name);
/* Appends a message about an object of table inet weft. */
struct nlmsghdr *nft_put_ours(struct netlink_batch *batch, uint16_t what, uint16_t flags,
			      const char *name);
void nft_put_value(struct nlmsghdr *message, uint16_t type, const void *data, size_t len);
/* Table flags. An owned table can be changed only by the socket that owns it, and `flush ruleset`
 * skips it (Linux 5.12). A persistent table outlives that socket, and waits for a new owner (Linux
 * 6.9). We call a table with both flags locked. */
enum { TABLE_OWNED = 2, TABLE_PERSISTS = 4, TABLE_LOCKED = TABLE_OWNED | TABLE_PERSISTS };
struct nlmsghdr *nft_put_table(struct netlink_batch *batch, uint16_t what, uint16_t flags);
/* Adds a message that appends the rule to its chain. `name` is used in error texts. */
void nft_put_rule(struct netlink_batch *batch, const struct nftnl_rule *rule, const char *name);

/* ---- reading dumps and decoding replies */

/*
 * Reading a table takes several dumps, and the ruleset may change between them. We do not start
 * again when that happens, because a change to any table counts, and next to a busy kube-proxy we
 * would retry for ever. If the change was to our own table, we get a notification, and
 * ruleset/ruleset.c reads the table again.
 */

/* Like netlink_dump(), which repeats a dump if the ruleset changes during it. If that happens on
 * every attempt, this function accepts the last result instead of failing. */
int nft_dump(struct netlink *nl, struct nlmsghdr *request, netlink_visit visit,
	     void (*restart)(void *arg), void *arg, struct err *err);

/* Reads the ruleset's generation number, which changes with every transaction by any program. */
int nft_read_generation(struct netlink *nl, uint32_t *ret, struct err *err);

/* Extracts a rule's comment from its user data, in the nft program's format. Yields "" if there is
 * none. */
void nft_read_comment(const struct nlattr *userdata, char *out, size_t size);

/* Returns true if the message is about table inet weft or an object in it. */
bool nft_is_ours(const struct nlmsghdr *message);
/* The same for Weft's table in any family. */
bool nft_is_in(const struct nlmsghdr *message, uint8_t family);
/* Returns the message's address family, or NFPROTO_UNSPEC if the message is too short. */
uint8_t nft_family(const struct nlmsghdr *message);
const struct nlattr *nft_attr(const struct nlmsghdr *message, uint16_t type);
/* Reads the name of the object that a message is about. For a rule this is its chain, and for an
 * element its set. */
void nft_read_name(const struct nlmsghdr *message, char *out, size_t size);
/* Returns the bytes of the NFTA_DATA_VALUE inside a nested attribute. The result is empty if there
 * is none. */
struct bytes nft_value(const struct nlattr *nest);

/* ---- building rules (expr.c) */

/*
 * These functions build rules. Each function appends to a rule, which then owns the
 * expressions; running out of memory aborts. Comparisons and lookups read register 1.
 */

enum { IP6_SADDR = 8, IP6_DADDR = 24 };
/* The byte offsets of fields within the IPv4 header and the transport header. */
enum { IP_SADDR = 12, IP_DADDR = 16, DPORT = 2, TCP_FLAGS = 13 };

enum { ETHER_SADDR = 6, SPORT = 0, UDP_PAYLOAD = 8 };
/* The offset, from a VXLAN packet's UDP header, of the last four bytes of the inner destination
 * MAC. Those bytes identify the node that the frame is for. */
enum { VXLAN_MAC_END = 18 };
/* The offset of a VXLAN packet's inner IP header from its outer UDP header. */
enum { VXLAN_INNER_IP = 30 };
enum { NFT_COMMENT_MAX = 127 }; /* the longest comment that the nft program accepts */
/* The NFLOG groups on which the agent listens. */
enum {
	NFT_LOG_GROUP = 6785, /* packets that a policy has refused */
	/* Pods' IGMP reports, and multicast packets that the agent must fragment. The log prefix is
	 * the VXLAN ID of their scope. */
	COPIER_LOG_GROUP = 6789,
	FLOWS_LOG_GROUP = 6790, /* new flows; a server's packet has the prefix FLOWS_ANSWER */
};
#define FLOWS_ANSWER "answered"

/* Optional nftables features. A rule is left out if it needs one that the kernel lacks. */
enum nft_part {
	NFT_PART_CONNTRACK,
	NFT_PART_CT_LABEL,
	NFT_PART_NAT,
	NFT_PART_ADDRESS_NAT, /* NAT to a specific address (module nft_nat) */
	NFT_PART_FIB,
	NFT_PART_LOG,     /* logging and rate limits */
	NFT_PART_REWRITE, /* rewriting packet headers, which a user namespace may forbid */
	NFT_PART_SOCKET,
	NFT_PART_REJECT,
	NFT_PART_RANDOM,
	NFT_PART_FORWARD, /* this and the next are statements of the family netdev */
	NFT_PART_COPY,
	NFT_PARTS
};

/* Creates an empty rule. The caller frees it with nftnl_rule_free(). */
struct nftnl_rule *nft_new_rule(uint8_t family, const char *table, const char *chain);
void nft_set_comment(struct nftnl_rule *rule, const char *comment);
/* A complete rule, as passed to an nft_rule_visit. It is valid only during the call. */
struct nft_rule {
	const char *chain, *comment;
	const struct nftnl_rule *body;
};

typedef void (*nft_rule_visit)(void *arg, const struct nft_rule *rule);
/* Passes the rule to `visit`, unless it needs a feature that the kernel lacks. The rule's comment
 * is set to `text` followed by a hash of its expressions, so that comparing comments is enough to
 * tell whether a rule in the kernel is up to date. */
void nft_offer_rule(struct nftnl_rule *rule, const char *text, const bool lacks[NFT_PARTS],
		    nft_rule_visit visit, void *arg);

/* ---- appending single expressions to a rule */

struct nftnl_expr *nft_add_expr(struct nftnl_rule *rule, const char *name);
void nft_load_meta(struct nftnl_rule *rule, uint32_t key, uint32_t reg);
void nft_load_payload(struct nftnl_rule *rule, uint32_t base, uint32_t offset, uint32_t len,
		      uint32_t reg);
struct nftnl_expr *nft_load_ct(struct nftnl_rule *rule, uint32_t key, uint32_t reg);
/* Loads the packet's source (IP_SADDR) or destination (IP_DADDR) address into `reg`. Use the same
 * constants for IPv6: they are converted to the IPv6 offsets if `len` is 16. */
void nft_load_address(struct nftnl_rule *rule, uint32_t field, uint8_t len, uint32_t reg);
void nft_compare(struct nftnl_rule *rule, uint32_t op, const void *data, uint32_t len);
void nft_compare_prefix(struct nftnl_rule *rule, uint32_t op, struct ip_prefix prefix);
struct nftnl_expr *nft_mask(struct nftnl_rule *rule, uint32_t reg, const void *bits, uint32_t len);
struct nftnl_expr *nft_look_up(struct nftnl_rule *rule, const char *set, bool inverted);
void nft_map(struct nftnl_rule *rule, const char *map, uint32_t to_reg);
/* Adds the key in register 1 to a set, where it expires after timeout_ms. */
struct nftnl_expr *nft_remember(struct nftnl_rule *rule, const char *set, uint64_t timeout_ms);
/* Adds SNAT or DNAT, depending on `type`, to the address in register 1. */
struct nftnl_expr *nft_nat(struct nftnl_rule *rule, uint32_t type, bool six);
void nft_load_constant(struct nftnl_rule *rule, const void *data, uint32_t len);
/* Overwrites the packet's UDP port or IPv4 address at `field` with register 1. With
 * `fixes_checksums`, the kernel also updates the checksums. */
void nft_rewrite(struct nftnl_rule *rule, uint32_t field, bool fixes_checksums);
void nft_verdict(struct nftnl_rule *rule, int code, const char *chain);
void nft_count(struct nftnl_rule *rule, const char *counter);
/* Adds a rate limit. Packets above this rate do not match the rule. */
void nft_limit(struct nftnl_rule *rule, uint64_t per_second, uint32_t burst);
/* Like nft_limit(), but with a separate rate limit for each value of register 1, such as each
 * address. The kernel keeps the state of these limits in the dynamic set `set`. */
void nft_limit_by_key(struct nftnl_rule *rule, const char *set, uint64_t per_second,
		      uint32_t burst);
/* The opposite of nft_limit_by_key(): only the packets above the rate match. */
void nft_exceed_by_key(struct nftnl_rule *rule, const char *set, uint64_t per_second,
		       uint32_t burst);
/* Sends the whole packet to an NFLOG group. */
struct nftnl_expr *nft_log_to(struct nftnl_rule *rule, uint16_t group, const char *prefix);
/* Sends the packet's first bytes to the NFLOG group NFT_LOG_GROUP. Logging is rate-limited, and
 * packets over the limit skip the rest of the rule, so a verdict needs a rule of its own. */
void nft_log(struct nftnl_rule *rule, const char *prefix);

/* ---- matches and statements made of several expressions */

void nft_match_meta_u8(struct nftnl_rule *rule, uint32_t key, uint32_t op, uint8_t value);
/* Matches every device whose name starts with `beginning`. */
void nft_match_links(struct nftnl_rule *rule, uint32_t key, uint32_t op, const char *beginning);
void nft_match_link(struct nftnl_rule *rule, uint32_t key, uint32_t op, const char *name);
/* Tests whether the route back to the packet's source uses the incoming device. Use it only in
 * prerouting: kernels before 5.19 (commit be8be04e5ddb) reject it in other hooks, which would fail
 * the whole table. */
void nft_match_reverse_path(struct nftnl_rule *rule, bool exists);
/* Matches the ICMPv6 types from `first` to `last`. */
void nft_match_icmp6(struct nftnl_rule *rule, uint8_t first, uint8_t last);
void nft_match_too_big(struct nftnl_rule *rule, bool six);
/* Matches packets that an unprivileged local program could have sent, which are those with a
 * priority below 8. Setting a higher SO_PRIORITY needs CAP_NET_RAW or CAP_NET_ADMIN.
 * nft_set_privileged() raises a packet's priority so that it no longer matches. */
void nft_match_unprivileged(struct nftnl_rule *rule);
void nft_set_privileged(struct nftnl_rule *rule);
/* Matches if any of `bits` is set in the conntrack field `key`, or, if `any` is false, if none
 * is. */
void nft_match_ct_bits(struct nftnl_rule *rule, uint32_t key, uint32_t bits, bool any);
void nft_match_direction(struct nftnl_rule *rule, uint8_t direction);
void nft_match_dport(struct nftnl_rule *rule, uint8_t protocol, uint16_t port);
void nft_match_dports(struct nftnl_rule *rule, uint8_t protocol, uint16_t first, uint16_t last);
/* Matches packets for any address of this host. */
void nft_match_local_destination(struct nftnl_rule *rule);
/* Matches one in `n` packets, at random. */
void nft_match_one_in(struct nftnl_rule *rule, uint32_t n);
/* Adds a statement that answers as a closed port of this protocol would. */
void nft_reject(struct nftnl_rule *rule, uint8_t protocol);
void nft_match_udp_port(struct nftnl_rule *rule, uint32_t field, uint16_t port);
void nft_match_prefix(struct nftnl_rule *rule, uint32_t field, uint32_t op,
		      struct ip_prefix prefix);
void nft_match_family(struct nftnl_rule *rule, bool six);
/* Matches IPv4 (`len` 4) or IPv6 (`len` 16), and loads the IP_SADDR or IP_DADDR address. */
void nft_load_ip(struct nftnl_rule *rule, uint32_t field, uint8_t len);
/* Matches packets that are not IP fragments. `len` is the address length: 4 for IPv4 or 16 for
 * IPv6. The rule must already have matched that family, because this function does not check it. */
void nft_match_unfragmented(struct nftnl_rule *rule, uint8_t len);
/* Matches if the packet is for a local socket that is bound to all addresses. */
void nft_match_wildcard_socket(struct nftnl_rule *rule);
void nft_match_meta_u32(struct nftnl_rule *rule, uint32_t key, uint32_t op, uint32_t value);
/* These compare and set Weft's field of the mark, and leave the other bits alone. */
void nft_match_mark(struct nftnl_rule *rule, enum packet_mark mark);
void nft_set_mark(struct nftnl_rule *rule, enum packet_mark mark);
void nft_match_ct_label(struct nftnl_rule *rule, enum ct_label label);
void nft_add_ct_label(struct nftnl_rule *rule, enum ct_label label); /* No rule can remove one. */
/* Inverts the highest bit of TCP's sequence and acknowledgement numbers. */
void nft_flip_tcp_numbers(struct nftnl_rule *rule);
/* Matches packets that kube-proxy has marked for masquerading. */
void nft_match_marked(struct nftnl_rule *rule);
void nft_match_tcp_flags(struct nftnl_rule *rule, uint8_t mask, uint32_t op, uint8_t flags);
/* Clamps the MSS of a SYN to the MTU of its route. */
void nft_clamp_mss(struct nftnl_rule *rule);
/* Adds a statement that applies DNAT to this address and port. */
void nft_translate_destination(struct nftnl_rule *rule, struct ip ip, uint16_t port);
/* Adds a statement that applies SNAT to this address, with fully random ports. */
void nft_translate_source(struct nftnl_rule *rule, struct ip ip);
/* For the family netdev. nft_forward() needs a device without ARP, because it takes the packet's
 * address in `field` as the next hop. */
void nft_forward(struct nftnl_rule *rule, uint32_t ifindex, uint32_t field, uint8_t len);
void nft_copy(struct nftnl_rule *rule, uint32_t ifindex);
void nft_set_mac(struct nftnl_rule *rule, uint32_t field, const uint8_t *mac);
