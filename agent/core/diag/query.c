/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Asks all nodes how they are (protocol.md 2.16), for `weftctl status --all`, `events`, `test` and
 * the page. Silence proves nothing: a relay may be old, busy or a liar.
 *
 *   query.c        the asker: clients that wait, the flood, direct questions to the silent
 *   query_relay.c  others' questions: rations, the way back, our own answer
 *   ping.c   `weftctl ping`: both ends measure one path
 *   query_local.c    what this node says; the signed strings
 *   query.c   the report
 *
 *   IDLE --> FLOOD --some are silent--> DIRECT --> IDLE
 *              +--all have answered, or only the page asks--^
 */
#include "core/diag/private.h"

#include <stdlib.h>

#include "base/fsm.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "core/api/page.h"

enum { PAGE_SPREADS = 4 }; /* between two floods for the page */

struct surveys *surveys_new(void)
{
	struct surveys *surveys = xcalloc(1, sizeof(*surveys));

	surveys->page_until = instant_never();
	return surveys;
}

void surveys_free(struct surveys *surveys)
{
	survey_relay_done(surveys);
	survey_store_done(&surveys->states);
	survey_store_done(&surveys->events);
	free(surveys->waiters);
	free(surveys->pairs);
	free(surveys);
}

static void move_survey(struct diag_ctx *ctx, enum survey_phase next, int64_t ms)
{
	static const unsigned may_become[SURVEY_PHASES] = {
		[SURVEY_IDLE] = MAY(SURVEY_FLOOD),
		[SURVEY_FLOOD] = MAY(SURVEY_DIRECT) | MAY(SURVEY_IDLE),
		[SURVEY_DIRECT] = MAY(SURVEY_IDLE),
	};

	STATE_MOVE(may_become, ctx->surveys->phase, next);
	ctx->surveys->until = instant_add_ms(ctx->out->now, ms);
}

static struct survey_store *store_of_question(struct surveys *surveys)
{
	return surveys->question.topic == SURVEY_OF_STATE ? &surveys->states : &surveys->events;
}

/* ---- clients */

/* The other parameters are those of survey_rows(). */
static struct survey_report *answer_client(struct diag_ctx *ctx, const struct request *request,
					   const struct survey_store *store, uint64_t number,
					   struct instant since)
{
	struct answer *answer = answer_new(ctx->node, request->client);
	struct survey_report *report;
	struct survey_facts own;

	if (request->survey->topic == SURVEY_OF_STATE) {
		answer->status = report_gather(ctx->status, request);
		own = survey_own_state(ctx, answer->status);
	} else {
		own = survey_own_events(ctx, true);
	}
	answer->survey = report = survey_rows(ctx, request->survey, &own, store, number, since);
	return report;
}

static int64_t page_pause_ms(const struct diag_ctx *ctx)
{
	int64_t ms = PAGE_SPREADS * survey_spread_ms(ctx);

	return ms > SURVEY_PAGE_PAUSE_MS ? ms : SURVEY_PAGE_PAUSE_MS;
}

/* An answer outlasts one flood that misses its node, because relays refuse the page first. */
static void serve_page(struct diag_ctx *ctx, const struct request *request)
{
	struct surveys *surveys = ctx->surveys;
	struct instant since = instant_add_ms(ctx->out->now, -3 * page_pause_ms(ctx));
	struct survey_report *report = answer_client(ctx, request, &surveys->states, 0, since);

	report->overview = overview_gather(ctx, request->survey, report);
	report->too_large = ctx->view->n_attached > SURVEY_PAGE_ROWS_MAX;
	if (report->too_large)
		return;
	report->pending = !surveys->page_served;
	surveys->page_until = instant_add_ms(ctx->out->now, SURVEY_PAGE_KEEP_MS);
	surveys->page_wants |= instant_reached(ctx->out->now, surveys->page_at);
}

void survey_requested(struct diag_ctx *ctx, const struct request *request)
{
	const struct survey_request *asked = request->survey;
	struct surveys *surveys = ctx->surveys;

	if (asked->topic == SURVEY_OF_PATH) {
		survey_pair_requested(ctx, request->client, asked->node);
	} else if (asked->scope == SURVEY_CACHED) {
		serve_page(ctx, request);
	} else if (asked->scope == SURVEY_HERE) {
		(void)answer_client(ctx, request, NULL, 0, ctx->out->now);
	} else {
		*VEC_PUSH(surveys->waiters, surveys->n_waiters, surveys->cap_waiters) =
			(struct survey_waiter){ request->client, asked->topic };
	}
}

void survey_client_gone(struct diag_ctx *ctx, uint32_t client)
{
	struct surveys *surveys = ctx->surveys;

	survey_pair_client_gone(surveys, client);
	for (size_t i = surveys->n_waiters; i-- > 0;)
		if (surveys->waiters[i].client == client)
			VEC_REMOVE(surveys->waiters, surveys->n_waiters, i);
}

/* One report serves all. Clients do not share the page's flood, which relays may have refused. */
static void answer_waiters(struct diag_ctx *ctx)
{
	struct surveys *surveys = ctx->surveys;
	struct survey_request asked = { .topic = surveys->question.topic };
	const struct survey_report *report = NULL;
	size_t n = 0;

	for (size_t i = 0; i < surveys->n_waiters; i++) {
		struct survey_waiter waiter = surveys->waiters[i];
		struct request request = { .client = waiter.client,
					   .brief = true,
					   .survey = &asked };

		if (waiter.topic != asked.topic || surveys->question.routine) {
			surveys->waiters[n++] = waiter;
		} else if (report) {
			answer_new(ctx->node, waiter.client)->survey = report;
		} else {
			report = answer_client(ctx, &request, store_of_question(surveys),
					       surveys->question.id.number, ctx->out->now);
		}
	}
	surveys->n_waiters = n;
}

/* ---- our question */

static void begin_flood(struct diag_ctx *ctx)
{
	const struct peer_row *row = gossip_row(ctx->member, &ctx->settings->uid);
	struct surveys *surveys = ctx->surveys;
	struct survey_question *question = &surveys->question;
	int64_t spread_ms = survey_spread_ms(ctx), pause_ms = page_pause_ms(ctx);
	struct statement statement;
	size_t n_links;

	*question = (struct survey_question){
		.id = survey_own_id(ctx, ++surveys->n_asked),
		.epoch = row ? row->epoch : 0,
		.topic = surveys->n_waiters ? surveys->waiters[0].topic : SURVEY_OF_STATE,
		.routine = surveys->n_waiters == 0,
	};
	survey_question_statement(question, &ctx->node->cluster, &statement);
	question->signature = sign_statement(&ctx->settings->sign_key, &statement);
	n_links = row && core_own_row(ctx->node) ? survey_flood(ctx, question, NULL) : 0;
	move_survey(ctx, SURVEY_FLOOD, n_links ? spread_ms + SURVEY_GRACE_MS : 0);
	surveys->flood_at = instant_add_ms(ctx->out->now, spread_ms);
	surveys->n_settled = 0;
	if (question->topic != SURVEY_OF_STATE)
		return;
	pause_ms += (int64_t)prng_below(&ctx->node->prng, (uint64_t)pause_ms / 10);
	surveys->page_at = instant_add_ms(ctx->out->now, pause_ms);
	surveys->page_wants = false;
}

static bool has_answered(struct surveys *surveys, const struct uid *uid)
{
	const struct survey_kept *kept = survey_store_find(store_of_question(surveys), uid);

	return kept && kept->number == surveys->question.id.number;
}

/* A member that runs refutes an accusation at once, so an accused one is not waited for. */
static bool is_awaited(struct diag_ctx *ctx, const struct member *member)
{
	return !member->accusation && !uid_eq(&member->uid, &ctx->settings->uid) &&
	       !has_answered(ctx->surveys, &member->uid);
}

static size_t find_awaited(struct diag_ctx *ctx, size_t slot)
{
	while (slot < ctx->members->n && !is_awaited(ctx, ctx->members->slots[slot]))
		slot++;
	return slot;
}

/* When a member leaves, the last one moves into its slot, which may have been passed. */
static bool awaits_nobody(struct diag_ctx *ctx)
{
	size_t *n = &ctx->surveys->n_settled;

	*n = find_awaited(ctx, *n);
	if (*n >= ctx->members->n)
		*n = find_awaited(ctx, 0);
	return *n >= ctx->members->n;
}

/* A second flood would meet the same relay that has lost their answers. */
static void dial_silent(struct diag_ctx *ctx)
{
	struct surveys *surveys = ctx->surveys;
	size_t start = (size_t)prng_below(&ctx->node->prng, ctx->members->n);

	move_survey(ctx, SURVEY_DIRECT, SURVEY_DIRECT_MS);
	surveys->question.direct = true;
	for (size_t i = 0; i < ctx->members->n && surveys->n_silent < SURVEY_DIRECT_MAX; i++) {
		const struct member *member = ctx->members->slots[(start + i) % ctx->members->n];

		if (!is_awaited(ctx, member) || !dial_is_candidate(ctx->member, member))
			continue;
		surveys->silent[surveys->n_silent++] = member->uid;
		if (!links_with(ctx->links, &member->uid))
			(void)dial_probe(ctx->member, member);
	}
}

static void ask_silent(struct diag_ctx *ctx)
{
	struct surveys *surveys = ctx->surveys;

	for (size_t i = surveys->n_silent; i-- > 0;) {
		struct link *link = links_up_with(ctx->links, &surveys->silent[i]);

		if (!link)
			continue;
		survey_send_question(ctx, link, &surveys->question);
		surveys->silent[i] = surveys->silent[--surveys->n_silent];
	}
}

static void end_survey(struct diag_ctx *ctx)
{
	struct surveys *surveys = ctx->surveys;

	answer_waiters(ctx);
	move_survey(ctx, SURVEY_IDLE, 0);
	surveys->n_silent = 0;
	surveys->page_served |= surveys->question.topic == SURVEY_OF_STATE;
	survey_store_done(&surveys->events);
}

static void keep_answers(struct diag_ctx *ctx, struct link *link,
			 const struct survey_answers *answers)
{
	struct surveys *surveys = ctx->surveys;

	for (size_t i = 0; i < answers->n; i++) {
		const struct survey_answer *answer = &answers->items[i];

		if (!uid_eq(&answer->uid, &ctx->settings->uid) &&
		    !has_answered(surveys, &answer->uid) &&
		    survey_verify_answer(ctx, link, &answers->id, answer))
			survey_store_put(store_of_question(surveys),
					 (struct survey_kept){ answer->uid, answers->id.number,
							       ctx->out->now, answer->body });
	}
}

void survey_message(struct diag_ctx *ctx, struct link *link, const struct message *message)
{
	const struct survey_answers *answers = &message->survey_answers;
	const struct surveys *surveys = ctx->surveys;

	if (!gossip_row(ctx->member, &link->uid))
		return;
	if (message->type == MESSAGE_SURVEY)
		survey_relay_question(ctx, link, &message->survey);
	else if (!uid_eq(&answers->id.asker, &ctx->settings->uid))
		survey_relay_answers(ctx, link, answers);
	else if (surveys->phase != SURVEY_IDLE && survey_id_eq(&answers->id, &surveys->question.id))
		keep_answers(ctx, link, answers);
	else
		survey_pair_answers(ctx, link, answers);
}

static void advance_survey(struct diag_ctx *ctx)
{
	struct surveys *surveys = ctx->surveys;
	bool is_time = instant_reached(ctx->out->now, surveys->until);

	if (awaits_nobody(ctx) ||
	    (is_time && (surveys->phase == SURVEY_DIRECT || surveys->question.routine ||
			 !gossip_row(ctx->member, &ctx->settings->uid)))) {
		end_survey(ctx);
		return;
	}
	if (is_time)
		dial_silent(ctx);
	ask_silent(ctx);
}

static bool is_wanted(const struct surveys *surveys)
{
	return surveys->n_waiters > 0 || surveys->page_wants;
}

void survey_run(struct diag_ctx *ctx)
{
	struct surveys *surveys = ctx->surveys;

	survey_relay_run(ctx);
	survey_pair_run(ctx);
	if (surveys->phase == SURVEY_IDLE && is_wanted(surveys) &&
	    instant_reached(ctx->out->now, surveys->flood_at))
		begin_flood(ctx);
	if (surveys->phase != SURVEY_IDLE)
		advance_survey(ctx);
	if (instant_reached(ctx->out->now, surveys->page_until))
		surveys->page_until = instant_never();
	if (surveys->phase == SURVEY_IDLE && instant_is_never(surveys->page_until)) {
		survey_store_done(&surveys->states);
		surveys->page_served = false;
	}
}

struct instant survey_deadline(const struct diag_ctx *ctx)
{
	const struct surveys *surveys = ctx->surveys;
	struct instant at = instant_min(survey_relay_deadline(ctx), survey_pair_deadline(surveys));

	at = instant_min(at, surveys->page_until);
	if (surveys->phase != SURVEY_IDLE)
		return instant_min(at, surveys->until);
	return is_wanted(surveys) ? instant_min(at, surveys->flood_at) : at;
}

/* The answers that the asker keeps, and the report that it makes of them. */

enum { DECODED_MAX = 256 << 10, NO_ROW = UINT16_MAX };

static size_t place_in_store(const struct survey_store *store, const struct uid *uid)
{
	return VEC_LOWER_BOUND(store->n, i, uid_cmp(&store->items[i].uid, uid) < 0);
}

struct survey_kept *survey_store_find(const struct survey_store *store, const struct uid *uid)
{
	return VEC_FIND(store->items, store->n, i, uid_cmp(&store->items[i].uid, uid));
}

void survey_store_put(struct survey_store *store, struct survey_kept kept)
{
	const struct survey_kept *old = survey_store_find(store, &kept.uid);
	size_t at = place_in_store(store, &kept.uid);

	if (old)
		bytes_free(old->body);
	else
		(void)VEC_INSERT(store->items, store->n, store->cap, at);
	kept.body.data = kept.body.len ? xmemdup(kept.body.data, kept.body.len) : NULL;
	store->items[at] = kept;
}

void survey_store_done(struct survey_store *store)
{
	for (size_t i = 0; i < store->n; i++)
		bytes_free(store->items[i].body);
	free(store->items);
	*store = (struct survey_store){ 0 };
}

/* ---- the report */

struct survey_row survey_row_of(struct diag_ctx *ctx, const struct uid *uid)
{
	const struct member *member = members_by_uid(ctx->members, uid);
	struct survey_row row = {
		.name = ctx->settings->name,
		.liveness = LIVENESS_SELF,
		.liveness_ms = (uint64_t)instant_diff_ms(ctx->out->now, ctx->node->started_at),
		.version = ctx->settings->facts.agent_version,
		.underlay = core_address(ctx->node),
	};
	struct member_body body;

	if (uid_eq(uid, &ctx->settings->uid))
		return row;
	row.name = core_name_of(ctx->node, uid);
	row.liveness = LIVENESS_UNHEARD;
	row.version = "";
	row.underlay = (struct ip){ 0 };
	if (!member)
		return row;
	gossip_body(ctx->member, member, &body);
	row.liveness = accusations_liveness(ctx->member, member, ctx->out->now);
	row.liveness_ms = (uint64_t)instant_diff_ms(ctx->out->now, member->since);
	row.version = out_text(ctx->out, "%s", body.facts.agent_version);
	row.underlay = body.vtep_ip;
	return row;
}

/* While a report is made. */
struct rows_index {
	uint16_t *row_of_peer; /* by position in the view; NO_ROW: it has none */
	uint16_t *named_by;    /* by row: one more than the last row that had a path to it */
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

/* A node has one path to each other row, however many it lists. */
static const struct survey_facts *copy_facts(struct diag_ctx *ctx, struct rows_index *index,
					     size_t row, const struct survey_facts *from)
{
	struct survey_facts *to = out_alloc(ctx->out, sizeof(*to));

	*to = *from;
	to->fault = copy_text(ctx, from->fault);
	to->detail = copy_text(ctx, from->detail);
	to->warning = copy_text(ctx, from->warning);
	to->events = out_alloc(ctx->out, from->n_events * sizeof(*to->events));
	for (size_t i = 0; i < from->n_events; i++) {
		to->events[i] = from->events[i];
		to->events[i].text = copy_text(ctx, from->events[i].text);
	}
	to->paths = out_alloc(ctx->out, from->n_paths * sizeof(*to->paths));
	to->n_paths = 0;
	for (size_t i = 0; i < from->n_paths; i++) {
		size_t peer = row_of_address(ctx, index, from->paths[i].peer);

		if (peer == NO_ROW || peer == row || index->named_by[peer] == row + 1)
			continue;
		index->named_by[peer] = (uint16_t)(row + 1);
		to->paths[to->n_paths] = from->paths[i];
		to->paths[to->n_paths++].peer = (uint32_t)peer;
	}
	return to;
}

/* An answer that cannot be read counts as none. */
static void add_answer(struct diag_ctx *ctx, struct rows_index *index, struct survey_report *report,
		       size_t row, const struct survey_kept *kept)
{
	struct survey_facts facts;
	struct arena arena;

	arena_init(&arena, DECODED_MAX);
	if (ctx->settings->survey_codec->decode(kept->body, &arena, &facts, NULL)) {
		survey_trim(&facts, survey_budget(ctx));
		report->rows[row].facts = copy_facts(ctx, index, row, &facts);
		report->rows[row].age_ms = (uint64_t)instant_diff_ms(ctx->out->now, kept->at);
	}
	arena_done(&arena);
}

static bool is_isolated(const struct diag_ctx *ctx)
{
	if (!gossip_row(ctx->member, &ctx->settings->uid))
		return true;
	for (size_t i = 0; i < ctx->links->n; i++)
		if (ctx->links->items[i]->state == LINK_UP &&
		    gossip_row(ctx->member, &ctx->links->items[i]->uid))
			return false;
	return ctx->view->n_attached > 1;
}

static bool is_asked_for(const struct survey_request *asked, size_t row)
{
	return asked->n_rows == 0 ||
	       (row >= asked->first_row && row - asked->first_row < asked->n_rows);
}

static bool is_shown(const struct diag_ctx *ctx, const struct survey_kept *kept, uint64_t number,
		     struct instant since)
{
	const struct member *member = members_by_uid(ctx->members, &kept->uid);

	if (number)
		return kept->number == number;
	return member && !member->accusation && !instant_after(since, kept->at);
}

struct survey_report *survey_rows(struct diag_ctx *ctx, const struct survey_request *asked,
				  const struct survey_facts *own, const struct survey_store *store,
				  uint64_t number, struct instant since)
{
	struct survey_report *report = out_alloc(ctx->out, sizeof(*report));
	const struct ledger *view = ctx->view;
	size_t most = store ? view->n_peers + 1 : 1;
	struct rows_index index = { out_alloc(ctx->out, view->n_peers * sizeof(uint16_t)),
				    out_alloc(ctx->out, most * sizeof(uint16_t)) };

	report->rows = out_alloc(ctx->out, most * sizeof(*report->rows));
	report->rows[report->n_rows++] = survey_row_of(ctx, &ctx->settings->uid);
	report->sampled = paths_are_sampled(ctx->route);
	report->isolated = is_isolated(ctx);
	for (size_t i = 0; i < view->n_peers; i++) {
		const struct peer_row *peer = &view->peers[view->by_name[i]];
		uint16_t *row = &index.row_of_peer[view->by_name[i]];

		*row = uid_eq(&peer->uid, &ctx->settings->uid) ? 0 : NO_ROW;
		if (*row == 0 || !store || peer->status != PEER_ATTACHED)
			continue;
		*row = (uint16_t)report->n_rows++;
		report->rows[*row] = is_asked_for(asked, *row)
					     ? survey_row_of(ctx, &peer->uid)
					     : (struct survey_row){ .name = peer->name };
	}
	report->rows[0].facts = copy_facts(ctx, &index, 0, own);
	for (size_t i = 0; store && i < store->n; i++) {
		const struct survey_kept *kept = &store->items[i];
		const struct peer_row *peer = gossip_row(ctx->member, &kept->uid);
		size_t row = peer ? index.row_of_peer[peer - view->peers] : NO_ROW;

		if (peer && is_asked_for(asked, row) && is_shown(ctx, kept, number, since))
			add_answer(ctx, &index, report, row, kept);
	}
	return report;
}
