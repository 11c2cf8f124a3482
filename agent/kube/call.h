/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Carries out the agent's calls, which read or write the `weft-ledger` ConfigMap or the
 * `weft-leader` Lease (protocol.md 3.2). This module translates each call into one Kubernetes API
 * request, and translates the response back. Retrying is left to the agent. The ledger is
 * compressed with gzip, because with 5,000 nodes it would otherwise exceed the 1 MiB limit of a
 * ConfigMap.
 */
#include <time.h>

#include "base/instant.h"
#include "kube/request.h"
#include "proto/local.pb-c.h"

/* The timeout for a call's HTTP request. The agent gives up on a call after 5 s. We give up
 * slightly earlier, so that it receives our description of the failure while it is still
 * waiting. */
enum { CALL_REQUEST_MS = 4500 };

struct kube_call {
	uint64_t id;
	Weft__Local__Call__Type type;
	uint32_t stored_bytes;
};

bool call_is_of_lease(Weft__Local__Call__Type type);
bool call_is_valid(const Weft__Local__Call *call);
bool call_writes(const struct kube_call *call);
struct bytes call_compress_value(ProtobufCBinaryData value, struct arena *arena);
/* Decompresses a stored ledger. Returns an empty value if the data is corrupt or too long. */
ProtobufCBinaryData call_expand_value(struct bytes stored, struct arena *arena);
/* Translates the agent's call into a Kubernetes API request, allocated in the arena. Returns false
 * if the call has an unknown type or an oversized ledger; the agent then gets no answer. */
bool call_request(struct kube_call *call, const Weft__Local__Call *from,
		  const struct context *context, struct timespec wall, struct arena *arena,
		  struct request *ret);
/* Converts the API server's response into a message for the agent, allocated in the arena. */
Weft__Local__Called *call_ended(const struct kube_call *call, const struct reply *reply,
				const struct context *context, struct arena *arena);

/*
 * A "question" is the leader's request to verify another node's service account token (protocol.md
 * 2.1), or to check directly with the API server whether a Node still exists (3.5). Each becomes
 * one API request and is never retried here. The token and the Node's name come from another node
 * and are untrusted. Tokens are never logged.
 */

struct question {
	enum { QUESTION_NONE, QUESTION_OPEN, QUESTION_ANSWERED } state;
	char node[KUBE_NAME_MAX + 1]; /* the Node to read; empty for a TokenReview */
	struct k8s_review review;
	/* The result for the agent. It points into `review`, so this struct must not be moved. */
	Weft__Local__Finding finding;
};

/* Builds the question's API request in the arena. If the token or the Node's name is malformed, it
 * records the answer "no" instead, and returns false. */
bool call_question_request(struct question *question, const Weft__Local__Question *from,
			   struct arena *arena, struct request *ret);
/* Converts the response to a token review or Node lookup into the result for the agent,
 * question->finding. If that result is FAILED, *ret_failure says why. */
void call_question_ended(struct question *question, const struct reply *reply,
			 const struct context *context, struct failure *ret_failure);
