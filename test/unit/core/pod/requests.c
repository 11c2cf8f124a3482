/* SPDX-License-Identifier: Apache-2.0 */
/* Answers to runtimes while a node's addresses run out, in a cluster of one
 * and so gets every block that it asks for, up to as many as one node asks for. */
#include "core/private.h"

#include "lib/harness.h"

static bool is_ready(struct harness *h)
{
	return harness_request(h, REQUEST_READY, "").code == ANSWER_OK;
}

/* pod-0, pod-1 ... until no address is left. How many there are. */
static size_t fill(struct harness *h)
{
	unsigned n = 0;
	char id[16];

	while (is_ready(h) && n < PODS_MAX) {
		snprintf(id, sizeof(id), "pod-%u", n++);
		REQUIRE(harness_request(h, REQUEST_ADD, id).code == ANSWER_OK);
	}
	CHECK_UINT(h->pods.n_pods, n);
	return n;
}

static void ask_in_vain(struct harness *h, const char *id)
{
	CHECK_UINT(harness_request(h, REQUEST_ADD, id).code, ANSWER_TRY_LATER);
	CHECK_UINT(h->n_answers, 1);
	CHECK(!is_ready(h));
}

static void ask_and_wait(struct harness *h, const char *id)
{
	CHECK(is_ready(h));
	(void)harness_request(h, REQUEST_ADD, id);
	CHECK_UINT(h->n_answers, 0);
}

/* A quarantined address is given after some seconds: an ADD waits for it, and so the node is
 * ready. */
TEST(an_add_waits_for_a_quarantined_address)
{
	struct harness h;
	size_t all;

	harness_init_alone(&h);
	harness_start(&h);
	harness_wait(&h, 60000);
	all = fill(&h);
	ask_in_vain(&h, "early");
	CHECK_SCREEN(h.answer.text);
	(void)harness_request(&h, REQUEST_DEL, "pod-0");
	(void)harness_request(&h, REQUEST_DEL, "pod-1");
	ask_and_wait(&h, "first");
	ask_and_wait(&h, "second");
	ask_in_vain(&h, "third"); /* both are spoken for */
	/* Its turn would come; it must not come true after the DEL. */
	(void)harness_request(&h, REQUEST_DEL, "first");
	CHECK_UINT(h.n_answers, 2);
	harness_clear(&h);
	harness_wait(&h, POD_WAIT_MS);
	CHECK_UINT(h.n_answers, 1);
	CHECK_UINT(h.answer.code, ANSWER_OK);
	CHECK_UINT(h.pods.n_pods, all - 1);
	harness_done(&h);
}

/* Its DEL found no agent, so the record of it is there still, and the host veth is not. */
TEST(detached_without_an_agent_and_attached_again)
{
	struct harness h;

	harness_init_alone(&h);
	harness_start(&h);
	harness_wait(&h, 60000);
	CHECK_UINT(harness_request(&h, REQUEST_ADD, "pod").code, ANSWER_OK);
	CHECK_UINT(harness_request(&h, REQUEST_ADD, "pod").code, ANSWER_DUPLICATE);
	harness_restart(&h);
	CHECK_UINT(harness_request(&h, REQUEST_ADD, "pod").code, ANSWER_OK);
	CHECK_UINT(h.n_answers, 1);
	CHECK_UINT(h.pods.n_pods, 1);
	harness_done(&h);
}

/* The kernel refuses to remove what was left of it. */
TEST(what_cannot_be_removed_is_not_tried_without_end)
{
	struct harness h;

	harness_init_alone(&h);
	harness_start(&h);
	harness_wait(&h, 60000);
	CHECK_UINT(harness_request(&h, REQUEST_ADD, "pod").code, ANSWER_OK);
	harness_restart(&h);
	h.refuse_unwires = true;
	CHECK_UINT(harness_request(&h, REQUEST_ADD, "pod").code, ANSWER_FAILED);
	CHECK_UINT(h.n_unwires, 1);
	h.refuse_unwires = false;
	CHECK_UINT(harness_request(&h, REQUEST_ADD, "pod").code, ANSWER_OK);
	harness_done(&h);
}

static void report(struct harness *h, const char *text, const char *no_table, bool no_tunnel)
{
	struct kernel_report report = { .failed = 1, .no_tunnel = no_tunnel };

	snprintf(report.text, sizeof(report.text), "%s", text);
	snprintf(report.no_table, sizeof(report.no_table), "%s", no_table);
	harness_step(h, (struct event){ .type = EVENT_KERNEL, .kernel = &report });
}

/* One refused neighbour is no reason to give a node no pods. No guard and no tunnel are. */
TEST(without_rules_or_tunnel_no_node_is_ready)
{
	struct harness h;

	harness_init_alone(&h);
	harness_start(&h);
	harness_wait(&h, 60000);
	report(&h, "neighbour 169.254.7.7: No buffer space available", "", false);
	CHECK(is_ready(&h));
	report(&h, "the first failure", "table inet weft: Operation not supported", false);
	CHECK(!is_ready(&h));
	CHECK(strstr(h.answer.text, "table inet weft: Operation not supported"));
	report(&h, "weft-vx: Unknown device type", "", true);
	CHECK(!is_ready(&h));
	CHECK_SCREEN(h.answer.text);
	report(&h, "the first failure", "", false);
	CHECK(is_ready(&h));
	harness_done(&h);
}

/* The harness stores at once, so the moment between grant and node.log is set by hand. */
TEST(the_last_block_is_waited_for)
{
	struct harness h;

	harness_init_alone(&h);
	harness_start(&h);
	harness_set(&h, SETTING_MAX_BLOCKS, 2);
	harness_wait(&h, 10000);
	h.refused_stores = 1u << STORE_LEADER;
	for (char id[] = "pod-0"; blocks_count(&h.core->ipam.blocks).free > 0; id[4]++)
		REQUIRE(harness_request(&h, REQUEST_ADD, id).code == ANSWER_OK);
	(void)harness_request(&h, REQUEST_ADD, "next");
	CHECK_UINT(h.n_answers, 0);
	harness_done(&h);
}

/* No block can be confirmed while node.log cannot be written. */
TEST(a_node_is_ready_while_a_block_may_come_in_time)
{
	struct harness h;
	char id[16];

	harness_init_alone(&h);
	harness_start(&h);
	harness_wait(&h, 60000);
	h.refused_stores = 1u << STORE_NODE;
	for (unsigned n = 0; blocks_count(&h.core->ipam.blocks).free > 0; n++) {
		snprintf(id, sizeof(id), "pod-%u", n);
		REQUIRE(n < BLOCK_SIZE && harness_request(&h, REQUEST_ADD, id).code == ANSWER_OK);
	}
	harness_wait(&h, POD_WAIT_MS - 1);
	CHECK(is_ready(&h));
	harness_wait(&h, 1);
	CHECK(!is_ready(&h));
	CHECK_SCREEN(h.answer.text);
	harness_done(&h);
}
