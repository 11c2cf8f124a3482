/* SPDX-License-Identifier: Apache-2.0 */
#include "kube/event.h"

#include <stdio.h>

enum { REQUEST_MS = 15 * 1000 };

bool notice_request(struct notice *notice, struct instant now, int64_t wall_s, const char *text,
		    const struct item *node, struct arena *arena, struct request *ret)
{
	bool shown = !notice->failed && strcmp(notice->text, text) == 0;
	int64_t wait_ms = shown ? NOTICE_REFRESH_MS : NOTICE_PAUSE_MS;
	const char *name;
	char at[32];

	if (!*text || !node ||
	    (notice->written_at.ms && instant_diff_ms(now, notice->written_at) < wait_ms))
		return false;
	snprintf(notice->text, sizeof(notice->text), "%s", text);
	notice->written_at = now;
	name = arena_printf(arena, "%s.weft", node->name);
	/* A PUT also creates an Event. Those of Nodes must be in this namespace. */
	*ret = (struct request){
		.method = "PUT",
		.path = arena_printf(arena, "/api/v1/namespaces/default/events/%s", name),
		.body = kube_notice_encode(name, node->name, node->uid, text,
					   kube_time_encode(wall_s, at), arena),
		.type = "application/json",
		.answer_max = KUBE_ANSWER_MAX,
		.limit_ms = REQUEST_MS,
	};
	return true;
}

void notice_ended(struct notice *notice, const struct reply *reply)
{
	struct trouble trouble;

	if (!reply_succeeded(reply) && !notice->failed) {
		reply_explain(reply, notice->place, "write an Event", &trouble);
		log_line(notice->log, LOG_WARN, "%s", trouble.text);
	}
	notice->failed = !reply_succeeded(reply);
}
