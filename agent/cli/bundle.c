/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/bundle.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/xalloc.h"
#include "weft/version.h"

/* ---- pods' names */

/* As a whole word: a pod may be called "a". */
static bool has_name(const char *text, const char *name)
{
	static const char letters[] = "abcdefghijklmnopqrstuvwxyz0123456789";

	for (const char *at = text; *name && (at = strstr(at, name)); at++) {
		char after = at[strlen(name)];

		if ((at == text || !strchr(letters, at[-1])) && (!after || !strchr(letters, after)))
			return true;
	}
	return false;
}

/* The agent's sentences may name a pod, too. */
static void hide_pods(cJSON *json, const Weft__Local__Status *status)
{
	for (size_t i = 0; cJSON_IsString(json) && i < status->n_pods; i++) {
		const Weft__Local__Pod *pod = status->pods[i];

		if (has_name(json->valuestring, pod->pod) ||
		    has_name(json->valuestring, pod->netns) ||
		    has_name(json->valuestring, pod->container_id))
			cJSON_SetValuestring(json, "(hidden: it names a pod)");
	}
	for (cJSON *child = json->child; child; child = child->next)
		hide_pods(child, status);
}

/* ---- the file */

/* The name appears when the content is complete, and replaces nothing: no file and no link. */
static int write_new_file(const char *path, const char *text)
{
	_cleanup_(freep) char *fresh = NULL;
	int fd, error = 0;

	if (asprintf(&fresh, "%s.XXXXXX", path) < 0)
		abort();
	fd = mkostemp(fresh, O_CLOEXEC); /* with mode 0600 */
	if (fd < 0)
		return errno;
	if (dprintf(fd, "%s\n", text) < 0 || fsync(fd) < 0)
		error = errno;
	close(fd);
	if (!error && renameat2(AT_FDCWD, fresh, AT_FDCWD, path, RENAME_NOREPLACE) == 0)
		return 0;
	if (!error && (errno != EINVAL || link(fresh, path) < 0)) /* NFS lacks the flag */
		error = errno;
	unlink(fresh);
	return error;
}

static void add_host(cJSON *json, const struct doctor_report *report)
{
	cJSON *host = cJSON_AddObjectToObject(json, "host"), *lines = NULL;

	for (size_t i = 0; i < report->n_lines; i++) {
		const struct doctor_line *line = &report->lines[i];

		if (i == 0 || strcmp(line->topic, line[-1].topic) != 0)
			lines = cJSON_AddArrayToObject(host, line->topic);
		cJSON_AddItemToArray(lines, cJSON_CreateString(line->text));
	}
}

bool bundle_write(const struct call *call, cJSON *json, const struct doctor_report *report,
		  const Weft__Local__Status *status)
{
	_cleanup_(freep) char *text = NULL;
	int error;

	json_text(json, "weftctl_version", weft_version_text);
	json_u64(json, "made_at_s", (uint64_t)time(NULL));
	add_host(json, report);
	cJSON_AddItemToObject(json, "status",
			      status ? json_of_all_fields(&status->base) : cJSON_CreateNull());
	if (status && !call->pod_names)
		hide_pods(json, status);
	if (strcmp(call->bundle, "-") == 0) {
		json_end(json);
		return true;
	}
	text = cJSON_Print(json);
	cJSON_Delete(json);
	error = text ? write_new_file(call->bundle, text) : ENOMEM;
	if (error)
		fprintf(stderr,
			"weftctl: cannot write %s (%s)\n  next: name a new file in a writable "
			"directory, or use --bundle - for the standard output\n",
			call->bundle, strerror(error));
	return error == 0;
}
