/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/neighbours.h"

uint32_t accept_peer(struct harness *h, unsigned number)
{
	return harness_accept(h, harness_hello(h, number));
}

void start_between_two(struct harness *h, uint32_t *ret_a, uint32_t *ret_b)
{
	harness_init(h);
	harness_start(h);
	*ret_a = accept_peer(h, 2);
	*ret_b = accept_peer(h, 3);
	harness_attach(h, *ret_a, 2, 9);
	harness_receive_ping(h, *ret_a);
	harness_wait(h, 100);
	harness_clear(h);
}

void start_as_leader(struct harness *h, struct ledger_config config, unsigned last)
{
	struct record record = { .type = RECORD_LEADER,
				 .leader = { .write = 1, .whole = true, .last = true } };
	struct arena arena;
	struct feed feed;

	config.leader = uid_of(SELF);
	ledger_done(&h->ledger);
	ledger_create(&h->ledger, &config);
	for (unsigned i = 6; i <= last; i++)
		must_apply(&h->ledger, attach_of(i, harness_hello(h, i).name));
	arena_init(&arena, ARENA_UNLIMITED);
	ledger_feed_next(&h->ledger, 0, 0, 16384, &arena, &feed);
	record.leader.version = feed.up_to;
	record.leader.rows = feed.rows;
	memcpy(record.leader.term_seed, sign_key_of(TERM_KEY).seed, 32);
	harness_step(h, (struct event){ .type = EVENT_SAVED, .saved = &record });
	arena_done(&arena);
	harness_start(h);
}

const struct member_update *sent_member(const struct harness *h, uint32_t conn, unsigned number)
{
	const struct member_update *last = NULL;
	struct uid uid = uid_of(number);

	for (size_t i = 0; i < h->n_sent; i++)
		for (size_t m = 0; m < h->sent[i].n_members; m++)
			if (h->sent[i].conn == conn && uid_eq(&h->sent[i].members[m].uid, &uid))
				last = &h->sent[i].members[m];
	return last;
}

uint64_t counter_value(struct harness *h, const char *name)
{
	const Weft__Local__Status *status = harness_status(h);

	for (size_t i = 0; i < status->n_counters; i++)
		if (strcmp(status->counters[i]->name, name) == 0)
			return status->counters[i]->value;
	abort();
}

const Weft__Local__Peer *peer_status(struct harness *h, unsigned number)
{
	const Weft__Local__Status *status = harness_status(h);
	struct uid uid = uid_of(number);

	for (size_t i = 0; i < status->n_peers; i++)
		if (uid_eq((const void *)status->peers[i]->uid.data, &uid))
			return status->peers[i];
	abort();
}
