/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes a leader learn the members' ledger versions before it writes (protocol.md 3.2). Its stored
 * ledger may have been restored from a backup, in which case it would grant blocks that other nodes
 * already own.
 *
 * No request is needed: connected agents exchange PING messages that carry their ledger version,
 * and pass on any newer version automatically. The wait ends when every member has reported a
 * version no newer than ours, or ten seconds (CATCH_UP_LINKED_MS) after we heard from the first
 * one. A node may catch up before it becomes the leader.
 *
 * If we know that our state comes from a backup, the wait has no time limit. The members that we
 * hear first may have been switched off for as long as the backup is old.
 */
#include "core/leader/private.h"

#include "base/text.h"

enum { DIAL_AGAIN_MS = 5000 };

static void forget_answers(struct leader_ctx *ctx)
{
	bitmap_done(&ctx->catch_up.shown);
	ctx->catch_up.n_done = 0;
	ctx->catch_up.generation = ctx->view->generation;
}

static int64_t wait_alone_ms(const struct leader_ctx *ctx)
{
	if (ctx->force.client)
		return CATCH_UP_LINKED_MS;
	return node_is_only_manager(ctx->node) ? CATCH_UP_ONLY_MANAGER_MS : CATCH_UP_ALONE_MS;
}

void catch_up_start(struct leader_ctx *ctx)
{
	const struct record_node *saved = &ctx->ipam->persist.node;
	uint64_t stamp = ctx->settings->state_stamp;
	bool is_copy = stamp && saved->state_stamp && stamp != saved->state_stamp;
	bool is_manager = false;

	for (size_t i = 0; i < saved->managers.n; i++)
		is_manager |= sign_pk_eq(&saved->managers.keys[i], &ctx->settings->sign_key.pk);
	ctx->node->is_restored = saved->is_restored ||
				 (is_copy && is_manager && !saved->obeys_store);
}

/* An operator who forces this node to lead has decided not to wait for all members. */
static bool awaits_all(const struct leader_ctx *ctx)
{
	return ctx->node->is_restored && !ctx->force.client;
}

void catch_up_begin(struct leader_ctx *ctx)
{
	ctx->catch_up.asking = true;
	ctx->catch_up.linked = false;
	ctx->catch_up.stored = 0;
	ctx->catch_up.since = ctx->out->now;
	ctx->catch_up.until = instant_add_ms(ctx->out->now, wait_alone_ms(ctx));
	forget_answers(ctx);
	ledger_writer_hold(ctx->node->writer, true);
}

void catch_up_backdate(struct leader_ctx *ctx, struct instant since, uint64_t stored)
{
	ctx->catch_up.listening_since = since;
	ctx->catch_up.stored = stored;
}

bool catch_up_is_done(const struct leader_ctx *ctx)
{
	return !ctx->catch_up.asking &&
	       GUARD(duplicate_does_not_lead,
		     ctx->node->id_state == ID_OURS || !node_in_cluster(ctx->node));
}

/* Returns true if we must wait, without a time limit, until we reach another member. Without etcd
 * or Kubernetes, an operator may have forced another manager to lead while this node was down or
 * disconnected. Only a member can tell us that, and if we carried on alone, both leaders could
 * grant the same block. */
static bool must_hear_member(const struct leader_ctx *ctx)
{
	bool may_time_out = ctx->store.state != SHARED_STORE_FOLLOWING || ctx->force.client ||
			    node_is_only_manager(ctx->node);

	return ctx->catch_up.asking && !may_time_out &&
	       RULE(lone_leader_waits, !ctx->catch_up.linked);
}

const char *catch_up_obstacle(const struct leader_ctx *ctx)
{
	if (awaits_all(ctx))
		return "the leader was restored from a backup, and makes no changes until it has "
		       "heard from all other nodes: see its 'weftctl status'";
	if (must_hear_member(ctx) && !ctx->view->config.shared)
		return "the leader cannot reach any other member, so it "
		       "makes no changes: start one, or if all are down, "
		       "run 'weftctl leader move --force' on the leader";
	if (!ledger_writer_is_active(ctx->node->writer))
		return "this node is becoming the leader, and has not stored the ledger yet";
	return NULL;
}

/* Returns the ledger row of the member at the other end of this connection, or NULL. A reinstalled
 * machine has a new ID, so it is matched to its old row by name and address: its old copy of the
 * ledger is gone, and there is no point in waiting for it. Names are compared by prefix, because
 * the old row may have been renamed to NAME.old-SUFFIX. */
static const struct peer_row *member_behind(const struct leader_ctx *ctx, const struct conn *conn)
{
	const struct peer_row *own = ledger_member(ctx->view, &conn->uid);

	for (size_t i = 0; !own && !conn->proxied && i < ctx->view->n_peers; i++) {
		const struct peer_row *row = &ctx->view->peers[i];

		if (row->status == PEER_ATTACHED && endpoint_eq(&row->endpoint, &conn->listens) &&
		    begins_with(row->name, conn->name))
			return row;
	}
	return own;
}

void catch_up_end(struct leader_ctx *ctx)
{
	ctx->catch_up.until = ctx->out->now;
}

/* Returns true if the peer follows a competing leader whose term of office has the same number as
 * ours, or a higher one. That leader's ledger may contain grants that ours lacks, even if its
 * version number is lower. The peer's PING therefore does not show that we are up to date. */
static bool follows_rival(const struct leader_ctx *ctx, const struct conn *conn,
			  const struct ping *ping)
{
	return trust_differs(ctx->replica, conn) && ping->ledger_version > 0 &&
	       ledger_term_of(ping->ledger_version) >= ctx->replica->trust.term;
}

static bool knows_no_more(const struct ping *ping, const struct ledger *view)
{
	if (ping->ledger_version == view->version)
		return ping->ledger_digest == view->digest;
	return ping->ledger_version < view->version;
}

void catch_up_ping(struct leader_ctx *ctx, const struct conn *conn, const struct ping *ping)
{
	const struct peer_row *row = ctx->catch_up.asking ? member_behind(ctx, conn) : NULL;

	if (RULE(catch_up_ignores_rival, follows_rival(ctx, conn, ping)))
		return;
	if (row && GUARD(catch_up_knows_no_more, knows_no_more(ping, ctx->view)))
		bitmap_set(&ctx->catch_up.shown, (size_t)(row - ctx->view->peers));
}

static bool is_awaited(const struct leader_ctx *ctx, size_t position)
{
	const struct peer_row *row = &ctx->view->peers[position];
	bool replaces_leader = ctx->force.client && !ctx->force.restored;

	if (row->status != PEER_ATTACHED || uid_eq(&row->uid, &ctx->settings->uid))
		return false;
	if (bitmap_test(&ctx->catch_up.shown, position))
		return false;
	if (strstr(row->name, LEDGER_REPLACED_MARK) &&
	    !conns_up_with(&ctx->member->conns, &row->uid))
		return false; /* the machine was reinstalled, and we wait for it under its new ID */
	if (replaces_leader && ledger_is_leader(ctx->view, &row->uid))
		return false; /* the operator has confirmed that the old leader is down */
	return !k8s_list_held(ctx->node) || k8s_lists(ctx->node, row->name);
}

static bool neighbour_is_ahead(const struct leader_ctx *ctx, uint64_t version)
{
	FOR_EACH_CONN (conn, &ctx->member->conns)
		if (conn->state == CONN_UP && conn->has_version > version)
			return true;
	return false;
}

/* Returns true once every member that we wait for has reported a version no newer than ours. If our
 * ledger is outdated, it does not list the nodes that joined later, although they have newer
 * copies. We therefore also wait while any connected agent has a newer version, member or not. */
static bool all_have_shown(struct leader_ctx *ctx)
{
	struct catch_up *catch_up = &ctx->catch_up;

	if (catch_up->generation != ctx->view->generation)
		forget_answers(ctx);
	for (; catch_up->n_done < ctx->view->n_peers; catch_up->n_done++)
		if (is_awaited(ctx, catch_up->n_done))
			return false;
	return ctx->view->version > 0 &&
	       GUARD(catch_up_without_row, !neighbour_is_ahead(ctx, ctx->view->version));
}

/* Returns true if the peer belongs to the cluster. With etcd or Kubernetes we may not yet have a
 * ledger to check that against, so any agent that follows a leader is accepted. */
static bool is_of_cluster(const struct leader_ctx *ctx, const struct conn *conn)
{
	return member_behind(ctx, conn) ||
	       (ctx->store.state != SHARED_STORE_FOLLOWING && !sign_pk_is_zero(&conn->feed.shows));
}

/* Returns true if we have received a message from another agent of the cluster since we began to
 * catch up. */
static bool is_linked(const struct leader_ctx *ctx)
{
	FOR_EACH_CONN (conn, &ctx->member->conns) {
		if (conn->state != CONN_UP || !conn->placed ||
		    uid_eq(&conn->uid, &ctx->settings->uid))
			continue;
		if (instant_reached(conn->heard, ctx->catch_up.since) && is_of_cluster(ctx, conn))
			return true;
	}
	return false;
}

/* A node that took over an expired lease was already receiving the members' versions while it
 * waited for the expiry. Returns true if that has lasted long enough, and revealed nothing newer
 * than the stored ledger. */
static bool has_listened_long_enough(const struct leader_ctx *ctx)
{
	const struct catch_up *catch_up = &ctx->catch_up;

	return catch_up->stored > 0 &&
	       GUARD(taker_has_listened,
		     instant_diff_ms(ctx->out->now, catch_up->listening_since) >=
			     CATCH_UP_LINKED_MS) &&
	       GUARD(taker_knows_no_more, ctx->view->version <= catch_up->stored &&
						  !neighbour_is_ahead(ctx, catch_up->stored));
}

static const struct peer_row *first_awaited(const struct leader_ctx *ctx)
{
	bool is_current = ctx->catch_up.generation == ctx->view->generation;

	for (size_t i = is_current ? ctx->catch_up.n_done : 0; i < ctx->view->n_peers; i++)
		if (is_awaited(ctx, i))
			return &ctx->view->peers[i];
	return NULL;
}

const char *catch_up_awaited(const struct leader_ctx *ctx)
{
	const struct peer_row *row = first_awaited(ctx);

	return row ? row->name : NULL;
}

/* Only neighbours report their versions, and in a large cluster most members are not our
 * neighbours. Connect to them one after the other. */
static void dial_awaited(struct leader_ctx *ctx)
{
	struct catch_up *catch_up = &ctx->catch_up;
	const struct peer_row *row = first_awaited(ctx);
	const struct member *member = row ? members_by_uid(&ctx->member->members, &row->uid) : NULL;

	if (!member || conns_with(&ctx->member->conns, &row->uid))
		return;
	if (uid_eq(&catch_up->dialled, &row->uid) &&
	    !instant_reached(ctx->out->now, catch_up->dial_again_at))
		return;
	catch_up->dialled = row->uid;
	catch_up->dial_again_at = instant_add_ms(ctx->out->now, DIAL_AGAIN_MS);
	dial_somehow(ctx->member, member);
}

static void run_restored(struct leader_ctx *ctx)
{
	if (ctx->view->version == 0)
		return;
	if (!ledger_is_leader(ctx->view, &ctx->settings->uid) || ctx->view->config.shared)
		ctx->node->is_restored = false; /* only a leader has to hear from everyone */
	else if (!ctx->catch_up.asking && !ctx->force.client)
		catch_up_begin(ctx);
	else
		dial_awaited(ctx);
}

static bool has_waited_enough(struct leader_ctx *ctx)
{
	/* The backup may be from before any other node joined, so even if it lists no member, we
	 * must hear from one. */
	if (awaits_all(ctx))
		return all_have_shown(ctx) && ctx->catch_up.linked;
	if (instant_reached(ctx->out->now, ctx->catch_up.until) && !must_hear_member(ctx))
		return true;
	return all_have_shown(ctx) || has_listened_long_enough(ctx);
}

void catch_up_run(struct leader_ctx *ctx)
{
	struct catch_up *catch_up = &ctx->catch_up;
	bool linked;

	if (ctx->node->is_restored)
		run_restored(ctx);
	linked = (catch_up->asking || ledger_writer_is_active(ctx->node->writer)) && is_linked(ctx);
	/* While a leader has no connections, another node may take over and grant blocks without
	 * its knowledge. When we lose our last connection, we therefore pause writes and catch up
	 * again. */
	if (!catch_up->asking && ledger_writer_is_active(ctx->node->writer) &&
	    RULE(ask_after_last_link, !linked && catch_up->linked))
		catch_up_begin(ctx);
	if (catch_up->asking && linked && !catch_up->linked) {
		catch_up->linked = true;
		catch_up->until = instant_add_ms(ctx->out->now, CATCH_UP_LINKED_MS);
	}
	if (catch_up->asking && !has_waited_enough(ctx))
		return;
	if (catch_up->asking && awaits_all(ctx))
		ctx->node->is_restored = false;
	catch_up->asking = false;
	catch_up->linked = linked;
	ledger_writer_hold(ctx->node->writer, !catch_up_is_done(ctx) || ctx->node->is_restored);
}

struct instant catch_up_deadline(const struct leader_ctx *ctx)
{
	const struct catch_up *catch_up = &ctx->catch_up;
	struct instant early_end_at = instant_add_ms(catch_up->listening_since, CATCH_UP_LINKED_MS);
	struct instant at = instant_never();

	if (catch_up->asking && instant_after(catch_up->until, ctx->out->now))
		at = catch_up->until;
	if (catch_up->asking && catch_up->stored > 0)
		at = instant_min(at, out_lazy_deadline(ctx->out, early_end_at));
	return at;
}
