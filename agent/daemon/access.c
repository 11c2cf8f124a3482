/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when io/access configures the kernel: after each change, and every two seconds while
 * it has anything there. */
#include "daemon/daemon.h"

#include "core/api/out.h"
#include "io/access/access.h"
#include "io/ruleset/ruleset.h"

enum { CHECK_MS = 2000 };

struct agent_access {
	struct access_io *io;
	struct loop_timer timer;
	uint64_t serial; /* serial number of the core's configuration that we last applied */
	struct access_report report;
	bool report_is_new;
};

static void run_pass(void *arg)
{
	struct agent *agent = arg;
	struct agent_access *access = agent->access;
	const struct want_access *want = core_access(agent->core);
	struct access_report report;
	struct err err = { 0 };

	if (agent->end != AGENT_RUNNING)
		return;
	access->serial = want->serial;
	access_io_pass(access->io, want, ruleset_table_flags(dataplane_ruleset(agent->kernel)),
		       &report);
	if (agent_querier_follow(agent, &err) < 0)
		text_line(report.error[ACCESS_PART_MULTICAST], "%s", ERR_TEXT(&err));
	for (enum access_part part = 0; part < ACCESS_PARTS; part++)
		if (*report.error[part] &&
		    strcmp(report.error[part], access->report.error[part]) != 0)
			log_line(agent->log, LOG_WARN, "%s -> retrying", report.error[part]);
	access->report_is_new |= memcmp(&report, &access->report, sizeof(report)) != 0;
	access->report = report;
	if (access_io_is_active(access->io))
		loop_timer_start(&access->timer, CHECK_MS);
}

void agent_access_follow(struct agent *agent)
{
	if (agent->access->serial != core_access(agent->core)->serial)
		run_pass(agent);
}

void agent_access_follow_paths(struct agent *agent)
{
	access_io_follow_paths(agent->access->io, core_access(agent->core));
}

void agent_access_turn(struct agent *agent)
{
	struct agent_access *access = agent->access;

	agent_access_follow(agent);
	if (!access->report_is_new)
		return;
	access->report_is_new = false;
	agent_event(agent, &(struct event){ .type = EVENT_ACCESS, .access = &access->report });
	loop_soon(&agent->loop);
}

void agent_access_open(struct agent *agent)
{
	agent->access = arena_alloc(&agent->parts, sizeof(*agent->access));
	agent->access->io = access_io_new(dataplane_route_socket(agent->kernel),
					  dataplane_filter_socket(agent->kernel));
	loop_timer_init(&agent->loop, &agent->access->timer, run_pass, agent);
}

void agent_access_close(struct agent *agent)
{
	if (agent->access)
		access_io_free(agent->access->io);
}
