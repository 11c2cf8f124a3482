/* SPDX-License-Identifier: Apache-2.0 */
/* Starts weft-helper and sends it requests. The helper is a process that stays root after weftd has
 * dropped its privileges, and opens or installs files on weftd's behalf. */
#include "io/os/helper.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/xalloc.h"
#include "weft/fds.h"

/* This is global because dropping root affects the whole process: any code that reads a file may
 * need the helper, on any thread. */
static struct {
	int socket; /* the connection to the helper, or -1; set before any thread starts */
	pthread_mutex_t lock; /* held from a request until its reply */
	int tables[2];        /* HELPER_TABLES4 and HELPER_TABLES6, or -1 if they are not open */
	pthread_mutex_t tables_lock;
} helper = { -1, PTHREAD_MUTEX_INITIALIZER, { -1, -1 }, PTHREAD_MUTEX_INITIALIZER };

/* The helper starts with all signals blocked. Terminals and systemd signal both processes, but the
 * helper must keep running until weftd exits. */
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
	renamed[0] = path; /* otherwise `pidof weftd` would find the helper too */
	error = spawn_helper(path, renamed, ends[1]);
	free(renamed);
	close(ends[1]);
	if (error) {
		close(ends[0]);
		return err_set(err, error, "start %s", path);
	}
	assert(helper.socket < 0);
	helper.socket = ends[0];
	return 0;
}

bool helper_is_gone(void)
{
	return poll(&(struct pollfd){ helper.socket }, 1, 0) > 0;
}

/* Sends a request and waits for the reply. Returns the file descriptor that came with the reply, if
 * any, and otherwise the reply's result code. */
static int exchange(struct helper_request request, struct helper_reply *ret)
{
	struct iovec reply = { ret, sizeof(*ret) };
	bool lost = false;
	size_t n = 0;
	ssize_t len;

	pthread_mutex_lock(&helper.lock);
	len = send(helper.socket, &request, sizeof(request), MSG_NOSIGNAL);
	if (len > 0)
		len = TEMP_FAILURE_RETRY(
			fds_receive(helper.socket, reply, &ret->result, &n, 1, &lost));
	pthread_mutex_unlock(&helper.lock);
	if (len != sizeof(*ret))
		*ret = (struct helper_reply){ -EPIPE, { EPIPE, true, "weft-helper has exited" } };
	return lost ? -EMFILE : ret->result;
}

int helper_ask(enum helper_verb verb, struct helper_reply *ret)
{
	return exchange((struct helper_request){ verb }, ret);
}

int helper_open(const char *path)
{
	struct helper_request request = { HELPER_OPEN, crc32c(0, path, strlen(path)) };
	int fd = helper.socket >= 0 ? exchange(request, &(struct helper_reply){ 0 }) : -ESRCH;

	if (fd == -ESRCH)
		return open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
	errno = fd < 0 ? -fd : 0;
	return fd < 0 ? -1 : fd;
}

ssize_t helper_read_tables(bool ipv6, char *ret, size_t size)
{
	const char *path = ipv6 ? HELPER_TABLES6 : HELPER_TABLES4;
	int *fd = &helper.tables[ipv6];
	ssize_t len;

	/* The file exists only while the kernel module is loaded. */
	if (access(path, F_OK) < 0)
		return -1;
	pthread_mutex_lock(&helper.tables_lock);
	if (*fd < 0)
		*fd = helper_open(path);
	len = pread(*fd, ret, size, 0);
	/* A program without a helper may move to another network namespace. */
	if (*fd >= 0 && (len < 0 || helper.socket < 0)) {
		close(*fd);
		*fd = -1;
	}
	pthread_mutex_unlock(&helper.tables_lock);
	return len;
}
