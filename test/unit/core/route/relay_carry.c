/* SPDX-License-Identifier: Apache-2.0 */
/* A relay whose agent restarts leaves the kernel's relay rules alone until it knows whom it serves.
 * test/sim/relay_stories.c has whole clusters. */
#include "core/private.h"
#include "lib/cluster.h"

TEST(a_relay_keeps_its_rules_until_a_record_arrives)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;

	cluster_init_ready(&cluster);
	harness_restart(h);
	harness_wait(h, 30000);
	CHECK(!h->core->route.relays.known);
	cluster_connect_leader(&cluster);
	CHECK(!h->core->route.relays.known); /* the ledger does not say who uses a relay */
	harness_receive_member(h, cluster.leader, member_update_of(1, 1, 1));
	CHECK(h->core->route.relays.known);
	harness_done(h);
}
