/* SPDX-License-Identifier: Apache-2.0 */
/* node.log and pods.log are compacted. The order of their records is in core/ipam/session.c. */
#include "lib/harness.h"

static void ask_for_a_block_of_pods(struct harness *h, enum request_type type)
{
	for (unsigned i = 0; i < 60; i++) {
		char id[16];

		snprintf(id, sizeof(id), "pod-%u", i);
		CHECK_INT(harness_request(h, type, id).code, 0);
	}
}

/* Each round acquires a second block and releases it. */
TEST(logs_do_not_grow_for_ever)
{
	struct harness h;

	harness_init_alone(&h);
	harness_start(&h);
	harness_wait(&h, 10000);
	for (unsigned round = 0; round < 120; round++) {
		ask_for_a_block_of_pods(&h, REQUEST_ADD);
		ask_for_a_block_of_pods(&h, REQUEST_DEL);
		harness_wait(&h, 900000);
	}
	CHECK(harness_status(&h)->ledger_version > 300);
	CHECK(h.n_records[STORE_NODE] <= 256);
	CHECK(h.n_records[STORE_PODS] < 2000);
	harness_done(&h);
}

TEST(records_from_before_a_restart_count)
{
	struct harness h;

	harness_init(&h);
	must_apply(&h.ledger, attach_of(1, "node-1"));
	for (; h.n_records[STORE_NODE] < 300; h.n_records[STORE_NODE]++)
		harness_was_member(&h);
	harness_start(&h);
	harness_receive_ledger(&h, harness_accept(&h, harness_hello(&h, 1)), 0);
	harness_receive_ping(&h, CONN_ACCEPTED_BIT | 1);
	CHECK_UINT(h.n_records[STORE_NODE], 1);
	harness_done(&h);
}
