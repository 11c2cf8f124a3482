/* SPDX-License-Identifier: Apache-2.0 */
/* Joins a fact and a command into a sentence (hint.h). */
#include "base/hint.h"

#include <stdarg.h>
#include <stdio.h>

bool hint_set(struct hint *hint, const char *command, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	vsnprintf(hint->fact, sizeof(hint->fact), format, args);
	va_end(args);
	/* Half a command could do harm. */
	if (snprintf(hint->command, sizeof(hint->command), "%s", command) >= HINT_TEXT_SIZE)
		hint->command[0] = '\0';
	return snprintf(hint->text, sizeof(hint->text), *command ? "%s: run '%s'" : "%s%s",
			hint->fact, command) < HINT_TEXT_SIZE;
}
