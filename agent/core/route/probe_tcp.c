/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests whether TCP reaches a peer's pods (protocol.md 2.13). The daemon connects to the peer's
 * mirror, a test target that is reached through IP forwarding and a veth, just like a pod. The test
 * detects broken offloads, middleboxes, transparent proxies and third-party firewall rules.
 *
 * A failure counts only while the route's UDP probes pass, and the more of those are lost, the more
 * failures are needed. This keeps packet loss, outages and MTU black holes from being reported as
 * TCP faults.
 */
#include "core/route/private.h"

enum {
	/* One test covers both directions. The node that chooses the pair's path tests every
	 * PERIOD_MS. The other node tests less often, because its test adds only a check of the
	 * veth at the opposite end. */
	PERIOD_MS = 22000,
	FOLLOWER_PERIOD_MS = 45000,
	/* A test costs as much as all the probes of a resting pair in two minutes. */
	RESTING_EXTRA_MS = 600000,
	FAULTY_PERIOD_MS = 3000,
	TIMEOUT_MS = 700,
	INSTALL_MS = 50,
	FAILURES = 4,
	LOSS_PER_FAILURE = 6, /* one more failure is required for each 6 per mille of loss */
	LOSS_MAX = 200,
	RETRY_FIRST_MS = 120000,
	RETRY_DOUBLINGS = 4,
	RETRY_IN_TROUBLE_MS = 20000,
};

void probe_tcp_restart(struct route_ctx *ctx, struct peer *peer)
{
	peer->tcp.number = peer->tcp.n_failed = 0;
	peer->tcp.due = route_in_ms(ctx, INSTALL_MS);
}

static bool is_route_up(const struct route_ctx *ctx, const struct peer *peer)
{
	return peer->route.has_answered && !history_is_overdue(&peer->route, ctx->out->now) &&
	       !history_doubts_mtu(&peer->route);
}

void probe_tcp_run(struct route_ctx *ctx, struct peer *peer, const struct path_ends *ends)
{
	int64_t timeout_ms = TIMEOUT_MS + 8 * (peer->route.rtt_us / 1000);
	struct tcp_prober *tcp = &peer->tcp;
	bool may_wait = rest_applies(ctx, peer) && !tcp->is_lost && peer->trial == TRIAL_NONE;

	if (!ends->has_mirror || peer->prober.is_silent || !peer->is_sampled) {
		*tcp = (struct tcp_prober){ tcp->due };
		return;
	}
	if (may_wait && !peer_follows_us(ctx, peer))
		return;
	if (route_ms_since(ctx, tcp->due) < (may_wait ? RESTING_EXTRA_MS : 0) ||
	    !is_route_up(ctx, peer))
		return;
	if (tcp->number) /* the last test never reported a result, so reset the failure count */
		*tcp = (struct tcp_prober){ .is_lost = tcp->is_lost };
	tcp->number = ++ctx->peers.n_tests;
	tcp->due = route_in_ms(ctx, timeout_ms + FAULTY_PERIOD_MS);
	out_add(ctx->out, ACTION_TCP_TEST)->tcp_test =
		(struct tcp_test){ ends->own_ip, ends->peer_ip, tcp->number,
				   timeout_ms < UINT16_MAX ? (uint16_t)timeout_ms : UINT16_MAX };
}

static void blame_path(struct route_ctx *ctx, struct path *path)
{
	if (path->flaw != FLAW_NO_TCP && path->n_tcp_failures <= RETRY_DOUBLINGS)
		path->n_tcp_failures++;
	path->flaw = FLAW_NO_TCP;
	path->tcp_failed_at = ctx->out->now;
}

/* TCP can only be tested on the path in use, so the only way to notice a repair is to try the
 * failed path again after a while. */
bool probe_tcp_may_retry(const struct route_ctx *ctx, const struct peer *peer,
			 const struct path *path)
{
	bool has_bad_relay = peer_is_relayed(peer) && move_route_loss(ctx, peer) >= PROBE_TROUBLE;

	return route_ms_since(ctx, path->tcp_failed_at) >=
	       (has_bad_relay ? RETRY_IN_TROUBLE_MS : RETRY_FIRST_MS / 2 << path->n_tcp_failures);
}

static void count_failure(struct route_ctx *ctx, struct peer *peer)
{
	unsigned loss = history_loss(&peer->route).measured;
	struct tcp_prober *tcp = &peer->tcp;
	const struct path *chosen = &peer->paths[peer->chosen];
	/* Just after a path change, one failed test is enough to blame the new path, if TCP has
	 * failed there before or packet loss cannot explain the failure. The change has reset the
	 * route's loss statistics, so we check the path's own as well. */
	bool is_lossless = !loss && !history_loss(&chosen->history).measured;
	bool has_failed_trial = peer->trial == TRIAL_AWAITS_TCP &&
				(is_lossless || chosen->n_tcp_failures);

	tcp->due = route_in_ms(ctx, FAULTY_PERIOD_MS);
	if (loss > LOSS_MAX || peer->route.sizes.passes || peer->prober.is_silent ||
	    (!loss && !is_route_up(ctx, peer))) {
		tcp->n_failed = 0;
		return;
	}
	if (!tcp->is_lost && ++tcp->n_failed < FAILURES + loss / LOSS_PER_FAILURE)
		tcp->due = route_in_ms(ctx, TIMEOUT_MS / 2);
	else
		tcp->is_lost = true;
	if (peer_follows_us(ctx, peer) && (tcp->is_lost || has_failed_trial))
		blame_path(ctx, &peer->paths[peer->chosen]);
	probe_now(ctx, peer);
}

void probe_tcp_ended(struct route_ctx *ctx, const struct tcp_test *test)
{
	const struct member *member =
		path_ends_member_of(ctx, path_ends_block_of(ctx, test->peer_ip));
	struct peer *peer = member ? peers_find(&ctx->peers, &member->uid) : NULL;

	if (!peer || peer->tcp.number != test->number)
		return;
	peer->tcp.number = 0;
	peer->tcp.is_wanted = false;
	if (test->passed) {
		peer->tcp = (struct tcp_prober){ route_in_ms(
			ctx, peer_follows_us(ctx, peer) ? PERIOD_MS : FOLLOWER_PERIOD_MS) };
		peer->paths[peer->chosen].flaw = FLAW_NONE;
		peer->paths[peer->chosen].n_tcp_failures = 0;
	} else {
		count_failure(ctx, peer);
	}
	peer->trial = TRIAL_NONE;
	relay_update_reason(ctx, peer);
	verdict_update(ctx, peer, member);
}
