/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `weftctl leader move --force` (protocol.md 3.8): this node begins a term without the old leader's
 * word. No count of nodes can tell a dead leader from one that is cut off, so the operator decides.
 * The node first asks the members for their newest ledger, as every new leader does.
 */
#include "core/leader/private.h"

/* A leader.log that went back is not shown, but may be all that is left. */
const struct ledger *force_newest_value(const struct leader_ctx *ctx)
{
	const struct ledger *logged = ledger_writer_value(ctx->node->writer);

	return logged->version > ctx->view->version ? logged : ctx->view;
}

void force_requested(struct leader_ctx *ctx, uint32_t client, const char *successor)
{
	if (!GUARD(take_a_file, !ctx->trust->obeys_store)) {
		answer_refuse(ctx->node, client, ANSWER_FAILED, "that needs no --force",
			      "the ledger is in a shared store");
	} else if (successor[0] && strcmp(successor, ctx->settings->name) != 0) {
		answer_refuse(ctx->node, client, ANSWER_FAILED, "run it there",
			      "only %s can make itself the leader by force", successor);
	} else if (!node_in_cluster(ctx->node) || ctx->session->leave_wanted) {
		answer_refuse(ctx->node, client, ANSWER_FAILED, "run it on a member",
			      "this node is in no cluster");
	} else if (ctx->force.client) {
		answer_refuse(ctx->node, client, ANSWER_TRY_LATER, "run 'weftctl leader'",
			      "the ledger is being moved already");
	} else {
		ctx->force = (struct force){ .client = client };
		catch_up_begin(ctx);
	}
}

static void fail_force(struct leader_ctx *ctx, const char *why, const char *advice)
{
	answer_refuse(ctx->node, ctx->force.client, ANSWER_FAILED, advice, "%s", why);
	ctx->force.client = 0;
}

static void finish_force(struct leader_ctx *ctx)
{
	answer_done(ctx->node, ctx->force.client);
	ctx->force.client = 0;
}

static void begin_forced_term(struct leader_ctx *ctx)
{
	const struct ledger *value = force_newest_value(ctx);

	if (value->version == 0 || value->config.shared) {
		fail_force(ctx, "no node in reach has the ledger in a file",
			   "start another member, or run 'weftctl ledger restore FILE'");
		return;
	}
	out_log(ctx->out, TRACE_WARN,
		"the operator makes this node the leader -> continuing from version %llu",
		(unsigned long long)value->version);
	election_begin(ctx, value, ledger_term_of(ctx->election.proven));
	ctx->force.begun = true;
}

static void continue_restore(struct leader_ctx *ctx)
{
	size_t unheard = ctx->catch_up.n_done;

	if (conns_up_with(ctx->conns, ledger_leader(ctx->view)))
		finish_force(ctx); /* That leader has this version, or fetches it from us. */
	else if (ctx->force.needs_all && !GUARD(restore_hears_all, unheard >= ctx->view->n_peers))
		fail_force(ctx,
			   out_text(ctx->out, "%s does not answer, and may have a newer ledger",
				    ctx->view->peers[unheard].name),
			   "start all nodes, or if the silent ones are gone, add --force");
	else
		begin_forced_term(ctx);
}

/* Once the store is read, a later term there is the restore itself. */
static void await_shared_store(struct leader_ctx *ctx)
{
	if (ctx->node->k8s.head.version >= ctx->force.restored)
		finish_force(ctx);
	else if (instant_reached(ctx->out->now, ctx->force.until))
		fail_force(ctx, "no node has written the ledger to its store yet",
			   "weftd keeps trying; run 'weftctl status'");
	ctx->force.begun = ctx->node->k8s.head_read;
}

void force_run(struct leader_ctx *ctx)
{
	struct ledger_writer *writer = ctx->node->writer;
	const char *older = ctx->force.restored ? restore_why_older(ctx, ctx->force.restored)
						: NULL;

	if (!ctx->force.client)
		return;
	if (ctx->node->id_state == ID_DUPLICATE) {
		fail_force(ctx, "another agent has this node's identity", "run 'weftctl status'");
	} else if (older && !ctx->force.begun) {
		fail_force(ctx, older, "nothing was restored");
	} else if (ctx->force.restored && ctx->view->config.shared) {
		await_shared_store(ctx);
	} else if (!ctx->force.begun) {
		if (GUARD(force_asks_first, catch_up_is_done(ctx)))
			(ctx->force.restored ? continue_restore : begin_forced_term)(ctx);
	} else if (ledger_writer_is_active(writer)) {
		finish_force(ctx);
	} else if (!ledger_writer_is_writing(writer)) {
		/* A disk that has room again tomorrow must not begin a term by itself. */
		if (!MUTANT(take_waits_for_ever))
			ledger_writer_stop(writer, ctx->out);
		fail_force(ctx, "this node could not store the ledger", "weftd's log says why");
	}
}
