/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * One call of the agent (protocol.md 3.2) is one request about the ConfigMap `weft-ledger` or the
 * Lease `weft-keeper`. This module translates both ways for kube.h. It never retries: the agent
 * decides. The value is stored with gzip, because 5,000 nodes would not fit into 1 MiB otherwise.
 */
#include <time.h>

#include "kube/reply.h"
#include "proto/local.pb-c.h"

struct kube_call {
	uint64_t id;
	Weft__Local__Call__Type type;
	uint32_t stored_bytes;
};

bool call_is_of_lease(Weft__Local__Call__Type type);
/* True: send *ret now; it is in the arena. False: the call is invalid, and gets no answer. */
bool call_request(struct kube_call *call, const Weft__Local__Call *from, const struct place *place,
		  struct timespec wall, struct arena *arena, struct request *ret);
/* The answer for the agent, in the arena. */
Weft__Local__Called *call_ended(const struct kube_call *call, const struct reply *reply,
				const struct place *place, struct arena *arena);
