/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A member's copy of the ledger on its disk (protocol.md 3.6). The file is a feed, and counts as a
 * neighbour that was cut off for a while: it may be old, damaged or forged. A process reads it
 * once at most, and only if it gets no session. daemon/snapshot.c reads and writes it.
 */
#include "core/replica/private.h"

enum { INTERVAL_MIN_MS = 30000, INTERVAL_PER_ROW_MS = 60 };

static int64_t wait_ms(const struct replica_ctx *ctx)
{
	if (ctx->view->version > 0)
		return SNAPSHOT_BEHIND_MS;
	return ctx->settings->k8s ? SNAPSHOT_SHARED_MS : SNAPSHOT_ALONE_MS;
}

bool snapshot_is_wanted(const struct replica_ctx *ctx, struct instant now)
{
	bool no_object = ctx->node->k8s.head_read && ctx->node->k8s.head.term == 0;

	return !ctx->backup.done && !ctx->node->stopping &&
	       GUARD(backup_without_object, !ctx->settings->k8s || no_object) &&
	       instant_diff_ms(now, ctx->node->started_at) >= wait_ms(ctx);
}

const struct ledger *snapshot_to_save(const struct replica_ctx *ctx)
{
	/* Agents that start together are short of CPU. */
	if (!ctx->backup.done || ctx->view->version == 0 ||
	    instant_diff_ms(ctx->out->now, ctx->node->started_at) < INTERVAL_MIN_MS / 2 ||
	    ledger_is_leader(ctx->view, &ctx->settings->uid))
		return NULL;
	return ctx->view;
}

int64_t snapshot_interval_ms(const struct replica_ctx *ctx)
{
	return ctx->backup.done
		       ? INTERVAL_MIN_MS + INTERVAL_PER_ROW_MS * (int64_t)ctx->view->n_peers
		       : 1000;
}

/* NULL, or why not. */
static const char *why_unfit(struct replica_ctx *ctx, const struct feed *feed)
{
	const struct ledger_config *config = feed->rows.config;

	if (feed->want)
		return "it is damaged";
	if (feed->complete && !GUARD(backup_not_behind, feed->up_to >= ctx->trust.least_version))
		return "this node has seen a newer version since it booted";
	if (!config)
		return NULL;
	if (!GUARD(backup_of_term, sign_pk_eq(&config->term_pk, &ctx->trust.term_pk)))
		return "it is of another term";
	if (config->shared && !ctx->settings->k8s)
		return "the ledger is in Kubernetes";
	return sync_why_foreign(ctx, config);
}

bool snapshot_read(struct replica_ctx *ctx, const struct feed *feed)
{
	struct backup *backup = &ctx->backup;
	enum receiver_result result = RECEIVER_OLD;
	const char *why = NULL;

	backup->receiver.full = true;
	if (feed && feed->up_to > ctx->view->version) {
		why = why_unfit(ctx, feed);
		result = why ? RECEIVER_REFUSED : receiver_feed(&backup->receiver, ctx->view, feed);
	}
	if (result == RECEIVER_MORE)
		return false;
	backup->done = true;
	receiver_restart(&backup->receiver, 0);
	if (result == RECEIVER_SHOWN)
		out_log(ctx->out, TRACE_WARN,
			"no connected node has ledger version %llu -> using this node's backup",
			(unsigned long long)ctx->view->version);
	else if (result != RECEIVER_OLD)
		out_log(ctx->out, TRACE_WARN, "the backup of the ledger: %s -> ignored",
			why ? why : "it is damaged");
	return result == RECEIVER_SHOWN;
}

void snapshot_run(struct replica_ctx *ctx, bool has_session)
{
	struct backup *backup = &ctx->backup;

	if (ctx->view->version == 0)
		backup->starved_at = ctx->out->now;
	backup->done = backup->done || !node_in_cluster(ctx->node) ||
		       !leader_is_silent(ctx->node->leader) || has_session;
}

bool replica_backups_may_follow(const struct replica_ctx *ctx)
{
	struct instant at = ctx->backup.starved_at;

	return instant_diff_ms(at, ctx->node->started_at) >= SNAPSHOT_BEHIND_MS &&
	       instant_diff_ms(ctx->out->now, at) < SNAPSHOT_SPREAD_MS;
}
