/* SPDX-License-Identifier: Apache-2.0 */
/* What an agent passes on as a proxy, and whom it believes about NAT (protocol.md 2.2, 3.16). */
#include "sessions.h"

static bool passes(struct door *door, uint32_t from, unsigned to, size_t len)
{
	static const uint8_t data[STREAM_DATA_MAX];
	struct stream stream = { door_hello_of(door, to).uid, .data = { data, len } };

	door_forget(door);
	door_hear(door, from, &(struct message){ MESSAGE_STREAM, .stream = stream });
	return door_count_sent(door, MESSAGE_STREAM) == 1;
}

TEST(a_stranger_reaches_only_the_leader_and_fills_no_queue)
{
	struct cluster cluster;
	struct door *door = &cluster.door;
	uint32_t member, stranger;
	unsigned n = 0;

	ready(&cluster);
	door_attach(door, cluster.leader, 2, 2);
	member = door_accept(door, door_hello_of(door, 2));
	stranger = door_accept(door, door_hello_of(door, 3));
	CHECK(!passes(door, stranger, 2, 1) && passes(door, stranger, 1, 1));
	CHECK(passes(door, cluster.leader, 3, 1) && passes(door, cluster.leader, 2, 1));
	door->slow = cluster.leader;
	for (int i = 0; i < 100; i++)
		n += passes(door, member, 1, STREAM_DATA_MAX);
	CHECK(n > 8 && n <= 16);
	door_done(door);
}

/* The agent dials this node, which sees it at that address. */
static uint32_t dial(struct door *door, unsigned number, struct ip seen, bool at_home)
{
	struct message hello = { MESSAGE_HELLO, .hello = door_hello_of(door, number) };
	struct event secured = { EVENT_CONN_SECURED, .conn.local = door->core->node.underlay.ip };
	uint32_t conn = 1000;

	conns_add(&door->core->member.conns, conn, true, &hello.hello.listen, door->now);
	door_step(door, (struct event){ EVENT_CONN_CONNECTED, .conn.conn = conn });
	secured.conn.conn = conn;
	secured.conn.key_id = door->key_id;
	door_step(door, secured);
	hello.hello.seen = seen;
	hello.hello.behind_nat = at_home;
	door_hear(door, conn, &hello);
	return conn;
}

static bool believes_in_nat(struct door *door, unsigned number, struct ip seen, bool at_home)
{
	door_close(door, dial(door, number, seen, at_home));
	return node_is_behind_nat(&door->core->node);
}

TEST(only_the_leader_puts_a_node_behind_nat_and_it_stays_there)
{
	struct ip outer = ip_from4(0xcb007105);
	struct cluster cluster;
	struct door *door = &cluster.door;

	ready(&cluster);
	door_attach(door, cluster.leader, 2, 2);
	door->core->node.settings.wg_ports[0] = 6786;
	CHECK(!believes_in_nat(door, 2, outer, false));
	CHECK(believes_in_nat(door, 1, outer, false));
	CHECK(believes_in_nat(door, 1, door->core->node.underlay.ip, true));
	CHECK(!believes_in_nat(door, 1, door->core->node.underlay.ip, false));
	CHECK(believes_in_nat(door, 1, outer, false));
	reboot(door);
	CHECK(door->core->route.transports.wg_policy.rule == ENCRYPT_ALL);
	door_done(door);
}

TEST(a_new_node_believes_the_leader_once_the_ledger_names_it)
{
	for (unsigned number = 1; number <= 2; number++) {
		struct door door;
		uint32_t conn;

		door_init(&door);
		door.settings.wg_ports[0] = 6786;
		door_start(&door);
		conn = dial(&door, number, ip_from4(0xcb007105), false);
		CHECK(!node_is_behind_nat(&door.core->node));
		door_attach(&door, conn, 1, 2);
		CHECK(door.core->node.view.version > 0);
		CHECK(node_is_behind_nat(&door.core->node) == (number == 1));
		door_done(&door);
	}
}
