/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Preloaded into one agent, whose wall clock then runs ahead by a second for each byte of the file
 * /tmp/ahead on its node. A time namespace cannot shift that clock, and the host's is not ours.
 */
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *ret)
{
	int result = (int)syscall(SYS_clock_gettime, clock, ret);
	struct stat ahead;

	if (result == 0 && clock == CLOCK_REALTIME && stat("/tmp/ahead", &ahead) == 0)
		ret->tv_sec += ahead.st_size;
	return result;
}
