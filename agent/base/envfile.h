/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Parses a file of variables in the syntax of systemd's EnvironmentFile= (man systemd.exec). weftd
 * and `weftctl doctor` use this to read weftd.conf. The file may contain a secret, so errors give
 * the line number but never quote the line.
 */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"
#include "base/err.h"

enum { ENVFILE_MAX = 256 << 10 };

struct envfile {
	size_t n;
	/* The "NAME=value" strings, terminated by NULL. They are in reverse file order, so that if
	 * a variable is assigned twice, a search finds the last assignment. */
	char **variables;
	/* The number of the first line that systemd would ignore as invalid, or 0 if none. */
	unsigned odd_line;
};

/* Parses the file's content into the arena. The arena must have no size limit, because the parser
 * does not check for failed allocations. Returns 0, or -EINVAL for a NUL byte or an unclosed quote.
 * systemd accepts an unclosed quote, but we reject it because the settings after it would silently
 * become part of the value. */
int envfile_decode(struct bytes file, struct arena *arena, struct envfile *ret, struct err *err);
