/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads and writes the write-ahead logs in which the agent stores its state, using io/os/wal.h for
 * the files and wire/disk/disk.h for the record format. A damaged log is renamed, and the agent
 * starts without it.
 *
 * At startup, each record is replayed to the core as EVENT_SAVED. Later, the core has new records
 * written by returning ACTION_STORE.
 */
#include "daemon/daemon.h"

#include <errno.h>
#include <stdlib.h>

#include "base/vec.h"
#include "base/xalloc.h"
#include "io/os/wal.h"
#include "wire/disk/disk.h"

struct agent_wal {
	struct wal store;
	uint8_t *record; /* the buffer in which each record is encoded before it is written */
};

/* ---- opening the log files */

static void on_stored(void *arg, uint64_t tag, int error, const char *text)
{
	struct event event = { .type = EVENT_STORED };

	event.stored.tag = tag;
	event.stored.error = error;
	event.stored.text = text;
	agent_event(arg, &event);
}

static void open_store(struct agent *agent)
{
	struct wal_settings settings = { .disk = &agent->claim.state, .run = &agent->claim.run };
	uint8_t headers[STORE_FILE_COUNT][STORE_HEADER_MAX];

	agent->wal = arena_alloc(&agent->parts, sizeof(*agent->wal));
	for (int file = 0; file < STORE_FILE_COUNT; file++) {
		settings.headers[file].data = headers[file];
		settings.headers[file].len =
			wire_records_header((enum store_file)file, headers[file], STORE_HEADER_MAX);
	}
	agent->wal->record = xmalloc(WIRE_RECORD_MAX);
	wal_init(&agent->wal->store, &agent->loop, &settings, on_stored, agent);
}

/* ---- replaying the logs at startup */

/* Decodes a whole log, and stores the length of its valid part. The records go to the core unless
 * `agent` is NULL. Returns false if the file cannot be trusted. */
static bool read_through(struct agent *agent, enum store_file file, struct bytes content,
			 uint64_t *ret_good_len, struct err *err)
{
	enum wire_records_result result;
	struct wire_records reader;
	struct record record;

	wire_records_init(&reader, file, content);
	while ((result = wire_records_next(&reader, &record)) == WIRE_RECORDS_ONE)
		if (agent)
			agent_event(agent,
				    &(struct event){ .type = EVENT_SAVED, .saved = &record });
	*ret_good_len = reader.good_len;
	if (result == WIRE_RECORDS_LOST)
		*err = reader.err;
	wire_records_done(&reader);
	return result == WIRE_RECORDS_END;
}

static int lose_file(struct agent *agent, enum store_file file, const struct err *why,
		     struct err *err)
{
	uint64_t number = agent->config.incarnation;

	log_line(agent->log, LOG_ERR, "%s -> renamed to %s.lost-%llu, started without it",
		 ERR_TEXT(why), store_name(file), (unsigned long long)number);
	return wal_lose(&agent->wal->store, file, number, err);
}

static int replay_file(struct agent *agent, enum store_file file, bool *ret_lost, struct err *err)
{
	struct bytes content = { 0 };
	struct err why = { 0 };
	uint64_t good_len = 0;
	int result = wal_read(&agent->wal->store, file, &content, &why);

	/* Validate the whole log before replaying it, so that the core never sees part of a log
	 * that turns out to be damaged. */
	*ret_lost = result < 0 || !read_through(NULL, file, content, &good_len, &why);
	if (!*ret_lost)
		(void)read_through(agent, file, content, &good_len, &why);
	if (!*ret_lost && good_len < content.len)
		log_line(agent->log, LOG_WARN,
			 "%s ends with %llu bytes of an incomplete record -> removed",
			 store_name(file), (unsigned long long)(content.len - good_len));
	bytes_free(content);
	if (why.code == EPROTONOSUPPORT)
		return err_refuse(err, why.code,
				  "%s: run the version that wrote it, or start a new cluster "
				  "with 'weftd --reset' on all nodes",
				  why.text);
	result = *ret_lost ? lose_file(agent, file, &why, err) : 0;
	/* A damaged log that was renamed at an earlier start still counts as lost. Otherwise the
	 * node would look new, and could create a second cluster. */
	if (!store_is_in_run(file) && good_len <= WIRE_RECORDS_HEADER_LEN)
		*ret_lost |= wal_was_lost(&agent->wal->store, file);
	return result < 0 ? result
			  : wal_begin(&agent->wal->store, file, *ret_lost ? 0 : good_len, err);
}

int agent_wal_replay(struct agent *agent, struct start *ret, struct err *err)
{
	int result = 0;

	open_store(agent);
	for (int file = 0; file < STORE_FILE_COUNT && result == 0; file++)
		result = replay_file(agent, (enum store_file)file, &ret->store_lost[file], err);
	if (result == 0 && agent->end == AGENT_DIED)
		return err_refuse(err, EINVAL, "cannot start");
	return result;
}

/* ---- writing the core's records to a log */

void agent_wal_store(struct agent *agent, const struct action *action)
{
	struct agent_wal *wal = agent->wal;
	uint8_t *records = NULL;
	size_t len = 0, cap = 0;

	for (size_t i = 0; i < action->store.n; i++) {
		size_t n =
			wire_record_encode(&action->store.records[i], wal->record, WIRE_RECORD_MAX);

		records = vec_append(records, &len, &cap, wal->record, n);
	}
	wal_write(&wal->store, action->store.file, action->store.tag, action->store.replace,
		  (struct bytes){ records, len });
	free(records);
}

void agent_wal_close(struct agent *agent)
{
	if (!agent->wal)
		return;
	wal_done(&agent->wal->store);
	free(agent->wal->record);
}
