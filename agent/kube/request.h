/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * A request to the API server, and its result. Explains a failure to people in one sentence: where,
 * what happened, what to do. The sentence has no numbers that change from try to try, so the same
 * error always reads the same.
 */
#include "base/bytes.h"
#include "base/instant.h"
#include "base/prng.h"
#include "log/log.h"
#include "wire/k8s/api.h"

struct request {
	const char *method;
	const char *path;        /* and query; begins with a slash */
	const char *body, *type; /* NULL: none */
	size_t answer_max;       /* in bytes; for a stream, this limits only an error's body */
	int64_t limit_ms;        /* for the whole request */
	bool metadata_only;      /* ask only for the object's metadata */
	bool stream;             /* pieces are handed on as they come */
	const char *url;         /* of the server; NULL: the context's */
};

enum reply_end {
	REPLY_ANSWERED,    /* `code` and, unless it was streamed, `body` */
	REPLY_UNREACHABLE, /* TCP or TLS failed; `text` says why */
	REPLY_UNTRUSTED,   /* the CA does not verify the certificate; `text` */
	REPLY_NO_TOKEN,    /* the request was not sent; `text` says why */
	REPLY_NO_CA,       /* the request was not sent */
	REPLY_SILENT,      /* no whole answer in time */
	REPLY_CUT,         /* the answer began and was cut off; `code` has come */
	REPLY_TOO_LONG,
	REPLY_STOPPED, /* we aborted the request */
};

struct reply {
	enum reply_end end;
	unsigned code;
	struct bytes body;      /* valid during the call of ended() */
	int64_t retry_after_ms; /* 0: none */
	char text[KUBE_TEXT_MAX + 1];
};

enum failure_kind {
	FAILURE_NONE,
	FAILURE_UNAVAILABLE, /* unreachable, silent, cut */
	FAILURE_BUSY,        /* 429, 5xx */
	FAILURE_IDENTITY,    /* the server's certificate cannot be verified */
	FAILURE_TOKEN,       /* our token is missing or rejected (401) */
	FAILURE_FORBIDDEN,   /* 403 */
	FAILURE_UNEXPECTED,  /* no API server would answer this */
	FAILURE_CONTENT,     /* the content of the Secret cannot be read */
};

struct failure {
	enum failure_kind kind;
	char text[KUBE_TEXT_MAX + 1];
	size_t fact_len; /* of `text` without its advice; the request_explain functions set it */
};

/* All tasks borrow this: where the API server is, who we are, and the process's services. */
struct context {
	const char *url, *token_file, *ca_file;
	const char *namespace, *node; /* Weft's namespace, and the name of this node */
	struct prng *prng;
	struct log *log;
	const char *cert_file, *key_file; /* weft-etcd has no token, and may have these */
	const char *leader_label;
};

/* Returns true if the API server itself has refused, for this reason and about the object of this
 * name. A code alone proves nothing: a proxy answers 404, too, and a full quota is a 409. */
bool request_was_refused(const struct reply *reply, const char *reason, const char *name);
/* 200 or 201. */
bool request_succeeded(const struct reply *reply);

/* Explains a failed request. `what` is its purpose, such as "list nodes". */
void request_explain(const struct reply *reply, const struct context *context, const char *what,
		     struct failure *ret);
/* Like request_explain(), but never quotes the body: a webhook's refusal may quote the secret that
 * we sent. */
void request_explain_unquoted(const struct reply *reply, const struct context *context,
			      const char *what, struct failure *ret);
/* For a complete answer with 200 whose content is invalid. */
void request_explain_content(const struct err *err, const struct context *context, const char *what,
			     struct failure *ret);
/* For an error that came in a watch. */
void request_explain_status(const struct k8s_status *status, const struct context *context,
			    const char *what, struct failure *ret);
/* For a resource with more than KUBE_LIST_MAX objects. */
void request_explain_size(const struct context *context, const char *plural, struct failure *ret);
/* Returns true if such an error usually ends by itself, and false if the operator must act. */
bool request_failure_is_transient(enum failure_kind kind);

/* Decides when to retry: after half a second, doubled at each failure, at most half a minute. A
 * random part is subtracted, because all nodes of a cluster fail together. */

enum {
	BACKOFF_MIN_MS = 500,
	BACKOFF_MAX_MS = 30 * 1000,
	BACKOFF_ASKED_MAX_MS = 5 * 60 * 1000, /* what a Retry-After may ask for */
};

struct backoff {
	unsigned failures;  /* in a row */
	struct instant due; /* no retry before this */
};

/* asked_ms: the API server's Retry-After, or 0. We wait at least that long, at most a quarter
 * more. */
void request_backoff_fail(struct backoff *backoff, struct prng *prng, struct instant now,
			  int64_t asked_ms);
/* The next try may come at once. */
void request_backoff_reset(struct backoff *backoff);
bool request_backoff_over(const struct backoff *backoff, struct instant now);
