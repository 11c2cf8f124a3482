/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Ensures that a network namespace has one agent: the agent holds a socket with an abstract name.
 * Such names belong to the namespace, whatever files and processes its holder can see, and the
 * kernel frees a name when its holder exits.
 *
 * Any user can hold the name, so the holder matters. The kernel reports it to each process that
 * connects.
 */
#include <sys/socket.h>

#include "base/err.h"

#define INSTANCE_LOCK_NO_UID ((uid_t)-1)

/* Returns 0 if *ret_fd now holds the name, until it is closed. Returns 1 if another process,
 * *ret_holder, has it: its pid is 0 if it is not visible from here, its uid INSTANCE_LOCK_NO_UID if
 * it does not accept connections. */
int instance_lock_acquire(int *ret_fd, struct ucred *ret_holder, struct err *err);
/* Call this when fd is readable. It closes the connection of a process that has read our
 * credentials, so that the listen queue does not fill up. */
void instance_lock_accept(int fd);
