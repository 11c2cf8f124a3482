/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides whether each peer is reached over VXLAN or WireGuard (protocol.md 3.13). Both nodes of a
 * pair derive the wanted transport from their two member records, open it, and probe it. A node
 * answers only on the transport that it wants, and keeps that transport open once it has answered.
 * A switch therefore loses no packets.
 *
 * This file tracks the ledger, and sends and answers the probes. wg_state.c has the state machine
 * of one pair, wg_pair.c drives it, and wg_key.c has this node's key and device.
 *
 * A pair has no entry if neither node asks for encryption and it uses only VXLAN.
 *
 * A transport is "open" while we accept the peer's packets on it.
 */
#include "core/route/private.h"

#include <stdlib.h>

#include "base/vec.h"
#include "weft/net.h"

enum {
	TICK_MS = 50,
	/* Pairs are processed in batches ("ticks") of this size, so that the answers to their
	 * probes fit into the socket buffer. */
	PAIRS_PER_TICK = 32,
	PROBE_AGAIN_MS = 500,
	PROBES_EAGER = 20, /* we back off after this many unanswered probes, which take 55 s */
};

void wg_done(struct wg *wg)
{
	free(wg->pairs);
	free(wg->key_sums);
}

/* ---- this node's own address and encryption rule */

static void follow_self(struct route_ctx *ctx)
{
	struct wg *wg = &ctx->wg;
	struct ip address = node_underlay_ip(ctx->node);

	if (address.len > 0 && !ip_eq(&address, &wg->address)) {
		wg->address = address;
		wg_pairs_review(ctx);
	}
}

/* The carrier-grade NAT range 100.64.0.0/10 counts as public, because a provider shares it among
 * its customers. */
bool wg_is_public(const struct config *settings, struct ip address)
{
	if (ip_is_private(&address))
		return false;
	for (size_t i = 0; i < settings->trusted.n; i++)
		if (ip_prefix_has(settings->trusted.items[i], &address))
			return false;
	return address.len > 0;
}

static bool has_public_address(const struct route_ctx *ctx)
{
	return wg_is_public(ctx->settings, ctx->wg.address);
}

static enum encrypt_rule configured_rule(const struct route_ctx *ctx)
{
	enum encrypt_rule rule = ctx->settings->encrypt;

	if (rule < ctx->node->floor.encrypt)
		rule = ctx->node->floor.encrypt;
	if (rule < ctx->view->config.encrypt)
		rule = (enum encrypt_rule)ctx->view->config.encrypt;
	return rule;
}

/* Returns this node's encryption rule, which is "all" if it is behind NAT or has a public address.
 * A pair follows the stricter of its two nodes' rules, so nothing that a peer claims can make such
 * a node send unencrypted traffic. */
static enum encrypt_rule strictest_rule(const struct route_ctx *ctx)
{
	if (ctx->settings->gossip_only)
		return ENCRYPT_AUTO;
	if (node_is_behind_nat(ctx->node) || has_public_address(ctx))
		return ENCRYPT_ALL;
	return configured_rule(ctx);
}

static void follow_rule(struct route_ctx *ctx)
{
	struct wg *wg = &ctx->wg;

	if (wg->rule == strictest_rule(ctx))
		return;
	wg->rule = strictest_rule(ctx);
	wg->view_version = 0;
	gossip_self_changed(ctx->member);
	out_log(ctx->out, TRACE_INFO, "%s determines encryption -> this node's rule is '%s'",
		node_is_behind_nat(ctx->node) ? "NAT"
		: has_public_address(ctx)     ? "its public address"
					      : "the ledger",
		encrypt_rule_name(wg->rule));
}

void wg_address_changed(struct route_ctx *ctx)
{
	follow_self(ctx);
	follow_rule(ctx);
	if (ctx->view->version > 0)
		wg_view_changed(ctx);
}

void wg_start(struct route_ctx *ctx, const struct start *start)
{
	struct wg *wg = &ctx->wg;
	bool in_use = false;

	wg->due = instant_never();
	follow_self(ctx);
	wg->rule = strictest_rule(ctx);
	for (size_t i = 0; i < start->n_routes; i++)
		in_use |= start->routes[i].transport == TRANSPORT_WG || start->routes[i].wg;
	wg_key_start(ctx, in_use);
}

/* ---- following changes in the ledger */

static void follow_peer(struct route_ctx *ctx, struct uid uid)
{
	const struct member *member;
	struct member_body body;

	if (ctx->wg.rule == ENCRYPT_AUTO && !wg_find_pair(&ctx->wg, &uid))
		return;
	member = members_by_uid(&ctx->member->members, &uid);
	if (member)
		gossip_body(ctx->member, member, &body);
	wg_pairs_follow(ctx, &uid, member ? &body : NULL);
}

/* Updates the pairs after the ledger has changed. Normally we visit only the nodes whose rows
 * changed. When we must visit all nodes, we go in order of uid: the table of pairs is sorted by
 * uid, so new entries are appended and none has to be shifted. */
void wg_view_changed(struct route_ctx *ctx)
{
	const struct ledger *view = ctx->view;
	struct wg *wg = &ctx->wg;

	follow_rule(ctx);
	if (wg->view_version == 0 || wg->view_generation != view->generation) {
		for (size_t i = 0; i < view->n_peers; i++)
			follow_peer(ctx, view->peers[view->by_uid[i]].uid);
	} else {
		for (struct ledger_walk walk = ledger_walk_after(view, wg->view_version);
		     ledger_walk_next(view, &walk);)
			if (walk.peer)
				follow_peer(ctx, walk.peer->uid);
	}
	/* The loops above cannot find a peer whose row was deleted from the ledger. desired.c
	 * counts such peers in n_rowless, so when that count changes we look for their pairs and
	 * remove them. */
	if (wg->n_rowless != ctx->forwarding.n_rowless)
		for (size_t i = wg->n; i-- > 0;)
			if (!ledger_peer_by_uid(ctx->view, &wg->pairs[i].uid))
				follow_peer(ctx, wg->pairs[i].uid);
	wg->n_rowless = ctx->forwarding.n_rowless;
	wg->view_version = ctx->view->version;
	wg->view_generation = ctx->view->generation;
}

/* ---- sending and answering the probes that confirm a transport */

static enum datagram_via via_of(enum transport transport)
{
	return transport == TRANSPORT_WG ? VIA_WG : VIA_TUNNEL;
}

/* Whether the kernel has the pair's current configuration. Until it does, we neither probe nor
 * answer: an answer makes the other side move its traffic to the new transport, where our kernel
 * might still drop it. */
static bool is_in_kernel(const struct route_ctx *ctx, const struct wg_pair *pair)
{
	return GUARD(wg_kernel_first, wg_pair_is_installed(ctx, pair)) &&
	       (wg_pair_conduct(pair)->wanted != TRANSPORT_WG || wg_key_installed(ctx));
}

static void probe_pair(struct route_ctx *ctx, struct wg_pair *pair)
{
	int64_t wait_ms = pair->n_probes < PROBES_EAGER ? PROBE_AGAIN_MS * (1 + pair->n_probes / 2)
							: wg_timeout_ms(ctx);
	enum transport wanted = wg_pair_conduct(pair)->wanted;
	struct path_ends ends;

	pair->due = instant_add_ms(ctx->out->now, wait_ms);
	if (!is_in_kernel(ctx, pair))
		return;
	if (pair->n_probes < PROBES_EAGER)
		pair->n_probes++;
	if (path_ends_find(ctx, &pair->uid, &ends))
		channel_send(ctx, &ends,
			     (struct datagram){ DATAGRAM_TRANSPORT_ASK,
						.transport = { pair->attempt_id, wanted },
						.via = via_of(wanted) });
}

/* Whether to answer a probe on the transport `asked`. `pair` is NULL if neither node asks for
 * encryption, and then we answer only on VXLAN. */
static bool agrees_to(const struct route_ctx *ctx, const struct wg_pair *pair, enum transport asked)
{
	if (!pair)
		return asked == TRANSPORT_TUNNEL;
	return pair->peer.heard && !pair->stale &&
	       wg_pair_conduct(pair)->wanted != TRANSPORT_NONE &&
	       GUARD(wg_wanted_transport_only, asked == wg_pair_conduct(pair)->wanted) &&
	       is_in_kernel(ctx, pair);
}

void wg_received(struct route_ctx *ctx, const struct path_ends *ends,
		 const struct datagram *datagram)
{
	struct wg_pair *pair = wg_find_pair(&ctx->wg, &ends->member->uid);
	struct datagram_transport message = datagram->transport;

	if (RULE(wg_came_by, via_of(message.asked) != datagram->via))
		return;
	if (datagram->type == DATAGRAM_TRANSPORT_ANSWER) {
		if (pair && !pair->stale && message.attempt_id == pair->attempt_id &&
		    message.asked == wg_pair_conduct(pair)->wanted)
			wg_pair_answered(ctx, pair, message.routed);
	} else if (agrees_to(ctx, pair, message.asked)) {
		message.routed = wg_transport_to(ctx, &ends->member->uid);
		channel_send(ctx, ends,
			     (struct datagram){ DATAGRAM_TRANSPORT_ANSWER, .transport = message,
						.via = datagram->via });
		if (pair)
			wg_pair_probed(ctx, pair);
	}
}

static void visit_pair(struct route_ctx *ctx, struct uid uid)
{
	struct wg_pair *pair;

	follow_peer(ctx, uid);
	pair = wg_find_pair(&ctx->wg, &uid);
	if (pair && wg_pair_needs_answer(pair) && instant_reached(ctx->out->now, pair->due))
		probe_pair(ctx, pair);
}

/* A tick checks each pair's deadline, and handles at most PAIRS_PER_TICK pairs. No tick is
 * scheduled while all pairs are stable. */
static void run_tick(struct route_ctx *ctx)
{
	struct wg *wg = &ctx->wg;
	struct uid due[PAIRS_PER_TICK];
	size_t n_due = 0, first = wg->cursor;

	wg->due = instant_never();
	wg->next_tick = instant_add_ms(ctx->out->now, TICK_MS);
	for (size_t i = 0; i < wg->n && n_due < PAIRS_PER_TICK; i++) {
		size_t at = (first + i) % wg->n;
		const struct wg_pair *pair = &wg->pairs[at];

		wg->cursor = at + 1;
		if (pair->stale || instant_reached(ctx->out->now, wg_pair_deadline(pair)))
			due[n_due++] = pair->uid;
		else
			wg->due = instant_min(wg->due, wg_pair_deadline(pair));
	}
	for (size_t i = 0; i < n_due; i++)
		visit_pair(ctx, due[i]);
	if (n_due > 0)
		wg->due = ctx->out->now;
}

void wg_run(struct route_ctx *ctx)
{
	struct wg *wg = &ctx->wg;

	follow_self(ctx);
	if (instant_reached(ctx->out->now, instant_max(wg->due, wg->next_tick)))
		run_tick(ctx);
	wg_key_run(ctx);
}

struct instant wg_deadline(const struct wg *wg)
{
	return instant_min(wg->key_due, instant_max(wg->due, wg->next_tick));
}

/* ---- read-only queries about the pairs and our WireGuard device */

/* We report that a peer does not answer only after this many probes, which take longer than the 5 s
 * that WireGuard needs to retry a lost handshake. */
enum { PROBES_UNANSWERED = 6 };

struct wg_pair *wg_find_pair(const struct wg *wg, const struct uid *uid)
{
	return VEC_FIND(wg->pairs, wg->n, i, uid_cmp(&wg->pairs[i].uid, uid));
}

enum transport wg_transport_to(const struct route_ctx *ctx, const struct uid *uid)
{
	const struct wg_pair *pair = wg_find_pair(&ctx->wg, uid);

	return pair ? wg_pair_conduct(pair)->routed : TRANSPORT_TUNNEL;
}

int64_t wg_timeout_ms(const struct route_ctx *ctx)
{
	return 30000 + 10 * (int64_t)ctx->view->n_peers;
}

uint32_t wg_device_mtu(const struct route_ctx *ctx)
{
	uint32_t tunnel_mtu = ctx->node->last_mtu, extra = WEFT_WG_OVERHEAD - WEFT_TUNNEL_OVERHEAD;
	uint32_t mtu = tunnel_mtu > extra ? tunnel_mtu - extra : 0;
	bool has_ipv6 = ctx->settings->ipv6 && tunnel_mtu >= IP6_MTU_MIN;

	/* The kernel disables IPv6 on a device whose MTU is below IP6_MTU_MIN. If WireGuard's
	 * overhead takes us below that, we keep the minimum anyway, and accept that the largest
	 * encrypted packets are fragmented on the underlay. */
	return has_ipv6 && mtu < IP6_MTU_MIN ? IP6_MTU_MIN : mtu;
}

uint32_t wg_pod_mtu(const struct route_ctx *ctx)
{
	return ctx->wg.device.wanted ? wg_device_mtu(ctx) : ctx->node->last_mtu;
}

const char *wg_trouble_text(const struct route_ctx *ctx)
{
	return ctx->wg.trouble && uid_is_zero(&ctx->wg.key.uid)
		       ? "WireGuard's key cannot be stored in /run/weft: make room in /run"
		       : ctx->node->kernel.no_wg.text;
}

bool wg_is_needed_by_default(const struct route_ctx *ctx)
{
	if (configured_rule(ctx) == ENCRYPT_ALL || node_is_behind_nat(ctx->node))
		return false;
	for (size_t i = 0; i < ctx->wg.n; i++)
		if (wg_pair_is_public(ctx, &ctx->wg.pairs[i]) &&
		    wg_pair_must_encrypt(ctx, &ctx->wg.pairs[i]))
			return true;
	return has_public_address(ctx);
}

bool wg_cut_off(const struct wg *wg)
{
	return !wg->shown && wg->rule == ENCRYPT_ALL;
}

struct member_wg wg_own_part(const struct wg *wg)
{
	struct member_wg part = { .rule = wg->rule, .trouble = wg->trouble };

	if (wg->shown)
		part.key = wg->device.claim;
	return part;
}

/* ---- a pair's encryption state, for `weftctl status` */

static enum wg_blocker blocker_of(const struct wg *wg, const struct wg_pair *pair)
{
	if (!pair->peer.heard)
		return BLOCKER_UNHEARD;
	if (wg_pair_conduct(pair)->wanted == TRANSPORT_NONE) {
		if (wg->trouble)
			return BLOCKER_OWN_ERROR;
		if (pair->peer.trouble)
			return BLOCKER_PEER_ERROR;
		if (pair->key.is_false)
			return BLOCKER_FALSE_KEY;
		return wg->shown ? BLOCKER_NO_KEY : BLOCKER_MOVING;
	}
	if (pair->state == PAIR_PLAIN || pair->state == PAIR_ENCRYPTED)
		return BLOCKER_NONE;
	return pair->n_probes > PROBES_UNANSWERED ? BLOCKER_NO_ANSWER : BLOCKER_MOVING;
}

static struct wg_facts facts_of(const struct route_ctx *ctx, const struct wg_pair *pair)
{
	return (struct wg_facts){
		.transport = wg_pair_conduct(pair)->routed,
		.wanted = wg_pair_conduct(pair)->wanted,
		.sealed = !wg_pair_conduct(pair)->accepts_vxlan,
		.must_encrypt = wg_pair_must_encrypt(ctx, pair),
		.key_unacked = pair->state == PAIR_REKEYING,
		.blocker = blocker_of(&ctx->wg, pair),
		.trouble = pair->peer.trouble,
		.pk = pair->key.peer.pk,
	};
}

void wg_facts(const struct route_ctx *ctx, const struct uid *uid, struct wg_facts *ret)
{
	const struct wg_pair *pair = wg_find_pair(&ctx->wg, uid);

	*ret = pair ? facts_of(ctx, pair) : (struct wg_facts){ 0 };
	if (!pair || wg_pair_is_installed(ctx, pair))
		return;
	/* `sealed` tells the user that the peer's unencrypted packets are dropped, which is the job
	 * of our nftables table. If the update that adds this rule has failed, those packets still
	 * get through, so do not report the pair as sealed. */
	if (ctx->node->kernel.no_table[0] && ctx->node->kernel.serial < pair->seal_serial)
		ret->sealed = false;
	if ((ctx->node->kernel.no_table[0] || ctx->node->kernel.failed) &&
	    (ret->blocker == BLOCKER_MOVING || ret->blocker == BLOCKER_NO_ANSWER ||
	     (ret->blocker == BLOCKER_NONE && ret->sealed != wg_pair_nexthop(pair).sealed)))
		ret->blocker = BLOCKER_OWN_KERNEL;
}
