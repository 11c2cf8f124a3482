/* SPDX-License-Identifier: Apache-2.0 */
/* Guards that another guard usually hides: in each case here, one of them decides alone. */
#include "base/array.h"
#include "core/ledger/private.h"
#include "core/private.h"
#include "lib/leader_host.h"

/* Number 2 is node-b. Returns its block; the version is 3. */
static uint32_t attach_b(struct ledger *ledger)
{
	must_apply(ledger, attach_of(2, "node-b"));
	return must_apply(ledger, acquire_of(2, 1, 1)).blocks[0];
}

static struct command holding(struct command attach, uint32_t block)
{
	attach.attach.holds[attach.attach.n_holds++] = block;
	return attach;
}

TEST(a_cooling_block_is_not_held_or_expired_on_old_news)
{
	struct ledger ledger = ledger_of(20);
	uint32_t block = attach_b(&ledger);
	struct command expire = expire_of(1, block);

	CHECK(!ledger_may_regain(&ledger, block, &ledger.blocks[block].owner));
	forget_node(&ledger, 2);
	must_apply(&ledger, holding(attach_of(3, "node-c"), block));
	expire.observed.cooled = 3;
	apply_command(&ledger, expire, false);
	CHECK_INT(ledger.blocks[block].state, BLOCK_COOLING);
	must_apply(&ledger, holding(reattach_of(&ledger, 2, "node-b"), block));
	CHECK_UINT(owned_by(&ledger, 2), 1);
	ledger_done(&ledger);
}

TEST(a_log_only_goes_forward)
{
	struct ledger ledger = ledger_of(20);
	struct rows rows = { .config = &ledger.config };
	const struct record_leader good = {
		.write = 1, .whole = true, .last = true, .version = 5, .rows = rows
	};
	const struct record_leader bad[] = {
		{ .write = 2, .last = true, .version = 5, .rows = rows }, /* as the first record */
		{ .write = 2, .whole = true, .last = true, .version = 4, .rows = rows },
		{ .write = 2, .last = true, .base_version = 5, .version = 5 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
		struct leader_log log;

		leader_log_init(&log, &rows_codec);
		CHECK(i == 0 || leader_log_read(&log, &good));
		CHECK(!leader_log_read(&log, &bad[i]));
		leader_log_done(&log);
	}
	ledger_done(&ledger);
}

TEST(an_unfit_log_is_named)
{
	static struct disk disk = { .n = 1 };

	for (size_t i = 0; i < 3; i++) {
		struct ledger_config config = config_of(20);
		struct leader_host *host = host_new(&disk);

		config.changed = 1;
		config.block_len = i == 1 ? 25 : 26;
		disk.records[0] = (struct record_leader){ .write = 1,
							  .whole = true,
							  .last = i != 0,
							  .version = 1,
							  .rows.config = &config };
		memcpy(disk.records[0].term_seed, sign_key_of(i == 2 ? 7 : TERM_KEY).seed, 32);
		CHECK(!host_start(host, 1));
		CHECK_SCREEN(host->log);
		host_free(host);
	}
}

TEST(a_late_answer_of_the_store_is_ignored)
{
	static struct node_ctx node;
	struct leader_ctx leader = { .node = &node,
				     .settings = &node.settings,
				     .out = &(struct out){ .now.ms = 5000 } };
	struct shared_call open = { .id = 7, .until.ms = 5000 };
	struct call_answer answer = { .id = 7, .result = CALL_DONE };

	CHECK_INT(shared_call_close(&leader, &open, &answer)->result, CALL_FAILED);
}
