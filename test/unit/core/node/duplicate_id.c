/* SPDX-License-Identifier: Apache-2.0 */
/* Two agents with one key or address (protocol.md 2.7). */
#include "neighbours.h"

static bool node_9_gets_in(struct door *door, uint64_t incarnation, unsigned boot, unsigned address)
{
	struct hello hello = door_hello_of(door, 9);

	hello.incarnation = incarnation;
	hello.boot = boot_of(boot);
	hello.listen = endpoint_of(address);
	return door_sent(door, door_accept(door, hello), MESSAGE_BYE) == NULL;
}

static void a_copy_does_not_replace_the_link_of_its_original(void)
{
	struct door door;
	uint32_t a, b;

	between_two(&door, &a, &b);
	CHECK(node_9_gets_in(&door, 5, 77, 77));
	CHECK(node_9_gets_in(&door, 1, 9, 9)); /* the row's boot */
	CHECK(!node_9_gets_in(&door, 6, 77, 77));
	CHECK(node_9_gets_in(&door, 2, 9, 19));  /* restarted at another address */
	CHECK(node_9_gets_in(&door, 3, 10, 19)); /* rebooted there */
	door_done(&door);
}

/* A machine cloned with its memory has our nonce, too. */
static void a_living_clone_stops_new_addresses(void)
{
	struct member_update clone = door_member_of(DOOR_SELF, 3, 100);
	struct door door;
	uint32_t conn;

	door_init_alone(&door);
	door_start(&door);
	conn = door_join(&door, 2);
	clone.body.nonce = door.settings.nonce;
	door_tell(&door, conn, clone);
	door_wait(&door, 100);
	CHECK_INT(door_ask(&door, REQUEST_ADD, "first").code, ANSWER_OK);
	clone.version = 200;
	door_tell(&door, conn, clone);
	CHECK(strstr(door_ask(&door, REQUEST_ADD, "second").text, "this node's identity") != NULL);
	door_wait(&door, 4800);
	CHECK_UINT(said_of(&door, conn, DOOR_SELF)->version, 101);
	door_wait(&door, 200);
	CHECK_UINT(said_of(&door, conn, DOOR_SELF)->version, 201);
	CHECK_UINT(door.n_unwires, 0);
	door_wait(&door, 300000);
	CHECK_INT(door_ask(&door, REQUEST_ADD, "second").code, ANSWER_OK);
	door_done(&door);
}

static void two_nodes_with_one_address_are_both_flagged(void)
{
	struct member_update copy = door_member_of(9, 1, 1);
	struct door door;
	uint32_t a, b;

	between_two(&door, &a, &b);
	copy.body.vtep_ip = door_member_of(2, 1, 1).body.vtep_ip;
	door_tell(&door, a, door_member_of(2, 1, 1));
	door_tell(&door, a, door_member_of(3, 1, 1));
	door_tell(&door, a, copy);
	CHECK_STR(shown(&door, 2)->why, "node-9 names the same address");
	CHECK(strstr(shown(&door, 9)->why, "node-2 names the same address") != NULL);
	CHECK_STR(shown(&door, 3)->why, "");
	CHECK(strstr(shown(&door, 8)->why, "same address") == NULL);
	door_done(&door);
}

int main(void)
{
	RUN(a_copy_does_not_replace_the_link_of_its_original);
	RUN(a_living_clone_stops_new_addresses);
	RUN(two_nodes_with_one_address_are_both_flagged);
	return check_report();
}
