/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides when a pair of nodes needs a relay, and which (protocol.md 3.15). A pair has an entry
 * only while its path is in doubt or relayed. At each tick relay_echo.c tests three paths: the
 * route that pods use, the direct path, and the path through a candidate. We move only to a path
 * that answers while the present one does not. A stopped agent answers on none, and moves nothing.
 *
 * As in ICE (RFC 8445) one node controls the pair: the one with the smaller uid. It names the relay
 * in its record, and the other node repeats that. Neither believes the relay before it has the
 * other's signed record.
 *
 *   direct --a candidate is better--> proposed --the peer's record agrees--> relayed
 *      ^-------------- both directions have returned to the direct path -------+
 */
#include "core/route/private.h"

#include <stdlib.h>

#include "base/vec.h"

enum {
	TICK_MS = 250,
	SLOW_TICK_MS = 1000,
	SILENT_MS = SLOW_TICK_MS + TICK_MS,
	HANDSHAKE_MS = 7000, /* WireGuard repeats a lost handshake after 5 s */
	PROVE_MS = 2000,     /* for a new relay to deliver an echo; doubles with each that fails */
	DIRECTION_TEST_MS = 3 * TICK_MS,
	RESTART_MS = 10000, /* a restarted agent has the records by then */

	WINS_DEAD = 3,       /* in a row */
	WINS_LOSSY = 8,      /* of the last 32 ticks */
	FLAWLESS_TICKS = 48, /* of a candidate that is to replace a lossy path */

	/* So many direct echoes in a row end the use of a relay. A pair that needs one again soon
	 * doubles the number. */
	HOLD_FIRST = 12,
	HOLD_MAX = 384,
	HOLD_FORGOTTEN_MS = 300000,
};

void relays_done(struct relays *relays)
{
	free(relays->pairs);
	free(relays->carried);
}

struct relay_pair *relays_find(const struct relays *relays, const struct uid *uid)
{
	return VEC_FIND(relays->pairs, relays->n, i, uid_cmp(&relays->pairs[i].uid, uid));
}

bool relay_is_controlling(const struct route_ctx *ctx, const struct uid *peer)
{
	return uid_cmp(&ctx->settings->uid, peer) < 0;
}

static bool is_encrypted(const struct route_ctx *ctx, const struct uid *peer)
{
	return wg_transport_to(ctx, peer) != TRANSPORT_TUNNEL;
}

static int64_t ms_since(const struct route_ctx *ctx, struct instant at)
{
	return instant_diff_ms(ctx->out->now, at);
}

bool relay_is_silent(const struct route_ctx *ctx, const struct relay_pair *pair)
{
	return ms_since(ctx, pair->heard_at) > SILENT_MS;
}

struct relay_pair *relay_doubt(struct route_ctx *ctx, const struct uid *uid)
{
	struct relays *relays = &ctx->relays;
	struct relay_pair *pair = relays_find(relays, uid);
	size_t at = VEC_LOWER_BOUND(relays->n, i, uid_cmp(&relays->pairs[i].uid, uid) < 0);

	if (pair || relays->n == RELAYED_PEERS_MAX)
		return pair;
	pair = VEC_INSERT(relays->pairs, relays->n, relays->cap, at);
	*pair = (struct relay_pair){
		.uid = *uid,
		.relay = RELAY_NONE,
		.theirs.relay = RELAY_NONE,
		.theirs_until = instant_never(),
		.candidate = RELAY_NONE,
		.route = UINT32_MAX,
		.direct = UINT32_MAX,
		.cursor = (uint32_t)path_ends_token(ctx, uid),
		.heard_at = ctx->out->now,
		.hurried_at = ctx->out->now,
		.due = ctx->out->now,
	};
	relays->due = ctx->out->now;
	return pair;
}

/* ---- the relay */

/* A mere proposal counts too. Three peers that propose each other would else keep us busy for
 * ever. */
bool relay_is_direct(const struct route_ctx *ctx, const struct uid *peer)
{
	const struct relay_pair *pair = relays_find(&ctx->relays, peer);

	return !pair || (pair->relay == RELAY_NONE &&
			 GUARD(relay_not_in_cycle, pair->theirs.relay == RELAY_NONE));
}

bool relay_fits(const struct route_ctx *ctx, const struct uid *peer, uint16_t block)
{
	const struct member *relay = relay_member_of(ctx, block);

	return relay && relay->is_relay && ctx->settings->uses_relays &&
	       !uid_eq(&relay->uid, peer) && !uid_eq(&relay->uid, &ctx->settings->uid) &&
	       relay_is_direct(ctx, &relay->uid) &&
	       (is_encrypted(ctx, peer) || !is_encrypted(ctx, &relay->uid));
}

static uint16_t doubled_hold(uint16_t hold)
{
	return hold < HOLD_MAX / 2 ? 2 * hold : HOLD_MAX;
}

static void set_relay(struct route_ctx *ctx, struct relay_pair *pair, uint16_t relay)
{
	struct path *path = paths_find(&ctx->paths, &pair->uid);

	if (pair->relay == RELAY_NONE) {
		bool again = path && path->hold &&
			     ms_since(ctx, path->relayed_at) < HOLD_FORGOTTEN_MS;

		pair->hold = again ? doubled_hold(path->hold) : HOLD_FIRST;
		pair->streak = 0;
		pair->direct_is_good = pair->lossy = false;
	} else if (!pair->proven && pair->n_failed < 6) {
		pair->n_failed++;
	}
	if (path) {
		path->hold = pair->hold;
		path->relayed_at = ctx->out->now;
	}
	pair->relay = relay;
	pair->proven = false;
	pair->candidate = RELAY_NONE;
	pair->indirect = 0;
	pair->moved_at = pair->hurried_at = ctx->out->now;
	ctx->relays.changed = true;
	gossip_self_changed(ctx->member);
}

/* Returns the history of the path that a candidate must beat. A firewall may pass our direct
 * echoes, and yet drop WireGuard. */
static uint32_t present_history(const struct route_ctx *ctx, const struct relay_pair *pair)
{
	bool is_blocked = is_encrypted(ctx, &pair->uid) &&
			  ms_since(ctx, pair->heard_at) > HANDSHAKE_MS;

	return pair->relay != RELAY_NONE || is_blocked ? pair->route : pair->direct;
}

static bool has_losses(const struct route_ctx *ctx, const struct relay_pair *pair)
{
	return ~present_history(ctx, pair) >> pair->lag & UINT16_MAX;
}

/* A lossy path often misses a few echoes in a row, so its earlier losses ask for more evidence. */
static bool is_candidate_better(const struct route_ctx *ctx, const struct relay_pair *pair)
{
	uint32_t present = present_history(ctx, pair), wins = pair->indirect & ~present;
	uint32_t since_last_reply = (present & -present) - 1;
	int n_earlier = __builtin_popcount(~(present | since_last_reply));

	/* When a link returns, the echoes that have waited for ARP all arrive at once. */
	if (!GUARD(relay_wins_take_time, pair->n_asked >= WINS_DEAD - 1))
		return false;
	return __builtin_popcount(wins & since_last_reply) >= WINS_DEAD + 2 * n_earlier ||
	       (pair->n_asked >= FLAWLESS_TICKS &&
		__builtin_popcount(wins >> pair->lag) >= WINS_LOSSY);
}

static bool is_direct_up(const struct relay_pair *pair, uint16_t streak)
{
	return pair->streak >= streak && pair->direct << (30 - pair->lag);
}

static void choose_relay(struct route_ctx *ctx, struct relay_pair *pair)
{
	int64_t patience_ms = is_encrypted(ctx, &pair->uid) ? HANDSHAKE_MS : PROVE_MS;
	bool has_relay = pair->relay != RELAY_NONE;
	/* If the direct path has fallen silent at the same tick, the relay is not the cause. */
	bool direct_wins = (pair->direct & ~pair->route) << (30 - pair->lag) != 0;
	bool fails = !pair->proven || (relay_is_silent(ctx, pair) && direct_wins);

	if (has_relay && !pair->proven &&
	    ms_since(ctx, pair->moved_at) < patience_ms << pair->n_failed)
		return;
	if (is_candidate_better(ctx, pair))
		set_relay(ctx, pair, pair->candidate);
	else if (has_relay && fails && is_direct_up(pair, WINS_DEAD))
		set_relay(ctx, pair, RELAY_NONE);
}

/* ---- the return to the direct path */

static void set_direction(struct route_ctx *ctx, struct relay_pair *pair, bool direct)
{
	pair->direct_is_good = direct;
	pair->moved_at = pair->hurried_at = ctx->out->now;
	pair->route = UINT32_MAX;
	if (!direct) {
		pair->streak = 0;
		pair->hold = doubled_hold(pair->hold);
	}
	ctx->relays.changed = true;
	if (!is_encrypted(ctx, &pair->uid))
		gossip_self_changed(ctx->member);
}

/* In clear each node moves its own direction, and the relay stays until both have left it. With
 * WireGuard the controlling node moves alone, and the peer's kernel follows its packets. */
static void choose_direction(struct route_ctx *ctx, struct relay_pair *pair)
{
	bool controls = relay_is_controlling(ctx, &pair->uid);
	bool encrypted = is_encrypted(ctx, &pair->uid);
	bool fails = encrypted ? !(pair->route & 3)
			       : __builtin_popcount(~pair->direct >> pair->lag & 0xff) >= WINS_DEAD;

	if (!pair->direct_is_good) {
		if ((controls || !encrypted) && is_direct_up(pair, pair->hold))
			set_direction(ctx, pair, true);
	} else if (ms_since(ctx, pair->moved_at) > DIRECTION_TEST_MS - TICK_MS / 2) {
		if (fails)
			set_direction(ctx, pair, false);
		else if (controls && (encrypted || GUARD(relay_left_by_both, !pair->theirs.in_use)))
			set_relay(ctx, pair, RELAY_NONE);
	}
}

/* ---- the two records */

static struct relay_entry find_entry(const struct route_ctx *ctx, struct bytes entries,
				     const struct uid *peer)
{
	struct relay_entry entry;

	for (struct reader r = reader_of(entries); relay_entry_read(&r, &entry);)
		if (!peer || node_owns_address(ctx->node, peer, relay_address_of(ctx, entry.peer)))
			return entry;
	return (struct relay_entry){ .relay = RELAY_NONE };
}

/* A restarted agent learns its relays from its peers' records, so its first record withdraws
 * none. */
void relays_follow_record(struct route_ctx *ctx, const struct uid *uid,
			  const struct member_body *body)
{
	struct relay_entry entry = find_entry(ctx, body->relays, &ctx->settings->uid);
	struct relay_pair *pair = relays_find(&ctx->relays, uid);
	bool resumes = !pair && !ctx->relays.known;

	if (uid_eq(uid, &ctx->settings->uid))
		return;
	relay_carry_follow_record(ctx, uid, body);
	ctx->relays.changed |= ctx->relays.n > 0 || entry.relay != RELAY_NONE;
	if (entry.relay != RELAY_NONE && ctx->settings->uses_relays)
		pair = relay_doubt(ctx, uid);
	if (!pair)
		return;
	pair->block = relay_block_of(ctx, body->overlay_ip);
	if (entry.relay == RELAY_NONE &&
	    !GUARD(relay_survives_restart, body->nonce == pair->nonce)) {
		pair->theirs_until =
			instant_min(pair->theirs_until, instant_add_ms(ctx->out->now, RESTART_MS));
		return;
	}
	if (entry.in_use != pair->theirs.in_use)
		pair->moved_at = ctx->out->now;
	pair->theirs = entry;
	pair->theirs_until = instant_never();
	pair->nonce = body->nonce;
	if (resumes)
		set_relay(ctx, pair, entry.relay);
}

bool relay_find_entry(const struct route_ctx *ctx, const struct uid *origin, const struct uid *peer,
		      struct relay_entry *ret)
{
	const struct member *member = members_by_uid(&ctx->member->members, origin);
	struct member_body body = { 0 };
	SCOPED_ARENA(arena);

	if (member && member->has_relays)
		gossip_whole_body(ctx->member, member, &arena, &body);
	*ret = find_entry(ctx, body.relays, peer);
	return relay_member_of(ctx, ret->relay) != NULL;
}

struct bytes relays_own_entries(const struct route_ctx *ctx)
{
	size_t size = ctx->relays.n * RELAY_ENTRY_LEN;
	struct writer w = writer_to(out_alloc(ctx->out, size + 1), size);

	for (size_t i = 0; i < ctx->relays.n; i++) {
		const struct relay_pair *pair = &ctx->relays.pairs[i];
		bool in_use = !pair->direct_is_good || is_encrypted(ctx, &pair->uid);

		if (pair->relay != RELAY_NONE)
			relay_entry_write(&w, (struct relay_entry){ pair->block, pair->relay,
								    in_use, pair->lossy });
	}
	return writer_bytes(&w);
}

/* ---- the kernel */

static void log_move(struct route_ctx *ctx, const struct relay_pair *pair)
{
	const char *peer = node_name_of(ctx->node, &pair->uid);

	if (!pair->via.relayed)
		out_event(ctx->out, TRACE_INFO, "%s is no longer relayed", peer);
	else
		out_event(ctx->out, nat_separates(ctx, &pair->uid) ? TRACE_INFO : TRACE_WARN,
			  "the direct path to %s fails -> relayed through %s", peer,
			  relay_name_to(ctx, &pair->uid));
}

static void install_pair(struct route_ctx *ctx, struct relay_pair *pair)
{
	uint16_t named = relay_is_controlling(ctx, &pair->uid) ? pair->relay : pair->theirs.relay;
	const struct member *relay = relay_member_of(ctx, named);
	struct want_via was = pair->via;

	if ((relay || ctx->relays.known) && !relay_fits(ctx, &pair->uid, named))
		named = RELAY_NONE;
	if (named != pair->relay)
		set_relay(ctx, pair, named);
	pair->via = (struct want_via){ 0 };
	if (relay && named != RELAY_NONE && GUARD(relay_is_agreed, named == pair->theirs.relay)) {
		pair->via.relayed = !pair->direct_is_good;
		pair->via.wg = endpoint_at(ip_from4(relay_address_of(ctx, named)),
					   relay_port_of(pair->block));
		if (!is_encrypted(ctx, &relay->uid))
			pair->via.relay = members_vtep(relay);
	}
	route_member_changed(ctx, &pair->uid);
	if (was.relayed != pair->via.relayed ||
	    (was.relayed && !endpoint_eq(&was.wg, &pair->via.wg)))
		log_move(ctx, pair);
}

struct want_via relay_via(const struct route_ctx *ctx, const struct uid *uid)
{
	const struct relay_pair *pair = relays_find(&ctx->relays, uid);
	const struct member *member = members_by_uid(&ctx->member->members, uid);
	struct want_via via = pair ? pair->via : (struct want_via){ 0 };

	via.roams = member && member->behind_nat;
	if (!via.relayed)
		via.wg = nat_separates(ctx, uid) ? nat_endpoint_of(ctx, uid)
						 : (struct endpoint){ 0 };
	return via;
}

uint32_t relay_mtu(const struct route_ctx *ctx, const struct uid *uid, uint32_t mtu)
{
	const struct relay_pair *pair = relays_find(&ctx->relays, uid);

	if (!pair || !pair->via.wg.ip_len || !is_encrypted(ctx, uid))
		return mtu;
	if (mtu > wg_device_mtu(ctx))
		mtu = wg_device_mtu(ctx);
	return node_transport_mtu(mtu, 4, TRANSPORT_WG) / 16 * 16;
}

const char *relay_name_to(const struct route_ctx *ctx, const struct uid *uid)
{
	const struct relay_pair *pair = relays_find(&ctx->relays, uid);

	return pair && pair->via.relayed && relay_member_of(ctx, pair->relay)
		       ? node_name_of(ctx->node, &ctx->view->blocks[pair->relay].owner)
		       : NULL;
}

/* WireGuard answers to the source of the last packet. Packets that are still on the old path would
 * pull both kernels back to it, so the controlling node drops them. A dead path needs no such
 * filter, and its private address may be another peer's too. */
void relays_export(struct route_ctx *ctx, struct want_relays *ret)
{
	struct endpoint *ignored = out_alloc(ctx->out, (ctx->relays.n + 1) * sizeof(*ignored));

	*ret = (struct want_relays){ ctx->relays.known, ctx->relays.notes_flows,
				     .ignored = ignored };
	for (size_t i = 0; i < ctx->relays.n; i++) {
		const struct relay_pair *pair = &ctx->relays.pairs[i];
		struct endpoint old = pair->via.relayed ? pair->answered_at : pair->via.wg;

		if (pair->via.wg.ip_len && relay_is_controlling(ctx, &pair->uid) &&
		    is_encrypted(ctx, &pair->uid))
			ignored[ret->n_ignored++] = old;
	}
	relay_carry_export(ctx, ret);
}

/* ---- ticks */

/* All pairs tick together, so that one record has all their changes. An agent that is
 * short of CPU must not add to its load. */
static struct instant next_tick(const struct route_ctx *ctx, const struct relay_pair *pair)
{
	bool hurries = ms_since(ctx, pair->hurried_at) < PROVE_MS ||
		       (relay_is_silent(ctx, pair) && ms_since(ctx, pair->heard_at) < HANDSHAKE_MS);
	bool keeps_up = ms_since(ctx, pair->due) < TICK_MS &&
			instant_reached(ctx->out->now, ctx->relays.paused_until);
	int64_t period_ms = hurries && keeps_up ? TICK_MS : SLOW_TICK_MS;

	return instant_add_ms(ctx->out->now,
			      period_ms - ms_since(ctx, ctx->node->started_at) % period_ms);
}

static bool is_over(const struct route_ctx *ctx, const struct relay_pair *pair)
{
	if (pair->relay != RELAY_NONE || pair->theirs.relay != RELAY_NONE ||
	    ms_since(ctx, pair->hurried_at) < PROVE_MS)
		return false;
	return !paths_find(&ctx->paths, &pair->uid) ||
	       (!has_losses(ctx, pair) && !relay_is_silent(ctx, pair));
}

/* Returns false if the pair needs no entry any more. */
static bool tick_pair(struct route_ctx *ctx, struct relay_pair *pair)
{
	bool controls = relay_is_controlling(ctx, &pair->uid);
	struct path_ends ends;

	if (!members_by_uid(&ctx->member->members, &pair->uid) || is_over(ctx, pair))
		return false;
	if (instant_reached(ctx->out->now, pair->theirs_until)) {
		pair->theirs = (struct relay_entry){ .relay = RELAY_NONE };
		pair->theirs_until = instant_never();
		ctx->relays.changed = true;
	}
	if (path_ends_find(ctx, &pair->uid, &ends)) {
		pair->block = relay_block_of(ctx, ends.peer_ip);
		if (pair->via.wg.ip_len)
			choose_direction(ctx, pair);
		if (controls)
			choose_relay(ctx, pair);
		/* The other node's search tells the controlling one that the path is in doubt. */
		relay_echo_tick(ctx, pair, &ends,
				has_losses(ctx, pair) && (controls || pair->relay == RELAY_NONE));
	}
	pair->due = next_tick(ctx, pair);
	return true;
}

static void tick_all(struct route_ctx *ctx)
{
	struct relays *relays = &ctx->relays;

	relays->due = instant_never();
	for (size_t i = relays->n; i-- > 0;) {
		struct relay_pair *pair = &relays->pairs[i];
		struct uid uid = pair->uid;

		if (!instant_reached(ctx->out->now, pair->due) || tick_pair(ctx, pair)) {
			relays->due = instant_min(relays->due, pair->due);
			continue;
		}
		if (pair->relay != RELAY_NONE)
			set_relay(ctx, pair, RELAY_NONE);
		VEC_REMOVE(relays->pairs, relays->n, i);
		route_member_changed(ctx, &uid);
	}
}

static bool has_records(const struct route_ctx *ctx)
{
	if (ctx->member->members.n > 1 && ms_since(ctx, ctx->node->started_at) >= RESTART_MS)
		return true;
	return ctx->view->version > 0 && ctx->member->members.n >= ctx->view->n_attached;
}

void relays_run(struct route_ctx *ctx)
{
	struct relays *relays = &ctx->relays;
	bool notes_flows = ctx->settings->uses_relays && ctx->view->n_attached > PATHS_ALL_MAX + 1;
	bool known = relays->known || has_records(ctx);

	relays->changed |= known != relays->known || notes_flows != relays->notes_flows;
	relays->known = known;
	relays->notes_flows = notes_flows;
	nat_run(ctx);
	if (instant_reached(ctx->out->now, relays->due))
		tick_all(ctx);
	/* A peer that has just got a relay can no longer be the relay of another. */
	while (relays->changed) {
		relays->changed = false;
		(void)route_next_serial(ctx);
		for (size_t i = 0; i < relays->n; i++)
			install_pair(ctx, &relays->pairs[i]);
	}
}
