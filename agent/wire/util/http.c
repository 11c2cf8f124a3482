/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/util/http.h"

#include <assert.h>
#include <strings.h>

static bool decode_word(struct bytes *from, const char *word)
{
	size_t len = strlen(word);

	if (from->len < len || memcmp(from->data, word, len) != 0)
		return false;
	*from = (struct bytes){ from->data + len, from->len - len };
	return true;
}

/* The first line without its end; empty if it has a character that no request line may have. */
static struct bytes first_line(struct bytes head)
{
	const uint8_t *end = memmem(head.data, head.len, "\r\n", 2);
	struct bytes line = { head.data, end ? (size_t)(end - head.data) : 0 };

	for (size_t i = 0; i < line.len; i++)
		if (line.data[i] < ' ' || line.data[i] > '~')
			return (struct bytes){ 0 };
	return line;
}

/* The path, without a query. False: this is no request line. */
static bool split_path(struct bytes *line, struct bytes *ret_path)
{
	const uint8_t *end = memchr(line->data, ' ', line->len), *query;
	struct bytes path = { line->data, end ? (size_t)(end - line->data) : 0 };

	if (!end || path.len == 0 || path.data[0] != '/')
		return false;
	*line = (struct bytes){ end, line->len - path.len };
	query = memchr(path.data, '?', path.len);
	if (query)
		path.len = (size_t)(query - path.data);
	*ret_path = path;
	return true;
}

enum http_asked http_decode(struct bytes head, bool *ret_body)
{
	struct bytes line = first_line(head), path;
	bool get = decode_word(&line, "GET "), only_head = !get && decode_word(&line, "HEAD ");
	const uint8_t *method_end;

	*ret_body = !only_head;
	if (!get && !only_head) {
		method_end = line.len ? memchr(line.data, ' ', line.len) : NULL;
		if (!method_end || method_end == line.data)
			return HTTP_GARBAGE;
		line = (struct bytes){ method_end + 1,
				       line.len - (size_t)(method_end + 1 - line.data) };
	}
	if (!split_path(&line, &path) || !decode_word(&line, " HTTP/1.") || line.len != 1)
		return HTTP_GARBAGE;
	if (!get && !only_head)
		return HTTP_NOT_GET;
	return bytes_are(path, "/readyz")    ? HTTP_READYZ
	       : bytes_are(path, "/healthz") ? HTTP_HEALTHZ
	       : bytes_are(path, "/metrics") ? HTTP_METRICS
					     : HTTP_UNKNOWN;
}

struct bytes http_target(struct bytes head)
{
	struct reader line = reader_of(first_line(head));

	(void)reader_until(&line, ' ');
	return reader_until(&line, ' ');
}

struct bytes http_header(struct bytes head, const char *name)
{
	struct reader lines = reader_of(head), line;

	(void)reader_until(&lines, '\n');
	while ((line = reader_of(reader_trimmed(&lines, '\n'))).left > 0) {
		struct bytes key = reader_until(&line, ':');

		if (key.len == strlen(name) &&
		    strncasecmp((const char *)key.data, name, key.len) == 0)
			return reader_trimmed(&line, '\n');
	}
	return (struct bytes){ 0 };
}

struct bytes http_encode(enum http_asked asked, bool good, const char *text, bool body,
			 struct arena *arena)
{
	static const struct {
		const char *status, *text;
	} refused[] = {
		[HTTP_UNKNOWN] = { "404 Not Found", "try /, /healthz, /readyz or /metrics" },
		[HTTP_NOT_GET] = { "405 Method Not Allowed\r\nAllow: GET, HEAD", "use GET" },
		[HTTP_GARBAGE] = { "400 Bad Request", "this is not an HTTP request" },
	};
	bool served = asked == HTTP_HEALTHZ || asked == HTTP_READYZ || asked == HTTP_METRICS;
	const char *status = !served ? refused[asked].status
			     : good  ? "200 OK"
				     : "503 Service Unavailable";
	const char *what = served ? text : refused[asked].text;
	char *all = arena_printf(arena,
				 "HTTP/1.1 %s\r\nContent-Type: text/plain; %scharset=utf-8\r\n"
				 "Content-Length: %zu\r\nConnection: close\r\n\r\n%s%s",
				 status, asked == HTTP_METRICS ? "version=0.0.4; " : "",
				 strlen(what) + 1, body ? what : "", body ? "\n" : "");

	assert(all);
	return (struct bytes){ (const uint8_t *)all, strlen(all) };
}
