/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Logs the packets that network policies have denied (policy.md 6). Each source address has its own
 * rate limit, so a pod that floods can neither fill the log nor hide the denials of other pods.
 */
#include "core/policy/private.h"

#include "base/text.h"
#include "base/xalloc.h"

struct sender {
	struct flow flow;    /* the last flow that was logged for this sender */
	uint64_t chain;      /* the id of the policy chain that refused that flow */
	struct instant said; /* when that flow was logged */
	struct ratelimit ratelimit;
	bool left_out; /* the rate limit has suppressed another flow since then */
};

struct refusals {
	struct ratelimit ratelimit;
	struct sender senders[DENY_LOG_BURST];
};

/* Returns the sender's entry, or else the least recently used one. */
static struct sender *find_sender(struct refusals *refusals, const struct ip *ip)
{
	struct sender *oldest = refusals->senders;

	for (struct sender *s = refusals->senders; s < refusals->senders + DENY_LOG_BURST; s++) {
		if (ip_eq(&s->flow.from, ip))
			return s;
		if (instant_after(oldest->ratelimit.full_at, s->ratelimit.full_at))
			oldest = s;
	}
	return oldest;
}

/* Detects a retransmission, which is not logged again and does not count towards the sender's rate
 * limit. */
static bool is_repeated(const struct sender *sender, const struct flow *flow, uint64_t chain,
			struct instant now)
{
	return ip_eq(&sender->flow.to, &flow->to) && sender->flow.protocol == flow->protocol &&
	       sender->flow.port == flow->port && sender->chain == chain &&
	       instant_diff_ms(now, sender->said) < DENY_LOG_SENDER_MS;
}

static bool may_be_logged(struct policy_ctx *ctx, const struct flow *flow, uint64_t chain,
			  bool *ret_left_out)
{
	struct sender *entry = find_sender(ctx->refusals, &flow->from);
	bool known = ip_eq(&entry->flow.from, &flow->from);
	struct instant now = ctx->out->now;
	struct ratelimit ratelimit = known ? entry->ratelimit : (struct ratelimit){ 0 };

	if (known && is_repeated(entry, flow, chain, now))
		return false;
	if (!ratelimit_admit(&ratelimit, rate_every_ms(DENY_LOG_SENDER_MS, DENY_LOG_SENDER_BURST),
			     now) ||
	    !ratelimit_admit(&ctx->refusals->ratelimit, rate_per_second(1, DENY_LOG_BURST), now)) {
		if (known)
			entry->left_out = true;
		return false;
	}
	*ret_left_out = known && entry->left_out;
	*entry = (struct sender){
		.flow = *flow, .chain = chain, .said = now, .ratelimit = ratelimit
	};
	return true;
}

static const char *end_text(struct policy_ctx *ctx, const struct ip *ip)
{
	struct flow_end end = flow_end_at(ctx, ip);
	const char *address = out_text(ctx->out, "%s", text_ip(TEXT_BUF(IP), ip->b, ip->len));

	if (!*end.name)
		return address;
	return out_text(ctx->out, "%s%.200s (%s)", end.type == END_NODE ? "node " : "", end.name,
			address);
}

const char *deny_log_cause(struct policy_ctx *ctx, const struct flow *flow,
			   enum direction direction, uint64_t chain)
{
	struct out *out = ctx->out;
	const struct object *const *by;
	size_t n = acl_of_chain(ctx->policies, chain, &out->arena, &by);
	const char *side = acl_format_direction(direction), *first;
	struct evaluation all;
	const struct ruling *ruling = &all.sides[direction];

	if (chain == 0)
		return "the kernel has no rules for this pod";
	acl_evaluate(ctx->policies, flow, false, &out->arena, &all);
	if (ruling->reason == RULING_OTHER_NETWORK)
		return DENY_LOG_APART;
	if (ruling->by && !ruling->allowed)
		return out_text(out, "denied by %s/%.120s, spec.%s[%zu]", policy_scope(ruling->by),
				ruling->by->name, side, ruling->rule);
	if (n == 0)
		return out_text(out, "%s isolated by earlier policies", side);
	first = out_text(out, "%s isolated by %s/%.120s", side, by[0]->ns, by[0]->name);
	if (n == 1)
		return out_text(out, "%s, which allows %s", first,
				acl_format_side(out, &by[0]->policy.sides[direction]));
	return out_text(out, "%s%s %s/%.120s%s", first, n == 2 ? " and" : ",", by[1]->ns,
			by[1]->name, n == 2 ? "" : out_text(out, " and %zu more", n - 2));
}

void deny_log_packet(struct policy_ctx *ctx, const struct event *event)
{
	const struct flow *flow = &event->refused.flow;
	uint64_t chain = event->refused.chain;
	struct out *out = ctx->out;
	bool left_out;

	if (!ctx->refusals)
		ctx->refusals = xcalloc(1, sizeof(*ctx->refusals));
	if (!may_be_logged(ctx, flow, chain, &left_out))
		return;
	/* A log line holds 511 bytes. Truncate the description so that "-> refused" still fits. */
	out_log(out, TRACE_INFO, "%.450s -> refused%s",
		out_text(out, "%s to %s, %s: %s", end_text(ctx, &flow->from),
			 end_text(ctx, &flow->to), acl_format_port(out, flow),
			 deny_log_cause(ctx, flow, event->refused.direction, chain)),
		left_out ? ", as were other flows from this sender that are not logged" : "");
}
