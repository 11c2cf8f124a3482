/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The main loop of weft-kube: one thread that connects the modules' decisions with sockets. Sends
 * its own requests to the API server (informer.h, secret.h, condition.h, lease_check.h) and those
 * of the agent (call.h, review.h, event.h). Each has its own place, so none waits for another.
 * Updates the agent (push.h) after each change and once a second, and more often until the agent is
 * ready, because a starting node waits for this. Nothing that the API server or the agent does can
 * end the loop. With --reset only reset.h runs, without the agent, until it is done.
 */
#include "kube/api.h"
#include "kube/call.h"
#include "kube/condition.h"
#include "kube/event.h"
#include "kube/informer.h"
#include "kube/lease_check.h"
#include "kube/options.h"
#include "kube/push.h"
#include "kube/reset.h"
#include "kube/review.h"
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
