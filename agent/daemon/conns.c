/* SPDX-License-Identifier: Apache-2.0 */
#include "daemon/conns.h"

#include <assert.h>
#include <stdlib.h>

#include "base/text.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "io/netlink/host.h"

/* ---- the table */

static struct agent_link *find_link(const struct agent *agent, uint32_t id)
{
	for (size_t i = 0; i < agent->conns->n_links; i++)
		if (agent->conns->links[i]->id == id)
			return agent->conns->links[i];
	return NULL;
}

/* Strangers can make the counter wrap while an old link lives. */
static uint32_t unused_accepted_id(struct agent *agent)
{
	uint32_t id;

	do
		id = LINK_ACCEPTED_BIT | ++agent->conns->next_link;
	while (find_link(agent, id));
	return id;
}

static struct agent_link *add_link(struct agent *agent, uint32_t id, const struct endpoint *remote)
{
	struct agent_link *link = xcalloc(1, sizeof(*link));
	struct handshake_settings settings = {
		.dialled = !(id & LINK_ACCEPTED_BIT),
		.keyring = &agent->keyring,
		.identity = &agent->identity,
	};

	assert(!find_link(agent, id));
	link->id = id;
	link->remote = *remote;
	randombytes_buf(&settings.random, sizeof(settings.random));
	wire_conn_init(&link->wire, &settings);
	sodium_memzero(&settings, sizeof(settings));
	*VEC_PUSH(agent->conns->links, agent->conns->n_links, agent->conns->cap_links) = link;
	return link;
}

static void link_free(struct agent_link *link)
{
	wire_conn_done(&link->wire);
	free(link);
}

static void drop_link(struct agent *agent, struct agent_link *link)
{
	size_t i = 0;

	while (agent->conns->links[i] != link)
		i++;
	VEC_REMOVE(agent->conns->links, agent->conns->n_links, i);
	link_free(link);
}

void agent_links_open(struct agent *agent)
{
	agent->conns = arena_alloc(&agent->parts, sizeof(*agent->conns));
	agent->conns->frame = xmalloc(WIRE_ENCODED_MAX);
}

size_t agent_links_count(const struct agent *agent)
{
	return agent->conns->n_links;
}

void agent_links_free(struct agent *agent)
{
	if (!agent->conns)
		return;
	for (size_t i = 0; i < agent->conns->n_links; i++)
		link_free(agent->conns->links[i]);
	free(agent->conns->links);
	free(agent->conns->frame);
}

/* ---- what happens to connections */

static void link_event(struct agent *agent, const struct agent_link *link, enum event_type type)
{
	struct event event = { .type = type };

	event.link.link = link->id;
	event.link.from = link->remote;
	event.link.key_id = link->wire.key_id;
	agent_event(agent, &event);
}

static void on_accepted(void *arg, struct tcp_conn *conn, const struct endpoint *from)
{
	struct agent *agent = arg;
	struct agent_link *link;

	if (agent->keyring.ids.n == 0) {
		tcp_hangup(conn, 0, "this node has no secret yet");
		return;
	}
	/* Such a host's firewall may have rules for IPv4 alone. */
	if (from->ip_len == 16 && agent->underlay.ip.len == 4) {
		tcp_hangup(conn, 0, "this node's underlay is IPv4");
		return;
	}
	link = add_link(agent, unused_accepted_id(agent), from);
	link->conn = conn;
	tcp_set_user(conn, link);
	tcp_send(conn, wire_conn_output(&link->wire));
	link_event(agent, link, EVENT_LINK_ACCEPTED);
}

static void on_connected(void *arg, struct tcp_conn *conn)
{
	struct agent *agent = arg;
	struct agent_link *link = tcp_user(conn);

	tcp_send(conn, wire_conn_output(&link->wire));
	link_event(agent, link, EVENT_LINK_CONNECTED);
}

static void on_message(struct agent *agent, struct agent_link *link, const struct message *message)
{
	struct event event = { .type = EVENT_LINK_MESSAGE };

	if (message->type == MESSAGE_HELLO)
		tcp_greeted(link->conn);
	if (message->type == MESSAGE_QUERY)
		agent_cni_refresh(agent, 100); /* a peer may send any number */
	event.link.link = link->id;
	event.link.message = message;
	agent_event(agent, &event);
}

static void log_closing(struct agent *agent, const struct agent_link *link, const char *why)
{
	char from[TEXT_ENDPOINT_MAX];

	text_endpoint(from, link->remote.ip, link->remote.ip_len, link->remote.port);
	log_limited(agent->log, LOG_OUTSIDER, LOG_PEER, "%s: %s -> link closed", from, why);
}

/* Also on a link that a message has closed: the next call frees that message. */
static void take_messages(struct agent *agent, struct agent_link *link)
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
			link_event(agent, link, EVENT_LINK_SECURED);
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
	struct agent_link *link = tcp_user(conn);

	while (bytes.len > 0 && tcp_is_open(conn)) {
		size_t taken = wire_conn_feed(&link->wire, bytes);

		bytes.data += taken;
		bytes.len -= taken;
		take_messages(agent, link);
	}
}

static void on_writable(void *arg, struct tcp_conn *conn)
{
	link_event(arg, tcp_user(conn), EVENT_LINK_WRITABLE);
}

static void on_closed(void *arg, struct tcp_conn *conn, const char *reason)
{
	struct agent *agent = arg;
	struct agent_link *link = tcp_user(conn);
	struct event event = { .type = EVENT_LINK_CLOSED };

	if (!link)
		return;
	event.link.link = link->id;
	event.link.reason = reason;
	event.link.fault = link->displaced ? LINK_FAULT_DISPLACED : wire_conn_fault(&link->wire);
	event.link.curve_operations = link->wire.handshake.noise.curve_operations;
	drop_link(agent, link);
	agent_event(agent, &event);
}

static void on_displaced(void *arg, struct tcp_conn *conn)
{
	struct agent_link *link = tcp_user(conn);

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
	struct agent_link *link = add_link(agent, id, to);

	link->conn = tcp_dial(&agent->tcp, to, link);
}

void agent_send(struct agent *agent, uint32_t id, const struct message *message)
{
	struct agent_link *link = find_link(agent, id);
	size_t len;

	if (!link || !tcp_is_open(link->conn))
		return; /* it is closed; the core gets that event next */
	len = wire_conn_encode(&link->wire, message, agent->conns->frame, WIRE_ENCODED_MAX);
	tcp_send(link->conn, (struct bytes){ .data = agent->conns->frame, .len = len });
}

void agent_hangup(struct agent *agent, uint32_t id, uint32_t drain_ms, const char *reason)
{
	struct agent_link *link = find_link(agent, id);

	if (!link)
		return;
	wire_conn_drop_input(&link->wire);
	tcp_hangup(link->conn, drain_ms, reason);
}
