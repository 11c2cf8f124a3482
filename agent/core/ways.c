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
	free(ways->unreachable);
	free(ways->peers);
	free(ways->blocks);
}

/* ---- the list */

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
static void list_run(const struct ways *ways, const struct way *way, uint32_t first, uint32_t run,
		     struct want_peers *list)
{
	struct prefix dst = { .ip = ways->range.ip + first * BLOCK_SIZE,
			      .len = (uint8_t)(BLOCK_LEN - __builtin_ctz(run)) };
	struct want_route route = { .dst = dst,
				    .metric = (first + 1) * 32 + dst.len,
				    .via = HOPS | way->hop,
				    .src = ways->node_ip };

	if (way->dst)
		list->routes[list->n_routes++] = route;
	else if (!uid_eq(&way->uid, &ways->self))
		list->keep[list->n_keep++] = (struct keep_way){ .dst = dst, .via = route.via };
}

static size_t count_blocks(const struct ways *ways, bool with_address)
{
	size_t n = 0;

	for (size_t i = 0; i < ways->n; i++)
		for (uint32_t block = ways->peers[i].first; block != WAYS_NO_BLOCK;
		     block = ways->blocks[block].next)
			n += (ways->peers[i].dst != 0) == with_address;
	return n;
}

static void list_routes(const struct ways *ways, struct want_peers *list)
{
	list->routes =
		xcalloc(count_blocks(ways, true) + ways->n_unreachable, sizeof(*list->routes));
	list->keep = xcalloc(count_blocks(ways, false), sizeof(*list->keep));
	for (size_t i = 0; i < ways->n_unreachable; i++)
		list->routes[list->n_routes++] =
			(struct want_route){ .dst = ways->unreachable[i], .metric = METRIC_LAST };
	for (size_t i = 0; i < ways->n; i++)
		for (uint32_t block = ways->peers[i].first; block != WAYS_NO_BLOCK;) {
			uint32_t run = run_around(ways, block);

			list_run(ways, &ways->peers[i], block, run, list);
			block = ways->blocks[block + run - 1].next;
		}
	qsort(list->routes, list->n_routes, sizeof(*list->routes), route_cmp);
	qsort(list->keep, list->n_keep, sizeof(*list->keep), address_cmp);
}

static struct want_peers list_peers(const void *arg)
{
	const struct ways *ways = arg;
	struct want_peers list = { 0 };

	list_routes(ways, &list);
	list.fdb = xcalloc(ways->n, sizeof(*list.fdb));
	list.neigh = xcalloc(ways->n, sizeof(*list.neigh));
	list.members = xcalloc(ways->n, sizeof(*list.members));
	for (size_t i = 0; i < ways->n; i++) {
		const struct way *way = &ways->peers[i];
		struct mac mac = uid_mac(&way->uid);

		if (!way->dst)
			continue;
		list.fdb[list.n_fdb++] = (struct want_fdb){ mac, way->dst };
		list.neigh[list.n_neigh++] = (struct want_neigh){ HOPS | way->hop, mac };
		list.members[list.n_members++] = way->dst;
	}
	qsort(list.fdb, list.n_fdb, sizeof(*list.fdb), fdb_cmp);
	qsort(list.members, list.n_members, sizeof(*list.members), address_cmp);
	return list;
}

void ways_lend(struct ways *ways, struct forward *ret)
{
	ret->ways = ways;
	ret->list_peers = list_peers;
	ways->changed = false;
}

static bool is_listed(const struct ways *ways, const struct way *way)
{
	return way->dst || (way->first != WAYS_NO_BLOCK && !uid_eq(&way->uid, &ways->self));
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

	ways->changed |= is_listed(ways, way);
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
		ways->changed |= is_listed(ways, &way);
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
		way->dst = dst;
		ways->changed = true;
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

/* Where the block is, or belongs, in the chain of this peer's blocks. */
static uint16_t *link_to_block(struct ways *ways, struct way *way, uint32_t block)
{
	uint16_t *link = &way->first;

	while (*link < block)
		link = &ways->blocks[*link].next;
	return link;
}

void ways_set_block(struct ways *ways, uint32_t block, const struct uid *owner)
{
	struct way *was, *is = owner ? find_way(ways, owner) : NULL;

	assert(block < ways->n_blocks);
	was = holder_of(ways, ways->blocks[block].hop);
	if (was == is)
		return;
	if (was) {
		ways->changed |= is_listed(ways, was);
		*link_to_block(ways, was, block) = ways->blocks[block].next;
	}
	ways->blocks[block].hop = is ? is->hop : 0;
	if (is) {
		uint16_t *link = link_to_block(ways, is, block);

		ways->blocks[block].next = *link;
		*link = (uint16_t)block;
		ways->changed |= is_listed(ways, is);
	}
}

void ways_set_node(struct ways *ways, uint32_t node_ip, size_t n, const struct prefix *unreachable)
{
	free(ways->unreachable);
	ways->unreachable = xmemdup(unreachable, n * sizeof(*unreachable));
	ways->n_unreachable = n;
	ways->node_ip = node_ip;
	ways->changed = true;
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
