/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* All that a core has allocated, resident or not. A child process frees the core to count it. */
#include <malloc.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/core.h"

static inline double heap_mib(void)
{
	struct mallinfo2 info = mallinfo2();

	return (double)(info.uordblks + info.hblkhd) / (1 << 20);
}

static inline double heap_mib_of(struct core *core)
{
	double mib = heap_mib();
	int ends[2];

	if (pipe(ends) < 0)
		abort();
	if (fork() == 0) {
		core_free(core);
		mib -= heap_mib();
		_exit(write(ends[1], &mib, sizeof(mib)) < 0);
	}
	close(ends[1]);
	if (read(ends[0], &mib, sizeof(mib)) != sizeof(mib))
		abort();
	close(ends[0]);
	wait(NULL);
	return mib;
}
