/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Connections between agents, from dial to close. This file holds their table and their state
 * machine. The sockets themselves are in io/os/tcp.c.
 *
 *   CONNECT --connected--> HANDSHAKE --secured--> HELLO --exchanged--> UP
 *      |                      |                     |                  |
 *      +----------------------+--- any error -------+------------------+--> closed
 *                                                   +---- our BYE -----+--> DRAIN --> closed
 *
 * An accepted connection begins in HANDSHAKE. In HELLO the agents introduce themselves, and in
 * DRAIN we finish sending our closing message (BYE). Connecting may take 2 s, HANDSHAKE and HELLO
 * together 5 s, and DRAIN 2 s. An established connection is closed after 12 s of silence.
 */
#include "core/member/private.h"

#include <assert.h>
#include <stdlib.h>

#include "base/fsm.h"
#include "base/text.h"
#include "base/vec.h"
#include "base/xalloc.h"

static const unsigned may_become[CONN_STATE_COUNT] = {
	[CONN_CONNECT] = MAY(CONN_HANDSHAKE) | MAY(CONN_DRAIN),
	[CONN_HANDSHAKE] = MAY(CONN_HELLO) | MAY(CONN_DRAIN),
	[CONN_HELLO] = MAY(CONN_UP) | MAY(CONN_DRAIN),
	[CONN_UP] = MAY(CONN_DRAIN),
	[CONN_DRAIN] = 0,
};

static void conn_free(struct conn *conn)
{
	bitmap_done(&conn->dirty);
	receiver_done(&conn->feed.receiver);
	bitmap_done(&conn->dirty_slices);
	bitmap_done(&conn->slices.wanted);
	for (int table = 0; table < TABLE_COUNT; table++)
		free(conn->exchanges[table].request);
	free(conn);
}

void conns_done(struct conns *conns)
{
	FOR_EACH_CONN (conn, conns)
		conn_free(conn);
	free(conns->items);
	*conns = (struct conns){ 0 };
}

struct conn *conns_add(struct conns *conns, uint32_t id, bool dialled,
		       const struct endpoint *remote, struct instant now)
{
	struct conn *conn = xcalloc(1, sizeof(*conn));

	conn->id = id;
	conn->dialled = dialled;
	conn->remote = *remote;
	conn->state = dialled ? CONN_CONNECT : CONN_HANDSHAKE;
	conn->since = conn->heard = now;
	conn->deadline =
		instant_add_ms(now, dialled ? CONN_CONNECT_MS + conns->patience_ms : CONN_GREET_MS);
	conn->retire_at = conn->ping_at = conn->flush_at = conn->blocked_since = instant_never();
	for (int table = 0; table < TABLE_COUNT; table++)
		conn->exchanges[table].differ_since = instant_never();
	conn->ledger_behind_since = instant_never();
	*VEC_PUSH(conns->items, conns->n, conns->cap) = conn;
	return conn;
}

struct conn *conns_find(const struct conns *conns, uint32_t id)
{
	FOR_EACH_CONN (conn, conns)
		if (conn->id == id)
			return conn;
	return NULL;
}

void conns_remove(struct conns *conns, struct conn *conn)
{
	size_t at = 0;

	while (at < conns->n && conns->items[at] != conn)
		at++;
	assert(at < conns->n);
	VEC_REMOVE(conns->items, conns->n, at);
	conn_free(conn);
}

bool conn_is_elsewhere(const struct conn *conn, const struct endpoint *at)
{
	return conn->declares.ip_len > 0 && at->ip_len > 0 && !endpoint_eq(&conn->declares, at);
}

struct conn *conns_with(const struct conns *conns, const struct uid *uid)
{
	FOR_EACH_CONN (conn, conns) {
		if (conn->greeted && conn->state != CONN_DRAIN && uid_eq(&conn->uid, uid) &&
		    !conn->is_copy)
			return conn;
	}
	return NULL;
}

struct conn *conns_up_with(const struct conns *conns, const struct uid *uid)
{
	FOR_EACH_CONN (conn, conns)
		if (conn->state == CONN_UP && uid_eq(&conn->uid, uid) && !conn->is_copy)
			return conn;
	return NULL;
}

struct conn *conns_to(const struct conns *conns, const struct endpoint *remote)
{
	FOR_EACH_CONN (conn, conns) {
		if (conn->dialled && conn->state != CONN_DRAIN &&
		    endpoint_eq(&conn->remote, remote))
			return conn;
	}
	return NULL;
}

size_t conns_count(const struct conns *conns, enum conn_state state, bool dialled)
{
	size_t n = 0;

	FOR_EACH_CONN (conn, conns)
		n += conn->state == state && conn->dialled == dialled;
	return n;
}

size_t conns_count_all(const struct conns *conns, enum conn_state state)
{
	return conns_count(conns, state, true) + conns_count(conns, state, false);
}

bool conn_is_lasting(const struct conn *conn)
{
	return conn->state == CONN_UP && conn->placed && conn->want != CONN_WANT_COMMAND;
}

size_t conns_count_lasting(const struct conns *conns)
{
	size_t n = 0;

	FOR_EACH_CONN (conn, conns)
		n += conn_is_lasting(conn);
	return n;
}

/* The table lists the peers for which we recently evicted another connection, so that they cannot
 * cause a second eviction. When it is full, we refuse further evictions rather than overwrite an
 * entry. Otherwise an attacker could evict connections without limit by inventing node ids. */
bool conns_add_displacer(struct conns *conns, const struct uid *uid, struct instant now)
{
	struct displacer *unused = NULL;

	for (size_t i = 0; i < CONN_DISPLACERS_MAX; i++) {
		if (instant_reached(now, conns->displacers[i].until))
			unused = &conns->displacers[i];
		else if (uid_eq(&conns->displacers[i].uid, uid))
			return false;
	}
	if (!unused)
		return false;
	*unused = (struct displacer){ .uid = *uid, .until = instant_add_ms(now, CONN_DISPLACE_MS) };
	return true;
}

void conn_move(struct conn *conn, enum conn_state next, struct instant now)
{
	STATE_MOVE(may_become, conn->state, next);
	switch (next) {
	case CONN_CONNECT:
	case CONN_HANDSHAKE:
		conn->deadline = instant_add_ms(now, CONN_GREET_MS);
		break;
	case CONN_HELLO: /* keeps the deadline that was set for HANDSHAKE */
		break;
	case CONN_UP:
		conn->was_up = true;
		conn->since = conn->commanded_at = now;
		conn->deadline = instant_never();
		break;
	case CONN_DRAIN:
		/* The I/O layer should close the socket within CONN_DRAIN_MS. If it has not
		 * reported the close after twice that time, conns_expire() requests it again. */
		conn->deadline = instant_add_ms(now, 2 * CONN_DRAIN_MS);
		conn->flush_at = conn->ping_at = instant_never();
		break;
	case CONN_STATE_COUNT:
		assert(false && "not a state");
	}
}

const char *conn_label(const struct conn *conn, struct out *out)
{
	char buf[TEXT_ENDPOINT_MAX];

	if (conn->greeted)
		return conn->name;
	text_endpoint(buf, conn->remote.ip, conn->remote.ip_len, conn->remote.port);
	return out_text(out, "%s", buf);
}

static void hangup(struct conn *conn, uint32_t drain_ms, const char *reason, struct out *out)
{
	struct action *action = out_add(out, ACTION_HANGUP);

	action->hangup.conn = conn->id;
	action->hangup.drain_ms = drain_ms;
	action->hangup.reason = reason;
}

void conn_send(struct conn *conn, const struct message *message, struct out *out)
{
	struct action *action;

	if (conn->standing == STANDING_STRANGER && !strangers_may_exchange(message->type))
		return;
	action = out_add(out, ACTION_SEND);
	action->send.conn = conn->id;
	action->send.message = message;
	if (instant_is_never(conn->blocked_since))
		conn->blocked_since = out->now;
}

struct message *conn_send_new(struct conn *conn, enum message_type type, struct out *out)
{
	struct message *message = out_alloc(out, sizeof(*message));

	message->type = type;
	conn_send(conn, message, out);
	return message;
}

struct bye *conn_bye(struct conn *conn, enum bye_reason reason, const char *text, struct out *out)
{
	struct bye *bye = NULL;

	if (conn->state == CONN_DRAIN)
		return NULL;
	out->counters[METRIC_CONNS_REFUSED] += conn->state != CONN_UP;
	if (conn->state == CONN_HELLO || conn->state == CONN_UP) {
		bye = &conn_send_new(conn, MESSAGE_BYE, out)->bye;
		bye->reason = reason;
		text_line(bye->text, "%s", text);
	}
	hangup(conn, conn->state == CONN_CONNECT ? 0 : CONN_DRAIN_MS, out_text(out, "%s", text),
	       out);
	conn_move(conn, CONN_DRAIN, out->now);
	return bye;
}

void conn_close(struct conn *conn, const char *reason, struct out *out)
{
	hangup(conn, 0, reason, out);
	conn_move(conn, CONN_DRAIN, out->now);
}

static void drop(struct conn *conn, const char *reason, struct out *out)
{
	conn->lost = conn->state == CONN_UP;
	if (conn->lost)
		out_log(out, TRACE_WARN, "connection to %s: %s -> closed, dialling again",
			conn_label(conn, out), reason);
	conn_close(conn, reason, out);
}

static void set_patience(struct conns *conns, int64_t dial_ms)
{
	int64_t ms = 2 * dial_ms - CONN_CONNECT_MS;

	conns->patience_ms = ms < 0 ? 0 : ms < CONN_PATIENCE_MAX_MS ? ms : CONN_PATIENCE_MAX_MS;
}

void conns_note_connected(struct conns *conns, const struct conn *conn, struct instant now)
{
	set_patience(conns, instant_diff_ms(now, conn->since));
}

/* While another node answers, a dial that times out says more about its target than about our line.
 * Waiting longer would then only delay the news that the target is down. */
static void note_unanswered(struct conns *conns, const struct conn *conn, struct instant now)
{
	if (conns_count_all(conns, CONN_UP) == 0)
		set_patience(conns, instant_diff_ms(now, conn->since));
}

void conns_expire(struct conns *conns, struct out *out)
{
	FOR_EACH_CONN (conn, conns) {
		if (conn->state == CONN_DRAIN) {
			if (instant_reached(out->now, conn->deadline)) {
				hangup(conn, 0, "closing took too long", out);
				conn->deadline = instant_add_ms(out->now, 2 * CONN_DRAIN_MS);
			}
		} else if (instant_reached(out->now, conn->deadline)) {
			if (conn->state == CONN_CONNECT)
				note_unanswered(conns, conn, out->now);
			conn->fault = conn->state == CONN_CONNECT ? CONN_FAULT_NONE
								  : CONN_FAULT_SLOW;
			drop(conn,
			     conn->state == CONN_CONNECT ? "no answer" : "no greeting within 10 s",
			     out);
		} else if (conn->state != CONN_UP) {
			continue;
		} else if (instant_reached(out->now, conn->retire_at)) {
			conn_bye(conn, BYE_SUPERSEDED,
				 "the connection's key was removed from the secret", out);
		} else if (instant_reached(out->now, instant_add_ms(conn->heard, CONN_DEAD_MS))) {
			drop(conn, "12 s of silence", out);
		} else if (instant_reached(out->now,
					   instant_add_ms(conn->blocked_since, CONN_SLOW_MS))) {
			drop(conn, "it has read nothing for 15 s", out);
		}
	}
}

struct instant conns_deadline(const struct conns *conns)
{
	struct instant at = instant_never();

	FOR_EACH_CONN (conn, conns) {
		at = instant_min(at, conn->deadline);
		if (conn->state != CONN_UP)
			continue;
		at = instant_min(at, instant_add_ms(conn->heard, CONN_DEAD_MS));
		at = instant_min(at, instant_add_ms(conn->blocked_since, CONN_SLOW_MS));
		at = instant_min(at, conn->retire_at);
		at = instant_min(at, conn->ping_at);
		if (instant_is_never(conn->blocked_since))
			at = instant_min(at, conn->flush_at);
	}
	return at;
}

/* Schedules the sending of pending updates. An idle connection sends at once. One that has just
 * sent waits until `next_tick`, so that a burst of changes goes out in one message. */
void conn_touch(struct conn *conn, struct instant now)
{
	conn->flush_at = instant_min(conn->flush_at, instant_max(conn->next_tick, now));
}

bool conn_differed(struct instant *since, bool differ, struct instant now, int64_t slack_ms)
{
	if (!differ)
		*since = instant_never();
	else if (instant_is_never(*since))
		*since = now;
	return differ &&
	       instant_reached(now, instant_add_ms(*since, CONN_DIFFER_MS + 2 * slack_ms));
}

void conn_ban(struct conns *conns, struct conn *conn, const char *what, struct out *out)
{
	size_t at = conns->n_bans++ % CONN_BANS_MAX;

	conns->bans[at].uid = conn->uid;
	conns->bans[at].until = instant_add_ms(out->now, CONN_BAN_MS);
	out_log(out, TRACE_PEER, "%s sent %s -> no connection with it for 10 min", conn->name,
		what);
	conn_bye(conn, BYE_PROTOCOL, what, out);
}

bool conns_bans(const struct conns *conns, const struct uid *uid, struct instant now)
{
	for (size_t i = 0; i < conns->n_bans && i < CONN_BANS_MAX; i++)
		if (uid_eq(&conns->bans[i].uid, uid) && instant_after(conns->bans[i].until, now))
			return true;
	return false;
}
