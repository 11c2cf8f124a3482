/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Reads nftables. A reading is not bound to one generation of the ruleset: beside a busy kube-proxy
 * it would never end. If another program changes our table meanwhile, a notification says so, and
 * ruleset/ruleset.c reads again.
 */
#include "io/netlink/netlink.h"
#include "io/ruleset/diff.h"

/* netlink_dump() that accepts the last try, even if another program committed during it. */
int nft_dump(struct netlink *nl, struct nlmsghdr *request, netlink_visit visit,
	     void (*restart)(void *arg), void *arg, struct err *err);

/* The number changes with every transaction of any program. */
int nft_read_generation(struct netlink *nl, uint32_t *ret, struct err *err);

/* Adds table inet weft to an empty list, and sorts it. The caller frees it after a failure, too. */
int nft_read_items(struct netlink *nl, struct nft_items *items, struct err *err);

/* May visit an element twice. key is NULL for one that has none of the set's length, such as `*`.
 * A missing set is empty. Keys are as names.h describes them. */
typedef void (*nft_key_visit)(void *arg, const uint8_t *key);
int nft_read_elements(struct netlink *nl, const struct nft_set_kind *set, nft_key_visit visit,
		      void *arg, struct err *err);

/* Leaves the values of missing counters as they are. `among_many`: asks for each by its name. */
int nft_read_counters(struct netlink *nl, bool among_many, struct nft_counts *counts,
		      struct err *err);
/* The counters of policies and their chains. The caller frees the array. */
struct nft_tally;
int nft_read_tallies(struct netlink *nl, struct nft_tally **ret, size_t *ret_n, struct err *err);

/* A rule's comment as nft stores it, or "". */
void nft_read_comment(const struct nlattr *userdata, char *out, size_t size);

/* Is the message about table inet weft or an object in it? */
bool nft_is_ours(const struct nlmsghdr *message);
/* NFPROTO_UNSPEC if the message is too short. */
uint8_t nft_family(const struct nlmsghdr *message);
