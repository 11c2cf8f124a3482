/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The elements of one set of table inet weft: which are wanted, which the kernel has, and which
 * have changed since the last transaction. Only ruleset.c and policy.c use this.
 */
#include "io/netlink/netlink.h"
#include "io/ruleset/element_hash.h"
#include "io/ruleset/schema.h"

struct nft_elements {
	const struct nft_set_kind *set; /* borrowed */
	struct nft_keys keys;
	/* The keys that may need a message. `all`: too many to list. */
	size_t n_changed, cap_changed;
	uint8_t *changed;
	bool all;
};

void nft_elements_init(struct nft_elements *elements, const struct nft_set_kind *set);
void nft_elements_done(struct nft_elements *elements);

/* Returns true if the want has changed. */
bool nft_elements_want(struct nft_elements *elements, const void *key, bool wanted);
/* One element for each block. `sets`: one of IPv4, and its twin. */
void nft_elements_want_blocks(struct nft_elements *sets, const struct nft_settings *settings,
			      struct prefix run, bool wanted);
void nft_elements_want_none(struct nft_elements *elements);
/* Makes the next transaction look at each key, also at those that were kept. */
void nft_elements_review(struct nft_elements *elements);

/* The caller has added the key to the kernel's set. */
void nft_elements_note_added(struct nft_elements *elements, const void *key);
/* The kernel's set is gone, or will be made anew. With `keep`, all that it had is wanted. */
void nft_elements_note_empty(struct nft_elements *elements, bool keep);

/* Reads the kernel's set, and reports what another program did to it: "10.1.2.3 deleted from set
 * members", "restored". Returns 1 if the set must be made anew, for an element without a key. */
typedef void (*nft_elements_report)(void *arg, const char *fact, const char *decision);
int nft_elements_read(struct nft_elements *elements, struct netlink *nl, nft_elements_report report,
		      void *arg, struct err *err);

/* These add the changes to a transaction. Settle after its end. */
void nft_elements_put_new(struct nft_elements *elements, struct netlink_batch *batch);
void nft_elements_put_removals(struct nft_elements *elements, struct netlink_batch *batch);
void nft_elements_settle(struct nft_elements *elements, bool committed);
