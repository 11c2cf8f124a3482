/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Implements `weftctl ledger save` and `restore` (protocol.md 3.8). A saved ledger is a signed
 * version like any other. A restore merely makes it this node's current copy, which any newer
 * version would replace. Once the members have reported that they have nothing newer, either
 * force.c makes this node the leader, or shared_store.c writes the ledger back to etcd or the
 * ConfigMap.
 */
#include "base/xalloc.h"
#include "core/leader/private.h"

void restore_save(struct leader_ctx *ctx, uint32_t client)
{
	struct feed *whole = out_alloc(ctx->out, sizeof(*whole));

	if (ctx->view->version == 0) {
		answer_refuse(ctx->node, client, ANSWER_FAILED, "run 'weftctl status'",
			      "this node has not received the ledger yet");
		return;
	}
	ledger_feed_next(ctx->view, 0, 0, 0, &ctx->out->arena, whole);
	ledger_all_rows(ctx->view, &ctx->out->arena, &whole->rows);
	answer_new(ctx->node, client, ANSWER_WITH_LEDGER)->ledger = whole;
}

const char *restore_why_older(struct leader_ctx *ctx, uint64_t version)
{
	if (GUARD(restore_is_newest, force_newest_value(ctx)->version <= version &&
					     ctx->node->k8s.head.version <= version))
		return NULL;
	return "the cluster has a newer ledger, which will not be replaced";
}

static const char *why_not_restored(struct leader_ctx *ctx, const struct ledger *saved, bool force)
{
	const char *older = restore_why_older(ctx, saved->version);

	if (saved->version == 0)
		return "the file is damaged";
	if (sync_why_foreign(ctx->replica, &saved->config) || k8s_is_another(ctx->node))
		return "the file belongs to another cluster";
	if (older)
		return older;
	if (ctx->force.client || ctx->admin.client || ledger_writer_is_writing(ctx->node->writer))
		return "another command is changing the ledger; try again";
	if (!saved->config.shared && ctx->replica->trust.obeys_store)
		return "the file is from before the ledger moved to a shared store";
	if (saved->config.shared && !ctx->settings->k8s && !ctx->settings->etcd)
		return "the file is from a shared store; set WEFT_STORE first";
	if (!saved->config.shared && !managers_allow(&saved->config, &ctx->settings->uid))
		return "this node is not a manager; if none is left, run 'weftctl recover'";
	if (!force && (saved->version < ctx->election.proven ||
		       saved->config.term < ctx->replica->trust.term))
		return "this node has seen a newer ledger; if all copies are lost, add --force";
	if (!force && saved->config.shared && saved->version > ctx->view->version)
		return "a node that is off may have a newer ledger; if none has, add --force";
	return NULL;
}

bool restore_requested(struct leader_ctx *ctx, const struct request *request)
{
	_cleanup_(receiver_done) struct ledger_receiver receiver = { 0 };
	_cleanup_(ledger_done) struct ledger saved = { .codec = ctx->view->codec };
	const char *why_not;

	(void)receiver_feed(&receiver, &saved, request->restore.saved);
	why_not = why_not_restored(ctx, &saved, request->restore.force);
	if (why_not) {
		answer_refuse(ctx->node, request->client, ANSWER_FAILED, "", "%s", why_not);
		return false;
	}
	ctx->force = (struct force){ .client = request->client,
				     .restored = saved.version,
				     .needs_all = !request->restore.force,
				     .until = instant_add_ms(ctx->out->now, RESTORE_WAIT_MS) };
	catch_up_begin(ctx);
	if (saved.version == ctx->view->version)
		return false;
	/* Members follow a new leader only if its term of office has a higher number than the last.
	 * The saved ledger may be from an old term, so record the term that we follow now, and
	 * election_begin() will choose a higher one. */
	if (ctx->election.begun < ctx->replica->trust.term)
		ctx->election.begun = ctx->replica->trust.term;
	ledger_writer_stop(ctx->node->writer, ctx->out);
	ledger_copy(ctx->view, &saved);
	/* If the restore is refused later, the saved ledger stays our copy, and may name us as the
	 * leader. We must then not begin to lead by ourselves. */
	ctx->node->is_restored = true;
	/* Even on a freshly installed machine, connect to the members in the restored ledger, as an
	 * existing member does after a reboot. */
	ctx->node->started_in_cluster = true;
	return true;
}
