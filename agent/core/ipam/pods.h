/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Pods: which pod has which address, and how far attaching or detaching has come. This is the table
 * and its log in /run; lifecycle.h moves a pod from state to state, cni.h handles the
 * requests for it. The record in /run is written before a pod is wired, the pod is wired before ADD
 * is answered. One job at a time per pod.
 *
 *   (ADD) -> RECORDING -> WIRING -> UP -(DEL)-> UNWIRING -> FREEING -> (gone)
 *               |           |        ^             ^  |
 *               |           +--------|-- refused --+  |
 *               +-> (gone:           +-- not removed -+
 *                   not stored)      UP -> WIRING: the same ADD after a crash
 *
 *   (recorded by an earlier life, or its host end found) -> UP
 */
#include "base/arena.h"
#include "base/instant.h"
#include "core/api/event.h"
#include "core/api/out.h"
#include "core/ipam/blocks.h"

enum pod_state {
	POD_NONE, /* not in the table yet */
	POD_RECORDING,
	POD_WIRING,
	POD_UP,
	POD_UNWIRING,
	POD_FREEING,
	POD_STATE_COUNT,
};

enum {
	POD_REWRITE_MS = 5000,
	POD_NO_END_MS = 300000, /* without a host end it waits this long for its DEL */
	/* The same for a host end that went while no agent ran: the CNI program then removed it
	 * itself and does not repeat its DEL (cni-shim/main.c). This is long enough for an ADD that
	 * had got no further than its record to be repeated, and to keep its address. */
	POD_NO_END_EARLIER_MS = 500,
};

/* Small: a node holds one for every pod, and its strings are as long as they are. */
struct pod {
	const char *container_id, *ifname; /* the key; these four are in `strings` */
	const char *name;                  /* "namespace/name", or empty */
	const char *netns;
	const struct held_kind *kind; /* held; NULL: not known */
	struct pod_extras extras;     /* owned */
	uint64_t number;              /* of the request that made it */
	uint64_t made_at_s;           /* wall clock, for people only */
	uint32_t ip, mtu;
	struct prefix48 prefix6; /* of its IPv6 address, or none */
	enum pod_state state;
	bool has_end; /* its host end exists, as far as we know */
	bool earlier; /* the record is from an earlier life of the agent: that ADD may never have
			    been answered */
	bool kept; /* as it was, until all facts of network policy are known (policy/enforce.h) */
	bool collected;       /* by the last GC */
	bool suspect, orphan; /* policy/orphans.h */
	uint32_t client;      /* whose ADD this is, 0: nobody waits */
	uint32_t job;         /* of the wiring or unwiring under way, 0: none */
	uint64_t tag;         /* of the store under way, 0: none */
	struct instant since; /* in this state */
	struct instant suspect_since;
	struct instant no_end_until; /* UP without a host end: given up then */
	char *failure;               /* owned; being rolled back: what the ADD is told */
	struct pod *next_busy;
	char host_if[IFNAME_LEN_MAX + 1];
	char uid[POD_UID_MAX + 1]; /* in Kubernetes; or empty */
	char strings[];
};

/* For people. */
static inline const char *pod_title(const struct pod *pod)
{
	return pod->name[0] ? pod->name : pod->container_id;
}

/* It has an IPv6 address with this prefix. */
static inline bool pod_is_under(const struct pod *pod, struct prefix48 prefix)
{
	return !prefix48_is_none(prefix) && prefix48_eq(pod->prefix6, prefix);
}

struct freed_address {
	uint32_t ip;
	struct instant at;
};

/* A host end that says whose it is, of a pod that cannot be in the table: its address is of another
 * range, or it is another agent's. It stays until its DEL. */
struct left_end {
	struct host_end end;
	uint32_t job;    /* of its removal; 0: nobody has asked for that */
	uint32_t client; /* who has */
};

struct pods {
	struct policies *policies; /* the core's, which has the pods' kinds */
	size_t n, cap;
	struct pod **items; /* owned; in order of (container id, interface) */
	struct pod *busy;   /* those that are not UP: only they have a client, a job or a tag */
	struct instant no_end_until; /* no pod's is earlier */
	uint32_t next_job;
	uint64_t next_tag;
	struct instant rewrite_at; /* a record could not be written: the whole log then */
	uint64_t log_records;      /* in pods.log since it was last rewritten */
	bool has_idle_ports;       /* a pod with hostPorts had no host end at the last look */
	size_t n_freed, cap_freed;
	struct freed_address *freed; /* owned; they rest, in blocks not known to be ours (yet) */
	size_t n_left;
	struct left_end *left; /* owned */
};

struct core;

void pods_init(struct pods *pods);
void pods_done(struct pods *pods);

/* The table. A pod that is removed is freed. */
struct pod *pods_insert(struct pods *pods, const struct record_pod *record, enum pod_state first,
			struct instant now);
void pods_remove(struct pods *pods, struct pod *pod);
struct pod *pods_find(const struct pods *pods, const char *container_id, const char *ifname);
/* The place in `items` where this container's interfaces begin, if it has any. */
size_t pods_first_of(const struct pods *pods, const char *container_id);
struct pod *pods_by_ip(const struct pods *pods, uint32_t ip);
struct pod *pods_by_job(const struct pods *pods, uint32_t job);
struct pod *pods_by_host_if(const struct pods *pods, const char *host_if);
struct left_end *pods_find_left(const struct pods *pods, const char *host_if);

void pod_alias(const struct pod *pod, char ret[static 256]);
struct mac pod_mac_of(uint32_t ip); /* unless its runtime names another */
struct mac pod_mac(const struct pod *pod);
struct mac pod_host_mac(void);
enum pod_status pod_status_of(const struct pod *pod);
bool pod_is_wanted(const struct pod *pod); /* of the kernel: being wired, or up */
/* The only way into a state; whatever was under way is not any more. */
void pod_become(struct pods *pods, struct pod *pod, enum pod_state next, struct instant now);
/* A pod without a host end is given up then. */
void pod_give_up_at(struct pods *pods, struct pod *pod, struct instant at);

/* At start: records read back, oldest first; then, for each block that is known to be ours, what
 * they say of the addresses in it. */
void pods_saved(struct pods *pods, const struct record *record, struct instant now);
void pods_take_addresses(struct pods *pods, struct blocks *blocks, const struct own_block *block);

/* A freed address begins to rest, whether or not its block is known to be ours. */
void pods_rest_address(struct pods *pods, struct blocks *blocks, uint32_t ip, struct instant at);

/* A request borrows its extras, and a pod owns a copy on the heap. extras_free empties them. */
struct pod_extras extras_copy(const struct pod_extras *extras);
struct pod_extras extras_copy_into(struct arena *arena, const struct pod_extras *extras);
void extras_free(struct pod_extras *extras);

/* The log. Each returns or takes the tag under which EVENT_STORED will come. */
uint64_t pods_log(struct core *core, enum record_type type, const struct pod *pod);
void pods_log_token(struct core *core, const struct record_token *token, uint64_t tag);
void pods_log_view(struct core *core); /* nothing waits for this one */
void pods_log_mark(struct core *core); /* nor for this: the token as it is now */
void pods_log_other(struct core *core, const struct record *record); /* nor for this */
void pods_run(struct core *core); /* write the log anew when it is time */
struct instant pods_deadline(const struct core *core);

#define PODS_TAG       (UINT64_C(3) << 56)
#define TAG_OWNER(tag) ((tag) & (UINT64_C(0xff) << 56))

/* The pod at this address is gone, here or on another node: delete its conntrack entries. */
void pods_purge_address(struct core *core, uint32_t ip, bool remote);
