/* SPDX-License-Identifier: Apache-2.0 */
/* Answers to runtimes while a node's addresses run out, through the door of a core that is alone
 * and so gets every block that it asks for, up to as many as one node asks for. */
#include "core/private.h"

#include "doors.h"

static bool is_ready(struct door *door)
{
	return door_ask(door, REQUEST_READY, "").code == ANSWER_OK;
}

/* pod-0, pod-1 ... until no address is left. How many there are. */
static size_t fill(struct door *door)
{
	unsigned n = 0;
	char id[16];

	while (is_ready(door) && n < PODS_MAX) {
		snprintf(id, sizeof(id), "pod-%u", n++);
		REQUIRE(door_ask(door, REQUEST_ADD, id).code == ANSWER_OK);
	}
	CHECK_UINT(door->pods.n_pods, n);
	return n;
}

static void ask_in_vain(struct door *door, const char *id)
{
	CHECK_UINT(door_ask(door, REQUEST_ADD, id).code, ANSWER_TRY_LATER);
	CHECK_UINT(door->n_answers, 1);
	CHECK(!is_ready(door));
}

static void ask_and_wait(struct door *door, const char *id)
{
	CHECK(is_ready(door));
	(void)door_ask(door, REQUEST_ADD, id);
	CHECK_UINT(door->n_answers, 0);
}

/* A quarantined address is given after some seconds: an ADD waits for it, and so the node is
 * ready. */
TEST(what_rests_is_waited_for)
{
	struct door door;
	size_t all;

	door_init_alone(&door);
	door_start(&door);
	door_wait(&door, 60000);
	all = fill(&door);
	ask_in_vain(&door, "early");
	CHECK(strstr(door.answer.text, " in use and 0 quarantined of "));
	(void)door_ask(&door, REQUEST_DEL, "pod-0");
	(void)door_ask(&door, REQUEST_DEL, "pod-1");
	ask_and_wait(&door, "first");
	ask_and_wait(&door, "second");
	ask_in_vain(&door, "third"); /* both are spoken for */
	/* Its turn would come; it must not come true after the DEL. */
	(void)door_ask(&door, REQUEST_DEL, "first");
	CHECK_UINT(door.n_answers, 2);
	door_forget(&door);
	door_wait(&door, POD_WAIT_MS);
	CHECK_UINT(door.n_answers, 1);
	CHECK_UINT(door.answer.code, ANSWER_OK);
	CHECK_UINT(door.pods.n_pods, all - 1);
	door_done(&door);
}

/* Its DEL found no agent, so the record of it is there still, and the host veth is not. */
TEST(detached_without_an_agent_and_attached_again)
{
	struct door door;

	door_init_alone(&door);
	door_start(&door);
	door_wait(&door, 60000);
	CHECK_UINT(door_ask(&door, REQUEST_ADD, "pod").code, ANSWER_OK);
	CHECK_UINT(door_ask(&door, REQUEST_ADD, "pod").code, ANSWER_DUPLICATE);
	door_again(&door);
	CHECK_UINT(door_ask(&door, REQUEST_ADD, "pod").code, ANSWER_OK);
	CHECK_UINT(door.n_answers, 1);
	CHECK_UINT(door.pods.n_pods, 1);
	door_done(&door);
}

/* The kernel refuses to remove what was left of it. */
TEST(what_cannot_be_removed_is_not_tried_without_end)
{
	struct door door;

	door_init_alone(&door);
	door_start(&door);
	door_wait(&door, 60000);
	CHECK_UINT(door_ask(&door, REQUEST_ADD, "pod").code, ANSWER_OK);
	door_again(&door);
	door.refuse_unwires = true;
	CHECK_UINT(door_ask(&door, REQUEST_ADD, "pod").code, ANSWER_FAILED);
	CHECK_UINT(door.n_unwires, 1);
	door.refuse_unwires = false;
	CHECK_UINT(door_ask(&door, REQUEST_ADD, "pod").code, ANSWER_OK);
	door_done(&door);
}

static void report(struct door *door, const char *text, const char *no_table, bool no_tunnel)
{
	struct kernel_report report = { .failed = 1, .no_tunnel = no_tunnel };

	snprintf(report.text, sizeof(report.text), "%s", text);
	snprintf(report.no_table, sizeof(report.no_table), "%s", no_table);
	door_step(door, (struct event){ .type = EVENT_KERNEL, .kernel = &report });
}

/* One refused neighbour is no reason to give a node no pods. No guard and no tunnel are. */
TEST(without_rules_or_tunnel_no_node_is_ready)
{
	struct door door;

	door_init_alone(&door);
	door_start(&door);
	door_wait(&door, 60000);
	report(&door, "neighbour 169.254.7.7: No buffer space available", "", false);
	CHECK(is_ready(&door));
	report(&door, "the first failure", "table inet weft: Operation not supported", false);
	CHECK(!is_ready(&door));
	CHECK(strstr(door.answer.text, "table inet weft: Operation not supported"));
	report(&door, "weft-vx: Unknown device type", "", true);
	CHECK(!is_ready(&door));
	CHECK(strstr(door.answer.text, "no tunnel to other nodes: weft-vx: Unknown device type"));
	report(&door, "the first failure", "", false);
	CHECK(is_ready(&door));
	door_done(&door);
}

/* The door stores at once, so the moment between grant and node.log is set by hand. */
TEST(the_last_block_is_waited_for)
{
	struct door door;

	door_init_alone(&door);
	door_start(&door);
	door_set(&door, SETTING_MAX_BLOCKS, 2);
	door_wait(&door, 10000);
	door.refused_stores = 1u << STORE_LEADER;
	for (char id[] = "pod-0"; blocks_count(&door.core->ipam.blocks).free > 0; id[4]++)
		REQUIRE(door_ask(&door, REQUEST_ADD, id).code == ANSWER_OK);
	(void)door_ask(&door, REQUEST_ADD, "next");
	CHECK_UINT(door.n_answers, 0);
	door_done(&door);
}

/* No block can be confirmed while node.log cannot be written. */
TEST(a_node_is_ready_while_a_block_may_come_in_time)
{
	struct door door;
	char id[16];

	door_init_alone(&door);
	door_start(&door);
	door_wait(&door, 60000);
	door.refused_stores = 1u << STORE_NODE;
	for (unsigned n = 0; blocks_count(&door.core->ipam.blocks).free > 0; n++) {
		snprintf(id, sizeof(id), "pod-%u", n);
		REQUIRE(n < BLOCK_SIZE && door_ask(&door, REQUEST_ADD, id).code == ANSWER_OK);
	}
	door_wait(&door, POD_WAIT_MS - 1);
	CHECK(is_ready(&door));
	door_wait(&door, 1);
	CHECK(!is_ready(&door));
	CHECK(strstr(door.answer.text, "no free address"));
	door_done(&door);
}
