/* SPDX-License-Identifier: Apache-2.0 */
/* Whether an agent may act under its key (protocol.md 2.7). */
#include "sessions.h"

static struct cluster cluster;
static struct door *const door = &cluster.door;

static enum id_state state_after(int seconds)
{
	for (; seconds > 0; seconds--) {
		door_agree(door, cluster.leader);
		door_wait(door, 1000);
	}
	return door->core->node.id_state;
}

/* A record of our key, from another address. */
static enum id_state hear_rival(uint64_t incarnation, uint32_t oldest_pod_s)
{
	struct member_update record = door_member_of(DOOR_SELF, incarnation, 1);

	record.body.control = endpoint_of(77);
	record.body.oldest_pod_s = oldest_pod_s;
	door_tell(door, cluster.leader, record);
	return state_after(0);
}

TEST(a_booted_node_waits_for_records_and_for_a_newer_ledger)
{
	struct hello ahead;

	ready(&cluster);
	reboot(door);
	cluster.leader = door_accept(door, door_hello_of(door, 1));
	door_hear(door, cluster.leader,
		  &(struct message){ .type = MESSAGE_PING, .ping.members_digest = 7 });
	show(&cluster);
	door_wait(door, 4000);
	CHECK_INT(state_after(0), ID_TENTATIVE);
	ahead = door_hello_of(door, 2);
	ahead.ledger_version = door->ledger.version + 1;
	(void)door_accept(door, ahead);
	CHECK_INT(state_after(1), ID_TENTATIVE);
	door_attach(door, cluster.leader, 2, 2);
	CHECK_INT(state_after(0), ID_OURS);
	door_done(door);
}

TEST(a_silent_rival_loses_the_key)
{
	ready(&cluster);
	CHECK_INT(hear_rival(10, 0), ID_TENTATIVE);
	CHECK_INT(state_after(3), ID_TENTATIVE);
	CHECK_INT(state_after(1), ID_OURS);
	door_done(door);
}

TEST(the_oldest_pod_keeps_the_key)
{
	ready(&cluster);
	CHECK_INT(door_ask(door, REQUEST_ADD, "pod-a").code, ANSWER_OK);
	door->core->ipam.pods.items[0]->made_at_s = 1000;
	CHECK_INT(hear_rival(10, 0), ID_OURS);
	CHECK_INT(hear_rival(11, 1001), ID_OURS);
	CHECK_INT(hear_rival(12, 999), ID_TENTATIVE);
	CHECK_INT(hear_rival(13, 999), ID_DUPLICATE);
	CHECK(door->pods.pods[0].isolated && own_block(door) == UINT32_MAX);
	/* Silence proves nothing to a node without connections. */
	door_close(door, cluster.leader);
	door_wait(door, 120000);
	meet_leader(&cluster);
	CHECK_INT(state_after(15), ID_DUPLICATE);
	CHECK_INT(state_after(16), ID_OURS);
	CHECK(!door->pods.pods[0].isolated);
	door_done(door);
}
