/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table of nexthops (protocol.md 3.10). For each peer it holds the underlay address, the peer's
 * blocks, and a "nexthop address": an artificial gateway address for the routes to those blocks,
 * derived from a hash of the peer's uid. The blocks of an aligned run share one route.
 *
 * desired.c sets one peer or block at a time, and the io/ layer looks them up to configure the
 * kernel. The table never depends on the order of the updates, so a restarted agent computes the
 * routes that the kernel already has.
 */
#include "core/route/private.h"

#include <assert.h>
#include <stdlib.h>

#include "base/siphash.h"
#include "base/vec.h"
#include "base/xalloc.h"

/* The range of nexthop addresses. The kernel refuses a route whose gateway is a local address,
 * which rules out 169.254.0.0/16: NodeLocal DNS, Talos and the clouds assign local addresses there.
 * No host may have an address in 0.0.0.0/8 (RFC 1122). */
#define HOPS UINT32_C(0x00570000) /* 0.87.0.0/16 */

_Static_assert((int)BLOCKS_MAX <= (int)NEXTHOPS_NO_BLOCK, "a block's number has 16 bits");

void nexthops_init(struct nexthops *nexthops, const struct uid *self, struct prefix range)
{
	*nexthops = (struct nexthops){ .self = *self, .range = range, .dst_len = 4 };
	nexthops->n_blocks = UINT32_C(1) << (BLOCK_LEN - range.len);
	nexthops->blocks = xcalloc(nexthops->n_blocks, sizeof(*nexthops->blocks));
}

void nexthops_done(struct nexthops *nexthops)
{
	free(nexthops->changes);
	free(nexthops->transports);
	free(nexthops->macs);
	free(nexthops->peers);
	free(nexthops->blocks);
}

/* ---- lookups for io/ */

static struct nexthop *holder_of(const struct nexthops *nexthops, uint16_t hop)
{
	return VEC_FIND(nexthops->peers, nexthops->n, i, nexthops->peers[i].hop - hop);
}

static uint64_t mac_key(const struct mac *mac, uint16_t hop)
{
	struct reader r = reader_of((struct bytes){ mac->b, sizeof(mac->b) });

	return reader_be(&r, sizeof(mac->b)) << 16 | hop;
}

static size_t index_of_mac(const struct nexthops *nexthops, uint64_t key)
{
	return VEC_LOWER_BOUND(nexthops->n, i, nexthops->macs[i] < key);
}

/* The size of the largest aligned run of one owner's blocks that contains this block. */
static uint32_t run_around(const struct nexthops *nexthops, uint32_t block)
{
	uint32_t run = 1;

	for (; run < nexthops->n_blocks; run *= 2)
		for (uint32_t i = run; i < run * 2; i++)
			if (nexthops->blocks[block ^ i].hop != nexthops->blocks[block].hop)
				return run;
	return run;
}

static size_t index_of_transport(const struct nexthops *nexthops, const struct uid *uid)
{
	return VEC_LOWER_BOUND(nexthops->n_transports, i,
			       uid_cmp(&nexthops->transports[i].uid, uid) < 0);
}

/* Frees the table once it is empty. It may have been large, because a node blocks plain VXLAN for
 * every peer until it knows that it is on the cluster's private network (lan.c). */
static void remove_transport(struct nexthops *nexthops, size_t at)
{
	VEC_REMOVE(nexthops->transports, nexthops->n_transports, at);
	if (nexthops->n_transports > 0)
		return;
	free(nexthops->transports);
	nexthops->transports = NULL;
	nexthops->cap_transports = 0;
}

static const struct nexthop_transport *transport_of_nexthop(const struct nexthops *nexthops,
							    const struct nexthop *nexthop)
{
	static const struct nexthop_transport tunnel;

	return nexthop->has_transport
		       ? &nexthops->transports[index_of_transport(nexthops, &nexthop->uid)]
				  .transport
		       : &tunnel;
}

static bool is_only_wireguard(const struct nexthop_transport *transport)
{
	return transport->transport == TRANSPORT_WG && transport->sealed;
}

/* Returns true if this peer should be installed in the kernel. Its underlay address must be of the
 * tunnel's address family, unless we reach it only through WireGuard. It must also be outside the
 * pod range, because the firewall accepts tunnel packets from that address, and a pod could
 * otherwise pose as a member (io/ruleset/rules.c). */
static bool is_listed(const struct nexthops *nexthops, const struct nexthop *nexthop)
{
	if (nexthop && nexthop->dst.len)
		return (nexthop->dst.len == nexthops->dst_len ||
			is_only_wireguard(transport_of_nexthop(nexthops, nexthop))) &&
		       !prefix_has(nexthops->range, ip_to4(&nexthop->dst));
	return nexthop && nexthop->first != NEXTHOPS_NO_BLOCK &&
	       !uid_eq(&nexthop->uid, &nexthops->self);
}

static bool describe_nexthop(const struct nexthops *nexthops, const struct nexthop *nexthop,
			     struct want_nexthop *ret)
{
	const struct nexthop_transport *transport;

	if (!is_listed(nexthops, nexthop))
		return false;
	*ret = (struct want_nexthop){ .number = (uint32_t)(nexthop - nexthops->peers),
				      .hop = HOPS | nexthop->hop,
				      .mac = uid_mac(&nexthop->uid),
				      .dst = nexthop->dst,
				      .nic = nexthop->nic,
				      .native = nexthop->native,
				      .mtu = nexthop->mtu };
	if (!nexthop->has_transport)
		return true;
	transport = transport_of_nexthop(nexthops, nexthop);
	ret->transport = transport->transport;
	ret->sealed = transport->sealed;
	ret->standby = transport->standby;
	ret->via = transport->via;
	ret->is_other_family = nexthop->dst.len && nexthop->dst.len != nexthops->dst_len;
	ret->keepalive = nexthops->keepalive;
	ret->wg = transport->wg;
	return true;
}

/* Describes the route that covers this block. A prefix always gets the same metric, because the
 * kernel replaces a route only if both prefix and metric match. Different prefixes get different
 * metrics: the kernel hashes the metric when it stores a route's attributes, and thousands of
 * routes with one metric would share a slow hash chain. */
static bool describe_run(const struct nexthops *nexthops, uint32_t block, struct want_nexthop *ret)
{
	uint16_t hop = nexthops->blocks[block].hop;
	uint32_t run, first;

	if (hop == 0 || !describe_nexthop(nexthops, holder_of(nexthops, hop), ret))
		return false;
	run = run_around(nexthops, block);
	first = block & ~(run - 1);
	ret->number = (uint32_t)nexthops->n + first;
	ret->run = (struct prefix){ .ip = nexthops->range.ip + first * BLOCK_SIZE,
				    .len = (uint8_t)(BLOCK_LEN - __builtin_ctz(run)) };
	ret->metric = (first + 1) * NEXTHOP_METRIC_STEP + ret->run.len;
	return true;
}

static uint32_t blocks_in(struct prefix run)
{
	return UINT32_C(1) << (BLOCK_LEN - run.len);
}

static bool find_next(const void *arg, size_t *cursor, struct want_nexthop *ret)
{
	const struct nexthops *nexthops = arg;

	while (*cursor < nexthops->n)
		if (describe_nexthop(nexthops, &nexthops->peers[(*cursor)++], ret))
			return true;
	for (; *cursor < nexthops->n + nexthops->n_blocks; ++*cursor)
		if (describe_run(nexthops, (uint32_t)(*cursor - nexthops->n), ret)) {
			*cursor += blocks_in(ret->run);
			return true;
		}
	return false;
}

static bool find_by_hop(const void *nexthops, uint32_t hop, struct want_nexthop *ret)
{
	return hop >> 16 == HOPS >> 16 &&
	       describe_nexthop(nexthops, holder_of(nexthops, (uint16_t)hop), ret);
}

static bool find_by_mac(const void *arg, const struct mac *mac, struct want_nexthop *ret)
{
	const struct nexthops *nexthops = arg;
	uint64_t key = mac_key(mac, 0);
	bool found = false;

	for (size_t i = index_of_mac(nexthops, key);
	     i < nexthops->n && nexthops->macs[i] >> 16 == key >> 16 && !(found && ret->dst.len);
	     i++)
		found |= describe_nexthop(nexthops,
					  holder_of(nexthops, (uint16_t)nexthops->macs[i]), ret);
	return found;
}

static bool find_run(const void *arg, uint32_t ip, struct want_nexthop *ret)
{
	const struct nexthops *nexthops = arg;

	return prefix_has(nexthops->range, ip) &&
	       describe_run(nexthops, (ip - nexthops->range.ip) / BLOCK_SIZE, ret);
}

static enum dst_use find_dst_use(const void *arg, const struct ip *dst)
{
	const struct nexthops *nexthops = arg;
	bool found = false;

	for (size_t i = 0; i < nexthops->n; i++) {
		if (memcmp(&nexthops->peers[i].dst, dst, sizeof(*dst)) != 0)
			continue;
		if (!transport_of_nexthop(nexthops, &nexthops->peers[i])->sealed)
			return DST_PLAIN;
		found = true;
	}
	return found ? DST_SEALED : DST_UNUSED;
}

void nexthops_export(struct nexthops *nexthops, struct forward *ret)
{
	ret->nexthops = (struct want_nexthops){ nexthops,    find_next, find_by_hop,
						find_by_mac, find_run,  find_dst_use };
	ret->n_changes = nexthops->n_changes;
	ret->changes = nexthops->changes;
	ret->too_many = nexthops->changed && nexthops->n_changes == 0;
	nexthops->n_changes = 0;
	nexthops->changed = false;
}

/* Returns false if there are too many changes to list. io/ then compares all nexthops. */
static bool add_change(struct nexthops *nexthops, const struct nexthop_change *change)
{
	if (!nexthops->changed || nexthops->n_changes == NEXTHOPS_CHANGES_MAX) {
		free(nexthops->changes);
		nexthops->changes = NULL;
		nexthops->n_changes = nexthops->cap_changes = 0;
	}
	if (nexthops->changed && nexthops->n_changes == 0)
		return false;
	nexthops->changed = true;
	*VEC_PUSH(nexthops->changes, nexthops->n_changes, nexthops->cap_changes) = *change;
	return true;
}

/* Adds the peer and its routes to the list of changes for io/. Call this both before and after each
 * change, so that io/ knows which kernel entries to remove as well as which to add. */
static void note_nexthop(struct nexthops *nexthops, const struct nexthop *nexthop, bool before)
{
	struct nexthop_change change = { .before = before };

	if (!describe_nexthop(nexthops, nexthop, &change.nexthop))
		return;
	for (uint32_t block = nexthop->first;
	     add_change(nexthops, &change) && block != NEXTHOPS_NO_BLOCK;) {
		(void)describe_run(nexthops, block, &change.nexthop);
		block = nexthops->blocks[block + blocks_in(change.nexthop.run) - 1].next;
	}
}

/* ---- assigning nexthop addresses */

/* Returns one of the peer's candidate nexthop addresses; `attempt` rises after each collision.
 * Hashing the uid gives the peer the same address after we restart. If the address went to another
 * peer, the routes still in the kernel would send traffic to the wrong node (protocol.md 3.10). */
static uint16_t next_hop(const struct uid *uid, uint32_t attempt)
{
	static const uint8_t key[16] = "weft next hop 1";
	struct siphash hash;
	uint32_t host;

	siphash_init(&hash, key);
	siphash_update(&hash, uid->b, sizeof(uid->b));
	siphash_u64(&hash, attempt);
	host = (uint32_t)siphash_final(&hash) & 0xffff;
	if (host == 0) /* 0 is reserved for "no nexthop" */
		return next_hop(uid, attempt + 0x100);
	return (uint16_t)host;
}

/* Resolves hash collisions: returns the first candidate address that is not taken by a peer with a
 * smaller uid. Peers that we know only from the ledger count too. After a restart, the first peer
 * that we hear from could otherwise get an address that the kernel still uses for another peer. */
static uint16_t hop_due_to(const struct nexthops *nexthops, const struct uid *uid)
{
	for (uint32_t attempt = 0;; attempt++) {
		uint16_t hop = next_hop(uid, attempt);
		const struct nexthop *holder = holder_of(nexthops, hop);

		if (!holder || uid_cmp(&holder->uid, uid) >= 0)
			return hop;
	}
}

static struct nexthop *find_nexthop(const struct nexthops *nexthops, const struct uid *uid)
{
	struct nexthop *nexthop = holder_of(nexthops, hop_due_to(nexthops, uid));

	return nexthop && uid_eq(&nexthop->uid, uid) ? nexthop : NULL;
}

static void label_blocks(struct nexthops *nexthops, const struct nexthop *nexthop, uint16_t hop)
{
	for (uint32_t block = nexthop->first; block != NEXTHOPS_NO_BLOCK;
	     block = nexthops->blocks[block].next)
		nexthops->blocks[block].hop = hop;
}

/* Removes a peer from the table and returns a copy. The copy keeps its block list, so that
 * insert_nexthop() can put it back. */
static struct nexthop extract_nexthop(struct nexthops *nexthops, const struct nexthop *nexthop)
{
	struct nexthop copy = *nexthop;
	struct mac mac = uid_mac(&nexthop->uid);

	note_nexthop(nexthops, nexthop, true);
	label_blocks(nexthops, nexthop, 0);
	vec_close_gap(nexthops->macs, nexthops->n,
		      index_of_mac(nexthops, mac_key(&mac, nexthop->hop)), sizeof(*nexthops->macs));
	VEC_REMOVE(nexthops->peers, nexthops->n, (size_t)(nexthop - nexthops->peers));
	return copy;
}

static void insert_mac(struct nexthops *nexthops, const struct nexthop *nexthop)
{
	struct mac mac = uid_mac(&nexthop->uid);
	uint64_t key = mac_key(&mac, nexthop->hop);
	size_t at = index_of_mac(nexthops, key);

	nexthops->macs =
		vec_open_gap(nexthops->macs, &nexthops->cap_macs, nexthops->n, at, sizeof(key));
	nexthops->macs[at] = key;
}

/* If a peer with a larger uid holds the nexthop address, that peer is displaced to its next
 * candidate address. */
static void insert_nexthop(struct nexthops *nexthops, struct nexthop nexthop)
{
	struct nexthop displaced;

	do {
		uint16_t hop = nexthop.hop = hop_due_to(nexthops, &nexthop.uid);
		const struct nexthop *holder = holder_of(nexthops, hop);
		size_t at = VEC_LOWER_BOUND(nexthops->n, i, nexthops->peers[i].hop < hop);

		displaced = holder ? extract_nexthop(nexthops, holder) : (struct nexthop){ 0 };
		insert_mac(nexthops, &nexthop);
		*VEC_INSERT(nexthops->peers, nexthops->n, nexthops->cap, at) = nexthop;
		label_blocks(nexthops, &nexthop, hop);
		note_nexthop(nexthops, &nexthops->peers[at], false);
		nexthop = displaced;
	} while (displaced.hop);
}

/* Finds a peer that lost a hash collision, and whose preferred address has since become free. */
static const struct nexthop *find_misplaced(const struct nexthops *nexthops)
{
	for (size_t i = 0; i < nexthops->n; i++) {
		const struct nexthop *nexthop = &nexthops->peers[i];

		if (nexthop->hop != next_hop(&nexthop->uid, 0) &&
		    nexthop->hop != hop_due_to(nexthops, &nexthop->uid))
			return nexthop;
	}
	return NULL;
}

/* ---- updating peers and blocks */

void nexthops_set_peer(struct nexthops *nexthops, const struct uid *uid, struct ip dst)
{
	struct nexthop *nexthop = find_nexthop(nexthops, uid);

	if (!nexthop) {
		insert_nexthop(nexthops, (struct nexthop){ .uid = *uid,
							   .dst = dst,
							   .routed = dst.len > 0,
							   .first = NEXTHOPS_NO_BLOCK });
	} else if (!ip_eq(&nexthop->dst, &dst)) {
		note_nexthop(nexthops, nexthop, true);
		nexthop->dst = dst;
		nexthop->routed |= dst.len > 0;
		note_nexthop(nexthops, nexthop, false);
	}
}

void nexthops_set_mtu(struct nexthops *nexthops, const struct uid *uid, uint16_t mtu)
{
	struct nexthop *nexthop = find_nexthop(nexthops, uid);

	assert(nexthop);
	if (nexthop->mtu == mtu)
		return;
	note_nexthop(nexthops, nexthop, true);
	nexthop->mtu = mtu;
	note_nexthop(nexthops, nexthop, false);
}

void nexthops_set_native(struct nexthops *nexthops, const struct uid *uid, struct mac nic,
			 bool native)
{
	struct nexthop *nexthop = find_nexthop(nexthops, uid);

	assert(nexthop);
	if (mac_eq(&nexthop->nic, &nic) && nexthop->native == native)
		return;
	note_nexthop(nexthops, nexthop, true);
	nexthop->nic = nic;
	nexthop->native = native;
	note_nexthop(nexthops, nexthop, false);
}

bool nexthop_transport_eq(const struct nexthop_transport *a, const struct nexthop_transport *b)
{
	return a->transport == b->transport && a->sealed == b->sealed && a->standby == b->standby &&
	       ip_eq(&a->via.spare, &b->via.spare) && a->via.roams == b->via.roams &&
	       ip_eq(&a->via.relay, &b->via.relay) && endpoint_eq(&a->via.wg, &b->via.wg) &&
	       memcmp(&a->wg, &b->wg, sizeof(a->wg)) == 0;
}

void nexthops_set_transport(struct nexthops *nexthops, const struct uid *uid,
			    const struct nexthop_transport *transport)
{
	struct nexthop *nexthop = find_nexthop(nexthops, uid);
	size_t at = index_of_transport(nexthops, uid);

	assert(nexthop);
	if (nexthop_transport_eq(transport_of_nexthop(nexthops, nexthop), transport))
		return;
	note_nexthop(nexthops, nexthop, true);
	if (!nexthop->has_transport)
		(void)VEC_INSERT(nexthops->transports, nexthops->n_transports,
				 nexthops->cap_transports, at);
	nexthops->transports[at] = (struct nexthops_transport){ *uid, *transport };
	nexthop->has_transport = !nexthop_transport_eq(transport, &(struct nexthop_transport){ 0 });
	if (!nexthop->has_transport)
		remove_transport(nexthops, at);
	note_nexthop(nexthops, nexthop, false);
}

void nexthops_note_routed(struct nexthops *nexthops, const struct uid *uid, bool routed)
{
	struct nexthop *nexthop = find_nexthop(nexthops, uid);

	if (nexthop)
		nexthop->routed = routed;
}

bool nexthops_was_routed(const struct nexthops *nexthops, const struct uid *uid)
{
	const struct nexthop *nexthop = find_nexthop(nexthops, uid);

	return nexthop && nexthop->routed;
}

uint32_t nexthops_hop_of(const struct nexthops *nexthops, const struct uid *uid)
{
	const struct nexthop *nexthop = find_nexthop(nexthops, uid);

	return nexthop ? HOPS | nexthop->hop : 0;
}

void nexthops_remove_peer(struct nexthops *nexthops, const struct uid *uid)
{
	const struct nexthop *nexthop = find_nexthop(nexthops, uid);
	size_t at = index_of_transport(nexthops, uid);

	assert(nexthop);
	if (extract_nexthop(nexthops, nexthop).has_transport)
		remove_transport(nexthops, at);
	while ((nexthop = find_misplaced(nexthops)))
		insert_nexthop(nexthops, extract_nexthop(nexthops, nexthop));
}

/* A peer's blocks form a sorted linked list. Returns the link that points, or would point, to this
 * block. */
static uint16_t *link_to_block(struct nexthops *nexthops, struct nexthop *nexthop, uint32_t block)
{
	uint16_t *link = &nexthop->first;

	while (*link < block)
		link = &nexthops->blocks[*link].next;
	return link;
}

void nexthops_set_block(struct nexthops *nexthops, uint32_t block, const struct uid *owner)
{
	struct nexthop *was, *is = owner ? find_nexthop(nexthops, owner) : NULL;

	assert(block < nexthops->n_blocks);
	was = holder_of(nexthops, nexthops->blocks[block].hop);
	if (was == is)
		return;
	note_nexthop(nexthops, was, true);
	note_nexthop(nexthops, is, true);
	if (was)
		*link_to_block(nexthops, was, block) = nexthops->blocks[block].next;
	nexthops->blocks[block].hop = is ? is->hop : 0;
	if (is) {
		uint16_t *link = link_to_block(nexthops, is, block);

		nexthops->blocks[block].next = *link;
		*link = (uint16_t)block;
	}
	note_nexthop(nexthops, was, false);
	note_nexthop(nexthops, is, false);
}

uint32_t nexthops_first_of(const struct nexthops *nexthops, const struct uid *uid)
{
	const struct nexthop *nexthop = find_nexthop(nexthops, uid);

	return nexthop ? nexthop->first : NEXTHOPS_NO_BLOCK;
}

static bool nexthop_equal(const struct nexthop *a, const struct nexthop *b)
{
	return uid_eq(&a->uid, &b->uid) && ip_eq(&a->dst, &b->dst) && a->mtu == b->mtu &&
	       mac_eq(&a->nic, &b->nic) && a->native == b->native && a->hop == b->hop &&
	       a->first == b->first;
}

bool nexthops_equal(const struct nexthops *a, const struct nexthops *b)
{
	for (uint32_t i = 0; i < a->n_blocks; i++)
		if (a->blocks[i].hop != b->blocks[i].hop)
			return false;
	for (size_t i = 0; a->n == b->n && i < a->n; i++)
		if (!nexthop_equal(&a->peers[i], &b->peers[i]) || a->macs[i] != b->macs[i] ||
		    !nexthop_transport_eq(transport_of_nexthop(a, &a->peers[i]),
					  transport_of_nexthop(b, &b->peers[i])))
			return false;
	return a->n == b->n;
}
