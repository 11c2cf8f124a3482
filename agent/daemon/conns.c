/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Joins each TCP connection to another agent (io/os/tcp.h) with its codec (wire/peer/framing.h).
 * Received bytes become events, and the core's messages become bytes. The core knows a connection
 * only by its id.
 */
#include "daemon/conns.h"

#include <assert.h>
#include <stdlib.h>

#include "base/text.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "io/netlink/host.h"

/* ---- the table */

static struct agent_conn *find_conn(const struct agent *agent, uint32_t id)
{
	for (size_t i = 0; i < agent->conns->n_links; i++)
		if (agent->conns->links[i]->id == id)
			return agent->conns->links[i];
	return NULL;
}

/* Any host can connect often enough to wrap the counter, so skip ids that are still in use. */
static uint32_t unused_accepted_id(struct agent *agent)
{
	uint32_t id;

	do
		id = CONN_ACCEPTED_BIT | ++agent->conns->next_conn;
	while (find_conn(agent, id));
	return id;
}

static struct agent_conn *add_conn(struct agent *agent, uint32_t id, const struct endpoint *remote)
{
	struct agent_conn *link = xcalloc(1, sizeof(*link));
	struct handshake_settings settings = {
		.dialled = !(id & CONN_ACCEPTED_BIT),
		.keyring = &agent->keyring,
		.identity = &agent->identity,
	};

	assert(!find_conn(agent, id));
	link->id = id;
	link->remote = *remote;
	randombytes_buf(&settings.random, sizeof(settings.random));
	wire_conn_init(&link->wire, &settings);
	sodium_memzero(&settings, sizeof(settings));
	*VEC_PUSH(agent->conns->links, agent->conns->n_links, agent->conns->cap_conns) = link;
	return link;
}

static void drop_conn(struct agent *agent, struct agent_conn *link)
{
	size_t i = 0;

	while (agent->conns->links[i] != link)
		i++;
	VEC_REMOVE(agent->conns->links, agent->conns->n_links, i);
	wire_conn_done(&link->wire);
	free(link);
}

void agent_conns_open(struct agent *agent)
{
	agent->conns = arena_alloc(&agent->parts, sizeof(*agent->conns));
	agent->conns->frame = xmalloc(WIRE_ENCODED_MAX);
}

size_t agent_conns_count(const struct agent *agent)
{
	return agent->conns->n_links;
}

void agent_conns_free(struct agent *agent)
{
	if (!agent->conns)
		return;
	while (agent->conns->n_links > 0)
		drop_conn(agent, agent->conns->links[0]);
	free(agent->conns->links);
	free(agent->conns->frame);
}

/* ---- what happens to connections */

static void conn_event(struct agent *agent, const struct agent_conn *link, enum event_type type)
{
	struct event event = { .type = type };

	event.conn.conn = link->id;
	event.conn.from = link->remote;
	event.conn.key_id = link->wire.key_id;
	agent_event(agent, &event);
}

static void on_accepted(void *arg, struct tcp_conn *conn, const struct endpoint *from)
{
	struct agent *agent = arg;
	struct agent_conn *link;

	if (agent->keyring.ids.n == 0) {
		tcp_hangup(conn, 0, "this node has no secret yet");
		return;
	}
	/* The firewall of a node with an IPv4 underlay may have no rules for IPv6. */
	if (from->ip_len == 16 && agent->underlay.ip.len == 4) {
		tcp_hangup(conn, 0, "this node's underlay is IPv4");
		return;
	}
	link = add_conn(agent, unused_accepted_id(agent), from);
	link->conn = conn;
	tcp_set_user(conn, link);
	tcp_send(conn, wire_conn_output(&link->wire));
	conn_event(agent, link, EVENT_CONN_ACCEPTED);
}

static void on_connected(void *arg, struct tcp_conn *conn)
{
	struct agent *agent = arg;
	struct agent_conn *link = tcp_user(conn);

	tcp_send(conn, wire_conn_output(&link->wire));
	conn_event(agent, link, EVENT_CONN_CONNECTED);
}

static void on_message(struct agent *agent, struct agent_conn *link, const struct message *message)
{
	struct event event = { .type = EVENT_CONN_MESSAGE };

	if (message->type == MESSAGE_HELLO)
		tcp_greeted(link->conn);
	if (message->type == MESSAGE_QUERY)
		agent_cni_refresh(agent, 100); /* rate-limited: a peer may flood us with queries */
	event.conn.conn = link->id;
	event.conn.message = message;
	agent_event(agent, &event);
}

static void log_closing(struct agent *agent, const struct agent_conn *link, const char *why)
{
	char from[TEXT_ENDPOINT_MAX];

	text_endpoint(from, link->remote.ip, link->remote.ip_len, link->remote.port);
	log_limited(agent->log, LOG_OUTSIDER, LOG_PEER, "%s: %s -> connection closed", from, why);
}

/* The loop continues even if a message has closed the connection, because only the next call of
 * wire_conn_next() frees that message. */
static void take_messages(struct agent *agent, struct agent_conn *link)
{
	struct message message;

	for (;;) {
		enum wire_conn_result result = wire_conn_next(&link->wire, &message);

		tcp_send(link->conn, wire_conn_output(&link->wire));
		if (link->wire.handshake.trusted)
			tcp_trust(link->conn);
		switch (result) {
		case WIRE_CONN_MORE:
			return;
		case WIRE_CONN_SECURED:
			conn_event(agent, link, EVENT_CONN_SECURED);
			break;
		case WIRE_CONN_MESSAGE:
			on_message(agent, link, &message);
			break;
		case WIRE_CONN_BROKEN:
			log_closing(agent, link, link->wire.err.text);
			tcp_hangup(link->conn, 0, link->wire.err.text);
			return;
		}
	}
}

static void on_received(void *arg, struct tcp_conn *conn, struct bytes bytes)
{
	struct agent *agent = arg;
	struct agent_conn *link = tcp_user(conn);

	while (bytes.len > 0 && tcp_is_open(conn)) {
		size_t taken = wire_conn_feed(&link->wire, bytes);

		bytes.data += taken;
		bytes.len -= taken;
		take_messages(agent, link);
	}
}

static void on_writable(void *arg, struct tcp_conn *conn)
{
	conn_event(arg, tcp_user(conn), EVENT_CONN_WRITABLE);
}

static void on_closed(void *arg, struct tcp_conn *conn, const char *reason)
{
	struct agent *agent = arg;
	struct agent_conn *link = tcp_user(conn);
	struct event event = { .type = EVENT_CONN_CLOSED };

	if (!link)
		return;
	event.conn.conn = link->id;
	event.conn.reason = reason;
	event.conn.fault = link->displaced ? CONN_FAULT_DISPLACED : wire_conn_fault(&link->wire);
	event.conn.curve_operations = link->wire.handshake.noise.curve_operations;
	drop_conn(agent, link);
	agent_event(agent, &event);
}

static void on_displaced(void *arg, struct tcp_conn *conn)
{
	struct agent_conn *link = tcp_user(conn);

	link->displaced = true;
	log_closing(arg, link, "too many unidentified connections");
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
	struct agent_conn *link = add_conn(agent, id, to);

	link->conn = tcp_dial(&agent->tcp, to, link);
}

void agent_send(struct agent *agent, uint32_t id, const struct message *message)
{
	struct agent_conn *link = find_conn(agent, id);
	size_t len;

	if (!link || !tcp_is_open(link->conn))
		return; /* The core gets EVENT_CONN_CLOSED next. */
	len = wire_conn_encode(&link->wire, message, agent->conns->frame, WIRE_ENCODED_MAX);
	tcp_send(link->conn, (struct bytes){ .data = agent->conns->frame, .len = len });
}

void agent_hangup(struct agent *agent, uint32_t id, uint32_t drain_ms, const char *reason)
{
	struct agent_conn *link = find_conn(agent, id);

	if (!link)
		return;
	wire_conn_drop_input(&link->wire);
	tcp_hangup(link->conn, drain_ms, reason);
}
