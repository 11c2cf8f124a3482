/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks this node's session: the uid and epoch that the ledger issues at ATTACH, and that every
 * later command needs. Each new ledger version shows whether the session still holds, and which
 * blocks are ours. client.c sends the commands, and persist.c writes the state.
 *
 * Three rules make a crash safe. A command's sequence number is on disk before the command is sent.
 * The continuity token is invalidated before an ATTACH is sent. Only the ledger confirms a command,
 * never a reply.
 *
 *   NONE ------> PREPARING ------> ATTACHING ------> ATTACHED ------> LEFT
 *    |  view       |  token gone,     |   |  row shows   |  LEAVE shown
 *    |  known      |  node.log synced |   |  my nonce    |
 *    |             +-> NONE (no disk) |   +-> NONE (row moved: read it again)
 *    |                                +-> DENIED --(wait)--> NONE
 *    +--- start with continuity ------------------> ATTACHED --(row is another's)--> NONE
 */
#include "core/ipam/private.h"

#include "base/fsm.h"
#include "base/text.h"

static const unsigned may_become[SESSION_STATE_COUNT] = {
	[SESSION_NONE] = MAY(SESSION_PREPARING) | MAY(SESSION_ATTACHED),
	[SESSION_PREPARING] = MAY(SESSION_ATTACHING) | MAY(SESSION_NONE),
	[SESSION_ATTACHING] = MAY(SESSION_ATTACHED) | MAY(SESSION_DENIED) | MAY(SESSION_NONE),
	[SESSION_ATTACHED] = MAY(SESSION_NONE) | MAY(SESSION_LEFT),
	[SESSION_DENIED] = MAY(SESSION_NONE),
	[SESSION_LEFT] = 0,
};

void session_become(struct session *session, enum session_state next)
{
	STATE_MOVE(may_become, session->state, next);
}

const struct peer_row *session_my_row(const struct ipam_ctx *ctx)
{
	return ledger_peer(ctx->view, ctx->settings->name);
}

/* ---- start */

/* Our blocks show in the kernel's routes, and the node address in our own member record. */
static void blocks_changed(struct ipam_ctx *ctx)
{
	ctx->hooks->blocks_changed(ctx->top);
	gossip_self_changed(ctx->member);
}

static void adopt_block(struct ipam_ctx *ctx, uint32_t index)
{
	struct own_block *block;

	if (blocks_find(&ctx->blocks, index) || ctx->blocks.n >= OWN_BLOCKS_MAX)
		return;
	block = blocks_add(&ctx->blocks, index, &ctx->node->prng, ctx->out->now);
	pods_take_addresses(&ctx->pods, &ctx->blocks, block);
	blocks_changed(ctx);
}

/* The block's freed addresses stay quarantined, because we may get the block again. */
static void drop_block(struct ipam_ctx *ctx, uint32_t index)
{
	struct own_block block = *blocks_find(&ctx->blocks, index);

	blocks_remove(&ctx->blocks, index);
	for (uint32_t offset = 0; offset < BLOCK_SIZE; offset++)
		if (block.quarantined >> offset & 1)
			pods_quarantine(&ctx->pods, &ctx->blocks, block.base + offset,
					block.freed_at[offset]);
	blocks_changed(ctx);
}

static bool continues(const struct ipam_ctx *ctx)
{
	const struct record_node *node = &ctx->durable.node;
	const struct record_token *token = &ctx->durable.token;

	if (token->epoch == 0 || node->epoch != token->epoch || node->seq != token->seq)
		return false;
	if (!uid_eq(&token->uid, &ctx->settings->uid))
		return false;
	/* A damaged last record of node.log looks like an interrupted write, and is skipped. The
	 * record before it may lack a block. */
	if (!GUARD(continuity_log_whole, node->confirmed_in >= token->confirmed_in))
		return false;
	if (!GUARD(continuity_clock, !clock_differs(&ctx->clock, token->wall_offset_ms)))
		return false;
	/* The operator may have forgotten this node while no agent ran. */
	if (!instant_after(token->marked_at, instant_add_ms(ctx->out->now, -PERSIST_MARK_VALID_MS)))
		return false;
	return boot_eq(&token->boot, &ctx->settings->boot) || MUTANT(contboot);
}

void session_start(struct ipam_ctx *ctx)
{
	struct session *session = &ctx->session;
	const struct record_node *node = &ctx->durable.node;
	bool go_on = continues(ctx);

	session->nonce = ctx->settings->nonce;
	session->displaced = ctx->durable.token.displaced &&
			     boot_eq(&ctx->durable.token.boot, &ctx->settings->boot);
	if (go_on) {
		session_become(session, SESSION_ATTACHED);
		session->epoch = node->epoch;
		session->continued = true;
		out_log(ctx->out, TRACE_INFO,
			"same boot, same session (epoch %llu) -> continuing with %zu block%s",
			(unsigned long long)node->epoch, node->n_blocks, plural(node->n_blocks));
	}
	session->seq = node->seq;
	if (!go_on && !MUTANT(trustdisk))
		return;
	for (size_t i = 0; i < node->n_blocks; i++) {
		adopt_block(ctx, node->blocks[i]);
		blocks_find(&ctx->blocks, node->blocks[i])->confirmed = true;
	}
}

/* ---- what the view says about us */

/* Blocks are confirmed only by a ledger version in which our row has our epoch, the last sequence
 * number that we sent, and, in a new session, our nonce. In any other version, a command that is
 * still in flight could change their owner (protocol.md 3.4). */
bool session_is_shown(const struct ipam_ctx *ctx)
{
	const struct session *session = &ctx->session;
	const struct peer_row *row = session_my_row(ctx);

	return session->state == SESSION_ATTACHED && row &&
	       uid_eq(&row->uid, &ctx->settings->uid) && row->status == PEER_ATTACHED &&
	       row->epoch == session->epoch &&
	       GUARD(confirm_last_seq, row->last_seq == session->seq) &&
	       (session->continued || row->nonce == session->nonce);
}

static bool owns_block(const struct ipam_ctx *ctx, uint32_t index)
{
	return index < ctx->view->n_blocks && ctx->view->blocks[index].state == BLOCK_OWNED &&
	       uid_eq(&ctx->view->blocks[index].owner, &ctx->settings->uid);
}

static void add_hold(const struct ipam_ctx *ctx, struct attach *attach, uint32_t ip)
{
	uint32_t index = (ip - ctx->settings->range.ip) / BLOCK_SIZE;

	if (index >= ctx->view->n_blocks)
		return;
	/* Do not claim the blocks of a clone that has displaced us: it has our uid, and may have
	 * pods in them. A row with our boot id is no clone's, but comes from our previous
	 * process. */
	if (ctx->view->blocks[index].state == BLOCK_OWNED &&
	    ((ctx->session.displaced && !node_own_row(ctx->node)) || !ipam_kept_block(ctx, index)))
		return;
	for (size_t i = 0; i < attach->n_holds; i++)
		if (attach->holds[i] == index)
			return;
	if (attach->n_holds < OWN_BLOCKS_MAX)
		attach->holds[attach->n_holds++] = index;
}

void session_prepare_attach(struct ipam_ctx *ctx, struct attach *attach)
{
	const struct peer_row *row = session_my_row(ctx);

	/* After a reboot we may get our old blocks even without node.log. Start at a random offset,
	 * to avoid the addresses that were just in use. */
	if (row && row->status == PEER_ATTACHED && !boot_eq(&row->boot, &ctx->settings->boot))
		ctx->blocks.start_random = true;
	for (size_t i = 0; i < ctx->pods.n; i++)
		add_hold(ctx, attach, ctx->pods.items[i]->ip);
	for (size_t i = 0; i < ctx->pods.n_left; i++)
		add_hold(ctx, attach, ctx->pods.left[i].end.ip);
}

static void log_isolated_pod(struct ipam_ctx *ctx)
{
	for (size_t i = 0; i < ctx->pods.n; i++) {
		const struct pod *pod = ctx->pods.items[i];

		if (pod->state != POD_UP || ipam_may_own(ctx, pod->ip))
			continue;
		out_log(ctx->out, TRACE_WARN,
			"pod %s has %s, which is outside this node's blocks -> %s; "
			"recreate it ('weftctl pods' lists all such pods)",
			pod->container_id, text_ip4(TEXT_BUF(IP4), pod->ip),
			ctx->settings->keep_lost ? "only this node reaches it" : "isolated");
		return;
	}
}

static bool drop_unowned_blocks(struct ipam_ctx *ctx)
{
	size_t before = ctx->blocks.n;

	for (size_t i = before; i-- > 0;)
		if (!owns_block(ctx, ctx->blocks.own[i]->index))
			drop_block(ctx, ctx->blocks.own[i]->index);
	return ctx->blocks.n != before;
}

/* Adopts the blocks that the ledger gives us. Those in node.log come first and keep their order,
 * because the node address is in the first block. Returns true if anything has changed. */
static bool adopt_blocks(struct ipam_ctx *ctx)
{
	bool lost = drop_unowned_blocks(ctx);
	size_t before = ctx->blocks.n;

	for (size_t i = 0; i < ctx->durable.node.n_blocks; i++)
		if (owns_block(ctx, ctx->durable.node.blocks[i]))
			adopt_block(ctx, ctx->durable.node.blocks[i]);
	for (uint32_t i = UINT32_MAX; ctx->hooks->next_own_block(ctx->top, &i);)
		if (owns_block(ctx, i))
			adopt_block(ctx, i);
	for (size_t i = 0; i < ctx->blocks.n; i++)
		ctx->blocks.own[i]->leaving = false;
	return lost || ctx->blocks.n != before;
}

static bool all_confirmed(const struct ipam_ctx *ctx)
{
	for (size_t i = 0; i < ctx->blocks.n; i++)
		if (!ctx->blocks.own[i]->confirmed)
			return false;
	return true;
}

static void become_displaced(struct ipam_ctx *ctx)
{
	ctx->session.displaced = true;
	persist_note_ended(ctx);
	while (ctx->blocks.n)
		drop_block(ctx, ctx->blocks.own[0]->index);
	log_isolated_pod(ctx);
}

/* Without a session the view decides which pods are isolated. */
static void check_old_blocks(struct ipam_ctx *ctx)
{
	const struct record_node *node = &ctx->durable.node;

	ctx->hooks->ownership_changed(ctx->top);
	/* An old node.log may name none of the blocks that we have. */
	if (!GUARD(displaced_by_another, !node_own_row(ctx->node)))
		return;
	for (size_t i = 0; i < node->n_blocks; i++)
		if (!ipam_lost_block(ctx, node->blocks[i]))
			return;
	if (node->n_blocks > 0 && !ctx->session.displaced)
		become_displaced(ctx);
}

static const struct own_block *find_lacking_block(const struct ipam_ctx *ctx)
{
	if (ctx->view->version < ctx->durable.node.confirmed_in)
		return NULL;
	for (size_t i = 0; i < ctx->blocks.n; i++)
		if (!ctx->blocks.own[i]->leaving && !owns_block(ctx, ctx->blocks.own[i]->index))
			return ctx->blocks.own[i];
	return NULL;
}

/* Returns how the ledger contradicts our session, or NULL (protocol.md 3.4). The text continues the
 * sentence "the ledger ...". */
static const char *why_ended(struct ipam_ctx *ctx, const struct peer_row *row)
{
	static const char *const now[] = {
		[PEER_ATTACHED] = "attached", [PEER_LEFT] = "left", [PEER_FENCED] = "fenced"
	};
	const struct own_block *lacking = find_lacking_block(ctx);

	/* After a restart the view may be older than our session. */
	if (ctx->view->version < ctx->session.epoch)
		return NULL;
	if (!row)
		return "does not list this node";
	if (!uid_eq(&row->uid, &ctx->settings->uid) || row->epoch != ctx->session.epoch ||
	    row->status != PEER_ATTACHED)
		return out_text(ctx->out, "lists %s as %s in session %llu", row->name,
				row->status <= PEER_FENCED && now[row->status] ? now[row->status]
									       : "",
				(unsigned long long)row->epoch);
	if (!GUARD(session_seq_stays, row->last_seq >= ctx->session.shown_seq))
		return "has lost a command of this agent";
	if (!GUARD(session_seq_ours, row->last_seq <= ctx->session.seq))
		return "has a command that this agent never sent (a restored snapshot?)";
	return !GUARD(session_blocks, !lacking)
		       ? out_text(ctx->out, "does not give block %u to this node", lacking->index)
		       : NULL;
}

static void check_session(struct ipam_ctx *ctx, const struct peer_row *row)
{
	const char *why = why_ended(ctx, row);

	if (!why)
		return;
	out_log(ctx->out, TRACE_WARN,
		"the ledger %s, this agent has session %llu -> attaching again", why,
		(unsigned long long)ctx->session.epoch);
	/* If our row has an older session, no other machine has displaced us. The ledger's store
	 * has only lost our ATTACH. */
	if (row && row->epoch >= ctx->session.epoch &&
	    (row->status != PEER_ATTACHED || !uid_eq(&row->uid, &ctx->settings->uid) ||
	     !boot_eq(&row->boot, &ctx->settings->boot)))
		become_displaced(ctx);
	else
		persist_note_ended(ctx);
	if (drop_unowned_blocks(ctx))
		log_isolated_pod(ctx);
	client_session_ended(ctx);
	ctx->session.epoch = 0;
	ctx->session.continued = false;
	ctx->session.nonce = prng_u64(&ctx->node->prng) ^ ctx->settings->nonce;
	session_become(&ctx->session, SESSION_NONE);
	gossip_self_changed(ctx->member);
}

static void attached(struct ipam_ctx *ctx, const struct peer_row *row)
{
	struct session *session = &ctx->session;

	session_become(session, SESSION_ATTACHED);
	session->epoch = row->epoch;
	session->seq = session->shown_seq = 0;
	session->continued = false;
	session->displaced = false;
	(void)drop_unowned_blocks(ctx);
	client_end(ctx);
	session->why[0] = '\0';
	gossip_self_changed(ctx->member);
	out_event(ctx->out, TRACE_INFO, "attached as %s in session %llu (ledger version %llu)",
		  row->name, (unsigned long long)row->epoch,
		  (unsigned long long)ctx->view->version);
}

/* A new term drops a LEFT row at once, perhaps before we have seen it. */
static bool has_left(const struct ipam_ctx *ctx)
{
	const struct peer_row *row = ledger_peer_by_uid(ctx->view, &ctx->settings->uid);

	if (row)
		return row->status == PEER_LEFT;
	return ctx->commands.state == CLIENT_OUT && ctx->commands.command.op == COMMAND_LEAVE &&
	       ctx->session.epoch < ledger_horizon(ctx->view->version);
}

static void look_at_view(struct ipam_ctx *ctx)
{
	struct session *session = &ctx->session;
	const struct peer_row *row = session_my_row(ctx);
	bool mine = row && uid_eq(&row->uid, &ctx->settings->uid);
	bool changed;

	session->look_again = false;
	if (session->state != SESSION_ATTACHED && (ctx->pods.n || ctx->pods.n_left))
		check_old_blocks(ctx);
	/* Check the epoch too, because a machine that is restored from a snapshot repeats its
	 * nonces. */
	if (session->state == SESSION_ATTACHING && mine &&
	    GUARD(confirm_nonce, row->nonce == session->nonce) &&
	    row->epoch > ctx->commands.command.attach.seen && row->status == PEER_ATTACHED)
		attached(ctx, row);
	if (session->state == SESSION_ATTACHED && session->leave_wanted && has_left(ctx)) {
		session_become(session, SESSION_LEFT);
		while (ctx->blocks.n)
			blocks_remove(&ctx->blocks, ctx->blocks.own[0]->index);
		blocks_changed(ctx);
		client_end(ctx);
		text_line(session->why,
			  "this node has left the cluster; restart weftd to join again");
		out_event(ctx->out, TRACE_INFO,
			  "left the cluster -> its blocks cool and become free");
		return;
	}
	if (session->state == SESSION_ATTACHED)
		check_session(ctx, row);
	if (session->state == SESSION_ATTACHING &&
	    ledger_attach_is_old(ctx->view, &ctx->commands.command)) {
		session_become(session, SESSION_NONE);
		client_end(ctx);
	}
	client_settle(ctx);
	if (!session_is_shown(ctx) || ctx->commands.state != CLIENT_NONE)
		return;
	session->shown_seq = session->seq;
	changed = adopt_blocks(ctx);
	if (changed)
		log_isolated_pod(ctx);
	if (!changed && all_confirmed(ctx) &&
	    ctx->durable.node.range.len == ctx->settings->range.len &&
	    ctx->durable.node.epoch == session->epoch &&
	    ctx->durable.token.epoch == session->epoch && ctx->durable.token.seq == session->seq)
		return;
	persist_begin(ctx, PERSIST_BLOCKS);
}

void session_view_changed(struct ipam_ctx *ctx)
{
	ctx->session.look_again = true;
	/* If the session has ended, stop giving addresses at once. look_at_view() waits for the
	 * disk, which may be full or may hang. */
	if (ctx->session.state == SESSION_ATTACHED && why_ended(ctx, session_my_row(ctx)))
		for (size_t i = 0; i < ctx->blocks.n; i++)
			ctx->blocks.own[i]->confirmed = false;
	session_run(ctx);
}

void session_stay(struct ipam_ctx *ctx, const char *why)
{
	struct session *session = &ctx->session;

	out_log(ctx->out, TRACE_WARN, "%s -> this node does not leave", why);
	answer_refuse(ctx->node, session->leave_client, ANSWER_FAILED, "",
		      "this node stays in the cluster: %s", why);
	session->leave_wanted = session->leave_begun = false;
	session->leave_client = 0;
}

static const char last_node[] = "this is the cluster's last node, so no other can keep the ledger: "
				"stop weftd and run 'weftd --reset'";

static bool is_last_node(const struct ipam_ctx *ctx)
{
	return leader_is_active(ctx->node->leader) && ctx->view->n_attached == 1;
}

static void reconsider_leave(struct ipam_ctx *ctx)
{
	if (is_last_node(ctx) && !ctx->view->config.shared && persist_may_begin(ctx)) {
		client_overtake_leave(ctx);
		session_stay(ctx, last_node);
	} else if (!ctx->session.leave_begun &&
		   instant_reached(ctx->out->now, ctx->session.leave_until)) {
		const char *why = client_leave_obstacle(ctx);

		session_stay(ctx, why ? why : "it waits for its disk or for the leader's answer");
	}
}

static void answer_leave(struct ipam_ctx *ctx)
{
	struct session *session = &ctx->session;

	if (session->state == SESSION_LEFT)
		answer_done(ctx->node, session->leave_client);
	else if (instant_reached(ctx->out->now, session->leave_until))
		answer_refuse(ctx->node, session->leave_client, ANSWER_TRY_LATER,
			      "weftd keeps trying; run 'weftctl leave' again before you stop it",
			      "this node has not left yet: %s",
			      session->why[0] ? session->why : "the leader has not answered");
	else
		return;
	session->leave_client = 0;
}

void session_run(struct ipam_ctx *ctx)
{
	struct session *session = &ctx->session;

	if (ctx->node->stopping)
		return;
	if (session->look_again && persist_may_begin(ctx))
		look_at_view(ctx);
	if (session->state == SESSION_DENIED &&
	    instant_reached(ctx->out->now, ctx->commands.not_before))
		session_become(session, SESSION_NONE);
	if (session->leave_wanted && session->state != SESSION_LEFT)
		reconsider_leave(ctx);
	client_run(ctx);
	if (session->leave_client)
		answer_leave(ctx);
}

/* ---- results of persist.c */

static void confirm_blocks(struct ipam_ctx *ctx)
{
	for (size_t i = 0; i < ctx->durable.node.n_blocks; i++) {
		struct own_block *block = blocks_find(&ctx->blocks, ctx->durable.node.blocks[i]);
		char prefix[TEXT_PREFIX_MAX];

		if (!block || block->confirmed)
			continue;
		block->confirmed = true;
		text_prefix(prefix, block->base, BLOCK_LEN);
		out_log(ctx->out, TRACE_INFO,
			"ipalloc: block %s is ours in ledger version %llu -> pods can get its "
			"addresses",
			prefix, (unsigned long long)ctx->view->version);
	}
}

void session_durable(struct ipam_ctx *ctx, enum persist_step done)
{
	struct session *session = &ctx->session;

	if (done == PERSIST_END)
		session->epoch = session->seq = 0;
	if (done == PERSIST_ATTACH)
		session_become(session, SESSION_ATTACHING);
	if (done == PERSIST_ATTACH || done == PERSIST_SEQ_TOKEN)
		client_saved(ctx);
	if (done == PERSIST_BLOCKS && session->state == SESSION_ATTACHED &&
	    ctx->durable.node.epoch == session->epoch && !why_ended(ctx, session_my_row(ctx)))
		confirm_blocks(ctx);
}

void session_not_durable(struct ipam_ctx *ctx)
{
	ctx->session.look_again = true;
	if (ctx->session.state == SESSION_PREPARING)
		session_become(&ctx->session, SESSION_NONE);
	for (size_t i = 0; i < ctx->blocks.n; i++)
		ctx->blocks.own[i]->leaving = false;
}

/* Returns why this node cannot begin to leave, or NULL. */
static const char *leave_refusal(struct ipam_ctx *ctx)
{
	size_t n_adds = ctx->hooks->waiting_adds(ctx->top);

	if (n_adds)
		return out_text(ctx->out,
				"%zu pod%s being attached here: try again when this is done",
				n_adds, n_adds == 1 ? " is" : "s are");
	if (ctx->pods.n)
		return out_text(
			ctx->out,
			"%zu pod%s still attached here: detach them first (weftctl pods lists "
			"them)",
			ctx->pods.n, ctx->pods.n == 1 ? " is" : "s are");
	if (ctx->session.state != SESSION_ATTACHED)
		return "not attached to a cluster now: nothing to leave (weftctl status says why)";
	if (is_last_node(ctx))
		return last_node;
	if (ctx->session.leave_client)
		return "another 'weftctl leave' is waiting for the leader already";
	return NULL;
}

void session_leave(struct ipam_ctx *ctx, uint32_t client)
{
	struct session *session = &ctx->session;
	const char *why = leave_refusal(ctx);

	if (session->state == SESSION_LEFT) {
		answer_done(ctx->node, client);
	} else if (!why) {
		session->leave_wanted = true;
		session->leave_client = client;
		session->leave_until = instant_add_ms(ctx->out->now, SESSION_LEAVE_WAIT_MS);
	} else {
		answer_refuse(ctx->node, client, ANSWER_FAILED, "", "%s", why);
	}
}

void session_client_gone(struct session *session, uint32_t client)
{
	if (session->leave_client != client)
		return;
	session->leave_client = 0;
	session->leave_wanted = session->leave_begun;
}

/* The earliest time at which session_run may do something that nothing else wakes it for. */
struct instant session_deadline(const struct ipam_ctx *ctx)
{
	struct instant at = client_deadline(ctx);

	return ctx->session.leave_client ? instant_min(at, ctx->session.leave_until) : at;
}

bool ipam_kept_block(const struct ipam_ctx *ctx, uint32_t index)
{
	const struct peer_row *row = ledger_peer(ctx->view, ctx->settings->name);
	const struct block_row *block;

	if (!row || index >= ctx->view->n_blocks)
		return false;
	block = &ctx->view->blocks[index];
	if (block->state != BLOCK_OWNED || !uid_eq(&block->owner, &row->uid))
		return false;
	/* The owner's uid is not enough, because a clone of this machine has the same uid. */
	return block->changed <= ctx->durable.node.confirmed_in ||
	       (uid_eq(&row->uid, &ctx->settings->uid) &&
		boot_eq(&row->boot, &ctx->settings->boot));
}

bool ipam_lost_block(const struct ipam_ctx *ctx, uint32_t index)
{
	uint64_t confirmed_in = ctx->durable.node.confirmed_in;

	return confirmed_in > 0 && ctx->view->version >= confirmed_in &&
	       !ipam_kept_block(ctx, index);
}

bool ipam_may_own(const struct ipam_ctx *ctx, uint32_t ip)
{
	uint32_t index = (ip - ctx->settings->range.ip) / BLOCK_SIZE;

	if (!prefix_has(ctx->settings->range, ip))
		return true;
	if (ctx->session.state == SESSION_ATTACHED || ctx->session.displaced)
		return blocks_find(&ctx->blocks, index) != NULL;
	return !ipam_lost_block(ctx, index);
}
