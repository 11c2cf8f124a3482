/* SPDX-License-Identifier: Apache-2.0 */
/* A core between two neighbours, in a cluster where the numbers 2 to 9 have rows. */
#pragma once

#include "core/api/status.h"
#include "doors.h"

static inline uint32_t linked(struct door *door, unsigned number)
{
	return door_accept(door, door_hello_of(door, number));
}

/* Two neighbours, and nothing left to say to either. */
static inline void between_two(struct door *door, uint32_t *ret_a, uint32_t *ret_b)
{
	door_init(door);
	door_start(door);
	*ret_a = linked(door, 2);
	*ret_b = linked(door, 3);
	door_attach(door, *ret_a, 2, 9);
	door_agree(door, *ret_a);
	door_wait(door, 100);
	door_forget(door);
}

/* After door_init(): starts as the leader, from a log with rows for the numbers 6 to `last`. */
static inline void start_as_leader(struct door *door, struct ledger_config config, unsigned last)
{
	struct record record = { .type = RECORD_LEADER,
				 .leader = { .write = 1, .whole = true, .last = true } };
	struct arena arena;
	struct feed feed;

	config.leader = uid_of(DOOR_SELF);
	ledger_done(&door->ledger);
	ledger_create(&door->ledger, &config);
	for (unsigned i = 6; i <= last; i++)
		must(&door->ledger, attach_of(i, door_hello_of(door, i).name));
	arena_init(&arena, ARENA_UNLIMITED);
	ledger_feed_next(&door->ledger, 0, 0, 16384, &arena, &feed);
	record.leader.version = feed.up_to;
	record.leader.rows = feed.rows;
	memcpy(record.leader.term_seed, sign_key_of(TERM_KEY).seed, 32);
	door_step(door, (struct event){ .type = EVENT_SAVED, .saved = &record });
	arena_done(&arena);
	door_start(door);
}

/* What was said of this member over this link since door_forget(). */
static inline const struct member_update *said_of(const struct door *door, uint32_t conn,
						  unsigned number)
{
	const struct member_update *last = NULL;
	struct uid uid = uid_of(number);

	for (size_t i = 0; i < door->n_sent; i++)
		for (size_t m = 0; m < door->sent[i].n_members; m++)
			if (door->sent[i].conn == conn &&
			    uid_eq(&door->sent[i].members[m].uid, &uid))
				last = &door->sent[i].members[m];
	return last;
}

static inline uint64_t counter(struct door *door, const char *name)
{
	const struct status_report *status = door_ask(door, REQUEST_STATUS, "").status;

	for (size_t i = 0; i < status->n_counters; i++)
		if (strcmp(status->counters[i].name, name) == 0)
			return status->counters[i].value;
	abort();
}

static inline bool warns(struct door *door, const char *words)
{
	const struct status_report *status = door_ask(door, REQUEST_STATUS, "").status;

	for (size_t i = 0; i < status->n_warnings; i++)
		if (strstr(status->warnings[i].text, words))
			return true;
	for (size_t i = 0; i < status->n_faults; i++)
		if (strstr(status->faults[i].what, words))
			return true;
	return false;
}

/* Its line in `weftctl peers`; valid until the next step. */
static inline const struct status_peer *shown(struct door *door, unsigned number)
{
	const struct status_report *status = door_ask(door, REQUEST_STATUS, "").status;
	struct uid uid = uid_of(number);

	for (size_t i = 0; i < status->n_peers; i++)
		if (uid_eq(&status->peers[i].uid, &uid))
			return &status->peers[i];
	abort();
}
