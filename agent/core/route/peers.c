/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table of peers that this node probes. In a small cluster we probe every peer. In a large one
 * we probe a random sample, plus the peers with traffic and those with a fault. Any other peer
 * either uses its default path and has no entry, or keeps its entry and is probed only rarely.
 */
#include "core/route/private.h"

#include <stdlib.h>

#include "base/vec.h"
#include "base/xalloc.h"

enum {
	SAMPLED_MS = 40000, /* how long a peer stays in the sample */
	BUSY_MAX = 112,     /* peers with traffic are added until the sample has this size */
	PEERS_MAX = PEERS_SAMPLE_MAX + 1024,
	NEW_PER_SECOND = 10,
	RETRY_MS = 1000,
	FIRST_TCP_SPREAD_MS = 20000,
};

struct peer *peers_find(const struct peers *peers, const struct uid *uid)
{
	struct peer **found =
		VEC_FIND(peers->items, peers->n, i, uid_cmp(&peers->items[i]->uid, uid));

	return found ? *found : NULL;
}

bool peers_are_sampled(const struct route_ctx *ctx)
{
	return ctx->member->members.n > PEERS_ALL_MAX + 1;
}

/* Returns the peer's entry, adding one if necessary, or NULL if the table is full. We may
 * have probed this peer before, and it would treat lower sequence numbers as replays. A new entry
 * therefore starts numbering at the total number of probes that we have sent. */
static struct peer *find_or_add(struct route_ctx *ctx, const struct uid *uid, int64_t wait_ms)
{
	struct peers *peers = &ctx->peers;
	size_t at = VEC_LOWER_BOUND(peers->n, i, uid_cmp(&peers->items[i]->uid, uid) < 0);
	struct peer *peer = peers_find(peers, uid);

	if (peer || peers->n == PEERS_MAX)
		return peer;
	peer = *VEC_INSERT(peers->items, peers->n, peers->cap, at) = xcalloc(1, sizeof(*peer));
	peer->uid = *uid;
	peer->chosen = SLOT_DIRECT;
	peer->flawed_at = instant_never();
	punch_anew(peer);
	peer->verdict.since = ctx->out->now;
	peer->prober.number = peers->n_probes;
	peer->prober.due = route_in_ms(ctx, wait_ms);
	peer->tcp.due = route_in_ms(ctx, wait_ms + (int64_t)prng_below(&ctx->node->prng,
								       FIRST_TCP_SPREAD_MS));
	peers->due = instant_min(peers->due, peer->prober.due);
	paths_refresh(ctx, peer);
	return peer;
}

struct peer *peers_sample(struct route_ctx *ctx, const struct uid *uid, int64_t wait_ms)
{
	struct peers *peers = &ctx->peers;
	bool has_room = peers->n_sampled < PEERS_SAMPLE_MAX;
	struct peer *peer = has_room ? find_or_add(ctx, uid, wait_ms) : peers_find(peers, uid);

	if (!peer)
		return NULL;
	peer->sampled_until = route_in_ms(ctx, SAMPLED_MS);
	if (!peer->is_sampled && has_room) {
		peer->is_sampled = true;
		peers->n_sampled++;
		peer->prober.due = instant_min(peer->prober.due, route_in_ms(ctx, wait_ms));
		peers->due = instant_min(peers->due, peer->prober.due);
	}
	return peer;
}

static void free_peer(struct peer *peer)
{
	free(peer->prober.unanswered);
	free(peer);
}

static void remove_peer(struct route_ctx *ctx, struct peer *peer)
{
	struct peers *peers = &ctx->peers;
	size_t at = VEC_LOWER_BOUND(peers->n, i, uid_cmp(&peers->items[i]->uid, &peer->uid) < 0);

	VEC_REMOVE(peers->items, peers->n, at);
	peers->n_sampled -= peer->is_sampled;
	if (peer_is_relayed(peer))
		gossip_self_changed(ctx->member);
	route_member_changed(ctx, &peer->uid);
	path_faults_measured(ctx, NULL);
	free_peer(peer);
}

void peers_done(struct peers *peers)
{
	for (size_t i = 0; i < peers->n; i++)
		free_peer(peers->items[i]);
	free(peers->items);
}

/* Whether the entry must be kept when we stop probing the peer, because the kernel's configuration
 * depends on it: it records a path other than the default, a MAC address for native routing, or a
 * reduced MTU. */
static bool holds_choice(const struct peer *peer)
{
	return peer->has_moved || peer->chosen == SLOT_NONE || !mac_is_zero(&peer->nic) ||
	       peer->route.sizes.mtu;
}

/* ---- reacting to changes in a peer's record */

/* The peer's agent has restarted. The probes that it missed say nothing about the paths, so discard
 * them. */
static void follow_restart(struct peer *peer)
{
	peer->prober.n = 0;
	history_restart(&peer->route);
	for (enum path_slot slot = SLOT_NATIVE; slot < SLOTS; slot++)
		history_restart(&peer->paths[slot].history);
}

void peers_follow_record(struct route_ctx *ctx, const struct uid *uid,
			 const struct member_body *body)
{
	struct peer *peer = peers_find(&ctx->peers, uid);
	struct mac nic;

	nat_follow_record(ctx, uid, body);
	if (uid_eq(uid, &ctx->settings->uid))
		return;
	paths_refresh_through(ctx, uid);
	if (!body) {
		if (peer)
			remove_peer(ctx, peer);
		return;
	}
	nic = native_routing_nic_of(ctx, uid, body);
	if (nat_first_slot(ctx, body) == SLOT_NONE)
		peer = peers_sample(ctx, uid, 0);
	else if (!mac_is_zero(&nic))
		peer = find_or_add(ctx, uid, PROBE_FIRST_MS);
	if (!peer)
		return;
	if (ctx->node->underlay.have)
		peer->nic = nic;
	if (peer->nonce != body->nonce)
		follow_restart(peer);
	paths_refresh(ctx, peer);
	probe_stir(ctx, peer);
	if (peer->chosen == SLOT_NONE)
		probe_hurry(ctx, peer, PROBE_FIRST_MS);
}

void peers_follow_all(struct route_ctx *ctx)
{
	for (size_t i = 0; i < ctx->member->members.n; i++) {
		const struct member *member = ctx->member->members.slots[i];
		struct member_body body;

		gossip_body(ctx->member, member, &body);
		peers_follow_record(ctx, &member->uid, &body);
	}
}

/* ---- recovering paths from the kernel after a restart */

static bool is_at(const struct peer_row *row, const struct ip *address)
{
	struct ip own = endpoint_ip(&row->endpoint);

	return row->status == PEER_ATTACHED && address->len && ip_eq(&own, address);
}

/* Returns the relay that this kernel route uses, or NULL if the route leads directly to the
 * peer. */
static const struct uid *find_relay(const struct route_ctx *ctx, const struct uid *uid,
				    const struct found_route *route)
{
	const struct ledger *view = ctx->view;
	struct ip to = endpoint_ip(&route->sends_to);

	if (route->transport == TRANSPORT_WG)
		return prefix_has(view->config.range, ip_to4(&to))
			       ? &view->blocks[path_ends_block_of(ctx, ip_to4(&to))].owner
			       : NULL;
	if (!to.len || is_at(ledger_peer_by_uid(view, uid), &to))
		return NULL;
	for (size_t i = 0; i < view->n_peers; i++)
		if (is_at(&view->peers[i], &to))
			return &view->peers[i].uid;
	return NULL;
}

/* Whether the kernel may know an endpoint that the peer's first record after a restart lacks. */
static bool may_have_roamed(const struct route_ctx *ctx, struct endpoint at)
{
	return ctx->nat.is_behind || at.ip_len != ctx->node->underlay_len ||
	       at.port != ctx->settings->wg_port;
}

void peers_resume(struct route_ctx *ctx, const struct uid *uid, const struct found_route *route)
{
	const struct uid *relay = find_relay(ctx, uid, route);
	bool is_small = route->mtu && route->mtu != node_pod_mtu(&ctx->node->underlay);
	struct path path = { PATH_KIND_DIRECT };
	enum path_slot slot = SLOT_NONE;
	struct peer *peer;

	if (route->transport == TRANSPORT_WG)
		path.wg = route->sends_to;
	else
		path.vtep = endpoint_ip(&route->sends_to);
	if (route->native) {
		slot = SLOT_NATIVE;
		path = (struct path){ PATH_KIND_NATIVE };
	} else if (relay) {
		slot = SLOT_RELAY;
		path.kind = PATH_KIND_RELAYED;
		path.relay = *relay;
		gossip_self_changed(ctx->member);
	} else if (path.wg.ip_len && may_have_roamed(ctx, path.wg)) {
		slot = SLOT_SEEN;
	}
	peer = slot || is_small ? find_or_add(ctx, uid, slot ? 0 : PROBE_FIRST_MS) : NULL;
	if (!peer)
		return;
	peer->block = path_ends_block_of(ctx, route->dst.ip);
	if (is_small)
		peer->route.sizes.mtu = route->mtu;
	if (slot) {
		peer->paths[slot] = path;
		peer->chosen = slot;
		peer->has_moved = true;
	}
	route_member_changed(ctx, uid);
}

/* ---- choosing the sample of peers to probe */

static bool is_sampled(const struct route_ctx *ctx, const struct uid *uid)
{
	const struct peer *peer = peers_find(&ctx->peers, uid);

	return peer && peer->is_sampled;
}

static void add_to_sample(struct route_ctx *ctx, const struct uid *uid, size_t *n_added)
{
	struct path_ends ends;

	if (!is_sampled(ctx, uid) && path_ends_find(ctx, uid, &ends))
		peers_sample(ctx, uid,
			     PROBE_FIRST_MS + (int64_t)((*n_added)++ / NEW_PER_SECOND) * 1000);
}

/* A peer with a faulty path stays in the sample until the path works again, unless the peer itself
 * already reports that all its paths are broken. */
static bool stays_in_sample(const struct route_ctx *ctx, const struct peer *peer)
{
	if (!route_is_past(ctx, peer->sampled_until))
		return true;
	if (peer->verdict.unreachable)
		return ctx->faults.unreachable_from_all || path_faults_unexplained(ctx, peer);
	return peer->verdict.announced ||
	       (!peer->verdict.is_faulty && verdict_is_unsettled(ctx, peer));
}

static const struct uid *uid_in_ring(const struct members *members, size_t at)
{
	return &members->slots[members->ring[at % members->n]]->uid;
}

/* Drops expired peers from the sample and refills it. It always includes the member with the next
 * uid after ours, wrapping around, so that every node is probed by some node. The others are
 * consecutive members from a random position, which is as good as a random choice because uids are
 * hashes. */
static void draw_sample(struct route_ctx *ctx)
{
	const struct members *members = &ctx->member->members;
	size_t start = (size_t)prng_below(&ctx->node->prng, members->n), n_added = 0;
	size_t n_idle = 0, n_healthy = 0;

	for (size_t i = ctx->peers.n; i-- > 0;) {
		struct peer *peer = ctx->peers.items[i];
		bool is_idle = route_is_past(ctx, peer->busy_until);

		if (peer->is_sampled && stays_in_sample(ctx, peer)) {
			n_idle += is_idle;
			n_healthy += is_idle && !peer->verdict.is_faulty;
		} else if (!holds_choice(peer)) {
			remove_peer(ctx, peer);
		} else if (peer->is_sampled) {
			peer->is_sampled = false;
			ctx->peers.n_sampled--;
		}
	}
	add_to_sample(ctx, uid_in_ring(members, members_ring_after(members, &ctx->settings->uid)),
		      &n_added);
	for (size_t i = 0; i < PEERS_ALL_MAX; i++)
		if (n_healthy + n_added < PEERS_SAMPLE && n_idle + n_added < PEERS_ALL_MAX)
			add_to_sample(ctx, uid_in_ring(members, start + i), &n_added);
}

void peers_wake_for(struct route_ctx *ctx, const struct uid *uid, int64_t ms)
{
	struct path_ends ends;
	struct peer *peer;
	bool was_idle;

	if (!is_sampled(ctx, uid) && !path_ends_find(ctx, uid, &ends))
		return;
	peer = peers_sample(ctx, uid, 0);
	if (!peer || !peer->is_sampled)
		return;
	was_idle = route_is_past(ctx, peer->busy_until);
	peer->busy_until = instant_max(peer->busy_until, route_in_ms(ctx, ms));
	if (was_idle)
		probe_stir(ctx, peer);
}

void peers_wake(struct route_ctx *ctx, const struct uid *uid)
{
	peers_wake_for(ctx, uid, PEERS_AWAKE_MS);
}

/* If the peers with traffic do not all fit into the sample, the current entries are left to expire,
 * so that the others get a turn. */
void peers_follow_traffic(struct route_ctx *ctx, const struct bitmap *blocks)
{
	size_t start = (size_t)prng_below(&ctx->node->prng, ctx->view->n_blocks + 1);

	for (int half = 0; half < 2; half++) {
		size_t end = half ? start : ctx->view->n_blocks;

		for (size_t block = bitmap_next(blocks, half ? 0 : start);
		     block < end && ctx->peers.n_sampled < BUSY_MAX;
		     block = bitmap_next(blocks, block + 1))
			peers_wake(ctx, &ctx->view->blocks[block].owner);
	}
}

static void review_peers(struct route_ctx *ctx)
{
	struct peers *peers = &ctx->peers;
	size_t n_added = 0;

	peers->reviewed_at = ctx->out->now;
	peers->review_at = instant_never();
	if (peers_are_sampled(ctx)) {
		draw_sample(ctx);
		peers->review_at = route_in_ms(ctx, PEERS_REVIEW_MS);
		return;
	}
	for (size_t i = 0; i < ctx->member->members.n; i++)
		add_to_sample(ctx, uid_in_ring(&ctx->member->members, i), &n_added);
}

static void plan_review(struct route_ctx *ctx)
{
	struct peers *peers = &ctx->peers;

	if (peers->members_digest == ctx->member->members.digest &&
	    peers->view_version == ctx->view->version)
		return;
	peers->members_digest = ctx->member->members.digest;
	peers->view_version = ctx->view->version;
	if (instant_is_never(peers->review_at))
		peers->review_at = instant_add_ms(peers->reviewed_at, RETRY_MS);
	peers->due = instant_min(peers->due, peers->review_at);
}

/* ---- running the probes, on request and on schedule */

void peers_measure(struct route_ctx *ctx, const struct uid *uid)
{
	struct peer *peer;

	peers_wake(ctx, uid);
	peer = peers_find(&ctx->peers, uid);
	if (!peer)
		return;
	if (peer->direction_test.state == DIRECTION_TEST_NONE)
		peer->direction_test.at = ctx->out->now;
	for (enum path_slot slot = SLOT_NATIVE; slot < SLOT_RELAY && peer_is_relayed(peer); slot++)
		peer->paths[slot].flaw = FLAW_NONE;
	punch_join(ctx, peer);
	/* A TCP fault is reported only after several tests in a row have failed, and a restart
	 * resets that count. Do not restart while failures are being counted, or an operator's
	 * repeated requests could delay the verdict for ever. */
	if (!peer->tcp.is_wanted && (!peer->tcp.n_failed || peer->tcp.is_lost))
		probe_tcp_restart(ctx, peer);
	peer->tcp.is_wanted = true;
	history_doubt(&peer->route, ctx->out->now);
	doubt_refund(ctx, peer); /* the operator is waiting for a verdict */
	probe_hurry(ctx, peer, RETRY_MS);
}

/* A peer that cannot be probed keeps its path, but has no verdict. */
static void advance_peer(struct route_ctx *ctx, struct peer *peer)
{
	struct path_ends ends;

	if (path_ends_find(ctx, &peer->uid, &ends)) {
		probe_run(ctx, peer, &ends);
	} else if (!holds_choice(peer) || !ledger_member(ctx->view, &peer->uid)) {
		remove_peer(ctx, peer);
	} else {
		peer->verdict = (struct path_verdict){ .since = ctx->out->now };
		peer->prober.due = route_in_ms(ctx, route_is_past(ctx, peer->prober.hurries_until)
							    ? RETRY_MS
							    : RETRY_MS / 10);
		path_faults_measured(ctx, peer);
	}
}

void peers_run(struct route_ctx *ctx)
{
	struct peers *peers = &ctx->peers;

	if (ctx->settings->probe_port)
		plan_review(ctx);
	if (!route_is_past(ctx, peers->due))
		return;
	if (route_is_past(ctx, peers->review_at))
		review_peers(ctx);
	for (size_t i = peers->n; i-- > 0;)
		if (route_is_past(ctx, peers->items[i]->prober.due))
			advance_peer(ctx, peers->items[i]);
	peers->due = peers->review_at;
	peers->n_hurried = 0;
	for (size_t i = 0; i < peers->n; i++) {
		peers->due = instant_min(peers->due, peers->items[i]->prober.due);
		peers->n_hurried += probe_is_hurried(ctx, peers->items[i]);
	}
}
