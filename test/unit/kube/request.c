/* SPDX-License-Identifier: Apache-2.0 */
/* Each way to fail is a sentence: where, what happened, what to do. */
#include "kube/request.h"

#include "lib/check.h"

#define URL        "https://10.96.0.1:443"
#define SERVER     "the API server at " URL
#define TOKEN_FILE "/var/run/secrets/kubernetes.io/serviceaccount/token"
#define CA_FILE    "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt"

static const struct context context = { .url = URL, .token_file = TOKEN_FILE, .ca_file = CA_FILE };

static void sentence(const struct reply *reply, enum failure_kind kind, const char *expected)
{
	struct failure failure = { 0 };

	request_explain(reply, &context, "list nodes", &failure);
	CHECK_INT(failure.kind, kind);
	CHECK_STR(failure.text, expected);
}

TEST(ends)
{
	sentence(&(struct reply){ .end = REPLY_UNREACHABLE, .text = "Connection refused" },
		 FAILURE_UNAVAILABLE,
		 SERVER " cannot be reached (Connection refused) -> does it run, and does "
			"kube-proxy run on this node?");
	sentence(&(struct reply){ .end = REPLY_SILENT }, FAILURE_UNAVAILABLE,
		 SERVER " does not answer in time when asked to list nodes -> does it run, and "
			"does kube-proxy run on this node?");
	sentence(&(struct reply){ .end = REPLY_CUT, .code = 200 }, FAILURE_UNAVAILABLE,
		 SERVER " breaks off its answer when asked to list nodes -> does it keep "
			"restarting?");
	sentence(&(struct reply){ .end = REPLY_UNTRUSTED, .text = "self-signed certificate" },
		 FAILURE_IDENTITY,
		 SERVER " has a certificate that " CA_FILE
			" does not verify (self-signed certificate) -> is it the "
			"API server of this cluster?");
	sentence(&(struct reply){ .end = REPLY_NO_CA }, FAILURE_IDENTITY,
		 CA_FILE " has no certificate to check " SERVER " with -> mount the "
			 "service account's");
	sentence(&(struct reply){ .end = REPLY_NO_TOKEN, .text = "/t: No such file or directory" },
		 FAILURE_TOKEN,
		 "there is no token for " SERVER ": /t: No such file or directory -> mount "
		 "the service account's");
	sentence(&(struct reply){ .end = REPLY_TOO_LONG }, FAILURE_UNEXPECTED,
		 SERVER " answers more than 16 MB when asked to list "
			"nodes -> is it an API server?");
}

static void code(unsigned number, const char *message, enum failure_kind kind, const char *expected)
{
	struct reply reply = { .end = REPLY_ANSWERED, .code = number };
	char body[400];

	snprintf(body, sizeof(body), "{\"kind\":\"Status\",\"message\":\"%s\"}", message);
	reply.body = (struct bytes){ (const uint8_t *)body, strlen(body) };
	sentence(&reply, kind, expected);
}

TEST(codes)
{
	code(401, "Unauthorized", FAILURE_TOKEN,
	     SERVER " does not accept the token in " TOKEN_FILE " (401) -> is the service account "
		    "still there?");
	code(403, "nodes is forbidden", FAILURE_FORBIDDEN,
	     SERVER
	     " forbids us to list nodes (403: nodes is forbidden) -> if this persists, apply "
	     "the manifest of this version of Weft");
	code(429, "slow down", FAILURE_BUSY,
	     SERVER " cannot list nodes now (429: slow down) -> its log says why");
	code(503, "", FAILURE_BUSY, SERVER " cannot list nodes now (503) -> its log says why");
	code(302, "", FAILURE_UNEXPECTED,
	     SERVER
	     " answers with a redirect (302), which weft-kube does not follow -> --api-server must "
	     "name the API server itself");
	code(404, "nothing here", FAILURE_UNEXPECTED,
	     SERVER
	     " does not list nodes (404: nothing here) -> is all of Weft's manifest applied?");
	/* whatever it says, what to do still fits */
	code(403,
	     "nodes is forbidden: User \\\"system:serviceaccount:weft:weft\\\" cannot list "
	     "resource \\\"nodes\\\" in API group \\\"\\\" at the cluster scope",
	     FAILURE_FORBIDDEN,
	     SERVER
	     " forbids us to list nodes (403: nodes is forbidden: User "
	     "\"system:serviceaccount:weft:weft\" cannot list resource ..) -> if this persists, "
	     "apply the manifest of this version of Weft");
}

TEST(an_answer_that_is_no_status)
{
	sentence(&(struct reply){ .end = REPLY_ANSWERED,
				  .code = 502,
				  .body = { (const uint8_t *)"<html>", 6 } },
		 FAILURE_BUSY, SERVER " cannot list nodes now (502) -> its log says why");
	sentence(&(struct reply){ .end = REPLY_ANSWERED, .code = 204 }, FAILURE_UNEXPECTED,
		 SERVER " does not list nodes (204) -> is it an API server?");
}

TEST(content)
{
	struct failure failure = { 0 };
	struct err err = { 0 };

	err_set(&err, 74, "kind: expected NodeList");
	request_explain_content(&err, &context, "list nodes", &failure);
	CHECK_INT(failure.kind, FAILURE_UNEXPECTED);
	CHECK_STR(failure.text,
		  SERVER ", asked to list nodes, gives an answer that cannot be read: kind: "
			 "expected NodeList -> is it an API server?");
	request_explain_size(&context, "nodes", &failure);
	CHECK_INT(failure.kind, FAILURE_UNEXPECTED);
	CHECK(strstr(failure.text, "has more than 16384 nodes"));
}

TEST(failures_that_need_an_operator)
{
	CHECK(request_failure_is_transient(FAILURE_NONE) &&
	      request_failure_is_transient(FAILURE_UNAVAILABLE) &&
	      request_failure_is_transient(FAILURE_BUSY));
	CHECK(!request_failure_is_transient(FAILURE_IDENTITY) &&
	      !request_failure_is_transient(FAILURE_TOKEN) &&
	      !request_failure_is_transient(FAILURE_FORBIDDEN) &&
	      !request_failure_is_transient(FAILURE_UNEXPECTED) &&
	      !request_failure_is_transient(FAILURE_CONTENT));
}
