/* SPDX-License-Identifier: Apache-2.0 */
/* Passes the core's ACTION_ACCESS to the dataplane, and the results of its passes back. */
#include "daemon/daemon.h"

#include "core/api/out.h"
#include "io/dataplane/dataplane.h"

struct agent_access {
	const struct want_access *want;
	struct access_report report; /* as the core knows it */
};

void agent_access_want(struct agent *agent, const struct want_access *want)
{
	agent->access->want = want;
	agent_dataplane_want_access(agent, want);
}

const struct want_access *agent_access_wanted(const struct agent *agent)
{
	return agent->access->want;
}

void agent_access_turn(struct agent *agent)
{
	struct agent_access *access = agent->access;
	bool is_applied, is_new;
	const struct access_news *news =
		access_io_pop_news(dataplane_access_io(agent->kernel), &is_applied);
	struct access_report report;
	struct err err = { 0 };

	if (!news || agent->end != AGENT_RUNNING)
		return;
	report = *news->report;
	if (is_applied && agent_querier_follow(agent, &err) < 0)
		text_line(report.error[ACCESS_PART_MULTICAST], "%s", ERR_TEXT(&err));
	for (enum access_part part = 0; part < ACCESS_PARTS; part++)
		if (*report.error[part] &&
		    strcmp(report.error[part], access->report.error[part]) != 0)
			log_line(agent->log, LOG_WARN, "%s -> retrying", report.error[part]);
	is_new = memcmp(&report, &access->report, sizeof(report)) != 0;
	access->report = report;
	if (!is_new && !news->in_use && news->found.n == 0)
		return;
	agent_event(agent, &(struct event){ .type = EVENT_ACCESS,
					    .access = &(struct access_news){ &report, news->in_use,
									     news->found } });
	loop_soon(&agent->loop);
}

void agent_access_open(struct agent *agent)
{
	static const struct want_access unknown;

	agent->access = arena_alloc(&agent->parts, sizeof(*agent->access));
	agent->access->want = &unknown;
}
