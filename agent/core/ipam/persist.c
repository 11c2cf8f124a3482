/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Saves this node's blocks, the leader key that it trusts, and the number of its last command to
 * the leader (protocol.md 3.6).
 *
 * This state is written to two places. node.log is on disk, and a command is sent only after its
 * number and our remaining blocks have been synced there. The checkpoint in /run is written
 * immediately. It gives a restarted agent the correct state even if the disk is full, or has been
 * restored from a backup.
 */
#include "core/api/mutants.h"
#include "core/ipam/private.h"

enum {
	NODE_LOG_REWRITE = 256,
	DURABLE_RETRY_MS = 5000,
	CHECKPOINT_RENEW_MS = 60000,
	/* How long a checkpoint lets a restarted agent assign addresses without first confirming
	 * that it still owns its blocks. The leader may have taken them away while the agent was
	 * down, but then waits 10 minutes before it grants them to another node. This time must be
	 * shorter, or two nodes could assign the same address. */
	BLOCKS_TRUSTED_MS = 480000,
};

bool persist_start(struct ipam_ctx *ctx)
{
	struct persist *persist = &ctx->persist;
	const struct record_checkpoint *checkpoint = &persist->checkpoint;
	uint64_t admission = ctx->settings->admission.id;

	persist->saved_seq = persist->node.seq;
	/* `admission` identifies the occasion on which this node last joined a cluster. A
	 * checkpoint from before then describes an earlier membership, so its blocks and its ledger
	 * version must be ignored. The daemon has deleted the other old files, but not the one in
	 * /run. */
	if (admission && !uid_is_zero(&checkpoint->uid) &&
	    checkpoint->node.admission != admission) {
		ctx->replica->trust.least_version = 0;
		return false;
	}
	if (RULE(checkpoint_of_boot, !boot_eq(&checkpoint->boot, &ctx->settings->boot)) ||
	    !uid_eq(&checkpoint->uid, &ctx->settings->uid) ||
	    RULE(checkpoint_not_behind,
		 checkpoint->node.seq < persist->node.seq ||
			 checkpoint->node.confirmed_in < persist->node.confirmed_in))
		return false;
	persist->unsaved = checkpoint->node.seq != persist->node.seq ||
			   checkpoint->node.term != persist->node.term ||
			   checkpoint->node.managers.version != persist->node.managers.version ||
			   checkpoint->node.floor.encrypt != persist->node.floor.encrypt ||
			   checkpoint->node.floor.policies_in != persist->node.floor.policies_in ||
			   checkpoint->node.confirmed_in != persist->node.confirmed_in;
	persist->node = checkpoint->node;
	return GUARD(checkpoint_is_recent, instant_after(checkpoint->valid_until, ctx->out->now));
}

static bool is_outdated(const struct ipam_ctx *ctx)
{
	const struct record_node *node = &ctx->persist.node;

	return ctx->persist.changed || node->term != ctx->replica->trust.term ||
	       node->managers.version != ctx->replica->trust.managers.version ||
	       node->obeys_store != ctx->replica->trust.obeys_store ||
	       node->tunnel_mtu != ctx->node->last_mtu || node->nat_seen != ctx->node->nat_seen ||
	       node->state_stamp != ctx->settings->state_stamp ||
	       node->is_restored != ctx->node->is_restored ||
	       !ip_eq(&node->known_at.own, &ctx->node->known_at.own) ||
	       !ip_eq(&node->known_at.outer, &ctx->node->known_at.outer) ||
	       node->range.len != ctx->settings->range.len;
}

_Static_assert(OWN_BLOCKS_MAX <= 64, "for_clients has a bit for each block");

static void update_record(struct ipam_ctx *ctx)
{
	ctx->persist.node = (struct record_node){
		.cluster = ctx->node->cluster,
		.term_pk = ctx->replica->trust.term_pk,
		.term = ctx->replica->trust.term,
		.managers = ctx->replica->trust.managers,
		.admission = ctx->settings->admission.id,
		.state_stamp = ctx->settings->state_stamp,
		.is_restored = ctx->node->is_restored,
		.obeys_store = ctx->replica->trust.obeys_store,
		.nat_seen = ctx->node->nat_seen,
		.known_at = ctx->node->known_at,
		.tunnel_mtu = ctx->node->last_mtu,
		.floor = ctx->node->floor,
		.range = ctx->settings->range,
		.block_len = ctx->settings->block_len,
		.seq = ctx->session.seq,
		.confirmed_in = ctx->session.version,
		.n_blocks = ctx->blocks.n,
	};
	for (size_t i = 0; i < ctx->blocks.n; i++) {
		ctx->persist.node.blocks[i] = ctx->blocks.own[i]->index;
		ctx->persist.node.for_clients |= (uint64_t)ctx->blocks.own[i]->is_for_clients << i;
	}
	ctx->persist.changed = false;
	ctx->persist.unsaved = true;
}

/* Returns when to rewrite the checkpoint, which is normally renewed once a minute. While our blocks
 * or identity are unconfirmed, we replace the checkpoint with an expired one at once. A valid
 * checkpoint would let a restarted agent skip that confirmation. */
static struct instant checkpoint_due_at(const struct ipam_ctx *ctx)
{
	struct instant valid_until = ctx->persist.checkpoint.valid_until;

	if (!session_is_confirmed(ctx))
		return instant_after(valid_until, ctx->out->now) ? ctx->out->now : instant_never();
	return instant_add_ms(valid_until, CHECKPOINT_RENEW_MS - BLOCKS_TRUSTED_MS);
}

static void write_checkpoint(struct ipam_ctx *ctx)
{
	ctx->persist.checkpoint = (struct record_checkpoint){
		.boot = ctx->settings->boot,
		.uid = ctx->settings->uid,
		.valid_until = instant_add_ms(ctx->out->now,
					      session_is_confirmed(ctx) ? BLOCKS_TRUSTED_MS : 0),
		.node = ctx->persist.node,
	};
	pods_log_append(ctx, RECORD_CHECKPOINT, 0)->checkpoint = ctx->persist.checkpoint;
}

static void write_node(struct ipam_ctx *ctx, uint64_t tag, bool replace)
{
	ctx->persist.n_records = replace ? 1 : ctx->persist.n_records + 1;
	*out_store(ctx->out, STORE_NODE, tag, replace, 1) =
		(struct record){ .type = RECORD_NODE, .node = ctx->persist.node };
}

bool persist_rewrite(struct ipam_ctx *ctx, uint64_t tag)
{
	if (ctx->persist.writing || ctx->persist.unsaved)
		return false;
	write_node(ctx, tag, true);
	return true;
}

static struct instant write_due_at(const struct persist *persist)
{
	return persist->unsaved && !persist->writing ? persist->after : instant_never();
}

void persist_run(struct ipam_ctx *ctx)
{
	struct persist *persist = &ctx->persist;
	bool outdated = is_outdated(ctx);

	if (!node_in_cluster(ctx->node))
		return;
	if (outdated)
		update_record(ctx);
	if (outdated || instant_reached(ctx->out->now, checkpoint_due_at(ctx)))
		write_checkpoint(ctx);
	if (!instant_reached(ctx->out->now, write_due_at(persist)))
		return;
	persist->unsaved = false;
	persist->writing = true;
	persist->writing_seq = persist->node.seq;
	write_node(ctx, PERSIST_TAG, persist->rewrite || persist->n_records >= NODE_LOG_REWRITE);
}

struct instant persist_deadline(const struct ipam_ctx *ctx)
{
	if (!node_in_cluster(ctx->node))
		return instant_never();
	return instant_min(checkpoint_due_at(ctx), write_due_at(&ctx->persist));
}

void persist_stored(struct ipam_ctx *ctx, int error, const char *text)
{
	struct persist *persist = &ctx->persist;

	persist->writing = false;
	persist->rewrite = error != 0;
	if (!error) {
		node_clear_store_error(ctx->node, STORE_NODE);
		persist->saved_seq = persist->writing_seq;
		return;
	}
	ctx->node->failed_store = STORE_NODE;
	text_line(ctx->node->trouble, "%s", text);
	out_log(ctx->out, TRACE_ERR,
		"%s -> no new blocks until it can be written; retrying in %d s", text,
		DURABLE_RETRY_MS / 1000);
	persist->unsaved = true;
	persist->after = instant_add_ms(ctx->out->now, DURABLE_RETRY_MS);
}
