/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Drives the state machine of one pair, which is this node and one peer. wg_state.c has the states
 * and the transitions. This file turns member records, probes and timers into their events, and
 * applies each new state to the nexthop table at once.
 *
 * route.c calls this file for each new record, and wg.c for timers and probes.
 */
#include "core/route/private.h"

#include <assert.h>
#include <sodium/crypto_sign_ed25519.h>
#include <stdlib.h>

#include "base/siphash.h"
#include "base/vec.h"

enum {
	/* The first probe starts a WireGuard handshake, which is retried only after 5 s if it
	 * fails. It fails if one kernel does not have the other's key yet, so both nodes wait
	 * FIRST_PROBE_MS. It also fails if both start at once, so the node with the higher ID waits
	 * SECOND_PROBER_MS longer. */
	FIRST_PROBE_MS = 500,
	SECOND_PROBER_MS = 1000,
	/* The delay before the next probe, which lets our kernel be updated first. */
	NEXT_STEP_MS = 100,
	CLOSE_MS = 1000, /* the old transport stays open this long for packets in flight */
	/* After this many unanswered probes, which take about 30 s, some pairs return to VXLAN
	 * without an answer. See cannot_probe(). */
	PROBES_GIVE_UP = 15,
};

/* ---- read-only queries about a pair */

bool wg_pair_must_encrypt(const struct route_ctx *ctx, const struct wg_pair *pair)
{
	return ctx->wg.rule == ENCRYPT_ALL ||
	       (pair->peer.rule == ENCRYPT_ALL && !ctx->settings->gossip_only);
}

bool wg_pair_is_public(const struct route_ctx *ctx, const struct wg_pair *pair)
{
	return pair->peer.is_public || wg_is_public(ctx->settings, ctx->wg.address);
}

bool wg_pair_needs_answer(const struct wg_pair *pair)
{
	return pair->peer.heard && wg_pair_conduct(pair)->probes;
}

bool wg_pair_may_lack_our_key(const struct wg_pair *pair)
{
	return wg_pair_conduct(pair)->routed == TRANSPORT_WG && wg_pair_conduct(pair)->probes;
}

/* Whether we send on WireGuard while we probe VXLAN, which takes an extra "standby" route. */
static bool is_leaving_wg(const struct wg_pair *pair)
{
	return wg_pair_conduct(pair)->routed == TRANSPORT_WG &&
	       wg_pair_conduct(pair)->wanted == TRANSPORT_TUNNEL;
}

bool wg_pair_is_installed(const struct route_ctx *ctx, const struct wg_pair *pair)
{
	const uint32_t *refused = ctx->node->kernel.refused_hops;

	for (size_t i = 0; i < REFUSED_HOPS_MAX && refused[i]; i++)
		if (refused[i] == nexthops_hop_of(&ctx->forwarding.nexthops, &pair->uid))
			return false;
	return ctx->node->kernel.serial >= pair->serial;
}

struct nexthop_transport wg_pair_nexthop(const struct wg_pair *pair)
{
	struct nexthop_transport nexthop = { 0 };

	if (!pair)
		return nexthop;
	nexthop.transport = wg_pair_conduct(pair)->routed;
	nexthop.sealed = !wg_pair_conduct(pair)->accepts_vxlan;
	nexthop.standby = is_leaving_wg(pair);
	if (wg_pair_conduct(pair)->accepts_wg)
		nexthop.wg = pair->key.peer;
	return nexthop;
}

struct instant wg_pair_deadline(const struct wg_pair *pair)
{
	return instant_min(pair->due, pair->timeout);
}

/* ---- verifying the peer's WireGuard key */

static uint64_t sum_of_key(const struct route_ctx *ctx, const struct wg_pk *pk)
{
	return siphash24(ctx->settings->term_seed, pk, sizeof(*pk));
}

static size_t index_of_key(const struct wg *wg, uint64_t sum)
{
	return VEC_LOWER_BOUND(wg->n_keys, i, wg->key_sums[i] < sum);
}

/* The kernel identifies a WireGuard peer by its key. Two members with the same key would keep
 * displacing each other, so only the first may use it. */
static bool reserve_key(struct route_ctx *ctx, const struct wg_pk *pk)
{
	struct wg *wg = &ctx->wg;
	uint64_t sum = sum_of_key(ctx, pk);
	size_t at = index_of_key(wg, sum);

	if (RULE(wg_key_unique, at < wg->n_keys && wg->key_sums[at] == sum))
		return false;
	*VEC_INSERT(wg->key_sums, wg->n_keys, wg->cap_keys, at) = sum;
	return true;
}

static void forget_key(struct route_ctx *ctx, struct wg_pair *pair)
{
	struct wg_pair_key *key = &pair->key;
	struct wg *wg = &ctx->wg;

	if (key->peer.port) {
		size_t at = index_of_key(wg, sum_of_key(ctx, &key->peer.pk));

		VEC_REMOVE(wg->key_sums, wg->n_keys, at);
	}
	*key = (struct wg_pair_key){ 0 };
}

static bool is_key_proven(const struct uid *uid, const struct wg_claim *claim)
{
	struct statement statement;

	wg_key_statement(uid, &statement);
	return sign_verify(&claim->pk, &statement, &claim->proof);
}

/* Returns whether the peer's key is valid. The result is cached, so each key is verified once. */
static bool check_key(struct route_ctx *ctx, struct wg_pair *pair, const struct wg_claim *claim)
{
	struct wg_pair_key *key = &pair->key;
	struct siphash hash;
	struct wg_pk pk;
	uint64_t sum;

	siphash_init(&hash, ctx->settings->term_seed);
	siphash_update(&hash, &claim->pk, sizeof(claim->pk));
	siphash_update(&hash, &claim->proof, sizeof(claim->proof));
	siphash_u64(&hash, claim->port);
	sum = siphash_final(&hash);
	if (key->claim == sum)
		return key->peer.port != 0;
	forget_key(ctx, pair);
	key->claim = sum;
	if (claim->port && GUARD(wg_key_proven, is_key_proven(&pair->uid, claim)) &&
	    crypto_sign_ed25519_pk_to_curve25519(pk.b, claim->pk.b) == 0 && reserve_key(ctx, &pk))
		key->peer = (struct want_wg_peer){ claim->port, pk };
	key->is_false = claim->port && !key->peer.port;
	return key->peer.port != 0;
}

/* Returns whether both nodes have a valid key. If the pair no longer needs encryption, we keep the
 * peer's key until WireGuard is closed, because traffic still uses it during the switch. */
static bool follow_key(struct route_ctx *ctx, struct wg_pair *pair, const struct member_body *body)
{
	bool is_needed = wg_pair_must_encrypt(ctx, pair) || wg_pair_conduct(pair)->accepts_wg;
	bool is_valid = is_needed && check_key(ctx, pair, &body->wg.key);

	if (!is_needed)
		forget_key(ctx, pair);
	if (pair->key.is_false && !pair->warned) {
		pair->warned = true;
		out_event(ctx->out, TRACE_WARN,
			  "%s publishes a WireGuard key that is not its own -> key ignored; if you "
			  "do not trust that node, run 'weftctl forget'",
			  node_name_of(ctx->node, &pair->uid));
	}
	return is_valid && ctx->wg.shown;
}

/* ---- changing a pair's state, and applying it to the routes */

static bool can_time_out(const struct wg_pair *pair)
{
	return wg_state_after(pair->state, ON_TIMEOUT) != pair->state;
}

/* Returns whether the state has changed. The timeout keeps running through all the steps towards
 * WireGuard, so that a peer cannot extend it by withdrawing its key and publishing it again. */
static bool raise_event(struct wg_pair *pair, enum wg_event event)
{
	enum wg_state from = pair->state;

	pair->state = wg_state_after(from, event);
	if (pair->state == from)
		return false;
	if (!can_time_out(pair) || wg_state_conduct(from)->wanted == TRANSPORT_TUNNEL)
		pair->timeout = instant_never();
	return true;
}

static void count_pair(struct wg *wg, const struct wg_pair *pair)
{
	wg->n_asking += wg_pair_conduct(pair)->wanted != TRANSPORT_TUNNEL;
	wg->n_unacked += wg_pair_may_lack_our_key(pair);
	wg->device.n_open += wg_pair_conduct(pair)->accepts_wg;
}

static void count_down(uint32_t *n)
{
	assert(*n > 0);
	--*n;
}

static void uncount_pair(struct wg *wg, const struct wg_pair *pair)
{
	if (wg_pair_conduct(pair)->wanted != TRANSPORT_TUNNEL)
		count_down(&wg->n_asking);
	if (wg_pair_may_lack_our_key(pair))
		count_down(&wg->n_unacked);
	if (wg_pair_conduct(pair)->accepts_wg)
		count_down(&wg->device.n_open);
}

static bool is_encrypted(const struct wg_pair *pair)
{
	return pair->state == PAIR_ENCRYPTED || pair->state == PAIR_REKEYING;
}

/* A pair that goes straight from PAIR_PLAIN to having no route gets no warning. It is usually a new
 * pair whose keys are about to be published. */
static void log_pair(struct route_ctx *ctx, const struct wg_pair *pair, const struct wg_pair *was)
{
	enum trace_level level = ctx->view->n_peers > PEERS_SAMPLE_MAX ? TRACE_DEBUG : TRACE_INFO;
	enum transport from = wg_pair_conduct(was)->routed, to = wg_pair_conduct(pair)->routed;
	const char *name = node_name_of(ctx->node, &pair->uid);

	if (is_encrypted(pair) && !is_encrypted(was) && pair->peer.heard)
		out_log(ctx->out, level,
			"%s is reached by WireGuard -> unencrypted packets refused", name);
	else if (to == TRANSPORT_TUNNEL && from == TRANSPORT_WG)
		out_log(ctx->out, level,
			"%s no longer needs encryption -> back to the tunnel, unencrypted", name);
	else if (to == TRANSPORT_NONE && from != TRANSPORT_NONE && was->state != PAIR_PLAIN)
		out_event(ctx->out, level == TRACE_INFO ? TRACE_WARN : level,
			  "packets to %s must be encrypted, and cannot be -> route removed; run "
			  "'weftctl status'",
			  name);
}

/* Every change to a pair ends here. `was` is a copy of the pair from before the change. */
static void commit_pair(struct route_ctx *ctx, struct wg_pair *pair, const struct wg_pair *was)
{
	struct nexthop_transport before = wg_pair_nexthop(was), after = wg_pair_nexthop(pair);
	struct peer *peer = peers_find(&ctx->peers, &pair->uid);
	struct wg *wg = &ctx->wg;

	assert(instant_is_never(pair->timeout) || can_time_out(pair));
	uncount_pair(wg, was);
	count_pair(wg, pair);
	wg->due = instant_min(wg->due, wg_pair_deadline(pair));
	if (nexthop_transport_eq(&before, &after))
		return;
	log_pair(ctx, pair, was);
	if (peer && before.transport != after.transport)
		paths_refresh(ctx, peer);
	paths_refresh_through(ctx, &pair->uid);
	pair->serial = route_next_serial(ctx);
	if (after.sealed && !before.sealed)
		pair->seal_serial = pair->serial;
	route_member_changed(ctx, &pair->uid);
}

/* ---- scheduling a pair's probes */

static void probe_within(const struct route_ctx *ctx, struct wg_pair *pair, int64_t wait_ms)
{
	if (wg_pair_needs_answer(pair))
		pair->due = instant_min(pair->due, instant_add_ms(ctx->out->now, wait_ms));
}

/* Starts probing afresh. Answers must echo `attempt_id`, so changing it invalidates the answers to
 * earlier probes. The first probe has a random delay, because a change in one node's record can
 * make all other nodes probe it at once. */
static void begin_attempt(struct route_ctx *ctx, struct wg_pair *pair)
{
	struct wg *wg = &ctx->wg;
	int64_t wait_ms = FIRST_PROBE_MS + (int64_t)prng_below(&ctx->node->prng, 2 * wg->n);

	STEP(wg_new_attempt, wg->n_attempts++);
	pair->attempt_id =
		siphash24(ctx->settings->term_seed, &wg->n_attempts, sizeof(wg->n_attempts));
	pair->n_probes = 0;
	if (wg_pair_conduct(pair)->wanted == TRANSPORT_WG &&
	    uid_cmp(&ctx->settings->uid, &pair->uid) > 0)
		wait_ms += SECOND_PROBER_MS;
	pair->due = instant_add_ms(ctx->out->now, wait_ms);
}

/* ---- the events that follow from the peer's record and from the time */

/* Without a usable record, the peer's last known rule stays in force. */
static void note_record(const struct route_ctx *ctx, struct wg_pair_peer *peer,
			const struct member_body *body)
{
	peer->heard = body && body->vtep_ip.len > 0;
	peer->is_public = peer->heard && wg_is_public(ctx->settings, body->vtep_ip);
	if (!peer->heard)
		return;
	peer->rule = body->wg.rule;
	peer->trouble = body->wg.trouble;
}

/*
 * Whether the pair must switch transports without an answer, because the nodes cannot exchange
 * probes: one of them has probing off, or has no address block to probe from.
 *
 * Leaving WireGuard needs more care. A record saying that the peer answers no probes may be
 * outdated, so we still probe for 30 s first. We also give up after 30 s if our WireGuard device is
 * down, because the standby route is then not installed.
 */
static bool cannot_probe(const struct route_ctx *ctx, const struct wg_pair *pair,
			 const struct member_body *body)
{
	const struct nexthops *nexthops = &ctx->forwarding.nexthops;

	if (!ctx->settings->probe_port ||
	    nexthops_first_of(nexthops, &pair->uid) == NEXTHOPS_NO_BLOCK ||
	    nexthops_first_of(nexthops, &ctx->settings->uid) == NEXTHOPS_NO_BLOCK)
		return true;
	if (!is_leaving_wg(pair))
		return !body->answers_probes;
	return pair->n_probes >= PROBES_GIVE_UP &&
	       (!body->answers_probes || !ctx->node->kernel.wg_up);
}

static void follow_record(struct route_ctx *ctx, struct wg_pair *pair, const struct wg_pair *was,
			  const struct member_body *body)
{
	bool has_keys = follow_key(ctx, pair, body);
	enum transport wanted;

	if (wg_pair_must_encrypt(ctx, pair))
		raise_event(pair, has_keys ? ON_ENCRYPT : ON_NO_KEY);
	else
		raise_event(pair, ON_RELAX);
	wanted = wg_pair_conduct(pair)->wanted;
	assert(wanted != TRANSPORT_WG || pair->key.peer.port);
	if (wanted != wg_pair_conduct(was)->wanted || !was->peer.heard ||
	    (wanted == TRANSPORT_WG && pair->key.claim != was->key.claim))
		begin_attempt(ctx, pair);
	/* The peer cannot be sending on WireGuard if a key is gone, so we need not ask. */
	if (pair->state == PAIR_VXLAN_ROUTED && !has_keys)
		raise_event(pair, ON_NO_PROBES);
	if (cannot_probe(ctx, pair, body) || MUTANT(wg_move_without_answer))
		raise_event(pair, ON_NO_PROBES);
	/* A new nonce means that the peer's agent has restarted. Our probes may have backed off to
	 * a long interval while it was down, so send the next one soon. */
	if (pair->peer.nonce != body->nonce)
		probe_within(ctx, pair, FIRST_PROBE_MS + SECOND_PROBER_MS + 2 * (int64_t)ctx->wg.n);
	pair->peer.nonce = body->nonce;
}

/* Without the peer's record we cannot tell whether it asks for encryption, so we relax only a pair
 * whose traffic is unencrypted anyway. If WireGuard is open, the kernel still has the keys. */
static void follow_without_record(const struct route_ctx *ctx, struct wg_pair *pair)
{
	if (wg_pair_must_encrypt(ctx, pair))
		raise_event(pair, wg_pair_conduct(pair)->accepts_wg ? ON_ENCRYPT : ON_NO_KEY);
	else if (wg_pair_conduct(pair)->routed == TRANSPORT_TUNNEL)
		raise_event(pair, ON_RELAX);
}

static bool is_exposed(const struct route_ctx *ctx, const struct wg_pair *pair)
{
	return wg_pair_must_encrypt(ctx, pair) && wg_pair_conduct(pair)->accepts_vxlan;
}

/* A pair that must encrypt but is carrying unencrypted traffic gets some time to switch without
 * loss, unless its packets would cross a public network in the meantime. */
static void follow_timeout(struct route_ctx *ctx, struct wg_pair *pair)
{
	struct instant now = ctx->out->now;

	if (RULE(wg_deadline, is_exposed(ctx, pair))) {
		bool is_private = !wg_pair_is_public(ctx, pair) && !nat_separates(ctx, &pair->uid);
		int64_t grace_ms = is_private ? wg_timeout_ms(ctx) : 0;

		pair->timeout = instant_min(pair->timeout, instant_add_ms(now, grace_ms));
	}
	if (!instant_reached(now, pair->timeout))
		return;
	/* A new route over WireGuard needs the key from the peer's record. */
	if (is_exposed(ctx, pair) && !pair->peer.heard &&
	    wg_pair_conduct(pair)->routed == TRANSPORT_TUNNEL)
		raise_event(pair, ON_NO_KEY);
	raise_event(pair, ON_TIMEOUT);
	assert(!is_exposed(ctx, pair));
}

static void follow_pair(struct route_ctx *ctx, struct wg_pair *pair, const struct wg_pair *was,
			const struct member_body *body)
{
	pair->stale = false;
	note_record(ctx, &pair->peer, body);
	if (pair->peer.heard)
		follow_record(ctx, pair, was, body);
	else
		follow_without_record(ctx, pair);
	follow_timeout(ctx, pair);
	if (!wg_pair_needs_answer(pair))
		pair->due = instant_never();
	probe_within(ctx, pair, wg_timeout_ms(ctx));
}

/* ---- the table of pairs */

/* A new entry is in PAIR_PLAIN, which is how we treat a peer that has none. */
static struct wg_pair *add_pair(struct wg *wg, const struct uid *uid)
{
	size_t at = VEC_LOWER_BOUND(wg->n, i, uid_cmp(&wg->pairs[i].uid, uid) < 0);
	struct wg_pair *pair = VEC_INSERT(wg->pairs, wg->n, wg->cap, at);

	*pair = (struct wg_pair){
		.uid = *uid, .state = PAIR_PLAIN, .due = instant_never(), .timeout = instant_never()
	};
	count_pair(wg, pair);
	return pair;
}

static void remove_pair(struct route_ctx *ctx, struct wg_pair *pair)
{
	struct wg *wg = &ctx->wg;
	struct uid uid = pair->uid;

	uncount_pair(wg, pair);
	forget_key(ctx, pair);
	VEC_REMOVE(wg->pairs, wg->n, (size_t)(pair - wg->pairs));
	if (wg->n == 0) {
		free(wg->pairs);
		wg->pairs = NULL;
		wg->cap = 0;
	}
	route_member_changed(ctx, &uid);
}

/* Removes the entry of a pair that no longer encrypts. Without an entry, wg.c answers the peer's
 * probes by saying that our routes use the tunnel, so the entry must stay until that is true in the
 * kernel. */
static void remove_if_plain(struct route_ctx *ctx, struct wg_pair *pair)
{
	if (pair->state != PAIR_PLAIN || pair->peer.rule != ENCRYPT_AUTO)
		return;
	if (wg_pair_is_installed(ctx, pair)) {
		remove_pair(ctx, pair);
		return;
	}
	pair->due = instant_add_ms(ctx->out->now, CLOSE_MS);
	ctx->wg.due = instant_min(ctx->wg.due, pair->due);
}

void wg_pairs_follow(struct route_ctx *ctx, const struct uid *uid, const struct member_body *body)
{
	struct wg_pair *pair = wg_find_pair(&ctx->wg, uid), was;
	bool is_first_route = !pair && !nexthops_was_routed(&ctx->forwarding.nexthops, uid);
	const struct peer_row *row;

	if ((!pair && ctx->wg.rule == ENCRYPT_AUTO && (!body || body->wg.rule == ENCRYPT_AUTO)) ||
	    uid_eq(uid, &ctx->settings->uid))
		return;
	row = ledger_peer_by_uid(ctx->view, uid);
	if (!row || (row->status != PEER_ATTACHED &&
		     nexthops_first_of(&ctx->forwarding.nexthops, uid) == NEXTHOPS_NO_BLOCK)) {
		if (pair)
			remove_pair(ctx, pair);
		return;
	}
	pair = pair ?: add_pair(&ctx->wg, uid);
	was = *pair;
	/* Only traffic that is already flowing unencrypted gets time to switch. */
	if (RULE(wg_no_new_plain_route, is_first_route))
		pair->state = PAIR_BLOCKED;
	follow_pair(ctx, pair, &was, body);
	/* The entry of a departed node is removed once it owns no blocks. We must poll for that,
	 * because freeing a block does not change the node's own ledger row. */
	if (row->status != PEER_ATTACHED)
		pair->due = instant_add_ms(ctx->out->now, wg_timeout_ms(ctx));
	commit_pair(ctx, pair, &was);
	remove_if_plain(ctx, pair);
}

/* Restores a pair's state from a kernel route after a restart. An agent that was killed during an
 * update can leave routes on both transports. Both are open then, so we continue with the encrypted
 * one. */
void wg_pairs_resume(struct route_ctx *ctx, const struct uid *uid, const struct found_route *route)
{
	struct wg_pair *pair = wg_find_pair(&ctx->wg, uid), was;
	bool on_wg = route->transport == TRANSPORT_WG || (route->sealed && route->wg);
	bool accepts_vxlan = !route->sealed;

	if (route->transport == TRANSPORT_TUNNEL && !route->sealed && !route->wg) {
		nexthops_note_routed(&ctx->forwarding.nexthops, uid, true);
		return;
	}
	if (pair) {
		on_wg |= wg_pair_conduct(pair)->routed == TRANSPORT_WG;
		accepts_vxlan |= wg_pair_conduct(pair)->accepts_vxlan;
	}
	pair = pair ?: add_pair(&ctx->wg, uid);
	was = *pair;
	if (on_wg)
		pair->state = accepts_vxlan ? PAIR_WG_ROUTED : PAIR_ENCRYPTED;
	else
		pair->state = accepts_vxlan ? PAIR_VXLAN_ROUTED : PAIR_BLOCKED;
	pair->timeout = instant_never();
	commit_pair(ctx, pair, &was);
	pair->seal_serial = 0;
}

void wg_pairs_review(struct route_ctx *ctx)
{
	for (size_t i = 0; i < ctx->wg.n; i++)
		ctx->wg.pairs[i].stale = true;
	if (ctx->wg.n > 0)
		ctx->wg.due = ctx->out->now;
}

void wg_pairs_key_replaced(struct route_ctx *ctx)
{
	for (size_t i = 0; i < ctx->wg.n; i++) {
		struct wg_pair *pair = &ctx->wg.pairs[i], was = *pair;

		if (!wg_pair_conduct(pair)->accepts_wg)
			continue;
		raise_event(pair, ON_NEW_KEY);
		begin_attempt(ctx, pair);
		commit_pair(ctx, pair, &was);
	}
}

/* ---- reacting to the peer's probes and answers */

void wg_pair_probed(struct route_ctx *ctx, struct wg_pair *pair)
{
	struct wg_pair was = *pair;

	STEP(wg_answer_binds, raise_event(pair, ON_PROBED));
	probe_within(ctx, pair, NEXT_STEP_MS);
	commit_pair(ctx, pair, &was);
}

/* Handles an answer on the wanted transport by moving our routes to it. The old transport is closed
 * only once neither node's kernel routes over it any more. */
void wg_pair_answered(struct route_ctx *ctx, struct wg_pair *pair, enum transport theirs)
{
	struct wg_pair was = *pair;

	if (!wg_pair_needs_answer(pair))
		return;
	if (raise_event(pair, ON_ANSWER)) {
		pair->n_probes = 0;
		probe_within(ctx, pair, NEXT_STEP_MS);
	} else if (GUARD(wg_peer_has_left, theirs == wg_pair_conduct(pair)->wanted) &&
		   GUARD(wg_we_have_left, wg_pair_is_installed(ctx, pair))) {
		raise_event(pair, ON_BOTH_MOVED);
		pair->timeout = instant_min(pair->timeout, instant_add_ms(ctx->out->now, CLOSE_MS));
		pair->due = instant_never();
		pair->n_probes = 0;
	}
	commit_pair(ctx, pair, &was);
}
