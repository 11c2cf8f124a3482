/* SPDX-License-Identifier: Apache-2.0 */
/* A core with more dialled links than it needs (protocol.md 2.2). */
#include "core/member/member.h"

#include "lib/neighbours.h"

enum { N_LINKS = 5, PEER = N_LINKS - 1 };

/* In the order of the ring, from our successor on. */
static const unsigned ring[] = { 12, 14, 16, 11, 13, 15, 10 };

/* After the --peer, ever nearer successors appear; then the other members. */
static void gather_links(struct harness *h, size_t n_members, uint32_t conns[N_LINKS])
{
	struct endpoint peer = endpoint_of(ring[PEER]);

	harness_init(h);
	h->settings.peers = &peer;
	h->settings.n_peers = 1;
	harness_start(h);
	conns[PEER] = h->dials[0].conn;
	harness_connect(h, conns[PEER], harness_hello(h, ring[PEER]));
	harness_attach(h, conns[PEER], SELF, 16);
	harness_receive_ping(h, conns[PEER]);
	for (size_t i = PEER; i-- > 0;) {
		harness_clear(h);
		harness_receive_member(h, conns[PEER], member_update_of(ring[i], 1, 1));
		REQUIRE(h->n_dials == 1);
		conns[i] = h->dials[0].conn;
		harness_connect(h, conns[i], harness_hello(h, ring[i]));
	}
	for (size_t i = PEER; i < n_members - 1; i++)
		harness_receive_member(h, conns[PEER], member_update_of(ring[i], 1, 1));
	harness_clear(h);
}

static void wait_linked(struct harness *h, const uint32_t conns[N_LINKS], int seconds)
{
	while (seconds-- > 0) {
		for (size_t i = 0; i < h->n_hung_up; i++)
			harness_close(h, h->hung_up[i]);
		for (size_t i = 0; i < N_LINKS; i++)
			harness_receive(h, conns[i], &(struct message){ .type = MESSAGE_PING });
		harness_wait(h, 1000);
	}
}

TEST(the_peer_goes_first_then_the_nearest)
{
	uint32_t conns[N_LINKS];
	struct harness h;

	gather_links(&h, 8, conns);
	wait_linked(&h, conns, 19);
	CHECK_UINT(h.n_hung_up, 0);
	wait_linked(&h, conns, 50);
	CHECK_UINT(h.n_hung_up, 2);
	CHECK_UINT(h.hung_up[0], conns[PEER]);
	CHECK_UINT(h.hung_up[1], conns[1]);
	CHECK_UINT(h.n_dials, 0);
	harness_done(&h);
}

TEST(a_young_link_replaces_no_old_one)
{
	uint32_t conns[N_LINKS];
	struct harness h;

	gather_links(&h, 8, conns);
	wait_linked(&h, conns, 10);
	harness_close(&h, conns[1]);
	harness_close(&h, conns[0]);
	REQUIRE(h.n_dials > 0);
	conns[0] = h.dials[0].conn;
	harness_connect(&h, conns[0], harness_hello(&h, ring[0]));
	wait_linked(&h, conns, 19);
	CHECK_UINT(harness_count_sent(&h, MESSAGE_BYE), 0);
	wait_linked(&h, conns, 3);
	CHECK(harness_last_sent(&h, conns[PEER], MESSAGE_BYE) != NULL);
	harness_done(&h);
}

TEST(seven_members_keep_all_links)
{
	uint32_t conns[N_LINKS];
	struct harness h;

	gather_links(&h, 7, conns);
	wait_linked(&h, conns, 30);
	CHECK_UINT(h.n_hung_up, 0);
	harness_done(&h);
}
