/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* weftd's own user, and the rights of a process. Change them before the first thread starts. */
#include <sys/types.h>

/* weftd's uid and gid. Debian and systemd give this number to no person, and a container with
 * 65,536 users has it. It is fixed, because the host and Weft's image must agree. */
enum { USER_WEFTD = 60785 };

/* Changes to USER_WEFTD, with one more group unless that is 0. The permitted capabilities stay.
 * Returns 0 or -errno. */
int user_become_weftd(gid_t group);
/* Drops all other capabilities for good, and forbids core dumps. Returns 0 or -errno. */
int user_keep_only(unsigned capability);
