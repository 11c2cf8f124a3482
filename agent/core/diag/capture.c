/* SPDX-License-Identifier: Apache-2.0 */
/*
 * This node's part in `weftctl trace` (protocol.md 2.15). During a capture, we pass the kernel's
 * reports to the node that runs the trace. Only one capture runs at a time. This node's own has the
 * highest priority, and an automatic one (`yields`) has the lowest.
 *
 * Any member can request a capture. It can also ask this node to send packets, but only empty ones,
 * from the node's own address to an address in the cluster.
 */
#include "core/diag/private.h"

#include "base/text.h"

void capture_copy_text(char to[static CAPTURE_TEXT_MAX + 1], const char *text)
{
	size_t len = strnlen(text, CAPTURE_TEXT_MAX);

	memcpy(to, text, len);
	to[len] = '\0';
}

static void send_refusal(struct diag_ctx *ctx, struct conn *conn, uint32_t number, const char *why)
{
	struct capture_message refusal = { .number = number, .step = CAPTURE_REFUSED };

	capture_copy_text(refusal.text, why);
	if (conn && instant_is_never(conn->blocked_since))
		conn_send_new(conn, MESSAGE_CAPTURE, ctx->out)->capture = refusal;
}

static bool is_for_us(const struct diag_ctx *ctx)
{
	return uid_eq(&ctx->capture->asker, &ctx->settings->uid);
}

bool capture_is_for_peer(const struct diag_ctx *ctx)
{
	return ctx->capture->wanted && !is_for_us(ctx);
}

const char *capture_receiving_node(struct diag_ctx *ctx, const struct flow *flow)
{
	const struct access_entry *route = routes_of_flow(ctx->access, flow);
	const struct peer_row *sender =
		route ? ledger_peer(ctx->view, flow_end_at(ctx->policy, &flow->from).node) : NULL;
	const struct uid *gateway = sender ? routes_gateway(ctx->access, route, &sender->uid)
					   : NULL;

	return gateway ? node_name_of(ctx->node, gateway)
		       : flow_end_at(ctx->policy, &flow->to).node;
}

const char *capture_sending_node(struct diag_ctx *ctx, const struct flow *flow)
{
	const char *own = flow_end_at(ctx->policy, &flow->from).node;
	const struct uid *front = front_node(ctx->access);

	return !*own && front && ports_of_flow(ctx->access, flow) ? node_name_of(ctx->node, front)
								  : own;
}

static void want_wireguard(struct diag_ctx *ctx, struct want_capture *want)
{
	/* An answer may come from a gateway, or go to a front node. */
	struct flow asked = flow_turned_if(want->answer, want->flow);

	for (int sends = 0; sends < 2 && ctx->route->wg.n > 0; sends++) {
		const char *name = sends != want->answer ? capture_receiving_node(ctx, &asked)
							 : capture_sending_node(ctx, &asked);
		const struct peer_row *row = ledger_peer(ctx->view, name);
		enum transport transport = row ? wg_transport_to(ctx->route, &row->uid)
					       : TRANSPORT_TUNNEL;
		struct endpoint via;

		if (transport != TRANSPORT_WG)
			continue;
		via = paths_via(ctx->route, &row->uid).wg;
		want->wg_peer = via.ip_len ? endpoint_ip(&via)
					   : members_underlay_ip(&ctx->member->members, &row->uid);
		want->wg_port = want->wg_peer.len ? ctx->settings->wg_port : 0;
		want->wg_sends = sends;
	}
}

static bool is_here(struct diag_ctx *ctx, const struct ip *ip)
{
	return strcmp(flow_end_at(ctx->policy, ip).node, ctx->settings->name) == 0;
}

void capture_begin(struct diag_ctx *ctx, const struct uid *asker, const struct capture_message *ask,
		   uint16_t public_port)
{
	struct capture *capture = ctx->capture;
	struct flow asked = flow_turned_if(ask->answer, ask->flow);
	struct want_capture want;

	if (capture_is_for_peer(ctx) && !uid_eq(&capture->asker, asker))
		send_refusal(ctx, conns_up_with(&ctx->member->conns, &capture->asker),
			     capture->number,
			     uid_eq(asker, &ctx->settings->uid)
				     ? "it has begun a trace of its own"
				     : "an operator has begun a trace there");
	*capture = (struct capture){ .serial = capture->serial % UINT32_MAX + 1,
				     .wanted = true,
				     .yields = ask->yields,
				     .asker = *asker,
				     .number = ask->number,
				     .until = instant_add_ms(ctx->out->now, CAPTURE_MS),
				     .ratelimit = capture->ratelimit };
	want = (struct want_capture){
		.number = capture->serial,
		.flow = ask->flow,
		.tunnel_port = ctx->settings->vxlan_port,
		.send = ask->send && is_here(ctx, ask->answer ? &ask->flow.to : &ask->flow.from),
		.answer = ask->answer,
		.only_openings = ask->yields && (ask->flow.protocol == PROTOCOL_TCP ||
						 ask->flow.port != ctx->settings->probe_port),
		.is_masqueraded =
			ask->yields && ask->answer && routes_of_flow(ctx->access, &asked) &&
			strcmp(capture_receiving_node(ctx, &asked), ctx->settings->name) == 0,
	};
	if (!is_here(ctx, &ask->flow.from) &&
	    strcmp(capture_sending_node(ctx, &ask->flow), ctx->settings->name) == 0)
		want.public_port = public_port ?: ports_of_flow(ctx->access, &ask->flow);
	want_wireguard(ctx, &want);
	out_add(ctx->out, ACTION_CAPTURE)->capture = want;
}

static void remove_rules(struct diag_ctx *ctx)
{
	out_add(ctx->out, ACTION_CAPTURE)->capture = (struct want_capture){ 0 };
}

/* Returns why another node's request for a capture is refused, or NULL. Looking up the flow's
 * addresses scans all members, so it comes after the rate limit, where a flood of requests cannot
 * make us repeat it. */
static const char *why_not_capture(struct diag_ctx *ctx, const struct conn *conn,
				   const struct capture_message *ask)
{
	struct flow flow = flow_turned_if(ask->answer, ask->flow);
	struct rate rate =
		rate_every_ms(CAPTURE_INTERVAL_MS, ask->yields ? CAPTURE_BURST / 2 : CAPTURE_BURST);
	bool serves_another = ctx->capture->wanted && !uid_eq(&ctx->capture->asker, &conn->uid);
	bool has_priority = ctx->capture->yields && !ask->yields;

	if (!ledger_member(ctx->view, &conn->uid))
		return "it does not recognise the requesting node as a member";
	if (serves_another && !has_priority)
		return "another trace is running there";
	if (!ratelimit_admit(&ctx->capture->ratelimit, rate, ctx->out->now))
		return "other nodes have asked it for too many traces";
	if (strcmp(capture_sending_node(ctx, &flow), ctx->settings->name) != 0 &&
	    strcmp(capture_receiving_node(ctx, &flow), ctx->settings->name) != 0)
		return "it has neither of the two addresses";
	if (ask->send && (flow_end_at(ctx->policy, &flow.from).type != END_NODE ||
			  !*flow_end_at(ctx->policy, &flow.to).node))
		return "it sends packets for other nodes only to addresses within the cluster";
	return NULL;
}

void capture_asked(struct diag_ctx *ctx, struct conn *conn, const struct capture_message *ask)
{
	const struct flow *flow = &ask->flow;
	const char *why_not = why_not_capture(ctx, conn, ask);

	if (why_not) {
		send_refusal(ctx, conn, ask->number, why_not);
		return;
	}
	out_log(ctx->out, ask->yields ? TRACE_DEBUG : TRACE_INFO,
		"%s traces %s to %s -> watching these packets", conn->name,
		text_ip(TEXT_BUF(IP), flow->from.b, flow->from.len),
		text_ip(TEXT_BUF(IP), flow->to.b, flow->to.len));
	capture_begin(ctx, &conn->uid, ask, 0);
}

void capture_stop(struct diag_ctx *ctx, const struct uid *asker, uint32_t number)
{
	struct capture *capture = ctx->capture;

	if (!capture->wanted || !uid_eq(&capture->asker, asker) || capture->number != number)
		return;
	/* If the capture has begun, stay active until its final report has been passed on. */
	capture->wanted = capture->begun;
	remove_rules(ctx);
}

const struct capture_message *capture_report(struct diag_ctx *ctx, const struct event *event)
{
	struct capture *capture = ctx->capture;
	struct capture_message *news;
	struct conn *conn;

	if (!capture->wanted || event->captured.news->number != capture->serial)
		return NULL;
	news = out_alloc(ctx->out, sizeof(*news));
	*news = *event->captured.news;
	news->number = capture->number;
	capture->begun = true;
	capture->wanted = news->step == CAPTURE_RUNS;
	if (event->captured.chain) {
		news->packet.by_policy = true;
		capture_copy_text(news->packet.comment,
				  deny_log_cause(ctx->policy, &news->packet.last,
						 event->captured.direction, event->captured.chain));
	}
	if (is_for_us(ctx))
		return news;
	conn = conns_up_with(&ctx->member->conns, &capture->asker);
	if (conn)
		conn_send_new(conn, MESSAGE_CAPTURE, ctx->out)->capture = *news;
	return NULL;
}

void capture_run(struct diag_ctx *ctx)
{
	struct capture *capture = ctx->capture;
	bool asker_is_gone;

	if (!capture->wanted)
		return;
	asker_is_gone = !is_for_us(ctx) && !conns_up_with(&ctx->member->conns, &capture->asker);
	if (asker_is_gone || instant_reached(ctx->out->now, capture->until)) {
		capture->wanted = false;
		remove_rules(ctx);
	}
}

struct instant capture_deadline(const struct diag_ctx *ctx)
{
	return ctx->capture->wanted ? ctx->capture->until : instant_never();
}
