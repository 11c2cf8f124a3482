/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `weftctl ping` makes this node and one peer measure their path again. Each end knows the path MTU
 * only for its own direction, so we poll the peer until its result is final.
 */
#include "core/diag/private.h"

#include "base/vec.h"

enum { PAUSE_FIRST_MS = 50, PAUSE_MAX_MS = 800, DECODED_MAX = 256 << 10 };

static void refuse_ping(struct diag_ctx *ctx, uint32_t client, const struct peer_row *row)
{
	if (uid_eq(&row->uid, &ctx->settings->uid))
		answer_refuse(ctx->node, client, ANSWER_FAILED, "name another node, or a pod there",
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

/* Finds the node that has this name, address or pod. Otherwise it answers the client. */
static const struct peer_row *find_node(struct diag_ctx *ctx, uint32_t client, const char *word)
{
	const struct peer_row *row = ledger_peer(ctx->view, word);
	struct ip ip;
	const char *why_not = row ? NULL : flow_end_find(ctx->policy, word, &ip);

	if (flow_end_is_pod_name(ctx->policy, word) && !slices_demand(ctx->policy, client))
		return NULL;
	if (!row && !why_not)
		row = ledger_peer(ctx->view, flow_end_at(ctx->policy, &ip).node);
	if (row && row->status == PEER_ATTACHED)
		return row;
	answer_refuse(ctx->node, client, ANSWER_FAILED, "'weftctl peers' lists the nodes", "%s",
		      why_not ? why_not
			      : out_text(ctx->out, "%.100s is not in this cluster", word));
	return NULL;
}

void ping_requested(struct diag_ctx *ctx, uint32_t client, const char *name)
{
	const struct peer_row *row = find_node(ctx, client, name);
	struct queries *queries = ctx->queries;

	if (!row)
		return;
	if (queries->n_pings == QUERY_PINGS_MAX) {
		answer_refuse(ctx->node, client, ANSWER_TRY_LATER, "try again in a few seconds",
			      "%d pings run on this node", QUERY_PINGS_MAX);
		return;
	}
	if (!paths_measure(ctx->route, &row->uid)) {
		refuse_ping(ctx, client, row);
		return;
	}
	diag_dial(ctx, &row->uid);
	*VEC_PUSH(queries->pings, queries->n_pings, queries->cap_pings) = (struct path_ping){
		.client = client,
		.peer = row->uid,
		.number = ++queries->n_asked,
		.until = instant_add_ms(ctx->out->now, QUERY_PING_MS),
		.ask_at = ctx->out->now,
		.heard_at = ctx->out->now,
		.pause_ms = PAUSE_FIRST_MS,
	};
}

void ping_client_gone(struct queries *queries, uint32_t client)
{
	for (size_t i = queries->n_pings; i-- > 0;)
		if (queries->pings[i].client == client)
			queries->pings[i] = queries->pings[--queries->n_pings];
}

void ping_answers(struct diag_ctx *ctx, struct conn *conn, const struct query_answers *answers)
{
	for (size_t i = 0; i < ctx->queries->n_pings && answers->n == 1; i++) {
		struct path_ping *ping = &ctx->queries->pings[i];
		struct query_facts facts;
		struct arena arena;

		if (ping->number != answers->id.number || !uid_eq(&ping->peer, &conn->uid) ||
		    ping->far_done)
			continue;
		arena_init(&arena, DECODED_MAX);
		if (ctx->settings->query_codec->decode(answers->items->body, &arena, &facts,
						       NULL)) {
			ping->far = facts.n_paths ? facts.paths[0] : (struct query_path){ 0 };
			ping->far_done = !ping->far.unsettled;
			ping->heard = true;
			ping->heard_at = ctx->out->now;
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

static void answer_ping(struct diag_ctx *ctx, const struct path_ping *ping)
{
	struct query_report *report = out_alloc(ctx->out, sizeof(*report));

	report->n_rows = 2;
	report->rows = out_alloc(ctx->out, 2 * sizeof(*report->rows));
	report->rows[0] = query_row_of(ctx, &ctx->settings->uid);
	report->rows[0].facts = facts_of_end(ctx, ping->near, 1);
	report->rows[1] = query_row_of(ctx, &ping->peer);
	if (ping->heard)
		report->rows[1].facts = facts_of_end(ctx, ping->far, 0);
	answer_new(ctx->node, ping->client)->query = report;
}

static void ask_far_end(struct diag_ctx *ctx, struct path_ping *ping)
{
	struct conn *conn = conns_up_with(ctx->conns, &ping->peer);

	ping->ask_at = instant_add_ms(ctx->out->now, ping->pause_ms);
	if (ping->pause_ms < PAUSE_MAX_MS)
		ping->pause_ms *= 2;
	if (conn && !ping->far_done)
		query_send_question(ctx, conn,
				    &(struct query_question){
					    .id = query_own_id(ctx, ping->number),
					    .topic = QUERY_OF_PATH,
					    .direct = true,
					    .begin = !ping->heard,
				    });
}

/* Returns true when the ping is finished. A path outside the probe sample may be removed in the
 * same step in which its result becomes final. It is then measured again. */
static bool advance_ping(struct diag_ctx *ctx, struct path_ping *ping)
{
	struct instant now = ctx->out->now;

	if (!ping->near_done) {
		if (!paths_find(ctx->paths, &ping->peer))
			(void)paths_measure(ctx->route, &ping->peer);
		ping->near = query_path_to(ctx, &ping->peer);
		ping->near_done = !ping->near.unsettled;
	}
	if (instant_reached(now, ping->until) ||
	    (ping->near_done &&
	     (ping->far_done || instant_diff_ms(now, ping->heard_at) >= QUERY_DIRECT_MS)))
		return true;
	if (instant_reached(now, ping->ask_at))
		ask_far_end(ctx, ping);
	return false;
}

void ping_run(struct diag_ctx *ctx)
{
	struct queries *queries = ctx->queries;

	for (size_t i = queries->n_pings; i-- > 0;)
		if (advance_ping(ctx, &queries->pings[i])) {
			answer_ping(ctx, &queries->pings[i]);
			queries->pings[i] = queries->pings[--queries->n_pings];
		}
}

struct instant ping_deadline(const struct queries *queries)
{
	struct instant at = instant_never();

	for (size_t i = 0; i < queries->n_pings; i++)
		at = instant_min(at,
				 instant_min(queries->pings[i].ask_at, queries->pings[i].until));
	return at;
}
