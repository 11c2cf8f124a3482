/* SPDX-License-Identifier: Apache-2.0 */
/* A core with more dialled links than it needs (protocol.md 2.2). */
#include "core/member/member.h"

#include "neighbours.h"

enum { N_LINKS = 5, PEER = N_LINKS - 1 };

/* In the order of the ring, from our successor on. */
static const unsigned ring[] = { 12, 14, 16, 11, 13, 15, 10 };

/* After the --peer, ever nearer successors appear; then the other members. */
static void gather_links(struct door *door, size_t n_members, uint32_t conns[N_LINKS])
{
	struct endpoint peer = endpoint_of(ring[PEER]);

	door_init(door);
	door->settings.peers = &peer;
	door->settings.n_peers = 1;
	door_start(door);
	conns[PEER] = door->dials[0].conn;
	door_reach(door, conns[PEER], door_hello_of(door, ring[PEER]));
	door_attach(door, conns[PEER], DOOR_SELF, 16);
	door_agree(door, conns[PEER]);
	for (size_t i = PEER; i-- > 0;) {
		door_forget(door);
		door_tell(door, conns[PEER], door_member_of(ring[i], 1, 1));
		REQUIRE(door->n_dials == 1);
		conns[i] = door->dials[0].conn;
		door_reach(door, conns[i], door_hello_of(door, ring[i]));
	}
	for (size_t i = PEER; i < n_members - 1; i++)
		door_tell(door, conns[PEER], door_member_of(ring[i], 1, 1));
	door_forget(door);
}

static void wait_linked(struct door *door, const uint32_t conns[N_LINKS], int seconds)
{
	while (seconds-- > 0) {
		for (size_t i = 0; i < door->n_hung_up; i++)
			door_close(door, door->hung_up[i]);
		for (size_t i = 0; i < N_LINKS; i++)
			door_hear(door, conns[i], &(struct message){ .type = MESSAGE_PING });
		door_wait(door, 1000);
	}
}

TEST(the_peer_goes_first_then_the_nearest)
{
	uint32_t conns[N_LINKS];
	struct door door;

	gather_links(&door, 8, conns);
	wait_linked(&door, conns, 19);
	CHECK_UINT(door.n_hung_up, 0);
	wait_linked(&door, conns, 50);
	CHECK_UINT(door.n_hung_up, 2);
	CHECK_UINT(door.hung_up[0], conns[PEER]);
	CHECK_UINT(door.hung_up[1], conns[1]);
	CHECK_UINT(door.n_dials, 0);
	door_done(&door);
}

TEST(a_young_link_replaces_no_old_one)
{
	uint32_t conns[N_LINKS];
	struct door door;

	gather_links(&door, 8, conns);
	wait_linked(&door, conns, 10);
	door_close(&door, conns[1]);
	door_close(&door, conns[0]);
	REQUIRE(door.n_dials > 0);
	conns[0] = door.dials[0].conn;
	door_reach(&door, conns[0], door_hello_of(&door, ring[0]));
	wait_linked(&door, conns, 19);
	CHECK_UINT(door_count_sent(&door, MESSAGE_BYE), 0);
	wait_linked(&door, conns, 3);
	CHECK(door_sent(&door, conns[PEER], MESSAGE_BYE) != NULL);
	door_done(&door);
}

TEST(seven_members_keep_all_links)
{
	uint32_t conns[N_LINKS];
	struct door door;

	gather_links(&door, 7, conns);
	wait_linked(&door, conns, 30);
	CHECK_UINT(door.n_hung_up, 0);
	door_done(&door);
}
