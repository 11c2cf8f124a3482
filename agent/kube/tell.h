/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Updates the agent: sends the changes since the last update, or the whole list if the agent has
 * another one, as after its restart. The agent may be down at any time. Nothing is lost then,
 * because its next answer says which list it has. Waits for each answer, which takes about a
 * millisecond.
 */
#include "cni-shim/talk.h"
#include "kube/message.h"
#include "log/log.h"

enum { TELL_PATIENCE_MS = 1000 };

struct tell {
	const char *socket;
	struct log *log;
	enum tell_state {
		TELL_UNTRIED,
		TELL_ANSWERS,
		TELL_AWAY,   /* no answer */
		TELL_REFUSED /* it refused, or its answer cannot be read */
	} state;
	struct agent_view agent; /* its last answer */
};

struct tell_news {
	struct nodes *nodes;                  /* marks which the agent knows */
	uint64_t list;                        /* of which they are; 0: there is none */
	const struct kube_founding *founding; /* NULL: not known */
	struct bytes secret;                  /* the key file; empty: not known */
	const char *trouble;                  /* or "" */
};

/* Both are borrowed for good. */
void tell_init(struct tell *tell, const char *socket, struct log *log);
/* Sends at least one request. */
void tell_agent(struct tell *tell, const struct tell_news *news);
/* The agent answers, and has our latest list. */
bool tell_is_up_to_date(const struct tell *tell, const struct tell_news *news);
