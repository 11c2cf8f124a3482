/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The kinds of this node's pods (policy.md 4). In Kubernetes weft-kube announces each pod, mostly
 * before its ADD; elsewhere the ADD brings the labels. A pod keeps its kind until its DEL, whatever
 * the API server says of its end. pod/cni.c and core.c call this module.
 */
#include "core/acl/acl.h"
#include "core/api/event.h"

#define DEFAULT_NAMESPACE "default"

struct labelling {
	uint64_t whole, arriving; /* numbers of weft-kube's lists; 0: none */
	size_t n_announced, cap_announced;
	struct announced_pod {
		char *name; /* owned; "namespace/name", in this order */
		char uid[POD_UID_MAX + 1];
		uint32_t ip;
		const struct held_kind *kind; /* held; or NULL */
		bool listed;                  /* by the newest list */
	} * announced;                        /* owned */
	/* A request that waits cannot keep what it has borrowed. */
	size_t n_wishes, cap_wishes;
	struct label_wish {
		uint32_t client;
		const struct held_kind *kind; /* held */
	} * wishes;                           /* owned */
};

struct core;
struct pod;

void labels_free(struct labelling *labelling, struct policies *policies);
void labels_start(struct core *core);
void labels_told(struct core *core, const struct platform_news *news);

/* An ADD has come. False: its labels are too many, and it was refused. */
bool labels_asked(struct core *core, const struct request *request);
/* The announcement of this pod is missing, matters, and may come. */
bool labels_may_come(const struct core *core, const struct pod_request *asked);
/* Kubernetes lists this node's pods, and none has this name. */
bool labels_is_unlisted(const struct core *core, const char *name);
/* Fills in uid and kind of a new pod; the kind is borrowed for the step. */
void labels_of_new_pod(struct core *core, const struct request *request, struct record_pod *ret);
void labels_run(struct core *core);
