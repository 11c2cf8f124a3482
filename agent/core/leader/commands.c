/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Receives ledger commands from other nodes. The leader checks each command, "stamps" it by adding
 * what it observes about the sender, such as its address, and submits it to the writer
 * (ledger/writer.c), which applies and stores it. Any other agent redirects the sender to the
 * leader. Every command gets exactly one reply.
 */
#include "core/leader/private.h"

/* Who may issue a command. */
enum issuer {
	ISSUER_NODE,     /* any node, about itself */
	ISSUER_OPERATOR, /* weftctl, on a node that is allowed to manage the cluster */
	ISSUER_LEADER,   /* only the leader itself */
};

static enum issuer issuer_of(enum command_op op)
{
	switch (op) {
	case COMMAND_UNKNOWN: /* from a later release; the ledger denies it with a reason */
	case COMMAND_ATTACH:
	case COMMAND_ACQUIRE:
	case COMMAND_RELEASE:
	case COMMAND_LEAVE:
		return ISSUER_NODE;
	case COMMAND_RANGE:
	case COMMAND_RECLAIM:
	case COMMAND_SET:
	case COMMAND_POLICIES:
	case COMMAND_ROLE:
	case COMMAND_TOKEN:
	case COMMAND_REVOKE:
	case COMMAND_ACCESS:
	case COMMAND_MOVE:
		return ISSUER_OPERATOR;
	case COMMAND_EXPIRE:
	case COMMAND_LEADER:
	case COMMAND_PREFIX:
		break;
	}
	return ISSUER_LEADER;
}

static bool is_from_operator(enum command_op op)
{
	return issuer_of(op) == ISSUER_OPERATOR;
}

static void reply_to(struct leader_ctx *ctx, struct conn *conn, const struct reply *reply)
{
	struct message *message = conn_send_new(conn, MESSAGE_REPLY, ctx->out);

	message->reply = *reply;
	conn->n_unanswered--;
	conn->commanded_at = ctx->out->now;
	/* The sender treats its command as complete only when the change appears in its copy of the
	 * ledger, so send it any pending ledger update without delay too. */
	conn->flush_at = ctx->out->now;
}

static void refuse_command(struct leader_ctx *ctx, struct conn *conn, const struct command *command,
			   enum outcome outcome, const char *text)
{
	struct reply reply = { .seq = command->seq, .outcome = outcome, .retry_ms = 1000 };

	text_line(reply.text, "%s", text);
	if (outcome == OUTCOME_DENIED)
		reply.retry_ms = LEDGER_DENIED_RETRY_MS;
	if (outcome == OUTCOME_REDIRECT) {
		reply.has_redirect = true;
		reply.redirect = *ledger_leader(ctx->view);
	}
	reply_to(ctx, conn, &reply);
}

/* Records the sender's address and the size of the cluster in command->observed. The writer trusts
 * that structure, so anything that the sender put there is overwritten. */
static void stamp(struct leader_ctx *ctx, const struct conn *conn, struct command *command)
{
	command->observed =
		(struct observed){ .endpoint = conn->proxied ? conn->declares : conn->listens,
				   .members = (uint32_t)ctx->member->members.n };
}

/* Returns a rate-limiting key based on the sender's address, because a malicious node could evade a
 * limit per uid by generating new uids. It can also pick any address in its IPv6 /64, so a /64
 * counts as one source. If the underlay is IPv6, however, many honest nodes may share a /64, and
 * its addresses are spread over 256 keys. */
static struct uid source_of(const struct leader_ctx *ctx, const struct conn *conn)
{
	struct uid source = { { conn->remote.ip_len } };

	memcpy(source.b + 1, conn->remote.ip, conn->remote.ip_len == 4 ? 4 : 8);
	for (size_t i = 8; ctx->node->underlay_len == 16 && i < conn->remote.ip_len; i++)
		source.b[9] = (uint8_t)(source.b[9] + conn->remote.ip[i]);
	return source;
}

/* Applies the rate limit. Returns false if it has refused the command. */
static bool admit_command(struct leader_ctx *ctx, struct conn *conn, const struct command *command)
{
	bool has_row = ledger_peer_by_uid(ctx->view, &conn->uid) != NULL;
	struct uid sender = has_row ? conn->uid : source_of(ctx, conn);

	if (!quota_admit(&ctx->command_quota, &sender, COMMANDS_INTERVAL_MS, ctx->out->now)) {
		refuse_command(ctx, conn, command, OUTCOME_BUSY,
			       "the leader accepts one command a second from each node");
		return false;
	}
	return true;
}

/*
 * A joining node may take the name of a member that no longer responds (protocol.md 3.3). If so,
 * this records that member in command->observed.silent; otherwise the writer will refuse the name.
 *
 * To find out, we announce a suspicion that the member is down, which it will refute if it is
 * running. Returns false while we wait for that. There is no need to wait if the sender has that
 * member's address, unless it connected through a proxy, where we cannot verify its address.
 */
static bool stamp_name(struct leader_ctx *ctx, struct command *command, bool proxied)
{
	const struct peer_row *row = ledger_peer(ctx->view, command->attach.name);
	const struct member *member;
	struct endpoint control;

	if (!row || row->status != PEER_ATTACHED || uid_eq(&row->uid, &command->uid))
		return true; /* no other member has the name */
	if (uid_eq(&row->uid, &ctx->settings->uid))
		return true;
	member = members_by_uid(&ctx->member->members, &row->uid);
	control = member ? members_control(member) : row->endpoint;
	if (proxied || !endpoint_eq(&control, &command->observed.endpoint)) {
		/* A leader that is not yet listed in the ledger cannot announce a suspicion. It has
		 * only just contacted the members, though, so it can tell from its connections
		 * whether the node is running. */
		bool can_ask = member && node_own_row(ctx->node);
		bool heard = can_ask ? !member->suspicion &&
					       instant_diff_ms(ctx->out->now, member->since) <
						       SUSPICIONS_REFUTE_MS
				     : conns_up_with(&ctx->member->conns, &row->uid) != NULL;

		if (RULE(name_holder_unheard, heard))
			return true;
		if (can_ask &&
		    RULE(name_holder_asked,
			 suspicions_challenge(ctx->member, &row->uid) < SUSPICIONS_REFUTE_MS))
			return false;
	}
	command->observed.silent = row->uid;
	return true;
}

bool commands_submit_own(struct leader_ctx *ctx, struct command *command)
{
	if (command->op == COMMAND_ATTACH) {
		jwt_review_stamp_own(ctx, command);
		if (!stamp_name(ctx, command, false))
			return false;
	}
	return !shared_store_defers(ctx, command) &&
	       ledger_writer_submit(ctx->node->writer, 0, command, ctx->out);
}

/* Checks the token and the name of an ATTACH. Returns false if it has refused the command. */
static bool admit_attach(struct leader_ctx *ctx, struct conn *conn, struct command *command)
{
	struct uid source = source_of(ctx, conn);
	const char *why = NULL;
	enum outcome outcome;

	if (strangers_token_of(ctx->member, conn))
		command->observed.token = conn->ticket.by;
	outcome = jwt_review_stamp(ctx, &source, command, &why);
	if (outcome != OUTCOME_OK) {
		refuse_command(ctx, conn, command, outcome, why);
		return false;
	}
	if (!stamp_name(ctx, command, conn->proxied)) {
		refuse_command(ctx, conn, command, OUTCOME_BUSY,
			       "the leader is checking whether the other "
			       "node with this name is still running");
		return false;
	}
	return true;
}

/* Handles the leader's request that this node take over from it (transfer.c). The leader cannot
 * undo stepping down, so if we then failed to store the ledger, the cluster would have no leader.
 * We therefore test our disk by rewriting node.log before we agree. */
static void answer_as_successor(struct leader_ctx *ctx, struct conn *conn,
				const struct command *command)
{
	const char *objection = transfer_objection(ctx);

	if (objection) {
		refuse_command(ctx, conn, command, OUTCOME_DENIED, objection);
	} else if (RULE(successor_asked_by_leader, !ledger_is_leader(ctx->view, &conn->uid))) {
		refuse_command(ctx, conn, command, OUTCOME_DENIED, "it follows another leader");
	} else if (ctx->election.asked_on || !persist_rewrite(ctx->ipam, SUCCESSOR_TAG)) {
		refuse_command(ctx, conn, command, OUTCOME_BUSY, "it is waiting for its disk");
	} else {
		ctx->election.asked_on = conn->id;
		ctx->election.asked_seq = command->seq;
	}
}

void commands_successor_stored(struct leader_ctx *ctx, int error, const char *text)
{
	struct conn *conn = conns_find(&ctx->member->conns, ctx->election.asked_on);
	struct command question = { .op = COMMAND_LEADER, .seq = ctx->election.asked_seq };
	const char *objection = GUARD(successor_can_write, !error) ? transfer_objection(ctx) : text;

	ctx->election.asked_on = 0;
	if (!conn || conn->state != CONN_UP)
		return;
	if (objection) {
		refuse_command(ctx, conn, &question, OUTCOME_DENIED, objection);
		return;
	}
	ctx->election.successor_until = instant_add_ms(ctx->out->now, ELECTION_SUCCESSOR_MS);
	reply_to(ctx, conn, &(struct reply){ .seq = question.seq, .outcome = OUTCOME_OK });
}

/* ---- operators' commands (admin.c) */

static const char *setting_objection(struct leader_ctx *ctx, const struct set_setting *set)
{
	if (set->setting == SETTING_RECLAIM_AFTER && set->value && !shared_store_is_etcd(ctx))
		return "reclaim-after works only with a ledger in etcd; to "
		       "free a node's blocks, run 'weftctl forget NODE'";
	if (set->setting != SETTING_ENCRYPT || set->raise)
		return NULL;
	if (ctx->settings->k8s && set->value < ctx->settings->encrypt)
		return "the DaemonSet would raise the rule again; remove its WEFT_ENCRYPT first";
	return NULL;
}

const char *commands_why_no_manager(struct leader_ctx *ctx, const struct uid *uid)
{
	const struct uid *leader = ledger_leader(ctx->view);

	if (GUARD(admin_is_manager, managers_allow(&ctx->view->config, uid)))
		return NULL;
	if (trust_is_alive(ctx->replica, leader) || ctx->view->config.shared)
		return out_text(ctx->out, "only a manager may do this: run it on %.64s",
				node_name_of(ctx->node, leader));
	return out_text(ctx->out,
			"only a manager may do this, and %.40s does not answer: if it is off "
			"for good, %s",
			node_name_of(ctx->node, leader), node_leader_advice(ctx->node));
}

static const char *token_objection(const struct leader_ctx *ctx, const struct token *token)
{
	size_t n_managers = managers_count(&ctx->view->config);

	if (ctx->settings->k8s && !ctx->settings->plain_nodes)
		return "only Kubernetes' Nodes may join: set WEFT_PLAIN_NODES=on in Weft's "
		       "DaemonSet";
	if (token->makes_manager && n_managers == 0)
		return "in Kubernetes the API server decides which nodes may lead";
	if (token->makes_manager && token->expires_s == 0)
		return "a token for a manager must expire: give --ttl a time, such as 1h";
	if (token->makes_manager && n_managers == MANAGERS_MAX)
		return "the cluster already has the maximum number of managers; demote one first";
	return NULL;
}

const char *commands_objection(struct leader_ctx *ctx, const struct command *command)
{
	if (ctx->view->version == 0 || ctx->node->id_state == ID_DUPLICATE)
		return "this node is not currently a member of a cluster; run 'weftctl status'";
	if (command->op == COMMAND_TOKEN)
		return token_objection(ctx, &command->token);
	if (command->op == COMMAND_RANGE)
		return range_objection(ctx->ipam, command->range);
	if (command->op == COMMAND_MOVE)
		return transfer_why_not(ctx, command->move.name);
	return command->op == COMMAND_SET ? setting_objection(ctx, &command->set) : NULL;
}

/* While ledger writes are paused, an operator's command is refused rather than queued. Otherwise it
 * could take effect long after the operator has given up. */
bool commands_administer(struct leader_ctx *ctx, uint32_t conn, const struct command *command,
			 struct reply *ret)
{
	const char *objection = commands_objection(ctx, command);
	struct command own = *command;

	own.uid = ctx->settings->uid;
	own.observed.operator_node = command->uid;
	*ret = (struct reply){ .seq = command->seq, .ledger_version = ctx->view->version };
	if (objection)
		ledger_reply(ret, OUTCOME_DENIED, "%s", objection);
	else if (!ledger_writer_is_active(ctx->node->writer))
		ledger_reply(ret, OUTCOME_NO_LEADER,
			     "the new leader has not stored the ledger yet");
	else if (catch_up_obstacle(ctx))
		ledger_reply(ret, OUTCOME_DENIED, "%s", catch_up_obstacle(ctx));
	else if (command->op == COMMAND_MOVE)
		transfer_requested(ctx, command, ret);
	else if (!catch_up_is_done(ctx) || shared_store_defers(ctx, command) ||
		 !ledger_writer_submit(ctx->node->writer, conn, &own, ctx->out))
		ledger_reply(ret, OUTCOME_BUSY, "the leader is busy");
	else
		return true;
	return false;
}

static void receive_from_operator(struct leader_ctx *ctx, struct conn *conn,
				  const struct command *command)
{
	const char *no_manager = commands_why_no_manager(ctx, &conn->uid);
	struct reply reply;

	if (RULE(admin_needs_lease, ctx->settings->k8s && ctx->view->config.shared))
		refuse_command(ctx, conn, command, OUTCOME_FENCED,
			       "the ledger is stored in Kubernetes");
	else if (RULE(admin_is_member, !ledger_member(ctx->view, &conn->uid)))
		refuse_command(ctx, conn, command, OUTCOME_DENIED,
			       "the leader does not list this node; run it on a member");
	else if (no_manager)
		refuse_command(ctx, conn, command, OUTCOME_DENIED, no_manager);
	else if (!commands_administer(ctx, conn->id, command, &reply))
		reply_to(ctx, conn, &reply);
}

/* ---- receiving commands of any kind, and delivering the writer's replies */

void commands_receive(struct leader_ctx *ctx, struct conn *conn, const struct command *command)
{
	/* Between nodes, COMMAND_LEADER only asks whether the receiver could take over. */
	bool is_reserved = issuer_of(command->op) == ISSUER_LEADER && command->op != COMMAND_LEADER;
	struct command stamped = *command;

	conn->n_unanswered++;
	if (!uid_eq(&command->uid, &conn->uid) || is_reserved) {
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
	if (!ledger_writer_is_active(ctx->node->writer)) {
		if (uid_eq(ledger_leader(ctx->view), &ctx->settings->uid) ||
		    ctx->view->version == 0)
			refuse_command(ctx, conn, command, OUTCOME_NO_LEADER,
				       out_text(ctx->out,
						"%.64s is not currently acting as the leader",
						ctx->settings->name));
		else
			refuse_command(ctx, conn, command, OUTCOME_REDIRECT,
				       "another node is the leader");
		return;
	}
	if (!admit_command(ctx, conn, command))
		return;
	if (is_from_operator(command->op)) {
		receive_from_operator(ctx, conn, command);
		return;
	}
	stamp(ctx, conn, &stamped);
	if (command->op == COMMAND_ATTACH && !admit_attach(ctx, conn, &stamped))
		return;
	if (catch_up_obstacle(ctx))
		refuse_command(ctx, conn, command, OUTCOME_BUSY, catch_up_obstacle(ctx));
	else if (!shared_store_reserve_room(ctx, command))
		refuse_command(ctx, conn, command, OUTCOME_BUSY,
			       out_text(ctx->out, "%s is full: forget the nodes that are gone",
					k8s_ledger_name(ctx->node)));
	else if (!jwt_review_admit_return(ctx, command))
		refuse_command(ctx, conn, command, OUTCOME_BUSY,
			       "this node releases blocks too often");
	else if (shared_store_defers(ctx, command))
		refuse_command(ctx, conn, command, OUTCOME_BUSY,
			       "the ledger was rolled back, and the leader "
			       "is waiting for nodes to report their blocks");
	else if (!ledger_writer_submit(ctx->node->writer, conn->id, &stamped, ctx->out))
		refuse_command(ctx, conn, command, OUTCOME_BUSY,
			       "the leader has too many commands waiting");
}

void commands_reply(struct leader_ctx *ctx, const struct ledger_writer_result *result)
{
	for (size_t i = 0; i < result->n_replies; i++) {
		struct ledger_writer_reply *reply = &result->replies[i];
		struct conn *conn = conns_find(&ctx->member->conns, reply->conn);

		/* If the ledger is in a local file, BUSY means that the disk is full. Report that
		 * to the operator at once instead of retrying. */
		if (is_from_operator(reply->op) && reply->reply.outcome == OUTCOME_BUSY &&
		    !ctx->view->config.shared)
			reply->reply.outcome = OUTCOME_DENIED;
		if (reply->op == COMMAND_LEADER)
			transfer_stored(ctx, &reply->reply);
		else if (reply->conn == 0 && is_from_operator(reply->op))
			admin_reply(ctx, &ctx->settings->uid, &reply->reply);
		else if (reply->conn == 0)
			client_reply(ctx->ipam, &ctx->settings->uid, &reply->reply);
		else if (conn && conn->state == CONN_UP &&
			 (is_from_operator(reply->op) || uid_eq(&conn->uid, &reply->uid)))
			reply_to(ctx, conn, &reply->reply);
	}
}
