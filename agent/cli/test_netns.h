/* SPDX-License-Identifier: Apache-2.0 */
/* Makes this process a pod for a moment, for test_pods.c.
 *
 * Its network namespace has no name, so the kernel removes it with the process. The agent would
 * keep the address for five more minutes. So a child in another process group waits for the end
 * of this process, by Ctrl-C and kill -9 too, and then sends the DEL. */
#pragma once

#include <sys/types.h>

#include "cli/client.h"

struct test_place {
	pid_t child; /* 0: none */
	int pipe;    /* the child waits until this is closed */
	char id[48];
	Weft__Local__Answer *answer; /* to the ADD */
};

/* Returns 0 and sets place->answer->pod; -EIO if the agent has not attached the namespace, which
 * has been printed; or the negative errno for which there is no namespace. */
int test_place_enter(struct test_place *place, const struct call *call);
/* Returns when the address is free. Also after a failure, and for a zeroed place. */
void test_place_leave(struct test_place *place);
