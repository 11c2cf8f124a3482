/* SPDX-License-Identifier: Apache-2.0 */
/* More than 16 blocks on a node (protocol.md 2.9, 3.4): the law, and a node that uses them. */
#include "core/replica/protocol_version.h"

#include "neighbours.h"

enum { RANGE_LEN = 19 };

/* ---- the law */

static struct ledger ledger_with(uint32_t level, uint32_t max_blocks)
{
	struct command limit = command_of(1, 0, 0, COMMAND_LIMIT);
	struct ledger ledger = ledger_of(RANGE_LEN);

	must(&ledger, raise_of(1, level, ledger.version));
	limit.max_blocks = max_blocks;
	apply(&ledger, limit, max_blocks > 0);
	return ledger;
}

/* Its holds are the blocks from `first` on. */
static struct reply attach_holding(struct ledger *ledger, uint32_t first, size_t n_holds)
{
	struct command command = attach_of(2, "node-2", ledger->version, ledger->version, 2);

	command.observed.feature_level = FEATURE_LEVEL;
	while (command.attach.n_holds < n_holds)
		command.attach.holds[command.attach.n_holds++] = first++;
	return must(ledger, command);
}

static uint32_t acquire_all(uint32_t level, uint32_t max_blocks)
{
	struct ledger ledger = ledger_with(level, max_blocks);
	uint64_t epoch = attach_holding(&ledger, 0, 0).epoch;
	uint32_t n;

	for (uint64_t seq = 1; seq < 8; seq++)
		CHECK(must(&ledger, acquire_of(2, epoch, seq, UINT32_MAX)).n_blocks <= 16);
	check_ledger(&ledger);
	n = owned_by(&ledger, 2);
	ledger_done(&ledger);
	return n;
}

static void the_17th_block_needs_the_flag_and_the_level(void)
{
	CHECK_UINT(acquire_all(LEVEL_MANY_BLOCKS - 1, 64), 16);
	CHECK_UINT(acquire_all(LEVEL_MANY_BLOCKS, 0), 16);
	CHECK_UINT(acquire_all(LEVEL_MANY_BLOCKS, 17), 17);
	CHECK_UINT(acquire_all(LEVEL_MANY_BLOCKS, 64), 64);
	CHECK_UINT(acquire_all(LEVEL_MANY_BLOCKS, UINT32_MAX), 64);
}

static void holds_pass_the_flag_but_not_the_level(void)
{
	for (uint32_t level = LEVEL_MANY_BLOCKS - 1; level <= LEVEL_MANY_BLOCKS; level++) {
		struct ledger ledger = ledger_with(level, 0);

		CHECK_UINT(attach_holding(&ledger, 0, 40).n_blocks, 16);
		CHECK_UINT(owned_by(&ledger, 2), level < LEVEL_MANY_BLOCKS ? 16 : 40);
		CHECK_UINT(attach_holding(&ledger, 40, 64).n_blocks, 16);
		CHECK_UINT(owned_by(&ledger, 2), level < LEVEL_MANY_BLOCKS ? 16 : 64);
		ledger_done(&ledger);
	}
}

/* ---- a node */

static void found_alone(struct door *door, uint32_t max_blocks)
{
	door_init_alone(door);
	door->settings.range.len = RANGE_LEN;
	door->settings.feature_level = FEATURE_LEVEL;
	door->settings.max_blocks = max_blocks;
	door->settings.policy_off = true;
	door_start(door);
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

static void a_founder_stays_at_the_previous_level(void)
{
	struct door door;

	found_alone(&door, 16);
	door_wait(&door, 2 * LEVELS_LOOK_MS);
	CHECK_UINT(core_inspect_view(door.core)->config.feature_level, LEVEL_MANY_BLOCKS - 1);
	expect_limit(&door, 16, "may own 16; restart the keeper with a higher --max-blocks");
	CHECK(door.n_records[STORE_NODE] > 1);
	door_done(&door);
}

static void a_founder_with_the_flag_need_not_wait(void)
{
	struct door door;

	found_alone(&door, 64);
	expect_limit(&door, 64, "may own 64, the highest --max-blocks");
	CHECK_UINT(door.forward.n_unreachable, 64 + 1);
	CHECK_UINT(door.n_records[STORE_NODE], 1); /* a new file, for its header */
	door_done(&door);
}

static void an_old_member_holds_the_limit_down(void)
{
	struct ledger_config config = config_of(RANGE_LEN);
	struct door door;

	door_init(&door);
	door.settings.range.len = RANGE_LEN;
	door.settings.feature_level = FEATURE_LEVEL;
	door.settings.max_blocks = 64;
	door.settings.policy_off = true;
	start_as_keeper(&door, config, 6);
	door_wait(&door, 2 * LEVELS_LOOK_MS);
	CHECK(warns(&door, "feature level 3 waits for node-6"));
	expect_limit(&door, 16, "may own 16 until the cluster has feature level 3");
	door_done(&door);
}

/* ---- ATTACH */

/* The node has pods in 20 blocks, and no session. */
static size_t holds_at(uint32_t level)
{
	const struct door_sent *sent;
	struct hello hello;
	struct door door;
	uint32_t link;
	size_t n;

	door_init(&door);
	door.settings.feature_level = FEATURE_LEVEL;
	door.settings.policy_off = true;
	must(&door.ledger, raise_of(1, level, door.ledger.version));
	door_was_member(&door);
	for (uint32_t block = 0; block < 20; block++) {
		struct record record = { .type = RECORD_ALLOC, .pod.ifname = "eth0" };

		snprintf(record.pod.container_id, sizeof(record.pod.container_id), "p%u", block);
		record.pod.ip = door.settings.range.ip + block * BLOCK_SIZE + 9;
		door_step(&door, (struct event){ .type = EVENT_SAVED, .saved = &record });
	}
	door_start(&door);
	hello = door_hello_of(&door, 1);
	hello.feature_level = level;
	link = door_accept(&door, hello);
	door_show(&door, link, 0);
	door_wait(&door, 100);
	sent = door_sent(&door, link, MESSAGE_COMMAND);
	REQUIRE(sent && sent->message.command.op == COMMAND_ATTACH);
	n = sent->message.command.attach.n_holds;
	door_done(&door);
	return n;
}

/* An older keeper would close the link for a 17th. */
static void holds_fit_the_level(void)
{
	CHECK_UINT(holds_at(LEVEL_MANY_BLOCKS - 1), 16);
	CHECK_UINT(holds_at(LEVEL_MANY_BLOCKS), 20);
}

int main(void)
{
	RUN(the_17th_block_needs_the_flag_and_the_level);
	RUN(holds_pass_the_flag_but_not_the_level);
	RUN(a_founder_stays_at_the_previous_level);
	RUN(a_founder_with_the_flag_need_not_wait);
	RUN(an_old_member_holds_the_limit_down);
	RUN(holds_fit_the_level);
	return check_report();
}
