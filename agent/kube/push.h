/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Keeps the agent's copy of the Kubernetes objects in sync with weft-kube's. Normally only changes
 * are sent. Each complete list of a resource type has a random ID, and every reply from the agent
 * says which lists it has. If it lacks the current one, for example after a restart, the whole list
 * is sent again. Each update blocks until the reply arrives, which takes about a millisecond.
 *
 * The agent cannot connect to us, so we keep another request open as a long poll. The agent answers
 * it when it has a call.
 */
#include "cni-shim/talk.h"
#include "kube/message.h"
#include "log/log.h"

/* How long to wait for the agent. Ledger and lease calls get a longer timeout than ordinary
 * updates, because they may carry a ledger of several megabytes. */
enum { PUSH_TIMEOUT_MS = 1000, PUSH_CALL_TIMEOUT_MS = 4000 };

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
	/* The socket of the long poll, or a negative value if there is none. Call push_fetch_call()
	 * when it becomes readable. */
	int wait_fd;
	enum push_state {
		PUSH_UNTRIED,
		PUSH_ANSWERS,
		PUSH_AWAY,   /* the agent does not reply */
		PUSH_REFUSED /* the agent rejected the update, or its reply was invalid */
	} state;
	struct agent_info agent; /* the agent's last answer */
	bool calls_only;         /* set in weft-etcd, which sends no Kubernetes objects */
};

struct push_input {
	struct push_list {
		struct cache *items; /* the objects; push_update() marks those it has sent */
		uint64_t number;     /* the list's ID, or 0 if it has not been fetched yet */
	} lists[KUBE_RESOURCES];
	/* The fields to include in every message. The results of token reviews and Node lookups
	 * (`findings`) are sent only once. */
	struct message common;
};

void push_done(struct push *push);
/* Sends all pending changes. Even if there are none, it sends one message to get the agent's
 * state. */
void push_update(struct push *push, const struct push_input *news);
/* If the agent has answered the long poll with a call, passes it to owner->call(). */
void push_fetch_call(struct push *push);
/* Sends the agent the result of its request to read or write the ledger or the leader's lease. The
 * result is lost if the agent is not running. */
void push_result(struct push *push, Weft__Local__Called *called);
