/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * A trouble, and the shell command that ends it. The log and the status show both in one sentence.
 * `weftctl doctor` shows the command on a line of its own, so the parts are also kept apart.
 */
#include <stdbool.h>

enum { HINT_TEXT_SIZE = 256 };

/* A zeroed struct means that there is no trouble. */
struct hint {
	char text[HINT_TEXT_SIZE]; /* the whole sentence */
	char fact[HINT_TEXT_SIZE];
	char command[HINT_TEXT_SIZE]; /* or empty */
};

/* `format` gives the fact, and `command` may be "". Returns false if the sentence was cut. */
bool hint_set(struct hint *hint, const char *command, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
