/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides by which lane each peer is reached (protocol.md 3.13). Both nodes of a pair derive the
 * wanted lane from their two records, open it, and probe it. A node answers only on the lane that
 * it wants, and keeps a lane open on which it has answered. So a move loses no packet:
 *
 *   on M --wants L--> opens L --an answer--> routes by L --an answer that names L--> closes M
 *
 *   wg.c  the table of pairs, and what other modules may ask; it calls none of these
 *   wg_peer.c  the rule, the peer's keys and the moves of one pair
 *   wg_keys.c   our own keys, their log, their rotation, and the devices
 *   wg.c       the start, the ledger's rows, the probes
 *
 * A pair in which neither node has a rule, and which uses only the tunnel, has no entry.
 */
#include "core/route/private.h"

#include <stdlib.h>

#include "base/vec.h"
#include "base/xalloc.h"

enum {
	TICK_MS = 50,
	PAIRS_PER_TICK = 32, /* their answers must fit into the socket */
	PROBE_AGAIN_MS = 500,
	PROBES_EAGER = 20, /* 55 s */
};

void lanes_done(struct lanes *lanes)
{
	free(lanes->pairs);
	free(lanes->key_sums);
	free(lanes->found);
}

/* ---- this node */

/* Prefixes around one address nest, so the widest says all. */
static struct ip_prefix trusted_around(const struct config *settings, struct ip address)
{
	struct ip_prefix widest = ip_prefix_of_host(address);

	for (size_t i = 0; i < settings->n_trusted; i++)
		if (settings->trusted[i].len < widest.len &&
		    ip_prefix_has(settings->trusted[i], &address))
			widest.len = settings->trusted[i].len;
	return widest;
}

/* Without authentication any host could switch encryption on, with keys of its choice. */
static void follow_self(struct route_ctx *ctx)
{
	bool deaf = ctx->settings->gossip_only || key_ids_have(&ctx->keys->ids, KEY_ID_NONE);
	struct lanes *lanes = &ctx->lanes;
	struct ip address = core_address(ctx->node);

	if (address.len > 0 && !ip_eq(&address, &lanes->stance.trusted.ip)) {
		lanes->stance.trusted = trusted_around(ctx->settings, address);
		pairs_review(ctx);
	}
	if (deaf != lanes->deaf)
		pairs_review(ctx);
	lanes->deaf = deaf;
}

void lanes_start(struct route_ctx *ctx, const struct start *start)
{
	struct lanes *lanes = &ctx->lanes;
	bool in_use = false;

	lanes->due = instant_never();
	lanes->stance.rule = ctx->settings->gossip_only ? ENCRYPT_OFF : ctx->settings->encrypt;
	follow_self(ctx);
	lanes->n_found = start->n_routes;
	if (start->n_routes > 0)
		lanes->found = xmemdup(start->routes, start->n_routes * sizeof(*start->routes));
	for (size_t i = 0; i < start->n_routes; i++)
		in_use |= lane_is_wg(start->routes[i].lane) || start->routes[i].wg[0] ||
			  start->routes[i].wg[1];
	lane_keys_start(ctx, in_use);
}

/* ---- the ledger's rows */

static void follow_peer(struct route_ctx *ctx, struct uid uid)
{
	const struct member *member;
	struct member_body body;

	if (ctx->lanes.stance.rule == ENCRYPT_OFF && !lanes_find(&ctx->lanes, &uid))
		return;
	member = members_by_uid(ctx->members, &uid);
	if (member)
		gossip_body(ctx->member, member, &body);
	pairs_follow(ctx, &uid, member ? &body : NULL);
}

struct owned_route {
	struct uid owner;
	const struct found_route *route;
};

static int owned_route_cmp(const void *a, const void *b)
{
	const struct owned_route *left = a, *right = b;
	int order = uid_cmp(&left->owner, &right->owner);

	return order ? order : (left->route > right->route) - (left->route < right->route);
}

/* A block may have changed hands meanwhile. Its old route says nothing about the new owner. */
static void resume_routes(struct route_ctx *ctx)
{
	const struct ledger *view = ctx->view;
	struct lanes *lanes = &ctx->lanes;
	struct owned_route *routes = xcalloc(lanes->n_found, sizeof(*routes));
	size_t n = 0;

	for (size_t i = 0; i < lanes->n_found; i++) {
		uint32_t block = (lanes->found[i].dst.ip - view->config.range.ip) / BLOCK_SIZE;

		if (block < view->n_blocks && view->blocks[block].state == BLOCK_OWNED &&
		    !uid_eq(&view->blocks[block].owner, &ctx->settings->uid) &&
		    lanes->found[i].hop ==
			    ways_hop_of(&ctx->forwarding.ways, &view->blocks[block].owner))
			routes[n++] =
				(struct owned_route){ view->blocks[block].owner, &lanes->found[i] };
	}
	qsort(routes, n, sizeof(*routes), owned_route_cmp);
	for (size_t i = 0; i < n; i++)
		pairs_resume(ctx, &routes[i].owner, routes[i].route);
	free(routes);
	free(lanes->found);
	lanes->found = NULL;
	lanes->n_found = 0;
}

/* A whole ledger is followed in order of uid, so that the tables grow at their ends. */
void lanes_view_changed(struct route_ctx *ctx)
{
	const struct ledger *view = ctx->view;
	struct lanes *lanes = &ctx->lanes;

	if (lanes->n_found > 0)
		resume_routes(ctx);
	if (lanes->view_version == 0 || lanes->view_generation != view->generation) {
		for (size_t i = 0; i < view->n_peers; i++)
			follow_peer(ctx, view->peers[view->by_uid[i]].uid);
	} else {
		for (struct ledger_walk walk = ledger_walk_after(view, lanes->view_version);
		     ledger_walk_next(view, &walk);)
			if (walk.peer)
				follow_peer(ctx, walk.peer->uid);
	}
	/* A name went to another uid. The view does not say which uid had it, but the ways knew. */
	if (lanes->n_rowless != ctx->forwarding.n_rowless)
		for (size_t i = lanes->n; i-- > 0;)
			if (!ledger_peer_by_uid(ctx->view, &lanes->pairs[i].uid))
				follow_peer(ctx, lanes->pairs[i].uid);
	lanes->n_rowless = ctx->forwarding.n_rowless;
	lanes->view_version = ctx->view->version;
	lanes->view_generation = ctx->view->generation;
}

/* ---- probes */

static enum datagram_via via_of(enum lane lane)
{
	return lane == LANE_WG ? VIA_WG : lane == LANE_DETOUR ? VIA_DETOUR : VIA_TUNNEL;
}

/* The kernel has the pair as the entry says, so that an answer can speak for it. */
static bool is_in_kernel(const struct route_ctx *ctx, const struct pair *pair)
{
	return GUARD(wg_kernel_first, pair_is_installed(ctx, pair)) &&
	       !lane_keys_unsettled(ctx, pair->wanted);
}

static void probe_pair(struct route_ctx *ctx, struct pair *pair)
{
	int64_t wait_ms = pair->n_probes < PROBES_EAGER ? PROBE_AGAIN_MS * (1 + pair->n_probes / 2)
							: lanes_patience_ms(ctx);
	struct path_ends ends;

	pair->due = instant_add_ms(ctx->out->now, wait_ms);
	if (!is_in_kernel(ctx, pair))
		return;
	if (pair->n_probes < PROBES_EAGER)
		pair->n_probes++;
	if (path_ends_find(ctx, &pair->uid, &ends))
		path_ends_send(ctx, &ends,
			       (struct datagram){ .type = DATAGRAM_PROBE,
						  .via = via_of(pair->wanted),
						  .token = pair->token,
						  .size = DATAGRAM_SIZE_MIN });
}

static void answer_probe(struct route_ctx *ctx, struct pair *pair, const struct path_ends *ends,
			 const struct datagram *probe)
{
	bool agrees = pair->heard && !pair->stale && pair->wanted != LANE_NONE &&
		      GUARD(wg_wanted_lane_only, probe->via == via_of(pair->wanted)) &&
		      is_in_kernel(ctx, pair);
	struct datagram answer = *probe;

	/* The peer's direct.c needs an answer through the tunnel whatever we want. */
	if (!agrees && (probe->via != VIA_TUNNEL || pair->lane != LANE_TUNNEL))
		return;
	answer.type = DATAGRAM_ANSWER;
	answer.lane = agrees ? pair->lane : LANE_NONE;
	path_ends_send(ctx, ends, answer);
	if (agrees)
		pair_probed(ctx, pair);
}

bool lanes_datagram(struct route_ctx *ctx, const struct datagram *datagram)
{
	struct pair *pair = lanes_find(&ctx->lanes, &datagram->sender);
	struct path_ends ends;

	if (datagram->via == VIA_ROUTE || datagram->via == VIA_LINK)
		return false;
	if (!pair || (datagram->type == DATAGRAM_ANSWER && datagram->token != pair->token))
		return datagram->via != VIA_TUNNEL;
	if (!GUARD(wg_came_by, via_of(datagram->came_by) == datagram->via) ||
	    !path_ends_of_datagram(ctx, datagram, &ends))
		return true;
	if (datagram->type == DATAGRAM_PROBE)
		answer_probe(ctx, pair, &ends, datagram);
	else if (datagram->type == DATAGRAM_ANSWER && !pair->stale &&
		 datagram->via == via_of(pair->wanted))
		pair_answered(ctx, pair, datagram->lane);
	return true;
}

static void visit_pair(struct route_ctx *ctx, struct uid uid)
{
	struct pair *pair;

	follow_peer(ctx, uid);
	pair = lanes_find(&ctx->lanes, &uid);
	if (pair && pair_needs_answer(pair) && instant_reached(ctx->out->now, pair->due))
		probe_pair(ctx, pair);
}

/* A tick compares one time for each pair, and does more for a few. A settled table has no tick. */
static void run_tick(struct route_ctx *ctx)
{
	struct lanes *lanes = &ctx->lanes;
	struct uid due[PAIRS_PER_TICK];
	size_t n_due = 0, first = lanes->cursor;

	lanes->due = instant_never();
	lanes->rests_until = instant_add_ms(ctx->out->now, TICK_MS);
	for (size_t i = 0; i < lanes->n && n_due < PAIRS_PER_TICK; i++) {
		size_t at = (first + i) % lanes->n;
		const struct pair *pair = &lanes->pairs[at];

		lanes->cursor = at + 1;
		if (pair->stale || instant_reached(ctx->out->now, pair_deadline(pair)))
			due[n_due++] = pair->uid;
		else
			lanes->due = instant_min(lanes->due, pair_deadline(pair));
	}
	for (size_t i = 0; i < n_due; i++)
		visit_pair(ctx, due[i]);
	if (n_due > 0)
		lanes->due = ctx->out->now;
}

void lanes_run(struct route_ctx *ctx)
{
	struct lanes *lanes = &ctx->lanes;

	follow_self(ctx);
	if (instant_reached(ctx->out->now, instant_max(lanes->due, lanes->rests_until)))
		run_tick(ctx);
	lane_keys_run(ctx);
}

struct instant lanes_deadline(const struct lanes *lanes)
{
	return instant_min(lanes->keys_due, instant_max(lanes->due, lanes->rests_until));
}

/* The table of pairs. It changes nothing, so every module may ask it. */

enum { PROBES_UNANSWERED = 6 }; /* they outlast one lost handshake, which costs 5 s */

size_t lanes_place_of(const struct lanes *lanes, const struct uid *uid)
{
	return VEC_LOWER_BOUND(lanes->n, i, uid_cmp(&lanes->pairs[i].uid, uid) < 0);
}

struct pair *lanes_find(const struct lanes *lanes, const struct uid *uid)
{
	return VEC_FIND(lanes->pairs, lanes->n, i, uid_cmp(&lanes->pairs[i].uid, uid));
}

enum lane lanes_lane_to(const struct route_ctx *ctx, const struct uid *uid)
{
	const struct pair *pair = lanes_find(&ctx->lanes, uid);

	return pair ? pair->lane : LANE_TUNNEL;
}

unsigned pair_open_lanes(const struct pair *pair)
{
	return pair->used | lane_bit(pair->lane) | lane_bit(pair->wanted);
}

bool pair_is_encrypted(const struct pair *pair)
{
	return lane_is_wg(pair->lane) && !(pair_open_lanes(pair) & lane_bit(LANE_TUNNEL));
}

bool pair_is_installed(const struct route_ctx *ctx, const struct pair *pair)
{
	const uint32_t *refused = ctx->node->kernel.refused_hops;

	for (size_t i = 0; i < REFUSED_HOPS_MAX && refused[i]; i++)
		if (refused[i] == ways_hop_of(&ctx->forwarding.ways, &pair->uid))
			return false;
	return ctx->node->kernel.serial >= pair->serial;
}

struct way_lane pair_way(const struct pair *pair)
{
	struct way_lane way = { 0 };

	if (!pair)
		return way;
	way.lane = pair->lane;
	way.sealed = !(pair_open_lanes(pair) & lane_bit(LANE_TUNNEL));
	way.standby = pair->wanted == LANE_TUNNEL && pair->lane != LANE_TUNNEL;
	for (size_t i = 0; i < WG_DEVICES; i++)
		if (pair_open_lanes(pair) & lane_bit(lane_of_device(i)))
			way.wg[i] = pair->keys[i].peer;
	return way;
}

struct instant pair_deadline(const struct pair *pair)
{
	return instant_min(pair->due, instant_min(pair->closes, pair->seals));
}

int64_t lanes_patience_ms(const struct route_ctx *ctx)
{
	return 30000 + 10 * (int64_t)ctx->view->n_peers;
}

uint32_t lanes_device_mtu(const struct route_ctx *ctx)
{
	const struct underlay *underlay = &ctx->node->underlay;
	uint32_t mtu = core_lane_mtu(underlay->mtu, underlay->ip.len, LANE_WG);
	bool has_ipv6 = ctx->settings->ipv6 && core_pod_mtu(underlay) >= IP6_MTU_MIN;

	/* Below its minimum a link loses IPv6. Rather the outer packets are fragmented. */
	return has_ipv6 && mtu < IP6_MTU_MIN ? IP6_MTU_MIN : mtu;
}

uint32_t lanes_pod_mtu(const struct route_ctx *ctx)
{
	return ctx->lanes.devices[0].wanted ? lanes_device_mtu(ctx)
					    : core_pod_mtu(&ctx->node->underlay);
}

const char *lanes_no_wg(const struct route_ctx *ctx)
{
	return ctx->lanes.trouble && uid_is_zero(&ctx->lanes.keys.uid)
		       ? "WireGuard's keys cannot be stored in /run/weft: make room in /run"
		       : ctx->node->kernel.no_wg;
}

bool lanes_cut_off(const struct lanes *lanes)
{
	return !lanes->shown && lanes->stance.rule == ENCRYPT_ALL;
}

struct member_wg lanes_own_part(const struct lanes *lanes)
{
	struct member_wg part = { .rule = lanes->stance.rule,
				  .trouble = lanes->trouble,
				  .detour = lanes->shown && lanes->keys.leaving };

	if (part.rule == ENCRYPT_UNTRUSTED)
		part.trusted_len = lanes->stance.trusted.len;
	for (size_t i = 0; lanes->shown && i < WG_DEVICES; i++)
		part.keys[i] = lanes->devices[i].claim;
	return part;
}

/* It names no cluster: a newcomer has its keys before it has one. */
void lanes_key_statement(const struct uid *uid, struct statement *ret)
{
	statement_begin(ret, "weft wireguard 1", &(struct uuid){ 0 });
	statement_add_bytes(ret, uid->b, sizeof(uid->b));
}

bool lanes_rotation_awaits(const struct lanes *lanes, const struct pair *pair)
{
	if (lanes->keys.leaving)
		return pair_open_lanes(pair) & lane_bit(LANE_WG);
	return lanes->keys.returning && pair_open_lanes(pair) & lane_bit(LANE_DETOUR);
}

/* ---- for people */

static enum lane_hitch hitch_of(const struct lanes *lanes, const struct pair *pair)
{
	if (!pair->heard)
		return HITCH_UNHEARD;
	if (pair->rule != PAIR_PLAIN && !lane_is_wg(pair->wanted)) {
		if (lanes->trouble)
			return HITCH_OWN_TROUBLE;
		if (pair->trouble)
			return HITCH_PEER_TROUBLE;
		if (pair->false_key)
			return HITCH_FALSE_KEY;
		return lanes->shown ? HITCH_NO_KEY : HITCH_MOVING;
	}
	if (pair->forsaken)
		return HITCH_NO_ANSWER;
	if (pair_open_lanes(pair) == lane_bit(pair->wanted) && !pair->rekeyed)
		return HITCH_NONE;
	return pair->n_probes > PROBES_UNANSWERED ? HITCH_NO_ANSWER : HITCH_MOVING;
}

static struct lane_facts facts_of(const struct lanes *lanes, const struct pair *pair)
{
	return (struct lane_facts){
		.lane = pair->lane,
		.wanted = pair->wanted,
		.sealed = !(pair_open_lanes(pair) & lane_bit(LANE_TUNNEL)),
		.rule = pair->rule,
		.by = pair->by,
		.by_peer = pair->by_peer,
		.forsaken = pair->forsaken,
		.hitch = hitch_of(lanes, pair),
		.trouble = pair->trouble,
		.pk = pair->keys[0].peer.pk,
	};
}

void lanes_facts(const struct route_ctx *ctx, const struct uid *uid, struct lane_facts *ret)
{
	const struct pair *pair = lanes_find(&ctx->lanes, uid);

	*ret = pair ? facts_of(&ctx->lanes, pair) : (struct lane_facts){ 0 };
	if (!pair || pair_is_installed(ctx, pair))
		return;
	/* The seal is in the table. */
	if (ctx->node->kernel.no_table[0] && ctx->node->kernel.serial < pair->seal_serial)
		ret->sealed = false;
	if ((ctx->node->kernel.no_table[0] || ctx->node->kernel.failed) &&
	    (ret->hitch == HITCH_MOVING || ret->hitch == HITCH_NO_ANSWER ||
	     (ret->hitch == HITCH_NONE && ret->sealed != pair_way(pair).sealed)))
		ret->hitch = HITCH_OWN_KERNEL;
}

void lanes_self(const struct route_ctx *ctx, struct lane_self *ret)
{
	const struct lanes *lanes = &ctx->lanes;

	*ret = (struct lane_self){ .takes_part = lanes->devices[0].wanted };
	if (lanes->shown)
		ret->pk = lanes->devices[0].pk;
	if (lanes->keys.leaving || lanes->keys.returning)
		ret->rotation = lanes->keys.leaving ? ROTATION_LEAVING : ROTATION_RETURNING;
	for (size_t i = 0; ret->rotation && i < lanes->n; i++)
		ret->n_awaited += lanes_rotation_awaits(lanes, &lanes->pairs[i]);
}
