/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Times the attempts of two nodes behind NAT to find a direct path, known as hole punching
 * (protocol.md 3.16). Both nodes make an attempt together, and are silent in between:
 *
 *   |-- opening --|---- probing ----|---------- pause of 45 s to 4 min ----------|-- opening ...
 *
 * A Linux router that does not filter its own input remembers a packet from a stranger, and then
 * maps our packets for that stranger to another port, which the peer does not know. So our first
 * packet must leave before the peer's arrives, and the same holds for the peer. While "opening",
 * we send packets whose TTL ends just beyond our own NAT. If the attempt fails all the same, the
 * pause lets both routers forget it, which takes 30 s.
 */
#include "core/route/private.h"

enum {
	/* Each lasts for one round of probes. The first passes the home's router, and the second a
	 * carrier's NAT as well. */
	TTL_STEP_MS = 900,
	TTL_FIRST = 2,
	OPENING_MS = 2 * TTL_STEP_MS,
	ATTEMPT_MS = 6000,
	PAUSE_FIRST_MS = 45000,
	PAUSE_MAX_MS = 240000,
	ANSWERING_MS = 3000,
};

static bool needs_punching(const struct route_ctx *ctx, const struct peer *peer)
{
	return nat_hides_both(ctx, &peer->uid) && !peer_is_direct(peer);
}

static int64_t age_ms(const struct route_ctx *ctx, const struct peer *peer)
{
	return instant_is_never(peer->punch.began) ? INT64_MAX
						   : route_ms_since(ctx, peer->punch.began);
}

bool punch_is_running(const struct route_ctx *ctx, const struct peer *peer)
{
	return needs_punching(ctx, peer) && age_ms(ctx, peer) < ATTEMPT_MS;
}

void punch_anew(struct peer *peer)
{
	peer->punch = (struct punch){ .began = instant_never() };
}

static void begin_attempt(struct route_ctx *ctx, struct peer *peer)
{
	int64_t pause_ms = peer->punch.pause_ms ? 2 * peer->punch.pause_ms : PAUSE_FIRST_MS;

	peer->punch =
		(struct punch){ ctx->out->now, pause_ms < PAUSE_MAX_MS ? pause_ms : PAUSE_MAX_MS };
}

/* While the pair is direct, an attempt counts as running. The other paths can then be compared at
 * once, and a pair that moves to a relay tries again after the shortest pause. */
void punch_advance(struct route_ctx *ctx, struct peer *peer)
{
	if (!needs_punching(ctx, peer))
		peer->punch = (struct punch){ route_in_ms(ctx, -OPENING_MS), PAUSE_FIRST_MS };
	else if (age_ms(ctx, peer) >= peer->punch.pause_ms && wg_is_used(ctx, &peer->uid) &&
		 wg_key_installed(ctx))
		begin_attempt(ctx, peer);
}

/* The peer's attempt may end later than ours, and must not make us begin another. */
void punch_join(struct route_ctx *ctx, struct peer *peer)
{
	if (!needs_punching(ctx, peer) || age_ms(ctx, peer) < 2 * ATTEMPT_MS)
		return;
	begin_attempt(ctx, peer);
	probe_now(ctx, peer);
}

bool punch_pauses(const struct route_ctx *ctx, const struct peer *peer, enum path_slot slot)
{
	const struct path_history *history = &peer->paths[slot].history;

	if (!needs_punching(ctx, peer) || peer->paths[slot].kind != PATH_KIND_DIRECT ||
	    (slot == SLOT_DIRECT && peer->shares_home))
		return false;
	return !punch_is_running(ctx, peer) &&
	       !(history->has_answered && route_ms_since(ctx, history->answered_at) < ANSWERING_MS);
}

/* While opening, the route's probes call the peer to the attempt. After that, they would be most of
 * what the attempt costs. */
bool punch_spares_route(const struct route_ctx *ctx, const struct peer *peer)
{
	return punch_is_running(ctx, peer) && age_ms(ctx, peer) >= OPENING_MS &&
	       !rest_is_in_use(ctx, peer) && !peer->route.n_waiting && !probe_is_hurried(ctx, peer);
}

uint8_t punch_opening_ttl(const struct route_ctx *ctx, const struct peer *peer, enum path_slot slot)
{
	if (slot != SLOT_OUTER || !needs_punching(ctx, peer) || age_ms(ctx, peer) >= OPENING_MS)
		return 0;
	return (uint8_t)(TTL_FIRST + age_ms(ctx, peer) / TTL_STEP_MS);
}
