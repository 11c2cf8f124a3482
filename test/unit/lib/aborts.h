/* SPDX-License-Identifier: Apache-2.0 */
/* For what is a bug in the caller. */
#pragma once

#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/check.h"

/* In a child of its own. */
bool aborts(void (*function)(void));
