/* SPDX-License-Identifier: Apache-2.0 */
#include "core/route/direct.h"

#include <stdlib.h>

#include "base/vec.h"
#include "core/node/node.h"
#include "core/route/probe_packet.h"

enum {
	ROUNDS_AT_ONCE = 32, /* their answers must fit into the socket */
	FALLS_MAX = 8,       /* then a try waits 43 min */
};

void direct_done(struct direct *direct)
{
	free(direct->peers);
	free(direct->found);
}

void direct_start(struct core *core, const struct start *start)
{
	struct direct *direct = &core->direct;

	for (size_t i = 0, cap = 0; i < start->n_routes; i++) {
		if (!start->routes[i].direct)
			continue;
		*VEC_PUSH(direct->found, direct->n_found, cap) = start->routes[i].dst.ip;
	}
	direct->accepts = core->settings.direct || direct->n_found > 0;
	direct->closes = direct->accepts && !core->settings.direct
				 ? instant_add_ms(core->out.now, DIRECT_CLOSING_MS)
				 : instant_never();
	direct->due = direct->closes;
}

void direct_underlay_changed(struct core *core)
{
	for (size_t i = 0; core->direct.accepts && i < core->members.n; i++) {
		const struct member *member = core->members.slots[i];
		struct member_body body;

		gossip_body(core, member, &body);
		direct_follow_record(core, &member->uid, &body);
		forward_member_changed(core, &member->uid);
	}
}

static void remove_peer(struct core *core, size_t at)
{
	struct direct *direct = &core->direct;
	struct uid uid = direct->peers[at].uid;

	VEC_REMOVE(direct->peers, direct->n, at);
	forward_member_changed(core, &uid);
}

/* By now the peers have our record, and send through the tunnel. */
static void close_link(struct core *core)
{
	while (core->direct.n > 0)
		remove_peer(core, core->direct.n - 1);
	core->direct.accepts = false;
	core->direct.closes = instant_never();
	forward_node_changed(core);
}

/* ---- rounds */

static int64_t period_ms(const struct direct *direct)
{
	return direct->n > DIRECT_PERIOD_MS / 100 ? (int64_t)direct->n * 100 : DIRECT_PERIOD_MS;
}

static void send_probe(struct core *core, const struct path_ends *ends, enum datagram_via via)
{
	path_ends_send(core, ends,
		       (struct datagram){ .type = DATAGRAM_PROBE,
					  .via = via,
					  .token = path_ends_token(core, &ends->member->uid),
					  .size = via == VIA_LINK ? ends->full
								  : DATAGRAM_SIZE_MIN });
}

static void begin_round(struct core *core, struct direct_peer *peer)
{
	struct path_ends ends;

	peer->answered[VIA_LINK] = peer->answered[VIA_TUNNEL] = false;
	peer->in_round = core->settings.direct && lanes_lane_to(core, &peer->uid) == LANE_TUNNEL &&
			 path_ends_find(core, &peer->uid, &ends);
	peer->due = instant_add_ms(core->out.now,
				   peer->in_round ? DIRECT_ROUND_MS : period_ms(&core->direct));
	if (!peer->in_round)
		return;
	send_probe(core, &ends, VIA_LINK);
	if (peer->on)
		send_probe(core, &ends, VIA_TUNNEL);
}

static void move_peer(struct core *core, struct direct_peer *peer)
{
	const char *name = gossip_row(core, &peer->uid)->name;

	peer->on = !peer->on;
	peer->n_against = 0;
	forward_member_changed(core, &peer->uid);
	if (peer->on) {
		out_trace(&core->out, TRACE_INFO,
			  "%s answers on %s without the tunnel -> direct route", name,
			  core->underlay.dev);
		return;
	}
	if (peer->n_falls < FALLS_MAX)
		peer->n_falls++;
	peer->due = instant_add_ms(core->out.now, DIRECT_PERIOD_MS << peer->n_falls);
	out_trace(
		&core->out, TRACE_WARN,
		"%s answers through the tunnel, but no longer directly on %s -> back to the tunnel",
		name, core->underlay.dev);
}

static void end_round(struct core *core, struct direct_peer *peer)
{
	bool link = peer->answered[VIA_LINK], tunnel = peer->answered[VIA_TUNNEL];

	peer->in_round = false;
	peer->n_against = (peer->on ? tunnel && !link : link) ? peer->n_against + 1 : 0;
	if (peer->n_against == 0)
		peer->due =
			instant_add_ms(core->out.now, period_ms(&core->direct) - DIRECT_ROUND_MS);
	else if (peer->n_against == DIRECT_ROUNDS)
		move_peer(core, peer);
}

void direct_run(struct core *core)
{
	struct direct *direct = &core->direct;
	unsigned n_begun = 0;

	if (!instant_reached(core->out.now, direct->due))
		return;
	if (instant_reached(core->out.now, direct->closes))
		close_link(core);
	direct->due = direct->closes;
	for (size_t i = direct->n; i-- > 0;) {
		struct direct_peer *peer = &direct->peers[i];

		if (instant_reached(core->out.now, peer->due) && !gossip_row(core, &peer->uid)) {
			remove_peer(core, i);
			continue;
		}
		if (instant_reached(core->out.now, peer->due) && peer->in_round)
			end_round(core, peer);
		if (instant_reached(core->out.now, peer->due)) {
			if (n_begun++ < ROUNDS_AT_ONCE)
				begin_round(core, peer);
			else
				peer->due = instant_add_ms(core->out.now, DIRECT_ROUND_MS);
		}
		direct->due = instant_min(direct->due, peer->due);
	}
}

/* An answer takes the way of its probe, so a round tries both directions. */
void direct_datagram(struct core *core, const struct datagram *datagram)
{
	struct direct_peer *peer = direct_find(&core->direct, &datagram->sender);
	struct datagram answer = *datagram;
	struct path_ends ends;

	if (!path_ends_of_datagram(core, datagram, &ends))
		return;
	answer.type = DATAGRAM_ANSWER;
	answer.lane = LANE_TUNNEL;
	if (datagram->type == DATAGRAM_PROBE && (peer || datagram->via == VIA_TUNNEL))
		path_ends_send(core, &ends, answer);
	else if (datagram->type == DATAGRAM_ANSWER && peer &&
		 datagram->token == path_ends_token(core, &peer->uid))
		peer->answered[datagram->via] = true;
}

/* The peers that share our link and want direct routes. */

static size_t place_of_peer(const struct direct *direct, const struct uid *uid)
{
	return VEC_LOWER_BOUND(direct->n, i, uid_cmp(&direct->peers[i].uid, uid) < 0);
}

struct direct_peer *direct_find(const struct direct *direct, const struct uid *uid)
{
	return VEC_FIND(direct->peers, direct->n, i, uid_cmp(&direct->peers[i].uid, uid));
}

struct mac direct_own_card(const struct core *core)
{
	return core->settings.direct ? core->underlay.card : (struct mac){ 0 };
}

static bool shares_link(const struct underlay *underlay, const struct member_body *body)
{
	return !mac_is_zero(&underlay->card) && !mac_is_zero(&body->card) &&
	       ip_prefix_has((struct ip_prefix){ underlay->ip, underlay->link_len },
			     &body->vtep_ip);
}

/* Else a member could name another's MAC, withdraw it, and so close the link to that one. */
static bool is_card_taken(const struct core *core, const struct mac *card)
{
	for (size_t i = 0; i < core->direct.n; i++) {
		const struct direct_peer *peer = &core->direct.peers[i];

		if (mac_eq(&peer->card, card) && members_by_uid(&core->members, &peer->uid))
			return true;
	}
	return false;
}

/* A restart must not move traffic: each move resets masqueraded connections. */
static bool was_direct(struct core *core, const struct uid *uid)
{
	struct direct *direct = &core->direct;
	bool was = false;

	for (size_t i = direct->n_found; i-- > 0;)
		if (core_owns_address(core, uid, direct->found[i])) {
			direct->found[i] = direct->found[--direct->n_found];
			was = true;
		}
	return was && core->settings.direct;
}

void direct_follow_record(struct core *core, const struct uid *uid, const struct member_body *body)
{
	struct direct *direct = &core->direct;
	struct direct_peer *peer = direct_find(direct, uid);
	size_t at = place_of_peer(direct, uid);
	bool shares = shares_link(&core->underlay, body);

	if (!direct->accepts || !core->underlay.have || uid_eq(uid, &core->settings.uid) ||
	    (peer && shares && mac_eq(&peer->card, &body->card)))
		return;
	if (!shares || is_card_taken(core, &body->card)) {
		if (peer)
			VEC_REMOVE(direct->peers, direct->n, at);
	} else if (peer) {
		peer->card = body->card;
	} else if (direct->n < DIRECT_PEERS_MAX) {
		*VEC_INSERT(direct->peers, direct->n, direct->cap, at) = (struct direct_peer){
			.uid = *uid,
			.card = body->card,
			.on = was_direct(core, uid),
			.due = instant_add_ms(core->out.now, DIRECT_ROUND_MS),
		};
		direct->due = instant_min(direct->due, direct->peers[at].due);
	}
}
