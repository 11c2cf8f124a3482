/* SPDX-License-Identifier: Apache-2.0 */
#include <netinet/in.h> /* before the kernel's own */

#include "io/ruleset/intervals.h"

#include <string.h>

#include "base/siphash.h"
#include "io/nft/batch.h"
#include "io/nft/dump.h"
#include "io/nft/names.h"
#include "io/ruleset/element_hash.h"

/* The kernel has a range as its first address and the one behind its last, if there is one. */
static void each_bound(const struct filter_set *set, nft_key_visit visit, void *arg)
{
	for (size_t i = 0; i < set->n_ranges; i++) {
		size_t len = set->ranges[i].first.len, at = len;
		uint8_t key[NFT_KEY_MAX] = { 0 };

		memcpy(key, set->ranges[i].first.b, len);
		visit(arg, key);
		memcpy(key, set->ranges[i].last.b, len);
		key[len] = 1;
		while (at > 0 && ++key[at - 1] == 0)
			at--;
		if (at > 0)
			visit(arg, key);
	}
}

static void put_bound(void *arg, const uint8_t *key)
{
	nft_put_element(arg, key);
}

/* nft adds an end at address 0, which means nothing. */
static void collect_bound(void *arg, const uint8_t *key)
{
	static const uint8_t zero[NFT_KEY_MAX];
	struct nft_keys *bounds = arg;
	size_t len = bounds->key_len - 1;

	if (key && (!key[len] || memcmp(key, zero, len) != 0))
		nft_keys_set(bounds, key, NFT_KEY_PRESENT);
}

/* In any order. Frees the bounds. */
static uint64_t digest_bounds(struct nft_keys *bounds)
{
	static const uint8_t seed[16];
	uint64_t digest = 0;

	for (size_t i = 0; i < bounds->cap; i++)
		if (bounds->states[i] != 0)
			digest += siphash24(seed, bounds->keys + i * bounds->key_len,
					    bounds->key_len);
	nft_keys_done(bounds);
	return digest;
}

uint64_t nft_ranges_digest(const struct nft_set_kind *kind, const struct filter_set *set)
{
	struct nft_keys bounds;

	nft_keys_init(&bounds, nft_key_len(kind));
	each_bound(set, collect_bound, &bounds);
	return digest_bounds(&bounds);
}

int nft_ranges_read(struct netlink *nl, const struct nft_set_kind *kind, uint64_t *ret_digest,
		    struct err *err)
{
	struct nft_keys bounds;
	int result;

	nft_keys_init(&bounds, nft_key_len(kind));
	result = nft_read_elements(nl, kind, collect_bound, &bounds, err);
	*ret_digest = digest_bounds(&bounds);
	return result;
}

void nft_ranges_put(struct netlink_batch *batch, const struct nft_set_kind *kind,
		    const struct filter_set *set)
{
	each_bound(set, put_bound,
		   &(struct nft_list){ .batch = batch, .what = NFT_MSG_NEWSETELEM, .set = kind });
}
