/* SPDX-License-Identifier: Apache-2.0 */
/* Starts weft-helper, and sends it requests. */
#include "io/os/helper.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>
#include <stdlib.h>

#include "base/crc32c.h"
#include "base/xalloc.h"
#include "weft/fds.h"

/* All signals are blocked: a terminal and systemd send theirs to both processes. */
static int spawn_helper(const char *path, char *const *argv, int fd)
{
	posix_spawn_file_actions_t actions;
	posix_spawnattr_t attributes;
	sigset_t all;
	int error;

	sigfillset(&all);
	posix_spawnattr_init(&attributes);
	posix_spawnattr_setsigmask(&attributes, &all);
	posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_adddup2(&actions, fd, STDOUT_FILENO);
	error = posix_spawn(NULL, path, &actions, &attributes, argv, environ);
	posix_spawn_file_actions_destroy(&actions);
	return error;
}

int helper_start(char *const *argv, struct err *err)
{
	char path[PATH_MAX + sizeof("/weft-helper")] = "";
	int ends[2], error;
	char **renamed;
	size_t n = 0;

	if (readlink("/proc/self/exe", path, PATH_MAX) < 0 ||
	    socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) < 0)
		return err_set(err, errno, "start weft-helper");
	strcat(dirname(path), "/weft-helper");
	while (argv[n])
		n++;
	renamed = xmemdup(argv, (n + 1) * sizeof(*argv));
	renamed[0] = path; /* or `pidof weftd` would find both */
	error = spawn_helper(path, renamed, ends[1]);
	free(renamed);
	dup3(ends[0], STDIN_FILENO, O_CLOEXEC);
	close(ends[0]);
	close(ends[1]);
	return error ? err_set(err, error, "start %s", path) : 0;
}

bool helper_is_gone(void)
{
	return poll(&(struct pollfd){ STDIN_FILENO }, 1, 0) > 0;
}

/* Returns the reply's descriptor if it has one, or else its result. */
static int exchange(struct helper_request request, struct helper_reply *ret)
{
	struct iovec reply = { ret, sizeof(*ret) };
	bool lost = false;
	size_t n = 0;
	ssize_t len;

	flockfile(stdin);
	len = send(STDIN_FILENO, &request, sizeof(request), MSG_NOSIGNAL);
	if (len > 0)
		len = TEMP_FAILURE_RETRY(
			fds_receive(STDIN_FILENO, reply, &ret->result, &n, 1, &lost));
	funlockfile(stdin);
	if (len != sizeof(*ret))
		*ret = (struct helper_reply){ -EPIPE, { EPIPE, true, "weft-helper has ended" } };
	return lost ? -EMFILE : ret->result;
}

int helper_ask(enum helper_verb verb, struct helper_reply *ret)
{
	return exchange((struct helper_request){ verb }, ret);
}

int helper_open(const char *path)
{
	struct helper_request request = { HELPER_OPEN, crc32c(0, path, strlen(path)) };
	int type = 0, fd;

	/* An inherited standard input cannot have this flag. */
	if (fcntl(STDIN_FILENO, F_GETFD) == FD_CLOEXEC)
		(void)getsockopt(STDIN_FILENO, SOL_SOCKET, SO_TYPE, &type,
				 &(socklen_t){ sizeof(type) });
	fd = type == SOCK_SEQPACKET ? exchange(request, &(struct helper_reply){ 0 }) : -ESRCH;
	if (fd == -ESRCH)
		return open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
	errno = fd < 0 ? -fd : 0;
	return fd < 0 ? -1 : fd;
}
