/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Reads, replaces and locks small files in Weft's own directories, such as the node's identity and
 * the write-ahead logs (wal.c). A directory is kept open, and its path is stored so that error
 * messages can give full file names.
 */
#include <stdbool.h>
#include <stdint.h>

#include "base/bytes.h"
#include "base/err.h"

enum { FILES_PATH_MAX = 240, FILES_NAME_MAX = 64, FILES_SECTOR = 512 };

struct directory {
	int fd;      /* the open directory, or -1 */
	int lock_fd; /* the lock file, or -1 if we have not locked the directory */
	char path[FILES_PATH_MAX];
};

#define DIRECTORY_CLOSED ((struct directory){ .fd = -1, .lock_fd = -1 })

/* Like `mkdir -p`. Returns 0 or -errno. */
int directory_make(const char *path, unsigned mode);
/* Opens a private directory, and creates it with mode 0700 if it is missing. An existing one must
 * belong to the current user or to weftd's user; other users lose write permission. On failure the
 * caller must still call directory_close(). */
int directory_open(struct directory *dir, const char *path, struct err *err);
/* Opens a directory that other programs use too. A missing one is created with mode 0755. */
int directory_share(struct directory *dir, const char *path, struct err *err);
/* Locks the directory until it is closed. Fails with -EWOULDBLOCK and "another weftd (pid N) uses
 * PATH" if it is already locked. */
int directory_lock(struct directory *dir, struct err *err);
/* Returns a number that stays the same for as long as this locked directory exists, but differs in
 * a copy of its files, such as a restored backup. Returns 0 if the file system cannot tell. */
uint64_t directory_stamp(const struct directory *dir);
/* Makes weftd's user the owner of the directory and its files, without following symbolic links. To
 * avoid taking over another program's files, this fails with -EINVAL if weftd does not own the
 * directory yet and `is_ours` rejects a name in it. */
int directory_give(const struct directory *dir, bool (*is_ours)(const char *name), struct err *err);
/* Lets other users enter the directory, but not list it. Weft's helper programs run as other users,
 * and need to reach their sockets and files in it. */
int directory_allow_entry(const struct directory *dir, struct err *err);
void directory_close(struct directory *dir);
/* Makes renames, new files and removals in the directory durable. */
int directory_sync(const struct directory *dir, struct err *err);

/* Returns false only if the file is certainly missing (ENOENT). After any other error it returns
 * true, so that the caller goes on to read the file and reports the error then. */
bool file_exists(const char *directory, const char *name);
/* Reads a whole file; the caller frees *ret. Returns -ENOENT if it does not exist, or -EFBIG if it
 * is larger than `max` bytes. */
int file_read(const struct directory *dir, const char *name, size_t max, struct bytes *ret,
	      struct err *err);
/* Like file_read(), for a secret that the operator manages. Follows symbolic links. Returns -EPERM
 * if the file is world-readable, or if other users can write to it. */
int file_read_private(const char *path, size_t max, struct bytes *ret, struct err *err);
/* Like file_read_private(), but without checking the permissions. */
int file_read_public(const char *path, size_t max, struct bytes *ret, struct err *err);
/* Writes a temporary file (0600) and renames it, so that readers see either the old or the new
 * contents. With `sync`, the contents reach the disk before the rename. The rename itself is
 * durable only after directory_sync(). */
int file_swap(const struct directory *dir, const char *name, struct bytes content, bool sync,
	      struct err *err);
/* Like file_swap(), but returns a writable descriptor for the new file, which the caller closes.
 * This avoids reopening the file, which could fail after the old one has already been replaced. */
int file_swap_open(const struct directory *dir, const char *name, struct bytes content,
		   unsigned mode, bool sync, struct err *err);
/* Like file_swap(), but everything is on disk when this returns. */
int file_replace(const struct directory *dir, const char *name, struct bytes content,
		 struct err *err);
/* Like file_replace(), for at most FILES_SECTOR bytes. If the disk is full and the length is
 * unchanged, the file is overwritten in place. That is safe because disks write a sector
 * atomically, which PostgreSQL's pg_control relies on too. */
int file_replace_sector(const struct directory *dir, const char *name, struct bytes content,
			struct err *err);
/* Writes a file for other users, with the given mode. Returns 1 if it was written and synced, or 0
 * if it was already up to date. */
int file_publish(const struct directory *dir, const char *name, struct bytes content, unsigned mode,
		 struct err *err);
int file_rename(const struct directory *dir, const char *from, const char *to, struct err *err);
/* Writes all bytes. Returns 0 or -errno. */
int file_write_all(int fd, struct bytes bytes);

/* ---- removing our files */

/* `weftd --reset` removes only files with known names, and leaves any others in the directory. */

/* Removes the files and sockets with these names, in order, along with leftover temporary files
 * (NAME.new) and files that were set aside (NAME.lost-NUMBER). Symbolic links, directories and
 * devices are never ours and are skipped. Continues after a failure, and returns 0 or the first
 * error. Sets *ret_n to the number of files removed. */
int directory_sweep(const struct directory *dir, size_t n, const char *const names[],
		    uint32_t *ret_n, struct err *err);
