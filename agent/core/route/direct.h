/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Decides which peers get pods' packets over the shared link, without the tunnel (protocol.md
 * 3.12). Many networks drop such packets, so only answers count. A round asks over the link, and
 * while the route is direct also through the tunnel: a peer whose agent is away answers neither.
 *
 *   TUNNEL --three rounds answered over the link--> DIRECT
 *          <--three rounds answered through the tunnel alone--
 *
 * direct.c follows the records and calls no other module; direct.c runs the rounds.
 */
#include "core/api/event.h"

enum {
	DIRECT_PEERS_MAX = 1024, /* the others stay in the tunnel */
	DIRECT_ROUNDS = 3,
	DIRECT_ROUND_MS = 1000,
	DIRECT_PERIOD_MS = 10000, /* or 100 ms for each peer, if that is longer */
	DIRECT_CLOSING_MS = 30000,
};

struct direct_peer {
	struct uid uid;
	struct mac card;
	bool on;
	bool in_round, answered[DATAGRAM_VIAS];
	uint8_t n_against; /* rounds in a row that speak for the other state */
	uint8_t n_falls;   /* back to the tunnel; each doubles the wait for the next try */
	struct instant due;
};

struct direct {
	size_t n, cap;
	struct direct_peer *peers; /* owned; in order of uid */
	struct instant due;        /* the earliest of all */
	bool accepts;              /* peers may send over the link */
	struct instant closes;     /* --direct=never found direct routes: it accepts until then */
	size_t n_found;
	uint32_t *found; /* owned; addresses that had a direct route at the start */
};

struct core;

void direct_done(struct direct *direct);
void direct_start(struct core *core, const struct start *start);
void direct_underlay_changed(struct core *core);
void direct_datagram(struct core *core, const struct datagram *datagram);
void direct_run(struct core *core);

/* direct.c */
/* The MAC for our record; zero: this node wants no direct routes, or can have none. */
struct mac direct_own_card(const struct core *core);
/* Before forward_member_changed(). */
void direct_follow_record(struct core *core, const struct uid *uid, const struct member_body *body);
/* The pointer lasts until the table changes. */
struct direct_peer *direct_find(const struct direct *direct, const struct uid *uid);
