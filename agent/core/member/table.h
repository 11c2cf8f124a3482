/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The table of members: one signed record for each ATTACHED row that was heard of, this node's
 * included. A body is kept as received, so that relays pass on what they do not understand. Ring
 * order is the order of uids. gossip.c decides what enters and leaves the table.
 *
 * Bodies of one length are mostly alike: versions, keys, the start of addresses. So the first one
 * stays as a pattern, and a member holds only the bytes that differ from it.
 */
#include "base/bitmap.h"
#include "base/instant.h"
#include "core/api/message.h"
#include "core/api/sign.h"

enum { MEMBER_PATTERNS = 64 };

/* Its address and its slot last until the table changes: remember the uid. */
struct member {
	struct uid uid;
	uint64_t incarnation, version;
	struct signature signature;
	struct accusation *accusation; /* owned; NULL: none */
	struct instant since;          /* we know this incarnation as accused, or as not */
	struct instant paced;          /* each statement that we pass on moves this by a second */
	uint16_t mtu; /* of the body, like the addresses; gossip_body() has the rest */
	uint16_t raw_len, control_port;
	uint8_t control_ip_len, vtep_at, vtep_len;
	bool ipv6 : 1, has_faults : 1;
	uint8_t torn_from_all : 2; /* enum torn: the fault whose peer is zero */
	/* The control address, and the tunnel's at `vtep_at`: 0 if they are the same. Then, for
	 * each 8 bytes of the body, a mask and those that differ. */
	uint8_t packed[];
};

struct members {
	size_t n, cap, ring_cap;
	size_t n_with_faults;
	struct member **slots;            /* owned, like each; dirty marks name a slot */
	uint32_t *ring;                   /* owned; slots in order of uid */
	struct bitmap accused;            /* slots */
	uint64_t digest;                  /* the sum of all leaves */
	uint64_t buckets[MEMBER_BUCKETS]; /* the same by the first byte of the uid */

	uint8_t *patterns[MEMBER_PATTERNS]; /* owned; by the remainder of the length */
};

#define MEMBER_NONE UINT32_MAX

void members_init(struct members *members);
void members_done(struct members *members);

/* Adds the record, or replaces the one of its uid. Returns the slot. */
uint32_t members_put(struct members *members, const struct member_update *update,
		     struct instant now);
/* Copies the accusation; NULL removes it. */
void members_accuse(struct members *members, uint32_t slot, const struct accusation *accusation,
		    struct instant now);
/* The member of the last slot moves into this one. */
void members_remove(struct members *members, uint32_t slot);

uint32_t members_find(const struct members *members, const struct uid *uid);
const struct member *members_by_uid(const struct members *members, const struct uid *uid);
/* Where its agent listens. */
struct endpoint members_control(const struct member *member);
/* Where its tunnel is; or none. */
struct ip members_vtep(const struct member *member);
/* The same by uid. None: not known, and the kernel's entries should stay. */
struct ip members_underlay_ip(const struct members *members, const struct uid *uid);
/* How many uids are not above this one: the ring position of the next. */
size_t members_count_upto(const struct members *members, const struct uid *uid);
/* The same position, but it wraps. MEMBER_NONE: the table is empty. */
size_t members_ring_after(const struct members *members, const struct uid *uid);

/* The body as it was received, in `room` of at least raw_len bytes. */
struct bytes members_raw(const struct members *members, const struct member *member, uint8_t *room);
/* Borrows the accusation, and leaves ret->raw and ret->body empty. */
void members_update_of(const struct member *member, struct member_update *ret);
/* The string that the origin signs (protocol.md 2.11). */
void members_statement(const struct member_update *update, const struct uuid *cluster,
		       struct statement *ret);
/* Above 0: the update beats the record that we hold; 0: it is that record. */
int members_compare(const struct members *members, const struct member_update *update,
		    const struct member *member);
uint64_t members_leaf(const struct member *member);
/* Fills the sums of the buckets from scratch, and returns the digest. */
uint64_t members_recompute(const struct members *members, uint64_t ret[static MEMBER_BUCKETS]);
