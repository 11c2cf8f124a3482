/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes the write-ahead logs in which the agent saves its state (wal.h).
 *
 * A job is one request to append to a log or to replace it. Jobs are queued in order, and a worker
 * thread writes and syncs them in batches. Logs in /run need no sync, and are written immediately.
 */
#include "io/os/wal.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/xalloc.h"
#include "log/log.h"

struct store_job {
	struct store_job *next;
	uint64_t tag;
	bool replace;
	size_t len;
	uint8_t data[];
};

/* The jobs that are written together: either consecutive appends, or a single replacement. */
struct batch {
	struct wal_file *log;
	struct store_job *jobs; /* the list of jobs, which the batch owns */
	struct err err;         /* the result; err.code is 0 on success */
};

void wal_init(struct wal *store, struct loop *loop, const struct wal_settings *settings,
	      store_callback stored, void *arg)
{
	*store = (struct wal){ .loop = loop, .stored = stored, .arg = arg };
	for (int i = 0; i < STORE_FILE_COUNT; i++) {
		struct wal_file *log = &store->logs[i];
		struct bytes header = settings->headers[i];

		assert(header.len <= sizeof(log->header));
		log->store = store;
		log->name = store_name((enum store_file)i);
		log->on_disk = !store_is_in_run((enum store_file)i);
		log->dir = log->on_disk ? settings->disk : settings->run;
		log->header_len = header.len;
		if (header.len > 0)
			memcpy(log->header, header.data, header.len);
		log->fd = -1;
		log->last = &log->first;
	}
}

void wal_done(struct wal *store)
{
	for (int i = 0; i < STORE_FILE_COUNT; i++) {
		struct wal_file *log = &store->logs[i];

		assert(!log->busy && !log->first);
		if (log->fd >= 0)
			close(log->fd);
		log->fd = -1;
	}
}

/* ---- opening the logs at startup */

int wal_read(struct wal *store, enum store_file file, struct bytes *ret, struct err *err)
{
	struct wal_file *log = &store->logs[file];
	struct err refused = { 0 };
	int result = file_read(log->dir, log->name, STORE_FILE_BYTES_MAX, ret, &refused);

	if (result == -ENOENT) {
		*ret = (struct bytes){ 0 };
		return 0;
	}
	return result < 0 ? err_set(err, refused.code, "%s", refused.text) : 0;
}

int wal_begin(struct wal *store, enum store_file file, uint64_t good_len, struct err *err)
{
	struct wal_file *log = &store->logs[file];

	assert(log->fd < 0);
	log->fd =
		openat(log->dir->fd, log->name, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
	if (log->fd < 0)
		return err_set(err, errno, "open '%s/%s'", log->dir->path, log->name);
	if (ftruncate(log->fd, (off_t)good_len) < 0)
		return err_set(err, errno, "truncate '%s/%s' to its valid part", log->dir->path,
			       log->name);
	log->size = good_len;
	if (!log->on_disk)
		return 0;
	/* The previous agent may have written records without syncing them. We are about to act on
	 * them, so they must not vanish if the host crashes. Otherwise we could announce a version
	 * number, forget it in the crash, and reuse it for different data. */
	if (fdatasync(log->fd) < 0)
		return err_set(err, errno, "sync '%s/%s'", log->dir->path, log->name);
	return directory_sync(log->dir, err);
}

int wal_lose(struct wal *store, enum store_file file, uint64_t number, struct err *err)
{
	struct wal_file *log = &store->logs[file];
	char lost[FILES_NAME_MAX];

	snprintf(lost, sizeof(lost), "%s.lost-%llu", log->name, (unsigned long long)number);
	return file_rename(log->dir, log->name, lost, err);
}

bool wal_was_lost(const struct wal *store, enum store_file file)
{
	const struct wal_file *log = &store->logs[file];
	char pattern[FILES_PATH_MAX + FILES_NAME_MAX];
	glob_t found = { 0 };
	bool any;

	snprintf(pattern, sizeof(pattern), "%s/%s.lost-*", log->dir->path, log->name);
	any = glob(pattern, GLOB_NOSORT, NULL, &found) == 0;
	globfree(&found);
	return any;
}

/* ---- writing, which runs on a worker thread except for the logs in /run */

/* Removes whatever a failed write has left at the end of the file. */
static void cut_file(struct wal_file *log)
{
	log->unclean = ftruncate(log->fd, (off_t)log->size) < 0;
}

static struct bytes join_jobs(const struct store_job *jobs, struct bytes front)
{
	size_t len = front.len;
	struct writer all;

	for (const struct store_job *job = jobs; job; job = job->next)
		len += job->len;
	all = writer_to(xmalloc(len ? len : 1), len);
	writer_put(&all, front.data, front.len);
	for (const struct store_job *job = jobs; job; job = job->next)
		writer_put(&all, job->data, job->len);
	return writer_bytes(&all);
}

static void append_jobs(struct batch *batch)
{
	struct wal_file *log = batch->log;
	struct bytes front = { .data = log->header, .len = log->size == 0 ? log->header_len : 0 };
	struct bytes all;
	int result;

	if (log->unclean)
		cut_file(log);
	if (log->unclean) {
		err_set(&batch->err, EIO, "'%s/%s' has a damaged end that cannot be removed",
			log->dir->path, log->name);
		return;
	}
	all = join_jobs(batch->jobs, front);
	result = lseek(log->fd, (off_t)log->size, SEEK_SET) < 0 ? -errno
								: file_write_all(log->fd, all);
	if (result == 0 && log->on_disk && fdatasync(log->fd) < 0)
		result = -errno;
	if (result < 0) {
		cut_file(log);
		err_set(&batch->err, -result, "write '%s/%s'", log->dir->path, log->name);
	} else {
		log->size += all.len;
	}
	bytes_free(all);
}

static void replace_file(struct batch *batch)
{
	struct wal_file *log = batch->log;
	struct bytes all = { .data = batch->jobs->data, .len = batch->jobs->len };
	int fd = file_swap_open(log->dir, log->name, all, 0600, log->on_disk, &batch->err);

	if (fd >= 0) {
		close(log->fd);
		log->fd = fd;
		log->size = all.len;
		log->unclean = false;
		if (log->on_disk)
			(void)directory_sync(log->dir, &batch->err);
	}
}

static void run_batch(void *arg)
{
	struct batch *batch = arg;

	if (batch->jobs->replace)
		replace_file(batch);
	else
		append_jobs(batch);
}

/* ---- queueing jobs and reporting their results */

/* Removes the next batch from the queue: consecutive appends, or a single replacement. */
static struct store_job *dequeue_jobs(struct wal_file *log)
{
	struct store_job *jobs = log->first, *job = jobs;

	while (!job->replace && job->next && !job->next->replace)
		job = job->next;
	log->first = job->next;
	if (!log->first)
		log->last = &log->first;
	job->next = NULL;
	return jobs;
}

static void report_batch(struct batch *batch)
{
	struct wal *store = batch->log->store;
	char reason[LOG_ERROR_TEXT_MAX];
	struct store_job *job;

	log_error_text(reason, &batch->err);
	while ((job = batch->jobs)) {
		batch->jobs = job->next;
		store->stored(store->arg, job->tag, batch->err.code, reason);
		free(job);
	}
	free(batch);
}

static void next_batch(struct wal_file *log);

static void batch_done(void *arg)
{
	struct batch *batch = arg;
	struct wal_file *log = batch->log;

	/* Start the next batch first, so that the disk is not idle during the callbacks. */
	log->busy = false;
	next_batch(log);
	report_batch(batch);
}

static void next_batch(struct wal_file *log)
{
	struct batch *batch;

	if (log->busy || !log->first)
		return;
	batch = xcalloc(1, sizeof(*batch));
	batch->log = log;
	batch->jobs = dequeue_jobs(log);
	if (log->on_disk) {
		log->busy = true;
		loop_work_on_disk(log->store->loop, run_batch, batch_done, batch);
	} else {
		run_batch(batch);
		report_batch(batch);
	}
}

void wal_write(struct wal *store, enum store_file file, uint64_t tag, bool replace,
	       struct bytes records)
{
	struct wal_file *log = &store->logs[file];
	struct bytes header = { log->header, replace ? log->header_len : 0 };
	size_t len = header.len + records.len;
	struct store_job *job = xmalloc(sizeof(*job) + len);
	struct writer data = writer_to(job->data, len);

	assert(log->busy || log->fd >= 0); /* wal_begin() was called */
	*job = (struct store_job){ .tag = tag, .replace = replace, .len = len };
	writer_put(&data, header.data, header.len);
	writer_put(&data, records.data, records.len);
	*log->last = job;
	log->last = &job->next;
	next_batch(log);
}
