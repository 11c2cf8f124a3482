/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds and sets up a relay for a pair whose path is failing (protocol.md 3.15). This only adds a
 * candidate path, which is used if its probes do better than those of the current path. The relay's
 * agent forwards three datagrams:
 *
 * ASK goes to the peer, provided that the relay's own links are good enough.
 *
 * OFFER is the peer's reply. A stopped agent sends none, and a stalled agent answers its queued
 * probes first, so neither causes needless relaying.
 *
 * INSTALL goes to the peer. From then on the relay forwards the pair's traffic, and both ends
 * accept it.
 *
 * Each datagram has an end-to-end MAC, so a node trusts a relay only if its peer has agreed to it.
 *
 * One node of each pair chooses the path, and the other follows. The "spare" is a relayed path that
 * is set up but not in use.
 */
#include "core/route/private.h"

#include "base/siphash.h"

enum {
	ASKS_URGENT = 3, /* the number of relays to ask at once when the path is completely down */
	SCANNED_MAX = 256,
	/* Relay messages share the probes' sequence numbers. To limit replays, a message is ignored
	 * once this many later probes have been sent. */
	AGE_MAX = 256,
	TRY_MS = 1500,
	/* Nodes behind NAT make poor relays, so they are asked only once an outage has lasted this
	 * long. */
	HOMES_AFTER_MS = 2000,
	PUBLIC_AGAIN_MS = 120000, /* after a public relay has proved worse than one at home */
	CUT_PROBES = 32,
	HOSTS_APART_MS = 15000,
	HOSTS_AGAIN_MS = 60000,
};

/* We must reach the relay directly, because relaying through a relayed link could form a loop. An
 * unencrypted pair's packets go to the relay over VXLAN, so such a pair also cannot use a relay
 * that we reach over WireGuard. */
bool relay_fits(const struct route_ctx *ctx, const struct uid *peer, const struct uid *relay)
{
	const struct member *member = members_by_uid(&ctx->member->members, relay);
	const struct member *end = members_by_uid(&ctx->member->members, peer);

	if (!ctx->settings->uses_relays || (end && !end->uses_relays) ||
	    (member && !member->is_relay))
		return false;
	if (!ledger_member(ctx->view, relay) || uid_eq(relay, peer) ||
	    uid_eq(relay, &ctx->settings->uid))
		return false;
	return GUARD(relay_not_in_cycle, !peer_is_relayed(peers_find(&ctx->peers, relay))) &&
	       (wg_is_used(ctx, peer) || !wg_is_used(ctx, relay));
}

static uint64_t proof_of(const uint8_t key[static 16], uint32_t relay_ip,
			 struct datagram_relay message)
{
	struct siphash hash;

	siphash_init(&hash, key);
	siphash_u64(&hash, message.step);
	siphash_u64(&hash, (uint64_t)relay_ip << 32 | message.number);
	return siphash_final(&hash);
}

static void send_through(struct route_ctx *ctx, const struct path_ends *peer,
			 const struct uid *relay, struct datagram_relay message)
{
	struct path_ends ends;

	if (!path_ends_find(ctx, relay, &ends))
		return;
	message.far_end = path_ends_block_of(ctx, peer->peer_ip);
	message.proof = proof_of(channel_to(ctx, peer)->send_key, ends.peer_ip, message);
	channel_send(ctx, &ends, (struct datagram){ DATAGRAM_RELAY, .relay = message });
}

/* ---- searching for a relay */

static unsigned loss_of(const struct route_ctx *ctx, const struct path *path)
{
	if (!path->kind || history_is_overdue(&path->history, ctx->out->now))
		return HISTORY_ALL;
	return history_loss(&path->history).measured;
}

/* Whether we can stop looking for another relay. A new spare is probed for a trial period (TRY_MS),
 * and must then have little loss and no flaw. We overlook a flaw if the chosen path has one too:
 * the cause then lies elsewhere, and a third path would not help. */
static bool is_spare_good_enough(const struct route_ctx *ctx, const struct peer *peer)
{
	const struct path *spare = &peer->paths[paths_spare_slot(peer)];
	bool has_own_flaw = spare->flaw && !peer->paths[peer->chosen].flaw;

	if (spare->kind && route_ms_since(ctx, spare->added_at) < TRY_MS)
		return true;
	return loss_of(ctx, spare) < PROBE_TROUBLE && !has_own_flaw;
}

/* Returns the loss that a new relay could avoid, or 0. The loss must show on the chosen path as
 * well as on the route: if another program's route is diverting the traffic, no relay would
 * help. */
static unsigned curable_loss(const struct route_ctx *ctx, const struct peer *peer)
{
	const struct path *chosen = &peer->paths[peer->chosen];
	unsigned of_route = move_route_loss(ctx, peer), loss = loss_of(ctx, chosen);
	bool direct_is_flawed_too = peer_is_relayed(peer) && peer->paths[SLOT_DIRECT].flaw;

	/* If the peer chooses the path, we cannot set up a relay ourselves. When the route is dead
	 * we send ASK anyway, which prompts the peer to probe its paths at once. */
	if (!peer_follows_us(ctx, peer))
		return of_route == HISTORY_ALL && peer->route.n_waiting > 2 ? HISTORY_ALL : 0;
	if (is_spare_good_enough(ctx, peer))
		return 0;
	if (!chosen->kind || (chosen->flaw && !direct_is_flawed_too))
		return HISTORY_ALL;
	if (!peer->disagrees && of_route < loss)
		loss = of_route;
	return loss >= rest_bearable_loss(ctx, peer) ? loss : 0;
}

bool relay_is_at_home(const struct route_ctx *ctx, const struct path *path)
{
	const struct member *relay = members_by_uid(&ctx->member->members, &path->relay);

	return path->kind == PATH_KIND_RELAYED && relay && relay->behind_nat;
}

/* Whether to look for a public relay, although the one in somebody's home works. */
static bool wants_public_relay(const struct route_ctx *ctx, const struct peer *peer)
{
	return peer_follows_us(ctx, peer) && relay_is_at_home(ctx, &peer->paths[peer->chosen]) &&
	       route_is_past(ctx, peer->public_relay_at);
}

bool relay_loses_tcp(const struct route_ctx *ctx, const struct uid *relay)
{
	const struct peer *leg = peers_find(&ctx->peers, relay);

	return leg && leg->tcp.is_lost;
}

/* Returns true if we should ask this node to be the relay. We do so even if our own link to it is
 * relayed, because the request makes it try to restore the direct link. */
static bool is_worth_asking(const struct route_ctx *ctx, const struct peer *peer,
			    const struct member *relay)
{
	const struct peer *leg = peers_find(&ctx->peers, &relay->uid);
	bool has_waited = peer->route.n_waiting &&
			  route_ms_since(ctx, peer->route.waits_since) >= HOMES_AFTER_MS;

	if (!relay->is_relay || relay->suspicion || leg == peer ||
	    paths_find_relay(peer, &relay->uid) || uid_eq(&relay->uid, &ctx->settings->uid) ||
	    relay_loses_tcp(ctx, &relay->uid))
		return false;
	if (relay->behind_nat &&
	    (!has_waited || !leg || !leg->route.has_answered || peer_is_relayed(leg)))
		return false;
	return !leg || !leg->prober.is_silent;
}

/* Asks other nodes to act as a relay. When the path is down, speed matters, so we ask several at
 * once and take the first offer. That favours nearby nodes. If the path is only lossy, we ask one
 * node per round of probes, so that a distant node with better links gets a chance too.
 *
 * Each pair starts at a random node, which spreads the load, and then asks the nodes in turn. A new
 * random choice in each round could keep missing the only node that can help. */
static void search_relay(struct route_ctx *ctx, struct peer *peer, const struct path_ends *ends)
{
	const struct members *members = &ctx->member->members;
	unsigned loss = curable_loss(ctx, peer);
	struct datagram_relay ask = { RELAY_ASK, .number = peer->prober.number,
				      .loss_percent = (uint8_t)(loss / 10) };
	int n_left = loss == HISTORY_ALL && !ends->member->suspicion ? ASKS_URGENT : 1;

	if ((!loss && !wants_public_relay(ctx, peer)) || !ctx->settings->uses_relays ||
	    !ends->member->uses_relays)
		return;
	if (!loss) /* a relay offers its help only if that would at least halve the loss */
		ask.loss_percent = PROBE_TROUBLE / 10;
	if (peer->relay_cursor == 0)
		peer->relay_cursor = (size_t)prng_below(&ctx->node->prng, members->n);
	for (size_t i = 0; i < members->n && i < SCANNED_MAX && n_left > 0; i++) {
		const struct member *relay = members->slots[peer->relay_cursor++ % members->n];

		if (is_worth_asking(ctx, peer, relay) && (loss || !relay->behind_nat)) {
			send_through(ctx, ends, &relay->uid, ask);
			n_left--;
		}
	}
}

static void add_spare(struct route_ctx *ctx, struct peer *peer, const struct uid *relay,
		      uint16_t mtu)
{
	enum path_slot slot = paths_spare_slot(peer);

	if (paths_find_relay(peer, relay))
		return;
	paths_clear(peer, slot);
	peer->paths[slot] = (struct path){ PATH_KIND_RELAYED, *relay, .added_at = ctx->out->now };
	if (mtu >= PATH_MTU_MIN)
		peer->paths[slot].history.sizes.mtu =
			(uint16_t)paths_mtu(ctx, &peer->uid, PATH_KIND_RELAYED, mtu);
	paths_refresh(ctx, peer);
	probe_compare(ctx, peer);
}

/* Discards the current path's probe results when a relay is found, so that both are compared over
 * the same period. The relay may have become reachable only because one of the two nodes has just
 * recovered from a fault, in which case the current path works again too. */
static void retest_chosen(struct route_ctx *ctx, struct peer *peer)
{
	struct path *chosen = &peer->paths[peer->chosen];

	history_restart(&chosen->history);
	if (chosen->flaw == FLAW_NO_TCP && peer->tcp.is_lost) {
		chosen->flaw = FLAW_NONE;
		chosen->n_tcp_failures--;
		probe_tcp_restart(ctx, peer);
	}
}

/* Whether a relay request from the peer is recent, and newer than all earlier ones. A former relay
 * could otherwise replay or delay the peer's INSTALL, and we would go on accepting the pair's
 * traffic from it. */
static bool is_fresh(struct channel *channel, uint32_t number)
{
	if (channel->has_request && (int32_t)(number - channel->newest_request) <= 0)
		return false;
	if (channel->has_probe && (int32_t)(channel->newest_probe - number) >= AGE_MAX)
		return false;
	channel->has_request = true;
	channel->newest_request = number;
	return true;
}

static void receive_from_peer(struct route_ctx *ctx, struct peer *peer,
			      const struct path_ends *ends, const struct uid *relay,
			      struct datagram_relay message)
{
	if (!peer_follows_us(ctx, peer)) {
		if (message.step == RELAY_ASK && !relay_loses_tcp(ctx, relay))
			send_through(ctx, ends, relay,
				     (struct datagram_relay){ RELAY_OFFER,
							      .number = message.number });
		else if (message.step == RELAY_INSTALL &&
			 is_fresh(channel_to(ctx, ends), message.number))
			add_spare(ctx, peer, relay, message.mtu);
	} else if (message.step == RELAY_ASK && !peer->route.n_waiting &&
		   is_fresh(channel_to(ctx, ends), message.number)) {
		probe_compare(ctx, peer);
		probe_now(ctx, peer);
	} else if (message.step == RELAY_OFFER && peer->prober.number - message.number < AGE_MAX &&
		   (curable_loss(ctx, peer) || wants_public_relay(ctx, peer))) {
		if (!curable_loss(ctx, peer))
			peer->public_relay_at = route_in_ms(ctx, PUBLIC_AGAIN_MS);
		add_spare(ctx, peer, relay, message.mtu);
		retest_chosen(ctx, peer);
		probe_hurry(ctx, peer, TRY_MS);
		probe_now(ctx, peer);
	}
}

void relay_received(struct route_ctx *ctx, const struct path_ends *from,
		    struct datagram_relay message)
{
	const struct member *far = path_ends_member_of(ctx, message.far_end);
	const struct uid *relay = &from->member->uid;
	struct path_ends ends;
	struct peer *peer;

	if (!far || far == from->member || !path_ends_find(ctx, &far->uid, &ends))
		return;
	if (!message.is_passed) {
		relay_carry_pass_on(ctx, from, &ends, message);
		return;
	}
	if (RULE(relay_is_agreed, message.proof != proof_of(channel_to(ctx, &ends)->receive_key,
							    from->peer_ip, message)) ||
	    !relay_fits(ctx, &far->uid, relay))
		return;
	peer = peers_sample(ctx, &far->uid, 0);
	if (peer)
		receive_from_peer(ctx, peer, &ends, relay, message);
}

/* ---- why a pair is relayed */

void relay_heard(struct route_ctx *ctx, const struct conn *conn)
{
	struct peer *peer = conn->proxied ? NULL : peers_find(&ctx->peers, &conn->uid);

	if (peer)
		peer->host_due = route_in_ms(ctx, HOSTS_AGAIN_MS);
}

/* Works out why the pair is relayed. While the direct link is recovering, the previous reason is
 * kept. */
static enum relay_reason find_reason(const struct route_ctx *ctx, const struct peer *peer)
{
	const struct path *direct = &peer->paths[SLOT_DIRECT];
	bool is_cut = direct->history.n_lost_in_row >= CUT_PROBES;

	if (!peer_is_relayed(peer) || !peer_follows_us(ctx, peer) ||
	    paths_are_apart(ctx, &peer->uid) || peer->tcp.is_lost || direct->flaw == FLAW_SILENT)
		return RELAY_REASON_NONE;
	if (direct->flaw && !is_cut)
		return direct->flaw == FLAW_NO_TCP ? RELAY_REASON_NO_TCP
						   : RELAY_REASON_NO_WIREGUARD;
	if (!is_cut && history_is_patchy(&direct->history))
		return RELAY_REASON_LOSS;
	if (!is_cut || !peer->reason)
		return peer->reason ?: RELAY_REASON_CUT;
	return route_ms_since(ctx, peer->host_due) >= HOSTS_APART_MS ? RELAY_REASON_HOSTS_APART
								     : RELAY_REASON_CUT;
}

void relay_update_reason(struct route_ctx *ctx, struct peer *peer)
{
	enum relay_reason reason = find_reason(ctx, peer);

	if (reason == peer->reason)
		return;
	if (!peer->reason)
		peer->host_due = peer->host_dial_at = ctx->out->now;
	peer->reason = reason;
	gossip_self_changed(ctx->member);
}

/* ---- the work in each round of probes */

/* Repeats INSTALL periodically. A relay that has rebooted, or that has lost its connections to the
 * other agents, has no other way to learn about the pair. INSTALL also wakes the relay's links to
 * both nodes, so a pair that is not in use leaves a working relay alone. */
static void renew_relay(struct route_ctx *ctx, struct peer *peer, const struct path_ends *ends,
			struct path *path)
{
	bool is_due = route_is_past(ctx, path->renew_at) &&
		      (rest_is_in_use(ctx, peer) || path != &peer->paths[peer->chosen]);
	bool is_failing = history_is_overdue(&path->history, ctx->out->now) &&
			  !rest_applies(ctx, peer);

	if (!is_due && !is_failing)
		return;
	path->renew_at = route_in_ms(ctx, RELAY_CARRY_MS / 3);
	ctx->peers.n_probes++;
	send_through(ctx, ends, &path->relay,
		     (struct datagram_relay){ RELAY_INSTALL, .number = peer->prober.number++ });
}

void relay_advance(struct route_ctx *ctx, struct peer *peer, const struct path_ends *ends)
{
	enum path_slot spare = paths_spare_slot(peer);
	bool is_useless = peer_follows_us(ctx, peer) &&
			  relay_loses_tcp(ctx, &peer->paths[spare].relay);

	if (peer->paths[spare].kind &&
	    (route_is_past(ctx, peer->prober.compares_until) || is_useless)) {
		paths_clear(peer, spare);
		paths_refresh(ctx, peer);
		(void)route_next_serial(ctx);
	}
	for (enum path_slot slot = SLOT_RELAY; slot < SLOTS && peer_follows_us(ctx, peer); slot++)
		if (peer->paths[slot].kind)
			renew_relay(ctx, peer, ends, &peer->paths[slot]);
	/* Do not search while overloaded: the extra datagrams would lengthen every node's queue and
	 * prolong the overload. */
	if (!probe_is_starved(ctx))
		search_relay(ctx, peer, ends);
	relay_update_reason(ctx, peer);
	if (peer->reason && route_is_past(ctx, instant_max(peer->host_due, peer->host_dial_at))) {
		peer->host_dial_at = route_in_ms(ctx, HOSTS_AGAIN_MS);
		(void)dial_probe(ctx->member, ends->member);
	}
}

/* ---- the list of relayed peers that each node publishes in its member record */

void relay_complete_record(const struct route_ctx *ctx, struct member_body *body)
{
	struct relay_entry *entries = out_alloc(ctx->out, RELAYED_PEERS_MAX * sizeof(*entries));

	body->relays = entries;
	for (size_t i = 0; i < ctx->peers.n && body->n_relays < RELAYED_PEERS_MAX; i++) {
		const struct peer *peer = ctx->peers.items[i];

		if (peer_is_relayed(peer))
			entries[body->n_relays++] = (struct relay_entry){
				peer->block, paths_name(ctx, &peer->paths[peer->chosen]).relay,
				peer->reason
			};
	}
}

bool relay_find_entry(const struct route_ctx *ctx, const struct uid *origin, const struct uid *peer,
		      struct relay_entry *ret)
{
	const struct member *member = members_by_uid(&ctx->member->members, origin);
	struct member_body body = { 0 };
	SCOPED_ARENA(arena);

	if (member && member->has_relays)
		gossip_whole_body(ctx->member, member, &arena, &body);
	for (size_t i = 0; i < body.n_relays; i++) {
		*ret = body.relays[i];
		if (!peer ||
		    node_owns_address(ctx->node, peer, path_ends_address_of(ctx, ret->peer)))
			return path_ends_member_of(ctx, ret->relay) != NULL;
	}
	return false;
}

const char *relay_name_to(const struct route_ctx *ctx, const struct uid *uid)
{
	const struct peer *peer = peers_find(&ctx->peers, uid);

	return peer_is_relayed(peer) ? node_name_of(ctx->node, &peer->paths[peer->chosen].relay)
				     : NULL;
}
