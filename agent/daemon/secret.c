/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Loads the cluster's secret into agent->keyring, and watches it for changes. The secret contains
 * the shared keys that a host needs to connect to the agents. If a new secret is invalid, the old
 * keys stay in use.
 *
 * The secret comes from a file or from weft-kube.
 */
#include "daemon/daemon.h"

#include <errno.h>
#include <stdio.h>

#include "base/xalloc.h"
#include "weft/limits.h"

/* The file is polled, which detects a change however it is made: by an editor, a rename, a new
 * symlink or a mount. */
enum { POLL_MS = 1000 };

/* The last secret from weft-kube is saved here, so the agent can start without the API server. */
#define SAVED "kube-secret"

struct agent_secret {
	/* Hashes of the secret as it was last read (`seen`) and last processed (`handled`). If a
	 * read fails, the error text is hashed instead. */
	uint8_t seen[32], handled[32];
	bool unsaved;      /* the secret from weft-kube is in use, and must be saved again */
	bool failing;      /* the core has been told that it could not be saved */
	struct bytes file; /* our copy of the text from which agent->keyring was derived */
	struct loop_timer timer;
	struct secret_file polled; /* the worker owns it while the timer is stopped */
};

static void wipe_file(struct bytes file)
{
	if (file.data)
		sodium_memzero((void *)(uintptr_t)file.data, file.len);
	bytes_free(file);
}

/* Remembers the hash of the cluster secret that was just read, and returns true if the previous
 * read had the same result. When polling the file, we act only after two identical reads, so that
 * we do not load a half-written secret. */
static bool see_secret(struct agent_secret *secret, struct bytes content)
{
	uint8_t before[sizeof(secret->seen)];

	memcpy(before, secret->seen, sizeof(before));
	(void)crypto_generichash(secret->seen, sizeof(before), content.data, content.len, NULL, 0);
	return memcmp(before, secret->seen, sizeof(before)) == 0;
}

/* Returns true if the secret has changed since the last call. We read the secret every second, but
 * process each version only once, or an invalid secret would fill the log. */
static bool consume_change(struct agent_secret *secret)
{
	bool changed = memcmp(secret->handled, secret->seen, sizeof(secret->seen)) != 0;

	memcpy(secret->handled, secret->seen, sizeof(secret->seen));
	return changed;
}

static int use_secret(struct agent *agent, struct bytes file, const char *name, struct err *err)
{
	if (keyring_decode(file, agent->config.cluster_name, &agent->keyring, err) < 0)
		return err_wrap(err, "%s", name);
	wipe_file(agent->secret->file);
	agent->secret->file = (struct bytes){ xmemdup(file.data, file.len), file.len };
	agent_confine_lock_memory(agent, agent->secret->file.data, file.len);
	return 0;
}

static void report_keys(struct agent *agent, const struct err *err, const char *decision)
{
	char trouble[2 * LOG_ERROR_TEXT_MAX] = "";

	if (err->code)
		snprintf(trouble, sizeof(trouble), "%s -> %s", ERR_TEXT(err), decision);
	agent_event(agent, &(struct event){ .type = EVENT_KEYS,
					    .keys = { &agent->keyring.ids, trouble } });
}

void agent_secret_fetch(struct secret_file *file)
{
	(void)file_read_private(file->path, WEFT_SECRET_FILE_MAX, &file->content, &file->err);
}

void agent_secret_wipe(struct secret_file *file)
{
	wipe_file(file->content);
	*file = (struct secret_file){ 0 };
}

static int use_secret_file(struct agent *agent, const struct secret_file *file, struct err *err)
{
	if (file->err.code) {
		*err = file->err;
		return -err->code;
	}
	if (use_secret(agent, file->content, file->path, err) < 0)
		return -err->code;
	(void)see_secret(agent->secret, file->content);
	(void)consume_change(agent->secret);
	return 0;
}

/* This waits for the disk, so it is only for the agent's start. */
static int load_secret(struct agent *agent, const char *path, struct err *err)
{
	struct secret_file file = { 0 };
	int result;

	snprintf(file.path, sizeof(file.path), "%s", path);
	agent_secret_fetch(&file);
	result = use_secret_file(agent, &file, err);
	agent_secret_wipe(&file);
	return result;
}

static void load_saved_secret(struct agent *agent)
{
	char path[OPTIONS_PATH_MAX + sizeof("/" SAVED)];
	struct err err = { 0 };

	snprintf(path, sizeof(path), "%s/" SAVED, agent->options->state);
	if (load_secret(agent, path, &err) < 0 && err.code != ENOENT)
		log_line(agent->log, LOG_WARN, "%s -> waiting for weft-kube", ERR_TEXT(&err));
}

int agent_secret_read(struct agent *agent, struct err *err)
{
	const struct options *options = agent->options;
	int result;

	agent->secret = arena_alloc(&agent->parts, sizeof(*agent->secret));
	if (!options->secret_file[0])
		return 0;
	result = load_secret(agent, options->secret_file, err);
	if (result != -ENOENT)
		return result;
	return err_refuse(err, ENOENT,
			  "the cluster's secret %s does not exist: copy it from another node",
			  options->secret_file);
}

int agent_secret_reload(struct agent *agent, const struct secret_file *file, struct err *err)
{
	int result = use_secret_file(agent, file, err);

	if (result == 0)
		report_keys(agent, &(struct err){ 0 }, "");
	return result;
}

static void on_saved(struct agent *agent, const struct err *err)
{
	struct agent_secret *secret = agent->secret;

	secret->unsaved = err->code != 0;
	if (secret->failing != secret->unsaved)
		report_keys(agent, err, "retrying; until then a restart needs the API server");
	secret->failing = secret->unsaved;
}

void agent_secret_received(struct agent *agent, struct bytes file)
{
	struct agent_secret *secret = agent->secret;
	struct err err = { 0 };
	struct saved_file saved = { &agent->claim.state, SAVED, file_replace, on_saved };

	if (file.len == 0 || agent->options->secret_file[0])
		return;
	(void)see_secret(secret, file);
	if (consume_change(secret)) {
		secret->unsaved = use_secret(agent, file, "the Secret weft", &err) == 0;
		secret->failing = false;
		report_keys(agent, &err, "ignored; repair it with 'kubectl edit secret'");
	}
	if (secret->unsaved)
		agent_save(agent, saved, secret->file);
	secret->unsaved = false;
}

static void read_polled(void *arg)
{
	struct agent *agent = arg;

	agent_secret_fetch(&agent->secret->polled);
}

static void on_polled(void *arg)
{
	struct agent *agent = arg;
	struct secret_file *file = &agent->secret->polled;

	/* Use a changed file only once two consecutive reads agree. We might otherwise catch it
	 * half-written, and drop a key that our peers still use. */
	if (see_secret(agent->secret, file->err.code ? bytes_of(file->err.text) : file->content) &&
	    consume_change(agent->secret)) {
		if (!file->err.code)
			(void)use_secret(agent, file->content, file->path, &file->err);
		report_keys(agent, &file->err,
			    "the old keys stay in use, but fix the file before weftd restarts");
	}
	agent_secret_wipe(file);
	loop_timer_start(&agent->secret->timer, POLL_MS);
}

static void poll_file(void *arg)
{
	struct agent *agent = arg;

	if (agent->end != AGENT_RUNNING)
		return;
	strcpy(agent->secret->polled.path, agent->options->secret_file);
	loop_work_on_disk(&agent->loop, read_polled, on_polled, agent);
}

void agent_secret_watch(struct agent *agent)
{
	loop_timer_init(&agent->loop, &agent->secret->timer, poll_file, agent);
	if (agent->options->secret_file[0])
		loop_timer_start(&agent->secret->timer, POLL_MS);
	else
		/* The saved secret is read only now that we have dropped privileges, because root
		 * must not parse a file that weftd's user can write. */
		load_saved_secret(agent);
}

struct bytes agent_secret_line(const struct agent *agent, size_t key)
{
	return (struct bytes){ agent->secret->file.data + agent->keyring.keys[key].line_at,
			       KEYRING_LINE_LEN };
}

void agent_secret_free(struct agent *agent)
{
	wipe_file(agent->secret->file);
}
