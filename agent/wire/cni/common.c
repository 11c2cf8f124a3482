/* SPDX-License-Identifier: Apache-2.0 */
/* The functions of cni.h that cni.c shares with the modules that it calls. */
#include "wire/cni/cni.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/text.h"

bool cni_fail(struct cni_problem *problem, enum cni_code code, const char *details,
	      const char *format, ...)
{
	va_list args;

	problem->code = code;
	(void)snprintf(problem->details, sizeof(problem->details), "%s", details);
	va_start(args, format);
	(void)vsnprintf(problem->text, sizeof(problem->text), format, args);
	va_end(args);
	return false;
}

bool cni_parse_mac(const char *text, struct mac *ret)
{
	char digits[2 * sizeof(ret->b) + 1] = "";
	struct mac mac;

	if (strlen(text) != 3 * sizeof(ret->b) - 1 || (text[2] != ':' && text[2] != '-'))
		return false;
	for (size_t i = 0; i < sizeof(ret->b); i++) {
		if (i > 0 && text[3 * i - 1] != text[2])
			return false;
		memcpy(&digits[2 * i], &text[3 * i], 2);
	}
	if (text_parse_hex(digits, mac.b, sizeof(mac.b), NULL) < 0)
		return false;
	*ret = mac;
	return true;
}
