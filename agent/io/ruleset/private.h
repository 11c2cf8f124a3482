/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The parts of this folder that only ruleset.c uses. Most of them install network policies in
 * Weft's nftables table (policy.md 3).
 *
 * Four verdict maps lead from a pod's host veth to its policy chains: ingress and egress, each for
 * a flow's original direction and for replies. policy.c fills these maps, and policy_objects.c
 * provides the objects behind them: the chains, and the sets and counters that they use. An object
 * is identified by its role, such as "ingress chain", and an id.
 *
 * After a restart, we take over the chains that the previous agent process left in the kernel.
 * Every pod keeps them until the core sends a filter. After that, a pod keeps them only while the
 * core lacks the data to compile its policies, and marks it as `held`. Likewise, a pod that had no
 * chains stays unrestricted.
 */
#include "core/api/filter.h"
#include "io/ruleset/ruleset.h"

/* ---- the rules of one chain (rules_policy.c) */

/*
 * Turns a chain of the compiled policy into nftables rules (policy.md 3). Addresses and ports are
 * taken from the packet rather than from conntrack, which knows nothing about untracked packets. A
 * chain for replies has source and destination swapped.
 *
 * Each rule's comment lists the sets and counters that it uses. This tells policy_objects.c what a
 * chain depends on, even if a previous agent wrote it.
 */

/* Visits the rules of a chain. Returns false if the filter has no such chain. */
bool rules_policy_each(const struct filter *filter, struct ruleset_name chain,
		       const struct ruleset_settings *settings, nft_rule_visit visit, void *arg);

/* Returns the role of the IPv4 nftables set for this type of compiled set. Add 1 to get the role of
 * the IPv6 set. */
enum ruleset_role rules_policy_role(enum filter_set_type type);

/* ---- chains, sets and counters (policy_objects.c) */

/*
 * Tracks which policy chains, sets and counters exist in the kernel and which are in use. A host
 * veth uses chains, and a chain uses sets, counters and the chain where its Pass rules continue. An
 * object is created for its first user and removed with its last.
 *
 * The compiled policy determines an object's contents. An object that was found in the kernel at
 * startup, and is not in the compiled policy, stays unchanged for as long as it has a user.
 */

struct nft_object;

struct policy_object_list {
	size_t n, cap;
	struct nft_object **items;
};

struct policy_objects {
	const struct ruleset_settings *settings; /* the table's settings, which the caller owns */
	/* The compiled policy; filter.state is NULL until the core sends it. */
	struct filter filter;
	struct policy_object_list all; /* all objects, sorted by role and id; this list owns them */
	struct policy_object_list due; /* objects that the next transaction may need to update */
	/* Blocks for which we have not yet received the list of pods, as after a restart. Their
	 * addresses stay in the sets, because we cannot yet tell which of those pods a policy still
	 * selects. */
	struct ruleset_keys unknown;
	/* Addresses that were removed from a set or added to one, and whose flows on the fast path
	 * must be checked again. Even an addition can block a flow, if a Deny rule uses the set.
	 * The caller clears this list. */
	struct ruleset_doubts changed;
};

void policy_objects_init(struct policy_objects *objects, const struct ruleset_settings *settings);
void policy_objects_done(struct policy_objects *objects);

void policy_objects_use(struct policy_objects *objects, struct ruleset_name name);
void policy_objects_release(struct policy_objects *objects, struct ruleset_name name);
/* Returns true if the kernel has this chain exactly as we or the previous agent wrote it. */
bool policy_objects_intact(const struct policy_objects *objects, struct ruleset_name chain);

/* Records a change that the core has made to a set of the compiled policy, or to one of its
 * elements, for the next transaction to write. */
void policy_objects_follow(struct policy_objects *objects, const struct filter_change *change);
/* Returns true if we have now received the list of pods for an address block in objects->unknown.
 * The policy sets can then be checked for outdated addresses from that block. */
bool policy_objects_learnt(struct policy_objects *objects);
/* Removes a pod address from every policy set that should no longer contain it, including sets
 * inherited from the previous agent. This keeps a new pod from getting the permissions of the pod
 * that had its address before. */
void policy_objects_forget(struct policy_objects *objects, uint32_t ip);
/* Makes the next transaction check every chain, set and counter against the compiled policy. */
void policy_objects_review(struct policy_objects *objects);

/* Records that another program has written a rule to this chain, which we must now rewrite. */
void policy_objects_note_touched(struct policy_objects *objects, const char *chain);
/* Marks all objects as absent from the kernel. Call it before recreating the table. */
void policy_objects_note_empty(struct policy_objects *objects);

struct ruleset_reading {
	struct netlink *nl;
	bool first; /* this is the first read, so the objects come from the previous agent */
	nft_items_report report;
	void *arg;
};

/* Takes the policy chains, sets and counters out of `items`, the list of what the kernel's table
 * contains, and reads the sets' elements. Returns 1 if the table must be recreated. */
int policy_objects_read(struct policy_objects *objects, struct ruleset_items *items,
			const struct ruleset_reading *reading, struct err *err);

/* These four functions update the policy objects in the kernel, and are called in this order for
 * each transaction. They decide what must change, append the removals, append the additions, and
 * finally record whether the kernel committed the transaction. */
void policy_objects_plan(struct policy_objects *objects);
void policy_objects_put_removals(struct policy_objects *objects, struct netlink_batch *batch);
void policy_objects_put_new(struct policy_objects *objects, struct netlink_batch *batch);
void policy_objects_settle(struct policy_objects *objects, bool committed);

/* ---- the chains of each pod (policy.c) */

struct nft_veth;

struct ruleset_filter {
	struct policy_objects objects;
	struct elements *maps; /* the NFT_MAPS verdict maps, which the caller owns */
	size_t n_veths, cap_veths;
	struct nft_veth *veths; /* an allocated array of host veths, sorted by name */
	/* Counts the combinations of host veth and verdict map for which traffic is restricted:
	 * either the map leads to a policy chain, or it has no element for the veth, which blocks
	 * the pod. If the count is 0, the table needs no policy rules. */
	size_t n_closed;
	uint32_t new_ip; /* the address of the pod that the next transaction adds, or 0 */
	bool adopted;    /* we have taken over the previous agent's chains */
	bool review;     /* everything must be compared with the compiled policy again */
	bool narrowed;   /* a previously allowed flow may now be denied; the caller clears this */
};

void ruleset_filter_init(struct ruleset_filter *filter, const struct ruleset_settings *settings,
			 struct elements *maps);
void ruleset_filter_done(struct ruleset_filter *filter);

/* Stores the callbacks through which `want` gives access to the compiled policy, and applies its
 * list of changes. Returns true if a transaction is needed. */
bool ruleset_filter_want(struct ruleset_filter *filter, const struct filter *want);
/* Call this after reading the table and its sets from the kernel, so that the next transaction
 * checks them against the compiled policy. The first call also takes over the previous agent's
 * chains. `pods` is the set that pairs each host veth with its pod's address. */
void ruleset_filter_note_read(struct ruleset_filter *filter, struct elements *pods);
/* Call this before the transaction that admits a new pod (CNI ADD). That transaction then also
 * removes any policy set elements that are left from an earlier pod with the same address. */
void ruleset_filter_note_add(struct ruleset_filter *filter, const char *host_if);
/* Call this before each transaction. Returns true if the fixed policy chains of rules.c are needed,
 * because a pod is restricted, or because they still close one that has lost its address. */
bool ruleset_filter_plan(struct ruleset_filter *filter);

bool ruleset_filter_isolates(const struct ruleset_filter *filter, const char *host_if);
/* Returns true if a host veth still uses a chain inherited from the previous agent. We could not
 * rebuild that chain if the table were recreated. */
bool ruleset_filter_holds(const struct ruleset_filter *filter);

/* ---- the subjects' sets of addresses (address_sets.c) */

struct address_sets {
	size_t n, cap;
	struct address_set {
		char name[NFT_ITEM_NAME_SIZE];
		struct ruleset_set_kind kind;
		struct elements elements;
	} * *items;
};

/* Replaces the list of sets and their desired elements. */
void address_sets_follow(struct address_sets *sets, const struct ruleset_settings *settings);
void address_sets_done(struct address_sets *sets);

/* ---- who had a published port first (claims.c) */

void ruleset_claims_want(struct elements sets[static NFT_SETS], const struct want_front *front);
int ruleset_claims_read(struct netlink *nl, enum ruleset_set set, struct ruleset_claims *ret,
			struct err *err);

/* ---- the pods of other nodes that the core has listed (listed.c) */

void ruleset_listed_want(struct elements *set, struct listed_pods listed);
int ruleset_listed_read(struct netlink *nl, struct listed_pods *ret, struct err *err);

/* ---- the table netdev weft (wiring.c) */

/* `settings` must have links. Returns the number of changes, or a negative errno. */
int wiring_write(struct netlink *nl, const struct ruleset_settings *settings, bool recreate,
		 struct err *err);
