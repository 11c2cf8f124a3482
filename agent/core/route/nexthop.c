/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The ways to all peers (protocol.md 3.10): next hop, address and blocks of each. desired.c sets
 * one peer or one block at a time, and io/ looks them up one at a time. The result depends on what
 * was set, never on the order: a restarted agent wants what the kernel has.
 */
#include "core/route/private.h"

#include <assert.h>
#include <stdlib.h>

#include "base/siphash.h"
#include "base/vec.h"
#include "base/xalloc.h"

#define HOPS UINT32_C(0xa9fe0000) /* 169.254.0.0/16 */

_Static_assert((int)BLOCKS_MAX <= (int)WAYS_NO_BLOCK, "a block's number has 16 bits");

void ways_init(struct ways *ways, const struct uid *self, struct prefix range)
{
	*ways = (struct ways){ .self = *self, .range = range, .dst_len = 4 };
	ways->n_blocks = UINT32_C(1) << (BLOCK_LEN - range.len);
	ways->blocks = xcalloc(ways->n_blocks, sizeof(*ways->blocks));
}

void ways_done(struct ways *ways)
{
	free(ways->changes);
	free(ways->transports);
	free(ways->macs);
	free(ways->peers);
	free(ways->blocks);
}

/* ---- what io/ sees */

static size_t place_of_hop(const struct ways *ways, uint16_t hop)
{
	return VEC_LOWER_BOUND(ways->n, i, ways->peers[i].hop < hop);
}

static struct way *holder_of(const struct ways *ways, uint16_t hop)
{
	size_t at = place_of_hop(ways, hop);

	return at < ways->n && ways->peers[at].hop == hop ? &ways->peers[at] : NULL;
}

static uint64_t mac_key(const struct mac *mac, uint16_t hop)
{
	uint64_t key = 0;

	for (size_t i = 0; i < sizeof(mac->b); i++)
		key = key << 8 | mac->b[i];
	return key << 16 | hop;
}

static size_t place_of_mac(const struct ways *ways, uint64_t key)
{
	return VEC_LOWER_BOUND(ways->n, i, ways->macs[i] < key);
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

/* The tunnel has one family. No address of the range may pass for a member's
 * (io/ruleset/rules.c). */
static bool is_listed(const struct ways *ways, const struct way *way)
{
	if (way && way->dst.len)
		return way->dst.len == ways->dst_len && !prefix_has(ways->range, ip_to4(&way->dst));
	return way && way->first != WAYS_NO_BLOCK && !uid_eq(&way->uid, &ways->self);
}

static size_t place_of_transport(const struct ways *ways, const struct uid *uid)
{
	return VEC_LOWER_BOUND(ways->n_transports, i, uid_cmp(&ways->transports[i].uid, uid) < 0);
}

static const struct way_transport *transport_of_way(const struct ways *ways, const struct way *way)
{
	static const struct way_transport tunnel;

	return way->has_transport ? &ways->transports[place_of_transport(ways, &way->uid)].transport
				  : &tunnel;
}

static bool describe_way(const struct ways *ways, const struct way *way, struct want_way *ret)
{
	const struct way_transport *transport;

	if (!is_listed(ways, way))
		return false;
	*ret = (struct want_way){ .number = (uint32_t)(way - ways->peers),
				  .hop = HOPS | way->hop,
				  .mac = uid_mac(&way->uid),
				  .dst = way->dst,
				  .card = way->card,
				  .direct = way->direct,
				  .mtu = way->mtu };
	if (!way->has_transport)
		return true;
	transport = transport_of_way(ways, way);
	ret->transport = transport->transport;
	ret->sealed = transport->sealed;
	ret->standby = transport->standby;
	ret->keepalive = ways->keepalive;
	memcpy(ret->wg, transport->wg, sizeof(ret->wg));
	return true;
}

/* The metric is fixed per prefix, since REPLACE matches (prefix, metric); different metrics keep
 * the kernel's hash chains short. */
static bool describe_run(const struct ways *ways, uint32_t block, struct want_way *ret)
{
	uint16_t hop = ways->blocks[block].hop;
	uint32_t run, first;

	if (hop == 0 || !describe_way(ways, holder_of(ways, hop), ret))
		return false;
	run = run_around(ways, block);
	first = block & ~(run - 1);
	ret->number = (uint32_t)ways->n + first;
	ret->run = (struct prefix){ .ip = ways->range.ip + first * BLOCK_SIZE,
				    .len = (uint8_t)(BLOCK_LEN - __builtin_ctz(run)) };
	ret->metric = (first + 1) * WAY_METRIC_STEP + ret->run.len;
	return true;
}

static uint32_t blocks_in(struct prefix run)
{
	return UINT32_C(1) << (BLOCK_LEN - run.len);
}

static bool find_next(const void *arg, size_t *cursor, struct want_way *ret)
{
	const struct ways *ways = arg;

	while (*cursor < ways->n)
		if (describe_way(ways, &ways->peers[(*cursor)++], ret))
			return true;
	for (; *cursor < ways->n + ways->n_blocks; ++*cursor)
		if (describe_run(ways, (uint32_t)(*cursor - ways->n), ret)) {
			*cursor += blocks_in(ret->run);
			return true;
		}
	return false;
}

static bool find_by_hop(const void *ways, uint32_t hop, struct want_way *ret)
{
	return hop >> 16 == HOPS >> 16 && describe_way(ways, holder_of(ways, (uint16_t)hop), ret);
}

static bool find_by_mac(const void *arg, const struct mac *mac, struct want_way *ret)
{
	const struct ways *ways = arg;
	uint64_t key = mac_key(mac, 0);
	bool found = false;

	for (size_t i = place_of_mac(ways, key);
	     i < ways->n && ways->macs[i] >> 16 == key >> 16 && !(found && ret->dst.len); i++)
		found |= describe_way(ways, holder_of(ways, (uint16_t)ways->macs[i]), ret);
	return found;
}

static bool find_run(const void *arg, uint32_t ip, struct want_way *ret)
{
	const struct ways *ways = arg;

	return prefix_has(ways->range, ip) &&
	       describe_run(ways, (ip - ways->range.ip) / BLOCK_SIZE, ret);
}

static bool has_dst(const void *arg, const struct ip *dst)
{
	const struct ways *ways = arg;

	for (size_t i = 0; i < ways->n; i++)
		if (memcmp(&ways->peers[i].dst, dst, sizeof(*dst)) == 0)
			return true;
	return false;
}

static bool is_muted(const void *arg, const struct ip *dst)
{
	const struct ways *ways = arg;
	bool found = false;

	for (size_t i = 0; i < ways->n; i++) {
		if (memcmp(&ways->peers[i].dst, dst, sizeof(*dst)) != 0)
			continue;
		if (!transport_of_way(ways, &ways->peers[i])->sealed)
			return false;
		found = true;
	}
	return found;
}

void ways_lend(struct ways *ways, struct forward *ret)
{
	ret->ways = (struct want_ways){ ways,     find_next, find_by_hop, find_by_mac,
					find_run, has_dst,   is_muted };
	ret->n_changes = ways->n_changes;
	ret->changes = ways->changes;
	ret->too_many = ways->changed && ways->n_changes == 0;
	ways->n_changes = 0;
	ways->changed = false;
}

static void drop_changes(struct ways *ways)
{
	free(ways->changes);
	ways->changes = NULL;
	ways->n_changes = ways->cap_changes = 0;
}

/* False: there are too many to list. */
static bool add_change(struct ways *ways, const struct way_change *change)
{
	if (!ways->changed || ways->n_changes == WAYS_CHANGES_MAX)
		drop_changes(ways);
	if (ways->changed && ways->n_changes == 0)
		return false;
	ways->changed = true;
	*VEC_PUSH(ways->changes, ways->n_changes, ways->cap_changes) = *change;
	return true;
}

/* Call it before and after each change of a peer or its blocks. */
static void note_way(struct ways *ways, const struct way *way, bool before)
{
	struct way_change change = { .before = before };

	if (!describe_way(ways, way, &change.way))
		return;
	for (uint32_t block = way->first; add_change(ways, &change) && block != WAYS_NO_BLOCK;) {
		(void)describe_run(ways, block, &change.way);
		block = ways->blocks[block + blocks_in(change.way.run) - 1].next;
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
	struct mac mac = uid_mac(&way->uid);

	note_way(ways, way, true);
	label_blocks(ways, way, 0);
	vec_close_gap(ways->macs, ways->n, place_of_mac(ways, mac_key(&mac, way->hop)),
		      sizeof(*ways->macs));
	VEC_REMOVE(ways->peers, ways->n, (size_t)(way - ways->peers));
	return copy;
}

static void insert_mac(struct ways *ways, const struct way *way)
{
	struct mac mac = uid_mac(&way->uid);
	uint64_t key = mac_key(&mac, way->hop);
	size_t at = place_of_mac(ways, key);

	ways->macs = vec_open_gap(ways->macs, &ways->cap_macs, ways->n, at, sizeof(key));
	ways->macs[at] = key;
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
		insert_mac(ways, &way);
		*VEC_INSERT(ways->peers, ways->n, ways->cap, at) = way;
		label_blocks(ways, &way, hop);
		note_way(ways, &ways->peers[at], false);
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

void ways_set_peer(struct ways *ways, const struct uid *uid, struct ip dst)
{
	struct way *way = find_way(ways, uid);

	if (!way) {
		insert_way(ways, (struct way){ .uid = *uid,
					       .dst = dst,
					       .routed = dst.len > 0,
					       .first = WAYS_NO_BLOCK });
	} else if (!ip_eq(&way->dst, &dst)) {
		note_way(ways, way, true);
		way->dst = dst;
		way->routed |= dst.len > 0;
		note_way(ways, way, false);
	}
}

void ways_set_mtu(struct ways *ways, const struct uid *uid, uint16_t mtu)
{
	struct way *way = find_way(ways, uid);

	assert(way);
	if (way->mtu == mtu)
		return;
	note_way(ways, way, true);
	way->mtu = mtu;
	note_way(ways, way, false);
}

void ways_set_direct(struct ways *ways, const struct uid *uid, struct mac card, bool direct)
{
	struct way *way = find_way(ways, uid);

	assert(way);
	if (mac_eq(&way->card, &card) && way->direct == direct)
		return;
	note_way(ways, way, true);
	way->card = card;
	way->direct = direct;
	note_way(ways, way, false);
}

bool way_transport_eq(const struct way_transport *a, const struct way_transport *b)
{
	return a->transport == b->transport && a->sealed == b->sealed && a->standby == b->standby &&
	       memcmp(a->wg, b->wg, sizeof(a->wg)) == 0;
}

void ways_set_transport(struct ways *ways, const struct uid *uid,
			const struct way_transport *transport)
{
	struct way *way = find_way(ways, uid);
	size_t at = place_of_transport(ways, uid);

	assert(way);
	if (way_transport_eq(transport_of_way(ways, way), transport))
		return;
	note_way(ways, way, true);
	if (!way->has_transport)
		(void)VEC_INSERT(ways->transports, ways->n_transports, ways->cap_transports, at);
	ways->transports[at] = (struct ways_transport){ *uid, *transport };
	way->has_transport = !way_transport_eq(transport, &(struct way_transport){ 0 });
	if (!way->has_transport)
		VEC_REMOVE(ways->transports, ways->n_transports, at);
	note_way(ways, way, false);
}

void ways_note_routed(struct ways *ways, const struct uid *uid)
{
	struct way *way = find_way(ways, uid);

	if (way)
		way->routed = true;
}

bool ways_was_routed(const struct ways *ways, const struct uid *uid)
{
	const struct way *way = find_way(ways, uid);

	return way && way->routed;
}

uint32_t ways_hop_of(const struct ways *ways, const struct uid *uid)
{
	const struct way *way = find_way(ways, uid);

	return way ? HOPS | way->hop : 0;
}

void ways_remove_peer(struct ways *ways, const struct uid *uid)
{
	const struct way *way = find_way(ways, uid);
	size_t at = place_of_transport(ways, uid);

	assert(way);
	if (extract_way(ways, way).has_transport)
		VEC_REMOVE(ways->transports, ways->n_transports, at);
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
	note_way(ways, was, true);
	note_way(ways, is, true);
	if (was)
		*link_to_block(ways, was, block) = ways->blocks[block].next;
	ways->blocks[block].hop = is ? is->hop : 0;
	if (is) {
		uint16_t *link = link_to_block(ways, is, block);

		ways->blocks[block].next = *link;
		*link = (uint16_t)block;
	}
	note_way(ways, was, false);
	note_way(ways, is, false);
}

uint32_t ways_first_of(const struct ways *ways, const struct uid *uid)
{
	const struct way *way = find_way(ways, uid);

	return way ? way->first : WAYS_NO_BLOCK;
}

static bool way_equal(const struct way *a, const struct way *b)
{
	return uid_eq(&a->uid, &b->uid) && ip_eq(&a->dst, &b->dst) && a->mtu == b->mtu &&
	       mac_eq(&a->card, &b->card) && a->direct == b->direct && a->hop == b->hop &&
	       a->first == b->first;
}

bool ways_equal(const struct ways *a, const struct ways *b)
{
	for (uint32_t i = 0; i < a->n_blocks; i++)
		if (a->blocks[i].hop != b->blocks[i].hop)
			return false;
	for (size_t i = 0; a->n == b->n && i < a->n; i++)
		if (!way_equal(&a->peers[i], &b->peers[i]) || a->macs[i] != b->macs[i] ||
		    !way_transport_eq(transport_of_way(a, &a->peers[i]),
				      transport_of_way(b, &b->peers[i])))
			return false;
	return a->n == b->n;
}
