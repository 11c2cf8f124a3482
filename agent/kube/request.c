/* SPDX-License-Identifier: Apache-2.0 */
/* Explains failed requests to the operator, and computes the backoff (request.h). */
#include "kube/request.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

enum { URL_MAX = 100, WORDS_MAX = 100 };

__attribute__((format(printf, 3, 4))) static void
set_trouble(struct trouble *ret, enum trouble_kind kind, const char *format, ...)
{
	va_list args;

	ret->kind = kind;
	va_start(args, format);
	vsnprintf(ret->text, sizeof(ret->text), format, args);
	va_end(args);
}

bool reply_refuses(const struct reply *reply, const char *reason, const char *name)
{
	struct kube_status status;

	return reply->end == REPLY_ANSWERED && reply->code >= 400 &&
	       kube_status_decode(reply->body, &status, NULL) == 0 &&
	       strcmp(status.reason, reason) == 0 && strcmp(status.name, name) == 0;
}

bool reply_succeeded(const struct reply *reply)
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

static void name_place(const struct place *place, char ret[static URL_MAX])
{
	snprintf(ret, URL_MAX, "the API server at %.80s", place->url);
}

void reply_explain_status(const struct kube_status *status, const struct place *place,
			  const char *what, struct trouble *ret)
{
	const char *gist = gist_of(status->message), *sep = *gist ? ": " : "";
	char url[URL_MAX], words[WORDS_MAX];

	name_place(place, url);
	/* Leave room for the advice at the end. */
	snprintf(words, sizeof(words), "%u%s%.80s%s", status->code, sep, gist,
		 strlen(gist) > 80 ? ".." : "");
	if (status->code == 401)
		set_trouble(ret, TROUBLE_TOKEN,
			    "%s does not accept the token in %.70s (401) -> "
			    "is the service account still there?",
			    url, place->token_file);
	else if (status->code == 403)
		set_trouble(
			ret, TROUBLE_RIGHTS,
			"%s forbids us to %s (%s) -> if this persists, apply the manifest of this "
			"version of Weft",
			url, what, words);
	else if (status->code == 429 || status->code >= 500)
		set_trouble(ret, TROUBLE_BUSY, "%s cannot %s now (%s) -> its log says why", url,
			    what, words);
	else if (status->code >= 300 && status->code < 400)
		set_trouble(ret, TROUBLE_STRANGE,
			    "%s answers with a redirect (%u), which weft-kube does not follow -> "
			    "--api-server must name the API server itself",
			    url, status->code);
	else
		set_trouble(ret, TROUBLE_STRANGE, "%s does not %s (%s) -> %s", url, what, words,
			    *status->message ? "is all of Weft's manifest applied?"
					     : "is it an API server?");
}

void reply_explain(const struct reply *reply, const struct place *place, const char *what,
		   struct trouble *ret)
{
	struct kube_status status;
	char url[URL_MAX];

	name_place(place, url);
	switch (reply->end) {
	case REPLY_ANSWERED:
		/* The body may be no Status, because a proxy or a web server has answered. */
		if (kube_status_decode(reply->body, &status, NULL) < 0)
			status = (struct kube_status){ 0 };
		status.code = reply->code;
		reply_explain_status(&status, place, what, ret);
		return;
	case REPLY_UNREACHABLE:
		set_trouble(ret, TROUBLE_AWAY,
			    "%s cannot be reached (%.60s) -> does it run, and does "
			    "kube-proxy run on this node?",
			    url, reply->text);
		return;
	case REPLY_UNTRUSTED:
		set_trouble(
			ret, TROUBLE_IDENTITY,
			"%s has a certificate that %.60s does not verify (%.80s) -> is it the API "
			"server of this cluster?",
			url, place->ca_file, reply->text);
		return;
	case REPLY_NO_TOKEN:
		set_trouble(ret, TROUBLE_TOKEN,
			    "there is no token for %s: %.90s -> mount the service account's", url,
			    reply->text);
		return;
	case REPLY_NO_CA:
		set_trouble(
			ret, TROUBLE_IDENTITY,
			"%.90s has no certificate to check %s with -> mount the service account's",
			place->ca_file, url);
		return;
	case REPLY_SILENT:
		set_trouble(ret, TROUBLE_AWAY,
			    "%s does not answer in time when asked to %s -> does it run, and does "
			    "kube-proxy run on this node?",
			    url, what);
		return;
	case REPLY_CUT:
	case REPLY_STOPPED:
		set_trouble(ret, TROUBLE_AWAY,
			    "%s breaks off its answer when asked to %s -> does it keep "
			    "restarting?",
			    url, what);
		return;
	case REPLY_TOO_LONG:
		set_trouble(ret, TROUBLE_STRANGE,
			    "%s answers more than %d MB when asked to %s -> is it an API server?",
			    url, KUBE_ANSWER_MAX >> 20, what);
		return;
	}
}

void reply_explain_unquoted(const struct reply *reply, const struct place *place, const char *what,
			    struct trouble *ret)
{
	struct kube_status status = { .code = reply->code,
				      .message = "text hidden, it may quote the secret" };

	if (reply->end == REPLY_ANSWERED)
		reply_explain_status(&status, place, what, ret);
	else
		reply_explain(reply, place, what, ret);
}

void reply_explain_content(const struct err *err, const struct place *place, const char *what,
			   struct trouble *ret)
{
	set_trouble(
		ret, TROUBLE_STRANGE,
		"the API server at %.80s, asked to %s, gives an answer that cannot be read: %.70s"
		" -> is it an API server?",
		place->url, what, err->text);
}

void reply_explain_size(const struct place *place, const char *plural, struct trouble *ret)
{
	set_trouble(ret, TROUBLE_STRANGE,
		    "the API server at %.80s has more than %d %s, which is more than Weft can serve"
		    " -> their updates are ignored",
		    place->url, KUBE_LIST_MAX, plural);
}

bool trouble_passes(enum trouble_kind kind)
{
	return kind == TROUBLE_NONE || kind == TROUBLE_AWAY || kind == TROUBLE_BUSY;
}

/* ---- when to retry */

static int64_t base_ms(unsigned failures)
{
	int64_t ms = BACKOFF_MIN_MS;

	for (unsigned i = 0; i < failures && ms < BACKOFF_MAX_MS; i++)
		ms *= 2;
	return ms < BACKOFF_MAX_MS ? ms : BACKOFF_MAX_MS;
}

void backoff_fail(struct backoff *backoff, struct prng *prng, struct instant now, int64_t asked_ms)
{
	int64_t ms = base_ms(backoff->failures);

	backoff->failures++;
	ms -= (int64_t)prng_below(prng, (uint64_t)ms / 2 + 1);
	asked_ms = asked_ms < BACKOFF_ASKED_MAX_MS ? asked_ms : BACKOFF_ASKED_MAX_MS;
	if (ms < asked_ms)
		ms = asked_ms + (int64_t)prng_below(prng, (uint64_t)asked_ms / 4 + 1);
	backoff->due = instant_add_ms(now, ms);
}

void backoff_reset(struct backoff *backoff)
{
	*backoff = (struct backoff){ 0 };
}

bool backoff_over(const struct backoff *backoff, struct instant now)
{
	return instant_reached(now, backoff->due);
}
