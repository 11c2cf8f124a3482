/* SPDX-License-Identifier: Apache-2.0 */
/* Periodically runs the inexpensive checks of `weftctl doctor` on a worker thread, so that the
 * agent's status includes faults on the host. */
#include "daemon/daemon.h"

#include <stdio.h>
#include <stdlib.h>

#include "doctor/watch.h"

struct agent_watch {
	struct loop_timer timer;
	struct watch watch; /* the checks' state; the worker owns it while the timer is stopped */
};

static void checks_run(void *arg)
{
	struct agent *agent = arg;

	watch_run(&agent->watch->watch, loop_now());
}

/* Reports settings that have no effect. A WEFT_RANGE smaller than the cluster's range is not
 * reported, since that is normal after the range has been enlarged. */
static bool find_ignored_setting(const struct agent *agent, struct host_fault *ret)
{
	const struct options *o = agent->options;
	const char *text = NULL;
	SCOPED_ARENA(arena);

	if (*options_value(o, "WEFT_RANGE") && !o->config.range_is_auto && !agent->awaits_range &&
	    o->config.range.len < agent->range.len)
		text = "WEFT_RANGE cannot enlarge the cluster's range: run 'weftctl range'";
	else if (agent->advertised && o->advertise.len)
		text = "the annotation weft/advertise has no effect together with WEFT_ADVERTISE";
	for (const struct options_note *note = o->notes; note; note = note->next)
		text = text ? arena_printf(&arena, "%s; %s", text, note->text) : note->text;
	if (!text)
		return false;
	*ret = (struct host_fault){ FAULT_SETTING };
	snprintf(ret->fact, sizeof(ret->fact), "%s",
		 o->config.k8s ? options_name_chart_value(text, &arena) : text);
	return true;
}

static void checks_done(void *arg)
{
	struct agent *agent = arg;
	struct host_fault faults[AGENT_PORTS + WATCH_CHECKS + 2];
	struct event event = { .type = EVENT_HOST, .host.faults = faults };

	if (agent->end != AGENT_RUNNING)
		return;
	event.host.n = agent_ports_open(agent, faults);
	event.host.n += agent_names_fault(agent, &faults[event.host.n]);
	event.host.n += find_ignored_setting(agent, &faults[event.host.n]);
	event.host.probe_port = agent->config.probe_port;
	for (size_t i = 0; i < WATCH_CHECKS; i++)
		if (agent->watch->watch.found[i].code)
			faults[event.host.n++] = agent->watch->watch.found[i];
	agent_event(agent, &event);
	loop_timer_start(&agent->watch->timer, WATCH_MS);
}

static void on_timer(void *arg)
{
	struct agent *agent = arg;
	struct watch *watch = &agent->watch->watch;

	core_host_view(agent->core, &watch->view);
	watch->config = agent->config;
	watch->underlay = agent->underlay;
	loop_work(&agent->loop, checks_run, checks_done, agent);
}

void agent_watch_open(struct agent *agent)
{
	if (agent->options->config.gossip_only)
		return;
	agent->watch = arena_alloc(&agent->parts, sizeof(*agent->watch));
	agent->watch->watch.state_dir = arena_printf(&agent->parts, "%s", agent->options->state);
	loop_timer_init(&agent->loop, &agent->watch->timer, on_timer, agent);
	loop_timer_start(&agent->watch->timer, WATCH_MS / 3);
}

void agent_watch_close(struct agent *agent)
{
	if (agent->watch)
		free(agent->watch->watch.neighbours);
}
