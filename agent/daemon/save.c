/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces small files on a worker thread, so that a stalled disk does not stop the event loop. */
#include "daemon/daemon.h"

#include <stdlib.h>

#include "base/xalloc.h"

struct saving {
	struct agent *agent;
	struct saved_file file;
	struct err err;
	size_t len;
	uint8_t content[];
};

static void write_file(void *arg)
{
	struct saving *saving = arg;
	const struct saved_file *file = &saving->file;

	(void)file->write(file->dir, file->name, (struct bytes){ saving->content, saving->len },
			  &saving->err);
}

static void on_written(void *arg)
{
	struct saving *saving = arg;

	if (saving->file.done)
		saving->file.done(saving->agent, &saving->err);
	sodium_memzero(saving->content, saving->len); /* some files hold keys */
	free(saving);
}

void agent_save(struct agent *agent, struct saved_file file, struct bytes content)
{
	struct saving *saving = xmalloc(sizeof(*saving) + content.len);

	*saving = (struct saving){ .agent = agent, .file = file, .len = content.len };
	memcpy(saving->content, content.data, content.len);
	loop_work_on_disk(&agent->loop, write_file, on_written, saving);
}
