/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides which blocks are ours (protocol.md 3.4). test/model/ledger.pml proves these rules:
 *
 * - We start with the blocks on our disk.
 * - We ignore a ledger that is older than the last change of our row or our blocks.
 * - We drop a block as soon as a ledger does not give it to us, and isolate its pods.
 * - We add a block only if the ledger also shows our last command. In an earlier version a RELEASE
 *   may still be on its way.
 */
#include "core/ipam/private.h"

#include "base/text.h"

/* Call this after gaining or losing a block. The kernel's routes depend on our blocks. So does this
 * node's own address in the pod network, which lies in its first block and is announced to the
 * other nodes. */
static void blocks_changed(struct ipam_ctx *ctx)
{
	ctx->persist.changed = true;
	ctx->hooks->blocks_changed(ctx->top);
	gossip_self_changed(ctx->member);
}

static void add_block(struct ipam_ctx *ctx, uint32_t index)
{
	struct own_block *block = blocks_add(&ctx->blocks, index, &ctx->node->prng, ctx->out->now);

	pods_take_addresses(&ctx->pods, &ctx->blocks, block);
	blocks_changed(ctx);
}

/* Removes one of our blocks. Its recently freed addresses are in quarantine, so that packets for a
 * deleted pod do not reach a new one. We keep track of them outside the block, because we may get
 * the block back before their quarantine ends. */
void session_drop_block(struct ipam_ctx *ctx, uint32_t index)
{
	struct own_block block = *blocks_find(&ctx->blocks, index);

	blocks_remove(&ctx->blocks, index);
	for (uint32_t offset = 0; offset < BLOCK_SIZE; offset++)
		if (block.quarantined >> offset & 1)
			pods_quarantine(&ctx->pods, &ctx->blocks, block.base + offset,
					block.freed_at[offset]);
	blocks_changed(ctx);
}

void session_start(struct ipam_ctx *ctx, bool continues)
{
	const struct record_node *node = &ctx->persist.node;

	ctx->session = (struct session){
		.state = node->n_blocks > 0 ? SESSION_ATTACHED : SESSION_NONE,
		.seq = MUTANT(seq_forgotten) ? 0 : node->seq,
		.version = node->confirmed_in,
		.is_current = continues,
		.store_read = continues || !node->obeys_store,
	};
	for (size_t i = 0; i < node->n_blocks; i++) {
		if (!blocks_find(&ctx->blocks, node->blocks[i]))
			add_block(ctx, node->blocks[i]);
		blocks_find(&ctx->blocks, node->blocks[i])->is_for_clients =
			node->for_clients >> i & 1;
	}
	ctx->persist.changed = false;
	if (node->n_blocks > 0)
		out_log(ctx->out, TRACE_INFO, "this node has %zu block%s -> %s", node->n_blocks,
			plural(node->n_blocks),
			continues ? "continuing"
				  : "asking the neighbours before pods get addresses");
}

/* Returns true if we must read the shared store before assigning addresses. In Kubernetes, or with
 * etcd and the reclaim-after setting, the leader takes blocks from dead nodes automatically. The
 * blocks listed on our disk may thus have gone to another node while this one was down. */
static bool awaits_store(const struct ipam_ctx *ctx)
{
	bool may_have_age = ctx->view->version == 0 || ctx->view->config.reclaim_after_s > 0;

	return (ctx->settings->k8s || (ctx->settings->etcd && may_have_age)) &&
	       RULE(boot_reads_store, !ctx->session.store_read);
}

const char *session_obstacle(const struct ipam_ctx *ctx)
{
	if (ctx->node->id_state == ID_DUPLICATE)
		return "another agent is running with this node's identity";
	if (ctx->node->is_restored)
		return "it was restored from a backup, and waits for the other nodes";
	if (ctx->node->id_state == ID_TENTATIVE && node_in_cluster(ctx->node))
		return "it is checking its blocks with its neighbours, which takes up to 10 s";
	if (awaits_store(ctx))
		return "it must read the ledger's store first: its blocks may have been freed";
	return NULL;
}

bool session_is_confirmed(const struct ipam_ctx *ctx)
{
	return !ctx->blocks.paused && ctx->node->id_state != ID_UNCHECKED;
}

/* ---- updating our blocks and membership from the ledger */

bool session_has_ledger(const struct ipam_ctx *ctx)
{
	return ctx->view->version > 0 &&
	       GUARD(ledger_not_older, ctx->view->version >= ctx->session.version);
}

static void log_isolated_pod(struct ipam_ctx *ctx)
{
	for (size_t i = 0; i < ctx->pods.n; i++) {
		const struct pod *pod = ctx->pods.items[i];

		if (pod->state != POD_UP || ipam_may_own(ctx, pod->ip))
			continue;
		out_log(ctx->out, TRACE_WARN,
			"pod %s has %s, which is outside this node's blocks -> isolated; "
			"recreate it ('weftctl pods' lists all such pods)",
			pod->container_id, ipv6_pod_address_text(ctx, pod));
		return;
	}
}

static void ledger_has_spoken(struct ipam_ctx *ctx)
{
	ctx->session.is_current = true;
	ctx->hooks->blocks_changed(ctx->top);
	log_isolated_pod(ctx);
}

static bool drop_lost_blocks(struct ipam_ctx *ctx, const struct ledger *ledger)
{
	size_t before = ctx->blocks.n;

	for (size_t i = before; i-- > 0;) {
		const struct own_block *block = ctx->blocks.own[i];

		if (GUARD(session_blocks, ledger_owns(ledger, &ctx->settings->uid, block->index)))
			continue;
		out_log(ctx->out, TRACE_DEBUG,
			"ipalloc: block %s is not ours in ledger version %llu -> dropped",
			text_prefix(TEXT_BUF(PREFIX), block->base, BLOCK_LEN),
			(unsigned long long)ledger->version);
		session_drop_block(ctx, block->index);
		ctx->session.version = ledger->version;
	}
	return ctx->blocks.n != before;
}

static void add_granted_blocks(struct ipam_ctx *ctx)
{
	size_t before = ctx->blocks.n, n_more;

	for (uint32_t i = UINT32_MAX; ctx->hooks->next_own_block(ctx->top, &i);) {
		if (blocks_find(&ctx->blocks, i) || ctx->blocks.n == OWN_BLOCKS_MAX ||
		    !ledger_owns(ctx->view, &ctx->settings->uid, i))
			continue;
		add_block(ctx, i);
	}
	if (ctx->blocks.n == before)
		return;
	ctx->session.version = ctx->view->version;
	n_more = ctx->blocks.n - before - 1;
	out_log(ctx->out, TRACE_INFO,
		"ipalloc: block %s%s is ours in ledger version %llu -> pods can get its addresses",
		text_prefix(TEXT_BUF(PREFIX), ctx->blocks.own[before]->base, BLOCK_LEN),
		n_more ? out_text(ctx->out, " (with %zu more)", n_more) : "",
		(unsigned long long)ctx->view->version);
}

static void finish_leave(struct ipam_ctx *ctx)
{
	ctx->session.state = SESSION_LEFT;
	text_line(ctx->session.why, "this node has left the cluster; %s to join again",
		  ctx->settings->k8s ? "restart weftd" : "run 'weftctl join'");
	out_event(ctx->out, TRACE_INFO, "left the cluster -> its blocks become free after a delay");
}

static void follow_membership(struct ipam_ctx *ctx)
{
	const struct peer_row *row = ledger_member(ctx->view, &ctx->settings->uid);
	struct session *session = &ctx->session;

	if ((row != NULL) == (session->state == SESSION_ATTACHED))
		return;
	client_end(ctx);
	if (row) {
		session->state = SESSION_ATTACHED;
		out_event(ctx->out, TRACE_INFO, "attached as %s (ledger version %llu)", row->name,
			  (unsigned long long)ctx->view->version);
	} else if (session->leave_wanted) {
		finish_leave(ctx);
	} else {
		session->state = SESSION_NONE;
		out_log(ctx->out, TRACE_WARN,
			"the ledger no longer lists this node -> attaching again");
	}
}

/* Once our list of blocks counts as confirmed, pods outside it are isolated. A ledger from before
 * our last command may lack a block in which we have pods, so it cannot confirm the list: we would
 * cut those pods off by mistake. A node that has been removed must not wait for its last command,
 * because the ledger never records a request to rejoin that the leader has rejected. */
static bool ledger_confirms_blocks(const struct ipam_ctx *ctx)
{
	const struct peer_row *member = ledger_member(ctx->view, &ctx->settings->uid);

	return !member || member->last_seq >= ctx->session.seq;
}

void session_view_changed(struct ipam_ctx *ctx)
{
	const struct peer_row *row = ledger_peer_by_uid(ctx->view, &ctx->settings->uid);
	struct session *session = &ctx->session;

	if (!session_has_ledger(ctx) || session->state == SESSION_LEFT)
		return;
	if (row && row->changed > session->version) {
		session->version = row->changed;
		ctx->persist.changed = true;
	}
	if (drop_lost_blocks(ctx, ctx->view))
		ledger_has_spoken(ctx);
	if (row && GUARD(confirm_last_seq, row->last_seq >= session->seq)) {
		session->seq = row->last_seq;
		client_end(ctx);
		add_granted_blocks(ctx);
	}
	if (!session->is_current && ledger_confirms_blocks(ctx))
		ledger_has_spoken(ctx);
	follow_membership(ctx);
	ctx->commands.check_holds = true;
}

void session_store_read(struct ipam_ctx *ctx, const struct ledger *stored)
{
	if (ctx->session.store_read)
		return;
	if (stored->version >= ctx->session.version && drop_lost_blocks(ctx, stored))
		ledger_has_spoken(ctx);
	ctx->session.store_read = true;
}

/* ---- leaving the cluster (`weftctl leave`) */

void session_stay(struct ipam_ctx *ctx, const char *why)
{
	struct session *session = &ctx->session;

	out_log(ctx->out, TRACE_WARN, "%s -> this node stays in the cluster", why);
	answer_refuse(ctx->node, session->leave_client, ANSWER_FAILED, "",
		      "this node stays in the cluster: %s", why);
	session->leave_wanted = session->leave_begun = false;
	session->leave_client = 0;
}

static const char last_node[] = "this is the cluster's last node, so no other can keep the ledger: "
				"stop weftd and run 'weftd --reset'";

static bool is_last_node(const struct ipam_ctx *ctx)
{
	return ledger_writer_is_active(ctx->node->writer) && ctx->view->n_attached == 1;
}

static void reconsider_leave(struct ipam_ctx *ctx)
{
	/* If we have sent LEAVE and the peers now reject us as a non-member, the command has taken
	 * effect. They will no longer send us the ledger that confirms it, so we finish without
	 * waiting for that. */
	if (ctx->session.leave_begun && strangers_include_self(ctx->member)) {
		client_end(ctx);
		finish_leave(ctx);
	} else if (is_last_node(ctx) && !ctx->view->config.shared) {
		client_end(ctx);
		session_stay(ctx, last_node);
	} else if (!ctx->session.leave_begun &&
		   instant_reached(ctx->out->now, ctx->session.leave_until)) {
		const char *why = client_leave_obstacle(ctx);

		session_stay(ctx,
			     why ? why : "it is waiting for its disk or for the leader's answer");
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

	if (ctx->node->k8s.head_read && ctx->view->version >= ctx->node->k8s.head.version)
		session->store_read = true;
	ctx->blocks.paused = session_obstacle(ctx) != NULL;
	if (!session->is_current && session_is_confirmed(ctx) && session_has_ledger(ctx))
		ledger_has_spoken(ctx);
	if (session->leave_wanted && session->state != SESSION_LEFT)
		reconsider_leave(ctx);
	client_run(ctx);
	if (session->leave_client)
		answer_leave(ctx);
}

/* Returns why this node cannot begin to leave, or NULL. */
static const char *leave_refusal(struct ipam_ctx *ctx)
{
	size_t n_adds = ctx->hooks->waiting_adds(ctx->top);

	if (n_adds)
		return out_text(ctx->out,
				"%zu pod%s being attached here: try again when this is done",
				n_adds, n_adds == 1 ? " is" : "s are");
	if (pods_have_clients(&ctx->pods))
		return "WireGuard clients connect to this node: remove them first (weftctl client "
		       "list shows them)";
	if (ctx->pods.n)
		return out_text(
			ctx->out,
			"%zu pod%s still attached here: detach them first (weftctl pods lists "
			"them)",
			ctx->pods.n, ctx->pods.n == 1 ? " is" : "s are");
	if (ctx->node->id_state == ID_DUPLICATE)
		return "another agent has this node's identity, and stays in the cluster";
	if (ctx->session.state != SESSION_ATTACHED)
		return "not attached to a cluster now: nothing to leave (weftctl status says why)";
	if (is_last_node(ctx))
		return last_node;
	if (node_is_only_manager(ctx->node))
		return "this is the cluster's only manager: run 'weftctl promote NODE' first";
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

struct instant session_deadline(const struct ipam_ctx *ctx)
{
	struct instant at = client_deadline(ctx);

	return ctx->session.leave_client ? instant_min(at, ctx->session.leave_until) : at;
}

bool ipam_may_own(const struct ipam_ctx *ctx, uint32_t ip)
{
	uint32_t index = (ip - ctx->settings->range.ip) / BLOCK_SIZE;

	if (!prefix_has(ctx->settings->range, ip))
		return true;
	if (RULE(duplicate_isolates, ctx->node->id_state == ID_DUPLICATE))
		return false;
	/* The list of blocks that we read from disk may be outdated and incomplete, so no pod is
	 * isolated until a ledger has confirmed it. */
	return blocks_find(&ctx->blocks, index) || !ctx->session.is_current;
}
