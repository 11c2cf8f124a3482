/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Answers `weftctl policy explain`, which shows whether the policies allow a connection (policy.md
 * 6). core/acl evaluates the flow. This file looks up its source and destination, and formats the
 * result. It also asks the source's node for the egress verdict, and the destination's node for the
 * ingress verdict, because those nodes enforce them.
 */
#include "core/diag/private.h"

#include <sys/param.h>

#include "base/text.h"
#include "base/vec.h"
#include "weft/test.h"

enum { POLICIES_SHOWN = 20, DETAILS_MAX = 2 * POLICIES_SHOWN + 4, PODS_TRIED_MAX = 256 };

static Weft__Local__Ruling *new_side(struct diag_ctx *ctx)
{
	Weft__Local__Ruling *side = OUT_NEW(ctx->out, ruling);

	side->policies = out_list(ctx->out, POLICIES_SHOWN);
	side->details = out_list(ctx->out, DETAILS_MAX);
	return side;
}

/* Replaces all that has been said about one direction. */
static void overrule(Weft__Local__Ruling *side, enum verdict verdict, enum ruling_reason reason,
		     const char *text)
{
	side->verdict = verdict;
	side->reason = reason;
	side->text = text;
	side->n_policies = side->n_details = 0;
}

static Weft__Local__Ruling *side_of(const Weft__Local__Explanation *all, enum direction direction)
{
	return direction == INGRESS ? all->ingress : all->egress;
}

/* Returns the end of the flow whose node enforces the policies for this direction. */
static Weft__Local__FlowEnd *end_of(const Weft__Local__Explanation *all, enum direction direction)
{
	return direction == INGRESS ? all->to : all->from;
}

static void add_detail(Weft__Local__Ruling *side, char *line)
{
	assert(side->n_details < DETAILS_MAX);
	side->details[side->n_details++] = line;
}

static const char *add_policy(struct diag_ctx *ctx, Weft__Local__Ruling *side,
			      const struct object *policy)
{
	return side->policies[side->n_policies++] =
		       out_text(ctx->out, "%s/%s", policy_scope(policy), policy->name);
}

static void format_isolation(struct diag_ctx *ctx, const struct ruling *ruling,
			     enum direction direction, Weft__Local__Ruling *side)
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
					  policy_scope(ruling->excess), ruling->excess->name));
}

static void format_ruling(struct diag_ctx *ctx, const struct ruling *ruling,
			  enum direction direction, Weft__Local__Ruling *side)
{
	static const char *const texts[RULING_ISOLATED + 1] = {
		[RULING_NO_POD] = "policies isolate only pods",
		[RULING_ITSELF] = "a pod always reaches itself",
		[RULING_OWN_NODE] = "a node always reaches its own pods",
		[RULING_NOT_ISOLATED] = "no policy isolates the pod",
		[RULING_OTHER_NETWORK] = "the two share no network",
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
	add_detail(side, out_text(ctx->out, "which %s %s", ruling->allowed ? "allows" : "denies",
				  acl_format_rule(ctx->out, &ruling->by->policy.sides[direction]
								     .rules[ruling->rule])));
}

/* Explains the egress or ingress verdict for the flow. The node at that end enforces the verdict,
 * so only for our own pods can we also say whether the kernel has the current rules. */
static void explain_side(struct diag_ctx *ctx, const struct ruling *ruling,
			 enum direction direction, const struct flow *flow,
			 Weft__Local__Explanation *all)
{
	const Weft__Local__FlowEnd *end = end_of(all, direction);
	Weft__Local__Ruling *side = side_of(all, direction);
	uint32_t ip = ip_last4(direction == INGRESS ? &flow->to : &flow->from);
	const struct pod *own = end->type == END_POD ? pods_by_ip(&ctx->ipam->pods, ip) : NULL;
	bool remote = (end->type == END_POD && !own) || end->type == END_UNKNOWN;
	bool has_policies = acl_count(ctx->policy->policies, OBJECT_POLICY) > 0;

	if (remote && ruling->reason == RULING_NO_POD && has_policies) {
		side->verdict = VERDICT_UNKNOWN;
		side->reason = RULING_UNKNOWN;
		side->text = "this node has not received the pod's labels";
		return;
	}
	if (has_policies && own && ruling->allowed && enforce_is_open(ctx->policy, own)) {
		side->reason = RULING_NOT_ENFORCED;
		side->text = "policies are not enforced on this pod";
		return;
	}
	format_ruling(ctx, ruling, direction, side);
	if (remote && ruling->reason == RULING_NO_POD)
		format_ruling(ctx, &(struct ruling){ true, RULING_NOT_ISOLATED }, direction, side);
	if (own && own->kept && has_policies)
		side->text = out_text(ctx->out, "%s (the kernel still has the pod's earlier rules)",
				      side->text);
}

/* Changes the verdict to "refused" when a rule allows the flow, but was left out of the kernel
 * because its namespace's policies match too many pods or ports. */
static void format_over_budget(struct diag_ctx *ctx, Weft__Local__Ruling *side)
{
	add_detail(side, out_text(ctx->out, "run 'weftctl status' to see what to shorten"));
	side->verdict = VERDICT_REFUSED;
	side->reason = RULING_BUDGET;
	side->text = out_text(ctx->out,
			      "the namespace exceeds a limit on this node; it would be allowed %s",
			      side->text);
}

/* Sets the flow's port and protocol from the receiving pod's named port. Returns false if the pod
 * has no port with this name. */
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

static bool prefers_ipv6(const struct diag_ctx *ctx, const struct flow_request *asked)
{
	uint32_t ip;
	bool names_ipv4 = text_parse_ip4(asked->from, &ip, NULL) == 0 ||
			  text_parse_ip4(asked->to, &ip, NULL) == 0;

	return ctx->settings->ipv6_first && !prefix48_is_none(ctx->ipam->ipv6.prefix) &&
	       !names_ipv4;
}

/* Resolves the request's source and destination to addresses of one family. If the user gave an
 * address for either, that decides the family; for two names, the first family in --families does.
 * On failure, answers weftctl and returns false. */
static bool find_addresses(struct diag_ctx *ctx, uint32_t client, const struct flow_request *asked,
			   struct flow *flow)
{
	const char *why_not = flow_end_find(ctx->policy, asked->from, &flow->from);
	uint8_t len;

	if (!why_not)
		why_not = flow_end_find(ctx->policy, asked->to, &flow->to);
	if (why_not) {
		answer_refuse(ctx->node, client, ANSWER_FAILED,
			      ctx->settings->names
				      ? "give NAME.NETWORK or an address: see 'weftctl names'"
				      : "give namespace/name or an address "
					"('weftctl pods' lists them)",
			      "%s", why_not);
		return false;
	}
	len = flow->from.len > flow->to.len ? flow->from.len : flow->to.len;
	if (prefers_ipv6(ctx, asked))
		len = 16;
	flow->from = flow_end_twin(ctx->policy, &flow->from, len);
	flow->to = flow_end_twin(ctx->policy, &flow->to, len);
	if (flow->from.len && flow->to.len)
		return true;
	answer_refuse(ctx->node, client, ANSWER_FAILED, "use two addresses of the same family",
		      "only one of the ends has an IPv6 address");
	return false;
}

bool explain_find_flow(struct diag_ctx *ctx, uint32_t client, const struct flow_request *asked,
		       struct flow *ret)
{
	bool names_pod = flow_end_is_pod_name(ctx->policy, asked->from) ||
			 flow_end_is_pod_name(ctx->policy, asked->to);
	bool needs_pods = names_pod || *asked->port_name;
	struct flow_end to;

	*ret = (struct flow){ .protocol = asked->protocol, .port = asked->port };
	if ((needs_pods && !slices_demand(ctx->policy, client)) ||
	    !find_addresses(ctx, client, asked, ret))
		return false;
	if (ret->to.len == 4 && ip_to4(&ret->to) >> 28 == GROUP_ALL_HOSTS >> 28) {
		answer_refuse(ctx->node, client, ANSWER_FAILED, "weftctl multicast list",
			      "%.100s is a multicast group, to which no routes or policies apply",
			      asked->to);
		return false;
	}
	to = flow_end_at(ctx->policy, &ret->to);
	if (!*asked->port_name ||
	    find_port(flow_end_identity(ctx->policy, &to), asked->port_name, ret))
		return true;
	answer_refuse(ctx->node, client, ANSWER_FAILED, "give the port's number",
		      "%.100s has no port called '%s'", asked->to, asked->port_name);
	return false;
}

Weft__Local__FlowEnd *explain_describe_end(struct diag_ctx *ctx, const struct ip *ip)
{
	struct flow_end found = flow_end_at(ctx->policy, ip);
	Weft__Local__FlowEnd *end = OUT_NEW(ctx->out, flow_end);

	end->type = found.type;
	end->name = found.name;
	end->address = text_ip(out_alloc(ctx->out, TEXT_IP_MAX), ip->b, ip->len);
	end->node = found.node;
	end->ns = found.ns;
	end->labels = found.labels;
	end->labels_known = found.labels_known;
	return end;
}

Weft__Local__Explanation *explain_flow(struct diag_ctx *ctx, const struct flow *flow)
{
	Weft__Local__Explanation *ret = OUT_NEW(ctx->out, explanation);
	struct evaluation evaluation;

	ret->kubernetes = ctx->settings->k8s;
	ret->from = explain_describe_end(ctx, &flow->from);
	ret->to = explain_describe_end(ctx, &flow->to);
	ret->port = acl_format_port(ctx->out, flow);
	ret->ingress = new_side(ctx);
	ret->egress = new_side(ctx);
	acl_evaluate(ctx->policy->policies, flow,
		     ret->from->type == END_NODE && strcmp(ret->from->node, ret->to->node) == 0,
		     &ctx->out->arena, &evaluation);
	for (enum direction d = INGRESS; d < DIRECTIONS; d++) {
		explain_side(ctx, &evaluation.sides[d], d, flow, ret);
		if (evaluation.sides[d].allowed && evaluation.sides[d].reason == RULING_RULE &&
		    acl_refuse(ctx->policy->policies, flow, d))
			format_over_budget(ctx, side_of(ret, d));
	}
	if (clients_refuse(ctx->access, flow))
		overrule(ret->egress, VERDICT_REFUSED, RULING_OTHER_NETWORK,
			 ctx->settings->k8s
				 ? "a client reaches only its namespaces and their routes"
				 : "a client reaches only its networks and their routes");
	if (clients_refuse_inbound(ctx->access, flow))
		overrule(ret->ingress, VERDICT_REFUSED, RULING_OTHER_NETWORK,
			 "only the pods of its namespaces reach a client");
	if (hosts_closed_to(ctx->access, flow))
		overrule(ret->ingress, VERDICT_REFUSED, RULING_OTHER_NETWORK,
			 "the host is closed to other nodes; see 'weftctl route add --help'");
	if (exit_confines(ctx->access, flow))
		overrule(ret->egress, VERDICT_REFUSED, RULING_OTHER_NETWORK,
			 "with an exit, it needs a route; see 'weftctl route add --help'");
	ret->verdict = MAX(ret->ingress->verdict, ret->egress->verdict);
	return ret;
}

/* Finds a target for `weftctl test --pods`: a pod on the same node as flow.to, preferably one that
 * the policies let the sender reach. Temporary pods of other tests are skipped, because they will
 * soon be deleted. */
static Weft__Local__Explanation *explain_any_pod(struct diag_ctx *ctx, struct flow flow)
{
	Weft__Local__Explanation *ret = explain_flow(ctx, &flow);
	const struct peer_row *node = ledger_peer(ctx->view, ret->to->node);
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

/* ---- querying the nodes that enforce the policies */

void explain_requested(struct diag_ctx *ctx, const struct request *request)
{
	struct explain_waiter waiter = { request->client,
					 .until = instant_add_ms(ctx->out->now, TRACE_ASK_MS) };
	const struct explain_request *asked = &request->explain;
	struct flow *flow = &waiter.flow;

	if ((asked->any_pod && !slices_demand(ctx->policy, request->client)) ||
	    !explain_find_flow(ctx, request->client, &asked->flow, flow))
		return;
	if (!asked->ask_nodes) {
		answer_message(ctx->node, request->client)->explanation =
			asked->any_pod ? explain_any_pod(ctx, *flow) : explain_flow(ctx, flow);
		return;
	}
	for (enum direction d = INGRESS; d < DIRECTIONS; d++) {
		struct flow_end end =
			flow_end_at(ctx->policy, d == INGRESS ? &flow->to : &flow->from);
		const struct peer_row *row = ledger_peer(ctx->view, end.node);

		if (!row || end.type == END_NODE || uid_eq(&row->uid, &ctx->settings->uid))
			continue;
		waiter.judges[d] = (struct judge){ row->uid, .awaited = true };
		diag_dial(ctx, &row->uid);
	}
	waiter.number = (uint32_t)prng_u64(&ctx->node->prng);
	*VEC_PUSH(ctx->explains, ctx->n_explains, ctx->cap_explains) = waiter;
}

void explain_asked(struct diag_ctx *ctx, struct conn *conn, const struct capture_message *ask)
{
	struct capture_message news = { ask->number, CAPTURE_JUDGED };
	struct rate rate = rate_per_second(EXPLAIN_PER_SECOND, 10 * EXPLAIN_PER_SECOND);
	const Weft__Local__Explanation *all;

	if (!ledger_member(ctx->view, &conn->uid) || !instant_is_never(conn->blocked_since) ||
	    !ratelimit_admit(&ctx->explain_limit, rate, ctx->out->now))
		return;
	all = explain_flow(ctx, &ask->flow);
	for (enum direction d = INGRESS; d < DIRECTIONS; d++) {
		const Weft__Local__Ruling *side = side_of(all, d);
		const char *pod = end_of(all, d)->name;

		news.rulings[d] = (struct peer_ruling){ side->verdict, side->reason };
		capture_copy_text(news.rulings[d].text, side->text);
		memcpy(news.rulings[d].pod, pod, strnlen(pod, POD_NAME_MAX));
	}
	conn_send_new(conn, MESSAGE_CAPTURE, ctx->out)->capture = news;
}

void explain_answered(struct diag_ctx *ctx, struct conn *conn, const struct capture_message *news)
{
	for (size_t i = 0; i < ctx->n_explains; i++)
		for (enum direction d = INGRESS; d < DIRECTIONS; d++) {
			struct judge *judge = &ctx->explains[i].judges[d];

			if (ctx->explains[i].number == news->number &&
			    uid_eq(&judge->uid, &conn->uid))
				*judge = (struct judge){ conn->uid, true,
							 .ruling = news->rulings[d] };
		}
}

/* Merges in the verdict of the node that enforces this direction. That verdict overrides the one
 * that we computed, because our policies or labels may be out of date. Our more detailed
 * explanation is kept only if the two agree. */
static void apply_ruling(struct diag_ctx *ctx, const struct judge *judge, Weft__Local__FlowEnd *end,
			 Weft__Local__Ruling *side)
{
	const char *node = node_name_of(ctx->node, &judge->uid);
	const struct peer_ruling *ruling = &judge->ruling;
	Weft__Local__Ruling own = *side;

	if (!judge->awaited && end->type == END_UNKNOWN) {
		end->type = *ruling->pod ? END_POD : END_UNUSED;
		end->name = out_text(ctx->out, "%s", ruling->pod);
	}
	if (judge->awaited)
		overrule(side, VERDICT_UNKNOWN, RULING_UNKNOWN,
			 out_text(ctx->out, "%s decides, and its agent does not answer", node));
	else if (ruling->verdict != own.verdict || strcmp(ruling->text, own.text) != 0)
		overrule(side, ruling->verdict, ruling->reason,
			 out_text(ctx->out, "%s says: %s", node, ruling->text));
	add_detail(side, side->verdict == own.verdict
				 ? out_text(ctx->out, "(%s was asked)", node)
				 : out_text(ctx->out, "(%s was asked; this node would say: %s)",
					    node, verdict_name(own.verdict)));
}

/* Queries the enforcing nodes as they become connected, and answers weftctl once they have replied
 * or timed out. Returns true when the request is finished. */
static bool advance_waiter(struct diag_ctx *ctx, struct explain_waiter *waiter)
{
	struct judge *judges = waiter->judges;
	Weft__Local__Explanation *all;

	for (enum direction d = INGRESS; d < DIRECTIONS; d++) {
		struct conn *conn = conns_up_with(&ctx->member->conns, &judges[d].uid);

		if (!conn || judges[d].asked)
			continue;
		judges[d].asked = true;
		conn->commanded_at = ctx->out->now;
		conn_send_new(conn, MESSAGE_CAPTURE, ctx->out)->capture = (struct capture_message){
			.number = waiter->number, .step = CAPTURE_JUDGE, .flow = waiter->flow
		};
	}
	if ((judges[INGRESS].awaited || judges[EGRESS].awaited) &&
	    !instant_reached(ctx->out->now, waiter->until))
		return false;
	all = explain_flow(ctx, &waiter->flow);
	for (enum direction d = INGRESS; d < DIRECTIONS; d++)
		if (!uid_is_zero(&judges[d].uid))
			apply_ruling(ctx, &judges[d], end_of(all, d), side_of(all, d));
	all->verdict = MAX(all->ingress->verdict, all->egress->verdict);
	answer_message(ctx->node, waiter->client)->explanation = all;
	return true;
}

void explain_client_gone(struct diag_ctx *ctx, uint32_t client)
{
	for (size_t i = ctx->n_explains; i-- > 0;)
		if (ctx->explains[i].client == client)
			ctx->explains[i] = ctx->explains[--ctx->n_explains];
}

void explain_run(struct diag_ctx *ctx)
{
	for (size_t i = ctx->n_explains; i-- > 0;)
		if (advance_waiter(ctx, &ctx->explains[i]))
			ctx->explains[i] = ctx->explains[--ctx->n_explains];
}

struct instant explain_deadline(const struct diag_ctx *ctx)
{
	struct instant at = instant_never();

	for (size_t i = 0; i < ctx->n_explains; i++)
		at = instant_min(at, ctx->explains[i].until);
	return at;
}
