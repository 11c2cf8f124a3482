/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Brings the core's filter into the table (policy.md 3), for ruleset.c. It decides which chains
 * each host veth has in the four maps; policy_objects.c provides these chains and all that they
 * use.
 *
 * The first dump adopts the chains that an earlier agent has left. Every host veth keeps them until
 * the core sends a filter. After that, only pods that the filter marks as `held` keep them. In the
 * same way, a pod without chains stays open.
 */
#include "core/api/filter.h"
#include "io/ruleset/ruleset.h"

/* ---- the rules of one chain (rules_policy.c) */

/*
 * Turns a chain of the filter into rules (policy.md 3). Addresses and ports come from the packet,
 * because untracked packets have no others. A chain for answers has source and destination swapped.
 *
 * A rule's comment names the sets and counters that it uses. policy_objects.c learns from it what a
 * chain needs, also if the chain is a former agent's.
 */

/* Visits the rules of a chain. Returns false if the filter has no such chain. */
bool rules_policy_each(const struct filter *filter, struct ruleset_name chain,
		       const struct ruleset_settings *settings, nft_rule_visit visit, void *arg);

/* The role of the set's IPv4 part. */
enum ruleset_role rules_policy_role(enum filter_set_type type);

/* ---- chains, sets and counters (policy_objects.c) */

/*
 * The chains, sets and counters of network policy: which the kernel has, and which are in use. Only
 * policy.c calls this. A host veth uses chains, and a chain uses sets, counters and the
 * chain behind its Pass. An object is made with its first user and removed with the last one.
 *
 * The filter says what an object contains. An object that the filter does not have was found in the
 * kernel at the start, and stays as it is while it has a user.
 */

struct nft_object;

struct policy_object_list {
	size_t n, cap;
	struct nft_object **items;
};

struct policy_objects {
	const struct ruleset_settings *settings; /* borrowed */
	struct filter filter;          /* its `state` is NULL until the core has sent one */
	struct policy_object_list all; /* owned; by role and id */
	struct policy_object_list due; /* these may need a message */
	struct ruleset_keys
		unknown; /* blocks whose pods are not known yet, so their elements stay */
	/* Addresses that have left a set, or have entered one, which a Deny may use. The caller
	 * clears this. */
	struct ruleset_doubts changed;
};

void policy_objects_init(struct policy_objects *objects, const struct ruleset_settings *settings);
void policy_objects_done(struct policy_objects *objects);

void policy_objects_use(struct policy_objects *objects, struct ruleset_name name, bool used);
/* Does the kernel have this chain, as we or the former agent wrote it? */
bool policy_objects_intact(const struct policy_objects *objects, struct ruleset_name chain);

/* Follows a change of a set or an element. */
void policy_objects_follow(struct policy_objects *objects, const struct filter_change *change);
/* Returns true if the pods of a block in `unknown` have become known. */
bool policy_objects_learnt(struct policy_objects *objects);
/* Removes the unwanted elements of this address, also from the sets of a held pod. */
void policy_objects_forget(struct policy_objects *objects, uint32_t ip);
/* Makes the next transaction compare each object with the filter. */
void policy_objects_review(struct policy_objects *objects);

/* Another program has written a rule of this chain. */
void policy_objects_note_touched(struct policy_objects *objects, const char *chain);
/* Call it before the table is recreated. */
void policy_objects_note_empty(struct policy_objects *objects);

struct ruleset_reading {
	struct netlink *nl;
	bool first; /* the kernel's objects come from an earlier agent */
	nft_items_report report;
	void *arg;
};

/* Moves the objects of policies out of `items`, and reads their elements. Returns 1 if the table
 * must be recreated. */
int policy_objects_read(struct policy_objects *objects, struct ruleset_items *items,
			const struct ruleset_reading *reading, struct err *err);

/* The steps of a transaction, in this order. */
void policy_objects_plan(struct policy_objects *objects);
void policy_objects_put_removals(struct policy_objects *objects, struct netlink_batch *batch);
void policy_objects_put_new(struct policy_objects *objects, struct netlink_batch *batch);
void policy_objects_settle(struct policy_objects *objects, bool committed);

/* ---- the chains of each pod (policy.c) */

struct nft_veth;

struct ruleset_filter {
	struct policy_objects objects;
	struct elements *maps; /* NFT_MAPS of them; borrowed */
	size_t n_veths, cap_veths;
	struct nft_veth *veths; /* owned; by name */
	size_t n_closed;        /* map entries that do not allow everything */
	uint32_t new_ip;        /* of the pod that the next transaction adds; or 0 */
	bool adopted;           /* the first reading is over */
	bool review;            /* anything may differ from the filter */
	bool narrowed;          /* a flow may be refused that was allowed; the caller clears this */
};

void ruleset_filter_init(struct ruleset_filter *filter, const struct ruleset_settings *settings,
			 struct elements *maps);
void ruleset_filter_done(struct ruleset_filter *filter);

/* Keeps the functions of `want`, and follows its changes. Returns true if a transaction is needed.
 */
bool ruleset_filter_want(struct ruleset_filter *filter, const struct filter *want);
/* Call it after the table and its sets were read. `pods` is NFT_PODS. */
void ruleset_filter_note_read(struct ruleset_filter *filter, struct elements *pods);
/* Call it before the transaction of an ADD. */
void ruleset_filter_note_add(struct ruleset_filter *filter, const char *host_if);
/* Call it before each transaction. Returns true if the fixed part (rules.c) is needed. */
bool ruleset_filter_plan(struct ruleset_filter *filter);

bool ruleset_filter_isolates(const struct ruleset_filter *filter, const char *host_if);
/* Does a host veth have a chain that only the kernel knows? A new table would lose it. */
bool ruleset_filter_holds(const struct ruleset_filter *filter);
