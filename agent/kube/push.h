/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Updates the agent: sends the changes since the last update, or a whole list if the agent has
 * another one, as after its restart. The agent may be down at any time. Nothing is lost then,
 * because its next answer says which lists it has. Waits for each answer, which takes about a
 * millisecond.
 *
 * The agent cannot dial us. So one more request stays open, which it answers when it has a call.
 */
#include "cni-shim/talk.h"
#include "kube/message.h"
#include "log/log.h"

enum { TELL_PATIENCE_MS = 1000, TELL_CALL_PATIENCE_MS = 4000 /* a ledger has megabytes */ };

/* These callbacks get the agent's requests for the API server. Arguments are valid only during the
 * call. */
struct tell_owner {
	void (*question)(void *arg, const Weft__Local__Question *question);
	void (*call)(void *arg, const Weft__Local__Call *call);
};

struct tell {
	const char *socket;
	struct log *log;
	const struct tell_owner *owner;
	void *arg;
	int wait_fd; /* when readable, call tell_fetch_call(); negative: none */
	enum tell_state {
		TELL_UNTRIED,
		TELL_ANSWERS,
		TELL_AWAY,   /* no answer */
		TELL_REFUSED /* it refused, or its answer cannot be read */
	} state;
	struct agent_view agent; /* its last answer */
};

struct tell_news {
	struct tell_list {
		struct items *items; /* sent items are marked here */
		uint64_t number;     /* 0: there is no list yet */
	} lists[KUBE_RESOURCES];
	struct message rest; /* the common part of all updates; findings go only into the first */
};

void tell_done(struct tell *tell);
/* Sends at least one request. */
void tell_agent(struct tell *tell, const struct tell_news *news);
/* Passes the agent's call to the owner, if there is one. */
void tell_fetch_call(struct tell *tell);
/* The answer is lost if the agent is away. */
void tell_called(struct tell *tell, Weft__Local__Called *called);
