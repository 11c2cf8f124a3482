/* SPDX-License-Identifier: Apache-2.0 */
/* Guesses the name behind a typing error, for "did you mean" after an unknown flag or verb. Makes
 * no guess rather than a far one, which would mislead. */
#pragma once

#include <stddef.h>

/* Finds the name among a table's 0..n-1 that is near to the `len` bytes at `typed`: the only one
 * that begins with them, or one that differs in at most a third of the longer one's letters (added,
 * missing, replaced, or swapped with a neighbour). Returns n if there is none. */
size_t guess_name(const char *typed, size_t len, const void *table, size_t n,
		  const char *(*name)(const void *table, size_t i));
