/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Which peers seem gone (protocol.md 2.6). A silent link, a lost link or a failed dial opens a
 * doubt, and neighbours are asked (indirect_ping.c is their side). A message or a newer record of
 * the peer ends the doubt. A doubt without a result is dropped: the next failed dial opens it
 * again.
 *
 *   WAITING --due--> ASKING --no--> (an accusation: suspicion.c)
 *      ^               | yes
 *      +-- 30 s -- PATH_FAULT
 */
#include "core/member/conn.h"

enum {
	DETECTOR_SILENT_MS = 9000,
	DETECTOR_RESTART_MS = 2000, /* an agent that restarts is back by then */
	DETECTOR_ASK_MS = 3000,     /* a helper's 2 s, and the way there and back */
	DETECTOR_PATH_FAULT_MS = 30000,
	DETECTOR_MUTE_MS = 60000,
	DETECTOR_LAG_MS = 500,
	DETECTOR_HEALTH_MS = 10000, /* losses count together for so long; health falls by one */
	DETECTOR_HEALTH_MAX = 8,
	DETECTOR_HELPERS = 3,
	DETECTOR_BURST = 4,     /* questions; below the limits of helpers and relays */
	DETECTOR_ALONE_MAX = 8, /* rows, up to which an agent accuses without a helper */
	DETECTOR_DOUBTS_MAX = 32,
	DETECTOR_LEAVES_MAX = 64,
};

enum doubt_state { DOUBT_WAITING, DOUBT_ASKING, DOUBT_PATH_FAULT, DOUBT_STATE_COUNT };

struct doubt {
	struct uid uid;
	uint64_t incarnation, version; /* of its record when the doubt began */
	enum doubt_state state;
	struct instant until;
	uint32_t helpers[DETECTOR_HELPERS]; /* links that owe an answer; else 0 */
	uint32_t n_asked, n_no;
	struct uid reached_by; /* the helper that said yes last; zero: none did */
};

struct detector {
	size_t n;
	struct doubt doubts[DETECTOR_DOUBTS_MAX];
	struct instant paced, mute_until;
	int64_t health; /* 0 is best */
	struct instant health_at;
	size_t links_before; /* the losses that count together until ... */
	struct instant losses_until;
	uint64_t view_version, view_generation;
	size_t n_leaves; /* ever */
	struct {         /* the last versions that ended a row, and when we showed them */
		uint64_t version;
		struct instant at;
	} leaves[DETECTOR_LEAVES_MAX];
};

struct core;

void detector_start(struct core *core);
/* Any message on a greeted link, after its own handler. */
void detector_message(struct core *core, struct link *link, const struct message *message);
void detector_link_closed(struct core *core, struct link *link);
void detector_view_changed(struct core *core);
/* Before links expire and PINGs leave: an overdue PING shows that the loop lags. */
void detector_run(struct core *core);
struct instant detector_deadline(const struct core *core);

/* We cannot reach this member, but the returned one can. NULL: no such fault is known. */
const struct peer_row *detector_path_fault(const struct core *core, const struct uid *uid);
/* This row has not been ATTACHED since then, or longer. */
struct instant detector_left_at(const struct core *core, const struct peer_row *row);
