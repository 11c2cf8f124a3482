/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/ctl/ctl.h"

#include <stdio.h>
#include <string.h>

#include "base/array.h"
#include "lib/check.h"

static const struct page_file files[] = {
	{ "/", "text/html", { (const uint8_t *)"packed", 6 }, 0xabc },
	{ 0 },
};

static struct page_request get(const char *target, const char *headers)
{
	char head[400];

	snprintf(head, sizeof(head), "GET %s HTTP/1.1\r\n%s\r\n\r\n", target, headers);
	return page_http_decode(bytes_of(head), true, files);
}

TEST(only_loopback_names_count)
{
	static const char *const good[] = {
		"Host: localhost", "host:LOCALHOST:8080 ", "Host: 127.0.0.1:6786",
		"Host: 127.1.2.3", "Host: [::1]",          "Accept: */*\r\nHost: [::1]:1",
	};
	static const char *const bad[] = {
		"Host: evil.example",
		"Host: localhost.evil.example",
		"Host: 127.0.0.1.evil.example:6786",
		"Host: localhost:x",
		"Host: 10.0.0.1:6786",
		"Host: [::2]",
		"Host:",
		"X-Host: localhost",
		"Host: evil.example\r\nHost: localhost",
		"Accept: */*\r\n\r\nHost: localhost",
	};

	for (size_t i = 0; i < ARRAY_SIZE(good); i++)
		CHECK_INT(get("/", good[i]).asked, PAGE_FILE);
	for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
		CHECK_INT(get("/", bad[i]).asked, PAGE_FOREIGN);
		CHECK_INT(get("/status.json", bad[i]).asked, PAGE_FOREIGN);
	}
	CHECK_INT(page_http_decode(bytes_of("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"), false,
				   files)
			  .asked,
		  PAGE_FOREIGN);
	CHECK_INT(get("/other", "Host: evil.example").asked, PAGE_NOTHING);
}

TEST(other_sites_get_no_document)
{
#define FROM "Host: localhost\r\nSec-Fetch-Site: "
	CHECK_INT(get("/status.json", FROM "cross-site").asked, PAGE_FOREIGN);
	CHECK_INT(get("/nodes.json", FROM "same-site").asked, PAGE_FOREIGN);
	CHECK_INT(get("/status.json", FROM "same-origin").asked, PAGE_STATUS);
	CHECK_INT(get("/events.json", FROM "none").asked, PAGE_EVENTS);
	CHECK_INT(get("/", FROM "cross-site").asked, PAGE_FILE);
}

TEST(the_query_names_a_row)
{
	CHECK_INT(get("/nodes.json", "Host: localhost").first_row, 0);
	CHECK_INT(get("/nodes.json?from=64", "Host: localhost").first_row, 64);
	CHECK_INT(get("/nodes.json?from=-1", "Host: localhost").asked, PAGE_BAD_QUERY);
	CHECK_INT(get("/nodes.json?from=4294967296", "Host: localhost").asked, PAGE_BAD_QUERY);
	CHECK_INT(get("/nodes.json?to=1", "Host: localhost").asked, PAGE_BAD_QUERY);
}

static bool answer_has(struct page_request request, bool body, const char *words)
{
	struct arena arena;
	struct bytes answer;
	bool found;

	arena_init(&arena, ARENA_UNLIMITED);
	answer = page_http_encode(&request, bytes_of("123456789"), body, &arena);
	found = memmem(answer.data, answer.len, words, strlen(words)) != NULL;
	arena_done(&arena);
	return found;
}

TEST(a_known_version_is_not_sent)
{
#define HOLDS "Host: localhost\r\nIf-None-Match: "
	CHECK(answer_has(get("/", HOLDS "\"00000abc\""), true, " 304 "));
	CHECK(answer_has(get("/", HOLDS "\"00000abd\""), true, "\r\n\r\npacked"));
	CHECK(!answer_has(get("/", HOLDS "x"), false, "packed"));
	CHECK(answer_has(get("/status.json", HOLDS "\"e3069283\""), true, " 304 "));
	CHECK(answer_has(get("/status.json", HOLDS "\"00000abc\""), true, "\r\n\r\n123456789"));
	CHECK(answer_has(get("/status.json", "If-None-Match: \"e3069283\""), true, " 403 "));
	CHECK(!answer_has(get("/status.json", "Host: evil.example"), true, "123456789"));
}
