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
#include "base/bytes.h"
#include "base/err.h"
#include "core/api/action.h"
#include "core/api/event.h"
#include "core/api/k8s_objects.h"
#include "core/api/types.h"
#include "io/netlink/netlink.h"
#include "io/ruleset/schema.h"

struct log;
struct nft;
struct port_mappings;

struct nft_report {
	uint32_t wanted;   /* chains, rules, sets, counters and elements */
	uint32_t added;    /* equals `wanted` if the table is new, and is 0 otherwise */
	uint32_t sent;     /* messages that changed something */
	uint32_t repaired; /* changes by other programs, all logged */
	uint32_t reopened; /* other programs' chains in which our rules were restored */
	bool read;         /* the table was read, or got a new flowtable, since the last pass */
	bool flowtable;    /* NFT_FLOWTABLE exists; it may be new if `sent` > 0 */
	uint64_t dropped[DROP_REASONS]; /* packets, since the table was first made */
};

/* Borrows all three. `monitor` listens to NFNLGRP_NFTABLES; NULL: only audits notice changes. */
struct nft *nft_new(struct log *log, struct netlink *nl, struct netlink *monitor);
void nft_free(struct nft *nft);

/* ---- the desired state, for the next pass */

/* Copies the settings, but not the pods or peers. This is cheap if nothing has changed. */
void nft_want(struct nft *nft, const struct forward *forward);

/* An address for NFT_MEMBERS or NFT_NO_VXLAN. While the peers are not known, none is removed. */
void nft_want_member(struct nft *nft, enum nft_set set, struct ip ip, bool wanted);
/* Likewise a MAC that may send pods' packets without the tunnel; zero is ignored. */
void nft_want_nic(struct nft *nft, const struct mac *nic, bool wanted);
/* Likewise blocks that only WireGuard may carry. */
void nft_want_encrypted(struct nft *nft, struct prefix run, bool wanted);

/* A host veth and the address that it may send from. */
void nft_want_pod(struct nft *nft, const char *host_if, uint32_t ip, bool wanted);

/* Clears what the four functions above have set. */
void nft_forget_peers_and_pods(struct nft *nft);

/* Replaces all hostPorts. nft_filter_is_due() is true afterwards. */
void nft_want_ports(struct nft *nft, const struct port_mappings *mappings);

/* Notes a device whose forwarding we switch on, in the table's set `opened`, where a later reset
 * finds it. */
void nft_remember_opened(struct nft *nft, const char *dev);

/* Follows the filter's changes, and keeps its functions for later passes. */
void nft_want_filter(struct nft *nft, const struct filter *filter);
/* True until a transaction has tried to bring these changes into the kernel. */
bool nft_filter_is_due(const struct nft *nft);

/* Makes the next pass replace the flowtable, so that the rules evaluate its flows again. */
void nft_renew_flowtable(struct nft *nft);

/* ---- the kernel */

/* Reads pending notifications without waiting. Returns true if a pass is needed. */
bool nft_listen(struct nft *nft);

/* Makes the next pass read the table, if any program has committed since the last reading. */
void nft_audit(struct nft *nft);

/* Call every NFT_TICK_MS: looks for new modules, and at firewalls. Returns true if a pass is
 * needed. */
enum { NFT_TICK_MS = 10000 };
bool nft_tick(struct nft *nft);

/* On failure, and before the first nft_want(), the table stays as it is. */
int nft_pass(struct nft *nft, struct nft_report *ret, struct err *err);

/* Returns true once after each change of the rules that may refuse an offloaded flow. */
bool nft_has_narrowed(struct nft *nft);

/* Counts the packets that a policy has allowed or a chain has refused. The counter exists only
 * while a chain uses it. */
struct nft_policy_counter {
	bool refused;
	uint64_t id; /* of the chain that has refused, or of the policy that has allowed */
	uint64_t packets, bytes;
};

/* The caller frees the array, after a failure too. */
int nft_policy_counters(struct nft *nft, struct nft_policy_counter **ret, size_t *ret_n,
			struct err *err);

/* Sets the report's `lacks`, `firewall` and `table_reads`. */
void nft_report_errors(const struct nft *nft, struct kernel_report *report);

/* Allows a pod's address at once; the next pass removes it unless it is wanted by then. While the
 * filter is needed, the same transaction has all pending changes. Without a filter, this succeeds
 * without a table, too: then nothing is blocked, and the next pass restores everything. */
int nft_allow_pod(struct nft *nft, const char *host_if, uint32_t ip, struct err *err);
/* Brings all pending changes into the kernel, for the ADD of a pod with hostPorts. */
int nft_open_ports(struct nft *nft, const char *host_if, struct err *err);

/* ---- the flowtable's devices (flowtable.c) */

/*
 * Reads and changes the list of devices of flowtable `fast`, for dataplane/flowtable.c. ruleset.c
 * makes the flowtable, without devices: one device that has just gone would make the kernel reject
 * the whole table.
 */

/* The kernel dumps a flowtable as one message of at most 32 KiB. It silently omits a longer one,
 * also from `nft list ruleset`. */
enum { NFT_FLOW_DEVICES_MAX = 1500 };

struct nft_devices {
	size_t n, cap;
	char (*names)[IFNAME_LEN_MAX + 1]; /* owned */
};

void nft_devices_add(struct nft_devices *devices, const char *name);
void nft_devices_done(struct nft_devices *devices);

/* Fills an empty list, sorted by name. The caller frees it after a failure, too. */
int nft_flow_read(struct netlink *nl, struct nft_devices *ret, struct err *err);

/* One transaction, or none for two empty lists. Adding a listed device is no error. -ENOENT: the
 * flowtable or one of the devices is gone. */
int nft_flow_change(struct netlink *nl, const struct nft_devices *added,
		    const struct nft_devices *removed, struct err *err);

/* ---- refused packets (nflog.c) */

/*
 * Receives the packets that a policy's chain refuses, for daemon/deny_log.c. The rules
 * (ruleset/policy.h) send a few each second. Without a listener they refuse just the same.
 */

/* -EPERM: another program listens to our group. */
int nflog_open(struct netlink *nl, struct err *err);

struct nflog_refusal {
	uint64_t chain;
	enum direction direction;
	bool answer;         /* the packet goes to the side that began the flow */
	struct bytes packet; /* untrusted; its first bytes, from the IP header on */
};

/* Reads without waiting. If more is left, the descriptor stays readable. */
void nflog_receive(struct netlink *nl,
		   void (*visit)(void *arg, const struct nflog_refusal *refusal), void *arg);
