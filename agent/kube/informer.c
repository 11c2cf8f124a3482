/* SPDX-License-Identifier: Apache-2.0 */
/* Lists and watches one resource, like an informer of client-go (informer.h). */
#include "kube/informer.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/prng.h"
#include "base/text.h"
#include "base/vec.h"
#include "log/log.h"

enum {
	REQUEST_MS = 15 * 1000,
	WATCH_LATE_MS = 30 * 1000, /* our timeout for a watch exceeds the server's by this */
	GOOD_WATCH_MS = 10 * 1000, /* a watch that lasts this long resets the backoff */
	REFUSAL_MAX = 64 << 10,    /* bytes of a Status */
	PURPOSE_MAX = 32,
	ESCAPED = 3, /* bytes in a URL for one byte of a token */
};

void follow_init(struct follow *follow, enum kube_resource resource, const struct place *place)
{
	*follow = (struct follow){ .resource = resource, .page = FOLLOW_PAGE, .place = place };
	lines_init(&follow->lines, KUBE_ANSWER_MAX);
}

void follow_done(struct follow *follow)
{
	items_done(&follow->held);
	items_done(&follow->arriving);
	lines_done(&follow->lines);
}

static const char *plural_of(const struct follow *follow)
{
	return kube_names[follow->resource].many;
}

static const char *write_purpose(const struct follow *follow, char buf[static PURPOSE_MAX])
{
	snprintf(buf, PURPOSE_MAX, "%s %s", follow->state == FOLLOW_LISTING ? "list" : "watch",
		 plural_of(follow));
	return buf;
}

#define PURPOSE(follow) write_purpose(follow, (char[PURPOSE_MAX]){ 0 })

static void list_anew(struct follow *follow)
{
	follow->state = FOLLOW_LISTING;
	follow->next[0] = '\0';
	items_done(&follow->arriving);
}

/* ---- requests */

static struct instant follow_due(const struct follow *follow)
{
	return instant_max(follow->away.due, follow->unsound.due);
}

struct instant follow_deadline(const struct follow *follow)
{
	if (!follow->asking)
		return follow_due(follow);
	if (follow->state == FOLLOW_WATCHING && follow->bookmarks)
		return instant_add_ms(follow->heard_at, FOLLOW_SILENCE_MS);
	return instant_never();
}

/* Writes all but letters and digits as %XX (RFC 3986): the API server's token may hold anything. */
static char *escape(const char *text, struct arena *arena)
{
	char *escaped = arena_alloc(arena, ESCAPED * strlen(text) + 1), *at = escaped;

	for (; *text; text++)
		if (strchr(TEXT_ALNUM, *text))
			*at++ = *text;
		else
			at += snprintf(at, ESCAPED + 1, "%%%02x", (unsigned char)*text);
	return escaped;
}

/* The result ends with '?' or '&'. Selecting pods by node is cheap: the API server has an index. */
static const char *path_of(const struct follow *follow, struct arena *arena)
{
	const char *path = kube_names[follow->resource].path;

	if (follow->resource != KUBE_PODS)
		return arena_printf(arena, "%s?", path);
	return arena_printf(arena, "%s?fieldSelector=spec.nodeName%%3D%s&", path,
			    escape(follow->place->node, arena));
}

static void request_page(const struct follow *follow, struct arena *arena, struct request *ret)
{
	char *path = arena_printf(arena, "%slimit=%u%s%s", path_of(follow, arena), follow->page,
				  *follow->next ? "&continue=" : "", escape(follow->next, arena));

	*ret = (struct request){
		.method = "GET",
		.path = path,
		.answer_max = KUBE_ANSWER_MAX,
		.limit_ms = REQUEST_MS,
	};
}

/* A random duration: all nodes' watches began together, and should not end together. */
static void request_watch(const struct follow *follow, struct arena *arena, struct request *ret)
{
	int64_t watch_ms = prng_jitter_ms(follow->place->prng, FOLLOW_WATCH_S * 1000, 10);
	char *path = arena_printf(arena,
				  "%swatch=1&allowWatchBookmarks=true"
				  "&timeoutSeconds=%d&resourceVersion=%s",
				  path_of(follow, arena), (int)(watch_ms / 1000),
				  escape(follow->version, arena));

	*ret = (struct request){
		.method = "GET",
		.path = path,
		.answer_max = REFUSAL_MAX,
		.limit_ms = watch_ms + WATCH_LATE_MS,
		.stream = true,
	};
}

bool follow_request(struct follow *follow, struct instant now, struct arena *arena,
		    struct request *ret)
{
	if (follow->asking || !instant_reached(now, follow_due(follow)))
		return false;
	follow->asking = true;
	follow->began_at = follow->heard_at = now;
	follow->bookmarks = false;
	follow->verdict = FOLLOW_GOOD;
	lines_done(&follow->lines);
	if (follow->state == FOLLOW_LISTING)
		request_page(follow, arena, ret);
	else
		request_watch(follow, arena, ret);
	return true;
}

bool follow_is_silent(const struct follow *follow, struct instant now)
{
	return follow->asking && follow->state == FOLLOW_WATCHING &&
	       instant_reached(now, follow_deadline(follow));
}

/* The API server gave a proper answer. */
static void follow_answered(struct follow *follow)
{
	backoff_reset(&follow->away);
	if (!follow->trouble_stays)
		follow->trouble = (struct trouble){ 0 };
}

static void follow_refused(struct follow *follow, struct instant now, const struct reply *reply)
{
	reply_explain(reply, follow->place, PURPOSE(follow), &follow->trouble);
	backoff_fail(&follow->away, follow->place->prng, now, reply->retry_after_ms);
}

/* Lists are expensive, so pause if the server sends invalid data or ends each watch at once. This
 * backoff is separate, because the other one is reset as soon as the server answers. */
static void pause_before_next(struct follow *follow, struct instant now)
{
	backoff_fail(&follow->unsound, follow->place->prng, now, 0);
}

/* ---- the list */

static void finish_list(struct follow *follow, const struct kube_page *page)
{
	size_t n = items_count(&follow->arriving);

	items_done(&follow->held);
	follow->held = follow->arriving;
	follow->arriving = (struct items){ 0 };
	do
		follow->list = prng_u64(follow->place->prng);
	while (follow->list == 0);
	strcpy(follow->version, page->version);
	follow->state = FOLLOW_WATCHING;
	log_line(follow->place->log, LOG_INFO,
		 "%zu %s in the API server's list -> sent to the agent, watching from "
		 "version %s",
		 n, n == 1 ? kube_names[follow->resource].one : plural_of(follow), follow->version);
}

/* Handles an item that does not fit into the cache. Returns false, and sets the error, if the list
 * is unusable without it. */
static bool leave_out(struct follow *follow, struct items *items, const char *name)
{
	bool logged = items->crowded;

	if (!strchr(name, '/') || !items_leave_out(items, follow->resource, name)) {
		reply_explain_size(follow->place, plural_of(follow), &follow->trouble);
		return false;
	}
	if (!logged)
		log_line(follow->place->log, LOG_WARN,
			 "no room for the %s %s: Weft takes %d in a namespace and %d in all -> %s; "
			 "delete some, and set a ResourceQuota",
			 kube_names[follow->resource].one, name, ITEMS_NAMESPACE_MAX, KUBE_LIST_MAX,
			 follow->resource == KUBE_PODS ? "its labels count as unknown"
						       : "all pods of its namespace are isolated");
	return true;
}

/* Returns false if the page cannot be used. The list must then begin again. */
static bool read_page(struct follow *follow, struct bytes body)
{
	struct kube_page page;
	struct err err = { 0 };
	SCOPED_ARENA(arena);

	if (kube_page_decode(follow->resource, body, &arena, &page, &err) < 0) {
		reply_explain_content(&err, follow->place, PURPOSE(follow), &follow->trouble);
		return false;
	}
	for (size_t i = 0; i < page.n; i++)
		if (items_put(&follow->arriving, &page.items[i]) == ITEMS_TOO_MANY &&
		    !leave_out(follow, &follow->arriving, page.items[i].name))
			return false;
	strcpy(follow->next, page.next);
	if (!*page.next)
		finish_list(follow, &page);
	follow_answered(follow);
	return true;
}

static void list_ended(struct follow *follow, struct instant now, const struct reply *reply)
{
	bool whole = reply->end == REPLY_ANSWERED;

	if (whole && reply->code == 200) {
		if (!read_page(follow, reply->body)) {
			list_anew(follow);
			pause_before_next(follow, now);
		}
	} else if (whole && reply->code == 410 && *follow->next) {
		/* All pages come from one snapshot, which expires after five minutes. */
		log_line(follow->place->log, LOG_INFO,
			 "the API server's list expired halfway (410) -> listing %s again",
			 plural_of(follow));
		list_anew(follow);
		pause_before_next(follow, now);
	} else if (reply->end == REPLY_TOO_LONG && follow->page > 1) {
		follow->page /= 2;
		log_line(follow->place->log, LOG_INFO,
			 "a page of %s has more than %d MB -> requesting %u at a time",
			 plural_of(follow), KUBE_ANSWER_MAX >> 20, follow->page);
	} else {
		follow_refused(follow, now, reply);
	}
}

/* ---- the watch */

void follow_began(struct follow *follow, struct instant now)
{
	follow->heard_at = now;
	follow_answered(follow);
}

/* Ignore the rest of this watch, and read the list again before the next. */
static void lose_trust(struct follow *follow, const struct err *err)
{
	if (err)
		reply_explain_content(err, follow->place, PURPOSE(follow), &follow->trouble);
	follow->trouble_stays = true;
	follow->verdict = FOLLOW_NONSENSE;
}

/* The agent logs the other resources, because it can say what their changes mean. */
static void log_change(struct follow *follow, const struct kube_item *item, const char *what)
{
	if (follow->resource == KUBE_NODES)
		log_limited(follow->place->log, LOG_OUTSIDER, LOG_INFO,
			    "node %s %s -> sent to the agent", item->name, what);
	else
		log_line(follow->place->log, LOG_DEBUG, "%s %s %s -> sent to the agent",
			 kube_names[follow->resource].one, item->name, what);
}

static void item_there(struct follow *follow, const struct kube_item *item)
{
	enum items_change change = items_put(&follow->held, item);
	char what[64];

	if (change == ITEMS_TOO_MANY) {
		if (!leave_out(follow, &follow->held, item->name))
			lose_trust(follow, NULL);
	} else if (change != ITEMS_SAME && follow->resource == KUBE_NODES) {
		snprintf(what, sizeof(what), "%s (%s)",
			 change == ITEMS_NEW ? "is new" : "has another address",
			 item->address ? text_ip4(TEXT_BUF(IP4), item->address) : "no address yet");
		log_change(follow, item, what);
	} else if (change != ITEMS_SAME) {
		log_change(follow, item, change == ITEMS_NEW ? "is new" : "has changed");
	}
}

static void watch_refused(struct follow *follow, const struct kube_status *status)
{
	if (status->code == 410) {
		follow->verdict = FOLLOW_EXPIRED;
		return;
	}
	reply_explain_status(status, follow->place, PURPOSE(follow), &follow->trouble);
	lose_trust(follow, NULL);
}

static void apply_event(struct follow *follow, const struct kube_event *event)
{
	switch (event->type) {
	case KUBE_EVENT_ERROR:
		watch_refused(follow, &event->status);
		return;
	case KUBE_EVENT_THERE:
		item_there(follow, &event->item);
		break;
	case KUBE_EVENT_DELETED:
		if (items_remove(&follow->held, event->item.name, event->item.uid))
			log_change(follow, &event->item, "was deleted");
		break;
	case KUBE_EVENT_BOOKMARK:
		follow->bookmarks = true;
		break;
	}
	strcpy(follow->version, event->item.version);
}

static void take_line(struct follow *follow, struct bytes line)
{
	struct kube_event event;
	struct err err = { 0 };
	SCOPED_ARENA(arena);

	if (kube_event_decode(follow->resource, line, &arena, &event, &err) < 0)
		lose_trust(follow, &err);
	else
		apply_event(follow, &event);
	if (follow->verdict == FOLLOW_GOOD && follow->trouble_stays) {
		follow->trouble_stays = false;
		follow_answered(follow);
	}
}

bool follow_piece(struct follow *follow, struct instant now, struct bytes piece)
{
	enum lines_found found = LINES_LINE;
	struct err err = { 0 };
	struct bytes line;

	follow->heard_at = now;
	while (follow->verdict == FOLLOW_GOOD && found == LINES_LINE) {
		found = lines_next(&follow->lines, &piece, &line);
		if (found == LINES_LINE && line.len > 0)
			take_line(follow, line);
	}
	if (found == LINES_TOO_LONG) {
		err_refuse(&err, EBADMSG, "a line of more than %d bytes", KUBE_ANSWER_MAX);
		lose_trust(follow, &err);
	}
	return follow->verdict == FOLLOW_GOOD;
}

static void watch_ended(struct follow *follow, struct instant now, const struct reply *reply)
{
	bool expired = follow->verdict == FOLLOW_EXPIRED ||
		       (reply->end == REPLY_ANSWERED && reply->code == 410);

	if (expired)
		log_line(follow->place->log, LOG_INFO,
			 "the API server no longer has the changes since version %s (410) -> "
			 "listing %s again",
			 follow->version, plural_of(follow));
	else if (follow->verdict == FOLLOW_GOOD && reply->code != 200)
		follow_refused(follow, now, reply);
	/* Only a list brings back the items that were left out. */
	if (expired || follow->verdict == FOLLOW_NONSENSE || follow->held.crowded ||
	    follow->trouble.kind == TROUBLE_STRANGE)
		list_anew(follow);
	if (expired || reply->code == 200) {
		follow_answered(follow);
		/* Complete lines count even if the watch was cut off; half a line comes again. */
		if (instant_diff_ms(now, follow->began_at) >= GOOD_WATCH_MS)
			backoff_reset(&follow->unsound);
		pause_before_next(follow, now);
	}
}

void follow_ended(struct follow *follow, struct instant now, const struct reply *reply)
{
	assert(follow->asking);
	follow->asking = false;
	if (follow->state == FOLLOW_LISTING)
		list_ended(follow, now, reply);
	else
		watch_ended(follow, now, reply);
}

/* ---- splitting the stream of a watch into lines */

enum { KEPT_MAX = 64 << 10 }; /* a larger buffer is freed after its line */

void lines_init(struct lines *lines, size_t max)
{
	*lines = (struct lines){ .max = max };
}

void lines_done(struct lines *lines)
{
	free(lines->part);
	lines_init(lines, lines->max);
}

static void drop_given_out(struct lines *lines)
{
	if (lines->given_out && lines->cap > KEPT_MAX)
		lines_done(lines);
	else if (lines->given_out)
		lines->len = 0;
	lines->given_out = false;
}

static void keep_part(struct lines *lines, struct bytes more)
{
	VEC_RESERVE(lines->part, lines->cap, lines->len + more.len);
	if (more.len > 0)
		memcpy(lines->part + lines->len, more.data, more.len);
	lines->len += more.len;
}

enum lines_found lines_next(struct lines *lines, struct bytes *piece, struct bytes *ret)
{
	const uint8_t *end = piece->len > 0 ? memchr(piece->data, '\n', piece->len) : NULL;
	struct bytes line = { piece->data, end ? (size_t)(end - piece->data) : piece->len };

	drop_given_out(lines);
	if (line.len > lines->max - lines->len)
		return LINES_TOO_LONG;
	*piece = (struct bytes){ end ? end + 1 : NULL, end ? piece->len - line.len - 1 : 0 };
	if (!end || lines->len > 0)
		keep_part(lines, line);
	if (!end)
		return LINES_NO_MORE;
	if (lines->len > 0) {
		lines->given_out = true;
		line = (struct bytes){ lines->part, lines->len };
	}
	*ret = line;
	return LINES_LINE;
}
