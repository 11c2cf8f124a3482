/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Handles indirect pings, in which a neighbour asks us to check whether we can reach node X
 * (protocol.md 2.6). If we are connected to X, we forward the request to it; otherwise we dial X.
 * Only a message from X that arrives after the request counts as success, because our own
 * connection may have just died. Requests that exceed the rate limits are not answered.
 */
#include "core/member/private.h"

void indirect_ping_send(struct member_ctx *ctx, struct conn *conn, struct helper helper)
{
	struct message *message = conn_send_new(conn, MESSAGE_HELPER, ctx->out);

	message->helper = helper;
}

static const struct probe *recent_dial(const struct member_ctx *ctx, const struct uid *target)
{
	for (size_t i = 0; i < ctx->probes.n; i++) {
		const struct probe *probe = &ctx->probes.items[i];

		if (probe->dialled && uid_eq(&probe->target, target) &&
		    instant_diff_ms(ctx->out->now, probe->asked_at) < PROBE_REDIAL_MS)
			return probe;
	}
	return NULL;
}

void indirect_ping_asked(struct member_ctx *ctx, struct conn *conn, const struct uid *target)
{
	const struct member *member = members_by_uid(&ctx->members, target);
	struct probe probe = { .target = *target, .asker = conn->id, .asked_at = ctx->out->now };
	struct conn *direct = conns_up_with(&ctx->conns, target);
	const struct probe *recent = recent_dial(ctx, target);

	/* The neighbour is checking on this agent itself, perhaps for many other nodes. No rate
	 * limit applies, because an unanswered request would make us look dead. Any message from us
	 * proves that we are alive, so we need not answer if one is already queued. */
	if (uid_eq(target, &ctx->settings->uid)) {
		if (instant_is_never(conn->blocked_since))
			indirect_ping_send(ctx, conn,
					   (struct helper){ .target = *target,
							    .answer = true,
							    .reachable = true });
		return;
	}
	if (!member || !ledger_member(ctx->view, &conn->uid) ||
	    ctx->probes.n == INDIRECT_PING_MAX ||
	    !ratelimit_admit(&conn->questions_limit, rate_per_second(1, PROBE_BURST),
			     ctx->out->now))
		return;
	if (uid_eq(target, &conn->uid)) {
		dial_back_start(ctx, conn, member);
		return;
	}
	if (direct)
		indirect_ping_send(ctx, direct, (struct helper){ .target = *target });
	else if (recent)
		probe.reached = recent->reached;
	else if (dial_is_candidate(ctx, member))
		probe.dialled = dial_probe(ctx, member);
	else
		return;
	ctx->probes.items[ctx->probes.n++] = probe;
}

void indirect_ping_heard(struct member_ctx *ctx, const struct uid *uid)
{
	for (size_t i = 0; i < ctx->probes.n; i++)
		if (uid_eq(&ctx->probes.items[i].target, uid))
			ctx->probes.items[i].reached = true;
}

void indirect_ping_run(struct member_ctx *ctx)
{
	struct probes *probes = &ctx->probes;

	for (size_t i = probes->n; i-- > 0;) {
		struct probe *probe = &probes->items[i];
		int64_t age_ms = instant_diff_ms(ctx->out->now, probe->asked_at);
		struct conn *asker;

		if (!probe->reached && age_ms < PROBE_ANSWER_MS)
			continue;
		asker = probe->asker ? conns_find(&ctx->conns, probe->asker) : NULL;
		if (asker && asker->state == CONN_UP)
			indirect_ping_send(ctx, asker,
					   (struct helper){ .target = probe->target,
							    .answer = true,
							    .reachable = probe->reached });
		probe->asker = 0;
		if (!probe->dialled || age_ms >= PROBE_REDIAL_MS)
			*probe = probes->items[--probes->n];
	}
}

struct instant indirect_ping_deadline(const struct probes *probes)
{
	struct instant at = instant_never();

	for (size_t i = 0; i < probes->n; i++)
		if (probes->items[i].asker)
			at = instant_min(at, instant_add_ms(probes->items[i].asked_at,
							    PROBE_ANSWER_MS));
	return at;
}
