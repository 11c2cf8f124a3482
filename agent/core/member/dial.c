/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Chooses which agents to connect to, and when (protocol.md 2.2).
 *
 * The cluster's members form a ring, ordered by their uids. An agent dials its successor in the
 * ring, which keeps the cluster connected, and two random members, which lets gossip spread in few
 * hops. While it has a command for the leader, it also opens a short-lived command connection to
 * the leader.
 *
 * To find the cluster in the first place, it tries the --peer addresses, the peers that it had
 * before it restarted, the Kubernetes Nodes, and the addresses suggested by peers that had no free
 * slot for another connection. Each address, called a target, has its own back-off.
 */
#include "core/member/private.h"

#include <stdlib.h>

#include "base/vec.h"
#include "base/xalloc.h"
#include "core/api/mutants.h"

enum { K8S_DRAWS = 16 }; /* how many random Kubernetes Nodes to consider at a time */

/* ---- the known addresses, and the outcome of the last dial of each */

void dial_done(struct dial *dial)
{
	for (size_t i = 0; i < dial->n; i++)
		free(dial->targets[i].why);
	dial_missing(dial, 0, NULL);
	free(dial->targets);
	free(dial->by_endpoint);
	*dial = (struct dial){ 0 };
}

/* The position that this endpoint has or would have in the sorted index. */
static size_t position(const struct dial *dial, const struct endpoint *endpoint)
{
	return VEC_LOWER_BOUND(dial->n, i,
			       endpoint_cmp(&dial->targets[dial->by_endpoint[i]].endpoint,
					    endpoint) < 0);
}

static struct dial_target *dial_find(const struct dial *dial, const struct endpoint *endpoint)
{
	size_t at = position(dial, endpoint);
	struct dial_target *target = at < dial->n ? &dial->targets[dial->by_endpoint[at]] : NULL;

	return target && endpoint_eq(&target->endpoint, endpoint) ? target : NULL;
}

static void remove_target(struct dial *dial, size_t at)
{
	vec_close_gap(dial->by_endpoint, dial->n, position(dial, &dial->targets[at].endpoint),
		      sizeof(*dial->by_endpoint));
	free(dial->targets[at].why);
	VEC_REMOVE(dial->targets, dial->n, at);
	for (size_t i = 0; i < dial->n; i++)
		dial->by_endpoint[i] -= dial->by_endpoint[i] > at;
}

/* Peers can suggest any number of addresses, so the number of targets that do not come from --peer
 * is limited. At the limit, this evicts the one with the earliest retry time. */
static void make_room(struct dial *dial)
{
	size_t n_learnt = 0, n = dial->n, longest = 0;

	for (size_t i = 0; i < n; i++) {
		if (dial->targets[i].configured)
			continue;
		if (n_learnt++ == 0 ||
		    instant_after(dial->targets[longest].next_at, dial->targets[i].next_at))
			longest = i;
	}
	if (n_learnt < DIAL_LEARNT_MAX)
		return;
	dial->evicted_until = dial->targets[longest].next_at;
	remove_target(dial, longest);
}

struct dial_target *dial_target(struct dial *dial, const struct endpoint *endpoint)
{
	struct dial_target *known = dial_find(dial, endpoint);
	struct dial_target target = {
		.endpoint = *endpoint,
		.next_at = { .ms = INT64_MIN },
		.backoff_ms = DIAL_BACKOFF_FIRST_MS,
	};
	size_t at;

	dial->changed = true;
	if (known)
		return known;
	make_room(dial);
	at = position(dial, &target.endpoint);
	dial->by_endpoint = vec_open_gap(dial->by_endpoint, &dial->cap_by_endpoint, dial->n, at,
					 sizeof(*dial->by_endpoint));
	dial->by_endpoint[at] = (uint32_t)dial->n;
	*VEC_PUSH(dial->targets, dial->n, dial->cap) = target;
	return &dial->targets[dial->n - 1];
}

void dial_configured(struct dial *dial, size_t n, const struct endpoint *peers)
{
	struct bitmap listed = { 0 };

	for (size_t i = 0; i < n; i++)
		if (dial_find(dial, &peers[i]))
			bitmap_set(&listed, (size_t)(dial_find(dial, &peers[i]) - dial->targets));
	/* A failure no longer counts if the operator has just added the address, which may now lead
	 * to another machine, or has removed it. We mark the other targets before we add any,
	 * because that may evict one that is not marked. */
	for (size_t i = dial->n; i-- > 0;)
		if (dial->targets[i].why && dial->targets[i].configured != bitmap_test(&listed, i))
			remove_target(dial, i);
		else
			dial->targets[i].configured = bitmap_test(&listed, i);
	bitmap_done(&listed);
	for (size_t i = 0; i < n; i++)
		dial_target(dial, &peers[i])->configured = true;
}

void dial_missing(struct dial *dial, size_t n, const char *const *names)
{
	for (size_t i = 0; i < dial->n_missing; i++)
		free(dial->missing[i]);
	free(dial->missing);
	dial->missing = n ? xcalloc(n, sizeof(*dial->missing)) : NULL;
	dial->n_missing = n;
	for (size_t i = 0; i < n; i++)
		dial->missing[i] = xstrdup(names[i]);
}

/* Starts or extends the back-off for this address. */
static void dial_failed(struct member_ctx *ctx, const struct endpoint *endpoint)
{
	struct dial_target *target = dial_target(&ctx->dial, endpoint);
	int64_t pause_ms = prng_jitter_ms(&ctx->node->prng, target->backoff_ms, 50);

	if (pause_ms > DIAL_BACKOFF_MAX_MS)
		pause_ms = DIAL_BACKOFF_MAX_MS;
	target->next_at = instant_add_ms(ctx->out->now, pause_ms);
	target->backoff_ms += target->backoff_ms / 2;
	if (target->backoff_ms > DIAL_BACKOFF_MAX_MS)
		target->backoff_ms = DIAL_BACKOFF_MAX_MS;
}

/* Records why a dial failed, for `weftctl status`. `since` remains the time of the first failure,
 * even if the reason changes. */
static void note(struct member_ctx *ctx, struct dial_target *target, enum target_state state,
		 const char *why)
{
	if (!target->why)
		target->since = ctx->out->now;
	free(target->why);
	target->why = xstrdup(why);
	target->state = state;
	target->full = target->is_self = false;
}

static void cache_endpoint(struct peer_cache *cache, const struct endpoint *endpoint)
{
	size_t at = 0;

	while (at < cache->n && at < PEER_CACHE_MAX - 1 && !endpoint_eq(&cache->at[at], endpoint))
		at++;
	cache->n += at == cache->n;
	memmove(&cache->at[1], &cache->at[0], at * sizeof(*cache->at));
	cache->at[0] = *endpoint;
}

void dial_greeted(struct member_ctx *ctx, const struct conn *conn, const struct hello *hello)
{
	bool says_none = uuid_is_zero(&hello->cluster);

	ctx->dial.changed = true;
	if (conn->listens.ip_len == ctx->node->underlay_len && !conn->in_tunnel)
		cache_endpoint(&ctx->dial.cache, &conn->listens);
	for (size_t i = 0; i < ctx->dial.n; i++) {
		struct dial_target *target = &ctx->dial.targets[i];
		bool answers = conn->dialled && endpoint_eq(&target->endpoint, &conn->remote);
		bool is_there = answers || endpoint_eq(&target->endpoint, &conn->listens);

		if (!is_there && !endpoint_eq(&target->endpoint, &hello->listen))
			continue;
		if (answers) {
			target->answered = true;
			target->ended = true;
			target->is_self = false;
		}
		/* Record the peer as this target's agent only if the connection really leads to
		 * that address. We do not dial a target whose agent is already connected, so a
		 * false address in a HELLO could otherwise cut us off from the real agent. */
		if (is_there) {
			target->known = true;
			target->uid = hello->uid;
			free(target->why);
			target->why = NULL;
		}
		/* If all our peers say that they are in no cluster, we may create one, so a false
		 * claim could produce a second cluster. Believe it only if we dialled the address
		 * ourselves. A peer that says it is in a cluster is always believed. */
		target->says_none = says_none && (answers || target->says_none);
		if (!answers)
			target->backoff_ms = DIAL_BACKOFF_FIRST_MS;
		/* This agent has dialled us, so it is running. We still need to dial it ourselves
		 * to learn reliably whether it is in a cluster, so skip the back-off. */
		if (!target->answered && !node_in_cluster(ctx->node) &&
		    endpoint_eq(&target->endpoint, &conn->listens))
			target->next_at = ctx->out->now;
	}
}

/* Returns true if the peer's side of the handshake showed that we cannot talk to it. A connection
 * that merely ends early shows nothing: the peer may have restarted, or timed out because our
 * packets were lost. */
static bool is_incompatible(const struct conn *conn)
{
	if (conn->fault == CONN_FAULT_NONE || conn->fault == CONN_FAULT_TRUNCATED)
		return false;
	return conn->state == CONN_HANDSHAKE || conn->state == CONN_HELLO;
}

void dial_ended(struct member_ctx *ctx, const struct conn *conn, const char *reason)
{
	struct dial_target *target = dial_target(&ctx->dial, &conn->remote);

	target->ended = true;
	/* Reset the back-off only if the peer has sent a PING. After its HELLO, it may still have
	 * rejected us for lack of slots. */
	if (conn->placed)
		target->backoff_ms = DIAL_BACKOFF_FIRST_MS;
	/* If we got as far as the peer's HELLO, the outcome has already been recorded. */
	if (conn->greeted || conn->refused)
		return;
	/* This address used to lead back to this agent, and so had a long retry delay. This dial
	 * failed without reaching ourselves, so return to the normal back-off. */
	if (target->is_self)
		dial_failed(ctx, &conn->remote);
	if (conn->fault == CONN_FAULT_WRONG_KEY)
		note(ctx, target, TARGET_WRONG_SECRET, reason);
	else if (is_incompatible(conn))
		note(ctx, target, TARGET_REFUSES, reason);
	else
		note(ctx, target, TARGET_NO_ANSWER, reason);
}

void dial_mismatched(struct member_ctx *ctx, const struct endpoint *endpoint, const char *why)
{
	struct dial_target *target = dial_target(&ctx->dial, endpoint);

	target->next_at = instant_add_ms(ctx->out->now, DIAL_MISMATCH_MS);
	target->says_none = false;
	note(ctx, target, TARGET_REFUSES, why);
}

void dial_full(struct member_ctx *ctx, const struct endpoint *endpoint)
{
	struct dial_target *target = dial_target(&ctx->dial, endpoint);

	target->full = true;
	target->dialled_since = false;
	target->full_at = ctx->out->now;
}

void dial_taken_over(struct member_ctx *ctx, const struct endpoint *endpoint)
{
	struct dial_target *target = dial_target(&ctx->dial, endpoint);

	target->taken_over = true;
	target->taken_over_until = instant_add_ms(ctx->out->now, DIAL_SKIP_MS);
}

void dial_offered(struct member_ctx *ctx, const struct endpoint *endpoint)
{
	struct endpoint own = node_listen(ctx->node);
	struct dial_target *target;

	if (endpoint->ip_len == 0 || endpoint_eq(endpoint, &own) || dial_find(&ctx->dial, endpoint))
		return;
	target = dial_target(&ctx->dial, endpoint);
	target->offered = true;
	target->next_at = ctx->out->now;
}

void dial_at_once(struct member_ctx *ctx)
{
	ctx->dial.changed = true;
	for (size_t i = 0; i < ctx->dial.n; i++) {
		struct dial_target *target = &ctx->dial.targets[i];

		target->backoff_ms = DIAL_BACKOFF_FIRST_MS;
		if (!target->is_self)
			target->next_at = ctx->out->now;
	}
}

void dial_is_self(struct member_ctx *ctx, const struct endpoint *endpoint)
{
	struct dial_target *target = dial_target(&ctx->dial, endpoint);

	target->is_self = true;
	/* We have dialled ourselves. Retry eventually, because a proxy may have temporarily
	 * redirected a real peer's address to our own listener. */
	target->next_at = instant_add_ms(ctx->out->now, DIAL_MISMATCH_MS);
}

static bool is_forgotten(const struct member_ctx *ctx, const struct dial_target *target)
{
	if (target->configured || conns_to(&ctx->conns, &target->endpoint))
		return false;
	if (target->known && conns_with(&ctx->conns, &target->uid))
		return false; /* we reach that agent at another address */
	return instant_reached(ctx->out->now, instant_add_ms(target->next_at, DIAL_FORGET_MS));
}

/* Removes the targets that have been unused for five minutes (DIAL_FORGET_MS), except those from
 * --peer. */
static void dial_forget(struct member_ctx *ctx)
{
	for (size_t i = ctx->dial.n; i-- > 0;)
		if (is_forgotten(ctx, &ctx->dial.targets[i]))
			remove_target(&ctx->dial, i);
}

bool member_is_offered_cluster(const struct member_ctx *ctx)
{
	for (size_t i = 0; i < ctx->conns.n && !node_in_cluster(ctx->node); i++)
		if (!sign_pk_is_zero(&ctx->conns.items[i]->feed.shows))
			return true;
	return false;
}

/* ---- choosing whom to dial */

/* Nodes behind NAT cannot dial each other, and exchange their news through a public node. While we
 * have none, we dial them through the tunnel, whose direct paths outlast that node. At other times
 * such connections would only add their heartbeats to every home's traffic.
 *
 * We wait for the WireGuard device. A host that has just booted has no routes for the range yet,
 * and would send the dial to its internet provider. */
static bool dials_in_tunnel(const struct member_ctx *ctx)
{
	if (!node_is_behind_nat(ctx->node) || !ctx->node->kernel.wg_up)
		return false;
	FOR_EACH_CONN (conn, &ctx->conns) {
		const struct member *member = members_by_uid(&ctx->members, &conn->uid);

		if (conn_is_lasting(conn) && member && !member->behind_nat)
			return false;
	}
	return true;
}

static struct endpoint overlay_endpoint(const struct member_ctx *ctx, const struct uid *uid,
					uint32_t ip)
{
	return node_owns_address(ctx->node, uid, ip)
		       ? endpoint_at(ip_from4(ip), ctx->settings->port)
		       : (struct endpoint){ 0 };
}

/* Returns the address at which to dial the member. It may be empty if the member is behind a
 * different NAT from ours, which would not let our connection in. */
static struct endpoint address_of(const struct member_ctx *ctx, const struct member *member)
{
	struct ip own = endpoint_ip(&ctx->node->outer), outer;
	bool has_our_family = member->control_ip_len == ctx->node->underlay_len;
	struct member_body body;

	if (!member->behind_nat && !node_is_behind_nat(ctx->node) && has_our_family)
		return members_control(member);
	gossip_body(ctx, member, &body);
	outer = endpoint_ip(&body.outer);
	if (outer.len && ip_eq(&outer, &own))
		return body.control;
	if (body.behind_nat && dials_in_tunnel(ctx))
		return overlay_endpoint(ctx, &member->uid, body.overlay_ip);
	if (!has_our_family && body.other_ip.len && !body.behind_nat)
		return endpoint_at(body.other_ip, body.control.port);
	if (!outer.len)
		return body.behind_nat && body.control.ip_len == 16 ? (struct endpoint){ 0 }
								    : body.control;
	return body.behind_nat ? (struct endpoint){ 0 } : endpoint_at(outer, body.control.port);
}

/* Counts the dials in progress. Dials for indirect pings are excluded, so that a neighbour's
 * requests cannot block our own dials. */
static size_t in_flight(const struct conns *conns)
{
	size_t n = 0;

	FOR_EACH_CONN (conn, conns)
		n += conn->dialled && !conn->probe && conn->state < CONN_UP;
	return n;
}

static bool may_dial(const struct member_ctx *ctx)
{
	return in_flight(&ctx->conns) < DIAL_IN_FLIGHT_MAX;
}

static bool due(const struct member_ctx *ctx, const struct endpoint *endpoint)
{
	const struct dial_target *target = dial_find(&ctx->dial, endpoint);

	if (target && !instant_reached(ctx->out->now, target->next_at))
		return false;
	return endpoint->ip_len > 0 && !conns_to(&ctx->conns, endpoint);
}

static struct conn *open_conn(struct member_ctx *ctx, const struct endpoint *endpoint,
			      enum conn_want want)
{
	struct conn *conn =
		conns_add(&ctx->conns, ++ctx->conns.last_id, true, endpoint, ctx->out->now);
	struct action *action = out_add(ctx->out, ACTION_DIAL);

	conn->want = want;
	action->dial.conn = conn->id;
	action->dial.to = *endpoint;
	return conn;
}

static struct conn *dial(struct member_ctx *ctx, const struct endpoint *endpoint,
			 enum conn_want want)
{
	struct dial_target *target = dial_target(&ctx->dial, endpoint);

	target->dialled_since = true;
	if (want != CONN_WANT_COMMAND)
		target->full = false;
	/* Start the back-off in advance, so that the many ways in which a dial can fail need no
	 * separate handling. */
	dial_failed(ctx, endpoint);
	return open_conn(ctx, endpoint, want);
}

static void dial_member(struct member_ctx *ctx, const struct member *member, enum conn_want want)
{
	struct endpoint control = address_of(ctx, member);

	dial(ctx, &control, want)->meant = member->uid;
}

bool dial_is_candidate(const struct member_ctx *ctx, const struct member *member)
{
	return !uid_eq(&member->uid, &ctx->settings->uid) &&
	       !conns_bans(&ctx->conns, &member->uid, ctx->out->now);
}

/* Opens a connection to test whether an agent is reachable. It is a command connection, because
 * every agent reserves slots for those, and they close automatically when idle. */
struct conn *dial_probe_at(struct member_ctx *ctx, const struct endpoint *endpoint)
{
	struct conn *conn;

	if (endpoint->ip_len == 0 || conns_to(&ctx->conns, endpoint))
		return NULL;
	conn = open_conn(ctx, endpoint, CONN_WANT_COMMAND);
	conn->probe = true;
	return conn;
}

bool dial_probe(struct member_ctx *ctx, const struct member *member)
{
	struct endpoint control = address_of(ctx, member);
	struct conn *conn = dial_probe_at(ctx, &control);

	if (conn)
		conn->meant = member->uid;
	return conn != NULL;
}

void dial_somehow(struct member_ctx *ctx, const struct member *member)
{
	(void)dial_probe(ctx, member);
	proxy_want(ctx, &member->uid);
}

bool dial_is_accepted(const struct member_ctx *ctx, const struct member *member)
{
	struct endpoint control = address_of(ctx, member);
	const struct conn *conn = conns_to(&ctx->conns, &control);

	return conn && conn->state != CONN_CONNECT;
}

bool dial_gets_no_answer(const struct member_ctx *ctx, const struct member *member)
{
	struct endpoint control = address_of(ctx, member);
	const struct dial_target *target = dial_find(&ctx->dial, &control);
	const struct conn *conn = conns_to(&ctx->conns, &control);

	if (conn)
		return conn->state == CONN_CONNECT;
	return !target || (target->why && target->state == TARGET_NO_ANSWER);
}

const struct uid *dial_missed(const struct member_ctx *ctx, const struct conn *conn)
{
	const struct dial_target *target = dial_find(&ctx->dial, &conn->remote);
	const struct uid *uid = &conn->meant;

	if (!conn->dialled || conn->probe)
		return NULL;
	/* A dial of a --peer address is not aimed at a particular member, so `meant` is unset. Use
	 * the uid last seen at that address. */
	if (uid_is_zero(uid) && target)
		uid = &target->uid;
	return uid_eq(uid, &conn->uid) || conns_with(&ctx->conns, uid) ? NULL : uid;
}

static bool is_connected_at(const struct member_ctx *ctx, const struct uid *uid,
			    const struct endpoint *at)
{
	const struct conn *conn = conns_with(&ctx->conns, uid);

	return conn && !conn_is_elsewhere(conn, at);
}

/* Returns true if a different agent now answers at this member's address. We must then stop
 * dialling the old member. Back-off is per address, so each such dial would renew it, and the new
 * agent's turn to be dialled would never come. */
static bool has_lost_address(const struct member_ctx *ctx, const struct member *member,
			     const struct endpoint *control)
{
	const struct dial_target *target = dial_find(&ctx->dial, control);

	if (!target || !target->taken_over || uid_eq(&target->uid, &member->uid))
		return false;
	return instant_after(target->taken_over_until, ctx->out->now) ||
	       is_connected_at(ctx, &target->uid, control);
}

static bool worth_dialling(const struct member_ctx *ctx, const struct member *member,
			   const struct endpoint *control)
{
	return dial_is_candidate(ctx, member) && !conns_with(&ctx->conns, &member->uid) &&
	       !has_lost_address(ctx, member, control);
}

/* Returns true if the target is a known member, which gossip reaches through the ring even without
 * a direct connection. Callers persist in dialling any other target, because it may be our only
 * link to the rest of the cluster. */
static bool is_in_ring(const struct member_ctx *ctx, const struct dial_target *target)
{
	const struct member *member = target->known ? members_by_uid(&ctx->members, &target->uid)
						    : NULL;

	return member && dial_is_candidate(ctx, member);
}

static bool is_spared(const struct member_ctx *ctx, const struct dial_target *target)
{
	return target->full && conns_count_lasting(&ctx->conns) >= CONN_ENOUGH &&
	       is_in_ring(ctx, target);
}

/* Returns true if we may now dial this member for a long-lived gossip connection. */
static bool member_is_due(const struct member_ctx *ctx, const struct member *member)
{
	struct endpoint control = address_of(ctx, member);
	const struct dial_target *target = dial_find(&ctx->dial, &control);

	if (target && is_spared(ctx, target) &&
	    instant_diff_ms(ctx->out->now, target->full_at) < DIAL_SKIP_MS)
		return false;
	return due(ctx, &control) && worth_dialling(ctx, member, &control);
}

/* Returns true if another member has this node's address. That happens when this machine was
 * reinstalled, and its old identity is still in the cluster. */
static bool has_our_address(const struct member_ctx *ctx, const struct member *member,
			    const struct endpoint *control)
{
	const struct member *self = members_by_uid(&ctx->members, &ctx->settings->uid);
	struct endpoint own = self ? members_control(self) : (struct endpoint){ 0 };

	return member != self && own.ip_len > 0 && endpoint_eq(&own, control);
}

/* Returns true if the member's address now belongs to another agent. We never dial such a member,
 * so the failure detector would see no failed dial; dial_successor() reports it instead. */
static bool another_answers_for(const struct member_ctx *ctx, const struct member *member)
{
	struct endpoint control = address_of(ctx, member);
	const struct conn *conn = conns_to(&ctx->conns, &control);

	/* Nobody can dial a member behind NAT, but Kubernetes knows that it has gone. */
	if (RULE(gone_home_is_suspected,
		 !control.ip_len && k8s_lacks_member(ctx->node, &member->uid)))
		return true;
	return (conn && conn->state == CONN_UP) || has_lost_address(ctx, member, &control) ||
	       has_our_address(ctx, member, &control);
}

/* Dials the next member of the ring. Members that are suspect or in back-off are skipped, so that a
 * dead node does not break the ring. */
static void dial_successor(struct member_ctx *ctx)
{
	const struct members *members = &ctx->members;
	size_t at = members_ring_after(members, &ctx->settings->uid);

	for (size_t i = 0; at != MEMBER_NONE && i < members->n; i++) {
		const struct member *member = members->slots[members->ring[(at + i) % members->n]];
		struct conn *conn = conns_with(&ctx->conns, &member->uid);

		if (conn && conn->state == CONN_UP && !conn->proxied)
			return;
		if (!member->suspicion && another_answers_for(ctx, member))
			ctx->dial.supplanted = member->uid;
		if (!member->suspicion && member_is_due(ctx, member)) {
			dial_member(ctx, member, CONN_WANT_HIGH);
			return;
		}
	}
}

/* Chooses a suspected member to retry. The candidates are those between us and our nearest
 * connected successor in the ring, and the one whose back-off ended first is returned. */
static const struct member *next_suspected(const struct member_ctx *ctx)
{
	const struct members *members = &ctx->members;
	size_t at = members_ring_after(members, &ctx->settings->uid);
	struct instant first_at = instant_never();
	const struct member *first = NULL;

	for (size_t i = 0; i < members->n; i++) {
		const struct member *member = members->slots[members->ring[(at + i) % members->n]];
		struct endpoint control = address_of(ctx, member);
		const struct dial_target *target = dial_find(&ctx->dial, &control);

		if (conns_up_with(&ctx->conns, &member->uid))
			break;
		if (!member->suspicion || !member_is_due(ctx, member))
			continue;
		if (!target)
			return member;
		if (instant_after(first_at, target->next_at)) {
			first_at = target->next_at;
			first = member;
		}
	}
	return first;
}

/* Retries suspected members. One of the concurrent dials is left free, so that a rack of dead nodes
 * cannot delay dials to live ones. */
static void dial_suspected(struct member_ctx *ctx)
{
	const struct member *member;

	if (!bitmap_any(&ctx->members.suspected))
		return;
	while (in_flight(&ctx->conns) < DIAL_IN_FLIGHT_MAX - 1 && (member = next_suspected(ctx)))
		dial_member(ctx, member, CONN_WANT_HIGH);
}

/* Returns our connection to the nearest successor in the ring that we are connected to, or NULL. */
static const struct conn *successor_conn(const struct member_ctx *ctx)
{
	const struct members *members = &ctx->members;
	size_t at = members_ring_after(members, &ctx->settings->uid);
	const struct conn *conn = NULL;

	for (size_t i = 0; at != MEMBER_NONE && i < members->n && !conn; i++)
		conn = conns_up_with(&ctx->conns,
				     &members->slots[members->ring[(at + i) % members->n]]->uid);
	return conn;
}

bool dial_wants_low(const struct member_ctx *ctx, const struct conn *conn)
{
	return conn->dialled && conn->want == CONN_WANT_HIGH &&
	       conns_count_lasting(&ctx->conns) >= CONN_ENOUGH && conn != successor_conn(ctx);
}

static void dial_random(struct member_ctx *ctx, enum conn_want want)
{
	const struct members *members = &ctx->members;
	size_t start = members->n ? (size_t)prng_below(&ctx->node->prng, members->n) : 0;

	for (size_t i = 0; i < members->n; i++) {
		const struct member *member = members->slots[(start + i) % members->n];

		if (!member->suspicion && member_is_due(ctx, member)) {
			dial_member(ctx, member, want);
			return;
		}
	}
}

/* Returns true if the target needs no dial because its agent is already connected. While we are in
 * no cluster, an incoming connection is not enough: before creating a cluster, we must hear from
 * each --peer that it has none, and we believe that only on a connection that we dialled. */
bool dial_is_reached(const struct member_ctx *ctx, const struct dial_target *target)
{
	return target->known && conns_with(&ctx->conns, &target->uid) &&
	       (target->answered || node_in_cluster(ctx->node));
}

/* A name often has an address of each family. Only a connection in our underlay's family shows
 * whether we are behind NAT, so the other must not take its place. */
static bool is_second_choice(const struct member_ctx *ctx, const struct dial_target *target)
{
	for (size_t i = 0; target->endpoint.ip_len != ctx->node->underlay_len && i < ctx->dial.n;
	     i++)
		if (ctx->dial.targets[i].configured &&
		    ctx->dial.targets[i].endpoint.ip_len == ctx->node->underlay_len)
			return true;
	return false;
}

/* Dials the --peer addresses. All agents may have the same --peer, so if it has no free slots, we
 * do not retry it while we have enough other connections. */
static void dial_peers(struct member_ctx *ctx, enum conn_want want)
{
	bool all_full = backpressure_is_here(ctx) && conns_count_lasting(&ctx->conns) > 0;

	for (size_t i = 0; i < ctx->dial.n && may_dial(ctx); i++) {
		struct dial_target target = ctx->dial.targets[i];

		/* In a large cluster, once we have a connection, leave a known --peer's slots to
		 * new nodes. If our last dial of it failed, dial it anyway, or the status would
		 * report that failure for ever. */
		if (!target.configured || (all_full && !target.why && is_in_ring(ctx, &target)))
			continue;
		if (!dial_is_reached(ctx, &target) && !is_spared(ctx, &target) &&
		    !is_second_choice(ctx, &target) && due(ctx, &target.endpoint))
			dial(ctx, &target.endpoint,
			     is_in_ring(ctx, &target) ? want : CONN_WANT_HIGH);
	}
}

/* Only a member's record says which of its blocks has its overlay address, so we try them all. */
static bool dial_row_in_tunnel(struct member_ctx *ctx, const struct peer_row *row)
{
	for (uint32_t block = 0; block < ctx->view->n_blocks; block++) {
		struct endpoint at = overlay_endpoint(ctx, &row->uid,
						      ctx->settings->range.ip + block * BLOCK_SIZE +
							      BLOCK_NODE_OFFSET);

		if (due(ctx, &at) &&
		    worth_dialling(ctx, &(struct member){ .uid = row->uid }, &at)) {
			dial(ctx, &at, CONN_WANT_HIGH)->meant = row->uid;
			return true;
		}
	}
	return false;
}

/* Dials a member whose record we lack, at the address in its ledger row. Records are not saved to
 * disk, so after a power cut we have none, and the peers whose addresses we saved may stay down. */
static void dial_unheard_row(struct member_ctx *ctx)
{
	enum { DRAWS = 16 };
	size_t n = ctx->view->n_peers, start = (size_t)prng_below(&ctx->node->prng, n);

	/* In a large cluster, skip this if we already have the records of most members. Otherwise
	 * thousands of nodes would dial a dead member for ever. If the cluster has split, the nodes
	 * in the smaller part lack most records and still dial, which reconnects the parts. */
	if (ctx->members.n >= BACKPRESSURE_ROWS && ctx->members.n > ctx->view->n_attached / 2)
		return;
	for (size_t i = 0; i < DRAWS && i < n; i++) {
		const struct peer_row *row = &ctx->view->peers[(start + i) % n];

		if (row->status != PEER_ATTACHED || members_by_uid(&ctx->members, &row->uid))
			continue;
		if (dials_in_tunnel(ctx) && prng_below(&ctx->node->prng, 2) &&
		    dial_row_in_tunnel(ctx, row))
			return;
		if (row->endpoint.ip_len == ctx->node->underlay_len && due(ctx, &row->endpoint) &&
		    worth_dialling(ctx, &(struct member){ .uid = row->uid }, &row->endpoint)) {
			dial(ctx, &row->endpoint, CONN_WANT_HIGH)->meant = row->uid;
			return;
		}
	}
}

/* After a restart, dials the saved addresses of earlier peers until we know the members. It uses at
 * most half of the concurrent dials, so that stale addresses do not delay the other ways of finding
 * the cluster. */
static void dial_cached(struct member_ctx *ctx)
{
	struct dial *state = &ctx->dial;

	if (!node_in_cluster(ctx->node) ||
	    (ctx->view->version > 0 &&
	     (ctx->members.n == ctx->view->n_attached || ctx->view->n_attached <= 1)))
		return;
	/* A new connection will deliver the member records shortly, so wait for it. */
	FOR_EACH_CONN (conn, &ctx->conns)
		if (conn->state == CONN_UP &&
		    instant_diff_ms(ctx->out->now, conn->since) < DIAL_REVIEW_MS)
			return;
	if (ctx->node->started_in_cluster && ctx->view->version > 0 &&
	    in_flight(&ctx->conns) < DIAL_IN_FLIGHT_MAX / 2)
		dial_unheard_row(ctx);
	for (size_t i = 0; ctx->members.n <= 1 && i < state->cache.n &&
			   in_flight(&ctx->conns) < DIAL_IN_FLIGHT_MAX / 2;
	     i++) {
		const struct endpoint *endpoint =
			&state->cache.at[state->cache_next++ % state->cache.n];
		const struct dial_target *target = dial_find(state, endpoint);

		if (due(ctx, endpoint) && !(target && dial_is_reached(ctx, target)))
			dial(ctx, endpoint, CONN_WANT_HIGH);
	}
}

const struct dial_target *dial_k8s_target(const struct member_ctx *ctx, size_t i)
{
	struct ip ip = k8s_node_ip(ctx->node, i);
	struct endpoint endpoint = endpoint_at(ip, ctx->settings->port);

	return ip.len ? dial_find(&ctx->dial, &endpoint) : NULL;
}

/* Before creating a cluster, a node asks other Kubernetes Nodes whether they already have one.
 * Returns true if enough of them have said no, or have had time to answer. Only Nodes that
 * Kubernetes still lists are counted. */
bool dial_k8s_asked(const struct member_ctx *ctx)
{
	size_t n = 0, none = 0, ended = 0, nodes = k8s_nodes(ctx->node);

	for (size_t i = 0; i < nodes; i++) {
		const struct dial_target *target = dial_k8s_target(ctx, i);

		n += k8s_node_ip(ctx->node, i).len && n < K8S_ASK;
		none += target && target->says_none;
		ended += target && target->ended;
	}
	return none >= n ||
	       (ended >= n && instant_reached(ctx->out->now, k8s_wait_until(ctx->node)));
}

/* Returns true if a neighbour has a ledger that is signed with the leader key recorded in etcd or
 * Kubernetes. */
static bool stored_term_is_shown(const struct member_ctx *ctx)
{
	FOR_EACH_CONN (conn, &ctx->conns)
		if (conn->has_version > 0 &&
		    sign_pk_eq(&conn->feed.shows, ctx->dial.needs.store_pk))
			return true;
	return false;
}

static bool needs_k8s_nodes(struct member_ctx *ctx)
{
	size_t up = conns_count_all(&ctx->conns, CONN_UP);

	if (up < 2 || (ctx->dial.needs.searches && up < K8S_ASK))
		return true;
	/* Homes that have only each other cannot learn a public node's new address by gossip. */
	if (RULE(homes_seek_public_node, dials_in_tunnel(ctx)))
		return true;
	return member_is_offered_cluster(ctx) && !stored_term_is_shown(ctx);
}

/* Dials a few random Kubernetes Nodes. This stops once we have connections, because gossip is then
 * the better source of members. */
static void dial_k8s_nodes(struct member_ctx *ctx)
{
	size_t nodes = k8s_nodes(ctx->node);

	for (int i = 0; nodes && i < K8S_DRAWS; i++) {
		struct ip ip = k8s_node_ip(ctx->node, (size_t)prng_below(&ctx->node->prng, nodes));
		struct endpoint endpoint = endpoint_at(ip, ctx->settings->port);
		const struct dial_target *target;

		if (!may_dial(ctx) || !needs_k8s_nodes(ctx))
			return;
		target = dial_find(&ctx->dial, &endpoint);
		if (ip.len && !(target && dial_is_reached(ctx, target)) && due(ctx, &endpoint))
			dial(ctx, &endpoint, CONN_WANT_HIGH);
	}
}

static void dial_leader_at(struct member_ctx *ctx, struct ip ip)
{
	struct endpoint endpoint = endpoint_at(ip, ctx->settings->port);

	if (ip.len && may_dial(ctx) && !conns_with(&ctx->conns, &ctx->node->k8s.head.leader) &&
	    due(ctx, &endpoint))
		dial(ctx, &endpoint, CONN_WANT_HIGH);
}

/* Dials the leader recorded in the API server, when no neighbour has delivered its ledger.
 * Otherwise a group of new nodes could connect only to each other, and never get the ledger. We try
 * the address stored with the ledger as well as the one in the leader's Node object, which may be
 * missing or belong to a firewalled interface. */
static void dial_named_leader(struct member_ctx *ctx)
{
	const char *node = ctx->dial.needs.leader_node;
	struct ip listed, stored = ctx->node->k8s.head.address;

	if (!node || stored_term_is_shown(ctx) || !k8s_lists(ctx->node, node))
		return;
	listed = k8s_ip_of(ctx->node, node);
	if (!ip_eq(&stored, &listed))
		dial_leader_at(ctx, stored);
	dial_leader_at(ctx, listed);
}

/* Dials an address that a peer without free slots suggested instead of itself. Each suggestion is
 * tried only once, because there may be no agent at that address. */
static void dial_offers(struct member_ctx *ctx, enum conn_want want)
{
	for (size_t i = 0; i < ctx->dial.n; i++) {
		struct dial_target *target = &ctx->dial.targets[i];
		struct endpoint endpoint = target->endpoint;

		if (!target->offered || !due(ctx, &endpoint))
			continue;
		target->offered = false;
		dial(ctx, &endpoint, want);
		return;
	}
}

/* Command connections have separate slots, so we need not back off just because the peer had no
 * slot for a gossip connection. */
static bool due_for_command(const struct member_ctx *ctx, const struct endpoint *endpoint)
{
	const struct dial_target *target = dial_find(&ctx->dial, endpoint);

	if (target && target->full && !target->dialled_since)
		return !conns_to(&ctx->conns, endpoint);
	return due(ctx, endpoint);
}

/* Dials the leader if a command is waiting. The address in its member record is preferred, because
 * the one in its ledger row may be older. */
static void dial_leader(struct member_ctx *ctx)
{
	const struct uid *uid = ctx->dial.needs.leader;
	const struct peer_row *row = uid ? ledger_peer_by_uid(ctx->view, uid) : NULL;
	const struct member *member;
	struct endpoint control;

	if (!row)
		return;
	member = members_by_uid(&ctx->members, uid);
	control = member ? address_of(ctx, member) : row->endpoint;
	proxy_want(ctx, uid);
	backpressure_queue_at_leader(ctx, conns_to(&ctx->conns, &control));
	if (!may_dial(ctx))
		return;
	if (worth_dialling(ctx, &(struct member){ .uid = *uid }, &control) &&
	    due_for_command(ctx, &control))
		dial(ctx, &control, CONN_WANT_COMMAND)->meant = *uid;
}

static size_t wanted(const struct member_ctx *ctx)
{
	return conns_count(&ctx->conns, CONN_UP, true) + in_flight(&ctx->conns);
}

static bool done_commanding(const struct member_ctx *ctx, const struct conn *conn)
{
	return conn->dialled && conn->state == CONN_UP && conn->want == CONN_WANT_COMMAND &&
	       !ctx->dial.needs.has_command;
}

/* Closes idle command connections. The leader can serve many nodes only if each releases its slot
 * soon. */
static void free_places(struct member_ctx *ctx)
{
	FOR_EACH_CONN (conn, &ctx->conns) {
		if (done_commanding(ctx, conn) &&
		    instant_reached(ctx->out->now,
				    instant_add_ms(conn->commanded_at, CONN_COMMAND_IDLE_MS)))
			conn_bye(conn, BYE_REBALANCE, "no more commands", ctx->out);
	}
}

/* Rates an outgoing connection, so that the least useful one can be closed. The further it reaches
 * around the ring, the faster it spreads updates. A connection to a --peer rates lowest, because
 * new nodes need that peer's slots. So does one to our predecessor in the ring, which will dial us
 * once we close it. We want that incoming connection, because a node without any may consider
 * itself unreachable and hold back from becoming leader (leader/lease.c). */
static size_t conn_value(const struct member_ctx *ctx, const struct conn *conn)
{
	const struct dial_target *target = dial_find(&ctx->dial, &conn->remote);
	const struct members *members = &ctx->members;
	size_t ahead = (members_count_upto(members, &conn->uid) + members->n -
			members_count_upto(members, &ctx->settings->uid)) %
		       members->n;

	return (target && target->configured) || ahead == members->n - 1 ? 0 : ahead;
}

/* True for a connection that we have dialled for gossip, and that has worked for a while. */
static bool is_settled_dial(const struct member_ctx *ctx, const struct conn *conn)
{
	if (!conn->dialled || conn->state != CONN_UP || conn->want == CONN_WANT_COMMAND)
		return false;
	return instant_diff_ms(ctx->out->now, conn->since) >= DIAL_SETTLED_MS &&
	       members_by_uid(&ctx->members, &conn->uid);
}

/* Connections to --peer addresses and to former successors accumulate, so we close the least useful
 * one (protocol.md 2.2). */
static void close_surplus_conn(struct member_ctx *ctx)
{
	const struct conn *successor;
	struct conn *least = NULL;
	size_t n = 0;

	if (ctx->members.n < DIAL_MESH_BELOW || wanted(ctx) <= CONN_DIALLED_WANTED)
		return;
	successor = successor_conn(ctx);
	FOR_EACH_CONN (conn, &ctx->conns) {
		if (!is_settled_dial(ctx, conn))
			continue;
		n++;
		if (conn != successor && (!least || conn_value(ctx, conn) < conn_value(ctx, least)))
			least = conn;
	}
	if (n <= CONN_DIALLED_WANTED || !least)
		return;
	dial_full(ctx, &least->remote);
	conn_bye(least, BYE_REBALANCE, "it has enough connections", ctx->out);
}

/* Closes our connections through the tunnel as soon as there is a better way. We may have dialled
 * a public node there, before we had its record. */
static void leave_tunnel(struct member_ctx *ctx)
{
	FOR_EACH_CONN (conn, &ctx->conns) {
		const struct member *member = members_by_uid(&ctx->members, &conn->uid);
		struct endpoint best;

		if (!conn->in_tunnel || !conn->dialled || conn->state != CONN_UP || !member)
			continue;
		best = address_of(ctx, member);
		if (!endpoint_eq(&best, &conn->remote))
			conn_bye(conn, BYE_REBALANCE, "it has a way outside the tunnel", ctx->out);
	}
}

/* When the table of targets is full, evicting an address discards its back-off. If all dials failed
 * immediately, we would then cycle through a large cluster without a pause. To prevent that, we
 * dial no members until the evicted address's back-off would have ended. */
static bool may_dial_members(const struct member_ctx *ctx)
{
	struct instant until = ctx->dial.evicted_until;

	return instant_reached(ctx->out->now, until) ||
	       instant_diff_ms(until, ctx->out->now) > 2 * DIAL_BACKOFF_MAX_MS;
}

static void choose_dials(struct member_ctx *ctx, size_t up)
{
	enum conn_want want = up < 2 ? CONN_WANT_HIGH : CONN_WANT_LOW;
	bool members = may_dial_members(ctx);

	close_surplus_conn(ctx);
	leave_tunnel(ctx);
	dial_forget(ctx);
	if (backpressure_awaits_admission(ctx))
		return;
	dial_cached(ctx);
	if (members && may_dial(ctx))
		dial_successor(ctx);
	for (int i = 0; members && i < CONN_DIALLED_WANTED; i++)
		if (wanted(ctx) < CONN_DIALLED_WANTED && may_dial(ctx))
			dial_random(ctx, want);
	for (int i = 0; i < CONN_DIALLED_WANTED; i++)
		if (wanted(ctx) < CONN_DIALLED_WANTED && may_dial(ctx))
			dial_offers(ctx, want);
	dial_peers(ctx, want);
	dial_named_leader(ctx);
	dial_k8s_nodes(ctx);
	if (members)
		dial_suspected(ctx);
}

/* The earliest time at which the back-off of some target ends. */
static struct instant next_due(const struct member_ctx *ctx)
{
	struct instant at = instant_never();

	if (!may_dial(ctx))
		return at;
	if (!may_dial_members(ctx))
		at = ctx->dial.evicted_until;
	for (size_t i = 0; i < ctx->dial.n; i++) {
		const struct dial_target *target = &ctx->dial.targets[i];

		if (target->taken_over && instant_after(target->taken_over_until, ctx->out->now))
			at = instant_min(at, target->taken_over_until);
		if (!instant_after(target->next_at, ctx->out->now) ||
		    !instant_after(at, target->next_at))
			continue;
		if (conns_to(&ctx->conns, &target->endpoint) || dial_is_reached(ctx, target))
			continue;
		at = target->next_at;
	}
	return at;
}

/* Choosing peers scans all targets and members, so it is skipped unless an input has changed or a
 * timer is due. */
void dial_run(struct member_ctx *ctx, const struct dial_needs *needs)
{
	struct dial *state = &ctx->dial;
	struct dial_inputs inputs;

	state->needs = *needs;
	free_places(ctx);
	dial_leader(ctx);
	proxy_run(ctx);
	inputs = (struct dial_inputs){
		.up = conns_count_all(&ctx->conns, CONN_UP),
		.lasting = conns_count_lasting(&ctx->conns),
		.in_flight = in_flight(&ctx->conns),
		.members = ctx->members.n,
		.rows = ctx->view->n_attached,
	};
	if (!state->changed && memcmp(&inputs, &state->inputs, sizeof(inputs)) == 0 &&
	    !instant_reached(ctx->out->now, state->due_at) &&
	    instant_diff_ms(ctx->out->now, state->chosen_at) < DIAL_REVIEW_MS)
		return;
	state->changed = false;
	state->inputs = inputs;
	state->chosen_at = ctx->out->now;
	choose_dials(ctx, inputs.up);
	state->due_at = next_due(ctx);
}

struct instant dial_deadline(const struct member_ctx *ctx)
{
	struct instant at = instant_min(ctx->dial.due_at, proxy_deadline(&ctx->proxy));
	struct instant review_at = instant_add_ms(ctx->dial.chosen_at, DIAL_REVIEW_MS);

	/* Wake up periodically to reconsider whom to dial. Some delays, such as the one after a
	 * peer had no free slot, have no timer of their own. */
	if (ctx->conns.n > 0)
		at = instant_min(at, out_lazy_deadline(ctx->out, review_at));
	FOR_EACH_CONN (conn, &ctx->conns)
		if (done_commanding(ctx, conn))
			at = instant_min(at,
					 instant_add_ms(conn->commanded_at, CONN_COMMAND_IDLE_MS));
	return at;
}
