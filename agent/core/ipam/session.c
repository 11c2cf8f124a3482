/* SPDX-License-Identifier: Apache-2.0 */
#include "core/ipam/session.h"

#include "base/fsm.h"
#include "base/text.h"
#include "core/ipam/client.h"
#include "core/member/gossip.h"
#include "core/node/node.h"
#include "core/node/reply.h"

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

const struct peer_row *session_my_row(const struct core *core)
{
	return ledger_peer(&core->view, core->settings.name);
}

/* ---- start */

/* Our blocks show in the kernel's routes, and the node address in our own member record. */
static void blocks_changed(struct core *core)
{
	core->ipam_hooks->blocks_changed(core->top);
	gossip_self_changed(core);
}

static void adopt_block(struct core *core, uint32_t index)
{
	struct own_block *block;

	if (blocks_find(&core->blocks, index) || core->blocks.n >= OWN_BLOCKS_MAX)
		return;
	block = blocks_add(&core->blocks, index, &core->prng, core->out.now);
	pods_take_addresses(&core->pods, &core->blocks, block);
	blocks_changed(core);
}

/* Its freed addresses go on resting: the block may come back. */
static void drop_block(struct core *core, uint32_t index)
{
	struct own_block block = *blocks_find(&core->blocks, index);

	blocks_remove(&core->blocks, index);
	for (uint32_t offset = 0; offset < BLOCK_SIZE; offset++)
		if (block.resting >> offset & 1)
			pods_rest_address(&core->pods, &core->blocks, block.base + offset,
					  block.freed_at[offset]);
	blocks_changed(core);
}

static bool continues(const struct core *core)
{
	const struct record_node *node = &core->durable.node;
	const struct record_token *token = &core->durable.token;

	if (token->epoch == 0 || node->epoch != token->epoch || node->seq != token->seq)
		return false;
	if (!uid_eq(&token->uid, &core->settings.uid))
		return false;
	/* A damaged last record reads as a torn tail, and the one before lacks a block. */
	if (!GUARD(continuity_log_whole, node->confirmed_in >= token->confirmed_in))
		return false;
	if (!GUARD(continuity_clock, !clock_differs(&core->clock, token->wall_offset_ms)))
		return false;
	/* The operator may have forgotten this node while no agent ran. */
	if (!instant_after(token->marked_at, instant_add_ms(core->out.now, -DURABLE_MARK_VALID_MS)))
		return false;
	return boot_eq(&token->boot, &core->settings.boot) || MUTANT(contboot);
}

void session_start(struct core *core)
{
	struct session *session = &core->session;
	const struct record_node *node = &core->durable.node;
	bool go_on = continues(core);

	session->nonce = core->settings.nonce;
	session->displaced = core->durable.token.displaced &&
			     boot_eq(&core->durable.token.boot, &core->settings.boot);
	if (go_on) {
		session_become(session, SESSION_ATTACHED);
		session->epoch = node->epoch;
		session->continued = true;
		out_trace(&core->out, TRACE_INFO,
			  "same boot, same session (epoch %llu) -> continuing with %zu block%s",
			  (unsigned long long)node->epoch, node->n_blocks,
			  node->n_blocks == 1 ? "" : "s");
	}
	session->seq = node->seq;
	if (!go_on && !MUTANT(trustdisk))
		return;
	for (size_t i = 0; i < node->n_blocks; i++) {
		adopt_block(core, node->blocks[i]);
		blocks_find(&core->blocks, node->blocks[i])->confirmed = true;
	}
}

/* ---- what the view says about us */

/* Confirmed means: seen in a chosen version in which owner = me, the row's epoch = mine, its last
 * seq = the last I sent, and in a new session its nonce = mine. Anything less may be overtaken by a
 * command still in flight (protocol.md 3.4). */
bool session_is_shown(const struct core *core)
{
	const struct session *session = &core->session;
	const struct peer_row *row = session_my_row(core);

	return session->state == SESSION_ATTACHED && row &&
	       uid_eq(&row->uid, &core->settings.uid) && row->status == PEER_ATTACHED &&
	       row->epoch == session->epoch &&
	       GUARD(confirm_last_seq, row->last_seq == session->seq) &&
	       (session->continued || row->nonce == session->nonce);
}

static bool owns_block(const struct core *core, uint32_t index)
{
	return index < core->view.n_blocks && core->view.blocks[index].state == BLOCK_OWNED &&
	       uid_eq(&core->view.blocks[index].owner, &core->settings.uid);
}

static void add_hold(const struct core *core, struct attach *attach, uint32_t ip)
{
	uint32_t index = (ip - core->settings.range.ip) / BLOCK_SIZE;

	if (index >= core->view.n_blocks)
		return;
	/* A copy that displaced us has our uid, and may have pods in its blocks. But a row with our
	 * boot is from an ATTACH of our last process. */
	if (core->view.blocks[index].state == BLOCK_OWNED &&
	    ((core->session.displaced && !core_own_row(core)) || !core_kept_block(core, index)))
		return;
	for (size_t i = 0; i < attach->n_holds; i++)
		if (attach->holds[i] == index)
			return;
	if (attach->n_holds < OWN_BLOCKS_MAX)
		attach->holds[attach->n_holds++] = index;
}

void session_prepare_attach(struct core *core, struct attach *attach)
{
	const struct peer_row *row = session_my_row(core);

	/* We may inherit blocks without a disk that names them. */
	if (row && row->status == PEER_ATTACHED && !boot_eq(&row->boot, &core->settings.boot))
		core->blocks.start_random = true;
	for (size_t i = 0; i < core->pods.n; i++)
		add_hold(core, attach, core->pods.items[i]->ip);
	for (size_t i = 0; i < core->pods.n_left; i++)
		add_hold(core, attach, core->pods.left[i].end.ip);
}

static void say_foreign(struct core *core)
{
	for (size_t i = 0; i < core->pods.n; i++) {
		const struct pod *pod = core->pods.items[i];
		char ip[TEXT_IP4_MAX];

		if (pod->state != POD_UP || core_may_own(core, pod->ip))
			continue;
		text_ip4(ip, pod->ip);
		out_trace(&core->out, TRACE_WARN,
			  "pod %s has %s, which is outside this node's blocks -> %s; "
			  "recreate it ('weftctl pods' lists all such pods)",
			  pod->container_id, ip,
			  core->settings.keep_lost ? "only this node reaches it" : "isolated");
		return;
	}
}

static bool drop_unowned_blocks(struct core *core)
{
	size_t before = core->blocks.n;

	for (size_t i = before; i-- > 0;)
		if (!owns_block(core, core->blocks.own[i]->index))
			drop_block(core, core->blocks.own[i]->index);
	return core->blocks.n != before;
}

/* Take over what the view says is ours: known order first (the node address is in the earliest),
 * then by index. */
static bool adopt_blocks(struct core *core)
{
	bool lost = drop_unowned_blocks(core);
	size_t before = core->blocks.n;

	for (size_t i = 0; i < core->durable.node.n_blocks; i++)
		if (owns_block(core, core->durable.node.blocks[i]))
			adopt_block(core, core->durable.node.blocks[i]);
	for (uint32_t i = UINT32_MAX; core->ipam_hooks->next_own_block(core->top, &i);)
		if (owns_block(core, i))
			adopt_block(core, i);
	for (size_t i = 0; i < core->blocks.n; i++)
		core->blocks.own[i]->leaving = false;
	return lost || core->blocks.n != before;
}

static bool all_confirmed(const struct core *core)
{
	for (size_t i = 0; i < core->blocks.n; i++)
		if (!core->blocks.own[i]->confirmed)
			return false;
	return true;
}

static void become_displaced(struct core *core)
{
	core->session.displaced = true;
	durable_note_ended(core);
	while (core->blocks.n)
		drop_block(core, core->blocks.own[0]->index);
	say_foreign(core);
}

/* Without a session the view decides which pods are isolated. */
static void judge_old_blocks(struct core *core)
{
	const struct record_node *node = &core->durable.node;

	core->ipam_hooks->ownership_changed(core->top);
	/* An old node.log may name none of the blocks that we have. */
	if (!GUARD(displaced_by_another, !core_own_row(core)))
		return;
	for (size_t i = 0; i < node->n_blocks; i++)
		if (!core_lost_block(core, node->blocks[i]))
			return;
	if (node->n_blocks > 0 && !core->session.displaced)
		become_displaced(core);
}

static const struct own_block *find_lacking_block(const struct core *core)
{
	if (core->view.version < core->durable.node.confirmed_in)
		return NULL;
	for (size_t i = 0; i < core->blocks.n; i++)
		if (!core->blocks.own[i]->leaving && !owns_block(core, core->blocks.own[i]->index))
			return core->blocks.own[i];
	return NULL;
}

/* NULL, or how the view contradicts our session; continues "the ledger ..." (protocol.md 3.4). */
static const char *why_ended(struct core *core, const struct peer_row *row)
{
	static const char *const now[] = {
		[PEER_ATTACHED] = "attached", [PEER_LEFT] = "left", [PEER_FENCED] = "fenced"
	};
	const struct own_block *lacking = find_lacking_block(core);

	/* After a restart the view may be older than our session. */
	if (core->view.version < core->session.epoch)
		return NULL;
	if (!row)
		return "does not list this node";
	if (!uid_eq(&row->uid, &core->settings.uid) || row->epoch != core->session.epoch ||
	    row->status != PEER_ATTACHED)
		return out_text(&core->out, "lists %s as %s in session %llu", row->name,
				row->status <= PEER_FENCED && now[row->status] ? now[row->status]
									       : "",
				(unsigned long long)row->epoch);
	if (!GUARD(session_seq_stays, row->last_seq >= core->session.shown_seq))
		return "has lost a command of this agent";
	if (!GUARD(session_seq_ours, row->last_seq <= core->session.seq))
		return "has a command that this agent never sent (a restored snapshot?)";
	return !GUARD(session_blocks, !lacking)
		       ? out_text(&core->out, "does not give block %u to this node", lacking->index)
		       : NULL;
}

static void judge_session(struct core *core, const struct peer_row *row)
{
	const char *why = why_ended(core, row);

	if (!why)
		return;
	out_trace(&core->out, TRACE_WARN,
		  "the ledger %s, this agent has session %llu -> attaching again", why,
		  (unsigned long long)core->session.epoch);
	/* An older session in our row has displaced nobody: the store has lost our ATTACH. */
	if (row && row->epoch >= core->session.epoch &&
	    (row->status != PEER_ATTACHED || !uid_eq(&row->uid, &core->settings.uid) ||
	     !boot_eq(&row->boot, &core->settings.boot)))
		become_displaced(core);
	else
		durable_note_ended(core);
	if (drop_unowned_blocks(core))
		say_foreign(core);
	orders_session_ended(core);
	core->session.epoch = 0;
	core->session.continued = false;
	core->session.nonce = prng_u64(&core->prng) ^ core->settings.nonce;
	session_become(&core->session, SESSION_NONE);
	gossip_self_changed(core);
}

static void attached(struct core *core, const struct peer_row *row)
{
	struct session *session = &core->session;

	session_become(session, SESSION_ATTACHED);
	session->epoch = row->epoch;
	session->seq = session->shown_seq = 0;
	session->continued = false;
	session->displaced = false;
	(void)drop_unowned_blocks(core);
	orders_end(core);
	session->why[0] = '\0';
	gossip_self_changed(core);
	out_event(&core->out, TRACE_INFO, "attached as %s in session %llu (ledger version %llu)",
		  row->name, (unsigned long long)row->epoch,
		  (unsigned long long)core->view.version);
}

/* A new term drops a LEFT row at once, perhaps before we have seen it. */
static bool has_left(const struct core *core)
{
	const struct peer_row *row = ledger_peer_by_uid(&core->view, &core->settings.uid);

	if (row)
		return row->status == PEER_LEFT;
	return core->orders.state == ORDERS_OUT && core->orders.command.op == COMMAND_LEAVE &&
	       core->session.epoch < ledger_horizon(core->view.version);
}

static void look_at_view(struct core *core)
{
	struct session *session = &core->session;
	const struct peer_row *row = session_my_row(core);
	bool mine = row && uid_eq(&row->uid, &core->settings.uid);
	bool changed;

	session->look_again = false;
	if (session->state != SESSION_ATTACHED && (core->pods.n || core->pods.n_left))
		judge_old_blocks(core);
	/* A restored machine draws the same nonces again. */
	if (session->state == SESSION_ATTACHING && mine &&
	    GUARD(confirm_nonce, row->nonce == session->nonce) &&
	    row->epoch > core->orders.command.attach.seen && row->status == PEER_ATTACHED)
		attached(core, row);
	if (session->state == SESSION_ATTACHED && session->leave_wanted && has_left(core)) {
		session_become(session, SESSION_LEFT);
		while (core->blocks.n)
			blocks_remove(&core->blocks, core->blocks.own[0]->index);
		blocks_changed(core);
		orders_end(core);
		text_line(session->why,
			  "this node has left the cluster; restart weftd to join again");
		out_event(&core->out, TRACE_INFO,
			  "left the cluster -> its blocks cool and become free");
		return;
	}
	if (session->state == SESSION_ATTACHED)
		judge_session(core, row);
	if (session->state == SESSION_ATTACHING &&
	    ledger_attach_is_old(&core->view, &core->orders.command)) {
		session_become(session, SESSION_NONE);
		orders_end(core);
	}
	orders_settle(core);
	if (!session_is_shown(core) || core->orders.state != ORDERS_NONE)
		return;
	session->shown_seq = session->seq;
	changed = adopt_blocks(core);
	if (changed)
		say_foreign(core);
	if (!changed && all_confirmed(core) &&
	    core->durable.node.range.len == core->settings.range.len &&
	    core->durable.node.epoch == session->epoch &&
	    core->durable.token.epoch == session->epoch && core->durable.token.seq == session->seq)
		return;
	durable_begin(core, DURABLE_BLOCKS);
}

void session_view_changed(struct core *core)
{
	core->session.look_again = true;
	/* This cannot wait for a disk that is full or hangs. */
	if (core->session.state == SESSION_ATTACHED && why_ended(core, session_my_row(core)))
		for (size_t i = 0; i < core->blocks.n; i++)
			core->blocks.own[i]->confirmed = false;
	session_run(core);
}

void session_stay(struct core *core, const char *why)
{
	struct session *session = &core->session;

	out_trace(&core->out, TRACE_WARN, "%s -> this node does not leave", why);
	answer_refuse(core, session->leave_client, ANSWER_FAILED, "",
		      "this node stays in the cluster: %s", why);
	session->leave_wanted = session->leave_begun = false;
	session->leave_client = 0;
}

static const char last_node[] = "this is the cluster's last node, so no other can keep the ledger: "
				"stop weftd and run 'weftd --reset'";

static bool is_last_node(const struct core *core)
{
	return keeper_is_active(core->keeper) && core->view.n_attached == 1;
}

static void reconsider_leave(struct core *core)
{
	if (is_last_node(core) && !core->view.config.shared && durable_may_begin(core)) {
		orders_overtake_leave(core);
		session_stay(core, last_node);
	} else if (!core->session.leave_begun &&
		   instant_reached(core->out.now, core->session.leave_until)) {
		const char *why = orders_leave_obstacle(core);

		session_stay(core, why ? why : "it waits for its disk or for the keeper's answer");
	}
}

static void answer_leave(struct core *core)
{
	struct session *session = &core->session;

	if (session->state == SESSION_LEFT)
		answer_done(core, session->leave_client);
	else if (instant_reached(core->out.now, session->leave_until))
		answer_refuse(core, session->leave_client, ANSWER_TRY_LATER,
			      "weftd keeps trying; run 'weftctl leave' again before you stop it",
			      "this node has not left yet: %s",
			      session->why[0] ? session->why : "the keeper has not answered");
	else
		return;
	session->leave_client = 0;
}

void session_run(struct core *core)
{
	struct session *session = &core->session;

	if (core->stopping)
		return;
	if (session->look_again && durable_may_begin(core))
		look_at_view(core);
	if (session->state == SESSION_DENIED &&
	    instant_reached(core->out.now, core->orders.not_before))
		session_become(session, SESSION_NONE);
	if (session->leave_wanted && session->state != SESSION_LEFT)
		reconsider_leave(core);
	orders_run(core);
	if (session->leave_client)
		answer_leave(core);
}

/* ---- what became durable */

static void confirm_blocks(struct core *core)
{
	for (size_t i = 0; i < core->durable.node.n_blocks; i++) {
		struct own_block *block = blocks_find(&core->blocks, core->durable.node.blocks[i]);
		char prefix[TEXT_PREFIX_MAX];

		if (!block || block->confirmed)
			continue;
		block->confirmed = true;
		text_prefix(prefix, block->base, BLOCK_LEN);
		out_trace(&core->out, TRACE_INFO,
			  "ipalloc: block %s is ours in ledger version %llu -> pods can get its "
			  "addresses",
			  prefix, (unsigned long long)core->view.version);
	}
}

void session_durable(struct core *core, enum durable_step done)
{
	struct session *session = &core->session;

	switch (done) {
	case DURABLE_END:
		session->epoch = 0;
		session->seq = 0;
		break;
	case DURABLE_ATTACH:
		session_become(session, SESSION_ATTACHING);
		orders_saved(core);
		break;
	case DURABLE_SEQ_TOKEN:
		orders_saved(core);
		break;
	case DURABLE_BLOCKS:
		if (session->state == SESSION_ATTACHED &&
		    core->durable.node.epoch == session->epoch &&
		    !why_ended(core, session_my_row(core)))
			confirm_blocks(core);
		break;
	case DURABLE_IDLE:
	case DURABLE_SEQ:
	case DURABLE_BLOCKS_TOKEN:
	case DURABLE_STEP_COUNT:
		break;
	}
}

void session_not_durable(struct core *core)
{
	core->session.look_again = true;
	if (core->session.state == SESSION_PREPARING)
		session_become(&core->session, SESSION_NONE);
	for (size_t i = 0; i < core->blocks.n; i++)
		core->blocks.own[i]->leaving = false;
}

static bool may_leave(const struct core *core, char text[static TEXT_LEN_MAX + 1])
{
	size_t n_adds = core->ipam_hooks->waiting_adds(core->top);

	text[0] = '\0';
	if (n_adds)
		text_line(text, "%zu pod%s being attached here: try again when this is done",
			  n_adds, n_adds == 1 ? " is" : "s are");
	else if (core->pods.n)
		text_line(text,
			  "%zu pod%s still attached here: detach them first (weftctl pods lists "
			  "them)",
			  core->pods.n, core->pods.n == 1 ? " is" : "s are");
	else if (core->session.state != SESSION_ATTACHED)
		text_line(text,
			  "not attached to a cluster now: nothing to leave (weftctl status says "
			  "why)");
	else if (is_last_node(core))
		text_line(text, "%s", last_node);
	else if (core->session.leave_client)
		text_line(text, "another 'weftctl leave' is waiting for the keeper already");
	return text[0] == '\0';
}

void session_leave(struct core *core, uint32_t client)
{
	struct session *session = &core->session;
	char why[TEXT_LEN_MAX + 1];

	if (session->state == SESSION_LEFT) {
		answer_done(core, client);
	} else if (may_leave(core, why)) {
		session->leave_wanted = true;
		session->leave_client = client;
		session->leave_until = instant_add_ms(core->out.now, SESSION_LEAVE_WAIT_MS);
	} else {
		answer_refuse(core, client, ANSWER_FAILED, "", "%s", why);
	}
}

void session_client_gone(struct session *session, uint32_t client)
{
	if (session->leave_client != client)
		return;
	session->leave_client = 0;
	session->leave_wanted = session->leave_begun;
}

static struct instant next_command_at(const struct core *core)
{
	struct instant surplus = orders_surplus_at(core);

	if (core->stopping || core->durable.step != DURABLE_IDLE)
		return instant_never();
	if (core->orders.state == ORDERS_OUT)
		return core->orders.send_at;
	if (instant_after(core->durable.after, core->out.now))
		return core->durable.after;
	if (instant_after(core->orders.not_before, core->out.now))
		return core->orders.not_before;
	return core->session.state == SESSION_ATTACHED && core->view.version > 0 ? surplus
										 : instant_never();
}

/* The earliest time at which session_run may do something that nothing else wakes it for. */
struct instant session_deadline(const struct core *core)
{
	struct instant at = next_command_at(core);

	return core->session.leave_client ? instant_min(at, core->session.leave_until) : at;
}

bool core_kept_block(const struct core *core, uint32_t index)
{
	const struct peer_row *row = ledger_peer(&core->view, core->settings.name);
	const struct block_row *block;

	if (!row || index >= core->view.n_blocks)
		return false;
	block = &core->view.blocks[index];
	if (block->state != BLOCK_OWNED || !uid_eq(&block->owner, &row->uid))
		return false;
	/* The owner alone says too little: a copy has our uid. */
	return block->changed <= core->durable.node.confirmed_in ||
	       (uid_eq(&row->uid, &core->settings.uid) &&
		boot_eq(&row->boot, &core->settings.boot));
}

bool core_lost_block(const struct core *core, uint32_t index)
{
	uint64_t confirmed_in = core->durable.node.confirmed_in;

	return confirmed_in > 0 && core->view.version >= confirmed_in &&
	       !core_kept_block(core, index);
}

bool core_may_own(const struct core *core, uint32_t ip)
{
	uint32_t index = (ip - core->settings.range.ip) / BLOCK_SIZE;

	if (!prefix_has(core->settings.range, ip))
		return true;
	if (core->session.state == SESSION_ATTACHED || core->session.displaced)
		return blocks_find(&core->blocks, index) != NULL;
	return !core_lost_block(core, index);
}
