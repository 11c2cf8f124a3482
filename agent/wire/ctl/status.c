/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes the core's reports as messages of local.proto. */
#include <sodium.h>

#include "base/text.h"
#include "core/api/explanation.h"
#include "core/api/query_result.h"
#include "wire/ctl/private.h"
#include "wire/peer/peer.h"
#include "wire/util/protobuf.h"

/* These format addresses into the arena. An unknown address becomes "". */

static char *encode_str(const char *text)
{
	return protobuf_borrow_string(text ? text : "");
}

static char *encode_ip(uint32_t ip, struct arena *arena)
{
	return ip ? encode_str(text_ip4(protobuf_encode_alloc(arena, TEXT_IP4_MAX, 1), ip))
		  : encode_str("");
}

static char *encode_any_ip(struct ip ip, struct arena *arena)
{
	return ip.len ? encode_str(
				text_ip(protobuf_encode_alloc(arena, TEXT_IP_MAX, 1), ip.b, ip.len))
		      : encode_str("");
}

static char *encode_prefix(struct prefix prefix, struct arena *arena)
{
	return encode_str(text_prefix(protobuf_encode_alloc(arena, TEXT_PREFIX_MAX, 1), prefix.ip,
				      prefix.len));
}

static char *encode_mac(const struct mac *mac, struct arena *arena)
{
	return encode_str(text_mac(protobuf_encode_alloc(arena, TEXT_MAC_MAX, 1), mac->b));
}

static char *encode_endpoint_text(const struct endpoint *endpoint, struct arena *arena)
{
	if (endpoint->ip_len == 0)
		return encode_str("");
	return encode_str(text_endpoint(protobuf_encode_alloc(arena, TEXT_ENDPOINT_MAX, 1),
					endpoint->ip, endpoint->ip_len, endpoint->port));
}

/* Casts const away, as protobuf_borrow_string() does. */
static char **borrow_strings(const char *const *texts)
{
	return (char **)(uintptr_t)texts;
}

static char *encode_wg_key(const struct wg_pk *pk, struct arena *arena)
{
	enum { SIZE = sodium_base64_ENCODED_LEN(sizeof(pk->b), sodium_base64_VARIANT_ORIGINAL) };

	if (sodium_is_zero(pk->b, sizeof(pk->b)))
		return encode_str("");
	return sodium_bin2base64(protobuf_encode_alloc(arena, SIZE, 1), SIZE, pk->b, sizeof(pk->b),
				 sodium_base64_VARIANT_ORIGINAL);
}

static void encode_facts(const struct facts *facts, Weft__Local__Peer *to, struct arena *arena)
{
	to->n_facts = n_fact_fields;
	to->facts = protobuf_encode_alloc(arena, n_fact_fields, sizeof(Weft__Local__Fact *));
	for (size_t i = 0; i < n_fact_fields; i++) {
		to->facts[i] = NEW(fact, arena);
		to->facts[i]->name = encode_str(fact_fields[i].name);
		to->facts[i]->value = encode_str((const char *)facts + fact_fields[i].offset);
	}
}

static Weft__Local__Peer *encode_peer(const struct status_peer *peer, struct arena *arena)
{
	Weft__Local__Peer *to = NEW(peer, arena);

	to->name = encode_str(peer->name);
	to->uid = protobuf_borrow_bytes(&peer->uid, sizeof(peer->uid));
	to->state = peer->state;
	to->endpoint = encode_endpoint_text(&peer->endpoint, arena);
	to->underlay = encode_any_ip(peer->vtep_ip, arena);
	to->vtep_mac = encode_mac(&peer->vtep_mac, arena);
	to->mtu = peer->mtu;
	to->connection = peer->conn;
	to->since_ms = peer->since_ms;
	to->epoch = peer->epoch;
	to->blocks = peer->n_blocks;
	to->incarnation = peer->incarnation;
	encode_facts(&peer->facts, to, arena);
	to->node_ip = encode_ip(peer->node_ip, arena);
	to->ipv6 = peer->ipv6;
	to->native = peer->native;
	to->behind_nat = peer->behind_nat;
	to->relay = protobuf_encode_text(peer->relay ?: "", arena);
	to->tcp_blocked = peer->tcp_blocked;
	to->why = encode_str(peer->why);
	to->path = peer->path;
	to->path_since_ms = peer->path_since_ms;
	to->rtt_us = peer->rtt_us;
	to->loss_percent = peer->loss_percent;
	to->path_mtu = peer->path_mtu;
	to->clock_known = peer->clock_known;
	to->clock_ahead_s = peer->clock_ahead_s;
	if (peer->pair == PAIR_IS_NONE)
		return to;
	to->encryption = peer->pair;
	to->encryption_why = encode_str(peer->pair_why);
	to->wireguard_key = encode_wg_key(&peer->wg_pk, arena);
	return to;
}

static Weft__Local__Block *encode_block(const struct status_block *block, struct arena *arena)
{
	Weft__Local__Block *to = NEW(block, arena);

	to->prefix = encode_prefix(block->prefix, arena);
	to->state = block->state;
	to->owner = encode_str(block->owner);
	to->own = block->own;
	to->confirmed = block->confirmed;
	to->used = block->used;
	to->quarantined = block->quarantined;
	to->free = block->free;
	to->count = block->count;
	return to;
}

static Weft__Local__HostPort *encode_host_port(const struct host_port *from, struct arena *arena)
{
	Weft__Local__HostPort *to = NEW(host_port, arena);

	to->host_ip = encode_any_ip(from->host_ip, arena);
	to->protocol = encode_str(protocol_name(from->protocol));
	to->port = from->port;
	to->pod_port = from->pod_port;
	return to;
}

static Weft__Local__Pod *encode_pod(const struct status_pod *pod, struct arena *arena)
{
	Weft__Local__Pod *to = NEW(pod, arena);

	to->container_id = encode_str(pod->container_id);
	to->ifname = encode_str(pod->ifname);
	to->ip = encode_ip(pod->ip, arena);
	to->ip6 = encode_any_ip(pod->ip6, arena);
	to->ip6_routed = pod->ip6.len && !pod->ip6_dead;
	to->no_default_route = pod->no_default_route;
	to->host_if = protobuf_borrow_string(pod->host_if);
	to->pod = encode_str(pod->pod);
	to->state = pod->state;
	to->since_ms = pod->since_ms;
	to->mac = encode_mac(&pod->mac, arena);
	to->mtu = pod->mtu;
	to->ingress_bits_per_s = pod->ingress_bits_per_s;
	to->egress_bits_per_s = pod->egress_bits_per_s;
	to->netns = encode_str(pod->netns);
	ENCODE_LIST(to, ports, pod->ports, pod->n_ports, encode_host_port, arena);
	return to;
}

static Weft__Local__ClusterPod *encode_cluster_pod(const struct status_cluster_pod *from,
						   struct arena *arena)
{
	Weft__Local__ClusterPod *to = NEW(cluster_pod, arena);

	to->ip = encode_any_ip(from->ip, arena);
	to->pod = encode_str(from->pod);
	to->node = encode_str(from->node);
	return to;
}

static Weft__Local__Target *encode_target(const struct status_target *from, struct arena *arena)
{
	Weft__Local__Target *to = NEW(target, arena);

	to->target = encode_str(from->target);
	to->state = from->state;
	to->why = encode_str(from->why);
	to->since_ms = from->since_ms;
	return to;
}

static Weft__Local__Key *encode_key(const struct status_key *from, struct arena *arena)
{
	Weft__Local__Key *to = NEW(key, arena);

	to->id =
		encode_str(text_key_id(protobuf_encode_alloc(arena, TEXT_KEY_ID_MAX, 1), from->id));
	to->here = from->here;
	to->nodes_with = from->nodes_with;
	to->nodes_without = from->nodes_without;
	to->differs_on = encode_str(from->differs_on);
	return to;
}

static Weft__Local__Counter *encode_counter(const struct status_counter *from, struct arena *arena)
{
	Weft__Local__Counter *to = NEW(counter, arena);

	to->name = encode_str(from->name);
	to->value = from->value;
	to->code = from->code;
	return to;
}

static Weft__Local__Warning *encode_warning(const struct status_warning *from, struct arena *arena)
{
	Weft__Local__Warning *to = NEW(warning, arena);

	to->code = from->code;
	to->text = encode_str(from->text);
	return to;
}

static Weft__Local__Fault *encode_fault(const struct status_fault *from, struct arena *arena)
{
	Weft__Local__Fault *to = NEW(fault, arena);

	to->kind = from->kind;
	to->node = encode_str(from->node);
	to->what = encode_str(from->what);
	to->next = encode_str(from->next);
	to->check = encode_str(from->check);
	to->witness = encode_str(from->witness);
	to->since_s = from->since_s;
	to->why = encode_str(from->why);
	to->effect = encode_str(fault_row(from->kind)->effect);
	to->command = encode_str(from->command);
	to->detail = encode_str(from->detail);
	to->from = encode_str(from->from);
	to->to = encode_str(from->to);
	return to;
}

static Weft__Local__Kernel *encode_kernel(const struct status_report *report, struct arena *arena)
{
	Weft__Local__Kernel *to = NEW(kernel, arena);

	to->passes = report->kernel_passes;
	to->repairs = protobuf_encode_alloc(arena, DRIFT_KINDS, sizeof(Weft__Local__Counter *));
	for (enum drift_kind i = 0; i < DRIFT_KINDS; i++) {
		struct status_counter repairs = { drift_kind_name(i), report->kernel_repaired[i],
						  i };

		to->repairs[to->n_repairs++] = encode_counter(&repairs, arena);
		to->repaired += repairs.value;
	}
	to->wanted = report->kernel.wanted;
	to->failed = report->kernel.failed;
	to->last_error = encode_str(report->kernel.text);
	to->fast_path = report->kernel.fast_path;
	to->spoofed_packets = report->kernel.dropped[DROP_SPOOFED];
	to->forged_packets = report->kernel.dropped[DROP_FORGED];
	to->not_node_packets = report->kernel.dropped[DROP_NOT_NODE];
	to->stranger_packets = report->kernel.dropped[DROP_STRANGER];
	to->loopback_packets = report->kernel.dropped[DROP_LOOPBACK];
	to->not_owner_packets = report->kernel.dropped[DROP_NOT_OWNER];
	return to;
}

static void encode_node(const struct status_report *report, Weft__Local__Status *to,
			struct arena *arena)
{
	to->agent_version = encode_str(report->agent_version);
	to->name = encode_str(report->name);
	to->uid = protobuf_borrow_bytes(&report->uid, sizeof(report->uid));
	to->ipv6_only = report->ipv6_only;
	to->names = report->names;
	to->auth_none = report->auth_none;
	to->state = report->state;
	to->detail = encode_str(report->detail);
	to->detail_code = report->detail_code;
	to->uptime_ms = report->uptime_ms;
	to->pid = report->pid;
	to->port = report->port;
	to->node_ip = encode_ip(report->node_ip, arena);
	to->underlay = encode_any_ip(report->underlay_ip, arena);
	to->underlay_dev = encode_str(report->underlay_dev);
	to->underlay_reason = encode_str(report->underlay_reason);
	to->mtu = report->mtu;
	to->kernel = encode_kernel(report, arena);
}

static void encode_ipv6(const struct status_report *report, Weft__Local__Status *to,
			struct arena *arena)
{
	struct ip_prefix range = ip6_of_blocks(report->prefix6, report->range, report->range);

	to->node_ip6 =
		encode_any_ip(ip6_of(report->prefix6, report->range, report->node_ip), arena);
	if (!prefix48_is_none(report->prefix6))
		to->range6 = encode_str(
			arena_printf(arena, "%s/%u", encode_any_ip(range.ip, arena), range.len));
}

static Weft__Local__Election *encode_leader(const struct status_leader *from, struct arena *arena)
{
	Weft__Local__Election *to = NEW(election, arena);

	to->state = from->state;
	to->store = from->store;
	to->advice = encode_str(from->advice);
	to->term = from->term;
	to->any_may_lead = from->any_may_lead;
	to->missing_ms = from->missing_ms;
	return to;
}

static Weft__Local__Enforcing *encode_enforcing(const struct status_enforcing *from,
						struct arena *arena)
{
	Weft__Local__Enforcing *to = NEW(enforcing, arena);

	to->state = from->state;
	to->policies = from->policies;
	to->unknown_pods = from->unknown_pods;
	to->stale_ms = from->stale_ms;
	return to;
}

static Weft__Local__Encryption *encode_encryption(const struct status_encryption *from,
						  struct arena *arena)
{
	Weft__Local__Encryption *to = NEW(encryption, arena);

	to->rule = from->rule;
	to->pairs = protobuf_encode_alloc(arena, PAIR_STATES, sizeof(Weft__Local__Counter *));
	for (enum pair_state i = PAIR_IS_PLAIN; i < PAIR_STATES; i++)
		to->pairs[to->n_pairs++] = encode_counter(
			&(struct status_counter){ pair_state_name(i), from->pairs.in_state[i], i },
			arena);
	to->encrypted_by =
		protobuf_encode_alloc(arena, ENCRYPT_ALL, sizeof(Weft__Local__Counter *));
	for (enum encrypt_rule i = ENCRYPT_ALL; i > ENCRYPT_OFF; i--)
		to->encrypted_by[to->n_encrypted_by++] =
			encode_counter(&(struct status_counter){ encrypt_rule_name(i),
								 from->pairs.encrypted_by[i], i },
				       arena);
	to->port = from->port;
	to->key = encode_wg_key(&from->pk, arena);
	to->trouble = from->trouble;
	to->trouble_text = encode_str(from->no_wg);
	to->trouble_command = encode_str(from->no_wg_command);
	return to;
}

static void encode_cluster(const struct status_report *report, Weft__Local__Status *to,
			   struct arena *arena)
{
	to->cluster_name = encode_str(report->cluster_name);
	to->cluster_uuid =
		protobuf_encode_bytes_or_none(report->cluster.b, sizeof(report->cluster.b));
	to->range = encode_prefix(report->range, arena);
	to->block_len = report->block_len;
	to->epoch = report->epoch;
	to->ledger_version = report->ledger_version;
	to->leader = encode_str(report->leader);
	to->election = encode_leader(&report->election, arena);
	to->is_leader = report->is_leader;
	to->leader_path = encode_str(report->leader_path);
	to->members = report->members;
	to->connections_up = report->connections_up;
	to->pods_up = report->pods_up;
	to->blocks_own = report->blocks_own;
	to->addresses_free = report->addresses_free;
	to->addresses_quarantined = report->addresses_quarantined;
	to->blocks_free = report->blocks_free;
	to->blocks_total = report->blocks_total;
}

static Weft__Local__Address *encode_address(const struct status_address *address,
					    struct arena *arena)
{
	Weft__Local__Address *to = NEW(address, arena);

	to->state = address->state;
	if (address->block.len)
		to->block = encode_prefix(address->block, arena);
	to->owner = encode_str(address->owner);
	to->since_version = address->since_version;
	to->since_s = address->since_s;
	to->evidence = address->evidence;
	to->pod = encode_str(address->pod);
	return to;
}

Weft__Local__Status *status_encode(const struct status_report *report,
				   const struct status_asked *asked, struct arena *arena)
{
	Weft__Local__Status *to = NEW(status, arena);

	encode_node(report, to, arena);
	encode_cluster(report, to, arena);
	encode_ipv6(report, to, arena);
	to->enforcing = encode_enforcing(&report->enforcing, arena);
	to->encryption = encode_encryption(&report->encryption, arena);
	to->health = report->health;
	to->verdict = encode_fault(&report->verdict, arena);
	to->more_faults = report->more_faults;
	ENCODE_LIST(to, warnings, report->warnings, report->n_warnings, encode_warning, arena);
	to->n_arguments = asked->start.n_arguments;
	to->arguments = borrow_strings(asked->start.arguments);
	to->origins = borrow_strings(asked->start.origins);
	to->n_origins = to->n_variables = asked->start.n_variables;
	to->variables = borrow_strings(asked->start.variables);
	ENCODE_LIST(to, counters, report->counters, report->n_counters, encode_counter, arena);
	ENCODE_LIST(to, faults, report->faults, report->n_faults, encode_fault, arena);
	ENCODE_LIST(to, keys, report->keys, report->n_keys, encode_key, arena);
	ENCODE_LIST(to, targets, report->targets, report->n_targets, encode_target, arena);
	to->address = encode_address(&report->address, arena);
	ENCODE_LIST(to, all_pods, report->all_pods, report->n_all_pods, encode_cluster_pod, arena);
	to->next_block = report->next_block;
	if (asked->peers)
		ENCODE_LIST(to, peers, report->peers, report->n_peers, encode_peer, arena);
	if (asked->blocks)
		ENCODE_LIST(to, blocks, report->blocks, report->n_blocks, encode_block, arena);
	if (asked->pods)
		ENCODE_LIST(to, pods, report->pods, report->n_pods, encode_pod, arena);
	return to;
}

/* ---- the answers of all nodes */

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
		item->text = protobuf_borrow_string(facts->events[i].text);
	}
}

static Weft__Local__QueryNode *encode_queried_node(const struct query_row *row, struct arena *arena)
{
	Weft__Local__QueryNode *to = NEW(query_node, arena);
	const struct query_facts *facts = row->facts;

	to->name = protobuf_borrow_string(row->name);
	to->liveness = row->liveness;
	to->liveness_ms = row->liveness_ms;
	to->version = protobuf_borrow_string(row->version);
	to->underlay = encode_any_ip(row->underlay, arena);
	if (!facts)
		return to;
	to->answered = true;
	to->state = facts->state;
	to->fault = protobuf_borrow_string(facts->fault);
	to->detail = protobuf_borrow_string(facts->detail);
	to->warning = protobuf_borrow_string(facts->warning);
	to->warnings = facts->n_warnings;
	to->pods = facts->pods;
	to->blocks = facts->blocks;
	to->addresses_free = facts->addresses_free;
	to->weave_stage = facts->weave_stage;
	to->weave_pods = facts->weave_pods;
	encode_paths(facts, to, arena);
	encode_events(row, to, arena);
	return to;
}

/* ---- policies and traces */

static Weft__Local__FlowEnd *encode_end(const struct flow_end *from, struct arena *arena)
{
	Weft__Local__FlowEnd *to = NEW(flow_end, arena);

	to->type = from->type;
	to->name = protobuf_borrow_string(from->name);
	to->address = protobuf_borrow_string(
		text_ip(protobuf_encode_alloc(arena, TEXT_IP_MAX, 1), from->ip.b, from->ip.len));
	to->node = protobuf_borrow_string(from->node);
	to->ns = protobuf_borrow_string(from->ns);
	to->labels = protobuf_borrow_string(from->labels);
	to->labels_known = from->labels_known;
	return to;
}

static Weft__Local__Ruling *encode_side(const struct explained_side *from, struct arena *arena)
{
	Weft__Local__Ruling *to = NEW(ruling, arena);

	to->verdict = from->verdict;
	to->reason = from->reason;
	to->text = protobuf_borrow_string(from->text);
	to->n_policies = from->n_policies;
	to->policies = borrow_strings(from->policies);
	to->n_details = from->n_details;
	to->details = borrow_strings(from->details);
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
	to->port = protobuf_borrow_string(from->port);
	to->egress = encode_side(&from->sides[EGRESS], arena);
	to->ingress = encode_side(&from->sides[INGRESS], arena);
	return to;
}

static Weft__Local__Hop *encode_hop(const struct hop *from, struct arena *arena)
{
	Weft__Local__Hop *to = NEW(hop, arena);

	to->result = from->result;
	to->node = protobuf_borrow_string(from->node);
	to->text = protobuf_encode_text(from->text, arena);
	to->detail = protobuf_encode_text(from->detail, arena);
	return to;
}

static Weft__Local__Trace *encode_trace(const struct trace_report *from, struct arena *arena)
{
	Weft__Local__Trace *to = NEW(trace, arena);

	to->verdict = from->verdict;
	to->summary = protobuf_borrow_string(from->summary);
	to->from = encode_end(&from->from, arena);
	to->to = encode_end(&from->to, arena);
	to->port = protobuf_borrow_string(from->port);
	ENCODE_LIST(to, hops, from->hops, from->n_hops, encode_hop, arena);
	to->n_notes = from->n_notes;
	to->notes = borrow_strings(from->notes);
	to->next = protobuf_borrow_string(from->next);
	to->next_node = protobuf_borrow_string(from->next_node);
	return to;
}

/* POLICIES_MAX of these must fit into one answer: protobuf_encode_text() cuts the longest part. */
static Weft__Local__Policy *encode_row(const struct policy_row *from, struct arena *arena)
{
	const struct policy_side *sides = from->object->policy.sides;
	Weft__Local__Policy *to = NEW(policy, arena);

	to->ns = protobuf_borrow_string(policy_scope(from->object));
	to->name = protobuf_borrow_string(from->object->name);
	to->selects = protobuf_borrow_string(from->selects);
	to->ingress = sides[INGRESS].applies;
	to->egress = sides[EGRESS].applies;
	to->ingress_rules = (uint32_t)sides[INGRESS].n_rules;
	to->egress_rules = (uint32_t)sides[EGRESS].n_rules;
	to->allowed_packets = from->allowed;
	to->refused_packets = from->refused;
	to->trouble = protobuf_encode_text(from->object->trouble, arena);
	return to;
}

void encode_diagnosis(const struct answer *from, Weft__Local__Answer *to, struct arena *arena)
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
		to->trace = encode_trace(from->trace, arena);
	if (from->query) {
		to->query = NEW(query, arena);
		to->query->sampled = from->query->sampled;
		to->query->isolated = from->query->isolated;
		ENCODE_LIST(to->query, nodes, from->query->rows, from->query->n_rows,
			    encode_queried_node, arena);
	}
}
