/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Network policy on this node: collects the facts, and decides when they take effect (policy.md).
 *
 * Three kinds of fact are needed. store.c keeps the namespaces and the NetworkPolicy objects.
 * labels.c keeps the labels of this node's pods. slices.c learns the addresses and labels of all
 * other pods by gossip: the owner of a block signs one endpoint slice for it. So no agent has to
 * watch all pods in the API server, and policy also works without Kubernetes.
 *
 * core/acl compiles these facts into chains and sets. enforce.c emits the result, and io/ruleset
 * writes it to nftables. A new pod has its rules before its first packet. After a restart of the
 * agent, running pods keep their old rules until all facts are known again.
 *
 * deny_log.c and counters.c report what the rules have dropped.
 */
#include <stdint.h>

#include "base/bitmap.h"
#include "core/acl/acl.h"
#include "core/api/event.h"
#include "core/api/explanation.h"
#include "core/api/message.h"
#include "core/api/sign.h"
#include "core/ipam/ipam.h"
#include "core/member/member.h"
#include "core/node/node.h"
#include "core/pod/pod.h"
#include "core/route/route.h"

#define DEFAULT_NAMESPACE "default"

struct conn;
struct pod;
struct policies;
struct policy_ctx;
struct counters;

/* ---- containers.c */

/* `docker compose run` names a container like shop-job-run-0e38a1756e40, and gives it no alias. So
 * policies also know it as shop-job-run. Returns the length of that, or 0 for any other name. */
int containers_one_off_len(const char *name);

/* ---- counters.c */

void counters_requested(struct policy_ctx *ctx, const struct request *request);

/* ---- deny_log.c */

/* Logs a packet that a policy has dropped, within the rate limits. */
void deny_log_packet(struct policy_ctx *ctx, const struct event *event);
/* Names the policies of a chain that has refused a packet. The facts may have changed since. */
const char *deny_log_cause(struct policy_ctx *ctx, const struct flow *flow,
			   enum direction direction, uint64_t chain);

/* ---- slice.c */

/* Bit i of a mask is address i of the block. */
struct slice {
	struct slice_head head;
	uint64_t lacking;     /* the signed identity is not here. Such a slice is not passed on */
	struct instant since; /* it came */

	/* How it is passed on (slices_send.c) */
	uint64_t fresh; /* entries that neighbours may lack */
	uint64_t novel; /* the same of their identities */
	bool bulk;      /* one of many in a page: the other neighbours get a digest instead */

	struct slice_pod {
		struct slice_entry entry;             /* its name lies behind this array */
		const struct held_identity *identity; /* a reference; or NULL */
	} pods[];                                     /* one for each bit of head.used */
};

/* ---- slices_demand.c */

/* Makes slices spread for a while. False: they are still arriving, and the client was told to ask
 * again. Client 0 does not wait. */
bool slices_demand(struct policy_ctx *ctx, uint32_t client);
void slices_complete_ping(const struct policy_ctx *ctx, const struct conn *conn, struct ping *ping);
void slices_ping(struct policy_ctx *ctx, struct conn *conn, const struct ping *ping);

/* ---- slices_sync.c */

void slices_sync_digest(struct policy_ctx *ctx, struct conn *conn, const struct digest *digest);
void slices_sync_request(struct conn *conn, const struct want_slices *request);

/* ---- slices.c */

/* Of the pod at this address, on any node; in the step's arena, or NULL. */
const char *slices_name_of(struct policy_ctx *ctx, uint32_t ip);

void slices_start(struct policy_ctx *ctx);
void slices_view_changed(struct policy_ctx *ctx); /* after route_view_changed() */
void slices_member_changed(struct policy_ctx *ctx, const struct uid *uid);
void slices_receive(struct policy_ctx *ctx, struct conn *conn, const struct slice_batch *batch);
void slices_send(struct policy_ctx *ctx, struct conn *conn); /* one frame, if a slice is dirty */

struct slice *slices_at(const struct policy_ctx *ctx, size_t block); /* or NULL */
/* The block is another member's, and its pods are not all known. */
bool slices_lack(const struct policy_ctx *ctx, size_t block);

/* ---- enforce.c */

struct enforcing {
	uint64_t n_filters;          /* emitted so far */
	bool had_work;               /* enforce_has_work() in the last step */
	bool keeps;                  /* some pod may be kept */
	struct instant slices_until; /* never: other facts are missing too */
	bool slices_over;            /* they have come, or their time is over */
	struct {
		uint32_t client; /* 0: nobody waits */
		struct instant until;
		uint64_t pass; /* of the kernel, which has the filter; 0: not asked for yet */
	} load;
};

/* Before labels_start(). */
void enforce_start(struct policy_ctx *ctx);
/* False: a new pod cannot be judged yet. Unless `at_once`, a short wait does not count. */
bool enforce_admits(const struct policy_ctx *ctx, bool at_once, struct answer *ret_why);
/* True if the pod gets no chains, whatever the policies say. */
bool enforce_is_open(const struct policy_ctx *ctx, const struct pod *pod);
/* A pod is about to be wired, was found, or has other labels. */
void enforce_pod(struct policy_ctx *ctx, struct pod *pod);
void enforce_pod_gone(struct policy_ctx *ctx, const struct pod *pod);
/* Why some pods are not judged by the newest facts: one clause in the step's arena, or NULL. */
const char *enforce_obstacle(struct policy_ctx *ctx);

void enforce_emit(struct policy_ctx *ctx); /* last in a step, before route_emit() */

/* enforce_load.c: `weftctl policy apply` */
bool enforce_load_check(struct policy_ctx *ctx, const struct request *request); /* or refuses */
void enforce_load_await(struct policy_ctx *ctx, uint32_t client);               /* 0: none */
void enforce_load_client_gone(struct policy_ctx *ctx, uint32_t client);

/* ---- flow.c */

/* Returns its overlay address, or 0. */
uint32_t flow_node_address(const struct policy_ctx *ctx, const struct uid *uid);
/* Reads all members. The texts are in the step's arena. */
struct flow_end flow_end_at(struct policy_ctx *ctx, const struct ip *ip);
/* NULL: it is no pod, or nothing is known of it. */
const struct pod_identity *flow_end_identity(struct policy_ctx *ctx, const struct flow_end *end);
bool flow_end_is_pod_name(const struct policy_ctx *ctx, const char *word);
/* `word` is an address, a pod or a node. NULL: found; else a sentence that says why not. */
const char *flow_end_find(struct policy_ctx *ctx, const char *word, struct ip *ret);
/* The same pod's or node's address in this family; or none. */
struct ip flow_end_twin(const struct policy_ctx *ctx, const struct ip *ip, uint8_t len);

/* ---- labels.c */

struct labelling {
	uint64_t whole, arriving; /* numbers of weft-kube's lists; 0: none */
	size_t n_announced, cap_announced;
	struct announced_pod {
		char *name; /* owned; "namespace/name", in this order */
		char uid[POD_UID_MAX + 1];
		uint32_t ip;
		const struct held_identity *identity; /* held; or NULL */
		bool listed;                          /* by the newest list */
	} * announced;                                /* owned */
	/* The labels of ADDs that wait. They are copied, because the request's memory lasts for one
	 * step. */
	size_t n_adds, cap_adds;
	struct add_labels {
		uint32_t client;
		const struct held_identity *identity; /* held */
	} * adds;                                     /* owned */
};

void labels_start(struct policy_ctx *ctx);
void labels_update(struct policy_ctx *ctx, const struct k8s_news *news);

/* An ADD has come. False: its labels are too many, and it was refused. */
bool labels_asked(struct policy_ctx *ctx, const struct request *request);
/* The announcement of this pod is missing, matters, and may come. */
bool labels_may_come(const struct policy_ctx *ctx, const struct pod_request *asked);
/* Fills in uid and identity of a new pod; the identity is borrowed for the step. */
void labels_of_new_pod(struct policy_ctx *ctx, const struct request *request,
		       struct record_pod *ret);

/* ---- names.c: see core_names() */

/* A pod of any node. The texts are valid until the next change of a pod. */
struct named_pod {
	uint32_t ip;
	uint32_t address; /* that its names give */
	const struct uid *node;
	const struct held_identity *identity;
	const char *name, *network;
	bool is_down; /* its node is */
};

/* Finds the next pod above pod->ip, which begins as 0. */
bool names_next_pod(const struct policy_ctx *ctx, struct named_pod *pod);
/* Returns its name and then its aliases, and NULL after the last. */
const char **names_of(const struct named_pod *pod, struct arena *arena);
void names_list(const struct policy_ctx *ctx, const struct name_sink *sink);
bool names_are_relearnt(const struct policy_ctx *ctx);
uint64_t names_local_version(const struct policy_ctx *ctx); /* changes with our own pods */
uint64_t names_version(const struct policy_ctx *ctx);

/* ---- orphans.c */

void orphans_look(struct policy_ctx *ctx);
uint32_t orphans_count(const struct policy_ctx *ctx);
/* For the status; or NULL. */
const char *orphans_warning(struct policy_ctx *ctx);

/* ---- store.c */

struct policy_store_log {
	bool enforces; /* the kernel may have chains of ours */
	bool marked;   /* `enforces` came from /run, which overrides the disk */
	bool stale;    /* a write has failed, so policy.log lacks something */
	bool due;      /* it must be replaced, but not before `retry_at` */
	struct instant retry_at;
	size_t appended;                /* bytes since it was replaced */
	uint64_t n_stores, replace_tag; /* the tag is 0 once that store has finished */
	char trouble[TEXT_LEN_MAX + 1];
};

/* Its record in pods.log. False: it needs none. */
static inline bool policy_store_log_mark(const struct policy_store_log *log, struct record *ret)
{
	if (!log->marked && !log->enforces)
		return false;
	ret->type = RECORD_POLICY_MARK;
	ret->policy = (struct record_policy){ log->enforces, !log->stale };
	return true;
}

struct policy_store {
	struct policy_store_list {
		uint64_t whole, arriving; /* their numbers; 0: none */
		struct policies *aside;   /* owned; what has come of the arriving one */
	} lists[OBJECT_POD];
	uint64_t followed; /* `changed` of the ledger's config whose policies were read; or 0 */
	bool complete;     /* it was whole at some time, perhaps in an earlier process */
	bool stale;        /* weft-kube cannot follow the API server */
	struct instant stale_since;
	struct policy_store_log log;
};

void policy_store_start(struct policy_ctx *ctx, const struct start *start);
/* Namespaces and policies; the lists of pods are for core/policy/labels. */
void policy_store_update(struct policy_ctx *ctx, const struct k8s_news *news);

/* Names the first object with a part that allows nothing, in the step's arena; or NULL. */
const char *policy_store_trouble(struct policy_ctx *ctx, const struct policies *policies);

/* For so long no news can come from the API server; 0: they can. */
int64_t policy_store_away_ms(const struct policy_ctx *ctx);

void policy_store_log_load_record(struct policy_ctx *ctx, const struct record *record);
void policy_store_log_enforces(struct policy_ctx *ctx, bool enforces);
void policy_store_log_stored(struct policy_ctx *ctx, uint64_t tag, int error, const char *text);
void policy_store_log_run(struct policy_ctx *ctx);
struct instant policy_store_log_deadline(const struct policy_ctx *ctx);

#define POLICY_STORE_TAG (UINT64_C(5) << 56)

/* ---- policy.c */

struct policy_ctx {
	struct node_ctx *node;
	struct member_ctx *member;
	struct ipam_ctx *ipam;
	struct route_ctx *route;
	struct pod_ctx *pod;
	/* Short for these members of `node`. */
	struct out *out;
	const struct config *settings;
	const struct ledger *view;

	struct slices *slices;
	struct policies *policies;
	struct policy_store store;
	struct labelling labelling;
	struct enforcing enforcing;
	struct refusals *refusals; /* NULL before the first */
	struct counters *counters; /* the same */
};

void policy_init(struct policy_ctx *ctx, struct node_ctx *node, struct member_ctx *member,
		 struct ipam_ctx *ipam, struct route_ctx *route, struct pod_ctx *pod,
		 struct policies *policies);
void policy_done(struct policy_ctx *ctx);
/* Installs the policies of a new ledger. Call this before pod_run() admits a waiting pod. */
void policy_prepare(struct policy_ctx *ctx);
void policy_run(struct policy_ctx *ctx);
/* Call this after member_flush(), because anti-entropy uses only idle connections. */
void policy_flush(struct policy_ctx *ctx);
struct instant policy_deadline(const struct policy_ctx *ctx);
