/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides when this node begins a term (protocol.md 3.2). Each term has a new signing key and a
 * higher number than the last. Despite the file's name, there is no vote.
 *
 * Without a shared store there is one rule: if our copy of the ledger names this node as leader but
 * it is not acting as one, the node catches up, and then begins the next term. This covers a
 * transfer from another node, and a leader whose ledger file, leader.log, was lost or restored from
 * a backup.
 *
 * force.c and shared_store.c begin their terms here too. replica/trust.c decides whether the
 * members follow a new term.
 */
#include "core/leader/private.h"

#include <sodium/crypto_generichash.h>

static uint64_t max_u64(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

void election_store_rolled_back(struct leader_ctx *ctx, const char *who, uint64_t version)
{
	ctx->election.proven = version;
	ledger_writer_stop(ctx->node->writer, ctx->out);
	out_log(ctx->out, TRACE_ERR,
		"%s has seen ledger version %llu, the leader's store ends at %llu: it was "
		"rolled back -> nothing is written until the newest version is here",
		who, (unsigned long long)version,
		(unsigned long long)ledger_writer_value(ctx->node->writer)->version);
}

bool election_start(struct leader_ctx *ctx, bool log_lost)
{
	const struct ledger *logged = ledger_writer_value(ctx->node->writer);
	uint64_t seen =
		max_u64(ctx->replica->trust.least_version, ctx->ipam->persist.node.confirmed_in);

	catch_up_start(ctx);
	ctx->election.proven = seen;
	ctx->election.shown = ctx->replica->trust.term;
	if (logged->version > 0 && node_in_cluster(ctx->node) &&
	    RULE(log_not_behind, logged->version < seen)) {
		if (logged->config.term >= ctx->replica->trust.term && !logged->config.ended &&
		    !logged->config.shared)
			election_store_rolled_back(ctx, "this node", seen);
		return false;
	}
	if (!ledger_writer_start(ctx->node->writer, &ctx->settings->uid, log_lost, ctx->out))
		return false;
	STEP(catch_up_at_start, catch_up_begin(ctx));
	return true;
}

void election_begin(struct leader_ctx *ctx, const struct ledger *base, uint64_t above)
{
	struct ledger_writer_term term = { .base = base, .uid = &ctx->settings->uid };
	struct statement input;

	above = max_u64(above, max_u64(base->config.term,
				       ledger_writer_value(ctx->node->writer)->config.term));
	term.number = max_u64(above, max_u64(ctx->replica->trust.term, ctx->election.begun)) + 1;
	ctx->election.begun = term.number;
	/* Derive the term's signing key. The time and the ledger's root hash are mixed in, so that
	 * a virtual machine that is resumed twice from one snapshot does not generate the same key
	 * twice. */
	sign_statement_begin(&input, "weft term key 1", &base->config.cluster);
	sign_statement_add_u64(&input, term.number);
	sign_statement_add_u64(&input, (uint64_t)ctx->out->now.ms);
	sign_statement_add_bytes(&input, base->root.b, sizeof(base->root.b));
	(void)crypto_generichash(term.seed, sizeof(term.seed), input.b, input.len,
				 ctx->settings->term_seed, sizeof(ctx->settings->term_seed));
	ledger_writer_begin_term(ctx->node->writer, &term, ctx->out);
}

static const char *name_of(const struct leader_ctx *ctx, const struct uid *uid)
{
	const struct peer_row *row = ledger_peer_by_uid(ctx->view, uid);

	return row ? row->name : "a new node";
}

bool election_view_changed(struct leader_ctx *ctx)
{
	const struct ledger_config *config = &ctx->view->config;
	uint64_t before = ctx->election.shown;

	ctx->election.shown = config->term;
	ctx->election.changed_at = ctx->out->now;
	if (before == 0 || before == config->term)
		return false;
	out_event(ctx->out, TRACE_INFO, "term %llu has begun -> %s keeps the ledger",
		  (unsigned long long)config->term,
		  ledger_writer_is_active(ctx->node->writer) ? "this node"
							     : name_of(ctx, &config->leader));
	return true;
}

static void resume_leading(struct leader_ctx *ctx)
{
	struct election *election = &ctx->election;
	bool successor = ctx->view->config.ended && election->begun <= ctx->view->config.term;

	/* After a planned handover, the successor need not catch up, since the old leader wrote
	 * nothing after the version that names it. If that version arrives long after we agreed to
	 * take over, however, the operator may have forced another node to lead in the meantime, so
	 * we catch up after all. */
	if (!election->named &&
	    (!successor ||
	     RULE(successor_in_time, !instant_after(election->successor_until, ctx->out->now))))
		catch_up_begin(ctx);
	election->named = true;
	if (RULE(resume_caught_up, !catch_up_is_done(ctx)))
		return;
	if (successor) {
		election_begin(ctx, ctx->view, 0);
		return;
	}
	if (RULE(resume_paced, !instant_reached(ctx->out->now, election->again_at)))
		return;
	election->again_at = instant_add_ms(ctx->out->now, ELECTION_AGAIN_MS);
	out_log(ctx->out, TRACE_ERR,
		"leader.log lacks ledger version %llu, the newest that "
		"the other nodes have -> restored from their copy",
		(unsigned long long)ctx->view->version);
	election_begin(ctx, ctx->view, 0);
}

/* Returns how long to wait before overriding a rival with a higher term. With a shared store, the
 * rival gets time to notice that it has lost the lease. Without one, two leaders that acted at once
 * could pick the same term number again, so the one with the greater key goes first. */
static int64_t outbid_wait_ms(const struct leader_ctx *ctx, const struct conn *rival)
{
	if (ctx->view->config.shared)
		return ELECTION_RIVAL_MS;
	return memcmp(&ctx->replica->trust.term_pk, &rival->feed.shows, sizeof(struct sign_pk)) > 0
		       ? 0
		       : ELECTION_TIE_MS;
}

static bool must_outbid(const struct leader_ctx *ctx, const struct conn *conn)
{
	if (!trust_is_rival(ctx->replica, conn) || trust_follows_term(ctx->replica, conn))
		return false;
	/* Ignore a rival that was never a manager. Otherwise any compromised node could keep
	 * claiming to lead, and we would answer each claim with a new term. */
	if (ctx->replica->trust.managers.n > 0 &&
	    RULE(rival_was_manager, !conn->term.once_endorsed))
		return false;
	return instant_diff_ms(ctx->out->now, conn->term.since) >= outbid_wait_ms(ctx, conn) &&
	       GUARD(outbid_bounded,
		     conn->term.number - ctx->replica->trust.term <= ELECTION_RIVAL_AHEAD);
}

/* Returns the neighbour with the highest rival term that we must override with a higher one, or
 * NULL. */
static const struct conn *rival_to_outbid(const struct leader_ctx *ctx)
{
	const struct conn *rival = NULL;

	FOR_EACH_CONN (conn, &ctx->member->conns)
		if (must_outbid(ctx, conn) && (!rival || conn->term.number > rival->term.number))
			rival = conn;
	return rival;
}

static bool may_write_now(const struct leader_ctx *ctx)
{
	if (ctx->view->config.shared && ctx->store.state != SHARED_STORE_LEADING)
		return false;
	return catch_up_is_done(ctx) &&
	       GUARD(outbid_between_writes, !ledger_writer_pending(ctx->node->writer));
}

/* A peer may follow a term that we reject, because it has the same number as ours, was begun by a
 * former manager, or is missing from the shared store. The peer will switch only to a higher term,
 * so we begin one. */
static void outbid_rival(struct leader_ctx *ctx)
{
	const struct conn *rival = rival_to_outbid(ctx);

	if (!rival || RULE(outbid_paced, !instant_reached(ctx->out->now, ctx->election.again_at)) ||
	    !may_write_now(ctx))
		return;
	ctx->election.again_at = instant_add_ms(ctx->out->now, ctx->view->config.shared
								       ? ELECTION_SHARED_AGAIN_MS
								       : ELECTION_AGAIN_MS);
	out_log(ctx->out, TRACE_WARN,
		"%s follows a second leader, which this node refuses -> beginning a "
		"later term, which it can follow",
		rival->name);
	election_begin(ctx, ctx->view, rival->term.number);
}

void election_run(struct leader_ctx *ctx)
{
	bool named = ledger_is_leader(ctx->view, &ctx->settings->uid);

	catch_up_run(ctx);
	if (ctx->node->id_state == ID_DUPLICATE)
		ledger_writer_stop(ctx->node->writer, ctx->out);
	if (ctx->force.client)
		return;
	if (named && ledger_writer_is_stopped(ctx->node->writer) && !ctx->view->config.shared) {
		resume_leading(ctx);
		return;
	}
	ctx->election.named = false;
	if (ledger_writer_is_active(ctx->node->writer))
		outbid_rival(ctx);
	else if (!named && ctx->view->version > 0)
		ledger_writer_erase_log(ctx->node->writer, &ctx->replica->trust.term_pk, ctx->out);
}

struct instant election_changed_at(const struct leader_ctx *ctx)
{
	return ctx->election.changed_at;
}
