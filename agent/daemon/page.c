/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Serves the page at the HTTP door, for ctl.c. Each answer is made at once and nothing is
 * kept. Any local user may ask, so the page is refused before it could hold much memory, much of
 * the loop's time, or the places that the kubelet's probes need.
 */
#include "daemon/daemon.h"

#include <stdlib.h>

#include "base/xalloc.h"
#include "wire/ctl/page_json.h"

enum {
	SLOW_READERS_MAX = 4,
	DOCUMENT_MS = 25, /* 40 a second; an open page needs one or two */
	DOCUMENTS_BURST = 40,
};

static bool admit_document(struct agent_door *door)
{
	struct instant now = loop_now();

	if (instant_diff_ms(door->page_paced, now) >= (int64_t)DOCUMENTS_BURST * DOCUMENT_MS)
		return false;
	door->page_paced = instant_add_ms(
		instant_after(door->page_paced, now) ? door->page_paced : now, DOCUMENT_MS);
	return true;
}

struct page_request agent_page_admit(struct agent_door *door, uint32_t id, struct bytes head)
{
	struct page_request request =
		page_http_decode(head, local_server_is_loopback(&door->server, id), page_files);

	if (request.asked == PAGE_NOTHING || request.asked >= PAGE_FOREIGN)
		return request;
	if (local_server_answering(&door->server) >= SLOW_READERS_MAX ||
	    (request.asked != PAGE_FILE && !admit_document(door)))
		request.asked = PAGE_BUSY;
	return request;
}

struct bytes agent_page_answer(struct agent *agent, const struct agent_client *client,
			       const struct answer *what, struct arena *arena)
{
	_cleanup_(freep) void *room = xmalloc(PAGE_JSON_MAX);
	struct writer json = writer_to(room, PAGE_JSON_MAX);
	struct page_request request = client->page;

	if (what->code != ANSWER_OK)
		request.asked = PAGE_BUSY;
	else if (request.asked == PAGE_STATUS)
		page_json_status(&json, what);
	else if (request.asked == PAGE_NODES)
		page_json_nodes(&json, what, request.outline);
	else if (request.asked == PAGE_EVENTS)
		page_json_events(&json, agent->log->diary, loop_wall_offset_ms());
	return page_http_encode(&request, writer_bytes(&json), client->http_body, arena);
}
