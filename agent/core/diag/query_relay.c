/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Forwards and answers the cluster-wide queries of other nodes, such as that of `weftctl status
 * --all`. The asker normally floods the query through the cluster, but can also send it directly to
 * one node ("unicast").
 *
 * For each flooded query we keep a "route": the connection on which it first arrived, and a queue
 * of verified answers to send back on it. Routes do not share a queue, so an asker that stops
 * reading loses only its own answers.
 */
#include "core/diag/private.h"

#include <stdlib.h>

#include "base/vec.h"
#include "base/xalloc.h"

enum { ANSWER_OVERHEAD = 104 }; /* the encoded size of an answer without its body */

static void send_answers(struct diag_ctx *ctx, struct conn *conn, const struct query_id *id,
			 const struct query_answer *answers, size_t n)
{
	struct message *message = conn_send_new(conn, MESSAGE_QUERY_ANSWERS, ctx->out);

	message->query_answers = (struct query_answers){ .id = *id, .n = n, .items = answers };
}

/* ---- replay protection and rate limits for each asker */

static struct query_asker *find_asker(const struct queries *queries, const struct uid *uid)
{
	return VEC_FIND(queries->askers, queries->n_askers, i,
			uid_cmp(&queries->askers[i].uid, uid));
}

static struct query_asker *keep_asker(struct diag_ctx *ctx, const struct uid *uid)
{
	struct queries *queries = ctx->queries;
	struct query_asker *known = find_asker(queries, uid);
	size_t n = 0, at;

	if (known)
		return known;
	for (size_t i = 0; i < queries->n_askers; i++)
		if (ledger_member(ctx->view, &queries->askers[i].uid))
			queries->askers[n++] = queries->askers[i];
	queries->n_askers = n;
	at = VEC_LOWER_BOUND(n, i, uid_cmp(&queries->askers[i].uid, uid) < 0);
	*VEC_INSERT(queries->askers, queries->n_askers, queries->cap_askers, at) =
		(struct query_asker){ .uid = *uid };
	return &queries->askers[at];
}

/* Answers a query that the asker has sent us directly. Its signature need not be checked, because
 * the connection authenticates the asker and we do not forward the query. */
static void answer_unicast(struct diag_ctx *ctx, struct conn *conn,
			   const struct query_question *question)
{
	struct rate rate = rate_per_second(QUERY_UNICAST_PER_SECOND, QUERY_UNICAST_BURST);
	struct query_answer *answer;

	if (!uid_eq(&question->id.asker, &conn->uid) ||
	    !ratelimit_admit(&keep_asker(ctx, &conn->uid)->unicasts_limit, rate, ctx->out->now))
		return;
	answer = out_alloc(ctx->out, sizeof(*answer));
	if (query_own_answer(ctx, question, answer))
		send_answers(ctx, conn, &question->id, answer, 1);
}

/* ---- accepting a flooded query, and remembering its route */

static void end_route(struct query_route *route)
{
	for (size_t i = 0; i < route->n; i++)
		bytes_free(route->queue[i].body);
	free(route->queue);
	bitmap_done(&route->answered);
	*route = (struct query_route){ 0 };
}

/* Picks an entry in the route table for the query, or returns NULL if none is free. Each asker gets
 * at most one entry, so that it cannot fill the table. The periodic ("routine") queries of status
 * web pages get at most QUERY_ROUTINE_ROUTES, which leaves room for operators' queries. */
static struct query_route *choose_route(struct diag_ctx *ctx, const struct query_question *question)
{
	struct query_route *own = NULL, *spare = NULL;
	size_t n_routine = 0;

	for (size_t i = 0; i < QUERY_ROUTES; i++) {
		struct query_route *route = &ctx->queries->routes[i];

		if (route->live && uid_eq(&route->question.id.asker, &question->id.asker))
			own = route;
		else if (route->live && !instant_reached(ctx->out->now, route->spent_at))
			n_routine += route->question.routine;
		else if (!spare || !route->live)
			spare = route;
	}
	if (question->routine && n_routine >= QUERY_ROUTINE_ROUTES)
		return NULL;
	return own ? own : spare;
}

static bool admit_flood(struct diag_ctx *ctx, struct query_asker *asker)
{
	struct rate rate = rate_every_ms(query_spread_ms(ctx), QUERY_ASKER_BURST);

	return ratelimit_admit(&asker->floods_limit, rate, ctx->out->now);
}

/* Accepts a query only if it comes from the asker's current process, is newer than its last query,
 * and has a valid signature. */
static bool verify_flood(struct diag_ctx *ctx, struct conn *conn,
			 const struct query_question *question)
{
	const struct query_id *id = &question->id;
	const struct member *member = members_by_uid(&ctx->member->members, &id->asker);
	const struct query_asker *asker = find_asker(ctx->queries, &id->asker);
	bool is_replay = asker && asker->nonce == id->nonce && asker->number >= id->number;
	struct statement statement;
	struct member_body body;

	if (!member || uid_eq(&id->asker, &ctx->settings->uid) || is_replay)
		return false;
	gossip_body(ctx->member, member, &body);
	if (body.nonce != id->nonce || body.epoch != question->epoch)
		return false;
	query_question_statement(question, &ctx->node->cluster, &statement);
	if (sign_verify(&ledger_member(ctx->view, &id->asker)->sign_pk, &statement,
			&question->signature))
		return true;
	conn_ban(&ctx->member->conns, conn, "a forged query", ctx->out);
	return false;
}

void query_relay_question(struct diag_ctx *ctx, struct conn *conn,
			  const struct query_question *question)
{
	int64_t spread_ms = query_spread_ms(ctx);
	struct instant spread = instant_add_ms(ctx->out->now, spread_ms);
	struct query_route *route;
	struct query_asker *asker;

	if (question->unicast) {
		answer_unicast(ctx, conn, question);
		return;
	}
	if (!verify_flood(ctx, conn, question))
		return;
	asker = keep_asker(ctx, &question->id.asker);
	asker->nonce = question->id.nonce;
	asker->number = question->id.number;
	route = choose_route(ctx, question);
	if (!route || !admit_flood(ctx, asker))
		return;
	end_route(route);
	*route = (struct query_route){
		.live = true,
		.question = *question,
		.conn = conn->id,
		.answer_at = instant_add_ms(
			ctx->out->now, (int64_t)prng_below(&ctx->node->prng, (uint64_t)spread_ms)),
		.spent_at = instant_add_ms(spread, QUERY_GRACE_MS),
		.until = instant_add_ms(spread, QUERY_ROUTE_MS),
	};
	(void)query_flood(ctx, question, conn);
}

/* ---- forwarding answers towards the asker */

static bool fits_queue(const struct query_route *route, const struct query_answer *answer)
{
	return route->bytes + ANSWER_OVERHEAD + answer->body.len <= QUERY_QUEUE_BYTES;
}

static void queue_answer(struct query_route *route, struct query_answer answer)
{
	answer.body.data = answer.body.len ? xmemdup(answer.body.data, answer.body.len) : NULL;
	*VEC_PUSH(route->queue, route->n, route->cap) = answer;
	route->bytes += ANSWER_OVERHEAD + answer.body.len;
}

void query_relay_answers(struct diag_ctx *ctx, struct conn *conn,
			 const struct query_answers *answers)
{
	struct query_route *route = NULL;

	for (size_t i = 0; i < QUERY_ROUTES; i++)
		if (ctx->queries->routes[i].live &&
		    query_id_eq(&ctx->queries->routes[i].question.id, &answers->id))
			route = &ctx->queries->routes[i];
	for (size_t i = 0; route && route->conn != conn->id && i < answers->n; i++) {
		const struct query_answer *answer = &answers->items[i];
		uint32_t slot = members_find(&ctx->member->members, &answer->uid);
		bool is_awaited = slot != MEMBER_NONE && !bitmap_test(&route->answered, slot);

		if (!is_awaited || !fits_queue(route, answer) ||
		    !query_verify_answer(ctx, conn, &answers->id, answer))
			continue;
		bitmap_set(&route->answered, slot);
		queue_answer(route, *answer);
	}
}

static void send_batch(struct diag_ctx *ctx, struct query_route *route, struct conn *conn)
{
	struct query_answer *batch = out_alloc(ctx->out, QUERY_ANSWERS_MAX * sizeof(*batch));
	size_t n = 0, bytes = 0;

	for (; n < route->n && n < QUERY_ANSWERS_MAX && bytes < QUERY_BATCH_BYTES; n++) {
		struct bytes body = route->queue[n].body;

		batch[n] = route->queue[n];
		if (body.len)
			batch[n].body.data =
				memcpy(out_alloc(ctx->out, body.len), body.data, body.len);
		bytes += ANSWER_OVERHEAD + body.len;
		bytes_free(body);
	}
	route->n -= n;
	route->bytes -= bytes;
	memmove(route->queue, route->queue + n, route->n * sizeof(*route->queue));
	route->send_at = instant_add_ms(ctx->out->now, CONN_FLUSH_MS);
	send_answers(ctx, conn, &route->question.id, batch, n);
}

void query_relay_run(struct diag_ctx *ctx)
{
	for (size_t i = 0; i < QUERY_ROUTES; i++) {
		struct query_route *route = &ctx->queries->routes[i];
		struct conn *conn = route->live ? conns_find(&ctx->member->conns, route->conn)
						: NULL;
		struct query_answer own;

		if (!route->live)
			continue;
		if (!conn || conn->state != CONN_UP ||
		    instant_reached(ctx->out->now, route->until)) {
			end_route(route);
			continue;
		}
		if (instant_reached(ctx->out->now, route->answer_at)) {
			route->answer_at = instant_never();
			if (query_own_answer(ctx, &route->question, &own))
				queue_answer(route, own);
		}
		if (route->n && instant_is_never(conn->blocked_since) &&
		    instant_reached(ctx->out->now, route->send_at))
			send_batch(ctx, route, conn);
	}
}

struct instant query_relay_deadline(const struct diag_ctx *ctx)
{
	struct instant at = instant_never();

	for (size_t i = 0; i < QUERY_ROUTES; i++) {
		const struct query_route *route = &ctx->queries->routes[i];
		const struct conn *conn = route->live ? conns_find(&ctx->member->conns, route->conn)
						      : NULL;

		if (route->live)
			at = instant_min(at, instant_min(route->until, route->answer_at));
		if (conn && route->n && instant_is_never(conn->blocked_since))
			at = instant_min(at, route->send_at);
	}
	return at;
}

void query_relay_done(struct queries *queries)
{
	for (size_t i = 0; i < QUERY_ROUTES; i++)
		end_route(&queries->routes[i]);
	free(queries->askers);
}
