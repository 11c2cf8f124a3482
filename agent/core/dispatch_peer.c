/* SPDX-License-Identifier: Apache-2.0 */
/* Gives each event of a link, and each message on it, to the module that it concerns. */
#include "core/private.h"

_Static_assert(METRIC_DISPLACED_CONNECTIONS - METRIC_FOREIGN_CONNECTIONS == LINK_FAULT_COUNT - 2,
	       "each fault has a counter, in the same order");

static void link_closed(struct core *core, struct link *link, const char *reason)
{
	if (link->state == LINK_UP)
		out_event(&core->node.out, TRACE_WARN, "link to %s lost (%s) -> dialling again",
			  link->name, reason);
	else if (link->state != LINK_DRAIN && link->dialled)
		out_trace(&core->node.out, TRACE_DEBUG, "%s: %s -> retrying later",
			  link_label(link, &core->node.out), reason);
	if (link->dialled)
		dial_ended(&core->member, link, reason);
	detector_link_closed(&core->member, link);
	leader_link_closed(core->node.leader, link->id);
	if (link->was_up)
		core->member.links.closed_at = core->node.out.now;
	core->node.out.counters[METRIC_CONNS_CLOSED] += link->was_up;
	links_remove(&core->member.links, link);
}

static void dispatch_message(struct core *core, struct link *link, const struct message *message)
{
	switch (message->type) {
	case MESSAGE_HELLO:
	case MESSAGE_BYE:
	case MESSAGE_HELPER:
		break;
	case MESSAGE_PING:
		gossip_ping(&core->member, link, &message->ping);
		feeds_ping(&core->replica, link, &message->ping);
		witness_ping(&core->leader, link, &message->ping);
		clock_ping(&core->ipam, link, &message->ping);
		repair_ping(&core->member, link, &message->ping);
		slices_repair_ping(&core->policy, link, &message->ping);
		break;
	case MESSAGE_DELTA:
		if (!guests_include(&core->member, link))
			gossip_delta(&core->member, link, &message->delta,
				     repair_is_bulk(&message->delta));
		repair_page(&core->member, link, &message->delta);
		break;
	case MESSAGE_TRIAL:
		paths_trial(&core->route, link, &message->trial);
		break;
	case MESSAGE_WATCH:
		trace_message(&core->diag, link, &message->watch);
		break;
	case MESSAGE_QUERY:
	case MESSAGE_QUERY_ANSWERS:
		query_message(&core->diag, link, message);
		break;
	case MESSAGE_DIGEST:
		repair_digest(&core->member, link, &message->digest);
		break;
	case MESSAGE_WANT_MEMBERS:
		repair_request(link, &message->want_members);
		break;
	case MESSAGE_SLICES:
		slices_receive(&core->policy, link, &message->slices);
		break;
	case MESSAGE_SLICE_DIGEST:
		slices_repair_digest(&core->policy, link, &message->digest);
		break;
	case MESSAGE_WANT_SLICES:
		slices_repair_request(&core->policy, link, &message->want_slices);
		break;
	case MESSAGE_FEED:
		if (feeds_receive(&core->replica, link, &message->feed))
			view_changed(core);
		break;
	case MESSAGE_COMMAND:
		commands_take(&core->leader, link, &message->command);
		break;
	case MESSAGE_REPLY:
		orders_reply(&core->ipam, &link->uid, &message->reply);
		handover_reply(&core->leader, link, &message->reply);
		break;
	}
}

static void hello_received(struct core *core, struct link *link, const struct hello *hello)
{
	if (!greet_check(&core->member, link, hello))
		return;
	trust_greeted(&core->replica, link, hello);
	take_greeted(&core->leader, hello);
	/* After a power cut most members get BYE(FULL) here, and send no PING. */
	witness_ping(&core->leader, link,
		     &(struct ping){ .ledger_version = hello->ledger_version });
	if (!greet_accept(&core->member, link, hello))
		return;
	feeds_link_up(&core->replica, link);
	gossip_link_up(&core->member, link);
	orders_link_up(&core->ipam, link);
}

static void message_received(struct core *core, struct link *link, const struct message *message)
{
	link->heard = core->node.out.now;
	core->node.out.counters[METRIC_MESSAGES_RECEIVED]++;
	if (link->state == LINK_DRAIN)
		return;
	if (message->type == MESSAGE_HELLO)
		hello_received(core, link, &message->hello);
	else if (message->type == MESSAGE_BYE)
		greet_bye(&core->member, link, &message->bye);
	else if (link->state != LINK_UP)
		link_bye(link, BYE_PROTOCOL, "a message before the greeting", &core->node.out);
	else
		dispatch_message(core, link, message);
}

void link_events_fold(struct core *core, const struct event *event)
{
	struct link *link = links_find(&core->member.links, event->link.link);

	if (event->type == EVENT_LINK_ACCEPTED) {
		(void)links_add(&core->member.links, event->link.link, false, &event->link.from,
				core->node.out.now);
		return;
	}
	if (!link)
		return;
	if (event->type == EVENT_LINK_CLOSED) {
		link->fault = link->fault ? link->fault : event->link.fault;
		if (link->fault)
			core->node.out.counters[METRIC_FOREIGN_CONNECTIONS + link->fault -
						LINK_FAULT_FOREIGN]++;
		core->node.out.counters[METRIC_CURVE_OPERATIONS_WASTED] +=
			event->link.curve_operations;
		link_closed(core, link, event->link.reason);
	} else if (event->type == EVENT_LINK_WRITABLE) {
		link->blocked_since = instant_never();
	} else if (event->type == EVENT_LINK_MESSAGE) {
		message_received(core, link, event->link.message);
		if (link->greeted) {
			detector_message(&core->member, link, event->link.message);
			session_checks_heard(&core->leader, link);
		}
	} else if (event->type == EVENT_LINK_CONNECTED && link->state == LINK_CONNECT) {
		link_move(link, LINK_HANDSHAKE, core->node.out.now);
	} else if (event->type == EVENT_LINK_SECURED && link->state == LINK_HANDSHAKE) {
		link->heard = core->node.out.now;
		if (keys_admit(&core->member, link, event->link.key_id))
			greet_secured(&core->member, link, &core->replica.trust.term_pk,
				      core->ipam.session.epoch);
	}
}
