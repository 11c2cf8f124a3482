/* SPDX-License-Identifier: Apache-2.0 */
/*
 * This node's part in a trace (protocol.md 2.15): its kernel reports on one flow, for this agent or
 * for a member. There is one watch at a time. This node's own goes first, and one that yields goes
 * last. A member can make this node look, but never send. trace.c calls this.
 */
#include "core/diag/private.h"

#include "base/text.h"
#include "core/api/ratelimit.h"

void capture_send(struct diag_ctx *ctx, struct conn *conn, const struct capture_message *message)
{
	struct message *sent = out_alloc(ctx->out, sizeof(*sent));

	sent->type = MESSAGE_CAPTURE;
	sent->watch = *message;
	conn_send(conn, sent, ctx->out);
}

static void copy_text(char to[static CAPTURE_TEXT_MAX + 1], const char *text)
{
	size_t len = strnlen(text, CAPTURE_TEXT_MAX);

	memcpy(to, text, len);
	to[len] = '\0';
}

static void send_refusal(struct diag_ctx *ctx, struct conn *conn, uint32_t number, const char *why)
{
	struct capture_message refusal = { .number = number, .step = CAPTURE_REFUSED };

	copy_text(refusal.text, why);
	if (conn && instant_is_never(conn->blocked_since))
		capture_send(ctx, conn, &refusal);
}

static bool is_for_us(const struct diag_ctx *ctx)
{
	return uid_eq(&ctx->watch->asker, &ctx->settings->uid);
}

bool capture_is_lent(const struct diag_ctx *ctx)
{
	return ctx->watch->wanted && !is_for_us(ctx);
}

static void want_wireguard(struct diag_ctx *ctx, struct want_capture *want)
{
	for (int sends = 0; sends < 2 && ctx->transports->n > 0; sends++) {
		const char *name =
			flow_end_at(ctx->policy, sends ? &want->flow.to : &want->flow.from).node;
		const struct peer_row *row = ledger_peer(ctx->view, name);
		enum transport transport = row ? transports_transport_to(ctx->route, &row->uid)
					       : TRANSPORT_TUNNEL;

		if (!transport_is_wg(transport))
			continue;
		want->wg_peer = members_underlay_ip(ctx->members, &row->uid);
		want->wg_port =
			want->wg_peer.len ? ctx->settings->wg_ports[transport - TRANSPORT_WG] : 0;
		want->wg_sends = sends;
	}
}

static void begin_capture(struct diag_ctx *ctx, const struct uid *asker,
			  const struct capture_message *ask, bool send)
{
	struct capture *watch = ctx->watch;
	struct want_capture want;

	if (capture_is_lent(ctx) && !uid_eq(&watch->asker, asker))
		send_refusal(ctx, conns_up_with(ctx->conns, &watch->asker), watch->number,
			     uid_eq(asker, &ctx->settings->uid)
				     ? "it has begun a trace of its own"
				     : "an operator has begun a trace there");
	*watch = (struct capture){ .serial = watch->serial % UINT32_MAX + 1,
				   .wanted = true,
				   .yields = ask->yields,
				   .asker = *asker,
				   .number = ask->number,
				   .until = instant_add_ms(ctx->out->now, CAPTURE_MS),
				   .paced = watch->paced };
	want = (struct want_capture){ watch->serial, ask->flow, ctx->settings->vxlan_port, send };
	want_wireguard(ctx, &want);
	out_add(ctx->out, ACTION_CAPTURE)->watch = want;
}

static void remove_rules(struct diag_ctx *ctx)
{
	out_add(ctx->out, ACTION_CAPTURE)->watch = (struct want_capture){ 0 };
}

void capture_begin_own(struct diag_ctx *ctx, const struct capture_message *ask, bool send)
{
	begin_capture(ctx, &ctx->settings->uid, ask, send);
}

static bool is_here(struct diag_ctx *ctx, const struct ip *ip)
{
	return strcmp(flow_end_at(ctx->policy, ip).node, ctx->settings->name) == 0;
}

/* NULL: nothing speaks against it. The search for the ends reads all members, so it comes last. */
static const char *why_not_capture(struct diag_ctx *ctx, const struct conn *conn,
				   const struct capture_message *ask)
{
	const struct flow *flow = &ask->flow;
	struct instant slow = { ctx->out->now.ms / CAPTURE_PACE_S };

	if (!gossip_row(ctx->member, &conn->uid))
		return "it does not know the asking node as a member";
	if (ctx->watch->wanted && !uid_eq(&ctx->watch->asker, &conn->uid) &&
	    (ask->yields || !ctx->watch->yields))
		return "another trace runs there";
	if (!pace_admit(&ctx->watch->paced, ask->yields ? CAPTURE_BURST / 2 : CAPTURE_BURST, slow))
		return "other nodes have asked it for too many traces";
	if (!is_here(ctx, &flow->from) && !is_here(ctx, &flow->to))
		return "it has neither of the two addresses";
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
	out_log(ctx->out, TRACE_INFO, "%s traces %s to %s -> watching these packets", conn->name,
		text_ip(TEXT_BUF(IP), flow->from.b, flow->from.len),
		text_ip(TEXT_BUF(IP), flow->to.b, flow->to.len));
	begin_capture(ctx, &conn->uid, ask, false);
}

void capture_stop(struct diag_ctx *ctx, const struct uid *asker, uint32_t number)
{
	struct capture *watch = ctx->watch;

	if (!watch->wanted || !uid_eq(&watch->asker, asker) || watch->number != number)
		return;
	watch->wanted = watch->begun; /* until the last news have come */
	remove_rules(ctx);
}

const struct capture_message *capture_report(struct diag_ctx *ctx, const struct event *event)
{
	struct capture *watch = ctx->watch;
	struct capture_message *news;
	struct conn *conn;

	if (!watch->wanted || event->watched.news->number != watch->serial)
		return NULL;
	news = out_alloc(ctx->out, sizeof(*news));
	*news = *event->watched.news;
	news->number = watch->number;
	watch->begun = true;
	watch->wanted = news->step == CAPTURE_RUNS;
	if (event->watched.chain) {
		news->packet.by_policy = true;
		copy_text(news->packet.comment,
			  deny_log_cause(ctx->policy, event->watched.direction,
					 event->watched.chain));
	}
	if (is_for_us(ctx))
		return news;
	conn = conns_up_with(ctx->conns, &watch->asker);
	if (conn)
		capture_send(ctx, conn, news);
	return NULL;
}

void capture_run(struct diag_ctx *ctx)
{
	struct capture *watch = ctx->watch;

	if (watch->wanted && (instant_reached(ctx->out->now, watch->until) ||
			      (!is_for_us(ctx) && !conns_up_with(ctx->conns, &watch->asker)))) {
		watch->wanted = false;
		remove_rules(ctx);
	}
}

struct instant capture_deadline(const struct diag_ctx *ctx)
{
	return ctx->watch->wanted ? ctx->watch->until : instant_never();
}
