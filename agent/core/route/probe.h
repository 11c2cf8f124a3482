/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * What the paths to the peers carry (protocol.md 2.13). A path is probed in rounds: datagrams of
 * one size or several, and a second for the answers. Silence proves nothing, because the peer's
 * agent may be away while its kernel forwards. Only a trial finds a path torn.
 *
 *   probe.c        the rounds, the search for the size that passes, the choice of peers
 *   probe_direction.c  both sides of a trial
 *   probe_faults.c  which faults our record names
 *   probe_packet.c    where a peer is probed, and the datagrams
 *   probe.c   the table, and what other modules may ask of it
 *
 * The state follows from the last rounds, so every move is legal:
 *
 *   UNKNOWN --answers--> WHOLE, SLOW or SMALL --three rounds lost--> SILENT --trial--> TORN
 *                          ^---------------------- an answer -----------+----------------+
 */
#include "core/member/conn.h"

enum {
	PATH_PERIOD_MS = 10000,
	PATH_TROUBLED_PERIOD_MS = 5000,
	PATH_ROUND_MS = 1000,
	PATH_FIRST_MS = 2000, /* by then both kernels have their routes */
	PATH_LATE_MS = 500,   /* a timer that is later shows that this process has stalled */
	PATH_ROUNDS = 3,      /* in a row, before a result is believed */
	PATH_SLOW_US = 200000,
	PATH_MTU_MIN = 576, /* RFC 791 section 3.1 */
	PATHS_PER_SECOND = 10,
	PATHS_ALL_MAX = 100, /* peers; of more, a sample is probed */
	PATHS_SAMPLE = 30,
	PATHS_MAX = 128,
};

enum path_state { PATH_UNKNOWN, PATH_WHOLE, PATH_SLOW, PATH_SMALL, PATH_SILENT, PATH_TORN };

struct path_trial {
	enum { TRIAL_NONE, TRIAL_DIALLING, TRIAL_ASKED } state;
	uint32_t number;
	enum trial_result result; /* VOID until the answer */
	bool heard;               /* a beacon, since the question */
	struct instant at;        /* NONE: no trial begins before; else it is given up then */
};

struct path {
	struct uid uid;
	enum path_state state;
	struct instant since;
	uint32_t minute; /* the same by the wall clock */
	uint32_t rtt_us;
	uint16_t mtu;  /* no larger packet reaches the peer; 0: the full size does */
	uint8_t torn;  /* enum torn */
	bool measured; /* the full size has passed, or `mtu` was found */
	bool wanted;   /* somebody waits for the result of a new round */
	bool told;     /* its fault belongs into our record */

	struct instant due; /* the round ends, or the next one begins */
	uint8_t second;     /* of the period, in which it is probed */
	bool in_round;
	uint16_t full, best; /* of this round: the size that should pass, the largest that did */
	uint32_t best_rtt_us;
	uint8_t n_lost, n_odd, n_slow; /* rounds in a row; odd: `best` is not the known size */
	uint16_t passes, fails;        /* the search is between them; fails 0: there is none */
	struct path_trial trial;
};

/* The state as it is reported, which includes the direction of a fault. */
static inline enum survey_path_state path_code(const struct path *path)
{
	static const enum survey_path_state states[] = {
		[PATH_UNKNOWN] = SURVEY_PATH_UNKNOWN, [PATH_WHOLE] = SURVEY_PATH_WHOLE,
		[PATH_SLOW] = SURVEY_PATH_SLOW,       [PATH_SMALL] = SURVEY_PATH_SMALL,
		[PATH_SILENT] = SURVEY_PATH_SILENT,   [PATH_TORN] = SURVEY_PATH_TORN,
	};

	return path->torn ? (enum survey_path_state)path->torn : states[path->state];
}

/* The last rounds disagree with its state, or a trial runs: the next round follows at once. */
static inline bool path_is_in_doubt(const struct path *path)
{
	return path->n_odd || path->n_lost % PATH_ROUNDS || path->trial.state != TRIAL_NONE;
}

/* A peer's trial. */
struct path_watch {
	struct uid uid;
	uint32_t link, number;
	uint64_t token;
	uint8_t n_beacons;
	bool heard;
	struct instant due;
};

struct paths {
	size_t n, cap;
	struct path *items; /* owned; in order of uid */
	size_t n_watches, cap_watches;
	struct path_watch *watches; /* owned */
	struct instant due;         /* the earliest of all */
	uint32_t n_trials;
	uint32_t n_found;
	uint16_t *found; /* owned; by block: the MTU of its route at the start, or 0 */

	uint64_t members_digest, view_version; /* when a review was last planned */
	struct instant review_at, reviewed_at;

	uint8_t torn_from_all; /* enum torn: this node accuses itself */
	uint32_t torn_minute;
	enum kernel_trouble kernel; /* the worst in the last pass */
	struct instant kernel_since;
	uint32_t kernel_minute;
	bool kernel_told;
	size_t n_told;
	struct path_fault told[PATH_FAULTS_MAX]; /* in our record */
	struct instant tell_at, told_at;
};

struct core;
struct start;

void paths_init(struct paths *paths);
void paths_done(struct paths *paths);
void paths_start(struct core *core, const struct start *start);
void paths_datagram(struct core *core, const struct datagram *datagram);
void paths_trial(struct core *core, struct link *link, const struct trial_message *trial);
/* Probes this peer at once, also outside the sample; `wanted` ends with the result. False: it
 * cannot be probed, or the table is full. */
bool paths_measure(struct core *core, const struct uid *uid);
void paths_run(struct core *core);

/* probe.c. forward_member_changed() is called when a path's state or MTU changes. */
/* The largest packet that reaches this peer, PATH_MTU_MIN at least. 0: no limit was found. */
uint16_t paths_mtu(const struct core *core, const struct uid *uid);
/* NULL: this peer is not probed now. The pointer lasts until the table changes. */
struct path *paths_find(const struct paths *paths, const struct uid *uid);
struct path *paths_add(struct paths *paths, const struct uid *uid);
/* A record has come: the size that the last process found holds until it is measured again. */
void paths_resume(struct core *core, const struct uid *uid, const struct member_body *body);
bool paths_are_sampled(const struct core *core);
