/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sums up this node's health as a state and one message. The status shows both. The message is also
 * logged if the problem lasts longer than a normal start.
 */
#include "core/status/private.h"

#include "base/siphash.h"
#include "base/xalloc.h"

static const uint8_t message_key[] = "weft health said";

static bool is_refused(const struct status_ctx *ctx)
{
	return strangers_include_self(ctx->member) && ctx->ipam->session.state != SESSION_LEFT;
}

enum agent_state health_agent_state(const struct status_ctx *ctx)
{
	struct answer why;

	if (ctx->node->stopping)
		return AGENT_IS_STOPPING;
	if (is_refused(ctx))
		return AGENT_IS_REFUSED;
	if (ctx->ipam->session.leave_wanted && ctx->ipam->session.state == SESSION_ATTACHED)
		return AGENT_IS_LEAVING;
	if (!node_in_cluster(ctx->node))
		return AGENT_IS_SEARCHING;
	if (pod_requests_ready(ctx->pod, &why))
		return AGENT_IS_READY;
	if (ctx->ipam->session.state == SESSION_ATTACHED &&
	    blocks_count(&ctx->ipam->blocks).confirmed)
		return ctx->settings->gossip_only ? AGENT_IS_GOSSIPING : AGENT_IS_WAITING;
	if (ctx->ipam->session.state == SESSION_LEFT)
		return AGENT_IS_LEFT;
	if (ctx->ipam->session.state == SESSION_DENIED || ctx->node->id_state == ID_DUPLICATE)
		return AGENT_IS_DENIED;
	return ctx->ipam->blocks.paused || ctx->view->version == 0 ? AGENT_IS_WAITING
								   : AGENT_IS_ATTACHING;
}

const char *health_detail(struct status_ctx *ctx, enum fault_code *ret_code)
{
	char waiting[TEXT_LEN_MAX + 1];
	struct answer why;

	*ret_code = FAULT_NONE;
	if (ctx->node->id_state == ID_DUPLICATE) {
		*ret_code = FAULT_DUPLICATE_IDENTITY;
		return duplicate_id_warning(ctx->member);
	}
	if (is_refused(ctx))
		return "the other nodes refuse this one, because it is not a member and has no "
		       "valid token: run 'weftctl join' with a new token";
	if (ctx->node->trouble[0])
		return ctx->node->trouble;
	if (ctx->view->version == 0 && !ctx->node->k8s.trouble[0] &&
	    shared_store_warning(ctx->leader))
		return shared_store_warning(ctx->leader);
	if (!node_in_cluster(ctx->node)) {
		bootstrap_waiting_for(ctx->leader, waiting);
		return out_text(ctx->out, "%s", waiting);
	}
	if (ctx->view->version == 0 && ctx->ipam->session.state != SESSION_ATTACHED)
		return "the cluster's ledger has not arrived yet: no connected peer has it; "
		       "is the leader's agent running?";
	if (ctx->ipam->session.state == SESSION_ATTACHED && !pod_requests_ready(ctx->pod, &why)) {
		*ret_code = why.cause;
		return out_text(ctx->out, "%s", why.text);
	}
	if (!ctx->ipam->session.why[0] && targets_all_missed(ctx))
		return "no other node can be reached";
	if (ctx->ipam->session.state == SESSION_DENIED && ctx->ipam->session.name_in_use)
		*ret_code = FAULT_NAME_IN_USE;
	return ctx->ipam->session.why;
}

/* Returns the health message for the log. If this node has not joined a cluster or cannot reach any
 * peer, the first connection error is appended. */
static const char *line_of(struct status_ctx *ctx)
{
	const char *detail = health_detail(ctx, &(enum fault_code){ 0 });
	Weft__Local__Target **targets;
	size_t n = targets_missed(ctx, &targets);

	if (n == 0 || (node_in_cluster(ctx->node) && !targets_all_missed(ctx)))
		return detail;
	detail = out_text(ctx->out, "%s; no connection to %s: %s", detail, targets[0]->target,
			  targets[0]->why);
	return n == 1 ? detail
		      : out_text(ctx->out, "%s; weftctl status lists %zu more", detail, n - 1);
}

static struct instant log_due_at(const struct status_ctx *ctx)
{
	return instant_max(instant_add_ms(ctx->health.since, HEALTH_LASTS_MS),
			   ctx->health.check_at);
}

void health_log(struct status_ctx *ctx)
{
	struct health *health = &ctx->health;
	const char *line;
	uint64_t hash;

	/* A healthy node returns here. This function runs after every event, so it avoids
	 * line_of(), which lists all failed connections, until a log line is due. */
	if (node_in_cluster(ctx->node) && !health_detail(ctx, &(enum fault_code){ 0 })[0]) {
		health->since = instant_never();
		health->logged_hash = 0;
		return;
	}
	if (instant_is_never(health->since))
		health->since = ctx->out->now;
	if (!instant_reached(ctx->out->now, log_due_at(ctx)))
		return;
	health->check_at = instant_add_ms(ctx->out->now, HEALTH_AGAIN_MS);
	line = line_of(ctx);
	hash = siphash24(message_key, line, strlen(line));
	if (line[0] && hash != health->logged_hash)
		out_log(ctx->out, TRACE_WARN, "%s", line);
	health->logged_hash = hash;
}

void health_host_checked(struct status_ctx *ctx, size_t n, const struct host_fault *faults)
{
	free(ctx->host_faults);
	ctx->host_faults = n ? memcpy(xcalloc(n, sizeof(*faults)), faults, n * sizeof(*faults))
			     : NULL;
	ctx->n_host_faults = n;
	for (size_t i = 0; i < n; i++)
		if (faults[i].code == FAULT_CONNTRACK)
			dial_back_excuse(ctx->member);
}

/* Tells the other nodes about the most serious fault that this node has diagnosed. Each
 * announcement is flooded to the whole cluster, so we skip momentary faults by waiting until two
 * consecutive checks find the same one. */
void health_announce(struct status_ctx *ctx)
{
	struct path_fault cause = { .minute = ctx->out->minute };
	struct health *health = &ctx->health;
	Weft__Local__Status *report;

	if (!instant_reached(ctx->out->now, health->announce_at))
		return;
	health->announce_at =
		instant_add_ms(ctx->out->now, HEALTH_ANNOUNCE_MS + (int64_t)ctx->member->members.n);
	report = OUT_NEW(ctx->out, status);
	report_causes(ctx, report);
	if (report->n_faults) {
		const struct peer_row *row = ledger_peer(ctx->view, report->faults[0]->node);

		cause.cause = (uint8_t)report->faults[0]->code;
		if (row && !uid_eq(&row->uid, &ctx->settings->uid))
			cause.peer = row->uid;
	} else if (!ctx->settings->gossip_only && health_agent_state(ctx) != AGENT_IS_READY &&
		   instant_reached(ctx->out->now,
				   instant_add_ms(health->since, HEALTH_UNREADY_MS))) {
		cause.cause = FAULT_NOT_READY;
	}
	if (!cause.cause || cause.cause == health->last_cause)
		path_faults_set_cause(ctx->route, cause);
	health->last_cause = cause.cause;
}

struct instant health_deadline(const struct status_ctx *ctx)
{
	struct instant at = log_due_at(ctx);

	if (ctx->member->conns.n > 0)
		at = instant_min(at, out_lazy_deadline(ctx->out, ctx->health.announce_at));
	return at;
}
