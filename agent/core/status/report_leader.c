/* SPDX-License-Identifier: Apache-2.0 */
/* Gathers the data for `weftctl leader`. Any advice also appears as a warning in `weftctl
 * status`. */
#include "core/status/private.h"

enum { MOVING_SHOWN_MS = 15000 };

static void report_moving(struct status_ctx *ctx, Weft__Local__Election *ret)
{
	if (instant_diff_ms(ctx->out->now, election_changed_at(ctx->leader)) >= MOVING_SHOWN_MS)
		ret->advice = out_text(
			ctx->out,
			"the new leader %.40s has not stored the ledger: no node gets a new block. "
			"Check its disk, or stop it and run 'weftctl leader move --force'",
			node_name_of(ctx->node, ledger_leader(ctx->view)));
}

static const char *warn_of_rival(struct status_ctx *ctx, const struct conn *rival)
{
	if (!trust_is_endorsed(ctx->replica, rival))
		return out_text(ctx->out,
				"%.40s claims leadership term %llu, which no manager has started: "
				"refused; if you do not trust that node, run 'weftctl forget'",
				rival->name, (unsigned long long)rival->term.number);
	return out_text(ctx->out, "%.40s claims term %llu with %.40s as leader: refused%s",
			rival->name, (unsigned long long)rival->term.number,
			node_name_of(ctx->node, &rival->term.leader),
			trust_obeys_store(ctx->replica)
				? out_text(ctx->out, " until this node reads it in %s",
					   k8s_ledger_name(ctx->node))
				: " until one of the two leaders begins a higher term");
}

static const struct ledger *newest_value(const struct status_ctx *ctx)
{
	return ctx->view->version ? ctx->view : ledger_writer_value(ctx->node->writer);
}

enum leader_state report_leader_state(const struct status_ctx *ctx)
{
	if (ledger_writer_is_active(ctx->node->writer))
		return catch_up_is_done(ctx->leader) ? LEADER_IS_ALIVE : LEADER_IS_ASKING;
	if (ledger_is_leader(newest_value(ctx), &ctx->settings->uid) &&
	    ctx->node->id_state != ID_DUPLICATE)
		return LEADER_IS_RESTORING;
	if (ctx->view->version == 0)
		return LEADER_IS_UNKNOWN;
	if (!instant_is_never(ctx->replica->trust.missing_since))
		return LEADER_IS_MISSING;
	return ctx->view->config.ended ? LEADER_IS_MOVING : LEADER_IS_ALIVE;
}

void report_leader(struct status_ctx *ctx, Weft__Local__Status *report)
{
	Weft__Local__Election *ret = report->election = OUT_NEW(ctx->out, election);
	const struct ledger *value = newest_value(ctx);
	const struct conn *rival = trust_rival(ctx->replica);
	bool shared = value->version ? value->config.shared : ctx->settings->k8s;

	ret->state = report_leader_state(ctx);
	ret->store = shared ? LEDGER_IN_KUBERNETES : LEDGER_IN_FILE;
	ret->any_may_lead = ctx->node->k8s.role == ROLE_ANY;
	ret->term = ctx->replica->trust.term;
	if (ret->state == LEADER_IS_ASKING || ret->state == LEADER_IS_RESTORING) {
		ret->advice = catch_up_obstacle(ctx->leader) ?: "";
	} else if (ret->state == LEADER_IS_MISSING) {
		ret->missing_ms =
			(uint64_t)instant_diff_ms(ctx->out->now, ctx->replica->trust.missing_since);
	} else if (ret->state == LEADER_IS_MOVING) {
		report_moving(ctx, ret);
	}
	if (ledger_writer_disk_is_full(ctx->node->writer))
		ret->advice =
			"this node is the leader, and its disk is full: no node gets a new block. "
			"Make room for leader.log; this warning clears at the next change to the "
			"ledger";
	if (shared_store_is_etcd(ctx->leader))
		ret->store = LEDGER_IN_ETCD;
	if (shared)
		/* With Kubernetes or etcd, a new leader is elected automatically, so discard the
		 * advice above, which asks the user to intervene. */
		ret->advice = "";
	if (rival && rival->standing != STANDING_STRANGER &&
	    !trust_follows_term(ctx->replica, rival))
		ret->advice = warn_of_rival(ctx, rival);
	if (!ctx->node->is_restored) /* report_moved.c explains that */
		report_warn(ctx, report, FAULT_LEADER, ret->advice);
}
