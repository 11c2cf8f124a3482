/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Removes our files from a directory, and no others: the caller knows their names. Only a reset
 * and a move to another cluster use this.
 */
#include <stdint.h>

#include "base/err.h"
#include "io/os/files.h"

/* Removes each file or socket with one of these names, in order, together with remains of a killed
 * writer (NAME.new) and files that were set aside (NAME.lost-NUMBER). A symbolic link, directory or
 * device of such a name is not ours. Goes on after a failure. Returns 0 or the first failure;
 * *ret_n: the number of files removed. */
int sweep_directory(const struct directory *dir, size_t n, const char *const names[],
		    uint32_t *ret_n, struct err *err);
