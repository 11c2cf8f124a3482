/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The state of the survey*.c modules, and what they ask of each other. */
#include "core/api/query_result.h"
#include "core/diag/query.h"
#include "core/node/node.h"

/* Stays while the asker has a row: without it, a recorded question could be flooded again. */
struct survey_asker {
	struct uid uid;
	uint64_t nonce, number; /* of its last flood */
	struct instant floods_paced, directs_paced;
};

/* The way back to the asker of one flood. */
struct survey_route {
	bool live;
	struct survey_question question;
	uint32_t link;
	struct instant answer_at;      /* ours; never: it is queued */
	struct instant spent_at;       /* the asker waits no longer: the place may be taken */
	struct instant until, send_at; /* of the route; of the next batch */
	struct bitmap answered;        /* slots of members */
	size_t n, cap, bytes;
	struct survey_answer *queue; /* owned, with the bodies */
};

struct survey_kept {
	struct uid uid;
	uint64_t number; /* of the question */
	struct instant at;
	struct bytes body; /* owned; verified, but not decoded yet */
};

struct survey_store {
	size_t n, cap;
	struct survey_kept *items; /* owned; in order of uid */
};

struct survey_waiter {
	uint32_t client;
	enum survey_topic topic;
};

struct survey_pair {
	uint32_t client;
	struct uid peer;
	uint64_t number;
	struct instant until, ask_at, heard_at; /* heard_at: at first the beginning */
	int64_t pause_ms;
	bool heard, near_done, far_done;
	struct survey_path near, far; /* as this node measures it, and as the peer does */
};

enum survey_phase { SURVEY_IDLE, SURVEY_FLOOD, SURVEY_DIRECT, SURVEY_PHASES };

struct surveys {
	uint64_t n_asked;
	enum survey_phase phase;
	struct survey_question question; /* ours, unless IDLE */
	struct instant until;            /* of the phase */
	struct instant flood_at;         /* no flood of ours before */
	size_t n_settled;                /* slots of members that need no waiting for */
	size_t n_silent;
	struct uid silent[SURVEY_DIRECT_MAX]; /* to ask as soon as there is a link */
	size_t n_waiters, cap_waiters;
	struct survey_waiter *waiters; /* owned; in order of arrival */
	struct survey_store states, events;

	bool page_wants, page_served;
	struct instant page_at;    /* the page causes no flood before */
	struct instant page_until; /* `states` is kept for it; never: no page is open */

	size_t n_askers, cap_askers;
	struct survey_asker *askers; /* owned; in order of uid */
	struct survey_route routes[SURVEY_ROUTES];

	size_t n_pairs;
	struct survey_pair *pairs; /* owned; SURVEY_PAIRS_MAX, or NULL while there is none */
};

/* ---- query_local.c */

/* Of one answer, and the time over which all are spread. Each node works them out by itself. */
size_t survey_budget(const struct core *core);
int64_t survey_spread_ms(const struct core *core);
/* Leaves out the paths and events that exceed the budget. */
void survey_trim(struct survey_facts *facts, size_t budget);
struct survey_path survey_path_to(const struct core *core, const struct uid *peer);
/* Whole, in the step's arena. */
struct survey_facts survey_own_state(struct core *core, const struct status_report *status);
struct survey_facts survey_own_events(struct core *core, bool with_news);
/* Signed; the body is in the step's arena. False: no row, or the topic is from the future. */
bool survey_own_answer(struct core *core, const struct survey_question *question,
		       struct survey_answer *ret);
void survey_question_statement(const struct survey_question *question, const struct uuid *cluster,
			       struct statement *ret);
void survey_answer_statement(const struct survey_id *id, const struct survey_answer *answer,
			     const struct uuid *cluster, struct statement *ret);
struct survey_id survey_own_id(const struct core *core, uint64_t number);
bool survey_id_eq(const struct survey_id *a, const struct survey_id *b);
void survey_send_question(struct core *core, struct link *link,
			  const struct survey_question *question);
/* Over all lasting links with members but one, which may be NULL. Returns their number. */
size_t survey_flood(struct core *core, const struct survey_question *question,
		    const struct link *except);
/* False: ignore it. The link is shunned only for what no honest relay sends. */
bool survey_verify_answer(struct core *core, struct link *link, const struct survey_id *id,
			  const struct survey_answer *answer);

/* ---- query_relay.c */

void survey_relay_question(struct core *core, struct link *link,
			   const struct survey_question *question);
void survey_relay_answers(struct core *core, struct link *link,
			  const struct survey_answers *answers);
void survey_relay_run(struct core *core);
struct instant survey_relay_deadline(const struct core *core);
void survey_relay_done(struct surveys *surveys);

/* ---- ping.c */

void survey_pair_requested(struct core *core, uint32_t client, const char *name);
void survey_pair_client_gone(struct surveys *surveys, uint32_t client);
void survey_pair_answers(struct core *core, struct link *link,
			 const struct survey_answers *answers);
void survey_pair_run(struct core *core);
struct instant survey_pair_deadline(const struct surveys *surveys);

/* ---- query.c */

/* NULL: there is none. */
struct survey_kept *survey_store_find(const struct survey_store *store, const struct uid *uid);
void survey_store_put(struct survey_store *store, struct survey_kept kept); /* copies the body */
void survey_store_done(struct survey_store *store);
/* Without facts. */
struct survey_row survey_row_of(struct core *core, const struct uid *uid);
/* This node's row, and with a store one for each other member. It shows the answers to question
 * `number`; if that is 0, those of unaccused members since `since`. */
struct survey_report *survey_rows(struct core *core, const struct survey_request *asked,
				  const struct survey_facts *own, const struct survey_store *store,
				  uint64_t number, struct instant since);
