/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Small files in a directory of Weft's own: read, replaced and locked as a whole. The directory
 * stays open, and its path is kept so that every error names the file. Used at start (identity,
 * boot) and by wal.c for the logs.
 */
#include <stdbool.h>
#include <stdint.h>

#include "base/bytes.h"
#include "base/err.h"

enum { FILES_PATH_MAX = 240, FILES_NAME_MAX = 64, FILES_SECTOR = 512 };

struct directory {
	int fd;      /* -1: closed */
	int lock_fd; /* -1: not locked */
	char path[FILES_PATH_MAX];
};

#define DIRECTORY_CLOSED ((struct directory){ .fd = -1, .lock_fd = -1 })

/* Like `mkdir -p`. Returns 0 or -errno. */
int directory_make(const char *path, unsigned mode);
/* Creates the directory and its parents if missing, with mode 0700. An existing one must belong to
 * us or to weftd; other users lose write permission. On failure the caller must still call
 * directory_close(). */
int directory_open(struct directory *dir, const char *path, struct err *err);
/* Opens a directory that other programs use too. A missing one is created with mode 0755. */
int directory_share(struct directory *dir, const char *path, struct err *err);
/* Locks the directory until it is closed. -EWOULDBLOCK and "another weftd (pid N) uses PATH" if it
 * is locked. */
int directory_lock(struct directory *dir, struct err *err);
/* Makes weftd's user the owner of the directory and of its files. It follows no link. */
int directory_give(const struct directory *dir, bool (*is_ours)(const char *name), struct err *err);
/* Lets other users enter the directory, but not list it. */
int directory_allow_entry(const struct directory *dir, struct err *err);
void directory_close(struct directory *dir);
/* Makes renames, new files and removals in it durable. */
int directory_sync(const struct directory *dir, struct err *err);

/* Any other error than a missing file is left to the code that reads it. */
bool file_exists(const char *directory, const char *name);
/* Reads a whole file of at most `max` bytes; the caller frees *ret. -ENOENT: no such file; -EFBIG:
 * it is larger. */
int file_read(const struct directory *dir, const char *name, size_t max, struct bytes *ret,
	      struct err *err);
/* The same for a file that the operator keeps, maybe behind a symbolic link. -EPERM: every user may
 * read it, or others may write it. */
int file_read_private(const char *path, size_t max, struct bytes *ret, struct err *err);
/* The same for one that holds no secret. */
int file_read_public(const char *path, size_t max, struct bytes *ret, struct err *err);
/* Writes a new file (0600) and renames it, so that a reader sees the old content or the new.
 * `sync`: the content is on disk before the rename; the rename itself is durable after
 * directory_sync(). */
int file_swap(const struct directory *dir, const char *name, struct bytes content, bool sync,
	      struct err *err);
/* The same, but returns the new file's descriptor for writing, which the caller closes. Opening the
 * file by name afterwards might fail, when the old one is already replaced. */
int file_swap_open(const struct directory *dir, const char *name, struct bytes content,
		   unsigned mode, bool sync, struct err *err);
/* Like file_swap(), but everything is on disk when this returns. */
int file_replace(const struct directory *dir, const char *name, struct bytes content,
		 struct err *err);
/* The same, but on a full disk a file of equal length, FILES_SECTOR at most, is overwritten in
 * place. A disk writes one sector whole or not at all; PostgreSQL's pg_control relies on that. */
int file_replace_sector(const struct directory *dir, const char *name, struct bytes content,
			struct err *err);
/* Writes a file for other users, with the given mode. Returns 1 if it was written and is on disk, 0
 * if it was the same already. */
int file_publish(const struct directory *dir, const char *name, struct bytes content, unsigned mode,
		 struct err *err);
int file_rename(const struct directory *dir, const char *from, const char *to, struct err *err);
/* Writes all bytes. Returns 0 or -errno. */
int file_write_all(int fd, struct bytes bytes);

/* ---- removing our files */

/*
 * Removes our files from a directory, and no others: the caller knows their names. Only a reset
 * uses this.
 */

/* Removes each file or socket with one of these names, in order, together with remains of a killed
 * writer (NAME.new) and files that were set aside (NAME.lost-NUMBER). A symbolic link, directory or
 * device of such a name is not ours. Goes on after a failure. Returns 0 or the first failure;
 * *ret_n: the number of files removed. */
int directory_sweep(const struct directory *dir, size_t n, const char *const names[],
		    uint32_t *ret_n, struct err *err);
