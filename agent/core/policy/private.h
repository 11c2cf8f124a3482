/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Declarations shared by the files in policy/, which gather the inputs for network policy. No other
 * subsystem includes this header.
 *
 * A slice refers to identities by hash, so an identity can arrive later than the slice. Until it
 * does, the pod's previous identity serves as a "stand-in". An identity's "weight" is roughly its
 * size in bytes.
 *
 * Slices are distributed only while there is demand for them. Changes travel along a spanning tree
 * of the agents' connections. Anti-entropy repairs losses.
 */
#include "core/policy/policy.h"
#include "base/ratelimit.h"
#include "core/route/route.h"

/* ---- deny_log.c: logging the packets that policies deny */

enum {
	DENY_LOG_SENDER_BURST = 5,
	/* After its initial burst, each source of denied packets gets one log line per interval. */
	DENY_LOG_SENDER_MS = 30000,
	/* The initial burst of log lines for all sources together. After that, one line a second is
	 * logged. */
	DENY_LOG_BURST = 128,
};

/* ---- slice.c: one block's endpoint slice */

/* The limit on the total size of the distinct pod identities in one slice, in approximate bytes
 * (identity_weight()). It bounds the memory that another node can make us use. */
enum { SLICE_WEIGHT_MAX = 64 << 10 };

/* The entries of a slice that is being built, one for each address in the block. They point to the
 * pods' names, and do not own them. */
struct slice_draft {
	struct slice_entry at[BLOCK_SIZE];
};

#define FOR_EACH_OFFSET(offset, mask)                                                    \
	for (uint64_t offset##_left = (mask), offset;                                    \
	     offset##_left && (offset = (uint64_t)__builtin_ctzll(offset##_left), true); \
	     offset##_left &= offset##_left - 1)

/* Reconstructs a slice's entries. An update may carry only those that have changed, and the rest
 * come from the previous slice, `old`, which may be NULL. Returns false if an entry is in neither,
 * or if the result does not match the hash that the owner signed. */
bool slice_draft_from(const struct slice_update *update, const struct slice *old,
		      struct slice_draft *ret);
struct hash slice_hash(uint64_t used, const struct slice_draft *draft);
void slice_statement(const struct slice_head *head, const struct uuid *cluster,
		     struct statement *ret);
/* Returns a positive value if `a` supersedes `b`, and 0 if they are the same slice. */
int slice_compare(const struct slice_head *a, const struct slice_head *b);
uint64_t slice_leaf(const struct slice_head *head);

/* Creates a slice. `old` is the slice that it replaces, or NULL. The entries that differ are marked
 * in the new slice's `fresh` mask. */
struct slice *slice_new(struct policies *policies, const struct slice_head *head,
			const struct slice_draft *draft, const struct slice *old);
void slice_free(struct policies *policies, struct slice *slice); /* accepts NULL */
/* Returns the pod whose address is at this offset in the slice's block. Returns NULL if there is no
 * such pod, or if `slice` is NULL. */
const struct slice_pod *slice_pod_at(const struct slice *slice, uint64_t offset);
/* Fills in the slice's missing identities from those that this node now has. An identity stays
 * missing if it would take the total size of the slice's identities above SLICE_WEIGHT_MAX
 * bytes. */
void slice_resolve(struct policies *policies, struct slice *slice);
/* Drops the old identities that were standing in for missing ones. */
void slice_end_stand_ins(struct policies *policies, struct slice *slice);

/* A running total of the size of a slice's identities. An identity that several pods share is
 * counted once. */
struct slice_size {
	size_t n, weight;
	const struct held_identity *identities[BLOCK_SIZE];
};

/* ---- slices_demand.c: distributing slices only while they are needed */

enum {
	SLICES_DEMAND_MS = 120000,
	SLICES_DEMAND_STEP_MS = 15000,
	SLICES_GATHER_MS = 2000, /* stop waiting if no missing slice arrives for this long */
	SLICES_GATHER_MAX_MS = 20000,
};

/* Whether slice distribution has only just started, and more slices are expected. */
bool slices_are_arriving(const struct policy_ctx *ctx);
struct instant slices_demand_deadline(const struct policy_ctx *ctx);
/* Renews this node's demand if it needs slices, and updates the spanning tree. Call this after
 * installing new policies, which may create that need, and before admitting new pods, which may
 * have to wait for the slices. */
void slices_demand_run(struct policy_ctx *ctx);

/* ---- slices_sync.c: fetching the slices that gossip failed to deliver */

void slices_sync_ping(struct policy_ctx *ctx, struct conn *conn, const struct ping *ping);
void slices_init(struct policy_ctx *ctx);
void slices_sync_run(struct policy_ctx *ctx);

/* ---- containers.c: the identities of Docker and podman containers */

/* Whether the pod is on a network of Docker or podman. */
bool containers_include(const struct pod *pod);
/* A container is represented by one pod for each of its networks. Returns true if `other` is
 * attached and belongs to the same container as `pod`, which may already be detached. */
bool containers_are_same(const struct pod *pod, const struct pod *other);
/* Returns true if this label key starts with one of the prefixes that are reserved for labels set
 * by Weft itself. */
bool containers_own_label(const char *key);
/* Builds the identity that policies and other nodes see for a container's pod, which combines the
 * labels from all of the container's networks. The caller must call identity_release(). */
const struct held_identity *containers_hold_identity(struct policy_ctx *ctx, const struct pod *pod);

/* ---- names.c: the DNS names of pods and nodes */

/* Returns the address of the pod that has this DNS name on any network, or 0 if there is none. If a
 * second pod has the same name, its address is stored in *ret_other. */
uint32_t names_find(const struct policy_ctx *ctx, const char *word, uint32_t *ret_other);

/* ---- slices.c: the table of all blocks' slices */

/*
 * Adds or updates a local pod. `name` is "namespace/name" or a container ID; NULL removes the pod.
 * A new pod is announced at the end of the step.
 *
 * Pods that were already running must be set during the agent's first step. Only for those pods do
 * we tell other nodes to keep the labels that they have until we have relearnt them.
 */
void slices_set_own(struct policy_ctx *ctx, uint32_t ip, const char *name,
		    const struct held_identity *identity);

/*
 * Returns the name of a member whose slices we are still waiting for, or NULL if there is none.
 * Without a ledger we do not know the members, and the result is the text "the other nodes".
 *
 * We also wait for a member whose agent seems to be down, because its pods may still be running,
 * but only until it has been silent for ENFORCE_SLICES_MS.
 */
const char *slices_missing(const struct policy_ctx *ctx);
/* Like slices_missing(), but also considers members that have been silent for so long that we no
 * longer wait for them. Use it to tell the user whose pods are unknown. */
const char *slices_unknown(const struct policy_ctx *ctx);
/* Returns the lowest address above `after` whose pod has this name, or 0 if there is none. A name
 * that starts with a slash matches in any namespace, and NULL matches any pod. */
uint32_t slices_find(const struct policy_ctx *ctx, const char *name, uint32_t after);
/* Returns the name of the pod with this address, or NULL if we know of no such pod. Unlike
 * slices_name_of(), this does not copy the string, which is valid only until any pod changes. */
const char *slices_name_at(const struct policy_ctx *ctx, uint32_t ip);

enum {
	/* The rate limit for forwarding one node's slices: after an initial burst, at most one
	 * slice in this interval. */
	SLICES_PACE_MS = 50,
	/* Large changes are forwarded more slowly. The number of changed bytes in the slice is
	 * divided by this value, and added to SLICES_PACE_MS. */
	SLICES_PACE_BYTES_PER_MS = 128,
	SLICES_BURST = 64,
	SLICES_END_MS = 1000, /* the longest delay before a pod's removal is announced */
	SLICES_STAND_IN_MS = 5000,
	/* A page with more slices than this means that we are merely catching up. We do not forward
	 * those slices, because our other neighbours probably have them. */
	SLICES_BULK = 8,
};

struct own_pod {
	uint32_t ip;
	bool early; /* the pod was running before this agent started */
	char *name; /* "namespace/name" or a container ID; owned */
	/* A counted reference to the pod's identity, or NULL if we have none for it. */
	const struct held_identity *identity;
};

/* IDLE --demand--> GATHERING --no more slices come--> SPREADING --the demand ends--> IDLE */
enum slices_state {
	SLICES_IDLE,      /* no node needs slices, so none is signed or kept */
	SLICES_GATHERING, /* the first slices may still be on their way, and there is no tree yet */
	SLICES_SPREADING,
};

struct slices {
	size_t n, cap;
	struct slice **items; /* the array and the slices are owned; sorted by block */
	/* The sum of the hashes (slice_leaf()) of all slices that have no missing identity. */
	uint64_t digest;
	uint64_t sums[MEMBER_BUCKETS]; /* the part of `digest` for each bucket (slices_bucket()) */
	uint64_t version, generation;  /* the ledger version that the table reflects */
	struct bitmap missing;         /* other members' blocks whose pods are not all known */
	struct instant stand_ins_end_at;
	/* Counts changes to local pods and to the address range. names.c uses the count to notice
	 * that its DNS table is out of date, since these changes need not alter `digest`. */
	uint64_t n_local_changes;

	/* State of slices_demand.c. */
	enum slices_state state;
	struct instant demand_until, began_at;
	struct instant gained_at; /* when a missing slice last arrived */

	/* State of slices_local.c. */
	/* This node has had no pods yet. Our member record says so, which saves signing empty
	 * slices. */
	bool no_pods_yet;
	size_t n_pods, cap_pods;
	struct own_pod *pods; /* owned; in order of address */
	bool begun;           /* the agent's first step is over */
	/* Whether we have finished learning the labels of local pods after a restart. Until then, a
	 * running pod whose labels we lack is announced as "pending", which tells other nodes to
	 * keep the labels that they have. Announcing it without labels would overwrite their copy,
	 * and their policies would stop matching the pod. */
	bool complete;
	uint64_t incarnation, own_version;
	struct bitmap unannounced; /* our blocks that may need a new slice */
	struct bitmap to_refute;   /* our blocks for which a peer has a newer slice than we do */
	/* Our blocks whose pods' labels exceed a slice's size limit, and for which we have already
	 * logged a warning. */
	struct bitmap too_heavy;
	struct instant announce_at, refute_at;

	/* State of slices_send.c. */
	/* For each node, the limit on how fast we forward its slices. The array is indexed by the
	 * node's first block, and is allocated on first use. */
	struct ratelimit *ratelimits;
	struct bitmap held; /* blocks whose slices are delayed by their owner's rate limit */
	struct instant release_at;

	/* State of slices_sync.c. */
	bool got_bulk;
	struct anti_entropy engine;
};

/* A message that is being built to carry slices and pod identities to another agent. */
struct slice_frame {
	size_t n_slices, n_identities, bytes;
	struct slice_update slices[FRAME_SLICES_MAX];
	const struct held_identity *identities[FRAME_IDENTITIES_MAX];
};

/* Returns the bucket in which anti-entropy compares this block's slice. The block number is hashed
 * because blocks tend to be assigned at round numbers, so using its low bits would crowd them into
 * a few buckets. */
static inline uint8_t slices_bucket(uint32_t block)
{
	return (uint8_t)(block * UINT64_C(0x9e3779b1) >> 24);
}

/* Returns the ledger entry of the node that owns this block, or NULL if there is none. */
const struct peer_row *slices_owner(const struct policy_ctx *ctx, size_t block);

/* Returns the ledger entry of the node that signed the slice. Returns NULL if the slice is obsolete
 * or false: that node does not own the block, or has lost and regained it since signing. */
const struct peer_row *slices_signer(const struct policy_ctx *ctx, const struct slice_head *head);
/* Stores the block's slice and takes ownership of it. NULL removes the slice. */
void slices_put(struct policy_ctx *ctx, uint32_t block, struct slice *now);
void slices_follow_all(struct policy_ctx *ctx);
/* Fills in the slice's missing identities from those that this node now has. Returns true if at
 * least one was found. */
bool slices_resolve(struct policy_ctx *ctx, struct slice *slice);
bool slices_speaks_for(const struct policy_ctx *ctx, const struct peer_row *owner);
void slices_own_changed(struct policy_ctx *ctx, size_t block, struct instant at);
const struct own_pod *slices_own_pod(const struct policy_ctx *ctx, uint32_t ip);
/* Returns the index in slices->pods of the local pod with this address, or the index at which to
 * insert it. */
size_t slices_own_place(const struct slices *slices, uint32_t ip);
/* Drops the stand-in identities that have expired. */
void slices_end_stand_ins(struct policy_ctx *ctx);

/* Call this when a peer has a slice that is signed with our node key but is newer than our own, as
 * happens after our disk is restored from a backup. We then sign ours again with a higher version,
 * because peers would otherwise ignore it as outdated. */
void slices_refute(struct policy_ctx *ctx, const struct conn *conn, const struct slice_head *head);
void slices_announce(struct policy_ctx *ctx);

/* Stores a new slice. Any changes in the previous slice that have not been sent yet are carried
 * over. */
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
/* Call this when a neighbour has answered our request for slices. Its reply covered only the first
 * `n_done` of the requested blocks, and the rest are requested again. `gained` means that the reply
 * contained a new slice or identity. */
void slices_paged(struct policy_ctx *ctx, struct conn *conn, uint32_t n_done, bool gained);
uint32_t slices_base(const struct policy_ctx *ctx, size_t block);
void slices_free(struct policy_ctx *ctx);
/* Announces changed slices and runs the timers. Call this before gossip_flush(): the messages built
 * there point into the stored slices, which must then stay unchanged for the rest of the step. */
void slices_run(struct policy_ctx *ctx);
struct instant slices_deadline(const struct policy_ctx *ctx);

/* ---- enforce.c: deciding when policies take effect */

enum {
	ENFORCE_SLICES_MS = 60000, /* after this long, enforce policies despite missing slices */
	/* How long `weftctl policy apply` waits for running pods to get the new rules. */
	ENFORCE_LOAD_MS = 4000,
};

/* Whether any policies exist and enforcement is enabled. */
bool enforce_has_work(const struct policy_ctx *ctx);
/* Returns the namespace part of "namespace/name" in the step's arena, or "" if there is none. */
const char *enforce_namespace_in(struct policy_ctx *ctx, const char *name);
void enforce_all_pods(struct policy_ctx *ctx);
void enforce_run(struct policy_ctx *ctx);
void enforce_load_run(struct policy_ctx *ctx);
struct instant enforce_deadline(const struct policy_ctx *ctx);
struct instant enforce_load_deadline(const struct policy_ctx *ctx);

/* ---- labels.c: the identities of this node's pods */

/* Whether we have a current list of this node's pods from Kubernetes, and the name is not in it. */
bool labels_is_unlisted(const struct policy_ctx *ctx, const char *name);
void labels_done(struct labelling *labelling, struct policies *policies);
void labels_run(struct policy_ctx *ctx);

/* ---- orphans.c: detecting pods whose CNI DEL was lost */

/* How long a pod must appear abandoned before we report it. The container runtime may just be slow
 * to remove the pod, so we wait for two more of the checks that run once a minute. */
enum { ORPHAN_AFTER_MS = 110000 };

/* ---- store.c: the namespaces and policies, and their copy on disk */

enum {
	/* How long updates must be interrupted before the API server counts as unreachable. Shorter
	 * gaps are normal while a watch is renewed. */
	POLICY_STORE_AWAY_MS = 2000,
	POLICY_STORE_RETRY_MS = 5000,
};

/* Validates the policies and namespaces of `weftctl policy apply`, with the checks that every node
 * will run when it reads them from the ledger. Returns an error message, or NULL if they are
 * valid. */
const char *policy_store_check(struct policy_ctx *ctx, const struct load_request *load);

/* Returns true if our policies count as up to date. In Kubernetes, this process must have received
 * complete lists of the namespaces and policies from the API server. On plain Linux, any complete
 * set of policies counts. */
bool policy_store_is_fresh(const struct policy_ctx *ctx);
/* Whether our policies are good enough for admitting new pods: they are up to date, or they are the
 * last complete set and the API server is unreachable. */
bool policy_store_is_usable(const struct policy_ctx *ctx);
void policy_store_done(struct policy_store *store);
/* Without Kubernetes: installs the ledger's policies if they are new. */
void policy_store_follow(struct policy_ctx *ctx);

/* ---- counters.c: packet counts for each policy */

void counters_free(struct counters *counters); /* accepts NULL */
