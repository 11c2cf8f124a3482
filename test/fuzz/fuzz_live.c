/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Every message into a live state, and the commands of an authenticated liar. Each input gets a
 * simulated cluster of its own: the leader n1, the member n2 and the liar n3. No core may crash,
 * and the simulator's checker must hold.
 *
 * Input: a row of struct lie. Random bytes would hardly pass wire/, so a lie is a true message with
 * a few bytes changed.
 */
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#include "core/api/query_result.h"
#include "core/private.h"
#include "network.h"
#include "script.h"
#include "wire/peer/peer.h"

enum { LIAR = 3, LIES_MAX = 32, TYPES = MESSAGE_QUERY_ANSWERS + 1, KEPT = 8, CHANGES = 2 };
enum { TO_MEMBER = 1, AS_OWN = 2, LONG_PAUSE = 4 | 8 | 16 };

struct lie {
	uint8_t type, which, flags, number;
	struct {
		uint8_t at[2], flip;
	} changes[CHANGES];
};

struct stage {
	struct arena arena;
	struct bytes heard[TYPES][KEPT]; /* the last true messages of all nodes, in the arena */
	size_t n_heard[TYPES];
	const struct lie *greeting; /* for the liar's next HELLO */
};

static void keep_message(struct stage *stage, const struct message *message)
{
	stage->heard[message->type][stage->n_heard[message->type]++ % KEPT] =
		peer_encode(message, &stage->arena);
}

/* False: wire/ refuses the result. */
static bool change_message(struct stage *stage, const struct lie *lie, struct message *message)
{
	struct bytes body = peer_encode(message, &stage->arena);
	uint8_t *data = (uint8_t *)(uintptr_t)body.data;
	struct err err = { 0 };

	for (size_t i = 0; i < CHANGES && body.len > 0; i++)
		data[(lie->changes[i].at[0] + 256U * lie->changes[i].at[1]) % body.len] ^=
			lie->changes[i].flip;
	return peer_decode(message->type, body, &stage->arena, message, &err);
}

static bool overhear(struct world *world, struct node *from, const struct node *to,
		     struct message *message, void *context)
{
	struct stage *stage = context;
	const struct lie *lie = stage->greeting;

	(void)to;
	keep_message(stage, message);
	if (!lie || from != nth(world, LIAR) || message->type != MESSAGE_HELLO)
		return true;
	stage->greeting = NULL;
	return change_message(stage, lie, message);
}

/* The next command of the liar's row, or its own ATTACH once more. */
static struct command invent_command(struct world *world, const struct lie *lie)
{
	const struct core *core = nth(world, LIAR)->core;
	const struct peer_row *row = node_own_row(&core->node);
	uint32_t block = lie->number % 32U; /* the range has 16 */
	struct command command = { .uid = core->node.settings.uid,
				   .seq = row ? row->last_seq + 1 : 1,
				   .op = COMMAND_ATTACH + lie->which % COMMAND_LEADER };

	if (command.op == COMMAND_ATTACH)
		command.attach = (struct attach){ .name = "n3",
						  .sign_pk = core->node.settings.sign_key.pk,
						  .n_holds = 1,
						  .holds = { block } };
	else if (command.op == COMMAND_ACQUIRE)
		command.acquire =
			(struct acquire){ 1 + lie->number / 64U, lie->number & 32, block };
	else if (command.op == COMMAND_RELEASE || command.op == COMMAND_EXPIRE)
		command.blocks = (struct block_list){ 1, { block } };
	return command;
}

/* The numbers that are no type stand for invented commands. */
static bool choose_message(struct world *world, struct stage *stage, const struct lie *lie,
			   struct message *ret)
{
	enum message_type type = lie->type % (TYPES + 1);
	size_t n = (size_t)type < TYPES ? stage->n_heard[type] : 0;
	struct err err = { 0 };

	if (n > 0)
		return peer_decode(type, stage->heard[type][lie->which % n % KEPT], &stage->arena,
				   ret, &err);
	*ret = (struct message){ .type = MESSAGE_COMMAND, .command = invent_command(world, lie) };
	return true;
}

static void tell_lie(struct world *world, struct stage *stage, const struct lie *lie)
{
	struct node *liar = nth(world, LIAR), *to = nth(world, lie->flags & TO_MEMBER ? 2 : 1);
	struct message message;

	if (!liar->core || !choose_message(world, stage, lie, &message) ||
	    !change_message(stage, lie, &message))
		return;
	if (message.type == MESSAGE_HELLO && lie->flags & AS_OWN) {
		stage->greeting = lie;
		net_reset_between(world, liar->index, to->index);
	} else if (message.type == MESSAGE_DELTA && lie->flags & AS_OWN &&
		   message.delta.n_members > 0) {
		struct member_update update = message.delta.members[0];

		update.uid = liar->uid;
		update.version += lie->number;
		(void)liar_send_record(world, liar, to, update);
	} else {
		(void)liar_send(world, liar, to, &message);
	}
}

static void ignore_report(const struct answer *answer, void *context)
{
	(void)answer;
	(void)context;
}

/* Each node asks all. The first lies meet queries that are still open. */
static void begin_queries(struct world *world)
{
	struct query_request asked = { .topic = QUERY_OF_STATE };
	struct request request = { REQUEST_QUERY, STORY_CLIENT, .brief = true, .query = &asked };

	world->story_answered = ignore_report;
	for (uint32_t n = 1; n <= LIAR; n++)
		node_feed(world, nth(world, n),
			  &(struct event){ .type = EVENT_REQUEST, .request = &request });
	pass(world, 100);
}

/* Messages that need no signature, and that no node of this world sends. */
static void keep_questions(struct world *world, struct stage *stage)
{
	const struct core *liar = nth(world, LIAR)->core;
	struct flow flow = { node_underlay_ip(&nth(world, 1)->core->node),
			     node_underlay_ip(&nth(world, 2)->core->node) };

	for (uint32_t topic = QUERY_OF_STATE; topic <= QUERY_OF_PATH; topic++)
		keep_message(stage, &(struct message){ .type = MESSAGE_QUERY,
						       .query = { { liar->node.settings.uid },
								  .topic = topic,
								  .direct = true } });
	for (enum capture_step step = CAPTURE_ASK; step < CAPTURE_STEP_COUNT; step++)
		keep_message(stage, &(struct message){ .type = MESSAGE_CAPTURE,
						       .capture = { 1, step, flow } });
}

static void begin_world(struct world *world, struct stage *stage)
{
	static const uint64_t sums[] = { 1, 2, 3 };
	const struct message rare[] = {
		{ .type = MESSAGE_BYE, .bye = { .reason = BYE_FULL, .text = "full" } },
		{ .type = MESSAGE_HELPER, .helper = { .target = nth(world, 2)->uid } },
		{ .type = MESSAGE_HELPER, .helper = { nth(world, 1)->uid, true, true } },
		{ .type = MESSAGE_DIGEST, .digest = { 3, sums } },
		{ .type = MESSAGE_WANT_MEMBERS,
		  .want_members = { .buckets = { { 255 } }, .n_leaves = 3, .leaves = sums } },
	};

	for (size_t i = 0; i < sizeof(rare) / sizeof(rare[0]); i++)
		keep_message(stage, &rare[i]);
	for (uint32_t n = 1; n <= LIAR; n++) {
		liar_rewrite(nth(world, n), overhear, stage);
		nth(world, n)->liar.lies = nth(world, n)->price.copied = n == LIAR;
		start(world, n);
		pass(world, 300);
	}
	add(world, 2, "honest");
	pass(world, 100);
	expect_up(world, 2, "honest", true);
	expect(world, node_own_row(&nth(world, LIAR)->core->node), "the liar is no member");
	begin_queries(world);
	keep_questions(world, stage);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct lie *lies = (const struct lie *)data;
	struct stage stage = { 0 };
	struct world *world;

	if (size < sizeof(*lies) || size > LIES_MAX * sizeof(*lies) || sodium_init() < 0)
		return -1;
	world = world_new(&(struct world_options){ .seed = 1, .nodes = LIAR, .story = true });
	arena_init(&stage.arena, ARENA_UNLIMITED);
	begin_world(world, &stage);
	for (size_t i = 0; i < size / sizeof(*lies) && !world->failed; i++) {
		tell_lie(world, &stage, &lies[i]);
		pass(world, (lies[i].flags & LONG_PAUSE) == LONG_PAUSE ? 3500 : 50);
	}
	if (world->failed) {
		world_print_ring(world);
		fprintf(stderr, "%s\n", world->violation);
		abort();
	}
	world_free(world);
	arena_done(&stage.arena);
	return 0;
}
