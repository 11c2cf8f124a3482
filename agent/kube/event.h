/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Shows the agent's pods in lost blocks (protocol.md 3.5) as an Event of this Node. Each node
 * replaces one Event of a fixed name, so the admission policy can bound their number. kube.h calls
 * this module. A failure is only logged: the agent's log and status name such pods, too.
 */
#include "base/instant.h"
#include "kube/cache.h"
#include "kube/reply.h"
#include "log/log.h"

enum {
	NOTICE_PAUSE_MS = 60000,        /* between any two writes */
	NOTICE_REFRESH_MS = 30 * 60000, /* the API server deletes an Event after an hour */
};

struct notice {
	const struct place *place; /* both are borrowed for good */
	struct log *log;
	char text[KUBE_TEXT_MAX + 1]; /* of the last write */
	struct instant written_at;    /* 0: never */
	bool failed;
};

/* `text` is empty if all is well; `node` is NULL if this one is not listed. `wall_s`: seconds since
 * 1970. True: send *ret now; it is in the arena. */
bool notice_request(struct notice *notice, struct instant now, int64_t wall_s, const char *text,
		    const struct item *node, struct arena *arena, struct request *ret);
void notice_ended(struct notice *notice, const struct reply *reply);
