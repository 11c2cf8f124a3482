/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Keeps the four logs of core/api/record.h in files: appended to, replaced whole, and read whole at
 * start. The content is bytes here; wire/disk/records encodes and decodes it.
 *
 * A worker writes and syncs the logs on disk, one batch of a file at a time, strictly in the order
 * of the calls. Requests that arrive meanwhile share the next batch and its one fdatasync. The log
 * in /run is written at once and never synced: it must only last as long as the kernel.
 *
 * A failed write leaves the file unchanged, as far as the file system allows. If not even that
 * works, the log accepts only a replacement from then on.
 */
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/bytes.h"
#include "base/err.h"
#include "core/api/record.h"
#include "io/os/files.h"
#include "io/os/loop.h"

enum {
	STORE_FILE_BYTES_MAX = 64 << 20, /* a larger file is not one of ours */
	STORE_HEADER_MAX = 16,
};

struct store_job;

struct wal_file {
	struct wal *store;
	const struct directory *dir;
	const char *name;
	bool on_disk;
	uint8_t header[STORE_HEADER_MAX]; /* what a file begins with */
	size_t header_len;
	int fd;        /* while `busy`, only the worker uses fd, size and unclean */
	uint64_t size; /* the length of the valid part */
	bool unclean;  /* the damaged end after `size` could not be removed */
	bool busy;     /* a worker has a batch */
	struct store_job *first, **last; /* owned; waiting, in order */
};

/* Reports the end of a write, possibly before wal_write() returns. text: on error, one clause
 * that names the file; valid during the call. */
typedef void (*store_callback)(void *arg, uint64_t tag, int error, const char *text);

struct wal {
	struct loop *loop;
	store_callback stored;
	void *arg;
	struct wal_file logs[STORE_FILE_COUNT];
};

/* The directories are the caller's, open and locked until wal_done(); header: what an empty log
 * begins with. */
struct wal_settings {
	const struct directory *disk, *run;
	struct bytes headers[STORE_FILE_COUNT];
};

void wal_init(struct wal *store, struct loop *loop, const struct wal_settings *settings,
	      store_callback stored, void *arg);
void wal_done(struct wal *store); /* no write may be pending */

/* Reads the whole file; the caller frees *ret. A missing file is an empty one. -EFBIG: more than
 * STORE_FILE_BYTES_MAX. */
int wal_read(struct wal *store, enum store_file file, struct bytes *ret, struct err *err);
/* Prepares appending after the first good_len bytes and removes the rest; 0: starts a new file. */
int wal_begin(struct wal *store, enum store_file file, uint64_t good_len, struct err *err);
/* An earlier process called wal_lose(), and that file is still there. */
bool wal_was_lost(const struct wal *store, enum store_file file);
/* Renames the file to NAME.lost-NUMBER; wal_begin() creates a new one. */
int wal_lose(struct wal *store, enum store_file file, uint64_t number, struct err *err);

/* Appends complete records, or replaces all records of the file atomically. Copies the bytes. */
void wal_write(struct wal *store, enum store_file file, uint64_t tag, bool replace,
	       struct bytes records);
