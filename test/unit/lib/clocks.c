/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/clocks.h"

#include <sys/syscall.h>
#include <unistd.h>

static _Atomic time_t awake_s, suspended_s;

/* This replaces the C library's function, for libuv too. */
int clock_gettime(clockid_t clock_id, struct timespec *tp)
{
	int result = (int)syscall(SYS_clock_gettime, clock_id, tp);

	if (clock_id == CLOCK_MONOTONIC)
		tp->tv_sec += awake_s;
	if (clock_id == CLOCK_BOOTTIME || clock_id == CLOCK_REALTIME)
		tp->tv_sec += awake_s + suspended_s;
	return result;
}

void clocks_pass(time_t seconds)
{
	awake_s += seconds;
}

void clocks_suspend(time_t seconds)
{
	suspended_s += seconds;
}
