/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Answers `weftctl policy explain` (policy.md 6). core/acl evaluates the flow. This file looks up
 * its ends, formats the result, and says where this node lacks information.
 */
#include "core/diag/private.h"

#include "weft/test.h"

enum { POLICIES_SHOWN = 20, DETAILS_MAX = 2 * POLICIES_SHOWN + 4, PODS_TRIED_MAX = 256 };

static void add_detail(struct explained_side *side, const char *line)
{
	assert(side->n_details < DETAILS_MAX);
	side->details[side->n_details++] = line;
}

static const char *add_policy(struct diag_ctx *ctx, struct explained_side *side,
			      const struct object *policy)
{
	return side->policies[side->n_policies++] =
		       out_text(ctx->out, "%s/%s", policy->ns, policy->name);
}

static void format_isolation(struct diag_ctx *ctx, const struct ruling *ruling,
			     enum direction direction, struct explained_side *side)
{
	struct out *out = ctx->out;

	side->text = "the pod is isolated, and no rule matches";
	for (size_t i = 0; i < ruling->n_isolating && i < POLICIES_SHOWN; i++) {
		const struct object *policy = ruling->isolating[i];
		const char *name = add_policy(ctx, side, policy);

		add_detail(side, out_text(out, "%s allows %s", name,
					  acl_format_side(out, &policy->policy.sides[direction])));
		if (*policy->trouble)
			add_detail(side, out_text(out, "%s: %s", name, policy->trouble));
	}
	if (ruling->n_isolating > POLICIES_SHOWN)
		add_detail(side, out_text(out, "%zu more policies isolate it",
					  ruling->n_isolating - POLICIES_SHOWN));
	if (ruling->excess)
		add_detail(side, out_text(out, "%s/%s exceeds a limit, and so allows nothing",
					  ruling->excess->ns, ruling->excess->name));
}

static void format_ruling(struct diag_ctx *ctx, const struct ruling *ruling,
			  enum direction direction, struct explained_side *side)
{
	static const char *const texts[RULING_ISOLATED + 1] = {
		[RULING_NO_POD] = "policies isolate only pods",
		[RULING_ITSELF] = "a pod always reaches itself",
		[RULING_OWN_NODE] = "a node always reaches its own pods",
		[RULING_NOT_ISOLATED] = "no policy isolates the pod",
	};

	side->verdict = ruling->allowed ? VERDICT_ALLOWED : VERDICT_REFUSED;
	side->reason = ruling->reason;
	side->text = texts[ruling->reason];
	if (ruling->reason == RULING_ISOLATED)
		format_isolation(ctx, ruling, direction, side);
	if (ruling->reason != RULING_RULE)
		return;
	side->text = out_text(ctx->out, "by %s, spec.%s[%zu]", add_policy(ctx, side, ruling->by),
			      acl_format_direction(direction), ruling->rule);
	add_detail(side, out_text(ctx->out, "which allows %s",
				  acl_format_rule(ctx->out, &ruling->by->policy.sides[direction]
								     .rules[ruling->rule])));
}

/* The node of `end` enforces this direction. We know the full state only for our own pods. */
static void explain_side(struct diag_ctx *ctx, const struct ruling *ruling,
			 enum direction direction, const struct flow_end *end,
			 struct explained_side *side)
{
	const struct pod *own = end->type == END_POD ? pods_by_ip(ctx->pods, ip_last4(&end->ip))
						     : NULL;
	bool remote = (end->type == END_POD && !own) || end->type == END_UNKNOWN;
	bool has_policies = acl_count(ctx->policies, OBJECT_POLICY) > 0;

	side->policies = out_alloc(ctx->out, POLICIES_SHOWN * sizeof(*side->policies));
	side->details = out_alloc(ctx->out, DETAILS_MAX * sizeof(*side->details));
	if (remote && ruling->reason == RULING_NO_POD && has_policies) {
		side->verdict = VERDICT_UNKNOWN;
		side->reason = RULING_UNKNOWN;
		side->text = "this node has not heard of the pod's labels; ask on its node";
		return;
	}
	if (has_policies && own && enforce_is_open(ctx->policy, own)) {
		side->reason = RULING_NOT_ENFORCED;
		side->text = "policies do not act on this pod";
		return;
	}
	format_ruling(ctx, ruling, direction, side);
	if (remote && ruling->reason == RULING_NO_POD)
		format_ruling(ctx, &(struct ruling){ true, RULING_NOT_ISOLATED }, direction, side);
	if (own && own->kept && has_policies)
		add_detail(side, "(the kernel still has the pod's earlier rules)");
	if (remote && !ctx->settings->k8s && *end->node)
		add_detail(side,
			   out_text(ctx->out, "(if %s has loaded the same policies)", end->node));
}

/* A rule allows the flow, but its pods or ports exceed a limit and are not in the kernel. */
static void format_over_budget(struct diag_ctx *ctx, struct explained_side *side)
{
	add_detail(side, "run 'weftctl status' to see what to shorten");
	side->verdict = VERDICT_REFUSED;
	side->reason = RULING_BUDGET;
	side->text = out_text(ctx->out,
			      "the namespace exceeds a limit on this node; it would be allowed %s",
			      side->text);
}

/* Returns false if the receiver has no port with this name. */
static bool find_port(const struct pod_identity *kind, const char *name, struct flow *flow)
{
	for (size_t i = 0; kind && i < kind->n_ports; i++) {
		const struct named_port *port = &kind->ports[i];

		if (strcmp(port->name, name) == 0 &&
		    (flow->protocol == 0 || flow->protocol == port->protocol)) {
			flow->protocol = port->protocol;
			flow->port = port->number;
			return true;
		}
	}
	return false;
}

/* A name stands for an IPv4 address, unless the other end is an IPv6 address. */
static bool find_addresses(struct diag_ctx *ctx, const struct request *request, struct flow *flow)
{
	const char *why_not = flow_end_find(ctx->policy, request->explain->from, &flow->from);
	uint8_t len;

	if (!why_not)
		why_not = flow_end_find(ctx->policy, request->explain->to, &flow->to);
	if (why_not) {
		answer_refuse(ctx->node, request->client, ANSWER_FAILED,
			      "give namespace/name or an address ('weftctl pods' lists them)", "%s",
			      why_not);
		return false;
	}
	len = flow->from.len > flow->to.len ? flow->from.len : flow->to.len;
	flow->from = flow_end_twin(ctx->policy, &flow->from, len);
	flow->to = flow_end_twin(ctx->policy, &flow->to, len);
	if (flow->from.len && flow->to.len)
		return true;
	answer_refuse(ctx->node, request->client, ANSWER_FAILED, "give two addresses of one family",
		      "only one of the ends has an IPv6 address");
	return false;
}

bool explain_find_flow(struct diag_ctx *ctx, const struct request *request, struct flow *ret)
{
	const struct explain_request *asked = request->explain;
	struct flow_end to;

	*ret = (struct flow){ .protocol = asked->protocol, .port = asked->port };
	if (!find_addresses(ctx, request, ret))
		return false;
	to = flow_end_at(ctx->policy, &ret->to);
	if (!*asked->port_name ||
	    find_port(flow_end_identity(ctx->policy, &to), asked->port_name, ret))
		return true;
	answer_refuse(ctx->node, request->client, ANSWER_FAILED, "give the port's number",
		      "%.100s has no port called '%s'", asked->to, asked->port_name);
	return false;
}

struct explanation *explain_flow(struct diag_ctx *ctx, const struct flow *flow)
{
	struct explanation *ret = out_alloc(ctx->out, sizeof(*ret));
	struct evaluation evaluation;

	ret->kubernetes = ctx->settings->k8s;
	ret->from = flow_end_at(ctx->policy, &flow->from);
	ret->to = flow_end_at(ctx->policy, &flow->to);
	ret->port = acl_format_port(ctx->out, flow);
	acl_evaluate(ctx->policies, flow,
		     ret->from.type == END_NODE && strcmp(ret->from.node, ret->to.node) == 0,
		     &ctx->out->arena, &evaluation);
	for (enum direction d = INGRESS; d < DIRECTIONS; d++) {
		explain_side(ctx, &evaluation.sides[d], d, d == INGRESS ? &ret->to : &ret->from,
			     &ret->sides[d]);
		if (evaluation.sides[d].allowed && evaluation.sides[d].reason == RULING_RULE &&
		    acl_refuse(ctx->policies, flow, d))
			format_over_budget(ctx, &ret->sides[d]);
		if (ret->sides[d].verdict > ret->verdict)
			ret->verdict = ret->sides[d].verdict;
	}
	return ret;
}

/* Finds a target for `weftctl test --pods`: a pod on the node of flow.to, if possible an allowed
 * one. Temporary pods of other tests are skipped, because they vanish soon. */
static struct explanation *explain_any_pod(struct diag_ctx *ctx, struct flow flow)
{
	struct explanation *ret = explain_flow(ctx, &flow);
	const struct peer_row *node = ledger_peer(ctx->view, ret->to.node);
	size_t tries = PODS_TRIED_MAX;

	for (uint32_t block = 0; node && block < ctx->view->n_blocks; block++) {
		if (ctx->view->blocks[block].state != BLOCK_OWNED ||
		    !uid_eq(&ctx->view->blocks[block].owner, &node->uid))
			continue;
		for (uint32_t i = 0; i < BLOCK_SIZE; i++) {
			uint32_t ip4 = ctx->settings->range.ip + block * BLOCK_SIZE + i;
			const char *name = slices_name_of(ctx->policy, ip4);
			struct ip ip = ip_from4(ip4);

			if (!name || strstr(name, WEFT_TEST_NAME))
				continue;
			flow.to = flow_end_twin(ctx->policy, &ip, flow.from.len);
			ret = explain_flow(ctx, &flow);
			if (ret->verdict == VERDICT_ALLOWED || --tries == 0)
				return ret;
		}
	}
	return ret;
}

void explain_requested(struct diag_ctx *ctx, const struct request *request)
{
	struct flow flow;

	if (explain_find_flow(ctx, request, &flow))
		answer_new(ctx->node, request->client)->explanation =
			request->explain->any_pod ? explain_any_pod(ctx, flow)
						  : explain_flow(ctx, &flow);
}
