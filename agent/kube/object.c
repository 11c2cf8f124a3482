/* SPDX-License-Identifier: Apache-2.0 */
#include "kube/object.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/moves.h"

enum { REQUEST_MS = 15 * 1000, PURPOSE_MAX = 40 };

static const unsigned may_become[] = {
	[OBJECT_UNKNOWN] = MAY(OBJECT_ABSENT) | MAY(OBJECT_KNOWN),
	[OBJECT_ABSENT] = MAY(OBJECT_ABSENT) | MAY(OBJECT_KNOWN) | MAY(OBJECT_UNKNOWN),
	[OBJECT_KNOWN] = MAY(OBJECT_ABSENT) | MAY(OBJECT_KNOWN) | MAY(OBJECT_UNREADABLE),
	[OBJECT_UNREADABLE] = MAY(OBJECT_ABSENT) | MAY(OBJECT_KNOWN),
};

static void object_move(struct object *object, enum object_state next)
{
	STATE_MOVE(may_become, object->state, next);
}

void object_init(struct object *object, const struct object_kind *kind, const char *namespace,
		 const struct place *place, struct prng *prng, struct log *log)
{
	*object = (struct object){
		.kind = kind,
		.namespace = namespace,
		.place = place,
		.prng = prng,
		.log = log,
	};
}

/* ---- what to ask */

bool object_request(struct object *object, struct instant now, bool may_create, struct arena *arena,
		    struct request *ret)
{
	if (object->asking != OBJECT_IDLE || !backoff_over(&object->backoff, now))
		return false;
	*ret = (struct request){ .answer_max = KUBE_ANSWER_MAX, .limit_ms = REQUEST_MS };
	if (object->state == OBJECT_UNKNOWN || instant_reached(now, object->again)) {
		object->asking = OBJECT_READING;
		ret->method = "GET";
	} else if (object->state == OBJECT_ABSENT && may_create) {
		object->asking = OBJECT_CREATING;
		ret->method = "POST";
		ret->type = "application/json";
	} else {
		return false;
	}
	ret->path = arena_printf(arena, "/api/v1/namespaces/%s/%s%s", object->namespace,
				 object->kind->resource,
				 object->asking == OBJECT_READING ? "/" OBJECT_NAME : "");
	assert(ret->path);
	return true;
}

/* ---- what the API server answers */

static void object_answered(struct object *object, struct instant now, enum object_state state)
{
	object_move(object, state);
	object->trouble = (struct trouble){ 0 };
	if (!object->fruitless)
		backoff_reset(&object->backoff);
	object->again = instant_add_ms(now, prng_jitter_ms(object->prng, OBJECT_AGAIN_MS, 10));
}

static void object_failed(struct object *object, struct instant now, const struct reply *reply)
{
	char purpose[PURPOSE_MAX];

	snprintf(purpose, sizeof(purpose), "%s the %s " OBJECT_NAME,
		 object->asking == OBJECT_CREATING ? "create" : "read", object->kind->name);
	if (object->kind->confidential)
		reply_explain_unquoted(reply, object->place, purpose, &object->trouble);
	else
		reply_explain(reply, object->place, purpose, &object->trouble);
	backoff_fail(&object->backoff, object->prng, now, reply->retry_after_ms);
}

static bool read_ended(struct object *object, struct instant now, const struct reply *reply)
{
	if (reply->end == REPLY_ANSWERED && reply->code == 200) {
		object->fruitless = false;
		object_answered(object, now, OBJECT_KNOWN);
		return true;
	}
	if (reply->end != REPLY_ANSWERED || reply->code != 404) {
		object_failed(object, now, reply);
		return false;
	}
	if (object->state == OBJECT_KNOWN)
		log_line(object->log, LOG_WARN, "%s %s/" OBJECT_NAME " was deleted -> %s",
			 object->kind->name, object->namespace, object->kind->if_deleted);
	object_answered(object, now, OBJECT_ABSENT);
	/* Somebody deletes it at once: pause before we create it again. */
	if (object->fruitless)
		backoff_fail(&object->backoff, object->prng, now, 0);
	return false;
}

/* 409 alone proves nothing: a full quota is a conflict, too. */
static bool object_exists(const struct reply *reply)
{
	struct kube_status status;

	return reply->code == 201 ||
	       (reply->code == 409 && kube_status_decode(reply->body, &status, NULL) == 0 &&
		strcmp(status.reason, "AlreadyExists") == 0);
}

static void create_ended(struct object *object, struct instant now, const struct reply *reply)
{
	if (reply->end != REPLY_ANSWERED || !object_exists(reply)) {
		object_failed(object, now, reply);
		return;
	}
	log_line(object->log, LOG_INFO, "%s %s/" OBJECT_NAME " %s", object->kind->name,
		 object->namespace,
		 reply->code == 201 ? "created -> read back"
				    : "was created by another node first -> read");
	object_answered(object, now, OBJECT_UNKNOWN);
	object->fruitless = true;
}

bool object_ended(struct object *object, struct instant now, const struct reply *reply)
{
	bool has_content = false;

	assert(object->asking != OBJECT_IDLE);
	if (object->asking == OBJECT_READING)
		has_content = read_ended(object, now, reply);
	else
		create_ended(object, now, reply);
	object->asking = OBJECT_IDLE;
	return has_content;
}

void object_reject_content(struct object *object, const struct err *why, const char *advice)
{
	object_move(object, OBJECT_UNREADABLE);
	object->trouble.kind = TROUBLE_CONTENT;
	snprintf(object->trouble.text, sizeof(object->trouble.text),
		 "%s %s/" OBJECT_NAME " at %.60s: %.80s -> %s", object->kind->name,
		 object->namespace, object->place->url, why->text, advice);
}
