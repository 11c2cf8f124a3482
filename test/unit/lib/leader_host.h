/* SPDX-License-Identifier: Apache-2.0 */
/* The host of a leader: its process, and a disk that does what the test says. */
#pragma once

#include <errno.h>

#include "core/ledger/private.h"
#include "lib/ledgers.h"

enum { DISK_MAX = 20000 };

struct disk { /* leader.log as records; rows live in the arena */
	struct arena arena;
	size_t n;
	struct record_leader records[DISK_MAX];
};

struct leader_host {
	struct ledger_writer *leader;
	struct out out;
	struct instant now;
	struct disk *disk; /* borrowed: it outlives the process */
	/* the store under way: its records live until it is finished or the next step */
	bool storing, replace, died;
	uint64_t tag;
	size_t n_records;
	struct record_leader records[512];
	unsigned stores, replaces;
	struct ledger_writer_result done; /* of the last call that gave some */
	char log[2048];                   /* trace lines of the last step */
};

void disk_init(struct disk *disk);

/* Take note of what a step asked for. */
void host_record_actions(struct leader_host *host);
void host_step(struct leader_host *host);
struct leader_host *host_new(struct disk *disk);
void host_free(struct leader_host *host);

/* A new process: reads what the disk has. */
bool host_start(struct leader_host *host, unsigned number);
void host_create(struct leader_host *host, uint8_t range_len);

/* The store under way ends like this. */
void host_stored(struct leader_host *host, int error);

/* The replies that ledger_writer_take_replies has after a submit. */
bool host_submit(struct leader_host *host, uint32_t conn, struct command command);

/* Submit, store, and give the only reply. */
struct reply host_commit(struct leader_host *host, struct command command);
void host_expire(struct leader_host *host);
