/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides whether a doubt about a route is worth hurried probes (protocol.md 2.13).
 *
 * Each lost probe raises a doubt, and hurried probes lose some of their own. On a line that always
 * loses a little, pursuing every doubt would therefore never end. So doubts are graded:
 *
 *   grade     for example                            an idle pair   a pair in use
 *   SLIGHT    a probe or two were lost               waits          hurries within its budget
 *   GRAVE     the loss is about to be named          waits          hurries
 *   SILENCE   large probes or all of them vanished   hurries        hurries
 *
 * Only slight doubts come back by chance. The others end with a verdict. An idle pair also hurries
 * to withdraw a named loss that seems to have ended, or the status would blame a sound path.
 */
#include "core/route/private.h"

enum {
	/* The budget grows by one hurried round in this time, up to 6 s of them. */
	ROUND_COST_MS = 15000,
	BUDGET_MS = 60 * ROUND_COST_MS,
};

enum doubt { DOUBT_NONE, DOUBT_SLIGHT, DOUBT_GRAVE, DOUBT_SILENCE };

static enum doubt grade_of(const struct peer *peer)
{
	const struct path_history *route = &peer->route;
	unsigned n_failed = peer->tcp.is_lost ? 0 : peer->tcp.n_failed;

	if (peer->prober.is_silent)
		return DOUBT_NONE;
	if (history_seeks_mtu(route) || n_failed > 1 ||
	    (peer->verdict.unreachable && history_doubts_loss(route)))
		return DOUBT_SILENCE;
	if (history_nears_verdict(route))
		return DOUBT_GRAVE;
	if (route->outward.named)
		return DOUBT_NONE;
	return history_doubts_loss(route) || history_doubts_mtu(route) || n_failed ? DOUBT_SLIGHT
										   : DOUBT_NONE;
}

static bool is_affordable(const struct route_ctx *ctx, const struct peer *peer)
{
	return rest_is_in_use(ctx, peer) &&
	       !instant_after(peer->prober.doubts_paid_at, route_in_ms(ctx, BUDGET_MS));
}

bool doubt_is_pursued(const struct route_ctx *ctx, const struct peer *peer)
{
	switch (grade_of(peer)) {
	case DOUBT_NONE:
		return false;
	case DOUBT_SLIGHT:
		return GUARD(doubts_have_a_budget, is_affordable(ctx, peer));
	case DOUBT_GRAVE:
		return rest_is_in_use(ctx, peer) || peer->route.outward.named;
	case DOUBT_SILENCE:
		break;
	}
	return true;
}

/* This has a budget of its own, so that the peer's doubts cannot use up ours. */
bool doubt_share(struct route_ctx *ctx, struct peer *peer)
{
	enum { SHARE_COST_MS = 6 * ROUND_COST_MS, SHARES_MAX = 20 };

	return ratelimit_admit(&peer->prober.shared_doubts,
			       rate_every_ms(SHARE_COST_MS, SHARES_MAX), ctx->out->now);
}

void doubt_refund(struct route_ctx *ctx, struct peer *peer)
{
	peer->prober.doubts_paid_at = ctx->out->now;
	peer->prober.shared_doubts = (struct ratelimit){ 0 };
}

void doubt_pay_round(struct route_ctx *ctx, struct peer *peer)
{
	struct instant *paid_at = &peer->prober.doubts_paid_at;

	if (peer->route.outward.named) /* the doubts were right */
		doubt_refund(ctx, peer);
	else if (!instant_after(*paid_at, route_in_ms(ctx, BUDGET_MS + ROUND_COST_MS)))
		*paid_at = instant_add_ms(instant_max(*paid_at, ctx->out->now), ROUND_COST_MS);
}
