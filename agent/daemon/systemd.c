/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sends systemd the line for `systemctl status`, and the keep-alive for its watchdog. The
 * keep-alive only proves that the event loop runs, because a restart does not help an agent that
 * lacks peers or waits for a slow disk. A suspend cannot trigger the watchdog: the clocks of both
 * sides stop during it.
 *
 * With or without systemd, each change of the verdict (the first line of `weftctl status`) is
 * recorded for `weftctl events`, so every node has a history of the whole cluster's faults.
 */
#include "daemon/daemon.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "io/os/sd_notify.h"

/* The status changes more often while something is wrong, so it is then sent more often. */
enum { TICK_WELL_MS = 5000, TICK_UNWELL_MS = 1000, KEEPALIVES_PER_PERIOD = 4 };
/* Computing the verdict examines every node. The interval grows with the number of nodes, which
 * keeps the CPU load independent of the cluster's size. */
enum { PAUSE_PER_MEMBER_MS = 15 };

struct agent_systemd {
	const char *socket;   /* systemd's notification socket, or NULL if there is none */
	uint64_t watchdog_ms; /* the watchdog timeout, or 0 if there is no watchdog */
	struct loop_timer timer;
	struct instant verdict_at;
	bool well;
	uint32_t noted; /* checksum of the last recorded fault and node; 0 if all was well */
	char status[NOTIFY_STATUS_MAX + 1];
};

/* Records the verdict for `weftctl events` if it has changed. Its text may contain a number that
 * keeps changing, so only the fault code and the node are compared. */
static void note_verdict(struct agent *agent, const Weft__Local__Fault *verdict)
{
	const char *node = verdict->node;
	uint32_t sum = agent->systemd->well ? 0 : crc32c(verdict->code, node, strlen(node) + 1);

	if (sum == agent->systemd->noted || verdict->code == FAULT_MEASURING)
		return;
	agent->systemd->noted = sum;
	log_of_nodes(agent->log, LOG_OUTSIDER, LOG_DEBUG, verdict->what);
}

void agent_systemd_verdict(struct agent *agent, const Weft__Local__Status *report)
{
	const Weft__Local__Fault *verdict = report->verdict;
	bool explained = *verdict->why;

	agent->systemd->well = report->health == HEALTH_WELL;
	agent->systemd->verdict_at =
		instant_add_ms(loop_now(), (int64_t)report->members * PAUSE_PER_MEMBER_MS);
	if (report->uptime_ms >= TICK_WELL_MS)
		note_verdict(agent, verdict);
	snprintf(agent->systemd->status, sizeof(agent->systemd->status), "%s%s%s", verdict->what,
		 explained ? ": " : "", explained ? verdict->why : "");
}

static void on_tick(void *arg)
{
	struct agent *agent = arg;
	struct agent_systemd *systemd = agent->systemd;
	struct request request = { .type = REQUEST_STATUS, .client = AGENT_OWN_CLIENT };
	uint64_t tick_ms, keepalive_ms = systemd->watchdog_ms / KEEPALIVES_PER_PERIOD;

	if (agent->end != AGENT_RUNNING)
		return;
	if (instant_reached(loop_now(), systemd->verdict_at))
		agent_event(agent, &(struct event){ .type = EVENT_REQUEST, .request = &request });
	sd_notify_try_send(systemd->socket, systemd->watchdog_ms ? "WATCHDOG=1" : "",
			   systemd->status);
	tick_ms = systemd->well || !systemd->socket ? TICK_WELL_MS : TICK_UNWELL_MS;
	loop_timer_start(&systemd->timer, systemd->watchdog_ms && keepalive_ms < tick_ms
						  ? keepalive_ms + 1
						  : tick_ms);
}

void agent_systemd_open(struct agent *agent)
{
	struct agent_systemd *systemd = arena_alloc(&agent->parts, sizeof(*systemd));

	agent->systemd = systemd;
	loop_timer_init(&agent->loop, &systemd->timer, on_tick, agent);
	systemd->socket = getenv("NOTIFY_SOCKET");
	systemd->watchdog_ms =
		sd_notify_watchdog_ms(getenv("WATCHDOG_USEC"), getenv("WATCHDOG_PID"), getpid());
	loop_timer_start(&systemd->timer, systemd->socket ? 0 : TICK_WELL_MS);
}

/* Tells systemd that a reload has begun. With Type=notify-reload (systemd 253), the timestamp
 * distinguishes this reload from an earlier one. */
void agent_systemd_reloading(struct agent *agent)
{
	char state[64];

	snprintf(state, sizeof(state), "RELOADING=1\nMONOTONIC_USEC=%llu",
		 (unsigned long long)uv_hrtime() / 1000);
	(void)sd_notify_send(agent->systemd->socket, state, NULL, NULL);
}

void agent_systemd_reloaded(struct agent *agent)
{
	(void)sd_notify_send(agent->systemd->socket, "READY=1", NULL, NULL);
	agent->systemd->verdict_at = loop_now();
	if (agent->systemd->socket)
		loop_timer_start(&agent->systemd->timer, 0);
}

void agent_systemd_stopping(struct agent *agent, const char *why)
{
	(void)sd_notify_send(agent->systemd->socket, "STOPPING=1", why, NULL);
}
