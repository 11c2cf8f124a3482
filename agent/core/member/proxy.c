/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Uses a neighbour as a proxy to reach an agent that we cannot dial directly (protocol.md 2.2). The
 * neighbour forwards the connection's bytes in STREAM messages. The handshake is end to end, so the
 * neighbour can neither read nor forge a command. daemon/conns.c implements the two ends.
 *
 * A proxied connection is used only for commands and queries, and is closed when it is idle.
 */
#include "core/member/private.h"

enum {
	/* The time for each attempt through a neighbour. The direct dial gets a head start of a
	 * quarter of this. */
	TRY_MS = 1000,
	WANTED_MS = 8000,
	/* The most bytes that we queue for one target as a proxy. When the send queues grow too
	 * large, the I/O layer closes the connection with the longest one, so without this limit a
	 * sender could break our own connection with the target. */
	QUEUED_MAX = 128 << 10,
};

/* ---- dialling through a proxy */

void proxy_want(struct member_ctx *ctx, const struct uid *uid)
{
	struct proxy_target *target = NULL, *all = ctx->proxy.targets;

	if (!ctx->settings->uses_relays || conns_with(&ctx->conns, uid))
		return;
	for (struct proxy_target *at = all; at < all + PROXY_TARGETS_MAX; at++)
		if (uid_eq(&at->uid, uid) || (!target && uid_is_zero(&at->uid)))
			target = at;
	if (!target)
		return;
	if (uid_is_zero(&target->uid))
		*target = (struct proxy_target){ *uid, instant_add_ms(ctx->out->now, TRY_MS / 4) };
	target->until = instant_add_ms(ctx->out->now, WANTED_MS);
}

/* Chooses the next proxy. Each neighbour gets two attempts, because it may have to dial the target
 * first. Neighbours behind our own NAT are skipped, since they can reach no more than we can. */
static const struct conn *next_neighbour(struct member_ctx *ctx, uint32_t n_tries)
{
	for (size_t i = n_tries % 2 == 0; i <= ctx->conns.n && ctx->conns.n > 0; i++) {
		const struct conn *conn = ctx->conns.items[(ctx->proxy.turn + i) % ctx->conns.n];

		if (conn_is_lasting(conn) &&
		    (conn->translated || conn->in_tunnel || !node_is_behind_nat(ctx->node)) &&
		    ledger_member(ctx->view, &conn->uid)) {
			ctx->proxy.turn += i;
			return conn;
		}
	}
	return NULL;
}

/* Returns true if the member appears to be alive, but does not answer our dials. */
static bool needs_proxy(struct member_ctx *ctx, const struct member *member)
{
	if (!member || member->suspicion)
		return false;
	return dial_is_candidate(ctx, member) && dial_gets_no_answer(ctx, member);
}

static void try_target(struct member_ctx *ctx, struct proxy_target *target)
{
	const struct member *member = members_by_uid(&ctx->members, &target->uid);
	const struct conn *neighbour;
	struct endpoint label;
	struct action *action;
	struct conn *conn;

	if (!needs_proxy(ctx, member) || conns_find(&ctx->conns, target->conn))
		return;
	neighbour = next_neighbour(ctx, target->n_tries++);
	if (!neighbour)
		return;
	/* Use port 0, so that this connection is not mistaken for a direct dial of the member. */
	label = endpoint_at(members_vtep(member), 0);
	conn = conns_add(&ctx->conns, ++ctx->conns.last_id, true, &label, ctx->out->now);
	conn->want = CONN_WANT_COMMAND;
	conn->probe = conn->proxied = true;
	conn->meant = target->uid;
	conn->deadline = instant_add_ms(ctx->out->now, TRY_MS * 9 / 10);
	target->conn = conn->id;
	action = out_add(ctx->out, ACTION_DIAL);
	action->dial.conn = conn->id;
	action->dial.through = neighbour->id;
	action->dial.uid = target->uid;
}

void proxy_run(struct member_ctx *ctx)
{
	for (size_t i = 0; i < PROXY_TARGETS_MAX; i++) {
		struct proxy_target *target = &ctx->proxy.targets[i];

		if (uid_is_zero(&target->uid))
			continue;
		if (conns_with(&ctx->conns, &target->uid) ||
		    instant_reached(ctx->out->now, target->until)) {
			target->uid = (struct uid){ 0 };
		} else if (instant_reached(ctx->out->now, target->try_at)) {
			target->try_at = instant_add_ms(ctx->out->now, TRY_MS);
			try_target(ctx, target);
		}
	}
}

struct instant proxy_deadline(const struct proxy *proxy)
{
	struct instant at = instant_never();

	for (size_t i = 0; i < PROXY_TARGETS_MAX; i++)
		if (!uid_is_zero(&proxy->targets[i].uid))
			at = instant_min(at, proxy->targets[i].try_at);
	return at;
}

/* ---- acting as a proxy for a neighbour */

/* A member may reach any node through us. A node that has not joined may reach only the leader,
 * which is all that it needs in order to join. */
static bool may_pass(const struct member_ctx *ctx, const struct conn *from, const struct uid *to)
{
	return !from->proxied && (ledger_member(ctx->view, &from->uid) ||
				  GUARD(proxy_only_to_leader, ledger_is_leader(ctx->view, to)));
}

/* Forwards one message. Dropping it silently is safe: the gap breaks the encrypted stream, so the
 * two ends notice. */
void proxy_pass(struct member_ctx *ctx, struct conn *from, const struct stream *stream)
{
	const struct member *member = members_by_uid(&ctx->members, &stream->peer);
	struct conn *to = conns_up_with(&ctx->conns, &stream->peer);
	struct stream *passed;

	if (stream->passed || !may_pass(ctx, from, &stream->peer))
		return;
	if (!to && member && dial_is_candidate(ctx, member) &&
	    ratelimit_admit(&from->questions_limit, rate_per_second(1, PROBE_BURST), ctx->out->now))
		(void)dial_probe(ctx, member);
	if (!to || to->proxied)
		return;
	if (instant_is_never(to->blocked_since))
		to->n_passed = 0;
	to->n_passed += sizeof(*stream) + stream->data.len;
	if (RULE(proxy_queue_limit, to->n_passed > QUEUED_MAX))
		return;
	to->commanded_at = ctx->out->now;
	passed = &conn_send_new(to, MESSAGE_STREAM, ctx->out)->stream;
	*passed = *stream;
	passed->peer = from->uid;
	passed->passed = true;
	passed->data.data = arena_memdup(&ctx->out->arena, stream->data.data, stream->data.len);
}
