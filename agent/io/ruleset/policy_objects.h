/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The chains, sets and counters of network policy: which the kernel has, and which are in use. Only
 * policy.c calls this. A host end uses chains, and a chain uses sets, counters and the
 * chain behind its Pass. An object is made with its first user and removed with the last one.
 *
 * The filter says what an object contains. An object that the filter does not have was found in the
 * kernel at the start, and stays as it is while it has a user.
 */
#include "core/api/ruleset.h"
#include "io/ruleset/diff.h"
#include "io/ruleset/elements.h"
#include "io/ruleset/schema.h"

struct nft_object;

struct nft_object_list {
	size_t n, cap;
	struct nft_object **items;
};

struct nft_objects {
	const struct nft_settings *settings; /* borrowed */
	struct filter filter;                /* without changes; no state: none has come yet */
	struct nft_object_list all;          /* owned; by role and id */
	struct nft_object_list due;          /* these may need a message */
	struct nft_keys unknown;             /* blocks whose elements stay for lack of knowledge */
	bool shrunk;                         /* a set has lost an element; the caller clears this */
};

void nft_objects_init(struct nft_objects *objects, const struct nft_settings *settings);
void nft_objects_done(struct nft_objects *objects);

void nft_objects_use(struct nft_objects *objects, struct nft_name name, bool used);
/* Does the kernel have this chain, as we or the former agent wrote it? */
bool nft_objects_intact(const struct nft_objects *objects, struct nft_name chain);

/* Follows a change of a set or an element. */
void nft_objects_follow(struct nft_objects *objects, const struct filter_change *change);
/* Has a block become known whose elements have stayed? */
bool nft_objects_learnt(struct nft_objects *objects);
/* Removes the unwanted elements of this address, also from the sets of a held pod. */
void nft_objects_forget(struct nft_objects *objects, uint32_t ip);
/* Makes the next transaction compare each object with the filter. */
void nft_objects_review(struct nft_objects *objects);

/* Another program has written a rule of this chain. */
void nft_objects_note_touched(struct nft_objects *objects, const char *chain);
/* The table will be made anew. */
void nft_objects_note_empty(struct nft_objects *objects);

struct nft_reading {
	struct netlink *nl;
	bool first; /* what the kernel has is a former agent's */
	nft_items_report report;
	void *arg;
};

/* Takes our objects out of `items`, and reads their elements. Returns 1 if only a new table helps.
 */
int nft_objects_read(struct nft_objects *objects, struct nft_items *items,
		     const struct nft_reading *reading, struct err *err);

/* The steps of a transaction, in this order. */
void nft_objects_plan(struct nft_objects *objects);
void nft_objects_put_removals(struct nft_objects *objects, struct netlink_batch *batch);
void nft_objects_put_new(struct nft_objects *objects, struct netlink_batch *batch);
void nft_objects_settle(struct nft_objects *objects, bool committed);
