/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The elements of one set of table inet weft: which are wanted, which the kernel has, and which
 * have changed since the last transaction. Only ruleset.c and policy.c use this.
 */
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/api/ruleset.h"
#include "io/netlink/netlink.h"
#include "io/ruleset/schema.h"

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

struct nft_keys {
	size_t key_len;
	size_t n, cap;
	uint8_t *keys;
	uint8_t *states;  /* by slot */
	uint8_t seed[16]; /* random, because peers could choose addresses that collide */
};

void nft_keys_init(struct nft_keys *keys, size_t key_len);
void nft_keys_done(struct nft_keys *keys);

uint8_t nft_keys_get(const struct nft_keys *keys, const void *key);
/* Adds, changes or, with state 0, removes. Adding and removing move other elements. */
void nft_keys_set(struct nft_keys *keys, const void *key, uint8_t state);
/* Replaces each state by what `change` returns. */
void nft_keys_map(struct nft_keys *keys,
		  uint8_t (*change)(void *arg, const uint8_t *key, uint8_t state), void *arg);

/* ---- one set */

struct nft_elements {
	const struct nft_set_kind *set; /* borrowed */
	struct nft_keys keys;
	/* The keys that may need a message. `all` is set instead if there are too many to list. */
	size_t n_changed, cap_changed;
	uint8_t *changed;
	bool all;
};

void nft_elements_init(struct nft_elements *elements, const struct nft_set_kind *set);
void nft_elements_done(struct nft_elements *elements);

/* Returns true if this changes whether the key is wanted. */
bool nft_elements_want(struct nft_elements *elements, const void *key, bool wanted);
void nft_elements_want_none(struct nft_elements *elements);
/* Makes the next transaction look at each key, also at those that were kept. */
void nft_elements_review(struct nft_elements *elements);

/* The caller has added the key to the kernel's set. */
void nft_elements_note_added(struct nft_elements *elements, const void *key);
/* Call it when the kernel's set is gone or will be recreated. With `keep`, all its elements become
 * wanted. */
void nft_elements_note_empty(struct nft_elements *elements, bool keep);

/* Reads the kernel's set, and reports what another program did to it: "10.1.2.3 deleted from set
 * members", "restored". Returns 1 if the set must be recreated, for an element without a key. */
typedef void (*nft_elements_report)(void *arg, const char *fact, const char *decision);
int nft_elements_read(struct nft_elements *elements, struct netlink *nl, nft_elements_report report,
		      void *arg, struct err *err);

/* Appends the additions (NFT_MSG_NEWSETELEM) or the removals (NFT_MSG_DELSETELEM) to a transaction.
 * Call nft_elements_settle() when it has succeeded or failed. */
void nft_elements_put(struct nft_elements *elements, struct netlink_batch *batch, uint16_t what);
void nft_elements_settle(struct nft_elements *elements, bool committed);

/* May visit an element twice. key is NULL for one that has none of the set's length, such as `*`.
 * A missing set is empty. Keys are as schema.h describes them. */
typedef void (*nft_key_visit)(void *arg, const uint8_t *key);
int nft_read_elements(struct netlink *nl, const struct nft_set_kind *set, nft_key_visit visit,
		      void *arg, struct err *err);

/* Collects elements into messages. No other message may be added to the batch meanwhile. */
struct nft_list {
	struct netlink_batch *batch;
	uint16_t what; /* NFT_MSG_NEWSETELEM or NFT_MSG_DELSETELEM */
	const struct nft_set_kind *set;
	struct nlmsghdr *message;
	struct nlattr *nest;
};

/* Takes the key as schema.h describes it. */
void nft_put_element(struct nft_list *list, const uint8_t *key);

/* ---- interval sets */

/*
 * The content of an interval set, for policy_objects.c. It never changes under the set's name, so
 * it is written whole and compared by a digest.
 */

uint64_t nft_ranges_digest(const struct nft_set_kind *kind, const struct filter_set *set);
int nft_ranges_read(struct netlink *nl, const struct nft_set_kind *kind, uint64_t *ret_digest,
		    struct err *err);
/* The kernel's set must be empty. */
void nft_ranges_put(struct netlink_batch *batch, const struct nft_set_kind *kind,
		    const struct filter_set *set);
