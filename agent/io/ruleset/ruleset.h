/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Maintains the nftables table `inet weft` over netlink. dataplane/dataplane.c states what it wants
 * and runs the passes; dataplane/veth.c allows a new pod's address.
 *
 * This module remembers what it wants and what it wrote. A pass sends the difference as one
 * transaction, so no packet meets half of it, and its cost depends only on what has changed. The
 * table is read only at the start, after a notification about it, after lost notifications or a
 * rejected transaction, and for an audit. Other programs' commits to their own tables cost no
 * reading.
 *
 *   rules.c           the fixed sets, chains and rules, as data; begin here
 *   schema.c          the settings that they depend on; names and keys
 *   diff.c            reads, compares and writes chains, sets and counters
 *   elements.c        the same for the elements of a set; hostport.c fills the maps of hostPorts
 *   rules_policy.c    turns a compiled network policy into rules
 *   policy_objects.c  keeps the chains and sets of policies for as long as a pod uses them
 *   policy.c          says which chains each pod has
 *   features.c        finds the kernel modules that are missing
 *   ruleset.c         runs a pass
 *
 * A pass also attends to other programs' forward chains (firewall/firewall.h).
 */
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/bitmap.h"
#include "base/bytes.h"
#include "base/err.h"
#include "core/api/action.h"
#include "core/api/event.h"
#include "core/api/k8s_objects.h"
#include "core/api/filter.h"
#include "core/api/types.h"
#include "io/netlink/netlink.h"
#include "io/nft/nft.h"

/* ---- schema.c */

/*
 * Describes the objects of table inet weft, and the settings that they depend on. rules.c lists the
 * fixed ones. private.h has the objects that come and go.
 */

#define NFT_FLOWTABLE "fastpath"

enum ruleset_set {
	NFT_MEMBERS,         /* underlay addresses that may send VXLAN */
	NFT_MEMBERS6,        /* the same for IPv6 */
	NFT_ENCRYPTED_NODES, /* members that require encryption, and so must not send VXLAN */
	NFT_ENCRYPTED_NODES6,
	/* Underlay address . block that it may send from. A block is its IPv4 address, and again
	 * its number for IPv6. Several addresses may have the same block. */
	NFT_VXLAN_SOURCES,
	NFT_VXLAN_SOURCES6,   /* the same for an IPv6 underlay */
	NFT_NATIVE_SOURCES,   /* MAC . block that it may send from without the tunnel */
	NFT_ENCRYPTED_BLOCKS, /* blocks that only WireGuard may carry */
	NFT_ENCRYPTED_BLOCKS6,
	/* underlay address . the end of a MAC to which we relay its VXLAN packets */
	NFT_RELAY_VXLAN_PAIRS,
	NFT_RELAY_VXLAN_PAIRS6,
	/* maps an overlay address . one of our relay ports to the target's overlay address */
	NFT_RELAY_WG_TARGETS,
	NFT_RELAY_WG_PORTS,     /* maps an overlay address to its relay port */
	NFT_STALE_WG_ENDPOINTS, /* address . port whose WireGuard packets are dropped */
	NFT_STALE_WG_ENDPOINTS6,
	NFT_NEW_FLOWS, /* blocks to which pods have just begun a flow; rules fill it */
	NFT_NEW_FLOWS6,
	NFT_ASKED_PODS, /* see struct conntrack_asked; rules fill it */
	NFT_ASKED_PODS6,
	NFT_PODS,               /* host veth . address that it may send from */
	NFT_FORWARDING_ENABLED, /* devices whose forwarding we switched on */
	NFT_WEFT_PORTS,         /* protocol . port where agents and tunnels listen */
	/* source port . destination port of recent packets to pods; rules fill it */
	NFT_OFFLOAD_CANDIDATES,
	/* Maps from the node's address . protocol . port to a pod's address . port. */
	NFT_HOST_PORTS,
	NFT_HOST_PORTS6,
	NFT_PODS6, /* host veth . its pod's IPv6 address */
	/* Maps from a host veth to its chain (private.h), for packets of the side that began a
	 * flow and for answers. */
	NFT_INGRESS_POLICY,
	NFT_EGRESS_POLICY,
	NFT_INGRESS_REPLY_POLICY,
	NFT_EGRESS_REPLY_POLICY,
	NFT_SETS
};

enum { NFT_MAPS = NFT_SETS - NFT_INGRESS_POLICY };

enum {
	NFT_KEY_MAX = 44, /* with a map's data */
};

/* nft's numbers of types and of byte orders (its include/datatype.h); a concatenation has six bits
 * for the type of each part. */
enum {
	TYPE_INTEGER = 4,
	TYPE_IPADDR = 7,
	TYPE_IP6ADDR = 8,
	TYPE_ETHER = 9,
	TYPE_PROTO = 12,
	TYPE_PORT = 13,
	TYPE_IFNAME = 41,
	TYPE_BITS = 6,
};
enum { ORDER_MIXED, ORDER_HOST, ORDER_NETWORK };

/* The settings that rows depend on. */
struct ruleset_settings {
	char tunnel[IFNAME_LEN_MAX + 1];
	uint16_t port;                  /* VXLAN's; 0: not known yet */
	uint16_t peer_port;             /* TCP */
	struct ip local_ip;             /* the underlay's; none: not known yet */
	uint32_t underlay;              /* index of its device; 0: not known yet */
	uint32_t overlay_ip;            /* in the range; 0: not known */
	struct ip_prefix range, range6; /* the second has length 0 without IPv6 */
	struct prefix48 prefix6;
	const struct config *config;
	struct service_ranges services;
	bool peers_known;
	bool relays_known, relaying, notes_flows; /* ruleset_want_relays() sets these */
	uint32_t nic;          /* index of the device with native routes; 0: none */
	bool transports;       /* there is a WireGuard device beside the tunnel, or should be */
	uint16_t wg_port;      /* 0 without WireGuard */
	bool flowtable;        /* make NFT_FLOWTABLE, without devices */
	bool ebpf;             /* the eBPF programs run, in place of the flowtable */
	bool filtering;        /* some pod has a chain; ruleset.c finds this out */
	bool host_ports;       /* some pod has a hostPort; ruleset.c sets this */
	bool is_gateway;       /* of a route */
	bool is_router;        /* net.ipv4.ip_forward is on; ruleset.c sets this */
	uint32_t table_flags;  /* 0 or TABLE_LOCKED; ruleset.c sets this */
	bool lacks[NFT_PARTS]; /* features.c sets this */
};

/* What happens to an element that the kernel has and nobody wants. */
enum ruleset_extra {
	NFT_EXTRA_REMOVED,
	NFT_EXTRA_ADOPTED, /* it is wanted from then on: the set is our memory across restarts */
	NFT_EXTRA_WAITS,   /* it stays until the peers are known */
	NFT_EXTRA_RELAY,   /* and until the relays are known */
};

struct ruleset_set_kind {
	const char *name;
	/* nft's own numbers, so that `nft list` can print it */
	uint32_t key_type, key_len, key_order;
	enum ruleset_extra extra;
	unsigned when;  /* see ruleset_holds() */
	uint32_t size;  /* at most so many elements; 0: the kernel lets the set grow */
	uint32_t flags; /* NFT_SET_MAP: to verdicts, unless it has data */
	uint32_t data_type, data_len;
};

struct ruleset_chain_kind {
	const char *name;
	const char *type; /* NULL: only jumped to */
	uint32_t hook;
	int32_t priority;
	unsigned when; /* see ruleset_holds(); a chain's rules are left out with it */
};

extern const struct ruleset_set_kind nft_sets[NFT_SETS];
extern const struct ruleset_chain_kind nft_chains[]; /* ends with a row without a name */
enum { NFT_RELAYED = DROP_REASONS, NFT_COUNTERS };
extern const char *const nft_counters[NFT_COUNTERS];

/* Do the conditions of a row hold? */
bool ruleset_holds(const struct ruleset_settings *settings, unsigned when);
/* Visits each wanted rule, in the order of its chain. */
void rules_each(const struct ruleset_settings *settings, nft_rule_visit visit, void *arg);

/* Sets all but those that name another file. */
void ruleset_settings_fill(struct ruleset_settings *settings, const struct forward *forward);

/* The IPv6 address of a pod or node in the range; none without IPv6. */
struct ip ruleset_ip6_of(const struct ruleset_settings *settings, uint32_t ip);
bool ruleset_has_flowtable(const struct ruleset_settings *settings);
/* Does this kernel end an offloaded flow when its route changes? */
bool ruleset_offload_is_safe(void);

/* ---- names and keys */

/*
 * Names the chains, sets and counters of network policy: "ingress_00c0ffee00c0ffee". A name is a
 * role and the filter's id, so a restarted agent recognises what the kernel has.
 */

enum ruleset_role {
	/* Chains, in the order of their maps. A chain of the filter makes two: for the packets of
	 * the side that began a flow, and for those that come back. */
	NFT_ROLE_INGRESS,
	NFT_ROLE_EGRESS,
	NFT_ROLE_INGRESS_REPLY,
	NFT_ROLE_EGRESS_REPLY,
	/* The same four without the rules of the Admin tier. A Pass in that tier continues here. */
	NFT_ROLE_AFTER_PASS,
	/* Sets, each followed by its IPv6 version. */
	NFT_ROLE_SELECTED_PODS = 2 * NFT_ROLE_AFTER_PASS,
	NFT_ROLE_SELECTED_PODS6,
	NFT_ROLE_NAMED_PORTS,
	NFT_ROLE_NAMED_PORTS6,
	NFT_ROLE_IP_BLOCKS,
	NFT_ROLE_IP_BLOCKS6,
	/* Counters: of a policy, of a chain. */
	NFT_ROLE_ALLOWED,
	NFT_ROLE_REFUSED,
	NFT_ROLES
};

struct ruleset_name {
	enum ruleset_role role;
	uint64_t id;
};

enum { NFT_NAME_SIZE = 48 };

const char *ruleset_name_text(char text[static NFT_NAME_SIZE], struct ruleset_name name);
/* Accepts only what ruleset_name_text() writes. */
bool ruleset_name_parse(const char *text, struct ruleset_name *ret);
bool ruleset_name_less(struct ruleset_name a, struct ruleset_name b);

/* An object refers only to objects of a higher rank. A pod's chains have rank 0, the chains after a
 * Pass have rank 1, and sets and counters have rank 2. */
enum { NFT_RANKS = 3 };
unsigned ruleset_role_rank(enum ruleset_role role);

enum ruleset_role ruleset_role_of_map(const struct ruleset_set_kind *map);
/* Returns the definition of a set with this role. The caller adds the name. */
struct ruleset_set_kind ruleset_set_of_role(enum ruleset_role role);

/* A key in our memory is the kernel's key and a tail. A map's tail is the chain's id, in 8 bytes.
 * An interval set's is one byte: 1 if the address is the first one behind a range. */
size_t ruleset_key_len(const struct ruleset_set_kind *set);
#define NFT_CHAIN_OPEN UINT64_C(0)
#define NFT_CHAIN_NONE UINT64_MAX /* no element, or one with a foreign verdict */
/* For NFT_PODS and NFT_PODS6. */
void ruleset_key_of_pod(uint8_t key[static NFT_KEY_MAX], const char *host_if, struct ip ip);

/* ---- what the kernel supports (features.c) */

/*
 * Finds out which optional parts of nftables a kernel has. The kernel rejects a whole transaction
 * for one expression that it does not know, so ruleset.c asks here after a rejection.
 */

/* Both return true if they have changed settings->lacks. */
bool features_find_missing(struct netlink *nl, struct ruleset_settings *settings);
bool features_find_new(struct netlink *nl, struct ruleset_settings *settings);

bool ruleset_can_lock(struct netlink *nl);

/* Writes one sentence about what does not work and what to do, or "". A missing flowtable is not
 * reported. */
void features_describe(const bool lacks[NFT_PARTS], struct hint *ret);

/* ---- ruleset.c */

struct log;
struct ruleset;
struct port_mappings;

struct ruleset_report {
	uint32_t wanted;   /* chains, rules, sets, counters and elements */
	uint32_t added;    /* equals `wanted` if the table is new, and is 0 otherwise */
	uint32_t sent;     /* messages that changed something */
	uint32_t repaired; /* changes by other programs, all logged */
	uint32_t reopened; /* other programs' chains in which our rules were restored */
	bool read;         /* the table was read, or got a new flowtable, since the last pass */
	bool flowtable;    /* NFT_FLOWTABLE exists; it may be new if `sent` > 0 */
	uint64_t dropped[DROP_REASONS]; /* packets, since the table was first made */
	uint64_t relayed_bytes;
};

/* Borrows all three. `monitor` listens to NFNLGRP_NFTABLES; NULL: only audits notice changes. */
struct ruleset *ruleset_new(struct log *log, struct netlink *nl, struct netlink *monitor);
void ruleset_free(struct ruleset *ruleset);

/* ---- the desired state, for the next pass */

/* Copies the settings, but not the pods or peers. This is cheap if nothing has changed. */
void ruleset_want(struct ruleset *ruleset, const struct forward *forward);

/* An address for NFT_MEMBERS or NFT_ENCRYPTED_NODES. While the peers are not known, none is
 * removed. */
void ruleset_want_member(struct ruleset *ruleset, enum ruleset_set set, struct ip ip, bool wanted);
/* Likewise a run of blocks, and who may send from it: only WireGuard, or `dst` and `nic`. */
void ruleset_want_run(struct ruleset *ruleset, const struct want_nexthop *nexthop, bool wanted);
/* Returns true if a pass is needed. */
bool ruleset_want_relays(struct ruleset *ruleset, const struct want_relays *want);
/* Whether the kernel has all that the rules for dataplane/mirror.c need. */
bool ruleset_can_mirror(const struct ruleset *ruleset);
/* Sets the bit of each block to which a pod has begun a flow in the last two seconds. */
void ruleset_read_new_flows(struct ruleset *ruleset, struct bitmap *blocks);
/* Adds the pods to which a flow other than TCP has begun within NFT_ASKED_MS. Returns false if that
 * is not known. Flows may be missing from before the last change of the serial number. */
enum { NFT_ASKED_MS = 600000 };
bool ruleset_read_asked(struct ruleset *ruleset, struct conntrack_asked *asked);
uint32_t ruleset_asked_serial(const struct ruleset *ruleset);

/* A host veth and the address that it may send from. */
void ruleset_want_pod(struct ruleset *ruleset, const char *host_if, uint32_t ip, bool wanted);

/* Clears what the three functions above have set. */
void ruleset_forget_peers_and_pods(struct ruleset *ruleset);

/* Replaces all hostPorts. ruleset_filter_is_due() is true afterwards. */
void ruleset_want_ports(struct ruleset *ruleset, const struct port_mappings *mappings);

/* Notes a device whose forwarding we switch on, in the table's set `forwarding_enabled`, where a
 * later reset finds it. */
void ruleset_remember_opened(struct ruleset *ruleset, const char *dev);
/* Unless the host is a router, such a device forwards only Weft's own traffic. */
void ruleset_want_router(struct ruleset *ruleset, bool is_router);
/* A flow must have one fast path only. An audit must follow a change. */
void ruleset_want_ebpf(struct ruleset *ruleset, bool runs);
/* Returns true if they are new. */
bool ruleset_want_services(struct ruleset *ruleset, const struct service_ranges *services);

/* Follows the filter's changes, and keeps its functions for later passes. */
void ruleset_want_filter(struct ruleset *ruleset, const struct filter *filter);
/* True until a transaction has tried to bring these changes into the kernel. */
bool ruleset_filter_is_due(const struct ruleset *ruleset);

/* Makes the next pass replace the flowtable, so that the rules evaluate its flows again. */
void ruleset_renew_flowtable(struct ruleset *ruleset);

/* ---- the kernel */

/* Reads pending notifications without waiting. Returns true if a pass is needed. */
bool ruleset_listen(struct ruleset *ruleset);

/* Makes the next pass read the table, if any program has committed since the last reading. */
void ruleset_audit(struct ruleset *ruleset);

/* Call every NFT_TICK_MS: looks for new modules, and at firewalls. Returns true if a pass is
 * needed. */
enum { NFT_TICK_MS = 10000 };
bool ruleset_tick(struct ruleset *ruleset);

/* On failure, and before the first ruleset_want(), the table stays as it is. */
int ruleset_pass(struct ruleset *ruleset, struct ruleset_report *ret, struct err *err);

uint32_t ruleset_table_flags(const struct ruleset *ruleset);

/* Returns true once after each change of the rules that may refuse an offloaded flow. */
bool ruleset_has_narrowed(struct ruleset *ruleset);

/* The flows that the rules may now judge differently: all, or those with an end at `ips`. */
enum { RULESET_DOUBTS_MAX = 64 };
struct ruleset_doubts {
	bool all;
	size_t n;
	uint32_t ips[RULESET_DOUBTS_MAX];
};

void ruleset_doubts_add(struct ruleset_doubts *doubts, uint32_t ip);
/* Covers the changes of policies and of the host's firewall since the last call. */
struct ruleset_doubts ruleset_pop_doubts(struct ruleset *ruleset);

/* Counts the packets that a policy has allowed or a chain has refused. The counter exists only
 * while a chain uses it. */
struct ruleset_policy_counter {
	bool refused;
	uint64_t id; /* of the chain that has refused, or of the policy that has allowed */
	uint64_t packets, bytes;
};

/* The caller frees the array, after a failure too. */
int ruleset_policy_counters(struct ruleset *ruleset, struct ruleset_policy_counter **ret,
			    size_t *ret_n, struct err *err);

/* Sets the report's `lacks`, `firewall` and `table_reads`. */
void ruleset_report_errors(const struct ruleset *ruleset, struct kernel_report *report);

/* Allows a pod's address at once; the next pass removes it unless it is wanted by then. While the
 * filter is needed, the same transaction has all pending changes. Without a filter, this succeeds
 * without a table, too: then nothing is blocked, and the next pass restores everything. */
int ruleset_allow_pod(struct ruleset *ruleset, const char *host_if, uint32_t ip, struct err *err);
/* Brings all pending changes into the kernel, for the ADD of a pod with hostPorts. */
int ruleset_open_ports(struct ruleset *ruleset, const char *host_if, struct err *err);

/* ---- the flowtable's devices (flowtable.c) */

/*
 * Reads and changes the list of devices of flowtable `fastpath`, for dataplane/flowtable.c.
 * ruleset.c makes the flowtable, without devices: one device that has just gone would make the
 * kernel reject the whole table.
 */

/* The kernel dumps a flowtable as one message of at most 32 KiB. It silently omits a longer one,
 * also from `nft list ruleset`. */
enum { NFT_FLOW_DEVICES_MAX = 1500 };

struct ruleset_devices {
	size_t n, cap;
	char (*names)[IFNAME_LEN_MAX + 1]; /* owned */
};

void ruleset_devices_add(struct ruleset_devices *devices, const char *name);
void ruleset_devices_done(struct ruleset_devices *devices);

/* Fills an empty list, sorted by name. The caller frees it after a failure, too. */
int ruleset_flow_read(struct netlink *nl, struct ruleset_devices *ret, struct err *err);

/* One transaction, or none for two empty lists. Adding a listed device is no error. -ENOENT: the
 * flowtable or one of the devices is gone. */
int ruleset_flow_change(struct netlink *nl, const struct ruleset_devices *added,
			const struct ruleset_devices *removed, struct err *err);

/* ---- refused packets (nflog.c) */

/*
 * Receives the packets that a policy's chain refuses, for daemon/filter.c. The rules
 * (ruleset/policy.h) send a few each second. Without a listener they refuse just the same.
 */

/* -EPERM: another program listens to our group. */
int nflog_open(struct netlink *nl, uint16_t group, struct err *err);
/* Returns the packet from its IP header on, which is empty if the message has none. */
struct bytes nflog_read(const struct nlmsghdr *message, char ret_prefix[static NFT_NAME_SIZE]);

struct nflog_refusal {
	uint64_t chain;
	enum direction direction;
	bool answer;         /* the packet goes to the side that began the flow */
	struct bytes packet; /* untrusted; its first bytes, from the IP header on */
};

/* Reads without waiting. If more is left, the descriptor stays readable. */
void nflog_receive(struct netlink *nl,
		   void (*visit)(void *arg, const struct nflog_refusal *refusal), void *arg);

/* ---- diff.c */

/*
 * The table without its elements, as a sorted list that can be compared. ruleset_read_items() makes
 * one from the kernel, ruleset_items_want() makes one from rules.c, and ruleset_items_put() turns
 * their difference into messages.
 *
 * Each rule's comment ends with a hash of its expressions, so rules are compared by their comments.
 * If one rule differs, all rules of its chain are replaced, and other chains stay as they are.
 */

/* In the order of their removal. */
enum ruleset_item_kind {
	NFT_ITEM_SET,
	NFT_ITEM_CHAIN,
	NFT_ITEM_FLOWTABLE,
	NFT_ITEM_OBJECT,
	NFT_ITEM_TABLE,
	NFT_ITEM_KINDS
};

struct ruleset_item {
	enum ruleset_item_kind kind;
	/* 0, except for a rule, which has its chain's kind and name and is sorted by this */
	uint32_t place;
	uint32_t object_type; /* NFT_OBJECT_COUNTER, for example; of the table, its flags */
	bool touched;         /* another program has written a rule in this chain */
	char name[64];
	char shape[NFT_COMMENT_MAX + 1]; /* its definition as text, or a rule's comment */
};

struct ruleset_items {
	size_t n, cap;
	struct ruleset_item *items;
};

struct ruleset_counts {
	uint64_t packets[NFT_COUNTERS], bytes[NFT_COUNTERS];
};

void ruleset_items_add_object(struct ruleset_items *items, const char *name, uint32_t type);
void ruleset_items_add_set(struct ruleset_items *items, const struct ruleset_set_kind *set);
void ruleset_items_add_chain(struct ruleset_items *items, const struct ruleset_chain_kind *chain,
			     uint32_t policy);

void ruleset_items_want(struct ruleset_items *items, const struct ruleset_settings *settings);
void ruleset_items_copy(struct ruleset_items *to, const struct ruleset_items *from);
void ruleset_items_done(struct ruleset_items *items);

struct ruleset_item *ruleset_items_find(const struct ruleset_items *items,
					enum ruleset_item_kind kind, const char *name);
/* Do both lists have this item, with the same definition? A chain's rules do not count. */
bool ruleset_items_agree(const struct ruleset_items *a, const struct ruleset_items *b,
			 enum ruleset_item_kind kind, const char *name);

/* Reports each chain, set or other object in which `is` differs from `was`, unless it now matches
 * `want`. An example is the fact "chain mine added" with the decision "removed". */
typedef void (*nft_items_report)(void *arg, const char *fact, const char *decision);
void ruleset_items_compare(const struct ruleset_items *was, const struct ruleset_items *is,
			   const struct ruleset_items *want, nft_items_report report, void *arg);

/* Appends the messages that turn `have` into `want`, which must come from these settings. New sets
 * are empty, and new counters begin with `counts`. Both lists must live until the batch has run. */
void ruleset_items_put(struct netlink_batch *batch, const struct ruleset_items *have,
		       const struct ruleset_items *want, const struct ruleset_settings *settings,
		       const struct ruleset_counts *counts);

/* ---- netlink messages */

/* Adds table inet weft to an empty list, and sorts it. The caller frees it after a failure, too. */
int ruleset_read_items(struct netlink *nl, struct ruleset_items *items, struct err *err);

/* Leaves the values of missing counters as they are. With `among_many` it asks for each counter by
 * name, because a dump would include those of all policies. */
int ruleset_read_counters(struct netlink *nl, bool among_many, struct ruleset_counts *counts,
			  struct err *err);
/* The counters of policies and their chains. The caller frees the array. */
struct ruleset_policy_counter;
int ruleset_read_policy_counters(struct netlink *nl, struct ruleset_policy_counter **ret,
				 size_t *ret_n, struct err *err);

/* `object_type` counts only for NFT_ITEM_OBJECT. */
void ruleset_put_removal(struct netlink_batch *batch, enum ruleset_item_kind kind, const char *name,
			 uint32_t object_type);
void ruleset_put_counter(struct netlink_batch *batch, const char *name, uint64_t packets,
			 uint64_t bytes);
void ruleset_put_set(struct netlink_batch *batch, const struct ruleset_set_kind *set);
void ruleset_put_chain(struct netlink_batch *batch, const char *table,
		       const struct ruleset_chain_kind *chain);
/* Creates the flowtable without devices. */
void ruleset_put_flowtable(struct netlink_batch *batch);

/* ---- elements.c */

/*
 * The elements of one set of table inet weft: which are wanted, which the kernel has, and which
 * have changed since the last transaction.
 */

/* ---- the hash table */

/*
 * One hash table holds both the wanted and the present elements of a set, so each costs only its
 * key and one byte.
 */

/* An element's state. An element in state 0 does not exist. */
enum {
	NFT_KEY_WANTED = 1,
	NFT_KEY_PRESENT = 2, /* the kernel has it, as far as we know */
	NFT_KEY_MARKED = 4,  /* seen by the running dump, or part of the running transaction */
};

struct ruleset_keys {
	size_t key_len;
	size_t n, cap;
	uint8_t *keys;
	uint8_t *states;  /* by slot */
	uint8_t seed[16]; /* random, because peers could choose addresses that collide */
};

void ruleset_keys_init(struct ruleset_keys *keys, size_t key_len);
void ruleset_keys_done(struct ruleset_keys *keys);

uint8_t ruleset_keys_get(const struct ruleset_keys *keys, const void *key);
/* Adds, changes or, with state 0, removes. Adding and removing move other elements. */
void ruleset_keys_set(struct ruleset_keys *keys, const void *key, uint8_t state);
/* Replaces each state by what `change` returns. */
void ruleset_keys_map(struct ruleset_keys *keys,
		      uint8_t (*change)(void *arg, const uint8_t *key, uint8_t state), void *arg);

/* ---- one set */

struct elements {
	const struct ruleset_set_kind *set; /* borrowed */
	struct ruleset_keys keys;
	/* The keys that may need a message. `all` is set instead if there are too many to list. */
	size_t n_changed, cap_changed;
	uint8_t *changed;
	bool all;
};

void elements_init(struct elements *elements, const struct ruleset_set_kind *set);
void elements_done(struct elements *elements);

/* Returns true if this changes whether the key is wanted. */
bool elements_want(struct elements *elements, const void *key, bool wanted);
void elements_want_none(struct elements *elements);
/* Makes the next transaction look at each key, also at those that were kept. */
void elements_review(struct elements *elements);

/* The caller has added the key to the kernel's set. */
void elements_note_added(struct elements *elements, const void *key);
/* Call it when the kernel's set is gone or will be recreated. With `keep`, all its elements become
 * wanted. */
void elements_note_empty(struct elements *elements, bool keep);

/* Reads the kernel's set, and reports what another program did to it: "10.1.2.3 deleted from set
 * members", "restored". Returns 1 if the set must be recreated, for an element without a key. */
typedef void (*nft_elements_report)(void *arg, const char *fact, const char *decision);
int elements_read(struct elements *elements, struct netlink *nl, nft_elements_report report,
		  void *arg, struct err *err);

/* Appends the additions (NFT_MSG_NEWSETELEM) or the removals (NFT_MSG_DELSETELEM) to a transaction.
 * Call elements_settle() when it has succeeded or failed. */
void elements_put(struct elements *elements, struct netlink_batch *batch, uint16_t what);
void elements_settle(struct elements *elements, bool committed);

/* May visit an element twice. key is NULL for one that has none of the set's length, such as `*`.
 * A missing set is empty. Keys are as schema.c describes them. */
typedef void (*nft_key_visit)(void *arg, const uint8_t *key);
int ruleset_read_elements(struct netlink *nl, const struct ruleset_set_kind *set,
			  nft_key_visit visit, void *arg, struct err *err);

/* Collects elements into messages. No other message may be added to the batch meanwhile. */
struct ruleset_list {
	struct netlink_batch *batch;
	uint16_t what; /* NFT_MSG_NEWSETELEM or NFT_MSG_DELSETELEM */
	const struct ruleset_set_kind *set;
	struct nlmsghdr *message;
	struct nlattr *nest;
};

/* Takes the key as schema.c describes it. */
void ruleset_put_element(struct ruleset_list *list, const uint8_t *key);

/* ---- interval sets */

/*
 * The content of an interval set, for policy_objects.c. It never changes under the set's name, so
 * it is written whole and compared by a digest.
 */

uint64_t ruleset_ranges_digest(const struct ruleset_set_kind *kind, const struct filter_set *set);
int ruleset_ranges_read(struct netlink *nl, const struct ruleset_set_kind *kind,
			uint64_t *ret_digest, struct err *err);
/* The kernel's set must be empty. */
void ruleset_ranges_put(struct netlink_batch *batch, const struct ruleset_set_kind *kind,
			const struct filter_set *set);

/* ---- hostport.c */

/*
 * The part of table inet weft that maps hostPorts: one map for each family, which the rules
 * in rules.c use. All of it exists only while a pod has a port. A connection's first packet pays
 * one lookup.
 *
 * A key names an address, so a port without hostIP has an element for each address of the node.
 * `fib daddr type local` would be shorter, but with IPVS every Service is local.
 */

/* `maps` points to NFT_HOST_PORTS, which NFT_HOST_PORTS6 follows. */
void ruleset_ports_want(struct elements *maps, const struct port_mappings *mappings);
/* Fills NFT_WEFT_PORTS with the ports of agents and tunnels. That set always exists. */
void ruleset_ports_want_own(struct elements *set, const struct ruleset_settings *settings);
/* The kernel's elements, sorted. The caller frees them, after a failure too. */
int ruleset_ports_read(struct netlink *nl, struct port_mappings *ret, struct err *err);
