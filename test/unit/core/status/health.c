/* SPDX-License-Identifier: Apache-2.0 */
#include "core/status/status.h"

#include "neighbours.h"

/* Number 2 shows a ledger whose leader, number 1, has this name and address. Returns its link. */
static uint32_t meet_cluster(struct door *door, const char *name, unsigned address)
{
	struct command attach = attach_of(1, name, 0, 1, 1);
	uint32_t conn;

	door_init(door);
	door_start(door);
	attach.observed.endpoint = endpoint_of(address);
	must(&door->ledger, attach);
	conn = linked(door, 2);
	door_attach(door, conn, 2, 2);
	return conn;
}

static void a_reinstalled_leader_says_that_it_is_lost(void)
{
	struct door door;

	(void)meet_cluster(&door, "node-5", 1);
	CHECK(warns(&door, "the leader's name") && warns(&door, "leader take"));
	door_done(&door);
	(void)meet_cluster(&door, "node-1", DOOR_SELF);
	CHECK(warns(&door, "the leader's address") &&
	      warns(&door, "still refused, 'weftctl forget node-1' there"));
	door_done(&door);
}

static void a_leader_that_is_elsewhere_or_alive_is_not_lost(void)
{
	struct door door;

	(void)meet_cluster(&door, "node-1", 1);
	CHECK(!warns(&door, "leader is lost"));
	door_done(&door);
	door_tell(&door, meet_cluster(&door, "node-5", 1), door_member_of(1, 1, 1));
	CHECK(!warns(&door, "leader is lost"));
	door_done(&door);
	(void)meet_cluster(&door, "node-5", 1);
	(void)linked(&door, 1);
	CHECK(!warns(&door, "leader is lost"));
	door_done(&door);
}

int main(void)
{
	RUN(a_reinstalled_leader_says_that_it_is_lost);
	RUN(a_leader_that_is_elsewhere_or_alive_is_not_lost);
	return check_report();
}
