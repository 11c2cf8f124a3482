/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Implements `weftctl trace` (protocol.md 2.15). It asks the nodes at both ends to capture a flow,
 * and reports what their kernels saw. This node may be either end, both or neither. Only one trace
 * runs at a time.
 *
 *   RECEIVER --> SENDER --> WAITING --> CLOSING --> (report sent, trace freed)
 *
 * The receiver's node is asked first and stopped last, so it cannot miss a packet that the sender's
 * node has seen. A node that refuses or is silent is left out, and the answer says so.
 *
 * The agent also traces by itself: connections that keep failing (promises.c), and while the web
 * page is open, its own probes on an unreachable path. Such a trace sends no extra packets, and an
 * operator's trace on either node takes priority over it.
 */
#include "core/diag/private.h"

#include <stdlib.h>

#include "base/fsm.h"
#include "base/xalloc.h"

enum phase { PHASE_RECEIVER, PHASE_SENDER, PHASE_WAITING, PHASE_CLOSING, PHASE_COUNT };

struct trace {
	uint32_t client, number;
	enum trace_purpose { FOR_OPERATOR, FOR_PAGE, FOR_PROMISE } purpose;
	enum phase phase;
	struct instant until; /* when the current phase times out */
	/* When the sender reported that its tunnel packet had left, or instant_never() until
	 * then. */
	struct instant left_at;
	bool in_flight;      /* the sender's report is complete, and we await only the receiver's */
	bool receiver_first; /* the receiver was capturing before the sender was asked */
	struct trace_facts facts;
};

/* The last automatic trace for the web page. `peer`, `unreachable_since` and `unreachable` identify
 * the outage that was traced, so that the result is discarded when that outage ends or changes. */
struct trace_kept {
	struct instant begun;
	struct uid peer;
	struct instant unreachable_since;
	uint8_t unreachable;
	bool has_facts;
	struct trace_facts facts;
};

static void move_trace(struct diag_ctx *ctx, enum phase next, int64_t ms)
{
	static const unsigned may_become[PHASE_COUNT] = {
		[PHASE_RECEIVER] = MAY(PHASE_SENDER),
		[PHASE_SENDER] = MAY(PHASE_WAITING),
		[PHASE_WAITING] = MAY(PHASE_CLOSING),
	};

	STATE_MOVE(may_become, ctx->trace->phase, next);
	ctx->trace->until = instant_add_ms(ctx->out->now, ms);
}

/* ---- controlling the captures on the sender's and the receiver's node */

static void notify_side(struct diag_ctx *ctx, struct trace_side *side, enum capture_step step)
{
	const struct trace *trace = ctx->trace;
	struct conn *conn = conns_up_with(&ctx->member->conns, &side->uid);
	struct capture_message message = { .number = trace->number,
					   .step = step,
					   .flow = trace->facts.flow,
					   .yields = trace->purpose != FOR_OPERATOR,
					   .send = trace->facts.sent,
					   .answer = trace->facts.answer };

	if (uid_eq(&side->uid, &ctx->settings->uid)) {
		side->asked = true;
		if (step == CAPTURE_ASK)
			capture_begin(ctx, &side->uid, &message, trace->facts.public_port);
		else
			capture_stop(ctx, &side->uid, trace->number);
	} else if (conn) {
		side->asked = true;
		/* Restart the idle timer, or a connection that was dialled only for this trace
		 * could be closed before the reports arrive. */
		conn->commanded_at = ctx->out->now;
		conn_send_new(conn, MESSAGE_CAPTURE, ctx->out)->capture = message;
	}
}

static void stop_sides(struct diag_ctx *ctx)
{
	for (size_t i = 0; i < TRACE_SIDES; i++)
		if (ctx->trace->facts.sides[i].asked)
			notify_side(ctx, &ctx->trace->facts.sides[i], CAPTURE_STOP);
}

static void end_trace(struct diag_ctx *ctx)
{
	free(ctx->trace);
	ctx->trace = NULL;
}

static void cancel_trace(struct diag_ctx *ctx)
{
	stop_sides(ctx);
	end_trace(ctx);
}

void trace_client_gone(struct diag_ctx *ctx, uint32_t client)
{
	if (ctx->trace && ctx->trace->purpose == FOR_OPERATOR && ctx->trace->client == client)
		cancel_trace(ctx);
}

static void record_capture(struct diag_ctx *ctx, const struct uid *from,
			   const struct capture_message *news)
{
	struct trace *trace = ctx->trace;

	for (size_t i = 0; trace && news->number == trace->number && i < TRACE_SIDES; i++) {
		struct trace_side *side = &trace->facts.sides[i];

		if (!side->asked || !uid_eq(&side->uid, from))
			continue;
		if (i == RECEIVER && trace->phase == PHASE_RECEIVER)
			trace->receiver_first = true;
		side->news = *news;
		if (i == SENDER && news->tunnel.verdict == PACKET_IS_LEFT)
			trace->left_at = instant_min(trace->left_at, ctx->out->now);
	}
}

void trace_message(struct diag_ctx *ctx, struct conn *conn, const struct capture_message *message)
{
	if (message->step == CAPTURE_ASK)
		capture_asked(ctx, conn, message);
	else if (message->step == CAPTURE_STOP)
		capture_stop(ctx, &conn->uid, message->number);
	else if (message->step == CAPTURE_JUDGE)
		explain_asked(ctx, conn, message);
	else if (message->step == CAPTURE_JUDGED)
		explain_answered(ctx, conn, message);
	else if (message->step != CAPTURE_UNKNOWN)
		record_capture(ctx, &conn->uid, message);
}

void trace_captured(struct diag_ctx *ctx, const struct event *event)
{
	const struct capture_message *news = capture_report(ctx, event);

	if (news)
		record_capture(ctx, &ctx->settings->uid, news);
}

/* ---- starting a trace for weftctl */

static void find_side(struct diag_ctx *ctx, const char *name, struct trace_side *side)
{
	const struct peer_row *row = ledger_peer(ctx->view, name);

	text_line(side->name, "%s", name);
	if (strcmp(name, ctx->settings->name) == 0)
		side->uid = ctx->settings->uid;
	else if (row)
		side->uid = row->uid;
}

/* Called when weftctl wants an agent to send the test packets. An agent is not allowed to enter a
 * pod's network namespace, so if the source is a pod, we trace packets from the address of the
 * pod's node instead. */
static void replace_sender(struct diag_ctx *ctx, struct trace_facts *facts)
{
	struct flow_end from = flow_end_at(ctx->policy, &facts->flow.from);
	struct ip node;

	if (from.type == END_NODE)
		return;
	facts->sent = *from.node && !flow_end_find(ctx->policy, from.node, &node);
	if (!facts->sent)
		return;
	facts->pod = from.ip;
	facts->flow.from = flow_end_twin(ctx->policy, &node, from.ip.len);
}

void diag_dial(struct diag_ctx *ctx, const struct uid *uid)
{
	const struct member *member = members_by_uid(&ctx->member->members, uid);

	if (member && dial_is_candidate(ctx->member, member) &&
	    !conns_with(&ctx->member->conns, uid))
		dial_somehow(ctx->member, member);
}

/* Starts the trace, and connects to the nodes with these names. Returns false if neither is a node
 * of the cluster. */
static bool begin_between(struct diag_ctx *ctx, struct trace *trace, const char *sender,
			  const char *receiver)
{
	struct trace_side *sides = trace->facts.sides;

	find_side(ctx, sender, &sides[SENDER]);
	find_side(ctx, receiver, &sides[RECEIVER]);
	if (uid_is_zero(&sides[SENDER].uid) && uid_is_zero(&sides[RECEIVER].uid))
		return false;
	if (uid_eq(&sides[SENDER].uid, &sides[RECEIVER].uid))
		sides[RECEIVER].uid = (struct uid){ 0 };
	if (ctx->trace)
		cancel_trace(ctx);
	trace->number = (uint32_t)prng_u64(&ctx->node->prng);
	trace->until = instant_add_ms(ctx->out->now, TRACE_ASK_MS);
	trace->left_at = instant_never();
	ctx->trace = xmemdup(trace, sizeof(*trace));
	for (size_t i = 0; i < TRACE_SIDES; i++)
		diag_dial(ctx, &sides[i].uid);
	return true;
}

static bool begin_trace(struct diag_ctx *ctx, struct trace *trace)
{
	return begin_between(ctx, trace, capture_sending_node(ctx, &trace->facts.flow),
			     capture_receiving_node(ctx, &trace->facts.flow));
}

void trace_requested(struct diag_ctx *ctx, const struct request *request)
{
	struct trace trace = { .client = request->client, .facts.sent = request->trace.send };
	struct flow *flow = &trace.facts.flow;

	if (ctx->trace && ctx->trace->purpose == FOR_OPERATOR) {
		answer_refuse(ctx->node, request->client, ANSWER_TRY_LATER,
			      "try again in a few seconds",
			      "another trace is running on this node");
		return;
	}
	if (!slices_demand(ctx->policy, request->client) ||
	    !explain_find_flow(ctx, request->client, &request->trace.flow, flow))
		return;
	if (trace.facts.sent && routes_of_flow(ctx->access, flow)) {
		answer_refuse(
			ctx->node, request->client, ANSWER_FAILED,
			"run this as root on the pod's node, or add --watch while it connects",
			"only the pod itself can send a packet along its route");
		return;
	}
	if (trace.facts.sent)
		replace_sender(ctx, &trace.facts);
	trace.facts.answer = request->trace.answer;
	*flow = flow_turned_if(trace.facts.answer, *flow);
	if (flow->protocol == PROTOCOL_ICMP && flow->to.len == 16)
		flow->protocol = PROTOCOL_ICMP6;
	if (!begin_trace(ctx, &trace))
		answer_refuse(ctx->node, request->client, ANSWER_FAILED, "name a pod or a node",
			      "neither address is on a node of this cluster");
}

/* ---- automatic traces */

bool trace_is_idle(const struct diag_ctx *ctx)
{
	return !ctx->trace && !ctx->capture->wanted;
}

void trace_attempt(struct diag_ctx *ctx, const struct trace_facts *facts, const struct uid *sender,
		   const struct uid *receiver)
{
	struct trace trace = { .purpose = FOR_PROMISE, .facts = *facts };

	assert(trace_is_idle(ctx));
	(void)begin_between(ctx, &trace, node_name_of(ctx->node, sender),
			    node_name_of(ctx->node, receiver));
	trace_run(ctx);
}

static bool is_still_unreachable(const struct diag_ctx *ctx, const struct trace_kept *kept)
{
	const struct path_verdict *path = verdict_find(ctx->route, &kept->peer);

	return path && path->unreachable == kept->unreachable &&
	       path->since.ms == kept->unreachable_since.ms;
}

/* Ranks two unreachable paths, to choose which to trace. A failure in both directions is worse than
 * one in a single direction; otherwise the older failure is worse. */
static bool is_worse(const struct path_verdict *path, const struct path_verdict *other)
{
	bool both_ways = path->unreachable == UNREACHABLE_BOTH;

	if (both_ways != (other->unreachable == UNREACHABLE_BOTH))
		return both_ways;
	return instant_after(other->since, path->since);
}

static const struct peer *worst_peer(const struct peers *peers)
{
	const struct peer *worst = NULL;

	for (size_t i = 0; i < peers->n; i++) {
		const struct path_verdict *path = &peers->items[i]->verdict;

		if (path->state == PATH_UNREACHABLE && (!worst || is_worse(path, &worst->verdict)))
			worst = peers->items[i];
	}
	return worst;
}

static void trace_worst_path(struct diag_ctx *ctx)
{
	const struct peer *peer = worst_peer(&ctx->route->peers);
	const struct path_verdict *path = peer ? &peer->verdict : NULL;
	struct trace trace = { .purpose = FOR_PAGE };
	struct path_ends ends;
	bool out;

	if (!path || !path_ends_find(ctx->route, &peer->uid, &ends))
		return;
	out = path->unreachable & UNREACHABLE_OUT;
	trace.facts.flow = (struct flow){ .from = ip_from4(out ? ends.own_ip : ends.peer_ip),
					  .to = ip_from4(out ? ends.peer_ip : ends.own_ip),
					  .protocol = PROTOCOL_UDP,
					  .port = ctx->settings->probe_port };
	free(ctx->trace_kept);
	ctx->trace_kept = xmemdup(&(struct trace_kept){ .begun = ctx->out->now,
							.peer = peer->uid,
							.unreachable_since = path->since,
							.unreachable = path->unreachable },
				  sizeof(struct trace_kept));
	if (begin_trace(ctx, &trace))
		out_log(ctx->out, TRACE_INFO,
			"the web page is open, and the path to %s is unreachable -> tracing its "
			"probes",
			node_name_of(ctx->node, &peer->uid));
}

/* Saves a trace's result for the web page, without the text of firewall rules. Any local user can
 * read the web page, but only root may read the firewall. */
static void keep_facts(struct trace_kept *kept, const struct trace_facts *facts)
{
	kept->facts = *facts;
	kept->has_facts = true;
	for (size_t i = 0; i < TRACE_SIDES; i++) {
		struct capture_message *news = &kept->facts.sides[i].news;

		news->packet.rule[0] = news->packet.comment[0] = '\0';
		news->tunnel.rule[0] = news->tunnel.comment[0] = '\0';
		news->packet.tests_port = news->tunnel.tests_port = false;
	}
}

static bool has_paused(const struct diag_ctx *ctx, const struct trace_kept *kept)
{
	return instant_reached(ctx->out->now, instant_add_ms(kept->begun, TRACE_PAUSE_MS));
}

static void drop_stale_trace(struct diag_ctx *ctx)
{
	struct trace_kept *kept = ctx->trace_kept;

	if (!kept)
		return;
	kept->has_facts = kept->has_facts && is_still_unreachable(ctx, kept);
	if (!kept->has_facts && has_paused(ctx, kept) && !ctx->trace) {
		free(kept);
		ctx->trace_kept = NULL;
	}
}

const Weft__Local__Trace *trace_kept(struct diag_ctx *ctx, int64_t *ret_age_ms)
{
	bool is_idle = trace_is_idle(ctx);

	drop_stale_trace(ctx);
	/* Trace again every five minutes (TRACE_PAUSE_MS), because the last trace may have seen
	 * nothing, or the firewall rules may have changed. */
	if (is_idle && (!ctx->trace_kept || has_paused(ctx, ctx->trace_kept)))
		trace_worst_path(ctx);
	if (!ctx->trace_kept || !ctx->trace_kept->has_facts)
		return NULL;
	*ret_age_ms = ctx->out->now.ms - ctx->trace_kept->begun.ms;
	return trace_hops_report(ctx, &ctx->trace_kept->facts);
}

/* ---- advancing the running trace through its phases */

/* Asks the node to capture as soon as it is connected. Returns true once it has replied or timed
 * out, or if this end of the flow has no node to ask. */
static bool begin_side(struct diag_ctx *ctx, struct trace_side *side)
{
	if (uid_is_zero(&side->uid) || side->news.step != CAPTURE_UNKNOWN ||
	    instant_reached(ctx->out->now, ctx->trace->until))
		return true;
	if (!side->asked)
		notify_side(ctx, side, CAPTURE_ASK);
	return false;
}

static bool has_seen_enough(struct diag_ctx *ctx)
{
	struct trace *trace = ctx->trace;
	const struct capture_message *sender = &trace->facts.sides[SENDER].news;
	const struct capture_message *receiver = &trace->facts.sides[RECEIVER].news;
	bool sender_dropped_it = sender->packet.verdict == PACKET_IS_DROPPED ||
				 sender->tunnel.verdict == PACKET_IS_DROPPED;

	/* Behind NAT, the sender may never recognise the test packets that keep arriving. */
	if (trace->facts.sent && trace->facts.answer && trace_hops_are_complete(receiver))
		trace->until = instant_min(trace->until,
					   instant_add_ms(ctx->out->now, TRACE_FLIGHT_MS / 2));
	if (sender->step == CAPTURE_RUNS && !trace_hops_are_complete(sender))
		return false;
	if (sender->step == CAPTURE_RUNS && !trace->in_flight) {
		trace->in_flight = true;
		trace->until = instant_add_ms(ctx->out->now, TRACE_FLIGHT_MS);
	}
	return receiver->step != CAPTURE_RUNS || trace_hops_are_complete(receiver) ||
	       sender_dropped_it;
}

/* The other node is tracing too, and needs this one. */
static bool gives_way(const struct trace *trace)
{
	const struct trace_side *sides = trace->facts.sides;

	return trace->purpose == FOR_PROMISE && (sides[SENDER].news.step == CAPTURE_REFUSED ||
						 sides[RECEIVER].news.step == CAPTURE_REFUSED);
}

static bool is_capturing(const struct trace_side sides[static TRACE_SIDES])
{
	return sides[SENDER].news.step == CAPTURE_RUNS || sides[RECEIVER].news.step == CAPTURE_RUNS;
}

static int64_t patience_of(const struct trace *trace)
{
	if (trace->purpose == FOR_OPERATOR)
		return trace->facts.answer ? TRACE_ANSWER_MS : TRACE_WAIT_MS;
	return trace->facts.is_urged ? TRACE_ANSWER_MS : TRACE_PROBE_WAIT_MS;
}

void trace_run(struct diag_ctx *ctx)
{
	struct trace *trace = ctx->trace;
	struct trace_side *sides = trace ? trace->facts.sides : NULL;
	struct instant now = ctx->out->now;

	drop_stale_trace(ctx);
	if (!trace)
		return;
	if (trace->purpose != FOR_OPERATOR && capture_is_for_peer(ctx) && !ctx->capture->yields) {
		cancel_trace(ctx);
		return;
	}
	if (trace->phase == PHASE_RECEIVER && begin_side(ctx, &sides[RECEIVER]))
		move_trace(ctx, PHASE_SENDER, TRACE_ASK_MS);
	if (trace->phase == PHASE_SENDER && begin_side(ctx, &sides[SENDER]))
		move_trace(ctx, PHASE_WAITING, patience_of(trace));
	if (trace->phase == PHASE_WAITING &&
	    (has_seen_enough(ctx) || gives_way(trace) || instant_reached(now, trace->until))) {
		trace->facts.had_time =
			trace->receiver_first &&
			!instant_after(trace->left_at, instant_add_ms(now, -TRACE_FLIGHT_MS));
		stop_sides(ctx);
		move_trace(ctx, PHASE_CLOSING, TRACE_ASK_MS);
	}
	if (trace->phase != PHASE_CLOSING ||
	    (is_capturing(sides) && !instant_reached(now, trace->until)))
		return;
	if (trace->purpose == FOR_PAGE)
		keep_facts(ctx->trace_kept, &trace->facts);
	else if (trace->purpose == FOR_PROMISE)
		promises_traced(ctx, &trace->facts);
	else
		answer_message(ctx->node, trace->client)->trace =
			trace_hops_report(ctx, &trace->facts);
	end_trace(ctx);
}

struct instant trace_deadline(const struct diag_ctx *ctx)
{
	return ctx->trace ? ctx->trace->until : instant_never();
}
