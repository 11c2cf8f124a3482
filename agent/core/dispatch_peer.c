/* SPDX-License-Identifier: Apache-2.0 */
/* Dispatches connection events and messages from peers to the modules that handle them. */
#include "core/private.h"

_Static_assert(METRIC_DISPLACED_CONNECTIONS - METRIC_FOREIGN_CONNECTIONS == CONN_FAULT_COUNT - 2,
	       "each fault has a counter, in the same order");

/* Counts how often connections to the same peer are established and then fall silent. This reveals
 * faults that path probes miss. For example, if a second NIC has the peer's MAC address, the switch
 * delivers to whichever of them sent last, so the fault disappears whenever the peer transmits.
 * We may still hear such a peer, and only our probes show that it does not hear us. */
static void count_flap(struct core *core, const struct conn *conn)
{
	const struct path_verdict *path = verdict_find(&core->route, &conn->uid);
	struct conn_flaps *flaps = &core->member.conns.flaps;
	struct instant now = core->node.out.now;
	int64_t pause_ms = instant_diff_ms(now, flaps->at);
	bool is_silent = instant_diff_ms(now, conn->heard) >= 3 * CONN_PING_MS ||
			 (path && path->state == PATH_SILENT && conn->state == CONN_UP);

	if (!conn->was_up || !is_silent)
		return;
	if (pause_ms > CONN_FLAP_MS)
		*flaps = (struct conn_flaps){ 1, conn->uid, now };
	else if (uid_eq(&flaps->peer, &conn->uid) && pause_ms >= 3 * CONN_PING_MS)
		*flaps = (struct conn_flaps){ flaps->n + 1, conn->uid, now };
}

static void conn_closed(struct core *core, struct conn *conn, const char *reason)
{
	if (conn->state == CONN_UP)
		out_log(&core->node.out, TRACE_WARN, "connection to %s lost (%s) -> dialling again",
			conn->name, reason);
	else if (conn->state != CONN_DRAIN && conn->dialled)
		out_log(&core->node.out, TRACE_DEBUG, "%s: %s -> retrying later",
			conn_label(conn, &core->node.out), reason);
	if (conn->fault == CONN_FAULT_WRONG_KEY)
		core->member.conns.wrong_key =
			(struct wrong_key){ endpoint_ip(&conn->remote), core->node.out.now };
	if (conn->dialled_for)
		dial_back_end(&core->member, conn, false);
	if (conn->dialled && !conn->proxied)
		dial_ended(&core->member, conn, reason);
	failure_detector_conn_closed(&core->member, conn);
	ledger_writer_conn_closed(core->node.writer, conn->id);
	count_flap(core, conn);
	if (conn->was_up)
		core->member.conns.closed_at = core->node.out.now;
	core->node.out.counters[METRIC_CONNS_CLOSED] += conn->was_up;
	conns_remove(&core->member.conns, conn);
}

static void dispatch_message(struct core *core, struct conn *conn, const struct message *message)
{
	switch (message->type) {
	case MESSAGE_HELLO:
	case MESSAGE_BYE:
		break;
	case MESSAGE_HELPER:
		direction_test_indirect_reply(&core->route, conn, &message->helper);
		break;
	case MESSAGE_STREAM:
		proxy_pass(&core->member, conn, &message->stream);
		break;
	case MESSAGE_PING:
		gossip_ping(&core->member, conn, &message->ping);
		sync_ping(&core->replica, conn, &message->ping);
		catch_up_ping(&core->leader, conn, &message->ping);
		records_sync_ping(&core->member, conn, &message->ping);
		slices_ping(&core->policy, conn, &message->ping);
		break;
	case MESSAGE_DELTA:
		if (!unjoined_include(&core->member, conn))
			gossip_delta(&core->member, conn, &message->delta);
		records_sync_page(&core->member, conn, &message->delta);
		break;
	case MESSAGE_DIRECTION_TEST:
		direction_test_received(&core->route, conn, &message->direction_test);
		break;
	case MESSAGE_CAPTURE:
		trace_message(&core->diag, conn, &message->capture);
		break;
	case MESSAGE_QUERY:
	case MESSAGE_QUERY_ANSWERS:
		query_message(&core->diag, conn, message);
		break;
	case MESSAGE_DIGEST:
		records_sync_digest(&core->member, conn, &message->digest);
		break;
	case MESSAGE_WANT_MEMBERS:
		records_sync_request(conn, &message->want_members);
		break;
	case MESSAGE_SLICES:
		slices_receive(&core->policy, conn, &message->slices);
		break;
	case MESSAGE_SLICE_DIGEST:
		slices_sync_digest(&core->policy, conn, &message->digest);
		break;
	case MESSAGE_WANT_SLICES:
		slices_sync_request(conn, &message->want_slices);
		break;
	case MESSAGE_FEED:
		if (sync_receive(&core->replica, conn, &message->feed))
			dispatch_ledger_changed(core);
		break;
	case MESSAGE_COMMAND:
		commands_receive(&core->leader, conn, &message->command);
		break;
	case MESSAGE_REPLY:
		client_reply(&core->ipam, &conn->uid, &message->reply);
		admin_reply(&core->leader, &conn->uid, &message->reply);
		transfer_reply(&core->leader, conn, &message->reply);
		break;
	}
}

static void hello_received(struct core *core, struct conn *conn, const struct hello *hello)
{
	if (!hello_check(&core->member, conn, hello))
		return;
	trust_greeted(&core->replica, conn, hello);
	/* A leader that is starting must find out whether any peer has a newer ledger, or it could
	 * grant blocks that are already in use. Take the version from the peer's HELLO instead of
	 * waiting for its first PING: after a power cut so many nodes connect at once that most are
	 * rejected before they can send one. */
	catch_up_ping(&core->leader, conn,
		      &(struct ping){ .ledger_version = hello->ledger_version });
	if (!hello_accept(&core->member, conn, hello))
		return;
	sync_conn_up(&core->replica, conn);
	gossip_conn_up(&core->member, conn);
	client_conn_up(&core->ipam, conn);
}

static void message_received(struct core *core, struct conn *conn, const struct message *message)
{
	conn->heard = core->node.out.now;
	core->node.out.counters[METRIC_MESSAGES_RECEIVED]++;
	if (conn->state == CONN_DRAIN)
		return;
	if (message->type == MESSAGE_HELLO)
		hello_received(core, conn, &message->hello);
	else if (message->type == MESSAGE_BYE)
		hello_bye(&core->member, conn, &message->bye);
	else if (conn->state != CONN_UP)
		conn_bye(conn, BYE_PROTOCOL, "a message arrived before the greeting",
			 &core->node.out);
	else
		dispatch_message(core, conn, message);
}

void dispatch_peer_event(struct core *core, const struct event *event)
{
	struct conn *conn = conns_find(&core->member.conns, event->conn.conn);

	if (event->type == EVENT_CONN_ACCEPTED) {
		conn = conns_add(&core->member.conns, event->conn.conn, false, &event->conn.from,
				 core->node.out.now);
		conn->proxied = event->conn.proxied;
		return;
	}
	if (!conn)
		return;
	if (event->type == EVENT_CONN_CLOSED) {
		conn->fault = conn->fault ? conn->fault : event->conn.fault;
		if (conn->fault)
			core->node.out.counters[METRIC_FOREIGN_CONNECTIONS + (int)conn->fault -
						CONN_FAULT_FOREIGN]++;
		core->node.out.counters[METRIC_CURVE_OPERATIONS_WASTED] +=
			event->conn.curve_operations;
		conn_closed(core, conn, event->conn.reason);
	} else if (event->type == EVENT_CONN_WRITABLE) {
		conn->blocked_since = instant_never();
	} else if (event->type == EVENT_CONN_MESSAGE) {
		if (conn->standing == STANDING_STRANGER &&
		    !strangers_may_exchange(event->conn.message->type))
			return;
		message_received(core, conn, event->conn.message);
		relay_heard(&core->route, conn);
		lan_heard(&core->route, conn, event->conn.message);
		if (conn->greeted && !conn->is_copy)
			failure_detector_message(&core->member, conn, event->conn.message);
	} else if (event->type == EVENT_CONN_CONNECTED && conn->state == CONN_CONNECT) {
		conns_note_connected(&core->member.conns, conn, core->node.out.now);
		conn_move(conn, CONN_HANDSHAKE, core->node.out.now);
		if (conn->dialled_for)
			dial_back_end(&core->member, conn, true);
	} else if (event->type == EVENT_CONN_SECURED && conn->state == CONN_HANDSHAKE) {
		conn->heard = core->node.out.now;
		conn->local = event->conn.local;
		if (keys_admit(&core->member, conn, event->conn.key_id))
			hello_secured(&core->member, conn, &core->replica.trust.term_pk);
	}
}
