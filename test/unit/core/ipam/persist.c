/* SPDX-License-Identifier: Apache-2.0 */
/* node.log and pods.log are compacted. The order of their records is in core/ipam/session.c. */
#include "core/api/status.h"
#include "doors.h"

static void ask_for_a_block_of_pods(struct door *door, enum request_type type)
{
	for (unsigned i = 0; i < 60; i++) {
		char id[16];

		snprintf(id, sizeof(id), "pod-%u", i);
		CHECK_INT(door_ask(door, type, id).code, 0);
	}
}

/* Each round acquires a second block and releases it. */
TEST(logs_do_not_grow_for_ever)
{
	struct door door;

	door_init_alone(&door);
	door_start(&door);
	door_wait(&door, 10000);
	for (unsigned round = 0; round < 120; round++) {
		ask_for_a_block_of_pods(&door, REQUEST_ADD);
		ask_for_a_block_of_pods(&door, REQUEST_DEL);
		door_wait(&door, 900000);
	}
	CHECK(door_ask(&door, REQUEST_STATUS, "").status->ledger_version > 300);
	CHECK(door.n_records[STORE_NODE] <= 256);
	CHECK(door.n_records[STORE_PODS] < 2000);
	door_done(&door);
}

TEST(records_of_earlier_lives_count)
{
	struct door door;

	door_init(&door);
	must(&door.ledger, attach_of(1, "node-1"));
	for (; door.n_records[STORE_NODE] < 300; door.n_records[STORE_NODE]++)
		door_was_member(&door);
	door_start(&door);
	door_show(&door, door_accept(&door, door_hello_of(&door, 1)), 0);
	door_agree(&door, CONN_ACCEPTED_BIT | 1);
	CHECK_UINT(door.n_records[STORE_NODE], 1);
	door_done(&door);
}
