/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Passes events to the core, one at a time.
 *
 * Executing an action may cause another event. That event is queued until the remaining actions
 * have been executed, so the core is never re-entered.
 */
#include "daemon/daemon.h"

#include <assert.h>
#include <stdlib.h>

#include "base/vec.h"
#include "base/xalloc.h"

/* A queued event, with the text that it points to. */
struct agent_waiting {
	struct event event;
	char *text; /* a copy of the event's text, or NULL; freed once the event is handled */
};

struct agent_events {
	agent_executor execute;
	bool stepping; /* the core's actions are being carried out */
	size_t n_waiting, cap_waiting;
	struct agent_waiting *waiting; /* the queued events, oldest first */
	enum log_source source;        /* who caused the current event, for log rate limits */
};

void agent_events_log_decision(struct agent *agent, enum trace_level level, bool of_nodes,
			       const char *text)
{
	static const enum log_level as[] = {
		[TRACE_DEBUG] = LOG_DEBUG, [TRACE_INFO] = LOG_INFO, [TRACE_WARN] = LOG_WARN,
		[TRACE_ERR] = LOG_ERR,     [TRACE_PEER] = LOG_PEER, [TRACE_AUDIT] = LOG_INFO,
	};
	enum log_source source = level == TRACE_PEER ? LOG_OUTSIDER : agent->events->source;

	if (source == LOG_OUTSIDER && level == TRACE_ERR)
		source = LOG_ALARM;
	if (level == TRACE_AUDIT)
		source = LOG_OURS;

	if (of_nodes)
		log_of_nodes(agent->log, source, as[level], text);
	else
		log_limited(agent->log, source, as[level], "%s", text);
}

/* Chooses the rate limit for the log lines that an event causes. Remote hosts and local clients can
 * trigger any number of events, whereas the agent's own events are rare. */
static enum log_source source_of(enum event_type type)
{
	switch (type) {
	case EVENT_CONN_ACCEPTED:
	case EVENT_CONN_CONNECTED:
	case EVENT_CONN_SECURED:
	case EVENT_CONN_MESSAGE:
	case EVENT_CONN_WRITABLE:
	case EVENT_CONN_CLOSED:
		return LOG_OUTSIDER;
	case EVENT_TIME:
	/* Datagrams come from the network, but are dropped unless they carry our random cookie,
	 * which outsiders do not know. They therefore do not need the limit for outsiders. */
	case EVENT_DATAGRAM:
	case EVENT_TCP_TESTED:
	case EVENT_ATTEMPTS:
	case EVENT_TRAFFIC:
	case EVENT_STORED:
	case EVENT_CALLED:
	case EVENT_REQUEST:
	case EVENT_REQUEST_GONE:
	case EVENT_POD_ATTACHED:
	case EVENT_POD_DETACHED:
	case EVENT_HOST_VETHS:
	case EVENT_CAPTURED:
	case EVENT_MEMBERSHIP:
	case EVENT_FLOWS:
		return LOG_PODS;
	case EVENT_SAVED:
	case EVENT_SNAPSHOT:
	case EVENT_START:
	case EVENT_PEERS:
	case EVENT_KEYS:
	case EVENT_HOST:
	case EVENT_RUNTIME:
	case EVENT_UNDERLAY:
	case EVENT_KERNEL:
	case EVENT_ACCESS:
	/* core/policy/deny_log.c already limits the lines about denied packets. */
	case EVENT_REFUSED:
	case EVENT_STOP:
	case EVENT_TYPE_COUNT:
		break;
	}
	return LOG_OURS;
}

static void step_core(struct agent *agent, const struct event *event)
{
	struct event timed = *event;
	const struct actions *actions;

	timed.now = loop_now();
	timed.wall_offset_ms = loop_wall_offset_ms();
	agent->events->source = source_of(event->type);
	agent->events->stepping = true;
	actions = core_step(agent->core, &timed);
	for (size_t i = 0; i < actions->n && agent->end < AGENT_STOPPED; i++)
		agent->events->execute(agent, &actions->items[i]);
	agent->events->stepping = false;
}

/* Queues an event that an action has caused. Only two types of event can arise in this way. Their
 * text is copied, because it must outlive the caller. */
static void enqueue_event(struct agent *agent, const struct event *event)
{
	struct agent_waiting waiting = { .event = *event };

	if (event->type == EVENT_STORED && event->stored.text)
		waiting.event.stored.text = waiting.text = xstrdup(event->stored.text);
	else if (event->type == EVENT_POD_ATTACHED && event->pod.text)
		waiting.event.pod.text = waiting.text = xstrdup(event->pod.text);
	else
		assert(event->type == EVENT_STORED || event->type == EVENT_POD_ATTACHED);
	*VEC_PUSH(agent->events->waiting, agent->events->n_waiting, agent->events->cap_waiting) =
		waiting;
}

void agent_event(struct agent *agent, const struct event *event)
{
	if (agent->end >= AGENT_STOPPED)
		return;
	if (agent->events->stepping) {
		enqueue_event(agent, event);
		return;
	}
	step_core(agent, event);
	for (size_t i = 0; i < agent->events->n_waiting; i++) {
		/* Copy the entry, because queueing another event may reallocate the array. */
		struct agent_waiting next = agent->events->waiting[i];

		if (agent->end < AGENT_STOPPED)
			step_core(agent, &next.event);
		free(next.text);
	}
	agent->events->n_waiting = 0;
}

void agent_events_open(struct agent *agent, agent_executor execute)
{
	agent->events = arena_alloc(&agent->parts, sizeof(*agent->events));
	agent->events->execute = execute;
}

void agent_events_close(struct agent *agent)
{
	free(agent->events->waiting);
}
