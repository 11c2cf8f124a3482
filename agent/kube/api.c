/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The HTTP client of weft-kube and weft-etcd, built on libcurl's multi interface. Most responses
 * are collected in full. The response to a Kubernetes watch, which reports changes as they happen,
 * is streamed to the caller instead.
 */
#include "kube/api.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/arena.h"
#include "base/text.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "weft/version.h"

enum {
	CONNECT_MS = 5 * 1000,
	BEARER_MAX = 16 << 10, /* in bytes; a service account token usually has 1 to 2 KB */
	/* TCP keepalive settings, which detect a server that has disappeared. */
	QUIET_S = 15,
	ASK_AGAIN_S = 5,
	ASK_TIMES = 3,
	UNANSWERED_MS = 30 * 1000,
	/* Stop reusing a connection after this time, so that the server's certificate is verified
	 * again if the CA has changed. */
	CONNECTION_LIFE_S = 600,
};

#define AS_METADATA ";as=PartialObjectMetadata;g=meta.k8s.io;v=v1"

/* ---- creating the client, and waiting for network activity */

void api_init(struct api *api, const struct context *context, size_t n_slots,
	      const struct api_owner *owner, void *arg)
{
	*api = (struct api){ .multi = curl_multi_init(),
			     .context = context,
			     .owner = owner,
			     .arg = arg,
			     .n_slots = n_slots };
	api->calls = xcalloc(n_slots, sizeof(*api->calls));
	if (!api->multi)
		abort();
}

void api_wait(struct api *api, int fd, int other_fd, int64_t timeout_ms)
{
	struct curl_waitfd extra[] = { { .fd = fd, .events = CURL_WAIT_POLLIN },
				       { .fd = other_fd, .events = CURL_WAIT_POLLIN } };
	int ms = timeout_ms <= 0 ? 0 : timeout_ms > INT32_MAX ? INT32_MAX : (int)timeout_ms;

	/* This can fail only when memory runs out. */
	if (curl_multi_poll(api->multi, extra, other_fd < 0 ? 1 : 2, ms, NULL) != CURLM_OK)
		abort();
}

/* ---- receiving a response */

static size_t append_body(struct api_call *call, struct bytes more)
{
	if (more.len > call->max - call->len) {
		call->too_long = true;
		return 0;
	}
	call->body = vec_append(call->body, &call->len, &call->cap, more.data, more.len);
	return more.len;
}

static unsigned code_of(struct api_call *call)
{
	long code = 0;

	curl_easy_getinfo(call->easy, CURLINFO_RESPONSE_CODE, &code);
	return (unsigned)code;
}

/* libcurl calls this with each part of a response body. The events of an accepted watch are passed
 * on immediately. Any other body, including the error for a rejected watch, is buffered until it is
 * complete. */
static size_t on_body(char *data, size_t size, size_t n, void *arg)
{
	struct api_call *call = arg;
	struct bytes more = { (const uint8_t *)data, size * n };

	if (!call->stream || code_of(call) != 200)
		return append_body(call, more);
	if (call->api->owner->piece(call->api->arg, call->slot, more))
		return more.len;
	call->stopped = true;
	return more.len + 1; /* a wrong length makes curl end the request */
}

/* libcurl calls this for each header line. At the empty line that ends the headers, we tell the
 * caller if the server has accepted a streaming request. */
static size_t on_header(char *data, size_t size, size_t n, void *arg)
{
	struct api_call *call = arg;
	bool end = size * n == 2 && memcmp(data, "\r\n", 2) == 0;

	if (end && call->stream && code_of(call) == 200)
		call->api->owner->began(call->api->arg, call->slot);
	return size * n;
}

static bool is_about_trust(CURLcode result)
{
	return result == CURLE_PEER_FAILED_VERIFICATION || result == CURLE_SSL_CERTPROBLEM ||
	       result == CURLE_SSL_ISSUER_ERROR || result == CURLE_SSL_INVALIDCERTSTATUS;
}

static enum reply_end end_of(struct api_call *call, CURLcode result)
{
	if (result == CURLE_OK)
		return REPLY_ANSWERED;
	if (call->too_long)
		return REPLY_TOO_LONG;
	if (call->stopped)
		return REPLY_STOPPED;
	if (result == CURLE_SSL_CACERT_BADFILE)
		return REPLY_NO_CA;
	if (is_about_trust(result))
		return REPLY_UNTRUSTED;
	if (result == CURLE_OPERATION_TIMEDOUT)
		return REPLY_SILENT;
	return code_of(call) > 0 ? REPLY_CUT : REPLY_UNREACHABLE;
}

/* Returns true if the failure suggests that etcd rejected our client certificate. With TLS 1.3, a
 * server does that only after the handshake, so we may see its TCP reset instead of the TLS
 * alert. */
static bool may_reject_certificate(struct api_call *call, CURLcode result)
{
	const struct context *context = call->api->context;
	bool needs_certificate = !context->token_file && context->ca_file;
	bool was_reset = result == CURLE_RECV_ERROR || result == CURLE_SEND_ERROR;
	long n_connects = 0;

	curl_easy_getinfo(call->easy, CURLINFO_NUM_CONNECTS, &n_connects);
	return needs_certificate && n_connects > 0 && was_reset;
}

/* Describes a failed request. We prefer the kernel's error text, because curl's includes the
 * elapsed time, which would make the same error look different on every attempt. */
static void explain_failure(struct api_call *call, CURLcode result, char *ret, size_t size)
{
	bool ssl = result == CURLE_SSL_CONNECT_ERROR || is_about_trust(result);
	long os_errno = 0;

	curl_easy_getinfo(call->easy, CURLINFO_OS_ERRNO, &os_errno);
	if (may_reject_certificate(call, result))
		snprintf(ret, size,
			 "the connection was closed after the TLS handshake: check the client "
			 "certificate");
	else if (ssl && *call->error)
		snprintf(ret, size, "%s", call->error);
	else if (os_errno != 0)
		snprintf(ret, size, "%s", strerror((int)os_errno));
	else
		snprintf(ret, size, "%s", curl_easy_strerror(result));
}

static void forget_request(struct api_call *call)
{
	curl_easy_cleanup(call->easy); /* libcurl keeps the connection for reuse. */
	curl_slist_free_all(call->headers);
	free(call->body);
	*call = (struct api_call){ 0 };
}

void api_done(struct api *api)
{
	for (size_t i = 0; i < api->n_slots; i++) {
		if (api->calls[i].running)
			curl_multi_remove_handle(api->multi, api->calls[i].easy);
		forget_request(&api->calls[i]);
	}
	free(api->calls);
	curl_multi_cleanup(api->multi);
}

static void finish_call(struct api_call *call, CURLcode result)
{
	struct reply reply = { .end = end_of(call, result), .code = code_of(call) };
	curl_off_t retry_after_s = 0;

	if (reply.end == REPLY_UNREACHABLE || reply.end == REPLY_UNTRUSTED)
		explain_failure(call, result, reply.text, sizeof(reply.text));
	curl_easy_getinfo(call->easy, CURLINFO_RETRY_AFTER, &retry_after_s);
	if (retry_after_s > 0 && retry_after_s < INT32_MAX)
		reply.retry_after_ms = (int64_t)retry_after_s * 1000;
	reply.body = (struct bytes){ call->body, call->len };
	curl_multi_remove_handle(call->api->multi, call->easy);
	call->running = false;
	call->api->owner->ended(call->api->arg, call->slot, &reply);
	forget_request(call);
}

void api_run(struct api *api)
{
	struct CURLMsg *message;
	struct api_call *call;
	int n;

	if (curl_multi_perform(api->multi, &n) != CURLM_OK)
		abort();
	while ((message = curl_multi_info_read(api->multi, &n))) {
		CURLcode result = message->data.result;

		assert(message->msg == CURLMSG_DONE);
		curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &call);
		finish_call(call, result);
	}
}

/* ---- sending a request */

ssize_t api_read_file(const char *path, char *buf, size_t size)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	ssize_t n = fd < 0 ? -1 : read(fd, buf, size);
	int error = errno;

	if (fd >= 0)
		close(fd);
	return n < 0 ? -error : n;
}

static bool is_absent(const char *path)
{
	return lstat(path, &(struct stat){ 0 }) < 0 && errno == ENOENT;
}

bool api_has_client_cert(const struct context *context)
{
	return context->cert_file &&
	       !(is_absent(context->cert_file) && is_absent(context->key_file));
}

/* The token is copied into the Authorization header, so it must be printable. A line break in the
 * file could otherwise inject another HTTP header. */
int api_read_jwt(const char *path, char *ret, size_t size, struct err *err)
{
	ssize_t n = api_read_file(path, ret, size);

	if (n < 0)
		return err_refuse(err, (int)-n, "%s: %s", path, strerror((int)-n));
	if ((size_t)n == size)
		return err_refuse(err, EBADMSG, "%s is too long for a token", path);
	while (n > 0 && strchr(" \t\r\n", ret[n - 1]))
		n--;
	ret[n] = '\0';
	if (!text_is_name(ret, size))
		return err_refuse(err, EBADMSG, "%s does not hold a token", path);
	return 0;
}

static void add_header(struct api_call *call, const char *line)
{
	struct curl_slist *longer = curl_slist_append(call->headers, line);

	if (!longer)
		abort();
	call->headers = longer;
}

/* Sets a libcurl option. All the options that we use are supported, so this can fail only when
 * memory runs out. */
#define SET(call, option, value)                                                   \
	do {                                                                       \
		if (curl_easy_setopt((call)->easy, (option), (value)) != CURLE_OK) \
			abort();                                                   \
	} while (0)

static int on_socket(void *arg, curl_socket_t fd, curlsocktype purpose)
{
	const int on = 1, quiet_s = QUIET_S, again_s = ASK_AGAIN_S, times = ASK_TIMES;
	const unsigned unanswered_ms = UNANSWERED_MS;

	(void)arg;
	(void)purpose;
	/* Errors are ignored. The connection works without these keepalive options, and we would
	 * only take longer to notice that the server has disappeared. */
	(void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
	(void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &quiet_s, sizeof(quiet_s));
	(void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &again_s, sizeof(again_s));
	(void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &times, sizeof(times));
	(void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &unanswered_ms, sizeof(unanswered_ms));
	return CURL_SOCKOPT_OK;
}

/* Sets the connection's options, including TLS verification and timeouts. */
static void set_connection(struct api_call *call, const struct request *request)
{
	bool has_cert = api_has_client_cert(call->api->context);

	SET(call, CURLOPT_NOSIGNAL, 1L);
	/* When a request is aborted, do not block until its DNS lookup has finished. */
	SET(call, CURLOPT_QUICK_EXIT, 1L);
	SET(call, CURLOPT_PROTOCOLS_STR, call->api->context->token_file ? "https" : "http,https");
	SET(call, CURLOPT_FOLLOWLOCATION, 0L);
	SET(call, CURLOPT_PROXY, ""); /* Ignore a proxy in the environment. */
	SET(call, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
	SET(call, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
	SET(call, CURLOPT_SSL_VERIFYPEER, 1L);
	SET(call, CURLOPT_SSL_VERIFYHOST, 2L);
	SET(call, CURLOPT_CAINFO, call->api->context->ca_file);
	SET(call, CURLOPT_SSLCERT, has_cert ? call->api->context->cert_file : NULL);
	SET(call, CURLOPT_SSLKEY, has_cert ? call->api->context->key_file : NULL);
	SET(call, CURLOPT_CAPATH, NULL); /* Do not trust the system's CAs. */
	/* libcurl caches the CA file for a day by default, so it would miss a replaced CA. Disable
	 * the cache. The result is ignored, because a GnuTLS build may lack both the cache and this
	 * option. */
	(void)curl_easy_setopt(call->easy, CURLOPT_CA_CACHE_TIMEOUT, 0L);
	SET(call, CURLOPT_SSL_SESSIONID_CACHE, 0L);
	SET(call, CURLOPT_MAXLIFETIME_CONN, (long)CONNECTION_LIFE_S);
	SET(call, CURLOPT_SOCKOPTFUNCTION, on_socket);
	SET(call, CURLOPT_CONNECTTIMEOUT_MS, (long)CONNECT_MS);
	SET(call, CURLOPT_TIMEOUT_MS, (long)request->limit_ms);
	SET(call, CURLOPT_USERAGENT, "weft-kube/" WEFT_VERSION);
}

static void set_request(struct api_call *call, const struct request *request)
{
	/* The URL and headers need only temporary storage, because libcurl copies them. */
	SCOPED_ARENA(arena);

	SET(call, CURLOPT_URL,
	    arena_printf(&arena, "%s%s", request->url ? request->url : call->api->context->url,
			 request->path));
	if (request->body) {
		add_header(call, arena_printf(&arena, "Content-Type: %s", request->type));
		add_header(call, "Expect:"); /* Send the body without waiting for "100 Continue". */
		SET(call, CURLOPT_COPYPOSTFIELDS, request->body);
	}
	SET(call, CURLOPT_CUSTOMREQUEST, request->method);
	add_header(call, request->metadata_only ? "Accept: application/json" AS_METADATA
						: "Accept: application/json");
	SET(call, CURLOPT_HTTPHEADER, call->headers);
}

static void set_answer(struct api_call *call)
{
	SET(call, CURLOPT_PRIVATE, call);
	SET(call, CURLOPT_WRITEFUNCTION, on_body);
	SET(call, CURLOPT_WRITEDATA, call);
	SET(call, CURLOPT_HEADERFUNCTION, on_header);
	SET(call, CURLOPT_HEADERDATA, call);
	SET(call, CURLOPT_ERRORBUFFER, call->error);
}

void api_start(struct api *api, size_t slot, const struct request *request)
{
	struct api_call *call = &api->calls[slot];
	char header[BEARER_MAX] = "Authorization: Bearer ";
	size_t skip = strlen(header);
	struct err err = { 0 };

	assert(!call->running);
	if (api->context->token_file &&
	    api_read_jwt(api->context->token_file, header + skip, BEARER_MAX - skip, &err) < 0) {
		struct reply reply = { .end = REPLY_NO_JWT };

		snprintf(reply.text, sizeof(reply.text), "%.*s", KUBE_TEXT_MAX, err.text);
		api->owner->ended(api->arg, slot, &reply);
		return;
	}
	*call = (struct api_call){ .api = api, .slot = slot };
	if (api->context->token_file)
		add_header(call, header);
	explicit_bzero(header, sizeof(header));
	call->stream = request->stream;
	call->max = request->answer_max;
	call->easy = curl_easy_init();
	if (!call->easy)
		abort();
	set_connection(call, request);
	set_request(call, request);
	set_answer(call);
	call->running = true;
	if (curl_multi_add_handle(call->api->multi, call->easy) != CURLM_OK)
		abort();
}

void api_stop(struct api *api, size_t slot)
{
	struct api_call *call = &api->calls[slot];

	if (!call->running)
		return;
	call->stopped = true;
	finish_call(call, CURLE_WRITE_ERROR);
}
