/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sends Kubernetes objects to the agent over its Unix socket, either as a complete list of one
 * resource type or as changes to that list. It also keeps a long poll open, which the agent answers
 * when it has a call.
 */
#include "kube/push.h"

#include <errno.h>
#include <poll.h>
#include <unistd.h>

#include "base/text.h"

void push_done(struct push *push)
{
	if (push->wait_fd >= 0)
		close(push->wait_fd);
}

/* ---- receiving the agent's calls, and returning their results */

static void wait_for_call(struct push *push)
{
	struct talk talk = { .socket = push->socket, .total_ms = PUSH_TIMEOUT_MS };
	Weft__Local__Request request = WEFT__LOCAL__REQUEST__INIT;

	request.version = WEFT_LOCAL_VERSION;
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_WAIT;
	request.wait = true;
	push->wait_fd = talk_begin(&talk, &request);
}

/* Reads the agent's answer to the long poll, and opens the next poll. After a failure, we leave the
 * reopening to the next successful update. Otherwise we would reconnect in a busy loop to an agent
 * that keeps closing the connection. */
void push_fetch_call(struct push *push)
{
	struct talk talk = { .total_ms = PUSH_CALL_TIMEOUT_MS };
	struct pollfd ready = { .fd = push->wait_fd, .events = POLLIN };
	Weft__Local__Answer *answer;

	if (poll(&ready, 1, 0) != 1)
		return;
	push->wait_fd = -1;
	if (talk_finish(&talk, ready.fd, &answer) != TALK_ANSWERED)
		return;
	if (answer->call) {
		wait_for_call(push);
		push->owner->call(push->arg, answer->call);
	}
	weft__local__answer__free_unpacked(answer, NULL);
}

void push_result(struct push *push, Weft__Local__Called *called)
{
	struct talk talk = { .socket = push->socket, .total_ms = PUSH_CALL_TIMEOUT_MS };
	Weft__Local__Request request = WEFT__LOCAL__REQUEST__INIT;
	Weft__Local__Answer *answer;
	int error;

	request.version = WEFT_LOCAL_VERSION;
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_CALLED;
	request.called = called;
	if (talk_ask(&talk, &request, NULL, 0, &answer, &error) == TALK_ANSWERED)
		weft__local__answer__free_unpacked(answer, NULL);
}

/* ---- sending one update to the agent, and handling its reply */

/* Returns true if the state has changed, so that the caller logs each state once. */
static bool set_state(struct push *push, enum push_state state)
{
	bool differs = push->state != state;

	push->state = state;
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

static void answer_came(struct push *push, const Weft__Local__Answer *answer)
{
	if (answer->exit_code != 0 || !message_decode(answer, &push->agent)) {
		if (set_state(push, PUSH_REFUSED))
			log_line(push->log, LOG_ERR,
				 "the agent at %s rejects the update (%.200s) -> retrying; agent "
				 "and weft-kube should have the same version",
				 push->socket,
				 *answer->error ? answer->error : "its answer cannot be read");
		return;
	}
	if (set_state(push, PUSH_ANSWERS))
		log_line(push->log, LOG_INFO, "the agent of node %s answers, %s%s%s -> %s",
			 push->agent.name,
			 push->agent.has_cluster ? "in cluster " : "in no cluster yet",
			 push->agent.has_cluster ? text_uuid(TEXT_BUF(UUID), push->agent.cluster)
						 : "",
			 push->agent.ready ? "" : ", not ready yet",
			 push->calls_only ? "serving its calls" : "sending nodes");
	for (size_t i = 0; !push->calls_only && i < answer->kube->n_questions; i++)
		push->owner->question(push->arg, answer->kube->questions[i]);
	if (push->wait_fd < 0)
		wait_for_call(push);
}

/* Returns false if the agent did not accept the update. */
static bool send_message(struct push *push, struct message *message)
{
	struct talk talk = { .socket = push->socket, .total_ms = PUSH_TIMEOUT_MS };
	Weft__Local__Answer *answer = NULL;
	struct arena arena;
	enum talk_end end;
	int error = 0;

	arena_init(&arena, ARENA_UNLIMITED);
	end = talk_ask(&talk, message_encode(message, &arena), NULL, 0, &answer, &error);
	arena_done(&arena);
	message->n_findings = 0;
	if (end == TALK_ANSWERED) {
		answer_came(push, answer);
		weft__local__answer__free_unpacked(answer, NULL);
	} else if (set_state(push, PUSH_AWAY)) {
		log_line(push->log, LOG_WARN, "the agent does not answer at %s (%s) -> retrying",
			 push->socket, no_answer_reason(end, error));
	}
	return push->state == PUSH_ANSWERS;
}

/* ---- sending a complete list of objects, or only its changes */

static bool any_left(const struct cache *items, size_t at)
{
	const struct cache_item *item;

	return cache_next(items, false, &at, &item, 1) > 0;
}

/* Sends a complete list in batches, with the `first` and `last` flags marking its ends. The agent
 * treats ClusterNetworkPolicies followed by NetworkPolicies as one list, so `first` is set only on
 * a batch of ClusterNetworkPolicies, and `last` only on a batch of NetworkPolicies. */
static void push_list(struct push *push, struct cache *items, struct message *message)
{
	size_t at = 0;
	bool more;

	message->first = message->resource != KUBE_POLICIES;
	do {
		message->n = cache_next(items, false, &at, message->items, MESSAGE_ITEMS_MAX);
		more = any_left(items, at);
		message->last = !more && message->resource != KUBE_CLUSTER_POLICIES;
		if (!send_message(push, message))
			return;
		message->first = false;
	} while (more);
	if (push->agent.lists[message->resource] == message->list)
		cache_mark_sent(items, items->n);
}

static void push_changes(struct push *push, struct cache *items, struct message *message)
{
	message->first = message->last = false;
	while (items->n_unsent > 0) {
		size_t at = 0;

		message->n = cache_next(items, true, &at, message->items, MESSAGE_ITEMS_MAX);
		/* Stop if sending fails, or if the agent no longer has the list that these changes
		 * apply to, as after a restart. In that case, the next update resends the whole
		 * list. */
		if (!send_message(push, message) ||
		    push->agent.lists[message->resource] != message->list)
			return;
		cache_mark_sent(items, at);
	}
}

static bool has_changes(const struct push *push, const struct push_input *news,
			enum k8s_resource resource)
{
	const struct push_list *list = &news->lists[resource];

	return list->number != 0 &&
	       (push->agent.lists[resource] != list->number || list->items->n_unsent > 0);
}

/*
 * If the previous update failed, we first send a message without objects to learn which lists the
 * agent has. It may have accepted a list and only replied too late, in which case we need not
 * resend it.
 *
 * Policies are sent before pods, and we stop at the first failure. Otherwise the agent could learn
 * of a new pod before the policy that should protect it.
 */
void push_update(struct push *push, const struct push_input *news)
{
	const struct cache_item *page[MESSAGE_ITEMS_MAX];
	struct message message = news->common;
	bool any = false;

	for (enum k8s_resource resource = 0; resource < KUBE_RESOURCES; resource++)
		any = any || has_changes(push, news, resource);
	if (!any || push->state != PUSH_ANSWERS)
		send_message(push, &message);
	message.items = page;
	for (enum k8s_resource resource = 0; resource < KUBE_RESOURCES; resource++) {
		if (push->state != PUSH_ANSWERS || !has_changes(push, news, resource))
			continue;
		message.resource = resource;
		message.list = news->lists[resource].number;
		if (push->agent.lists[resource] != message.list)
			push_list(push, news->lists[resource].items, &message);
		else
			push_changes(push, news->lists[resource].items, &message);
	}
}
