/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The encryption state machine for one pair, which is this node and one peer (see wg.c). It derives
 * the pair's encryption rule, verifies the peer's key, and switches between the two "transports",
 * WireGuard and unencrypted VXLAN ("the tunnel"). A transport is "open" while we accept the peer's
 * packets on it. A pair normally switches only after the peer has answered a probe on the new
 * transport.
 *
 * A pair must encrypt if the rule of either node is "all". The peer's rule is in its member record.
 * route.c calls this file for each new record, and wg.c for timers and probes. Each change is
 * applied to the nexthop table at once.
 */
#include "core/route/private.h"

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

unsigned wg_pair_open_transports(const struct wg_pair *pair)
{
	return pair->used | transport_bit(pair->transport) | transport_bit(pair->wanted);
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
	nexthop.transport = pair->transport;
	nexthop.sealed = !(wg_pair_open_transports(pair) & transport_bit(TRANSPORT_TUNNEL));
	nexthop.standby = pair->wanted == TRANSPORT_TUNNEL && pair->transport != TRANSPORT_TUNNEL;
	if (wg_pair_open_transports(pair) & transport_bit(TRANSPORT_WG))
		nexthop.wg = pair->key.peer;
	return nexthop;
}

struct instant wg_pair_deadline(const struct wg_pair *pair)
{
	return instant_min(pair->due, instant_min(pair->closes, pair->seals));
}

/* ---- the pair's encryption rule */

/* Without a member record, the peer's last known rule stays in force. */
static void evaluate_rule(const struct route_ctx *ctx, struct wg_pair *pair,
			  const struct member_body *body)
{
	if (pair->heard) {
		pair->has_rule = body->wg.rule != ENCRYPT_AUTO;
		pair->trouble = body->wg.trouble;
	}
	pair->must_encrypt = ctx->wg.rule == ENCRYPT_ALL ||
			     (pair->has_rule && !ctx->wg.ignores_rules);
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

	if (!GUARD(wg_key_unique, at == wg->n_keys || wg->key_sums[at] != sum))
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
	return key->peer.port != 0;
}

/* Returns whether both nodes have a valid key. If the pair no longer needs encryption, we keep the
 * peer's key until WireGuard is closed, because traffic still uses it during the switch. */
static bool follow_key(struct route_ctx *ctx, struct wg_pair *pair, const struct member_body *body)
{
	bool is_needed = pair->must_encrypt || (pair->used & transport_bit(TRANSPORT_WG));
	bool is_valid = is_needed && check_key(ctx, pair, &body->wg.key);

	if (!is_needed)
		forget_key(ctx, pair);
	pair->false_key = is_needed && !is_valid && body->wg.key.port != 0;
	if (pair->false_key && !pair->warned) {
		pair->warned = true;
		out_event(ctx->out, TRACE_WARN,
			  "%s publishes a WireGuard key that is not its own -> key ignored; if you "
			  "do not trust that node, run 'weftctl forget'",
			  node_name_of(ctx->node, &pair->uid));
	}
	return is_valid && ctx->wg.shown;
}

static void choose_transport(struct route_ctx *ctx, struct wg_pair *pair,
			     const struct member_body *body)
{
	bool has_keys = follow_key(ctx, pair, body);

	if (!has_keys)
		pair->used &= ~transport_bit(TRANSPORT_WG);
	if (has_keys && pair->must_encrypt)
		pair->wanted = TRANSPORT_WG;
	else
		pair->wanted = pair->must_encrypt ? TRANSPORT_NONE : TRANSPORT_TUNNEL;
}

/* ---- switching transports without waiting for an answer to a probe */

/*
 * Whether the pair must switch transports without an answer, because the nodes cannot exchange
 * probes: one of them has probing off, or has no address block to probe from.
 *
 * Returning to the unencrypted tunnel needs more care. A record saying that the peer answers no
 * probes may be outdated, so we still probe for 30 s first. We also give up after 30 s if our
 * WireGuard device is down, because the extra "standby" route that takes probes into the tunnel is
 * then not installed.
 */
static bool cannot_probe(const struct route_ctx *ctx, const struct wg_pair *pair,
			 const struct member_body *body)
{
	const struct nexthops *nexthops = &ctx->forwarding.nexthops;
	bool returns = pair->was_on_wg && pair->wanted == TRANSPORT_TUNNEL;
	bool is_down = pair->transport == TRANSPORT_WG && !ctx->node->kernel.wg_up;

	return !ctx->settings->probe_port ||
	       (returns && is_down && pair->n_probes >= PROBES_GIVE_UP) ||
	       (!body->answers_probes && (!returns || pair->n_probes >= PROBES_GIVE_UP)) ||
	       nexthops_first_of(nexthops, &pair->uid) == NEXTHOPS_NO_BLOCK ||
	       nexthops_first_of(nexthops, &ctx->settings->uid) == NEXTHOPS_NO_BLOCK;
}

/* Makes the transport changes that need no answer to a probe. If a record alone could send a pair
 * back to the tunnel, a malicious member could switch encryption off
 * by replaying the peer's record from before it was enabled. */
static void move_without_answer(const struct route_ctx *ctx, struct wg_pair *pair,
				const struct member_body *body)
{
	bool readable = pair->transport == TRANSPORT_TUNNEL;

	/* The pair was encrypted, has no route now, and wants to return to the tunnel. Probing the
	 * tunnel needs an extra "standby" route into it. Restore the main route over WireGuard
	 * meanwhile, or pod traffic would take the unencrypted route before the peer has agreed. */
	if (pair->transport == TRANSPORT_NONE && pair->was_on_wg &&
	    pair->wanted == TRANSPORT_TUNNEL)
		pair->transport = TRANSPORT_WG;
	if (pair->transport == TRANSPORT_NONE) {
		pair->transport = GUARD(wg_no_new_plain_route, !pair->must_encrypt)
					  ? TRANSPORT_TUNNEL
					  : pair->wanted;
	} else if (!readable && pair->wanted == TRANSPORT_NONE) {
		pair->transport = TRANSPORT_NONE;
	} else if (cannot_probe(ctx, pair, body) || MUTANT(wg_move_without_answer)) {
		pair->transport = pair->wanted;
		pair->used = 0;
		pair->key_unacked = false;
	}
}

/* Blocks unencrypted traffic for a pair that must encrypt. A pair that is already carrying traffic
 * gets some time to switch without loss, unless its packets would cross a public network in the
 * meantime. */
static void seal_when_due(struct route_ctx *ctx, struct wg_pair *pair)
{
	bool may_wait = !pair->is_public && !nat_separates(ctx, &pair->uid);

	if (!pair->must_encrypt ||
	    !(wg_pair_open_transports(pair) & transport_bit(TRANSPORT_TUNNEL))) {
		pair->seals = instant_never();
		return;
	}
	if (instant_is_never(pair->seals))
		pair->seals = instant_add_ms(ctx->out->now, wg_timeout_ms(ctx));
	if (MUTANT(wg_no_deadline) || (may_wait && !instant_reached(ctx->out->now, pair->seals)))
		return;
	if (pair->wanted == TRANSPORT_TUNNEL)
		pair->wanted = TRANSPORT_NONE;
	if (pair->transport == TRANSPORT_TUNNEL)
		pair->transport = pair->wanted;
	pair->used &= ~transport_bit(TRANSPORT_TUNNEL);
	pair->seals = instant_never();
}

/* ---- applying a pair's new state to the routes, and scheduling its probes */

bool wg_pair_needs_answer(const struct wg_pair *pair)
{
	return pair->heard && pair->wanted != TRANSPORT_NONE && instant_is_never(pair->closes) &&
	       (pair->key_unacked || pair->transport != pair->wanted ||
		wg_pair_open_transports(pair) != transport_bit(pair->wanted));
}

static void count_pair(struct wg *wg, const struct wg_pair *pair, uint32_t step)
{
	wg->n_asking += pair->must_encrypt ? step : 0;
	wg->n_unacked += pair->key_unacked ? step : 0;
	if (wg_pair_open_transports(pair) & transport_bit(TRANSPORT_WG))
		wg->device.n_open += step;
}

static void log_pair(struct route_ctx *ctx, const struct wg_pair *pair, const struct wg_pair *was)
{
	enum trace_level level = ctx->view->n_peers > PEERS_AWAKE_MAX ? TRACE_DEBUG : TRACE_INFO;
	const char *name = node_name_of(ctx->node, &pair->uid);
	bool is_encrypted = pair->transport == TRANSPORT_WG && wg_pair_nexthop(pair).sealed;
	bool was_encrypted = was->transport == TRANSPORT_WG && wg_pair_nexthop(was).sealed;

	if (is_encrypted && !was_encrypted && pair->heard)
		out_log(ctx->out, level,
			"%s is reached by WireGuard -> unencrypted packets refused", name);
	else if (pair->transport == TRANSPORT_TUNNEL && was->transport == TRANSPORT_WG)
		out_log(ctx->out, level,
			"%s no longer needs encryption -> back to the tunnel, unencrypted", name);
	else if (pair->transport == TRANSPORT_NONE && was->transport != TRANSPORT_NONE &&
		 !was->is_new)
		out_event(ctx->out, level == TRACE_INFO ? TRACE_WARN : level,
			  "packets to %s must be encrypted, and cannot be -> route removed; run "
			  "'weftctl status'",
			  name);
}

static void commit_pair(struct route_ctx *ctx, struct wg_pair *pair, const struct wg_pair *was)
{
	struct nexthop_transport before = wg_pair_nexthop(was), after;
	struct peer *peer = peers_find(&ctx->peers, &pair->uid);
	struct wg *wg = &ctx->wg;

	pair->used |= transport_bit(pair->transport);
	if (pair->transport != TRANSPORT_WG)
		pair->key_unacked = false;
	if (pair->transport != TRANSPORT_NONE)
		pair->was_on_wg = pair->transport == TRANSPORT_WG;
	pair->is_new = false;
	count_pair(wg, was, (uint32_t)-1);
	count_pair(wg, pair, 1);
	wg->due = instant_min(wg->due, wg_pair_deadline(pair));
	after = wg_pair_nexthop(pair);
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

static void probe_within(const struct route_ctx *ctx, struct wg_pair *pair, int64_t wait_ms)
{
	if (wg_pair_needs_answer(pair))
		pair->due = instant_min(pair->due, instant_add_ms(ctx->out->now, wait_ms));
}

/* Starts probing afresh. Answers must echo `token`, so changing it invalidates the answers to
 * earlier probes. The first probe has a random delay, because a change in one node's record can
 * make all other nodes probe it at once. */
static void begin_attempt(struct route_ctx *ctx, struct wg_pair *pair)
{
	struct wg *wg = &ctx->wg;
	int64_t wait_ms = FIRST_PROBE_MS + (int64_t)prng_below(&ctx->node->prng, 2 * wg->n);

	wg->n_tokens += !MUTANT(wg_same_token);
	pair->token = siphash24(ctx->settings->term_seed, &wg->n_tokens, sizeof(wg->n_tokens));
	pair->n_probes = 0;
	pair->closes = instant_never();
	if (pair->wanted == TRANSPORT_WG && uid_cmp(&ctx->settings->uid, &pair->uid) > 0)
		wait_ms += SECOND_PROBER_MS;
	pair->due = instant_add_ms(ctx->out->now, wait_ms);
}

/* ---- the table of pairs */

static struct wg_pair plain_pair(const struct uid *uid)
{
	return (struct wg_pair){ .uid = *uid,
				 .used = transport_bit(TRANSPORT_TUNNEL),
				 .due = instant_never(),
				 .closes = instant_never(),
				 .seals = instant_never() };
}

/* Returns the peer's entry, which is created if necessary. *ret_was receives the pair's previous
 * state, for commit_pair() to compare against. */
static struct wg_pair *find_or_add_pair(struct route_ctx *ctx, const struct uid *uid,
					struct wg_pair *ret_was)
{
	struct wg *wg = &ctx->wg;
	struct wg_pair *pair = wg_find_pair(wg, uid);
	size_t at = VEC_LOWER_BOUND(wg->n, i, uid_cmp(&wg->pairs[i].uid, uid) < 0);

	*ret_was = pair ? *pair : plain_pair(uid);
	if (pair)
		return pair;
	ret_was->is_new = true;
	pair = VEC_INSERT(wg->pairs, wg->n, wg->cap, at);
	*pair = *ret_was;
	if (!nexthops_was_routed(&ctx->forwarding.nexthops, uid)) {
		pair->transport = pair->wanted = TRANSPORT_NONE;
		pair->used = 0;
	}
	return pair;
}

static void remove_pair(struct route_ctx *ctx, struct wg_pair *pair)
{
	struct wg *wg = &ctx->wg;
	struct uid uid = pair->uid;

	count_pair(wg, pair, (uint32_t)-1);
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
	if (ctx->wg.rule != ENCRYPT_AUTO || pair->has_rule ||
	    wg_pair_open_transports(pair) != transport_bit(TRANSPORT_TUNNEL))
		return;
	if (wg_pair_is_installed(ctx, pair)) {
		remove_pair(ctx, pair);
		return;
	}
	pair->due = instant_add_ms(ctx->out->now, CLOSE_MS);
	ctx->wg.due = instant_min(ctx->wg.due, pair->due);
}

static void follow_pair(struct route_ctx *ctx, struct wg_pair *pair, const struct wg_pair *was,
			const struct peer_row *row, const struct member_body *body)
{
	pair->stale = false;
	pair->heard = body && body->vtep_ip.len > 0;
	pair->is_public = wg_is_public(ctx->settings, ctx->wg.address) ||
			  (pair->heard && wg_is_public(ctx->settings, body->vtep_ip));
	evaluate_rule(ctx, pair, body);
	if (pair->heard)
		choose_transport(ctx, pair, body);
	else
		pair->wanted = pair->transport;
	if (pair->wanted != was->wanted || pair->heard != was->heard ||
	    (pair->wanted == TRANSPORT_WG && pair->key.claim != was->key.claim))
		begin_attempt(ctx, pair);
	if (instant_reached(ctx->out->now, pair->closes)) {
		pair->closes = instant_never();
		pair->used = 0;
	}
	if (pair->heard)
		move_without_answer(ctx, pair, body);
	seal_when_due(ctx, pair);
	if (!wg_pair_needs_answer(pair))
		pair->due = instant_never();
	probe_within(ctx, pair, wg_timeout_ms(ctx));
	/* The entry of a departed node is removed once it owns no blocks. We must poll for that,
	 * because freeing a block does not change the node's own ledger row. */
	if (row->status != PEER_ATTACHED)
		pair->due = instant_add_ms(ctx->out->now, wg_timeout_ms(ctx));
}

void wg_pairs_follow(struct route_ctx *ctx, const struct uid *uid, const struct member_body *body)
{
	struct wg_pair *pair = wg_find_pair(&ctx->wg, uid), was;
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
	pair = find_or_add_pair(ctx, uid, &was);
	follow_pair(ctx, pair, &was, row, body);
	/* A new nonce in the peer's record means that its agent has restarted. Our probes may have
	 * backed off to a long interval while it was down, so send the next one soon. */
	if (pair->heard && pair->nonce != body->nonce) {
		pair->nonce = body->nonce;
		probe_within(ctx, pair, FIRST_PROBE_MS + SECOND_PROBER_MS + 2 * (int64_t)ctx->wg.n);
	}
	commit_pair(ctx, pair, &was);
	remove_if_plain(ctx, pair);
}

/* Restores a pair's state from a kernel route after a restart. An agent that was killed during an
 * update can leave routes on both transports. Both are open then, so we continue with the encrypted
 * one. */
void wg_pairs_resume(struct route_ctx *ctx, const struct uid *uid, const struct found_route *route)
{
	unsigned open = route->sealed ? 0 : transport_bit(TRANSPORT_TUNNEL);
	struct wg_pair *pair, was;

	if (route->wg)
		open |= transport_bit(TRANSPORT_WG);
	if (route->transport == TRANSPORT_TUNNEL && open == transport_bit(TRANSPORT_TUNNEL)) {
		nexthops_note_routed(&ctx->forwarding.nexthops, uid, true);
		return;
	}
	pair = find_or_add_pair(ctx, uid, &was);
	if (was.is_new)
		pair->used = 0;
	if (was.is_new || route->transport == TRANSPORT_WG)
		pair->transport = route->sealed && route->transport == TRANSPORT_TUNNEL
					  ? TRANSPORT_NONE
					  : route->transport;
	pair->wanted = pair->transport;
	pair->used |= open;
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

		if (!(wg_pair_open_transports(pair) & transport_bit(TRANSPORT_WG)))
			continue;
		pair->key_unacked = pair->transport == TRANSPORT_WG;
		begin_attempt(ctx, pair);
		commit_pair(ctx, pair, &was);
	}
}

/* ---- reacting to the peer's probes and answers */

void wg_pair_probed(struct route_ctx *ctx, struct wg_pair *pair)
{
	struct wg_pair was = *pair;

	if (!MUTANT(wg_answer_binds_not))
		pair->used |= transport_bit(pair->wanted);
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
	pair->key_unacked = false;
	if (pair->transport != pair->wanted) {
		pair->transport = pair->wanted;
		pair->n_probes = 0;
		probe_within(ctx, pair, NEXT_STEP_MS);
	} else if (GUARD(wg_peer_has_left, theirs == pair->wanted) &&
		   GUARD(wg_we_have_left, wg_pair_is_installed(ctx, pair))) {
		pair->closes = instant_add_ms(ctx->out->now, CLOSE_MS);
		pair->due = instant_never();
		pair->n_probes = 0;
	}
	commit_pair(ctx, pair, &was);
}
