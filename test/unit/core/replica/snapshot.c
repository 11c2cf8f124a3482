/* SPDX-License-Identifier: Apache-2.0 */
/* Which saved ledger an agent accepts at its start (protocol.md 3.6). */
#include "sessions.h"

static bool accepts(struct door *door, const struct ledger *saved)
{
	struct arena arena;
	struct feed feed;

	arena_init(&arena, ARENA_UNLIMITED);
	ledger_feed_next(saved, 0, 0, 16384, &arena, &feed);
	door_step(door, (struct event){ .type = EVENT_SNAPSHOT, .backup = &feed });
	arena_done(&arena);
	return core_inspect_view(door->core)->version > 0;
}

TEST(an_old_file_removes_no_newer_route_and_counts_only_in_its_term)
{
	struct cluster cluster;
	struct door *door = &cluster.door;
	struct ledger old = { 0 };

	ready(&cluster);
	ledger_copy(&old, &door->ledger);
	door_attach(door, cluster.leader, 2, 2);
	door_again(door);
	CHECK(accepts(door, &old) && !door->forward.peers_known);
	door_again(door);
	CHECK(accepts(door, &old) && !door->forward.peers_known);
	CHECK(accepts(door, &door->ledger) && door->forward.peers_known);
	reboot(door);
	door->ledger.peers[0].last_seq++;
	CHECK(!accepts(door, &door->ledger));
	CHECK(accepts(door, &old) && door->forward.peers_known);
	for (size_t i = 0; i < door->n_saved; i++)
		if (door->saved[i].type == RECORD_NODE)
			door->saved[i].node.term = 2;
	reboot(door);
	CHECK(!accepts(door, &old));
	ledger_done(&old);
	door_done(door);
}
