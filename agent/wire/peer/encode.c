/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/peer/codec.h"

#include <assert.h>
#include <stdlib.h>

#include "wire/peer/capture.h"
#include "wire/peer/endpoints.h"
#include "wire/peer/ledger.h"
#include "wire/peer/query.h"
#include "wire/util/pb_fields.h"

static struct bytes pack(const void *message, struct arena *arena)
{
	size_t len = protobuf_c_message_get_packed_size(message);
	uint8_t *packed = give_room(arena, len, 1);

	protobuf_c_message_pack(message, packed);
	return (struct bytes){ packed, len };
}

/* ---- link */

static struct bytes encode_hello(const struct hello *hello, struct arena *arena)
{
	Weft__Peer__Hello to = WEFT__PEER__HELLO__INIT;
	Weft__Peer__Endpoint listen;

	to.cluster_uuid = give_bytes_or_none(hello->cluster.b, sizeof(hello->cluster.b));
	to.uid = give_bytes(hello->uid.b, sizeof(hello->uid.b));
	to.name = give_string(hello->name);
	to.boot = give_bytes_or_none(hello->boot.b, sizeof(hello->boot.b));
	to.incarnation = hello->incarnation;
	to.nonce = hello->nonce;
	to.epoch = hello->epoch;
	to.will_found = hello->will_found;
	to.listen = give_endpoint(&hello->listen, &listen);
	to.range_v4 = hello->range.ip;
	to.range_len = hello->range.len;
	to.block_len = hello->block_len;
	to.want = (Weft__Peer__Want)hello->want;
	to.agent_version = give_text(hello->agent_version, arena);
	to.ledger_version = hello->ledger_version;
	to.term_pk = give_bytes_or_none(hello->term_pk.b, sizeof(hello->term_pk.b));
	to.tunnel_port = hello->tunnel_port;
	return pack(&to, arena);
}

static struct bytes encode_bye(const struct bye *bye, struct arena *arena)
{
	Weft__Peer__Bye to = WEFT__PEER__BYE__INIT;
	Weft__Peer__Endpoint rooms[TRY_INSTEAD_MAX], *endpoints[TRY_INSTEAD_MAX];

	assert(bye->n_try_instead <= TRY_INSTEAD_MAX);
	to.reason = (Weft__Peer__ByeReason)bye->reason;
	to.text = give_text(bye->text, arena);
	to.try_instead = endpoints;
	for (size_t i = 0; i < bye->n_try_instead; i++)
		if (bye->try_instead[i].ip_len > 0)
			endpoints[to.n_try_instead++] =
				give_endpoint(&bye->try_instead[i], &rooms[i]);
	return pack(&to, arena);
}

static struct bytes encode_helper(const struct helper *helper, struct arena *arena)
{
	Weft__Peer__Helper to = WEFT__PEER__HELPER__INIT;

	to.target = give_bytes(&helper->target, sizeof(helper->target));
	to.answer = helper->answer;
	to.reachable = helper->reachable;
	return pack(&to, arena);
}

static struct bytes encode_trial(const struct trial_message *trial, struct arena *arena)
{
	Weft__Peer__Trial to = WEFT__PEER__TRIAL__INIT;

	to.number = trial->number;
	to.answer = trial->answer;
	to.result = trial->result;
	to.token = trial->token;
	to.ends = trial->ends;
	return pack(&to, arena);
}

static struct bytes encode_ping(const struct ping *ping, struct arena *arena)
{
	Weft__Peer__Ping to = WEFT__PEER__PING__INIT;

	to.seq = ping->seq;
	to.members = ping->members_digest;
	to.sheets = ping->sheets_digest;
	to.ledger_version = ping->ledger_version;
	to.ledger_digest = ping->ledger_digest;
	to.want_low = ping->want_low;
	to.wall_s = ping->wall_s;
	return pack(&to, arena);
}

/* ---- members */

static Weft__Peer__Member *give_member(const struct member_update *update, Weft__Peer__Member *room)
{
	weft__peer__member__init(room);
	room->uid = give_bytes(update->uid.b, sizeof(update->uid.b));
	room->incarnation = update->incarnation;
	room->version = update->version;
	room->body = give_bytes(update->raw.data, update->raw.len);
	room->signature = give_bytes(update->signature.b, sizeof(update->signature.b));
	return room;
}

static Weft__Peer__Accusation *give_accusation(const struct accusation *from, struct arena *arena)
{
	Weft__Peer__Accusation *to;

	if (!from)
		return NULL;
	to = give_room(arena, 1, sizeof(*to));
	*to = (Weft__Peer__Accusation)WEFT__PEER__ACCUSATION__INIT;
	to->accuser = give_bytes(&from->accuser, sizeof(from->accuser));
	to->key = give_bytes(&from->key, sizeof(from->key));
	to->signature = give_bytes(&from->signature, sizeof(from->signature));
	return to;
}

static struct bytes encode_delta(const struct delta *delta, struct arena *arena)
{
	Weft__Peer__Delta to = WEFT__PEER__DELTA__INIT;
	Weft__Peer__Member *rooms = give_room(arena, delta->n_members, sizeof(*rooms));

	assert(delta->n_members <= DELTA_MEMBERS_MAX);
	to.page = delta->page;
	to.cursor = give_bytes_or_none(delta->cursor.b, sizeof(delta->cursor.b));
	to.n_members = delta->n_members;
	to.members = give_room(arena, delta->n_members, sizeof(Weft__Peer__Member *));
	for (size_t i = 0; i < delta->n_members; i++) {
		to.members[i] = give_member(&delta->members[i], &rooms[i]);
		rooms[i].accusation = give_accusation(delta->members[i].accusation, arena);
	}
	return pack(&to, arena);
}

static struct bytes encode_digest(const struct digest *digest, struct arena *arena)
{
	Weft__Peer__Digest to = WEFT__PEER__DIGEST__INIT;

	to.n_sums = digest->n;
	to.sums = (uint64_t *)(uintptr_t)digest->sums;
	return pack(&to, arena);
}

static struct bytes encode_want_members(const struct want_members *want, struct arena *arena)
{
	Weft__Peer__WantMembers to = WEFT__PEER__WANT_MEMBERS__INIT;

	to.n_leaves = want->n_leaves;
	to.leaves = (uint64_t *)(uintptr_t)want->leaves;
	to.buckets = give_bytes_or_none(want->buckets.b, sizeof(want->buckets.b));
	to.after = give_bytes_or_none(want->after.b, sizeof(want->after.b));
	to.upto = give_bytes_or_none(want->upto.b, sizeof(want->upto.b));
	return pack(&to, arena);
}

/* ---- ledger */

static struct bytes encode_feed(const struct feed *feed, struct arena *arena)
{
	Weft__Peer__Feed to = WEFT__PEER__FEED__INIT;
	const struct rows *rows = &feed->rows;

	to.after = feed->after;
	to.upto = feed->upto;
	to.cursor = feed->cursor;
	to.complete = feed->complete;
	to.want = feed->want;
	to.root = give_bytes_or_none(feed->root.b, sizeof(feed->root.b));
	to.signature = give_bytes_or_none(feed->signature.b, sizeof(feed->signature.b));
	if (rows->config || rows->n_peers > 0 || rows->n_blocks > 0)
		to.rows = rows_give(rows, arena);
	return pack(&to, arena);
}

struct given_op {
	Weft__Peer__Attach attach;
	Weft__Peer__Acquire acquire;
	Weft__Peer__Blocks blocks;
};

static Weft__Peer__Attach *give_attach(const struct attach *attach, Weft__Peer__Attach *room)
{
	weft__peer__attach__init(room);
	room->name = give_string(attach->name);
	room->seen = attach->seen;
	room->token = give_bytes(attach->token.data, attach->token.len);
	room->n_holds = attach->n_holds;
	room->holds = (uint32_t *)(uintptr_t)attach->holds;
	room->nonce = attach->nonce;
	room->sign_pk = give_bytes_or_none(attach->sign_pk.b, sizeof(attach->sign_pk.b));
	room->proof = give_bytes_or_none(attach->proof.b, sizeof(attach->proof.b));
	room->proof_signature =
		give_bytes_or_none(attach->proof_signature.b, sizeof(attach->proof_signature.b));
	room->boot = give_bytes_or_none(attach->boot.b, sizeof(attach->boot.b));
	room->node_ref = give_bytes(attach->node_ref, strlen(attach->node_ref));
	return room;
}

static Weft__Peer__Acquire *give_acquire(const struct acquire *acquire, Weft__Peer__Acquire *room)
{
	weft__peer__acquire__init(room);
	room->count = acquire->count;
	room->use_exact = acquire->exact;
	room->exact = acquire->block;
	return room;
}

static Weft__Peer__Blocks *give_block_list(const struct block_list *list, Weft__Peer__Blocks *room)
{
	assert(list->n <= COMMAND_BLOCKS_MAX);
	weft__peer__blocks__init(room);
	room->n_block = list->n;
	room->block = (uint32_t *)(uintptr_t)list->block;
	return room;
}

static void give_op(const struct command *command, Weft__Peer__Command *to, struct given_op *room)
{
	switch (command->op) {
	case COMMAND_UNKNOWN:
	case COMMAND_RANGE:
	case COMMAND_LIMIT:
	case COMMAND_PREFIX:
	case COMMAND_RECLAIM:
		return;
	case COMMAND_ATTACH:
		to->op_case = WEFT__PEER__COMMAND__OP_ATTACH;
		to->attach = give_attach(&command->attach, &room->attach);
		return;
	case COMMAND_KEEPER:
		to->op_case = WEFT__PEER__COMMAND__OP_KEEPER;
		to->keeper = true;
		return;
	case COMMAND_ACQUIRE:
		to->op_case = WEFT__PEER__COMMAND__OP_ACQUIRE;
		to->acquire = give_acquire(&command->acquire, &room->acquire);
		return;
	case COMMAND_RELEASE:
		to->op_case = WEFT__PEER__COMMAND__OP_RELEASE;
		to->release = give_block_list(&command->blocks, &room->blocks);
		return;
	case COMMAND_LEAVE:
		to->op_case = WEFT__PEER__COMMAND__OP_LEAVE;
		to->leave = true;
		return;
	case COMMAND_THAW:
		to->op_case = WEFT__PEER__COMMAND__OP_THAW;
		to->thaw = give_block_list(&command->blocks, &room->blocks);
		return;
	}
}

static struct bytes encode_command(const struct command *command, struct arena *arena)
{
	const struct observed *seen = &command->observed;
	Weft__Peer__Command to = WEFT__PEER__COMMAND__INIT;
	Weft__Peer__Observed observed = WEFT__PEER__OBSERVED__INIT;
	Weft__Peer__Endpoint endpoint;
	struct given_op op;

	to.uid = give_bytes(command->uid.b, sizeof(command->uid.b));
	to.epoch = command->epoch;
	to.seq = command->seq;
	give_op(command, &to, &op);
	observed.endpoint = give_endpoint(&seen->endpoint, &endpoint);
	observed.members = seen->members;
	observed.cooled = seen->cooled;
	if (observed.endpoint || seen->members || seen->cooled)
		to.observed = &observed;
	return pack(&to, arena);
}

static struct bytes encode_reply(const struct reply *reply, struct arena *arena)
{
	Weft__Peer__Reply to = WEFT__PEER__REPLY__INIT;

	assert(reply->n_blocks <= GRANT_BLOCKS_MAX);
	to.seq = reply->seq;
	to.outcome = (Weft__Peer__Outcome)reply->outcome;
	to.epoch = reply->epoch;
	to.ledger_version = reply->ledger_version;
	to.n_block = reply->n_blocks;
	to.block = (uint32_t *)(uintptr_t)reply->blocks;
	if (reply->has_redirect)
		to.redirect = give_bytes(reply->redirect.b, sizeof(reply->redirect.b));
	to.text = give_text(reply->text, arena);
	to.retry_ms = reply->retry_ms;
	to.name_in_use = reply->name_in_use;
	return pack(&to, arena);
}

struct bytes peer_encode(const struct message *message, struct arena *arena)
{
	switch (message->type) {
	case MESSAGE_HELLO:
		return encode_hello(&message->hello, arena);
	case MESSAGE_BYE:
		return encode_bye(&message->bye, arena);
	case MESSAGE_HELPER:
		return encode_helper(&message->helper, arena);
	case MESSAGE_TRIAL:
		return encode_trial(&message->trial, arena);
	case MESSAGE_WATCH:
		return pack(watch_give(&message->watch, arena), arena);
	case MESSAGE_SURVEY:
		return pack(survey_give_question(&message->survey, arena), arena);
	case MESSAGE_SURVEY_ANSWERS:
		return pack(survey_give_answers(&message->survey_answers, arena), arena);
	case MESSAGE_PING:
		return encode_ping(&message->ping, arena);
	case MESSAGE_DELTA:
		return encode_delta(&message->delta, arena);
	case MESSAGE_WANT_MEMBERS:
		return encode_want_members(&message->want_members, arena);
	case MESSAGE_DIGEST:
	case MESSAGE_SHEET_DIGEST:
		return encode_digest(&message->digest, arena);
	case MESSAGE_SHEETS:
		return pack(sheets_give(&message->sheets, arena), arena);
	case MESSAGE_WANT_SHEETS:
		return pack(want_sheets_give(&message->want_sheets, arena), arena);
	case MESSAGE_FEED:
		return encode_feed(&message->feed, arena);
	case MESSAGE_COMMAND:
		return encode_command(&message->command, arena);
	case MESSAGE_REPLY:
		return encode_reply(&message->reply, arena);
	}
	abort(); /* not a message */
}
