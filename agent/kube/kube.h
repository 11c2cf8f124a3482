/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * weft-kube runs alongside the agent and talks to the Kubernetes API server on its behalf, so that
 * the agent needs neither an HTTPS client nor API credentials. A single thread runs the event loop
 * in kube.c. The following modules decide what to request, but perform no I/O:
 *
 *   informer, cache   list and watch Nodes, namespaces, policies and this node's pods
 *   secret            reads or creates the cluster's key file
 *   ranges            looks up the ranges of pods and Services, and the API server's port
 *   own_node          writes the condition and the Event of this Node
 *   call              carries the agent's own requests: ledger, Lease, token reviews
 *
 * api.c sends their requests concurrently, using libcurl. push.c and message.c update the agent
 * after each change and once a second, or more often until it is ready, to speed up a node's start.
 * No error from the API server or the agent terminates the loop. With --reset, weft-kube only
 * removes what Weft has written to the Node, and then exits.
 */
#include "kube/api.h"
#include "kube/call.h"
#include "kube/informer.h"
#include "kube/options.h"
#include "kube/own_node.h"
#include "kube/push.h"
#include "kube/ranges.h"
#include "kube/secret.h"

enum { KUBE_TICK_MS = 1000, KUBE_TICK_SOON_MS = 200 };

/* Each kind of request has its own slot in the HTTP client (api.h). The first slots belong to the
 * informers, and are numbered by enum k8s_resource. Only errors in the first KUBE_TASK_COUNT slots
 * are reported in the agent's status. */
enum {
	SLOT_SECRET = KUBE_RESOURCES,
	SLOT_RANGES,
	SLOT_CONDITION,
	SLOT_RESET,
	KUBE_TASK_COUNT,
	SLOT_NOTICE = KUBE_TASK_COUNT,
	SLOT_LEDGER,
	SLOT_LEASE,
	/* The first of WEFT_QUESTIONS_MAX slots for token reviews and Node lookups. */
	SLOT_QUESTIONS,
};

struct kube {
	const struct options *options;
	struct log *log;
	struct context context;
	struct prng prng;
	struct api api;
	struct informer informers[KUBE_RESOURCES];
	/* When the watch on namespaces, policies or pods began to fail, or 0 if all are working. */
	struct instant stale_at;
	struct secret secret;
	struct ranges ranges;
	struct kube_call calls[2]; /* the agent's current requests for the ledger and the Lease */
	struct question questions[WEFT_QUESTIONS_MAX];
	/* The error, if any, from the last token review or Node lookup. */
	enum failure_kind question_failure;
	/* We cannot read the service account token with which the agent proves its identity. This
	 * flag ensures that the failure is logged only once. */
	bool lacks_proof;
	struct condition condition;
	struct notice notice;
	struct reset reset;
	struct push push;
	struct instant tick; /* when the next periodic update to the agent is due */
	bool news; /* something has changed, so update the agent without waiting for `tick` */
	enum failure_kind shown[KUBE_TASK_COUNT]; /* each task's error as last logged */
	int signal_fd;                            /* becomes readable on SIGTERM or SIGINT */
};

/* Sets up weft-kube. `options` and `log` are not copied, and must outlive `kube`. Its members point
 * to each other, so it must not be moved afterwards. */
int kube_init(struct kube *kube, const struct options *options, struct log *log, struct err *err);
/* Runs the event loop. Returns false on SIGTERM or SIGINT, and true once --reset has finished. */
bool kube_run(struct kube *kube);
void kube_done(struct kube *kube);
