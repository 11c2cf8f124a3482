/* SPDX-License-Identifier: Apache-2.0 */
#include "io/ruleset/element_hash.h"

#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/siphash.h"
#include "base/xalloc.h"

enum { SLOTS_MIN = 8 };

static uint8_t *key_in(const struct nft_keys *keys, size_t slot)
{
	return keys->keys + slot * keys->key_len;
}

static size_t home_of(const struct nft_keys *keys, const void *key)
{
	return (size_t)(siphash24(keys->seed, key, keys->key_len) % keys->cap);
}

/* The key's slot, or the empty one where it belongs. */
static size_t slot_of(const struct nft_keys *keys, const void *key)
{
	size_t slot = home_of(keys, key);

	while (keys->states[slot] != 0 && memcmp(key_in(keys, slot), key, keys->key_len) != 0)
		slot = (slot + 1) % keys->cap;
	return slot;
}

static void fill_slot(struct nft_keys *keys, size_t slot, const void *key, uint8_t state)
{
	memcpy(key_in(keys, slot), key, keys->key_len);
	keys->states[slot] = state;
}

/* Leaves a third of the slots empty. */
static void resize_table(struct nft_keys *keys)
{
	struct nft_keys old = *keys;

	keys->cap = keys->n + keys->n / 2 + SLOTS_MIN;
	keys->keys = xcalloc(keys->cap, keys->key_len);
	keys->states = xcalloc(keys->cap, sizeof(*keys->states));
	for (size_t i = 0; i < old.cap; i++)
		if (old.states[i] != 0)
			fill_slot(keys, slot_of(keys, key_in(&old, i)), key_in(&old, i),
				  old.states[i]);
	nft_keys_done(&old);
}

/* Closes the gap, so that no search ends there too early (Knuth, volume 3, 6.4, algorithm R). */
static void empty_slot(struct nft_keys *keys, size_t gap)
{
	size_t cap = keys->cap;

	for (size_t i = (gap + 1) % cap; keys->states[i] != 0; i = (i + 1) % cap)
		if ((i + cap - home_of(keys, key_in(keys, i))) % cap >= (i + cap - gap) % cap) {
			fill_slot(keys, gap, key_in(keys, i), keys->states[i]);
			gap = i;
		}
	keys->states[gap] = 0;
	keys->n--;
}

void nft_keys_init(struct nft_keys *keys, size_t key_len)
{
	*keys = (struct nft_keys){ .key_len = key_len };
	if (getrandom(keys->seed, sizeof(keys->seed), GRND_NONBLOCK) < 0)
		memset(keys->seed, 0, sizeof(keys->seed)); /* early in the boot; any seed works */
	resize_table(keys);
}

void nft_keys_done(struct nft_keys *keys)
{
	free(keys->keys);
	free(keys->states);
	*keys = (struct nft_keys){ 0 };
}

uint8_t nft_keys_get(const struct nft_keys *keys, const void *key)
{
	return keys->states[slot_of(keys, key)];
}

void nft_keys_set(struct nft_keys *keys, const void *key, uint8_t state)
{
	size_t slot = slot_of(keys, key);

	if (state == 0) {
		if (keys->states[slot] != 0)
			empty_slot(keys, slot);
		return;
	}
	keys->n += keys->states[slot] == 0;
	fill_slot(keys, slot, key, state);
	if (keys->n * 8 >= keys->cap * 7)
		resize_table(keys);
}

void nft_keys_map(struct nft_keys *keys,
		  uint8_t (*change)(void *arg, const uint8_t *key, uint8_t state), void *arg)
{
	size_t before = keys->n;

	for (size_t i = 0; i < keys->cap; i++)
		if (keys->states[i] != 0) {
			keys->states[i] = change(arg, key_in(keys, i), keys->states[i]);
			keys->n -= keys->states[i] == 0;
		}
	if (keys->n != before)
		resize_table(keys);
}
