/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* Finds the line of a file that gives a kernel setting its value at boot (sysctl.d(5)). */
#include "doctor/context.h"

struct sysctl_line {
	const char *path; /* NULL: no file sets it */
	unsigned number;
	const char *key; /* with dots */
	long value;
};

/* Of the lines that set one of these keys, the one that is applied last. They end with NULL. */
struct sysctl_line sysctls_find(struct exam *exam, const char *const *keys);

/* Sets a value now and at each boot. */
const char *sysctls_set_command(struct exam *exam, const char *setting);
