/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Decides when policies act on this node's pods, and emits the filter (policy.md 5). A new pod is
 * judged from its first packet on. A pod that ran before is kept as it is until all facts are
 * known, because half of them would cut connections that all of them allow:
 *
 *   (ran at the start)
 *        |
 *        v
 *      kept: held if this node has enforced, else open --all facts are known--> judged
 *
 * core.c, pod/lifecycle.c and labels.c call this module; status/policy.c says what it waits for.
 */
#include "core/api/event.h"

enum {
	ENFORCE_SHEETS_MS = 60000, /* then pods are judged without the missing ones */
	ENFORCE_LOOK_MS = 100,
	ENFORCE_LOAD_MS = 4000, /* `policy load` waits this long for kept pods */
};

struct enforcing {
	bool keeps;                  /* some pod may be kept */
	struct instant sheets_until; /* never: other facts are missing too */
	bool sheets_over;            /* they have come, or their time is over */
	struct instant look_at;
	struct {
		uint32_t client; /* 0: nobody waits */
		struct instant until;
		uint64_t pass; /* of the kernel, which has the filter; 0: not asked for yet */
	} load;
};

struct core;
struct pod;

/* Before labels_start(). */
void enforce_start(struct core *core);
/* False: a new pod cannot be judged yet. */
bool enforce_admits(const struct core *core, struct answer *ret_why);
/* There are policies, and they act on a new pod. */
bool enforce_has_work(const struct core *core);
/* Of "namespace/name", in the step's arena; empty if it has none. */
const char *enforce_namespace_in(struct core *core, const char *name);
/* It has no chains, whatever the policies say. */
bool enforce_is_open(const struct core *core, const struct pod *pod);
/* A pod is about to be wired, was found, or has other labels. */
void enforce_pod(struct core *core, struct pod *pod);
void enforce_all_pods(struct core *core);
void enforce_pod_gone(struct core *core, const struct pod *pod);
/* Why some pods are not judged by the newest facts: one clause in the step's arena, or NULL. */
const char *enforce_obstacle(struct core *core);

void enforce_run(struct core *core);
void enforce_emit(struct core *core); /* last in a step, before forward_emit() */
struct instant enforce_deadline(const struct core *core);

/* load.c: `weftctl policy load` */
void enforce_load(struct core *core, const struct request *request);
void enforce_load_client_gone(struct core *core, uint32_t client);
void enforce_load_run(struct core *core);
struct instant enforce_load_deadline(const struct core *core);
