/* SPDX-License-Identifier: Apache-2.0 */
/* Sends weftctl's requests to the agent. When no answer comes, this module prints why, and what to
 * do next. */
#pragma once

#include <stddef.h>

#include "base/xalloc.h"
#include "cli/verb.h"
#include "doctor/doctor.h"
#include "proto/local.pb-c.h"
#include "weft/limits.h"

enum {
	CLIENT_SLOW_MS = 1000,     /* without an answer, before we say why we wait */
	CLIENT_SHOW_MS = 5000,     /* for a question */
	CLIENT_TRACE_MS = 20000,   /* for a trace, which is slow by nature */
	CLIENT_CHANGE_MS = 30000,  /* for a change, as for a CNI call */
	CLIENT_SURVEY_MS = 100000, /* for one of 10,000 nodes, behind another */
	CLIENT_ROTATE_MS = 300000, /* the agent gives up sooner, also with 10,000 peers */
};

/* The long lists that a status has only on request. */
enum { WITH_PEERS = 1 << 0, WITH_BLOCKS = 1 << 1, WITH_PODS = 1 << 2 };

/* A request that lives as long as the block around it: REQUEST(LEAVE, .leave = &leave). */
#define REQUEST(what, member)                                                                 \
	(&(Weft__Local__Request){ PROTOBUF_C_MESSAGE_INIT(&weft__local__request__descriptor), \
				  .version = WEFT_LOCAL_VERSION,                              \
				  .what_case = WEFT__LOCAL__REQUEST__WHAT_##what, member })

/* These return the agent's answer, for client_answer_freep. It has the part that was asked for.
 * They return NULL if there was no answer or the agent refused, and have then printed why. */
Weft__Local__Answer *client_ask(const struct call *call, const Weft__Local__Request *request,
				int total_ms);
Weft__Local__Answer *client_ask_status(const struct call *call, unsigned lists);
/* An ADD with the two descriptors of a namespace, or a DEL with NULL. */
Weft__Local__Answer *client_ask_cni(const struct call *call, Weft__Local__Cni *cni, const int *fds);
/* For a change whose answer has no content. Returns true if it was made. */
bool client_change(const struct call *call, const Weft__Local__Request *request);

/* Like client_ask_status(), but it prints nothing. *ret says how the attempt ended. */
Weft__Local__Answer *client_try_status(const struct call *call, unsigned lists, int total_ms,
				       struct doctor_agent *ret);

/* For a verb that only shows: asks the agent and prints the answer as text or JSON. */
enum exit_status client_show_status(const struct call *call, unsigned lists,
				    void (*print_text)(const Weft__Local__Status *status),
				    void (*print_json)(const Weft__Local__Status *status));

/* Asks the operator, after the verb has said what will happen. Without a terminal: no. */
bool client_agrees(const char *question);

void client_answer_freep(Weft__Local__Answer **answer);
