/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Implements `weftctl leader move --force` (protocol.md 3.8), with which this node begins a term as
 * leader without the consent of the old leader. The nodes cannot tell a dead leader from one that
 * is cut off, so the operator decides. Like every new leader, the node first waits for the members
 * to report whether they have a newer ledger (catch_up.c).
 *
 * `weftctl ledger restore` finishes in the same way, after restore.c has made the saved ledger this
 * node's current copy.
 */
#include "core/leader/private.h"

#include <assert.h>

/* Returns the newer of our current ledger and the one in leader.log. A leader.log that was rolled
 * back is not used at startup, but it may be the only copy left. */
const struct ledger *force_newest_value(const struct leader_ctx *ctx)
{
	const struct ledger *logged = ledger_writer_value(ctx->node->writer);

	return logged->version > ctx->view->version ? logged : ctx->view;
}

void force_requested(struct leader_ctx *ctx, uint32_t client, const char *successor)
{
	if (RULE(take_a_file, ctx->replica->trust.obeys_store)) {
		answer_refuse(ctx->node, client, ANSWER_FAILED, "run the command without --force",
			      "the ledger is in a shared store");
	} else if (successor[0] && strcmp(successor, ctx->settings->name) != 0) {
		answer_refuse(ctx->node, client, ANSWER_FAILED, "run it there",
			      "only %s can make itself the leader by force", successor);
	} else if (!node_in_cluster(ctx->node) || ctx->ipam->session.leave_wanted) {
		answer_refuse(ctx->node, client, ANSWER_FAILED, "run it on a member",
			      "this node is not in a cluster");
	} else if (ctx->force.client) {
		answer_refuse(ctx->node, client, ANSWER_TRY_LATER, "run 'weftctl leader'",
			      "the ledger is already being moved");
	} else {
		ctx->force = (struct force){ .client = client };
		catch_up_begin(ctx);
	}
}

static void fail_force(struct leader_ctx *ctx, const char *why, const char *advice)
{
	assert(ctx->force.client);
	answer_refuse(ctx->node, ctx->force.client, ANSWER_FAILED, advice, "%s", why);
	ctx->force.client = 0;
}

static void finish_force(struct leader_ctx *ctx)
{
	assert(ctx->force.client);
	answer_done(ctx->node, ctx->force.client);
	ctx->force.client = 0;
}

static void begin_forced_term(struct leader_ctx *ctx)
{
	const struct ledger *value = force_newest_value(ctx);

	if (value->version == 0 || value->config.shared) {
		fail_force(
			ctx,
			"no reachable node has a copy of the ledger that this node can take over",
			"start another member, or run 'weftctl ledger restore FILE'");
		return;
	}
	if (!managers_allow(&value->config, &ctx->settings->uid)) {
		fail_force(ctx, "this node is not a manager",
			   "run the command on a manager; if none is left, run 'weftctl recover'");
		return;
	}
	if (strangers_include_self(ctx->member)) {
		fail_force(ctx, "the other nodes say that this one was forgotten",
			   "run 'weftctl join' with a new token");
		return;
	}
	out_log(ctx->out, TRACE_WARN,
		"the operator has forced this node to lead -> continuing from version %llu",
		(unsigned long long)value->version);
	ctx->node->is_restored = false;
	election_begin(ctx, value, ledger_term_of(ctx->election.proven));
	ctx->force.state = FORCE_STORING;
}

static void continue_restore(struct leader_ctx *ctx)
{
	/* The index of the first member that has not answered. */
	size_t unheard = ctx->catch_up.n_done;

	if (conns_up_with(&ctx->member->conns, ledger_leader(ctx->view)))
		/* The running leader has this version, or will fetch it from us. */
		finish_force(ctx);
	else if (ctx->force.needs_all && RULE(restore_hears_all, unheard < ctx->view->n_peers))
		fail_force(ctx,
			   out_text(ctx->out, "%s does not answer, and may have a newer ledger",
				    ctx->view->peers[unheard].name),
			   "start all nodes, or if the silent ones are gone, add --force");
	else
		begin_forced_term(ctx);
}

/* Waits for shared_store.c to write the restored ledger to etcd or the ConfigMap. In state
 * FORCE_CHECKING, finding a newer version there cancels the restore. We leave that state as soon as
 * we have read the store, because writing the restored ledger also creates a newer version, and the
 * restore would cancel itself. */
static void await_shared_store(struct leader_ctx *ctx)
{
	if (ctx->node->k8s.head.version >= ctx->force.restored)
		finish_force(ctx);
	else if (instant_reached(ctx->out->now, ctx->force.until))
		fail_force(ctx, "no node has written the ledger to its store yet",
			   "weftd keeps trying; run 'weftctl status'");
	if (ctx->node->k8s.head_read)
		ctx->force.state = FORCE_STORING;
}

static void await_own_disk(struct leader_ctx *ctx)
{
	struct ledger_writer *writer = ctx->node->writer;

	assert(ctx->force.state == FORCE_STORING);
	if (ledger_writer_is_active(writer)) {
		finish_force(ctx);
	} else if (!ledger_writer_is_writing(writer)) {
		/* The ledger could not be written to our disk. Stop the writer's retries, or this
		 * node could become leader days after we reported failure, when somebody frees disk
		 * space. */
		STEP(take_gives_up, ledger_writer_stop(writer, ctx->out));
		fail_force(ctx, "this node could not store the ledger", "weftd's log says why");
	}
}

static void await_members(struct leader_ctx *ctx)
{
	if (RULE(force_asks_first, !catch_up_is_done(ctx)))
		return;
	if (ctx->force.restored)
		continue_restore(ctx);
	else
		begin_forced_term(ctx);
}

/* Returns why a restore must be cancelled, or NULL. */
static const char *why_cancelled(struct leader_ctx *ctx)
{
	if (!ctx->force.restored || ctx->force.state != FORCE_CHECKING)
		return NULL;
	return restore_why_older(ctx, ctx->force.restored);
}

void force_run(struct leader_ctx *ctx)
{
	const char *cancelled;

	if (!ctx->force.client)
		return;
	cancelled = why_cancelled(ctx);
	if (ctx->node->id_state == ID_DUPLICATE)
		fail_force(ctx, "another agent has this node's identity", "run 'weftctl status'");
	else if (cancelled)
		fail_force(ctx, cancelled, "");
	else if (ctx->force.restored && ctx->view->config.shared)
		await_shared_store(ctx);
	else if (ctx->force.state == FORCE_CHECKING)
		await_members(ctx);
	else
		await_own_disk(ctx);
}
