/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Feature levels (protocol.md 2.9). The keeper raises the ledger's level to what the signed records
 * of its members allow. Every agent refuses links below that level, so no agent is sent a ledger
 * that it would misread. core.c and member/hello.c call this module.
 */
#include "core/member/conn.h"

enum { LEVELS_LOOK_MS = 60000, LEVELS_ABSENT_MS = 24 * 3600 * 1000 };

/* The keeper's. Rows have no clock, so it notes its version once in LEVELS_ABSENT_MS. */
struct levels {
	struct instant look_at, noted_at;
	uint64_t noted_version;
	uint64_t aged_version; /* the one noted before: sessions up to it are old enough */
};

struct core;

/* The level that a ledger should get if all agents can follow `level`. */
uint32_t levels_useful(const struct core *core, uint32_t level);
void levels_start(struct core *core);
void levels_run(struct core *core);
struct instant levels_deadline(const struct core *core);
/* False: the link's level is below that of a ledger, and the link was closed. */
bool levels_admit(struct core *core, struct link *link, uint32_t needed);
void levels_view_changed(struct core *core);
/* NULL, or which member the keeper waits for; in the step's arena. */
const char *levels_warning(struct core *core);
