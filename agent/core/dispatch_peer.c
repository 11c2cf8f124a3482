/* SPDX-License-Identifier: Apache-2.0 */
#include "core/dispatch_peer.h"

#include "core/diag/query.h"
#include "core/diag/trace.h"
#include "core/dispatch_ledger.h"
#include "core/leader/commands.h"
#include "core/member/hello.h"
#include "core/member/unjoined.h"
#include "core/node/node.h"
#include "core/policy/endpoints.h"

_Static_assert(METRIC_DISPLACED_CONNECTIONS - METRIC_FOREIGN_CONNECTIONS == LINK_FAULT_COUNT - 2,
	       "each fault has a counter, in the same order");

static void link_closed(struct core *core, struct link *link, const char *reason)
{
	if (link->state == LINK_UP)
		out_event(&core->out, TRACE_WARN, "link to %s lost (%s) -> dialling again",
			  link->name, reason);
	else if (link->state != LINK_DRAIN && link->dialled)
		out_trace(&core->out, TRACE_DEBUG, "%s: %s -> retrying later",
			  link_label(link, &core->out), reason);
	if (link->dialled)
		dial_ended(core, link, reason);
	detector_link_closed(core, link);
	keeper_link_closed(core->keeper, link->id);
	if (link->was_up)
		core->links.closed_at = core->out.now;
	core->out.counters[METRIC_CONNS_CLOSED] += link->was_up;
	links_remove(&core->links, link);
}

static void dispatch_message(struct core *core, struct link *link, const struct message *message)
{
	switch (message->type) {
	case MESSAGE_HELLO:
	case MESSAGE_BYE:
	case MESSAGE_HELPER:
		break;
	case MESSAGE_PING:
		gossip_ping(core, link, &message->ping);
		feeds_ping(core, link, &message->ping);
		witness_ping(core, link, &message->ping);
		clock_ping(core, link, &message->ping);
		repair_ping(core, link, &message->ping);
		sheets_repair_ping(core, link, &message->ping);
		break;
	case MESSAGE_DELTA:
		if (!guests_include(core, link))
			gossip_delta(core, link, &message->delta, repair_is_bulk(&message->delta));
		repair_page(core, link, &message->delta);
		break;
	case MESSAGE_TRIAL:
		paths_trial(core, link, &message->trial);
		break;
	case MESSAGE_WATCH:
		trace_message(core, link, &message->watch);
		break;
	case MESSAGE_SURVEY:
	case MESSAGE_SURVEY_ANSWERS:
		survey_message(core, link, message);
		break;
	case MESSAGE_DIGEST:
		repair_digest(core, link, &message->digest);
		break;
	case MESSAGE_WANT_MEMBERS:
		repair_request(link, &message->want_members);
		break;
	case MESSAGE_SHEETS:
		sheets_receive(core, link, &message->sheets);
		break;
	case MESSAGE_SHEET_DIGEST:
		sheets_repair_digest(core, link, &message->digest);
		break;
	case MESSAGE_WANT_SHEETS:
		sheets_repair_request(core, link, &message->want_sheets);
		break;
	case MESSAGE_FEED:
		if (feeds_receive(core, link, &message->feed))
			view_changed(core);
		break;
	case MESSAGE_COMMAND:
		commands_take(core, link, &message->command);
		break;
	case MESSAGE_REPLY:
		orders_reply(core, &link->uid, &message->reply);
		handover_reply(core, link, &message->reply);
		break;
	}
}

static void hello_received(struct core *core, struct link *link, const struct hello *hello)
{
	if (!greet_check(core, link, hello))
		return;
	trust_greeted(core, link, hello);
	take_greeted(core, hello);
	/* After a power cut most members get BYE(FULL) here, and send no PING. */
	witness_ping(core, link, &(struct ping){ .ledger_version = hello->ledger_version });
	if (!greet_accept(core, link, hello))
		return;
	feeds_link_up(core, link);
	gossip_link_up(core, link);
	orders_link_up(core, link);
}

static void message_received(struct core *core, struct link *link, const struct message *message)
{
	link->heard = core->out.now;
	core->out.counters[METRIC_MESSAGES_RECEIVED]++;
	if (link->state == LINK_DRAIN)
		return;
	if (message->type == MESSAGE_HELLO)
		hello_received(core, link, &message->hello);
	else if (message->type == MESSAGE_BYE)
		greet_bye(core, link, &message->bye);
	else if (link->state != LINK_UP)
		link_bye(link, BYE_PROTOCOL, "a message before the greeting", &core->out);
	else
		dispatch_message(core, link, message);
}

void link_events_fold(struct core *core, const struct event *event)
{
	struct link *link = links_find(&core->links, event->link.link);

	if (event->type == EVENT_LINK_ACCEPTED) {
		(void)links_add(&core->links, event->link.link, false, &event->link.from,
				core->out.now);
		return;
	}
	if (!link)
		return;
	if (event->type == EVENT_LINK_CLOSED) {
		link->fault = link->fault ? link->fault : event->link.fault;
		if (link->fault)
			core->out.counters[METRIC_FOREIGN_CONNECTIONS + link->fault -
					   LINK_FAULT_FOREIGN]++;
		core->out.counters[METRIC_CURVE_OPERATIONS_WASTED] += event->link.curve_operations;
		link_closed(core, link, event->link.reason);
	} else if (event->type == EVENT_LINK_WRITABLE) {
		link->blocked_since = instant_never();
	} else if (event->type == EVENT_LINK_MESSAGE) {
		message_received(core, link, event->link.message);
		if (link->greeted) {
			detector_message(core, link, event->link.message);
			inquiries_heard(core, link);
		}
	} else if (event->type == EVENT_LINK_CONNECTED && link->state == LINK_CONNECT) {
		link_move(link, LINK_HANDSHAKE, core->out.now);
	} else if (event->type == EVENT_LINK_SECURED && link->state == LINK_HANDSHAKE) {
		link->heard = core->out.now;
		if (keys_admit(core, link, event->link.key_id))
			greet_secured(core, link, &core->trust.term_pk, core->session.epoch);
	}
}
