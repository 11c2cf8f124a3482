/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides which peers get pod traffic natively routed over a shared Ethernet, without the tunnel
 * (protocol.md 3.12). Many networks drop such packets, so a native route is used only after probes
 * were answered on it. While the route is native, each round also probes the tunnel. That
 * distinguishes a broken native route from a stopped agent, which answers neither probe.
 *
 *   TUNNEL --three rounds answered over the link--> NATIVE
 *          <--three rounds answered through the tunnel alone--
 */
#include "core/route/private.h"

#include <stdlib.h>

#include "base/vec.h"

enum {
	ROUNDS_AT_ONCE = 32, /* their answers must fit into the socket */
	FALLBACKS_MAX = 8,   /* limits the backoff to 43 minutes */
};

void native_routing_done(struct native_routing *native)
{
	free(native->peers);
	free(native->found);
}

void native_routing_start(struct route_ctx *ctx, const struct start *start)
{
	struct native_routing *native = &ctx->native_routing;

	for (size_t i = 0, cap = 0; i < start->n_routes; i++)
		if (start->routes[i].native)
			*VEC_PUSH(native->found, native->n_found, cap) = start->routes[i].dst.ip;
	native->accepts = ctx->settings->native_routing || native->n_found > 0;
	native->closes = native->accepts && !ctx->settings->native_routing
				 ? instant_add_ms(ctx->out->now, NATIVE_CLOSING_MS)
				 : instant_never();
	native->due = native->closes;
}

void native_routing_underlay_changed(struct route_ctx *ctx)
{
	for (size_t i = 0; ctx->native_routing.accepts && i < ctx->member->members.n; i++) {
		const struct member *member = ctx->member->members.slots[i];
		struct member_body body;

		gossip_body(ctx->member, member, &body);
		native_routing_follow_record(ctx, &member->uid, &body);
		route_member_changed(ctx, &member->uid);
	}
}

static void remove_peer(struct route_ctx *ctx, size_t at)
{
	struct native_routing *native = &ctx->native_routing;
	struct uid uid = native->peers[at].uid;

	VEC_REMOVE(native->peers, native->n, at);
	route_member_changed(ctx, &uid);
}

/* By now the peers have our record, and send through the tunnel. */
static void stop_accepting(struct route_ctx *ctx)
{
	while (ctx->native_routing.n > 0)
		remove_peer(ctx, ctx->native_routing.n - 1);
	ctx->native_routing.accepts = false;
	ctx->native_routing.closes = instant_never();
	route_node_changed(ctx);
}

/* ---- rounds */

static int64_t period_ms(const struct native_routing *native)
{
	return native->n > NATIVE_PERIOD_MS / 100 ? (int64_t)native->n * 100 : NATIVE_PERIOD_MS;
}

static void begin_round(struct route_ctx *ctx, struct native_routing_peer *peer)
{
	struct path_ends ends;

	peer->answered[VIA_LINK] = peer->answered[VIA_TUNNEL] = false;
	peer->in_round = ctx->settings->native_routing &&
			 wg_transport_to(ctx, &peer->uid) == TRANSPORT_TUNNEL &&
			 path_ends_find(ctx, &peer->uid, &ends);
	peer->due = instant_add_ms(ctx->out->now, peer->in_round ? NATIVE_ROUND_MS
								 : period_ms(&ctx->native_routing));
	if (!peer->in_round)
		return;
	path_ends_send_probe(ctx, &ends, VIA_LINK, ends.full);
	if (peer->on)
		path_ends_send_probe(ctx, &ends, VIA_TUNNEL, DATAGRAM_SIZE_MIN);
}

static void move_peer(struct route_ctx *ctx, struct native_routing_peer *peer)
{
	const char *name = ledger_member(ctx->view, &peer->uid)->name;

	peer->on = !peer->on;
	peer->n_against = 0;
	route_member_changed(ctx, &peer->uid);
	if (peer->on) {
		out_log(ctx->out, TRACE_INFO, "%s answers on %s without the tunnel -> native route",
			name, ctx->node->underlay.dev);
		return;
	}
	if (peer->n_fallbacks < FALLBACKS_MAX)
		peer->n_fallbacks++;
	peer->due = instant_add_ms(ctx->out->now, NATIVE_PERIOD_MS << peer->n_fallbacks);
	out_log(ctx->out, TRACE_WARN,
		"%s no longer answers on %s without the tunnel -> back to the tunnel", name,
		ctx->node->underlay.dev);
}

static void end_round(struct route_ctx *ctx, struct native_routing_peer *peer)
{
	bool link = peer->answered[VIA_LINK], tunnel = peer->answered[VIA_TUNNEL];

	peer->in_round = false;
	peer->n_against = (peer->on ? tunnel && !link : link) ? peer->n_against + 1 : 0;
	if (peer->n_against == 0)
		peer->due = instant_add_ms(ctx->out->now,
					   period_ms(&ctx->native_routing) - NATIVE_ROUND_MS);
	else if (peer->n_against == NATIVE_ROUNDS)
		move_peer(ctx, peer);
}

void native_routing_doubt(struct route_ctx *ctx, const struct uid *uid)
{
	struct native_routing_peer *peer = native_routing_find(&ctx->native_routing, uid);

	if (!peer || !peer->on)
		return;
	peer->n_against = NATIVE_ROUNDS - 1;
	peer->in_round = false;
	peer->due = ctx->native_routing.due = ctx->out->now;
}

void native_routing_run(struct route_ctx *ctx)
{
	struct native_routing *native = &ctx->native_routing;
	unsigned n_begun = 0;

	if (!instant_reached(ctx->out->now, native->due))
		return;
	if (instant_reached(ctx->out->now, native->closes))
		stop_accepting(ctx);
	native->due = native->closes;
	for (size_t i = native->n; i-- > 0;) {
		struct native_routing_peer *peer = &native->peers[i];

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
				peer->due = instant_add_ms(ctx->out->now, NATIVE_ROUND_MS);
		}
		native->due = instant_min(native->due, peer->due);
	}
}

/* An answer returns on the path of its probe, so one round tests both directions. */
void native_routing_datagram(struct route_ctx *ctx, const struct path_ends *ends,
			     const struct datagram *datagram)
{
	struct native_routing_peer *peer =
		native_routing_find(&ctx->native_routing, &datagram->sender);
	struct datagram answer = *datagram;

	answer.type = DATAGRAM_ANSWER;
	answer.transport = TRANSPORT_TUNNEL;
	if (datagram->type == DATAGRAM_PROBE && (peer || datagram->via == VIA_TUNNEL))
		path_ends_send(ctx, ends, answer);
	else if (datagram->type == DATAGRAM_ANSWER && peer && datagram->token == ends->token)
		peer->answered[datagram->via] = true;
}

/* ---- the table of peers that share our Ethernet and want native routes */

struct native_routing_peer *native_routing_find(const struct native_routing *native,
						const struct uid *uid)
{
	return VEC_FIND(native->peers, native->n, i, uid_cmp(&native->peers[i].uid, uid));
}

struct mac native_routing_own_nic(const struct route_ctx *ctx)
{
	return ctx->settings->native_routing ? ctx->node->underlay.nic : (struct mac){ 0 };
}

static bool shares_link(const struct underlay *underlay, const struct member_body *body)
{
	return !mac_is_zero(&underlay->nic) && !mac_is_zero(&body->nic) &&
	       ip_prefix_has((struct ip_prefix){ underlay->ip, underlay->link_len },
			     &body->vtep_ip);
}

/* Each MAC may belong to one peer only. Without this check, a member could announce another
 * member's MAC and withdraw it, and we would then drop that member's native packets. */
static bool is_nic_taken(const struct route_ctx *ctx, const struct mac *nic)
{
	for (size_t i = 0; i < ctx->native_routing.n; i++) {
		const struct native_routing_peer *peer = &ctx->native_routing.peers[i];

		if (mac_eq(&peer->nic, nic) && members_by_uid(&ctx->member->members, &peer->uid))
			return true;
	}
	return false;
}

/* A restart must not move traffic: each move resets masqueraded connections. */
static bool was_native(struct route_ctx *ctx, const struct uid *uid)
{
	struct native_routing *native = &ctx->native_routing;
	bool was = false;

	for (size_t i = native->n_found; i-- > 0;)
		if (node_owns_address(ctx->node, uid, native->found[i])) {
			native->found[i] = native->found[--native->n_found];
			was = true;
		}
	return was && ctx->settings->native_routing;
}

void native_routing_follow_record(struct route_ctx *ctx, const struct uid *uid,
				  const struct member_body *body)
{
	struct native_routing *native = &ctx->native_routing;
	struct native_routing_peer *peer = native_routing_find(native, uid);
	size_t at = VEC_LOWER_BOUND(native->n, i, uid_cmp(&native->peers[i].uid, uid) < 0);
	bool shares = shares_link(&ctx->node->underlay, body);

	if (!native->accepts || !ctx->node->underlay.have || uid_eq(uid, &ctx->settings->uid) ||
	    (peer && shares && mac_eq(&peer->nic, &body->nic)))
		return;
	if (!shares || is_nic_taken(ctx, &body->nic)) {
		if (peer)
			VEC_REMOVE(native->peers, native->n, at);
	} else if (peer) {
		peer->nic = body->nic;
	} else if (native->n < NATIVE_PEERS_MAX) {
		*VEC_INSERT(native->peers, native->n, native->cap, at) =
			(struct native_routing_peer){
				.uid = *uid,
				.nic = body->nic,
				.on = was_native(ctx, uid),
				.due = instant_add_ms(ctx->out->now, NATIVE_ROUND_MS),
			};
		native->due = instant_min(native->due, native->peers[at].due);
	}
}
