/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Queries all nodes (protocol.md 2.16), for `weftctl status --all`, `events`, `test` and the web
 * page. A missing answer proves nothing about a node, because the nodes forwarding it may be busy
 * or dishonest.
 *
 * This file implements the node that asks. It floods a signed query, stores the answers, queries
 * any silent members directly, and builds the report. query_relay.c implements the other nodes'
 * side, and shares the limits and signatures at the top of this file.
 *
 *   IDLE --> FLOOD --some are silent--> UNICAST --> IDLE
 *              +--all have answered, or only the page asks---^
 *
 * Each node answers at a random moment within the "spread time", so that the answers do not all
 * arrive at once. The "budget" is the size limit of one answer, and its "facts" are its decoded
 * contents. The report has one row for each node.
 */
#include "core/diag/private.h"

#include <sodium/crypto_generichash.h>
#include <stdlib.h>

#include "base/fsm.h"
#include "base/text.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "core/api/overview.h"

enum { PAGE_SPREADS = 4 }; /* The web page's queries are at least this many spread times apart. */

/* ---- limits, which each node computes from the size of the cluster */

enum {
	/* The bytes that all nodes' answers to one query share. In a large cluster the total is
	 * higher, because each answer gets at least BUDGET_MIN. */
	ALL_BYTES = 192 << 10,
	BUDGET_MIN = 1024,
	/* Nodes may disagree on the cluster's size, so they accept answers that exceed their own
	 * budget by an eighth. Such an answer must still fit into the largest allowed message body
	 * (QUERY_BODY_MAX). */
	BUDGET_MAX = QUERY_BODY_MAX / 8 * 7,
	BYTES_PER_MS = 256,
	SPREAD_MIN_MS = 200,
	/* Upper bounds on the encoded size of an answer's fixed fields, of one path and of one
	 * event, excluding their strings. */
	FACTS_BYTES = 97,
	PATH_BYTES = 14,
	EVENT_BYTES = 24,
};

size_t query_budget(const struct diag_ctx *ctx)
{
	size_t share = ALL_BYTES / (ctx->view->n_attached + 1);

	return share < BUDGET_MIN ? BUDGET_MIN : share > BUDGET_MAX ? BUDGET_MAX : share;
}

int64_t query_spread_ms(const struct diag_ctx *ctx)
{
	int64_t ms = (int64_t)(ctx->view->n_attached * query_budget(ctx) / BYTES_PER_MS);

	return ms > SPREAD_MIN_MS ? ms : SPREAD_MIN_MS;
}

void query_trim(struct query_facts *facts, size_t budget)
{
	size_t used =
		FACTS_BYTES + strlen(facts->fault) + strlen(facts->detail) + strlen(facts->warning);
	size_t max_paths = (budget - used) / PATH_BYTES;

	if (facts->n_paths > max_paths)
		facts->n_paths = max_paths;
	/* An answer about WireGuard clients lists clients instead of paths. A client's entry is
	 * about as large as a path's, so the same number of them fit. */
	if (facts->n_clients > max_paths)
		facts->n_clients = max_paths;
	used += facts->n_paths * PATH_BYTES;
	for (size_t i = 0; i < facts->n_events; i++) {
		used += EVENT_BYTES + strlen(facts->events[i].text);
		if (used > budget) {
			facts->more_events_age_ms = facts->events[i].age_ms + 1;
			facts->n_events = i;
		}
	}
}

/* ---- the data that signatures cover */

static void add_id(struct statement *statement, const struct query_id *id)
{
	sign_statement_add_bytes(statement, id->asker.b, sizeof(id->asker.b));
	sign_statement_add_u64(statement, id->nonce);
	sign_statement_add_u64(statement, id->number);
}

void query_question_statement(const struct query_question *question, const struct uuid *cluster,
			      struct statement *ret)
{
	sign_statement_begin(ret, "weft query 1", cluster);
	add_id(ret, &question->id);
	sign_statement_add_u64(ret, question->epoch);
	sign_statement_add_u64(ret, (uint64_t)question->offset << 32 | question->topic);
	sign_statement_add_u64(ret, question->routine);
}

void query_answer_statement(const struct query_id *id, const struct query_answer *answer,
			    const struct uuid *cluster, struct statement *ret)
{
	struct hash hash;

	(void)crypto_generichash(hash.b, sizeof(hash.b), answer->body.data, answer->body.len, NULL,
				 0);
	sign_statement_begin(ret, "weft answer 1", cluster);
	add_id(ret, id);
	sign_statement_add_bytes(ret, answer->uid.b, sizeof(answer->uid.b));
	sign_statement_add_u64(ret, answer->epoch);
	sign_statement_add_bytes(ret, hash.b, sizeof(hash.b));
}

/* Checks an answer's author, size and signature. Only a bad signature gets the forwarding node
 * banned. An honest node with a different ledger version may forward an answer that exceeds our
 * budget, or whose epoch differs from the one we know. */
bool query_verify_answer(struct diag_ctx *ctx, struct conn *conn, const struct query_id *id,
			 const struct query_answer *answer)
{
	const struct peer_row *row = ledger_member(ctx->view, &answer->uid);
	bool is_of_member = row && row->epoch == answer->epoch;
	bool is_too_long = answer->body.len > query_budget(ctx) / 8 * 9;
	struct statement statement;

	if (conn->state != CONN_UP || !is_of_member || is_too_long)
		return false;
	query_answer_statement(id, answer, &ctx->node->cluster, &statement);
	if (sign_verify(&row->sign_pk, &statement, &answer->signature))
		return true;
	conn_ban(&ctx->member->conns, conn, "a forged answer to a query", ctx->out);
	return false;
}

/* ---- sending a query to other nodes */

bool query_id_eq(const struct query_id *a, const struct query_id *b)
{
	return uid_eq(&a->asker, &b->asker) && a->nonce == b->nonce && a->number == b->number;
}

void query_send_question(struct diag_ctx *ctx, struct conn *conn,
			 const struct query_question *question)
{
	if (question->unicast)
		/* Restart the idle timer, or a connection that was dialled only for this query
		 * could be closed before the answer arrives. */
		conn->commanded_at = ctx->out->now;
	conn_send_new(conn, MESSAGE_QUERY, ctx->out)->query = *question;
}

size_t query_flood(struct diag_ctx *ctx, const struct query_question *question,
		   const struct conn *except)
{
	size_t n = 0;

	FOR_EACH_CONN (conn, &ctx->member->conns) {
		bool has_it_already = conn == except || uid_eq(&conn->uid, &question->id.asker);

		if (has_it_already || !conn_is_lasting(conn) ||
		    !ledger_member(ctx->view, &conn->uid))
			continue;
		query_send_question(ctx, conn, question);
		n++;
	}
	return n;
}

/* ---- the answers received so far, one for each node */

enum { DECODED_MAX = 256 << 10, NO_ROW = UINT16_MAX };

static struct query_kept *query_store_find(const struct query_store *store, const struct uid *uid)
{
	return VEC_FIND(store->items, store->n, i, uid_cmp(&store->items[i].uid, uid));
}

static void query_store_put(struct query_store *store, struct query_kept kept)
{
	const struct query_kept *old = query_store_find(store, &kept.uid);
	size_t at = VEC_LOWER_BOUND(store->n, i, uid_cmp(&store->items[i].uid, &kept.uid) < 0);

	if (old)
		bytes_free(old->body);
	else
		(void)VEC_INSERT(store->items, store->n, store->cap, at);
	kept.body.data = kept.body.len ? xmemdup(kept.body.data, kept.body.len) : NULL;
	store->items[at] = kept;
}

static void query_store_done(struct query_store *store)
{
	for (size_t i = 0; i < store->n; i++)
		bytes_free(store->items[i].body);
	free(store->items);
	*store = (struct query_store){ 0 };
}

/* ---- building the report from the stored answers */

/* Returns a row with what we know about the node from gossip. Its answer is added later. */
static Weft__Local__QueryNode *query_row_of(struct diag_ctx *ctx, const struct uid *uid)
{
	const struct member *member = members_by_uid(&ctx->member->members, uid);
	Weft__Local__QueryNode *row = OUT_NEW(ctx->out, query_node);
	struct ip underlay = { 0 };
	struct member_body body;

	if (uid_eq(uid, &ctx->settings->uid)) {
		row->name = ctx->settings->name;
		row->liveness = LIVENESS_SELF;
		row->liveness_ms = (uint64_t)instant_diff_ms(ctx->out->now, ctx->node->started_at);
		row->version = ctx->settings->facts.agent_version;
		underlay = node_underlay_ip(ctx->node);
	} else {
		row->name = node_name_of(ctx->node, uid);
		row->liveness = suspicions_presence(ctx->member, uid);
		if (!member)
			return row;
		gossip_body(ctx->member, member, &body);
		row->liveness_ms = (uint64_t)instant_diff_ms(ctx->out->now, member->since);
		row->version = out_text(ctx->out, "%s", body.facts.agent_version);
		underlay = body.vtep_ip;
	}
	if (underlay.len)
		row->underlay = text_ip(out_alloc(ctx->out, TEXT_IP_MAX), underlay.b, underlay.len);
	return row;
}

/* Lookup tables that are needed while a report is built. */
struct rows_index {
	uint16_t *row_of_peer; /* maps a node's index in the ledger to its row, or to NO_ROW */
	/* Detects an answer that lists two paths to the same peer. It is indexed by the peer's row,
	 * and holds 1 + the row of the last node that listed a path to that peer. */
	uint16_t *named_by;
};

static size_t row_of_address(const struct diag_ctx *ctx, const struct rows_index *index,
			     uint32_t ip)
{
	const struct ledger *view = ctx->view;
	uint32_t block = (ip - view->config.range.ip) / BLOCK_SIZE;
	const struct peer_row *owner;

	if (block >= view->n_blocks || view->blocks[block].state != BLOCK_OWNED)
		return NO_ROW;
	owner = ledger_peer_by_uid(view, &view->blocks[block].owner);
	return owner ? index->row_of_peer[owner - view->peers] : NO_ROW;
}

static const char *copy_text(struct diag_ctx *ctx, const char *text)
{
	return *text ? out_text(ctx->out, "%s", text) : "";
}

/* In each path, the peer's address is replaced by the index of its row in the report. Duplicate
 * paths and paths to unknown nodes are dropped. */
static void fill_paths(struct diag_ctx *ctx, struct rows_index *index, size_t row,
		       const struct query_facts *facts, Weft__Local__QueryNode *to)
{
	size_t n = 0;

	to->path_peer = out_alloc(ctx->out, facts->n_paths * sizeof(*to->path_peer));
	to->path_state = out_alloc(ctx->out, facts->n_paths * sizeof(*to->path_state));
	to->path_size = out_alloc(ctx->out, facts->n_paths * sizeof(*to->path_size));
	to->path_rtt_us = out_alloc(ctx->out, facts->n_paths * sizeof(*to->path_rtt_us));
	to->path_loss = out_alloc(ctx->out, facts->n_paths * sizeof(*to->path_loss));
	to->path_unsettled = out_alloc(ctx->out, facts->n_paths * sizeof(*to->path_unsettled));
	for (size_t i = 0; i < facts->n_paths; i++) {
		const struct query_path *path = &facts->paths[i];
		size_t peer = row_of_address(ctx, index, path->peer);

		if (peer == NO_ROW || peer == row || index->named_by[peer] == row + 1)
			continue;
		index->named_by[peer] = (uint16_t)(row + 1);
		to->path_peer[n] = (uint32_t)peer;
		to->path_state[n] = path->state;
		to->path_size[n] = path->size;
		to->path_rtt_us[n] = path->rtt_us;
		to->path_loss[n] = path->loss_percent;
		to->path_unsettled[n++] = path->unsettled;
	}
	to->n_path_peer = to->n_path_state = to->n_path_size = n;
	to->n_path_rtt_us = to->n_path_loss = to->n_path_unsettled = n;
}

/* `age_ms` is the time since the node answered, by which its events have grown older. */
static void fill_events(struct diag_ctx *ctx, const struct query_facts *facts, uint64_t age_ms,
			Weft__Local__QueryNode *to)
{
	static const enum event_level levels[EVENT_RING_LEVELS] = { SEVERITY_INFO, SEVERITY_WARN,
								    SEVERITY_ERR, SEVERITY_INFO };

	if (facts->more_events_age_ms)
		to->more_events_age_ms = facts->more_events_age_ms + age_ms;
	to->n_events = facts->n_events;
	to->events = out_list(ctx->out, facts->n_events);
	for (size_t i = 0; i < facts->n_events; i++) {
		Weft__Local__Event *event = to->events[i] = OUT_NEW(ctx->out, event);

		event->age_ms = facts->events[i].age_ms + age_ms;
		event->at_ms = (uint64_t)facts->events[i].at.ms;
		event->count = facts->events[i].count;
		event->level = levels[facts->events[i].level];
		event->text = copy_text(ctx, facts->events[i].text);
	}
}

static Weft__Local__Hub *describe_hub(struct diag_ctx *ctx, const struct query_facts *facts)
{
	Weft__Local__Hub *hub = OUT_NEW(ctx->out, hub);
	size_t n = hub->n_client_ip = hub->n_client_handshake_s = facts->n_clients;

	hub->key = out_bytes(ctx->out, facts->hub_key.b, sizeof(facts->hub_key.b));
	hub->host = text_ip(out_alloc(ctx->out, TEXT_IP_MAX), facts->hub.ip, facts->hub.ip_len);
	hub->has_names = facts->has_names;
	hub->port = facts->hub.port;
	hub->client_ip = out_alloc(ctx->out, n * sizeof(*hub->client_ip));
	hub->client_handshake_s = out_alloc(ctx->out, n * sizeof(*hub->client_handshake_s));
	for (size_t i = 0; i < n; i++) {
		hub->client_ip[i] = facts->clients[i].ip;
		hub->client_handshake_s[i] = facts->clients[i].at_s;
	}
	return hub;
}

/* Copies a node's answer into its row. */
static void fill_row(struct diag_ctx *ctx, struct rows_index *index, Weft__Local__Query *report,
		     size_t row, const struct query_facts *facts, uint64_t age_ms)
{
	Weft__Local__QueryNode *to = report->nodes[row];

	to->answered = true;
	to->state = facts->state;
	to->fault = copy_text(ctx, facts->fault);
	to->detail = copy_text(ctx, facts->detail);
	to->warning = copy_text(ctx, facts->warning);
	to->warnings = facts->n_warnings;
	to->pods = facts->pods;
	to->blocks = facts->blocks;
	to->addresses_free = facts->addresses_free;
	to->ports_version = facts->ports.version;
	to->taken_protocol = facts->ports.taken_protocol;
	to->taken_port = facts->ports.taken_port;
	if (facts->n_clients > 0)
		to->hub = describe_hub(ctx, facts);
	if (facts->flows.bytes.len > 0) {
		to->flows = OUT_NEW(ctx->out, recording_part);
		to->flows->bytes =
			out_bytes(ctx->out, facts->flows.bytes.data, facts->flows.bytes.len);
		to->flows->total = facts->flows.total;
		to->flows->checksum = facts->flows.checksum;
	}
	fill_paths(ctx, index, row, facts, to);
	fill_events(ctx, facts, age_ms, to);
}

/* Decodes a stored answer into its row. If that fails, the node appears not to have answered. */
static void add_answer(struct diag_ctx *ctx, struct rows_index *index, Weft__Local__Query *report,
		       size_t row, const struct query_kept *kept)
{
	struct query_facts facts;
	struct arena arena;

	arena_init(&arena, DECODED_MAX);
	if (ctx->settings->query_codec->decode(kept->body, &arena, &facts, NULL)) {
		query_trim(&facts, query_budget(ctx));
		fill_row(ctx, index, report, row, &facts,
			 (uint64_t)instant_diff_ms(ctx->out->now, kept->at));
	}
	arena_done(&arena);
}

static bool is_isolated(const struct diag_ctx *ctx)
{
	if (!ledger_member(ctx->view, &ctx->settings->uid))
		return true;
	FOR_EACH_CONN (conn, &ctx->member->conns)
		if (conn->state == CONN_UP && ledger_member(ctx->view, &conn->uid))
			return false;
	return ctx->view->n_attached > 1;
}

/* Says which nodes and which of their answers a report shows. */
struct selection {
	const struct query_store *store; /* the other nodes' answers; NULL shows only this node */
	/* The query whose answers are shown. If it is 0, they are all answers since `since` from
	 * members that are not suspected. */
	uint64_t number;
	struct instant since;
	/* If set, the rows of other nodes outside this part of the list are left NULL. */
	const struct overview_request *part;
};

static bool is_in_part(const struct overview_request *part, size_t row)
{
	return !part || (row >= part->first_row && row - part->first_row < part->n_rows);
}

static bool is_shown(const struct diag_ctx *ctx, const struct query_kept *kept,
		     const struct selection *shown)
{
	const struct member *member = members_by_uid(&ctx->member->members, &kept->uid);

	if (shown->number)
		return kept->number == shown->number;
	return member && !member->suspicion && !instant_after(shown->since, kept->at);
}

bool query_has_row_for(const struct diag_ctx *ctx, const struct peer_row *peer)
{
	return peer->status == PEER_ATTACHED && !uid_eq(&peer->uid, &ctx->settings->uid);
}

/* Builds a report whose first row is this node's, with the answer `own`. */
static Weft__Local__Query *query_rows(struct diag_ctx *ctx, const struct query_facts *own,
				      const struct selection *shown)
{
	Weft__Local__Query *report = OUT_NEW(ctx->out, query);
	const struct query_store *store = shown->store;
	const struct ledger *view = ctx->view;
	size_t most = store ? view->n_peers + 1 : 1;
	struct rows_index index = { out_alloc(ctx->out, view->n_peers * sizeof(uint16_t)),
				    out_alloc(ctx->out, most * sizeof(uint16_t)) };

	report->nodes = out_list(ctx->out, most);
	report->nodes[report->n_nodes++] = query_row_of(ctx, &ctx->settings->uid);
	report->sampled = peers_are_sampled(ctx->route);
	report->isolated = is_isolated(ctx);
	for (size_t i = 0; i < view->n_peers; i++) {
		const struct peer_row *peer = &view->peers[view->by_name[i]];
		uint16_t *row = &index.row_of_peer[view->by_name[i]];

		*row = uid_eq(&peer->uid, &ctx->settings->uid) ? 0 : NO_ROW;
		if (!store || !query_has_row_for(ctx, peer))
			continue;
		*row = (uint16_t)report->n_nodes++;
		if (is_in_part(shown->part, *row))
			report->nodes[*row] = query_row_of(ctx, &peer->uid);
	}
	fill_row(ctx, &index, report, 0, own, 0);
	for (size_t i = 0; store && i < store->n; i++) {
		const struct query_kept *kept = &store->items[i];
		const struct peer_row *peer = ledger_member(view, &kept->uid);
		size_t row = peer ? index.row_of_peer[peer - view->peers] : NO_ROW;

		if (row != NO_ROW && report->nodes[row] && is_shown(ctx, kept, shown))
			add_answer(ctx, &index, report, row, kept);
	}
	return report;
}

/* ---- the state and phases of our own query */

struct queries *queries_new(void)
{
	struct queries *queries = xcalloc(1, sizeof(*queries));

	queries->page_until = instant_never();
	return queries;
}

void queries_free(struct queries *queries)
{
	query_relay_done(queries);
	query_store_done(&queries->states);
	query_store_done(&queries->events);
	free(queries->waiters);
	free(queries);
}

static void move_query(struct diag_ctx *ctx, enum query_phase next, int64_t ms)
{
	static const unsigned may_become[QUERY_PHASES] = {
		[QUERY_IDLE] = MAY(QUERY_FLOOD),
		[QUERY_FLOOD] = MAY(QUERY_UNICAST) | MAY(QUERY_IDLE),
		[QUERY_UNICAST] = MAY(QUERY_IDLE),
	};

	STATE_MOVE(may_become, ctx->queries->phase, next);
	ctx->queries->until = instant_add_ms(ctx->out->now, ms);
}

static struct query_store *store_of_question(struct queries *queries)
{
	return queries->question.topic == QUERY_OF_STATE ? &queries->states : &queries->events;
}

/* ---- requests from weftctl and the web page */

/* Builds the report for weftctl. Our own answer is gathered anew, and never comes from a store. */
static Weft__Local__Query *build_report(struct diag_ctx *ctx, enum query_topic topic,
					uint32_t offset, const struct selection *shown)
{
	struct query_facts own = query_no_facts();

	switch (topic) {
	case QUERY_OF_STATE:
		own = query_own_state(ctx,
				      report_gather(ctx->status, &(struct status_request){ 0 }));
		break;
	case QUERY_OF_EVENTS:
		own = query_own_events(ctx, true);
		break;
	case QUERY_OF_CLIENTS:
		clients_describe(ctx->access, &own);
		ports_describe(ctx->access, &own);
		break;
	case QUERY_OF_FLOWS:
		own = query_own_flows(ctx, offset);
		break;
	}
	return query_rows(ctx, &own, shown);
}

static int64_t page_pause_ms(const struct diag_ctx *ctx)
{
	int64_t ms = PAGE_SPREADS * query_spread_ms(ctx);

	return ms > QUERY_PAGE_PAUSE_MS ? ms : QUERY_PAGE_PAUSE_MS;
}

/* Busy nodes drop the page's queries before any others. Answers are therefore shown for three query
 * intervals, so that one dropped query does not make healthy nodes look silent. */
void query_overview_requested(struct diag_ctx *ctx, const struct request *request)
{
	struct overview *overview = out_alloc(ctx->out, sizeof(*overview));
	const struct overview_request *asked = &request->overview;
	struct queries *queries = ctx->queries;
	struct selection shown = { .store = &queries->states,
				   .since = instant_add_ms(ctx->out->now, -3 * page_pause_ms(ctx)),
				   .part = asked };
	const Weft__Local__Query *report;
	struct query_facts own;

	rest_operator_asks(ctx->route);
	overview->status = report_gather(ctx->status, &(struct status_request){ 0 });
	own = query_own_state(ctx, overview->status);
	report = query_rows(ctx, &own, &shown);
	overview->progress = ctx->view->n_attached > QUERY_PAGE_ROWS_MAX ? OVERVIEW_TOO_LARGE
			     : report->isolated                          ? OVERVIEW_ISOLATED
			     : queries->page_served                      ? OVERVIEW_DONE
									 : OVERVIEW_PENDING;
	overview_gather(ctx, asked, report, overview);
	answer_new(ctx->node, request->client, ANSWER_WITH_OVERVIEW)->overview = overview;
	if (overview->progress == OVERVIEW_TOO_LARGE)
		return;
	queries->page_until = instant_add_ms(ctx->out->now, QUERY_PAGE_KEEP_MS);
	if (instant_reached(ctx->out->now, queries->page_at))
		queries->page_wants = true;
}

void query_requested(struct diag_ctx *ctx, const struct request *request)
{
	const struct query_request *asked = &request->query;
	struct queries *queries = ctx->queries;
	const struct peer_row *peer = asked->measure ? ledger_peer(ctx->view, asked->measure)
						     : NULL;

	if (peer)
		peers_measure(ctx->route, &peer->uid);
	if (asked->scope == QUERY_HERE)
		answer_message(ctx->node, request->client)->query =
			build_report(ctx, asked->topic, asked->offset, &(struct selection){ 0 });
	else
		*VEC_PUSH(queries->waiters, queries->n_waiters, queries->cap_waiters) =
			(struct query_waiter){ request->client, asked->topic, asked->offset };
}

void query_client_gone(struct diag_ctx *ctx, uint32_t client)
{
	struct queries *queries = ctx->queries;

	for (size_t i = queries->n_waiters; i-- > 0;)
		if (queries->waiters[i].client == client)
			VEC_REMOVE(queries->waiters, queries->n_waiters, i);
}

/* Answers all weftctl requests that are waiting for this topic with one shared report. They never
 * use the result of a query made for the web page, because busy nodes may have dropped it. */
static void answer_waiters(struct diag_ctx *ctx)
{
	struct queries *queries = ctx->queries;
	const struct query_question *question = &queries->question;
	struct selection shown = { store_of_question(queries), question->id.number };
	Weft__Local__Query *report = NULL;
	size_t n = 0;

	for (size_t i = 0; i < queries->n_waiters; i++) {
		struct query_waiter waiter = queries->waiters[i];

		if (waiter.topic != question->topic || waiter.offset != question->offset ||
		    question->routine) {
			queries->waiters[n++] = waiter;
			continue;
		}
		if (!report)
			report = build_report(ctx, waiter.topic, waiter.offset, &shown);
		answer_message(ctx->node, waiter.client)->query = report;
	}
	queries->n_waiters = n;
}

/* ---- sending our own query */

static void begin_flood(struct diag_ctx *ctx)
{
	const struct peer_row *row = ledger_member(ctx->view, &ctx->settings->uid);
	struct queries *queries = ctx->queries;
	struct query_question *question = &queries->question;
	int64_t spread_ms = query_spread_ms(ctx), pause_ms = page_pause_ms(ctx);
	struct statement statement;
	size_t n_conns;

	*question = (struct query_question){
		.id = { ctx->settings->uid, ctx->settings->nonce, ++queries->n_asked },
		.epoch = row ? row->epoch : 0,
		.topic = queries->n_waiters ? queries->waiters[0].topic : QUERY_OF_STATE,
		.offset = queries->n_waiters ? queries->waiters[0].offset : 0,
		.routine = queries->n_waiters == 0,
	};
	query_question_statement(question, &ctx->node->cluster, &statement);
	question->signature = sign_statement(&ctx->settings->sign_key, &statement);
	n_conns = row && node_own_row(ctx->node) ? query_flood(ctx, question, NULL) : 0;
	move_query(ctx, QUERY_FLOOD, n_conns ? spread_ms + QUERY_GRACE_MS : 0);
	queries->flood_at = instant_add_ms(ctx->out->now, spread_ms);
	queries->n_settled = 0;
	if (question->topic != QUERY_OF_STATE)
		return;
	pause_ms += (int64_t)prng_below(&ctx->node->prng, (uint64_t)pause_ms / 10);
	queries->page_at = instant_add_ms(ctx->out->now, pause_ms);
	queries->page_wants = false;
}

static bool has_answered(struct queries *queries, const struct uid *uid)
{
	const struct query_kept *kept = query_store_find(store_of_question(queries), uid);

	return kept && kept->number == queries->question.id.number;
}

/* Whether we still expect an answer from this member. A suspected member is almost certainly down,
 * since a running agent refutes a suspicion at once, and waiting for it would only delay the
 * report. */
static bool is_awaited(struct diag_ctx *ctx, const struct member *member)
{
	return !member->suspicion && !uid_eq(&member->uid, &ctx->settings->uid) &&
	       !has_answered(ctx->queries, &member->uid);
}

static size_t find_awaited(struct diag_ctx *ctx, size_t slot)
{
	while (slot < ctx->member->members.n && !is_awaited(ctx, ctx->member->members.slots[slot]))
		slot++;
	return slot;
}

/* Whether all expected answers have arrived. The search through the member table resumes where it
 * last stopped. At the end it starts over once, because removing a member moves the last one into a
 * position that we may have passed. */
static bool awaits_nobody(struct diag_ctx *ctx)
{
	size_t *n = &ctx->queries->n_settled;

	*n = find_awaited(ctx, *n);
	if (*n >= ctx->member->members.n)
		*n = find_awaited(ctx, 0);
	return *n >= ctx->member->members.n;
}

/* Connects to the members that have not answered, to query them directly. A forwarding node may
 * have dropped their answers, and a second flood would probably go through that node again. */
static void dial_silent(struct diag_ctx *ctx)
{
	struct queries *queries = ctx->queries;
	size_t start = (size_t)prng_below(&ctx->node->prng, ctx->member->members.n);

	move_query(ctx, QUERY_UNICAST, QUERY_UNICAST_MS);
	queries->question.unicast = true;
	for (size_t i = 0; i < ctx->member->members.n && queries->n_silent < QUERY_UNICAST_MAX;
	     i++) {
		const struct member *member =
			ctx->member->members.slots[(start + i) % ctx->member->members.n];

		if (!is_awaited(ctx, member) || !dial_is_candidate(ctx->member, member))
			continue;
		queries->silent[queries->n_silent++] = member->uid;
		if (!conns_with(&ctx->member->conns, &member->uid))
			dial_somehow(ctx->member, member);
	}
}

static void ask_silent(struct diag_ctx *ctx)
{
	struct queries *queries = ctx->queries;

	for (size_t i = queries->n_silent; i-- > 0;) {
		struct conn *conn = conns_up_with(&ctx->member->conns, &queries->silent[i]);

		if (!conn)
			continue;
		query_send_question(ctx, conn, &queries->question);
		queries->silent[i] = queries->silent[--queries->n_silent];
	}
}

static void end_query(struct diag_ctx *ctx)
{
	struct queries *queries = ctx->queries;

	answer_waiters(ctx);
	move_query(ctx, QUERY_IDLE, 0);
	queries->n_silent = 0;
	if (queries->question.topic == QUERY_OF_STATE)
		queries->page_served = true;
	query_store_done(&queries->events);
}

static void keep_answers(struct diag_ctx *ctx, struct conn *conn,
			 const struct query_answers *answers)
{
	struct queries *queries = ctx->queries;

	for (size_t i = 0; i < answers->n; i++) {
		const struct query_answer *answer = &answers->items[i];

		if (!uid_eq(&answer->uid, &ctx->settings->uid) &&
		    !has_answered(queries, &answer->uid) &&
		    query_verify_answer(ctx, conn, &answers->id, answer))
			query_store_put(store_of_question(queries),
					(struct query_kept){ .uid = answer->uid,
							     .number = answers->id.number,
							     .at = ctx->out->now,
							     .body = answer->body });
	}
}

void query_message(struct diag_ctx *ctx, struct conn *conn, const struct message *message)
{
	const struct query_answers *answers = &message->query_answers;
	const struct queries *queries = ctx->queries;

	if (!ledger_member(ctx->view, &conn->uid))
		return;
	if (message->type == MESSAGE_QUERY)
		query_relay_question(ctx, conn, &message->query);
	else if (!uid_eq(&answers->id.asker, &ctx->settings->uid))
		query_relay_answers(ctx, conn, answers);
	else if (queries->phase != QUERY_IDLE && query_id_eq(&answers->id, &queries->question.id))
		keep_answers(ctx, conn, answers);
}

static void advance_query(struct diag_ctx *ctx)
{
	struct queries *queries = ctx->queries;
	bool is_time = instant_reached(ctx->out->now, queries->until);
	bool may_unicast = queries->phase == QUERY_FLOOD && !queries->question.routine &&
			   ledger_member(ctx->view, &ctx->settings->uid);

	if (awaits_nobody(ctx) || (is_time && !may_unicast)) {
		end_query(ctx);
		return;
	}
	if (is_time)
		dial_silent(ctx);
	ask_silent(ctx);
}

static bool is_wanted(const struct queries *queries)
{
	return queries->n_waiters > 0 || queries->page_wants;
}

void query_run(struct diag_ctx *ctx)
{
	struct queries *queries = ctx->queries;

	query_relay_run(ctx);
	if (queries->phase == QUERY_IDLE && is_wanted(queries) &&
	    instant_reached(ctx->out->now, queries->flood_at))
		begin_flood(ctx);
	if (queries->phase != QUERY_IDLE)
		advance_query(ctx);
	if (instant_reached(ctx->out->now, queries->page_until))
		queries->page_until = instant_never();
	if (queries->phase == QUERY_IDLE && instant_is_never(queries->page_until)) {
		query_store_done(&queries->states);
		queries->page_served = false;
	}
}

struct instant query_deadline(const struct diag_ctx *ctx)
{
	const struct queries *queries = ctx->queries;
	struct instant at = instant_min(query_relay_deadline(ctx), queries->page_until);

	if (queries->phase != QUERY_IDLE)
		return instant_min(at, queries->until);
	return is_wanted(queries) ? instant_min(at, queries->flood_at) : at;
}
