/* SPDX-License-Identifier: Apache-2.0 */
/* What is asked over HTTP: every request gets one whole answer.
 *
 * Input: a request's head. */
#include "wire/util/http.h"

#include <stdlib.h>
#include <string.h>

#include "wire/ctl/ctl.h"

static void must_be_whole(struct bytes answer)
{
	if (memcmp(answer.data, "HTTP/1.1 ", 9) != 0 ||
	    !memmem(answer.data, answer.len, "\r\n\r\n", 4))
		abort();
}

static void ask_for_page(struct bytes head, bool body, struct arena *arena)
{
	static const struct page_file files[] = { { "/", "text/html" }, { 0 } };
	struct page_request request = page_http_decode(head, true, files);

	if (request.asked != PAGE_NOTHING)
		must_be_whole(page_http_encode(&request, bytes_of("{}"), body, arena));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct arena arena;
	enum http_asked asked;
	bool body;

	asked = http_decode((struct bytes){ data, size }, &body);
	arena_init(&arena, 4096);
	must_be_whole(http_encode(asked, size & 1, "why", body, &arena));
	if (asked == HTTP_UNKNOWN)
		ask_for_page((struct bytes){ data, size }, body, &arena);
	arena_done(&arena);
	return 0;
}
