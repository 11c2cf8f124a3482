/* SPDX-License-Identifier: Apache-2.0 */
/* Routes the web page's HTTP requests, checks their origin, and builds the responses. */
#include "wire/ctl/ctl.h"

#include <inttypes.h>
#include <strings.h>

#include "base/crc32c.h"
#include "base/text.h"
#include "wire/util/http.h"

enum { WORD_MAX = 64, ROW_MAX = 1000000 };

/* The page may load only its own files, may not contact other servers, and may not be framed.
 * Trusted Types make the browser refuse to interpret strings as HTML. */
#define POLICY                                                                               \
	"Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; " \
	"img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; "          \
	"frame-ancestors 'none'; require-trusted-types-for 'script'\r\n"

/* Copies `text` into a C string. The result is empty if the text is too long or contains a NUL. */
static char *copy_word(char word[static WORD_MAX], struct bytes text)
{
	word[0] = '\0';
	if (text.len > 0 && text.len < WORD_MAX && !memchr(text.data, 0, text.len)) {
		memcpy(word, text.data, text.len);
		word[text.len] = '\0';
	}
	return word;
}

/* Returns true if the Host header is localhost or a loopback address. The port is ignored, because
 * it may differ from ours behind a port-forward or an SSH tunnel. */
static bool names_loopback(struct bytes header)
{
	char word[WORD_MAX], *host = copy_word(word, header), *colon = strrchr(host, ':');
	uint32_t ip;

	if (colon && colon[1 + strspn(colon + 1, "0123456789")] == '\0')
		*colon = '\0';
	if (text_parse_ip4(host, &ip, NULL) == 0)
		return ip >> 24 == 127;
	return strcasecmp(host, "localhost") == 0 || strcmp(host, "[::1]") == 0;
}

/* Returns true if the browser says that another website triggered this request. Clients such as
 * curl send no Sec-Fetch-Site header, and its value is "none" if the user typed the URL; both cases
 * are allowed. */
static bool is_from_other_site(struct bytes head)
{
	struct bytes site = http_header(head, "Sec-Fetch-Site");

	return site.len > 0 && !bytes_are(site, "same-origin") && !bytes_are(site, "none");
}

static bool read_tag(struct bytes header, uint32_t *ret)
{
	uint8_t raw[4];
	struct reader reader = reader_of((struct bytes){ raw, sizeof(raw) });
	char word[WORD_MAX];

	if (header.len != 2 * sizeof(raw) + 2 ||
	    text_parse_hex(copy_word(word, (struct bytes){ header.data + 1, header.len - 2 }), raw,
			   sizeof(raw), NULL) < 0)
		return false;
	*ret = reader_be32(&reader);
	return true;
}

static bool read_first_row(struct bytes query, uint32_t *ret)
{
	struct reader reader = reader_of(query);
	char word[WORD_MAX];
	uint64_t row = 0;

	if (query.len > 0 && (!bytes_are(reader_until(&reader, '='), "from") ||
			      text_parse_number(copy_word(word, reader_bytes(&reader, reader.left)),
						0, ROW_MAX, &row, NULL) < 0))
		return false;
	*ret = (uint32_t)row;
	return true;
}

struct page_request page_http_decode(struct bytes head, bool loopback,
				     const struct page_file *files)
{
	struct reader target = reader_of(http_target(head));
	struct bytes path = reader_until(&target, '?'), host = http_header(head, "Host");
	struct page_request request = { .file = files,
					.outline = bytes_are(path, "/outline.json") };
	bool is_local = loopback && names_loopback(host);
	/* In a DNS rebinding attack, a website points its own name at 127.0.0.1, so that its
	 * scripts can read our responses. Such a request comes from this host, but has the site's
	 * name in the Host header. */
	bool is_rebound = loopback && host.len && !is_local;

	while (request.file->path && !bytes_are(path, request.file->path))
		request.file++;
	request.asked = request.file->path                    ? PAGE_FILE
			: bytes_are(path, "/status.json")     ? PAGE_STATUS
			: bytes_are(path, "/nodes.json")      ? PAGE_NODES
			: request.outline                     ? PAGE_NODES
			: bytes_are(path, "/containers.json") ? PAGE_CONTAINERS
			: bytes_are(path, "/access.json")     ? PAGE_ACCESS
			: bytes_are(path, "/flows.json")      ? PAGE_FLOWS
			: bytes_are(path, "/events.json")     ? PAGE_EVENTS
							      : PAGE_NOTHING;
	/* For /metrics, check the Host header of local clients only. A remote scraper can connect
	 * only if the operator has exposed the port, and may use any host name. */
	if (bytes_are(path, "/metrics") && is_rebound)
		return (struct page_request){ .asked = PAGE_FOREIGN };
	if (request.asked == PAGE_NOTHING)
		return request;
	/* Another site may link to the page, but may not fetch the JSON documents. */
	if (!is_local || (request.asked != PAGE_FILE && is_from_other_site(head)))
		request.asked = PAGE_FOREIGN;
	else if ((request.asked == PAGE_NODES || request.asked == PAGE_FLOWS) &&
		 !read_first_row(reader_bytes(&target, target.left), &request.first_row))
		request.asked = PAGE_BAD_QUERY;
	request.has_tag = read_tag(http_header(head, "If-None-Match"), &request.tag);
	return request;
}

bool page_http_is_refused(enum page_asked asked)
{
	switch (asked) {
	case PAGE_NOTHING:
	case PAGE_FILE:
	case PAGE_STATUS:
	case PAGE_NODES:
	case PAGE_ACCESS:
	case PAGE_FLOWS:
	case PAGE_CONTAINERS:
	case PAGE_EVENTS:
		return false;
	case PAGE_FOREIGN:
	case PAGE_BAD_QUERY:
	case PAGE_BUSY:
		break;
	}
	return true;
}

/* `lines` holds the status and any extra headers, each ending in CRLF. */
static struct bytes build_answer(const char *lines, const char *type, struct bytes content,
				 bool body, struct arena *arena)
{
	struct bytes head = bytes_of(
		arena_printf(arena,
			     "HTTP/1.1 %sContent-Type: %s; charset=utf-8\r\nContent-Length: %zu\r\n"
			     "Cache-Control: no-cache\r\nX-Content-Type-Options: nosniff\r\n"
			     "Connection: close\r\n\r\n",
			     lines, type, content.len));
	struct writer all =
		writer_to(arena_alloc(arena, head.len + content.len), head.len + content.len);

	writer_put(&all, head.data, head.len);
	writer_put(&all, content.data, body ? content.len : 0);
	return writer_bytes(&all);
}

struct bytes page_http_encode(const struct page_request *request, struct bytes json, bool body,
			      struct arena *arena)
{
	static const struct {
		const char *lines, *text;
	} refused[] = {
		[PAGE_FOREIGN] = { "403 Forbidden\r\n",
				   "the page is served only to the agent's own host, as localhost "
				   "or 127.0.0.1: use 'kubectl port-forward' or 'ssh -L'\n" },
		[PAGE_BAD_QUERY] = { "400 Bad Request\r\n", "expected /nodes.json?from=ROW\n" },
		[PAGE_BUSY] = { "429 Too Many Requests\r\nRetry-After: 1\r\n",
				"too many clients are requesting the page; try again shortly\n" },
	};
	const struct page_file *file = request->asked == PAGE_FILE ? request->file : NULL;
	uint32_t tag = file ? file->tag : crc32c(0, json.data, json.len);

	if (page_http_is_refused(request->asked))
		return build_answer(refused[request->asked].lines, "text/plain",
				    bytes_of(refused[request->asked].text), body, arena);
	if (request->has_tag && request->tag == tag)
		return bytes_of(arena_printf(arena,
					     "HTTP/1.1 304 Not Modified\r\nETag: \"%08" PRIx32
					     "\"\r\nConnection: close\r\n\r\n",
					     tag));
	return build_answer(arena_printf(arena, "200 OK\r\nETag: \"%08" PRIx32 "\"\r\n%s", tag,
					 file ? "Content-Encoding: gzip\r\n" POLICY : ""),
			    file ? file->type : "application/json", file ? file->gzipped : json,
			    body, arena);
}
