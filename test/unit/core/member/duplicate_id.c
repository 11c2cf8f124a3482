/* SPDX-License-Identifier: Apache-2.0 */
/* Whether an agent may act under its key (protocol.md 2.7). */
#include "core/private.h"
#include "lib/cluster.h"

static struct cluster cluster;
static struct harness *const h = &cluster.harness;

static enum id_state state_after(int seconds)
{
	for (; seconds > 0; seconds--) {
		harness_receive_ping(h, cluster.leader);
		harness_wait(h, 1000);
	}
	return h->core->node.id_state;
}

/* A record of our key, from another address. */
static enum id_state hear_rival(uint64_t incarnation, uint32_t oldest_pod_s)
{
	struct member_update record = member_update_of(SELF, incarnation, 1);

	record.body.control = endpoint_of(77);
	record.body.oldest_pod_s = oldest_pod_s;
	harness_receive_member(h, cluster.leader, record);
	return state_after(0);
}

TEST(a_booted_node_waits_for_records_and_for_a_newer_ledger)
{
	struct hello ahead;

	cluster_init_ready(&cluster);
	harness_reboot(h);
	cluster.leader = harness_accept(h, harness_hello(h, 1));
	harness_receive(h, cluster.leader,
			&(struct message){ .type = MESSAGE_PING, .ping.members_digest = 7 });
	cluster_send_ledger(&cluster);
	harness_wait(h, 4000);
	CHECK_INT(state_after(0), ID_TENTATIVE);
	ahead = harness_hello(h, 2);
	ahead.ledger_version = h->ledger.version + 1;
	(void)harness_accept(h, ahead);
	CHECK_INT(state_after(1), ID_TENTATIVE);
	harness_attach(h, cluster.leader, 2, 2);
	CHECK_INT(state_after(0), ID_OURS);
	harness_done(h);
}

TEST(a_silent_rival_loses_the_key)
{
	cluster_init_ready(&cluster);
	CHECK_INT(hear_rival(10, 0), ID_TENTATIVE);
	CHECK_INT(state_after(3), ID_TENTATIVE);
	CHECK_INT(state_after(1), ID_OURS);
	harness_done(h);
}

TEST(the_oldest_pod_keeps_the_key)
{
	cluster_init_ready(&cluster);
	CHECK_INT(harness_request(h, REQUEST_ADD, "pod-a").code, ANSWER_OK);
	h->core->ipam.pods.items[0]->made_at_s = 1000;
	CHECK_INT(hear_rival(10, 0), ID_OURS);
	CHECK_INT(hear_rival(11, 1001), ID_OURS);
	CHECK_INT(hear_rival(12, 999), ID_TENTATIVE);
	CHECK_INT(hear_rival(13, 999), ID_DUPLICATE);
	CHECK(h->pods.pods[0].isolated && own_block(h) == UINT32_MAX);
	/* Silence proves nothing to a node without connections. */
	harness_close(h, cluster.leader);
	harness_wait(h, 120000);
	cluster_connect_leader(&cluster);
	CHECK_INT(state_after(15), ID_DUPLICATE);
	CHECK_INT(state_after(16), ID_OURS);
	CHECK(!h->pods.pods[0].isolated);
	harness_done(h);
}
