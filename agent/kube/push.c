/* SPDX-License-Identifier: Apache-2.0 */
/* Sends updates to the agent over its Unix socket, and fetches its API calls (push.h). */
#include "kube/push.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "base/text.h"

void tell_done(struct tell *tell)
{
	if (tell->wait_fd >= 0)
		close(tell->wait_fd);
}

/* ---- calls */

static void wait_for_call(struct tell *tell)
{
	struct talk talk = { .socket = tell->socket, .total_ms = TELL_PATIENCE_MS };
	Weft__Local__Request request = WEFT__LOCAL__REQUEST__INIT;

	request.version = WEFT_LOCAL_VERSION;
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_WAIT;
	request.wait = true;
	tell->wait_fd = talk_begin(&talk, &request);
}

/* After a failure, only the next update opens a new waiting request. This avoids a busy loop. */
void tell_fetch_call(struct tell *tell)
{
	struct talk talk = { .total_ms = TELL_CALL_PATIENCE_MS };
	struct pollfd ready = { .fd = tell->wait_fd, .events = POLLIN };
	Weft__Local__Answer *answer;

	if (poll(&ready, 1, 0) != 1)
		return;
	tell->wait_fd = -1;
	if (talk_finish(&talk, ready.fd, &answer) != TALK_ANSWERED)
		return;
	if (answer->call) {
		wait_for_call(tell);
		tell->owner->call(tell->arg, answer->call);
	}
	weft__local__answer__free_unpacked(answer, NULL);
}

void tell_called(struct tell *tell, Weft__Local__Called *called)
{
	struct talk talk = { .socket = tell->socket, .total_ms = TELL_CALL_PATIENCE_MS };
	Weft__Local__Request request = WEFT__LOCAL__REQUEST__INIT;
	Weft__Local__Answer *answer;
	int error;

	request.version = WEFT_LOCAL_VERSION;
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_CALLED;
	request.called = called;
	if (talk_ask(&talk, &request, NULL, 0, &answer, &error) == TALK_ANSWERED)
		weft__local__answer__free_unpacked(answer, NULL);
}

/* ---- one update */

/* Returns true if the state has changed, so that the caller logs each state once. */
static bool set_state(struct tell *tell, enum tell_state state)
{
	bool differs = tell->state != state;

	tell->state = state;
	return differs;
}

static const char *no_answer_reason(enum talk_end end, int error)
{
	switch (end) {
	case TALK_UNREACHABLE:
		return error == EACCES ? "EACCES: weft-kube must run with the group that the agent "
					 "admits, WEFT_KUBE_GROUP"
				       : talk_reason(error);
	case TALK_HUNG_UP:
		return "it closes the connection";
	case TALK_SILENT:
		return "it accepts the request and does not answer";
	case TALK_ANSWERED:
	case TALK_GARBLED:
		break;
	}
	return "its answer cannot be read";
}

static void answer_came(struct tell *tell, const Weft__Local__Answer *answer)
{
	if (answer->exit_code != 0 || !message_decode(answer, &tell->agent)) {
		if (set_state(tell, TELL_REFUSED))
			log_line(tell->log, LOG_ERR,
				 "the agent at %s rejects the update (%.200s) -> retrying; agent "
				 "and weft-kube should have the same version",
				 tell->socket,
				 *answer->error ? answer->error : "its answer cannot be read");
		return;
	}
	if (set_state(tell, TELL_ANSWERS))
		log_line(tell->log, LOG_INFO,
			 "the agent of node %s answers, %s%s%s -> sending nodes", tell->agent.name,
			 tell->agent.has_cluster ? "in cluster " : "in no cluster yet",
			 tell->agent.has_cluster ? text_uuid(TEXT_BUF(UUID), tell->agent.cluster)
						 : "",
			 tell->agent.ready ? "" : ", not ready yet");
	for (size_t i = 0; i < answer->kube->n_questions; i++)
		tell->owner->question(tell->arg, answer->kube->questions[i]);
	if (tell->wait_fd < 0)
		wait_for_call(tell);
}

/* Returns false if the agent did not accept the update. */
static bool send_message(struct tell *tell, struct message *message)
{
	struct talk talk = { .socket = tell->socket, .total_ms = TELL_PATIENCE_MS };
	Weft__Local__Answer *answer = NULL;
	struct arena arena;
	enum talk_end end;
	int error = 0;

	arena_init(&arena, ARENA_UNLIMITED);
	end = talk_ask(&talk, message_encode(message, &arena), NULL, 0, &answer, &error);
	arena_done(&arena);
	message->n_findings = 0;
	if (end == TALK_ANSWERED) {
		answer_came(tell, answer);
		weft__local__answer__free_unpacked(answer, NULL);
	} else if (set_state(tell, TELL_AWAY)) {
		log_line(tell->log, LOG_WARN, "the agent does not answer at %s (%s) -> retrying",
			 tell->socket, no_answer_reason(end, error));
	}
	return tell->state == TELL_ANSWERS;
}

/* ---- lists and their changes */

static bool any_left(const struct items *items, size_t at)
{
	const struct item *item;

	return items_next(items, false, &at, &item, 1) > 0;
}

static void tell_whole(struct tell *tell, struct items *items, struct message *message)
{
	size_t at = 0;

	message->first = true;
	do {
		message->n = items_next(items, false, &at, message->items, MESSAGE_ITEMS_MAX);
		message->last = !any_left(items, at);
		if (!send_message(tell, message))
			return;
		message->first = false;
	} while (!message->last);
	if (tell->agent.lists[message->resource] == message->list)
		items_told(items, items->n);
}

static void tell_changes(struct tell *tell, struct items *items, struct message *message)
{
	message->first = message->last = false;
	while (items->n_untold > 0) {
		size_t at = 0;

		message->n = items_next(items, true, &at, message->items, MESSAGE_ITEMS_MAX);
		/* The agent has just restarted: it gets the whole list with the next tick. */
		if (!send_message(tell, message) ||
		    tell->agent.lists[message->resource] != message->list)
			return;
		items_told(items, at);
	}
}

static bool has_news(const struct tell *tell, const struct tell_news *news,
		     enum kube_resource resource)
{
	const struct tell_list *list = &news->lists[resource];

	return list->number != 0 &&
	       (tell->agent.lists[resource] != list->number || list->items->n_untold > 0);
}

/* After a failure we first ask which lists the agent has: it may have got one and answered late. A
 * failure stops the round, so a pod never overtakes a policy that we heard of before. */
void tell_agent(struct tell *tell, const struct tell_news *news)
{
	const struct item *page[MESSAGE_ITEMS_MAX];
	struct message message = news->rest;
	bool any = false;

	for (enum kube_resource resource = 0; resource < KUBE_RESOURCES; resource++)
		any = any || has_news(tell, news, resource);
	if (!any || tell->state != TELL_ANSWERS)
		send_message(tell, &message);
	message.items = page;
	for (enum kube_resource resource = 0; resource < KUBE_RESOURCES; resource++) {
		if (tell->state != TELL_ANSWERS || !has_news(tell, news, resource))
			continue;
		message.resource = resource;
		message.list = news->lists[resource].number;
		if (tell->agent.lists[resource] != message.list)
			tell_whole(tell, news->lists[resource].items, &message);
		else
			tell_changes(tell, news->lists[resource].items, &message);
	}
}
