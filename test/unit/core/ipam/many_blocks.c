/* SPDX-License-Identifier: Apache-2.0 */
/* More than 16 blocks on a node (protocol.md 3.4): the commands, and a node that uses them. */

#include "core/ledger/private.h"
#include "lib/neighbours.h"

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
	must_apply(ledger, command);
}

static uint32_t acquire_all(uint32_t max_blocks)
{
	struct ledger ledger = ledger_with(max_blocks);
	uint32_t n;

	attach_holding(&ledger, 0, 0);
	for (uint64_t seq = 1; seq < 8; seq++)
		CHECK(must_apply(&ledger, acquire_of(2, seq, UINT32_MAX)).n_blocks <= 16);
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

static void create_alone(struct harness *h, uint32_t max_blocks)
{
	harness_init_alone(h);
	h->settings.range.len = RANGE_LEN;
	h->settings.policy_off = true;
	harness_start(h);
	harness_set(h, SETTING_MAX_BLOCKS, max_blocks);
	harness_wait(h, 60000);
}

static uint32_t n_blocks(const struct harness *h)
{
	uint32_t own[OWN_BLOCKS_MAX];

	return (uint32_t)core_inspect_blocks(h->core, own);
}

/* A pod that names its address takes a whole block, so no test here needs thousands. */
static struct answer add_in(struct harness *h, uint32_t block)
{
	struct request request = { .type = REQUEST_ADD, .client = 1, .pod.ifname = "eth0" };

	snprintf(request.pod.container_id, sizeof(request.pod.container_id), "pod-%u", block);
	request.pod.ip = h->settings.range.ip + block * BLOCK_SIZE + 9;
	harness_clear(h);
	harness_step(h, (struct event){ .type = EVENT_REQUEST, .request = &request });
	for (int i = 0; i < 100 && h->n_answers == 0; i++)
		harness_wait(h, 20);
	CHECK_UINT(h->n_answers, 1);
	return h->answer;
}

static void expect_limit(struct harness *h, uint32_t limit)
{
	uint32_t block = 0;

	while (add_in(h, block).code == ANSWER_OK)
		block++;
	CHECK_UINT(n_blocks(h), limit);
	CHECK_SCREEN(h->answer.text);
}

TEST(a_creator_gets_16_blocks)
{
	struct harness h;

	create_alone(&h, 16);
	expect_limit(&h, 16);
	CHECK(h.n_records[STORE_NODE] > 1);
	harness_done(&h);
}

TEST(a_creator_with_the_setting_gets_64)
{
	struct harness h;

	create_alone(&h, 64);
	expect_limit(&h, 64);
	CHECK_UINT(h.forward.n_unreachable, 64 + 1);
	harness_done(&h);
}

/* ---- ATTACH */

/* The node has pods in 20 blocks, and no row. */
TEST(an_attach_holds_all_blocks)
{
	const struct sent_message *sent;
	struct harness h;
	uint32_t conn;

	harness_init(&h);
	h.settings.policy_off = true;
	harness_was_member(&h);
	for (uint32_t block = 0; block < 20; block++) {
		struct record record = { .type = RECORD_ALLOC, .pod.ifname = "eth0" };

		snprintf(record.pod.container_id, sizeof(record.pod.container_id), "p%u", block);
		record.pod.ip = h.settings.range.ip + block * BLOCK_SIZE + 9;
		harness_step(&h, (struct event){ .type = EVENT_SAVED, .saved = &record });
	}
	harness_start(&h);
	conn = harness_accept(&h, harness_hello(&h, 1));
	harness_receive_ledger(&h, conn, 0);
	harness_wait(&h, 100);
	sent = harness_last_sent(&h, conn, MESSAGE_COMMAND);
	REQUIRE(sent && sent->message.command.op == COMMAND_ATTACH);
	CHECK_UINT(sent->message.command.attach.n_holds, 20);
	harness_done(&h);
}
