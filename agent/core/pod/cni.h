/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * ADD and DEL from local clients: when they must wait, and what the answer is. Every request gets
 * one answer, soon: an ADD without an address waits only while a block is on its way or an address
 * rests, and at most POD_WAIT_MS. It waits in the same way for the facts of network policy.
 */
#include "core/api/action.h"
#include "core/api/event.h"

enum {
	POD_WAIT_MS = 5000,
	LABELS_WAIT_MS = 1000, /* of an ADD, for its pod's announcement */
	POD_WAITERS_MAX = 8,   /* for one pod */
};

struct pod_requests {
	size_t n_waiting, cap_waiting;
	struct request *waiting;     /* owned; came while their pod was busy, in order */
	size_t n_hungry, cap_hungry; /* ADDs that wait for an address or facts, in order */
	struct hungry {
		struct request request;
		struct instant until;
	} * hungry; /* owned */

	uint32_t short_with; /* so many blocks have no address for one more pod; else 0 */
	struct instant short_since;
};

struct core;
struct pod;

/* Network policy takes part in a pod's life through these. See core/hooks.c. */
struct pod_hooks {
	bool (*admits)(const struct core *top, struct answer *ret_why);
	bool (*labels_may_come)(const struct core *top, const struct pod_request *asked);
	void (*add_labels)(struct core *top, const struct request *request,
			   struct record_pod *record);
	void (*added)(struct core *top, struct pod *pod); /* before it gets its veth */
	void (*removed)(struct core *top, struct pod *pod);
};

/* Refuses the requests that wait for this pod. */
void pod_requests_refuse_waiting(struct core *core, const struct pod *pod, const char *why);
/* Would an ADD of a new pod succeed now? This is the one rule for ADD, readiness and status. False:
 * *ret_why has the code and the text that would refuse the ADD. */
bool pod_requests_ready(const struct core *core, struct answer *ret_why);

void pod_requests_done(struct pod_requests *requests);
void pod_requests_add(struct core *core, const struct request *request);
void pod_requests_check(struct core *core, const struct request *request);
void pod_requests_del(struct core *core, const struct request *request);
void pod_requests_client_gone(struct core *core, uint32_t client);
/* Nothing is under way for this pod any more; `gone`: it is removed here. Requests that waited for
 * it are handled again. */
void pod_requests_wake(struct core *core, struct pod *pod, bool gone);
void pod_requests_run(struct core *core); /* blocks may have come; waits may be over */
struct instant pod_requests_deadline(const struct core *core);
