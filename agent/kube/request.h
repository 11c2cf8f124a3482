/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Types for an HTTP request to the Kubernetes API server and its result. This module also describes
 * failures to the operator, in one sentence that says what went wrong and what to do. The sentence
 * contains no numbers that vary between attempts, so the same error always has the same text.
 */
#include "base/bytes.h"
#include "base/instant.h"
#include "base/prng.h"
#include "log/log.h"
#include "wire/k8s/api.h"

struct request {
	const char *method;
	const char *path;        /* begins with a slash, and may include a query */
	const char *body, *type; /* the body and its content type, or NULL */
	/* The maximum response size in bytes. For a stream, it applies only to an error
	 * response. */
	size_t answer_max;
	int64_t limit_ms;   /* the timeout for the whole request */
	bool metadata_only; /* ask only for the object's metadata */
	bool stream;        /* pass the response on in pieces as it arrives */
	const char *url;    /* the server; NULL to use context->url */
};

enum reply_end {
	REPLY_ANSWERED,    /* a response arrived; `code` is set, as is `body` unless streamed */
	REPLY_UNREACHABLE, /* TCP or TLS failed; `text` says why */
	REPLY_UNTRUSTED,   /* the certificate cannot be verified; `text` says why */
	REPLY_NO_JWT,      /* the bearer token is unusable, so nothing was sent; see `text` */
	REPLY_NO_CA,       /* the CA file is unusable, so nothing was sent */
	REPLY_SILENT,      /* the request timed out */
	REPLY_CUT,         /* the response was truncated; `code` is set */
	REPLY_TOO_LONG,
	REPLY_STOPPED, /* we aborted the request */
};

struct reply {
	enum reply_end end;
	unsigned code;
	struct bytes body;      /* the response body, valid only during the callback */
	int64_t retry_after_ms; /* the server's Retry-After header, or 0 if absent */
	char text[KUBE_TEXT_MAX + 1];
};

enum failure_kind {
	FAILURE_NONE,
	FAILURE_UNAVAILABLE, /* no connection, a timeout, or a truncated response */
	FAILURE_BUSY,        /* the server is overloaded or failing (429 or 5xx) */
	FAILURE_IDENTITY,    /* the server's certificate cannot be verified */
	FAILURE_JWT,         /* our token is missing or rejected (401) */
	FAILURE_FORBIDDEN,   /* we lack permission for the request (403) */
	FAILURE_UNEXPECTED,  /* the response is not what an API server should send */
	FAILURE_CONTENT,     /* the content of the Secret cannot be read */
};

struct failure {
	enum failure_kind kind;
	char text[KUBE_TEXT_MAX + 1];
	/* `text` has the form "fact -> advice", and this is the length of the fact. Only the
	 * request_explain*() functions set it. */
	size_t fact_len;
};

/* The state that all requests share: the API server's address, our credentials, the log and the
 * random number generator. */
struct context {
	const char *url, *token_file, *ca_file;
	const char *namespace, *node; /* Weft's namespace, and the name of this node */
	struct prng *prng;
	struct log *log;
	const char *cert_file, *key_file; /* weft-etcd's optional client certificate */
	const char *leader_label;
};

/* Returns true if the API server itself rejected the request, with this reason and for the object
 * of this name. The HTTP code alone is not enough: a proxy can return 404 too, and an exhausted
 * quota also yields 409. */
bool request_was_refused(const struct reply *reply, const char *reason, const char *name);
/* Returns true if the response has the HTTP status 200 or 201. */
bool request_succeeded(const struct reply *reply);

/* Explains a failed request. `what` is its purpose, such as "list nodes". */
void request_explain(const struct reply *reply, const struct context *context, const char *what,
		     struct failure *ret);
/* Like request_explain(), but omits the server's error message. Use it for requests that carry a
 * key or token: an admission webhook may quote the request in its refusal, and the secret would end
 * up in our log. */
void request_explain_unquoted(const struct reply *reply, const struct context *context,
			      const char *what, struct failure *ret);
/* Describes the failure for a response that arrived in full with HTTP status 200, but could not be
 * decoded. `err` is the decoder's error. */
void request_explain_content(const struct err *err, const struct context *context, const char *what,
			     struct failure *ret);
/* Describes a failure that the API server reported in a Kubernetes Status object, such as an error
 * event in a watch. */
void request_explain_status(const struct k8s_status *status, const struct context *context,
			    const char *what, struct failure *ret);
/* Explains that a resource has more than KUBE_LIST_MAX objects. */
void request_explain_size(const struct context *context, const char *plural, struct failure *ret);
/* Returns true if this kind of error usually clears by itself, and false if the operator must
 * act. */
bool request_failure_is_transient(enum failure_kind kind);

/* Exponential backoff for retries. The delay starts at half a second and doubles with each failure,
 * up to half a minute. Random jitter is subtracted, so that the nodes do not all retry at once
 * after an outage. */

enum {
	BACKOFF_MIN_MS = 500,
	BACKOFF_MAX_MS = 30 * 1000,
	BACKOFF_ASKED_MAX_MS = 5 * 60 * 1000, /* the longest Retry-After that we honour */
};

struct backoff {
	unsigned failures;  /* consecutive failures */
	struct instant due; /* the earliest time for the next attempt */
};

/* Records a failure and schedules the retry. `asked_ms` is the server's Retry-After delay, or 0.
 * If it exceeds our own delay, it is used instead, with up to 25% added as jitter. */
void request_backoff_fail(struct backoff *backoff, struct prng *prng, struct instant now,
			  int64_t asked_ms);
/* Clears the backoff, so that the next attempt can start immediately. */
void request_backoff_reset(struct backoff *backoff);
bool request_backoff_over(const struct backoff *backoff, struct instant now);
