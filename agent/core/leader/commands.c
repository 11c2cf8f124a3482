/* SPDX-License-Identifier: Apache-2.0 */
/* Commands that peers send to this agent: a leader stamps and submits them, any other agent
 * redirects them. */
#include "core/leader/private.h"

#include "base/siphash.h"

static void reply_to(struct leader_ctx *ctx, struct conn *conn, const struct reply *reply)
{
	struct message *message = conn_send_new(conn, MESSAGE_REPLY, ctx->out);

	message->reply = *reply;
	conn->n_unanswered--;
	conn->commanded_at = ctx->out->now;
	conn->flush_at = ctx->out->now; /* only the ledger confirms a command */
}

static uint64_t number_of(const struct command *command)
{
	return command->op == COMMAND_ATTACH ? command->attach.nonce : command->seq;
}

static void refuse_command(struct leader_ctx *ctx, struct conn *conn, const struct command *command,
			   enum outcome outcome, const char *text)
{
	struct reply reply = { .seq = number_of(command), .outcome = outcome, .retry_ms = 1000 };

	text_line(reply.text, "%s", text);
	if (outcome == OUTCOME_DENIED)
		reply.retry_ms = LEDGER_DENIED_RETRY_MS;
	if (outcome == OUTCOME_REDIRECT) {
		reply.has_redirect = true;
		reply.redirect = *ledger_leader(ctx->view);
	}
	reply_to(ctx, conn, &reply);
}

/* Replace whatever the sender put there with what this leader observes. */
static void stamp(struct leader_ctx *ctx, const struct conn *conn, struct command *command)
{
	command->observed = (struct observed){ .endpoint = conn->listens,
					       .members = (uint32_t)ctx->members->n };
	if (command->op == COMMAND_ATTACH &&
	    !GUARD(proof_signed, machine_verify(&ctx->node->cluster, command)))
		command->attach.proof = (struct machine_proof){ 0 };
}

/* Rate limits go by address, because an insider can invent uids. It can also invent addresses
 * within an IPv6 /64, so a /64 counts as one source, or as 256 if the nodes use IPv6. */
static struct uid source_of(const struct leader_ctx *ctx, const struct conn *conn)
{
	struct uid source = { { conn->remote.ip_len } };

	memcpy(source.b + 1, conn->remote.ip, conn->remote.ip_len == 4 ? 4 : 8);
	for (size_t i = 8; ctx->node->underlay_len == 16 && i < conn->remote.ip_len; i++)
		source.b[9] = (uint8_t)(source.b[9] + conn->remote.ip[i]);
	return source;
}

/* The sources of one /64 also share a limit. */
static int64_t spend_name(struct leader_ctx *ctx, struct uid source, uint64_t deed)
{
	struct quota *quota = &ctx->name_quota;
	struct instant now = ctx->out->now;
	struct uid lan = source;
	int64_t wait_ms;

	lan.b[9] = 0;
	lan.b[10] = 1;
	if (quota_is_repeat(quota, &source, deed))
		return 0;
	wait_ms = quota_wait_ms(quota, &lan, COMMANDS_LAN_NAMES, COMMANDS_NAME_INTERVAL_MS, now);
	if (wait_ms == 0)
		wait_ms = quota_spend(quota, &source, deed, COMMANDS_NAME_INTERVAL_MS, now);
	if (wait_ms == 0 && source.b[0] == 16)
		(void)quota_count(quota, &lan, 0, COMMANDS_NAME_INTERVAL_MS, now);
	return wait_ms;
}

/* How long a uid without a row must wait for one (protocol.md 3.3). */
static int64_t name_wait_ms(struct leader_ctx *ctx, const struct conn *conn,
			    const struct command *command)
{
	const char *name = command->attach.name;
	const struct peer_row *row = ledger_peer(ctx->view, name);
	struct siphash deed;

	if (command->observed.name_proven || (row && uid_eq(&row->uid, &conn->uid)))
		return 0;
	if (row && row->status == PEER_ATTACHED && command->observed.found != FOUND_ITSELF)
		return 0; /* the ledger will refuse it */
	/* The hash has a secret key, because two names with one hash would be counted once. */
	siphash_init(&deed, ctx->settings->term_seed);
	siphash_update(&deed, conn->uid.b, sizeof(conn->uid.b));
	siphash_update(&deed, name, strlen(name));
	return spend_name(ctx, source_of(ctx, conn), siphash_final(&deed));
}

/* False: the command was refused. */
static bool admit_command(struct leader_ctx *ctx, struct conn *conn, const struct command *command)
{
	bool has_row = ledger_peer_by_uid(ctx->view, &conn->uid) != NULL;
	struct uid sender = has_row ? conn->uid : source_of(ctx, conn);

	if (quota_spend(&ctx->command_quota, &sender, 0, COMMANDS_INTERVAL_MS, ctx->out->now)) {
		refuse_command(ctx, conn, command, OUTCOME_BUSY,
			       "the leader accepts one command a second from each node");
		return false;
	}
	return true;
}

/* Completes the stamp. False: the ATTACH was refused. */
static bool admit_attach(struct leader_ctx *ctx, struct conn *conn, struct command *command)
{
	struct uid source = source_of(ctx, conn);
	const char *why = NULL;
	enum outcome outcome = token_review_stamp(ctx, &source, command, &why);
	int64_t wait_ms;

	if (outcome != OUTCOME_OK) {
		refuse_command(ctx, conn, command, outcome, why);
		return false;
	}
	if (!session_checks_stamp(ctx, conn, command)) {
		refuse_command(ctx, conn, command, OUTCOME_BUSY,
			       "the leader checks that no other agent runs under this name, which "
			       "takes about 20 s; if all other nodes are down, start one, or see "
			       "'weftctl forget --help'");
		return false;
	}
	wait_ms = name_wait_ms(ctx, conn, command);
	if (wait_ms > 0)
		refuse_command(ctx, conn, command, OUTCOME_DENIED,
			       out_text(ctx->out,
					"too many new nodes have joined from this %s: "
					"wait %lld min, or restart the leader's agent",
					conn->remote.ip_len == 16 ? "/64" : "address",
					(long long)(wait_ms + 59999) / 60000));
	return wait_ms == 0;
}

/* The leader cannot take its last entry back, so the successor writes a new file before it
 * agrees. */
static void answer_as_successor(struct leader_ctx *ctx, struct conn *conn,
				const struct command *command)
{
	const char *objection = transfer_objection(ctx);

	if (objection) {
		refuse_command(ctx, conn, command, OUTCOME_DENIED, objection);
	} else if (!GUARD(successor_asked_by_leader, ledger_is_leader(ctx->view, &conn->uid))) {
		refuse_command(ctx, conn, command, OUTCOME_DENIED, "it follows another leader");
	} else if (ctx->terms.asked_on || !persist_rewrite(ctx->ipam, SUCCESSOR_TAG)) {
		refuse_command(ctx, conn, command, OUTCOME_BUSY, "it waits for its disk");
	} else {
		ctx->terms.asked_on = conn->id;
		ctx->terms.asked_seq = command->seq;
	}
}

void commands_successor_stored(struct leader_ctx *ctx, int error, const char *text)
{
	struct conn *conn = conns_find(ctx->conns, ctx->terms.asked_on);
	struct command question = { .op = COMMAND_LEADER, .seq = ctx->terms.asked_seq };
	const char *objection = GUARD(successor_can_write, !error) ? transfer_objection(ctx) : text;

	ctx->terms.asked_on = 0;
	if (!conn || conn->state != CONN_UP)
		return;
	if (objection) {
		refuse_command(ctx, conn, &question, OUTCOME_DENIED, objection);
		return;
	}
	ctx->terms.successor_until = instant_add_ms(ctx->out->now, ELECTION_SUCCESSOR_MS);
	reply_to(ctx, conn, &(struct reply){ .seq = question.seq, .outcome = OUTCOME_OK });
}

void commands_receive(struct leader_ctx *ctx, struct conn *conn, const struct command *command)
{
	struct command stamped = *command;

	conn->n_unanswered++;
	if (!uid_eq(&command->uid, &conn->uid) || command->op == COMMAND_EXPIRE) {
		out_log(ctx->out, TRACE_PEER,
			"%s sent a command in another node's name -> connection closed",
			conn->name);
		conn_bye(conn, BYE_PROTOCOL, "a command in another node's name", ctx->out);
		return;
	}
	if (command->op == COMMAND_LEADER) {
		answer_as_successor(ctx, conn, command);
		return;
	}
	if (!leader_is_active(ctx->node->leader)) {
		if (uid_eq(ledger_leader(ctx->view), &ctx->settings->uid) ||
		    ctx->view->version == 0)
			refuse_command(ctx, conn, command, OUTCOME_NO_LEADER,
				       out_text(ctx->out, "%.64s does not act as the leader now",
						ctx->settings->name));
		else
			refuse_command(ctx, conn, command, OUTCOME_REDIRECT,
				       "another node is the leader");
		return;
	}
	if (!admit_command(ctx, conn, command))
		return;
	stamp(ctx, conn, &stamped);
	if (command->op == COMMAND_ATTACH && !admit_attach(ctx, conn, &stamped))
		return;
	if (!k8s_store_reserve_room(ctx, command))
		refuse_command(
			ctx, conn, command, OUTCOME_BUSY,
			"the ConfigMap weft-ledger is full: see 'weftctl status' on the leader");
	else if (k8s_store_defers(ctx, command))
		refuse_command(ctx, conn, command, OUTCOME_BUSY,
			       "the leader waits for nodes with blocks of a lost term");
	else if (!leader_submit(ctx->node->leader, conn->id, &stamped, ctx->out))
		refuse_command(ctx, conn, command, OUTCOME_BUSY,
			       "the leader has too many commands waiting");
}

void commands_forget(struct leader_ctx *ctx, uint32_t client, const struct reclaim *reclaim)
{
	struct command command = {
		.uid = ctx->settings->uid, .seq = client, .op = COMMAND_RECLAIM, .reclaim = *reclaim
	};

	if (ctx->forget_client || !leader_submit(ctx->node->leader, 0, &command, ctx->out))
		answer_refuse(ctx->node, client, ANSWER_TRY_LATER, "try again",
			      "the leader is busy");
	else
		ctx->forget_client = client;
}

void commands_client_gone(struct leader_ctx *ctx, uint32_t client)
{
	if (ctx->forget_client != client)
		return;
	leader_withdraw(ctx->node->leader, COMMAND_RECLAIM, client);
	ctx->forget_client = 0;
}

static void answer_operator(struct leader_ctx *ctx, uint32_t *client, const struct reply *reply)
{
	if (!*client || reply->seq != *client)
		return;
	if (reply->outcome == OUTCOME_OK)
		answer_done(ctx->node, *client);
	else
		answer_refuse(ctx->node, *client, ANSWER_FAILED, "", "%s", reply->text);
	*client = 0;
}

void commands_reply(struct leader_ctx *ctx, const struct leader_chosen *chosen)
{
	for (size_t i = 0; i < chosen->n_replies; i++) {
		const struct leader_reply *reply = &chosen->replies[i];
		struct conn *conn = conns_find(ctx->conns, reply->conn);

		if (reply->op == COMMAND_RECLAIM)
			answer_operator(ctx, &ctx->forget_client, &reply->reply);
		else if (reply->op == COMMAND_LEADER)
			transfer_stored(ctx, &reply->reply);
		else if (reply->op == COMMAND_RANGE)
			answer_operator(ctx, &ctx->node->range_client, &reply->reply);
		else if (reply->conn == 0)
			client_reply(ctx->ipam, &ctx->settings->uid, &reply->reply);
		else if (conn && conn->state == CONN_UP && uid_eq(&conn->uid, &reply->uid))
			reply_to(ctx, conn, &reply->reply);
	}
}
