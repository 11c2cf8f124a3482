/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and inspects the container runtime's CNI directories. */
#include "io/os/cni_install.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "io/os/files.h"

enum { PROGRAM_MAX = 16 << 20 };

static int publish(const char *path, const char *name, struct bytes content, unsigned mode,
		   struct err *err)
{
	struct directory dir;
	int result = directory_share(&dir, path, err);

	if (result == 0)
		result = file_publish(&dir, name, content, mode, err);
	directory_close(&dir);
	return result;
}

int cni_install_program(const char *from, const char *bin_dir, const char *name, struct err *err)
{
	struct statfs mount;
	struct bytes program;
	int result = file_read_public(from, PROGRAM_MAX, &program, err);

	if (result < 0)
		return result;
	result = publish(bin_dir, name, program, 0755, err);
	bytes_free(program);
	if (result >= 0 && statfs(bin_dir, &mount) == 0 && (mount.f_flags & ST_NOEXEC))
		return err_refuse(err, EACCES, "%s is mounted with noexec", bin_dir);
	return result;
}

int cni_install_configure(const char *conf_dir, const char *name, struct bytes text,
			  struct err *err)
{
	return publish(conf_dir, name, text, 0644, err);
}

struct bytes cni_install_read(const char *dir, const char *name)
{
	char path[FILES_PATH_MAX + 1 + CNI_NAME_MAX];
	struct bytes text;

	snprintf(path, sizeof(path), "%s/%s", dir, name);
	return file_read_public(path, PROGRAM_MAX, &text, NULL) < 0 ? (struct bytes){ 0 } : text;
}

bool cni_install_mentions(const char *dir, const char *name, const char *word)
{
	struct bytes text = cni_install_read(dir, name);
	bool found = text.len > 0 && memmem(text.data, text.len, word, strlen(word));

	bytes_free(text);
	return found;
}

bool cni_install_has_plugin(const char *bin_dir, const char *name, bool in_container)
{
	int fd = open(bin_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	bool has = fd >= 0 && faccessat(fd, name, X_OK, 0) == 0;
	char target;

	if (fd >= 0 && !has && in_container)
		has = readlinkat(fd, name, &target, 1) > 0;
	if (fd >= 0)
		close(fd);
	return has;
}

static bool is_network(const char *name)
{
	const char *dot = strrchr(name, '.');

	return dot && (strcmp(dot, ".conf") == 0 || strcmp(dot, ".conflist") == 0 ||
		       strcmp(dot, ".json") == 0);
}

/* Finds the configuration file that sorts first, which is the one that runtimes use. Returns false
 * if there is none, or the directory cannot be read. */
static bool find_first_network(const char *conf_dir, char ret[static CNI_NAME_MAX + 1])
{
	DIR *dir = opendir(conf_dir);
	const struct dirent *entry;

	ret[0] = '\0';
	if (!dir)
		return false;
	while ((entry = readdir(dir)))
		if (is_network(entry->d_name) && (!ret[0] || strcmp(entry->d_name, ret) < 0))
			strcpy(ret, entry->d_name);
	closedir(dir);
	return ret[0] != '\0';
}

bool cni_install_is_shadowed(const char *conf_dir, const char *name,
			     char ret[static CNI_NAME_MAX + 1])
{
	if (!find_first_network(conf_dir, ret) || strcmp(ret, name) >= 0)
		return false;
	if (strstr(ret, "multus") && !cni_install_mentions(conf_dir, ret, "\"delegates\""))
		/* Without "delegates", Multus takes its default network from elsewhere. This file
		 * cannot tell us whether that is Weft, so we do not report a conflict. */
		return false;
	return !cni_install_mentions(conf_dir, ret, "\"weft\"");
}
