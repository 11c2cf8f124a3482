/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Limits the load when many agents join a large cluster at once (protocol.md 2.12). At such times
 * the --peer nodes run out of slots for incoming connections, and the leader and other nodes run
 * short of CPU. The code that dials peers and spreads updates checks here whether it should wait.
 * In a small cluster it never has to.
 */
#include "core/member/private.h"

bool backpressure_is_here(const struct member_ctx *ctx)
{
	return ctx->view->n_attached >= BACKPRESSURE_ROWS;
}

/* Returns true in a large cluster until this process has announced its first record. */
static bool is_newcomer(const struct member_ctx *ctx)
{
	return backpressure_is_here(ctx) && ctx->gossip.version == 0;
}

/* A new node uses only one connection until it has joined. Further connections would take slots
 * from other new nodes, and would all go to the few members that it knows so far. The restriction
 * expires after a minute, or a node whose only neighbour has an outdated ledger would never look
 * for a better one. */
bool backpressure_awaits_admission(const struct member_ctx *ctx)
{
	for (size_t i = 0; is_newcomer(ctx) && i < ctx->conns.n; i++) {
		const struct conn *conn = ctx->conns.items[i];

		if (conn->dialled && conn_is_lasting(conn) &&
		    instant_diff_ms(ctx->out->now, conn->since) < BACKPRESSURE_ADMISSION_MS)
			return true;
	}
	return false;
}

/* A node's record includes its overlay address, which comes from its first block. Delaying the
 * record until that block arrives saves a second record, whose signature every other agent would
 * have to verify. */
bool backpressure_awaits_block(struct member_ctx *ctx, const struct peer_row *row)
{
	struct instant *until = &ctx->backpressure.block_until;

	if (!is_newcomer(ctx) || row->changed > row->epoch)
		return false;
	if (until->ms == 0)
		*until = instant_add_ms(ctx->out->now, BACKPRESSURE_BLOCK_WAIT_MS);
	return !instant_reached(ctx->out->now, *until);
}

struct instant backpressure_deadline(const struct member_ctx *ctx)
{
	bool awaits_block = is_newcomer(ctx) && ctx->backpressure.block_until.ms != 0;

	return awaits_block ? out_lazy_deadline(ctx->out, ctx->backpressure.block_until)
			    : instant_never();
}

/* Returns true if updates should not be flooded over this connection. The leader of a large cluster
 * may have hundreds of command connections, and flooding over all of them would use up its CPU.
 * They therefore carry updates only if we have no gossip connection. */
bool backpressure_is_quiet(const struct member_ctx *ctx, const struct conn *conn)
{
	if (conn->proxied)
		return true;
	if (conn->want != CONN_WANT_COMMAND || !backpressure_is_here(ctx))
		return false;
	FOR_EACH_CONN (other, &ctx->conns)
		if (conn_is_lasting(other))
			return true;
	return false;
}

/* Extends the handshake timeout of our connection to the leader. Many agents may be queuing for a
 * handshake, and redialling would put us at the back of the queue. */
void backpressure_queue_at_leader(const struct member_ctx *ctx, struct conn *conn)
{
	if (!conn || conn->state != CONN_HANDSHAKE || !backpressure_is_here(ctx))
		return;
	conn->want = CONN_WANT_COMMAND;
	conn->deadline = instant_add_ms(conn->since, BACKPRESSURE_QUEUE_MS);
}

/* Returns true if the ledger has been changing more than twice a second for a while. */
static bool is_rush(struct member_ctx *ctx)
{
	struct backpressure *backpressure = &ctx->backpressure;
	uint64_t versions = ctx->view->version - backpressure->version;
	int64_t rush_ms = instant_diff_ms(backpressure->calm_at, ctx->out->now);

	if (rush_ms < 0)
		rush_ms = 0;
	for (; versions > 0 && rush_ms < BACKPRESSURE_RUSH_MAX_MS; versions--)
		rush_ms += BACKPRESSURE_VERSION_MS;
	backpressure->version = ctx->view->version;
	backpressure->calm_at = instant_add_ms(ctx->out->now, rush_ms);
	return backpressure_is_here(ctx) && rush_ms > BACKPRESSURE_RUSH_MS;
}

/* Lengthens the interval between gossip messages while the agent is overloaded, because a few large
 * messages cost less CPU than many small ones. Its neighbours still get prompt updates over their
 * other connections. */
void backpressure_adapt_tick(struct member_ctx *ctx)
{
	int64_t most_ms = (int64_t)ctx->view->n_attached * BACKPRESSURE_SLACK_PER_ROW_MS;
	int64_t *slack_ms = &ctx->backpressure.slack_ms;
	struct instant now = ctx->out->now, due = instant_never();

	if (!is_rush(ctx)) {
		*slack_ms = 0;
		return;
	}
	FOR_EACH_CONN (conn, &ctx->conns) {
		due = instant_min(due, conn->ping_at);
		if (instant_is_never(conn->blocked_since))
			due = instant_min(due, conn->flush_at);
	}
	if (instant_diff_ms(now, due) > BACKPRESSURE_LATE_MS)
		*slack_ms = 3 * *slack_ms + CONN_FLUSH_MS;
	else if (instant_reached(now, ctx->gossip.ping_at))
		*slack_ms = *slack_ms * 2 / 3;
	if (most_ms > BACKPRESSURE_SLACK_MAX_MS)
		most_ms = BACKPRESSURE_SLACK_MAX_MS;
	if (*slack_ms > most_ms)
		*slack_ms = most_ms;
}
