/* SPDX-License-Identifier: Apache-2.0 */
#include "kube/review.h"

#include <stdio.h>

#include "base/text.h"

enum { REQUEST_MS = 8000 }; /* the agent asks anew after 10 s */

static void answer_question(struct question *question, bool yes)
{
	question->state = QUESTION_ANSWERED;
	question->finding.result = yes ? WEFT__LOCAL__FINDING__RESULT__YES
				       : WEFT__LOCAL__FINDING__RESULT__NO;
}

static bool request_review(ProtobufCBinaryData token, struct arena *arena, struct request *ret)
{
	char *text = memcpy(arena_alloc(arena, token.len + 1), token.data, token.len);

	if (strlen(text) != token.len || !text_is_name(text, WEFT_TOKEN_MAX))
		return false;
	ret->method = "POST";
	ret->path = "/apis/authentication.k8s.io/v1/tokenreviews";
	ret->type = "application/json";
	ret->body = kube_review_encode(text, arena);
	return true;
}

/* The name becomes a part of the URL. */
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

bool question_request(struct question *question, const Weft__Local__Question *from,
		      struct arena *arena, struct request *ret)
{
	*question =
		(struct question){ .state = QUESTION_OPEN, .finding = WEFT__LOCAL__FINDING__INIT };
	question->finding.id = from->id;
	*ret = (struct request){ .answer_max = KUBE_ANSWER_MAX, .limit_ms = REQUEST_MS };
	if (from->token.len > 0 ? request_review(from->token, arena, ret)
				: request_node(question, from->node, arena, ret))
		return true;
	answer_question(question, false); /* no token and no Node looks like this */
	return false;
}

/* Any pod can get a token for our audience, so the account must be Weft's own. */
static void judge_review(struct question *question, const struct place *place)
{
	struct kube_review *review = &question->review;
	char account[KUBE_TEXT_MAX + 1];
	bool ours;

	snprintf(account, sizeof(account), "system:serviceaccount:%s:weft", place->namespace);
	ours = strcmp(review->user, account) == 0 && *review->node;
	answer_question(question, ours);
	if (!ours)
		return;
	question->finding.node = review->node;
	question->finding.node_uid = review->node_uid;
}

void question_ended(struct question *question, const struct reply *reply, const struct place *place,
		    struct trouble *ret_trouble)
{
	bool succeeded = reply_succeeded(reply);
	struct err err = { 0 };

	*ret_trouble = (struct trouble){ 0 };
	question->state = QUESTION_ANSWERED;
	if (*question->node && (succeeded || reply_refuses(reply, "NotFound", question->node)))
		answer_question(question, succeeded);
	else if (*question->node)
		reply_explain(reply, place, "read a Node", ret_trouble);
	else if (!succeeded)
		reply_explain_unquoted(reply, place, "review a token", ret_trouble);
	else if (kube_review_decode(reply->body, &question->review, &err) < 0)
		reply_explain_content(&err, place, "review a token", ret_trouble);
	else
		judge_review(question, place);
}
