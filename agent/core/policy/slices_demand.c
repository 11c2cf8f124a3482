/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides whether endpoint slices spread at all, and over which connections (protocol.md 2.14).
 * Both are agreed in PINGs.
 *
 * A node that needs other nodes' pods takes a lease, and each PING passes on what is left of it.
 * Without a lease no agent signs or keeps a slice. With one, changes travel along a spanning tree.
 * The other connections are lazy: they only repair what the tree has lost.
 */
#include "core/policy/private.h"

#include <sys/param.h>

/* ---- the lease */

static int64_t lease_left_ms(const struct policy_ctx *ctx)
{
	return MAX(instant_diff_ms(ctx->slices->lease_until, ctx->out->now), 0);
}

/* Each PING's time on the wire makes a lease longer. So its last part is not accepted, and only a
 * large step is passed on at once. Otherwise it would circle for ever. */
static void extend_lease(struct policy_ctx *ctx, int64_t ms)
{
	struct slices *slices = ctx->slices;
	int64_t gain_ms = ms - lease_left_ms(ctx);

	if (gain_ms <= 0 || !GUARD(lease_ends, ms > SLICES_LEASE_STEP_MS))
		return;
	slices->lease_until = instant_add_ms(ctx->out->now, ms);
	if (gain_ms > SLICES_LEASE_STEP_MS)
		FOR_EACH_CONN (conn, ctx->conns)
			conn->ping_at = conn->state == CONN_UP ? ctx->out->now : conn->ping_at;
	if (slices->spreading)
		return;
	slices->spreading = slices->gathering = true;
	slices->began_at = slices->gained_at = ctx->out->now;
	slices->no_pods_yet |= !ctx->node->started_in_cluster && slices->n_pods == 0 &&
			       !members_by_uid(ctx->members, &ctx->settings->uid);
	slices_follow_all(ctx);
}

bool slices_are_arriving(const struct policy_ctx *ctx)
{
	return ctx->slices->gathering && ctx->view->version > 0 && slices_missing(ctx);
}

bool slices_demand(struct policy_ctx *ctx, uint32_t client)
{
	extend_lease(ctx, SLICES_LEASE_MS);
	if (!client || !slices_are_arriving(ctx))
		return true;
	answer_new(ctx->node, client)->code = ANSWER_AGAIN;
	return false;
}

struct instant slices_demand_deadline(const struct policy_ctx *ctx)
{
	if (ctx->slices->gathering)
		return instant_min(instant_add_ms(ctx->slices->gained_at, SLICES_GATHER_MS),
				   instant_add_ms(ctx->slices->began_at, SLICES_GATHER_MAX_MS));
	return ctx->slices->spreading ? ctx->slices->lease_until : instant_never();
}

/* ---- the tree */

/* Returns the neighbour that is nearest to a root, or NULL. A root has no neighbour with a higher
 * uid. While the ring is whole, there is only one. */
static const struct conn *find_parent(const struct policy_ctx *ctx, struct tree_place *ret)
{
	const struct conn *parent = NULL;
	bool is_root = true;

	FOR_EACH_CONN (conn, ctx->conns) {
		uint8_t rank = conn->slices.theirs.rank;

		if (!conn_is_lasting(conn) || conn->checked || unjoined_include(ctx->member, conn))
			continue;
		is_root &= uid_cmp(&conn->uid, &ctx->settings->uid) < 0;
		if (rank == 0 || rank >= (parent ? ret->rank - 1 : UINT8_MAX))
			continue;
		parent = conn;
		*ret = (struct tree_place){ conn->slices.theirs.root, rank + 1 };
	}
	if (is_root)
		*ret = (struct tree_place){ ctx->settings->nonce, 1 };
	return is_root ? NULL : parent;
}

/* A connection between the trees of two roots is not lazy, so that it joins them. */
static void follow_tree(struct policy_ctx *ctx)
{
	struct tree_place place = { 0 };
	const struct conn *parent = ctx->slices->gathering ? NULL : find_parent(ctx, &place);
	struct instant soon = instant_add_ms(ctx->out->now, gossip_tick_ms(ctx->member));

	FOR_EACH_CONN (conn, ctx->conns) {
		struct tree_place *ours = &conn->slices.ours;

		place.lazy = place.rank > 0 && conn != parent &&
			     GUARD(trees_are_joined, conn->slices.theirs.root == place.root);
		if (conn_is_lasting(conn) && (ours->root != place.root ||
					      ours->rank != place.rank || ours->lazy != place.lazy))
			conn->ping_at = instant_min(conn->ping_at, soon);
		*ours = place;
	}
}

/* ---- both */

void slices_complete_ping(const struct policy_ctx *ctx, const struct conn *conn, struct ping *ping)
{
	ping->slices_digest = ctx->slices->digest;
	ping->slices_lease_ms = (uint32_t)lease_left_ms(ctx);
	if (ctx->slices->spreading)
		ping->tree = conn->slices.ours;
}

void slices_ping(struct policy_ctx *ctx, struct conn *conn, const struct ping *ping)
{
	extend_lease(ctx, MIN(ping->slices_lease_ms, SLICES_LEASE_MS));
	slices_sync_ping(ctx, conn, ping);
	conn->slices.theirs = ping->tree;
}

void slices_demand_run(struct policy_ctx *ctx)
{
	struct slices *slices = ctx->slices;

	if (ctx->settings->names || enforce_has_work(ctx) || ctx->store.log.enforces)
		extend_lease(ctx, SLICES_LEASE_MS);
	if (!slices->spreading)
		return;
	slices->gathering &= !instant_reached(ctx->out->now, slices_demand_deadline(ctx));
	slices->spreading = lease_left_ms(ctx) > 0;
	if (slices->spreading)
		follow_tree(ctx);
	else
		slices_follow_all(ctx);
}
