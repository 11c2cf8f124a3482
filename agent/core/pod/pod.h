/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The lifecycle of a pod on this node, from CNI ADD to DEL.
 *
 * requests.c receives the request. For an ADD it allocates an address from core/ipam, waiting a few
 * seconds if none is free. lifecycle.c then writes the pod's record to /run, asks io/dataplane to
 * create the veth, and answers. The record is written first, so that an agent that is killed in
 * between still knows the address is in use. A DEL takes the same steps in reverse.
 *
 * static_ip.c handles an ADD that requests a specific address, hostport.c prevents host port
 * conflicts, and gc.c removes the pods that the runtime no longer has.
 */
#include "core/api/action.h"
#include "core/api/event.h"
#include "core/ipam/ipam.h"
#include "core/node/node.h"
#include "core/route/route.h"

struct pod_ctx;

/* ---- requests.c: CNI ADD, CHECK and DEL */

struct pod_requests {
	size_t n_waiting, cap_waiting;
	/* A heap array of the requests that arrived during another operation on the same pod,
	 * oldest first. */
	struct request *waiting;
	/* ADD requests that are waiting for an address or for policy data. */
	size_t n_pending_adds, cap_pending_adds;
	struct pending_add {
		struct request request;
		struct instant since, until;
	} * pending_add; /* a heap array, oldest first */

	/* How many blocks we had when we ran out of addresses, or 0 if addresses are available. The
	 * node still reports itself ready for a few seconds after `short_since`, because another
	 * block normally arrives by then. That period starts again whenever the number of blocks
	 * changes. */
	uint32_t short_with;
	struct instant short_since;
};

/* These hooks let the network policy code delay an ADD and track pod changes. See core/hooks.c. */
struct pod_hooks {
	bool (*admits)(const struct core *top, bool at_once, struct answer *ret_why);
	bool (*labels_may_come)(const struct core *top, const struct pod_request *asked);
	void (*add_labels)(struct core *top, const struct request *request,
			   struct record_pod *record);
	/* Called before a pod's veth is created or removed, and when its labels change. */
	void (*changed)(struct core *top, struct pod *pod);
	void (*removed)(struct core *top, struct pod *pod);
};

/* Whether an ADD of a new pod would succeed now. Readiness checks and the status report both use
 * this function. If it returns false, *ret_why holds the error that the ADD would get. */
bool pod_requests_ready(const struct pod_ctx *ctx, struct answer *ret_why);

void pod_requests_add(struct pod_ctx *ctx, const struct request *request);
void pod_requests_update(struct pod_ctx *ctx, const struct request *request);
void pod_requests_check(struct pod_ctx *ctx, const struct request *request);
void pod_requests_del(struct pod_ctx *ctx, const struct request *request);
void pod_requests_client_gone(struct pod_ctx *ctx, uint32_t client);

/* ---- gc.c: CNI GC, which removes the pods that the runtime no longer has */

struct pod_gc {
	bool runs;
	uint32_t client; /* the client that requested the GC, or 0 if it has disconnected */
};

void pod_gc_requested(struct pod_ctx *ctx, const struct request *request);
void pod_gc_client_gone(struct pod_ctx *ctx, uint32_t client);

/* ---- lifecycle.c: recording pods, and creating and removing their veths */

/* These start writing a pod's record to /run, creating its veth and removing its veth. The pod
 * enters the state RECORDING, ATTACHING or DETACHING, respectively. */
void lifecycle_record(struct pod_ctx *ctx, const struct record_pod *record, uint32_t client);
void lifecycle_attach(struct pod_ctx *ctx, struct pod *pod);
void lifecycle_detach(struct pod_ctx *ctx, struct pod *pod);

/* Called at startup to reconcile the existing host veths with the pod records. */
void lifecycle_start(struct pod_ctx *ctx, const struct host_veths *found);

/* These handle the results of writing a record, creating a veth and removing a veth. */
void lifecycle_stored(struct pod_ctx *ctx, uint64_t tag, int error, const char *text);
void lifecycle_attached(struct pod_ctx *ctx, uint32_t job, int error, const char *text,
			bool ipv4_only);
void lifecycle_detached(struct pod_ctx *ctx, uint32_t job, int error, const char *text);
/* Reconciles the table of pods with the host veths that exist now. */
void lifecycle_host_veths(struct pod_ctx *ctx, const struct host_veths *found);
/* Call this after the pod range has grown. It adopts the pods whose veths were foreign only because
 * their addresses lay outside the old range. */
void lifecycle_adopt_foreign(struct pod_ctx *ctx);

/* ---- static_ip.c: ADDs that request a specific address */

/* If a waiting ADD has requested an address in a free block, stores the block's number in *ret, so
 * that we can request it from the leader. Returns false if there is no such ADD. */
bool static_ip_wanted_block(const struct pod_ctx *ctx, uint32_t *ret);

/* ---- pod.c: the subsystem's state and entry points */

struct pod_ctx {
	struct node_ctx *node;
	struct ipam_ctx *ipam;
	struct route_ctx *route;
	/* Shortcuts to members of `node`. */
	struct out *out;
	const struct config *settings;
	const struct ledger *view;

	const struct pod_hooks *hooks;
	struct core *top; /* the first argument of each hook */

	struct pod_requests pod_requests;
	struct pod_gc pod_gc;
};

void pod_init(struct pod_ctx *ctx, struct node_ctx *node, struct ipam_ctx *ipam,
	      struct route_ctx *route, const struct pod_hooks *hooks, struct core *top);
void pod_done(struct pod_ctx *ctx);
void pod_run(struct pod_ctx *ctx);
struct instant pod_deadline(const struct pod_ctx *ctx);
