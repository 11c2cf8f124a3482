/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* What the probes of one path have shown. Both the choice of a path and the status read it. */
#include "base/instant.h"
#include "core/api/datagram.h"

enum { HISTORY_WINDOW = 128, HISTORY_ALL = 1000 }; /* rates of loss are per mille */

/* A lost large probe shows either loss or an MTU hole. It counts as loss only when another large
 * one arrives. If none does while small ones pass, a search finds the largest size. */
struct history_sizes {
	uint16_t mtu;    /* no larger packet passes; 0: the full size does */
	bool measured;   /* the full size or `mtu` has passed */
	uint16_t passes; /* the best size of the search; 0: no search runs */
	uint16_t step;
	uint8_t n_held;     /* lost large probes that are not counted as loss yet */
	uint8_t n_recent;   /* lost large probes since the last answer to a small one */
	uint16_t n_in_vain; /* lost large probes since the last progress, while small ones passed */
	uint8_t n_doubtful; /* so many large probes must pass before they are rare again */
	uint8_t turn;
};

/* Loss on the way to the peer, for people. This is a CUSUM test (Page 1954): each lost probe raises
 * a score, and each that arrives lowers it. The top means lossy, and zero means healthy. */
struct history_outward {
	int score;
	struct instant since; /* the score left zero then */
	struct loss_rate {
		uint32_t sent, lost;
	} usual, episode;
	struct instant lost_at;
	uint8_t named; /* the percentage in the verdict; 0: the path is not lossy */
};

/* Zeroed, it knows nothing. */
struct path_history {
	uint64_t lost[HISTORY_WINDOW / 64]; /* bit 0 is the newest outcome */
	uint8_t n_outcomes;
	uint8_t n_answered_in_row, n_lost_in_row;
	uint8_t n_waiting;          /* probes since the last answer */
	struct instant waits_since; /* the first of those */
	bool has_answered;
	uint32_t first_answered, last_answered; /* numbers of probes */
	struct instant answered_at;
	struct instant held_until; /* after an outage, the path is not stable before this time */
	uint32_t rtt_us;
	struct history_sizes sizes;
	struct history_outward outward;
};

struct history_probe {
	uint32_t number;
	uint16_t size;
	bool is_missing; /* the peer says that it has not arrived */
};

/* In these functions, `full` is the size that should pass. */
uint16_t history_choose_size(struct path_history *history, uint16_t full);
void history_add_sent(struct path_history *history, struct instant now);
void history_add_rtt(struct path_history *history, uint32_t rtt_us);
void history_add_answer(struct path_history *history, struct history_probe probe, uint16_t full,
			struct instant now);
void history_add_loss(struct path_history *history, struct history_probe probe, struct instant now);
/* Forgets all loss, also of probes that are still under way. It keeps the MTU. */
void history_restart(struct path_history *history);
/* Tests the verdict on loss again, which takes two seconds on a healthy path. */
void history_doubt(struct path_history *history, struct instant now);

/* Loss of round trips: as measured, and the bounds within which the truth almost surely lies. */
struct history_loss {
	unsigned least, measured, most;
};
struct history_loss history_loss(const struct path_history *history);
uint8_t history_outward_percent(const struct path_history *history);

int64_t history_timeout_ms(const struct path_history *history);
bool history_is_overdue(const struct path_history *history, struct instant now);
/* Whether answers and losses alternate, which they do not in a cut. */
bool history_is_patchy(const struct path_history *history);
bool history_is_stable(const struct path_history *history, struct instant now);
bool history_doubts_mtu(const struct path_history *history);
bool history_doubts_loss(const struct path_history *history);
