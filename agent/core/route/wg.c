/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides by which transport each peer is reached (protocol.md 3.13). Both nodes of a pair derive
 * the wanted transport from their two records, open it, and probe it. A node answers only on the
 * transport that it wants, and keeps a transport open on which it has answered. So a move loses no
 * packet:
 *
 *   on M --wants L--> opens L --an answer--> routes by L --an answer that names L--> closes M
 *
 * This file follows the ledger, and sends and answers the probes. wg_peer.c has the state machine
 * of one pair, and wg_keys.c has this node's key and device.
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

void transports_done(struct transports *transports)
{
	free(transports->pairs);
	free(transports->key_sums);
	free(transports->found);
}

/* ---- this node */

/* All prefixes that contain one address are nested, so the widest one covers the others. */
static struct ip_prefix trusted_around(const struct config *settings, struct ip address)
{
	struct ip_prefix widest = ip_prefix_of_host(address);

	for (size_t i = 0; i < settings->n_trusted; i++)
		if (settings->trusted[i].len < widest.len &&
		    ip_prefix_has(settings->trusted[i], &address))
			widest.len = settings->trusted[i].len;
	return widest;
}

/* Without authentication we ignore the peers' --encrypt settings. Any host could otherwise switch
 * encryption on, with keys of its choice. */
static void follow_self(struct route_ctx *ctx)
{
	bool ignores_rules = ctx->settings->gossip_only ||
			     key_ids_have(&ctx->keys->ids, KEY_ID_NONE);
	struct transports *transports = &ctx->transports;
	struct ip address = node_underlay_ip(ctx->node);

	if (address.len > 0 && !ip_eq(&address, &transports->wg_policy.trusted.ip)) {
		transports->wg_policy.trusted = trusted_around(ctx->settings, address);
		pairs_review(ctx);
	}
	if (ignores_rules != transports->ignores_rules)
		pairs_review(ctx);
	transports->ignores_rules = ignores_rules;
}

static enum encrypt_rule strictest_rule(const struct route_ctx *ctx)
{
	/* VXLAN cannot pass a NAT, because its answers do not go to the source port. */
	enum encrypt_rule rule = node_is_behind_nat(ctx->node) ? ENCRYPT_ALL
							       : ctx->settings->encrypt;

	if (rule < ctx->node->floor.encrypt)
		rule = ctx->node->floor.encrypt;
	if (rule < ctx->view->config.encrypt)
		rule = (enum encrypt_rule)ctx->view->config.encrypt;
	return ctx->settings->gossip_only ? ENCRYPT_OFF : rule;
}

void transports_start(struct route_ctx *ctx, const struct start *start)
{
	struct transports *transports = &ctx->transports;
	bool in_use = false;

	transports->due = instant_never();
	transports->wg_policy.rule = strictest_rule(ctx);
	follow_self(ctx);
	transports->n_found = start->n_routes;
	if (start->n_routes > 0)
		transports->found =
			xmemdup(start->routes, start->n_routes * sizeof(*start->routes));
	for (size_t i = 0; i < start->n_routes; i++)
		in_use |= start->routes[i].transport == TRANSPORT_WG || start->routes[i].wg;
	transport_keys_start(ctx, in_use);
}

/* ---- the ledger's rows */

static void follow_peer(struct route_ctx *ctx, struct uid uid)
{
	const struct member *member;
	struct member_body body;

	if (ctx->transports.wg_policy.rule == ENCRYPT_OFF &&
	    !transports_find(&ctx->transports, &uid))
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

/* Restores the pairs from the routes that were found at the start. A route is ignored if its block
 * has had a new owner since, which shows in a different nexthop address. */
static void resume_routes(struct route_ctx *ctx)
{
	const struct ledger *view = ctx->view;
	struct transports *transports = &ctx->transports;
	struct owned_route *routes = xcalloc(transports->n_found, sizeof(*routes));
	size_t n = 0;

	for (size_t i = 0; i < transports->n_found; i++) {
		uint32_t block = (transports->found[i].dst.ip - view->config.range.ip) / BLOCK_SIZE;

		if (block < view->n_blocks && view->blocks[block].state == BLOCK_OWNED &&
		    !uid_eq(&view->blocks[block].owner, &ctx->settings->uid) &&
		    transports->found[i].hop ==
			    nexthops_hop_of(&ctx->forwarding.nexthops, &view->blocks[block].owner))
			routes[n++] = (struct owned_route){ view->blocks[block].owner,
							    &transports->found[i] };
	}
	qsort(routes, n, sizeof(*routes), owned_route_cmp);
	for (size_t i = 0; i < n; i++)
		pairs_resume(ctx, &routes[i].owner, routes[i].route);
	free(routes);
	free(transports->found);
	transports->found = NULL;
	transports->n_found = 0;
}

/* A new ledger is read in order of uid, so that each insert appends to the sorted tables. */
void transports_view_changed(struct route_ctx *ctx)
{
	const struct ledger *view = ctx->view;
	struct transports *transports = &ctx->transports;

	if (transports->wg_policy.rule != strictest_rule(ctx)) {
		transports->wg_policy.rule = strictest_rule(ctx);
		transports->view_version = 0;
		gossip_self_changed(ctx->member);
		out_log(ctx->out, TRACE_INFO, "%s sets encryption -> this node's rule is '%s'",
			node_is_behind_nat(ctx->node) ? "NAT" : "the ledger",
			encrypt_rule_name(transports->wg_policy.rule));
	}
	if (transports->n_found > 0)
		resume_routes(ctx);
	if (transports->view_version == 0 || transports->view_generation != view->generation) {
		for (size_t i = 0; i < view->n_peers; i++)
			follow_peer(ctx, view->peers[view->by_uid[i]].uid);
	} else {
		for (struct ledger_walk walk = ledger_walk_after(view, transports->view_version);
		     ledger_walk_next(view, &walk);)
			if (walk.peer)
				follow_peer(ctx, walk.peer->uid);
	}
	/* desired.c has removed peers whose node name went to another uid. Remove their pairs
	 * too. */
	if (transports->n_rowless != ctx->forwarding.n_rowless)
		for (size_t i = transports->n; i-- > 0;)
			if (!ledger_peer_by_uid(ctx->view, &transports->pairs[i].uid))
				follow_peer(ctx, transports->pairs[i].uid);
	transports->n_rowless = ctx->forwarding.n_rowless;
	transports->view_version = ctx->view->version;
	transports->view_generation = ctx->view->generation;
}

/* ---- probes */

static enum datagram_via via_of(enum transport transport)
{
	return transport == TRANSPORT_WG ? VIA_WG : VIA_TUNNEL;
}

/* Probes and answers are meaningful only after the kernel has the pair's current configuration. */
static bool is_in_kernel(const struct route_ctx *ctx, const struct pair *pair)
{
	return GUARD(wg_kernel_first, pair_is_installed(ctx, pair)) &&
	       (pair->wanted != TRANSPORT_WG || transport_keys_installed(ctx));
}

static void probe_pair(struct route_ctx *ctx, struct pair *pair)
{
	int64_t wait_ms = pair->n_probes < PROBES_EAGER ? PROBE_AGAIN_MS * (1 + pair->n_probes / 2)
							: transports_timeout_ms(ctx);
	struct path_ends ends;

	pair->due = instant_add_ms(ctx->out->now, wait_ms);
	if (!is_in_kernel(ctx, pair))
		return;
	if (pair->n_probes < PROBES_EAGER)
		pair->n_probes++;
	if (!path_ends_find(ctx, &pair->uid, &ends))
		return;
	ends.token = pair->token;
	path_ends_send_probe(ctx, &ends, via_of(pair->wanted), DATAGRAM_SIZE_MIN);
}

static void answer_probe(struct route_ctx *ctx, struct pair *pair, const struct path_ends *ends,
			 const struct datagram *probe)
{
	bool agrees = pair->heard && !pair->stale && pair->wanted != TRANSPORT_NONE &&
		      GUARD(wg_wanted_transport_only, probe->via == via_of(pair->wanted)) &&
		      is_in_kernel(ctx, pair);
	struct datagram answer = *probe;

	/* The peer's native_routing.c needs an answer through the tunnel whatever we want. */
	if (!agrees && (probe->via != VIA_TUNNEL || pair->transport != TRANSPORT_TUNNEL))
		return;
	answer.type = DATAGRAM_ANSWER;
	answer.transport = agrees ? pair->transport : TRANSPORT_NONE;
	path_ends_send(ctx, ends, answer);
	if (agrees)
		pair_probed(ctx, pair);
}

bool transports_datagram(struct route_ctx *ctx, const struct path_ends *ends,
			 const struct datagram *datagram)
{
	struct pair *pair = transports_find(&ctx->transports, &datagram->sender);

	if (!pair || (datagram->type == DATAGRAM_ANSWER && datagram->token != pair->token))
		return datagram->via != VIA_TUNNEL;
	if (!GUARD(wg_came_by, via_of(datagram->came_by) == datagram->via))
		return true;
	if (datagram->type == DATAGRAM_PROBE)
		answer_probe(ctx, pair, ends, datagram);
	else if (datagram->type == DATAGRAM_ANSWER && !pair->stale &&
		 datagram->via == via_of(pair->wanted))
		pair_answered(ctx, pair, datagram->transport);
	return true;
}

static void visit_pair(struct route_ctx *ctx, struct uid uid)
{
	struct pair *pair;

	follow_peer(ctx, uid);
	pair = transports_find(&ctx->transports, &uid);
	if (pair && pair_needs_answer(pair) && instant_reached(ctx->out->now, pair->due))
		probe_pair(ctx, pair);
}

/* A tick checks each pair's deadline, and handles at most PAIRS_PER_TICK pairs. No tick is
 * scheduled while all pairs are stable. */
static void run_tick(struct route_ctx *ctx)
{
	struct transports *transports = &ctx->transports;
	struct uid due[PAIRS_PER_TICK];
	size_t n_due = 0, first = transports->cursor;

	transports->due = instant_never();
	transports->next_tick = instant_add_ms(ctx->out->now, TICK_MS);
	for (size_t i = 0; i < transports->n && n_due < PAIRS_PER_TICK; i++) {
		size_t at = (first + i) % transports->n;
		const struct pair *pair = &transports->pairs[at];

		transports->cursor = at + 1;
		if (pair->stale || instant_reached(ctx->out->now, pair_deadline(pair)))
			due[n_due++] = pair->uid;
		else
			transports->due = instant_min(transports->due, pair_deadline(pair));
	}
	for (size_t i = 0; i < n_due; i++)
		visit_pair(ctx, due[i]);
	if (n_due > 0)
		transports->due = ctx->out->now;
}

void transports_run(struct route_ctx *ctx)
{
	struct transports *transports = &ctx->transports;

	follow_self(ctx);
	if (instant_reached(ctx->out->now, instant_max(transports->due, transports->next_tick)))
		run_tick(ctx);
	transport_keys_run(ctx);
}

struct instant transports_deadline(const struct transports *transports)
{
	return instant_min(transports->keys_due,
			   instant_max(transports->due, transports->next_tick));
}

/* ---- lookups, which change nothing */

enum { PROBES_UNANSWERED = 6 }; /* take longer than a lost handshake, which costs 5 s */

struct pair *transports_find(const struct transports *transports, const struct uid *uid)
{
	return VEC_FIND(transports->pairs, transports->n, i,
			uid_cmp(&transports->pairs[i].uid, uid));
}

enum transport transports_transport_to(const struct route_ctx *ctx, const struct uid *uid)
{
	const struct pair *pair = transports_find(&ctx->transports, uid);

	return pair ? pair->transport : TRANSPORT_TUNNEL;
}

unsigned pair_open_transports(const struct pair *pair)
{
	return pair->used | transport_bit(pair->transport) | transport_bit(pair->wanted);
}

bool pair_is_installed(const struct route_ctx *ctx, const struct pair *pair)
{
	const uint32_t *refused = ctx->node->kernel.refused_hops;

	for (size_t i = 0; i < REFUSED_HOPS_MAX && refused[i]; i++)
		if (refused[i] == nexthops_hop_of(&ctx->forwarding.nexthops, &pair->uid))
			return false;
	return ctx->node->kernel.serial >= pair->serial;
}

struct nexthop_transport pair_nexthop(const struct pair *pair)
{
	struct nexthop_transport nexthop = { 0 };

	if (!pair)
		return nexthop;
	nexthop.transport = pair->transport;
	nexthop.sealed = !(pair_open_transports(pair) & transport_bit(TRANSPORT_TUNNEL));
	nexthop.standby = pair->wanted == TRANSPORT_TUNNEL && pair->transport != TRANSPORT_TUNNEL;
	if (pair_open_transports(pair) & transport_bit(TRANSPORT_WG))
		nexthop.wg = pair->key.peer;
	return nexthop;
}

struct instant pair_deadline(const struct pair *pair)
{
	return instant_min(pair->due, instant_min(pair->closes, pair->seals));
}

int64_t transports_timeout_ms(const struct route_ctx *ctx)
{
	return 30000 + 10 * (int64_t)ctx->view->n_peers;
}

uint32_t transports_device_mtu(const struct route_ctx *ctx)
{
	const struct underlay *underlay = &ctx->node->underlay;
	uint32_t mtu = node_transport_mtu(underlay->mtu, underlay->ip.len, TRANSPORT_WG);
	bool has_ipv6 = ctx->settings->ipv6 && node_pod_mtu(underlay) >= IP6_MTU_MIN;

	/* The kernel disables IPv6 on a device with a smaller MTU. It is better to let the outer
	 * packets be fragmented. */
	return has_ipv6 && mtu < IP6_MTU_MIN ? IP6_MTU_MIN : mtu;
}

uint32_t transports_pod_mtu(const struct route_ctx *ctx)
{
	return ctx->transports.device.wanted ? transports_device_mtu(ctx)
					     : node_pod_mtu(&ctx->node->underlay);
}

const char *transports_no_wg(const struct route_ctx *ctx)
{
	return ctx->transports.trouble && uid_is_zero(&ctx->transports.key.uid)
		       ? "WireGuard's key cannot be stored in /run/weft: make room in /run"
		       : ctx->node->kernel.no_wg.text;
}

bool transports_cut_off(const struct transports *transports)
{
	return !transports->shown && transports->wg_policy.rule == ENCRYPT_ALL;
}

struct member_wg transports_own_part(const struct transports *transports)
{
	struct member_wg part = { .rule = transports->wg_policy.rule,
				  .trouble = transports->trouble };

	if (part.rule == ENCRYPT_UNTRUSTED)
		part.trusted_len = transports->wg_policy.trusted.len;
	if (transports->shown) {
		part.key = transports->device.claim;
		part.key_series = transports->key.series;
	}
	return part;
}

/* The statement names no cluster, because a new node has its key before it joins one. */
void transports_key_statement(const struct uid *uid, struct statement *ret)
{
	sign_statement_begin(ret, "weft wireguard 1", &(struct uuid){ 0 });
	sign_statement_add_bytes(ret, uid->b, sizeof(uid->b));
}

/* ---- status */

static enum transport_blocker blocker_of(const struct transports *transports,
					 const struct pair *pair)
{
	if (!pair->heard)
		return BLOCKER_UNHEARD;
	if (pair->rule != PAIR_PLAIN && pair->wanted != TRANSPORT_WG) {
		if (transports->trouble)
			return BLOCKER_OWN_ERROR;
		if (pair->trouble)
			return BLOCKER_PEER_ERROR;
		if (pair->false_key)
			return BLOCKER_FALSE_KEY;
		return transports->shown ? BLOCKER_NO_KEY : BLOCKER_MOVING;
	}
	if (pair_open_transports(pair) == transport_bit(pair->wanted) && !pair->rebooted &&
	    !pair->key_unacked)
		return BLOCKER_NONE;
	return pair->n_probes > PROBES_UNANSWERED ? BLOCKER_NO_ANSWER : BLOCKER_MOVING;
}

static struct transport_facts facts_of(const struct transports *transports, const struct pair *pair)
{
	return (struct transport_facts){
		.transport = pair->transport,
		.wanted = pair->wanted,
		.sealed = !(pair_open_transports(pair) & transport_bit(TRANSPORT_TUNNEL)),
		.rule = pair->rule,
		.by = pair->by,
		.by_peer = pair->by_peer,
		.key_unacked = pair->key_unacked,
		.blocker = blocker_of(transports, pair),
		.trouble = pair->trouble,
		.pk = pair->key.peer.pk,
	};
}

void transports_facts(const struct route_ctx *ctx, const struct uid *uid,
		      struct transport_facts *ret)
{
	const struct pair *pair = transports_find(&ctx->transports, uid);

	*ret = pair ? facts_of(&ctx->transports, pair) : (struct transport_facts){ 0 };
	if (!pair || pair_is_installed(ctx, pair))
		return;
	/* Our nftables table is what drops unencrypted packets, and its update has failed. */
	if (ctx->node->kernel.no_table[0] && ctx->node->kernel.serial < pair->seal_serial)
		ret->sealed = false;
	if ((ctx->node->kernel.no_table[0] || ctx->node->kernel.failed) &&
	    (ret->blocker == BLOCKER_MOVING || ret->blocker == BLOCKER_NO_ANSWER ||
	     (ret->blocker == BLOCKER_NONE && ret->sealed != pair_nexthop(pair).sealed)))
		ret->blocker = BLOCKER_OWN_KERNEL;
}
