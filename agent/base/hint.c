/* SPDX-License-Identifier: Apache-2.0 */
/* Combines the description of a problem and the command that fixes it into one message (hint.h). */
#include "base/hint.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

/* Returns false if the text was truncated. */
__attribute__((format(printf, 3, 4))) static bool put_text(char *text, size_t size,
							   const char *format, ...)
{
	va_list args;
	int len;

	va_start(args, format);
	len = vsnprintf(text, size, format, args);
	va_end(args);
	return (size_t)len < size;
}

void hint_set(struct hint *hint, const char *command, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	vsnprintf(hint->fact, sizeof(hint->fact), format, args);
	va_end(args);
	/* Omit a command that does not fit. The user will paste it into a shell, where a truncated
	 * command could do something that we did not intend. */
	if (!put_text(hint->command, sizeof(hint->command), "%s", command))
		hint->command[0] = '\0';
	if (!*command ||
	    !put_text(hint->text, sizeof(hint->text), "%s: run '%s'", hint->fact, command))
		memcpy(hint->text, hint->fact, sizeof(hint->text));
}
