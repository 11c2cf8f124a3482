/* SPDX-License-Identifier: Apache-2.0 */
/* Each way to fail is a sentence: where, what happened, what to do. */
#include "kube/request.h"

#include "lib/check.h"

#define URL        "https://10.96.0.1:443"
#define TOKEN_FILE "/var/run/secrets/kubernetes.io/serviceaccount/token"
#define CA_FILE    "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt"

static const struct context context = { .url = URL, .token_file = TOKEN_FILE, .ca_file = CA_FILE };

static void check_failure(const struct reply *reply, enum failure_kind kind)
{
	struct failure failure = { 0 };

	request_explain(reply, &context, "list nodes", &failure);
	CHECK_INT(failure.kind, kind);
	CHECK_SCREEN(failure.text);
}

TEST(ends)
{
	check_failure(&(struct reply){ .end = REPLY_UNREACHABLE, .text = "Connection refused" },
		      FAILURE_UNAVAILABLE);
	check_failure(&(struct reply){ .end = REPLY_SILENT }, FAILURE_UNAVAILABLE);
	check_failure(&(struct reply){ .end = REPLY_CUT, .code = 200 }, FAILURE_UNAVAILABLE);
	check_failure(&(struct reply){ .end = REPLY_UNTRUSTED, .text = "self-signed certificate" },
		      FAILURE_IDENTITY);
	check_failure(&(struct reply){ .end = REPLY_NO_CA }, FAILURE_IDENTITY);
	check_failure(&(struct reply){ .end = REPLY_NO_JWT,
				       .text = "/t: No such file or directory" },
		      FAILURE_JWT);
	check_failure(&(struct reply){ .end = REPLY_TOO_LONG }, FAILURE_UNEXPECTED);
}

static void code(unsigned number, const char *message, enum failure_kind kind)
{
	struct reply reply = { .end = REPLY_ANSWERED, .code = number };
	char body[400];

	snprintf(body, sizeof(body), "{\"kind\":\"Status\",\"message\":\"%s\"}", message);
	reply.body = (struct bytes){ (const uint8_t *)body, strlen(body) };
	check_failure(&reply, kind);
}

TEST(codes)
{
	code(401, "Unauthorized", FAILURE_JWT);
	code(403, "nodes is forbidden", FAILURE_FORBIDDEN);
	code(429, "slow down", FAILURE_BUSY);
	code(503, "", FAILURE_BUSY);
	code(302, "", FAILURE_UNEXPECTED);
	code(404, "nothing here", FAILURE_UNEXPECTED);
	/* whatever it says, what to do still fits */
	code(403,
	     "nodes is forbidden: User \\\"system:serviceaccount:weft:weft\\\" cannot list "
	     "resource \\\"nodes\\\" in API group \\\"\\\" at the cluster scope",
	     FAILURE_FORBIDDEN);
}

TEST(an_answer_that_is_no_status)
{
	check_failure(&(struct reply){ .end = REPLY_ANSWERED,
				       .code = 502,
				       .body = { (const uint8_t *)"<html>", 6 } },
		      FAILURE_BUSY);
	check_failure(&(struct reply){ .end = REPLY_ANSWERED, .code = 204 }, FAILURE_UNEXPECTED);
}

TEST(content)
{
	struct failure failure = { 0 };
	struct err err = { 0 };

	err_set(&err, 74, "kind: expected NodeList");
	request_explain_content(&err, &context, "list nodes", &failure);
	CHECK_INT(failure.kind, FAILURE_UNEXPECTED);
	CHECK_SCREEN(failure.text);
	request_explain_size(&context, "nodes", &failure);
	CHECK_INT(failure.kind, FAILURE_UNEXPECTED);
	CHECK_SCREEN(failure.text);
}

TEST(failures_that_need_an_operator)
{
	CHECK(request_failure_is_transient(FAILURE_NONE) &&
	      request_failure_is_transient(FAILURE_UNAVAILABLE) &&
	      request_failure_is_transient(FAILURE_BUSY));
	CHECK(!request_failure_is_transient(FAILURE_IDENTITY) &&
	      !request_failure_is_transient(FAILURE_JWT) &&
	      !request_failure_is_transient(FAILURE_FORBIDDEN) &&
	      !request_failure_is_transient(FAILURE_UNEXPECTED) &&
	      !request_failure_is_transient(FAILURE_CONTENT));
}
