/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Which node keeps a shared ledger (protocol.md 3.2). The Lease only avoids a contest: two holders
 * at once are safe, because each write of the ledger names what it replaces. No clock is compared
 * with another: a Lease has run out when this node has read one revision for long enough.
 * k8s_store.c runs this module, and acts on `held`.
 */
#include "core/leader/k8s_call.h"

enum {
	LEASE_READ_MS = 2000,
	LEASE_WATCHERS = 8,      /* about so many nodes read the Lease at a time */
	LEASE_MISSED_MS = 60000, /* the longest rest of a node that misses the keeper */
	LEASE_HIDDEN_MS = 30000, /* no other node has dialled this one for so long */
	LEASE_POOR_RENEW_MS = 2 * LEASE_DURATION_MS, /* a better node takes it meanwhile ... */
	LEASE_POOR_TAKE_MS = 3 * LEASE_DURATION_MS,  /* ... and another poor one does not */
};

struct lease {
	struct open_call call;
	bool held;    /* until another holder is read, however long the API server is away */
	bool current; /* the last call gave `revision` and `holder` */
	struct revision revision;
	char holder[NAME_LEN_MAX + 1];
	struct instant since;       /* that revision was first seen */
	bool taken;                 /* from another node, by the last write */
	struct instant quiet_since; /* ... whose last revision was first seen then */
	struct instant holder_since;
	struct instant answered_at;
	int64_t rest_ms;           /* from then until the next read */
	struct instant not_before; /* no attempt to take it */
	struct instant dialled_at; /* others could last reach this node */
};

void lease_run(struct core *core);
void lease_answered(struct core *core, const struct call_answer *answer);
/* Let it run out, and leave it to others for so long. */
void lease_give_up(struct core *core, int64_t ms);
struct instant lease_deadline(const struct core *core);
