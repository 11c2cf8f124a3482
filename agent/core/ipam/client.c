/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sends this node's requests (commands) to the leader, one at a time. ATTACH creates or updates the
 * node's entry (its row) in the ledger, ACQUIRE requests blocks when few addresses are free,
 * RELEASE returns unused blocks, and LEAVE leaves the cluster. A command is repeated until our copy
 * of the signed ledger shows its effect. A reply alone confirms nothing.
 */
#include "core/ipam/private.h"

enum {
	SEND_AGAIN_MS = 1000,
	REPLY_WAIT_MS = 5000,
	DENIED_RETRY_MS = 30000,
	WAIT_MAX_MS = 300000,
};

void client_end(struct ipam_ctx *ctx)
{
	if (ctx->commands.pending)
		ctx->session.why[0] = '\0';
	ctx->commands.pending = ctx->commands.has_redirect = false;
}

/* Returns why a command cannot be sent to this leader now. If it can, returns NULL and sets
 * *ret_conn to the connection, or to NULL if this agent is the leader itself. */
static const char *reach_leader(struct ipam_ctx *ctx, const struct uid *leader, enum command_op op,
				struct conn **ret_conn)
{
	const struct peer_row *row = ledger_member(ctx->view, leader);

	*ret_conn = NULL;
	if (ledger_writer_is_active(ctx->node->writer) && !ctx->view->config.shared &&
	    RULE(leader_stays, op == COMMAND_LEAVE))
		return "no other node has taken over the ledger yet";
	if (uid_eq(leader, &ctx->settings->uid))
		return ctx->hooks->leader_obstacle(ctx->top);
	*ret_conn = conns_up_with(&ctx->member->conns, leader);
	if (*ret_conn)
		return NULL;
	if (row && !ctx->view->config.shared && strcmp(row->name, ctx->settings->name) == 0)
		return "the leader has this node's name but a different key: if "
		       "this machine replaces it, run 'weftctl leader move "
		       "--force' on another manager, or see 'weftctl help recover'";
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

/* ---- deciding which command to send next */

static void begin_command(struct ipam_ctx *ctx, const struct command *command)
{
	struct ledger_client *commands = &ctx->commands;

	commands->command = *command;
	commands->command.uid = ctx->settings->uid;
	commands->command.seq = ++ctx->session.seq;
	commands->pending = true;
	commands->send_at = ctx->out->now;
	ctx->persist.changed = true;
}

/* Replaces this node's key and exits. This is needed when the signed ledger shows another node with
 * our tunnel MAC address, which is derived from the key: the leader would never admit us. We have
 * not joined yet, so no blocks are tied to the old key. */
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

static void add_hold(const struct ipam_ctx *ctx, struct attach *attach, uint32_t ip)
{
	uint32_t index = (ip - ctx->settings->range.ip) / BLOCK_SIZE;

	if (!ledger_may_regain(ctx->view, index, &ctx->settings->uid))
		return;
	for (size_t i = 0; i < attach->n_holds; i++)
		if (attach->holds[i] == index)
			return;
	if (ctx->blocks.n + attach->n_holds < OWN_BLOCKS_MAX)
		attach->holds[attach->n_holds++] = index;
}

/* Returns true if our ledger row needs a new name or address. The leader records the address from
 * which it sees us connect, which behind NAT never matches our own. To avoid sending ATTACH for
 * ever, we report each local address only once. */
static bool is_row_outdated(const struct ipam_ctx *ctx)
{
	const struct peer_row *row = ledger_member(ctx->view, &ctx->settings->uid);
	struct endpoint here = node_listen(ctx->node);

	return !row || strcmp(row->name, ctx->settings->name) != 0 ||
	       (!endpoint_eq(&row->endpoint, &here) && !endpoint_eq(&ctx->commands.told, &here));
}

static void attach_if_needed(struct ipam_ctx *ctx)
{
	struct command command = { .op = COMMAND_ATTACH,
				   .attach.sign_pk = ctx->settings->sign_key.pk };
	const struct peer_row *rival = ledger_mac_rival(ctx->view, &ctx->settings->uid);
	struct attach *attach = &command.attach;

	ctx->commands.check_holds = false;
	for (size_t i = 0; i < ctx->pods.n; i++)
		add_hold(ctx, attach, ctx->pods.items[i]->ip);
	for (size_t i = 0; i < ctx->pods.n_left; i++)
		add_hold(ctx, attach, ctx->pods.left[i].end.ip);
	if (rival) {
		renew_identity(ctx, rival);
	} else if (attach->n_holds > 0 || is_row_outdated(ctx)) {
		memcpy(attach->name, ctx->settings->name, sizeof(attach->name));
		memcpy(attach->node_ref, k8s_node_ref(ctx->node), sizeof(attach->node_ref));
		ctx->commands.told = node_listen(ctx->node);
		begin_command(ctx, &command);
	}
}

static uint32_t first_grant(const struct ipam_ctx *ctx)
{
	uint32_t share = ledger_fair_share(ctx->view, (uint32_t)ctx->view->n_attached);
	/* Four blocks hold 252 pods, so most nodes never need to ask again. In a /16 or smaller
	 * range a new node requests only two, so that a /16 has room for 500 nodes. */
	uint32_t wanted = ctx->settings->first_blocks ?: ctx->settings->range.len < 16 ? 4 : 2;

	return GUARD(first_grant_is_fair, wanted <= share) ? wanted : share;
}

/* Returns how many blocks to request now: enough to reach a new node's initial allocation, or one
 * more when free addresses run low. */
static uint32_t blocks_needed(const struct ipam_ctx *ctx, bool exact)
{
	struct blocks_counts counts = blocks_count(&ctx->blocks);

	if (ledger_is_full(ctx->view))
		return 0;
	if (RULE(hunger_limit, ctx->blocks.n >= ledger_max_blocks(ctx->view)))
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
			      RULE(surplus_when_full, ledger_is_full(ctx->view)));
}

static struct own_block *surplus(const struct ipam_ctx *ctx)
{
	struct surplus next = next_surplus(ctx);

	if (MUTANT(reuse))
		return ctx->blocks.n > 1 ? ctx->blocks.own[ctx->blocks.n - 1] : NULL;
	return instant_reached(ctx->out->now, next.at) ? next.block : NULL;
}

/* Returns true if we gave up blocks for a RELEASE or LEAVE that may never have been sent, for
 * example because the agent crashed. The ledger still assigns those blocks to us, but we cannot use
 * them while that command could yet take effect. A later command from us ends the uncertainty,
 * because the leader then ignores lower numbers. */
static bool has_open_command(const struct ipam_ctx *ctx)
{
	const struct peer_row *row = ledger_member(ctx->view, &ctx->settings->uid);
	size_t n = 0;

	if (!row || row->last_seq >= ctx->session.seq)
		return false;
	for (uint32_t i = UINT32_MAX; ctx->hooks->next_own_block(ctx->top, &i);)
		n++;
	return n > ctx->blocks.n;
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
	/* Starting a LEAVE erases our blocks from the saved state, and only the leader can give
	 * them back. Wait until it is reachable, or the node could neither leave nor start pods. */
	if (ctx->session.leave_wanted && GUARD(leave_in_reach, !client_leave_obstacle(ctx))) {
		ctx->session.leave_begun = true;
		command.op = COMMAND_LEAVE;
		while (ctx->blocks.n > 0)
			session_drop_block(ctx, ctx->blocks.own[0]->index);
		begin_command(ctx, &command);
		return;
	}
	back = surplus(ctx);
	if (RULE(open_command_overtaken, has_open_command(ctx))) {
		/* An earlier RELEASE or LEAVE may have been lost. An empty RELEASE with a higher
		 * number cancels it, so that we can use its blocks again. */
		command.op = COMMAND_RELEASE;
		begin_command(ctx, &command);
	} else if (count) {
		command.op = COMMAND_ACQUIRE;
		command.acquire =
			(struct acquire){ .count = count, .exact = exact, .block = block };
		begin_command(ctx, &command);
	} else if (back) {
		command.op = COMMAND_RELEASE;
		command.blocks = (struct block_list){ .n = 1, .block = { back->index } };
		out_log(ctx->out, TRACE_INFO, "block %u %s -> released", back->index,
			ledger_is_full(ctx->view) ? "is unused, and the range is full"
						  : "has been unused for a long time");
		STEP(reuse, session_drop_block(ctx, back->index));
		begin_command(ctx, &command);
	}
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
	commands->send_at =
		instant_add_ms(ctx->out->now, prng_jitter_ms(&ctx->node->prng, SEND_AGAIN_MS, 10));
	if (why) {
		text_line(ctx->session.why, "%s", why);
		return;
	}
	if (!conn) {
		struct command command = commands->command;

		command.observed = (struct observed){ .endpoint = node_listen(ctx->node),
						      .members = (uint32_t)ctx->member->members.n };
		if (!ctx->hooks->submit(ctx->top, &command))
			text_line(ctx->session.why, "%s", "the leader on this node is busy");
		return;
	}
	message = out_alloc(ctx->out, sizeof(*message));
	message->type = MESSAGE_COMMAND;
	message->command = commands->command;
	if (commands->command.op == COMMAND_ATTACH &&
	    !ctx->hooks->own_jwt(ctx->top, &conn->uid, &message->command.attach.jwt)) {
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
	if (ctx->session.state == SESSION_LEFT || ctx->node->stopping)
		return false;
	return !ctx->commands.pending && session_is_confirmed(ctx) && session_has_ledger(ctx);
}

static bool may_send(const struct ipam_ctx *ctx)
{
	return ctx->commands.pending && session_is_confirmed(ctx) &&
	       GUARD(saved_before_sent, ctx->persist.saved_seq >= ctx->commands.command.seq);
}

static bool is_attach_due(struct ipam_ctx *ctx)
{
	/* An ATTACH reports our underlay address, which a machine that is still booting may not
	 * have yet. */
	if (!ctx->node->underlay.have || !instant_reached(ctx->out->now, ctx->commands.attach_at))
		return false;
	/* A leader with a new address may be running from an old snapshot of its disk. Recording
	 * that address before it has heard a member would then fork the ledger. */
	if (node_has_moved(ctx->node) && ledger_is_leader(ctx->view, &ctx->settings->uid))
		return false;
	return ctx->commands.check_holds || is_row_outdated(ctx);
}

void client_run(struct ipam_ctx *ctx)
{
	if (may_begin(ctx) && is_attach_due(ctx))
		attach_if_needed(ctx);
	if (may_begin(ctx) && ctx->session.state == SESSION_ATTACHED)
		begin_due(ctx);
	if (may_send(ctx) && instant_reached(ctx->out->now, ctx->commands.send_at))
		send_command(ctx);
}

/* ---- handling the leader's replies */

/* Returns the retry delay that the leader has requested. It is capped, so that a faulty leader
 * cannot stall this node for weeks. */
static uint32_t wait_of(const struct reply *reply, uint32_t otherwise_ms)
{
	uint32_t wait_ms = reply->retry_ms ? reply->retry_ms : otherwise_ms;

	return wait_ms < WAIT_MAX_MS ? wait_ms : WAIT_MAX_MS;
}

static void command_refused(struct ipam_ctx *ctx, const struct reply *reply)
{
	/* If another node has our name, it may have died so recently that the leader still
	 * considers it alive, so the first retry comes soon. */
	bool is_early = reply->name_in_use && ctx->session.state == SESSION_NONE;
	uint32_t wait_ms = is_early ? SUSPICIONS_REFUTE_MS : wait_of(reply, DENIED_RETRY_MS);

	out_log(ctx->out, TRACE_ERR, "rejected by the leader: %s -> retrying in %u s", reply->text,
		wait_ms / 1000);
	ctx->commands.send_at = instant_add_ms(ctx->out->now, wait_ms);
	if (ctx->commands.command.op != COMMAND_ATTACH)
		return;
	/* Only one command can be pending. Drop the refused ATTACH until its retry is due, so that
	 * a member whose new name was rejected can still request blocks. */
	ctx->commands.pending = false;
	ctx->commands.attach_at = ctx->commands.send_at;
	if (ctx->session.state == SESSION_NONE)
		ctx->session.state = SESSION_DENIED;
}

void client_reply(struct ipam_ctx *ctx, const struct uid *from, const struct reply *reply)
{
	struct ledger_client *commands = &ctx->commands;

	/* Accept only a reply to the pending command, from the node to which we sent it. */
	if (!commands->pending || reply->seq != commands->command.seq ||
	    !uid_eq(from, &commands->asked))
		return;
	/* Keep the leader's message, to show it if a new pod cannot get an address. */
	memcpy(ctx->session.why, reply->text, sizeof(ctx->session.why));
	ctx->session.name_in_use = reply->name_in_use;
	switch (reply->outcome) {
	case OUTCOME_OK: /* the command is complete only when our ledger shows it */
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
		/* Never sooner than we were asked to, or the leader makes us wait again. */
		commands->send_at = instant_add_ms(ctx->out->now,
						   prng_jitter_ms(&ctx->node->prng,
								  wait_of(reply, 200) * 5 / 4, 20));
		break;
	case OUTCOME_COUNT:
		break;
	}
}

const struct uid *client_leader_to_reach(const struct ipam_ctx *ctx)
{
	const struct ledger_client *commands = &ctx->commands;

	if (!commands->pending &&
	    !(ctx->session.leave_wanted && ctx->session.state == SESSION_ATTACHED))
		return NULL;
	return commands->has_redirect ? &commands->redirect : ledger_leader(ctx->view);
}

struct instant client_deadline(const struct ipam_ctx *ctx)
{
	if (may_send(ctx))
		return ctx->commands.send_at;
	if (!may_begin(ctx))
		return instant_never();
	if (instant_after(ctx->commands.attach_at, ctx->out->now))
		return ctx->commands.attach_at;
	return next_surplus(ctx).at;
}
