/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads and writes the sysctls in net.netfilter, for weft-fast and the agent.
 */
#pragma once

#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "weft/paths.h"

static inline int sysctl_open(const char *name, int flags)
{
	char path[256];

	snprintf(path, sizeof(path), "%s/%s",
		 access(WEFT_NETFILTER_MOUNT, F_OK) == 0 ? WEFT_NETFILTER_MOUNT
							 : "/proc/sys/net/netfilter",
		 name);
	return open(path, flags | O_CLOEXEC);
}

/* Both functions return 0 or -errno. */
static inline int sysctl_read(const char *name, uint32_t *ret)
{
	int fd = sysctl_open(name, O_RDONLY), result;
	char text[16] = "";

	if (fd < 0)
		return -errno;
	result = read(fd, text, sizeof(text) - 1) < 0 ? -errno : 0;
	close(fd);
	*ret = (uint32_t)strtoul(text, NULL, 10);
	return result;
}

static inline int sysctl_write(const char *name, uint32_t value)
{
	int fd = sysctl_open(name, O_WRONLY), result;

	if (fd < 0)
		return -errno;
	result = dprintf(fd, "%u\n", value) < 0 ? -errno : 0;
	close(fd);
	return result;
}
