/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * One sheet as an agent holds it (protocol.md 2.14): what its owner signed, and the kind that
 * counts for each pod. The two differ while a kind is on its way. The kind from the sheet before
 * may then stand in, so that no running connection is cut.
 */
#include "core/acl/acl.h"
#include "core/api/message.h"
#include "core/api/sign.h"

enum { SHEET_WEIGHT_MAX = 64 << 10 }; /* of the distinct kinds of one sheet */

/* Bit i of a mask is address i of the block. */
struct sheet {
	struct sheet_head head;
	uint64_t lacking;     /* the signed kind is not here. Such a sheet is not passed on */
	struct instant since; /* it came */

	/* How it is passed on (endpoints_send.c) */
	uint64_t fresh; /* entries that neighbours may lack */
	uint64_t novel; /* the same of their kinds */
	bool urgent;    /* a pod came, went or changed */
	bool bulk;      /* one of many in a page: the other neighbours get a digest instead */

	struct sheet_pod {
		struct sheet_entry entry;     /* its name lies behind this array */
		const struct held_kind *kind; /* a reference; or NULL */
	} pods[];                             /* one for each bit of head.used */
};

/* The entries of a sheet in the making. Names are borrowed. */
struct sheet_draft {
	struct sheet_entry at[BLOCK_SIZE];
};

#define FOR_EACH_OFFSET(offset, mask)                                                    \
	for (uint64_t offset##_left = (mask), offset;                                    \
	     offset##_left && (offset = (uint64_t)__builtin_ctzll(offset##_left), true); \
	     offset##_left &= offset##_left - 1)

static inline uint64_t offset_bit(uint64_t offset)
{
	return UINT64_C(1) << offset;
}

/* Takes from `old`, which may be NULL, what the update does not give. False: an entry is in
 * neither, or they do not give the hash. */
bool sheet_draft_from(const struct sheet_update *update, const struct sheet *old,
		      struct sheet_draft *ret);
struct hash sheet_hash(uint64_t used, const struct sheet_draft *draft);
void sheet_statement(const struct sheet_head *head, const struct uuid *cluster,
		     struct statement *ret);
/* Above 0: `a` beats `b`; 0: they are one sheet. */
int sheet_compare(const struct sheet_head *a, const struct sheet_head *b);
uint64_t sheet_leaf(const struct sheet_head *head);

/* `old` is the sheet that this one replaces, or NULL. `fresh` is the difference between them. */
struct sheet *sheet_new(struct policies *policies, const struct sheet_head *head,
			const struct sheet_draft *draft, const struct sheet *old);
void sheet_free(struct policies *policies, struct sheet *sheet); /* or NULL */
/* NULL: there is no sheet, or no pod. */
const struct sheet_pod *sheet_pod_at(const struct sheet *sheet, uint64_t offset);
/* Takes the lacking kinds that this node holds now, as far as their weight allows. */
void sheet_resolve(struct policies *policies, struct sheet *sheet);
void sheet_end_stand_ins(struct policies *policies, struct sheet *sheet); /* for lacking kinds */

/* Adds up the weight of distinct kinds. */
struct sheet_scale {
	size_t n, weight;
	const struct held_kind *kinds[BLOCK_SIZE];
};

/* False: the sum would be above SHEET_WEIGHT_MAX, and nothing is added. */
bool sheet_scale_add(struct sheet_scale *scale, const struct held_kind *kind);
