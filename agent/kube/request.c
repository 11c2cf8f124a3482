/* SPDX-License-Identifier: Apache-2.0 */
/* Explains failed requests to the operator, and computes the backoff (request.h). */
#include "kube/request.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

enum { URL_MAX = 100, DETAIL_MAX = 100 };

__attribute__((format(printf, 4, 5))) static void set_failure(struct failure *ret,
							      enum failure_kind kind,
							      const char *advice,
							      const char *format, ...)
{
	va_list args;

	ret->kind = kind;
	va_start(args, format);
	vsnprintf(ret->text, sizeof(ret->text), format, args);
	va_end(args);
	ret->fact_len = strlen(ret->text);
	snprintf(ret->text + ret->fact_len, sizeof(ret->text) - ret->fact_len, " -> %s", advice);
}

bool request_was_refused(const struct reply *reply, const char *reason, const char *name)
{
	struct k8s_status status;

	return reply->end == REPLY_ANSWERED && reply->code >= 400 &&
	       k8s_status_decode(reply->body, &status, NULL) == 0 &&
	       strcmp(status.reason, reason) == 0 && strcmp(status.name, name) == 0;
}

bool request_succeeded(const struct reply *reply)
{
	return reply->end == REPLY_ANSWERED && (reply->code == 200 || reply->code == 201);
}

/* Skips the long introduction that the API server puts before an admission policy's message. */
static const char *gist_of(const char *message)
{
	static const char mark[] = "denied request: ";
	const char *at = strstr(message, mark);

	return at ? at + strlen(mark) : message;
}

static void name_server(const struct context *context, char ret[static URL_MAX])
{
	snprintf(ret, URL_MAX, "the API server at %.80s", context->url);
}

void request_explain_status(const struct k8s_status *status, const struct context *context,
			    const char *what, struct failure *ret)
{
	const char *gist = gist_of(status->message), *sep = *gist ? ": " : "";
	char url[URL_MAX], detail[DETAIL_MAX];

	name_server(context, url);
	/* Truncate the server's message, so that our advice still fits after it. */
	snprintf(detail, sizeof(detail), "%u%s%.80s%s", status->code, sep, gist,
		 strlen(gist) > 80 ? ".." : "");
	if (status->code == 401)
		set_failure(ret, FAILURE_JWT, "is the service account still there?",
			    "%s does not accept the token in %.70s (401)", url,
			    context->token_file);
	else if (status->code == 403)
		set_failure(ret, FAILURE_FORBIDDEN,
			    "if this persists, apply the manifest of this version of Weft",
			    "%s forbids us to %s (%s)", url, what, detail);
	else if (status->code == 429 || status->code >= 500)
		set_failure(ret, FAILURE_BUSY, "its log says why", "%s cannot %s now (%s)", url,
			    what, detail);
	else if (status->code >= 300 && status->code < 400)
		set_failure(ret, FAILURE_UNEXPECTED,
			    "--api-server must point to the API server "
			    "itself",
			    "%s answers with a redirect (%u), which weft-kube does not follow", url,
			    status->code);
	else
		set_failure(ret, FAILURE_UNEXPECTED,
			    *status->message ? "is all of Weft's manifest applied?"
					     : "is it an API server?",
			    "%s failed to %s (%s)", url, what, detail);
}

void request_explain(const struct reply *reply, const struct context *context, const char *what,
		     struct failure *ret)
{
	struct k8s_status status;
	char url[URL_MAX];

	name_server(context, url);
	switch (reply->end) {
	case REPLY_ANSWERED:
		/* The API server describes an error in a JSON Status object. If a proxy or another
		 * web server has answered, there is none, and we report only the HTTP code. */
		if (k8s_status_decode(reply->body, &status, NULL) < 0)
			status = (struct k8s_status){ 0 };
		status.code = reply->code;
		request_explain_status(&status, context, what, ret);
		return;
	case REPLY_UNREACHABLE:
		set_failure(ret, FAILURE_UNAVAILABLE,
			    "check it, and this node's kube-proxy and default route",
			    "%s cannot be reached (%.60s)", url, reply->text);
		return;
	case REPLY_UNTRUSTED:
		set_failure(ret, FAILURE_IDENTITY, "is it the API server of this cluster?",
			    "%s has a certificate that %.60s does not verify (%.80s)", url,
			    context->ca_file, reply->text);
		return;
	case REPLY_NO_JWT:
		set_failure(ret, FAILURE_JWT, "mount the service account's credentials",
			    "there is no token for %s: %.90s", url, reply->text);
		return;
	case REPLY_NO_CA:
		set_failure(ret, FAILURE_IDENTITY, "mount the service account's credentials",
			    "%.90s has no certificate to check %s with", context->ca_file, url);
		return;
	case REPLY_SILENT:
		set_failure(ret, FAILURE_UNAVAILABLE,
			    "check that it and this node's kube-proxy are running",
			    "%s does not answer in time when asked to %s", url, what);
		return;
	case REPLY_CUT:
	case REPLY_STOPPED:
		set_failure(ret, FAILURE_UNAVAILABLE, "does it keep restarting?",
			    "%s breaks off its answer when asked to %s", url, what);
		return;
	case REPLY_TOO_LONG:
		set_failure(ret, FAILURE_UNEXPECTED, "is it an API server?",
			    "%s returns more than %d MB when asked to %s", url,
			    KUBE_ANSWER_MAX >> 20, what);
		return;
	}
}

void request_explain_unquoted(const struct reply *reply, const struct context *context,
			      const char *what, struct failure *ret)
{
	struct k8s_status status = { .code = reply->code,
				     .message = "text hidden, it may quote the secret" };

	if (reply->end == REPLY_ANSWERED)
		request_explain_status(&status, context, what, ret);
	else
		request_explain(reply, context, what, ret);
}

void request_explain_content(const struct err *err, const struct context *context, const char *what,
			     struct failure *ret)
{
	set_failure(ret, FAILURE_UNEXPECTED, "is it an API server?",
		    "the API server at %.80s, asked to %s, sent an unreadable answer: %.70s",
		    context->url, what, err->text);
}

void request_explain_size(const struct context *context, const char *plural, struct failure *ret)
{
	set_failure(
		ret, FAILURE_UNEXPECTED, "their updates are ignored",
		"the API server at %.80s has more than %d %s, which is more than Weft can serve",
		context->url, KUBE_LIST_MAX, plural);
}

bool request_failure_is_transient(enum failure_kind kind)
{
	return kind == FAILURE_NONE || kind == FAILURE_UNAVAILABLE || kind == FAILURE_BUSY;
}

/* ---- when to retry */

static int64_t base_ms(unsigned failures)
{
	int64_t ms = BACKOFF_MIN_MS;

	for (unsigned i = 0; i < failures && ms < BACKOFF_MAX_MS; i++)
		ms *= 2;
	return ms < BACKOFF_MAX_MS ? ms : BACKOFF_MAX_MS;
}

void request_backoff_fail(struct backoff *backoff, struct prng *prng, struct instant now,
			  int64_t asked_ms)
{
	int64_t ms = base_ms(backoff->failures);

	backoff->failures++;
	ms -= (int64_t)prng_below(prng, (uint64_t)ms / 2 + 1);
	asked_ms = asked_ms < BACKOFF_ASKED_MAX_MS ? asked_ms : BACKOFF_ASKED_MAX_MS;
	if (ms < asked_ms)
		ms = asked_ms + (int64_t)prng_below(prng, (uint64_t)asked_ms / 4 + 1);
	backoff->due = instant_add_ms(now, ms);
}

void request_backoff_reset(struct backoff *backoff)
{
	*backoff = (struct backoff){ 0 };
}

bool request_backoff_over(const struct backoff *backoff, struct instant now)
{
	return instant_reached(now, backoff->due);
}
