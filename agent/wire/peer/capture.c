/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/peer/capture.h"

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
	ret->met_ufw = from->met_ufw;
	return take_flow(from->first, &ret->first, err) && take_flow(from->last, &ret->last, err) &&
	       TAKE_TEXT("Sighting", in) && TAKE_TEXT("Sighting", out) &&
	       TAKE_TEXT("Sighting", family) && TAKE_TEXT("Sighting", table) &&
	       TAKE_TEXT("Sighting", chain) && TAKE_TEXT("Sighting", comment) &&
	       TAKE_TEXT("Sighting", rule) && TAKE_TEXT("Sighting", base_chain);
}

static bool take_ip(const ProtobufCBinaryData *from, const char *field, struct ip *ret,
		    struct err *err)
{
	ret->len = from->len == 0 ? 0 : from->len == 4 ? 4 : 16;
	return ret->len == 0 || take_bytes(from, field, ret->b, ret->len, err);
}

static bool take_passage(const Weft__Peer__Passage *from, struct passage *ret, struct err *err)
{
	if (!from || from->state >= PASSAGE_STATE_COUNT)
		return true;
	ret->state = (enum passage_state)from->state;
	ret->mtu = from->mtu;
	return TAKE_TEXT("Passage", device) &&
	       take_ip(&from->neighbour, "Passage.neighbour", &ret->neighbour, err) &&
	       take_ip(&from->remote, "Passage.remote", &ret->remote, err);
}

bool watch_take(const Weft__Peer__Watch *from, struct watch_message *ret, struct err *err)
{
	ret->number = from->number;
	ret->step = from->step < WATCH_STEP_COUNT ? (enum watch_step)from->step : WATCH_UNKNOWN;
	ret->legacy = from->legacy;
	ret->lossy = from->lossy;
	ret->yields = from->yields;
	if (ret->step == WATCH_ASK && !from->flow) {
		err_refuse(err, EBADMSG, "Watch asks without a flow");
		return false;
	}
	return take_flow(from->flow, &ret->flow, err) &&
	       take_sighting(from->packet, &ret->packet, err) &&
	       take_sighting(from->tunnel, &ret->tunnel, err) && TAKE_TEXT("Watch", text) &&
	       take_passage(from->onward, &ret->onward, err) &&
	       take_passage(from->back, &ret->back, err);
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
	to->rule = give_text(from->rule, arena);
	to->base_chain = give_text(from->base_chain, arena);
	to->met_ufw = from->met_ufw;
	return to;
}

static Weft__Peer__Passage *give_passage(const struct passage *from, struct arena *arena)
{
	Weft__Peer__Passage *to;

	if (from->state == PASSAGE_NONE)
		return NULL;
	to = give_room(arena, 1, sizeof(*to));
	weft__peer__passage__init(to);
	to->state = from->state;
	to->device = give_text(from->device, arena);
	to->neighbour = give_bytes(from->neighbour.b, from->neighbour.len);
	to->remote = give_bytes(from->remote.b, from->remote.len);
	to->mtu = from->mtu;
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
	to->onward = give_passage(&from->onward, arena);
	to->back = give_passage(&from->back, arena);
	to->yields = from->yields;
	return to;
}
