/* SPDX-License-Identifier: Apache-2.0 */
/* An ADD that names its address (protocol.md 3.4). */
#include "core/ipam/private.h"
#include "lib/cluster.h"

static void ask_for(struct harness *h, uint32_t ip)
{
	static uint32_t client = 500;
	struct request request = { .type = REQUEST_ADD,
				   .client = ++client,
				   .pod = { .ifname = "eth0", .ip = ip } };

	snprintf(request.pod.container_id, sizeof(request.pod.container_id), "pod-%u", client);
	harness_clear(h);
	h->answer = (struct answer){ 0 };
	harness_step(h, (struct event){ .type = EVENT_REQUEST, .request = &request });
}

static bool is_refused(const struct harness *h, enum answer_code code)
{
	CHECK_SCREEN(h->answer.text);
	return h->answer.code == code;
}

static struct command exact_of(uint64_t seq, uint32_t block)
{
	struct command command = acquire_of(1, seq, 1);

	command.acquire.exact = true;
	command.acquire.block = block;
	return command;
}

TEST(a_hopeless_request_is_refused_at_once_and_takes_no_block)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;
	uint32_t other = cluster_init_ready(&cluster) ^ 1,
		 base = h->settings.range.ip + other * BLOCK_SIZE;

	ask_for(h, base + 1);
	CHECK(is_refused(h, ANSWER_BAD_CONFIG));
	CHECK_INT(cluster_last_command(&cluster).op, COMMAND_UNKNOWN);
	ask_for(h, prefix_last(h->settings.range) + 9);
	CHECK(is_refused(h, ANSWER_BAD_CONFIG));
	ask_for(h, harness_request(h, REQUEST_ADD, "first").pod.ip);
	CHECK(is_refused(h, ANSWER_TRY_LATER));
	ask_for(h, base + 9);
	must_apply(&h->ledger, exact_of(1, other)); /* the leader was faster */
	cluster_apply_command(&cluster);
	CHECK(is_refused(h, ANSWER_TRY_LATER));
	CHECK_UINT(owned_by(&h->ledger, SELF), 1);
	must_apply(&h->ledger, release_of(1, 2, other));
	CHECK_UINT(must_apply(&h->ledger, exact_of(3, other)).n_blocks, 0);
	cluster_send_ledger(&cluster);
	ask_for(h, base + 9);
	CHECK(is_refused(h, ANSWER_TRY_LATER));
	harness_done(h);
}

TEST(a_waiting_request_holds_up_no_other_and_ends)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;
	uint32_t other = cluster_init_ready(&cluster) ^ 1;

	ask_for(h, h->settings.range.ip + other * BLOCK_SIZE + 9);
	CHECK(harness_request(h, REQUEST_ADD, "any").pod.ip != 0);
	harness_wait(h, 5000);
	CHECK(is_refused(h, ANSWER_TRY_LATER));
	harness_done(h);
}

TEST(the_block_must_serve_and_the_address_must_rest)
{
	struct blocks blocks;
	struct own_block *block;
	struct instant now = { 1000 };

	blocks_init(&blocks, config_of(20).range, false);
	block = blocks_add(&blocks, 3, NULL, now);
	blocks.paused = true;
	CHECK(!blocks_alloc_exact(&blocks, now, block->base));
	blocks.paused = false;
	blocks_free(&blocks, block->base, now);
	CHECK(!blocks_alloc_exact(&blocks, instant_add_ms(now, 4999), block->base));
	CHECK(blocks_alloc_exact(&blocks, instant_add_ms(now, 5000), block->base));
	blocks_done(&blocks);
}

TEST(a_liar_stays_in_the_range_and_below_the_limit)
{
	struct ledger ledger = ledger_of(20);

	must_apply(&ledger, attach_of(1, "node-1"));
	CHECK_UINT(must_apply(&ledger, exact_of(1, UINT32_MAX)).n_blocks, 0);
	for (uint32_t block = 2; block < 30; block++)
		must_apply(&ledger, exact_of(block, block));
	CHECK_UINT(owned_by(&ledger, 1), OWN_BLOCKS_USUAL);
	ledger_done(&ledger);
}
