/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides which peers get pod traffic directly over a shared Ethernet, without the tunnel
 * (protocol.md 3.12). Many networks drop such packets, so a direct route is used only after probes
 * were answered on it. While the route is direct, each round also probes the tunnel. That
 * distinguishes a broken direct path from a stopped agent, which answers neither probe.
 *
 *   TUNNEL --three rounds answered over the link--> DIRECT
 *          <--three rounds answered through the tunnel alone--
 */
#include "core/route/private.h"

#include <stdlib.h>

#include "base/vec.h"

enum {
	ROUNDS_AT_ONCE = 32, /* their answers must fit into the socket */
	FALLBACKS_MAX = 8,   /* limits the backoff to 43 minutes */
};

void direct_done(struct direct *direct)
{
	free(direct->peers);
	free(direct->found);
}

void direct_start(struct route_ctx *ctx, const struct start *start)
{
	struct direct *direct = &ctx->direct;

	for (size_t i = 0, cap = 0; i < start->n_routes; i++)
		if (start->routes[i].direct)
			*VEC_PUSH(direct->found, direct->n_found, cap) = start->routes[i].dst.ip;
	direct->accepts = ctx->settings->direct || direct->n_found > 0;
	direct->closes = direct->accepts && !ctx->settings->direct
				 ? instant_add_ms(ctx->out->now, DIRECT_CLOSING_MS)
				 : instant_never();
	direct->due = direct->closes;
}

void direct_underlay_changed(struct route_ctx *ctx)
{
	for (size_t i = 0; ctx->direct.accepts && i < ctx->members->n; i++) {
		const struct member *member = ctx->members->slots[i];
		struct member_body body;

		gossip_body(ctx->member, member, &body);
		direct_follow_record(ctx, &member->uid, &body);
		route_member_changed(ctx, &member->uid);
	}
}

static void remove_peer(struct route_ctx *ctx, size_t at)
{
	struct direct *direct = &ctx->direct;
	struct uid uid = direct->peers[at].uid;

	VEC_REMOVE(direct->peers, direct->n, at);
	route_member_changed(ctx, &uid);
}

/* By now the peers have our record, and send through the tunnel. */
static void stop_accepting(struct route_ctx *ctx)
{
	while (ctx->direct.n > 0)
		remove_peer(ctx, ctx->direct.n - 1);
	ctx->direct.accepts = false;
	ctx->direct.closes = instant_never();
	route_node_changed(ctx);
}

/* ---- rounds */

static int64_t period_ms(const struct direct *direct)
{
	return direct->n > DIRECT_PERIOD_MS / 100 ? (int64_t)direct->n * 100 : DIRECT_PERIOD_MS;
}

static void begin_round(struct route_ctx *ctx, struct direct_peer *peer)
{
	struct path_ends ends;

	peer->answered[VIA_LINK] = peer->answered[VIA_TUNNEL] = false;
	peer->in_round = ctx->settings->direct &&
			 transports_transport_to(ctx, &peer->uid) == TRANSPORT_TUNNEL &&
			 path_ends_find(ctx, &peer->uid, &ends);
	peer->due = instant_add_ms(ctx->out->now,
				   peer->in_round ? DIRECT_ROUND_MS : period_ms(&ctx->direct));
	if (!peer->in_round)
		return;
	path_send_probe(ctx, &ends, VIA_LINK, ends.full);
	if (peer->on)
		path_send_probe(ctx, &ends, VIA_TUNNEL, DATAGRAM_SIZE_MIN);
}

static void move_peer(struct route_ctx *ctx, struct direct_peer *peer)
{
	const char *name = ledger_member(ctx->view, &peer->uid)->name;

	peer->on = !peer->on;
	peer->n_against = 0;
	route_member_changed(ctx, &peer->uid);
	if (peer->on) {
		out_log(ctx->out, TRACE_INFO, "%s answers on %s without the tunnel -> direct route",
			name, ctx->node->underlay.dev);
		return;
	}
	if (peer->n_fallbacks < FALLBACKS_MAX)
		peer->n_fallbacks++;
	peer->due = instant_add_ms(ctx->out->now, DIRECT_PERIOD_MS << peer->n_fallbacks);
	out_log(ctx->out, TRACE_WARN,
		"%s answers through the tunnel, but no longer directly on %s -> back to the tunnel",
		name, ctx->node->underlay.dev);
}

static void end_round(struct route_ctx *ctx, struct direct_peer *peer)
{
	bool link = peer->answered[VIA_LINK], tunnel = peer->answered[VIA_TUNNEL];

	peer->in_round = false;
	peer->n_against = (peer->on ? tunnel && !link : link) ? peer->n_against + 1 : 0;
	if (peer->n_against == 0)
		peer->due =
			instant_add_ms(ctx->out->now, period_ms(&ctx->direct) - DIRECT_ROUND_MS);
	else if (peer->n_against == DIRECT_ROUNDS)
		move_peer(ctx, peer);
}

void direct_doubt(struct route_ctx *ctx, const struct uid *uid)
{
	struct direct_peer *peer = direct_find(&ctx->direct, uid);

	if (!peer || !peer->on)
		return;
	peer->n_against = DIRECT_ROUNDS - 1;
	peer->in_round = false;
	peer->due = ctx->direct.due = ctx->out->now;
}

void direct_run(struct route_ctx *ctx)
{
	struct direct *direct = &ctx->direct;
	unsigned n_begun = 0;

	if (!instant_reached(ctx->out->now, direct->due))
		return;
	if (instant_reached(ctx->out->now, direct->closes))
		stop_accepting(ctx);
	direct->due = direct->closes;
	for (size_t i = direct->n; i-- > 0;) {
		struct direct_peer *peer = &direct->peers[i];

		if (instant_reached(ctx->out->now, peer->due) &&
		    !ledger_member(ctx->view, &peer->uid)) {
			remove_peer(ctx, i);
			continue;
		}
		if (instant_reached(ctx->out->now, peer->due) && peer->in_round)
			end_round(ctx, peer);
		if (instant_reached(ctx->out->now, peer->due)) {
			if (n_begun++ < ROUNDS_AT_ONCE)
				begin_round(ctx, peer);
			else
				peer->due = instant_add_ms(ctx->out->now, DIRECT_ROUND_MS);
		}
		direct->due = instant_min(direct->due, peer->due);
	}
}

/* An answer returns on the path of its probe, so one round tests both directions. */
void direct_datagram(struct route_ctx *ctx, const struct path_ends *ends,
		     const struct datagram *datagram)
{
	struct direct_peer *peer = direct_find(&ctx->direct, &datagram->sender);
	struct datagram answer = *datagram;

	answer.type = DATAGRAM_ANSWER;
	answer.transport = TRANSPORT_TUNNEL;
	if (datagram->type == DATAGRAM_PROBE && (peer || datagram->via == VIA_TUNNEL))
		path_ends_send(ctx, ends, answer);
	else if (datagram->type == DATAGRAM_ANSWER && peer && datagram->token == ends->token)
		peer->answered[datagram->via] = true;
}

/* ---- the table of peers that share our Ethernet and want direct routes */

struct direct_peer *direct_find(const struct direct *direct, const struct uid *uid)
{
	return VEC_FIND(direct->peers, direct->n, i, uid_cmp(&direct->peers[i].uid, uid));
}

struct mac direct_own_nic(const struct route_ctx *ctx)
{
	return ctx->settings->direct ? ctx->node->underlay.nic : (struct mac){ 0 };
}

static bool shares_link(const struct underlay *underlay, const struct member_body *body)
{
	return !mac_is_zero(&underlay->nic) && !mac_is_zero(&body->nic) &&
	       ip_prefix_has((struct ip_prefix){ underlay->ip, underlay->link_len },
			     &body->vtep_ip);
}

/* Each MAC may belong to one peer only. Without this check, a member could announce another
 * member's MAC and withdraw it, and we would then drop that member's direct packets. */
static bool is_nic_taken(const struct route_ctx *ctx, const struct mac *nic)
{
	for (size_t i = 0; i < ctx->direct.n; i++) {
		const struct direct_peer *peer = &ctx->direct.peers[i];

		if (mac_eq(&peer->nic, nic) && members_by_uid(ctx->members, &peer->uid))
			return true;
	}
	return false;
}

/* A restart must not move traffic: each move resets masqueraded connections. */
static bool was_direct(struct route_ctx *ctx, const struct uid *uid)
{
	struct direct *direct = &ctx->direct;
	bool was = false;

	for (size_t i = direct->n_found; i-- > 0;)
		if (node_owns_address(ctx->node, uid, direct->found[i])) {
			direct->found[i] = direct->found[--direct->n_found];
			was = true;
		}
	return was && ctx->settings->direct;
}

void direct_follow_record(struct route_ctx *ctx, const struct uid *uid,
			  const struct member_body *body)
{
	struct direct *direct = &ctx->direct;
	struct direct_peer *peer = direct_find(direct, uid);
	size_t at = VEC_LOWER_BOUND(direct->n, i, uid_cmp(&direct->peers[i].uid, uid) < 0);
	bool shares = shares_link(&ctx->node->underlay, body);

	if (!direct->accepts || !ctx->node->underlay.have || uid_eq(uid, &ctx->settings->uid) ||
	    (peer && shares && mac_eq(&peer->nic, &body->nic)))
		return;
	if (!shares || is_nic_taken(ctx, &body->nic)) {
		if (peer)
			VEC_REMOVE(direct->peers, direct->n, at);
	} else if (peer) {
		peer->nic = body->nic;
	} else if (direct->n < DIRECT_PEERS_MAX) {
		*VEC_INSERT(direct->peers, direct->n, direct->cap, at) = (struct direct_peer){
			.uid = *uid,
			.nic = body->nic,
			.on = was_direct(ctx, uid),
			.due = instant_add_ms(ctx->out->now, DIRECT_ROUND_MS),
		};
		direct->due = instant_min(direct->due, direct->peers[at].due);
	}
}
