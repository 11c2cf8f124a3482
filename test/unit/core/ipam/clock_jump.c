/* SPDX-License-Identifier: Apache-2.0 */
/* A jump of the wall clock holds ADD until a neighbour confirms the ledger (protocol.md 3.6). */
#include "sessions.h"

static void jump(struct door *door, int64_t by_ms)
{
	door_forget(door);
	door->wall_offset_ms += by_ms;
	door_wait(door, 0);
}

static void ping(struct door *door, uint32_t conn, uint64_t version)
{
	struct message message = {
		.type = MESSAGE_PING,
		.ping = { .ledger_version = version, .ledger_digest = door->ledger.digest },
	};

	door_hear(door, conn, &message);
}

static void only_a_member_on_a_new_link_ends_the_hold(void)
{
	struct cluster cluster;
	struct door *door = &cluster.door;

	ready(&cluster);
	jump(door, -2000);
	CHECK(core_ready(door->core));
	door->wall_offset_ms--;
	door_ask(door, REQUEST_ADD, "pod-a");
	ping(door, cluster.leader, door->ledger.version);
	ping(door, door_accept(door, door_hello_of(door, 9)), door->ledger.version);
	meet_leader(&cluster);
	ping(door, cluster.leader, door->ledger.version - 1);
	ping(door, cluster.leader, door->ledger.version + 1);
	CHECK(!core_ready(door->core));
	CHECK_UINT(door->n_answers + door->n_stores, 0);
	ping(door, cluster.leader, door->ledger.version);
	CHECK_UINT(door->n_wires, 1);
	door_wait(door, 2000);
	CHECK_INT(commanded(&cluster).op, COMMAND_UNKNOWN);
	door_again(door);
	CHECK(core_ready(door->core));
	door_done(door);
}

static void neither_time_nor_a_restart_ends_the_hold(void)
{
	struct cluster cluster;
	struct door *door = &cluster.door;

	ready(&cluster);
	jump(door, 2001);
	door_ask(door, REQUEST_ADD, "pod-a");
	door_wait(door, 120000);
	CHECK(strstr(door->answer.text, "clock jumped") != NULL);
	door_again(door);
	CHECK(!core_ready(door->core));
	door_done(door);
}

static void a_leader_is_its_own_witness_only_without_other_members(void)
{
	struct door door;

	door_init_alone(&door);
	door_start(&door);
	door_join(&door, 2);
	REQUIRE(core_ready(door.core));
	jump(&door, 60000);
	CHECK(!core_ready(door.core));
	door_done(&door);
	door_init_alone(&door);
	door_start(&door);
	jump(&door, 60000);
	CHECK(core_ready(door.core));
	door_done(&door);
}

int main(void)
{
	RUN(only_a_member_on_a_new_link_ends_the_hold);
	RUN(neither_time_nor_a_restart_ends_the_hold);
	RUN(a_leader_is_its_own_witness_only_without_other_members);
	return check_report();
}
