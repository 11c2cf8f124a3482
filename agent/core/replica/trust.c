/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides which leader's signature this node trusts, or "follows" (protocol.md 2.11).
 *
 * Only a manager may begin a term, and if two terms compete, the higher number wins. If the ledger
 * is in a shared store that this node can read, it follows only a term that it has read there.
 *
 * We switch to a new leader key only on receiving a complete ledger signed with it. A neighbour
 * therefore cannot disrupt the cluster merely by claiming a later term.
 */
#include "core/replica/private.h"

void trust_start(struct replica_ctx *ctx, const struct record_node *node)
{
	ctx->trust.term_pk = node->term_pk;
	ctx->trust.term = node->term;
	ctx->trust.managers = node->term ? node->managers : ctx->settings->admission.managers;
	ctx->trust.obeys_store = node->obeys_store;
	ctx->trust.missing_since = instant_never();
}

void trust_greeted(struct replica_ctx *ctx, struct conn *conn, const struct hello *hello)
{
	const struct conn *twin = conns_up_with(&ctx->member->conns, &conn->uid);

	/* The peer's greeting may have no leader key because it had not joined yet. If it has since
	 * reported one on another connection, use that. */
	conn->feed.shows = twin && sign_pk_is_zero(&hello->term_pk) ? twin->feed.shows
								    : hello->term_pk;
}

bool trust_differs(const struct replica_ctx *ctx, const struct conn *conn)
{
	return !sign_pk_is_zero(&ctx->trust.term_pk) && !sign_pk_is_zero(&conn->feed.shows) &&
	       !sign_pk_eq(&conn->feed.shows, &ctx->trust.term_pk);
}

bool trust_obeys_store(const struct replica_ctx *ctx)
{
	return (ctx->settings->k8s || ctx->settings->etcd) && ctx->trust.obeys_store;
}

bool trust_is_endorsed(const struct replica_ctx *ctx, const struct conn *conn)
{
	return ctx->trust.managers.n == 0 || GUARD(term_by_manager, conn->term.endorsed);
}

bool trust_follows_term(const struct replica_ctx *ctx, const struct conn *conn)
{
	if (!trust_is_endorsed(ctx, conn))
		return false;
	return GUARD(follow_later_term, conn->term.number > ctx->trust.term) &&
	       (sign_pk_eq(&ctx->trust.store_pk, &conn->feed.shows) ||
		GUARD(member_obeys_store, !trust_obeys_store(ctx)));
}

bool trust_lost_own_log(const struct replica_ctx *ctx, const struct conn *conn)
{
	return ctx->view->version == 0 && !ctx->trust.obeys_store &&
	       uid_eq(&conn->term.leader, &ctx->settings->uid) && trust_is_endorsed(ctx, conn);
}

bool trust_admits(const struct replica_ctx *ctx, const struct conn *conn)
{
	const struct k8s *k8s = &ctx->node->k8s;

	if (node_in_cluster(ctx->node))
		return !trust_differs(ctx, conn) || trust_follows_term(ctx, conn) ||
		       trust_lost_own_log(ctx, conn);
	if (ctx->node->creating || sign_pk_is_zero(&conn->feed.shows) ||
	    !trust_is_endorsed(ctx, conn))
		return false;
	if (!ctx->settings->k8s || sign_pk_eq(&ctx->trust.store_pk, &conn->feed.shows))
		return true;
	return GUARD(newcomer_obeys_store,
		     k8s->has_store ? k8s->head_read && k8s->head.term == 0 : k8s->told);
}

/* Checks that a leader key that we know is used with its own term number. A former leader could
 * otherwise claim a later term with the key that we still trust, and so bypass the checks on who
 * may begin a term. */
static bool key_fits_term(const struct replica_ctx *ctx, const struct ledger_config *config)
{
	if (sign_pk_eq(&config->term_pk, &ctx->trust.term_pk))
		return config->term == ctx->trust.term;
	return !sign_pk_eq(&config->term_pk, &ctx->trust.store_pk) ||
	       config->term == ctx->node->k8s.head.term;
}

/* Returns true if the term was begun by a node that has been a manager at some time. After a forced
 * change of leader, such a node may lead in good faith although our ledger has demoted it, or never
 * recorded its promotion. We do not follow it, but our leader may begin a higher term to reunite
 * the cluster. */
static bool was_once_endorsed(const struct replica_ctx *ctx, const struct ledger_config *config)
{
	const struct ledger_config *ours = &ctx->view->config;
	struct manager_keys known = ctx->trust.managers;

	for (size_t i = 0; i < ours->n_promotions; i++)
		if (sign_pk_eq(&ours->promotions[i].key, &config->term_sponsor.by))
			known = managers_in_version(ours, ours->promotions[i].since);
	known.version = 0;
	return managers_endorse_term(&known, config);
}

static struct conn_term judge_term(const struct replica_ctx *ctx,
				   const struct ledger_config *config)
{
	struct conn_term term = { .number = config->term,
				  .leader = config->leader,
				  .since = ctx->out->now };

	term.endorsed = sign_pk_eq(&config->term_pk, &ctx->trust.term_pk) ||
			managers_endorse_term(&ctx->trust.managers, config);
	term.once_endorsed = term.endorsed || was_once_endorsed(ctx, config);
	return term;
}

bool trust_offered(struct replica_ctx *ctx, struct conn *conn, const struct ledger_config *config)
{
	if (RULE(one_term_a_key, !key_fits_term(ctx, config)))
		return false;
	if (config->term != conn->term.number || !sign_pk_eq(&conn->feed.shows, &config->term_pk))
		conn->term = judge_term(ctx, config);
	conn->feed.shows = config->term_pk;
	return true;
}

/* Updates the list of trusted managers from the ledger. If a neighbour has claimed a later term, we
 * checked that claim against the old list. We disconnect it, so that the claim is checked again
 * when it reconnects. */
static void follow_managers(struct replica_ctx *ctx)
{
	const struct ledger_config *config = &ctx->view->config;
	struct manager_keys was = ctx->trust.managers;

	if (config->changed <= was.version || was.n + managers_count(config) == 0)
		return;
	ctx->trust.managers = managers_in_version(config, config->changed);
	if (memcmp(was.keys, ctx->trust.managers.keys, sizeof(was.keys)) == 0)
		return;
	FOR_EACH_CONN (conn, &ctx->member->conns)
		if (conn->term.number > config->term)
			conn_bye(conn, BYE_SUPERSEDED, "the managers have changed", ctx->out);
}

void trust_view_changed(struct replica_ctx *ctx)
{
	const struct ledger_config *config = &ctx->view->config;
	struct trust *trust = &ctx->trust;
	bool newcomer = sign_pk_is_zero(&trust->term_pk);

	follow_managers(ctx);
	if (trust->least_version < ctx->view->version)
		trust->least_version = ctx->view->version;
	/* A ledger never moves out of a shared store, so this flag is never cleared. A former
	 * leader could otherwise sign a version without `shared`, and we would stop checking new
	 * terms against the store. */
	if (config->shared)
		trust->obeys_store = true;
	if (sign_pk_eq(&trust->term_pk, &config->term_pk))
		return;
	trust->least_version = ctx->view->version;
	trust->term_pk = config->term_pk;
	trust->term = config->term;
	trust->missing_since = instant_never();
	FOR_EACH_CONN (conn, &ctx->member->conns)
		if (!newcomer || trust_differs(ctx, conn))
			conn->feed.offer = true;
}

bool trust_is_rival(const struct replica_ctx *ctx, const struct conn *conn)
{
	return conn->term.number >= ctx->trust.term && conn->state == CONN_UP &&
	       trust_differs(ctx, conn);
}

const struct conn *trust_rival(const struct replica_ctx *ctx)
{
	const struct conn *rival = NULL;

	FOR_EACH_CONN (conn, &ctx->member->conns) {
		if (trust_is_rival(ctx, conn) && (!rival || conn->term.number > rival->term.number))
			rival = conn;
	}
	return rival;
}

/* Returns true if we are cut off from all members of a large cluster. In that state we report no
 * member as down (member/failure_detector.c), so the absence of such a report does not mean that a
 * member is alive. */
static bool is_isolated(const struct replica_ctx *ctx)
{
	FOR_EACH_CONN (conn, &ctx->member->conns)
		if (conn->state == CONN_UP && ledger_member(ctx->view, &conn->uid))
			return false;
	return ctx->view->n_attached > DETECTOR_ALONE_MAX;
}

bool trust_is_alive(const struct replica_ctx *ctx, const struct uid *uid)
{
	const struct member *member = members_by_uid(&ctx->member->members, uid);

	if (uid_eq(uid, &ctx->settings->uid) || conns_up_with(&ctx->member->conns, uid))
		return true;
	return member && !member->suspicion && GUARD(alive_by_hearsay, !is_isolated(ctx));
}

static void dial_leader_of(struct replica_ctx *ctx, const struct conn *rival)
{
	const struct member *member = members_by_uid(&ctx->member->members, &rival->term.leader);

	if (member && dial_is_candidate(ctx->member, member) &&
	    !conns_with(&ctx->member->conns, &member->uid))
		dial_somehow(ctx->member, member);
}

void trust_run(struct replica_ctx *ctx)
{
	struct trust *trust = &ctx->trust;
	const struct conn *rival = trust_rival(ctx);

	if (trust_is_alive(ctx, ledger_leader(ctx->view)))
		trust->missing_since = instant_never();
	else
		trust->missing_since = instant_min(trust->missing_since, ctx->out->now);
	if (!rival || rival->term.number != trust->term || trust_obeys_store(ctx) ||
	    !instant_reached(ctx->out->now, trust->probe_at))
		return;
	/* Two nodes were each made leader with --force, and have the same term number. The tie is
	 * broken only when one of them learns of the other, so connect to the other leader. */
	trust->probe_at = instant_add_ms(ctx->out->now, TRUST_PROBE_MS);
	dial_leader_of(ctx, rival);
}
