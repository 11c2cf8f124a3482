/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Preloaded into one agent, to fake a missing module. The link /tmp/unknown on its node names a
 * kind of link, qdisc, filter or action. Requests misspell that kind, and the real kernel refuses
 * them. A request with the kind that /tmp/fatal names kills the agent instead.
 */
#define _GNU_SOURCE
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static char *find_kind(const char *link, const void *data, size_t len)
{
	char kind[16] = "";

	if (readlink(link, kind, sizeof(kind) - 1) <= 0)
		return NULL;
	return memmem(data, len, kind, strlen(kind) + 1);
}

ssize_t send(int fd, const void *data, size_t len, int flags)
{
	char *kind = find_kind("/tmp/unknown", data, len);

	if (kind)
		*kind = 'X';
	if (find_kind("/tmp/fatal", data, len))
		raise(SIGKILL);
	return sendto(fd, data, len, flags, NULL, 0);
}
