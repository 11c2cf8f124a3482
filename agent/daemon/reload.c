/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the settings again, for `weftctl reload` and SIGHUP. A reload applies all changes or none.
 * Settings depend on each other, so the agent always runs with one whole version of the file.
 */
#include "daemon/daemon.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "base/xalloc.h"
#include "io/os/helper.h"

struct agent_reload {
	int signal_fd;
	struct loop_watch watch;
};

/* One reload. A worker thread reads the files, and the event loop then applies them. */
struct reloading {
	struct agent *agent;
	agent_reload_done done;
	uint32_t client;
	struct options_sources sources;
	struct setup fresh;
	struct secret_file secret; /* its path is empty if the new settings name no file */
	struct err err;
};

static void read_files(void *arg)
{
	struct reloading *job = arg;

	if (setup_read(&job->fresh, &job->sources, &job->err) < 0)
		return;
	strcpy(job->secret.path, job->fresh.options.secret_file);
	if (job->secret.path[0])
		agent_secret_fetch(&job->secret);
}

/* Applies the settings in job->fresh. On success they are swapped with the old settings, which the
 * caller then frees. */
static int apply_setup(struct agent *agent, struct reloading *job, struct err *err)
{
	struct setup *fresh = &job->fresh;
	struct options_changes changes =
		options_compare(agent->options, &fresh->options, &fresh->arena);
	struct setup old = *agent->setup;
	int result;

	if (fresh->options.config.range.ip != agent->config.range.ip)
		return err_refuse(
			err, EINVAL,
			"a cluster cannot move to another WEFT_RANGE: restore the old value, and "
			"see 'weftctl help range'. If this node has never joined, restart it");
	if (*changes.for_restart)
		return err_refuse(err, EINVAL,
				  "changing %.100s requires a restart: run 'systemctl restart "
				  "weftd'",
				  changes.for_restart);
	result = job->secret.path[0] ? agent_secret_reload(agent, &job->secret, err) : 0;
	if (result < 0)
		return result;
	*agent->setup = *fresh;
	*fresh = old;
	agent->log->level = agent->options->log_level;
	agent_seeds_reload(agent, &old.options);
	log_notice(agent->log, "%s was read again -> %s%s", agent->options->conf,
		   *changes.live ? "applied " : "no setting has changed", changes.live);
	setup_log_notes(agent->setup, agent->log);
	return 0;
}

static const char *first_warning(const struct options *options)
{
	return options->notes ? options->notes->text : "";
}

static void reload_setup(struct agent *agent, struct reloading *job, struct answer *ret)
{
	char refusal[TEXT_LEN_MAX + 1] = "";
	struct err err = job->err;

	if (err.code || apply_setup(agent, job, &err) < 0) {
		ret->code = ANSWER_FAILED;
		snprintf(ret->text, sizeof(ret->text), "%.*s", TEXT_LEN_MAX, ERR_TEXT(&err));
		strcpy(ret->details, "nothing was changed");
		log_line(agent->log, LOG_ERR, "%s -> reload refused, the old settings stay",
			 ERR_TEXT(&err));
		snprintf(refusal, sizeof(refusal),
			 "the last reload was refused, and the old settings stay: %.190s",
			 ERR_TEXT(&err));
	} else {
		snprintf(ret->text, sizeof(ret->text), "%s", first_warning(agent->options));
	}
	agent_seeds_report(agent, refusal);
	agent_systemd_reloaded(agent);
}

static void refuse_reload(struct agent *agent, struct answer *ret)
{
	ret->code = ANSWER_FAILED;
	strcpy(ret->text, agent->end == AGENT_RUNNING
				  ? "weftd was started without --conf, so it has no file to reload"
				  : "the agent is stopping");
	strcpy(ret->details, "restart it with the new settings");
	log_line(agent->log, LOG_WARN, "%s -> reload refused", ret->text);
}

static void on_files_read(void *arg)
{
	struct reloading *job = arg;
	struct agent *agent = job->agent;
	struct answer answer = { .client = job->client };

	if (agent->end == AGENT_RUNNING)
		reload_setup(agent, job, &answer);
	else
		refuse_reload(agent, &answer);
	if (job->done && agent->end < AGENT_STOPPED)
		job->done(agent, &answer);
	agent_secret_wipe(&job->secret);
	setup_done(&job->fresh);
	free(job);
}

void agent_reload(struct agent *agent, agent_reload_done done, uint32_t client)
{
	struct reloading job = { agent, done, client, agent->setup->sources };
	struct answer answer = { .client = client };

	if (agent->options->conf[0] && agent->end == AGENT_RUNNING) {
		agent_systemd_reloading(agent);
		loop_work_on_disk(&agent->loop, read_files, on_files_read,
				  xmemdup(&job, sizeof(job)));
		return;
	}
	refuse_reload(agent, &answer);
	if (done)
		done(agent, &answer);
}

/* ---- signals: SIGHUP, and SIGCHLD from our privileged child process, weft-helper */

static sigset_t held_signals(void)
{
	sigset_t set;

	sigemptyset(&set);
	sigaddset(&set, SIGHUP);
	sigaddset(&set, SIGCHLD);
	return set;
}

void agent_reload_hold_signal(void)
{
	sigset_t set = held_signals();

	sigprocmask(SIG_BLOCK, &set, NULL);
}

static void on_signal(void *arg)
{
	struct agent *agent = arg;
	struct signalfd_siginfo info;

	if (read(agent->reload->signal_fd, &info, sizeof(info)) > 0 && info.ssi_signo == SIGHUP)
		agent_reload(agent, NULL, 0);
	/* weft-helper performs file operations for us as root. We are no longer root ourselves, so
	 * if it exits, only a restart of the agent can replace it. */
	if (helper_is_gone()) {
		log_line(agent->log, LOG_ERR,
			 "weft-helper has exited -> the agent stops, pods keep their network");
		agent->end = AGENT_DIED;
		loop_stop(&agent->loop);
	}
}

int agent_reload_open(struct agent *agent, struct err *err)
{
	sigset_t set = held_signals();
	int fd = signalfd(-1, &set, SFD_NONBLOCK | SFD_CLOEXEC);

	if (fd < 0)
		return err_set(err, errno, "listen to SIGHUP");
	agent->reload = arena_alloc(&agent->parts, sizeof(*agent->reload));
	agent->reload->signal_fd = fd;
	return loop_watch_init(&agent->loop, &agent->reload->watch, fd, on_signal, agent, err);
}

void agent_reload_close(struct agent *agent)
{
	if (agent->reload)
		close(agent->reload->signal_fd);
}
