/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `weftctl ping`: this node and one peer measure their path anew. Each knows the size of its own
 * direction only, so the peer is asked again and again until its result is settled.
 */
#include "core/diag/private.h"

#include <stdlib.h>

#include "base/xalloc.h"

enum { PAUSE_FIRST_MS = 50, PAUSE_MAX_MS = 800, DECODED_MAX = 256 << 10 };

static void refuse_pair(struct diag_ctx *ctx, uint32_t client, const struct peer_row *row)
{
	if (uid_eq(&row->uid, &ctx->settings->uid))
		answer_refuse(ctx->node, client, ANSWER_FAILED, "name another node",
			      "%.100s is this node", row->name);
	else if (!members_by_uid(ctx->members, &row->uid))
		answer_refuse(ctx->node, client, ANSWER_FAILED, "is its agent running?",
			      "no node has mentioned %.100s since this agent started", row->name);
	else
		answer_refuse(ctx->node, client, ANSWER_FAILED,
			      "run 'weftctl status' on both nodes",
			      "the path to %.100s cannot be probed: a node lacks its address, its "
			      "tunnel or the probes' port, or %d paths are faulty",
			      row->name, PATHS_MAX);
}

void query_pair_requested(struct diag_ctx *ctx, uint32_t client, const char *name)
{
	const struct peer_row *row = ledger_peer(ctx->view, name);
	struct queries *queries = ctx->queries;
	const struct member *member;

	if (!row || row->status != PEER_ATTACHED) {
		answer_refuse(ctx->node, client, ANSWER_FAILED, "'weftctl peers' lists the nodes",
			      "this cluster has no node %.100s", name);
		return;
	}
	if (queries->n_pairs == QUERY_PAIRS_MAX) {
		answer_refuse(ctx->node, client, ANSWER_TRY_LATER, "try again in a few seconds",
			      "%d pings run on this node", QUERY_PAIRS_MAX);
		return;
	}
	if (!paths_measure(ctx->route, &row->uid)) {
		refuse_pair(ctx, client, row);
		return;
	}
	member = members_by_uid(ctx->members, &row->uid);
	if (dial_is_candidate(ctx->member, member) && !conns_with(ctx->conns, &row->uid))
		(void)dial_probe(ctx->member, member);
	if (!queries->pairs)
		queries->pairs = xcalloc(QUERY_PAIRS_MAX, sizeof(*queries->pairs));
	queries->pairs[queries->n_pairs++] = (struct query_pair){
		.client = client,
		.peer = row->uid,
		.number = ++queries->n_asked,
		.until = instant_add_ms(ctx->out->now, QUERY_PAIR_MS),
		.ask_at = ctx->out->now,
		.heard_at = ctx->out->now,
		.pause_ms = PAUSE_FIRST_MS,
	};
}

static void end_pair(struct queries *queries, size_t at)
{
	queries->pairs[at] = queries->pairs[--queries->n_pairs];
	if (queries->n_pairs > 0)
		return;
	free(queries->pairs);
	queries->pairs = NULL;
}

void query_pair_client_gone(struct queries *queries, uint32_t client)
{
	for (size_t i = queries->n_pairs; i-- > 0;)
		if (queries->pairs[i].client == client)
			end_pair(queries, i);
}

void query_pair_answers(struct diag_ctx *ctx, struct conn *conn,
			const struct query_answers *answers)
{
	for (size_t i = 0; i < ctx->queries->n_pairs && answers->n == 1; i++) {
		struct query_pair *pair = &ctx->queries->pairs[i];
		struct query_facts facts;
		struct arena arena;

		if (pair->number != answers->id.number || !uid_eq(&pair->peer, &conn->uid) ||
		    pair->far_done)
			continue;
		arena_init(&arena, DECODED_MAX);
		if (ctx->settings->query_codec->decode(answers->items->body, &arena, &facts,
						       NULL)) {
			pair->far = facts.n_paths ? facts.paths[0] : (struct query_path){ 0 };
			pair->far_done = !pair->far.unsettled;
			pair->heard = true;
			pair->heard_at = ctx->out->now;
		}
		arena_done(&arena);
	}
}

static const struct query_facts *facts_of_end(struct diag_ctx *ctx, struct query_path path,
					      uint32_t other_row)
{
	struct query_facts *facts = out_alloc(ctx->out, sizeof(*facts));

	*facts = query_no_facts();
	facts->n_paths = 1;
	facts->paths = out_alloc(ctx->out, sizeof(path));
	*facts->paths = path;
	facts->paths->peer = other_row;
	return facts;
}

static void answer_pair(struct diag_ctx *ctx, const struct query_pair *pair)
{
	struct query_report *report = out_alloc(ctx->out, sizeof(*report));

	report->n_rows = 2;
	report->rows = out_alloc(ctx->out, 2 * sizeof(*report->rows));
	report->rows[0] = query_row_of(ctx, &ctx->settings->uid);
	report->rows[0].facts = facts_of_end(ctx, pair->near, 1);
	report->rows[1] = query_row_of(ctx, &pair->peer);
	if (pair->heard)
		report->rows[1].facts = facts_of_end(ctx, pair->far, 0);
	answer_new(ctx->node, pair->client)->query = report;
}

static void ask_far_end(struct diag_ctx *ctx, struct query_pair *pair)
{
	struct conn *conn = conns_up_with(ctx->conns, &pair->peer);

	pair->ask_at = instant_add_ms(ctx->out->now, pair->pause_ms);
	if (pair->pause_ms < PAUSE_MAX_MS)
		pair->pause_ms *= 2;
	if (conn && !pair->far_done)
		query_send_question(ctx, conn,
				    &(struct query_question){
					    .id = query_own_id(ctx, pair->number),
					    .topic = QUERY_OF_PATH,
					    .direct = true,
					    .begin = !pair->heard,
				    });
}

/* True: it is over. A path outside the sample may be removed in the step in which it settles. */
static bool advance_pair(struct diag_ctx *ctx, struct query_pair *pair)
{
	struct instant now = ctx->out->now;

	if (!pair->near_done) {
		if (!paths_find(ctx->paths, &pair->peer))
			(void)paths_measure(ctx->route, &pair->peer);
		pair->near = query_path_to(ctx, &pair->peer);
		pair->near_done = !pair->near.unsettled;
	}
	if (instant_reached(now, pair->until) ||
	    (pair->near_done &&
	     (pair->far_done || instant_diff_ms(now, pair->heard_at) >= QUERY_DIRECT_MS)))
		return true;
	if (instant_reached(now, pair->ask_at))
		ask_far_end(ctx, pair);
	return false;
}

void query_pair_run(struct diag_ctx *ctx)
{
	struct queries *queries = ctx->queries;

	for (size_t i = queries->n_pairs; i-- > 0;)
		if (advance_pair(ctx, &queries->pairs[i])) {
			answer_pair(ctx, &queries->pairs[i]);
			end_pair(queries, i);
		}
}

struct instant query_pair_deadline(const struct queries *queries)
{
	struct instant at = instant_never();

	for (size_t i = 0; i < queries->n_pairs; i++)
		at = instant_min(at,
				 instant_min(queries->pairs[i].ask_at, queries->pairs[i].until));
	return at;
}
