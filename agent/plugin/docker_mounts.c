/* SPDX-License-Identifier: Apache-2.0 */
/* Docker gives us a container's network namespace as the path of a mount, which it may not make
 * until we have answered. This file tells beforehand whether we will see that mount. */
#include "plugin/docker.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "base/text.h"
#include "base/xalloc.h"

/* A line of /proc/PID/mountinfo. Each number is 0 if it is not known. */
struct mount {
	unsigned id;
	unsigned shared, master; /* the groups to which it passes new mounts, and from which */
};

static unsigned group_in(const char *line, const char *tag)
{
	const char *at = strstr(line, tag);

	return at ? (unsigned)strtoul(at + strlen(tag), NULL, 10) : 0;
}

/* Returns the mount on which the path lies for that process. */
static struct mount find_mount(const char *process, const char *path)
{
	SCOPED_ARENA(arena);
	FILE *table = fopen(arena_printf(&arena, "/proc/%s/mountinfo", process), "re");
	_cleanup_(freep) char *line = NULL;
	struct mount found = { 0 };
	size_t size = 0, longest = 0;
	char point[256];
	unsigned id;

	while (table && getline(&line, &size, table) > 0) {
		size_t len = sscanf(line, "%u %*s %*s %*s %255s", &id, point) == 2 ? strlen(point)
										   : 0;

		if (len == 0 || len < longest || !begins_with(path, point) ||
		    (len > 1 && path[len] != '/'))
			continue;
		longest = len;
		found = (struct mount){ id, group_in(line, " shared:"),
					group_in(line, " master:") };
	}
	if (table)
		fclose(table);
	return found;
}

bool docker_mounts_are_hidden(int fd, const char *sandbox)
{
	const char *path = sandbox + (begins_with(sandbox, "/var/run/") ? strlen("/var") : 0);
	struct ucred dockerd = { 0 };
	struct mount theirs, ours = find_mount("self", path);
	SCOPED_ARENA(arena);

	(void)getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &dockerd, &(socklen_t){ sizeof(dockerd) });
	theirs = find_mount(arena_printf(&arena, "%d", dockerd.pid), path);
	if (!theirs.id || !ours.id || theirs.id == ours.id)
		return false;
	return !theirs.shared || (theirs.shared != ours.shared && theirs.shared != ours.master);
}
