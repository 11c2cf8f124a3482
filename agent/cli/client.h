/* SPDX-License-Identifier: Apache-2.0 */
/* Sends weftctl's requests to the agent. When no answer comes, this module prints why, and what to
 * do next. */
#pragma once

#include <stddef.h>

#include "base/xalloc.h"
#include "proto/local.pb-c.h"
#include "cli/verb.h"

enum {
	CLIENT_SLOW_MS = 1000,     /* without an answer, before we say why we wait */
	CLIENT_SHOW_MS = 5000,     /* for a question */
	CLIENT_TRACE_MS = 20000,   /* for a trace, which is slow by nature */
	CLIENT_CHANGE_MS = 30000,  /* for a change, as for a CNI call */
	CLIENT_SURVEY_MS = 100000, /* for one of 10,000 nodes, behind another */
	CLIENT_ROTATE_MS = 300000, /* the agent gives up sooner, also with 10,000 peers */
};

/* The agent's answer, for client_answer_freep. NULL: there was none, or the agent refused, and that
 * has been printed. */
Weft__Local__Answer *client_ask(const struct call *call, Weft__Local__Request *request,
				const int *fds, size_t n_fds, int total_ms);

/* The same for what `ask` wants to see; a non-NULL answer has its status. */
Weft__Local__Answer *client_ask_status(const struct call *call, Weft__Local__StatusAsk *ask);

/* The same, but it prints nothing. *ret_refused: this user may not ask, now or later. */
Weft__Local__Answer *client_try_status(const struct call *call, Weft__Local__StatusAsk *ask,
				       int total_ms, bool *ret_refused);

/* For a verb that only shows: asks the agent and prints the answer as text or JSON. */
enum exit_status client_show_status(const struct call *call, Weft__Local__StatusAsk *ask,
				    void (*print_text)(const Weft__Local__Status *status),
				    void (*print_json)(const Weft__Local__Status *status));

/* Asks the operator, after the verb has said what will happen. Without a terminal: no. */
bool client_agrees(const char *question);

void client_answer_freep(Weft__Local__Answer **answer);
