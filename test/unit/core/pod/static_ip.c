/* SPDX-License-Identifier: Apache-2.0 */
/* An ADD that names its address (protocol.md 3.4). */
#include "core/ipam/private.h"
#include "sessions.h"

static void ask_for(struct door *door, uint32_t ip)
{
	static uint32_t client = 500;
	struct request request = { .type = REQUEST_ADD,
				   .client = ++client,
				   .pod = { .ifname = "eth0", .ip = ip } };

	snprintf(request.pod.container_id, sizeof(request.pod.container_id), "pod-%u", client);
	door_forget(door);
	door->answer = (struct answer){ 0 };
	door_step(door, (struct event){ .type = EVENT_REQUEST, .request = &request });
}

static bool is_refused(const struct door *door, enum answer_code code, const char *words)
{
	return door->answer.code == code && strstr(door->answer.text, words);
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
	struct door *door = &cluster.door;
	uint32_t other = ready(&cluster) ^ 1, base = door->settings.range.ip + other * BLOCK_SIZE;

	ask_for(door, base + 1);
	CHECK(is_refused(door, ANSWER_BAD_CONFIG, "reserved"));
	CHECK_INT(commanded(&cluster).op, COMMAND_UNKNOWN);
	ask_for(door, prefix_last(door->settings.range) + 9);
	CHECK(is_refused(door, ANSWER_BAD_CONFIG, "outside the range"));
	ask_for(door, door_ask(door, REQUEST_ADD, "first").ip);
	CHECK(is_refused(door, ANSWER_TRY_LATER, "in use by first"));
	ask_for(door, base + 9);
	must(&door->ledger, exact_of(1, other)); /* the leader was faster */
	carry_out(&cluster);
	CHECK(is_refused(door, ANSWER_TRY_LATER, "of the node node-1"));
	CHECK_UINT(owned_by(&door->ledger, DOOR_SELF), 1);
	must(&door->ledger, release_of(1, 2, other));
	CHECK_UINT(must(&door->ledger, exact_of(3, other)).n_blocks, 0);
	show(&cluster);
	ask_for(door, base + 9);
	CHECK(is_refused(door, ANSWER_TRY_LATER, "cools"));
	door_done(door);
}

TEST(a_waiting_request_holds_up_no_other_and_ends)
{
	struct cluster cluster;
	struct door *door = &cluster.door;
	uint32_t other = ready(&cluster) ^ 1;

	ask_for(door, door->settings.range.ip + other * BLOCK_SIZE + 9);
	CHECK(door_ask(door, REQUEST_ADD, "any").ip != 0);
	door_wait(door, 5000);
	CHECK(is_refused(door, ANSWER_TRY_LATER, "the leader has not granted"));
	door_done(door);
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

	must(&ledger, attach_of(1, "node-1"));
	CHECK_UINT(must(&ledger, exact_of(1, UINT32_MAX)).n_blocks, 0);
	for (uint32_t block = 2; block < 30; block++)
		must(&ledger, exact_of(block, block));
	CHECK_UINT(owned_by(&ledger, 1), OWN_BLOCKS_USUAL);
	ledger_done(&ledger);
}
