/* SPDX-License-Identifier: Apache-2.0 */
/* Prints a CNI plugin's answer: JSON on stdout and nothing else. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "weft/cni.h"

/* Why a call fails. Runtimes show "message; details" to people, in Kubernetes as an event of at
 * most 1 KiB, so both are short. */
struct problem {
	enum cni_code code;
	char message[384]; /* what and where */
	char details[384]; /* what to do, or empty */
};

/* Returns false, so that a failed check can return its result. */
bool reply_set_problem(struct problem *ret, enum cni_code code, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
void reply_advise(struct problem *problem, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* Writes everything to stdout. Returns false if the reader is gone. */
bool reply_write(const void *data, size_t size);

/* Writes the problem as CNI's error object. */
bool reply_problem(const struct problem *problem);
