/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The table without its elements, as a sorted list that can be compared. nft_read_items() makes one
 * from the kernel, nft_items_want() makes one from rules.c, and nft_items_put() turns their
 * difference into messages.
 *
 * Each rule's comment ends with a hash of its expressions, so rules are compared by their comments.
 * If one rule differs, all rules of its chain are replaced, and other chains stay as they are.
 */
#include "io/netlink/netlink.h"
#include "io/ruleset/schema.h"

/* In the order of their removal. */
enum nft_item_kind {
	NFT_ITEM_SET,
	NFT_ITEM_CHAIN,
	NFT_ITEM_FLOWTABLE,
	NFT_ITEM_OBJECT,
	NFT_ITEM_TABLE,
	NFT_ITEM_KINDS
};

struct nft_item {
	enum nft_item_kind kind;
	/* 0, except for a rule, which has its chain's kind and name and is sorted by this */
	uint32_t place;
	uint32_t object_type; /* NFT_OBJECT_COUNTER, for example */
	bool touched;         /* another program has written a rule in this chain */
	char name[64];
	char shape[NFT_COMMENT_MAX + 1]; /* its definition as text, or a rule's comment */
};

struct nft_items {
	size_t n, cap;
	struct nft_item *items;
};

struct nft_counts {
	uint64_t packets[DROP_REASONS], bytes[DROP_REASONS];
};

void nft_items_add_object(struct nft_items *items, const char *name, uint32_t type);
void nft_items_add_set(struct nft_items *items, const struct nft_set_kind *set);
void nft_items_add_chain(struct nft_items *items, const struct nft_chain_kind *chain,
			 uint32_t policy);

void nft_items_want(struct nft_items *items, const struct nft_settings *settings);
void nft_items_copy(struct nft_items *to, const struct nft_items *from);
void nft_items_done(struct nft_items *items);

struct nft_item *nft_items_find(const struct nft_items *items, enum nft_item_kind kind,
				const char *name);
/* Do both lists have this item, with the same definition? A chain's rules do not count. */
bool nft_items_agree(const struct nft_items *a, const struct nft_items *b, enum nft_item_kind kind,
		     const char *name);

/* Reports each chain, set or other object in which `is` differs from `was`, unless it now matches
 * `want`. An example is the fact "chain mine added" with the decision "removed". */
typedef void (*nft_items_report)(void *arg, const char *fact, const char *decision);
void nft_items_compare(const struct nft_items *was, const struct nft_items *is,
		       const struct nft_items *want, nft_items_report report, void *arg);

/* Appends the messages that turn `have` into `want`, which must come from these settings. New sets
 * are empty, and new counters begin with `counts`. Both lists must live until the batch has run. */
void nft_items_put(struct netlink_batch *batch, const struct nft_items *have,
		   const struct nft_items *want, const struct nft_settings *settings,
		   const struct nft_counts *counts);

/* ---- netlink messages */

/* Adds table inet weft to an empty list, and sorts it. The caller frees it after a failure, too. */
int nft_read_items(struct netlink *nl, struct nft_items *items, struct err *err);

/* Leaves the values of missing counters as they are. With `among_many` it asks for each counter by
 * name, because a dump would include those of all policies. */
int nft_read_counters(struct netlink *nl, bool among_many, struct nft_counts *counts,
		      struct err *err);
/* The counters of policies and their chains. The caller frees the array. */
struct nft_policy_counter;
int nft_read_policy_counters(struct netlink *nl, struct nft_policy_counter **ret, size_t *ret_n,
			     struct err *err);

/* `object_type` counts only for NFT_ITEM_OBJECT. */
void nft_put_removal(struct netlink_batch *batch, enum nft_item_kind kind, const char *name,
		     uint32_t object_type);
void nft_put_counter(struct netlink_batch *batch, const char *name, uint64_t packets,
		     uint64_t bytes);
void nft_put_set(struct netlink_batch *batch, const struct nft_set_kind *set);
void nft_put_chain(struct netlink_batch *batch, const char *table,
		   const struct nft_chain_kind *chain);
/* Creates the flowtable without devices. */
void nft_put_flowtable(struct netlink_batch *batch);
