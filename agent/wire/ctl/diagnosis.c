/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Encodes diagnostic results for weftctl as local.proto messages: the nodes' answers to a
 * cluster-wide query, packet traces, and policy listings and explanations.
 */
#include "base/text.h"
#include "core/api/explanation.h"
#include "core/api/query_result.h"
#include "wire/ctl/private.h"
#include "wire/util/protobuf.h"

/* ---- cluster-wide queries */

static void encode_paths(const struct query_facts *facts, Weft__Local__QueryNode *to,
			 struct arena *arena)
{
	size_t n = facts->n_paths;

	to->n_path_peer = to->n_path_state = to->n_path_size = to->n_path_rtt_us = to->n_path_loss =
		n;
	to->n_path_unsettled = n;
	to->path_peer = protobuf_encode_alloc(arena, n, sizeof(*to->path_peer));
	to->path_state = protobuf_encode_alloc(arena, n, sizeof(*to->path_state));
	to->path_size = protobuf_encode_alloc(arena, n, sizeof(*to->path_size));
	to->path_rtt_us = protobuf_encode_alloc(arena, n, sizeof(*to->path_rtt_us));
	to->path_loss = protobuf_encode_alloc(arena, n, sizeof(*to->path_loss));
	to->path_unsettled = protobuf_encode_alloc(arena, n, sizeof(*to->path_unsettled));
	for (size_t i = 0; i < n; i++) {
		to->path_peer[i] = facts->paths[i].peer;
		to->path_state[i] = facts->paths[i].state;
		to->path_size[i] = facts->paths[i].size;
		to->path_rtt_us[i] = facts->paths[i].rtt_us;
		to->path_loss[i] = facts->paths[i].loss_percent;
		to->path_unsettled[i] = facts->paths[i].unsettled;
	}
}

static void encode_events(const struct query_row *row, Weft__Local__QueryNode *to,
			  struct arena *arena)
{
	static const enum event_level levels[EVENT_RING_LEVELS] = { SEVERITY_INFO, SEVERITY_WARN,
								    SEVERITY_ERR, SEVERITY_INFO };
	const struct query_facts *facts = row->facts;

	if (facts->more_events_age_ms)
		to->more_events_age_ms = facts->more_events_age_ms + row->age_ms;
	to->n_events = facts->n_events;
	to->events = protobuf_encode_alloc(arena, facts->n_events, sizeof(Weft__Local__Event *));
	for (size_t i = 0; i < facts->n_events; i++) {
		Weft__Local__Event *item = to->events[i] = NEW(event, arena);

		item->age_ms = facts->events[i].age_ms + row->age_ms;
		item->at_ms = (uint64_t)facts->events[i].at.ms;
		item->count = facts->events[i].count;
		item->level = levels[facts->events[i].level];
		item->text = facts->events[i].text;
	}
}

static Weft__Local__Hub *encode_hub(const struct query_facts *facts, struct arena *arena)
{
	Weft__Local__Hub *to = NEW(hub, arena);
	size_t n = to->n_client_ip = to->n_client_handshake_s = facts->n_clients;

	to->key = protobuf_borrow_bytes(facts->hub_key.b, sizeof(facts->hub_key.b));
	to->host = text_ip(protobuf_encode_alloc(arena, TEXT_IP_MAX, 1), facts->hub.ip,
			   facts->hub.ip_len);
	to->has_names = facts->has_names;
	to->port = facts->hub.port;
	to->client_ip = protobuf_encode_alloc(arena, n, sizeof(uint32_t));
	to->client_handshake_s = protobuf_encode_alloc(arena, n, sizeof(uint32_t));
	for (size_t i = 0; i < n; i++) {
		to->client_ip[i] = facts->clients[i].ip;
		to->client_handshake_s[i] = facts->clients[i].at_s;
	}
	return to;
}

static Weft__Local__QueryNode *encode_queried_node(const struct query_row *row, struct arena *arena)
{
	Weft__Local__QueryNode *to = NEW(query_node, arena);
	const struct query_facts *facts = row->facts;

	to->name = row->name;
	to->liveness = row->liveness;
	to->liveness_ms = row->liveness_ms;
	to->version = row->version;
	if (row->underlay.len)
		to->underlay = text_ip(protobuf_encode_alloc(arena, TEXT_IP_MAX, 1),
				       row->underlay.b, row->underlay.len);
	if (!facts)
		return to;
	to->answered = true;
	to->state = facts->state;
	to->fault = facts->fault;
	to->detail = facts->detail;
	to->warning = facts->warning;
	to->warnings = facts->n_warnings;
	to->pods = facts->pods;
	to->blocks = facts->blocks;
	to->addresses_free = facts->addresses_free;
	if (facts->n_clients > 0)
		to->hub = encode_hub(facts, arena);
	if (facts->flows.bytes.len > 0) {
		to->flows = NEW(recording_part, arena);
		to->flows->bytes =
			protobuf_borrow_bytes(facts->flows.bytes.data, facts->flows.bytes.len);
		to->flows->total = facts->flows.total;
		to->flows->checksum = facts->flows.checksum;
	}
	encode_paths(facts, to, arena);
	encode_events(row, to, arena);
	return to;
}

/* ---- policies and traces */

static Weft__Local__FlowEnd *encode_end(const struct flow_end *from, struct arena *arena)
{
	Weft__Local__FlowEnd *to = NEW(flow_end, arena);

	to->type = from->type;
	to->name = from->name;
	to->address =
		text_ip(protobuf_encode_alloc(arena, TEXT_IP_MAX, 1), from->ip.b, from->ip.len);
	to->node = from->node;
	to->ns = from->ns;
	to->labels = from->labels;
	to->labels_known = from->labels_known;
	return to;
}

static Weft__Local__Ruling *encode_side(const struct explained_side *from, struct arena *arena)
{
	Weft__Local__Ruling *to = NEW(ruling, arena);

	to->verdict = from->verdict;
	to->reason = from->reason;
	to->text = from->text;
	to->n_policies = from->n_policies;
	to->policies = protobuf_borrow_strings(from->policies);
	to->n_details = from->n_details;
	to->details = protobuf_borrow_strings(from->details);
	return to;
}

static Weft__Local__Explanation *encode_explanation(const struct explanation *from,
						    struct arena *arena)
{
	Weft__Local__Explanation *to = NEW(explanation, arena);

	to->kubernetes = from->kubernetes;
	to->verdict = from->verdict;
	to->from = encode_end(&from->from, arena);
	to->to = encode_end(&from->to, arena);
	to->port = from->port;
	to->egress = encode_side(&from->sides[EGRESS], arena);
	to->ingress = encode_side(&from->sides[INGRESS], arena);
	return to;
}

static Weft__Local__Hop *encode_hop(const struct hop *from, struct arena *arena)
{
	Weft__Local__Hop *to = NEW(hop, arena);

	to->result = from->result;
	to->node = from->node;
	to->text = protobuf_encode_text(from->text, arena);
	to->detail = protobuf_encode_text(from->detail, arena);
	return to;
}

Weft__Local__Trace *diagnosis_encode_trace(const struct trace_report *from, struct arena *arena)
{
	Weft__Local__Trace *to = NEW(trace, arena);

	to->verdict = from->verdict;
	to->summary = from->summary;
	to->from = encode_end(&from->from, arena);
	to->to = encode_end(&from->to, arena);
	to->port = from->port;
	ENCODE_LIST(to, hops, from->hops, from->n_hops, encode_hop, arena);
	to->n_notes = from->n_notes;
	to->notes = protobuf_borrow_strings(from->notes);
	to->next = from->next;
	to->next_node = from->next_node;
	return to;
}

/* Encodes one row of the policy list. Its error text (`trouble`) is truncated, so that even the
 * longest list fits into one answer. */
static Weft__Local__Policy *encode_row(const struct policy_row *from, struct arena *arena)
{
	const struct policy_side *sides = from->object->policy.sides;
	Weft__Local__Policy *to = NEW(policy, arena);

	to->ns = policy_scope(from->object);
	to->name = from->object->name;
	to->selects = from->selects;
	to->ingress = sides[INGRESS].applies;
	to->egress = sides[EGRESS].applies;
	to->ingress_rules = (uint32_t)sides[INGRESS].n_rules;
	to->egress_rules = (uint32_t)sides[EGRESS].n_rules;
	to->allowed_packets = from->allowed;
	to->refused_packets = from->refused;
	to->trouble = protobuf_encode_text(from->object->trouble, arena);
	return to;
}

void diagnosis_encode(const struct answer *from, Weft__Local__Answer *to, struct arena *arena)
{
	if (from->policies) {
		to->policies = NEW(policies, arena);
		to->policies->refused_packets = from->policies->refused;
		ENCODE_LIST(to->policies, policies, from->policies->rows, from->policies->n_rows,
			    encode_row, arena);
	}
	if (from->explanation)
		to->explanation = encode_explanation(from->explanation, arena);
	if (from->trace)
		to->trace = diagnosis_encode_trace(from->trace, arena);
	if (from->query) {
		to->query = NEW(query, arena);
		to->query->sampled = from->query->sampled;
		to->query->isolated = from->query->isolated;
		ENCODE_LIST(to->query, nodes, from->query->rows, from->query->n_rows,
			    encode_queried_node, arena);
	}
}
