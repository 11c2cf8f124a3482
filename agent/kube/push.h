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

enum { PUSH_TIMEOUT_MS = 1000, PUSH_CALL_TIMEOUT_MS = 4000 /* a ledger has megabytes */ };

/* These callbacks get the agent's requests for the API server. Arguments are valid only during the
 * call. */
struct push_owner {
	void (*question)(void *arg, const Weft__Local__Question *question);
	void (*call)(void *arg, const Weft__Local__Call *call);
};

struct push {
	const char *socket;
	struct log *log;
	const struct push_owner *owner;
	void *arg;
	int wait_fd; /* when readable, call push_fetch_call(); negative: none */
	enum push_state {
		PUSH_UNTRIED,
		PUSH_ANSWERS,
		PUSH_AWAY,   /* no answer */
		PUSH_REFUSED /* it refused, or its answer cannot be read */
	} state;
	struct agent_info agent; /* its last answer */
	bool calls_only;         /* this is weft-etcd */
};

struct push_input {
	struct push_list {
		struct cache *items; /* sent items are marked here */
		uint64_t number;     /* 0: there is no list yet */
	} lists[KUBE_RESOURCES];
	struct message common; /* the common part of all updates; findings go only into the first */
};

void push_done(struct push *push);
/* Sends at least one request. */
void push_update(struct push *push, const struct push_input *news);
/* Passes the agent's call to the owner, if there is one. */
void push_fetch_call(struct push *push);
/* The answer is lost if the agent is away. */
void push_result(struct push *push, Weft__Local__Called *called);
