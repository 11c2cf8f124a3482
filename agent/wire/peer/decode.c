/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/peer/codec.h"

#include <assert.h>
#include <errno.h>

#include "wire/peer/capture.h"
#include "wire/peer/endpoints.h"
#include "wire/peer/ledger.h"
#include "wire/peer/member.h"
#include "wire/peer/query.h"

SAME_NUMBER(LINK_WANT_LOW, WEFT__PEER__WANT__WANT_LOW);
SAME_NUMBER(LINK_WANT_HIGH, WEFT__PEER__WANT__WANT_HIGH);
SAME_NUMBER(LINK_WANT_COMMAND, WEFT__PEER__WANT__WANT_COMMAND);
SAME_NUMBER(BYE_LEAVING, WEFT__PEER__BYE_REASON__BYE_LEAVING);
SAME_NUMBER(BYE_FULL, WEFT__PEER__BYE_REASON__BYE_FULL);
SAME_NUMBER(BYE_DUPLICATE, WEFT__PEER__BYE_REASON__BYE_DUPLICATE);
SAME_NUMBER(BYE_REBALANCE, WEFT__PEER__BYE_REASON__BYE_REBALANCE);
SAME_NUMBER(BYE_CLUSTER_MISMATCH, WEFT__PEER__BYE_REASON__BYE_CLUSTER_MISMATCH);
SAME_NUMBER(BYE_SELF, WEFT__PEER__BYE_REASON__BYE_SELF);
SAME_NUMBER(BYE_PROTOCOL, WEFT__PEER__BYE_REASON__BYE_PROTOCOL);
SAME_NUMBER(BYE_SLOW, WEFT__PEER__BYE_REASON__BYE_SLOW);
SAME_NUMBER(BYE_SUPERSEDED, WEFT__PEER__BYE_REASON__BYE_SUPERSEDED);
SAME_NUMBER(BYE_TWIN, WEFT__PEER__BYE_REASON__BYE_TWIN);
SAME_NUMBER(BYE_BANNED, WEFT__PEER__BYE_REASON__BYE_BANNED);

/* ---- link */

static bool decode_hello(const void *message, struct arena *arena, struct message *ret,
			 struct err *err)
{
	const Weft__Peer__Hello *from = message;
	struct hello *hello = &ret->hello;

	(void)arena;
	hello->incarnation = from->incarnation;
	hello->nonce = from->nonce;
	hello->epoch = from->epoch;
	hello->will_found = from->will_found;
	hello->ledger_version = from->ledger_version;
	hello->want = (unsigned)from->want <= LINK_WANT_COMMAND ? (enum link_want)from->want
								: LINK_WANT_UNKNOWN;
	return take_bytes_or_none(&from->cluster_uuid, "Hello.cluster_uuid", hello->cluster.b,
				  sizeof(hello->cluster.b), err) &&
	       take_bytes_or_none(&from->term_pk, "Hello.term_pk", hello->term_pk.b,
				  sizeof(hello->term_pk.b), err) &&
	       take_uid(&from->uid, "Hello.uid", &hello->uid, err) &&
	       take_bytes_or_none(&from->boot, "Hello.boot", hello->boot.b, sizeof(hello->boot.b),
				  err) &&
	       take_name(from->name, "Hello.name", hello->name, err) &&
	       take_endpoint(from->listen, "Hello.listen", &hello->listen, err) &&
	       take_port(from->tunnel_port, "Hello.tunnel_port", &hello->tunnel_port, err) &&
	       take_prefix(from->range_v4, from->range_len, "Hello.range", &hello->range, err) &&
	       take_block_len(from->block_len, "Hello.block_len", &hello->block_len, err) &&
	       take_text(from->agent_version, "Hello.agent_version", hello->agent_version,
			 AGENT_VERSION_MAX, err);
}

static bool decode_bye(const void *message, struct arena *arena, struct message *ret,
		       struct err *err)
{
	const Weft__Peer__Bye *from = message;
	struct bye *bye = &ret->bye;

	(void)arena;
	bye->reason = (unsigned)from->reason < BYE_REASON_COUNT ? (enum bye_reason)from->reason
								: BYE_UNKNOWN;
	bye->n_try_instead = from->n_try_instead;
	for (size_t i = 0; i < from->n_try_instead; i++)
		if (!take_endpoint(from->try_instead[i], "Bye.try_instead", &bye->try_instead[i],
				   err))
			return false;
	return take_text(from->text, "Bye.text", bye->text, TEXT_LEN_MAX, err);
}

static bool decode_helper(const void *message, struct arena *arena, struct message *ret,
			  struct err *err)
{
	const Weft__Peer__Helper *from = message;

	(void)arena;
	ret->helper.answer = from->answer;
	ret->helper.reachable = from->reachable;
	return take_uid(&from->target, "Helper.target", &ret->helper.target, err);
}

static bool decode_trial(const void *message, struct arena *arena, struct message *ret,
			 struct err *err)
{
	const Weft__Peer__Trial *from = message;

	(void)arena;
	(void)err;
	ret->trial = (struct trial_message){
		.number = from->number,
		.answer = from->answer,
		.result = from->result <= TRIAL_NOT_HEARD ? (enum trial_result)from->result
							  : TRIAL_VOID,
		.token = from->token,
		.ends = from->ends,
	};
	return true;
}

static bool decode_watch(const void *message, struct arena *arena, struct message *ret,
			 struct err *err)
{
	(void)arena;
	return watch_take(message, &ret->watch, err);
}

static bool decode_survey(const void *message, struct arena *arena, struct message *ret,
			  struct err *err)
{
	(void)arena;
	return survey_take_question(message, &ret->survey, err);
}

static bool decode_survey_answers(const void *message, struct arena *arena, struct message *ret,
				  struct err *err)
{
	return survey_take_answers(message, arena, &ret->survey_answers, err);
}

static bool decode_ping(const void *message, struct arena *arena, struct message *ret,
			struct err *err)
{
	const Weft__Peer__Ping *from = message;

	(void)arena;
	(void)err;
	ret->ping = (struct ping){
		.seq = from->seq,
		.members_digest = from->members,
		.sheets_digest = from->sheets,
		.ledger_version = from->ledger_version,
		.ledger_digest = from->ledger_digest,
		.want_low = from->want_low,
		.wall_s = from->wall_s,
	};
	return true;
}

/* ---- members */

static bool take_accusation(const Weft__Peer__Accusation *from, struct arena *arena,
			    const struct accusation **ret, struct err *err)
{
	struct accusation *to;

	*ret = NULL;
	if (!from)
		return true;
	if (!take_room(arena, 1, sizeof(*to), &to, err))
		return false;
	*ret = to;
	return take_uid(&from->accuser, "Accusation.accuser", &to->accuser, err) &&
	       take_bytes(&from->key, "Accusation.key", &to->key, sizeof(to->key), err) &&
	       take_bytes(&from->signature, "Accusation.signature", &to->signature,
			  sizeof(to->signature), err);
}

static bool take_member(const Weft__Peer__Member *from, struct arena *arena,
			struct member_update *ret, struct err *err)
{
	if (from->body.len > MEMBER_BODY_MAX) {
		err_refuse(err, EBADMSG, "Member.body has %zu bytes, at most %d are allowed",
			   from->body.len, MEMBER_BODY_MAX);
		return false;
	}
	ret->incarnation = from->incarnation;
	ret->version = from->version;
	ret->raw = (struct bytes){ from->body.data, from->body.len };
	/* An older relay cannot check newer fields, so its link stays. No session has epoch 0. */
	if (!member_codec.decode(ret->raw, arena, &ret->body, NULL))
		ret->body = (struct member_body){ 0 };
	return take_uid(&from->uid, "Member.uid", &ret->uid, err) &&
	       take_accusation(from->accusation, arena, &ret->accusation, err) &&
	       take_bytes_or_none(&from->signature, "Member.signature", ret->signature.b,
				  sizeof(ret->signature.b), err);
}

static bool decode_delta(const void *message, struct arena *arena, struct message *ret,
			 struct err *err)
{
	const Weft__Peer__Delta *from = message;
	struct member_update *members;

	if (!take_room(arena, from->n_members, sizeof(*members), &members, err))
		return false;
	for (size_t i = 0; i < from->n_members; i++)
		if (!take_member(from->members[i], arena, &members[i], err))
			return false;
	ret->delta = (struct delta){ .n_members = from->n_members,
				     .members = members,
				     .page = from->page };
	return take_bytes_or_none(&from->cursor, "Delta.cursor", ret->delta.cursor.b,
				  sizeof(struct uid), err);
}

static bool decode_digest(const void *message, struct arena *arena, struct message *ret,
			  struct err *err)
{
	const Weft__Peer__Digest *from = message;

	(void)arena;
	(void)err;
	ret->digest = (struct digest){ from->n_sums, from->sums };
	return true;
}

static bool decode_want_members(const void *message, struct arena *arena, struct message *ret,
				struct err *err)
{
	const Weft__Peer__WantMembers *from = message;
	struct want_members *want = &ret->want_members;

	(void)arena;
	want->n_leaves = from->n_leaves;
	want->leaves = from->leaves;
	return take_bytes_or_none(&from->buckets, "WantMembers.buckets", want->buckets.b,
				  sizeof(want->buckets.b), err) &&
	       take_bytes_or_none(&from->after, "WantMembers.after", want->after.b,
				  sizeof(want->after.b), err) &&
	       take_bytes_or_none(&from->upto, "WantMembers.upto", want->upto.b,
				  sizeof(want->upto.b), err);
}

/* ---- sheets */

static bool decode_sheets(const void *message, struct arena *arena, struct message *ret,
			  struct err *err)
{
	return sheets_take(message, arena, &ret->sheets, err);
}

static bool decode_want_sheets(const void *message, struct arena *arena, struct message *ret,
			       struct err *err)
{
	return want_sheets_take(message, arena, &ret->want_sheets, err);
}

/* ---- ledger */

static bool decode_feed(const void *message, struct arena *arena, struct message *ret,
			struct err *err)
{
	const Weft__Peer__Feed *from = message;
	struct feed *feed = &ret->feed;

	feed->after = from->after;
	feed->upto = from->upto;
	feed->cursor = from->cursor;
	feed->complete = from->complete;
	feed->want = from->want;
	return take_bytes_or_none(&from->root, "Feed.root", feed->root.b, sizeof(feed->root.b),
				  err) &&
	       take_bytes_or_none(&from->signature, "Feed.signature", feed->signature.b,
				  sizeof(feed->signature.b), err) &&
	       rows_take(from->rows, arena, &feed->rows, err);
}

static bool take_attach(const Weft__Peer__Attach *from, struct attach *ret, struct err *err)
{
	if (from->token.len > POD_TOKEN_MAX) {
		err_refuse(err, EBADMSG, "Attach.token has more than %d bytes", POD_TOKEN_MAX);
		return false;
	}
	ret->token = (struct bytes){ from->token.data, from->token.len };
	ret->seen = from->seen;
	ret->nonce = from->nonce;
	ret->n_holds = from->n_holds;
	return take_name(from->name, "Attach.name", ret->name, err) &&
	       take_blocks(from->holds, from->n_holds, "Attach.holds", ret->holds, err) &&
	       take_bytes_or_none(&from->sign_pk, "Attach.sign_pk", ret->sign_pk.b,
				  sizeof(ret->sign_pk.b), err) &&
	       take_bytes_or_none(&from->proof, "Attach.proof", ret->proof.b, sizeof(ret->proof.b),
				  err) &&
	       take_bytes_or_none(&from->proof_signature, "Attach.proof_signature",
				  ret->proof_signature.b, sizeof(ret->proof_signature.b), err) &&
	       take_bytes_or_none(&from->boot, "Attach.boot", ret->boot.b, sizeof(ret->boot.b),
				  err) &&
	       take_reference(&from->node_ref, "Attach.node_ref", ret->node_ref, err);
}

static bool take_block_list(const Weft__Peer__Blocks *from, struct block_list *ret, struct err *err)
{
	ret->n = from->n_block;
	return take_blocks(from->block, from->n_block, "Blocks.block", ret->block, err);
}

/* An operation of a newer version stays COMMAND_UNKNOWN, and the keeper answers that it cannot do
 * it. */
static bool take_op(const Weft__Peer__Command *from, struct command *ret, struct err *err)
{
	switch (from->op_case) {
	case WEFT__PEER__COMMAND__OP_ATTACH:
		ret->op = COMMAND_ATTACH;
		return take_attach(from->attach, &ret->attach, err);
	case WEFT__PEER__COMMAND__OP_ACQUIRE:
		ret->op = COMMAND_ACQUIRE;
		ret->acquire.count = from->acquire->count;
		ret->acquire.exact = from->acquire->use_exact;
		ret->acquire.block = from->acquire->exact;
		return true;
	case WEFT__PEER__COMMAND__OP_RELEASE:
		ret->op = COMMAND_RELEASE;
		return take_block_list(from->release, &ret->blocks, err);
	case WEFT__PEER__COMMAND__OP_THAW:
		ret->op = COMMAND_THAW;
		return take_block_list(from->thaw, &ret->blocks, err);
	case WEFT__PEER__COMMAND__OP_KEEPER:
		ret->op = from->keeper ? COMMAND_KEEPER : COMMAND_UNKNOWN;
		return true;
	case WEFT__PEER__COMMAND__OP_LEAVE:
		ret->op = from->leave ? COMMAND_LEAVE : COMMAND_UNKNOWN;
		return true;
	default: /* generated enum: operations that are not ours yet, and none */
		ret->op = COMMAND_UNKNOWN;
		return true;
	}
}

static bool take_observed(const Weft__Peer__Observed *from, struct observed *ret, struct err *err)
{
	if (!from)
		return true;
	ret->members = from->members;
	ret->cooled = from->cooled;
	return take_endpoint(from->endpoint, "Observed.endpoint", &ret->endpoint, err);
}

static bool decode_command(const void *message, struct arena *arena, struct message *ret,
			   struct err *err)
{
	const Weft__Peer__Command *from = message;
	struct command *command = &ret->command;

	(void)arena;
	command->epoch = from->epoch;
	command->seq = from->seq;
	return take_uid(&from->uid, "Command.uid", &command->uid, err) &&
	       take_op(from, command, err) &&
	       take_observed(from->observed, &command->observed, err);
}

static bool decode_reply(const void *message, struct arena *arena, struct message *ret,
			 struct err *err)
{
	const Weft__Peer__Reply *from = message;
	struct reply *reply = &ret->reply;

	(void)arena;
	reply->seq = from->seq;
	reply->outcome = peer_outcome(from->outcome);
	reply->epoch = from->epoch;
	reply->ledger_version = from->ledger_version;
	reply->n_blocks = from->n_block;
	reply->retry_ms = from->retry_ms;
	reply->name_in_use = from->name_in_use;
	reply->has_redirect = from->redirect.len > 0;
	return take_blocks(from->block, from->n_block, "Reply.block", reply->blocks, err) &&
	       (!reply->has_redirect ||
		take_uid(&from->redirect, "Reply.redirect", &reply->redirect, err)) &&
	       take_text(from->text, "Reply.text", reply->text, TEXT_LEN_MAX, err);
}

/* ---- all types */

struct message_kind {
	const ProtobufCMessageDescriptor *message; /* NULL: this agent does not know the type */
	bool (*decode)(const void *message, struct arena *arena, struct message *ret,
		       struct err *err);
	bool critical;
};

static const struct message_kind types[] = {
	[MESSAGE_HELLO] = { &weft__peer__hello__descriptor, decode_hello, true },
	[MESSAGE_BYE] = { &weft__peer__bye__descriptor, decode_bye, false },
	[MESSAGE_PING] = { &weft__peer__ping__descriptor, decode_ping, false },
	[MESSAGE_HELPER] = { &weft__peer__helper__descriptor, decode_helper, false },
	[MESSAGE_DELTA] = { &weft__peer__delta__descriptor, decode_delta, false },
	[MESSAGE_DIGEST] = { &weft__peer__digest__descriptor, decode_digest, false },
	[MESSAGE_WANT_MEMBERS] = { &weft__peer__want_members__descriptor, decode_want_members,
				   false },
	[MESSAGE_FEED] = { &weft__peer__feed__descriptor, decode_feed, true },
	[MESSAGE_COMMAND] = { &weft__peer__command__descriptor, decode_command, true },
	[MESSAGE_REPLY] = { &weft__peer__reply__descriptor, decode_reply, true },
	[MESSAGE_TRIAL] = { &weft__peer__trial__descriptor, decode_trial, false },
	[MESSAGE_SHEETS] = { &weft__peer__sheets__descriptor, decode_sheets, false },
	[MESSAGE_SHEET_DIGEST] = { &weft__peer__digest__descriptor, decode_digest, false },
	[MESSAGE_WANT_SHEETS] = { &weft__peer__want_sheets__descriptor, decode_want_sheets, false },
	[MESSAGE_WATCH] = { &weft__peer__watch__descriptor, decode_watch, false },
	[MESSAGE_SURVEY] = { &weft__peer__survey__descriptor, decode_survey, false },
	[MESSAGE_SURVEY_ANSWERS] = { &weft__peer__survey_answers__descriptor, decode_survey_answers,
				     false },
};

bool peer_knows(uint8_t type)
{
	return type < sizeof(types) / sizeof(types[0]) && types[type].message;
}

bool peer_is_critical(enum message_type type)
{
	return types[type].critical;
}

bool peer_decode(enum message_type type, struct bytes body, struct arena *arena,
		 struct message *ret, struct err *err)
{
	const void *message;

	assert(peer_knows((uint8_t)type));
	memset(ret, 0, sizeof(*ret));
	ret->type = type;
	message = unpack(types[type].message, &peer_limits, body, arena, err);
	return message && types[type].decode(message, arena, ret, err);
}
