/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Network policy on this node: collects the inputs, and decides when they take effect (policy.md).
 *
 * There are three kinds of input. store.c keeps the namespaces and the NetworkPolicy objects.
 * labels.c keeps the identity of each local pod. slices.c learns the addresses and identities of
 * all other pods by gossip: the owner of each address block signs an endpoint slice for it. As a
 * result, no agent has to watch every pod in the API server, and policies also work without
 * Kubernetes.
 *
 * core/acl compiles these inputs into chains and sets. enforce.c emits the result, and io/ruleset
 * writes it to nftables. A new pod has its rules before its first packet. After the agent restarts,
 * running pods keep their old rules until all inputs are known again.
 *
 * deny_log.c and counters.c report what the rules have dropped.
 */
#include <stdint.h>

#include "base/bitmap.h"
#include "core/acl/acl.h"
#include "core/api/event.h"
#include "core/api/message.h"
#include "core/api/sign.h"
#include "core/ipam/ipam.h"
#include "core/member/member.h"
#include "core/node/node.h"
#include "core/pod/pod.h"
#include "core/route/route.h"

struct conn;
struct pod;
struct policies;
struct policy_ctx;
struct counters;

/* ---- containers.c: the identities of Docker and podman containers */

/* `docker compose run` gives a container a name like shop-job-run-0e38a1756e40, and no alias. To
 * give policies a stable name to match, we also call it shop-job-run. Returns the length of that
 * prefix, or 0 for any other kind of name. */
int containers_one_off_len(const char *name);

/* ---- counters.c: packet counts for each policy */

/* Brings our totals up to date with the kernel's counters, which are NULL if they were not read.
 * Call this before either of the two functions below. */
void counters_update(struct policy_ctx *ctx, const struct filter_counts *counts);
/* Answers `weftctl policy` with all policies and their totals. */
void counters_list_policies(struct policy_ctx *ctx, uint32_t client);
/* Adds the totals of those policies for which this node's kernel has a counter. */
void counters_add_metrics(struct policy_ctx *ctx, struct scrape *scrape);

/* ---- deny_log.c: logging the packets that policies deny */

/* Logs a packet that a policy has dropped, unless too many drops have been logged recently, from
 * its source or in total. */
void deny_log_packet(struct policy_ctx *ctx, const struct event *event);
/* Returns text that explains which policies made the nftables chain `chain` drop a packet. It uses
 * the current policies, which may have changed since the packet was dropped. */
const char *deny_log_cause(struct policy_ctx *ctx, const struct flow *flow,
			   enum direction direction, uint64_t chain);
#define DENY_LOG_APART "they share no network" /* the one cause that is no policy */

/* ---- slice.c: one block's endpoint slice */

/* The pods of one address block, as signed by its owner. Bit i of each mask stands for address i of
 * the block. */
struct slice {
	struct slice_head head;
	/* The pods whose identity we have not received yet; a slice's entries contain only an id
	 * for it. We forward the slice only once we have all its identities. */
	uint64_t lacking;
	struct instant since; /* when we stored this slice */

	/* The next three fields tell slices_send.c what to forward to our neighbours. */
	uint64_t fresh; /* entries that neighbours may not have yet */
	uint64_t novel; /* entries whose identities neighbours may not have yet */
	/* We fetched this slice together with many others while catching up, so our other
	 * neighbours probably have it already. Instead of forwarding it, we send them a digest, and
	 * they fetch what they lack. */
	bool bulk;

	struct slice_pod {
		struct slice_entry entry; /* its pod name is stored after the end of this array */
		/* A counted reference to the pod's identity, or NULL if we have none for it. */
		const struct held_identity *identity;
	} pods[]; /* one element for each address in use (head.used) */
};

/* ---- slices_demand.c: distributing slices only while they are needed */

/* Slices are distributed only while some node needs them, and this call requests them for two
 * minutes. If they are still arriving, it tells the client to retry and returns false. Pass client
 * 0 if nobody is waiting; the result is then always true. */
bool slices_demand(struct policy_ctx *ctx, uint32_t client);
void slices_complete_ping(const struct policy_ctx *ctx, const struct conn *conn, struct ping *ping);
void slices_ping(struct policy_ctx *ctx, struct conn *conn, const struct ping *ping);

/* ---- slices_sync.c: fetching the slices that gossip failed to deliver */

void slices_sync_digest(struct policy_ctx *ctx, struct conn *conn, const struct digest *digest);
void slices_sync_request(struct conn *conn, const struct want_slices *request);

/* ---- slices.c: the table of all blocks' slices */

/* Returns the name of the pod with this address, on any node, or NULL if we know of no such pod.
 * The string is valid until the next step. */
const char *slices_name_of(struct policy_ctx *ctx, uint32_t ip);

void slices_start(struct policy_ctx *ctx);
/* Updates the table of slices after the ledger has changed. Call it after route_view_changed(),
 * because it looks up each node's blocks in the routing state. */
void slices_view_changed(struct policy_ctx *ctx);
void slices_member_changed(struct policy_ctx *ctx, const struct uid *uid);
void slices_receive(struct policy_ctx *ctx, struct conn *conn, const struct slice_batch *batch);
/* Sends one frame with the slices that are queued for this connection, if there are any. */
void slices_send(struct policy_ctx *ctx, struct conn *conn);

/* Returns the endpoint slice of this block, or NULL if we have none. */
struct slice *slices_at(const struct policy_ctx *ctx, size_t block);
/* Whether the block belongs to another member and we do not know all of its pods. */
bool slices_lack(const struct policy_ctx *ctx, size_t block);

/* ---- enforce.c: deciding when policies take effect */

struct enforcing {
	uint64_t n_filters; /* how many times we have emitted new rules (ACTION_FILTER) */
	bool had_work;      /* there were policies to enforce in the previous step */
	/* Some pods may still have the rules from before the agent restarted, because we lack the
	 * inputs to build new ones (pod.kept). */
	bool keeps;
	/* When to stop waiting for missing slices. The timer starts once all other inputs are
	 * known, and is instant_never() until then. */
	struct instant slices_until;
	bool slices_over; /* all slices have arrived, or we have stopped waiting */
	struct {
		uint32_t client; /* the waiting `weftctl policy apply` client, or 0 */
		struct instant until;
		/* node->kernel_passes counts the completed updates of the kernel's configuration.
		 * The new rules are installed once it reaches this value, which is 0 until we have
		 * requested the update. */
		uint64_t pass;
	} load;
};

/* Marks the running pods as keeping their old rules. Call this before labels_start(), which would
 * otherwise give them new rules built from incomplete inputs. */
void enforce_start(struct policy_ctx *ctx);
/* Whether we know enough to enforce policies on a new pod. When the first policy appears, other
 * nodes' slices take a moment to arrive. An ADD sets `at_once`, and gets false until they have. A
 * readiness check does not set it, so that this brief wait does not make the node unready. */
bool enforce_admits(const struct policy_ctx *ctx, bool at_once, struct answer *ret_why);
/* Returns true if the pod is exempt from all policies. That is the case if enforcement is turned
 * off, or if the pod was already running at startup and this node has not begun to enforce policies
 * yet. */
bool enforce_is_open(const struct policy_ctx *ctx, const struct pod *pod);
/* Call this when a pod is about to be attached, was found at startup, or has new labels. */
void enforce_pod(struct policy_ctx *ctx, struct pod *pod);
void enforce_pod_gone(struct policy_ctx *ctx, const struct pod *pod);
/* Returns why the current policies are not enforced on all pods, or NULL if they are. The text is a
 * single clause, and is valid until the next step. */
const char *enforce_obstacle(struct policy_ctx *ctx);

/* Emits the filter rules if they have changed, ahead of any action that creates a veth, so that a
 * new pod is never unfiltered. Call this at the end of a step, just before route_emit(). */
void enforce_emit(struct policy_ctx *ctx);

/* ---- enforce_load.c: `weftctl policy apply` */

/* Checks a request to apply policies. Sends the client an error and returns false if the policies
 * are invalid or too large, if this node gets its policies from Kubernetes, or if the agent is
 * stopping or busy with another policy change. */
bool enforce_load_check(struct policy_ctx *ctx, const struct request *request);
/* Answers the client once the policies are in force. Does nothing if `client` is 0, which means
 * that nobody is waiting. */
void enforce_load_await(struct policy_ctx *ctx, uint32_t client);
void enforce_load_client_gone(struct policy_ctx *ctx, uint32_t client);

/* ---- flow.c: the names and addresses of a flow's endpoints */

struct flow_end {
	enum end_type type;
	struct ip ip;
	const char *name, *node, *ns, *labels; /* never NULL */
	bool labels_known;
};

/* Returns the node that owns the block containing this address. Returns NULL if the block has no
 * owner, or the address is outside the pod range. */
const struct uid *flow_owner_of(const struct policy_ctx *ctx, uint32_t ip);
/* Returns the node's overlay address, or 0 if it is unknown. */
uint32_t flow_node_address(const struct policy_ctx *ctx, const struct uid *uid);
/* Looks up the pod or node with this address. This can be slow, because an address outside the pod
 * range may be compared with every member's. The strings in the result are valid until the next
 * step. */
struct flow_end flow_end_at(struct policy_ctx *ctx, const struct ip *ip);
/* Returns the identity of a flow's endpoint, or NULL if it is not a pod or its labels are
 * unknown. */
const struct pod_identity *flow_end_identity(struct policy_ctx *ctx, const struct flow_end *end);
bool flow_end_is_pod_name(const struct policy_ctx *ctx, const char *word);
/* Resolves an address, a pod name or a node name. Returns NULL on success, or an error message. */
const char *flow_end_find(struct policy_ctx *ctx, const char *word, struct ip *ret);
/* Converts a pod's or node's address to the family with address length `len`. Returns an empty
 * address if there is no equivalent. */
struct ip flow_end_twin(const struct policy_ctx *ctx, const struct ip *ip, uint8_t len);

/* ---- labels.c: the identities of this node's pods */

struct labelling {
	/* The IDs of weft-kube's last complete pod list and of the list that is arriving; 0 if
	 * none. */
	uint64_t whole, arriving;
	bool tells_readiness; /* unready pods have LABEL_UNREADY */
	size_t n_announced, cap_announced;
	struct announced_pod {
		char *name; /* "namespace/name" on the heap; the array is sorted by it */
		char uid[POD_UID_MAX + 1];
		uint32_t ip;
		/* These are as in struct object. */
		bool needs_network, is_unready, may_wait, chooses_address, has_unknown_annotation;
		struct instant since; /* when weft-kube last reported the pod */
		/* A counted reference to the pod's identity, or NULL if we have none for it. */
		const struct held_identity *identity;
		bool listed; /* the pod appears in the newest list */
	} * announced;       /* a heap array of the local pods that weft-kube has reported */
	/* The labels of waiting ADD requests. They are copied because a request's memory lasts for
	 * only one step. */
	size_t n_adds, cap_adds;
	struct add_labels {
		uint32_t client;
		const struct held_identity *identity; /* a counted reference */
	} * adds;                                     /* a heap array, in no particular order */
};

void labels_start(struct policy_ctx *ctx);
void labels_update(struct policy_ctx *ctx, const struct k8s_news *news);
/* Whether Weft has given this pod an interface. */
bool labels_is_attached(const struct policy_ctx *ctx, const struct announced_pod *announced);

/* Remembers the labels of an ADD request. If they are too large, refuses the request and returns
 * false. */
bool labels_asked(struct policy_ctx *ctx, const struct request *request);
/* Whether an ADD should wait for the pod's labels: they are needed, weft-kube has not sent them
 * yet, and it can reach the API server. */
bool labels_may_come(const struct policy_ctx *ctx, const struct pod_request *asked);
/* Fills in the Kubernetes UID and the identity in a new pod's record. The identity's memory is
 * valid only during this step. */
void labels_of_new_pod(struct policy_ctx *ctx, const struct request *request,
		       struct record_pod *ret);

/* ---- names.c: the DNS names of pods and nodes */

/* A pod on any node. The strings are valid until any pod changes. */
struct named_pod {
	uint32_t ip;
	uint32_t address; /* the address that the pod's DNS names resolve to */
	const struct uid *node;
	const struct held_identity *identity;
	const char *name, *network;
	bool is_down; /* the pod's node is down */
};

/* Advances *pod to the cluster's next pod in address order, skipping pods whose identity or node is
 * unknown. Start with pod->ip set to 0. Returns false when there are no more. */
bool names_next_pod(const struct policy_ctx *ctx, struct named_pod *pod);
/* Returns a NULL-terminated array of the pod's name followed by its aliases. */
const char **names_of(const struct named_pod *pod, struct arena *arena);
void names_list(const struct policy_ctx *ctx, const struct name_sink *sink);
bool names_are_relearnt(const struct policy_ctx *ctx);
/* Returns a number that changes whenever a local pod does. */
uint64_t names_local_version(const struct policy_ctx *ctx);
/* Likewise for the pods of all nodes, and then for pods and nodes. */
uint64_t names_pods_version(const struct policy_ctx *ctx);
uint64_t names_version(const struct policy_ctx *ctx);

/* ---- bypass.c: noticing that the container runtime does not call Weft */

struct bypass {
	char directories[TEXT_LEN_MAX + 1]; /* where the CNI files are; empty until they are */
	struct instant installed_at;
	bool was_called; /* an ADD or a DEL has come since the agent started */
	struct instant called_at;
	bool lacks_network; /* the kubelet says that its runtime has no CNI configuration */
	struct instant lacks_since;
};

void bypass_installed(struct policy_ctx *ctx, const char *directories);
void bypass_called(struct policy_ctx *ctx);
void bypass_update(struct policy_ctx *ctx, const struct k8s_news *news);
/* Returns what shows that the runtime does not call Weft, or NULL. */
const char *bypass_evidence(struct policy_ctx *ctx);

/* ---- orphans.c: detecting pods whose CNI DEL was lost */

void orphans_look(struct policy_ctx *ctx);
uint32_t orphans_count(const struct policy_ctx *ctx);
/* Returns a status warning about pods that are still attached although Kubernetes no longer has
 * them, or NULL if there are none. */
const char *orphans_warning(struct policy_ctx *ctx);

/* ---- store.c: the namespaces and policies, and their copy on disk (policy.log) */

struct policy_store_log {
	bool enforces; /* the kernel may contain policy chains that we installed */
	/* True if `enforces` has been recorded in pods.log in /run. At startup, that value takes
	 * precedence over the one in policy.log on disk, which is written later and may be
	 * stale. */
	bool marked;
	bool stale; /* a write has failed, so policy.log is out of date */
	bool due;   /* policy.log must be rewritten, but not before `retry_at` */
	struct instant retry_at;
	size_t appended; /* bytes appended since the last rewrite */
	/* Counts the writes to policy.log, and identifies the rewrite in progress (0 if none). */
	uint64_t n_stores, replace_tag;
	char trouble[TEXT_LEN_MAX + 1];
};

/* Builds the record that saves `enforces` and `stale` in pods.log, the state file in /run. Returns
 * false if no record is needed. */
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
		/* The IDs of weft-kube's last complete list and of the list that is arriving; 0 if
		 * none. */
		uint64_t whole, arriving;
		struct policies *aside; /* owned; the arriving list, as received so far */
	} lists[OBJECT_POD];
	/* Without Kubernetes, the policies are in the ledger's config row. This is the version of
	 * that row from which we last read them, or 0 if we have not read them yet. */
	uint64_t followed;
	bool complete; /* we have a full set of policies, possibly saved by an earlier process */
	bool stale;    /* weft-kube is not receiving updates from the API server */
	struct instant stale_since;
	struct policy_store_log log;
};

void policy_store_start(struct policy_ctx *ctx, const struct start *start);
/* Applies the namespaces and policies that weft-kube has sent. labels.c handles the pods. */
void policy_store_update(struct policy_ctx *ctx, const struct k8s_news *news);

/* Describes the first stored object, such as a policy, that has an invalid part. Such a part allows
 * no traffic, so the user needs to be told. Returns a string in the step's arena, or NULL if all
 * objects are valid. */
const char *policy_store_trouble(struct policy_ctx *ctx, const struct policies *policies);

/* Returns how long we have been cut off from the API server's updates, or 0 if we are not. */
int64_t policy_store_away_ms(const struct policy_ctx *ctx);

void policy_store_log_load_record(struct policy_ctx *ctx, const struct record *record);
void policy_store_log_enforces(struct policy_ctx *ctx, bool enforces);
void policy_store_log_stored(struct policy_ctx *ctx, uint64_t tag, int error, const char *text);
void policy_store_log_run(struct policy_ctx *ctx);
struct instant policy_store_log_deadline(const struct policy_ctx *ctx);

#define POLICY_STORE_TAG (UINT64_C(5) << 56)

/* ---- policy.c: the subsystem's state and entry points */

struct policy_ctx {
	struct node_ctx *node;
	struct member_ctx *member;
	struct ipam_ctx *ipam;
	struct route_ctx *route;
	struct pod_ctx *pod;
	/* Shortcuts to members of `node`. */
	struct out *out;
	const struct config *settings;
	const struct ledger *view;

	struct slices *slices;
	struct policies *policies;
	struct policy_store store;
	struct labelling labelling;
	struct bypass bypass;
	struct enforcing enforcing;
	struct refusals *refusals; /* NULL until the first packet is refused */
	struct counters *counters; /* NULL until the counters are first requested */
};

void policy_init(struct policy_ctx *ctx, struct node_ctx *node, struct member_ctx *member,
		 struct ipam_ctx *ipam, struct route_ctx *route, struct pod_ctx *pod,
		 struct policies *policies);
void policy_done(struct policy_ctx *ctx);
/* Installs the policies of a new ledger. Call this before pod_run(), or a waiting pod could be
 * admitted on the basis of the previous policies. */
void policy_prepare(struct policy_ctx *ctx);
void policy_run(struct policy_ctx *ctx);
/* Sends the anti-entropy messages for slices. They use only connections with nothing queued, so
 * call this after member_flush() to let new updates go first. */
void policy_flush(struct policy_ctx *ctx);
struct instant policy_deadline(const struct policy_ctx *ctx);
