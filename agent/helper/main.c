/* SPDX-License-Identifier: Apache-2.0 */
/*
 * weft-helper keeps running as root after weftd has dropped its privileges. On request
 * (io/os/helper.h), it installs the CNI plugin and its configuration, and opens files that only
 * root can read. All paths and file contents are derived from the settings, which root controls,
 * and never come from weftd.
 *
 * weftd starts the helper with a socket as its standard output. `weft-helper --mkdir` only creates
 * Weft's directories, because systemd can exempt a directory from ProtectSystem only if it exists.
 */
#include <errno.h>
#include <linux/capability.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/envfile.h"
#include "config/config.h"
#include "io/os/files.h"
#include "io/os/helper.h"
#include "io/os/user.h"
#include "weft/cni.h"
#include "weft/fds.h"
#include "wire/cni/cni.h"

struct known_path {
	const struct known_path *next;
	const char *path;
};

struct server {
	struct options_sources sources;
	/* The settings at startup. Do not use their pointer members: read_settings() has freed the
	 * memory that those point to. */
	struct options options;
	/* The files that weftd may read. Paths are never removed, because weftd may reject changed
	 * settings and keep using the files from the old ones. */
	const struct known_path *readable;
	struct arena arena;
};

static const char *find_path(const struct server *helper, uint32_t sum)
{
	for (const struct known_path *known = helper->readable; known; known = known->next)
		if (crc32c(0, known->path, strlen(known->path)) == sum)
			return known->path;
	return NULL;
}

static void allow_path(struct server *helper, const char *path)
{
	struct known_path *known;

	if (find_path(helper, crc32c(0, path, strlen(path))))
		return;
	known = arena_alloc(&helper->arena, sizeof(*known));
	*known = (struct known_path){ helper->readable, arena_printf(&helper->arena, "%s", path) };
	helper->readable = known;
}

/* Errors are not reported here, because weftd reads the same file and reports them. */
static bool read_settings(struct server *helper, struct options *ret)
{
	struct bytes content = { 0 };
	SCOPED_ARENA(arena);
	int result;

	(void)file_read_public(options_conf_path(&helper->sources), ENVFILE_MAX, &content, NULL);
	result = options_gather(ret, &helper->sources, content, &arena, &(struct err){ 0 });
	bytes_free(content);
	if (result < 0)
		return false;
	allow_path(helper, ret->conf);
	allow_path(helper, ret->secret_file);
	options_done(ret);
	return true;
}

static int open_known(struct server *helper, uint32_t sum)
{
	int fd;

	if (!find_path(helper, sum))
		(void)read_settings(helper, &(struct options){ 0 });
	if (!find_path(helper, sum))
		return -ESRCH;
	fd = helper_open(find_path(helper, sum));
	return fd < 0 ? -errno : fd;
}

static int write_conflist(const struct options *o, struct err *err)
{
	struct cni_conflist list = { .newest = o->cni_status,
				     .annotations = o->config.pod_annotations };
	struct bytes installed = cni_install_read(o->cni_conf_dir, CNI_CONF_NAME);
	SCOPED_ARENA(arena);
	struct bytes wanted = cni_conflist_update(installed, &list, &arena);
	int result = bytes_equal(wanted, installed)
			     ? 0
			     : cni_install_configure(o->cni_conf_dir, CNI_CONF_NAME, wanted, err);

	bytes_free(installed);
	return result;
}

/* If a Kubernetes node lacks the standard loopback plugin, ours stands in for it. We install a copy
 * rather than a link, because a later `cp` of the real loopback plugin would follow the link and
 * overwrite ours. */
static int install_loopback(const struct options *o, const char *dir, struct err *err)
{
	if (!o->config.k8s || access(dir, F_OK) < 0 ||
	    cni_install_has_plugin(dir, CNI_LOOPBACK, true))
		return 0;
	return cni_install_program(o->cni_shim, dir, CNI_LOOPBACK, err);
}

/* Installs the files that affect other programs, which weftd requests only once it is ready. The
 * runtime may never use the second directory, so a failure there is ignored. */
static int configure_runtime(const struct options *o, struct err *err)
{
	(void)install_loopback(o, o->cni_bin_also, &(struct err){ 0 });
	if (install_loopback(o, o->cni_bin_dir, err) < 0)
		return -err->code;
	return write_conflist(o, err);
}

static bool find_missing_plugin(const struct options *o, char ret[static CNI_NAME_MAX + 1])
{
	struct bytes text = cni_install_read(o->cni_conf_dir, CNI_CONF_NAME);
	SCOPED_ARENA(arena);
	const char *type;

	for (int i = 0; (type = cni_conflist_type(text, i, &arena)); i++)
		if (!cni_install_has_plugin(o->cni_bin_dir, type, o->config.k8s) &&
		    !cni_install_has_plugin(o->cni_bin_also, type, o->config.k8s))
			break;
	bytes_free(text);
	snprintf(ret, CNI_NAME_MAX + 1, "%s", type ?: "");
	return type != NULL;
}

static int execute(struct server *helper, struct helper_request request, struct helper_reply *reply)
{
	const struct options *o = &helper->options;

	switch (request.verb) {
	case HELPER_OPEN:
		return open_known(helper, request.path_sum);
	case HELPER_IS_SHADOWED:
		return cni_install_is_shadowed(o->cni_conf_dir, CNI_CONF_NAME, reply->name);
	case HELPER_LACKS_PLUGIN:
		return o->cni_bin_dir[0] && find_missing_plugin(o, reply->name);
	case HELPER_PROGRAM:
		return cni_install_program(o->cni_shim, o->cni_bin_dir, "weft", &reply->err);
	case HELPER_PROGRAM_ALSO:
		if (access(o->cni_bin_also, F_OK) < 0)
			return 0;
		return cni_install_program(o->cni_shim, o->cni_bin_also, "weft", &reply->err);
	case HELPER_CONFLIST:
		return configure_runtime(o, &reply->err);
	}
	return -EINVAL;
}

static void answer_request(struct server *helper, struct helper_request request)
{
	struct helper_reply reply = { 0 };
	bool opened;

	reply.result = execute(helper, request, &reply);
	opened = request.verb == HELPER_OPEN && reply.result >= 0;
	(void)fds_send(STDOUT_FILENO, &reply, sizeof(reply), &reply.result, opened);
	if (opened)
		close(reply.result);
}

/* Creates nothing on a machine that is not in a cluster. Errors are left to weftd, which reports
 * any directory that it cannot use. */
static void make_directories(const struct options *o)
{
	if (!file_exists(o->state, "identity") && !file_exists(o->run, "identity"))
		return;
	(void)directory_make(o->state, 0700);
	(void)directory_make(o->run, 0700);
	(void)directory_make(o->cni_bin_dir, 0755);
	(void)directory_make(o->cni_conf_dir, 0755);
}

int main(int argc, char **argv)
{
	bool only_mkdir = argc == 2 && strcmp(argv[1], "--mkdir") == 0;
	struct server helper = { .sources = { argv + only_mkdir, environ, "unused" } };
	struct helper_request request;

	arena_init(&helper.arena, ARENA_UNLIMITED);
	allow_path(&helper, HELPER_TABLES4);
	allow_path(&helper, HELPER_TABLES6);
	if (user_keep_only(CAP_DAC_OVERRIDE) < 0 || !read_settings(&helper, &helper.options))
		exit(EXIT_FAILURE);
	if (only_mkdir)
		make_directories(&helper.options);
	else
		while (recv(STDOUT_FILENO, &request, sizeof(request), MSG_TRUNC) == sizeof(request))
			answer_request(&helper, request);
	arena_done(&helper.arena);
	return EXIT_SUCCESS;
}
