/* SPDX-License-Identifier: Apache-2.0 */
/* Creates, locks and empties Weft's own directories (files.h). */
#include "io/os/files.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/xalloc.h"
#include "io/os/helper.h"
#include "io/os/user.h"
#include "weft/paths.h"

#define LOCK_NAME "lock"
#define SHARED    "'%s' is a shared directory: choose one that only Weft uses"

/* Only the last directory gets `mode`. Missing parents, such as /opt, get 0755 because other users
 * need them too. We call chmod() because the umask restricts the mode that mkdir() sets. */
int directory_make(const char *path, unsigned mode)
{
	char part[FILES_PATH_MAX];

	for (size_t i = 1; i <= strlen(path); i++) {
		if (path[i] != '/' && path[i] != '\0')
			continue;
		memcpy(part, path, i);
		part[i] = '\0';
		if (mkdir(part, 0700) == 0 ? chmod(part, path[i] ? 0755 : mode) < 0
					   : errno != EEXIST)
			return -errno;
	}
	return 0;
}

/* Removes other users' write access, which would let them replace our files. Kubernetes often
 * creates volumes with mode 0777. */
static int keep_others_out(const struct directory *dir, struct err *err)
{
	struct stat stat;

	if (fstat(dir->fd, &stat) < 0)
		return err_set(err, errno, "check directory '%s'", dir->path);
	if (stat.st_uid != geteuid() && stat.st_uid != USER_WEFTD)
		return err_set(err, EPERM, "use directory '%s', which belongs to user %u",
			       dir->path, stat.st_uid);
	/* A directory with the sticky bit, such as /tmp, is meant to be shared by all users. Refuse
	 * it, because removing their write access would break other programs. */
	if (stat.st_mode & S_ISVTX)
		return err_refuse(err, EINVAL, SHARED, dir->path);
	/* Only the owner may change the mode, so take ownership first. */
	if ((stat.st_mode & (S_IWGRP | S_IWOTH)) != 0 &&
	    (fchown(dir->fd, geteuid(), (gid_t)-1) < 0 ||
	     fchmod(dir->fd, stat.st_mode & ~(mode_t)(S_IFMT | S_IWGRP | S_IWOTH)) < 0))
		return err_set(err, errno, "remove others' write permission from '%s'", dir->path);
	return 0;
}

static int make_and_open(struct directory *dir, const char *path, mode_t mode, struct err *err)
{
	int result;

	*dir = DIRECTORY_CLOSED;
	if (strlen(path) >= sizeof(dir->path))
		return err_set(err, ENAMETOOLONG, "create directory '%s'", path);
	strcpy(dir->path, path);
	result = directory_make(path, mode);
	if (result < 0)
		return err_set(err, -result, "create directory '%s'", path);
	dir->fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	return dir->fd < 0 ? err_set(err, errno, "open directory '%s'", path) : 0;
}

int directory_share(struct directory *dir, const char *path, struct err *err)
{
	return make_and_open(dir, path, 0755, err);
}

int directory_open(struct directory *dir, const char *path, struct err *err)
{
	int result = make_and_open(dir, path, 0700, err);

	return result < 0 ? result : keep_others_out(dir, err);
}

static int report_lock_holder(const struct directory *dir, struct err *err)
{
	struct bytes content = { 0 };
	char pid[16] = "";

	/* The file contains the holder's pid, unless the holder has not written it yet. */
	if (file_read(dir, LOCK_NAME, sizeof(pid), &content, NULL) == 0) {
		snprintf(pid, sizeof(pid), "%.*s", (int)content.len, (const char *)content.data);
		pid[strspn(pid, "0123456789")] = '\0';
		bytes_free(content);
	}
	return err_refuse(err, EWOULDBLOCK, "another weftd (pid %s) uses %s",
			  pid[0] ? pid : "unknown", dir->path);
}

/* Opens and locks the lock file. `weftd --reset` may delete the file between these two steps. A
 * lock on a deleted file protects nothing, so in that case we try again. */
static int open_lock(struct directory *dir)
{
	struct stat stat = { 0 };

	do {
		if (dir->lock_fd >= 0)
			close(dir->lock_fd);
		dir->lock_fd =
			openat(dir->fd, LOCK_NAME, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
		if (dir->lock_fd < 0 || flock(dir->lock_fd, LOCK_EX | LOCK_NB) < 0 ||
		    fstat(dir->lock_fd, &stat) < 0)
			return -errno;
	} while (stat.st_nlink == 0);
	return 0;
}

int directory_lock(struct directory *dir, struct err *err)
{
	int result = open_lock(dir);

	if (result < 0) {
		if (dir->lock_fd >= 0)
			close(dir->lock_fd);
		dir->lock_fd = -1;
		return result == -EWOULDBLOCK
			       ? report_lock_holder(dir, err)
			       : err_set(err, -result, "lock '%s/" LOCK_NAME "'", dir->path);
	}
	/* Record our pid, so that a second weftd can say who holds the lock. The lock works without
	 * it, so we ignore a failure such as a full disk. */
	if (ftruncate(dir->lock_fd, 0) == 0)
		(void)dprintf(dir->lock_fd, "%d\n", (int)getpid());
	return 0;
}

/* The lock file is never replaced, and no backup program can restore a file's inode number or its
 * time of birth. */
uint64_t directory_stamp(const struct directory *dir)
{
	struct statx lock;

	if (statx(dir->lock_fd, "", AT_EMPTY_PATH, STATX_INO | STATX_BTIME, &lock) < 0)
		return 0;
	if (!(lock.stx_mask & STATX_BTIME))
		return lock.stx_ino;
	return lock.stx_ino + (uint64_t)lock.stx_btime.tv_sec * 1000000000 + lock.stx_btime.tv_nsec;
}

static bool may_give(const struct directory *dir, const char *name)
{
	struct stat stat;

	if (fstatat(dir->fd, name, &stat, AT_SYMLINK_NOFOLLOW) < 0)
		return false;
	if (S_ISDIR(stat.st_mode))
		return strcmp(name, ".") == 0 || strcmp(name, WEFT_NAMES_DIR) == 0;
	/* Skip files with several hard links. One could be a link to somebody else's file, and
	 * changing its owner would hand that file to weftd's user. */
	return S_ISREG(stat.st_mode) && stat.st_nlink == 1;
}

int directory_give(const struct directory *dir, bool (*is_ours)(const char *name), struct err *err)
{
	_cleanup_(freep) struct dirent **entries = NULL;
	int n = scandirat(dir->fd, ".", &entries, NULL, NULL), result = 0;
	struct stat stat;
	bool is_new = fstat(dir->fd, &stat) < 0 || stat.st_uid != USER_WEFTD;

	for (int i = 0; i < n && is_new; i++)
		if (!is_ours(entries[i]->d_name))
			result = err_refuse(err, EINVAL, SHARED ", or remove '%s'", dir->path,
					    entries[i]->d_name);
	for (int i = 0; i < n; i++) {
		const char *name = entries[i]->d_name;

		if (result == 0 && may_give(dir, name) &&
		    fchownat(dir->fd, name, USER_WEFTD, USER_WEFTD, AT_SYMLINK_NOFOLLOW) < 0)
			result = err_set(err, errno, "make weftd the owner of '%s/%s'", dir->path,
					 name);
		free(entries[i]);
	}
	return result;
}

int directory_allow_entry(const struct directory *dir, struct err *err)
{
	struct stat stat;

	if (fstat(dir->fd, &stat) < 0 ||
	    fchmod(dir->fd, (stat.st_mode & 07777) | S_IXGRP | S_IXOTH) < 0)
		return err_set(err, errno, "allow others to enter '%s'", dir->path);
	return 0;
}

void directory_close(struct directory *dir)
{
	if (dir->fd >= 0)
		close(dir->fd);
	if (dir->lock_fd >= 0)
		close(dir->lock_fd);
	dir->fd = dir->lock_fd = -1;
}

int directory_sync(const struct directory *dir, struct err *err)
{
	return fsync(dir->fd) < 0 ? err_set(err, errno, "sync directory '%s'", dir->path) : 0;
}

/* ---- removing our files */

struct sweeping {
	const struct directory *dir;
	uint32_t removed;
	struct err first; /* the first failure */
};

static void sweep_failed(struct sweeping *sweeping, const char *what, const char *name)
{
	if (sweeping->first.code == 0)
		err_set(&sweeping->first, errno, "%s '%s/%s'", what, sweeping->dir->path, name);
}

static void remove_file(struct sweeping *sweeping, const char *name)
{
	struct stat stat;

	if (fstatat(sweeping->dir->fd, name, &stat, AT_SYMLINK_NOFOLLOW) < 0) {
		if (errno != ENOENT)
			sweep_failed(sweeping, "check", name);
		return;
	}
	if (!S_ISREG(stat.st_mode) && !S_ISSOCK(stat.st_mode))
		return;
	if (unlinkat(sweeping->dir->fd, name, 0) == 0)
		sweeping->removed++;
	else if (errno != ENOENT)
		sweep_failed(sweeping, "remove", name);
}

/* Returns true if `file` is an unusable copy of `name` that the agent has renamed, such as
 * "node.log.lost-7" for "node.log". */
static bool was_put_aside(const char *file, const char *name)
{
	static const char mark[] = ".lost-";
	size_t len = strlen(name);
	const char *number;

	if (strncmp(file, name, len) != 0 || strncmp(file + len, mark, strlen(mark)) != 0)
		return false;
	number = file + len + strlen(mark);
	return *number && number[strspn(number, "0123456789")] == '\0';
}

/* Removes all NAME.lost-NUMBER files. We list the directory first, because deleting files while
 * reading it could make us miss entries. */
static void remove_put_aside(struct sweeping *sweeping, const char *name)
{
	_cleanup_(freep) struct dirent **entries = NULL;
	int n = scandirat(sweeping->dir->fd, ".", &entries, NULL, NULL);

	if (n < 0)
		sweep_failed(sweeping, "list", ".");
	for (int i = 0; i < n; i++) {
		if (was_put_aside(entries[i]->d_name, name))
			remove_file(sweeping, entries[i]->d_name);
		free(entries[i]);
	}
}

int directory_sweep(const struct directory *dir, size_t n, const char *const names[],
		    uint32_t *ret_n, struct err *err)
{
	struct sweeping sweeping = { .dir = dir };

	for (size_t i = 0; i < n; i++) {
		char fresh[FILES_NAME_MAX + sizeof(".new")];

		snprintf(fresh, sizeof(fresh), "%s.new", names[i]);
		remove_file(&sweeping, names[i]);
		remove_file(&sweeping, fresh);
		remove_put_aside(&sweeping, names[i]);
	}
	*ret_n = sweeping.removed;
	return sweeping.first.code ? err_set(err, sweeping.first.code, "%s", sweeping.first.text)
				   : 0;
}
