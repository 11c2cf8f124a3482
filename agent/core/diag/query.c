/* SPDX-License-Identifier: Apache-2.0 */
#include "core/diag/query.h"

#include <stdlib.h>

#include "base/fsm.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "core/diag/page.h"
#include "core/diag/private.h"
#include "core/node/reply.h"
#include "core/status/report.h"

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

static void move_survey(struct core *core, enum survey_phase next, int64_t ms)
{
	static const unsigned may_become[SURVEY_PHASES] = {
		[SURVEY_IDLE] = MAY(SURVEY_FLOOD),
		[SURVEY_FLOOD] = MAY(SURVEY_DIRECT) | MAY(SURVEY_IDLE),
		[SURVEY_DIRECT] = MAY(SURVEY_IDLE),
	};

	STATE_MOVE(may_become, core->surveys->phase, next);
	core->surveys->until = instant_add_ms(core->out.now, ms);
}

static struct survey_store *store_of_question(struct surveys *surveys)
{
	return surveys->question.topic == SURVEY_OF_STATE ? &surveys->states : &surveys->events;
}

/* ---- clients */

/* The other parameters are those of survey_rows(). */
static struct survey_report *answer_client(struct core *core, const struct request *request,
					   const struct survey_store *store, uint64_t number,
					   struct instant since)
{
	struct answer *answer = answer_new(core, request->client);
	struct survey_report *report;
	struct survey_facts own;

	if (request->survey->topic == SURVEY_OF_STATE) {
		answer->status = report_gather(core, request);
		own = survey_own_state(core, answer->status);
	} else {
		own = survey_own_events(core, true);
	}
	answer->survey = report = survey_rows(core, request->survey, &own, store, number, since);
	return report;
}

static int64_t page_pause_ms(const struct core *core)
{
	int64_t ms = PAGE_SPREADS * survey_spread_ms(core);

	return ms > SURVEY_PAGE_PAUSE_MS ? ms : SURVEY_PAGE_PAUSE_MS;
}

/* An answer outlasts one flood that misses its node, because relays refuse the page first. */
static void serve_page(struct core *core, const struct request *request)
{
	struct surveys *surveys = core->surveys;
	struct instant since = instant_add_ms(core->out.now, -3 * page_pause_ms(core));
	struct survey_report *report = answer_client(core, request, &surveys->states, 0, since);

	report->overview = overview_gather(core, request->survey, report);
	report->too_large = core->view.n_attached > SURVEY_PAGE_ROWS_MAX;
	if (report->too_large)
		return;
	report->pending = !surveys->page_served;
	surveys->page_until = instant_add_ms(core->out.now, SURVEY_PAGE_KEEP_MS);
	surveys->page_wants |= instant_reached(core->out.now, surveys->page_at);
}

void survey_requested(struct core *core, const struct request *request)
{
	const struct survey_request *asked = request->survey;
	struct surveys *surveys = core->surveys;

	if (asked->topic == SURVEY_OF_PATH) {
		survey_pair_requested(core, request->client, asked->node);
	} else if (asked->scope == SURVEY_CACHED) {
		serve_page(core, request);
	} else if (asked->scope == SURVEY_HERE) {
		(void)answer_client(core, request, NULL, 0, core->out.now);
	} else {
		*VEC_PUSH(surveys->waiters, surveys->n_waiters, surveys->cap_waiters) =
			(struct survey_waiter){ request->client, asked->topic };
	}
}

void survey_client_gone(struct core *core, uint32_t client)
{
	struct surveys *surveys = core->surveys;

	survey_pair_client_gone(surveys, client);
	for (size_t i = surveys->n_waiters; i-- > 0;)
		if (surveys->waiters[i].client == client)
			VEC_REMOVE(surveys->waiters, surveys->n_waiters, i);
}

/* One report serves all. Clients do not share the page's flood, which relays may have refused. */
static void answer_waiters(struct core *core)
{
	struct surveys *surveys = core->surveys;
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
			answer_new(core, waiter.client)->survey = report;
		} else {
			report = answer_client(core, &request, store_of_question(surveys),
					       surveys->question.id.number, core->out.now);
		}
	}
	surveys->n_waiters = n;
}

/* ---- our question */

static void begin_flood(struct core *core)
{
	const struct peer_row *row = gossip_row(core, &core->settings.uid);
	struct surveys *surveys = core->surveys;
	struct survey_question *question = &surveys->question;
	int64_t spread_ms = survey_spread_ms(core), pause_ms = page_pause_ms(core);
	struct statement statement;
	size_t n_links;

	*question = (struct survey_question){
		.id = survey_own_id(core, ++surveys->n_asked),
		.epoch = row ? row->epoch : 0,
		.topic = surveys->n_waiters ? surveys->waiters[0].topic : SURVEY_OF_STATE,
		.routine = surveys->n_waiters == 0,
	};
	survey_question_statement(question, &core->cluster, &statement);
	question->signature = sign_statement(&core->settings.sign_key, &statement);
	n_links = row && core_own_row(core) ? survey_flood(core, question, NULL) : 0;
	move_survey(core, SURVEY_FLOOD, n_links ? spread_ms + SURVEY_GRACE_MS : 0);
	surveys->flood_at = instant_add_ms(core->out.now, spread_ms);
	surveys->n_settled = 0;
	if (question->topic != SURVEY_OF_STATE)
		return;
	pause_ms += (int64_t)prng_below(&core->prng, (uint64_t)pause_ms / 10);
	surveys->page_at = instant_add_ms(core->out.now, pause_ms);
	surveys->page_wants = false;
}

static bool has_answered(struct surveys *surveys, const struct uid *uid)
{
	const struct survey_kept *kept = survey_store_find(store_of_question(surveys), uid);

	return kept && kept->number == surveys->question.id.number;
}

/* A member that runs refutes an accusation at once, so an accused one is not waited for. */
static bool is_awaited(struct core *core, const struct member *member)
{
	return !member->accusation && !uid_eq(&member->uid, &core->settings.uid) &&
	       !has_answered(core->surveys, &member->uid);
}

static size_t find_awaited(struct core *core, size_t slot)
{
	while (slot < core->members.n && !is_awaited(core, core->members.slots[slot]))
		slot++;
	return slot;
}

/* When a member leaves, the last one moves into its slot, which may have been passed. */
static bool awaits_nobody(struct core *core)
{
	size_t *n = &core->surveys->n_settled;

	*n = find_awaited(core, *n);
	if (*n >= core->members.n)
		*n = find_awaited(core, 0);
	return *n >= core->members.n;
}

/* A second flood would meet the same relay that has lost their answers. */
static void dial_silent(struct core *core)
{
	struct surveys *surveys = core->surveys;
	size_t start = (size_t)prng_below(&core->prng, core->members.n);

	move_survey(core, SURVEY_DIRECT, SURVEY_DIRECT_MS);
	surveys->question.direct = true;
	for (size_t i = 0; i < core->members.n && surveys->n_silent < SURVEY_DIRECT_MAX; i++) {
		const struct member *member = core->members.slots[(start + i) % core->members.n];

		if (!is_awaited(core, member) || !dial_is_candidate(core, member))
			continue;
		surveys->silent[surveys->n_silent++] = member->uid;
		if (!links_with(&core->links, &member->uid))
			(void)dial_probe(core, member);
	}
}

static void ask_silent(struct core *core)
{
	struct surveys *surveys = core->surveys;

	for (size_t i = surveys->n_silent; i-- > 0;) {
		struct link *link = links_up_with(&core->links, &surveys->silent[i]);

		if (!link)
			continue;
		survey_send_question(core, link, &surveys->question);
		surveys->silent[i] = surveys->silent[--surveys->n_silent];
	}
}

static void end_survey(struct core *core)
{
	struct surveys *surveys = core->surveys;

	answer_waiters(core);
	move_survey(core, SURVEY_IDLE, 0);
	surveys->n_silent = 0;
	surveys->page_served |= surveys->question.topic == SURVEY_OF_STATE;
	survey_store_done(&surveys->events);
}

static void keep_answers(struct core *core, struct link *link, const struct survey_answers *answers)
{
	struct surveys *surveys = core->surveys;

	for (size_t i = 0; i < answers->n; i++) {
		const struct survey_answer *answer = &answers->items[i];

		if (!uid_eq(&answer->uid, &core->settings.uid) &&
		    !has_answered(surveys, &answer->uid) &&
		    survey_verify_answer(core, link, &answers->id, answer))
			survey_store_put(store_of_question(surveys),
					 (struct survey_kept){ answer->uid, answers->id.number,
							       core->out.now, answer->body });
	}
}

void survey_message(struct core *core, struct link *link, const struct message *message)
{
	const struct survey_answers *answers = &message->survey_answers;
	const struct surveys *surveys = core->surveys;

	if (!gossip_row(core, &link->uid))
		return;
	if (message->type == MESSAGE_SURVEY)
		survey_relay_question(core, link, &message->survey);
	else if (!uid_eq(&answers->id.asker, &core->settings.uid))
		survey_relay_answers(core, link, answers);
	else if (surveys->phase != SURVEY_IDLE && survey_id_eq(&answers->id, &surveys->question.id))
		keep_answers(core, link, answers);
	else
		survey_pair_answers(core, link, answers);
}

static void advance_survey(struct core *core)
{
	struct surveys *surveys = core->surveys;
	bool is_time = instant_reached(core->out.now, surveys->until);

	if (awaits_nobody(core) ||
	    (is_time && (surveys->phase == SURVEY_DIRECT || surveys->question.routine ||
			 !gossip_row(core, &core->settings.uid)))) {
		end_survey(core);
		return;
	}
	if (is_time)
		dial_silent(core);
	ask_silent(core);
}

static bool is_wanted(const struct surveys *surveys)
{
	return surveys->n_waiters > 0 || surveys->page_wants;
}

void survey_run(struct core *core)
{
	struct surveys *surveys = core->surveys;

	survey_relay_run(core);
	survey_pair_run(core);
	if (surveys->phase == SURVEY_IDLE && is_wanted(surveys) &&
	    instant_reached(core->out.now, surveys->flood_at))
		begin_flood(core);
	if (surveys->phase != SURVEY_IDLE)
		advance_survey(core);
	if (instant_reached(core->out.now, surveys->page_until))
		surveys->page_until = instant_never();
	if (surveys->phase == SURVEY_IDLE && instant_is_never(surveys->page_until)) {
		survey_store_done(&surveys->states);
		surveys->page_served = false;
	}
}

struct instant survey_deadline(const struct core *core)
{
	const struct surveys *surveys = core->surveys;
	struct instant at = instant_min(survey_relay_deadline(core), survey_pair_deadline(surveys));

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

struct survey_row survey_row_of(struct core *core, const struct uid *uid)
{
	const struct member *member = members_by_uid(&core->members, uid);
	struct survey_row row = {
		.name = core->settings.name,
		.liveness = LIVENESS_SELF,
		.liveness_ms = (uint64_t)instant_diff_ms(core->out.now, core->started_at),
		.version = core->settings.facts.agent_version,
		.underlay = core_address(core),
	};
	struct member_body body;

	if (uid_eq(uid, &core->settings.uid))
		return row;
	row.name = core_name_of(core, uid);
	row.liveness = LIVENESS_UNHEARD;
	row.version = "";
	row.underlay = (struct ip){ 0 };
	if (!member)
		return row;
	gossip_body(core, member, &body);
	row.liveness = accusations_liveness(core, member, core->out.now);
	row.liveness_ms = (uint64_t)instant_diff_ms(core->out.now, member->since);
	row.version = out_text(&core->out, "%s", body.facts.agent_version);
	row.underlay = body.vtep_ip;
	return row;
}

/* While a report is made. */
struct rows_index {
	uint16_t *row_of_peer; /* by position in the view; NO_ROW: it has none */
	uint16_t *named_by;    /* by row: one more than the last row that had a path to it */
};

static size_t row_of_address(const struct core *core, const struct rows_index *index, uint32_t ip)
{
	const struct ledger *view = &core->view;
	uint32_t block = (ip - view->config.range.ip) / BLOCK_SIZE;
	const struct peer_row *owner;

	if (block >= view->n_blocks || view->blocks[block].state != BLOCK_OWNED)
		return NO_ROW;
	owner = ledger_peer_by_uid(view, &view->blocks[block].owner);
	return owner ? index->row_of_peer[owner - view->peers] : NO_ROW;
}

static const char *copy_text(struct core *core, const char *text)
{
	return *text ? out_text(&core->out, "%s", text) : "";
}

/* A node has one path to each other row, however many it lists. */
static const struct survey_facts *copy_facts(struct core *core, struct rows_index *index,
					     size_t row, const struct survey_facts *from)
{
	struct survey_facts *to = out_alloc(&core->out, sizeof(*to));

	*to = *from;
	to->fault = copy_text(core, from->fault);
	to->detail = copy_text(core, from->detail);
	to->warning = copy_text(core, from->warning);
	to->events = out_alloc(&core->out, from->n_events * sizeof(*to->events));
	for (size_t i = 0; i < from->n_events; i++) {
		to->events[i] = from->events[i];
		to->events[i].text = copy_text(core, from->events[i].text);
	}
	to->paths = out_alloc(&core->out, from->n_paths * sizeof(*to->paths));
	to->n_paths = 0;
	for (size_t i = 0; i < from->n_paths; i++) {
		size_t peer = row_of_address(core, index, from->paths[i].peer);

		if (peer == NO_ROW || peer == row || index->named_by[peer] == row + 1)
			continue;
		index->named_by[peer] = (uint16_t)(row + 1);
		to->paths[to->n_paths] = from->paths[i];
		to->paths[to->n_paths++].peer = (uint32_t)peer;
	}
	return to;
}

/* An answer that cannot be read counts as none. */
static void add_answer(struct core *core, struct rows_index *index, struct survey_report *report,
		       size_t row, const struct survey_kept *kept)
{
	struct survey_facts facts;
	struct arena arena;

	arena_init(&arena, DECODED_MAX);
	if (core->settings.survey_codec->decode(kept->body, &arena, &facts, NULL)) {
		survey_trim(&facts, survey_budget(core));
		report->rows[row].facts = copy_facts(core, index, row, &facts);
		report->rows[row].age_ms = (uint64_t)instant_diff_ms(core->out.now, kept->at);
	}
	arena_done(&arena);
}

static bool is_isolated(const struct core *core)
{
	if (!gossip_row(core, &core->settings.uid))
		return true;
	for (size_t i = 0; i < core->links.n; i++)
		if (core->links.items[i]->state == LINK_UP &&
		    gossip_row(core, &core->links.items[i]->uid))
			return false;
	return core->view.n_attached > 1;
}

static bool is_asked_for(const struct survey_request *asked, size_t row)
{
	return asked->n_rows == 0 ||
	       (row >= asked->first_row && row - asked->first_row < asked->n_rows);
}

static bool is_shown(const struct core *core, const struct survey_kept *kept, uint64_t number,
		     struct instant since)
{
	const struct member *member = members_by_uid(&core->members, &kept->uid);

	if (number)
		return kept->number == number;
	return member && !member->accusation && !instant_after(since, kept->at);
}

struct survey_report *survey_rows(struct core *core, const struct survey_request *asked,
				  const struct survey_facts *own, const struct survey_store *store,
				  uint64_t number, struct instant since)
{
	struct survey_report *report = out_alloc(&core->out, sizeof(*report));
	const struct ledger *view = &core->view;
	size_t most = store ? view->n_peers + 1 : 1;
	struct rows_index index = { out_alloc(&core->out, view->n_peers * sizeof(uint16_t)),
				    out_alloc(&core->out, most * sizeof(uint16_t)) };

	report->rows = out_alloc(&core->out, most * sizeof(*report->rows));
	report->rows[report->n_rows++] = survey_row_of(core, &core->settings.uid);
	report->sampled = paths_are_sampled(core);
	report->isolated = is_isolated(core);
	for (size_t i = 0; i < view->n_peers; i++) {
		const struct peer_row *peer = &view->peers[view->by_name[i]];
		uint16_t *row = &index.row_of_peer[view->by_name[i]];

		*row = uid_eq(&peer->uid, &core->settings.uid) ? 0 : NO_ROW;
		if (*row == 0 || !store || peer->status != PEER_ATTACHED)
			continue;
		*row = (uint16_t)report->n_rows++;
		report->rows[*row] = is_asked_for(asked, *row)
					     ? survey_row_of(core, &peer->uid)
					     : (struct survey_row){ .name = peer->name };
	}
	report->rows[0].facts = copy_facts(core, &index, 0, own);
	for (size_t i = 0; store && i < store->n; i++) {
		const struct survey_kept *kept = &store->items[i];
		const struct peer_row *peer = gossip_row(core, &kept->uid);
		size_t row = peer ? index.row_of_peer[peer - view->peers] : NO_ROW;

		if (peer && is_asked_for(asked, row) && is_shown(core, kept, number, since))
			add_answer(core, &index, report, row, kept);
	}
	return report;
}
