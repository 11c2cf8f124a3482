/* SPDX-License-Identifier: Apache-2.0 */
/* The network policy part of `weftctl status`. A cluster without policies gets no warnings. */
#include "core/status/private.h"

static const char *warn_of_unknown(struct status_ctx *ctx, Weft__Local__Enforcing *ret)
{
	const struct pod *first = NULL;

	for (size_t i = ctx->ipam->pods.n; i-- > 0;)
		if (!ctx->ipam->pods.items[i]->identity) {
			first = ctx->ipam->pods.items[i];
			ret->unknown_pods++;
		}
	if (!first || ret->policies == 0 || ctx->settings->policy_off)
		return NULL;
	return out_text(ctx->out,
			"the labels of %.200s%s are not known, or exceed %d bytes: no policy that "
			"selects by label allows its connections; %s",
			first->name[0] ? first->name : first->container_id,
			ret->unknown_pods > 1
				? out_text(ctx->out, " and %u more", ret->unknown_pods - 1)
				: "",
			IDENTITY_BYTES_MAX,
			ctx->settings->k8s ? "read the log of weft-kube" : "attach it again");
}

static const char *warn_of_state(struct status_ctx *ctx, Weft__Local__Enforcing *ret)
{
	const struct enforcing *enforcing = &ctx->policy->enforcing;
	long long up_s = instant_diff_ms(ctx->out->now, ctx->node->started_at) / 1000;
	bool begun = ctx->policy->store.log.enforces;

	ret->state = POLICY_IS_ENFORCING;
	if (ctx->settings->policy_off) {
		ret->state = POLICY_IS_OFF;
		return ret->policies ? "network policies are ignored: weftd runs with --policy=off"
				     : NULL;
	}
	if (enforcing->keeps && begun) {
		ret->state = POLICY_IS_HOLDING;
		return out_text(
			ctx->out,
			"pods have kept their old rules since this agent started %lld %s ago: %s",
			up_s < 120 ? up_s : up_s / 60, up_s < 120 ? "s" : "min",
			enforce_obstacle(ctx->policy));
	}
	if (enforcing->keeps && ret->policies)
		ret->state = POLICY_IS_WAITING;
	return NULL;
}

static uint32_t count_plain_machines(const struct status_ctx *ctx)
{
	uint32_t n_nodes = 0, n_plain = 0;

	for (size_t i = 0; i < ctx->view->n_peers; i++) {
		const struct peer_row *row = &ctx->view->peers[i];

		if (row->status != PEER_ATTACHED)
			continue;
		if (row->node_ref && *row->node_ref)
			n_nodes++;
		else
			n_plain++;
	}
	return n_nodes > 0 ? n_plain : 0;
}

static void report_unknown_subject(struct status_ctx *ctx, Weft__Local__Status *report)
{
	const struct policies *policies = ctx->policy->policies;

	for (size_t i = 0; i < acl_count(policies, OBJECT_POLICY); i++) {
		const struct object *object = acl_at(policies, OBJECT_POLICY, i);
		struct fault_draft fault = { FAULT_POLICY_UNREAD, .node = report->name };

		if (!object->policy.subject_is_unknown || ctx->settings->policy_off)
			continue;
		fault.why = out_text(ctx->out, "%s/%.100s %s: %s", policy_scope(object),
				     object->name,
				     *object->ns ? "closes its whole namespace" : "has no effect",
				     out_printable(ctx->out, object->trouble));
		report_add(ctx, report, fault);
		return;
	}
}

void report_policy(struct status_ctx *ctx, Weft__Local__Status *report)
{
	Weft__Local__Enforcing *ret = report->enforcing = OUT_NEW(ctx->out, enforcing);
	const char *invalid = policy_store_trouble(ctx->policy, ctx->policy->policies);

	ret->policies = (uint32_t)acl_count(ctx->policy->policies, OBJECT_POLICY);
	ret->plain_machines = count_plain_machines(ctx);
	ret->stale_ms = (uint64_t)policy_store_away_ms(ctx->policy);
	report_warn(ctx, report, FAULT_POLICY, warn_of_state(ctx, ret));
	report_warn(ctx, report, FAULT_POLICY, warn_of_unknown(ctx, ret));
	if (ctx->view->version > ctx->node->floor.policies_in &&
	    ctx->view->config.policies_in < ctx->node->floor.policies_in)
		report_warn(ctx, report, FAULT_POLICY,
			    "the ledger has lost the last policies, which this node keeps: run "
			    "'weftctl policy apply FILE' again");
	if (invalid)
		report_warn(ctx, report, FAULT_POLICY,
			    out_text(ctx->out, "%s -> that part allows nothing", invalid));
	report_unknown_subject(ctx, report);
	if (ret->state == POLICY_IS_WAITING && enforce_obstacle(ctx->policy))
		report_add(ctx, report,
			   (struct fault_draft){ .code = FAULT_NO_POLICY,
						 .node = report->name,
						 .why = enforce_obstacle(ctx->policy) });
	if (*ctx->policy->store.log.trouble)
		report_warn(
			ctx, report, FAULT_POLICY,
			out_text(ctx->out,
				 "%s: policies are enforced, but a restart would lose their latest "
				 "changes",
				 ctx->policy->store.log.trouble));
	if (ret->policies && ctx->node->kernel.ipvs)
		report_warn(ctx, report, FAULT_POLICY,
			    "kube-ipvs0 exists: with kube-proxy in IPVS mode, network policies "
			    "misjudge connections to Services; switch it to nftables or iptables "
			    "mode");
}
