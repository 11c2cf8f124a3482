/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* What the files behind endpoints.h share. Bitmaps are by block. */
#include "core/node/node.h"
#include "core/policy/endpoint_slice.h"
#include "core/policy/endpoints.h"

enum {
	SHEETS_PACE_MS = 50,            /* for each sheet of one origin */
	SHEETS_PACE_BYTES_PER_MS = 128, /* ... and for its news */
	SHEETS_BURST = 64,
	SHEETS_STAND_IN_MS = 5000,
	SHEETS_BULK = 8, /* more in one page are not flooded */
};

struct own_pod {
	uint32_t ip;
	bool early;                   /* it ran before this agent */
	char *name;                   /* owned */
	const struct held_kind *kind; /* a reference; or NULL */
};

/* Both arrays are in order of block, and a block is in one at most. */
struct sheet_table {
	size_t n_whole, cap_whole, n_blanks, cap_blanks;
	struct sheet **whole; /* owned, like each; all sheets with pods are here */
	struct blank *blanks; /* owned */
	struct hash empty_hash;
};

struct sheets {
	struct sheet_table table;
	uint64_t digest;               /* the sum of the leaves of sheets that lack no kind */
	uint64_t sums[MEMBER_BUCKETS]; /* the same by sheets_bucket() */
	uint64_t version, generation;  /* of the view that the table follows */
	struct prefix range;           /* as core/acl/acl was told, like the next three */
	struct prefix48 prefix6;
	struct bitmap known, with_node;
	struct bitmap missing; /* another member's, and its pods are not all known */
	struct instant stand_ins_end_at;

	/* endpoints_local.c */
	size_t n_pods, cap_pods;
	struct own_pod *pods; /* owned; in order of address */
	bool begun;           /* the step of the start is over */
	bool complete;
	uint64_t incarnation, own_version;
	struct bitmap unsaid;    /* may need a new sheet */
	struct bitmap outbid;    /* ... and does */
	struct bitmap too_heavy; /* the log has said so */
	struct instant say_at, outbid_at;

	/* endpoints_send.c */
	size_t n_origins, cap_origins;
	struct sheets_origin {
		struct uid uid;
		struct instant paced;
	} * origins;        /* owned; those that spoke lately */
	struct bitmap held; /* their origin speaks too often */
	struct instant release_at;

	/* endpoints_sync.c */
	bool repairs; /* some link may have work: most steps look at none */
	bool got_bulk;
	struct instant serve_at;
};

/* One SHEETS message in the making. Begin with sheet_frame_init(). */
struct sheet_frame {
	size_t n_sheets, n_kinds, bytes;
	struct sheet_update sheets[FRAME_SHEETS_MAX];
	const struct held_kind *kinds[FRAME_KINDS_MAX];
};

/* Owners get blocks at round numbers, so the low bits would not do. */
static inline uint8_t sheets_bucket(uint32_t block)
{
	return (uint8_t)(block * UINT64_C(0x9e3779b1) >> 24);
}

static inline uint32_t sheets_base(const struct core *core, size_t block)
{
	return core->settings.range.ip + (uint32_t)block * BLOCK_SIZE;
}

/* endpoints.c */
/* NULL: no member owns this block. */
const struct peer_row *sheets_owner(const struct core *core, size_t block);
/* NULL: there is none. An empty sheet may be a copy that lasts until the caller's closing brace. */
#define sheets_at(core, block) sheets_look_up(core, block, &(struct sheet){ 0 })
struct sheet *sheets_look_up(const struct core *core, size_t block, struct sheet *room);
/* The first block from this one on that has a sheet; or BLOCKS_MAX. */
size_t sheets_next_block(const struct core *core, size_t from);
/* Takes `sheet`, or NULL, and may free it at once. The caller frees the result: the one before. */
struct sheet *sheets_store(struct core *core, uint32_t block, struct sheet *sheet);
void sheets_free_table(struct core *core);

/* endpoints.c */
/* The owner's row if a sheet with this head counts now; else NULL. */
const struct peer_row *sheets_signer(const struct core *core, const struct sheet_head *head);
void sheets_keep(struct core *core, struct sheet *sheet);    /* takes it, like sheets_store() */
bool sheets_resolve(struct core *core, struct sheet *sheet); /* true: it got a kind */
void sheets_set_known(struct core *core, size_t block, bool known);
bool sheets_speaks_for(const struct core *core, const struct peer_row *owner);
void sheets_own_changed(struct core *core, size_t block);
const struct own_pod *sheets_own_pod(const struct core *core, uint32_t ip);
size_t sheets_own_place(const struct sheets *sheets, uint32_t ip); /* in `pods` */
void sheets_end_stand_ins(struct core *core);                      /* those that are due */

/* endpoints_local.c */
/* Our key has signed this sheet, and it beats ours. */
void sheets_outbid(struct core *core, const struct link *link, const struct sheet_head *head);
void sheets_say(struct core *core);

/* endpoints_send.c */
/* Keeps a new sheet with the news of the one before, if these have not left yet. */
void sheets_replace(struct core *core, struct sheet *sheet);
void sheets_mark(struct core *core, struct link *link, const struct sheet *sheet);
void sheets_spread(struct core *core, size_t block, const struct link *except);
void sheets_release(struct core *core);
void sheet_frame_init(struct sheet_frame *frame);
void sheet_frame_add(struct core *core, struct sheet_frame *frame, const struct sheet *sheet,
		     uint64_t given);
void sheet_frame_add_kind(struct sheet_frame *frame, const struct held_kind *kind);
struct message *sheet_frame_message(struct core *core, const struct sheet_frame *frame);

/* endpoints_sync.c */
void sheets_want(struct core *core, struct link *link, size_t block);
/* The view may be behind this neighbour's: ask for the block's bucket when it is not. */
void sheets_want_later(struct core *core, struct link *link, uint32_t block);
/* After a page was received. `gained`: it brought a sheet or a kind. */
void sheets_paged(struct core *core, struct link *link, uint32_t n_done, bool gained);
