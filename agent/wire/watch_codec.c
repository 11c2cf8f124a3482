/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/watch_codec.h"

#include <errno.h>

/* An absent flow is all zeroes. */
static bool take_flow(const Weft__Peer__Flow *from, struct flow *ret, struct err *err)
{
	if (!from)
		return true;
	if ((from->from.len != 4 && from->from.len != 16) || from->protocol > UINT8_MAX) {
		err_refuse(err, EBADMSG, "Flow has no valid address or protocol");
		return false;
	}
	ret->from.len = ret->to.len = (uint8_t)from->from.len;
	ret->protocol = (uint8_t)from->protocol;
	return take_bytes(&from->from, "Flow.from", ret->from.b, ret->from.len, err) &&
	       take_bytes(&from->to, "Flow.to", ret->to.b, ret->to.len, err) &&
	       take_port(from->port, "Flow.port", &ret->port, err);
}

#define TAKE_TEXT(message, field) \
	take_text(from->field, message "." #field, ret->field, sizeof(ret->field) - 1, err)

static bool take_sighting(const Weft__Peer__Sighting *from, struct sighting *ret, struct err *err)
{
	if (!from)
		return true;
	ret->fate = from->fate < FATE_COUNT ? (enum fate)from->fate : FATE_SEEN;
	ret->handle = from->handle;
	ret->by_policy = from->by_policy;
	return take_flow(from->first, &ret->first, err) && take_flow(from->last, &ret->last, err) &&
	       TAKE_TEXT("Sighting", in) && TAKE_TEXT("Sighting", out) &&
	       TAKE_TEXT("Sighting", family) && TAKE_TEXT("Sighting", table) &&
	       TAKE_TEXT("Sighting", chain) && TAKE_TEXT("Sighting", comment);
}

bool watch_take(const Weft__Peer__Watch *from, struct watch_message *ret, struct err *err)
{
	ret->number = from->number;
	ret->step = from->step < WATCH_STEP_COUNT ? (enum watch_step)from->step : WATCH_UNKNOWN;
	ret->legacy = from->legacy;
	ret->lossy = from->lossy;
	if (ret->step == WATCH_ASK && !from->flow) {
		err_refuse(err, EBADMSG, "Watch asks without a flow");
		return false;
	}
	return take_flow(from->flow, &ret->flow, err) &&
	       take_sighting(from->packet, &ret->packet, err) &&
	       take_sighting(from->tunnel, &ret->tunnel, err) && TAKE_TEXT("Watch", text);
}

static Weft__Peer__Flow *give_flow(const struct flow *from, struct arena *arena)
{
	Weft__Peer__Flow *to;

	if (from->from.len == 0)
		return NULL;
	to = give_room(arena, 1, sizeof(*to));
	weft__peer__flow__init(to);
	to->from = give_bytes(from->from.b, from->from.len);
	to->to = give_bytes(from->to.b, from->to.len);
	to->protocol = from->protocol;
	to->port = from->port;
	return to;
}

static Weft__Peer__Sighting *give_sighting(const struct sighting *from, struct arena *arena)
{
	Weft__Peer__Sighting *to = give_room(arena, 1, sizeof(*to));

	weft__peer__sighting__init(to);
	to->fate = from->fate;
	to->first = give_flow(&from->first, arena);
	to->last = give_flow(&from->last, arena);
	to->in = give_text(from->in, arena);
	to->out = give_text(from->out, arena);
	to->family = give_text(from->family, arena);
	to->table = give_text(from->table, arena);
	to->chain = give_text(from->chain, arena);
	to->handle = from->handle;
	to->comment = give_text(from->comment, arena);
	to->by_policy = from->by_policy;
	return to;
}

Weft__Peer__Watch *watch_give(const struct watch_message *from, struct arena *arena)
{
	Weft__Peer__Watch *to = give_room(arena, 1, sizeof(*to));

	weft__peer__watch__init(to);
	to->number = from->number;
	to->step = from->step;
	to->flow = give_flow(&from->flow, arena);
	to->packet = give_sighting(&from->packet, arena);
	to->tunnel = give_sighting(&from->tunnel, arena);
	to->legacy = from->legacy;
	to->lossy = from->lossy;
	to->text = give_text(from->text, arena);
	return to;
}
