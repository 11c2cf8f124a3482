/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * One call of the agent (protocol.md 3.2) is one request about the ConfigMap `weft-ledger` or the
 * Lease `weft-leader`. This module translates both ways for kube.h. It never retries: the agent
 * decides. The value is stored with gzip, because 5,000 nodes would not fit into 1 MiB otherwise.
 */
#include <time.h>

#include "base/instant.h"
#include "kube/request.h"
#include "proto/local.pb-c.h"

enum { CALL_REQUEST_MS = 4500 }; /* below the agent's 5 s, so that the agent learns the reason */

struct kube_call {
	uint64_t id;
	Weft__Local__Call__Type type;
	uint32_t stored_bytes;
};

bool call_is_of_lease(Weft__Local__Call__Type type);
bool call_is_valid(const Weft__Local__Call *call);
bool call_writes(const struct kube_call *call);
struct bytes call_compress_value(ProtobufCBinaryData value, struct arena *arena);
/* Returns an empty value if the data is damaged or too long. */
ProtobufCBinaryData call_expand_value(struct bytes stored, struct arena *arena);
/* Builds the request in the arena. Returns false for an invalid call, which gets no answer. */
bool call_request(struct kube_call *call, const Weft__Local__Call *from,
		  const struct context *context, struct timespec wall, struct arena *arena,
		  struct request *ret);
/* The answer for the agent, in the arena. */
Weft__Local__Called *call_ended(const struct kube_call *call, const struct reply *reply,
				const struct context *context, struct arena *arena);

/*
 * One question of the leader is one request: the review of a pod's token (protocol.md 2.1), or a
 * consistent read of one Node (3.5). This module translates both ways for kube.h, and never
 * retries. Token and name come from another node, which may lie. A token is never logged.
 */

struct question {
	enum { QUESTION_NONE, QUESTION_OPEN, QUESTION_ANSWERED } state;
	char node[KUBE_NAME_MAX + 1]; /* the Node to read; empty for a TokenReview */
	struct k8s_review review;
	Weft__Local__Finding finding; /* points into `review`, so the struct must not move */
};

/* Builds the request in the arena. Returns false if the question is answered without a request. */
bool call_question_request(struct question *question, const Weft__Local__Question *from,
			   struct arena *arena, struct request *ret);
/* *ret_failure says why the finding is FAILED. */
void call_question_ended(struct question *question, const struct reply *reply,
			 const struct context *context, struct failure *ret_failure);
