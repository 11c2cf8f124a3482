/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Asks systemd why the agent is not running. weftd reports its reason to systemd before it exits,
 * which works even if it could not write to any of its directories.
 */
#include <fcntl.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include "doctor/private.h"

/* Returns lines of the form NAME=VALUE, or NULL. One call reads them all, so that they describe the
 * same attempt to start. */
static char *read_properties(struct doctor_ctx *ctx)
{
	static const char *const argv[] = { "systemctl", "show", "--property=Result,StatusText",
					    "weftd", NULL };
	posix_spawn_file_actions_t actions;
	char *text;
	int output[2], error;
	pid_t pid;

	if (access("/run/systemd/system", F_OK) < 0 || pipe2(output, O_CLOEXEC) < 0)
		return NULL;
	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_adddup2(&actions, output[1], STDOUT_FILENO);
	posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
	error = posix_spawnp(&pid, argv[0], &actions, NULL, (char *const *)argv, environ);
	posix_spawn_file_actions_destroy(&actions);
	close(output[1]);
	text = doctor_read_and_close(ctx, output[0]);
	if (!error)
		(void)waitpid(pid, NULL, 0);
	return text;
}

const char *service_failure(struct doctor_ctx *ctx)
{
	const char *result = "success", *status = "";
	char *rest = read_properties(ctx), *line;

	while ((line = doctor_next_line(&rest))) {
		if (begins_with(line, "Result="))
			result = strchr(line, '=') + 1;
		else if (begins_with(line, "StatusText="))
			status = strchr(line, '=') + 1;
	}
	if (streq(result, "success"))
		return NULL;
	/* After a signal or a timeout, the status is only the last verdict of a working agent. */
	if (streq(result, "exit-code") && *status)
		return status;
	return FMT("systemd reports the result '%s'; 'journalctl -u weftd' has the details",
		   result);
}
