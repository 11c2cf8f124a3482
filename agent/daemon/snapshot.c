/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Saves this node's copy of the ledger to disk soon after each change, and reads it back at
 * startup.
 *
 * The file is a series of frames, the same messages that transfer the ledger to a peer, each
 * preceded by its length. It needs no CRC, because the ledger's signature and hash are verified on
 * loading. Only one frame is in memory at a time, and a worker thread writes it. The ledger may
 * change between two frames, just as during a transfer.
 */
#include "daemon/daemon.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "core/ledger/ledger.h"
#include "wire/peer/peer.h"

#define BACKUP "ledger-backup"
#define FRESH  BACKUP ".new"

/* The pause between two saves grows with the number of nodes in the ledger, which keeps disk writes
 * below 4 KB/s whatever the cluster's size. */
enum { PAUSE_PER_ROW_MS = 60, RETRY_MS = 30000 };
enum { FRAME_BYTES = 24 << 10, DECODED_MAX = 1 << 20 };

struct agent_snapshot {
	struct loop_timer timer;
	/* These identify the state of the ledger when the save began. */
	uint64_t version, generation;
	uint64_t cursor;
	struct arena arena; /* holds the frame while a worker writes it */
	struct bytes frame;
	bool first, last;
	bool busy;      /* a save, or the pause after it, is in progress */
	struct err err; /* the result of the write, set by the worker thread */
	bool failing;   /* the last write failed, which is logged only once */
};

/* ---- loading the saved ledger at startup */

static bool read_frame(int fd, struct arena *arena, struct message *ret)
{
	struct err err = { 0 };
	uint8_t *body;
	uint32_t len;

	if (read(fd, &len, sizeof(len)) != sizeof(len))
		return false;
	len = be32toh(len);
	body = arena_alloc(arena, len);
	return body && read(fd, body, len) == (ssize_t)len &&
	       peer_decode(MESSAGE_FEED, (struct bytes){ body, len }, arena, ret, &err);
}

void agent_snapshot_read(struct agent *agent)
{
	int fd = openat(agent->claim.state.fd, BACKUP, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
	struct message message;
	struct arena arena;
	bool good = fd >= 0;

	do {
		arena_init(&arena, DECODED_MAX);
		good = good && read_frame(fd, &arena, &message);
		agent_event(agent, &(struct event){ .type = EVENT_SNAPSHOT,
						    .backup = good ? &message.feed : NULL });
		arena_done(&arena);
	} while (good && !message.feed.complete);
	if (fd < 0)
		return;
	close(fd);
	if (!good)
		log_line(agent->log, LOG_WARN,
			 "the backup of the ledger cannot be read -> ignored");
}

/* ---- saving the ledger, one frame at a time */

static int append_frame(int dir_fd, const struct agent_snapshot *snapshot)
{
	int how = snapshot->first ? O_CREAT | O_TRUNC : O_APPEND;
	int fd = openat(dir_fd, FRESH, O_WRONLY | O_CLOEXEC | O_NOFOLLOW | how, 0600), result;
	uint32_t len = htobe32((uint32_t)snapshot->frame.len);

	if (fd < 0)
		return -errno;
	result = file_write_all(fd, (struct bytes){ (const uint8_t *)&len, sizeof(len) });
	if (result == 0)
		result = file_write_all(fd, snapshot->frame);
	if (result == 0 && snapshot->last && fdatasync(fd) < 0)
		result = -errno;
	close(fd);
	return result;
}

/* Appends one frame to the new file, and renames it into place after the last. Runs on a worker
 * thread. */
static void write_frame(void *arg)
{
	struct agent *agent = arg;
	struct agent_snapshot *snapshot = agent->snapshot;
	const struct directory *dir = &agent->claim.state;
	int result = append_frame(dir->fd, snapshot);

	if (result < 0) {
		err_set(&snapshot->err, -result, "write '%s/" FRESH "'", dir->path);
		/* Delete the partial file. The disk may be full, and the node's own state file,
		 * node.log, needs the space more. */
		unlinkat(dir->fd, FRESH, 0);
	} else if (snapshot->last && file_rename(dir, FRESH, BACKUP, &snapshot->err) == 0) {
		(void)directory_sync(dir, &snapshot->err);
	}
}

static void frame_written(void *arg);

static void begin_frame(struct agent *agent, const struct ledger *ledger, uint64_t after)
{
	struct agent_snapshot *snapshot = agent->snapshot;
	struct message message = { .type = MESSAGE_FEED };

	arena_init(&snapshot->arena, ARENA_UNLIMITED);
	ledger_feed_next(ledger, after, 0, FRAME_BYTES, &snapshot->arena, &message.feed);
	snapshot->frame = peer_encode(&message, &snapshot->arena);
	snapshot->cursor = message.feed.cursor;
	snapshot->first = after == 0;
	snapshot->last = message.feed.complete;
	snapshot->err = (struct err){ 0 };
	loop_work_on_disk(&agent->loop, write_frame, frame_written, agent);
}

static void frame_written(void *arg)
{
	struct agent *agent = arg;
	struct agent_snapshot *snapshot = agent->snapshot;
	const struct ledger *ledger = core_snapshot(agent->core);

	arena_done(&snapshot->arena);
	if (agent->end != AGENT_RUNNING)
		return;
	if (!snapshot->err.code && !snapshot->last && ledger->generation == snapshot->generation &&
	    ledger_rows_kept_since(ledger->version) <= snapshot->version) {
		begin_frame(agent, ledger, snapshot->cursor);
		return;
	}
	if (snapshot->err.code && !snapshot->failing)
		log_line(agent->log, LOG_WARN, "%s -> the older backup stays; retrying",
			 ERR_TEXT(&snapshot->err));
	snapshot->failing = snapshot->err.code != 0;
	if (snapshot->failing || !snapshot->last)
		snapshot->version = 0;
	loop_timer_start(&snapshot->timer,
			 snapshot->failing ? RETRY_MS : PAUSE_PER_ROW_MS * ledger->n_peers);
}

void agent_snapshot_turn(struct agent *agent)
{
	struct agent_snapshot *snapshot = agent->snapshot;
	const struct ledger *ledger = core_snapshot(agent->core);
	bool can_write = !snapshot->busy && agent->end == AGENT_RUNNING;
	bool is_saved = ledger->version == snapshot->version &&
			ledger->generation == snapshot->generation;

	if (!can_write || ledger->version == 0 || is_saved)
		return;
	snapshot->busy = true;
	snapshot->version = ledger->version;
	snapshot->generation = ledger->generation;
	begin_frame(agent, ledger, 0);
}

static void on_backup_timer(void *arg)
{
	struct agent *agent = arg;

	agent->snapshot->busy = false;
	agent_snapshot_turn(agent);
}

void agent_snapshot_open(struct agent *agent)
{
	agent->snapshot = arena_alloc(&agent->parts, sizeof(*agent->snapshot));
	loop_timer_init(&agent->loop, &agent->snapshot->timer, on_backup_timer, agent);
}
