/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Connections between agents, from dial to close. conn.c holds the table and the state machine,
 * dial.c decides whom to dial, hello.c what a HELLO is worth, gossip.c what to say over a link that
 * is UP. io/os/tcp does the rest.
 *
 *   CONNECT --connected--> HANDSHAKE --secured--> HELLO --both said--> UP
 *      |                      |                     |                  |
 *      +----------------------+--- any error -------+------------------+--> (closed: freed)
 *                                                   +---- our BYE -----+--> DRAIN --> (closed:
 * freed)
 *
 * An accepted link begins in HANDSHAKE. Limits: 2 s for CONNECT, 5 s in all until UP, 2 s of DRAIN,
 * 12 s of silence.
 */
#include "core/member/private.h"

#include <assert.h>
#include <stdlib.h>

#include "base/fsm.h"
#include "base/text.h"
#include "base/vec.h"
#include "base/xalloc.h"

static const unsigned may_become[LINK_STATE_COUNT] = {
	[LINK_CONNECT] = MAY(LINK_HANDSHAKE) | MAY(LINK_DRAIN),
	[LINK_HANDSHAKE] = MAY(LINK_HELLO) | MAY(LINK_DRAIN),
	[LINK_HELLO] = MAY(LINK_UP) | MAY(LINK_DRAIN),
	[LINK_UP] = MAY(LINK_DRAIN),
	[LINK_DRAIN] = 0,
};

void links_init(struct links *links)
{
	*links = (struct links){ .next_id = 1 };
	for (size_t i = 0; i < LINK_DISPLACERS_MAX; i++)
		links->displacers[i].until.ms = INT64_MIN;
}

static void link_free(struct link *link)
{
	bitmap_done(&link->dirty);
	receiver_done(&link->feed.receiver);
	free(link->repair.request);
	bitmap_done(&link->dirty_slices);
	bitmap_done(&link->slices.wanted);
	free(link->slices.request);
	free(link);
}

void links_done(struct links *links)
{
	for (size_t i = 0; i < links->n; i++)
		link_free(links->items[i]);
	free(links->items);
	*links = (struct links){ 0 };
}

struct link *links_add(struct links *links, uint32_t id, bool dialled,
		       const struct endpoint *remote, struct instant now)
{
	struct link *link = xcalloc(1, sizeof(*link));

	link->id = id;
	link->dialled = dialled;
	link->remote = *remote;
	link->state = dialled ? LINK_CONNECT : LINK_HANDSHAKE;
	link->since = link->heard = now;
	link->deadline = instant_add_ms(now, dialled ? LINK_CONNECT_MS : LINK_GREET_MS);
	link->retire_at = link->ping_at = link->flush_at = link->blocked_since = instant_never();
	link->repair.differ_since = link->slices.differ_since = instant_never();
	link->ledger_behind_since = instant_never();
	bitmap_init(&link->dirty);
	receiver_init(&link->feed.receiver);
	*VEC_PUSH(links->items, links->n, links->cap) = link;
	return link;
}

struct link *links_find(const struct links *links, uint32_t id)
{
	for (size_t i = 0; i < links->n; i++)
		if (links->items[i]->id == id)
			return links->items[i];
	return NULL;
}

void links_remove(struct links *links, struct link *link)
{
	for (size_t i = 0; i < links->n; i++) {
		if (links->items[i] != link)
			continue;
		VEC_REMOVE(links->items, links->n, i);
		link_free(link);
		return;
	}
	assert(false && "a link that is not in the table");
}

struct link *links_with(const struct links *links, const struct uid *uid)
{
	for (size_t i = 0; i < links->n; i++) {
		struct link *link = links->items[i];

		if (link->greeted && link->state != LINK_DRAIN && uid_eq(&link->uid, uid))
			return link;
	}
	return NULL;
}

struct link *links_up_with(const struct links *links, const struct uid *uid)
{
	for (size_t i = 0; i < links->n; i++)
		if (links->items[i]->state == LINK_UP && uid_eq(&links->items[i]->uid, uid))
			return links->items[i];
	return NULL;
}

struct link *links_to(const struct links *links, const struct endpoint *remote)
{
	for (size_t i = 0; i < links->n; i++) {
		struct link *link = links->items[i];

		if (link->dialled && link->state != LINK_DRAIN &&
		    endpoint_eq(&link->remote, remote))
			return link;
	}
	return NULL;
}

size_t links_count(const struct links *links, enum link_state state, bool dialled)
{
	size_t n = 0;

	for (size_t i = 0; i < links->n; i++)
		n += links->items[i]->state == state && links->items[i]->dialled == dialled;
	return n;
}

bool link_is_lasting(const struct link *link)
{
	return link->state == LINK_UP && link->placed && link->want != LINK_WANT_COMMAND;
}

size_t links_count_lasting(const struct links *links)
{
	size_t n = 0;

	for (size_t i = 0; i < links->n; i++)
		n += link_is_lasting(links->items[i]);
	return n;
}

/* No entry is overwritten before its time: invented uids would clear the table. */
bool links_add_displacer(struct links *links, const struct uid *uid, struct instant now)
{
	struct displacer *unused = NULL;

	for (size_t i = 0; i < LINK_DISPLACERS_MAX; i++) {
		if (instant_reached(now, links->displacers[i].until))
			unused = &links->displacers[i];
		else if (uid_eq(&links->displacers[i].uid, uid))
			return false;
	}
	if (!unused)
		return false;
	*unused = (struct displacer){ .uid = *uid, .until = instant_add_ms(now, LINK_DISPLACE_MS) };
	return true;
}

void link_move(struct link *link, enum link_state next, struct instant now)
{
	STATE_MOVE(may_become, link->state, next);
	switch (next) {
	case LINK_CONNECT:
	case LINK_HANDSHAKE:
		link->deadline = instant_add_ms(now, LINK_GREET_MS);
		break;
	case LINK_HELLO: /* the 5 s run since HANDSHAKE */
		break;
	case LINK_UP:
		link->was_up = true;
		link->since = link->commanded_at = now;
		link->deadline = instant_never();
		break;
	case LINK_DRAIN:
		/* io closes after LINK_DRAIN_MS and says so; twice that means it was lost, and is
		 * asked for again. */
		link->deadline = instant_add_ms(now, 2 * LINK_DRAIN_MS);
		link->flush_at = link->ping_at = instant_never();
		break;
	case LINK_STATE_COUNT:
		assert(false && "not a state");
	}
}

const char *link_label(const struct link *link, struct out *out)
{
	char buf[TEXT_ENDPOINT_MAX];

	if (link->greeted)
		return link->name;
	text_endpoint(buf, link->remote.ip, link->remote.ip_len, link->remote.port);
	return out_text(out, "%s", buf);
}

static void hangup(struct link *link, uint32_t drain_ms, const char *reason, struct out *out)
{
	struct action *action = out_add(out, ACTION_HANGUP);

	action->hangup.link = link->id;
	action->hangup.drain_ms = drain_ms;
	action->hangup.reason = reason;
}

void link_send(struct link *link, const struct message *message, struct out *out)
{
	struct action *action = out_add(out, ACTION_SEND);

	action->send.link = link->id;
	action->send.message = message;
	if (instant_is_never(link->blocked_since))
		link->blocked_since = out->now;
}

void link_bye(struct link *link, enum bye_reason reason, const char *text, struct out *out)
{
	if (link->state == LINK_DRAIN)
		return;
	out->counters[METRIC_CONNS_REFUSED] += link->state != LINK_UP;
	if (link->state == LINK_HELLO || link->state == LINK_UP) {
		struct message *message = out_alloc(out, sizeof(*message));

		message->type = MESSAGE_BYE;
		message->bye.reason = reason;
		text_line(message->bye.text, "%s", text);
		link_send(link, message, out);
	}
	hangup(link, link->state == LINK_CONNECT ? 0 : LINK_DRAIN_MS, out_text(out, "%s", text),
	       out);
	link_move(link, LINK_DRAIN, out->now);
}

void link_drain(struct link *link, const char *reason, struct out *out)
{
	hangup(link, LINK_DRAIN_MS, reason, out);
	link_move(link, LINK_DRAIN, out->now);
}

void link_close(struct link *link, const char *reason, struct out *out)
{
	hangup(link, 0, reason, out);
	link_move(link, LINK_DRAIN, out->now);
}

static void drop(struct link *link, const char *reason, struct out *out)
{
	link->lost = link->state == LINK_UP;
	if (link->lost)
		out_trace(out, TRACE_WARN, "link to %s: %s -> closed, dialling again",
			  link_label(link, out), reason);
	link_close(link, reason, out);
}

void links_expire(struct links *links, struct out *out)
{
	for (size_t i = 0; i < links->n; i++) {
		struct link *link = links->items[i];

		if (link->state == LINK_DRAIN) {
			if (instant_reached(out->now, link->deadline)) {
				hangup(link, 0, "closing took too long", out);
				link->deadline = instant_add_ms(out->now, 2 * LINK_DRAIN_MS);
			}
		} else if (instant_reached(out->now, link->deadline)) {
			link->fault = link->state == LINK_CONNECT ? LINK_FAULT_NONE
								  : LINK_FAULT_SLOW;
			drop(link,
			     link->state == LINK_CONNECT ? "no answer" : "no greeting within 5 s",
			     out);
		} else if (link->state != LINK_UP) {
			continue;
		} else if (instant_reached(out->now, link->retire_at)) {
			link_bye(link, BYE_SUPERSEDED, "the link's key was removed from the secret",
				 out);
		} else if (instant_reached(out->now, instant_add_ms(link->heard, LINK_DEAD_MS))) {
			drop(link, "12 s of silence", out);
		} else if (instant_reached(out->now,
					   instant_add_ms(link->blocked_since, LINK_SLOW_MS))) {
			drop(link, "it has read nothing for 15 s", out);
		}
	}
}

struct instant links_deadline(const struct links *links)
{
	struct instant at = instant_never();

	for (size_t i = 0; i < links->n; i++) {
		const struct link *link = links->items[i];

		at = instant_min(at, link->deadline);
		if (link->state != LINK_UP)
			continue;
		at = instant_min(at, instant_add_ms(link->heard, LINK_DEAD_MS));
		at = instant_min(at, instant_add_ms(link->blocked_since, LINK_SLOW_MS));
		at = instant_min(at, link->retire_at);
		at = instant_min(at, link->ping_at);
		if (instant_is_never(link->blocked_since))
			at = instant_min(at, link->flush_at);
	}
	return at;
}

void link_touch(struct link *link, struct instant now)
{
	struct instant idle = link->rests_until;

	/* At once when the link was idle for a tick, else at the next: bursts travel together. */
	link->flush_at = instant_min(link->flush_at, instant_after(idle, now) ? idle : now);
}

bool link_differed(struct instant *since, bool differ, struct instant now, int64_t slack_ms)
{
	if (!differ)
		*since = instant_never();
	else if (instant_is_never(*since))
		*since = now;
	return differ &&
	       instant_reached(now, instant_add_ms(*since, LINK_DIFFER_MS + 2 * slack_ms));
}

void link_shun(struct links *links, struct link *link, const char *what, struct out *out)
{
	size_t at = links->n_shunned++ % LINK_SHUNNED_MAX;

	links->shunned[at].uid = link->uid;
	links->shunned[at].until = instant_add_ms(out->now, LINK_SHUN_MS);
	out_trace(out, TRACE_PEER, "%s sent %s -> no link with it for 10 min", link->name, what);
	link_bye(link, BYE_PROTOCOL, what, out);
}

bool links_shuns(const struct links *links, const struct uid *uid, struct instant now)
{
	for (size_t i = 0; i < links->n_shunned && i < LINK_SHUNNED_MAX; i++)
		if (uid_eq(&links->shunned[i].uid, uid) &&
		    instant_after(links->shunned[i].until, now))
			return true;
	return false;
}
