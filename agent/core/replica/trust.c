/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which leader's signature counts (protocol.md 2.11). A member has the term key in node.log. A
 * newcomer asks its own sources, the addresses of --peer and of the platform's nodes: any insider
 * can greet it first with a ledger of its own, but cannot answer at these addresses.
 *
 * trust.c judges a later term. The key changes only with a complete ledger of that term, so
 * a term that nobody delivers stops nothing.
 */
#include "core/replica/private.h"

void trust_shown(struct replica_ctx *ctx, struct conn *conn, const struct sign_pk *term_pk)
{
	ctx->dial->changed |= !node_in_cluster(ctx->node);
	conn->feed.shows = *term_pk;
	for (size_t i = 0; i < ctx->dial->n && !node_in_cluster(ctx->node); i++)
		if (uid_eq(&ctx->dial->targets[i].witness, &conn->uid))
			ctx->dial->targets[i].shows = *term_pk;
}

void trust_greeted(struct replica_ctx *ctx, struct conn *conn, const struct hello *hello)
{
	const struct conn *twin = conns_up_with(ctx->conns, &conn->uid);

	if (conn->dialled)
		dial_target(ctx->dial, &conn->remote)->witness = conn->uid;
	/* A ledger on the other connection may have overtaken this HELLO. */
	trust_shown(ctx, conn,
		    twin && sign_pk_is_zero(&hello->term_pk) ? &twin->feed.shows : &hello->term_pk);
}

struct poll { /* of the sources, about one key */
	const struct sign_pk *key;
	const struct uid *witness; /* the last that shows it */
	bool confirmed, contradicted;
	size_t n_sources, n_heard;
};

static void poll_source(struct poll *poll, const struct dial_target *target)
{
	if (target && target->is_self)
		return;
	poll->n_sources++;
	poll->n_heard += target && target->ended;
	if (!target || sign_pk_is_zero(&target->shows))
		return;
	if (!sign_pk_eq(&target->shows, poll->key)) {
		poll->contradicted = true;
		return;
	}
	poll->confirmed |= poll->witness && !uid_eq(poll->witness, &target->witness);
	poll->witness = &target->witness;
}

static struct poll poll_sources(const struct replica_ctx *ctx, const struct sign_pk *key)
{
	struct poll poll = { .key = key };

	for (size_t i = 0; i < ctx->dial->n; i++)
		if (ctx->dial->targets[i].configured)
			poll_source(&poll, &ctx->dial->targets[i]);
	for (size_t i = 0; i < k8s_nodes(ctx->node); i++)
		if (k8s_node_ip(ctx->node, i).len > 0)
			poll_source(&poll, dial_k8s_target(ctx->member, i));
	return poll;
}

bool trust_admits(struct replica_ctx *ctx, const struct conn *conn)
{
	struct trust *trust = &ctx->trust;
	struct poll poll;

	if (node_in_cluster(ctx->node))
		return !trust_differs(ctx, conn) || trust_follows_term(ctx, conn);
	if (ctx->node->founding || sign_pk_is_zero(&conn->feed.shows))
		return false;
	if (sign_pk_eq(&trust->store_pk, &conn->feed.shows))
		return true;
	if (ctx->node->k8s.has_store &&
	    !GUARD(newcomer_obeys_store, ctx->node->k8s.head_read && ctx->node->k8s.head.term == 0))
		return false;
	poll = poll_sources(ctx, &conn->feed.shows);
	/* A node without any source can only wait to be dialled. */
	if (poll.n_sources == 0)
		return !ctx->settings->k8s && ctx->dial->n_missing == 0;
	if (poll.confirmed || poll.contradicted || !poll.witness)
		return poll.confirmed;
	if (!trust->witnessed)
		trust->alone_at = instant_add_ms(ctx->out->now, TRUST_SILENCE_MS);
	trust->witnessed = true;
	return poll.n_heard == poll.n_sources || instant_reached(ctx->out->now, trust->alone_at);
}

void trust_start(struct replica_ctx *ctx, const struct record_node *node)
{
	ctx->trust.term_pk = node->term_pk;
	ctx->trust.term = node->term;
	ctx->trust.agreed_at = ctx->out->now;
	ctx->trust.leader_pk = node->leader_pk;
	ctx->trust.missing_since = instant_never();
}

bool trust_differs(const struct replica_ctx *ctx, const struct conn *conn)
{
	return !sign_pk_is_zero(&ctx->trust.term_pk) && !sign_pk_is_zero(&conn->feed.shows) &&
	       !sign_pk_eq(&conn->feed.shows, &ctx->trust.term_pk);
}

bool trust_obeys_store(const struct replica_ctx *ctx)
{
	return ctx->settings->k8s && ctx->trust.term > 0 && sign_pk_is_zero(&ctx->trust.leader_pk);
}

/* Each key belongs to one term. Without this check, a former leader could sign a later term with
 * the key that we still follow. */
static bool key_fits_term(const struct replica_ctx *ctx, const struct ledger_config *config)
{
	if (sign_pk_eq(&config->term_pk, &ctx->trust.term_pk))
		return config->term == ctx->trust.term;
	return !sign_pk_eq(&config->term_pk, &ctx->trust.store_pk) ||
	       config->term == ctx->node->k8s.head.term;
}

static void check_voucher(const struct replica_ctx *ctx, struct conn_term *term)
{
	term->vouched =
		term->number > ctx->trust.term &&
		(sign_pk_eq(&term->proof.node_pk, &ctx->trust.leader_pk) ||
		 GUARD(term_mandate, ledger_verify_mandate(&ctx->node->cluster, &term->proof,
							   &ctx->trust.term_pk)));
}

bool trust_offered(struct replica_ctx *ctx, struct conn *conn, const struct ledger_config *config)
{
	const struct sign_pk *key = node_in_cluster(ctx->node) ? &ctx->trust.term_pk
							       : &conn->feed.shows;
	bool expected = sign_pk_is_zero(key) || sign_pk_eq(key, &config->term_pk);

	if (!GUARD(one_term_a_key, key_fits_term(ctx, config)))
		return false;
	if (conn->term.number > 0 && config->term == conn->term.number &&
	    sign_pk_eq(&conn->feed.shows, &config->term_pk))
		return true;
	/* A cluster is founded once. */
	if (config->term <= 1 && !GUARD(one_first_term, expected || ctx->trust.term > 1))
		return false;
	if (config->term > 1 && !GUARD(term_claim, ledger_verify_claim(config)))
		return false;
	conn->term = (struct conn_term){ config->term, config->leader, config->proof, ctx->out->now,
					 false };
	if (node_in_cluster(ctx->node))
		check_voucher(ctx, &conn->term);
	return true;
}

/* Term numbers may rise only at a limited rate. A limit on each jump would not do, because a liar
 * that we follow once can authorise each next term itself. */
static bool can_afford_term(const struct replica_ctx *ctx, const struct conn_term *term)
{
	struct instant from = instant_max(ctx->trust.paid_at, term->since);
	int64_t credit = TRUST_TERMS_BURST + instant_diff_ms(ctx->out->now, from) / TRUST_TERM_MS;

	return credit > 0 && term->number - ctx->trust.term <= (uint64_t)credit;
}

static void pay_for_terms(struct replica_ctx *ctx, uint64_t n)
{
	ctx->trust.paid_at = instant_add_ms(
		instant_max(ctx->trust.paid_at, ctx->out->now),
		TRUST_TERM_MS * (n < TRUST_TERMS_BURST ? (int64_t)n : TRUST_TERMS_BURST));
}

void trust_view_changed(struct replica_ctx *ctx)
{
	const struct ledger_config *config = &ctx->view->config;
	struct trust *trust = &ctx->trust;
	bool newcomer = sign_pk_is_zero(&trust->term_pk);

	trust->least_version = ctx->view->version;
	if (!uid_eq(&trust->leader, &config->leader)) {
		trust->leader = config->leader;
		trust->missing_since = instant_never();
	}
	/* This is permanent: a ledger never moves out of the API server, whatever a former leader
	 * signs. */
	if (trust_obeys_store(ctx) || (ctx->settings->k8s && config->shared))
		trust->leader_pk = (struct sign_pk){ 0 };
	else
		trust->leader_pk = config->proof.node_pk;
	if (sign_pk_eq(&trust->term_pk, &config->term_pk))
		return;
	if (!newcomer)
		pay_for_terms(ctx, config->term - trust->term);
	trust->term_pk = config->term_pk;
	trust->term = config->term;
	trust->agreed_at = ctx->out->now;
	FOR_EACH_CONN (conn, ctx->conns) {
		conn->feed.offer |= !newcomer || trust_differs(ctx, conn);
		check_voucher(ctx, &conn->term);
	}
}

/* ---- the neighbours' word */

struct votes {
	size_t n_for, n_against; /* addresses: one insider has many names */
};

static bool is_left_alone(const struct replica_ctx *ctx)
{
	return instant_diff_ms(ctx->out->now, ctx->trust.agreed_at) >= TRUST_LOST_MS;
}

/* Our rows may be so old that they name no living node. Then the agents that we dial count. */
static bool may_vote(const struct replica_ctx *ctx, const struct conn *conn)
{
	if (ctx->view->version == 0 || ledger_member(ctx->view, &conn->uid))
		return true;
	return conn->dialled && GUARD(dialled_guests_wait, is_left_alone(ctx));
}

static bool has_vote(const struct replica_ctx *ctx, const struct conn *conn)
{
	return conn->state == CONN_UP && conn->has_ledger &&
	       GUARD(guests_do_not_vote, may_vote(ctx, conn));
}

void trust_ping(struct replica_ctx *ctx, struct conn *conn, const struct ping *ping)
{
	conn->has_ledger = ping->ledger_version > 0;
	if (conn->has_ledger && !trust_differs(ctx, conn))
		ctx->trust.agreed_at = ctx->out->now;
}

static bool has_voted(const struct replica_ctx *ctx, size_t at)
{
	const struct conn *conn = ctx->conns->items[at];

	for (size_t i = 0; i < at; i++)
		if (endpoint_eq(&ctx->conns->items[i]->listens, &conn->listens) &&
		    has_vote(ctx, ctx->conns->items[i]))
			return true;
	return false;
}

static struct votes count_votes(const struct replica_ctx *ctx, const struct sign_pk *key)
{
	struct votes votes = { 0 };

	for (size_t i = 0; i < ctx->conns->n; i++) {
		const struct conn *conn = ctx->conns->items[i];

		if (!has_vote(ctx, conn) || !GUARD(one_vote_an_address, !has_voted(ctx, i)))
			continue;
		votes.n_for += sign_pk_eq(&conn->feed.shows, key);
		votes.n_against += !trust_differs(ctx, conn);
	}
	return votes;
}

bool trust_outnumbers(const struct replica_ctx *ctx, const struct conn *conn)
{
	struct votes votes = count_votes(ctx, &conn->feed.shows);

	if (trust_obeys_store(ctx) && !MUTANT(store_has_no_vote))
		return true;
	return votes.n_against > 0 && votes.n_against >= votes.n_for;
}

bool trust_is_outvoted(const struct replica_ctx *ctx)
{
	FOR_EACH_CONN (conn, ctx->conns) {
		if (trust_is_rival(ctx, conn) && has_vote(ctx, conn) &&
		    !trust_outnumbers(ctx, conn))
			return true;
	}
	return false;
}

bool trust_leader_is_lost(const struct replica_ctx *ctx)
{
	return !ctx->view->config.shared &&
	       instant_reached(ctx->out->now,
			       instant_add_ms(ctx->trust.missing_since, TRUST_LOST_MS));
}

static bool is_only_other(const struct replica_ctx *ctx, const struct conn *conn)
{
	return ctx->view->n_attached == 2 && ledger_member(ctx->view, &conn->uid) &&
	       ledger_member(ctx->view, &ctx->settings->uid);
}

/* A restarted neighbour counts here without a ledger: we may be its only way to one. */
static bool is_seconded(const struct replica_ctx *ctx, const struct conn *conn)
{
	FOR_EACH_CONN (other, ctx->conns) {
		if (other->state == CONN_UP && may_vote(ctx, other) &&
		    !endpoint_eq(&other->listens, &conn->listens) &&
		    sign_pk_eq(&other->feed.shows, &conn->feed.shows))
			return true;
	}
	return false;
}

bool trust_follows_term(const struct replica_ctx *ctx, const struct conn *conn)
{
	int64_t age_ms = instant_diff_ms(ctx->out->now, conn->term.since);
	struct votes votes;

	if (!GUARD(follow_later_term, conn->term.number > ctx->trust.term))
		return false;
	if (sign_pk_eq(&ctx->trust.store_pk, &conn->feed.shows))
		return true;
	if (!GUARD(member_obeys_store, !trust_obeys_store(ctx)) ||
	    !GUARD(terms_paced, can_afford_term(ctx, &conn->term)))
		return false;
	if (conn->term.vouched || ledger_is_leader(ctx->view, &conn->uid))
		return true;
	if (!GUARD(term_settles, age_ms >= TRUST_SETTLE_MS) || !has_vote(ctx, conn))
		return false;
	if (GUARD(follow_if_lost, trust_leader_is_lost(ctx)))
		return true;
	votes = count_votes(ctx, &conn->feed.shows);
	return GUARD(term_majority, votes.n_for > votes.n_against) &&
	       GUARD(term_two_votes,
		     is_seconded(ctx, conn) || is_only_other(ctx, conn) || is_left_alone(ctx));
}

bool trust_is_rival(const struct replica_ctx *ctx, const struct conn *conn)
{
	return conn->term.number >= ctx->trust.term && conn->state == CONN_UP &&
	       trust_differs(ctx, conn);
}

const struct conn *trust_rival(const struct replica_ctx *ctx)
{
	const struct conn *rival = NULL;

	FOR_EACH_CONN (conn, ctx->conns) {
		if (trust_is_rival(ctx, conn) && (!rival || conn->term.number > rival->term.number))
			rival = conn;
	}
	return rival;
}

/* ---- over time */

/* In a large cluster such a node suspects nobody (member/failure_detector.c), so its records prove
 * no life. */
static bool is_isolated(const struct replica_ctx *ctx)
{
	FOR_EACH_CONN (conn, ctx->conns)
		if (conn->state == CONN_UP && ledger_member(ctx->view, &conn->uid))
			return false;
	return ctx->view->n_attached > DETECTOR_ALONE_MAX;
}

bool trust_is_alive(const struct replica_ctx *ctx, const struct uid *uid)
{
	const struct member *member = members_by_uid(ctx->members, uid);

	return (member && !member->suspicion && GUARD(alive_by_hearsay, !is_isolated(ctx))) ||
	       uid_eq(uid, &ctx->settings->uid) || conns_up_with(ctx->conns, uid);
}

static void probe_row(struct replica_ctx *ctx, const struct peer_row *row)
{
	const struct member *member;

	if (!row || row->status != PEER_ATTACHED || uid_eq(&row->uid, &ctx->settings->uid) ||
	    conns_with(ctx->conns, &row->uid))
		return;
	member = members_by_uid(ctx->members, &row->uid);
	if (member)
		(void)dial_probe(ctx->member, member);
	else
		(void)dial_probe_at(ctx->member, &row->endpoint);
}

void trust_run(struct replica_ctx *ctx)
{
	struct trust *trust = &ctx->trust;
	const struct conn *rival;

	if (trust_is_alive(ctx, ledger_leader(ctx->view)))
		trust->missing_since = instant_never();
	else
		trust->missing_since = instant_min(trust->missing_since, ctx->out->now);
	if (ctx->view->n_peers == 0 || !instant_reached(ctx->out->now, trust->probe_at))
		return;
	rival = trust_rival(ctx);
	if (!rival || trust_obeys_store(ctx) || trust_follows_term(ctx, rival))
		return;
	/* After a partition all our neighbours may be of the smaller side. */
	trust->probe_at = instant_add_ms(ctx->out->now, TRUST_PROBE_MS);
	probe_row(ctx, &ctx->view->peers[prng_below(&ctx->node->prng, ctx->view->n_peers)]);
	if (trust_leader_is_lost(ctx))
		probe_row(ctx, ledger_member(ctx->view, &trust->leader));
}

/* The longer waits need no deadline: the rival's PINGs wake us. */
struct instant trust_deadline(const struct replica_ctx *ctx)
{
	struct instant at = instant_never();

	FOR_EACH_CONN (conn, ctx->conns) {
		struct instant settled = instant_add_ms(conn->term.since, TRUST_SETTLE_MS);

		if (instant_after(settled, ctx->out->now) && trust_is_rival(ctx, conn))
			at = instant_min(at, settled);
	}
	return at;
}
