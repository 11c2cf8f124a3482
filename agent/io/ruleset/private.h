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
bool nft_policy_each(const struct filter *filter, struct nft_name chain,
		     const struct nft_settings *settings, nft_rule_visit visit, void *arg);

/* The role of the set's IPv4 part. */
enum nft_role nft_policy_role(enum filter_set_type type);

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

struct nft_object_list {
	size_t n, cap;
	struct nft_object **items;
};

struct nft_objects {
	const struct nft_settings *settings; /* borrowed */
	struct filter filter;                /* its `state` is NULL until the core has sent one */
	struct nft_object_list all;          /* owned; by role and id */
	struct nft_object_list due;          /* these may need a message */
	struct nft_keys unknown; /* blocks whose pods are not known yet, so their elements stay */
	bool shrunk;             /* a set has lost an element; the caller clears this */
};

void nft_objects_init(struct nft_objects *objects, const struct nft_settings *settings);
void nft_objects_done(struct nft_objects *objects);

void nft_objects_use(struct nft_objects *objects, struct nft_name name, bool used);
/* Does the kernel have this chain, as we or the former agent wrote it? */
bool nft_objects_intact(const struct nft_objects *objects, struct nft_name chain);

/* Follows a change of a set or an element. */
void nft_objects_follow(struct nft_objects *objects, const struct filter_change *change);
/* Returns true if the pods of a block in `unknown` have become known. */
bool nft_objects_learnt(struct nft_objects *objects);
/* Removes the unwanted elements of this address, also from the sets of a held pod. */
void nft_objects_forget(struct nft_objects *objects, uint32_t ip);
/* Makes the next transaction compare each object with the filter. */
void nft_objects_review(struct nft_objects *objects);

/* Another program has written a rule of this chain. */
void nft_objects_note_touched(struct nft_objects *objects, const char *chain);
/* Call it before the table is recreated. */
void nft_objects_note_empty(struct nft_objects *objects);

struct nft_reading {
	struct netlink *nl;
	bool first; /* the kernel's objects come from an earlier agent */
	nft_items_report report;
	void *arg;
};

/* Moves the objects of policies out of `items`, and reads their elements. Returns 1 if the table
 * must be recreated. */
int nft_objects_read(struct nft_objects *objects, struct nft_items *items,
		     const struct nft_reading *reading, struct err *err);

/* The steps of a transaction, in this order. */
void nft_objects_plan(struct nft_objects *objects);
void nft_objects_put_removals(struct nft_objects *objects, struct netlink_batch *batch);
void nft_objects_put_new(struct nft_objects *objects, struct netlink_batch *batch);
void nft_objects_settle(struct nft_objects *objects, bool committed);

/* ---- the chains of each pod (policy.c) */

struct nft_veth;

struct nft_filter {
	struct nft_objects objects;
	struct nft_elements *maps; /* NFT_MAPS of them; borrowed */
	size_t n_veths, cap_veths;
	struct nft_veth *veths; /* owned; by name */
	size_t n_closed;        /* map entries that do not allow everything */
	uint32_t new_ip;        /* of the pod that the next transaction adds; or 0 */
	bool adopted;           /* the first reading is over */
	bool review;            /* anything may differ from the filter */
	bool narrowed;          /* a flow may be refused that was allowed; the caller clears this */
};

void nft_filter_init(struct nft_filter *filter, const struct nft_settings *settings,
		     struct nft_elements *maps);
void nft_filter_done(struct nft_filter *filter);

/* Keeps the functions of `want`, and follows its changes. Returns true if a transaction is needed.
 */
bool nft_filter_want(struct nft_filter *filter, const struct filter *want);
/* Call it after the table and its sets were read. `pods` is NFT_PODS. */
void nft_filter_note_read(struct nft_filter *filter, struct nft_elements *pods);
/* Call it before the transaction of an ADD. */
void nft_filter_note_add(struct nft_filter *filter, const char *host_if);
/* Call it before each transaction. Returns true if the fixed part (rules.c) is needed. */
bool nft_filter_plan(struct nft_filter *filter);

bool nft_filter_isolates(const struct nft_filter *filter, const char *host_if);
/* Does a host veth have a chain that only the kernel knows? A new table would lose it. */
bool nft_filter_holds(const struct nft_filter *filter);
