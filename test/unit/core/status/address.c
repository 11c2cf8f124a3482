/* SPDX-License-Identifier: Apache-2.0 */
/* What the core says about one address. */
#include "core/api/status.h"
#include "neighbours.h"

enum { RANGE = 0x0a200000, RANGE_SIZE = 4096 };

static struct status_address who(struct door *door, uint32_t ip)
{
	struct request request = { .type = REQUEST_STATUS, .client = 1, .address = ip };

	door_step(door, (struct event){ .type = EVENT_REQUEST, .request = &request });
	return door->answer.status->address;
}

TEST(an_address_of_this_node)
{
	struct door door;
	uint32_t ip;

	door_init_alone(&door);
	door.settings.first_blocks = 2;
	door_start(&door);
	door_wait(&door, 10000);
	door_ask(&door, REQUEST_ADD, "pod");
	ip = door.wire.ip;
	CHECK_STR(address_state_name(who(&door, ip).state), "used");
	CHECK_STR(who(&door, ip).owner, "node-5");
	CHECK_STR(address_state_name(who(&door, ip - ip % 64 + 1).state), "node");
	CHECK_STR(address_state_name(who(&door, (ip - ip % 64 + 1) ^ 64).state), "reserved");
	door_ask(&door, REQUEST_DEL, "pod");
	CHECK_STR(address_state_name(who(&door, ip).state), "quarantined");
	door_wait(&door, 120000);
	CHECK_STR(address_state_name(who(&door, ip).state), "unused");
	CHECK_STR(address_state_name(who(&door, RANGE - 1).state), "outside");
	CHECK_STR(address_state_name(who(&door, ip ^ RANGE_SIZE / 2).state), "free");
	CHECK_STR(address_state_name(who(&door, RANGE + RANGE_SIZE).state), "outside");
	door_done(&door);
}

/* Returns the block's first address. */
static uint32_t acquire_block(struct door *door, unsigned number, uint64_t seq)
{
	struct command command = acquire_of(number, seq, 1);

	return RANGE + must(&door->ledger, command).blocks[0] * BLOCK_SIZE;
}

TEST(each_block_of_another_node_has_its_own_version)
{
	struct door door;
	uint32_t conn, first, second;

	door_init(&door);
	must(&door.ledger, attach_of(1, "node-1"));
	first = acquire_block(&door, 1, 1);
	second = acquire_block(&door, 1, 2);
	door_start(&door);
	CHECK_STR(address_state_name(who(&door, second + 6).state), "unknown");
	conn = door_accept(&door, door_hello_of(&door, 1));
	door_show(&door, conn, 0);
	CHECK_STR(address_state_name(who(&door, second + 6).state), "elsewhere");
	CHECK_STR(address_state_name(who(&door, second + 1).state), "reserved");
	CHECK_STR(who(&door, second + 6).owner, "node-1");
	CHECK_UINT(who(&door, second + 6).block.ip, second);
	CHECK_UINT(who(&door, first + 63).since_version, 3);
	CHECK_UINT(who(&door, second).since_version, 4);
	must(&door.ledger, release_of(1, 3, (second - RANGE) / BLOCK_SIZE));
	door_show(&door, conn, 4);
	CHECK_STR(address_state_name(who(&door, second + 6).state), "cooling");
	CHECK_STR(who(&door, second + 6).owner, "");
	door_done(&door);
}

TEST(a_block_of_a_booting_node_is_not_elsewhere)
{
	struct door door;
	uint32_t ip;

	door_init(&door);
	must(&door.ledger, attach_of(1, "node-1"));
	must(&door.ledger, attach_of(DOOR_SELF, "node-5"));
	ip = acquire_block(&door, DOOR_SELF, 1);
	door_start(&door);
	door_show(&door, door_accept(&door, door_hello_of(&door, 1)), 0);
	CHECK_STR(address_state_name(who(&door, ip + 9).state), "unconfirmed");
	door_done(&door);
}

/* Each node asks for as many blocks as a real one does without --blocks. */
TEST(a_16_holds_500_nodes)
{
	struct ledger ledger = ledger_of(16);
	struct door door;

	door_init_alone(&door);
	door.settings.range.len = 16;
	door.settings.first_blocks = 0;
	door_start(&door);
	door_wait(&door, 10000);
	for (unsigned n = 1; n <= 500; n++) {
		struct command acquire = acquire_of(n, 1, core_inspect_view(door.core)->n_taken);
		char name[16];

		snprintf(name, sizeof(name), "node-%u", n);
		must(&ledger, attach_of(n, name));
		acquire.observed.members = n;
		if (must(&ledger, acquire).n_blocks < 2) /* Kubernetes allows 110 pods. */
			must(&ledger, acquire_of(n, 2, 1));
	}
	CHECK_UINT(ledger.n_taken, 1000);
	ledger_done(&ledger);
	door_done(&door);
}

/* Of 16 blocks, 12 are 75 % and 13 are 81 %. */
TEST(status_warns_at_80_percent)
{
	struct door door;

	door_init_alone(&door);
	door.settings.range.len = 22;
	door_start(&door);
	door_wait(&door, 10000);
	for (unsigned n = 0; core_inspect_view(door.core)->n_taken < 13 && n < 1000; n++) {
		char name[16];

		CHECK(!warns(&door, "80% of the range"));
		snprintf(name, sizeof(name), "pod-%u", n);
		door_ask(&door, REQUEST_ADD, name);
		door_wait(&door, 100);
	}
	CHECK_UINT(core_inspect_view(door.core)->n_taken, 13);
	CHECK(warns(&door, "80% of the range"));
	door_done(&door);
}
