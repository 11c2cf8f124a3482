/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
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
#include "core/api/event.h"
#include "core/member/conn.h"

enum {
	SURVEY_GRACE_MS = 1000,  /* after the spread, for the last answers */
	SURVEY_DIRECT_MS = 3000, /* for a direct answer, with the dial */
	SURVEY_DIRECT_MAX = 16,
	SURVEY_ROUTES = 4,
	SURVEY_ROUTINE_ROUTES = 2,
	SURVEY_ROUTE_MS = 5000, /* after the spread */
	SURVEY_ASKER_BURST = 3,
	SURVEY_DIRECT_BURST = 16,
	SURVEY_DIRECT_PER_SECOND = 4,
	SURVEY_QUEUE_BYTES = 64 << 10, /* of one route */
	SURVEY_BATCH_BYTES = 8 << 10,
	SURVEY_PAGE_PAUSE_MS = 10000,
	SURVEY_PAGE_KEEP_MS = 60000,
	SURVEY_PAGE_ROWS_MAX = 1024,
	SURVEY_PAIRS_MAX = 8,
	SURVEY_PAIR_MS = 18000, /* a search for the size takes 8 s, a trial with its dial 12 s */
};

struct core;

struct surveys *surveys_new(void);
void surveys_free(struct surveys *surveys);

void survey_requested(struct core *core, const struct request *request);
void survey_client_gone(struct core *core, uint32_t client);
/* MESSAGE_SURVEY or MESSAGE_SURVEY_ANSWERS. */
void survey_message(struct core *core, struct link *link, const struct message *message);
/* After gossip_flush(): answers use a link only when gossip has left it free. */
void survey_run(struct core *core);
struct instant survey_deadline(const struct core *core);
