/* SPDX-License-Identifier: Apache-2.0 */
/* Queries Weave Net's router, and runs the steps that count or remove its objects. */
#include "io/weave/weave.h"

#include <errno.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "io/weave/private.h"

enum { CONTROL_PORT = 6784, STATUS_SIZE = 1024 };

/* ---- the router */

/* Returns false for a weaver that is stopped or swapped out: it accepts the connection, and is
 * silent. Without a weaver the answer is empty. */
static bool ask_weaver(char answer[static STATUS_SIZE])
{
	static const char request[] = "GET /status HTTP/1.0\r\n\r\n";
	struct sockaddr_in to = { .sin_family = AF_INET,
				  .sin_port = htons(CONTROL_PORT),
				  .sin_addr = { htonl(INADDR_LOOPBACK) } };
	struct timeval timeout = { .tv_sec = 2 };
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	bool silent = false;

	memset(answer, 0, STATUS_SIZE);
	if (fd < 0)
		return true;
	if (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout)) == 0 &&
	    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout)) == 0 &&
	    connect(fd, (struct sockaddr *)&to, sizeof(to)) == 0 &&
	    send(fd, request, strlen(request), MSG_NOSIGNAL) > 0 &&
	    recv(fd, answer, STATUS_SIZE - 1, MSG_WAITALL) < 0)
		silent = errno == EAGAIN;
	close(fd);
	return !silent;
}

static bool status_may_contain(const char *words)
{
	char answer[STATUS_SIZE];

	return !ask_weaver(answer) || strstr(answer, words) != NULL;
}

bool weave_runs(const struct weave_paths *places)
{
	return weave_database_is_locked(places) || status_may_contain("Service: router");
}

bool weave_may_encrypt(void)
{
	return status_may_contain("Encryption: enabled");
}

size_t weave_peers(void)
{
	char answer[STATUS_SIZE];
	const char *line = ask_weaver(answer) ? strstr(answer, " Peers: ") : NULL;

	return line ? strtoul(line + strlen(" Peers: "), NULL, 10) : 0;
}

/* ---- counting and removing */

/* The order matters. The CNI configuration goes first, so that no new pod joins Weave. Links go
 * next, because Weave's pods need its masquerading. */
static void (*const sweeps[WEAVE_PARTS])(struct weave_sweep *) = {
	[WEAVE_CONF] = weave_sweep_conflists,
	[WEAVE_LINKS] = weave_sweep_links,
	[WEAVE_MASQUERADE] = weave_masquerade_sweep,
	[WEAVE_FILES] = weave_sweep_files,
};

void weave_count(const struct weave_paths *places, struct weave_inventory *ret)
{
	struct weave_sweep sweep = { .places = places, .inventory = ret };

	*ret = (struct weave_inventory){ 0 };
	for (; sweep.part < WEAVE_PARTS; sweep.part++)
		sweeps[sweep.part](&sweep);
}

void weave_remove(const struct weave_paths *places, bool force, struct log *log,
		  struct weave_inventory *ret)
{
	struct weave_sweep sweep = {
		.places = places, .removes = true, .force = force, .log = log, .inventory = ret
	};

	*ret = (struct weave_inventory){ 0 };
	for (; sweep.part < WEAVE_PARTS; sweep.part++) {
		/* After a failure the files stay, so that the node does not look clean. */
		if (sweep.part == WEAVE_FILES && ret->unseen.code != 0)
			return;
		if (!force && (ret->pods || ret->pods_unknown))
			return;
		sweeps[sweep.part](&sweep);
	}
}
