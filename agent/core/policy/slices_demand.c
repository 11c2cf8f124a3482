/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides whether endpoint slices are distributed at all, and over which connections (protocol.md
 * 2.14). Both are negotiated in PING messages.
 *
 * A node that needs to know about remote pods announces its demand, and every PING passes on the
 * remaining time. Without demand, no agent signs or stores slices. While there is demand, changes
 * travel along a spanning tree. The other connections are lazy.
 */
#include "core/policy/private.h"

#include <assert.h>
#include <sys/param.h>

/* ---- the demand */

static int64_t demand_left_ms(const struct policy_ctx *ctx)
{
	return MAX(instant_diff_ms(ctx->slices->demand_until, ctx->out->now), 0);
}

static void ping_neighbours_now(struct policy_ctx *ctx)
{
	FOR_EACH_CONN (conn, &ctx->member->conns)
		if (conn->state == CONN_UP)
			conn->ping_at = ctx->out->now;
}

static void begin_gathering(struct policy_ctx *ctx)
{
	struct slices *slices = ctx->slices;
	bool is_new_node = !ctx->node->started_in_cluster &&
			   !members_by_uid(&ctx->member->members, &ctx->settings->uid);

	assert(slices->state == SLICES_IDLE && demand_left_ms(ctx) > 0);
	slices->state = SLICES_GATHERING;
	slices->began_at = ctx->out->now;
	slices->gained_at = ctx->out->now;
	if (is_new_node && slices->n_pods == 0)
		slices->no_pods_yet = true;
	slices_follow_all(ctx);
}

/* Extends the demand to `ms` from now. The remaining time in a PING is slightly too long when it
 * arrives, because the transit time is not deducted, so agents could keep extending each other's
 * demand for ever. To let it run out, we ignore a demand that has nearly expired, and send extra
 * PINGs only for a large extension. */
static void extend_demand(struct policy_ctx *ctx, int64_t ms)
{
	struct slices *slices = ctx->slices;
	int64_t gain_ms = ms - demand_left_ms(ctx);

	if (gain_ms <= 0 || RULE(demand_ends, ms <= SLICES_DEMAND_STEP_MS))
		return;
	slices->demand_until = instant_add_ms(ctx->out->now, ms);
	if (gain_ms > SLICES_DEMAND_STEP_MS)
		ping_neighbours_now(ctx);
	if (slices->state == SLICES_IDLE)
		begin_gathering(ctx);
}

bool slices_are_arriving(const struct policy_ctx *ctx)
{
	return ctx->slices->state == SLICES_GATHERING && ctx->view->version > 0 &&
	       slices_missing(ctx);
}

bool slices_demand(struct policy_ctx *ctx, uint32_t client)
{
	extend_demand(ctx, SLICES_DEMAND_MS);
	if (!client || !slices_are_arriving(ctx))
		return true;
	answer_new(ctx->node, client, ANSWER_WITH_NOTHING)->code = ANSWER_AGAIN;
	return false;
}

struct instant slices_demand_deadline(const struct policy_ctx *ctx)
{
	if (ctx->slices->state == SLICES_GATHERING)
		return instant_min(instant_add_ms(ctx->slices->gained_at, SLICES_GATHER_MS),
				   instant_add_ms(ctx->slices->began_at, SLICES_GATHER_MAX_MS));
	return ctx->slices->state != SLICES_IDLE ? ctx->slices->demand_until : instant_never();
}

/* ---- building the spanning tree */

/* Returns the neighbour that is closest to a root of the tree, or NULL. A root is a node that has
 * no neighbour with a higher uid. Agents connect to each other in a ring ordered by uid, so there
 * is only one root as long as that ring is intact. */
static const struct conn *find_parent(const struct policy_ctx *ctx, struct tree_place *ret)
{
	const struct conn *parent = NULL;
	uint8_t best_rank = UINT8_MAX;
	bool is_root = true;

	FOR_EACH_CONN (conn, &ctx->member->conns) {
		uint8_t rank = conn->slices.theirs.rank;

		if (!conn_is_lasting(conn) || conn->checked || unjoined_include(ctx->member, conn))
			continue;
		if (uid_cmp(&conn->uid, &ctx->settings->uid) >= 0)
			is_root = false;
		if (rank > 0 && rank < best_rank) {
			parent = conn;
			best_rank = rank;
		}
	}
	if (is_root) {
		*ret = (struct tree_place){ .root = ctx->settings->nonce, .rank = 1 };
		return NULL;
	}
	if (parent)
		*ret = (struct tree_place){ .root = parent->slices.theirs.root,
					    .rank = (uint8_t)(best_rank + 1) };
	return parent;
}

static bool is_same_place(const struct tree_place *a, const struct tree_place *b)
{
	return a->root == b->root && a->rank == b->rank && a->lazy == b->lazy;
}

/* Chooses our parent in the tree, and offers to make our other connections lazy. A neighbour that
 * reports a different root is in a separate tree. The connection to it is never lazy, or changes
 * would not cross from one tree to the other. */
static void follow_tree(struct policy_ctx *ctx)
{
	struct tree_place place = { 0 };
	const struct conn *parent =
		ctx->slices->state == SLICES_GATHERING ? NULL : find_parent(ctx, &place);
	struct instant soon = instant_add_ms(ctx->out->now, gossip_tick_ms(ctx->member));

	FOR_EACH_CONN (conn, &ctx->member->conns) {
		struct tree_place *ours = &conn->slices.ours;

		place.lazy = place.rank > 0 && conn != parent &&
			     GUARD(trees_are_joined, conn->slices.theirs.root == place.root);
		if (conn_is_lasting(conn) && !is_same_place(ours, &place))
			conn->ping_at = instant_min(conn->ping_at, soon);
		*ours = place;
	}
}

/* ---- PINGs and timers */

void slices_complete_ping(const struct policy_ctx *ctx, const struct conn *conn, struct ping *ping)
{
	ping->slices_digest = ctx->slices->digest;
	ping->slices_demand_ms = (uint32_t)demand_left_ms(ctx);
	if (ctx->slices->state != SLICES_IDLE)
		ping->tree = conn->slices.ours;
}

void slices_ping(struct policy_ctx *ctx, struct conn *conn, const struct ping *ping)
{
	extend_demand(ctx, MIN(ping->slices_demand_ms, SLICES_DEMAND_MS));
	slices_sync_ping(ctx, conn, ping);
	conn->slices.theirs = ping->tree;
}

void slices_demand_run(struct policy_ctx *ctx)
{
	struct slices *slices = ctx->slices;

	if (ctx->settings->names || enforce_has_work(ctx) || ctx->store.log.enforces ||
	    acl_has_chains(ctx->policies))
		extend_demand(ctx, SLICES_DEMAND_MS);
	if (slices->state == SLICES_IDLE)
		return;
	if (demand_left_ms(ctx) == 0) {
		slices->state = SLICES_IDLE;
		slices_follow_all(ctx);
		return;
	}
	if (slices->state == SLICES_GATHERING &&
	    instant_reached(ctx->out->now, slices_demand_deadline(ctx)))
		slices->state = SLICES_SPREADING;
	follow_tree(ctx);
}
