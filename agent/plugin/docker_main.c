/* SPDX-License-Identifier: Apache-2.0 */
/* Starts weft-docker, the network driver for Docker. The main process accepts dockerd's
 * connections, and forks a child for each call. A separate process runs the sweeps
 * (docker_sweep.c). */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "io/os/files.h"
#include "io/os/local_server.h"
#include "plugin/docker.h"
#include "weft/paths.h"
#include "weft/version.h"

enum { SYSTEMD_FD = 3 };

/* Forks a child for each call from dockerd. Returns if the sweep process dies, which poll() reports
 * as an error on the pipe that leads to it. */
static void accept_calls(int listener, int pipe_fd, const char *api, struct log *log)
{
	struct pollfd fds[] = { { listener, POLLIN }, { pipe_fd } };

	while (poll(fds, 2, -1) > 0 && !fds[1].revents) {
		int fd = accept(listener, NULL, NULL);

		if (fd >= 0 && fork() == 0) {
			close(listener);
			docker_serve(fd, pipe_fd, api, log);
			exit(EXIT_SUCCESS);
		}
		close(fd);
	}
}

int main(int argc, char **argv)
{
	const char *api = argc > 1 ? argv[1] : "/run/docker.sock";
	struct local_address place = { WEFT_DOCKER_SOCKET_PATH };
	struct err err = { 0 };
	int listener, calls[2];
	struct log log;

	if (strcmp(api, "--version") == 0)
		return printf("weft-docker %s\n", weft_version_text) < 0;
	if (argc > 2 || *api != '/') {
		puts("usage: weft-docker [SOCKET OF DOCKER'S API]; see 'man weft-docker'");
		return strcmp(api, "--help") == 0 ? EXIT_SUCCESS : 2;
	}
	log_init(&log, STDERR_FILENO, LOG_INFO,
		 log_style_for(STDERR_FILENO, getenv("JOURNAL_STREAM")));
	signal(SIGPIPE, SIG_IGN);
	signal(SIGCHLD, SIG_IGN);
	(void)directory_make(WEFT_DOCKER_PLUGINS, 0700);
	(void)directory_make(DOCKER_NETWORK_NOTES, 0700);
	(void)directory_make(DOCKER_ENDPOINT_NOTES, 0700);
	listener = getenv("LISTEN_FDS") ? SYSTEMD_FD : local_server_listen(&place, &err);
	if (listener < 0 ||
	    (pipe2(calls, O_NONBLOCK) < 0 && err_set(&err, errno, "create a pipe"))) {
		log_line(&log, LOG_ERR, "%s -> not started", ERR_TEXT(&err));
		return EXIT_FAILURE;
	}
	if (fork() == 0) {
		close(listener);
		close(calls[1]);
		docker_sweep(calls[0], api, &log);
		return EXIT_SUCCESS;
	}
	close(calls[0]);
	accept_calls(listener, calls[1], api, &log);
	log_line(&log, LOG_ERR, "the sweep process has exited -> weft-docker stops");
	return EXIT_FAILURE;
}
