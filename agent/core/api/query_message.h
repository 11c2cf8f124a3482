/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The part of message.h that is about queries (protocol.md 2.16). */
#include "core/api/types.h"

enum { QUERY_BODY_MAX = 8192, QUERY_ANSWERS_MAX = 64 /* in one frame */ };

/* The protocol's numbers. */
enum query_topic { QUERY_OF_STATE = 1, QUERY_OF_EVENTS, QUERY_OF_CLIENTS, QUERY_OF_FLOWS };

struct query_id {
	struct uid asker;
	uint64_t nonce;  /* of its record */
	uint64_t number; /* counts the questions of that process */
};

struct query_question {
	struct query_id id;
	uint64_t epoch;  /* of the asker's row */
	uint32_t topic;  /* enum query_topic; an unknown topic is relayed too */
	uint32_t offset; /* FLOWS: the first byte of the recording that is wanted */
	bool routine;    /* no person waits for it */
	bool unicast;    /* for the receiver alone */
	struct signature signature;
};

struct query_answer {
	struct uid uid;
	uint64_t epoch;
	struct bytes body; /* as signed; only the asker decodes it */
	struct signature signature;
};

struct query_answers {
	struct query_id id;
	size_t n;
	const struct query_answer *items;
};
