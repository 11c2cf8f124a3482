/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* What the files of policy/ share. No other subsystem includes this. */
#include "core/policy/policy.h"
#include "base/ratelimit.h"
#include "core/route/route.h"

/* ---- deny_log.c */

enum {
	DENY_LOG_SENDER_BURST = 5,
	DENY_LOG_SENDER_MS = 30000, /* then one line in this time */
	DENY_LOG_BURST = 128,       /* of all senders; then one line a second */
};

/* ---- slice.c */

enum { SLICE_WEIGHT_MAX = 64 << 10 }; /* of the distinct identities of one slice */

/* The entries of a slice in the making. Names are borrowed. */
struct slice_draft {
	struct slice_entry at[BLOCK_SIZE];
};

#define FOR_EACH_OFFSET(offset, mask)                                                    \
	for (uint64_t offset##_left = (mask), offset;                                    \
	     offset##_left && (offset = (uint64_t)__builtin_ctzll(offset##_left), true); \
	     offset##_left &= offset##_left - 1)

/* Builds the entries from the update and from `old`, which may be NULL. Returns false if an entry
 * is in neither, or if the signed hash does not match. */
bool slice_draft_from(const struct slice_update *update, const struct slice *old,
		      struct slice_draft *ret);
struct hash slice_hash(uint64_t used, const struct slice_draft *draft);
void slice_statement(const struct slice_head *head, const struct uuid *cluster,
		     struct statement *ret);
/* Above 0: `a` beats `b`; 0: they are one slice. */
int slice_compare(const struct slice_head *a, const struct slice_head *b);
uint64_t slice_leaf(const struct slice_head *head);

/* `old` is the slice that this one replaces, or NULL. `fresh` is the difference between them. */
struct slice *slice_new(struct policies *policies, const struct slice_head *head,
			const struct slice_draft *draft, const struct slice *old);
void slice_free(struct policies *policies, struct slice *slice); /* or NULL */
/* NULL: there is no slice, or no pod. */
const struct slice_pod *slice_pod_at(const struct slice *slice, uint64_t offset);
/* Takes the lacking identities that this node holds now, as far as their weight allows. */
void slice_resolve(struct policies *policies, struct slice *slice);
/* Drops the old identities that were used in place of lacking ones. */
void slice_end_stand_ins(struct policies *policies, struct slice *slice);

/* Adds up the weight of distinct identities. */
struct slice_size {
	size_t n, weight;
	const struct held_identity *identities[BLOCK_SIZE];
};

/* ---- slices_demand.c */

enum {
	SLICES_LEASE_MS = 120000,
	SLICES_LEASE_STEP_MS = 15000,
	SLICES_GATHER_MS = 2000, /* without a further block; then the missing ones are given up */
	SLICES_GATHER_MAX_MS = 20000,
};

/* Slices have just begun to spread, and more are expected. */
bool slices_are_arriving(const struct policy_ctx *ctx);
struct instant slices_demand_deadline(const struct policy_ctx *ctx);
void slices_demand_run(struct policy_ctx *ctx); /* after new policies, and before new pods */

/* ---- slices_sync.c */

void slices_sync_ping(struct policy_ctx *ctx, struct conn *conn, const struct ping *ping);
void slices_init(struct policy_ctx *ctx);
void slices_sync_run(struct policy_ctx *ctx);

/* ---- containers.c */

/* Whether the pod is on a network of Docker or podman. */
bool containers_include(const struct pod *pod);
/* Whether `other` is an attached interface of the container that has, or had, `pod`. */
bool containers_are_same(const struct pod *pod, const struct pod *other);
/* Whether only Weft may set this label. */
bool containers_own_label(const char *key);
/* Returns the identity that policies and other nodes see. The caller releases it. */
const struct held_identity *containers_hold_identity(struct policy_ctx *ctx, const struct pod *pod);

/* ---- names.c */

/* Finds the pod that has this DNS name on any network. Returns 0 if there is none, and sets
 * *ret_other if a second one has it too. */
uint32_t names_find(const struct policy_ctx *ctx, const char *word, uint32_t *ret_other);

/* ---- flow.c */

/* Returns the node that owns the block of this address, or NULL. */
const struct uid *flow_owner_of(const struct policy_ctx *ctx, uint32_t ip);

/* ---- slices.c */

/* For core/policy/labels. `name` is "namespace/name", or a container's id; NULL: the address is
 * free. A new pod leaves at the end of the step. Pods from before the start must be set in its
 * step. */
void slices_set_own(struct policy_ctx *ctx, uint32_t ip, const char *name,
		    const struct held_identity *identity);

/* The name of a member of which a complete slice is missing; or NULL. Its pods may run while its
 * agent is down, so it counts until it has been silent for ENFORCE_SLICES_MS.
 * Without a ledger it is "the other nodes". */
const char *slices_missing(const struct policy_ctx *ctx);
/* The same for messages: it excuses nobody. */
const char *slices_unknown(const struct policy_ctx *ctx);
/* The lowest address above `after` whose pod has this name; or 0. A name that begins with a slash
 * stands for that name in any namespace, and NULL for any name. */
uint32_t slices_find(const struct policy_ctx *ctx, const char *name, uint32_t after);
/* Like slices_name_of(), but valid only until the next change of a pod. */
const char *slices_name_at(const struct policy_ctx *ctx, uint32_t ip);

enum {
	SLICES_PACE_MS = 50,            /* for each slice of one origin */
	SLICES_PACE_BYTES_PER_MS = 128, /* ... and for its news */
	SLICES_BURST = 64,
	SLICES_END_MS = 1000, /* the end of a pod waits so long at most */
	SLICES_STAND_IN_MS = 5000,
	SLICES_BULK = 8, /* more in one page are not flooded */
};

struct own_pod {
	uint32_t ip;
	bool early;                           /* it ran before this agent */
	char *name;                           /* owned */
	const struct held_identity *identity; /* a reference; or NULL */
};

/* IDLE --a lease--> GATHERING --no more slices come--> SPREADING --the lease ends--> IDLE */
enum slices_state {
	SLICES_IDLE,      /* no node needs slices, so none is signed or kept */
	SLICES_GATHERING, /* the first slices may still be on their way, and there is no tree yet */
	SLICES_SPREADING,
};

struct slices {
	size_t n, cap;
	struct slice **items;          /* owned, like each; in order of block */
	uint64_t digest;               /* the sum of the leaves of slices that lack no identity */
	uint64_t sums[MEMBER_BUCKETS]; /* the same by slices_bucket() */
	uint64_t version, generation;  /* of the view that the table follows */
	struct bitmap missing;         /* another member's, and its pods are not all known */
	struct instant stand_ins_end_at;
	uint64_t n_local_changes; /* of own pods and of the range, which `digest` may not show */

	/* slices_demand.c */
	enum slices_state state;
	struct instant lease_until, began_at;
	struct instant gained_at; /* a missing block came */

	/* slices_local.c */
	bool no_pods_yet; /* our record says so, and we sign no slice */
	size_t n_pods, cap_pods;
	struct own_pod *pods; /* owned; in order of address */
	bool begun;           /* the step of the start is over */
	/* The labels of our pods are known, as far as they ever will be. Until then an early pod
	 * without labels is pending: other nodes keep what they know of it. */
	bool complete;
	uint64_t incarnation, own_version;
	struct bitmap unannounced; /* may need a new slice */
	struct bitmap to_refute;   /* ... and does */
	struct bitmap too_heavy;   /* the log has said so */
	struct instant announce_at, refute_at;

	/* slices_send.c */
	struct ratelimit *ratelimits; /* owned, or NULL; each owner's, at its first block */
	struct bitmap held;           /* their origin speaks too often */
	struct instant release_at;

	/* slices_sync.c */
	bool got_bulk;
	struct anti_entropy engine;
};

/* One SLICES message in the making. */
struct slice_frame {
	size_t n_slices, n_identities, bytes;
	struct slice_update slices[FRAME_SLICES_MAX];
	const struct held_identity *identities[FRAME_IDENTITIES_MAX];
};

/* Owners get blocks at round numbers, so the low bits would not do. */
static inline uint8_t slices_bucket(uint32_t block)
{
	return (uint8_t)(block * UINT64_C(0x9e3779b1) >> 24);
}

/* NULL: no member owns this block. */
const struct peer_row *slices_owner(const struct policy_ctx *ctx, size_t block);

/* The owner's row if a slice with this head counts now; else NULL. */
const struct peer_row *slices_signer(const struct policy_ctx *ctx, const struct slice_head *head);
void slices_put(struct policy_ctx *ctx, uint32_t block, struct slice *now); /* takes it; or NULL */
void slices_follow_all(struct policy_ctx *ctx);
bool slices_resolve(struct policy_ctx *ctx, struct slice *slice); /* true: it got an identity */
bool slices_speaks_for(const struct policy_ctx *ctx, const struct peer_row *owner);
void slices_own_changed(struct policy_ctx *ctx, size_t block, struct instant at);
const struct own_pod *slices_own_pod(const struct policy_ctx *ctx, uint32_t ip);
size_t slices_own_place(const struct slices *slices, uint32_t ip); /* in `pods` */
void slices_end_stand_ins(struct policy_ctx *ctx);                 /* those that are due */

/* Our key has signed this slice, and it beats ours. */
void slices_refute(struct policy_ctx *ctx, const struct conn *conn, const struct slice_head *head);
void slices_announce(struct policy_ctx *ctx);

/* Keeps a new slice with the news of the one before, if these have not left yet. */
void slices_replace(struct policy_ctx *ctx, struct slice *slice);
void slices_mark(struct policy_ctx *ctx, struct conn *conn, const struct slice *slice);
void slices_spread(struct policy_ctx *ctx, size_t block, const struct conn *except);
void slices_release(struct policy_ctx *ctx);
void slice_frame_add(struct policy_ctx *ctx, struct slice_frame *frame, const struct slice *slice,
		     uint64_t given);
void slice_frame_add_identity(struct slice_frame *frame, const struct held_identity *identity);
struct slice_batch *slice_frame_send(struct policy_ctx *ctx, struct conn *conn,
				     const struct slice_frame *frame);

void slices_want(struct conn *conn, size_t block);
/* After a page was received. `gained`: it brought a slice or an identity. */
void slices_paged(struct policy_ctx *ctx, struct conn *conn, uint32_t n_done, bool gained);
uint32_t slices_base(const struct policy_ctx *ctx, size_t block);
void slices_free(struct policy_ctx *ctx);
/* Before gossip_flush(). Messages borrow from the table, which stays as it is from then on. */
void slices_run(struct policy_ctx *ctx);
struct instant slices_deadline(const struct policy_ctx *ctx);

/* ---- enforce.c */

enum {
	ENFORCE_SLICES_MS = 60000, /* then pods are judged without the missing ones */
	ENFORCE_LOAD_MS = 4000,    /* `policy apply` waits this long for kept pods */
};

/* There are policies, and they act on a new pod. */
bool enforce_has_work(const struct policy_ctx *ctx);
/* Of "namespace/name", in the step's arena; empty if it has none. */
const char *enforce_namespace_in(struct policy_ctx *ctx, const char *name);
void enforce_all_pods(struct policy_ctx *ctx);
void enforce_run(struct policy_ctx *ctx);
void enforce_load_run(struct policy_ctx *ctx);
struct instant enforce_deadline(const struct policy_ctx *ctx);
struct instant enforce_load_deadline(const struct policy_ctx *ctx);

/* ---- labels.c */

/* Kubernetes lists this node's pods, and none has this name. */
bool labels_is_unlisted(const struct policy_ctx *ctx, const char *name);
void labels_done(struct labelling *labelling, struct policies *policies);
void labels_run(struct policy_ctx *ctx);

/* ---- orphans.c */

enum { ORPHAN_AFTER_MS = 110000 }; /* two audits: a DEL may simply be slow */

/* ---- store.c */

enum {
	POLICY_STORE_AWAY_MS = 2000, /* a watch that is broken for less is only being renewed */
	POLICY_STORE_RETRY_MS = 5000,
};

/* Returns why no node would accept these objects, or NULL. */
const char *policy_store_check(struct policy_ctx *ctx, const struct load_request *load);

/* It is as its source has it now, as far as this process can know. */
bool policy_store_is_fresh(const struct policy_ctx *ctx);
/* New pods may be judged by it: it is fresh, or the last that there is. */
bool policy_store_is_usable(const struct policy_ctx *ctx);
void policy_store_done(struct policy_store *store);
/* Without Kubernetes: installs the ledger's policies if they are new. */
void policy_store_follow(struct policy_ctx *ctx);

/* ---- counters.c */

void counters_free(struct counters *counters); /* or NULL */
