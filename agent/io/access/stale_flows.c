/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Says which conntrack entries have become wrong because a published port, its targets or the pods
 * with an exit have changed. A flow keeps the translation that its first packet got, so a UDP
 * client that goes on sending would keep a target that has gone, or never be answered again.
 *
 * A worker thread reads the table (daemon/conntrack.c), and judges by a copy of the desired state.
 * We replace that copy before we write new rules, even while the thread runs. By the old one it
 * would delete the first flows to a new target.
 */
#include "io/access/private.h"

#include <stdatomic.h>

#include "base/siphash.h"
#include "base/xalloc.h"

struct open_range {
	struct port_range ports;
	struct address_list kept;
};

/* It is never changed once the thread can see it. */
struct verdicts {
	struct verdicts *older; /* which the thread may still be using */
	struct arena arena;
	uint64_t digest;
	bool knows_ports, knows_exits, is_front;
	size_t n_open, n_own;
	struct open_range *open;
	struct port_list spared;
	struct rtnl_address *own;
	struct ip_prefix range, range6;
	struct address_list senders;
	struct prefix_list inside, flooders;
};

struct stale_flows {
	_Atomic(struct verdicts *) current;
	uint32_t restorations;
	bool is_unwritten, is_due, is_running;
};

/* ---- judging an entry */

static bool is_own(const struct verdicts *v, const struct ip *ip)
{
	for (size_t i = 0; i < v->n_own; i++)
		if (ip_eq(&v->own[i].ip, ip))
			return ip_is_host(ip);
	return false;
}

static bool leads_to_target(const struct open_range *open, const struct conntrack_entry *entry)
{
	return address_list_has(open->kept, ip_last4(&entry->server.ip)) &&
	       entry->server.port == open->ports.to + entry->client.to_port - open->ports.first;
}

static bool is_stale_visit(const struct verdicts *v, const struct conntrack_entry *entry)
{
	const struct conntrack_tuple *client = &entry->client;
	bool is_translated = !ip_eq(&entry->server.ip, &client->to_ip);

	for (size_t i = 0; i < v->spared.n; i++)
		if (port_range_has(v->spared.items[i], client->protocol, client->to_port))
			return is_translated && entry->is_visit;
	for (size_t i = 0; i < v->n_open; i++) {
		if (!port_range_has(v->open[i].ports, client->protocol, client->to_port))
			continue;
		if (is_translated)
			return entry->is_visit && !leads_to_target(&v->open[i], entry);
		return client->protocol == PROTOCOL_UDP && is_own(v, &client->to_ip) &&
		       !is_own(v, &client->ip);
	}
	return is_translated && entry->is_visit;
}

static bool is_among(struct prefix_list list, const struct ip *ip)
{
	for (size_t i = 0; i < list.n; i++)
		if (ip_prefix_has(list.items[i], ip))
			return true;
	return false;
}

/* A flow to the internet is masqueraded on the node from which it leaves, and on no other. */
static bool is_stale_exit(const struct verdicts *v, const struct conntrack_entry *entry)
{
	const struct ip *source = &entry->client.ip;
	bool is_masqueraded = !ip_eq(&entry->server.to_ip, source);
	bool never_ends = entry->client.protocol == PROTOCOL_UDP &&
			  !is_among(v->inside, &entry->server.ip);

	if (!ip_prefix_has(source->len == 4 ? v->range : v->range6, source))
		return entry->is_exit;
	if (address_list_has(v->senders, ip_last4(source)))
		return is_masqueraded && (entry->is_exit || never_ends);
	return entry->is_exit || (v->is_front && !is_masqueraded && never_ends);
}

bool stale_flows_include(void *flows, const struct conntrack_entry *entry)
{
	const struct verdicts *v = atomic_load(&((struct stale_flows *)flows)->current);

	return (entry->is_visit && is_among(v->flooders, &entry->client.ip)) ||
	       (v->knows_ports && is_stale_visit(v, entry)) ||
	       (v->knows_exits && is_stale_exit(v, entry));
}

/* ---- copying the desired state */

#define COPY(v, items, n) arena_memdup(&(v)->arena, items, (n) * sizeof(*(items)))

static struct address_list copy_pods(struct verdicts *v, struct siphash *hash,
				     struct address_list pods)
{
	siphash_u64(hash, pods.n);
	for (size_t i = 0; i < pods.n; i++)
		siphash_u64(hash, pods.items[i]);
	return (struct address_list){ pods.n, COPY(v, pods.items, pods.n) };
}

static void hash_ports(struct siphash *hash, struct port_range ports)
{
	siphash_u64(hash, (uint64_t)ports.protocol << 48 | (uint64_t)ports.to << 32 |
				  (uint64_t)ports.first << 16 | ports.last);
}

/* Just after a restart we may not have heard of all targets and senders. */
static struct verdicts *new_verdicts(const struct want_access *want,
				     const struct rtnl_addresses *own)
{
	const struct want_front *front = &want->front;
	struct verdicts *v = xcalloc(1, sizeof(*v));
	struct siphash hash;

	arena_init(&v->arena, ARENA_UNLIMITED);
	siphash_init(&hash, (const uint8_t[16]){ 0 });
	v->knows_ports = !front->is_undecided && (want->is_complete || front->n_open == 0);
	v->is_front = front->is_listed;
	v->knows_exits = want->is_complete || !front->has_entries;
	siphash_u64(&hash, (uint64_t)v->knows_ports << 1 | v->knows_exits);
	v->open = arena_array(&v->arena, front->n_open, sizeof(*v->open));
	for (; v->n_open < front->n_open; v->n_open++) {
		const struct want_open_ports *open = &front->open[v->n_open];

		hash_ports(&hash, open->ports);
		v->open[v->n_open] =
			(struct open_range){ open->ports,
					     copy_pods(v, &hash, open->publication->kept) };
	}
	for (size_t i = 0; i < front->spared.n; i++)
		hash_ports(&hash, front->spared.items[i]);
	v->spared = (struct port_list){ front->spared.n,
					COPY(v, front->spared.items, front->spared.n) };
	v->n_own = own->n;
	v->own = COPY(v, own->items, own->n);
	v->range = access_range(want, 4);
	v->range6 = access_range(want, 16);
	v->senders = copy_pods(v, &hash, front->senders);
	v->inside = (struct prefix_list){ front->inside.n,
					  COPY(v, front->inside.items, front->inside.n) };
	v->flooders = (struct prefix_list){ front->flooders.n,
					    COPY(v, front->flooders.items, front->flooders.n) };
	for (size_t i = 0; i < front->flooders.n; i++)
		siphash_update(&hash, front->flooders.items[i].ip.b,
			       front->flooders.items[i].ip.len);
	v->digest = siphash_final(&hash);
	return v;
}

static void free_verdicts(struct verdicts *v)
{
	for (struct verdicts *older; v; v = older) {
		older = v->older;
		arena_done(&v->arena);
		free(v);
	}
}

static void free_older(struct stale_flows *flows)
{
	struct verdicts *current = flows->current;

	if (flows->is_running)
		return;
	free_verdicts(current->older);
	current->older = NULL;
}

/* ---- deciding when the table must be read */

struct stale_flows *stale_flows_new(void)
{
	return xcalloc(1, sizeof(struct stale_flows));
}

void stale_flows_free(struct stale_flows *flows)
{
	free_verdicts(flows->current);
	free(flows);
}

void stale_flows_follow(struct stale_flows *flows, const struct want_access *want,
			const struct rtnl_addresses *own)
{
	struct verdicts *v = new_verdicts(want, own);

	v->older = flows->current;
	flows->is_unwritten |= !v->older || v->older->digest != v->digest;
	atomic_store(&flows->current, v);
	free_older(flows);
}

/* A node that has never had these rules has no such flows. */
void stale_flows_note_written(struct stale_flows *flows, const struct ruleset *ruleset)
{
	flows->is_due |= flows->is_unwritten && ruleset_has_had(ruleset, SUBJECT_FRONT);
	flows->is_unwritten = false;
}

/* The flows that began while the rules were missing have missed their translation. */
void stale_flows_note_repairs(struct stale_flows *flows, const struct ruleset *ruleset)
{
	flows->is_due |= flows->restorations != ruleset_restorations(ruleset) &&
			 ruleset_has_had(ruleset, SUBJECT_FRONT);
	flows->restorations = ruleset_restorations(ruleset);
}

bool stale_flows_are_due(const struct stale_flows *flows)
{
	return flows->is_due;
}

void stale_flows_begin(struct stale_flows *flows)
{
	flows->is_due = false;
	flows->is_running = true;
}

void stale_flows_end(struct stale_flows *flows)
{
	flows->is_running = false;
	free_older(flows);
}
