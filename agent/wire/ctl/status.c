/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/ctl/status.h"

#include <sodium.h>

#include "base/text.h"
#include "wire/peer/member.h"
#include "wire/util/pb_fields.h"

/* Addresses as people write them; "" for what is not known. Every text is in the arena. */

static char *give(const char *text)
{
	return give_string(text ? text : "");
}

static char *room_for(struct arena *arena, size_t size)
{
	return give_room(arena, size, 1);
}

static char *give_ip(uint32_t ip, struct arena *arena)
{
	return ip ? give(text_ip4(room_for(arena, TEXT_IP4_MAX), ip)) : give("");
}

static char *give_any_ip(struct ip ip, struct arena *arena)
{
	return ip.len ? give(text_ip(room_for(arena, TEXT_IP_MAX), ip.b, ip.len)) : give("");
}

static char *give_prefix(struct prefix prefix, struct arena *arena)
{
	return give(text_prefix(room_for(arena, TEXT_PREFIX_MAX), prefix.ip, prefix.len));
}

static char *give_mac(const struct mac *mac, struct arena *arena)
{
	return give(text_mac(room_for(arena, TEXT_MAC_MAX), mac->b));
}

static char *give_endpoint_text(const struct endpoint *endpoint, struct arena *arena)
{
	if (endpoint->ip_len == 0)
		return give("");
	return give(text_endpoint(room_for(arena, TEXT_ENDPOINT_MAX), endpoint->ip,
				  endpoint->ip_len, endpoint->port));
}

static ProtobufCBinaryData give_uid(const struct uid *uid)
{
	return give_bytes(uid->b, sizeof(uid->b));
}

static char **give_strings(const char *const *texts, size_t n, struct arena *arena)
{
	char **given = give_room(arena, n, sizeof(char *));

	for (size_t i = 0; i < n; i++)
		given[i] = give(texts[i]);
	return given;
}

static char *give_key(const struct wg_pk *pk, struct arena *arena)
{
	enum { SIZE = sodium_base64_ENCODED_LEN(sizeof(pk->b), sodium_base64_VARIANT_ORIGINAL) };

	if (sodium_is_zero(pk->b, sizeof(pk->b)))
		return give("");
	return sodium_bin2base64(room_for(arena, SIZE), SIZE, pk->b, sizeof(pk->b),
				 sodium_base64_VARIANT_ORIGINAL);
}

static void give_facts(const struct facts *facts, Weft__Local__Peer *to, struct arena *arena)
{
	to->n_facts = n_fact_fields;
	to->facts = give_room(arena, n_fact_fields, sizeof(Weft__Local__Fact *));
	for (size_t i = 0; i < n_fact_fields; i++) {
		to->facts[i] = give_room(arena, 1, sizeof(Weft__Local__Fact));
		weft__local__fact__init(to->facts[i]);
		to->facts[i]->name = give(fact_fields[i].name);
		to->facts[i]->value = give((const char *)facts + fact_fields[i].offset);
	}
}

static void give_peer(const struct status_peer *peer, Weft__Local__Peer *to, struct arena *arena)
{
	weft__local__peer__init(to);
	to->name = give(peer->name);
	to->uid = give_uid(&peer->uid);
	to->state = peer->state;
	to->endpoint = give_endpoint_text(&peer->endpoint, arena);
	to->underlay = give_any_ip(peer->vtep_ip, arena);
	to->vtep_mac = give_mac(&peer->vtep_mac, arena);
	to->mtu = peer->mtu;
	to->link = peer->link;
	to->since_ms = peer->since_ms;
	to->epoch = peer->epoch;
	to->blocks = peer->n_blocks;
	to->incarnation = peer->incarnation;
	give_facts(&peer->facts, to, arena);
	to->node_ip = give_ip(peer->node_ip, arena);
	to->ipv6 = peer->ipv6;
	to->direct = peer->direct;
	to->tcp_blocked = peer->tcp_blocked;
	to->why = give(peer->why);
	to->path = peer->path;
	to->path_since_ms = peer->path_since_ms;
	to->rtt_us = peer->rtt_us;
	to->path_mtu = peer->path_mtu;
	to->clock_known = peer->clock_known;
	to->clock_ahead_s = peer->clock_ahead_s;
	if (peer->pair == PAIR_IS_NONE)
		return;
	to->encryption = peer->pair;
	to->encryption_rule = give(encrypt_rule_name(peer->pair_by));
	to->encryption_why = give(peer->pair_why);
	to->wireguard_key = give_key(&peer->wg_pk, arena);
}

static void give_block(const struct status_block *block, Weft__Local__Block *to,
		       struct arena *arena)
{
	weft__local__block__init(to);
	to->prefix = give_prefix(block->prefix, arena);
	to->state = block->state;
	to->owner = give(block->owner);
	to->own = block->own;
	to->confirmed = block->confirmed;
	to->used = block->used;
	to->resting = block->resting;
	to->free = block->free;
	to->count = block->count;
}

static void give_ports(const struct status_pod *pod, Weft__Local__Pod *to, struct arena *arena)
{
	Weft__Local__HostPort *ports = give_room(arena, pod->n_ports, sizeof(*ports));

	to->n_ports = pod->n_ports;
	to->ports = give_room(arena, pod->n_ports, sizeof(Weft__Local__HostPort *));
	for (size_t i = 0; i < pod->n_ports; i++) {
		weft__local__host_port__init(&ports[i]);
		ports[i].host_ip = give_any_ip(pod->ports[i].host_ip, arena);
		ports[i].protocol = give(protocol_name(pod->ports[i].protocol));
		ports[i].port = pod->ports[i].port;
		ports[i].pod_port = pod->ports[i].pod_port;
		to->ports[i] = &ports[i];
	}
}

static void give_pod(const struct status_pod *pod, Weft__Local__Pod *to, struct arena *arena)
{
	weft__local__pod__init(to);
	to->container_id = give(pod->container_id);
	to->ifname = give(pod->ifname);
	to->ip = give_ip(pod->ip, arena);
	to->ip6 = give_any_ip(pod->ip6, arena);
	to->ip6_routed = pod->ip6.len && !pod->ip6_dead;
	to->no_default_route = pod->no_default_route;
	to->host_if = give_string(pod->host_if);
	to->pod = give(pod->pod);
	to->state = pod->state;
	to->since_ms = pod->since_ms;
	to->mac = give_mac(&pod->mac, arena);
	to->mtu = pod->mtu;
	to->ingress_bits_per_s = pod->ingress_bits_per_s;
	to->egress_bits_per_s = pod->egress_bits_per_s;
	to->netns = give(pod->netns);
	give_ports(pod, to, arena);
}

static void give_peers(const struct status_report *report, Weft__Local__Status *to,
		       struct arena *arena)
{
	Weft__Local__Peer *peers = give_room(arena, report->n_peers, sizeof(*peers));

	to->n_peers = report->n_peers;
	to->peers = give_room(arena, report->n_peers, sizeof(Weft__Local__Peer *));
	for (size_t i = 0; i < report->n_peers; i++) {
		give_peer(&report->peers[i], &peers[i], arena);
		to->peers[i] = &peers[i];
	}
}

static void give_targets(const struct status_report *report, Weft__Local__Status *to,
			 struct arena *arena)
{
	Weft__Local__Target *targets = give_room(arena, report->n_targets, sizeof(*targets));

	to->n_targets = report->n_targets;
	to->targets = give_room(arena, report->n_targets, sizeof(Weft__Local__Target *));
	for (size_t i = 0; i < report->n_targets; i++) {
		weft__local__target__init(&targets[i]);
		targets[i].target = give(report->targets[i].target);
		targets[i].state = report->targets[i].state;
		targets[i].why = give(report->targets[i].why);
		targets[i].since_ms = report->targets[i].since_ms;
		to->targets[i] = &targets[i];
	}
}

static void give_blocks(const struct status_report *report, Weft__Local__Status *to,
			struct arena *arena)
{
	Weft__Local__Block *blocks = give_room(arena, report->n_blocks, sizeof(*blocks));

	to->n_blocks = report->n_blocks;
	to->blocks = give_room(arena, report->n_blocks, sizeof(Weft__Local__Block *));
	for (size_t i = 0; i < report->n_blocks; i++) {
		give_block(&report->blocks[i], &blocks[i], arena);
		to->blocks[i] = &blocks[i];
	}
}

static void give_pods(const struct status_report *report, Weft__Local__Status *to,
		      struct arena *arena)
{
	Weft__Local__Pod *pods = give_room(arena, report->n_pods, sizeof(*pods));

	to->n_pods = report->n_pods;
	to->pods = give_room(arena, report->n_pods, sizeof(Weft__Local__Pod *));
	for (size_t i = 0; i < report->n_pods; i++) {
		give_pod(&report->pods[i], &pods[i], arena);
		to->pods[i] = &pods[i];
	}
}

static void give_keys(const struct status_report *report, Weft__Local__Status *to,
		      struct arena *arena)
{
	to->n_keys = report->n_keys;
	to->keys = give_room(arena, report->n_keys, sizeof(Weft__Local__Key *));
	for (size_t i = 0; i < report->n_keys; i++) {
		const struct status_key *from = &report->keys[i];
		Weft__Local__Key *key = to->keys[i] = give_room(arena, 1, sizeof(*key));

		weft__local__key__init(key);
		key->id = give(text_key_id(room_for(arena, TEXT_KEY_ID_MAX), from->id));
		key->here = from->here;
		key->nodes_with = from->nodes_with;
		key->nodes_without = from->nodes_without;
		key->differs_on = give(from->differs_on);
	}
}

static Weft__Local__Fault *give_fault(const struct status_fault *from, struct arena *arena)
{
	Weft__Local__Fault *to = give_room(arena, 1, sizeof(*to));

	weft__local__fault__init(to);
	to->kind = from->kind;
	to->node = give(from->node);
	to->what = give(from->what);
	to->next = give(from->next);
	to->check = give(from->check);
	to->witness = give(from->witness);
	to->since_s = from->since_s;
	to->no_hint = from->no_hint;
	to->from = give(from->from);
	to->to = give(from->to);
	if (from->nat.node) {
		to->nat = give_room(arena, 1, sizeof(*to->nat));
		weft__local__nat__init(to->nat);
		to->nat->node = give(from->nat.node);
		to->nat->seen = give_any_ip(from->nat.seen, arena);
		to->nat->text = give(from->nat.text);
	}
	return to;
}

static void give_faults(const struct status_report *report, Weft__Local__Status *to,
			struct arena *arena)
{
	to->health = report->health;
	to->verdict = give_fault(&report->verdict, arena);
	to->more_faults = report->more_faults;
	to->n_faults = report->n_faults;
	to->faults = give_room(arena, report->n_faults, sizeof(Weft__Local__Fault *));
	for (size_t i = 0; i < report->n_faults; i++)
		to->faults[i] = give_fault(&report->faults[i], arena);
}

static void give_counters(const struct status_report *report, Weft__Local__Status *to,
			  struct arena *arena)
{
	Weft__Local__Counter *counters = give_room(arena, report->n_counters, sizeof(*counters));

	to->n_counters = report->n_counters;
	to->counters = give_room(arena, report->n_counters, sizeof(Weft__Local__Counter *));
	for (size_t i = 0; i < report->n_counters; i++) {
		weft__local__counter__init(&counters[i]);
		counters[i].name = give(report->counters[i].name);
		counters[i].value = report->counters[i].value;
		to->counters[i] = &counters[i];
	}
}

static void give_repairs(const struct status_report *report, Weft__Local__Kernel *to,
			 struct arena *arena)
{
	Weft__Local__Counter *counters = give_room(arena, DRIFT_KINDS, sizeof(*counters));

	to->n_repairs = DRIFT_KINDS;
	to->repairs = give_room(arena, DRIFT_KINDS, sizeof(Weft__Local__Counter *));
	for (enum drift_kind i = 0; i < DRIFT_KINDS; i++) {
		weft__local__counter__init(&counters[i]);
		counters[i].name = give(drift_kind_name(i));
		counters[i].value = report->kernel_repaired[i];
		counters[i].code = i;
		to->repairs[i] = &counters[i];
		to->repaired += counters[i].value;
	}
}

static Weft__Local__Kernel *give_kernel(const struct status_report *report, struct arena *arena)
{
	Weft__Local__Kernel *to = give_room(arena, 1, sizeof(*to));

	weft__local__kernel__init(to);
	to->passes = report->kernel_passes;
	give_repairs(report, to, arena);
	to->wanted = report->kernel_wanted;
	to->failed = report->kernel_failed;
	to->last_error = give(report->kernel_text);
	to->fast_path = report->fast_path;
	to->spoofed_packets = report->dropped[DROP_SPOOFED];
	to->forged_packets = report->dropped[DROP_FORGED];
	to->not_node_packets = report->dropped[DROP_NOT_NODE];
	to->stranger_packets = report->dropped[DROP_STRANGER];
	to->loopback_packets = report->dropped[DROP_LOOPBACK];
	return to;
}

static void give_node(const struct status_report *report, Weft__Local__Status *to,
		      struct arena *arena)
{
	to->agent_version = give(report->agent_version);
	to->name = give(report->name);
	to->uid = give_uid(&report->uid);
	to->auth_none = report->auth_none;
	to->state = report->state;
	to->detail = give(report->detail);
	to->detail_code = report->detail_code;
	to->uptime_ms = report->uptime_ms;
	to->pid = report->pid;
	to->port = report->port;
	to->node_ip = give_ip(report->node_ip, arena);
	to->underlay = give_any_ip(report->underlay_ip, arena);
	to->underlay_dev = give(report->underlay_dev);
	to->underlay_reason = give(report->underlay_reason);
	to->mtu = report->mtu;
	to->kernel = give_kernel(report, arena);
}

static void give_ipv6(const struct status_report *report, Weft__Local__Status *to,
		      struct arena *arena)
{
	struct ip_prefix range = ip6_of_blocks(report->prefix6, report->range, report->range);

	to->families = give(report->ipv6 ? "v4,v6" : "v4");
	to->ipv6_trouble = give(report->ipv6_trouble);
	to->node_ip6 = give_any_ip(ip6_of(report->prefix6, report->range, report->node_ip), arena);
	if (!prefix48_is_none(report->prefix6))
		to->range6 =
			give(arena_printf(arena, "%s/%u", give_any_ip(range.ip, arena), range.len));
}

static Weft__Local__Keeping *give_keeping(const struct status_keeper *from, struct arena *arena)
{
	Weft__Local__Keeping *to = give_room(arena, 1, sizeof(*to));

	weft__local__keeping__init(to);
	to->state = from->state;
	to->store = from->store;
	to->refused_keeper = give(from->refused_keeper);
	to->refused_shown_by = give(from->refused_shown_by);
	to->advice = give(from->advice);
	to->term = from->term;
	to->missing_ms = from->missing_ms;
	to->refused_term = from->refused_term;
	return to;
}

static Weft__Local__Enforcing *give_enforcing(const struct status_enforcing *from,
					      struct arena *arena)
{
	Weft__Local__Enforcing *to = give_room(arena, 1, sizeof(*to));

	weft__local__enforcing__init(to);
	to->state = from->state;
	to->policies = from->policies;
	to->unknown_pods = from->unknown_pods;
	to->stale_ms = from->stale_ms;
	return to;
}

static Weft__Local__Counter *give_counter(uint32_t code, const char *name, uint64_t value,
					  struct arena *arena)
{
	Weft__Local__Counter *to = give_room(arena, 1, sizeof(*to));

	weft__local__counter__init(to);
	to->name = give(name);
	to->value = value;
	to->code = code;
	return to;
}

static Weft__Local__Encryption *give_encryption(const struct status_encryption *from,
						struct arena *arena)
{
	Weft__Local__Encryption *to = give_room(arena, 1, sizeof(*to));

	weft__local__encryption__init(to);
	to->rule = from->rule;
	to->pairs = give_room(arena, PAIR_STATES, sizeof(Weft__Local__Counter *));
	for (enum pair_state i = PAIR_IS_PLAIN; i < PAIR_STATES; i++)
		to->pairs[to->n_pairs++] =
			give_counter(i, pair_state_name(i), from->pairs.in_state[i], arena);
	to->encrypted_by = give_room(arena, ENCRYPT_ALL, sizeof(Weft__Local__Counter *));
	for (enum encrypt_rule i = ENCRYPT_ALL; i > ENCRYPT_OFF; i--)
		to->encrypted_by[to->n_encrypted_by++] =
			give_counter(i, encrypt_rule_name(i), from->pairs.encrypted_by[i], arena);
	to->port = from->port;
	to->key = give_key(&from->pk, arena);
	to->rotates = from->rotates;
	to->awaited = from->n_awaited;
	to->trouble = from->trouble;
	to->trouble_text = give(from->no_wg);
	return to;
}

static void give_cluster(const struct status_report *report, Weft__Local__Status *to,
			 struct arena *arena)
{
	to->cluster_name = give(report->cluster_name);
	to->cluster_uuid = give_bytes_or_none(report->cluster.b, sizeof(report->cluster.b));
	to->range = give_prefix(report->range, arena);
	to->block_len = report->block_len;
	to->epoch = report->epoch;
	to->ledger_version = report->ledger_version;
	to->keeper = give(report->keeper);
	to->keeping = give_keeping(&report->keeping, arena);
	to->is_keeper = report->is_keeper;
	to->keeper_path = give(report->keeper_path);
	to->members = report->members;
	to->links_up = report->links_up;
	to->pods_up = report->pods_up;
	to->blocks_own = report->blocks_own;
	to->addresses_free = report->addresses_free;
	to->addresses_resting = report->addresses_resting;
	to->blocks_free = report->blocks_free;
	to->blocks_total = report->blocks_total;
}

static Weft__Local__Address *give_address(const struct status_address *address, struct arena *arena)
{
	Weft__Local__Address *to = give_room(arena, 1, sizeof(*to));

	weft__local__address__init(to);
	to->state = address->state;
	if (address->block.len)
		to->block = give_prefix(address->block, arena);
	to->owner = give(address->owner);
	to->since_version = address->since_version;
	to->since_s = address->since_s;
	to->evidence = address->evidence;
	to->pod = give(address->pod);
	return to;
}

Weft__Local__Status *status_give(const struct status_report *report,
				 const struct status_asked *asked, struct arena *arena)
{
	Weft__Local__Status *to = give_room(arena, 1, sizeof(*to));

	weft__local__status__init(to);
	give_node(report, to, arena);
	give_cluster(report, to, arena);
	give_ipv6(report, to, arena);
	to->enforcing = give_enforcing(&report->enforcing, arena);
	to->encryption = give_encryption(&report->encryption, arena);
	to->n_warnings = report->n_warnings;
	to->warnings = give_room(arena, report->n_warnings, sizeof(Weft__Local__Warning *));
	for (size_t i = 0; i < report->n_warnings; i++) {
		to->warnings[i] = give_room(arena, 1, sizeof(Weft__Local__Warning));
		weft__local__warning__init(to->warnings[i]);
		to->warnings[i]->code = report->warnings[i].code;
		to->warnings[i]->text = give(report->warnings[i].text);
	}
	to->n_arguments = asked->start.n_arguments;
	to->arguments = give_strings(asked->start.arguments, asked->start.n_arguments, arena);
	to->n_variables = asked->start.n_variables;
	to->variables = give_strings(asked->start.variables, asked->start.n_variables, arena);
	give_counters(report, to, arena);
	give_faults(report, to, arena);
	give_keys(report, to, arena);
	give_targets(report, to, arena);
	to->address = give_address(&report->address, arena);
	if (asked->peers)
		give_peers(report, to, arena);
	if (asked->blocks)
		give_blocks(report, to, arena);
	if (asked->pods)
		give_pods(report, to, arena);
	return to;
}
