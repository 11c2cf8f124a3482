/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the actions that the core requests while it handles one event, and counts some of them
 * for the metrics. */
#include "core/api/out.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"
#include "base/vec.h"

enum { STEP_ARENA_MAX = 64 << 20, TEXT_MAX = 512 };

void out_init(struct out *out)
{
	*out = (struct out){ 0 };
	arena_init(&out->arena, STEP_ARENA_MAX);
}

void out_done(struct out *out)
{
	arena_done(&out->arena);
	free(out->actions.items);
	*out = (struct out){ 0 };
}

static void count_action(struct out *out, const struct action *action)
{
	if (action->type == ACTION_SEND)
		/* METRIC_NEWS_SENT counts the messages that tell peers something new. Heartbeats
		 * and table checksums are sent even when nothing has changed, so they are
		 * excluded. */
		out->counters[METRIC_NEWS_SENT] += action->send.message->type != MESSAGE_PING &&
						   action->send.message->type != MESSAGE_DIGEST &&
						   action->send.message->type !=
							   MESSAGE_SLICE_DIGEST;
	else if (action->type == ACTION_STORE)
		out->counters[METRIC_DISK_SYNCS] += !store_is_in_run(action->store.file);
}

void out_begin(struct out *out, struct instant now)
{
	for (size_t i = 0; i < out->actions.n; i++)
		count_action(out, &out->actions.items[i]);
	arena_reset(&out->arena);
	out->actions.n = 0;
	out->now = now;
}

struct instant out_lazy_deadline(const struct out *out, struct instant due)
{
	struct instant at = instant_add_ms(due, OUT_SLACK_MS);

	return instant_after(at, out->now) ? at : instant_never();
}

void *out_alloc(struct out *out, size_t size)
{
	void *p = arena_alloc(&out->arena, size);

	assert(p != NULL);
	return p;
}

static char *text_va(struct out *out, const char *fmt, va_list args)
	__attribute__((format(printf, 2, 0)));

static char *text_va(struct out *out, const char *fmt, va_list args)
{
	char buf[TEXT_MAX];
	int n = vsnprintf(buf, sizeof(buf), fmt, args);
	size_t len = n < 0 ? 0 : (size_t)n < sizeof(buf) ? (size_t)n : sizeof(buf) - 1;
	char *text = out_alloc(out, len + 1);

	memcpy(text, buf, len);
	return text;
}

char *out_text(struct out *out, const char *fmt, ...)
{
	va_list args;
	char *text;

	va_start(args, fmt);
	text = text_va(out, fmt, args);
	va_end(args);
	return text;
}

void *out_message(struct out *out, const ProtobufCMessageDescriptor *type)
{
	void *message = out_alloc(out, type->sizeof_message);

	type->message_init(message);
	return message;
}

void *out_list(struct out *out, size_t n)
{
	return out_alloc(out, n * sizeof(void *));
}

ProtobufCBinaryData out_bytes(struct out *out, const void *data, size_t len)
{
	return (ProtobufCBinaryData){ len, memcpy(out_alloc(out, len), data, len) };
}

const char *out_printable(struct out *out, const char *text)
{
	size_t len = strnlen(text, TEXT_LEN_MAX);
	char *copy = out_alloc(out, len + 1);

	text_copy_printable(copy, text, len);
	return copy;
}

struct action *out_add(struct out *out, enum action_type type)
{
	struct actions *list = &out->actions;
	struct action *action = VEC_PUSH(list->items, list->n, list->cap);

	*action = (struct action){ .type = type };
	return action;
}

void out_advance_before_attach(struct out *out)
{
	struct action *all = out->actions.items, last = all[out->actions.n - 1];
	size_t at = 0;

	while (at < out->actions.n - 1 && all[at].type != ACTION_ATTACH)
		at++;
	memmove(all + at + 1, all + at, (out->actions.n - 1 - at) * sizeof(*all));
	all[at] = last;
}

static bool must_follow_answer(enum action_type type)
{
	return type == ACTION_ANSWER || type == ACTION_ATTACH || type == ACTION_DETACH ||
	       type == ACTION_PURGE || type == ACTION_DIE;
}

void out_postpone_answers(struct out *out)
{
	struct action *all = out->actions.items;
	size_t n = out->actions.n, i = 0;

	while (i < n && all[i].type != ACTION_ANSWER)
		i++;
	for (size_t left = n - i; left > 0; left--) {
		struct action action = all[i];

		if (!must_follow_answer(action.type)) {
			i++;
			continue;
		}
		memmove(all + i, all + i + 1, (n - i - 1) * sizeof(*all));
		all[n - 1] = action;
	}
}

struct record *out_store(struct out *out, enum store_file file, uint64_t tag, bool replace,
			 size_t n)
{
	struct record *records = out_alloc(out, n * sizeof(*records));
	struct action *action = out_add(out, ACTION_STORE);

	action->store.file = file;
	action->store.tag = tag;
	action->store.replace = replace;
	action->store.n = n;
	action->store.records = records;
	return records;
}

void out_log(struct out *out, enum trace_level level, const char *fmt, ...)
{
	struct action *action = out_add(out, ACTION_TRACE);
	va_list args;

	va_start(args, fmt);
	action->trace.level = level;
	action->trace.text = text_va(out, fmt, args);
	va_end(args);
}

void out_event(struct out *out, enum trace_level level, const char *fmt, ...)
{
	struct action *action = out_add(out, ACTION_TRACE);
	va_list args;

	va_start(args, fmt);
	action->trace.level = level;
	action->trace.of_nodes = true;
	action->trace.text = text_va(out, fmt, args);
	va_end(args);
}
