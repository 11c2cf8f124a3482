/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Puts the cluster's news into the diary: a node has joined or left, is down or back. Every agent
 * sees them, so they stay out of the log. This module has no timer: each PING brings a step.
 */
#include "core/diag/private.h"

#include "base/vec.h"

enum { LOOK_MS = 1000 };

/* The first view is no news. */
static void note_rows(struct diag_ctx *ctx)
{
	struct roster *roster = &ctx->roster;
	struct ledger_walk walk = ledger_walk_after(ctx->view, roster->version);

	while (roster->version > 0 && ledger_walk_next(ctx->view, &walk)) {
		const struct peer_row *row = walk.peer;

		if (!row || uid_eq(&row->uid, &ctx->settings->uid))
			continue;
		if (row->status == PEER_LEFT)
			out_event(ctx->out, TRACE_DEBUG, "%s has left -> its blocks become free",
				  row->name);
		else if (row->status != PEER_ATTACHED)
			out_event(ctx->out, TRACE_DEBUG,
				  "%s was removed from the cluster -> its blocks become free",
				  row->name);
		else if (row->epoch > roster->version)
			out_event(ctx->out, TRACE_DEBUG, "%s has joined or rebooted -> a member",
				  row->name);
	}
	roster->version = ctx->view->version;
}

static void note_returns(struct diag_ctx *ctx)
{
	struct roster *roster = &ctx->roster;
	size_t n = 0;

	for (size_t i = 0; i < roster->n_down; i++) {
		const struct member *member = members_by_uid(ctx->members, &roster->down[i]);

		if (member && member->accusation)
			roster->down[n++] = roster->down[i];
		else if (member)
			out_event(ctx->out, TRACE_DEBUG, "%s is back -> alive",
				  core_name_of(ctx->node, &member->uid));
	}
	roster->n_down = n;
}

static void note_down(struct diag_ctx *ctx, const struct member *member)
{
	struct roster *roster = &ctx->roster;
	size_t at = VEC_LOWER_BOUND(roster->n_down, i, uid_cmp(&roster->down[i], &member->uid) < 0);

	if (accusations_liveness(ctx->member, member, ctx->out->now) != LIVENESS_DOWN ||
	    (at < roster->n_down && uid_eq(&roster->down[at], &member->uid)))
		return;
	*VEC_INSERT(roster->down, roster->n_down, roster->cap_down, at) = member->uid;
	out_event(ctx->out, TRACE_DEBUG, "%s is down, says %s -> its routes stay",
		  core_name_of(ctx->node, &member->uid),
		  core_name_of(ctx->node, &member->accusation->accuser));
}

void roster_run(struct diag_ctx *ctx)
{
	const struct bitmap *accused = &ctx->members->accused;

	if (ctx->roster.version != ctx->view->version)
		note_rows(ctx);
	if (!instant_reached(ctx->out->now, ctx->roster.look_at))
		return;
	ctx->roster.look_at = instant_add_ms(ctx->out->now, LOOK_MS);
	note_returns(ctx);
	for (size_t slot = 0; (slot = bitmap_next(accused, slot)) != BITMAP_NONE; slot++)
		note_down(ctx, ctx->members->slots[slot]);
}
