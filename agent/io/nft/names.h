/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Names the chains, sets and counters of network policy: "ingress_00c0ffee00c0ffee". A name is a
 * role and the filter's id, so a restarted agent recognises what the kernel has.
 */
#include "io/ruleset/schema.h"

enum nft_role {
	/* Chains, in the order of their maps. A chain of the filter makes two: for the packets of
	 * the side that began a flow, and for those that come back. */
	NFT_ROLE_INGRESS,
	NFT_ROLE_EGRESS,
	NFT_ROLE_INGRESS_BACK,
	NFT_ROLE_EGRESS_BACK,
	/* The same four with the rules behind the Admin tier alone: where its Pass goes on. */
	NFT_ROLE_PASSED,
	/* Sets, each followed by its IPv6 twin. */
	NFT_ROLE_PEERS = 2 * NFT_ROLE_PASSED,
	NFT_ROLE_PEERS6,
	NFT_ROLE_NAMED,
	NFT_ROLE_NAMED6,
	NFT_ROLE_RANGES,
	NFT_ROLE_RANGES6,
	/* Counters: of a policy, of a chain. */
	NFT_ROLE_ALLOWED,
	NFT_ROLE_REFUSED,
	NFT_ROLES
};

struct nft_name {
	enum nft_role role;
	uint64_t id;
};

enum { NFT_NAME_SIZE = 32 };

const char *nft_name_text(char text[static NFT_NAME_SIZE], struct nft_name name);
/* Accepts only what nft_name_text() writes. */
bool nft_name_parse(const char *text, struct nft_name *ret);
bool nft_name_less(struct nft_name a, struct nft_name b);

/* An object uses only those of a higher rank: chains of maps, chains behind a Pass, all others. */
enum { NFT_RANKS = 3 };
unsigned nft_role_rank(enum nft_role role);

enum nft_role nft_role_of_map(const struct nft_set_kind *map);
/* Without a name. */
struct nft_set_kind nft_set_of_role(enum nft_role role);

/* A key in our memory is the kernel's key and a tail. A map's tail is the chain's id, in 8 bytes.
 * An interval set's is one byte: 1 if the address is the first one behind a range. */
size_t nft_key_len(const struct nft_set_kind *set);
#define NFT_CHAIN_OPEN UINT64_C(0)
#define NFT_CHAIN_NONE UINT64_MAX /* no element, or one with a foreign verdict */
void nft_key_of_link(uint8_t key[static NFT_KEY_MAX], const char *name);
/* For NFT_PODS and NFT_PODS6. */
void nft_key_of_pod(uint8_t key[static NFT_KEY_MAX], const char *host_if, struct ip ip);
