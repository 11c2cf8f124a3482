/* SPDX-License-Identifier: Apache-2.0 */
/* More than 16 blocks on a node (protocol.md 3.4): the commands, and a node that uses them. */

#include "core/ledger/private.h"
#include "neighbours.h"

enum { RANGE_LEN = 19 };

/* ---- the commands */

static struct ledger ledger_with(uint32_t max_blocks)
{
	struct ledger ledger = ledger_of(RANGE_LEN);
	struct ledger_config config = ledger.config;

	config.max_blocks = max_blocks;
	ledger_put_config(&ledger, &config);
	return ledger;
}

/* Its holds are the blocks from `first` on. */
static void attach_holding(struct ledger *ledger, uint32_t first, size_t n_holds)
{
	struct command command = attach_of(2, "node-2");

	command.seq = first;
	while (command.attach.n_holds < n_holds)
		command.attach.holds[command.attach.n_holds++] = first++;
	must(ledger, command);
}

static uint32_t acquire_all(uint32_t max_blocks)
{
	struct ledger ledger = ledger_with(max_blocks);
	uint32_t n;

	attach_holding(&ledger, 0, 0);
	for (uint64_t seq = 1; seq < 8; seq++)
		CHECK(must(&ledger, acquire_of(2, seq, UINT32_MAX)).n_blocks <= 16);
	check_ledger(&ledger);
	n = owned_by(&ledger, 2);
	ledger_done(&ledger);
	return n;
}

TEST(the_17th_block_needs_the_setting)
{
	CHECK_UINT(acquire_all(0), 16);
	CHECK_UINT(acquire_all(17), 17);
	CHECK_UINT(acquire_all(64), 64);
	CHECK_UINT(acquire_all(UINT32_MAX), 64);
}

TEST(holds_pass_the_setting_but_not_the_ceiling)
{
	struct ledger ledger = ledger_with(0);

	attach_holding(&ledger, 0, 40);
	CHECK_UINT(owned_by(&ledger, 2), 40);
	attach_holding(&ledger, 40, 64);
	CHECK_UINT(owned_by(&ledger, 2), 64);
	ledger_done(&ledger);
}

/* ---- a node */

static void create_alone(struct door *door, uint32_t max_blocks)
{
	door_init_alone(door);
	door->settings.range.len = RANGE_LEN;
	door->settings.policy_off = true;
	door_start(door);
	door_set(door, SETTING_MAX_BLOCKS, max_blocks);
	door_wait(door, 60000);
}

static uint32_t n_blocks(const struct door *door)
{
	uint32_t own[OWN_BLOCKS_MAX];

	return (uint32_t)core_inspect_blocks(door->core, own);
}

/* A pod that names its address takes a whole block, so no test here needs thousands. */
static struct answer add_in(struct door *door, uint32_t block)
{
	struct request request = { .type = REQUEST_ADD, .client = 1, .pod.ifname = "eth0" };

	snprintf(request.pod.container_id, sizeof(request.pod.container_id), "pod-%u", block);
	request.pod.ip = door->settings.range.ip + block * BLOCK_SIZE + 9;
	door_forget(door);
	door_step(door, (struct event){ .type = EVENT_REQUEST, .request = &request });
	for (int i = 0; i < 100 && door->n_answers == 0; i++)
		door_wait(door, 20);
	CHECK_UINT(door->n_answers, 1);
	return door->answer;
}

static void expect_limit(struct door *door, uint32_t limit, const char *words)
{
	uint32_t block = 0;

	while (add_in(door, block).code == ANSWER_OK)
		block++;
	CHECK_UINT(n_blocks(door), limit);
	if (!CHECK(strstr(door->answer.text, words)))
		CHECK_STR(door->answer.text, words);
}

TEST(a_creator_gets_16_blocks)
{
	struct door door;

	create_alone(&door, 16);
	expect_limit(&door, 16, "may own 16; run 'weftctl set max-blocks");
	CHECK(door.n_records[STORE_NODE] > 1);
	door_done(&door);
}

TEST(a_creator_with_the_setting_gets_64)
{
	struct door door;

	create_alone(&door, 64);
	expect_limit(&door, 64, "may own 64, the highest max-blocks");
	CHECK_UINT(door.forward.n_unreachable, 64 + 1);
	door_done(&door);
}

/* ---- ATTACH */

/* The node has pods in 20 blocks, and no row. */
TEST(an_attach_holds_all_blocks)
{
	const struct door_sent *sent;
	struct door door;
	uint32_t conn;

	door_init(&door);
	door.settings.policy_off = true;
	door_was_member(&door);
	for (uint32_t block = 0; block < 20; block++) {
		struct record record = { .type = RECORD_ALLOC, .pod.ifname = "eth0" };

		snprintf(record.pod.container_id, sizeof(record.pod.container_id), "p%u", block);
		record.pod.ip = door.settings.range.ip + block * BLOCK_SIZE + 9;
		door_step(&door, (struct event){ .type = EVENT_SAVED, .saved = &record });
	}
	door_start(&door);
	conn = door_accept(&door, door_hello_of(&door, 1));
	door_show(&door, conn, 0);
	door_wait(&door, 100);
	sent = door_sent(&door, conn, MESSAGE_COMMAND);
	REQUIRE(sent && sent->message.command.op == COMMAND_ATTACH);
	CHECK_UINT(sent->message.command.attach.n_holds, 20);
	door_done(&door);
}
