/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The part of HTTP that a kubelet and Prometheus need (RFC 9112): decodes a request's head, and
 * encodes the answer. One request per connection, which is closed after the answer.
 */
#include "base/arena.h"
#include "base/bytes.h"

enum { HTTP_HEAD_MAX = 8192 };

enum http_asked {
	HTTP_HEALTHZ, /* is the agent alive? Any answer proves it */
	HTTP_READYZ,  /* would an ADD succeed? */
	HTTP_METRICS,
	HTTP_UNKNOWN, /* 404 */
	HTTP_NOT_GET, /* 405 */
	HTTP_GARBAGE, /* 400 */
};

/* `head` includes the empty line. *ret_body becomes false for HEAD, whose response has no body. */
enum http_asked http_decode(struct bytes head, bool *ret_body);
/* These two point into a head that http_decode() did not reject as HTTP_GARBAGE. The target is the
 * path with its query. A header's value has no blanks around it, and is empty if there is no such
 * header. */
struct bytes http_target(struct bytes head);
struct bytes http_header(struct bytes head, const char *name);
/* Finds the body of a request or an answer, as far as it has come. Returns true if it has reached
 * its Content-Length. */
bool http_split(struct bytes message, struct bytes *ret_body);
/* The whole answer, in the arena. `text` is the body, without its last newline; this module has its
 * own text for a request that it refuses. The status is 200 if `good` is true, and 503
 * otherwise. */
struct bytes http_encode(enum http_asked asked, bool good, const char *text, bool body,
			 struct arena *arena);
