/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reports failures. People read each on stderr at once. A verb may go on after one, so a program
 * gets only the last, as JSON, and only if the verb prints no result.
 */
#include <stdarg.h>
#include <unistd.h>

#include "cli/cli.h"
#include "cli/print.h"

static const char *last_code = "failed";
static char last_text[4096];

void failure_report(const char *code, const char *format, ...)
{
	va_list args;
	char *advice;

	va_start(args, format);
	vsnprintf(last_text, sizeof(last_text), format, args);
	va_end(args);
	last_code = code;
	advice = strchrnul(last_text, '\n');
	show_error("%.*s", (int)(advice - last_text), last_text);
	if (*advice)
		fprintf(stderr, "%s\n", advice + 1);
}

void failure_print_json(void)
{
	cJSON *json;

	if (!json_is_due)
		return;
	json = json_with("code", last_code);
	/* The text may quote an argument that is no UTF-8. */
	for (char *at = last_text; *at; at++)
		*at = *at & 0x80 ? '?' : *at;
	json_text(json, "error", last_text);
	json_write(json, true);
}

/* The callers free nothing, so this uses _exit(), which skips a sanitizer's search for leaks. */
void cli_exit(enum exit_status status)
{
	failure_print_json();
	fflush(stdout);
	_exit((int)status);
}
