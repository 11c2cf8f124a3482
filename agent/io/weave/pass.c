/* SPDX-License-Identifier: Apache-2.0 */
/* Counts and logs the objects and failures of a sweep. */
#include "io/weave/private.h"

#include <limits.h>
#include <stdarg.h>
#include <stdio.h>

#include "log/log.h"

void weave_sweep_note(struct weave_sweep *sweep, const char *format, ...)
{
	char text[PATH_MAX];
	va_list args;

	sweep->inventory->n[sweep->part]++;
	sweep->inventory->total++;
	if (!sweep->removes)
		return;
	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	log_line(sweep->log, LOG_INFO, "%s -> removed", text);
}

void weave_sweep_fail(struct weave_sweep *sweep, const struct err *err, const char *hint)
{
	char reason[LOG_ERROR_TEXT_MAX];

	if (sweep->inventory->unseen.code == 0)
		sweep->inventory->unseen = *err;
	if (sweep->removes)
		log_line(sweep->log, LOG_ERR, "%s -> %s, and clean again",
			 log_error_text(reason, err), hint ? hint : "fix this");
}
