/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Takes and renews the lease that determines the leader when the ledger is stored in etcd or
 * Kubernetes (protocol.md 3.2). shared_store.c runs this module, and leads while `held` is set.
 *
 * The lease only prevents wasted writes. It is safe for two nodes to believe that they hold it,
 * because each write of the ledger is a compare-and-swap on the store's revision. Clocks are never
 * compared: a node considers the lease expired once it has seen it unchanged for long enough.
 */
#include "core/leader/private.h"

/* Returns true if other nodes can probably connect to this one, as they must to a leader. Each
 * member connects to the next in order of ID, so a reachable node normally has an incoming
 * connection. In a small cluster it may have none, simply because it connected to all the others
 * first. */
static bool is_reachable(const struct leader_ctx *ctx)
{
	size_t dialled = conns_count(&ctx->member->conns, CONN_UP, true);

	return conns_count(&ctx->member->conns, CONN_UP, false) > 0 ||
	       dialled >= shared_store_other_nodes(ctx) ||
	       (dialled > 0 && dialled < CONN_DIALLED_WANTED);
}

/* Returns true if other nodes cannot connect to this one, or its ledger writes keep failing. Such a
 * node waits longer for the lease, so that a healthy node gets it first. It still competes, because
 * it may be the only candidate left. */
static bool is_poor_leader(const struct leader_ctx *ctx)
{
	return RULE(lease_reachable,
		    instant_diff_ms(ctx->out->now, ctx->lease.dialled_at) >= LEASE_HIDDEN_MS) ||
	       RULE(lease_writes_work, shared_store_is_failing(ctx));
}

static bool names_us(const struct leader_ctx *ctx)
{
	return strcmp(ctx->lease.holder, ctx->settings->name) == 0;
}

/* Returns true if the lease holder is still part of the cluster. With etcd, a holder that our
 * ledger does not list may simply have joined recently. */
static bool holder_exists(const struct leader_ctx *ctx)
{
	const struct peer_row *row;

	if (!ctx->settings->etcd)
		return k8s_lists(ctx->node, ctx->lease.holder);
	row = ledger_peer(ctx->view, ctx->lease.holder);
	return ctx->lease.holder[0] && (!row || row->status != PEER_LEFT);
}

static bool may_take_at_once(const struct leader_ctx *ctx)
{
	if (names_us(ctx) || admin_wants_lease(ctx))
		return true;
	return RULE(lease_holder_gone, !holder_exists(ctx)) ||
	       RULE(lease_for_stranded, shared_store_is_stranded(ctx));
}

/* Returns how long the lease must stay unchanged before we take it. */
static int64_t patience_ms(const struct leader_ctx *ctx)
{
	if (may_take_at_once(ctx))
		return 0;
	return is_poor_leader(ctx) ? LEASE_POOR_TAKE_MS : LEASE_DURATION_MS;
}

static void write_lease(struct leader_ctx *ctx)
{
	shared_call_open(ctx, &ctx->lease.call, CALL_WRITE_LEASE)->replaces = ctx->lease.revision;
}

void lease_give_up(struct leader_ctx *ctx, int64_t ms)
{
	ctx->lease.held = false;
	ctx->lease.not_before = instant_add_ms(ctx->out->now, ms);
}

/* Returns a random pause before the next read of the lease. A node polls the lease until a renewal
 * shows that the holder is alive, and then pauses. Pauses are longer in a larger cluster, so that
 * the total load on the store stays about the same. */
static int64_t draw_pause_ms(struct leader_ctx *ctx)
{
	return LEASE_READ_MS +
	       (int64_t)prng_below(&ctx->node->prng, 1 + (uint64_t)shared_store_jitter_ms(ctx));
}

static void lease_read(struct leader_ctx *ctx, const struct call_answer *answer, bool watched)
{
	struct lease *lease = &ctx->lease;
	bool same = revision_eq(&lease->revision, &answer->revision);

	/* Restart the expiry timer if the lease was renewed, and also if our previous request
	 * failed. The holder cannot renew during an outage of the store, so counting that time
	 * would replace a healthy leader. */
	if (!same || RULE(lease_outage_is_no_silence, !lease->current))
		lease->since = ctx->out->now;
	if (!same && watched && RULE(lease_rest_is_drawn, lease->current))
		lease->rest_ms = draw_pause_ms(ctx);
	lease->revision = answer->revision;
	if (strcmp(lease->holder, answer->holder) != 0)
		lease->holder_since = ctx->out->now;
	memcpy(lease->holder, answer->holder, sizeof(lease->holder));
	if (lease->held && lease->holder[0] && !names_us(ctx)) {
		out_log(ctx->out, TRACE_WARN, "%s has taken the Lease -> giving way",
			lease->holder);
		lease_give_up(ctx, LEASE_DURATION_MS);
		/* Clear the error from our last ledger write, or `weftctl status` would go on
		 * reporting a write that we will never retry. The new holder reports its own
		 * failures. */
		ctx->store.call.refusal[0] = '\0';
	}
	if (admin_wants_lease(ctx) && !ctx->store.unfit[0])
		lease->not_before = ctx->out->now;
	if (shared_store_may_lead(ctx) && instant_reached(ctx->out->now, lease->not_before) &&
	    GUARD(lease_ran_out, instant_diff_ms(ctx->out->now, lease->since) >= patience_ms(ctx)))
		write_lease(ctx);
}

static const char *why_taken(const struct leader_ctx *ctx)
{
	if (shared_store_is_stranded(ctx))
		return "does not have this node's latest ledger";
	if (admin_wants_lease(ctx))
		return "must give way to an operator's command";
	if (holder_exists(ctx))
		return "does not renew its Lease";
	return ctx->settings->etcd ? "has left" : "has no Node any more";
}

/* Clears the error from a failed ledger write once it is old. Normally the next successful write
 * does that. An operator's command is not retried indefinitely, though, so there may be no next
 * write, and `weftctl status` would report the error for ever. */
static void drop_old_refusal(struct leader_ctx *ctx)
{
	struct shared_call *call = &ctx->store.call;

	if (ledger_writer_is_active(ctx->node->writer) &&
	    instant_diff_ms(ctx->out->now, call->refused_at) > 2 * LEASE_DURATION_MS)
		call->refusal[0] = '\0';
}

static void lease_written(struct leader_ctx *ctx, const struct call_answer *answer)
{
	struct lease *lease = &ctx->lease;

	drop_old_refusal(ctx);
	lease->taken = !lease->held && lease->holder[0] && !names_us(ctx);
	lease->quiet_since = lease->since;
	if (lease->taken)
		out_log(ctx->out, TRACE_INFO, "the leader %s %s -> Lease taken", lease->holder,
			why_taken(ctx));
	lease->held = instant_reached(ctx->out->now, lease->not_before);
	lease->revision = answer->revision;
	lease->since = ctx->out->now;
	memcpy(lease->holder, ctx->settings->name, sizeof(lease->holder));
}

void lease_answered(struct leader_ctx *ctx, const struct call_answer *answer)
{
	struct lease *lease = &ctx->lease;
	bool watched = lease->rest_ms == LEASE_READ_MS;
	int64_t gap_ms = instant_diff_ms(ctx->out->now, lease->answered_at);

	/* A long gap since the last answer means that this process was suspended. We cannot tell
	 * whether the store was up and the holder able to renew in that time, so make lease_read()
	 * restart the expiry timer. */
	if (RULE(lease_sleep_is_no_silence, gap_ms > lease->rest_ms + CALL_TIMEOUT_MS))
		lease->current = false;
	lease->answered_at = ctx->out->now;
	lease->rest_ms = LEASE_READ_MS;
	if (answer->result == CALL_DONE && lease->call.type == CALL_READ_LEASE)
		lease_read(ctx, answer, watched);
	else if (answer->result == CALL_DONE)
		lease_written(ctx, answer);
	else if (!lease->held)
		lease->rest_ms = draw_pause_ms(ctx);
	if (answer->result == CALL_FAILED && lease->call.type == CALL_WRITE_LEASE &&
	    admin_wants_lease(ctx))
		admin_not_allowed(ctx, answer->text);
	lease->current = answer->result == CALL_DONE;
}

/* Returns true if the leader appears to be gone. In a large cluster, a node pauses for a long time
 * between reads of the lease, and relies on others to notice an expiry. Those may be down or not
 * allowed to lead, so the pause is shortened while the leader is missing. */
static bool misses_leader(const struct leader_ctx *ctx)
{
	const struct member *leader =
		members_by_uid(&ctx->member->members, ledger_leader(ctx->view));

	return !leader || leader->suspicion || shared_store_is_behind(ctx);
}

/* Returns true if a neighbour has begun to follow a later term since we last saw the lease. An
 * operator's command takes the lease from a healthy leader, which accepts no ledger from its
 * successor until it has noticed that. */
static bool hears_of_successor(const struct leader_ctx *ctx)
{
	if (!ctx->lease.held)
		return false;
	FOR_EACH_CONN (conn, &ctx->member->conns)
		if (conn->term.number > ctx->replica->trust.term &&
		    instant_reached(conn->term.since, ctx->lease.answered_at))
			return true;
	return false;
}

struct instant lease_deadline(const struct leader_ctx *ctx)
{
	const struct lease *lease = &ctx->lease;
	int64_t wait_ms = lease->rest_ms;

	if (lease->call.id)
		return lease->call.until;
	if (hears_of_successor(ctx))
		wait_ms = SHARED_STORE_RETRY_MS;
	else if (lease->held && lease->current)
		wait_ms = is_poor_leader(ctx) ? LEASE_POOR_RENEW_MS : LEASE_RENEW_MS;
	else if (admin_wants_lease(ctx))
		wait_ms = LEASE_READ_MS;
	else if (wait_ms > LEASE_MISSED_MS && misses_leader(ctx))
		wait_ms %= LEASE_MISSED_MS;
	return instant_add_ms(lease->answered_at, wait_ms);
}

void lease_run(struct leader_ctx *ctx)
{
	struct lease *lease = &ctx->lease;

	if (lease->rest_ms == 0 || is_reachable(ctx))
		lease->dialled_at = ctx->out->now;
	if (lease->held && !shared_store_may_lead(ctx))
		lease_give_up(ctx, 0);
	if (lease->call.id || !instant_reached(ctx->out->now, lease_deadline(ctx)))
		return;
	if (lease->held && lease->current && !hears_of_successor(ctx))
		write_lease(ctx);
	else
		(void)shared_call_open(ctx, &lease->call, CALL_READ_LEASE);
}
