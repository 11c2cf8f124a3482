/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Maintains Weft's nftables tables over netlink: `inet weft`, and `netdev weft` for the few rules
 * that work on frames. dataplane/dataplane.c states what it wants and runs the passes;
 * dataplane/veth.c allows a new pod's address.
 *
 * This module remembers both the desired state and what it last wrote. A pass sends the difference
 * as one transaction, so packets never see a partial update, and the cost depends only on what has
 * changed. The table is read back only at startup, for an audit, after a notification about it,
 * after lost notifications, and after a rejected transaction. Changes to other programs' tables do
 * not cause a read.
 *
 *   base_chains.c     all hooks and priorities, in the order of a packet's way; begin here
 *   rules.c           the rules for pods, as rows in the language of rows.h
 *   rules_*.c         the same for routes, Nodes, exits, published ports, clients, multicast, flows
 *   sets.c            the sets with fixed names; address_sets.c and claims.c fill some others
 *   rows.c, steps.c   choose the rows that apply, and translate them
 *   subjects.c        says which subjects are wanted and known
 *   schema.c          the settings that they depend on; names and keys
 *   diff.c            reads, compares and writes chains, sets and counters
 *   elements.c        the same for the elements of a set; hostport.c fills the maps of host ports
 *   rules_policy.c    turns a compiled network policy into rules
 *   policy_objects.c  keeps the chains and sets of policies for as long as a pod uses them
 *   policy.c          says which chains each pod has
 *   features.c        finds the kernel modules that are missing
 *   ruleset.c         runs a pass
 *   wiring.c          does so for the table netdev weft
 *
 * A pass also maintains our rules in other programs' forward chains (firewall/firewall.h).
 *
 * Peers are "known" once the agent has received the ledger after starting.
 *
 * The "fixed" objects of the table are those that do not come from a policy. As in nft's syntax, "a
 * . b" is a set key that concatenates a and b.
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

/* ---- the table's objects and settings (schema.c, rows.c) */

/*
 * Describes the objects of table inet weft and the settings that they depend on. The subjects
 * define the fixed objects, and private.h covers those created for network policies.
 */

/* Each subject has its rules in one file. Apart from the pods' they exist only while they are used.
 * After a restart a subject is held: its chains and sets stay as they were found, until the core
 * knows what they should be. */
enum ruleset_subject {
	SUBJECT_PODS,
	SUBJECT_ROUTES,
	SUBJECT_NODES,
	SUBJECT_FRONT,
	SUBJECT_EXIT,
	SUBJECT_PUBLISH,
	SUBJECT_CLIENTS,
	SUBJECT_MULTICAST,
	SUBJECT_FLOWS,
	SUBJECTS
};

enum ruleset_set {
	NFT_MEMBERS, /* the underlay addresses of the nodes from which we accept VXLAN */
	/* Here and below, a name ending in 6 is the IPv6 version of the set of that name. */
	NFT_MEMBERS6,
	NFT_ENCRYPTED_NODES, /* members that require encryption, and so must not send VXLAN */
	NFT_ENCRYPTED_NODES6,
	/* Says which node may send VXLAN on behalf of which pods. Each element pairs a peer's
	 * underlay address with a block, in which the inner packet's source must lie. A block is
	 * listed by its first address for IPv4 packets, and by its index in the pod range for IPv6
	 * packets. It is paired with its owner, and with any relay that forwards the owner's
	 * traffic to us. */
	NFT_VXLAN_SOURCES,
	NFT_VXLAN_SOURCES6, /* NFT_VXLAN_SOURCES for an IPv6 underlay */
	/* Pairs of a peer's MAC address and one of its blocks. Pod traffic that arrives without a
	 * tunnel must match a pair, so that other hosts on the LAN cannot pose as pods. */
	NFT_NATIVE_SOURCES,
	/* The pod address blocks of peers that require encryption. Only WireGuard may carry their
	 * traffic. */
	NFT_ENCRYPTED_BLOCKS,
	NFT_ENCRYPTED_BLOCKS6,
	/* The pairs of nodes whose VXLAN traffic we relay. A key is the sender's underlay address,
	 * followed by the last four bytes of the inner destination MAC, which identify the target
	 * node. */
	NFT_RELAY_VXLAN_PAIRS,
	NFT_RELAY_VXLAN_PAIRS6,
	/* To relay WireGuard, we assign each node a port on this node. The map's key is a sender's
	 * overlay address and the port that it sent to. The value is the overlay address of the
	 * node to which we forward the packet. */
	NFT_RELAY_WG_TARGETS,
	NFT_RELAY_WG_PORTS, /* maps a node's overlay address to the relay port assigned to it */
	/* The endpoints (address . port) of paths to peers that we have stopped using. We drop
	 * WireGuard packets from them, because WireGuard sends to wherever a peer's latest packet
	 * came from, and would switch back to the old path. */
	NFT_STALE_WG_ENDPOINTS,
	NFT_STALE_WG_ENDPOINTS6,
	/* The address blocks to which this node has just sent a packet. Our nftables rules fill
	 * this set, and the agent reads it to wake the pairs with those blocks' owners. */
	NFT_BUSY_BLOCKS,
	NFT_BUSY_BLOCKS6,
	/* The remote pods to which local pods have opened a non-TCP flow. Our nftables rules fill
	 * this set. When a remote pod is deleted, the set tells the agent whether it has to search
	 * conntrack for that pod's flows (see ruleset_read_asked()). */
	NFT_ASKED_PODS,
	NFT_ASKED_PODS6,
	/* Maps from client . server . protocol . port to the client's port, of one recent attempt
	 * (docs/internals/promises.md). Our rules fill them. */
	NFT_ATTEMPTS,
	NFT_VISITS,
	NFT_ANSWERS,   /* likewise, of the DNS answers that have passed all rules */
	NFT_DNS_RATES, /* our rules keep each host veth's rate of DNS queries here */
	NFT_PODS,      /* pairs of a host veth and the address that its pod may send from */
	NFT_FORWARDING_ENABLED, /* devices whose forwarding we switched on */
	NFT_WEFT_PORTS,         /* the protocols and ports on which agents and tunnels listen */
	/* Maps from the node's address . protocol . port to a pod's address . port. */
	NFT_HOST_PORTS,
	NFT_HOST_PORTS6,
	/* The published ports that this node has opened (protocol . first . last), and those among
	 * them that it leaves to its own programs (protocol . port). */
	NFT_OPEN_PORTS,
	NFT_SPARED_PORTS,
	NFT_LISTED_PODS, /* entry . address, as in struct listed_pod; no rule uses it */
	/* The flows that have been reported lately (client . server . protocol . port), and the
	 * rates of reports by address. Our nftables rules fill these sets. */
	NFT_ASKED_FLOWS,
	NFT_ASKED_FLOWS6,
	NFT_ANSWERED_FLOWS,
	NFT_ANSWERED_FLOWS6,
	NFT_ASKING_CLIENTS,
	NFT_ASKING_CLIENTS6,
	NFT_ASKED_SERVERS,
	NFT_ASKED_SERVERS6,
	NFT_ANSWERED_CLIENTS,
	NFT_ANSWERED_CLIENTS6,
	NFT_ANSWERING_SERVERS,
	NFT_ANSWERING_SERVERS6,
	NFT_PODS6, /* pairs of a host veth and its pod's IPv6 address */
	/* Verdict maps from a host veth to its pod's policy chain (private.h). The first two apply
	 * to packets from the side that opened the connection, and the other two to replies. */
	NFT_INGRESS_POLICY,
	NFT_EGRESS_POLICY,
	NFT_INGRESS_REPLY_POLICY,
	NFT_EGRESS_REPLY_POLICY,
	NFT_SETS
};

enum { NFT_MAPS = NFT_SETS - NFT_INGRESS_POLICY };

enum {
	/* The size of the largest set element in bytes, including any map value. */
	NFT_KEY_MAX = 44,
	NFT_ITEM_NAME_SIZE = 64, /* of a chain or set */
};

/* The nft program's codes for data types and byte orders (from its include/datatype.h). The type of
 * a concatenation uses six bits for each part. */
enum {
	TYPE_INTEGER = 4,
	TYPE_IPADDR = 7,
	TYPE_IP6ADDR = 8,
	TYPE_ETHER = 9,
	TYPE_PROTO = 12,
	TYPE_PORT = 13,
	TYPE_MARK = 19,
	TYPE_IFNAME = 41,
	TYPE_BITS = 6,
};
enum { ORDER_MIXED, ORDER_HOST, ORDER_NETWORK };

/* The settings that determine which sets, chains and rules exist, and what they contain. */
struct ruleset_settings {
	char tunnel[IFNAME_LEN_MAX + 1];
	uint16_t port;       /* the VXLAN port; 0 if not known yet */
	uint16_t peer_port;  /* the TCP port for connections between agents */
	struct ip local_ip;  /* the node's underlay address; empty if not known yet */
	uint32_t underlay;   /* ifindex of the underlay interface; 0 if not known yet */
	uint32_t overlay_ip; /* the node's address in the pod range; 0 if not known yet */
	struct ip_prefix range, range6; /* the pod ranges; range6 has length 0 without IPv6 */
	struct prefix48 prefix6;
	const struct config *config;
	struct service_ranges services;
	bool peers_known;
	/* `relays_known`: since startup, the core has decided which traffic is relayed. `relaying`:
	 * the table needs the relay rules. */
	bool relays_known, relaying;
	uint32_t nic;     /* ifindex of the interface that has native routes, or 0 */
	bool transports;  /* the WireGuard device exists or is wanted */
	uint16_t wg_port; /* WireGuard's UDP port, or 0 if WireGuard is not in use */
	bool filtering;   /* some pod has a policy chain; ruleset.c sets this */
	bool host_ports;  /* some pod has a host port; ruleset.c sets this */
	bool is_router;   /* net.ipv4.ip_forward is on; ruleset.c sets this */
	bool is_tolerant; /* conntrack's sysctls allow the fast path; ruleset.c sets this */
	/* TABLE_LOCKED if other programs must be kept from changing the table, or else 0. ruleset.c
	 * sets this. */
	uint32_t table_flags;
	bool lacks[NFT_PARTS]; /* features that the kernel lacks; features.c sets this */
	bool records_flows;
	const struct want_access *access; /* never NULL */
	struct prefix_list lans;          /* the networks of this host's own addresses */
	struct address_list nodes;        /* the addresses of Nodes that the tunnel leads to */
	unsigned held;                    /* a bit mask of subjects; ruleset.c sets this */
	/* The host's links. If they are set, these are the settings of the table netdev weft. */
	const struct rtnl_links *links;
};

/* What to do with a set element that is in the kernel but not in the desired state. */
enum ruleset_extra {
	NFT_EXTRA_REMOVED,
	/* Keep the element until want_access is complete, because it may be another node's pod. */
	NFT_EXTRA_RELEARNT,
	NFT_EXTRA_ADOPTED, /* keep it, because the set stores our state across restarts */
	/* Keep the element until the peers are known. Just after a restart the desired state has no
	 * peers yet, and removing their elements would interrupt their traffic. */
	NFT_EXTRA_WAITS,
	/* Like NFT_EXTRA_WAITS, but also keep the element until the restarted agent has decided
	 * which traffic is relayed, so that the restart does not interrupt that traffic either. */
	NFT_EXTRA_RELAY,
};

struct ruleset_set_kind {
	const char *name;
	/* The key's type and byte order use nft's codes, so that `nft list` can print the set. */
	uint32_t key_type, key_len, key_order;
	enum ruleset_extra extra;
	unsigned when;  /* a bit mask of the conditions (rows.h) under which the set exists */
	uint32_t size;  /* the maximum number of elements; 0 lets the set grow */
	uint32_t flags; /* NFT_SET_... flags; a map with data_len 0 is a verdict map */
	uint32_t data_type, data_len;
};

struct ruleset_chain_kind {
	const char *name;
	const char *type; /* NULL for a regular chain, which has no hook */
	uint32_t hook;
	int32_t priority;
	const char *device; /* for the hook `ingress` */
};

extern const struct ruleset_set_kind nft_sets[NFT_SETS];
enum { NFT_RELAYED = DROP_REASONS, NFT_REPORTED, NFT_COUNTERS };
extern const char *const nft_counters[NFT_COUNTERS];

/* Returns true if the settings meet all conditions in the bit mask `when` (rows.h). */
bool ruleset_holds(const struct ruleset_settings *settings, unsigned when);
/* Calls `visit` for each fixed rule that these settings require, in the order in which the rules
 * appear in their chains. */
void rows_each(const struct ruleset_settings *settings, nft_rule_visit visit, void *arg);
/* The same for chains and sets, whose names are valid only during the call. `pods` has the elements
 * of a subject's set of addresses, and is NULL for those of nft_sets[]. */
typedef void (*ruleset_chain_visit)(void *arg, const struct ruleset_chain_kind *chain);
typedef void (*ruleset_set_visit)(void *arg, const struct ruleset_set_kind *set,
				  const struct address_list *pods);
void rows_each_chain(const struct ruleset_settings *settings, ruleset_chain_visit visit, void *arg);
void rows_each_set(const struct ruleset_settings *settings, ruleset_set_visit visit, void *arg);

enum ruleset_subject subject_of_name(const char *name); /* takes that of a chain or set */
bool subject_is_wanted(const struct ruleset_settings *settings, enum ruleset_subject subject);
bool subject_is_known(const struct ruleset_settings *settings, enum ruleset_subject subject);
/* Returns a part that the subject needs and the kernel lacks, or NFT_PARTS. */
enum nft_part subject_lacks(const struct ruleset_settings *settings, enum ruleset_subject subject);

/* Fills in the settings that come from `forward`, the core's description of how this node should
 * forward packets. The other settings are left unchanged. */
void ruleset_settings_fill(struct ruleset_settings *settings, const struct forward *forward);

/* Returns the IPv6 counterpart of an address in the pod range, or an empty address without IPv6. */
struct ip ruleset_ip6_of(const struct ruleset_settings *settings, uint32_t ip);
/* These return a pod's address and the pod range, for IPv4 if `len` is 4 and for IPv6 if it is
 * 16. */
struct ip ruleset_ip_of(const struct ruleset_settings *settings, uint32_t ip, uint8_t len);
struct ip_prefix ruleset_range_of(const struct ruleset_settings *settings, uint8_t len);
uint8_t ruleset_family_of(const struct ruleset_settings *settings); /* NFPROTO_... of the table */

/* ---- names of policy objects, and keys of set elements */

/*
 * Policy chains, sets and counters have names like "ingress_00c0ffee00c0ffee": a role followed by
 * the object's id in the compiled policy. This lets a restarted agent recognise what is in the
 * kernel.
 */

enum ruleset_role {
	/* Chains, in the same order as their verdict maps. Each chain of the compiled policy
	 * becomes two nftables chains, one for a flow's original direction and one for replies. */
	NFT_ROLE_INGRESS,
	NFT_ROLE_EGRESS,
	NFT_ROLE_INGRESS_REPLY,
	NFT_ROLE_EGRESS_REPLY,
	/* Four more chain roles, like those above but without the rules of the Admin tier. A Pass
	 * rule in that tier continues in one of these chains. */
	NFT_ROLE_AFTER_PASS,
	/* And four for the packets that a boundary rule has matched. */
	NFT_ROLE_BOUNDARY = 2 * NFT_ROLE_AFTER_PASS,
	/* The sets that policy rules match against. Each is followed by its IPv6 version. */
	NFT_ROLE_SELECTED_PODS = 3 * NFT_ROLE_AFTER_PASS,
	NFT_ROLE_SELECTED_PODS6,
	NFT_ROLE_NAMED_PORTS,
	NFT_ROLE_NAMED_PORTS6,
	NFT_ROLE_IP_BLOCKS,
	NFT_ROLE_IP_BLOCKS6,
	/* Counters for the packets that a policy has allowed, and that a chain has refused. */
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
/* Splits a name such as "ingress_00c0ffee00c0ffee" into its role and id. Returns false if the text
 * is not in the format that ruleset_name_text() produces. */
bool ruleset_name_parse(const char *text, struct ruleset_name *ret);
bool ruleset_name_less(struct ruleset_name a, struct ruleset_name b);

/* Ranks determine the order in which policy objects are created and removed: an object refers only
 * to objects of a higher rank. A pod's chains have rank 0, the chains that they lead to have
 * rank 1, and sets and counters have rank 2. */
enum { NFT_RANKS = 3 };
unsigned ruleset_role_rank(enum ruleset_role role);

enum ruleset_role ruleset_role_of_map(const struct ruleset_set_kind *map);
/* Returns the definition of a set with this role. The caller adds the name. */
struct ruleset_set_kind ruleset_set_of_role(enum ruleset_role role);

/* Returns the length of a set element as we store it in memory. We store the kernel's key, followed
 * in a map by the value, or in a verdict map by the 8-byte id of the target chain. In an interval
 * set, one byte follows: 0 if the address starts a range, or 1 if it is the first address after a
 * range. */
size_t ruleset_key_len(const struct ruleset_set_kind *set);
#define NFT_CHAIN_OPEN UINT64_C(0)
/* A placeholder for a pod's policy chain id. It means that the verdict map has no element for the
 * pod's host veth, or has an element that Weft did not write. */
#define NFT_CHAIN_NONE UINT64_MAX
/* Builds an element of NFT_PODS or NFT_PODS6, which allows the pod behind the veth `host_if` to
 * send from `ip`. */
void ruleset_key_of_pod(uint8_t key[static NFT_KEY_MAX], const char *host_if, struct ip ip);

/* ---- what the kernel supports (features.c) */

/*
 * Detects which optional nftables features the kernel has. A single unknown expression makes the
 * kernel reject a whole transaction, so ruleset.c runs these tests after a rejection.
 */

/* The first function looks for missing features, and the second for features that have since become
 * available. Both return true if they have changed settings->lacks. */
bool features_find_missing(struct netlink *nl, struct ruleset_settings *settings);
bool features_find_new(struct netlink *nl, struct ruleset_settings *settings);

/* Fails if the subject is wanted and the kernel lacks a part that it needs. */
int features_check(const struct ruleset_settings *settings, enum ruleset_subject subject,
		   struct err *err);

bool ruleset_can_lock(struct netlink *nl);

/* Describes what does not work without the missing features, and which modules to load. The text
 * is empty if there is nothing to report. */
bool features_suit_ebpf(const bool lacks[NFT_PARTS]);
void features_describe(const bool lacks[NFT_PARTS], struct hint *ret);

/* ---- keeping the table up to date (ruleset.c) */

struct log;
struct ruleset;
struct port_mappings;

struct ruleset_report {
	uint32_t wanted; /* the number of desired chains, rules, sets, counters and elements */
	/* The number of objects created with a new table: equal to `wanted` if this pass created
	 * the table, and 0 otherwise. */
	uint32_t added;
	uint32_t sent;     /* the number of changes sent to the kernel */
	uint32_t repaired; /* the number of changes by other programs that were undone */
	uint32_t reopened; /* the number of other programs' chains where we restored our rules */
	uint64_t dropped[DROP_REASONS]; /* packets dropped since the table was first created */
	uint64_t relayed_bytes;
};

/* Creates the object that maintains Weft's table. The caller keeps ownership of the log and both
 * sockets. `monitor` must be subscribed to nftables notifications (NFNLGRP_NFTABLES). If it is
 * NULL, changes by other programs go unnoticed until the next audit. */
struct ruleset *ruleset_new(struct log *log, struct netlink *nl, struct netlink *monitor);
void ruleset_free(struct ruleset *ruleset);

/* ---- the desired state, for the next pass */

/* Takes the table's settings, such as ports and address ranges, from `forward`. Pods and peers are
 * set with the functions below. The call is cheap if nothing has changed. */
void ruleset_want(struct ruleset *ruleset, const struct forward *forward);

/* Adds a node's underlay address to NFT_MEMBERS or NFT_ENCRYPTED_NODES, or removes it. Nothing is
 * removed from the kernel until the peers are known, so that a restart does not cut them off. */
void ruleset_want_member(struct ruleset *ruleset, enum ruleset_set set, struct ip ip, bool wanted);
/* Grants or revokes a peer's permission to send packets whose source is in nexthop->run, a series
 * of adjacent blocks. If the peer requires encryption, these packets are accepted only through
 * WireGuard. Otherwise they may arrive as VXLAN from the peer or its relays, or without a tunnel
 * from the peer's MAC address. */
void ruleset_want_run(struct ruleset *ruleset, const struct want_nexthop *nexthop, bool wanted);
/* Sets the traffic that this node relays for others. Returns true if a pass is needed. */
bool ruleset_want_relays(struct ruleset *ruleset, const struct want_relays *want);
/* Returns true if the kernel supports the rules that send another node's TCP probes back to it,
 * which that node uses to test the path (dataplane/mirror.c). */
bool ruleset_can_mirror(const struct ruleset *ruleset);
/* Sets a bit in `blocks` for each address block to which a packet has gone in the last two seconds.
 * The agent uses this to wake the pairs that were resting. */
void ruleset_read_busy_blocks(struct ruleset *ruleset, struct bitmap *blocks);

/* A sample lasts for two readings at this interval. */
enum { SAMPLES_READ_MS = 2000, SAMPLE_MS = 2 * SAMPLES_READ_MS + 200 };

struct ruleset_samples {
	size_t n, cap;
	struct ruleset_sample {
		struct conntrack_tuple tuple;
		enum ruleset_set map;
	} * items; /* on the heap */
};

/* Adds the attempts and answers that the rules have sampled lately. */
void ruleset_read_samples(struct ruleset *ruleset, struct ruleset_samples *ret);
/*
 * Marks in `asked` the remote pods to which a local pod has opened a non-TCP flow within the last
 * NFT_ASKED_MS. Returns false if the rules that record these pods are missing or may have been
 * changed, or if their sets cannot be read.
 *
 * When such a pod is deleted, its flows must be removed from conntrack. Otherwise the next pod with
 * its address could bypass policies, because its packets would count as replies. For unmarked pods,
 * the caller can skip that expensive scan. Rewriting our table may empty the sets, so the caller
 * must also check that ruleset_asked_serial() has not changed.
 */
enum { NFT_ASKED_MS = 600000 };
bool ruleset_read_asked(struct ruleset *ruleset, struct conntrack_asked *asked);
uint32_t ruleset_asked_serial(const struct ruleset *ruleset);

/* Grants or revokes a pod's permission to send from `ip` through this host veth. */
void ruleset_want_pod(struct ruleset *ruleset, const char *host_if, uint32_t ip, bool wanted);

/* Undoes all calls of ruleset_want_member(), ruleset_want_run() and ruleset_want_pod(). */
void ruleset_forget_peers_and_pods(struct ruleset *ruleset);

/* Replaces all desired host port mappings. A pass is then needed, which ruleset_filter_is_due()
 * reports. */
void ruleset_want_ports(struct ruleset *ruleset, const struct port_mappings *mappings);

/* Records that we are enabling IP forwarding on a device. Its name is stored in the nftables set
 * `forwarding_enabled`, so that `weftd --reset` can turn forwarding off again. */
void ruleset_remember_opened(struct ruleset *ruleset, const char *dev);
/* Sets whether the host is a router (net.ipv4.ip_forward). If it is not, devices on which we
 * enabled forwarding may forward only Weft's traffic. */
void ruleset_want_router(struct ruleset *ruleset, bool is_router);
/* Sets whether conntrack tolerates missed packets (`ebpf_sysctls`). The rules that the fast path
 * relies on would break TCP between pods otherwise. */
void ruleset_want_tolerant(struct ruleset *ruleset, bool is_tolerant);
/* The first returns true once the kernel has those rules, and the second if it cannot have them. */
bool ruleset_is_ready_for_ebpf(const struct ruleset *ruleset);
bool ruleset_refuses_ebpf(const struct ruleset *ruleset);
/* Sets whether the eBPF fast path runs. Only then does a change to the host's firewall need a pass,
 * after which the caller collects the doubts (ruleset_pop_doubts()). */
void ruleset_want_ebpf(struct ruleset *ruleset, bool runs);
/* Sets the Kubernetes Service ranges. Returns true if they have changed. */
bool ruleset_want_services(struct ruleset *ruleset, const struct service_ranges *services);

/* Sets what all subjects but the pods need. `access` must stay valid until the next call. The two
 * lists are those of struct ruleset_settings, and are copied. */
void ruleset_want_access(struct ruleset *ruleset, const struct want_access *access,
			 struct prefix_list lans, struct address_list nodes);
/* Shows the current settings, for example to features_check(). */
const struct ruleset_settings *ruleset_settings(const struct ruleset *ruleset);
/* Returns true if the kernel has had objects of this subject since the agent started. */
bool ruleset_has_had(const struct ruleset *ruleset, enum ruleset_subject subject);

/* Counts how often we have undone another program's change to table inet weft. */
uint32_t ruleset_restorations(const struct ruleset *ruleset);

/* Tells the ruleset that the compiled network policy, `filter`, has changed. The next pass writes
 * the listed changes to the kernel. We also keep the callbacks in `filter`, through which later
 * passes read the policy's chains and sets. */
void ruleset_want_filter(struct ruleset *ruleset, const struct filter *filter);
/* Returns true while changes to policies or host ports are waiting for a transaction. */
bool ruleset_filter_is_due(const struct ruleset *ruleset);

/* ---- watching and updating the kernel's table */

/* Reads pending notifications without waiting. Returns true if a pass is needed. */
bool ruleset_listen(struct ruleset *ruleset);

/* Makes the next pass read the table again, if any program has committed an nftables transaction
 * since the last read. */
void ruleset_audit(struct ruleset *ruleset);

/* Call this every NFT_TICK_MS to check for newly loaded kernel modules and for changes in the
 * host's firewall. Returns true if a pass is needed. */
enum { NFT_TICK_MS = 10000 };
bool ruleset_tick(struct ruleset *ruleset);

/* Brings the kernel's table in line with the desired state, and describes the changes in *ret. The
 * table is left unchanged if this fails, or if ruleset_want() has not been called yet. */
int ruleset_pass(struct ruleset *ruleset, struct ruleset_report *ret, struct err *err);

/* Commits all pending changes without waiting for a pass. Returns -EAGAIN before the first one. */
int ruleset_commit(struct ruleset *ruleset, struct err *err);
/* Brings the table netdev weft in line with the desired state and the host's links. Call this only
 * after a commit, so that a client's packets are forwarded once its restrictions are in place. */
int ruleset_wire(struct ruleset *ruleset, const struct rtnl_links *links, struct err *err);
/* Returns true if another program has changed that table, or if it needs another lock. */
bool ruleset_wiring_is_due(const struct ruleset *ruleset);

struct ruleset_claims {
	size_t n, cap;
	struct port_range *items;
};

/* Appends what the kernel has in NFT_OPEN_PORTS and NFT_SPARED_PORTS. The caller frees the
 * items. */
int ruleset_read_claims(struct ruleset *ruleset, struct ruleset_claims *open,
			struct ruleset_claims *spared, struct err *err);
/* Likewise for NFT_LISTED_PODS. */
int ruleset_read_listed(struct ruleset *ruleset, struct listed_pods *ret, struct err *err);

/* Reads how many flows the rules have reported, or held back by their rate limit. Returns false if
 * the kernel does not have those rules. */
bool ruleset_count_flows(struct ruleset *ruleset, uint64_t *ret);
/* Has the flows that were reported lately reported again. */
void ruleset_forget_flows(struct ruleset *ruleset);

/* Flows on the fast path bypass the firewall, so they must be checked again when its rules change.
 * This struct says which flows need that check: either all of them, or those to or from one of the
 * pod addresses in `ips`. */
enum { RULESET_DOUBTS_MAX = 64 };
struct ruleset_doubts {
	bool all;
	size_t n;
	uint32_t ips[RULESET_DOUBTS_MAX];
};

void ruleset_doubts_add(struct ruleset_doubts *doubts, uint32_t ip);
/* Returns the flows affected by changes to policies or the host's firewall since the last call. */
struct ruleset_doubts ruleset_pop_doubts(struct ruleset *ruleset);

/* Counts the packets that one network policy has allowed, or that one pod policy chain has dropped.
 * The counter is deleted from the kernel when no chain refers to it any more. */
struct ruleset_policy_counter {
	bool refused;
	uint64_t id; /* the chain's id if `refused` is set, otherwise the policy's */
	uint64_t packets, bytes;
};

/* Reads all policy counters. The caller frees the array, even on failure. */
int ruleset_policy_counters(struct ruleset *ruleset, struct ruleset_policy_counter **ret,
			    size_t *ret_n, struct err *err);

/* Fills in the nftables part of `report`: any missing kernel modules, any problem with the host's
 * firewall, and how many times we have read our table from the kernel. */
void ruleset_report_errors(const struct ruleset *ruleset, struct kernel_report *report);

/*
 * Lets a new pod send from its address now, without waiting for a pass. The next pass revokes this
 * unless ruleset_want_pod() has been called by then.
 *
 * If network policies are in use, all pending changes go into the same transaction, so that the pod
 * never runs without its policies. Without policies, a missing table is not an error: no rule
 * blocks the pod then, and the next pass restores the table.
 */
int ruleset_allow_pod(struct ruleset *ruleset, const char *host_if, uint32_t ip, struct err *err);
/* Commits all pending changes without waiting for a pass, so that a new pod's host ports work as
 * soon as it is attached. Returns -EOPNOTSUPP if the kernel lacks the NAT modules. */
int ruleset_open_ports(struct ruleset *ruleset, const char *host_if, struct err *err);

/* ---- refused packets (nflog.c) */

/*
 * Receives samples of the packets that network policies drop. The policy rules (rules_policy.c)
 * send a few of these packets per second to an NFLOG group. The packets are dropped whether or not
 * the agent is listening.
 */

/* Binds to an NFLOG group. Returns -EPERM if another program has already bound to it. */
int nflog_open(struct netlink *nl, uint16_t group, struct err *err);
/* Returns the packet in an NFLOG message, starting at its IP header, and copies the rule's log
 * prefix to `ret_prefix`. The result is empty if the message carries no packet. */
struct bytes nflog_read(const struct nlmsghdr *message, char ret_prefix[static NFT_NAME_SIZE]);

struct nflog_refusal {
	uint64_t chain;
	enum direction direction;
	bool answer;         /* the packet is a reply */
	struct bytes packet; /* the start of the packet, from the IP header; untrusted */
};

/* Calls `visit` for each logged packet, without blocking. If more packets are left, the descriptor
 * stays readable. */
void nflog_receive(struct netlink *nl,
		   void (*visit)(void *arg, const struct nflog_refusal *refusal), void *arg);

/* ---- comparing the kernel's table with the desired one (diff.c) */

/*
 * Represents the table, without set elements, as a sorted list of items. ruleset_read_items()
 * builds such a list from the kernel, ruleset_items_want() builds one from the rows, and
 * ruleset_items_put() turns the difference into messages.
 *
 * Each rule's comment ends with a hash of its expressions, so comparing comments is enough. If one
 * rule differs, all rules of its chain are replaced, and other chains are left alone.
 */

/* The kinds of item, in the order in which they are removed. The kernel cannot delete an object
 * that another still refers to, such as a chain that a map jumps to. */
enum ruleset_item_kind {
	NFT_ITEM_SET,
	NFT_ITEM_CHAIN,
	NFT_ITEM_OBJECT,
	NFT_ITEM_TABLE,
	NFT_ITEM_KINDS
};

struct ruleset_item {
	enum ruleset_item_kind kind;
	/* For a rule, a non-zero number that orders it within its chain; 0 for other items. A
	 * rule's `kind` and `name` are those of its chain, so it sorts directly after that
	 * chain. */
	uint32_t place;
	uint32_t object_type; /* an NFT_OBJECT_... type; for the table itself, its flags */
	/* Another program has written a rule in this chain. That rule could carry one of our
	 * comments and so look like ours, which is why we rewrite all the chain's rules. */
	bool touched;
	char name[NFT_ITEM_NAME_SIZE];
	/* The text by which items are compared: an object's definition, or a rule's comment. */
	char shape[NFT_COMMENT_MAX + 1];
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
/* These return and take a bit mask of subjects. */
unsigned ruleset_items_subjects(const struct ruleset_items *items);
void ruleset_items_remove(struct ruleset_items *items, unsigned subjects);
bool ruleset_items_equal(const struct ruleset_items *a, const struct ruleset_items *b);

struct ruleset_item *ruleset_items_find(const struct ruleset_items *items,
					enum ruleset_item_kind kind, const char *name);
/* Returns true if both lists have this item with the same definition. A chain's rules are not
 * compared. */
bool ruleset_items_agree(const struct ruleset_items *a, const struct ruleset_items *b,
			 enum ruleset_item_kind kind, const char *name);

/* Reports what other programs have changed. `was` is the table as we left it, and `is` is the table
 * as just read. A change that happens to match the desired state, `want`, is not reported. The
 * callback gets the two halves of a log line: what happened, such as "chain foo added", and our
 * response, such as "removed". */
typedef void (*nft_items_report)(void *arg, const char *fact, const char *decision);
void ruleset_items_compare(const struct ruleset_items *was, const struct ruleset_items *is,
			   const struct ruleset_items *want, nft_items_report report, void *arg);

/* Appends the messages that turn the kernel's table, `have`, into `want`, which must have been
 * built from `settings`. Sets are created empty. Counters are created with the values in `counts`,
 * so that recreating one does not reset it. Both lists must live until the batch has run. */
void ruleset_items_put(struct netlink_batch *batch, const struct ruleset_items *have,
		       const struct ruleset_items *want, const struct ruleset_settings *settings,
		       const struct ruleset_counts *counts);

/* ---- reading, creating and removing the table's objects over netlink */

/* Reads a table of Weft's into an empty list, sorted. The caller frees it, even on failure. */
int ruleset_read_items(struct netlink *nl, uint8_t family, struct ruleset_items *items,
		       struct err *err);

/* Reads the counters of dropped and relayed packets (nft_counters). If the kernel lacks one, its
 * value in `counts` is left unchanged. Set `among_many` if the table also has network policy
 * counters: we then request each counter by name, to avoid dumping all of those too. */
int ruleset_read_counters(struct netlink *nl, bool among_many, struct ruleset_counts *counts,
			  struct err *err);
/* ruleset_read_policy_counters() reads the counters of all policies and their chains. The caller
 * frees the array. */
struct ruleset_policy_counter;
int ruleset_read_policy_counters(struct netlink *nl, struct ruleset_policy_counter **ret,
				 size_t *ret_n, struct err *err);

/* Appends the removal of an object. `object_type` is used only for NFT_ITEM_OBJECT. */
void ruleset_put_removal(struct netlink_batch *batch, uint8_t family, enum ruleset_item_kind kind,
			 const char *name, uint32_t object_type);
void ruleset_put_counter(struct netlink_batch *batch, const char *name, uint64_t packets,
			 uint64_t bytes);
void ruleset_put_set(struct netlink_batch *batch, const struct ruleset_set_kind *set);
void ruleset_put_chain(struct netlink_batch *batch, uint8_t family, const char *table,
		       const struct ruleset_chain_kind *chain);

/* ---- set elements (elements.c) */

/*
 * The elements of one set of table inet weft: which are wanted, which the kernel has, and which
 * have changed since the last transaction.
 */

/* ---- a hash table from an element's key to its state */

/*
 * One hash table holds both the wanted and the present elements of a set, so each costs only its
 * key and one byte.
 */

/* The bits of a set element's state. An element with no bit set is dropped from the hash table. */
enum {
	NFT_KEY_WANTED = 1,
	NFT_KEY_PRESENT = 2, /* the kernel has it, as far as we know */
	/* A temporary mark: we have seen the element while reading the kernel's set, or the current
	 * transaction adds or removes it. */
	NFT_KEY_MARKED = 4,
};

struct ruleset_keys {
	size_t key_len;
	size_t n, cap;
	uint8_t *keys;
	uint8_t *states; /* the NFT_KEY_... bits of each slot */
	/* The hash seed, which is random so that peers cannot choose addresses that collide. */
	uint8_t seed[16];
};

void ruleset_keys_init(struct ruleset_keys *keys, size_t key_len);
void ruleset_keys_done(struct ruleset_keys *keys);

uint8_t ruleset_keys_get(const struct ruleset_keys *keys, const void *key);
/* Sets the state of a key; state 0 removes it. Adding or removing a key can move other keys. */
void ruleset_keys_set(struct ruleset_keys *keys, const void *key, uint8_t state);
/* Calls `change` for every key in the hash table, and stores the result as the key's state. */
void ruleset_keys_map(struct ruleset_keys *keys,
		      uint8_t (*change)(void *arg, const uint8_t *key, uint8_t state), void *arg);

/* ---- keeping one set in sync with the kernel */

struct elements {
	const struct ruleset_set_kind *set; /* the set's definition, which the caller owns */
	struct ruleset_keys keys;
	/* The keys that may have to be added to the kernel's set or removed from it. If there are
	 * too many to list, `all` is set instead. */
	size_t n_changed, cap_changed;
	uint8_t *changed;
	bool all;
};

void elements_init(struct elements *elements, const struct ruleset_set_kind *set);
void elements_done(struct elements *elements);

/* Records whether the kernel's set should contain the element `key`. Returns true if that differs
 * from what was wanted before. */
bool elements_want(struct elements *elements, const void *key, bool wanted);
void elements_want_none(struct elements *elements);
/* Makes the next transaction consider every element, not just those that have changed. This picks
 * up removals that we postponed, for example until the peers were known after a restart. */
void elements_review(struct elements *elements);

/* Records that the caller has added this key to the kernel's set directly. */
void elements_note_added(struct elements *elements, const void *key);
/* Call this when the kernel's set is gone or will be recreated. With `keep`, the elements that it
 * had become wanted, so that they are added again. */
void elements_note_empty(struct elements *elements, bool keep);

/* Reads the kernel's set, and reports changes by other programs as the two halves of a log line,
 * such as "10.1.2.3 deleted from set members" and "restored". Returns 1 if the set has an element
 * without a key, such as the catch-all `*`. We delete elements by key, so the set must then be
 * recreated. */
typedef void (*nft_elements_report)(void *arg, const char *fact, const char *decision);
int elements_read(struct elements *elements, struct netlink *nl, nft_elements_report report,
		  void *arg, struct err *err);

/* Appends the set's pending additions (`what` is NFT_MSG_NEWSETELEM) or removals
 * (NFT_MSG_DELSETELEM) to a transaction. Afterwards, call elements_settle() to record whether the
 * kernel committed it. If it did not, the changes remain pending. */
void elements_put(struct elements *elements, struct netlink_batch *batch, uint16_t what);
void elements_settle(struct elements *elements, bool committed);

/* Visits each element of a set in the kernel, possibly more than once. A missing set counts as
 * empty. `key` is the kernel's key followed by any map value or interval flag (ruleset_key_len()).
 * It is NULL for an element without a proper key, such as the catch-all `*`. */
typedef void (*nft_key_visit)(void *arg, const uint8_t *key);
int ruleset_read_elements(struct netlink *nl, const struct ruleset_set_kind *set,
			  nft_key_visit visit, void *arg, struct err *err);

/* Packs many elements of one set into each netlink message. Do not add other messages to the batch
 * until the list is complete, because only a batch's last message can grow. */
struct ruleset_list {
	struct netlink_batch *batch;
	uint16_t what; /* NFT_MSG_NEWSETELEM or NFT_MSG_DELSETELEM */
	const struct ruleset_set_kind *set;
	struct nlmsghdr *message;
	struct nlattr *nest;
};

/* Appends one element. `key` is the kernel's key followed by any map value or interval flag. */
void ruleset_put_element(struct ruleset_list *list, const uint8_t *key);

/* ---- interval sets */

/*
 * Reads and writes interval sets, which hold the address ranges of policies' ipBlocks. A set's name
 * is derived from its ranges, so changing them yields a new set. We therefore do not track single
 * elements: a set is written in one piece, and checked by comparing a hash of its contents.
 */

uint64_t ruleset_ranges_digest(const struct ruleset_set_kind *kind, const struct filter_set *set);
int ruleset_ranges_read(struct netlink *nl, const struct ruleset_set_kind *kind,
			uint64_t *ret_digest, struct err *err);
/* Appends the messages that add all address ranges of `set` to the kernel's set. Nothing is
 * removed, so the kernel's set must be empty. */
void ruleset_ranges_put(struct netlink_batch *batch, const struct ruleset_set_kind *kind,
			const struct filter_set *set);

/* ---- ports of the node that are forwarded to pods (hostport.c) */

/*
 * Fills the host port maps, one for each address family, which the rules in rules.c use. Maps and
 * rules exist only while some pod has a host port. They cost one lookup per new connection.
 *
 * Keys include the destination address, so a port without a hostIP needs an element for each
 * address of the node. `fib daddr type local` would be simpler, but with IPVS it would match every
 * Service address too.
 */

/* Replaces the desired contents of the host port maps with `mappings`. `maps` points to two
 * entries: the IPv4 map (NFT_HOST_PORTS) and the IPv6 map (NFT_HOST_PORTS6). */
void ruleset_ports_want(struct elements *maps, const struct port_mappings *mappings);
/* Fills the set NFT_WEFT_PORTS with the ports on which agents and tunnels listen. Unlike the
 * host port maps, this set exists even if no pod has a host port. */
void ruleset_ports_want_own(struct elements *set, const struct ruleset_settings *settings);
/* Reads the kernel's host port mappings, sorted. The caller frees them, even on failure. */
int ruleset_ports_read(struct netlink *nl, struct port_mappings *ret, struct err *err);
