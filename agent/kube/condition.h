/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Tells the scheduler that pods of this node have a network. Sets the Node's condition
 * NetworkUnavailable to False when the agent is ready, and again whenever the condition is missing,
 * for example after the Node was deleted and registered again. This module decides when; the list
 * and the watch of nodes (informer.h) show whether it worked.
 */
#include "base/prng.h"
#include "kube/backoff.h"
#include "kube/cache.h"
#include "kube/reply.h"
#include "log/log.h"

struct condition {
	const char *node; /* this node's name */
	bool asking;
	bool set;                   /* the Node had it when we last looked */
	char uid[KUBE_UID_MAX + 1]; /* of that Node */
	struct backoff backoff;
	struct trouble trouble;
	const struct place *place;
	struct prng *prng;
	struct log *log;
};

/* All are borrowed for good. */
void condition_init(struct condition *condition, const char *node, const struct place *place,
		    struct prng *prng, struct log *log);

/* `wall_s`: seconds since 1970. True: send *ret now; it is in the arena. */
bool condition_request(struct condition *condition, struct instant now, int64_t wall_s,
		       bool agent_ready, const struct items *nodes, struct arena *arena,
		       struct request *ret);
void condition_ended(struct condition *condition, struct instant now, const struct reply *reply);
