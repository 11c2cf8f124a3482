/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides when a pair of nodes rests (protocol.md 2.13). Probing once a second costs gigabytes a
 * month, which is worth it only while somebody would notice a fault. A resting pair sends just
 * enough to keep NAT mappings open, and to find a fault within a minute.
 *
 * A pair is awake while it is "in use", and for as long as it takes to explain a silence. A fault
 * that has been named does not keep it awake for long: a lossy line or a machine that is
 * switched off can last for weeks.
 */
#include "core/route/private.h"

/* How long we stay awake after a probe that tells us to. The next one follows within a second. */
enum { ROUSED_MS = 3000 };

bool rest_is_in_use(const struct route_ctx *ctx, const struct peer *peer)
{
	return !route_is_past(ctx, instant_max(peer->busy_until, ctx->peers.roused_until));
}

/* A search for a better path also wakes the relays that are asked, and on a poor line it never
 * ends. So an idle pair keeps its path for as long as most probes come back. */
unsigned rest_bearable_loss(const struct route_ctx *ctx, const struct peer *peer)
{
	return rest_is_in_use(ctx, peer) ? PROBE_TROUBLE : HISTORY_ALL / 2;
}

/* Most losses end soon, and a resting pair would take minutes to see that. */
static bool has_young_loss(const struct route_ctx *ctx, const struct peer *peer)
{
	enum { YOUNG_MS = 120000 };

	return peer->route.outward.named &&
	       route_ms_since(ctx, peer->route.outward.since) < YOUNG_MS;
}

static bool is_settled(const struct route_ctx *ctx, const struct peer *peer)
{
	const struct member *member = members_by_uid(&ctx->member->members, &peer->uid);
	bool is_explained = peer->verdict.unreachable || (member && member->suspicion);

	return !verdict_is_unsettled(ctx, peer) && !has_young_loss(ctx, peer) &&
	       !punch_is_running(ctx, peer) && (!peer->prober.is_silent || is_explained);
}

bool rest_applies(const struct route_ctx *ctx, const struct peer *peer)
{
	return !peer->is_sampled || (!rest_is_in_use(ctx, peer) && is_settled(ctx, peer));
}

static void rouse_all(struct route_ctx *ctx, int64_t ms)
{
	struct peers *peers = &ctx->peers;
	bool was_roused = !route_is_past(ctx, peers->roused_until);

	peers->roused_until = instant_max(peers->roused_until, route_in_ms(ctx, ms));
	for (size_t i = 0; i < peers->n && !was_roused; i++)
		if (peers->items[i]->is_sampled)
			probe_stir(ctx, peers->items[i]);
}

void rest_begin_awake(struct route_ctx *ctx)
{
	rouse_all(ctx, PEERS_AWAKE_MS);
}

void rest_operator_asks(struct route_ctx *ctx)
{
	ctx->peers.asked_until = route_in_ms(ctx, PEERS_AWAKE_MS);
	rouse_all(ctx, PEERS_AWAKE_MS);
}

void rest_peer_is_asked(struct route_ctx *ctx)
{
	rouse_all(ctx, ROUSED_MS);
}
