/* SPDX-License-Identifier: Apache-2.0 */
#include "doctor/sysctls.h"

#include <fnmatch.h>
#include <glob.h>
#include <stdlib.h>

#define OWN_FILE "/etc/sysctl.d/99-weft.conf"

static void search_file(struct exam *exam, const char *path, const char *const *keys,
			struct sysctl_line *found)
{
	char *rest = exam_read(exam, path), *line;

	for (unsigned number = 1; (line = exam_next_line(&rest)); number++) {
		const char *value = strchr(line, '=');

		if (!value)
			continue;
		line += *line == '-'; /* "ignore errors" */
		line[strcspn(line, " \t=")] = '\0';
		for (char *c = line; *c; c++)
			*c = *c == '/' ? '.' : *c;
		for (const char *const *key = keys; *key; key++)
			if (fnmatch(line, *key, 0) == 0)
				*found = (struct sysctl_line){ SAY("%s", path), number, *key,
							       strtol(value + 1, NULL, 10) };
	}
}

static int compare_names(const void *a, const void *b)
{
	const char *left = *(char *const *)a, *right = *(char *const *)b;
	int order = strcmp(strrchr(left, '/'), strrchr(right, '/'));

	/* Of equal names the one in /etc counts, then the one in /run. */
	return order ? order : strcmp(left, right);
}

struct sysctl_line sysctls_find(struct exam *exam, const char *const *keys)
{
	struct sysctl_line found = { 0 };
	const char *previous = "";
	glob_t files = { 0 };

	if (exam->in_container)
		return found;
	if (glob("/{etc,run,usr/local/lib,usr/lib}/sysctl.d/*.conf", GLOB_BRACE, NULL, &files) == 0)
		qsort(files.gl_pathv, files.gl_pathc, sizeof(char *), compare_names);
	for (size_t i = 0; i < files.gl_pathc; i++) {
		const char *name = strrchr(files.gl_pathv[i], '/');

		if (name && !is_word(name, previous))
			search_file(exam, files.gl_pathv[i], keys, &found);
		previous = name ? name : "";
	}
	globfree(&files);
	search_file(exam, "/etc/sysctl.conf", keys, &found);
	return found;
}

const char *sysctls_set_command(struct exam *exam, const char *setting)
{
	return SAY("sysctl -w %s && echo %s >>" OWN_FILE, setting, setting);
}
