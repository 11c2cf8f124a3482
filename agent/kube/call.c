/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Builds the Kubernetes API requests that weft-kube makes for the agent's calls and questions, and
 * translates the responses.
 */
#include "base/text.h"
#include "kube/call.h"

#define ZLIB_CONST
#include <zlib.h>
#include <stdio.h>

#define TYPE(name) WEFT__LOCAL__CALL__TYPE__##name

enum { GZIP = MAX_WBITS + 16 };

static const char *const purposes[] = {
	[TYPE(READ_HEAD)] = "read the ConfigMap " KUBE_LEDGER,
	[TYPE(READ_LEDGER)] = "read the ConfigMap " KUBE_LEDGER,
	[TYPE(WRITE_LEDGER)] = "write the ConfigMap " KUBE_LEDGER,
	[TYPE(READ_LEASE)] = "read the Lease " KUBE_LEASE,
	[TYPE(WRITE_LEASE)] = "write the Lease " KUBE_LEASE,
};

bool call_is_of_lease(Weft__Local__Call__Type type)
{
	return type == TYPE(READ_LEASE) || type == TYPE(WRITE_LEASE);
}

bool call_writes(const struct kube_call *call)
{
	return call->type == TYPE(WRITE_LEDGER) || call->type == TYPE(WRITE_LEASE);
}

/* Checks the call's type and the size of its ledger. Readers decompress at most WEFT_LEDGER_MAX
 * bytes, so if we stored a larger ledger, no node could read it back. */
bool call_is_valid(const Weft__Local__Call *call)
{
	return call->type >= TYPE(READ_HEAD) && call->type <= TYPE(WRITE_LEASE) &&
	       call->value.len <= WEFT_LEDGER_MAX;
}

static const char *object_name(const struct kube_call *call)
{
	return call_is_of_lease(call->type) ? KUBE_LEASE : KUBE_LEDGER;
}

/* ---- gzip compression of the ledger */

struct bytes call_compress_value(ProtobufCBinaryData value, struct arena *arena)
{
	z_stream z = { .next_in = value.data, .avail_in = (uInt)value.len };
	uint8_t *data;

	if (deflateInit2(&z, Z_BEST_SPEED, Z_DEFLATED, GZIP, MAX_MEM_LEVEL, Z_DEFAULT_STRATEGY))
		abort();
	z.avail_out = (uInt)deflateBound(&z, value.len);
	z.next_out = data = arena_alloc(arena, z.avail_out);
	if (deflate(&z, Z_FINISH) != Z_STREAM_END)
		abort();
	deflateEnd(&z);
	return (struct bytes){ data, z.total_out };
}

ProtobufCBinaryData call_expand_value(struct bytes stored, struct arena *arena)
{
	ProtobufCBinaryData value = { .data = arena_alloc(arena, WEFT_LEDGER_MAX) };
	z_stream z = { .next_in = stored.data,
		       .avail_in = (uInt)stored.len,
		       .next_out = value.data,
		       .avail_out = WEFT_LEDGER_MAX };

	if (inflateInit2(&z, GZIP) != Z_OK)
		abort();
	if (inflate(&z, Z_FINISH) == Z_STREAM_END)
		value.len = z.total_out;
	inflateEnd(&z);
	return value;
}

/* ---- building the API request for the ledger or the Lease */

static const char *encode_object(struct kube_call *call, const Weft__Local__Call *from,
				 const struct context *context, struct timespec wall,
				 struct arena *arena)
{
	char second[32];
	struct tm utc;

	if (call->type == TYPE(WRITE_LEDGER)) {
		struct bytes value = call_compress_value(from->value, arena);

		call->stored_bytes = (uint32_t)value.len;
		return k8s_ledger_encode(context->namespace, from->replaces, from->head, value,
					 arena);
	}
	strftime(second, sizeof(second), "%Y-%m-%dT%H:%M:%S", gmtime_r(&wall.tv_sec, &utc));
	return k8s_lease_encode(context->namespace, from->replaces, context->node,
				arena_printf(arena, "%s.%06ldZ", second, wall.tv_nsec / 1000),
				arena);
}

bool call_request(struct kube_call *call, const Weft__Local__Call *from,
		  const struct context *context, struct timespec wall, struct arena *arena,
		  struct request *ret)
{
	if (!call_is_valid(from))
		return false;
	*call = (struct kube_call){ .id = from->id, .type = from->type };
	*ret = (struct request){
		.method = "GET",
		.path = arena_printf(arena,
				     call_is_of_lease(call->type)
					     ? "/apis/coordination.k8s.io/v1/namespaces/%s/leases"
					     : "/api/v1/namespaces/%s/configmaps",
				     context->namespace),
		.metadata_only = call_writes(call) || call->type == TYPE(READ_HEAD),
		.answer_max = KUBE_ANSWER_MAX,
		.limit_ms = CALL_REQUEST_MS,
	};
	if (call_writes(call)) {
		/* `replaces` is the resourceVersion that the agent expects to overwrite, or empty
		 * if the object should not exist yet. In that case we use POST, which fails if
		 * another node has just created the object. A PUT without a resourceVersion would
		 * overwrite that node's data. */
		ret->method = *from->replaces ? "PUT" : "POST";
		ret->type = "application/json";
		ret->body = encode_object(call, from, context, wall, arena);
	}
	if (!call_writes(call) || *from->replaces)
		ret->path = arena_printf(arena, "%s/%s%s", ret->path, object_name(call),
					 call->type == TYPE(READ_HEAD) ? "?resourceVersion=0" : "");
	return true;
}

/* ---- translating the API server's response for the agent */

static bool has_changed(const struct kube_call *call, const struct reply *reply)
{
	return request_was_refused(reply, "Conflict", object_name(call)) ||
	       request_was_refused(reply, "AlreadyExists", object_name(call)) ||
	       request_was_refused(reply, "NotFound", object_name(call));
}

Weft__Local__Called *call_ended(const struct kube_call *call, const struct reply *reply,
				const struct context *context, struct arena *arena)
{
	struct k8s_stored *stored = arena_alloc(arena, sizeof(*stored));
	struct failure *failure = arena_alloc(arena, sizeof(*failure));
	Weft__Local__Called *to = arena_alloc(arena, sizeof(*to));
	struct err err = { 0 };

	weft__local__called__init(to);
	to->id = call->id;
	to->type = call->type;
	to->stored_bytes = call->stored_bytes;
	to->text = failure->text;
	if (call_writes(call) && has_changed(call, reply)) {
		to->result = WEFT__LOCAL__CALLED__RESULT__CHANGED;
	} else if (request_was_refused(reply, "NotFound", object_name(call))) {
		to->result = WEFT__LOCAL__CALLED__RESULT__DONE;
	} else if (!request_succeeded(reply)) {
		request_explain(reply, context, purposes[call->type], failure);
	} else if (k8s_stored_decode(reply->body, arena, stored, &err) < 0) {
		request_explain_content(&err, context, purposes[call->type], failure);
	} else {
		to->result = WEFT__LOCAL__CALLED__RESULT__DONE;
		to->revision = stored->version;
		to->head = stored->head;
		to->holder = stored->holder;
		if (call->type == TYPE(READ_LEDGER))
			to->value = call_expand_value(stored->value, arena);
	}
	/* The error text has the form "fact -> advice". Send only the fact, because the agent adds
	 * its own advice. */
	failure->text[failure->fact_len] = '\0';
	return to;
}

/* ---- verifying tokens and looking up Nodes */

/* The timeout for a token review or Node lookup. The agent repeats an unanswered question after 10
 * s, and our first request should have ended by then. */
enum { REVIEW_MS = 8000 };

static void answer_question(struct question *question, bool yes)
{
	question->state = QUESTION_ANSWERED;
	question->finding.result = yes ? WEFT__LOCAL__FINDING__RESULT__YES
				       : WEFT__LOCAL__FINDING__RESULT__NO;
}

static bool request_review(ProtobufCBinaryData jwt, struct arena *arena, struct request *ret)
{
	char *text = memcpy(arena_alloc(arena, jwt.len + 1), jwt.data, jwt.len);

	if (strlen(text) != jwt.len || !text_is_name(text, WEFT_JWT_MAX))
		return false;
	ret->method = "POST";
	ret->path = "/apis/authentication.k8s.io/v1/tokenreviews";
	ret->type = "application/json";
	ret->body = k8s_review_encode(text, arena);
	return true;
}

/* Builds the request that checks whether a Node exists. The name comes from another node and
 * becomes part of the URL, so we validate it: a name with "../" could address a different
 * object. */
static bool request_node(struct question *question, const char *name, struct arena *arena,
			 struct request *ret)
{
	if (*name == '.' ||
	    text_parse_word(name, question->node, KUBE_NAME_MAX, TEXT_SMALL "-.", "", NULL) < 0)
		return false;
	ret->method = "GET";
	ret->path = arena_printf(arena, "/api/v1/nodes/%s", name);
	ret->metadata_only = true;
	return true;
}

bool call_question_request(struct question *question, const Weft__Local__Question *from,
			   struct arena *arena, struct request *ret)
{
	*question =
		(struct question){ .state = QUESTION_OPEN, .finding = WEFT__LOCAL__FINDING__INIT };
	question->finding.id = from->id;
	*ret = (struct request){ .answer_max = KUBE_ANSWER_MAX, .limit_ms = REVIEW_MS };
	if (from->jwt.len > 0 ? request_review(from->jwt, arena, ret)
			      : request_node(question, from->node, arena, ret))
		return true;
	answer_question(question, false); /* The token or the name is malformed. */
	return false;
}

/* Accepts the token only if it belongs to Weft's service account. Checking the audience is not
 * enough, because any pod can request a token with the audience "weft". */
static void check_review(struct question *question, const struct context *context)
{
	struct k8s_review *review = &question->review;
	char account[KUBE_TEXT_MAX + 1];
	bool ours;

	snprintf(account, sizeof(account), "system:serviceaccount:%s:weft", context->namespace);
	ours = strcmp(review->user, account) == 0 && *review->node;
	answer_question(question, ours);
	if (!ours)
		return;
	question->finding.node = review->node;
	question->finding.node_uid = review->node_uid;
}

void call_question_ended(struct question *question, const struct reply *reply,
			 const struct context *context, struct failure *ret_failure)
{
	bool succeeded = request_succeeded(reply);
	struct err err = { 0 };

	*ret_failure = (struct failure){ 0 };
	question->state = QUESTION_ANSWERED;
	if (*question->node &&
	    (succeeded || request_was_refused(reply, "NotFound", question->node)))
		answer_question(question, succeeded);
	else if (*question->node)
		request_explain(reply, context, "read a Node", ret_failure);
	else if (!succeeded)
		request_explain_unquoted(reply, context, "review a token", ret_failure);
	else if (k8s_review_decode(reply->body, &question->review, &err) < 0)
		request_explain_content(&err, context, "review a token", ret_failure);
	else
		check_review(question, context);
}
