/* SPDX-License-Identifier: Apache-2.0 */
/* What an agent passes on as a proxy, and whom it believes about NAT (protocol.md 2.2, 3.16). */
#include "core/private.h"
#include "lib/cluster.h"

static bool passes(struct harness *h, uint32_t from, unsigned to, size_t len)
{
	static const uint8_t data[STREAM_DATA_MAX];
	struct stream stream = { harness_hello(h, to).uid, .data = { data, len } };

	harness_clear(h);
	harness_receive(h, from, &(struct message){ MESSAGE_STREAM, .stream = stream });
	return harness_count_sent(h, MESSAGE_STREAM) == 1;
}

TEST(a_stranger_reaches_only_the_leader_and_fills_no_queue)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;
	uint32_t member, stranger;
	unsigned n = 0;

	cluster_init_ready(&cluster);
	harness_attach(h, cluster.leader, 2, 2);
	member = harness_accept(h, harness_hello(h, 2));
	stranger = harness_accept(h, harness_hello(h, 3));
	CHECK(!passes(h, stranger, 2, 1) && passes(h, stranger, 1, 1));
	CHECK(passes(h, cluster.leader, 3, 1) && passes(h, cluster.leader, 2, 1));
	h->slow = cluster.leader;
	for (int i = 0; i < 100; i++)
		n += passes(h, member, 1, STREAM_DATA_MAX);
	CHECK(n > 8 && n <= 16);
	harness_done(h);
}

/* The agent dials this node, which sees it at that address. */
static uint32_t dial(struct harness *h, unsigned number, struct ip seen, bool at_home)
{
	struct message hello = { MESSAGE_HELLO, .hello = harness_hello(h, number) };
	struct event secured = { EVENT_CONN_SECURED, .conn.local = h->core->node.underlay.ip };
	uint32_t conn = 1000;

	conns_add(&h->core->member.conns, conn, true, &hello.hello.listen, h->now);
	harness_step(h, (struct event){ EVENT_CONN_CONNECTED, .conn.conn = conn });
	secured.conn.conn = conn;
	harness_step(h, secured);
	hello.hello.seen = seen;
	hello.hello.behind_nat = at_home;
	harness_receive(h, conn, &hello);
	return conn;
}

static bool believes_in_nat(struct harness *h, unsigned number, struct ip seen, bool at_home)
{
	harness_close(h, dial(h, number, seen, at_home));
	return node_is_behind_nat(&h->core->node);
}

TEST(only_the_leader_puts_a_node_behind_nat_and_it_stays_there)
{
	struct ip outer = ip_from4(0xcb007105);
	struct cluster cluster;
	struct harness *h = &cluster.harness;

	cluster_init_ready(&cluster);
	harness_attach(h, cluster.leader, 2, 2);
	h->core->node.settings.wg_port = 6786;
	CHECK(!believes_in_nat(h, 2, outer, false));
	CHECK(believes_in_nat(h, 1, outer, false));
	CHECK(believes_in_nat(h, 1, h->core->node.underlay.ip, true));
	CHECK(!believes_in_nat(h, 1, h->core->node.underlay.ip, false));
	CHECK(believes_in_nat(h, 1, outer, false));
	harness_reboot(h);
	CHECK(h->core->route.wg.rule == ENCRYPT_ALL);
	harness_done(h);
}

TEST(a_new_node_believes_the_leader_once_the_ledger_names_it)
{
	for (unsigned number = 1; number <= 2; number++) {
		struct harness h;
		uint32_t conn;

		harness_init(&h);
		h.settings.wg_port = 6786;
		harness_start(&h);
		conn = dial(&h, number, ip_from4(0xcb007105), false);
		CHECK(!node_is_behind_nat(&h.core->node));
		harness_attach(&h, conn, 1, 2);
		CHECK(h.core->node.view.version > 0);
		CHECK(node_is_behind_nat(&h.core->node) == (number == 1));
		harness_done(&h);
	}
}
