/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * A hint describes a problem and the shell command that fixes it. The log and `weftctl status` show
 * both in one sentence. `weftctl doctor` shows the command on a line of its own, so the parts are
 * also stored separately.
 */
#include <stdbool.h>

#include "base/firewall_hint.h"

enum { HINT_TEXT_SIZE = 256 };

/* A zeroed struct means that there is no problem. */
struct hint {
	char text[HINT_TEXT_SIZE]; /* the problem, and the command if both fit */
	char fact[HINT_TEXT_SIZE];
	char command[HINT_MAX]; /* the command, or "" if no fix is known */
};

/* `format` describes the problem; `command` may be "". */
void hint_set(struct hint *hint, const char *command, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
