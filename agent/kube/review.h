/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * One question of the keeper is one request: the review of a pod's token (protocol.md 2.1), or a
 * consistent read of one Node (3.5). This module translates both ways for kube.h, and never
 * retries. Token and name come from another node, which may lie. A token is never logged.
 */
#include "kube/reply.h"
#include "proto/local.pb-c.h"

struct question {
	enum { QUESTION_NONE, QUESTION_OPEN, QUESTION_ANSWERED } state;
	char node[KUBE_NAME_MAX + 1]; /* the one to read; empty: a review */
	struct kube_review review;
	Weft__Local__Finding finding; /* points into `review`, so the struct must not move */
};

/* True: send *ret now; it is in the arena. False: it is answered already. */
bool question_request(struct question *question, const Weft__Local__Question *from,
		      struct arena *arena, struct request *ret);
/* *ret_trouble says why the finding is FAILED. */
void question_ended(struct question *question, const struct reply *reply, const struct place *place,
		    struct trouble *ret_trouble);
