/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The elements of one nftables set, wanted and present in one hash table: a member costs its key
 * and one byte.
 */
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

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
	uint8_t seed[16]; /* members choose their addresses */
};

void nft_keys_init(struct nft_keys *keys, size_t key_len);
void nft_keys_done(struct nft_keys *keys);

uint8_t nft_keys_get(const struct nft_keys *keys, const void *key);
/* Adds, changes or, with state 0, removes. Adding and removing move other elements. */
void nft_keys_set(struct nft_keys *keys, const void *key, uint8_t state);
/* Replaces each state by what `change` returns. */
void nft_keys_map(struct nft_keys *keys,
		  uint8_t (*change)(void *arg, const uint8_t *key, uint8_t state), void *arg);
