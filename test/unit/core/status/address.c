/* SPDX-License-Identifier: Apache-2.0 */
/* What the core says about one address. */
#include "lib/neighbours.h"

enum { RANGE = 0x0a200000, RANGE_SIZE = 4096 };

static Weft__Local__Address who(struct harness *h, uint32_t ip)
{
	struct request request = { .type = REQUEST_STATUS, .client = 1, .status.address = ip };

	harness_step(h, (struct event){ .type = EVENT_REQUEST, .request = &request });
	return *harness_message(h)->status->address;
}

TEST(an_address_of_this_node)
{
	struct harness h;
	uint32_t ip;

	harness_init_alone(&h);
	h.settings.first_blocks = 2;
	harness_start(&h);
	harness_wait(&h, 10000);
	harness_request(&h, REQUEST_ADD, "pod");
	ip = h.wire.ip;
	CHECK_INT(who(&h, ip).state, ADDRESS_IS_USED);
	CHECK_STR(who(&h, ip).owner, "node-5");
	CHECK_INT(who(&h, ip - ip % 64 + 1).state, ADDRESS_IS_NODE);
	CHECK_INT(who(&h, (ip - ip % 64 + 1) ^ 64).state, ADDRESS_IS_RESERVED);
	harness_request(&h, REQUEST_DEL, "pod");
	CHECK_INT(who(&h, ip).state, ADDRESS_IS_QUARANTINED);
	harness_wait(&h, 120000);
	CHECK_INT(who(&h, ip).state, ADDRESS_IS_UNUSED);
	CHECK_INT(who(&h, RANGE - 1).state, ADDRESS_IS_OUTSIDE);
	CHECK_INT(who(&h, ip ^ RANGE_SIZE / 2).state, ADDRESS_IS_FREE);
	CHECK_INT(who(&h, RANGE + RANGE_SIZE).state, ADDRESS_IS_OUTSIDE);
	harness_done(&h);
}

/* Returns the block's first address. */
static uint32_t acquire_block(struct harness *h, unsigned number, uint64_t seq)
{
	struct command command = acquire_of(number, seq, 1);

	return RANGE + must_apply(&h->ledger, command).blocks[0] * BLOCK_SIZE;
}

TEST(each_block_of_another_node_has_its_own_version)
{
	struct harness h;
	uint32_t conn, first, second;

	harness_init(&h);
	must_apply(&h.ledger, attach_of(1, "node-1"));
	first = acquire_block(&h, 1, 1);
	second = acquire_block(&h, 1, 2);
	harness_start(&h);
	CHECK_INT(who(&h, second + 6).state, ADDRESS_IS_UNKNOWN);
	conn = harness_accept(&h, harness_hello(&h, 1));
	harness_receive_ledger(&h, conn, 0);
	CHECK_INT(who(&h, second + 6).state, ADDRESS_IS_ELSEWHERE);
	CHECK_INT(who(&h, second + 1).state, ADDRESS_IS_RESERVED);
	CHECK_STR(who(&h, second + 6).owner, "node-1");
	CHECK_STR(who(&h, second + 6).block, text_prefix(TEXT_BUF(PREFIX), second, BLOCK_LEN));
	CHECK_UINT(who(&h, first + 63).since_version, 3);
	CHECK_UINT(who(&h, second).since_version, 4);
	must_apply(&h.ledger, release_of(1, 3, (second - RANGE) / BLOCK_SIZE));
	harness_receive_ledger(&h, conn, 4);
	CHECK_INT(who(&h, second + 6).state, ADDRESS_IS_COOLING);
	CHECK_STR(who(&h, second + 6).owner, "");
	harness_done(&h);
}

TEST(a_block_of_a_booting_node_is_not_elsewhere)
{
	struct harness h;
	uint32_t ip;

	harness_init(&h);
	must_apply(&h.ledger, attach_of(1, "node-1"));
	must_apply(&h.ledger, attach_of(SELF, "node-5"));
	ip = acquire_block(&h, SELF, 1);
	harness_start(&h);
	harness_receive_ledger(&h, harness_accept(&h, harness_hello(&h, 1)), 0);
	CHECK_INT(who(&h, ip + 9).state, ADDRESS_IS_UNCONFIRMED);
	harness_done(&h);
}

/* Each node asks for as many blocks as a real one does without --blocks. */
TEST(a_slash_16_holds_500_nodes)
{
	struct ledger ledger = ledger_of(16);
	struct harness h;

	harness_init_alone(&h);
	h.settings.range.len = 16;
	h.settings.first_blocks = 0;
	harness_start(&h);
	harness_wait(&h, 10000);
	for (unsigned n = 1; n <= 500; n++) {
		struct command acquire = acquire_of(n, 1, core_inspect_view(h.core)->n_taken);
		char name[16];

		snprintf(name, sizeof(name), "node-%u", n);
		must_apply(&ledger, attach_of(n, name));
		acquire.observed.members = n;
		if (must_apply(&ledger, acquire).n_blocks < 2) /* Kubernetes allows 110 pods. */
			must_apply(&ledger, acquire_of(n, 2, 1));
	}
	CHECK_UINT(ledger.n_taken, 1000);
	ledger_done(&ledger);
	harness_done(&h);
}

/* Of 16 blocks, 12 are 75 % and 13 are 81 %. */
TEST(status_warns_at_80_percent)
{
	struct harness h;

	harness_init_alone(&h);
	h.settings.range.len = 22;
	harness_start(&h);
	harness_wait(&h, 10000);
	for (unsigned n = 0; core_inspect_view(h.core)->n_taken < 13 && n < 1000; n++) {
		char name[16];

		CHECK(!harness_has_fault(&h, FAULT_RANGE_LOW));
		snprintf(name, sizeof(name), "pod-%u", n);
		harness_request(&h, REQUEST_ADD, name);
		harness_wait(&h, 100);
	}
	CHECK_UINT(core_inspect_view(h.core)->n_taken, 13);
	CHECK(harness_has_fault(&h, FAULT_RANGE_LOW));
	harness_done(&h);
}
