/* SPDX-License-Identifier: Apache-2.0 */
#include "io/ruleset/elements.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/vec.h"
#include "io/nft/batch.h"
#include "io/nft/dump.h"
#include "io/nft/names.h"

enum { CHANGES_LISTED = 64 }; /* and an eighth of the set: then a look at all is as cheap */

void nft_elements_init(struct nft_elements *elements, const struct nft_set_kind *set)
{
	*elements = (struct nft_elements){ .set = set };
	nft_keys_init(&elements->keys, nft_key_len(set));
}

static void forget_changes(struct nft_elements *elements, bool all)
{
	free(elements->changed);
	elements->changed = NULL;
	elements->n_changed = elements->cap_changed = 0;
	elements->all = all;
}

void nft_elements_done(struct nft_elements *elements)
{
	forget_changes(elements, false);
	nft_keys_done(&elements->keys);
}

static void change_key(struct nft_elements *elements, const void *key, uint8_t state)
{
	size_t len = elements->keys.key_len;

	nft_keys_set(&elements->keys, key, state);
	if (elements->n_changed > CHANGES_LISTED + elements->keys.n / 8)
		forget_changes(elements, true);
	if (elements->all)
		return;
	elements->changed = vec_reserve(elements->changed, &elements->cap_changed,
					elements->n_changed + 1, len);
	memcpy(elements->changed + elements->n_changed++ * len, key, len);
}

static uint8_t clear_bits(void *arg, const uint8_t *key, uint8_t state)
{
	(void)key;
	return state & (uint8_t) ~*(const uint8_t *)arg;
}

static void clear_in_all(struct nft_elements *elements, uint8_t bits)
{
	nft_keys_map(&elements->keys, clear_bits, &bits);
	forget_changes(elements, true);
}

bool nft_elements_want(struct nft_elements *elements, const void *key, bool wanted)
{
	uint8_t state = nft_keys_get(&elements->keys, key);

	if (((state & NFT_KEY_WANTED) != 0) == wanted)
		return false;
	change_key(elements, key, state ^ NFT_KEY_WANTED);
	return true;
}

void nft_elements_want_blocks(struct nft_elements *sets, const struct nft_settings *settings,
			      struct prefix run, bool wanted)
{
	for (uint32_t i = 0; i < UINT32_C(1) << (BLOCK_LEN - run.len); i++) {
		struct ip four = ip_from4(run.ip + i * BLOCK_SIZE);
		struct ip six = nft_twin(settings, run.ip + i * BLOCK_SIZE);

		nft_elements_want(&sets[0], four.b, wanted);
		memset(six.b + 8, 0, 8);
		if (six.len > 0)
			nft_elements_want(&sets[1], six.b, wanted);
	}
}

void nft_elements_want_none(struct nft_elements *elements)
{
	clear_in_all(elements, NFT_KEY_WANTED);
}

void nft_elements_review(struct nft_elements *elements)
{
	forget_changes(elements, true);
}

void nft_elements_note_added(struct nft_elements *elements, const void *key)
{
	change_key(elements, key, nft_keys_get(&elements->keys, key) | NFT_KEY_PRESENT);
}

static uint8_t want_present(void *arg, const uint8_t *key, uint8_t state)
{
	(void)arg;
	(void)key;
	return state & NFT_KEY_PRESENT ? state | NFT_KEY_WANTED : state;
}

void nft_elements_note_empty(struct nft_elements *elements, bool keep)
{
	if (keep)
		nft_keys_map(&elements->keys, want_present, NULL);
	clear_in_all(elements, NFT_KEY_PRESENT | NFT_KEY_MARKED);
}

/* ---- reading */

enum { PART_MAX = INET6_ADDRSTRLEN, KEY_TEXT_MAX = 3 * PART_MAX + 8 };

/* Writes one part of a key for people; returns the bytes that it takes. */
static size_t name_part(char text[static PART_MAX], uint32_t type, const uint8_t *key)
{
	if (type == TYPE_IPADDR || type == TYPE_IP6ADDR)
		inet_ntop(type == TYPE_IPADDR ? AF_INET : AF_INET6, key, text, PART_MAX);
	else if (type == TYPE_IFNAME)
		snprintf(text, PART_MAX, "%.*s", IFNAME_LEN_MAX, (const char *)key);
	else if (type == TYPE_ETHER)
		snprintf(text, PART_MAX, "%02x:%02x:%02x:%02x:%02x:%02x", key[0], key[1], key[2],
			 key[3], key[4], key[5]);
	else if (type == TYPE_PROTO)
		snprintf(text, PART_MAX, "%s",
			 key[0] == IPPROTO_TCP    ? "TCP"
			 : key[0] == IPPROTO_SCTP ? "SCTP"
						  : "UDP");
	else
		snprintf(text, PART_MAX, "%u", (unsigned)(key[0] << 8 | key[1]));
	return type == TYPE_IFNAME || type == TYPE_IP6ADDR ? 16 : type == TYPE_ETHER ? 8 : 4;
}

/* Keys have one to three parts. */
static void name_key(char text[static KEY_TEXT_MAX], uint32_t type, const uint8_t *key)
{
	char parts[3][PART_MAX] = { "" };
	size_t n = 0;

	for (int shift = 2 * TYPE_BITS; shift >= 0; shift -= TYPE_BITS)
		if (type >> shift)
			key += name_part(parts[n++], type >> shift & ((1u << TYPE_BITS) - 1), key);
	if (type >> TYPE_BITS == TYPE_IFNAME)
		snprintf(text, KEY_TEXT_MAX, "%s of %s", parts[1], parts[0]);
	else
		snprintf(text, KEY_TEXT_MAX, "%s%s%s%s%s", parts[0], n > 1 ? " " : "", parts[1],
			 n > 2 ? " " : "", parts[2]);
}

struct reading {
	struct nft_elements *elements;
	nft_elements_report report;
	void *arg;
	size_t missing;
	bool keyless;
};

static void report_key(const struct reading *reading, const uint8_t *key, bool added)
{
	const struct nft_set_kind *set = reading->elements->set;
	char name[KEY_TEXT_MAX] = "*", fact[KEY_TEXT_MAX + 96];

	if (key)
		name_key(name, set->key_type, key);
	snprintf(fact, sizeof(fact), "%s %s set %.63s", name, added ? "added to" : "deleted from",
		 set->name);
	reading->report(reading->arg, fact, added ? "removed" : "restored");
}

static void mark_key(void *arg, const uint8_t *key)
{
	struct reading *reading = arg;
	struct nft_keys *keys = &reading->elements->keys;

	if (key)
		nft_keys_set(keys, key, nft_keys_get(keys, key) | NFT_KEY_MARKED);
	else
		reading->keyless = true;
}

static uint8_t count_missing(void *arg, const uint8_t *key, uint8_t state)
{
	(void)key;
	((struct reading *)arg)->missing += (state & NFT_KEY_PRESENT) && !(state & NFT_KEY_MARKED);
	return state;
}

static uint8_t judge_key(void *arg, const uint8_t *key, uint8_t state)
{
	const struct reading *reading = arg;
	bool was = state & NFT_KEY_PRESENT, is = state & NFT_KEY_MARKED;
	bool wanted = state & NFT_KEY_WANTED;

	if (is && reading->elements->set->extra == NFT_EXTRA_ADOPTED)
		wanted = true;
	if (was != is && is != wanted)
		report_key(reading, key, is);
	return (wanted ? NFT_KEY_WANTED : 0) | (is ? NFT_KEY_PRESENT : 0);
}

int nft_elements_read(struct nft_elements *elements, struct netlink *nl, nft_elements_report report,
		      void *arg, struct err *err)
{
	struct reading reading = { .elements = elements, .report = report, .arg = arg };
	int result = nft_read_elements(nl, elements->set, mark_key, &reading, err);

	/* A dump skips elements while the kernel resizes the set's hash table. */
	nft_keys_map(&elements->keys, count_missing, &reading);
	if (result == 0 && reading.missing > 0)
		result = nft_read_elements(nl, elements->set, mark_key, &reading, err);
	if (result < 0) {
		clear_in_all(elements, NFT_KEY_MARKED);
		return result;
	}
	nft_keys_map(&elements->keys, judge_key, &reading);
	forget_changes(elements, true);
	if (reading.keyless)
		report_key(&reading, NULL, true);
	return reading.keyless;
}

/* ---- writing */

static void map_changed(struct nft_elements *elements,
			uint8_t (*change)(void *arg, const uint8_t *key, uint8_t state), void *arg)
{
	struct nft_keys *keys = &elements->keys;

	if (elements->all)
		nft_keys_map(keys, change, arg);
	for (size_t i = 0; i < elements->n_changed; i++) {
		const uint8_t *key = elements->changed + i * keys->key_len;

		nft_keys_set(keys, key, change(arg, key, nft_keys_get(keys, key)));
	}
}

static uint8_t put_key(void *arg, const uint8_t *key, uint8_t state)
{
	struct nft_list *list = arg;
	bool adding = list->what == NFT_MSG_NEWSETELEM;
	bool wanted = state & NFT_KEY_WANTED, present = state & NFT_KEY_PRESENT;

	if (wanted != adding || present == adding || (state & NFT_KEY_MARKED))
		return state;
	nft_put_element(list, key);
	return state | NFT_KEY_MARKED;
}

void nft_elements_put_new(struct nft_elements *elements, struct netlink_batch *batch)
{
	struct nft_list list = { .batch = batch, .what = NFT_MSG_NEWSETELEM, .set = elements->set };

	map_changed(elements, put_key, &list);
}

void nft_elements_put_removals(struct nft_elements *elements, struct netlink_batch *batch)
{
	struct nft_list list = { .batch = batch, .what = NFT_MSG_DELSETELEM, .set = elements->set };

	map_changed(elements, put_key, &list);
}

static uint8_t settle_key(void *arg, const uint8_t *key, uint8_t state)
{
	(void)arg;
	(void)key;
	return state & NFT_KEY_MARKED ? state ^ (NFT_KEY_MARKED | NFT_KEY_PRESENT) : state;
}

void nft_elements_settle(struct nft_elements *elements, bool committed)
{
	if (!committed) {
		clear_in_all(elements, NFT_KEY_MARKED);
		return;
	}
	map_changed(elements, settle_key, NULL);
	forget_changes(elements, false);
}
