/* SPDX-License-Identifier: Apache-2.0 */
/* A core between two neighbours, in a cluster where the numbers 2 to 9 have rows. */
#pragma once

#include "base/text.h"
#include "lib/harness.h"

uint32_t accept_peer(struct harness *h, unsigned number);

/* Two neighbours, and nothing left to say to either. */
void start_between_two(struct harness *h, uint32_t *ret_a, uint32_t *ret_b);

/* After harness_init(): starts as the leader, from a log with rows for the numbers 6 to `last`. */
void start_as_leader(struct harness *h, struct ledger_config config, unsigned last);

/* What was said of this member over this link since harness_clear(). */
const struct member_update *sent_member(const struct harness *h, uint32_t conn, unsigned number);
uint64_t counter_value(struct harness *h, const char *name);

/* Its line in `weftctl peers`; valid until the next step. */
const Weft__Local__Peer *peer_status(struct harness *h, unsigned number);
