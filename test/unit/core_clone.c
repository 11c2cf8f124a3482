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

int main(void)
{
	RUN(a_copy_does_not_replace_the_link_of_its_original);
	return check_report();
}
