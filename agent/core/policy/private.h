/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The state of policy/, and what its files share. No other subsystem includes this. */
#include "core/ipam/ipam.h"
#include "core/member/member.h"
#include "core/node/node.h"
#include "core/pod/pod.h"
#include "core/policy/policy.h"
#include "core/route/route.h"

/* ---- deny_log.c */

enum {
	REFUSALS_SENDER_BURST = 5,
	REFUSALS_SENDER_MS = 30000, /* then one line in this time */
	REFUSALS_BURST = 128,       /* of all senders; then one line a second */
};

/* ---- endpoint_slice.c */

enum { SHEET_WEIGHT_MAX = 64 << 10 }; /* of the distinct kinds of one sheet */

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

/* ---- endpoints_sync.c */

struct instant sheets_repair_deadline(const struct policy_ctx *ctx);

/* ---- endpoints.c */

/* For core/policy/labels. `name` is "namespace/name", or a container's id; NULL: the address is
 * free. The sheet leaves at the end of the step. Pods from before the start must be set in its
 * step. */
void sheets_set_own(struct policy_ctx *ctx, uint32_t ip, const char *name,
		    const struct held_kind *kind);
/* The labels of this node's pods are known, as far as they ever will be. Until then a pod from
 * before the start that has none is pending: other nodes keep what they know of it. */
void sheets_own_complete(struct policy_ctx *ctx);

/* The name of a member that is not DOWN, and of which a complete sheet is missing; or NULL.
 * Without a ledger it is "the other nodes". */
const char *sheets_missing(const struct policy_ctx *ctx);
/* The lowest address above `after` whose pod has this name; or 0. A name that begins with a slash
 * stands for that name in any namespace. Reads all sheets. */
uint32_t sheets_find(const struct policy_ctx *ctx, const char *name, uint32_t after);

/* False only if this program is broken. */
bool sheets_are_sound(const struct policy_ctx *ctx);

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

/* NULL: no member owns this block. */
const struct peer_row *sheets_owner(const struct policy_ctx *ctx, size_t block);
/* The first block from this one on that has a sheet; or BLOCKS_MAX. */
size_t sheets_next_block(const struct policy_ctx *ctx, size_t from);
/* Takes `sheet`, or NULL, and may free it at once. The caller frees the result: the one before. */
struct sheet *sheets_store(struct policy_ctx *ctx, uint32_t block, struct sheet *sheet);
void sheets_free_table(struct policy_ctx *ctx);

/* The owner's row if a sheet with this head counts now; else NULL. */
const struct peer_row *sheets_signer(const struct policy_ctx *ctx, const struct sheet_head *head);
void sheets_keep(struct policy_ctx *ctx, struct sheet *sheet); /* takes it, like sheets_store() */
bool sheets_resolve(struct policy_ctx *ctx, struct sheet *sheet); /* true: it got a kind */
void sheets_set_known(struct policy_ctx *ctx, size_t block, bool known);
bool sheets_speaks_for(const struct policy_ctx *ctx, const struct peer_row *owner);
void sheets_own_changed(struct policy_ctx *ctx, size_t block);
const struct own_pod *sheets_own_pod(const struct policy_ctx *ctx, uint32_t ip);
size_t sheets_own_place(const struct sheets *sheets, uint32_t ip); /* in `pods` */
void sheets_end_stand_ins(struct policy_ctx *ctx);                 /* those that are due */

/* Our key has signed this sheet, and it beats ours. */
void sheets_outbid(struct policy_ctx *ctx, const struct link *link, const struct sheet_head *head);
void sheets_say(struct policy_ctx *ctx);

/* Keeps a new sheet with the news of the one before, if these have not left yet. */
void sheets_replace(struct policy_ctx *ctx, struct sheet *sheet);
void sheets_mark(struct policy_ctx *ctx, struct link *link, const struct sheet *sheet);
void sheets_spread(struct policy_ctx *ctx, size_t block, const struct link *except);
void sheets_release(struct policy_ctx *ctx);
void sheet_frame_init(struct sheet_frame *frame);
void sheet_frame_add(struct policy_ctx *ctx, struct sheet_frame *frame, const struct sheet *sheet,
		     uint64_t given);
void sheet_frame_add_kind(struct sheet_frame *frame, const struct held_kind *kind);
struct message *sheet_frame_message(struct policy_ctx *ctx, const struct sheet_frame *frame);

void sheets_want(struct policy_ctx *ctx, struct link *link, size_t block);
/* The view may be behind this neighbour's: ask for the block's bucket when it is not. */
void sheets_want_later(struct policy_ctx *ctx, struct link *link, uint32_t block);
/* After a page was received. `gained`: it brought a sheet or a kind. */
void sheets_paged(struct policy_ctx *ctx, struct link *link, uint32_t n_done, bool gained);
uint32_t sheets_base(const struct policy_ctx *ctx, size_t block);

/* ---- enforce.c */

enum {
	ENFORCE_SHEETS_MS = 60000, /* then pods are judged without the missing ones */
	ENFORCE_LOOK_MS = 100,
	ENFORCE_LOAD_MS = 4000, /* `policy load` waits this long for kept pods */
};

/* There are policies, and they act on a new pod. */
bool enforce_has_work(const struct policy_ctx *ctx);
/* Of "namespace/name", in the step's arena; empty if it has none. */
const char *enforce_namespace_in(struct policy_ctx *ctx, const char *name);
void enforce_all_pods(struct policy_ctx *ctx);

/* ---- labels.c */

#define DEFAULT_NAMESPACE "default"

/* Kubernetes lists this node's pods, and none has this name. */
bool labels_is_unlisted(const struct policy_ctx *ctx, const char *name);

/* ---- orphans.c */

enum { ORPHAN_AFTER_MS = 110000 }; /* two audits: a DEL may simply be slow */

/* ---- store.c */

enum {
	CATALOG_AWAY_MS = 2000, /* a watch that is broken for less is only being renewed */
	CATALOG_RETRY_MS = 5000,
};

/* Replaces everything, or nothing: then the result says why. */
const char *catalog_replace(struct policy_ctx *ctx, const struct load_request *load);

/* It is as its source has it now, as far as this process can know. */
bool catalog_is_fresh(const struct policy_ctx *ctx);
/* New pods may be judged by it: it is fresh, or the last that there is. */
bool catalog_is_usable(const struct policy_ctx *ctx);

struct policy_ctx {
	/* These belong to the folders below. core_connect() sets them. */
	struct node_ctx *node;
	struct member_ctx *member;
	struct ipam_ctx *ipam;
	struct route_ctx *route;
	struct out *out;
	const struct config *settings;
	const struct ledger *view;
	const struct members *members;
	const struct crowd *crowd;
	struct links *links;
	const struct blocks *blocks;
	const struct ipv6 *ipv6;
	struct pods *pods;
	const struct forwarding *forwarding;
	const struct pod_requests *pod_requests;

	struct sheets *sheets;
	struct policies *policies;
	struct catalog *catalog;
	struct labelling *labelling;
	struct enforcing *enforcing;
	struct refusals *refusals; /* NULL before the first */
	struct tallies *tallies;   /* the same */
};
