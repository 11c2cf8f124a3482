/* SPDX-License-Identifier: Apache-2.0 */
#include "core/ledger/private.h"

#include "lib/ledgers.h"

/* Its name lasts until the next call. */
static struct peer_row row_of(unsigned number, uint64_t changed)
{
	static char name[16];
	struct peer_row row = {
		.name = name,
		.node_ref = "",
		.uid = uid_of(number),
		.epoch = 1,
		.status = PEER_ATTACHED,
		.changed = changed,
	};

	/* Names in another order than numbers. */
	snprintf(name, sizeof(name), "node-%05u", number * 7919 % 10007);
	return row;
}

TEST(created_with_everything_free)
{
	struct ledger ledger = ledger_of(20);
	struct uid leader = uid_of(1), other = uid_of(2);

	CHECK_UINT(ledger.version, 1);
	CHECK_UINT(ledger.n_blocks, 64);
	CHECK_UINT(ledger.config.changed, 1);
	for (uint32_t i = 0; i < ledger.n_blocks; i++)
		CHECK(ledger.blocks[i].state == BLOCK_FREE && ledger.blocks[i].changed == 0);
	CHECK(ledger_is_leader(&ledger, &leader));
	CHECK(!ledger_is_leader(&ledger, &other));
	check_ledger(&ledger);
	ledger_done(&ledger);
}

TEST(blocks_are_prefixes_of_the_range)
{
	struct ledger ledger = ledger_of(12);
	struct prefix last = ledger_block_prefix(&ledger, 16383);

	CHECK_UINT(ledger.n_blocks, BLOCKS_MAX);
	CHECK_UINT(ledger_block_prefix(&ledger, 0).ip, 0x0a200000);
	CHECK_UINT(ledger_block_prefix(&ledger, 5).ip, 0x0a200140);
	CHECK_UINT(ledger_block_prefix(&ledger, 5).len, 26);
	CHECK_UINT(prefix_last(last), 0x0a2fffff);
	ledger_done(&ledger);
}

TEST(one_block_is_a_range)
{
	struct ledger ledger = ledger_of(26);

	CHECK_UINT(ledger.n_blocks, 1);
	CHECK_UINT(ledger_block_prefix(&ledger, 0).ip, 0x0a200000);
	check_ledger(&ledger);
	ledger_done(&ledger);
}

TEST(an_empty_ledger_answers)
{
	struct ledger ledger, copy;

	ledger = (struct ledger){ 0 };
	copy = (struct ledger){ 0 };
	CHECK(!ledger_peer(&ledger, "node"));
	CHECK(!row_by_number(&ledger, 1));
	CHECK_UINT(digest_from_scratch(&ledger), 0);
	ledger_copy(&copy, &ledger);
	CHECK_UINT(copy.version, 0);
	ledger_done(&copy);
	ledger_done(&ledger);
}

/* Of 600 rows about 80 share a leaf. */
TEST(the_order_of_arrival_does_not_matter)
{
	enum { ROWS = 600 };
	struct ledger up = ledger_of(20), down = ledger_of(20);

	up.version = down.version = ROWS;
	for (unsigned i = 0; i < ROWS; i++) {
		struct peer_row row = row_of(i, i + 1);

		ledger_put_peer(&up, &row);
		ledger_rehash(&up);
		row = row_of(ROWS - 1 - i, ROWS - i);
		ledger_put_peer(&down, &row);
	}
	ledger_rehash(&down);
	CHECK(same_ledger(&up, &down));
	check_ledger(&up);
	check_ledger(&down);
	ledger_done(&up);
	ledger_done(&down);
}

TEST(rows_that_change_uid_are_found)
{
	struct ledger ledger = ledger_of(20);
	struct peer_row row;

	ledger.version = 1000;
	for (unsigned i = 0; i < 50; i++) {
		row = row_of(i, i + 2);
		ledger_put_peer(&ledger, &row);
	}
	for (unsigned i = 0; i < 50; i += 2) {
		row = row_of(i, 100 + i);
		row.uid = uid_of(500 + i);
		ledger_put_peer(&ledger, &row);
		CHECK(!row_by_number(&ledger, i));
	}
	ledger_rehash(&ledger);
	CHECK_UINT(ledger.generation, 25);
	CHECK_UINT(ledger.n_peers, 50);
	check_ledger(&ledger);
	ledger_done(&ledger);
}

/* A copy is its own: what happens to one does not show in the other, also when memory is used
 * again for a ledger of another size. */
TEST(copies_are_independent)
{
	struct history large, small;
	struct ledger copy;

	history_init(&large, 5, 18);
	history_init(&small, 6, 22);
	history_run(&large, 300);
	history_run(&small, 40);
	copy = (struct ledger){ 0 };
	for (int i = 0; i < 6; i++) {
		struct history *from = i % 2 ? &large : &small;
		uint64_t digest = from->ledger.digest;

		ledger_copy(&copy, &from->ledger);
		CHECK(same_ledger(&copy, &from->ledger));
		check_ledger(&copy);
		history_run(from, 5);
		CHECK_UINT(copy.digest, digest);
		CHECK_UINT(digest_from_scratch(&copy), digest);
	}
	ledger_done(&copy);
	ledger_done(&large.ledger);
	ledger_done(&small.ledger);
}

TEST(a_row_keeps_its_signing_key)
{
	struct ledger ledger = ledger_of(20);
	struct command again = attach_of(2, "node-2");

	must_apply(&ledger, attach_of(2, "node-2"));
	again.seq = 2;
	again.attach.sign_pk = sign_key_of(3).pk;
	CHECK_INT(apply_command(&ledger, again, false).outcome, OUTCOME_DENIED);
	must_apply(&ledger, command_of(2, 1, COMMAND_LEAVE));
	CHECK_INT(apply_command(&ledger, again, false).outcome, OUTCOME_DENIED);
	must_apply(&ledger, reattach_of(&ledger, 2, "node-2"));
	ledger_done(&ledger);
}

TEST(a_mac_is_in_one_row)
{
	struct ledger ledger = ledger_of(20);
	struct command first = attach_of(2, "node-2"), rival = attach_of(2, "rival");

	first.uid.b[5] = 1;
	must_apply(&ledger, first);
	CHECK_INT(apply_command(&ledger, rival, false).outcome, OUTCOME_DENIED);
	rival.uid.b[5] = 3;
	CHECK_INT(apply_command(&ledger, rival, false).outcome, OUTCOME_DENIED);
	rival.uid.b[5] = 4;
	must_apply(&ledger, rival);
	ledger_done(&ledger);
}

/* The number is from a second implementation, in Python with Google's protoc. It changes only with
 * the protocol, and must not depend on the version of protobuf-c. */
TEST(the_layout_of_the_root_is_fixed)
{
	struct ledger_config config = { .term = 7, .range = { 0x0a200000, 12 }, .block_len = 26 };
	struct peer_row row = {
		.name = "a", .node_ref = "bc", .epoch = 4, .status = PEER_ATTACHED, .changed = 3
	};
	struct ledger ledger = { &rows_codec };

	ledger_create(&ledger, &config);
	ledger_put_block(&ledger, 4101,
			 &(struct block_row){ .state = BLOCK_COOLING, .changed = 2 });
	ledger_put_peer(&ledger, &row);
	ledger_rehash(&ledger);
	CHECK_UINT(ledger.digest, UINT64_C(0x3d2244d9b75c52af));
	ledger_done(&ledger);
}
