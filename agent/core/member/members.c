/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table of the cluster's members. It holds each member's latest record. A record's body is
 * preserved byte for byte, so that we can forward fields that we do not understand. The ring is an
 * index of the members, sorted by uid. The digest is the sum of the records' hashes, with which two
 * agents compare their tables. gossip.c decides what enters and leaves the table.
 *
 * To save memory, bodies are compressed. Bodies of the same length mostly have the same versions,
 * keys and address prefixes, so the first one is kept as a pattern, and each member stores only the
 * bytes that differ from it.
 */
#include "core/member/private.h"

#include <assert.h>
#include <stdlib.h>

#include "base/siphash.h"
#include "base/vec.h"
#include "base/xalloc.h"

/* This key is public, because all agents must compute the same digest. */
static const uint8_t digest_key[16] = "weft members v1";

void members_done(struct members *members)
{
	for (size_t i = 0; i < members->n; i++) {
		free(members->slots[i]->suspicion);
		free(members->slots[i]);
	}
	bitmap_done(&members->suspected);
	for (size_t i = 0; i < MEMBER_PATTERNS; i++)
		free(members->patterns[i]);
	free(members->slots);
	free(members->ring);
	*members = (struct members){ 0 };
}

uint64_t members_leaf(const struct member *member)
{
	struct siphash hash;

	siphash_init(&hash, digest_key);
	siphash_update(&hash, member->uid.b, sizeof(member->uid.b));
	siphash_u64(&hash, member->incarnation);
	siphash_u64(&hash, member->version);
	/* Hash 8 bytes of the signature instead of the whole body. They come from its second half,
	 * which depends on the body. An Ed25519 signer can reuse the first half, and could then
	 * give two different records the same hash, so that agents never notice the difference. */
	siphash_update(&hash, member->signature.b + 32, 8);
	siphash_u64(&hash, member->suspicion != NULL);
	return siphash_final(&hash);
}

size_t members_count_upto(const struct members *members, const struct uid *uid)
{
	return VEC_LOWER_BOUND(members->n, i,
			       uid_cmp(&members->slots[members->ring[i]]->uid, uid) <= 0);
}

uint32_t members_find(const struct members *members, const struct uid *uid)
{
	size_t n = members_count_upto(members, uid);

	if (n > 0 && uid_eq(&members->slots[members->ring[n - 1]]->uid, uid))
		return members->ring[n - 1];
	return MEMBER_NONE;
}

const struct member *members_by_uid(const struct members *members, const struct uid *uid)
{
	uint32_t slot = members_find(members, uid);

	return slot == MEMBER_NONE ? NULL : members->slots[slot];
}

struct endpoint members_control(const struct member *member)
{
	struct endpoint control = { .ip_len = member->control_ip_len,
				    .port = member->control_port };

	memcpy(control.ip, member->packed, control.ip_len);
	return control;
}

struct ip members_vtep(const struct member *member)
{
	struct ip ip = { .len = member->vtep_len };

	memcpy(ip.b, member->packed + member->vtep_at, ip.len);
	return ip;
}

struct ip members_underlay_ip(const struct members *members, const struct uid *uid)
{
	const struct member *member = members_by_uid(members, uid);

	return member ? members_vtep(member) : (struct ip){ 0 };
}

size_t members_ring_after(const struct members *members, const struct uid *uid)
{
	return members->n ? members_count_upto(members, uid) % members->n : MEMBER_NONE;
}

static uint32_t add_slot(struct members *members, const struct uid *uid)
{
	size_t at = members_count_upto(members, uid);

	VEC_RESERVE(members->slots, members->cap, members->n + 1);
	members->ring = vec_open_gap(members->ring, &members->ring_cap, members->n, at,
				     sizeof(*members->ring));
	members->ring[at] = (uint32_t)members->n++;
	return members->ring[at];
}

static void add_to_sums(struct members *members, const struct uid *uid, uint64_t amount)
{
	members->digest += amount;
	members->buckets[uid->b[0]] += amount;
}

static void free_record(struct members *members, struct member *member)
{
	add_to_sums(members, &member->uid, -members_leaf(member));
	members->n_with_faults -= member->has_faults;
	free(member->suspicion);
	free(member);
}

static size_t pack_body(struct members *members, struct bytes raw, uint8_t *ret)
{
	uint8_t **pattern = &members->patterns[raw.len % MEMBER_PATTERNS];
	size_t len = 0, mask_at = 0;

	assert(raw.len > 0 && raw.len <= MEMBER_BODY_MAX);
	if (!*pattern)
		*pattern = memcpy(xcalloc(1, MEMBER_BODY_MAX), raw.data, raw.len);
	for (size_t i = 0; i < raw.len; i++) {
		if (i % 8 == 0) {
			mask_at = len;
			ret[len++] = 0;
		}
		if (raw.data[i] != (*pattern)[i]) {
			ret[mask_at] |= (uint8_t)(1U << i % 8);
			ret[len++] = raw.data[i];
		}
	}
	return len;
}

struct bytes members_raw(const struct members *members, const struct member *member, uint8_t *room)
{
	const uint8_t *pattern = members->patterns[member->raw_len % MEMBER_PATTERNS];
	const uint8_t *next = member->packed + member->vtep_at + member->vtep_len;
	unsigned mask = 0;

	for (size_t i = 0; i < member->raw_len; i++) {
		mask = i % 8 == 0 ? *next++ : mask >> 1;
		room[i] = mask & 1 ? *next++ : pattern[i];
	}
	return (struct bytes){ room, member->raw_len };
}

static void note_faults(struct members *members, struct member *member,
			const struct member_body *body)
{
	member->has_faults = body->n_faults > 0;
	members->n_with_faults += member->has_faults;
	for (size_t i = 0; i < body->n_faults; i++)
		if (uid_is_zero(&body->faults[i].peer) && !body->faults[i].cause)
			member->unreachable_from_all = body->faults[i].unreachable & 3U;
}

uint32_t members_put(struct members *members, const struct member_update *update,
		     struct instant now)
{
	uint32_t slot = members_find(members, &update->uid);
	const struct member *old = slot == MEMBER_NONE ? NULL : members->slots[slot];
	const struct endpoint *control = &update->body.control;
	struct ip control_ip = endpoint_ip(control), vtep = update->body.vtep_ip;
	uint8_t vtep_at = ip_eq(&vtep, &control_ip) ? 0 : control_ip.len;
	uint8_t packed[(MEMBER_BODY_MAX + 7) / 8 * 9];
	size_t packed_len = pack_body(members, update->raw, packed);
	size_t size = offsetof(struct member, packed) + vtep_at + vtep.len + packed_len;
	struct member *member = xcalloc(1, size > sizeof(*member) ? size : sizeof(*member));

	*member = (struct member){
		.uid = update->uid,
		.incarnation = update->incarnation,
		.version = update->version,
		.signature = update->signature,
		.since = old && !old->suspicion && old->incarnation == update->incarnation
				 ? old->since
				 : now,
		.ratelimit.full_at = old ? old->ratelimit.full_at : now,
		.mtu = (uint16_t)update->body.mtu,
		.control_port = control->port,
		.control_ip_len = control->ip_len & 31U,
		.vtep_at = vtep_at & 31U,
		.vtep_len = vtep.len & 31U,
		.ipv6 = update->body.ipv6,
		.has_relays = update->body.n_relays > 0,
		.uses_relays = update->body.uses_relays,
		.is_relay = update->body.is_relay,
		.behind_nat = update->body.behind_nat,
		.raw_len = (uint16_t)update->raw.len,
	};
	memcpy(member->packed, control->ip, control->ip_len);
	memcpy(member->packed + vtep_at, vtep.b, vtep.len);
	memcpy(member->packed + vtep_at + vtep.len, packed, packed_len);
	note_faults(members, member, &update->body);
	if (slot == MEMBER_NONE)
		slot = add_slot(members, &update->uid);
	else
		free_record(members, members->slots[slot]);
	members->slots[slot] = member;
	bitmap_clear(&members->suspected, slot);
	add_to_sums(members, &member->uid, members_leaf(member));
	return slot;
}

void members_suspect(struct members *members, uint32_t slot, const struct suspicion *suspicion,
		     struct instant now)
{
	struct member *member = members->slots[slot];
	uint64_t before = members_leaf(member);

	free(member->suspicion);
	member->suspicion = suspicion ? xmemdup(suspicion, sizeof(*suspicion)) : NULL;
	member->since = now;
	add_to_sums(members, &member->uid, members_leaf(member) - before);
	bitmap_assign(&members->suspected, slot, suspicion != NULL);
}

void members_remove(struct members *members, uint32_t slot)
{
	struct member *gone = members->slots[slot], *last = members->slots[members->n - 1];
	size_t at = members_count_upto(members, &gone->uid) - 1;

	members->ring[members_count_upto(members, &last->uid) - 1] = slot;
	members->slots[slot] = last;
	bitmap_assign(&members->suspected, slot, last->suspicion != NULL);
	bitmap_clear(&members->suspected, members->n - 1);
	VEC_REMOVE(members->ring, members->n, at);
	free_record(members, gone);
}

int members_compare(const struct members *members, const struct member_update *update,
		    const struct member *member)
{
	uint8_t room[MEMBER_BODY_MAX];
	int order;

	if (update->incarnation != member->incarnation)
		return update->incarnation < member->incarnation ? -1 : 1;
	if (update->version != member->version)
		return update->version < member->version ? -1 : 1;
	order = memcmp(update->signature.b, member->signature.b, sizeof(member->signature.b));
	if (order != 0)
		return order;
	/* A different body with the same signature is reported as newer, so that the caller
	 * verifies it and detects the forgery. */
	return !bytes_equal(update->raw, members_raw(members, member, room));
}

void members_statement(const struct member_update *update, const struct uuid *cluster,
		       struct statement *ret)
{
	sign_statement_begin(ret, "weft member 1", cluster);
	sign_statement_add_bytes(ret, update->uid.b, sizeof(update->uid.b));
	sign_statement_add_u64(ret, update->incarnation);
	sign_statement_add_u64(ret, update->version);
	sign_statement_add_bytes(ret, update->raw.data, update->raw.len);
}

void members_update_of(const struct member *member, struct member_update *ret)
{
	*ret = (struct member_update){
		.uid = member->uid,
		.incarnation = member->incarnation,
		.version = member->version,
		.signature = member->signature,
		.suspicion = member->suspicion,
	};
}

uint64_t members_recompute(const struct members *members, uint64_t ret[static MEMBER_BUCKETS])
{
	struct members sums = { 0 };

	for (size_t i = 0; i < members->n; i++)
		add_to_sums(&sums, &members->slots[i]->uid, members_leaf(members->slots[i]));
	memcpy(ret, sums.buckets, sizeof(sums.buckets));
	return sums.digest;
}
