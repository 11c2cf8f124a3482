/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Every message into a live state, and the commands of an authenticated liar. Each input gets a
 * simulated cluster of its own: the leader n1, the member n2 and the liar n3. No core may crash,
 * and the simulator's checker must hold.
 *
 * Input: a row of struct lie. Random bytes would hardly pass wire/, so a lie is a true message with
 * a few bytes changed. With AS_OWN the liar then makes it its own, and signs it.
 */
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "core/api/query_result.h"
#include "core/diag/private.h"
#include "core/member/private.h"
#include "core/policy/private.h"
#include "core/private.h"
#include "core/route/private.h"
#include "network.h"
#include "script.h"
#include "tenants.h"
#include "wire/peer/peer.h"

enum { LIAR = 3, LIES_MAX = 32, TYPES = MESSAGE_STREAM + 1, KEPT = 8, CHANGES = 2 };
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
	/* An asker takes the first answer, and that shall be a lie. */
	if (from == nth(world, LIAR) && message->type == MESSAGE_QUERY_ANSWERS)
		return false;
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

/* ---- signing. A decoded message is in our arena, so we may write to it. */

#define WRITABLE(pointer) ((void *)(uintptr_t)(pointer))

static void sign_record(struct stage *stage, const struct core *liar, const struct lie *lie,
			struct member_update *update)
{
	const struct config *self = &liar->node.settings;
	const struct member *own = members_by_uid(&liar->member.members, &self->uid);
	struct suspicion *suspicion = WRITABLE(update->suspicion);
	struct statement statement;

	if (suspicion) {
		*suspicion = (struct suspicion){ self->uid, self->sign_key.pk,
						 .minute = suspicion->minute };
		suspicions_statement(update, &liar->node.cluster, &statement);
		suspicion->signature = sign_statement(&self->sign_key, &statement);
		return;
	}
	update->uid = self->uid;
	update->incarnation = own ? own->incarnation : 0;
	update->version += lie->number;
	update->body.epoch = node_own_row(&liar->node)->epoch;
	wg_key_statement(&self->uid, &statement);
	if (lie->which >> 4 & 1)
		update->body.wg.key = (struct wg_claim){
			self->sign_key.pk, sign_statement(&self->sign_key, &statement), lie->number
		};
	update->raw = member_codec.encode(&update->body, &stage->arena);
	members_statement(update, &liar->node.cluster, &statement);
	update->signature = sign_statement(&self->sign_key, &statement);
}

/* The pods get the batch's identities, whose ids are their hashes. */
static void sign_slice(const struct core *liar, const struct lie *lie,
		       const struct slice_batch *batch, struct slice_update *update)
{
	struct slice_entry *entry = WRITABLE(update->entries);
	struct slice_head *head = &update->head;
	struct slice_draft draft = { 0 };
	struct statement statement;

	for (uint32_t i = 0; i < liar->node.view.n_blocks; i++) {
		const struct slice *own = slices_at(&liar->policy, i);

		if (own && uid_eq(&own->head.owner, &liar->node.settings.uid))
			*head = (struct slice_head){ i,
						     own->head.owner,
						     own->head.granted,
						     own->head.incarnation,
						     own->head.version + lie->number,
						     update->given,
						     head->pending & update->given };
	}
	head->used = update->given;
	FOR_EACH_OFFSET (offset, head->used) {
		if (batch->n_identities) {
			struct bytes labels = batch->identities[offset % batch->n_identities];

			(void)crypto_generichash(entry->identity.b, sizeof(entry->identity.b),
						 labels.data, labels.len, NULL, 0);
		}
		draft.at[offset] = *entry++;
	}
	head->hash = slice_hash(head->used, &draft);
	slice_statement(head, &liar->node.cluster, &statement);
	head->signature = sign_statement(&liar->node.settings.sign_key, &statement);
}

static void sign_question(const struct core *liar, const struct lie *lie,
			  struct query_question *question)
{
	const struct config *self = &liar->node.settings;
	struct statement statement;

	question->id =
		(struct query_id){ self->uid, self->nonce, question->id.number + lie->number };
	question->epoch = node_own_row(&liar->node)->epoch;
	query_question_statement(question, &liar->node.cluster, &statement);
	question->signature = sign_statement(&self->sign_key, &statement);
}

static void sign_answer(const struct core *liar, const struct query_id *id,
			struct query_answer *answer)
{
	struct statement statement;

	answer->uid = liar->node.settings.uid;
	answer->epoch = node_own_row(&liar->node)->epoch;
	query_answer_statement(id, answer, &liar->node.cluster, &statement);
	answer->signature = sign_statement(&liar->node.settings.sign_key, &statement);
}

/* Only the ledger is missing here, because a member has no key for it. */
static void sign_message(struct stage *stage, const struct core *liar, const struct lie *lie,
			 struct message *m)
{
	for (size_t i = 0; m->type == MESSAGE_DELTA && i < m->delta.n_members; i++)
		sign_record(stage, liar, lie, WRITABLE(&m->delta.members[i]));
	for (size_t i = 0; m->type == MESSAGE_SLICES && i < m->slices.n_slices; i++)
		sign_slice(liar, lie, &m->slices, WRITABLE(&m->slices.slices[i]));
	for (size_t i = 0; m->type == MESSAGE_QUERY_ANSWERS && i < m->query_answers.n; i++)
		sign_answer(liar, &m->query_answers.id, WRITABLE(&m->query_answers.items[i]));
	if (m->type == MESSAGE_QUERY)
		sign_question(liar, lie, &m->query);
}

/* ---- the run */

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
	} else {
		if (lie->flags & AS_OWN && node_own_row(&liar->core->node))
			sign_message(stage, liar->core, lie, &message);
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
	struct request request = { REQUEST_QUERY, STORY_CLIENT, .query = asked };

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

	for (uint32_t topic = QUERY_OF_STATE; topic <= QUERY_OF_EVENTS; topic++)
		keep_message(stage, &(struct message){ .type = MESSAGE_QUERY,
						       .query = { { liar->node.settings.uid },
								  .topic = topic,
								  .unicast = true } });
	for (enum capture_step step = CAPTURE_ASK; step < CAPTURE_STEP_COUNT; step++)
		keep_message(stage, &(struct message){ .type = MESSAGE_CAPTURE,
						       .capture = { 1, step, flow } });
}

/* The policy selects all pods as peers, so the liar's labels reach the sets of n2. */
static void isolate_honest_pod(struct world *world, struct stage *stage)
{
	struct tenant_state state = { .policies[0] = { true, .own_namespace = true } };
	struct object policy = tenants_policy(&state, 0, &stage->arena);

	policy.ns = "default";
	expect(world, acl_put(nth(world, 2)->core->policy.policies, &policy), "no policy");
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

	for (size_t i = 0; i < ARRAY_SIZE(rare); i++)
		keep_message(stage, &rare[i]);
	for (uint32_t n = 1; n <= LIAR; n++) {
		liar_rewrite(nth(world, n), overhear, stage);
		nth(world, n)->liar.lies = nth(world, n)->price.copied = n == LIAR;
		start(world, n);
		pass(world, 300);
	}
	isolate_honest_pod(world, stage);
	add(world, 2, "honest");
	add(world, LIAR, "liar");
	liar_suspect(world, nth(world, LIAR), nth(world, 2));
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
	world->climate.pod_slices = 1;
	begin_world(world, &stage);
	for (size_t i = 0; i < size / sizeof(*lies) && !world->failed; i++) {
		tell_lie(world, &stage, &lies[i]);
		pass(world, (lies[i].flags & LONG_PAUSE) == LONG_PAUSE ? 3500 : 50);
	}
	begin_queries(world); /* The reports read what the lies have left. */
	if (world->failed) {
		world_print_ring(world);
		fprintf(stderr, "%s\n", world->violation);
		abort();
	}
	world_free(world);
	arena_done(&stage.arena);
	return 0;
}
