/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The probe results for one path to a peer: packet loss, round-trip time and MTU. Path selection
 * and the status report both use them. Most probes are small; some are large, to test the MTU. */
#include "base/instant.h"
#include "core/api/datagram.h"

enum { HISTORY_WINDOW = 128, HISTORY_ALL = 1000 }; /* loss rates are per mille */

/* Path MTU discovery. A large probe may be lost through ordinary packet loss or in an MTU black
 * hole, so it counts as loss only once another large probe gets through. If large probes keep
 * failing while small ones pass, we search for the largest size that passes. */
struct history_sizes {
	uint16_t mtu;  /* the discovered path MTU; 0 if full-size packets pass */
	bool measured; /* a probe of the full size, or of size `mtu`, has passed */
	/* The largest size that has passed in the MTU search; 0 if not searching. */
	uint16_t passes;
	uint16_t step;
	uint8_t n_held;   /* the number of lost large probes that are not yet counted as loss */
	uint8_t n_recent; /* the number of large probes lost since a small one was last answered */
	/* The number of large probes that were lost while small ones passed, since the MTU search
	 * last made progress. */
	uint16_t n_in_vain;
	/* After a large probe is lost, large probes are sent more often until this many more have
	 * passed. */
	uint8_t n_doubtful;
	uint8_t turn;
};

/* Packet loss towards the peer, as reported to users. This is a CUSUM test (Page 1954): each lost
 * probe raises a score, and each delivered probe lowers it. The path is declared lossy when the
 * score reaches its maximum, and healthy when it returns to zero. */
struct history_outward {
	int score;
	bool is_grave;        /* the score has come further than chance usually takes it */
	struct instant since; /* when the score rose above zero */
	struct loss_rate {
		uint32_t sent, lost;
	} usual, episode;
	struct instant lost_at;
	uint8_t named; /* the loss percentage that we report; 0 if the path is not lossy */
};

/* A zeroed struct is a valid, empty history. */
struct path_history {
	/* One bit per probe, set if it was lost; bit 0 is the newest. */
	uint64_t lost[HISTORY_WINDOW / 64];
	uint8_t n_outcomes;
	uint8_t n_answered_in_row, n_lost_in_row;
	uint8_t n_waiting;          /* the number of probes sent since the last answer */
	struct instant waits_since; /* when the first unanswered probe was sent */
	bool has_answered;
	/* The sequence numbers of the first and the latest probe that were answered. */
	uint32_t first_answered, last_answered;
	struct instant answered_at;
	struct instant held_until; /* after an outage, the path is not stable before this time */
	uint32_t rtt_us;
	struct history_sizes sizes;
	struct history_outward outward;
};

struct history_probe {
	uint32_t number;
	uint16_t size;
	bool is_missing; /* the peer reports that this probe did not arrive */
};

/* In these functions, `full` is the largest packet size that the path is expected to carry. */
uint16_t history_choose_size(struct path_history *history, uint16_t full);
void history_add_sent(struct path_history *history, struct instant now);
void history_add_rtt(struct path_history *history, uint32_t rtt_us);
void history_add_answer(struct path_history *history, struct history_probe probe, uint16_t full,
			struct instant now);
void history_add_loss(struct path_history *history, struct history_probe probe, struct instant now);
/* Resets the loss statistics, but keeps the MTU. Probes that are still in flight will not count as
 * lost. */
void history_restart(struct path_history *history);
/* Starts a fresh test of whether the path is lossy. On a healthy path this takes two seconds. */
void history_doubt(struct path_history *history, struct instant now);

/* Round-trip loss: the measured rate, and the bounds of its confidence interval. */
struct history_loss {
	unsigned least, measured, most;
};
struct history_loss history_loss(const struct path_history *history);
uint8_t history_outward_percent(const struct path_history *history);

int64_t history_timeout_ms(const struct path_history *history);
bool history_is_overdue(const struct path_history *history, struct instant now);
/* Whether answered and lost probes alternate. This distinguishes a lossy path from an outage. */
bool history_is_patchy(const struct path_history *history);
bool history_is_stable(const struct path_history *history, struct instant now);
bool history_doubts_mtu(const struct path_history *history);
bool history_doubts_loss(const struct path_history *history);
/* The doubt about the MTU has more behind it than a large probe or two that were lost. */
bool history_seeks_mtu(const struct path_history *history);
/* The evidence for naming a loss, or for withdrawing it, is more than chance usually gives. */
bool history_nears_verdict(const struct path_history *history);
