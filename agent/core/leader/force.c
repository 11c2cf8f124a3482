/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `weftctl leader take` (protocol.md 3.8): this node begins a term without the leader's word.
 *
 *   NONE --typed--> ANNOUNCED --10 s, and still allowed--> BEGUN --the others know--> NONE
 *
 * Our record says so in both states: of two nodes that take at once, the smaller uid goes on.
 * The new leader writes nothing until others follow it: till then the old one would win.
 */
#include "core/leader/private.h"

#include "base/fsm.h"

static const unsigned may_become[FORCE_STATE_COUNT] = {
	[FORCE_NONE] = MAY(FORCE_ANNOUNCED),
	[FORCE_ANNOUNCED] = MAY(FORCE_BEGUN) | MAY(FORCE_NONE),
	[FORCE_BEGUN] = MAY(FORCE_NONE),
};

static void take_become(struct leader_ctx *ctx, enum force_state next)
{
	STATE_MOVE(may_become, ctx->take.state, next);
	ctx->take.since = ctx->out->now;
	gossip_self_changed(ctx->member);
}

/* A leader.log that went back is not shown, but may be all that is left. */
static const struct ledger *newest_value(const struct leader_ctx *ctx)
{
	const struct ledger *logged = leader_value(ctx->node->leader);

	return logged->version > ctx->view->version ? logged : ctx->view;
}

static bool is_left_out(const struct take *take, const struct uid *uid)
{
	for (size_t i = 0; i < take->n_without; i++)
		if (uid_eq(&take->without[i], uid))
			return true;
	return false;
}

static bool roll_call_counts(const struct leader_ctx *ctx)
{
	const struct roll_call *call = &ctx->take.call;

	return call->version > 0 && call->version == newest_value(ctx)->version &&
	       instant_diff_ms(ctx->out->now, call->at) < FORCE_ANSWER_VALID_MS;
}

static void begin_roll_call(struct leader_ctx *ctx)
{
	struct roll_call *call = &ctx->take.call;

	if (call->n_left > 0)
		return;
	bitmap_done(&call->answered);
	*call = (struct roll_call){ .n_left = ctx->view->n_peers,
				    .at = ctx->out->now,
				    .version = ctx->view->version };
}

static struct instant next_call_at(const struct roll_call *call)
{
	return call->n_left > 0 ? instant_add_ms(call->at, FORCE_CALL_MS) : instant_never();
}

static void run_roll_call(struct leader_ctx *ctx)
{
	struct roll_call *call = &ctx->take.call;

	if (!roll_call_counts(ctx) || call->n_left > ctx->view->n_peers)
		call->n_left = 0;
	while (instant_reached(ctx->out->now, next_call_at(call))) {
		const struct peer_row *row = &ctx->view->peers[--call->n_left];

		if (row->status == PEER_ATTACHED && !members_by_uid(ctx->members, &row->uid) &&
		    !trust_is_alive(ctx->replica, &row->uid) &&
		    dial_probe_at(ctx->member, &row->endpoint))
			call->at = ctx->out->now;
	}
}

void force_greeted(struct leader_ctx *ctx, const struct hello *hello)
{
	const struct peer_row *row = ledger_member(ctx->view, &hello->uid);

	if (row && roll_call_counts(ctx) && sign_pk_eq(&hello->term_pk, &ctx->trust->term_pk))
		bitmap_set(&ctx->take.call.answered, (size_t)(row - ctx->view->peers));
}

static bool answered_roll_call(const struct leader_ctx *ctx, size_t position)
{
	return roll_call_counts(ctx) && bitmap_test(&ctx->take.call.answered, position);
}

struct census { /* of this node and all others but the lost leader */
	size_t n, n_alive;
	const char *absent, *first; /* one that is not alive; one that takes, and goes before us */
};

static struct census count_nodes(const struct leader_ctx *ctx, const struct ledger *value)
{
	struct census census = { .n = 1, .n_alive = 1 };

	for (size_t i = 0; i < value->n_peers; i++) {
		const struct peer_row *row = &value->peers[i];
		const struct member *member = members_by_uid(ctx->members, &row->uid);
		int order = uid_cmp(&row->uid, &ctx->settings->uid);
		struct member_body body = { 0 };

		if (row->status != PEER_ATTACHED || order == 0 ||
		    ledger_is_leader(value, &row->uid) || is_left_out(&ctx->take, &row->uid))
			continue;
		census.n++;
		if (!trust_is_alive(ctx->replica, &row->uid) &&
		    (member || !answered_roll_call(ctx, i))) {
			census.absent = row->name;
			continue;
		}
		census.n_alive++;
		if (member && order < 0)
			gossip_body(ctx->member, member, &body);
		if (body.takes)
			census.first = row->name;
	}
	return census;
}

bool force_lacks_log(const struct leader_ctx *ctx)
{
	return newest_value(ctx)->version == 0 &&
	       sign_pk_eq(&ctx->trust->leader_pk, &ctx->settings->sign_key.pk);
}

static void refuse_minority(struct leader_ctx *ctx, uint32_t client, const struct census *census)
{
	const char *next = out_text(ctx->out,
				    "start the others and repeat this in %zu s, or name those "
				    "that are really off: --without %s",
				    5 + census->n * FORCE_CALL_MS / 1000, census->absent);

	answer_refuse(ctx->node, client, ANSWER_FAILED, next,
		      "only %zu of %zu nodes are alive, so this node may be the one that "
		      "is cut off",
		      census->n_alive, census->n);
	begin_roll_call(ctx);
}

/* False: the client is told why not. */
static bool may_take(struct leader_ctx *ctx, uint32_t client)
{
	const struct ledger *value = newest_value(ctx);
	bool named = ledger_is_leader(value, &ctx->settings->uid);
	struct census census = count_nodes(ctx, value);

	if (!GUARD(take_a_file, !value->config.shared))
		answer_refuse(ctx->node, client, ANSWER_FAILED, "its leader changes by itself",
			      "the ledger is in Kubernetes");
	else if (force_lacks_log(ctx))
		answer_refuse(ctx->node, client, ANSWER_FAILED, FORCE_ADVISE_LOG,
			      "this node has no ledger to continue from");
	else if (!named && !ledger_member(value, &ctx->settings->uid))
		answer_refuse(ctx->node, client, ANSWER_FAILED,
			      "run it on a node that has joined and still runs",
			      "this node has no ledger in which it is a member");
	else if (!named && !GUARD(take_if_lost, trust_leader_is_lost(ctx->replica)))
		answer_refuse(ctx->node, client, ANSWER_FAILED,
			      "run 'weftctl leader'; a leader that runs hands over with 'weftctl "
			      "leader move'",
			      "the leader has not been missing for 10 min");
	else if (!GUARD(take_by_majority, 2 * census.n_alive > census.n))
		refuse_minority(ctx, client, &census);
	else if (!GUARD(take_by_smaller_uid, !census.first))
		answer_refuse(ctx->node, client, ANSWER_FAILED,
			      "run 'weftctl leader' in half a minute",
			      "%s takes the ledger, too, and goes first", census.first);
	else
		return true;
	return false;
}

void force_requested(struct leader_ctx *ctx, uint32_t client, const struct leader_request *request)
{
	struct take *take = &ctx->take;

	if (take->state != FORCE_NONE) {
		answer_refuse(ctx->node, client, ANSWER_TRY_LATER, "run 'weftctl leader'",
			      "this node takes the ledger already, or has just done so");
		return;
	}
	for (take->n_without = 0; take->n_without < request->n_without; take->n_without++) {
		const char *name = request->without[take->n_without];
		const struct peer_row *row = ledger_peer(newest_value(ctx), name);

		if (!row) {
			answer_refuse(ctx->node, client, ANSWER_FAILED, "run 'weftctl peers'",
				      "the cluster has no node '%s'", name);
			return;
		}
		take->without[take->n_without] = row->uid;
	}
	if (!may_take(ctx, client))
		return;
	if (request->dry_run) {
		answer_done(ctx->node, client);
		return;
	}
	take->client = client;
	take_become(ctx, FORCE_ANNOUNCED);
}

void force_client_gone(struct leader_ctx *ctx, uint32_t client)
{
	if (ctx->take.client != client)
		return;
	ctx->take.client = 0;
	if (ctx->take.state != FORCE_ANNOUNCED || MUTANT(take_outlives_client))
		return;
	out_log(ctx->out, TRACE_INFO, "'weftctl leader take' was interrupted -> cancelled");
	take_become(ctx, FORCE_NONE);
}

static void begin_taken_term(struct leader_ctx *ctx)
{
	const struct ledger *value = newest_value(ctx);

	if (!GUARD(take_still_allowed, may_take(ctx, ctx->take.client))) {
		take_become(ctx, FORCE_NONE);
		return;
	}
	out_log(ctx->out, TRACE_WARN,
		"the operator says that this node takes the ledger -> continuing from version %llu",
		(unsigned long long)value->version);
	catch_up_await_followers(ctx, count_nodes(ctx, value).n / 2);
	ctx->moved.cleared = true;
	election_begin(ctx, value, ledger_term_of(ctx->terms.proven));
	take_become(ctx, FORCE_BEGUN);
}

static struct instant take_state_ends(const struct take *take)
{
	if (take->state == FORCE_NONE)
		return instant_never();
	if (take->state == FORCE_ANNOUNCED)
		return instant_add_ms(take->since, FORCE_ANNOUNCE_MS);
	return instant_add_ms(take->since, take->client ? FORCE_STORE_MS : FORCE_SPREAD_MS);
}

void force_run(struct leader_ctx *ctx)
{
	struct take *take = &ctx->take;
	bool lost = ctx->view->version > 0 && trust_leader_is_lost(ctx->replica);

	if (lost && !take->advised)
		out_log(ctx->out, TRACE_ERR,
			"the leader has been missing for 10 min -> if it is gone for good, "
			"run 'weftctl leader take' on one node");
	take->advised = lost;
	run_roll_call(ctx);
	if (take->state == FORCE_BEGUN && leader_is_active(ctx->node->leader) &&
	    !catch_up_lacks_followers(ctx)) {
		answer_done(ctx->node, take->client);
		take->client = 0;
	}
	if (!instant_reached(ctx->out->now, take_state_ends(take)))
		return;
	if (take->state == FORCE_ANNOUNCED) {
		begin_taken_term(ctx);
		return;
	}
	/* A disk that has room again tomorrow must not begin a term by itself. */
	if (!leader_is_active(ctx->node->leader) && !MUTANT(take_waits_for_ever))
		leader_stop(ctx->node->leader, ctx->out);
	if (leader_is_active(ctx->node->leader))
		answer_refuse(ctx->node, take->client, ANSWER_FAILED,
			      "it writes nothing until they do: watch 'weftctl leader'",
			      "this node has begun a term, but too few nodes follow it yet");
	else
		answer_refuse(ctx->node, take->client, ANSWER_FAILED, "weftd's log says why",
			      "this node could not store the ledger");
	take_become(ctx, FORCE_NONE);
}

struct instant force_deadline(const struct take *take)
{
	return instant_min(take_state_ends(take), next_call_at(&take->call));
}
