/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The cache of what the kernel did: a hash table from a packet's key to its "fate". A new entry
 * replaces the oldest of its bucket, so any entry may be lost at any time.
 *
 * There are no locks. Instead each entry carries a "seal", a hash of its key and fate. A reader
 * copies the fate and checks the seal, and so notices if another CPU was writing the entry. The
 * hashes depend on a secret, so a pod can aim neither at a bucket nor at a seal.
 */
#include "fast/shared.bpf.h"

enum { CACHE_BUCKETS = 8192, CACHE_BUCKET_SIZE = 4 };

/* What the kernel did with a packet. */
union fate {
	struct {
		union tuple tuple; /* the addresses and ports after NAT */
		struct ebpf_head head;
		__u32 learnt_at; /* in jiffies */
		__u32 priority;  /* selects the class of a qdisc */
		__u32 generation;
		__u32 device; /* the ifindex through which the packet left */
		__u16 size;   /* packets up to this size are known to fit the route */
		__u16 hash;
		__u8 dscp;
		__u8 counter;        /* EBPF_IN, EBPF_OUT or EBPF_LOCAL */
		__u8 is_wrapped : 1; /* it left in VXLAN */
		/* The opposite is a packet that a pod forwards. */
		__u8 began_in_socket : 1, ends_in_socket : 1;
	};
	__u64 words[16];
};

struct cache_entry {
	union key key;
	union fate fate;
	__u64 seal;
};

struct cache_bucket {
	__u32 tags[CACHE_BUCKET_SIZE]; /* a part of the hash of each entry's key, or 0 */
	__u32 n_added;
	struct cache_entry entries[CACHE_BUCKET_SIZE];
};

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, CACHE_BUCKETS);
	__type(key, __u32);
	__type(value, struct cache_bucket);
} cache SEC(".maps");

/* Where a key is, or would be, in the cache. */
struct cache_place {
	__u64 hash;
	struct cache_bucket *bucket;
	__u32 index; /* CACHE_BUCKET_SIZE if the bucket has no entry for the key */
};

/* A product mixes its factors best into its upper bits, so each step turns those to the bottom. */
INLINE __u64 cache_hash(__u64 hash, const __u64 *words, int n)
{
	__u64 secret = shared.secret;

#pragma unroll
	for (int i = 0; i < n; i++)
		hash = __builtin_bswap64((hash + words[i]) * secret);
	return hash;
}

INLINE __u32 cache_tag(const struct cache_place *place)
{
	return place->hash >> 16 | 1;
}

INLINE struct cache_place cache_find(const union key *key)
{
	struct cache_place place = { cache_hash(0, key->words, WORDS(key)), NULL,
				     CACHE_BUCKET_SIZE };
	__u32 number = place.hash % CACHE_BUCKETS;

	place.bucket = bpf_map_lookup_elem(&cache, &number);
#pragma unroll
	for (__u32 i = 0; i < CACHE_BUCKET_SIZE; i++)
		if (place.bucket && place.bucket->tags[i] == cache_tag(&place))
			place.index = i;
	return place;
}

/* Another CPU may be writing the entry. Use cache_read() unless a wrong value does no harm. */
INLINE const struct cache_entry *cache_peek(const struct cache_place *place)
{
	return place->index < CACHE_BUCKET_SIZE ? &place->bucket->entries[place->index] : NULL;
}

INLINE bool cache_read(const struct cache_place *place, const union key *key, union fate *ret)
{
	const struct cache_entry *entry = cache_peek(place);

	if (!entry || !same_words(entry->key.words, key->words, WORDS(key)))
		return false;
	*ret = entry->fate;
	barrier(); /* the seal must be computed from the copy */
	return cache_hash(place->hash, ret->words, WORDS(ret)) == entry->seal;
}

INLINE void cache_forget(const struct cache_place *place)
{
	if (place->index < CACHE_BUCKET_SIZE)
		place->bucket->tags[place->index] = 0;
}

NOINLINE void cache_write(const union key *key, const union fate *fate)
{
	struct cache_place place = cache_find(key);
	struct cache_bucket *bucket = place.bucket;
	__u32 index = place.index;

	if (!bucket)
		return;
#pragma unroll
	for (__u32 i = 0; i < CACHE_BUCKET_SIZE; i++)
		if (index == CACHE_BUCKET_SIZE && bucket->tags[i] == 0)
			index = i;
	if (index == CACHE_BUCKET_SIZE)
		index = bucket->n_added++ % CACHE_BUCKET_SIZE;
	bucket->entries[index].key = *key;
	bucket->entries[index].fate = *fate;
	bucket->entries[index].seal = cache_hash(place.hash, fate->words, WORDS(fate));
	bucket->tags[index] = cache_tag(&place);
}
