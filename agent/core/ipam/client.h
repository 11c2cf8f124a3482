/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Our commands to the ledger, one at a time: ATTACH, ACQUIRE at low water, RELEASE of surplus,
 * LEAVE. session.h says whether we may send one. This module chooses it and sends it to the acting
 * keeper until the view shows its effect: a reply alone confirms nothing.
 *
 *   NONE ---begin---> SAVING ---its seq is durable---> OUT ---+
 *    ^                  |  not stored                   |     | sent again: no reply, redirected,
 *    |                  |                               | <---+ busy ...
 *    +------------------+---- refused, or session lost -+
 *    +------------------------ the view shows it -------+
 */
#include "base/instant.h"
#include "core/api/message.h"

enum orders_state { ORDERS_NONE, ORDERS_SAVING, ORDERS_OUT, ORDERS_STATE_COUNT };

struct orders {
	enum orders_state state;
	struct command command;    /* in hand, unless NONE */
	struct instant send_at;    /* OUT: the next time */
	struct instant not_before; /* no new command before this */
	struct uid asked;          /* the keeper that the command went to last */
	struct uid redirect;       /* somebody other than the view's keeper was named */
	bool has_redirect;
};

struct core;
struct link;

void orders_init(struct orders *orders);
/* Begin a new command if one is due, or send the one in hand again. */
void orders_run(struct core *core);
struct instant orders_surplus_at(const struct core *core); /* when the next RELEASE is due */
/* The command in hand is durable: it may leave. */
void orders_saved(struct core *core);
/* The command in hand could not be stored and was never sent: the next one gets its number. */
void orders_not_saved(struct core *core);
/* Look whether the view shows the effect of the command in hand. */
void orders_settle(struct core *core);
/* Drop it, if there is one. */
void orders_end(struct core *core);
/* The same, and the next ATTACH does not wait out a refusal of that session. */
void orders_session_ended(struct core *core);
/* NULL, or why no keeper could receive a LEAVE now. */
const char *orders_leave_obstacle(struct core *core);
/* Replaces a LEAVE in hand with a later command without effect. Needs durable_may_begin(). */
void orders_overtake_leave(struct core *core);
void orders_reply(struct core *core, const struct uid *from, const struct reply *reply);
/* A link that was dialled for a command carries it at once: the keeper reclaims idle places. */
void orders_link_up(struct core *core, const struct link *link);
void orders_keeper_changed(struct core *core);
/* NULL while no command waits for a leader. */
const struct uid *orders_leader_to_reach(const struct core *core);
