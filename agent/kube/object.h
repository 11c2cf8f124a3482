/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * An object named `weft` that all nodes share and any node may create. The first node wins: the API
 * server accepts only one create of a name. This module decides when to read the object and when to
 * create it. Its owner (founding.h, secret.h) encodes and decodes the content.
 *
 *   UNKNOWN --404--> ABSENT --201 or 409--> UNKNOWN --200--> KNOWN --bad content--> UNREADABLE
 *
 * and every minute from the beginning. The owner gets only what we read: even the winner reads the
 * object after creating it. A failed request changes no state, and is retried after a pause.
 */
#include "base/prng.h"
#include "kube/backoff.h"
#include "kube/reply.h"
#include "log/log.h"

#define OBJECT_NAME "weft"

enum { OBJECT_AGAIN_MS = 60 * 1000 };

struct object_kind {
	const char *name;       /* "ConfigMap" */
	const char *resource;   /* in a URL: "configmaps" */
	const char *if_deleted; /* for the log: what happens next */
	bool confidential; /* an error of the API server may quote the content: hide its text */
};

enum object_state { OBJECT_UNKNOWN, OBJECT_ABSENT, OBJECT_KNOWN, OBJECT_UNREADABLE };
enum object_asking { OBJECT_IDLE, OBJECT_READING, OBJECT_CREATING };

struct object {
	const struct object_kind *kind;
	enum object_state state;
	enum object_asking asking;
	bool fruitless;       /* it was created, by any node, but never read since */
	struct instant again; /* when to read it again */
	struct backoff backoff;
	struct trouble trouble;
	const char *namespace;
	const struct place *place;
	struct prng *prng;
	struct log *log;
};

/* All are borrowed for good. */
void object_init(struct object *object, const struct object_kind *kind, const char *namespace,
		 const struct place *place, struct prng *prng, struct log *log);

/* True: send *ret now; it is in the arena. If `asking` is CREATING, the owner adds the body. */
bool object_request(struct object *object, struct instant now, bool may_create, struct arena *arena,
		    struct request *ret);
/* True: the reply's body is the object, and the owner decodes it. */
bool object_ended(struct object *object, struct instant now, const struct reply *reply);
/* The owner cannot decode that body. `advice` says what the operator must do. */
void object_reject_content(struct object *object, const struct err *why, const char *advice);
