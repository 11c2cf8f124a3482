/* SPDX-License-Identifier: Apache-2.0 */
/* Formats the one-line texts that replies and status carry (out.h). */
#include "core/api/out.h"

#include <stdarg.h>
#include <stdio.h>

void text_line(char buf[static TEXT_LEN_MAX + 1], const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	(void)vsnprintf(buf, TEXT_LEN_MAX + 1, fmt, args);
	va_end(args);
}
