/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Finds out whether the API server holds writers of the ledger to the Lease (decisions.md 6). The
 * policy takes a dry run for a stranger's write. So the holder of the Lease tries one, shortly
 * after a renewal, and must be refused. kube.h passes the result to the agent, for its status.
 */
#include "base/instant.h"
#include "kube/reply.h"

enum {
	AUDIT_EARLIEST_MS = 1000, /* after a renewal: the policy has seen it ... */
	AUDIT_LATEST_MS = 5000,   /* ... and it still counts */
	AUDIT_PAUSE_MS = 60000,
};

struct audit {
	struct instant renewed_at; /* this node wrote the Lease; 0: never */
	struct instant due;
	bool admitted; /* the last dry run that got a verdict */
};

/* True: send *ret now; it is in the arena. */
bool audit_request(struct audit *audit, struct instant now, const struct place *place,
		   struct arena *arena, struct request *ret);
void audit_ended(struct audit *audit, const struct reply *reply);
bool audit_warns(const struct audit *audit, struct instant now);
