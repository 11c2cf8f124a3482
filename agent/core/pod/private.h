/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Declarations shared by the files in pod/, which handle CNI requests such as ADD and DEL. No other
 * subsystem includes this header.
 */
#include "core/pod/pod.h"

/* ---- requests.c: CNI requests that have to wait */

enum {
	POD_WAIT_MS = 5000,
	/* How long an ADD waits while the node checks its identity after a boot. Docker and podman
	 * never retry a start that failed at boot. Their plugins give up after 20 s. */
	POD_BOOT_WAIT_MS = 18000,
	LABELS_WAIT_MS = 1000, /* how long an ADD waits for its pod's labels */
	POD_WAITERS_MAX = 8,   /* the most requests that may be queued for one pod */
};

/* Refuses the requests that are queued behind the current operation on this pod. */
void pod_requests_refuse_waiting(struct pod_ctx *ctx, const struct pod *pod, const char *why);

/* Call this when the pod's current operation has ended. Removes the pod from the table if `gone`,
 * and then handles the requests that waited for it. */
void pod_requests_wake(struct pod_ctx *ctx, struct pod *pod, bool gone);
void pod_requests_done(struct pod_requests *requests);
void pod_requests_run(struct pod_ctx *ctx); /* retries the waiting ADDs, or times them out */
struct instant pod_requests_deadline(const struct pod_ctx *ctx);

/* ---- hostport.c: assigning host ports without conflicts */

/* The most host ports on one node. Each change sorts all of them, so this bounds its cost. */
enum { PORTS_MAX = 16384 };

/* Checks that the requested host ports are available, and reclaims them from terminated pods.
 * Returns false, with the error in *ret_why, if a port is in use or this node cannot provide it.
 * Nothing is reserved, so call this immediately before the pod's record is written. */
bool hostports_claim(struct pod_ctx *ctx, const struct pod_request *asked, struct answer *ret_why);
/* Like hostports_claim(), but for an attached pod. On success it replaces the pod's ports. */
bool hostports_change(struct pod_ctx *ctx, struct pod *pod, const struct pod_request *asked,
		      struct answer *ret_why);
/* Returns the first host port whose hostIP is `ip_len` bytes long (4 for IPv4, 16 for IPv6), or
 * NULL if there is none. */
const struct host_port *hostports_find_family(const struct pod_caps *caps, uint8_t ip_len);
/* Recovers from the kernel the host ports of pods whose records were lost. Also drops any host port
 * that weftd now uses itself, which can happen after a restart with different port settings. Call
 * this after reconciling the table of pods with `found`, so that each veth's pod can be looked
 * up. */
void hostports_review(struct pod_ctx *ctx, const struct host_veths *found);

/* ---- lifecycle.c: creating and removing pods' veths */

/* Returns the pod's desired kernel state, which is valid until the core handles its next event. */
struct attach_pod *lifecycle_describe(struct pod_ctx *ctx, const struct pod *pod);

/* Handles a DEL for a pod that has a veth but no record: removes the veth, then answers. Returns
 * false if there is no such veth. */
bool lifecycle_remove_foreign(struct pod_ctx *ctx, const struct request *request);

void lifecycle_answer(struct pod_ctx *ctx, const struct pod *pod, uint32_t client);
/* Frees the addresses of pods whose veth has disappeared, if no DEL has followed in time. */
void lifecycle_run(struct pod_ctx *ctx);

/* ---- static_ip.c: ADDs that request a specific address */

bool static_ip_is_for_clients(const struct pod_ctx *ctx, uint32_t ip);
/* Whether the address that an ADD requests is available, or may become so while the ADD waits. If
 * not, *ret_why receives the error. */
bool static_ip_may_come(const struct pod_ctx *ctx, uint32_t ip, struct answer *ret_why);
/* Returns false if the ADD requests an address family that this node does not assign, or an IPv6
 * address other than the one derived from its IPv4 address. */
bool static_ip_ip6_fits(const struct pod_ctx *ctx, const struct pod_request *asked,
			struct answer *ret_why);

/* ---- gc.c: removing the pods that the runtime no longer has */

void pod_gc_run(struct pod_ctx *ctx);
