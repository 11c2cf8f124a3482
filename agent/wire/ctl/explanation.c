/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/ctl/explanation.h"

#include <errno.h>

#include "base/text.h"
#include "wire/util/pb_fields.h"

const struct explain_request *explanation_take_request(const Weft__Local__Explain *from,
						       struct arena *arena, struct err *err)
{
	struct explain_request *ret = give_room(arena, 1, sizeof(*ret));

	if (!text_is_name(from->from, POD_NAME_MAX) || !text_is_name(from->to, POD_NAME_MAX)) {
		err_refuse(err, EINVAL, "each end must be one word: a pod, a node or an address");
		return NULL;
	}
	if (from->protocol > UINT8_MAX || from->port > UINT16_MAX ||
	    (*from->port_name && !text_is_name(from->port_name, PORT_NAME_MAX))) {
		err_refuse(err, EINVAL, "the port is not valid");
		return NULL;
	}
	*ret = (struct explain_request){
		.from = arena_strdup(arena, from->from),
		.to = arena_strdup(arena, from->to),
		.protocol = (uint8_t)from->protocol,
		.port = (uint16_t)from->port,
		.port_name = arena_strdup(arena, from->port_name),
		.send = from->send,
		.any_pod = from->any_pod,
	};
	assert(ret->from && ret->to && ret->port_name);
	return ret;
}

static Weft__Local__FlowEnd *give_end(const struct flow_end *from, struct arena *arena)
{
	Weft__Local__FlowEnd *to = give_room(arena, 1, sizeof(*to));

	weft__local__flow_end__init(to);
	to->type = from->type;
	to->name = give_string(from->name);
	to->address =
		give_string(text_ip(give_room(arena, TEXT_IP_MAX, 1), from->ip.b, from->ip.len));
	to->node = give_string(from->node);
	to->ns = give_string(from->ns);
	to->labels = give_string(from->labels);
	to->labels_known = from->labels_known;
	return to;
}

static Weft__Local__Ruling *give_side(const struct explained_side *from, struct arena *arena)
{
	Weft__Local__Ruling *to = give_room(arena, 1, sizeof(*to));

	weft__local__ruling__init(to);
	to->verdict = from->verdict;
	to->reason = from->reason;
	to->text = give_string(from->text);
	to->n_policies = from->n_policies;
	to->policies = arena_memdup(arena, from->policies, from->n_policies * sizeof(char *));
	to->n_details = from->n_details;
	to->details = arena_memdup(arena, from->details, from->n_details * sizeof(char *));
	return to;
}

Weft__Local__Explanation *explanation_give(const struct explanation *from, struct arena *arena)
{
	Weft__Local__Explanation *to = give_room(arena, 1, sizeof(*to));

	weft__local__explanation__init(to);
	to->kubernetes = from->kubernetes;
	to->verdict = from->verdict;
	to->from = give_end(&from->from, arena);
	to->to = give_end(&from->to, arena);
	to->port = give_string(from->port);
	to->egress = give_side(&from->sides[EGRESS], arena);
	to->ingress = give_side(&from->sides[INGRESS], arena);
	return to;
}

static Weft__Local__Hop *give_hop(const struct hop *from, struct arena *arena)
{
	Weft__Local__Hop *to = give_room(arena, 1, sizeof(*to));

	weft__local__hop__init(to);
	to->result = from->result;
	to->node = give_string(from->node);
	to->text = give_text(from->text, arena);
	to->detail = give_text(from->detail, arena);
	return to;
}

Weft__Local__Trace *explanation_give_trace(const struct trace_report *from, struct arena *arena)
{
	Weft__Local__Trace *to = give_room(arena, 1, sizeof(*to));

	weft__local__trace__init(to);
	to->verdict = from->verdict;
	to->summary = give_string(from->summary);
	to->from = give_end(&from->from, arena);
	to->to = give_end(&from->to, arena);
	to->port = give_string(from->port);
	to->n_hops = from->n_hops;
	to->hops = give_room(arena, from->n_hops, sizeof(Weft__Local__Hop *));
	for (size_t i = 0; i < from->n_hops; i++)
		to->hops[i] = give_hop(&from->hops[i], arena);
	to->n_notes = from->n_notes;
	to->notes = arena_memdup(arena, from->notes, sizeof(from->notes));
	to->next = give_string(from->next);
	to->next_node = give_string(from->next_node);
	return to;
}

/* POLICIES_MAX of these must fit into one answer: give_text() cuts the longest part. */
static Weft__Local__Policy *give_row(const struct policy_row *from, struct arena *arena)
{
	const struct policy_side *sides = from->object->policy.sides;
	Weft__Local__Policy *to = give_room(arena, 1, sizeof(*to));

	weft__local__policy__init(to);
	to->ns = give_string(from->object->ns);
	to->name = give_string(from->object->name);
	to->selects = give_string(from->selects);
	to->ingress = sides[INGRESS].applies;
	to->egress = sides[EGRESS].applies;
	to->ingress_rules = (uint32_t)sides[INGRESS].n_rules;
	to->egress_rules = (uint32_t)sides[EGRESS].n_rules;
	to->allowed_packets = from->allowed;
	to->refused_packets = from->refused;
	to->trouble = give_text(from->object->trouble, arena);
	return to;
}

Weft__Local__Policies *explanation_give_policies(const struct policy_report *from,
						 struct arena *arena)
{
	Weft__Local__Policies *to = give_room(arena, 1, sizeof(*to));

	weft__local__policies__init(to);
	to->refused_packets = from->refused;
	to->n_policies = from->n_rows;
	to->policies = give_room(arena, from->n_rows, sizeof(Weft__Local__Policy *));
	for (size_t i = 0; i < from->n_rows; i++)
		to->policies[i] = give_row(&from->rows[i], arena);
	return to;
}
