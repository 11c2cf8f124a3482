/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * `weftctl cluster adopt` (protocol.md 3.7). The core remembers the other clusters that it has
 * dialled, so that a mistyped uuid costs no membership. daemon/adopt.c does the move.
 */
#include "core/api/event.h"

enum { ADOPT_MET_MAX = 4, ADOPT_WARN_MS = 900000 }; /* a refused peer dials every 5 min */

struct adopt {
	struct uuid met[ADOPT_MET_MAX]; /* the last one first */
	struct instant met_at;
};

struct core;

/* NULL, or why a peer in this cluster is refused. */
const char *adopt_mismatch(struct core *core, const struct uuid *cluster, bool dialled);
const char *adopt_warning(struct core *core); /* or NULL */
void adopt_requested(struct core *core, uint32_t client, const struct uuid *cluster);
/* This node has left its cluster, and has not found the adopted one yet. */
bool adopt_is_pending(const struct core *core);
