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
		surveys->waiters = vec_reserve(surveys->waiters, &surveys->cap_waiters,
					       surveys->n_waiters + 1, sizeof(*surveys->waiters));
		surveys->waiters[surveys->n_waiters++] =
			(struct survey_waiter){ request->client, asked->topic };
	}
}

void survey_client_gone(struct core *core, uint32_t client)
{
	struct surveys *surveys = core->surveys;

	survey_pair_client_gone(surveys, client);
	for (size_t i = surveys->n_waiters; i-- > 0;)
		if (surveys->waiters[i].client == client)
			vec_close_gap(surveys->waiters, surveys->n_waiters--, i,
				      sizeof(*surveys->waiters));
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
