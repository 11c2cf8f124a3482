/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sends probes in rounds, and answers the probes of peers (protocol.md 2.13). A normal ("calm")
 * round sends one probe over the route and one over each path of interest. While a decision is
 * pending, rounds are "hurried": they follow each other quickly and send a burst on each path.
 *
 * The paths are the candidates for the route: native, direct, or through a relay. One node of each
 * pair chooses among them, and the other follows. The route is "silent" once its probes have gone
 * unanswered for three seconds (SILENT_MS).
 *
 * As in TCP's RACK (RFC 8985), a probe counts as lost only once a later one has been answered. All
 * probes of a pair queue in the same sockets, so a stalled agent delays them but causes no loss.
 */
#include "core/route/private.h"

#include "base/vec.h"

enum {
	CALM_MS = 900,
	RESTING_MS = 22 * CALM_MS, /* some routers forget a UDP flow after 30 s */
	HURRIED_MS = 100,
	/* When this many peers are hurried at once, their rounds slow down, to limit the total
	 * probe rate. */
	HURRIED_PEERS = 10,
	/* Prolonged fast probing must not saturate a slow uplink, so after 30 s it drops to a
	 * quarter of the rate. */
	TIRED_MS = 4 * HURRIED_MS,
	DEBT_MAX_MS = 90000,
	BURST = 6,
	DEAD_PROBES = 32, /* a path gets no more bursts after this many unanswered probes */
	REVIVAL_PROBES = 8,
	REORDER_MS = 80,
	UNANSWERED_MAX = 192,
	SILENT_MS = 3000,
	LONG_SILENT_MS = 7000,
	COMPARE_MS = 3000,
	/* After a sign that this agent is overloaded, extra probes are suspended for this long. The
	 * other nodes' queues need time to drain too. */
	STARVED_MS = 3000,
};

static struct path_history *history_of(struct peer *peer, enum path_slot slot)
{
	return slot == SLOT_ROUTE ? &peer->route : &peer->paths[slot].history;
}

/* Returns the history that shows whether pod traffic is getting through. That is normally the
 * route's. However, route probes go through the tunnel even while pods use the native path, and
 * would miss its failure. We therefore use that path's history whenever one of its probes is
 * unanswered. */
static const struct path_history *watched_history(const struct peer *peer)
{
	const struct path_history *native = &peer->paths[SLOT_NATIVE].history;

	return peer->chosen == SLOT_NATIVE && native->n_waiting ? native : &peer->route;
}

/* ---- the probe rate */

void probe_note_starved(struct route_ctx *ctx)
{
	ctx->peers.starved_until = route_in_ms(ctx, STARVED_MS);
}

bool probe_is_starved(const struct route_ctx *ctx)
{
	return !route_is_past(ctx, ctx->peers.starved_until);
}

/* On a lossy route, several single probes in a row may be lost by chance. We then send bursts, so
 * that the route is not mistaken for a silent one. */
bool probe_is_hurried(const struct route_ctx *ctx, const struct peer *peer)
{
	bool is_unlucky = peer->route.n_waiting > 1 && !peer->prober.is_silent &&
			  history_is_patchy(&peer->route);

	return doubt_is_pursued(ctx, peer) || !route_is_past(ctx, peer->needed_until) ||
	       is_unlucky || !route_is_past(ctx, peer->prober.hurries_until);
}

/* The normal rounds of all peers are aligned in time, so that the agent wakes up less often. */
static int64_t calm_pause_ms(const struct route_ctx *ctx, const struct peer *peer)
{
	int64_t period_ms = rest_applies(ctx, peer) ? RESTING_MS : CALM_MS;

	if (!peer->is_sampled)
		period_ms *= 1 + (int64_t)ctx->peers.n / 200;
	return period_ms - instant_diff_ms(peer->prober.round_at, ctx->node->started_at) % CALM_MS;
}

/* Whether fast probing has gone on for so long that it must slow down. We keep the full rate while
 * we await the first answer after a path change, or while the route is recovering from loss,
 * because both situations end soon. */
static bool is_tired(const struct route_ctx *ctx, const struct peer *peer)
{
	bool recovers = history_doubts_loss(&peer->route) &&
			peer->route.n_answered_in_row >= HISTORY_WINDOW / 2;

	return !recovers && peer->trial != TRIAL_AWAITS_ANSWER &&
	       instant_after(peer->prober.paid_at, route_in_ms(ctx, DEBT_MAX_MS - 2 * TIRED_MS));
}

static int64_t pause_ms(const struct route_ctx *ctx, const struct peer *peer)
{
	const struct path_history *watched = watched_history(peer);
	int64_t waited_ms = instant_diff_ms(peer->prober.round_at, watched->waits_since);
	int64_t crowd = 1 + (int64_t)ctx->peers.n_hurried / HURRIED_PEERS;
	bool is_failing = watched->n_waiting && waited_ms >= history_timeout_ms(watched) &&
			  peer->paths[paths_spare_slot(peer)].kind;

	if (crowd * HURRIED_MS < TIRED_MS && is_tired(ctx, peer))
		crowd = TIRED_MS / HURRIED_MS;
	if (probe_is_hurried(ctx, peer))
		return (is_failing ? HURRIED_MS / 2 : HURRIED_MS * crowd) + watched->rtt_us / 2000;
	if (!watched->n_waiting || waited_ms >= 2 * CALM_MS || probe_is_starved(ctx))
		return calm_pause_ms(ctx, peer);
	return waited_ms / 2 > history_timeout_ms(watched) ? waited_ms / 2
							   : history_timeout_ms(watched);
}

/* Reschedules the next round. A round that is already due is never postponed. */
static void plan_round(struct route_ctx *ctx, struct peer *peer)
{
	struct prober *prober = &peer->prober;

	if (!route_is_past(ctx, prober->due))
		prober->due = instant_max(instant_add_ms(prober->round_at, pause_ms(ctx, peer)),
					  ctx->out->now);
	ctx->peers.due = instant_min(ctx->peers.due, prober->due);
}

void probe_hurry(struct route_ctx *ctx, struct peer *peer, int64_t ms)
{
	peer->prober.hurries_until = instant_max(peer->prober.hurries_until, route_in_ms(ctx, ms));
	plan_round(ctx, peer);
}

void probe_now(struct route_ctx *ctx, struct peer *peer)
{
	peer->prober.due = ctx->peers.due = ctx->out->now;
}

void probe_stir(struct route_ctx *ctx, struct peer *peer)
{
	bool has_begun = peer->prober.round_at.ms != 0;

	if (has_begun)
		plan_round(ctx, peer);
}

/* ---- which paths are probed */

void probe_compare(struct route_ctx *ctx, struct peer *peer)
{
	peer->prober.compares_until = route_in_ms(ctx, COMPARE_MS);
}

static bool is_in_trouble(const struct route_ctx *ctx, const struct peer *peer)
{
	const struct path *chosen = &peer->paths[peer->chosen];

	if (peer->chosen == SLOT_NATIVE &&
	    (history_is_overdue(&chosen->history, ctx->out->now) ||
	     history_loss(&chosen->history).measured >= PROBE_TROUBLE))
		return true;
	return !chosen->kind || chosen->flaw || peer->disagrees ||
	       move_route_loss(ctx, peer) >= rest_bearable_loss(ctx, peer);
}

/* Whether to probe this path. The node that does not choose the path sends only the probes that
 * open its NAT for the other node. */
static bool is_of_interest(const struct route_ctx *ctx, const struct peer *peer,
			   enum path_slot slot)
{
	bool is_direct = peer->paths[slot].kind == PATH_KIND_DIRECT,
	     has_nat = nat_separates(ctx, &peer->uid);

	if ((!peer_follows_us(ctx, peer) && !(is_direct && has_nat)) ||
	    punch_pauses(ctx, peer, slot))
		return false;
	if (slot == SLOT_NATIVE || !route_is_past(ctx, peer->prober.compares_until))
		return true;
	if (slot == SLOT_DIRECT && peer->shares_home)
		return peer->chosen > SLOT_DIRECT;
	return is_direct && !peer_is_direct(peer);
}

void probe_forget(struct peer *peer, enum path_slot slot)
{
	struct prober *prober = &peer->prober;

	for (size_t i = prober->n; i-- > 0;)
		if (prober->unanswered[i].slot == slot)
			VEC_REMOVE(prober->unanswered, prober->n, i);
}

/* ---- sending probes */

static void send_on_path(struct route_ctx *ctx, const struct path_ends *ends,
			 const struct path *path, bool is_bare, struct datagram datagram)
{
	if (path->kind == PATH_KIND_NATIVE) {
		datagram.via = VIA_LINK;
	} else if (path->kind) {
		datagram.via = is_bare ? VIA_BARE : VIA_WRAPPED;
		datagram.remote = is_bare ? path->wg
					  : endpoint_at(path->vtep, ctx->settings->vxlan_port);
		if (!datagram.remote.ip_len || (!is_bare && !lan_allows_clear_text(ctx)))
			return;
	}
	channel_send(ctx, ends, datagram);
}

static void send_probe(struct route_ctx *ctx, struct peer *peer, const struct path_ends *ends,
		       enum path_slot slot, uint16_t size)
{
	struct prober *prober = &peer->prober;
	struct datagram_probe probe = {
		.number = prober->number++,
		.path = paths_name(ctx, &peer->paths[slot]),
		.loss_percent = (uint8_t)(history_loss(&peer->route).measured / 10),
		.is_chosen = slot && slot == peer->chosen && move_is_installed(ctx, peer),
		.in_doubt = doubt_is_pursued(ctx, peer) && !peer->route.outward.named,
		.doubts_tcp = peer->tcp.n_failed > 1 && !peer->tcp.is_lost,
		.needs_direct = !route_is_past(ctx, peer->needed_until) &&
				!peer_follows_us(ctx, peer),
		.punches = punch_is_running(ctx, peer),
		.rouses = !route_is_past(ctx, ctx->peers.asked_until),
	};

	ctx->peers.n_probes++;
	if (prober->n == UNANSWERED_MAX)
		VEC_REMOVE(prober->unanswered, prober->n, 0);
	*VEC_PUSH(prober->unanswered, prober->n, prober->cap) = (struct sent_probe){
		{ probe.number, size }, slot, .at = ctx->out->now, .overtaken_at = instant_never()
	};
	history_add_sent(history_of(peer, slot), ctx->out->now);
	send_on_path(ctx, ends, &peer->paths[slot], wg_is_used(ctx, &peer->uid),
		     (struct datagram){ DATAGRAM_PROBE, .probe = probe, .size = size });
}

/* If the path has a reduced MTU, we also send a probe that is one byte larger, to notice when the
 * limit disappears. */
static void send_probes(struct route_ctx *ctx, struct peer *peer, const struct path_ends *ends,
			enum path_slot slot, bool hurries)
{
	struct path_history *history = history_of(peer, slot);
	uint16_t full = paths_full_size(ctx, ends->member, &peer->paths[slot ?: peer->chosen]);
	bool is_in_vain = history_is_overdue(history, ctx->out->now) ||
			  (slot && !history->has_answered && punch_is_running(ctx, peer));
	bool bursts = hurries && history->n_waiting < DEAD_PROBES;

	/* During a direction test, the peer reports whether any of our probes arrive. Send bursts,
	 * so that heavy loss is not mistaken for a total outage. */
	if (slot == SLOT_ROUTE && peer->direction_test.state == DIRECTION_TEST_ASKED)
		bursts = true;
	for (int i = 0; i < (bursts ? BURST : 1); i++) {
		uint16_t size = is_in_vain ? DATAGRAM_SIZE_MIN : history_choose_size(history, full);

		if (size == history->sizes.mtu)
			send_probe(ctx, peer, ends, slot, size + 1);
		send_probe(ctx, peer, ends, slot, size);
	}
}

/* If our own process has stalled, the route is not declared silent: the answers may still be queued
 * in the socket. */
static void watch_silence(struct route_ctx *ctx, struct peer *peer, const struct path_ends *ends)
{
	if (route_ms_since(ctx, peer->prober.due) > PROBE_LATE_MS) {
		probe_note_starved(ctx);
		if (!peer->prober.is_silent)
			peer->route.waits_since = ctx->out->now;
		direction_test_abort(ctx, peer);
	} else if (peer->route.n_waiting &&
		   route_ms_since(ctx, peer->route.waits_since) >= SILENT_MS) {
		peer->prober.is_silent = true;
		direction_test_advance(ctx, peer, ends);
	}
}

void probe_run(struct route_ctx *ctx, struct peer *peer, const struct path_ends *ends)
{
	bool hurries = probe_is_hurried(ctx, peer) && !probe_is_starved(ctx);
	bool is_for_doubt = hurries && doubt_is_pursued(ctx, peer);

	watch_silence(ctx, peer, ends);
	punch_advance(ctx, peer);
	if (is_in_trouble(ctx, peer) && !probe_is_starved(ctx))
		probe_compare(ctx, peer);
	/* Until the kernel has switched paths, a route probe would only test the old path. */
	if ((peer->trial != TRIAL_AWAITS_ANSWER || move_is_installed(ctx, peer) || !hurries) &&
	    !punch_spares_route(ctx, peer))
		send_probes(ctx, peer, ends, SLOT_ROUTE, hurries);
	for (enum path_slot slot = SLOT_NATIVE; slot < SLOTS; slot++) {
		uint8_t ttl = punch_opening_ttl(ctx, peer, slot);

		if (!peer->paths[slot].kind)
			continue;
		if (ttl) {
			send_on_path(ctx, ends, &peer->paths[slot], true,
				     (struct datagram){ DATAGRAM_BEACON, .ttl = ttl });
		} else if (is_of_interest(ctx, peer, slot)) {
			send_probes(ctx, peer, ends, slot, hurries && peer_follows_us(ctx, peer));
		} else {
			history_restart(&peer->paths[slot].history);
			probe_forget(peer, slot);
		}
	}
	relay_advance(ctx, peer, ends);
	probe_tcp_run(ctx, peer, ends);
	verdict_update(ctx, peer, ends->member);
	if (hurries && !instant_after(peer->prober.paid_at, route_in_ms(ctx, DEBT_MAX_MS)))
		peer->prober.paid_at =
			instant_add_ms(instant_max(peer->prober.paid_at, ctx->out->now), TIRED_MS);
	if (is_for_doubt)
		doubt_pay_round(ctx, peer);
	peer->prober.round_at = ctx->out->now;
	peer->prober.due = route_in_ms(ctx, pause_ms(ctx, peer));
}

/* ---- handling the answers to our probes */

/* Marks earlier probes as lost, now that a later one has been answered. They stay in the list for a
 * while, so that a late answer can still correct the round-trip time. Only an answer on the route
 * can show that a route probe was lost, because WireGuard's queue may delay the route without
 * delaying the other probes. */
static void find_losses(struct route_ctx *ctx, struct peer *peer, struct sent_probe answered,
			uint32_t missing)
{
	struct prober *prober = &peer->prober;
	int64_t rtt_ms = route_ms_since(ctx, answered.at);

	for (size_t i = 0; i < prober->n; i++) {
		struct sent_probe *sent = &prober->unanswered[i];
		struct path_history *history = history_of(peer, sent->slot);
		int64_t own_ms = history->rtt_us / 1000, age_ms = route_ms_since(ctx, sent->at);
		uint32_t earlier = answered.probe.number - sent->probe.number;

		if (earlier < 32)
			sent->probe.is_missing = missing >> earlier & 1;
		if (sent->is_lost || earlier > INT32_MAX ||
		    (sent->slot == SLOT_ROUTE && answered.slot != SLOT_ROUTE))
			continue;
		/* After a stall the peer answers many probes at once, and those answers may arrive
		 * out of order. Being overtaken therefore does not prove that this probe is lost.
		 * We wait for the answer to a probe that was sent after the overtaking. */
		sent->overtaken_at = instant_min(sent->overtaken_at, ctx->out->now);
		if (RULE(loss_needs_new_round_trip,
			 !instant_after(answered.at, sent->overtaken_at)) ||
		    age_ms < REORDER_MS + 2 * (rtt_ms > own_ms ? rtt_ms : own_ms))
			continue;
		/* The peer reports that the probe arrived, so only its answer was lost. Answers on
		 * the route are always small. Record the loss as that of a small probe, so that it
		 * is not taken as evidence of an MTU problem. */
		if (sent->slot == SLOT_ROUTE && !sent->probe.is_missing && earlier < 32)
			sent->probe.size = DATAGRAM_SIZE_MIN;
		sent->is_lost = true;
		history_add_loss(history, sent->probe, ctx->out->now);
	}
	while (prober->n && prober->unanswered->is_lost &&
	       route_ms_since(ctx, prober->unanswered->at) > SILENT_MS)
		VEC_REMOVE(prober->unanswered, prober->n, 0);
}

/* Called when a peer starts to answer our probes again. After a long outage, we reset the
 * statistics of the route to that peer. Otherwise, the probes lost during the outage would make the
 * repaired route look lossy. If it was lossy before the outage, however, one answer is no sign of a
 * repair, and the outage counts as its latest loss. */
static void end_silence(struct route_ctx *ctx, struct peer *peer)
{
	if (peer->verdict.is_lossy)
		peer->route.outward.lost_at = ctx->out->now;
	else if (peer->verdict.unreachable ||
		 route_ms_since(ctx, peer->route.waits_since) > LONG_SILENT_MS)
		history_restart(&peer->route);
	if (peer->verdict.unreachable)
		history_doubt(&peer->route, ctx->out->now);
	peer->prober.is_silent = false;
	peer->prober.revived_at = ctx->out->now;
	peer->direction_test = (struct direction_test){ 0 };
}

static bool is_chosen(const struct route_ctx *ctx, const struct peer *peer, struct path_name name)
{
	return name.kind == PATH_KIND_RELAYED ? paths_find(ctx, peer, name) == peer->chosen
					      : name.kind == peer->paths[peer->chosen].kind;
}

static bool take_probe(struct prober *prober, uint32_t number, struct sent_probe *ret)
{
	for (size_t i = prober->n; i-- > 0;)
		if (prober->unanswered[i].probe.number == number) {
			*ret = prober->unanswered[i];
			VEC_REMOVE(prober->unanswered, prober->n, i);
			return true;
		}
	return false;
}

void probe_answered(struct route_ctx *ctx, const struct path_ends *ends,
		    const struct datagram *datagram)
{
	const struct datagram_answer *answer = &datagram->answer;
	struct peer *peer = peers_find(&ctx->peers, &ends->member->uid);
	struct sent_probe sent;
	struct path *path;

	if (!peer || !take_probe(&peer->prober, answer->number, &sent))
		return;
	history_add_rtt(history_of(peer, sent.slot), datagram->received_us - answer->stamp_us);
	if (sent.is_lost)
		return;
	path = &peer->paths[sent.slot ?: peer->chosen];
	if (sent.slot == SLOT_ROUTE && peer->prober.is_silent)
		end_silence(ctx, peer);
	/* If the path has just recovered from an outage, somebody may have repaired it. Forget that
	 * TCP or WireGuard failed on it earlier. */
	if (sent.slot != SLOT_ROUTE && path->history.n_lost_in_row >= REVIVAL_PROBES)
		path->flaw = FLAW_NONE;
	history_add_answer(history_of(peer, sent.slot), sent.probe,
			   paths_full_size(ctx, ends->member, path), ctx->out->now);
	find_losses(ctx, peer, sent, answer->missing);
	peer->disagrees = !is_chosen(ctx, peer, answer->in_use);
	move_after_answer(ctx, peer, sent.slot);
	verdict_update(ctx, peer, ends->member);
	plan_round(ctx, peer);
}

/* ---- answering the peer's probes */

/* Records that a probe has arrived. Returns false if it is out of order or a replay. */
static bool note_arrival(struct channel *channel, uint32_t number, uint32_t *ret_missing)
{
	uint32_t ahead = channel->has_probe ? number - channel->newest_probe : 1, behind = -ahead;

	if (behind <= INT32_MAX) {
		if (behind < 32)
			channel->missing &= ~(1U << behind);
		*ret_missing = behind < 32 ? channel->missing >> behind : 0;
		return false;
	}
	channel->missing = ahead < 32 ? channel->missing << ahead | ((1U << ahead) - 2) : ~1U;
	channel->newest_probe = number;
	channel->has_probe = true;
	*ret_missing = channel->missing;
	return true;
}

static void follow_probe(struct route_ctx *ctx, struct peer *peer, const struct datagram *datagram)
{
	const struct datagram_probe *probe = &datagram->probe;
	enum path_slot slot = paths_find(ctx, peer, probe->path);
	struct ip source = endpoint_ip(&datagram->remote);

	if (slot == SLOT_DIRECT && datagram->via == VIA_BARE &&
	    !prefix_has(ctx->settings->range, ip_to4(&source)))
		slot = paths_learn_endpoint(ctx, peer, datagram->remote) ?: slot;
	peer->prober.peer_loss_percent = probe->loss_percent;
	if (probe->doubts_tcp && peer_follows_us(ctx, peer) && !peer->tcp.number)
		peer->tcp.due = instant_min(peer->tcp.due, route_in_ms(ctx, CALM_MS));
	if (probe->needs_direct)
		peer->needed_until = route_in_ms(ctx, 2 * CALM_MS);
	if (probe->doubts_tcp || probe->needs_direct)
		peers_wake(ctx, &peer->uid);
	if (probe->punches)
		punch_join(ctx, peer);
	if (probe->in_doubt && route_is_past(ctx, peer->prober.hurries_until) &&
	    doubt_share(ctx, peer))
		probe_hurry(ctx, peer, 3 * HURRIED_MS);
	if (peer_follows_us(ctx, peer))
		return;
	if (slot >= SLOT_RELAY)
		probe_compare(ctx, peer);
	if (slot && probe->is_chosen)
		move_to_slot(ctx, peer, slot);
}

/* Answers a probe by the path on which it arrived. Only one node of the pair measures the candidate
 * paths, so those answers are as large as the probe, to test the MTU in both directions. Both nodes
 * probe the route, so answers on it are small. */
void probe_received(struct route_ctx *ctx, const struct path_ends *ends,
		    const struct datagram *datagram)
{
	const struct datagram_probe *probe = &datagram->probe;
	const struct uid *uid = &ends->member->uid;
	struct datagram_answer answer = { probe->number, probe->stamp_us,
					  .in_use.kind = PATH_KIND_DIRECT };
	bool is_newest = note_arrival(channel_to(ctx, ends), probe->number, &answer.missing);
	struct peer *peer = probe->in_doubt ? peers_sample(ctx, uid, 0)
					    : peers_find(&ctx->peers, uid);
	struct path back = { probe->path.kind, .vtep = members_vtep(ends->member),
			     .wg = datagram->remote };

	if (!back.kind)
		direction_test_heard(ctx, uid);
	if (probe->rouses && is_newest)
		rest_peer_is_asked(ctx);
	if (peer && GUARD(probe_is_newest, is_newest))
		follow_probe(ctx, peer, datagram);
	if (peer)
		answer.in_use = paths_name(ctx, &peer->paths[peer->chosen]);
	if (back.kind == PATH_KIND_NATIVE || back.kind == PATH_KIND_RELAYED) {
		if (!peer || !paths_find(ctx, peer, probe->path))
			return;
		back = peer->paths[paths_find(ctx, peer, probe->path)];
	}
	send_on_path(ctx, ends, &back, datagram->via == VIA_BARE,
		     (struct datagram){ DATAGRAM_ANSWER, .answer = answer,
					.size = back.kind ? datagram->size : 0 });
}
