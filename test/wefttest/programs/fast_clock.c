/* SPDX-License-Identifier: Apache-2.0 */
/* Preloaded into an agent, whose timers then run SPEED times as fast. The kernel's do not. */
#include <stdint.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *ret)
{
	int result = (int)syscall(SYS_clock_gettime, clock, ret);

	if (result == 0 && clock != CLOCK_REALTIME) {
		int64_t ns = (int64_t)ret->tv_nsec * SPEED;

		ret->tv_sec = ret->tv_sec * SPEED + ns / 1000000000;
		ret->tv_nsec = ns % 1000000000;
	}
	return result;
}

int epoll_pwait(int fd, struct epoll_event *events, int n, int ms, const sigset_t *mask)
{
	return (int)syscall(SYS_epoll_pwait, fd, events, n, ms > 0 ? (ms - 1) / SPEED + 1 : ms,
			    mask, 8);
}

int epoll_wait(int fd, struct epoll_event *events, int n, int ms)
{
	return epoll_pwait(fd, events, n, ms, NULL);
}
