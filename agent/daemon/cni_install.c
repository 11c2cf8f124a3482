/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Installs the CNI program and its configuration file for the container runtime, and checks both
 * every minute. The files are written by weft-helper.
 *
 * Problems are reported to the core.
 */
#include "daemon/daemon.h"

#include <stdio.h>
#include <string.h>

#include "core/api/out.h"
#include "io/os/helper.h"

enum { POLL_MS = 60000 };

/* One visit to the runtime's directories: what weft-helper is asked to do, and its replies. */
struct visit {
	bool installs, configures;
	struct helper_reply program, program_also, conflist, shadow, missing_plugin;
};

struct agent_cni_install {
	struct loop_timer timer;
	struct visit periodic;          /* the worker owns it while the timer is stopped */
	bool configured;                /* our CNI configuration has been written */
	char trouble[TEXT_LEN_MAX + 1]; /* why the CNI program cannot be installed */
	char warning[TEXT_LEN_MAX + 1]; /* what is wrong with the CNI configuration */
	enum fault_code warning_code;
	bool changed; /* there are changes that the core has not been told about */
};

/* Stores the current problem `now` in `text`. If it has changed, logs it and marks it for reporting
 * to the core. */
static void note_problem(struct agent *agent, char text[static TEXT_LEN_MAX + 1], const char *now,
			 enum log_level level, const char *decision)
{
	if (strcmp(text, now) == 0)
		return;
	snprintf(text, TEXT_LEN_MAX + 1, "%s", now);
	agent->cni_install->changed = true;
	if (now[0])
		log_line(agent->log, level, "%s -> %s", now, decision);
}

static const char *retry_decision(int result)
{
	return result == -EROFS ? "retrying every minute; under systemd, add it to ReadWritePaths"
				: "retrying every minute";
}

static void make_visit(void *arg)
{
	struct visit *visit = arg;

	if (visit->installs) {
		(void)helper_ask(HELPER_PROGRAM, &visit->program);
		(void)helper_ask(HELPER_PROGRAM_ALSO, &visit->program_also);
	}
	if (visit->configures && helper_ask(HELPER_CONFLIST, &visit->conflist) >= 0 &&
	    helper_ask(HELPER_IS_SHADOWED, &visit->shadow) <= 0)
		(void)helper_ask(HELPER_LACKS_PLUGIN, &visit->missing_plugin);
}

static void log_copy(struct agent *agent, const struct helper_reply *reply, const char *dir)
{
	if (reply->result > 0)
		log_line(agent->log, LOG_INFO,
			 "CNI program missing or different -> installed as %s/weft", dir);
}

/* The CNI program goes into the one or two directories given with --cni-bin-dir. The node is not
 * ready until the program is in the first directory. The runtime may never use the second, so a
 * failure there is only a warning. */
static void report_program(struct agent *agent, const struct visit *visit)
{
	char trouble[TEXT_LEN_MAX + 1] = "";
	int result = visit->program.result;

	log_copy(agent, &visit->program, agent->options->cni_bin_dir);
	log_copy(agent, &visit->program_also, agent->options->cni_bin_also);
	if (visit->program_also.result < 0 && !agent->cni_install->configured)
		log_line(agent->log, LOG_WARN,
			 "%s -> a container runtime that looks there cannot use Weft",
			 ERR_TEXT(&visit->program_also.err));
	if (result < 0)
		snprintf(trouble, sizeof(trouble), "the CNI program cannot be installed (%s)",
			 ERR_TEXT(&visit->program.err));
	note_problem(agent, agent->cni_install->trouble, trouble, LOG_ERR, retry_decision(result));
}

/* Runtimes use the configuration that sorts first, so warn if it belongs to another network. Also
 * warn if our configuration chains a plugin that is no longer installed. */
static void report_other_networks(struct agent *agent, const struct visit *visit)
{
	const char *dir = agent->options->cni_conf_dir;
	char warning[TEXT_LEN_MAX + 1] = "";
	const char *decision = "remove it if it is no longer needed";

	if (visit->shadow.result > 0) {
		snprintf(warning, sizeof(warning),
			 "%.80s/%.80s sorts before Weft's " CNI_CONF_NAME
			 ": container runtimes use that network for new pods",
			 dir, visit->shadow.name);
		agent->cni_install->warning_code = FAULT_CNI_NOT_FIRST;
	} else if (visit->missing_plugin.result > 0) {
		snprintf(warning, sizeof(warning),
			 "%.80s/" CNI_CONF_NAME
			 " calls the plugin '%.60s', which is not installed: "
			 "install it, or remove that entry",
			 dir, visit->missing_plugin.name);
		decision = "new pods may fail to start";
		agent->cni_install->warning_code = FAULT_CNI_PLUGIN;
	}
	note_problem(agent, agent->cni_install->warning, warning, LOG_WARN, decision);
}

static void report_configuration(struct agent *agent, const struct visit *visit)
{
	const struct options *options = agent->options;
	char warning[TEXT_LEN_MAX + 1];
	int result = visit->conflist.result;

	if (result < 0) {
		snprintf(warning, sizeof(warning),
			 "the CNI configuration cannot be written (%s): the container runtime "
			 "will not use Weft for new pods",
			 ERR_TEXT(&visit->conflist.err));
		agent->cni_install->warning_code = FAULT_CNI_CONFIG;
		note_problem(agent, agent->cni_install->warning, warning, LOG_ERR,
			     retry_decision(result));
		return;
	}
	if (result > 0)
		log_line(agent->log, LOG_INFO,
			 "pods can be attached -> %s/" CNI_CONF_NAME " written",
			 options->cni_conf_dir);
	report_other_networks(agent, visit);
	agent->cni_install->changed |= !agent->cni_install->configured;
	agent->cni_install->configured = true;
}

static void visit_on_worker(void *arg)
{
	struct agent *agent = arg;

	make_visit(&agent->cni_install->periodic);
}

static void on_visited(void *arg)
{
	struct agent *agent = arg;
	const struct visit *visit = &agent->cni_install->periodic;

	if (visit->installs)
		report_program(agent, visit);
	if (visit->configures)
		report_configuration(agent, visit);
	loop_timer_start(&agent->cni_install->timer, POLL_MS);
}

/* Restores the files if another program has removed or changed them. */
static void on_poll_timer(void *arg)
{
	struct agent *agent = arg;

	agent->cni_install->periodic = (struct visit){
		.installs = agent->options->cni_bin_dir[0],
		.configures = agent->options->cni_conf_dir[0] && core_ready(agent->core),
	};
	loop_work_on_disk(&agent->loop, visit_on_worker, on_visited, agent);
}

void agent_cni_install_open(struct agent *agent)
{
	struct visit visit = { .installs = agent->options->cni_bin_dir[0] };

	agent->cni_install = arena_alloc(&agent->parts, sizeof(*agent->cni_install));
	loop_timer_init(&agent->loop, &agent->cni_install->timer, on_poll_timer, agent);
	make_visit(&visit);
	if (visit.installs)
		report_program(agent, &visit);
	if (agent->options->cni_bin_dir[0] || agent->options->cni_conf_dir[0])
		loop_timer_start(&agent->cni_install->timer, POLL_MS);
}

static void notify_core(struct agent *agent)
{
	struct agent_cni_install *cni_install = agent->cni_install;
	struct event event = { .type = EVENT_RUNTIME,
			       .runtime = { .trouble = cni_install->trouble,
					    .warning = cni_install->warning,
					    .warning_code = cni_install->warning_code } };
	char directories[TEXT_LEN_MAX + 1];

	if (!cni_install->changed)
		return;
	cni_install->changed = false;
	text_line(directories, "%s and %s", agent->options->cni_conf_dir,
		  agent->options->cni_bin_dir);
	if (cni_install->configured)
		event.runtime.directories = directories;
	agent_event(agent, &event);
}

void agent_cni_install_turn(struct agent *agent)
{
	if (agent->options->cni_conf_dir[0] && !agent->cni_install->configured &&
	    !agent->cni_install->warning[0] && core_ready(agent->core)) {
		/* This is the last step of the agent's start. Like the others, it waits for the
		 * disk, so that whoever sees a ready agent can count on the configuration. */
		struct visit visit = { .configures = true };

		make_visit(&visit);
		report_configuration(agent, &visit);
	}
	notify_core(agent);
}
