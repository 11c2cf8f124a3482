/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Scripted worlds. Those of stories.c must take the decisions that a checked-in file tells, line by
 * line; the others are judged by what they expect.
 */
#include "world.h"

void stories_list(void);
/* Tell one story, the small ones, the large ones, or all but the large. True if each went as it
 * should: its trace is that of directory/NAME.trace, which WEFT_BLESS=1 rewrites.
 * Prints any difference. Of `given` only the logging counts, and the
 * seed for stories without a trace. */
bool stories_run(const char *name, const char *directory, const struct world_options *given);
