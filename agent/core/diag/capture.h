/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * This node's part in a trace (protocol.md 2.15): its kernel reports on one flow, for this agent or
 * for a member. There is one watch at a time. This node's own goes first, and one that yields goes
 * last. A member can make this node look, but never send. trace.c calls this.
 */
#include "core/api/event.h"
#include "core/member/conn.h"

enum {
	WATCH_MS = 15000, /* then it ends without a word; longer than any trace */
	WATCH_BURST = 32, /* for all members together */
	WATCH_PACE_S = 5, /* then one in this time */
};

struct watch {
	uint32_t serial; /* the number of the last ACTION_WATCH */
	bool wanted, begun, yields;
	struct uid asker;
	uint32_t number; /* the asker's */
	struct instant until;
	struct instant paced;
};

struct core;

void watch_send(struct core *core, struct link *link, const struct watch_message *message);

/* A member's watch runs here. */
bool watch_is_lent(const struct core *core);
void watch_begin_own(struct core *core, const struct watch_message *ask, bool send);
void watch_asked(struct core *core, struct link *link, const struct watch_message *ask);
void watch_stop(struct core *core, const struct uid *asker, uint32_t number);
/* Passes the kernel's news on to a member. Returns them if they are for this agent; else NULL. */
const struct watch_message *watch_report(struct core *core, const struct event *event);

void watch_run(struct core *core);
struct instant watch_deadline(const struct core *core);
