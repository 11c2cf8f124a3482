/* SPDX-License-Identifier: Apache-2.0 */
/* Builds error messages (err.h). */
#include "err.h"

#include <assert.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>

__attribute__((format(printf, 4, 0))) static void fill(struct err *err, int code, bool whole,
						       const char *format, va_list args)
{
	assert(code > 0);
	if (!err)
		return;
	err->code = code;
	err->whole = whole;
	(void)vsnprintf(err->text, sizeof(err->text), format, args);
}

int err_set(struct err *err, int code, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	fill(err, code, false, format, args);
	va_end(args);
	return -code;
}

int err_refuse(struct err *err, int code, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	fill(err, code, true, format, args);
	va_end(args);
	return -code;
}

int err_wrap(struct err *err, const char *format, ...)
{
	struct err inner, outer;
	va_list args;

	if (!err)
		return -EINVAL;
	inner = *err;
	va_start(args, format);
	fill(&outer, inner.code, inner.whole, format, args);
	va_end(args);
	err_set(err, inner.code, "%s: %s", outer.text, inner.text);
	err->whole = inner.whole;
	return -err->code;
}
