/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Joins each TCP connection to another agent (io/os/tcp.h) with its codec (wire/peer/peer.h).
 * Received bytes become events, and the core's messages become bytes. The core knows a connection
 * only by its id.
 */
#include "daemon/conns.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/text.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "io/netlink/netlink.h"

enum { JOIN_DRAIN_MS = 5000 };

/* ---- the table */

static struct agent_conn *find_conn(const struct agent *agent, uint32_t id)
{
	for (size_t i = 0; i < self(agent)->n; i++)
		if (self(agent)->items[i]->id == id)
			return self(agent)->items[i];
	return NULL;
}

/* Any host can connect often enough to wrap the counter, so skip ids that are still in use. */
static uint32_t unused_accepted_id(struct agent *agent)
{
	uint32_t id;

	do
		id = CONN_ACCEPTED_BIT | ++self(agent)->next_conn;
	while (find_conn(agent, id));
	return id;
}

static struct agent_conn *add_conn(struct agent *agent, uint32_t id, const struct endpoint *remote)
{
	struct agent_conn *conn = xcalloc(1, sizeof(*conn));
	struct handshake_settings settings = {
		.dialled = !(id & CONN_ACCEPTED_BIT),
		.keyring = &agent->keyring,
		.identity = &agent->identity,
	};

	assert(!find_conn(agent, id));
	conn->id = id;
	conn->remote = *remote;
	randombytes_buf(&settings.random, sizeof(settings.random));
	wire_conn_init(&conn->wire, &settings);
	sodium_memzero(&settings, sizeof(settings));
	*VEC_PUSH(self(agent)->items, self(agent)->n, self(agent)->cap) = conn;
	return conn;
}

static void drop_conn(struct agent *agent, struct agent_conn *conn)
{
	size_t i = 0;

	while (self(agent)->items[i] != conn)
		i++;
	VEC_REMOVE(self(agent)->items, self(agent)->n, i);
	wire_conn_done(&conn->wire);
	free(conn->join.data);
	free(conn);
}

void agent_conns_open(struct agent *agent)
{
	*agent_conns_slot(agent) = arena_alloc(&agent->parts, sizeof(*self(agent)));
	self(agent)->frame = xmalloc(WIRE_ENCODED_MAX);
}

size_t agent_conns_count(const struct agent *agent)
{
	return self(agent)->n;
}

void agent_conns_free(struct agent *agent)
{
	if (!self(agent))
		return;
	while (self(agent)->n > 0)
		drop_conn(agent, self(agent)->items[0]);
	free(self(agent)->items);
	free(self(agent)->frame);
}

/* ---- what happens to connections */

static void conn_event(struct agent *agent, const struct agent_conn *conn, enum event_type type)
{
	struct event event = { .type = type };

	event.conn.conn = conn->id;
	event.conn.from = conn->remote;
	event.conn.key_id = conn->wire.key_id;
	if (type == EVENT_CONN_SECURED)
		event.conn.local = tcp_local_ip(conn->tcp);
	agent_event(agent, &event);
}

static void on_accepted(void *arg, struct tcp_conn *tcp, const struct endpoint *from)
{
	struct agent *agent = arg;
	struct agent_conn *conn;

	if (agent->keyring.ids.n == 0) {
		tcp_hangup(tcp, 0, "this node has no secret yet");
		return;
	}
	/* The firewall of a node with an IPv4 underlay may have no rules for IPv6. */
	if (from->ip_len == 16 && agent->underlay.ip.len == 4) {
		tcp_hangup(tcp, 0, "this node's underlay is IPv4");
		return;
	}
	conn = add_conn(agent, unused_accepted_id(agent), from);
	conn->tcp = tcp;
	tcp_set_user(tcp, conn);
	tcp_send(tcp, wire_conn_output(&conn->wire));
	conn_event(agent, conn, EVENT_CONN_ACCEPTED);
}

static void on_connected(void *arg, struct tcp_conn *tcp)
{
	struct agent *agent = arg;
	struct agent_conn *conn = tcp_user(tcp);

	tcp_send(tcp, wire_conn_output(&conn->wire));
	conn_event(agent, conn, EVENT_CONN_CONNECTED);
}

static void on_message(struct agent *agent, struct agent_conn *conn, const struct message *message)
{
	struct event event = { .type = EVENT_CONN_MESSAGE };

	if (message->type == MESSAGE_HELLO)
		tcp_identified(conn->tcp);
	if (message->type == MESSAGE_QUERY)
		agent_cni_refresh(agent, 100); /* rate-limited: a peer may flood us with queries */
	event.conn.conn = conn->id;
	event.conn.message = message;
	agent_event(agent, &event);
}

static void log_closing(struct agent *agent, const struct agent_conn *conn, const char *why)
{
	char from[TEXT_ENDPOINT_MAX];

	text_endpoint(from, conn->remote.ip, conn->remote.ip_len, conn->remote.port);
	log_limited(agent->log, LOG_OUTSIDER, LOG_PEER, "%s: %s -> connection closed", from, why);
}

/* The loop continues even if a message has closed the connection, because only the next call of
 * wire_conn_next() frees that message. */
static void receive_messages(struct agent *agent, struct agent_conn *conn)
{
	struct message message;

	for (;;) {
		enum wire_conn_result result = wire_conn_next(&conn->wire, &message);

		tcp_send(conn->tcp, wire_conn_output(&conn->wire));
		if (conn->wire.handshake.trusted)
			tcp_trust(conn->tcp);
		switch (result) {
		case WIRE_CONN_MORE:
			return;
		case WIRE_CONN_SECURED:
			conn_event(agent, conn, EVENT_CONN_SECURED);
			break;
		case WIRE_CONN_MESSAGE:
			on_message(agent, conn, &message);
			break;
		case WIRE_CONN_BROKEN:
			log_closing(agent, conn, conn->wire.err.text);
			tcp_hangup(conn->tcp, 0, conn->wire.err.text);
			return;
		}
	}
}

static bool begins_join(const struct agent_conn *conn, struct bytes bytes)
{
	return (conn->id & CONN_ACCEPTED_BIT) && conn->wire.state == WIRE_HANDSHAKE &&
	       !conn->wire.handshake.agreed && conn->wire.in_len == 0 && join_begins_request(bytes);
}

/* To the core this is a handshake that never ends, so its timeout and the backlog apply. */
static void receive_join(struct agent *agent, struct agent_conn *conn, struct bytes bytes)
{
	struct writer answer = writer_to(self(agent)->frame, WIRE_ENCODED_MAX);
	const char *outcome;

	if (!conn->join.data)
		conn->join = writer_to(xmalloc(JOIN_REQUEST_LEN), JOIN_REQUEST_LEN);
	writer_put(&conn->join, bytes.data, MIN(bytes.len, JOIN_REQUEST_LEN - conn->join.len));
	if (conn->join.len < JOIN_REQUEST_LEN)
		return;
	outcome = agent_join_answer(agent, conn->wire.handshake.preambles[1],
				    writer_bytes(&conn->join), &conn->remote, &answer);
	log_closing(agent, conn, outcome);
	tcp_send(conn->tcp, writer_bytes(&answer));
	tcp_hangup(conn->tcp, answer.len ? JOIN_DRAIN_MS : 0, outcome);
}

static void on_received(void *arg, struct tcp_conn *tcp, struct bytes bytes)
{
	struct agent *agent = arg;
	struct agent_conn *conn = tcp_user(tcp);

	if (conn->join.data || begins_join(conn, bytes)) {
		receive_join(agent, conn, bytes);
		return;
	}
	while (bytes.len > 0 && tcp_is_open(tcp)) {
		size_t taken = wire_conn_feed(&conn->wire, bytes);

		bytes.data += taken;
		bytes.len -= taken;
		receive_messages(agent, conn);
	}
}

static void on_writable(void *arg, struct tcp_conn *tcp)
{
	conn_event(arg, tcp_user(tcp), EVENT_CONN_WRITABLE);
}

static void on_closed(void *arg, struct tcp_conn *tcp, const char *reason)
{
	struct agent *agent = arg;
	struct agent_conn *conn = tcp_user(tcp);
	struct event event = { .type = EVENT_CONN_CLOSED };

	if (!conn)
		return;
	event.conn.conn = conn->id;
	event.conn.reason = reason;
	event.conn.fault = conn->displaced ? CONN_FAULT_DISPLACED : wire_conn_fault(&conn->wire);
	event.conn.curve_operations = conn->wire.handshake.noise.curve_operations;
	drop_conn(agent, conn);
	agent_event(agent, &event);
}

static void on_displaced(void *arg, struct tcp_conn *tcp)
{
	struct agent_conn *conn = tcp_user(tcp);

	conn->displaced = true;
	log_closing(arg, conn, "too many unidentified connections");
}

const struct tcp_owner agent_tcp_owner = {
	.accepted = on_accepted,
	.connected = on_connected,
	.received = on_received,
	.writable = on_writable,
	.closed = on_closed,
	.displaced = on_displaced,
};

/* ---- what the core asks for */

void agent_dial(struct agent *agent, uint32_t id, const struct endpoint *to)
{
	struct agent_conn *conn = add_conn(agent, id, to);

	conn->tcp = tcp_dial(&agent->tcp, to, conn);
}

void agent_send(struct agent *agent, uint32_t id, const struct message *message)
{
	struct agent_conn *conn = find_conn(agent, id);
	size_t len;

	if (!conn || !tcp_is_open(conn->tcp))
		return; /* The core gets EVENT_CONN_CLOSED next. */
	len = wire_conn_encode(&conn->wire, message, self(agent)->frame, WIRE_ENCODED_MAX);
	tcp_send(conn->tcp, (struct bytes){ .data = self(agent)->frame, .len = len });
}

void agent_hangup(struct agent *agent, uint32_t id, uint32_t drain_ms, const char *reason)
{
	struct agent_conn *conn = find_conn(agent, id);

	if (!conn)
		return;
	wire_conn_drop_input(&conn->wire);
	tcp_hangup(conn->tcp, drain_ms, reason);
}
