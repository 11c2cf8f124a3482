/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by the tests of io/: a loop that runs until a test is satisfied, and a directory of its
 * own. A test that waits in vain ends after PATIENCE_MS and fails. */
#pragma once

#include <dirent.h>
#include <ftw.h>
#include <unistd.h>

#include "lib/check.h"
#include "io/os/loop.h"

enum { PATIENCE_MS = 20000 };

struct fixture {
	struct loop loop;
	struct loop_timer patience;
	void (*turn)(void *arg); /* may be NULL */
	void *arg;
	bool satisfied;
};

void fixture_init(struct fixture *fixture);

/* From within a callback: the wait is over. */
void fixture_satisfy(struct fixture *fixture);
bool fixture_wait(struct fixture *fixture);
void fixture_done(struct fixture *fixture);

/* A fresh directory; its name is the caller's, for free(). */
char *fixture_directory(void);
void fixture_remove(char *path);

/* How many descriptors this process has open. */
unsigned fixture_open_fds(void);
uint16_t port_of(int fd);
