/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * weft-kube runs beside the agent and speaks with the API server for it, so that the agent needs no
 * HTTPS and no token. One thread runs the loop in kube.c. These modules decide what to request, and
 * have no socket and no clock:
 *
 *   informer, cache   list and watch Nodes, namespaces, policies and this node's pods
 *   secret            reads or creates the cluster's key file
 *   own_node          writes the condition and the Event of this Node
 *   call              carries the agent's own requests: ledger, Lease, token reviews
 *
 * api sends their requests (request.h) with libcurl; none waits for another. push and message
 * update the agent after each change and once a second, and more often until it is ready, because a
 * starting node waits for this. Nothing that the API server or the agent does can end the loop.
 * With --reset it only removes the Node's condition, without the agent, and then ends.
 */
#include "kube/api.h"
#include "kube/call.h"
#include "kube/informer.h"
#include "kube/options.h"
#include "kube/own_node.h"
#include "kube/push.h"
#include "kube/secret.h"

enum { KUBE_TICK_MS = 1000, KUBE_TICK_SOON_MS = 200 };

/* The first tasks follow one resource each, and have its number. */
enum kube_task { KUBE_SECRET = KUBE_RESOURCES, KUBE_CONDITION, KUBE_RESET, KUBE_TASK_COUNT };

struct kube {
	const struct options *options;
	struct log *log;
	struct place place;
	struct prng prng;
	struct api api;
	struct api_call calls[KUBE_TASK_COUNT];
	struct kube_following {
		struct kube *kube;
		struct follow follow;
	} followings[KUBE_RESOURCES];
	struct instant stale_at; /* since then an object of network policy may be missed; or 0 */
	struct secret secret;
	struct kube_calling {
		struct kube *kube;
		struct kube_call call;
		struct api_call http;
	} callings[2]; /* of the ledger, of the Lease */
	struct kube_asking {
		struct kube *kube;
		struct question question;
		struct api_call http;
	} askings[WEFT_QUESTIONS_MAX];
	enum trouble_kind asking_trouble; /* of the last question */
	bool lacks_proof;                 /* and this was logged */
	struct condition condition;
	struct audit audit;
	struct notice notice;
	struct api_call audit_call, notice_call; /* their failures are no trouble */
	struct reset reset;
	struct tell tell;
	struct instant tick;                      /* when to update the agent */
	bool news;                                /* update it now */
	enum trouble_kind shown[KUBE_TASK_COUNT]; /* already logged */
	int signal_fd;                            /* readable: exit */
};

/* Options and log are borrowed for good. The struct must not move. */
int kube_init(struct kube *kube, const struct options *options, struct log *log, struct err *err);
/* Runs until SIGTERM or SIGINT, or until the reset is over. True: it is over. */
bool kube_run(struct kube *kube);
void kube_done(struct kube *kube);
