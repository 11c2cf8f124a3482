/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sends and answers the echoes by which relay.c compares paths. An echo carries the number of its
 * tick, so a late reply still counts for the right one.
 *
 * A candidate is tested by an indirect ping, as in SWIM: its agent passes the echo on. So the
 * search changes nothing in any kernel.
 */
#include "core/route/private.h"

#include "base/siphash.h"

enum {
	HEARTBEAT_MS = 2100, /* one fits between two reports of path_loss.c */
	REPLY_MS = 250,
	BACKLOG_PAUSE_MS = 3000, /* the other nodes' queues must drain too */
	CANDIDATES_PER_TICK = 4,
	LAG_MAX = 6,
	HOLD_LOSSY = 64,  /* no lossy path answers so often in a row */
	STREAK_FAST = 32, /* a longer wait uses slow ticks */
};

/* ---- nodes by their blocks */

uint16_t relay_block_of(const struct route_ctx *ctx, uint32_t overlay_ip)
{
	return (overlay_ip - ctx->settings->range.ip) / BLOCK_SIZE % BLOCKS_MAX;
}

uint32_t relay_address_of(const struct route_ctx *ctx, uint16_t block)
{
	return ctx->settings->range.ip + (uint32_t)block * BLOCK_SIZE + 1;
}

bool relay_is_own_block(const struct route_ctx *ctx, uint16_t block)
{
	return node_owns_address(ctx->node, &ctx->settings->uid, relay_address_of(ctx, block));
}

const struct member *relay_member_of(const struct route_ctx *ctx, uint16_t block)
{
	bool owned = block < ctx->view->n_blocks && ctx->view->blocks[block].state == BLOCK_OWNED;

	return owned ? members_by_uid(&ctx->member->members, &ctx->view->blocks[block].owner)
		     : NULL;
}

/* ---- sending */

/* Each path has its own token. So a relay cannot answer for the direct path, and whoever sees an
 * echo on the Internet cannot answer it from another address. */
static uint64_t token_of(const struct route_ctx *ctx, const struct uid *peer,
			 const struct datagram *echo)
{
	uint64_t input[4] = { path_ends_token(ctx, peer),
			      echo->echo == ECHO_RELAYED ? ECHO_TO_RELAY : echo->echo };

	if (mac_is_zero(&echo->vxlan_to))
		memcpy(&input[2], echo->underlay.ip, echo->underlay.ip_len);
	return siphash24(ctx->settings->term_seed, input, sizeof(input));
}

void relay_echo_send(struct route_ctx *ctx, const struct path_ends *ends, struct datagram echo)
{
	if (echo.type == DATAGRAM_ECHO)
		echo.token = token_of(ctx, &ends->member->uid, &echo);
	path_ends_send(ctx, ends, echo);
}

static struct datagram echo_of(enum echo_path path, uint32_t tick)
{
	return (struct datagram){ DATAGRAM_ECHO, .echo = (uint16_t)path, .stamp_us = tick };
}

static void send_direct(struct route_ctx *ctx, const struct path_ends *ends,
			struct endpoint seen_at, struct datagram echo)
{
	if (wg_transport_to(ctx, &ends->member->uid) != TRANSPORT_TUNNEL) {
		nat_send_to_each_endpoint(ctx, ends, seen_at, echo);
		return;
	}
	echo.underlay = endpoint_at(members_vtep(ends->member), ctx->settings->vxlan_port);
	echo.vxlan_to = uid_mac(&ends->member->uid);
	relay_echo_send(ctx, ends, echo);
}

/* A home is a poor relay. A node behind NAT is one only if we could dial it from outside. */
static void send_indirect(struct route_ctx *ctx, const struct relay_pair *pair,
			  const struct uid *relay)
{
	struct datagram echo = echo_of(ECHO_TO_RELAY, pair->tick);
	const struct conn *conn = conns_up_with(&ctx->member->conns, relay);
	struct path_ends ends;

	echo.size = pair->block;
	echo.token = token_of(ctx, &pair->uid, &echo);
	if (path_ends_find(ctx, relay, &ends) &&
	    (!ends.member->behind_nat || (conn && conn->translated)) &&
	    relay_block_of(ctx, ends.peer_ip) != pair->relay &&
	    relay_fits(ctx, &pair->uid, relay_block_of(ctx, ends.peer_ip)))
		path_ends_send(ctx, &ends, echo);
}

/* The first node that delivers an echo is the candidate until it loses one. Each pair begins at
 * another member, which spreads the load. A node behind NAT may reach few of them, so we try a
 * neighbour too. */
static void search_relay(struct route_ctx *ctx, struct relay_pair *pair)
{
	const struct member *candidate = relay_member_of(ctx, pair->candidate);
	const struct members *members = &ctx->member->members;

	if (candidate && (pair->n_asked++ < LAG_MAX || pair->indirect >> LAG_MAX & 1)) {
		send_indirect(ctx, pair, &candidate->uid);
		return;
	}
	pair->candidate = RELAY_NONE;
	pair->indirect = 0;
	for (size_t i = 0; i < CANDIDATES_PER_TICK && i < members->n; i++)
		send_indirect(ctx, pair, &members->slots[pair->cursor++ % members->n]->uid);
	if (members->n > CANDIDATES_PER_TICK && ctx->member->conns.n > 0)
		send_indirect(ctx, pair,
			      &ctx->member->conns.items[pair->tick % ctx->member->conns.n]->uid);
}

void relay_echo_tick(struct route_ctx *ctx, struct relay_pair *pair, const struct path_ends *ends,
		     bool searches)
{
	/* A machine that is off must not cost all others a search for ever. */
	enum { SUSPECT_TICKS = 8 };

	searches &= ends->member->uses_relays;
	searches &= instant_reached(ctx->out->now, ctx->relays.paused_until);
	pair->tick++;
	pair->route <<= 1;
	pair->direct <<= 1;
	pair->indirect = searches ? pair->indirect << 1 : 0;
	if (!searches)
		pair->candidate = RELAY_NONE;
	if (ends->member->suspicion && relay_is_silent(ctx, pair) && !pair->indirect &&
	    pair->tick % SUSPECT_TICKS)
		return;
	relay_echo_send(ctx, ends, echo_of(ECHO_ROUTE, pair->tick));
	if (!nat_pauses(ctx, pair, ends->member))
		send_direct(ctx, ends, pair->seen_at, echo_of(ECHO_DIRECT, pair->tick));
	if (searches)
		search_relay(ctx, pair);
}

/* ---- the heartbeat of a path that is not in doubt */

void relay_echo_path_works(struct route_ctx *ctx, struct path *path)
{
	if (!instant_is_never(path->echo_at))
		path->echo_at = instant_add_ms(ctx->out->now, HEARTBEAT_MS);
	path->echo_sent = false;
}

/* One node's echo tests both directions. In a large cluster only one of the two may know the path,
 * and an idle one is left to the ordinary probes until they are lost. */
bool relay_echo_watches(const struct route_ctx *ctx, const struct path *path,
			const struct member *peer)
{
	if (nat_separates(ctx, &peer->uid))
		return true;
	return ctx->settings->uses_relays && peer->uses_relays && ctx->member->members.n > 2 &&
	       (paths_are_sampled(ctx) ? path->busy || path->n_lost > 1
				       : relay_is_controlling(ctx, &peer->uid));
}

void relay_echo_heartbeat(struct route_ctx *ctx, struct path *path, const struct path_ends *ends)
{
	/* After our own stall the reply may still wait in the socket. */
	bool was_sent = path->echo_sent && instant_diff_ms(ctx->out->now, path->echo_at) < REPLY_MS;
	struct relay_pair *pair;

	path->echo_at = ctx->out->now;
	relay_echo_path_works(ctx, path);
	if (!relay_echo_watches(ctx, path, ends->member)) {
		path->echo_at = instant_never();
	} else if (relays_find(&ctx->relays, &path->uid)) {
		return;
	} else if (!was_sent) {
		relay_echo_send(ctx, ends, echo_of(ECHO_ROUTE, 0));
		path->echo_sent = true;
		path->echo_at = instant_add_ms(ctx->out->now, REPLY_MS + path->rtt_us / 1000);
	} else if ((pair = relay_doubt(ctx, &path->uid))) {
		pair->direct <<= 1; /* the lost heartbeat starts the search at once */
	}
}

/* ---- receiving */

static void count_direct(struct route_ctx *ctx, struct relay_pair *pair, uint32_t age)
{
	uint32_t earlier = pair->direct >> age >> 1;
	bool relayed = pair->relay != RELAY_NONE;

	if (relayed && !pair->lossy && pair->streak > 0 && !(earlier & 1) && earlier & 0xe) {
		pair->lossy = true;
		pair->hold = pair->hold > HOLD_LOSSY ? pair->hold : HOLD_LOSSY;
		gossip_self_changed(ctx->member);
	}
	pair->streak = earlier & 1 ? pair->streak + 1 : 1;
	pair->direct |= 1U << age;
	if (relayed && pair->streak < STREAK_FAST)
		pair->hurried_at = ctx->out->now;
}

static void count_route(struct route_ctx *ctx, struct relay_pair *pair, uint32_t age)
{
	pair->route |= 1U << age;
	pair->heard_at = ctx->out->now;
	if (pair->proven || !pair->via.wg.ip_len)
		return;
	pair->proven = true;
	pair->n_failed = 0;
	pair->route = UINT32_MAX;
	paths_rerouted(ctx, &pair->uid);
	native_routing_doubt(ctx, &pair->uid);
}

static void count_indirect(struct route_ctx *ctx, struct relay_pair *pair, uint16_t relay,
			   uint32_t age)
{
	if (pair->candidate == RELAY_NONE && relay != pair->relay) {
		pair->candidate = relay;
		pair->n_asked = 0;
	}
	if (pair->candidate == relay)
		pair->indirect |= 1U << age;
	pair->hurried_at = ctx->out->now;
}

static void receive_reply(struct route_ctx *ctx, const struct uid *peer,
			  const struct path_ends *from, const struct datagram *reply)
{
	struct relay_pair *pair = relays_find(&ctx->relays, peer);
	struct path *path = paths_find(&ctx->paths, peer);
	uint32_t age = pair ? pair->tick - reply->stamp_us : UINT32_MAX;

	if (reply->token != token_of(ctx, peer, reply))
		return;
	if (path && reply->echo == ECHO_ROUTE)
		relay_echo_path_works(ctx, path);
	if (reply->echo == ECHO_OBSERVE) {
		nat_observed(ctx, endpoint_at(ip_from4(reply->stamp_us), reply->size));
	} else if (age >= 32) {
		return;
	} else if (reply->echo == ECHO_RELAYED) {
		count_indirect(ctx, pair, relay_block_of(ctx, from->peer_ip), age);
	} else if (reply->echo == ECHO_ROUTE) {
		pair->lag = age < LAG_MAX ? (uint8_t)age : LAG_MAX;
		count_route(ctx, pair, age);
		pair->direct |= (uint32_t)(reply->stamp_us == 0) << age; /* a late heartbeat */
	} else if (!(pair->direct >> age & 1)) {
		ctx->relays.changed |= !endpoint_eq(&pair->answered_at, &reply->underlay);
		pair->answered_at = reply->underlay;
		if (pair->via.relayed || relay_is_silent(ctx, pair))
			nat_endpoint_answered(ctx, peer, reply->underlay);
		count_direct(ctx, pair, age);
	}
}

static void answer_echo(struct route_ctx *ctx, const struct uid *peer, const struct path_ends *from,
			const struct datagram *echo)
{
	struct relay_pair *pair = relays_find(&ctx->relays, peer);
	struct datagram reply = *echo;

	reply.type = DATAGRAM_ECHO_REPLY;
	if (echo->echo == ECHO_RELAYED) {
		if (!relay_fits(ctx, peer, relay_block_of(ctx, from->peer_ip)) ||
		    !relay_doubt(ctx, peer))
			return;
		reply.echo = ECHO_TO_RELAY;
	} else if (echo->echo == ECHO_OBSERVE) {
		struct ip source = endpoint_ip(&echo->underlay);

		reply.stamp_us = ip_to4(&source);
		reply.size = echo->underlay.port;
	} else if (pair && echo->underlay.ip_len) {
		pair->seen_at = echo->underlay;
	} else if (echo->echo == ECHO_DIRECT && !echo->underlay.ip_len) {
		/* A broken route must not look like a broken link, because no relay can fix it.
		 * The copy through the relay lets the peer's direction return without ours. */
		send_direct(ctx, from, (struct endpoint){ 0 }, reply);
		if (!pair || !pair->via.relayed)
			return;
	}
	path_ends_send(ctx, from, reply);
}

static void pass_on(struct route_ctx *ctx, const struct uid *to, const struct path_ends *from,
		    struct datagram echo)
{
	struct path_ends ends;

	echo.echo = ECHO_RELAYED;
	echo.size = relay_block_of(ctx, from->peer_ip);
	if (ctx->settings->is_relay && path_ends_find(ctx, to, &ends))
		path_ends_send(ctx, &ends, echo);
}

void relay_echo_datagram(struct route_ctx *ctx, const struct path_ends *from,
			 const struct datagram *datagram)
{
	bool indirect = datagram->echo == ECHO_TO_RELAY || datagram->echo == ECHO_RELAYED;
	const struct member *peer = indirect ? relay_member_of(ctx, datagram->size) : from->member;

	if (!peer || uid_eq(&peer->uid, &ctx->settings->uid))
		return;
	/* Replies that wait in our socket look lost. More searches would lengthen every node's
	 * queue, and the overload would outlast its cause. */
	if (datagram->backlog)
		ctx->relays.paused_until = instant_add_ms(ctx->out->now, BACKLOG_PAUSE_MS);
	if (datagram->echo == ECHO_TO_RELAY)
		pass_on(ctx, &peer->uid, from, *datagram);
	else if (datagram->type == DATAGRAM_ECHO)
		answer_echo(ctx, &peer->uid, from, datagram);
	else
		receive_reply(ctx, &peer->uid, from, datagram);
}
