/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The messages for cluster-wide queries (protocol.md 2.16), included by message.h. */
#include "core/api/types.h"

/* The size limit of one node's answer, and the most answers in one message. */
enum { QUERY_BODY_MAX = 8192, QUERY_ANSWERS_MAX = 64 };

/* These values are part of the wire protocol. */
enum query_topic { QUERY_OF_STATE = 1, QUERY_OF_EVENTS, QUERY_OF_CLIENTS, QUERY_OF_FLOWS };

struct query_id {
	struct uid asker;
	uint64_t nonce;  /* the random number that identifies the asker's agent process */
	uint64_t number; /* counts the queries that this process has started */
};

struct query_question {
	struct query_id id;
	uint64_t epoch; /* the ledger version in which the asker joined the cluster */
	uint32_t topic; /* an enum query_topic; unknown topics are forwarded too */
	/* For QUERY_OF_FLOWS: recorded flows are fetched in chunks, and this is the byte offset of
	 * the requested chunk. */
	uint32_t offset;
	bool routine; /* a background query, for which no user is waiting */
	bool unicast; /* meant only for the receiver, and not forwarded */
	struct signature signature;
};

struct query_answer {
	struct uid uid;
	uint64_t epoch;
	struct bytes body; /* the encoded answer, which only the asker decodes */
	struct signature signature;
};

struct query_answers {
	struct query_id id;
	size_t n;
	const struct query_answer *items;
};
