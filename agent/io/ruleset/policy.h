/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Brings the core's filter into the table (policy.md 3), for ruleset.c. It decides which chains
 * each host end has in the four maps; policy_objects.c provides these chains and all that they use.
 *
 * The first reading adopts what a former agent has left. Until a filter comes, every host end keeps
 * its chains; after that only those of held pods do. An open one stays open in the same way.
 */
#include "io/ruleset/policy_objects.h"

struct nft_end;

struct nft_filter {
	struct nft_objects objects;
	struct nft_elements *maps; /* NFT_MAPS of them; borrowed */
	size_t n_ends, cap_ends;
	struct nft_end *ends; /* owned; by name */
	size_t n_closed;      /* places in the maps that do not allow everything */
	uint32_t new_ip;      /* of the pod that the next transaction adds; or 0 */
	bool adopted;         /* the first reading is over */
	bool review;          /* anything may differ from the filter */
	bool narrowed;        /* a flow may be refused that was allowed; the caller clears this */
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
/* Does a host end have a chain that only the kernel knows? A new table would lose it. */
bool nft_filter_holds(const struct nft_filter *filter);
