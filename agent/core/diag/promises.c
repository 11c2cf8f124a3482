/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Notices that a promise to the user is broken, whatever the cause (docs/internals/promises.md).
 * The kernel tells us which sampled attempts were answered. What keeps failing is a "suspect",
 * whose next attempt we trace, and then its answer. blame.c reads each trace.
 */
#include "core/diag/private.h"

#include <stdlib.h>

#include "base/text.h"
#include "base/xalloc.h"
#include "weft/containers.h"
#include "weft/net.h"

enum {
	SUSPECTS_MAX = 32,
	/* A container that starts or stops causes failures for a moment. */
	FAILS_FOR_MS = 4000,
	FORGET_MS = 60000,
	RETRY_MS = 1000,
	RETRY_DOUBLINGS = 8,
	/* A fault is traced again, because its cause may give way to a harmless one. */
	REVIEW_MS = 30000,
	/* Within what the other nodes grant to automatic traces (capture.c). */
	TRACE_BURST = CAPTURE_BURST / 4,
};

static const struct {
	enum fault_code code;
	/* The parts of a flow that tell its suspect from others. */
	bool by_client, by_server;
} promises[] = {
	[PROMISE_NAMES] = { FAULT_BREAKS_NAMES, true, false },
	[PROMISE_OUTSIDE_NAMES] = { FAULT_BREAKS_OUTSIDE_NAMES, false, false },
	[PROMISE_PODS] = { FAULT_BREAKS_PODS, true, true },
	[PROMISE_ROUTE] = { FAULT_BREAKS_ROUTE, true, true },
	[PROMISE_EXIT] = { FAULT_BREAKS_EXIT, true, false },
	[PROMISE_PORT] = { FAULT_BREAKS_PORT, false, false },
};

/* What an attempt is meant to do. It begins on this node. */
struct errand {
	enum promise promise;
	struct flow flow; /* a visitor's leads to the target, and not to the public address */
	struct uid far_node;
	uint16_t public_port;
	bool is_single_port; /* much of a published range is closed at any time */
};

struct suspect {
	struct errand errand;
	struct instant first_failed, last_failed, traced_at, due;
	uint8_t n_in_vain;   /* traces in a row that saw too little */
	bool follows_answer; /* the attempt arrives, so the next trace is of the answer */
	struct blame last;   /* of the latest trace that came to an end */
	bool is_confirmed;   /* the trace before it agrees */
	char advice[HINT_MAX];
};

struct suspects {
	size_t n;
	struct suspect items[SUSPECTS_MAX];
	/* The doctor makes its attempt up, so that one neither raises a fault nor withdraws one. */
	struct suspect doctors;
	uint32_t doctor; /* the client that waits for it, or 0 */
	struct errand traced;
	struct ratelimit traces;
};

/* ---- which promise an attempt tests */

static bool is_listed(struct prefix_list list, const struct ip *ip)
{
	for (size_t i = 0; i < list.n; i++)
		if (ip_prefix_has(list.items[i], ip))
			return true;
	return false;
}

static bool find_target(struct diag_ctx *ctx, struct errand *errand)
{
	const struct want_front *front = &ctx->access->want.front;
	struct flow *flow = &errand->flow;
	struct ip dialled = flow->to;

	/* These visitors get another address on purpose, so no trace can follow them. */
	if (is_listed(front->inside, &flow->from) || is_listed(front->hosts, &flow->from))
		return false;
	for (size_t i = 0; i < front->n_open; i++) {
		struct port_range ports = front->open[i].ports;
		struct address_list targets = front->open[i].publication->chosen;

		if (!port_range_has(ports, flow->protocol, flow->port) || targets.n == 0)
			continue;
		errand->public_port = flow->port;
		errand->is_single_port = ports.first == ports.last;
		flow->to = ip_from4(targets.items[0]);
		flow->port = (uint16_t)(flow->port - ports.first + ports.to);
		/* The kernel discards a packet that claims to come from this node. */
		return ports_of_flow(ctx->access, flow) != 0 && !ip_eq(&flow->from, &dialled);
	}
	return false;
}

static const struct uid *owner_of(const struct diag_ctx *ctx, const struct ip *ip)
{
	return flow_owner_of(ctx->policy, ip_to4(ip));
}

/* Returns the node at which the attempt should end or leave, or NULL if nothing is promised. */
static const struct uid *find_promise(struct diag_ctx *ctx, const struct attempt *attempt,
				      struct errand *ret)
{
	const struct uid *self = &ctx->settings->uid, *gateway;
	const struct flow *flow = &ret->flow;
	const struct access_entry *route;

	*ret = (struct errand){ PROMISE_PORT, attempt->flow };
	if (attempt->is_visit)
		return find_target(ctx, ret) ? owner_of(ctx, &flow->to) : NULL;
	if (flow->protocol == PROTOCOL_UDP) {
		bool is_of_pod = pods_by_ip(&ctx->ipam->pods, ip_to4(&flow->from));

		ret->promise = is_of_pod ? PROMISE_NAMES : PROMISE_OUTSIDE_NAMES;
		return is_of_pod || !owner_of(ctx, &flow->to) ? self : NULL;
	}
	ret->promise = PROMISE_PODS;
	if (owner_of(ctx, &flow->to))
		return slices_name_of(ctx->policy, ip_to4(&flow->to)) ? owner_of(ctx, &flow->to)
								      : NULL;
	route = routes_of_flow(ctx->access, flow);
	gateway = route ? routes_gateway(ctx->access, route, self) : NULL;
	if (!gateway || agreements_are_awaited(ctx->access, route, gateway, NULL))
		return NULL;
	ret->promise = route->kind == ACCESS_EXIT ? PROMISE_EXIT : PROMISE_ROUTE;
	return gateway;
}

static bool leaves_weft(const struct errand *errand)
{
	return errand->promise == PROMISE_ROUTE || errand->promise == PROMISE_EXIT;
}

static bool lacks_peer(const struct diag_ctx *ctx, const struct errand *errand)
{
	const struct path_verdict *path = verdict_find(ctx->route, &errand->far_node);

	return !uid_eq(&errand->far_node, &ctx->settings->uid) &&
	       ((path && path->state == PATH_SILENT) ||
		suspicions_presence(ctx->member, &errand->far_node) != LIVENESS_ALIVE);
}

/* Status has better words for a broken path, a missing gateway, or a cause that this node has
 * found. */
static bool is_explained(const struct diag_ctx *ctx, const struct errand *errand)
{
	const struct path_verdict *path = verdict_find(ctx->route, &errand->far_node);

	if (fault_row(ctx->route->faults.cause.cause)->level == IS_CAUSE)
		return true;
	return lacks_peer(ctx, errand) ? leaves_weft(errand) : path && path->state > PATH_REACHABLE;
}

/* ---- the list of suspects */

static struct suspect *find_suspect(struct suspects *all, const struct errand *errand)
{
	const struct flow *flow = &errand->flow;

	for (size_t i = 0; i < all->n; i++) {
		const struct errand *other = &all->items[i].errand;

		if (other->promise == errand->promise &&
		    other->public_port == errand->public_port &&
		    (!promises[other->promise].by_client ||
		     ip_eq(&other->flow.from, &flow->from)) &&
		    (!promises[other->promise].by_server ||
		     (ip_eq(&other->flow.to, &flow->to) && other->flow.port == flow->port)))
			return &all->items[i];
	}
	return NULL;
}

static bool is_broken(const struct suspect *suspect)
{
	return suspect->is_confirmed && suspect->last.kind == BLAME_NODE;
}

/* A scanner must not hide the others' troubles, so each container has only a share, and so have
 * all visitors together. */
static struct suspect *add_suspect(struct diag_ctx *ctx, const struct errand *errand)
{
	struct suspects *all = ctx->suspects;
	size_t n_alike = 0;

	for (size_t i = 0; i < all->n; i++)
		n_alike += errand->public_port
				   ? all->items[i].errand.public_port != 0
				   : ip_eq(&all->items[i].errand.flow.from, &errand->flow.from);
	if (all->n == SUSPECTS_MAX || n_alike == SUSPECTS_MAX / 4)
		return NULL;
	all->items[all->n] = (struct suspect){ .first_failed = ctx->out->now };
	return &all->items[all->n++];
}

static void remove_suspect(struct diag_ctx *ctx, struct suspect *suspect)
{
	*suspect = ctx->suspects->items[--ctx->suspects->n];
}

static void note_attempt(struct diag_ctx *ctx, const struct attempt *attempt)
{
	struct errand errand;
	const struct uid *far_node = find_promise(ctx, attempt, &errand);
	struct suspect *suspect = far_node ? find_suspect(ctx->suspects, &errand) : NULL;

	if (!far_node || attempt->flow.port == DISCARD_PORT)
		return;
	errand.far_node = *far_node;
	if (attempt->is_answered && suspect)
		remove_suspect(ctx, suspect);
	if (attempt->is_answered || (!suspect && !(suspect = add_suspect(ctx, &errand))))
		return;
	if (!suspect->follows_answer)
		suspect->errand = errand;
	suspect->last_failed = ctx->out->now;
}

/* ---- what the status says */

static const char *name_of(struct diag_ctx *ctx, const struct ip *ip)
{
	const char *pod = owner_of(ctx, ip) ? slices_name_of(ctx->policy, ip_to4(ip)) : NULL;

	if (pod && begins_with(pod, DEFAULT_NAMESPACE "/"))
		return pod + strlen(DEFAULT_NAMESPACE "/");
	return pod ?: out_text(ctx->out, "%s", text_ip(TEXT_BUF(IP), ip->b, ip->len));
}

static const char *errand_text(struct diag_ctx *ctx, const struct errand *errand)
{
	const struct flow *flow = &errand->flow;
	const char *from = name_of(ctx, &flow->from), *to = name_of(ctx, &flow->to);

	if (errand->promise == PROMISE_NAMES)
		return out_text(ctx->out, "a DNS query of %s", from);
	if (errand->promise == PROMISE_OUTSIDE_NAMES)
		return out_text(ctx->out, "a query to the DNS server %s", to);
	if (errand->promise == PROMISE_PORT)
		return out_text(ctx->out, "a connection from port %u to %s", errand->public_port,
				to);
	return out_text(ctx->out, "a connection from %s to port %u of %s", from, flow->port, to);
}

static void describe_fault(struct diag_ctx *ctx, const struct suspect *suspect,
			   struct broken_promise *ret)
{
	ret->code = promises[suspect->errand.promise].code;
	ret->node = suspect->last.node;
	text_line(ret->why, "%s%s %s", suspect->last.is_of_answer ? "the answer to " : "",
		  errand_text(ctx, &suspect->errand), suspect->last.why);
	memcpy(ret->command, suspect->advice, sizeof(ret->command));
}

static void describe_silence(struct diag_ctx *ctx, const struct suspect *suspect,
			     struct broken_promise *ret)
{
	const struct errand *errand = &suspect->errand;

	ret->code = errand->public_port                ? FAULT_NO_LISTENER
		    : errand->promise == PROMISE_ROUTE ? FAULT_SILENT_HOST
						       : FAULT_SILENT_DNS;
	ret->node = errand->far_node;
	text_line(ret->why, "nothing %s on port %u %s %s",
		  suspect->last.kind == BLAME_CLOSED_PORT ? "listens" : "answers",
		  errand->flow.port, errand->public_port ? "in" : "of",
		  name_of(ctx, &errand->flow.to));
}

/* Containers wait for each other, and the internet has many dead servers. Neither is news. */
static bool deserves_remark(const struct suspect *suspect)
{
	const struct errand *errand = &suspect->errand;

	return suspect->is_confirmed &&
	       (suspect->last.kind == BLAME_CLOSED_PORT || suspect->last.kind == BLAME_SILENCE) &&
	       (errand->promise == PROMISE_ROUTE || errand->promise == PROMISE_OUTSIDE_NAMES ||
		errand->is_single_port);
}

static void tell_status(struct diag_ctx *ctx)
{
	struct broken_promise fault = { 0 }, remark = { 0 };

	for (size_t i = 0; i < ctx->suspects->n; i++) {
		const struct suspect *suspect = &ctx->suspects->items[i];

		if (is_broken(suspect))
			describe_fault(ctx, suspect, &fault);
		else if (remark.code != FAULT_NO_LISTENER && deserves_remark(suspect))
			describe_silence(ctx, suspect, &remark);
	}
	report_promises_set(ctx->status, &fault, &remark);
}

static void drop_stale_suspects(struct diag_ctx *ctx)
{
	for (size_t i = ctx->suspects->n; i-- > 0;) {
		struct suspect *suspect = &ctx->suspects->items[i];

		if (instant_diff_ms(ctx->out->now, suspect->last_failed) >= FORGET_MS ||
		    is_explained(ctx, &suspect->errand))
			remove_suspect(ctx, suspect);
	}
}

/* Successes come last, because one of them vouches for the failures beside it. */
void promises_sampled(struct diag_ctx *ctx, size_t n, const struct attempt *attempts)
{
	for (int is_answered = 0; is_answered <= 1; is_answered++)
		for (size_t i = 0; i < n; i++)
			if (attempts[i].is_answered == is_answered &&
			    (!is_answered || ctx->suspects->n > 0))
				note_attempt(ctx, &attempts[i]);
	drop_stale_suspects(ctx);
	tell_status(ctx);
}

/* ---- the doctor's attempt */

void promises_requested(struct diag_ctx *ctx, const struct request *request)
{
	struct suspects *all = ctx->suspects;
	struct attempt attempt = { 0 };
	const struct uid *far_node;
	struct errand errand;

	if (!explain_find_flow(ctx, request->client, &request->trace.flow, &attempt.flow))
		return;
	far_node = attempt.flow.to.len == 4 ? find_promise(ctx, &attempt, &errand) : NULL;
	if (far_node)
		errand.far_node = *far_node;
	if (!far_node || all->doctor || is_explained(ctx, &errand))
		return answer_done(ctx->node, request->client);
	all->doctors = (struct suspect){ errand };
	all->doctor = request->client;
}

/* Only a fault needs a second trace. */
static void tell_doctor(struct diag_ctx *ctx, enum blame_kind kind)
{
	struct suspects *all = ctx->suspects;
	const struct suspect *suspect = &all->doctors;
	enum promise promise = suspect->errand.promise;
	struct broken_promise found = { 0 };
	Weft__Local__Answer *answer;

	if ((kind == BLAME_NODE && !suspect->is_confirmed) ||
	    (kind == BLAME_ARRIVES && suspect->follows_answer))
		return;
	if (kind == BLAME_NODE)
		describe_fault(ctx, suspect, &found);
	else if (kind == BLAME_SILENCE && promise == PROMISE_OUTSIDE_NAMES)
		describe_silence(ctx, suspect, &found);
	answer = answer_message(ctx->node, all->doctor);
	answer->broken = found.code ? report_promises_fault(ctx->status, &found) : NULL;
	/* A firewall may well refuse an address or a port that the doctor has chosen. */
	answer->may_be_meant =
		kind != BLAME_NODE ||
		(suspect->last.is_by_rule && suspect->errand.flow.protocol == PROTOCOL_TCP);
	all->doctor = 0;
}

/* ---- tracing */

/* The answer of weft-dns has its own address and port until the end of its way. */
static struct flow flow_to_trace(const struct diag_ctx *ctx, const struct suspect *suspect)
{
	struct flow flow = suspect->errand.flow;

	if (suspect->follows_answer && suspect->errand.promise == PROMISE_NAMES) {
		flow.to = ip_from4(blocks_overlay_ip(&ctx->ipam->blocks));
		flow.port = WEFT_DNS_PORT;
	}
	return flow_turned_if(suspect->follows_answer, flow);
}

static struct journey journey_of(const struct diag_ctx *ctx, const struct suspect *suspect)
{
	enum promise promise = suspect->errand.promise;
	bool from_pod = promise != PROMISE_PORT && promise != PROMISE_OUTSIDE_NAMES;
	bool to_pod = promise == PROMISE_PODS || promise == PROMISE_PORT;
	struct journey journey = { .may_end_at_host = promise == PROMISE_OUTSIDE_NAMES,
				   .lacks_peer = lacks_peer(ctx, &suspect->errand) };

	if (suspect->follows_answer) {
		journey.to = suspect->errand.flow.from;
		journey.starts_at_pod = to_pod;
		journey.ends_at_pod = from_pod;
		journey.is_masqueraded = journey.starts_at_dns = promise == PROMISE_NAMES;
		journey.may_be_anothers = !to_pod;
	} else if (promise == PROMISE_NAMES) {
		journey.to = ip_from4(blocks_overlay_ip(&ctx->ipam->blocks));
		journey.starts_at_pod = journey.may_end_at_host = true;
	} else {
		journey.to = suspect->errand.flow.to;
		journey.starts_at_pod = from_pod;
		journey.ends_at_pod = to_pod;
		journey.is_masqueraded = from_pod && !to_pod && ctx->settings->unmasqueraded.n == 0;
		journey.is_of_stranger = journey.may_be_anothers = promise == PROMISE_PORT;
	}
	return journey;
}

static int64_t pause_after(struct diag_ctx *ctx, const struct suspect *suspect)
{
	/* Two nodes that trace at once refuse each other, and must not do so again. */
	if (suspect->n_in_vain > 0)
		return (RETRY_MS << (suspect->n_in_vain - 1) / 2) +
		       (int64_t)prng_below(&ctx->node->prng, 2 * RETRY_MS);
	if (suspect->follows_answer || !suspect->is_confirmed)
		return 0;
	return is_broken(suspect) ? REVIEW_MS : TRACE_PAUSE_MS;
}

static void keep_advice(struct diag_ctx *ctx, const struct trace_facts *facts,
			struct suspect *suspect)
{
	const Weft__Local__Trace *report = trace_hops_report(ctx, facts);
	size_t len = strlen(report->next);
	bool is_about_node =
		strcmp(report->next_node, node_name_of(ctx->node, &suspect->last.node)) == 0;

	/* A truncated command could do harm. */
	if (!is_about_node || len >= HINT_MAX)
		len = 0;
	memcpy(suspect->advice, report->next, len);
	suspect->advice[len] = '\0';
}

void promises_traced(struct diag_ctx *ctx, const struct trace_facts *facts)
{
	struct suspects *all = ctx->suspects;
	struct suspect *suspect = facts->is_urged ? &all->doctors : find_suspect(all, &all->traced);
	struct journey journey;
	struct blame blame;

	if (!suspect || suspect->follows_answer != facts->answer)
		return;
	journey = journey_of(ctx, suspect);
	blame = blame_of(ctx, facts, &journey);
	if (blame.kind != BLAME_UNKNOWN)
		suspect->n_in_vain = 0;
	else if (suspect->n_in_vain <= 2 * RETRY_DOUBLINGS)
		suspect->n_in_vain++;
	/* Nothing beyond the last hop can be expected to answer the doctor. */
	if (blame.kind == BLAME_ARRIVES && !facts->answer &&
	    !(facts->is_urged && leaves_weft(&suspect->errand))) {
		suspect->follows_answer = true;
	} else if (blame.kind == BLAME_UNKNOWN) {
		suspect->follows_answer &= !journey.lacks_peer; /* no answer may ever come */
	} else {
		suspect->follows_answer = false;
		suspect->is_confirmed = blame.kind == suspect->last.kind &&
					uid_eq(&blame.node, &suspect->last.node);
		suspect->last = blame;
		suspect->last.is_of_answer = facts->answer;
		keep_advice(ctx, facts, suspect);
		tell_status(ctx);
	}
	suspect->due = instant_add_ms(ctx->out->now, pause_after(ctx, suspect));
	if (facts->is_urged)
		tell_doctor(ctx, blame.kind);
}

/* A fault comes first, and then what is nearest to becoming one. */
static int rank_of(const struct suspect *suspect)
{
	return 4 * is_broken(suspect) + 2 * (suspect->last.kind == BLAME_NODE) +
	       suspect->follows_answer;
}

static bool is_due(const struct diag_ctx *ctx, const struct suspect *suspect)
{
	bool goes_on = rank_of(suspect) > 0 && !suspect->is_confirmed && !suspect->n_in_vain;

	return instant_reached(ctx->out->now, suspect->due) &&
	       instant_diff_ms(suspect->last_failed, suspect->first_failed) >= FAILS_FOR_MS &&
	       (goes_on || instant_after(suspect->last_failed, suspect->traced_at));
}

static struct suspect *choose_suspect(struct diag_ctx *ctx)
{
	struct suspect *best = NULL;

	for (size_t i = 0; i < ctx->suspects->n; i++) {
		struct suspect *suspect = &ctx->suspects->items[i];

		if (is_broken(suspect))
			return is_due(ctx, suspect) ? suspect : NULL;
		if (is_due(ctx, suspect) && (!best || rank_of(suspect) > rank_of(best)))
			best = suspect;
	}
	return best;
}

/* Needs no deadline of its own: the samples that make a suspect due come every two seconds. */
void promises_run(struct diag_ctx *ctx)
{
	struct suspects *all = ctx->suspects;
	const struct uid *near = &ctx->settings->uid, *far = &all->traced.far_node;
	size_t n_before = all->n;
	struct suspect *suspect;

	drop_stale_suspects(ctx);
	if (all->n < n_before)
		tell_status(ctx);
	if (!trace_is_idle(ctx))
		return;
	suspect = all->doctor ? &all->doctors : choose_suspect(ctx);
	if (!suspect ||
	    (!all->doctor &&
	     !ratelimit_admit(&all->traces, rate_every_ms(CAPTURE_INTERVAL_MS, TRACE_BURST),
			      ctx->out->now)))
		return;
	all->traced = suspect->errand;
	suspect->traced_at = ctx->out->now;
	trace_attempt(ctx,
		      &(struct trace_facts){ flow_to_trace(ctx, suspect),
					     .answer = suspect->follows_answer,
					     .is_urged = all->doctor != 0,
					     .public_port = all->traced.public_port },
		      suspect->follows_answer ? far : near, suspect->follows_answer ? near : far);
}

struct suspects *promises_new(void)
{
	return xcalloc(1, sizeof(struct suspects));
}
