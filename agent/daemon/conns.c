/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Manages the TCP connections to other agents. It decodes received bytes into events for the core,
 * and encodes the messages that the core sends. The core refers to a connection only by its id.
 *
 * If two agents cannot connect directly, their connection is proxied: a third agent forwards its
 * bytes, in STREAM messages on the TCP connections that it has with both (core/member/proxy.c).
 */
#include "daemon/conns.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/text.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "io/netlink/netlink.h"

enum { JOIN_DRAIN_MS = 5000, STREAMS_PER_PEER = 2, STREAMS_PER_PROXY = 16 };

/* ---- the table of connections */

static struct agent_conn *find_conn(const struct agent *agent, uint32_t id)
{
	for (size_t i = 0; i < agent->conns->n; i++)
		if (agent->conns->items[i]->id == id)
			return agent->conns->items[i];
	return NULL;
}

/* Returns an id for an incoming connection. Any host can connect often enough to wrap the counter,
 * so skip ids that are still in use, or the core would confuse two connections. */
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
	framing_init(&conn->wire, &settings);
	sodium_memzero(&settings, sizeof(settings));
	*VEC_PUSH(agent->conns->items, agent->conns->n, agent->conns->cap) = conn;
	return conn;
}

static void drop_conn(struct agent *agent, struct agent_conn *conn)
{
	size_t i = 0;

	while (agent->conns->items[i] != conn)
		i++;
	VEC_REMOVE(agent->conns->items, agent->conns->n, i);
	framing_done(&conn->wire);
	free(conn->join.data);
	free(conn);
}

/* ---- sending and closing, directly or through a proxy */

static bool is_open(const struct agent_conn *conn)
{
	return conn->tcp ? tcp_is_open(conn->tcp) : !conn->closed;
}

static void send_stream(struct agent *agent, struct agent_conn *conn, struct bytes data)
{
	struct message message = { MESSAGE_STREAM, .stream = conn->stream };

	message.stream.data = data;
	conn->stream.first = false;
	conn->owes_writable = true;
	agent_conns_send(agent, conn->through, &message);
}

static void send_bytes(struct agent *agent, struct agent_conn *conn, struct bytes bytes)
{
	if (conn->tcp) {
		tcp_send(conn->tcp, bytes);
	} else if (bytes.len > 0 && !conn->closed) {
		/* Copy the bytes first. They may be in our encoding buffer, which is overwritten
		 * when the STREAM message that carries them is encoded. */
		uint8_t *copy = xmemdup(bytes.data, bytes.len);

		for (size_t at = 0; at < bytes.len; at += STREAM_DATA_MAX)
			send_stream(agent, conn,
				    (struct bytes){ copy + at,
						    MIN(bytes.len - at, STREAM_DATA_MAX) });
		free(copy);
	}
}

/* The connection is freed in a later iteration of the loop, because our callers may still be
 * reading from it. */
static void close_conn(struct agent *agent, struct agent_conn *conn, uint32_t drain_ms,
		       const char *reason)
{
	if (conn->tcp) {
		tcp_hangup(conn->tcp, drain_ms, reason);
	} else if (!conn->closed) {
		send_stream(agent, conn, (struct bytes){ 0 });
		conn->closed = true;
		loop_timer_start(&agent->conns->reap, 0);
	}
}

static void report_closed(struct agent *agent, struct agent_conn *conn, const char *reason)
{
	struct event event = { .type = EVENT_CONN_CLOSED };

	event.conn.conn = conn->id;
	event.conn.reason = reason;
	if (conn->tcp)
		event.conn.fault = conn->displaced ? CONN_FAULT_DISPLACED
						   : framing_fault(&conn->wire);
	event.conn.curve_operations = conn->wire.handshake.noise.curve_operations;
	drop_conn(agent, conn);
	for (size_t i = 0; i < agent->conns->n; i++)
		if (agent->conns->items[i]->through == event.conn.conn)
			close_conn(agent, agent->conns->items[i], 0, reason);
	agent_event(agent, &event);
}

static void reap_proxied(void *arg)
{
	struct agent *agent = arg;

	for (size_t i = agent->conns->n; i-- > 0;)
		if (agent->conns->items[i]->closed)
			report_closed(agent, agent->conns->items[i], "closed through the proxy");
}

void agent_conns_open(struct agent *agent)
{
	agent->conns = arena_alloc(&agent->parts, sizeof(*agent->conns));
	agent->conns->frame = xmalloc(WIRE_ENCODED_MAX);
	loop_timer_init(agent->tcp.loop, &agent->conns->reap, reap_proxied, agent);
}

size_t agent_conns_count(const struct agent *agent)
{
	return agent->conns->n;
}

void agent_conns_free(struct agent *agent)
{
	struct agent_conns *conns = agent->conns;

	if (!conns)
		return;
	while (conns->n > 0)
		drop_conn(agent, conns->items[0]);
	free(conns->items);
	free(conns->frame);
}

/* ---- connection events */

static void conn_event(struct agent *agent, const struct agent_conn *conn, enum event_type type)
{
	struct event event = { .type = type };

	event.conn.conn = conn->id;
	event.conn.from = conn->remote;
	event.conn.key_id = conn->wire.key_id;
	event.conn.proxied = !conn->tcp;
	if (type == EVENT_CONN_SECURED && conn->tcp)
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
	/* Unless we announce an IPv6 address, no peer needs to connect over IPv6. Refuse such
	 * connections, because the operator may have firewall rules for IPv4 only. */
	if (from->ip_len == 16 && agent->underlay.ip.len == 4 && !agent->underlay.other_ip.len) {
		tcp_hangup(tcp, 0, "this node has no public IPv6 address");
		return;
	}
	conn = add_conn(agent, unused_accepted_id(agent), from);
	conn->tcp = tcp;
	tcp_set_user(tcp, conn);
	tcp_send(tcp, framing_output(&conn->wire));
	conn_event(agent, conn, EVENT_CONN_ACCEPTED);
}

static void on_connected(void *arg, struct tcp_conn *tcp)
{
	struct agent *agent = arg;
	struct agent_conn *conn = tcp_user(tcp);

	tcp_send(tcp, framing_output(&conn->wire));
	conn_event(agent, conn, EVENT_CONN_CONNECTED);
}

static void receive_bytes(struct agent *agent, struct agent_conn *conn, struct bytes bytes);

/* Returns the proxied connection that a STREAM message belongs to, creating it if the message opens
 * a new one and the limits allow. Otherwise returns NULL. */
static struct agent_conn *conn_of_stream(struct agent *agent, const struct agent_conn *proxy,
					 const struct stream *stream)
{
	struct agent_conn *conn;
	size_t n = 0, n_all = 0;

	for (size_t i = 0; i < agent->conns->n; i++) {
		conn = agent->conns->items[i];
		n_all += conn->through == proxy->id;
		if (conn->through != proxy->id || !uid_eq(&conn->stream.peer, &stream->peer))
			continue;
		n++;
		if (conn->stream.number == stream->number && conn->stream.answer != stream->answer)
			return conn;
	}
	if (!stream->first || stream->answer || n >= STREAMS_PER_PEER ||
	    n_all >= STREAMS_PER_PROXY || agent->conns->n >= TCP_ACCEPTED_MAX ||
	    agent->keyring.ids.n == 0)
		return NULL;
	conn = add_conn(agent, unused_accepted_id(agent), &proxy->remote);
	conn->through = proxy->id;
	conn->stream =
		(struct stream){ .peer = stream->peer, .number = stream->number, .answer = true };
	send_bytes(agent, conn, framing_output(&conn->wire));
	return conn;
}

static void on_stream(struct agent *agent, const struct agent_conn *proxy,
		      const struct stream *stream)
{
	struct agent_conn *conn = conn_of_stream(agent, proxy, stream);

	if (!conn)
		return;
	if (!conn->connected)
		conn_event(agent, conn,
			   stream->answer ? EVENT_CONN_CONNECTED : EVENT_CONN_ACCEPTED);
	conn->connected = true;
	if (stream->data.len == 0)
		close_conn(agent, conn, 0, NULL);
	receive_bytes(agent, conn, stream->data);
}

static void on_message(struct agent *agent, struct agent_conn *conn, const struct message *message)
{
	struct event event = { .type = EVENT_CONN_MESSAGE };

	if (message->type == MESSAGE_HELLO && conn->tcp)
		tcp_identified(conn->tcp);
	event.conn.conn = conn->id;
	event.conn.message = message;
	agent_event(agent, &event);
	/* A proxy has forwarded bytes to us, which we accept only over a fully established
	 * connection. The core has just seen this message, and has closed the connection if it was
	 * not established, so is_open() is a sufficient test. */
	if (message->type == MESSAGE_STREAM && message->stream.passed && conn->tcp && is_open(conn))
		on_stream(agent, conn, &message->stream);
}

static void log_closing(struct agent *agent, const struct agent_conn *conn, const char *why)
{
	char from[TEXT_ENDPOINT_MAX];

	text_endpoint(from, conn->remote.ip, conn->remote.ip_len, conn->remote.port);
	log_limited(agent->log, LOG_OUTSIDER, LOG_PEER, "%s: %s -> connection closed", from, why);
}

/* The loop continues even if a message has closed the connection, because only the next call of
 * framing_next() frees that message. */
static void receive_messages(struct agent *agent, struct agent_conn *conn)
{
	struct message message;

	for (;;) {
		enum framing_result result = framing_next(&conn->wire, &message);

		send_bytes(agent, conn, framing_output(&conn->wire));
		if (conn->wire.handshake.trusted && conn->tcp)
			tcp_trust(conn->tcp);
		switch (result) {
		case FRAMING_MORE:
			return;
		case FRAMING_SECURED:
			conn_event(agent, conn, EVENT_CONN_SECURED);
			break;
		case FRAMING_MESSAGE:
			on_message(agent, conn, &message);
			break;
		case FRAMING_BROKEN:
			log_closing(agent, conn, conn->wire.err.text);
			close_conn(agent, conn, 0, conn->wire.err.text);
			return;
		}
	}
}

static void receive_bytes(struct agent *agent, struct agent_conn *conn, struct bytes bytes)
{
	while (bytes.len > 0 && is_open(conn)) {
		size_t taken = framing_feed(&conn->wire, bytes);

		bytes.data += taken;
		bytes.len -= taken;
		receive_messages(agent, conn);
	}
}

static bool begins_join(const struct agent_conn *conn, struct bytes bytes)
{
	return (conn->id & CONN_ACCEPTED_BIT) && conn->wire.state == WIRE_HANDSHAKE &&
	       !conn->wire.handshake.agreed && conn->wire.in_len == 0 && join_begins_request(bytes);
}

/* Collects and answers a request from `weftctl join`. To the core, this connection looks like an
 * unfinished handshake, so the handshake timeout and the limit on unidentified connections
 * apply. */
static void receive_join(struct agent *agent, struct agent_conn *conn, struct bytes bytes)
{
	struct writer answer = writer_to(agent->conns->frame, WIRE_ENCODED_MAX);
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

	if (conn->join.data || begins_join(conn, bytes))
		receive_join(agent, conn, bytes);
	else
		receive_bytes(agent, conn, bytes);
}

static void on_writable(void *arg, struct tcp_conn *tcp)
{
	struct agent *agent = arg;
	struct agent_conn *conn = tcp_user(tcp);

	conn_event(arg, conn, EVENT_CONN_WRITABLE);
	for (size_t i = 0; i < agent->conns->n; i++) {
		struct agent_conn *inner = agent->conns->items[i];

		if (inner->through == conn->id && inner->owes_writable) {
			inner->owes_writable = false;
			conn_event(arg, inner, EVENT_CONN_WRITABLE);
		}
	}
}

static void on_closed(void *arg, struct tcp_conn *tcp, const char *reason)
{
	if (tcp_user(tcp))
		report_closed(arg, tcp_user(tcp), reason);
}

static void on_displaced(void *arg, struct tcp_conn *tcp)
{
	struct agent_conn *conn = tcp_user(tcp);

	conn->displaced = true;
	log_closing(arg, conn, "too many unidentified connections");
}

static bool is_member(void *arg, const struct endpoint *from)
{
	const struct agent *agent = arg;

	return core_has_member_at(agent->core, endpoint_ip(from));
}

const struct tcp_owner agent_conns_tcp_owner = {
	.accepted = on_accepted,
	.connected = on_connected,
	.received = on_received,
	.writable = on_writable,
	.closed = on_closed,
	.displaced = on_displaced,
	.is_member = is_member,
};

/* ---- actions requested by the core */

void agent_conns_dial(struct agent *agent, uint32_t id, const struct endpoint *to)
{
	struct agent_conn *conn = add_conn(agent, id, to);

	conn->tcp = tcp_dial(&agent->tcp, to, conn);
}

void agent_conns_dial_through(struct agent *agent, uint32_t id, uint32_t proxy,
			      const struct uid *to)
{
	const struct agent_conn *outer = find_conn(agent, proxy);
	struct agent_conn *conn = add_conn(agent, id, &outer->remote);

	conn->through = proxy;
	conn->stream = (struct stream){ .peer = *to, .number = id, .first = true };
	send_bytes(agent, conn, framing_output(&conn->wire));
}

void agent_conns_send(struct agent *agent, uint32_t id, const struct message *message)
{
	struct agent_conn *conn = find_conn(agent, id);
	size_t len;

	if (!conn || !is_open(conn))
		/* Drop the message. The core learns of the closed connection from
		 * EVENT_CONN_CLOSED. */
		return;
	len = framing_encode(&conn->wire, message, agent->conns->frame, WIRE_ENCODED_MAX);
	send_bytes(agent, conn, (struct bytes){ .data = agent->conns->frame, .len = len });
}

void agent_conns_hangup(struct agent *agent, uint32_t id, uint32_t drain_ms, const char *reason)
{
	struct agent_conn *conn = find_conn(agent, id);

	if (!conn)
		return;
	framing_drop_input(&conn->wire);
	close_conn(agent, conn, drain_ms, reason);
}
