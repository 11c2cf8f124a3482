/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Passes a peer's candidate paths to choice.c, switches the pair to the chosen path, and checks
 * that WireGuard works on it.
 *
 * There are two kinds of probes. Those on "the route" travel exactly as pod traffic does, inside
 * WireGuard if the pair is encrypted. Each candidate path also has probes of its own, outside
 * WireGuard. A path is marked with a "flaw" if its own probes pass, but WireGuard or TCP fails on
 * it.
 */
#include "core/route/private.h"

#include "core/route/choice.h"

enum {
	WORKING_ANSWERS = 4, /* a path is considered working after this many consecutive answers */
	/* After an outage, we normally wait a while before returning to a direct path. If another
	 * pair needs this link for relaying, we return after this many consecutive answers. */
	NEEDED_ANSWERS = 32,
	FRESH_MS = 50,
	HURRY_MS = 300,
	SETTLE_MS = 1000,
	HANDSHAKE_MS = 7000, /* WireGuard repeats a lost handshake after 5 s */
	TRIAL_MS = 300,
};

static void log_move(struct route_ctx *ctx, const struct peer *peer, enum path_slot from)
{
	const char *name = node_name_of(ctx->node, &peer->uid), *dev = ctx->node->underlay.dev;

	if (peer_is_relayed(peer))
		out_event(ctx->out, paths_are_apart(ctx, &peer->uid) ? TRACE_INFO : TRACE_WARN,
			  "the direct path to %s fails -> relayed through %s", name,
			  relay_name_to(ctx, &peer->uid));
	else if (from >= SLOT_RELAY)
		out_event(ctx->out, TRACE_INFO, "%s is no longer relayed", name);
	else if (peer->chosen == SLOT_NATIVE)
		out_log(ctx->out, TRACE_INFO, "%s answers on %s without the tunnel -> native route",
			name, dev);
	else if (from == SLOT_NATIVE && peer->paths[from].kind)
		out_log(ctx->out, TRACE_WARN,
			"%s no longer answers on %s without the tunnel -> back to the tunnel", name,
			dev);
}

/* If probing has found a reduced MTU on the new path, the route starts with that MTU. We store it
 * in verdict.size too, because verdict_update() updates the kernel only when the MTU differs from
 * that field. If the limit vanished before its next call, the kernel would otherwise keep the low
 * MTU. */
static void adopt_mtu(const struct route_ctx *ctx, struct peer *peer)
{
	const struct member *member = members_by_uid(&ctx->member->members, &peer->uid);
	const struct path *path = &peer->paths[peer->chosen];
	uint16_t mtu = path->history.sizes.mtu;

	peer->route.sizes = (struct history_sizes){ 0 };
	if (mtu && member && mtu < paths_full_size(ctx, member, path))
		peer->route.sizes.mtu = peer->verdict.size = mtu;
}

/* Switches the pair to the path in `slot`. If the old path was relayed, it stays set up for a
 * while, so that packets in flight still arrive. */
void move_to_slot(struct route_ctx *ctx, struct peer *peer, enum path_slot slot)
{
	enum path_slot from = peer->chosen;
	bool has_worked = peer->route.has_answered && !peer->prober.is_silent &&
			  peer->route.n_waiting <= 2 * WORKING_ANSWERS;

	if (slot == from)
		return;
	if (from >= SLOT_RELAY && slot < SLOT_RELAY)
		paths_clear(peer, paths_spare_slot(peer));
	peer->chosen = slot;
	peer->has_moved = true;
	peer->trial = has_worked ? TRIAL_AWAITS_ANSWER : TRIAL_NONE;
	peer->serial = route_next_serial(ctx);
	peer->flawed_at = instant_never();
	peer->prober.peer_loss_percent = 0;
	probe_forget(peer, SLOT_ROUTE);
	history_restart(&peer->route);
	if (from >= SLOT_RELAY || slot >= SLOT_RELAY) {
		adopt_mtu(ctx, peer);
		gossip_self_changed(ctx->member);
	}
	route_member_changed(ctx, &peer->uid);
	log_move(ctx, peer, from);
	relay_update_reason(ctx, peer);
	probe_tcp_restart(ctx, peer);
	probe_compare(ctx, peer);
	probe_hurry(ctx, peer, SETTLE_MS);
	probe_now(ctx, peer);
	if (peer_is_relayed(peer))
		paths_refresh_through(ctx, &peer->uid);
}

/* Whether our kernel has applied the last path change, so that we may tell the peer to follow. If
 * both nodes switched at once, their WireGuard handshakes could cross and fail, and would be
 * retried only after 5 s. An unencrypted pair need not wait. */
bool move_is_installed(const struct route_ctx *ctx, const struct peer *peer)
{
	return ctx->node->kernel.serial >= peer->serial || !wg_is_used(ctx, &peer->uid);
}

void move_kernel_reported(struct route_ctx *ctx, uint64_t serial)
{
	for (size_t i = 0; i < ctx->peers.n; i++)
		if (ctx->peers.items[i]->serial <= serial &&
		    !move_is_installed(ctx, ctx->peers.items[i]))
			probe_now(ctx, ctx->peers.items[i]);
}

/* ---- marking and clearing the flaws of paths */

static void note_route_works(struct route_ctx *ctx, struct peer *peer)
{
	struct path *chosen = &peer->paths[peer->chosen];

	peer->flawed_at = instant_never();
	if (peer->trial == TRIAL_AWAITS_ANSWER)
		peer->trial = TRIAL_AWAITS_TCP;
	if (chosen->flaw == FLAW_BLOCKED)
		chosen->flaw = FLAW_NONE;
	for (struct path *path = peer->paths; path < peer->paths + SLOTS; path++)
		if (path->flaw == FLAW_SILENT ||
		    (path->flaw == FLAW_NO_TCP && probe_tcp_may_retry(ctx, peer, path)))
			path->flaw = FLAW_NONE;
}

/* Detects a firewall that passes the path's probes, which travel outside WireGuard, but drops
 * WireGuard itself. */
static void note_chosen_works(struct route_ctx *ctx, struct peer *peer)
{
	struct path *chosen = &peer->paths[peer->chosen];
	bool is_trial = peer->trial == TRIAL_AWAITS_ANSWER;

	if (!wg_is_used(ctx, &peer->uid) || !history_is_overdue(&peer->route, ctx->out->now) ||
	    chosen->history.n_answered_in_row < WORKING_ANSWERS)
		peer->flawed_at = instant_never();
	else if (instant_is_never(peer->flawed_at))
		peer->flawed_at = route_in_ms(ctx, is_trial ? TRIAL_MS : HANDSHAKE_MS);
	else if (route_is_past(ctx, peer->flawed_at))
		chosen->flaw = is_trial ? FLAW_BLOCKED : FLAW_SILENT;
}

/* ---- choosing a path */

/* Returns the higher of the loss that we measure and the loss that the peer reports, because only
 * the peer can see that its large packets to us are lost. */
unsigned move_route_loss(const struct route_ctx *ctx, const struct peer *peer)
{
	unsigned ours = history_loss(&peer->route).measured,
		 theirs = 10U * peer->prober.peer_loss_percent;

	if (history_is_overdue(&peer->route, ctx->out->now) || peer->prober.is_silent)
		return HISTORY_ALL;
	return ours > theirs ? ours : theirs;
}

static struct choice_path describe_path(const struct route_ctx *ctx, const struct peer *peer,
					enum path_slot slot)
{
	const struct path *path = &peer->paths[slot];
	const struct path_history *history = &path->history;
	bool is_needed =
		GUARD(hold_yields_to_other_pairs, !route_is_past(ctx, peer->needed_until)) &&
		history->n_answered_in_row >= NEEDED_ANSWERS;
	struct history_loss loss = history_loss(history);
	bool is_fresh = history->has_answered &&
			route_ms_since(ctx, history->answered_at) <= FRESH_MS;

	return (struct choice_path){
		.kind = is_fresh || slot == peer->chosen ? path->kind : PATH_KIND_NONE,
		.is_outer = slot > SLOT_DIRECT && slot < SLOT_RELAY,
		.is_through_home = relay_is_at_home(ctx, path),
		.loss = is_needed ? (struct history_loss){ .most = loss.most } : loss,
		.rtt_us = history->rtt_us,
		.mtu = history->sizes.mtu,
		.loses_tcp = path->flaw == FLAW_NO_TCP || relay_loses_tcp(ctx, &path->relay),
		.loses_wireguard = path->flaw == FLAW_SILENT || path->flaw == FLAW_BLOCKED,
		.works = history->n_answered_in_row >= WORKING_ANSWERS,
		.is_stable = is_needed || history_is_stable(history, ctx->out->now),
	};
}

static void choose_path(struct route_ctx *ctx, struct peer *peer)
{
	struct choice_path paths[SLOTS], *present = &paths[peer->chosen];
	unsigned route_loss = move_route_loss(ctx, peer);
	struct choice choice;

	for (enum path_slot slot = 0; slot < SLOTS; slot++)
		paths[slot] = describe_path(ctx, peer, slot);
	/* Never rate the chosen path as lossier than the route, which shows what pod traffic really
	 * experiences. WireGuard may have roamed to another endpoint of the peer while the path's
	 * own probes still go to the old one, and we would then abandon a connection that works. */
	if (peer->chosen != SLOT_NATIVE && !peer->disagrees && present->loss.least > route_loss)
		present->loss.least = present->loss.measured = route_loss;
	choice = choice_make(SLOTS, paths, peer->chosen);
	if (choice.needs_probes)
		probe_hurry(ctx, peer, HURRY_MS);
	/* A working relay gives no other reason to keep the spare until it has proved stable. */
	if (choice.needs_probes && present->is_through_home)
		probe_compare(ctx, peer);
	move_to_slot(ctx, peer, (enum path_slot)choice.path);
}

void move_after_answer(struct route_ctx *ctx, struct peer *peer, enum path_slot answered)
{
	if (!peer_follows_us(ctx, peer))
		return;
	if (answered == SLOT_ROUTE)
		note_route_works(ctx, peer);
	else if (answered == peer->chosen)
		note_chosen_works(ctx, peer);
	else
		choose_path(ctx, peer);
}
