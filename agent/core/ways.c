/* SPDX-License-Identifier: Apache-2.0 */
#include "core/ways.h"

#include <assert.h>
#include <stdlib.h>

#include "base/siphash.h"
#include "base/vec.h"
#include "base/xalloc.h"

#define HOPS        UINT32_C(0xa9fe0000) /* 169.254.0.0/16 */
#define METRIC_LAST UINT32_MAX

_Static_assert((int)BLOCKS_MAX <= (int)WAYS_NO_BLOCK, "a block's number has 16 bits");

void ways_init(struct ways *ways, const struct uid *self, struct prefix range)
{
	*ways = (struct ways){ .self = *self, .range = range };
	ways->n_blocks = UINT32_C(1) << (BLOCK_LEN - range.len);
	ways->blocks = xcalloc(ways->n_blocks, sizeof(*ways->blocks));
}

void ways_done(struct ways *ways)
{
	for (int kind = 0; kind < WAYS_KINDS; kind++)
		free(ways->arrays[kind].items);
	free(ways->peers);
	free(ways->blocks);
}

/* ---- the sorted arrays */

static int order_of(uint32_t a, uint32_t b)
{
	return a < b ? -1 : a > b;
}

/* Only a broken keeper gives two rows one MAC. io/ then installs one of the two entries. */
static int fdb_cmp(const void *a, const void *b)
{
	const struct want_fdb *left = a, *right = b;
	int order = memcmp(left->mac.b, right->mac.b, sizeof(left->mac.b));

	return order ? order : order_of(left->dst, right->dst);
}

/* For entries that begin with an address. */
static int address_cmp(const void *a, const void *b)
{
	return order_of(*(const uint32_t *)a, *(const uint32_t *)b);
}

static int route_cmp(const void *a, const void *b)
{
	const struct want_route *left = a, *right = b;
	int order = order_of(left->dst.ip, right->dst.ip);

	if (order == 0)
		order = order_of(left->dst.len, right->dst.len);
	return order ? order : order_of(left->metric, right->metric);
}

/* Here and below: adds what is `wanted`, else removes it. */
static void want_entry(struct ways *ways, enum ways_kind kind, const void *entry, bool wanted)
{
	static const size_t sizes[WAYS_KINDS] = {
		[WAYS_FDB] = sizeof(struct want_fdb),  [WAYS_NEIGH] = sizeof(struct want_neigh),
		[WAYS_MEMBERS] = sizeof(uint32_t),     [WAYS_ROUTES] = sizeof(struct want_route),
		[WAYS_KEEP] = sizeof(struct keep_way),
	};
	int (*cmp)(const void *, const void *) = kind == WAYS_FDB      ? fdb_cmp
						 : kind == WAYS_ROUTES ? route_cmp
								       : address_cmp;
	struct ways_array *array = &ways->arrays[kind];
	char *items = array->items;
	size_t size = sizes[kind];
	size_t at = VEC_LOWER_BOUND(array->n, i, cmp(items + i * size, entry) < 0);

	if (wanted) {
		array->items = items = vec_open_gap(items, &array->cap, array->n++, at, size);
		memcpy(items + at * size, entry, size);
	} else {
		assert(at < array->n && cmp(items + at * size, entry) == 0);
		vec_close_gap(items, array->n--, at, size);
	}
	ways->changed = true;
}

void ways_lend(struct ways *ways, struct forward *ret)
{
	ret->fdb = ways->arrays[WAYS_FDB].items;
	ret->n_fdb = ways->arrays[WAYS_FDB].n;
	ret->neigh = ways->arrays[WAYS_NEIGH].items;
	ret->n_neigh = ways->arrays[WAYS_NEIGH].n;
	ret->members = ways->arrays[WAYS_MEMBERS].items;
	ret->n_members = ways->arrays[WAYS_MEMBERS].n;
	ret->routes = ways->arrays[WAYS_ROUTES].items;
	ret->n_routes = ways->arrays[WAYS_ROUTES].n;
	ret->keep = ways->arrays[WAYS_KEEP].items;
	ret->n_keep = ways->arrays[WAYS_KEEP].n;
	ways->changed = false;
}

/* ---- the entries of one peer */

/* The size of the largest aligned run of one owner's blocks that contains this block. */
static uint32_t run_around(const struct ways *ways, uint32_t block)
{
	uint32_t run = 1;

	for (; run < ways->n_blocks; run *= 2)
		for (uint32_t i = run; i < run * 2; i++)
			if (ways->blocks[block ^ i].hop != ways->blocks[block].hop)
				return run;
	return run;
}

/* The metric is fixed per prefix, since REPLACE matches (prefix, metric); different metrics keep
 * the kernel's hash chains short. */
static void want_run(struct ways *ways, const struct way *way, uint32_t block, uint32_t run,
		     bool wanted)
{
	uint32_t first = block - block % run;
	struct prefix dst = { .ip = ways->range.ip + first * BLOCK_SIZE,
			      .len = (uint8_t)(BLOCK_LEN - __builtin_ctz(run)) };
	struct keep_way keep = { .dst = dst, .via = HOPS | way->hop };
	struct want_route route = { .dst = dst,
				    .metric = (first + 1) * 32 + dst.len,
				    .via = keep.via,
				    .src = ways->node_ip };

	if (way->dst)
		want_entry(ways, WAYS_ROUTES, &route, wanted);
	else if (!uid_eq(&way->uid, &ways->self))
		want_entry(ways, WAYS_KEEP, &keep, wanted);
}

static void want_address(struct ways *ways, const struct way *way, bool wanted)
{
	struct want_fdb fdb = { .mac = uid_mac(&way->uid), .dst = way->dst };

	want_entry(ways, WAYS_FDB, &fdb, wanted);
	want_entry(ways, WAYS_MEMBERS, &way->dst, wanted);
}

static void want_peer(struct ways *ways, const struct way *way, bool wanted)
{
	if (way->dst) {
		struct want_neigh neigh = { .ip = HOPS | way->hop, .mac = uid_mac(&way->uid) };

		want_entry(ways, WAYS_NEIGH, &neigh, wanted);
		want_address(ways, way, wanted);
	}
	for (uint32_t block = way->first; block != WAYS_NO_BLOCK;) {
		uint32_t run = run_around(ways, block);

		want_run(ways, way, block, run, wanted);
		block = ways->blocks[block + run - 1].next;
	}
}

/* ---- next hops */

/* The next hop stands for a peer inside this node only. It comes from the uid, not from a table:
 * after a restart the same peer has the same next hop, so no route ever points, even for a moment,
 * at another's neighbour entry (protocol.md 3.10). */
static uint16_t next_hop(const struct uid *uid, uint32_t attempt)
{
	static const uint8_t key[16] = "weft next hop 1";
	struct siphash hash;
	uint32_t host;

	siphash_init(&hash, key);
	siphash_update(&hash, uid->b, sizeof(uid->b));
	siphash_u64(&hash, attempt);
	host = (uint32_t)siphash_final(&hash) & 0xffff;
	/* Not a network or broadcast address of a /24, not the pods' gateway's net, not a cloud's
	 * metadata service. */
	if ((host & 0xff) == 0 || (host & 0xff) == 0xff || (host >> 8) == 1 || host == 0xa9fe)
		return next_hop(uid, attempt + 0x100);
	return (uint16_t)host;
}

static size_t place_of_hop(const struct ways *ways, uint16_t hop)
{
	return VEC_LOWER_BOUND(ways->n, i, ways->peers[i].hop < hop);
}

static struct way *holder_of(const struct ways *ways, uint16_t hop)
{
	size_t at = place_of_hop(ways, hop);

	return at < ways->n && ways->peers[at].hop == hop ? &ways->peers[at] : NULL;
}

/* The first choice that no smaller uid holds. All rows of the ledger count, heard of or not: after
 * a restart, the first node heard of must not get the hop that the kernel uses for another. */
static uint16_t hop_due_to(const struct ways *ways, const struct uid *uid)
{
	for (uint32_t attempt = 0;; attempt++) {
		uint16_t hop = next_hop(uid, attempt);
		const struct way *holder = holder_of(ways, hop);

		if (!holder || uid_cmp(&holder->uid, uid) >= 0)
			return hop;
	}
}

static struct way *find_way(const struct ways *ways, const struct uid *uid)
{
	struct way *way = holder_of(ways, hop_due_to(ways, uid));

	return way && uid_eq(&way->uid, uid) ? way : NULL;
}

static void label_blocks(struct ways *ways, const struct way *way, uint16_t hop)
{
	for (uint32_t block = way->first; block != WAYS_NO_BLOCK; block = ways->blocks[block].next)
		ways->blocks[block].hop = hop;
}

/* The copy keeps the list of its blocks, for insert_way(). */
static struct way extract_way(struct ways *ways, const struct way *way)
{
	struct way copy = *way;

	want_peer(ways, way, false);
	label_blocks(ways, way, 0);
	vec_close_gap(ways->peers, ways->n--, (size_t)(way - ways->peers), sizeof(*way));
	return copy;
}

/* A larger uid that holds the hop moves on to its own next choice. */
static void insert_way(struct ways *ways, struct way way)
{
	struct way displaced;

	do {
		uint16_t hop = way.hop = hop_due_to(ways, &way.uid);
		const struct way *holder = holder_of(ways, hop);
		size_t at = place_of_hop(ways, hop);

		displaced = holder ? extract_way(ways, holder) : (struct way){ 0 };
		ways->peers = vec_open_gap(ways->peers, &ways->cap, ways->n++, at, sizeof(way));
		ways->peers[at] = way;
		label_blocks(ways, &way, hop);
		want_peer(ways, &way, true);
		way = displaced;
	} while (displaced.hop);
}

/* A peer that can have an earlier choice than the hop that it holds. */
static const struct way *find_misplaced(const struct ways *ways)
{
	for (size_t i = 0; i < ways->n; i++) {
		const struct way *way = &ways->peers[i];

		if (way->hop != next_hop(&way->uid, 0) && way->hop != hop_due_to(ways, &way->uid))
			return way;
	}
	return NULL;
}

/* ---- changes */

void ways_set_peer(struct ways *ways, const struct uid *uid, uint32_t dst)
{
	struct way *way = find_way(ways, uid);

	if (!way) {
		insert_way(ways, (struct way){ .uid = *uid, .dst = dst, .first = WAYS_NO_BLOCK });
	} else if (way->dst != dst) {
		void (*want)(struct ways *, const struct way *, bool) =
			way->dst && dst ? want_address : want_peer;

		want(ways, way, false);
		way->dst = dst;
		want(ways, way, true);
	}
}

void ways_remove_peer(struct ways *ways, const struct uid *uid)
{
	const struct way *way = find_way(ways, uid);

	assert(way);
	(void)extract_way(ways, way);
	while ((way = find_misplaced(ways)))
		insert_way(ways, extract_way(ways, way));
}

/* Without this block, its run falls into one run of each smaller size. */
static void want_block(struct ways *ways, struct way *way, uint32_t block, bool wanted)
{
	uint16_t *link = &way->first;
	uint32_t run = run_around(ways, block);

	while (*link < block)
		link = &ways->blocks[*link].next;
	if (!wanted) {
		*link = ways->blocks[block].next;
		want_run(ways, way, block, run, false);
	}
	for (uint32_t part = 1; part < run; part *= 2)
		want_run(ways, way, block ^ part, part, !wanted);
	if (wanted) {
		ways->blocks[block].next = *link;
		*link = (uint16_t)block;
		want_run(ways, way, block, run, true);
	}
}

void ways_set_block(struct ways *ways, uint32_t block, const struct uid *owner)
{
	struct way *was, *is = owner ? find_way(ways, owner) : NULL;

	assert(block < ways->n_blocks);
	was = holder_of(ways, ways->blocks[block].hop);
	if (was == is)
		return;
	if (was)
		want_block(ways, was, block, false);
	ways->blocks[block].hop = is ? is->hop : 0;
	if (is)
		want_block(ways, is, block, true);
}

void ways_set_node(struct ways *ways, uint32_t node_ip, size_t n, const struct prefix *unreachable)
{
	struct ways_array *array = &ways->arrays[WAYS_ROUTES];
	struct want_route *routes = array->items;
	size_t kept = 0;

	for (size_t i = 0; i < array->n; i++) {
		routes[i].src = node_ip;
		if (routes[i].via)
			routes[kept++] = routes[i];
	}
	array->n = kept;
	ways->node_ip = node_ip;
	ways->changed = true;
	for (size_t i = 0; i < n; i++)
		want_entry(ways, WAYS_ROUTES,
			   &(struct want_route){ .dst = unreachable[i], .metric = METRIC_LAST },
			   true);
}

uint32_t ways_first_own(const struct ways *ways)
{
	const struct way *way = find_way(ways, &ways->self);

	return way ? way->first : WAYS_NO_BLOCK;
}

bool ways_equal(const struct ways *a, const struct ways *b)
{
	for (uint32_t i = 0; i < a->n_blocks; i++)
		if (a->blocks[i].hop != b->blocks[i].hop)
			return false;
	return a->n == b->n &&
	       (a->n == 0 || memcmp(a->peers, b->peers, a->n * sizeof(*a->peers)) == 0);
}
