/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * A member's copy of the ledger on its disk (protocol.md 3.6). The file is a feed, and counts as a
 * neighbour that was cut off for a while: it may be old, damaged or forged. A process reads it
 * once at most, and only if it gets no session. daemon/snapshot.c reads and writes it.
 */
#include "core/ledger/ledger.h"

enum {
	/* From the start until the file is read: */
	BACKUP_BEHIND_MS = 10000, /* with a view, which may be another node's older backup */
	BACKUP_ALONE_MS = 30000,
	BACKUP_SHARED_MS = 120000, /* no operator is asked, so the last keeper gets more time */

	BACKUP_SPREAD_MS = BACKUP_BEHIND_MS + 5000,
};

struct backup {
	bool done;                 /* read, or not needed */
	struct instant starved_at; /* the last step without a view */
	struct ledger_intake intake;
};

struct core;

/* NULL: the end of the file. True: the view is a newer one now. */
bool backup_read(struct core *core, const struct feed *feed);
void backup_run(struct core *core, bool has_session);
/* The view came late, so it may be a backup, and other nodes may be about to show newer ones. */
bool core_backups_may_follow(const struct core *core);
