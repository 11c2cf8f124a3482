/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * An HTTPS client for the Kubernetes API server and etcd. It uses libcurl to run several requests
 * at once on one thread. The caller, or "owner", assigns each request to a numbered slot, and
 * receives the results through callbacks.
 *
 * Every new connection verifies the server against the CA. Redirects and proxies are not used. The
 * bearer token is read again for each request, because Kubernetes rotates it about every hour.
 */
#include <curl/curl.h>

#include "base/instant.h"
#include "kube/request.h"

struct api_owner {
	/* These two callbacks are used only for streamed responses. began() reports that the server
	 * has accepted the request. piece() receives each part of the body, and returns false to
	 * abort. Neither may call back into this module. */
	void (*began)(void *arg, size_t slot);
	bool (*piece)(void *arg, size_t slot, struct bytes piece);
	/* Called exactly once for each request, when it has succeeded or failed. It must not start
	 * a request in the same slot, because the slot is cleared after it returns. */
	void (*ended)(void *arg, size_t slot, const struct reply *reply);
};

struct api_call {
	struct api *api;
	size_t slot;
	CURL *easy;
	struct curl_slist *headers; /* the HTTP headers of the running request */
	bool running, stream;
	uint8_t *body; /* the response body received so far; freed when the request ends */
	size_t len, cap, max;
	bool too_long, stopped;
	char error[CURL_ERROR_SIZE];
};

/* The owner assigns each request to a numbered slot. A slot runs one request at a time. */
struct api {
	CURLM *multi;
	const struct context *context;
	const struct api_owner *owner;
	void *arg;
	size_t n_slots;
	struct api_call *calls; /* an array with one entry per slot; freed by api_done() */
};

/* Creates the client; call curl_global_init() first. Running requests point to `api`, so it must
 * not be moved. `context`, `owner` and `arg` are not copied, and must outlive it. */
void api_init(struct api *api, const struct context *context, size_t n_slots,
	      const struct api_owner *owner, void *arg);
/* Drops the running requests without calling ended(). */
void api_done(struct api *api);
/* Waits until network data arrives, timeout_ms passes, or a descriptor (if >= 0) is readable. */
void api_wait(struct api *api, int fd, int other_fd, int64_t timeout_ms);
/* Sends and receives without blocking, and calls ended() for finished requests. */
void api_run(struct api *api);

/* Starts an HTTP request in a slot, which must be idle. `request` is copied. If the bearer token
 * cannot be read, nothing is sent, and the owner's ended() is called immediately. */
void api_start(struct api *api, size_t slot, const struct request *request);
/* If the slot has a running request, this aborts it and calls ended() with REPLY_STOPPED. */
void api_stop(struct api *api, size_t slot);

/* Reads a service account token from a file into `ret`. Returns a negative errno if the file is
 * unreadable, does not fit into size - 1 bytes, or does not look like a token. */
int api_read_jwt(const char *path, char *ret, size_t size, struct err *err);
/* Returns true if we should present a client certificate to etcd. The certificate is optional, so
 * this returns false if both it and its key file are absent. A single missing file or a dangling
 * link is probably a mistake, so we return true, and the request then fails with an error about
 * that file. */
bool api_has_client_cert(const struct context *context);
/* Reads at most `size` bytes of a small file. Returns their number, or a negative errno. */
ssize_t api_read_file(const char *path, char *buf, size_t size);
