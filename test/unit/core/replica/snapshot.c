/* SPDX-License-Identifier: Apache-2.0 */
/* Which saved ledger an agent accepts at its start (protocol.md 3.6). */
#include "lib/cluster.h"

static bool accepts(struct harness *h, const struct ledger *saved)
{
	struct arena arena;
	struct feed feed;

	arena_init(&arena, ARENA_UNLIMITED);
	ledger_feed_next(saved, 0, 0, 16384, &arena, &feed);
	harness_step(h, (struct event){ .type = EVENT_SNAPSHOT, .backup = &feed });
	arena_done(&arena);
	return core_inspect_view(h->core)->version > 0;
}

TEST(an_old_file_removes_no_newer_route_and_counts_only_in_its_term)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;
	struct ledger old = { 0 };

	cluster_init_ready(&cluster);
	ledger_copy(&old, &h->ledger);
	harness_attach(h, cluster.leader, 2, 2);
	harness_restart(h);
	CHECK(accepts(h, &old) && !h->forward.peers_known);
	harness_restart(h);
	CHECK(accepts(h, &old) && !h->forward.peers_known);
	CHECK(accepts(h, &h->ledger) && h->forward.peers_known);
	harness_reboot(h);
	h->ledger.peers[0].last_seq++;
	CHECK(!accepts(h, &h->ledger));
	CHECK(accepts(h, &old) && h->forward.peers_known);
	for (size_t i = 0; i < h->n_saved; i++)
		if (h->saved[i].type == RECORD_NODE)
			h->saved[i].node.term = 2;
	harness_reboot(h);
	CHECK(!accepts(h, &old));
	ledger_done(&old);
	harness_done(h);
}
