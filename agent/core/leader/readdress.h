/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * A file's keeper that boots at another address may be a copy, and no other node judges its ATTACH
 * (protocol.md 3.3). So it searches for its own last session; catch_up.c holds it meanwhile. A liar
 * can prolong that search, but cannot begin one.
 */
#include "core/member/conn.h"

enum { MOVED_TWIN_MS = 60000 }; /* no link to a dead machine lasts so long */

struct moved {
	bool cleared; /* by silence, or by the operator */
	bool copy;    /* the original was found: its silence never counts again */
	int64_t silent_ms;
	struct instant look_at, dial_at;
	struct endpoint told_by; /* the last agent that knew of the original; or empty */
	struct instant first_told_at;
};

struct core;

bool moved_holds(const struct core *core);
const char *moved_advice(struct core *core); /* NULL unless it holds */
/* An agent with our uid has greeted. */
void moved_met(struct core *core, const struct link *link, const struct hello *hello);
void moved_refused(struct core *core, const struct link *link); /* by BYE(TWIN) */
void moved_run(struct core *core);
struct instant moved_deadline(const struct core *core);
