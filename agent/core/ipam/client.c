/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sends this node's commands to the leader, one at a time: ATTACH, ACQUIRE when few addresses are
 * free, RELEASE of unused blocks, and LEAVE. A command is repeated until our copy of the signed
 * ledger shows its effect. A reply alone confirms nothing.
 *
 *   NONE ---begin---> SAVING ---its seq is durable---> OUT ---+
 *    ^                  |  not stored                   |     | sent again: no reply, redirected,
 *    |                  |                               | <---+ busy ...
 *    +------------------+---- refused, or session lost -+
 *    +------------------------ the view shows it -------+
 */
#include "core/ipam/private.h"

#include "base/fsm.h"

enum {
	SEND_AGAIN_MS = 1000,
	NO_SPACE_MS = 5000,
	REPLY_WAIT_MS = 5000,
	DENIED_RETRY_MS = 30000,
	WAIT_MAX_MS = 300000,
};

static const unsigned may_become[CLIENT_STATE_COUNT] = {
	[CLIENT_NONE] = MAY(CLIENT_SAVING),
	[CLIENT_SAVING] = MAY(CLIENT_OUT) | MAY(CLIENT_NONE),
	[CLIENT_OUT] = MAY(CLIENT_NONE),
};

static void client_become(struct ledger_client *commands, enum client_state next)
{
	STATE_MOVE(may_become, commands->state, next);
}

void client_init(struct ledger_client *commands)
{
	*commands = (struct ledger_client){ .not_before = { .ms = INT64_MIN } };
}

void client_end(struct ipam_ctx *ctx)
{
	if (ctx->commands.state != CLIENT_NONE)
		client_become(&ctx->commands, CLIENT_NONE);
	ctx->commands.has_redirect = false;
}

void client_session_ended(struct ipam_ctx *ctx)
{
	client_end(ctx);
	if (!MUTANT(refusal_outlives_session))
		ctx->commands.not_before = ctx->out->now;
}

void client_saved(struct ipam_ctx *ctx)
{
	client_become(&ctx->commands, CLIENT_OUT);
	ctx->commands.send_at = ctx->out->now;
}

/* Take the number back: if no command carried it, our row would never show it, and the view would
 * never confirm this session. An ATTACH has a nonce instead. */
void client_not_saved(struct ipam_ctx *ctx)
{
	struct ledger_client *commands = &ctx->commands;

	if (commands->state == CLIENT_SAVING && commands->command.op != COMMAND_ATTACH)
		ctx->session.seq--;
	client_end(ctx);
}

/* The command has taken effect when the row's last seq is its own. */
void client_settle(struct ipam_ctx *ctx)
{
	struct ledger_client *commands = &ctx->commands;

	if (commands->state != CLIENT_OUT || !session_is_shown(ctx))
		return;
	client_end(ctx);
	if (session_my_row(ctx)->last_reply.outcome == OUTCOME_NO_SPACE)
		commands->not_before = instant_add_ms(ctx->out->now, NO_SPACE_MS);
	else
		ctx->session.why[0] = '\0';
}

/* Returns why a command cannot be sent to this leader now, or NULL if it can. In that case,
 * *ret_conn is NULL if this agent is the leader. */
static const char *reach_leader(struct ipam_ctx *ctx, const struct uid *leader, enum command_op op,
				struct conn **ret_conn)
{
	const struct peer_row *row = ledger_member(ctx->view, leader);

	*ret_conn = NULL;
	if (leader_is_active(ctx->node->leader) && !ctx->view->config.shared &&
	    !GUARD(leader_stays, op != COMMAND_LEAVE))
		return "no other node has taken over the ledger yet";
	if (uid_eq(leader, &ctx->settings->uid))
		return leader_is_active(ctx->node->leader)
			       ? NULL
			       : "this node is named as leader, and has not stored the ledger yet";
	*ret_conn = conns_up_with(ctx->conns, leader);
	if (*ret_conn)
		return NULL;
	return out_text(ctx->out,
			"no connection to the leader %s: new blocks must wait, owned blocks keep "
			"serving",
			row ? row->name : "(not known yet)");
}

const char *client_leave_obstacle(struct ipam_ctx *ctx)
{
	struct conn *conn;

	return reach_leader(ctx, ledger_leader(ctx->view), COMMAND_LEAVE, &conn);
}

/* ---- beginning a command */

static void begin_command(struct ipam_ctx *ctx, const struct command *command)
{
	struct ledger_client *commands = &ctx->commands;

	commands->command = *command;
	commands->command.uid = ctx->settings->uid;
	commands->command.epoch = ctx->session.epoch;
	commands->command.seq = ++ctx->session.seq;
	client_become(commands, CLIENT_SAVING);
	persist_begin(ctx, PERSIST_SEQ);
}

/* Another node has our tunnel MAC, which is derived from the uid. We trust only the signed ledger
 * for this. Our uid has no row yet, so nothing is lost by replacing it. */
static void renew_identity(struct ipam_ctx *ctx, const struct peer_row *rival)
{
	(void)out_add(ctx->out, ACTION_NEW_IDENTITY);
	out_add(ctx->out, ACTION_DIE)->die =
		out_text(ctx->out,
			 "%s has the same tunnel MAC as this node: start weftd again, "
			 "it will have a new identity",
			 rival->name);
	ctx->node->stopping = true;
}

static void begin_attach(struct ipam_ctx *ctx)
{
	struct ledger_client *commands = &ctx->commands;
	struct attach *attach = &commands->command.attach;
	const struct peer_row *rival = ledger_mac_rival(ctx->view, &ctx->settings->uid);

	if (rival) {
		renew_identity(ctx, rival);
		return;
	}
	session_become(&ctx->session, SESSION_PREPARING);
	commands->command = (struct command){ .uid = ctx->settings->uid, .op = COMMAND_ATTACH };
	*attach = (struct attach){
		.seen = ctx->view->version,
		.nonce = ctx->session.nonce,
		.sign_pk = ctx->settings->sign_key.pk,
		.boot = ctx->settings->boot,
	};
	memcpy(attach->name, ctx->settings->name, sizeof(attach->name));
	memcpy(attach->node_ref, k8s_node_ref(ctx->node), sizeof(attach->node_ref));
	machine_prove(&ctx->settings->machine_proof, &ctx->node->cluster, &commands->command);
	session_prepare_attach(ctx, attach);
	client_become(commands, CLIENT_SAVING);
	persist_begin(ctx, PERSIST_END);
}

static uint32_t first_grant(const struct ipam_ctx *ctx)
{
	uint32_t share = ledger_fair_share(ctx->view, (uint32_t)ctx->view->n_attached);

	return GUARD(first_grant_is_fair, ctx->settings->first_blocks <= share)
		       ? ctx->settings->first_blocks
		       : share;
}

/* How many blocks to ask for now: the first grant, or one more at low water. */
static uint32_t blocks_needed(const struct ipam_ctx *ctx, bool exact)
{
	struct blocks_counts counts = blocks_count(&ctx->blocks);

	if (duplicate_id_alarm(ctx->node) || ctx->clock.holds)
		return 0;
	if (!GUARD(hunger_limit, ctx->blocks.n < ledger_max_blocks(ctx->view)))
		return 0;
	if (exact)
		return 1;
	if (ctx->blocks.n < first_grant(ctx))
		return first_grant(ctx) - (uint32_t)ctx->blocks.n;
	return counts.free < blocks_low_water(counts.size) ? 1 : 0;
}

static struct surplus next_surplus(const struct ipam_ctx *ctx)
{
	return blocks_surplus(&ctx->blocks, first_grant(ctx),
			      ledger_is_full(ctx->view) && !MUTANT(no_pressure));
}

static struct own_block *surplus(const struct ipam_ctx *ctx)
{
	struct surplus next = next_surplus(ctx);

	if (MUTANT(reuse))
		return ctx->blocks.n > 1 ? ctx->blocks.own[ctx->blocks.n - 1] : NULL;
	return instant_reached(ctx->out->now, next.at) ? next.block : NULL;
}

/* The previous process may have stored a RELEASE without sending it. No node can use that block
 * until a later command of this session reaches the ledger. */
static bool has_open_command(const struct ipam_ctx *ctx)
{
	const struct peer_row *row = session_my_row(ctx);

	return row && row->epoch == ctx->session.epoch && row->last_seq < ctx->session.seq;
}

/* Whether the leader has answered NO_SPACE, and the range is still full. Another request would get
 * the same answer, but would cost a new ledger version that every node must receive. This is false
 * while the previous process has left a command open, because only a new command replaces it. */
static bool nothing_is_free(const struct ipam_ctx *ctx)
{
	const struct peer_row *row = session_my_row(ctx);

	return session_is_shown(ctx) && row->last_reply.outcome == OUTCOME_NO_SPACE &&
	       ledger_is_full(ctx->view);
}

static void begin_due(struct ipam_ctx *ctx)
{
	struct command command = { 0 };
	struct own_block *back;
	uint32_t block = 0;
	bool exact = ctx->hooks->wanted_block(ctx->top, &block);
	uint32_t count = blocks_needed(ctx, exact);

	if (ctx->session.leave_wanted && ctx->pods.n)
		session_stay(ctx, "a pod was attached in the meantime");
	/* A LEAVE removes our blocks from node.log, and only the leader can give them back. So
	 * begin it only while the leader is reachable. */
	if (ctx->session.leave_wanted && GUARD(leave_in_reach, !client_leave_obstacle(ctx))) {
		ctx->session.leave_begun = true;
		command.op = COMMAND_LEAVE;
		for (size_t i = 0; i < ctx->blocks.n; i++)
			ctx->blocks.own[i]->leaving = true;
		begin_command(ctx, &command);
		return;
	}
	back = surplus(ctx);
	if (count && nothing_is_free(ctx)) {
		ctx->commands.not_before = instant_add_ms(ctx->out->now, NO_SPACE_MS);
	} else if (count) {
		command.op = COMMAND_ACQUIRE;
		command.acquire = (struct acquire){ count, exact, block };
		begin_command(ctx, &command);
	} else if (back) {
		back->leaving = !MUTANT(reuse);
		command.op = COMMAND_RELEASE;
		command.blocks = (struct block_list){ .n = 1, .block = { back->index } };
		out_log(ctx->out, TRACE_INFO, "block %u %s -> released", back->index,
			ledger_is_full(ctx->view) ? "is unused, and the range is full"
						  : "has been unused for a long time");
		begin_command(ctx, &command);
	} else if (ledger_is_full(ctx->view) &&
		   !GUARD(open_command_overtaken, !has_open_command(ctx))) {
		command.op = COMMAND_RELEASE; /* of nothing */
		begin_command(ctx, &command);
	}
}

void client_overtake_leave(struct ipam_ctx *ctx)
{
	if (ctx->commands.state != CLIENT_OUT || ctx->commands.command.op != COMMAND_LEAVE)
		return;
	client_end(ctx);
	for (size_t i = 0; i < ctx->blocks.n; i++)
		ctx->blocks.own[i]->confirmed = false; /* node.log must name them again */
	begin_command(ctx, &(struct command){ .op = COMMAND_RELEASE }); /* of nothing */
}

/* ---- sending the command */

static void send_command(struct ipam_ctx *ctx)
{
	struct ledger_client *commands = &ctx->commands;
	struct conn *conn;
	const char *why;
	struct message *message;

	commands->asked = commands->has_redirect ? commands->redirect : *ledger_leader(ctx->view);
	why = reach_leader(ctx, &commands->asked, commands->command.op, &conn);
	if (ctx->hooks->leader_may_be_copy(ctx->top))
		why = "the leader on this node checks that it is no copy";
	if (ctx->hooks->leader_catches_up(ctx->top))
		text_line(ctx->session.why,
			  "the leader waits up to 30 s for the other nodes to show their ledger");
	commands->send_at =
		instant_add_ms(ctx->out->now, prng_jitter_ms(&ctx->node->prng, SEND_AGAIN_MS, 10));
	if (why) {
		text_line(ctx->session.why, "%s", why);
		return;
	}
	if (!conn) {
		struct command command = commands->command;

		command.observed = (struct observed){ .endpoint = node_listen(ctx->node),
						      .members = (uint32_t)ctx->members->n };
		if (!ctx->hooks->submit(ctx->top, &command))
			text_line(ctx->session.why, "%s", "the leader on this node is busy");
		return;
	}
	message = out_alloc(ctx->out, sizeof(*message));
	message->type = MESSAGE_COMMAND;
	message->command = commands->command;
	/* On an unauthenticated connection, any host could replay the proof under our uid. */
	if (commands->command.op == COMMAND_ATTACH && conn->key_id == KEY_ID_NONE)
		message->command.attach.proof = (struct machine_proof){ 0 };
	if (commands->command.op == COMMAND_ATTACH &&
	    !ctx->hooks->own_token(ctx->top, &conn->uid, &message->command.attach.token)) {
		text_line(ctx->session.why, "waiting for weft-kube to read this pod's token");
		return;
	}
	conn->commanded_at = ctx->out->now;
	conn_send(conn, message, ctx->out);
}

void client_conn_up(struct ipam_ctx *ctx, const struct conn *conn)
{
	if (conn->dialled && conn->want == CONN_WANT_COMMAND)
		ctx->commands.send_at = ctx->out->now;
}

void client_leader_changed(struct ipam_ctx *ctx)
{
	ctx->commands.has_redirect = false;
	ctx->commands.send_at = ctx->out->now;
}

static bool may_begin(const struct ipam_ctx *ctx)
{
	return ctx->view->version > 0 && persist_may_begin(ctx) &&
	       ctx->commands.state == CLIENT_NONE &&
	       instant_reached(ctx->out->now, ctx->commands.not_before);
}

static bool may_attach(const struct ipam_ctx *ctx)
{
	/* The ATTACH lists the blocks of our pods, so it needs a ledger version that has them. */
	if (ctx->pods.n && ctx->view->version < ctx->durable.node.confirmed_in)
		return false;
	/* A clone of this running machine has our boot id. The leader would attach the clone and us
	 * in turn, for ever. */
	if (!GUARD(attach_without_twin, !duplicate_id_alarm(ctx->node) || !node_own_row(ctx->node)))
		return false;
	/* Our row must say where we listen, and a machine that boots may not know that yet. */
	return ctx->node->underlay.have && may_begin(ctx);
}

void client_run(struct ipam_ctx *ctx)
{
	if (ctx->session.state == SESSION_NONE && may_attach(ctx))
		begin_attach(ctx);
	else if (ctx->session.state == SESSION_ATTACHED && may_begin(ctx))
		begin_due(ctx);
	if (ctx->commands.state == CLIENT_OUT &&
	    instant_reached(ctx->out->now, ctx->commands.send_at))
		send_command(ctx);
}

/* ---- replies */

/* Wait as long as the leader says, within reason: it may be wrong, and this node must not sleep for
 * weeks. */
static uint32_t wait_of(const struct reply *reply, uint32_t otherwise_ms)
{
	uint32_t wait_ms = reply->retry_ms ? reply->retry_ms : otherwise_ms;

	return wait_ms < WAIT_MAX_MS ? wait_ms : WAIT_MAX_MS;
}

static void command_refused(struct ipam_ctx *ctx, const struct reply *reply)
{
	uint32_t wait_ms = wait_of(reply, DENIED_RETRY_MS);

	out_log(ctx->out, TRACE_ERR, "rejected by the leader: %s -> retrying in %u s", reply->text,
		wait_ms / 1000);
	ctx->commands.not_before = instant_add_ms(ctx->out->now, wait_ms);
	client_end(ctx);
	if (ctx->session.state == SESSION_ATTACHING)
		session_become(&ctx->session, SESSION_DENIED);
}

void client_reply(struct ipam_ctx *ctx, const struct uid *from, const struct reply *reply)
{
	struct ledger_client *commands = &ctx->commands;
	uint64_t awaited = commands->command.op == COMMAND_ATTACH ? commands->command.attach.nonce
								  : commands->command.seq;

	/* Ignore replies from any other node than the leader that we asked. */
	if (commands->state != CLIENT_OUT || reply->seq != awaited ||
	    !uid_eq(from, &commands->asked))
		return;
	/* An ADD that gets no address meanwhile shows this text. */
	memcpy(ctx->session.why, reply->text, sizeof(ctx->session.why));
	ctx->session.name_in_use = reply->name_in_use;
	switch (reply->outcome) {
	case OUTCOME_OK: /* a reply confirms nothing: the view will show it */
	case OUTCOME_OLD:
		text_line(ctx->session.why, "%s",
			  "the leader has answered; its ledger has not arrived here yet");
		commands->send_at = instant_add_ms(ctx->out->now, REPLY_WAIT_MS);
		break;
	case OUTCOME_NO_SPACE:
	case OUTCOME_FENCED:
		commands->send_at = instant_add_ms(ctx->out->now, REPLY_WAIT_MS);
		break;
	case OUTCOME_DENIED:
		command_refused(ctx, reply);
		break;
	case OUTCOME_REDIRECT:
		commands->has_redirect = reply->has_redirect;
		commands->redirect = reply->redirect;
		commands->send_at = instant_add_ms(ctx->out->now, 200);
		break;
	case OUTCOME_NO_LEADER:
	case OUTCOME_BUSY:
	case OUTCOME_UNKNOWN:
		commands->send_at = instant_add_ms(
			ctx->out->now, prng_jitter_ms(&ctx->node->prng, wait_of(reply, 200), 50));
		break;
	case OUTCOME_COUNT:
		break;
	}
}

const struct uid *client_leader_to_reach(const struct ipam_ctx *ctx)
{
	const struct ledger_client *commands = &ctx->commands;

	if (commands->state != CLIENT_OUT &&
	    !(ctx->session.leave_wanted && ctx->session.state == SESSION_ATTACHED))
		return NULL;
	return commands->has_redirect ? &commands->redirect : ledger_leader(ctx->view);
}

struct instant client_deadline(const struct ipam_ctx *ctx)
{
	if (ctx->node->stopping || ctx->durable.step != PERSIST_IDLE)
		return instant_never();
	if (ctx->commands.state == CLIENT_OUT)
		return ctx->commands.send_at;
	if (instant_after(ctx->durable.after, ctx->out->now))
		return ctx->durable.after;
	if (instant_after(ctx->commands.not_before, ctx->out->now))
		return ctx->commands.not_before;
	return ctx->session.state == SESSION_ATTACHED && ctx->view->version > 0
		       ? next_surplus(ctx).at
		       : instant_never();
}
