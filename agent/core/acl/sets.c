/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Holds the address sets that the chains of local pods use. One set holds all of a rule's peers of
 * a kind, so the kernel needs a rule for each port rather than for each combination of peer and
 * port. When an address changes owner, it is tested once against each set. A new set is tested once
 * against each identity in the namespaces that it selects.
 */
#include "core/acl/private.h"

#include "base/xalloc.h"
#include "core/api/mutants.h"

/* ---- computing the hashes that serve as ids for sets, chains and policies */

void acl_id_begin(crypto_generichash_state *state)
{
	(void)crypto_generichash_init(state, NULL, 0, crypto_generichash_BYTES_MIN);
}

void acl_id_add_number(crypto_generichash_state *state, uint64_t number)
{
	uint8_t bytes[8];
	struct writer w = writer_to(bytes, sizeof(bytes));

	writer_le64(&w, number);
	(void)crypto_generichash_update(state, bytes, sizeof(bytes));
}

void acl_id_add_text(crypto_generichash_state *state, const char *text)
{
	(void)crypto_generichash_update(state, (const uint8_t *)text, strlen(text) + 1);
}

uint64_t acl_id_end(crypto_generichash_state *state, unsigned sort)
{
	uint8_t hash[crypto_generichash_BYTES_MIN];
	struct reader r = reader_of((struct bytes){ hash, sizeof(hash) });

	(void)crypto_generichash_final(state, hash, sizeof(hash));
	return reader_be64(&r) << 4 | sort;
}

static void id_add_selector(crypto_generichash_state *state, const struct selector *selector)
{
	acl_id_add_number(state, selector->n);
	for (size_t i = 0; i < selector->n; i++) {
		const struct requirement *it = &selector->items[i];

		acl_id_add_text(state, it->key);
		acl_id_add_number(state, it->n_values << 2 | it->op);
		for (size_t v = 0; v < it->n_values; v++)
			acl_id_add_text(state, it->values[v]);
	}
}

static void id_add_network(crypto_generichash_state *state, const struct ip_prefix *prefix)
{
	acl_id_add_number(state, (uint64_t)prefix->ip.len << 8 | prefix->len);
	(void)crypto_generichash_update(state, prefix->ip.b, prefix->ip.len);
}

bool set_spec_includes(const struct set_spec *spec, const struct policy_peer *peer)
{
	if (spec->family == 0)
		return peer->type == PEER_PODS;
	return peer->type == PEER_BLOCK &&
	       (spec->type == FILTER_ADDRESSES || peer->block.ip.len == spec->family);
}

static uint64_t spec_id(const struct set_spec *spec)
{
	crypto_generichash_state state;

	acl_id_begin(&state);
	acl_id_add_number(&state, spec->port.protocol);
	acl_id_add_text(&state, spec->port.name);
	for (size_t i = 0; i < spec->n_peers; i++) {
		const struct policy_peer *peer = &spec->peers[i];

		if (!set_spec_includes(spec, peer))
			continue;
		if (peer->type == PEER_BLOCK) {
			id_add_network(&state, &peer->block);
			acl_id_add_number(&state, peer->n_except);
			for (size_t e = 0; e < peer->n_except; e++)
				id_add_network(&state, &peer->except[e]);
			continue;
		}
		if (peer->is_denied)
			acl_id_add_text(&state, "denied");
		acl_id_add_number(&state, peer->own_namespace);
		if (!peer->own_namespace)
			id_add_selector(&state, &peer->namespaces);
		else
			STEP(policy_set_has_home, acl_id_add_text(&state, spec->home->name));
		id_add_selector(&state, &peer->pods);
	}
	return acl_id_end(&state, 1 + spec->type * 3 + (spec->family + 4U) / 8);
}

/* ---- finding, creating and freeing sets */

static size_t set_index(const struct policies *policies, uint64_t id)
{
	return SORTED_INDEX(&policies->sets, struct set, it, it->id < id);
}

struct set *set_find(const struct policies *policies, uint64_t id)
{
	struct set *set = sorted_at(&policies->sets, set_index(policies, id));

	return set && set->id == id ? set : NULL;
}

/* Returns the Bloom filter bits that a pod must have to match this selector. */
static uint64_t selector_bloom(const struct selector *selector)
{
	uint64_t bloom = 0;

	for (size_t i = 0; i < selector->n; i++)
		if (selector->items[i].op == SELECT_IN && selector->items[i].n_values == 1)
			bloom |= identity_label_bloom(selector->items[i].key,
						      selector->items[i].values[0]);
	return bloom;
}

static bool set_may_have(const struct set *set, uint64_t bloom)
{
	bool possible = false;

	for (size_t i = 0; i < NEEDS_MAX; i++)
		if ((set->needs[i] & ~bloom) == 0)
			possible = true;
	return possible;
}

struct set *set_make(struct policies *policies, const struct set_spec *spec)
{
	_cleanup_(freep) struct policy_peer *taken = NULL;
	size_t n = 0, n_home = 0, name_size = strlen(spec->port.name) + 1;
	const struct policy_peer *peers;
	uint64_t id = spec_id(spec);
	struct set *set = set_find(policies, id);

	if (set)
		return set;
	taken = xcalloc(spec->n_peers, sizeof(*taken));
	for (size_t i = 0; i < spec->n_peers; i++)
		if (set_spec_includes(spec, &spec->peers[i])) {
			taken[n++] = spec->peers[i];
			n_home += spec->peers[i].type == PEER_PODS && spec->peers[i].own_namespace;
		}
	set = objects_copy_peers(taken, spec->family ? 0 : n, sizeof(*set) + name_size, &peers);
	*set = (struct set){ .id = id, .spec = *spec, .at_home = n_home == n };
	set->spec.peers = peers;
	set->spec.n_peers = spec->family ? 0 : n;
	set->spec.home = n_home > 0 ? acl_namespace_hold(policies, spec->home->name) : NULL;
	set->spec.port.name = memcpy(set + 1, spec->port.name, name_size);
	memset(set->needs, spec->family ? 0 : 0xff, sizeof(set->needs));
	for (size_t i = 0; i < n; i++)
		set->needs[i % NEEDS_MAX] &= selector_bloom(&taken[i].pods);
	set->comparisons = spec->type == FILTER_NAMED_PORT;
	for (size_t i = 0; i < set->spec.n_peers; i++)
		set->comparisons += match_peer_comparisons(&peers[i]);
	set->ranges = cidr_make_ranges(taken, n, &set->n_ranges);
	acl_sorted_insert(&policies->sets, set_index(policies, id), set);
	return set;
}

void sets_remove_unused(struct policies *policies)
{
	struct sorted *sets = &policies->sets;
	size_t n = 0;

	for (size_t i = 0; i < sets->n; i++) {
		struct set *set = sets->at[i];

		if (set->refs > 0) {
			sets->at[n++] = set;
			continue;
		}
		acl_filter_note(policies,
				(struct filter_change){ .what = FILTER_SET, .id = set->id });
		acl_namespace_release(policies, set->spec.home);
		free(set->elements);
		free(set->ranges);
		free(set);
	}
	sets->n = n;
}

/* ---- estimating the CPU time needed to find a set's pods */

/* Returns the most label comparisons needed to decide whether a pod of this namespace is in the
 * set, or 0 if the set does not select the namespace. */
static size_t comparisons_in(const struct policies *policies, const struct set *set,
			     const struct ns_state *space)
{
	const struct set_spec *spec = &set->spec;
	size_t comparisons = 0, named = spec->type == FILTER_NAMED_PORT;

	if (set->at_home)
		return space == spec->home ? set->comparisons : 0;
	for (size_t i = 0; i < spec->n_peers; i++)
		if (match_peer_ns(policies, &spec->peers[i], spec->home, space))
			comparisons += match_peer_comparisons(&spec->peers[i]);
	return comparisons > 0 || spec->family != 0 ? comparisons + named : 0;
}

static uint64_t pod_effort(const struct set *set, size_t comparisons, uint64_t bloom)
{
	return 1 + (set_may_have(set, bloom) ? comparisons * COMPARISON_EFFORT : 0);
}

static uint64_t holder_effort(const struct policies *policies, const struct set *set,
			      struct holder holder)
{
	size_t comparisons = holder.identity ? comparisons_in(policies, set, holder.identity->space)
					     : 0;

	return comparisons > 0 ? pod_effort(set, comparisons, holder.identity->bloom) : 0;
}

uint64_t set_effort(const struct policies *policies, const struct set *set)
{
	return (set->knowledge == SET_OUTDATED ? 0 : set->effort) +
	       (set->at_home
			? 0
			: (uint64_t)policies->n_populated * set->comparisons * COMPARISON_EFFORT);
}

void set_estimate(const struct policies *policies, struct set *set)
{
	size_t n = set->at_home ? 1 : policies->spaces.n;
	uint64_t effort = 0;

	if (set->knowledge != SET_OUTDATED)
		return;
	for (size_t s = 0; set->comparisons > 0 && s < n; s++) {
		const struct ns_state *space = set->at_home ? set->spec.home
							    : policies->spaces.at[s];
		size_t comparisons = space->n_ns_pods > 0 ? comparisons_in(policies, set, space)
							  : 0;

		for (size_t i = 0; comparisons > 0 && i < space->n_ns_pods; i++)
			effort += pod_effort(set, comparisons, space->ns_pods[i].bloom);
	}
	set->effort = effort;
	set->knowledge = SET_ESTIMATED;
}

/* ---- keeping the sets up to date as pods, nodes and namespaces change */

/* Returns the set element for the pod or node at this address. The element's address is 0 if it
 * does not belong in the set. */
static struct filter_element wanted_element(const struct policies *policies, const struct set *set,
					    uint32_t ip, struct holder holder)
{
	const struct set_spec *spec = &set->spec;
	bool named = spec->type == FILTER_NAMED_PORT, wanted = false;
	uint16_t port = named ? match_named_port(holder.identity, &spec->port) : 0;

	if (spec->type == FILTER_RANGES || (named && port == 0))
		return (struct filter_element){ 0 };
	if (spec->family == 0) {
		for (size_t i = 0; holder.identity && !wanted && i < spec->n_peers; i++)
			wanted = match_peer_identity(policies, &spec->peers[i], spec->home,
						     holder.identity);
	} else if (named) {
		struct ip own = spec->family == 4 ? ip_from4(ip)
						  : ip6_of(policies->prefix6, policies->range, ip);

		wanted = cidr_ranges_have(set->ranges, set->n_ranges, &own);
	} else {
		wanted = holder.node.len > 0 &&
			 cidr_ranges_have(set->ranges, set->n_ranges, &holder.node);
	}
	return wanted ? (struct filter_element){ ip, port } : (struct filter_element){ 0 };
}

static size_t element_index(const struct set *set, uint32_t ip)
{
	return VEC_LOWER_BOUND(set->n_elements, i, set->elements[i].ip < ip);
}

bool set_has(const struct set *set, struct filter_element element)
{
	size_t i = element_index(set, element.ip);

	return i < set->n_elements && set->elements[i].ip == element.ip &&
	       set->elements[i].port == element.port;
}

static void note_element(struct policies *policies, const struct set *set,
			 struct filter_element element)
{
	acl_filter_note(policies, (struct filter_change){ .what = FILTER_ELEMENT,
							  .id = set->id,
							  .element = element });
}

static void replace_element(struct policies *policies, struct set *set, struct filter_element old,
			    struct filter_element new)
{
	size_t i = element_index(set, old.ip ? old.ip : new.ip);

	set->size = set->size + (new.ip != 0) - (old.ip != 0);
	policies->outdated = true;
	if (set->emptied)
		return;
	if (old.ip) {
		VEC_REMOVE(set->elements, set->n_elements, i);
		STEP(policy_removal_listed, note_element(policies, set, old));
	}
	if (new.ip) {
		*VEC_INSERT(set->elements, set->n_elements, set->cap_elements, i) = new;
		note_element(policies, set, new);
	}
}

void sets_update(struct policies *policies, uint32_t ip, struct holder before, struct holder after)
{
	const struct ns_state *from = before.identity ? before.identity->space : NULL;
	const struct ns_state *to = after.identity ? after.identity->space : NULL;
	uint64_t bloom = (before.identity ? before.identity->bloom : 0) |
			 (after.identity ? after.identity->bloom : 0);
	uint64_t effort = 0;

	for (size_t i = 0; i < policies->sets.n; i++) {
		struct set *set = policies->sets.at[i];
		struct filter_element old, new;
		bool concerned = !set->at_home || set->spec.home == from || set->spec.home == to;

		if (concerned && set->knowledge != SET_OUTDATED)
			set->effort = set->effort + holder_effort(policies, set, after) -
				      holder_effort(policies, set, before);
		effort += set_effort(policies, set);
		if (!concerned || set->knowledge != SET_MEASURED || !set_may_have(set, bloom))
			continue;
		old = wanted_element(policies, set, ip, before);
		new = wanted_element(policies, set, ip, after);
		if (old.ip != new.ip || old.port != new.port)
			replace_element(policies, set, old, new);
	}
	if (policies->over_budget || effort > NS_EFFORT_MAX)
		policies->outdated = true;
}

void sets_relabel(struct policies *policies, struct ns_state *space, const struct labels *labels)
{
	const struct labels *old = space->labels;

	for (size_t i = 0; space->n_ns_pods > 0 && i < policies->sets.n; i++) {
		struct set *set = policies->sets.at[i];

		for (size_t p = 0; set->knowledge != SET_OUTDATED && p < set->spec.n_peers; p++) {
			const struct policy_peer *peer = &set->spec.peers[p];
			bool had;

			space->labels = old;
			had = match_peer_ns(policies, peer, set->spec.home, space);
			space->labels = labels;
			if (RULE(policy_follows_relabel,
				 had != match_peer_ns(policies, peer, set->spec.home, space))) {
				set->knowledge = SET_OUTDATED;
				policies->outdated = true;
			}
		}
	}
	space->labels = labels;
}

void sets_outdate(struct policies *policies)
{
	for (size_t i = 0; i < policies->sets.n; i++)
		((struct set *)policies->sets.at[i])->knowledge = SET_OUTDATED;
	policies->outdated = true;
}

/* ---- rebuilding a set */

static void add_element(struct element_list *list, struct filter_element element)
{
	if (element.ip != 0)
		*VEC_PUSH(list->items, list->n, list->cap) = element;
}

/* Appends to `list` the namespace's pods that belong in the set. To save comparisons, we use a copy
 * of the set (`narrow`) with only the peers that select this namespace. Pods with the same identity
 * are adjacent, so the selectors are evaluated only for the first of them. */
static void collect_ns_pods(const struct policies *policies, const struct set *set,
			    const struct ns_state *space, struct element_list *list)
{
	const struct set_spec *spec = &set->spec;
	const struct ns_pod *at = space->ns_pods;
	_cleanup_(freep) struct policy_peer *peers = NULL;
	struct filter_element element = { 0 };
	struct set narrow;

	if (space->n_ns_pods == 0 || comparisons_in(policies, set, space) == 0)
		return;
	narrow = *set;
	narrow.spec.peers = peers = xcalloc(spec->n_peers, sizeof(*peers));
	narrow.spec.n_peers = 0;
	for (size_t i = 0; i < spec->n_peers; i++)
		if (match_peer_ns(policies, &spec->peers[i], spec->home, space))
			peers[narrow.spec.n_peers++] = spec->peers[i];
	for (size_t i = 0; i < space->n_ns_pods; i++) {
		if (!set_may_have(set, at[i].bloom))
			continue;
		if (i == 0 || at[i].identity != at[i - 1].identity || spec->family != 0)
			element = wanted_element(policies, &narrow, at[i].ip,
						 (struct holder){ .identity = at[i].identity });
		else if (element.ip)
			element.ip = at[i].ip;
		add_element(list, element);
	}
}

static struct element_list collect_elements(const struct policies *policies, const struct set *set)
{
	struct element_list list = { 0 };

	if (set->at_home) {
		collect_ns_pods(policies, set, set->spec.home, &list);
	} else if (set->spec.type == FILTER_ADDRESSES && set->spec.family != 0) {
		struct ip outside;
		uint32_t ip;

		for (size_t i = 0; (ip = node_table_at(policies, i, &outside)) != 0; i++)
			if (cidr_ranges_have(set->ranges, set->n_ranges, &outside) &&
			    acl_holder_at(policies, ip).node.len > 0)
				add_element(&list, (struct filter_element){ .ip = ip });
	} else if (set->spec.type != FILTER_RANGES) {
		for (size_t i = 0; i < policies->spaces.n; i++)
			collect_ns_pods(policies, set, policies->spaces.at[i], &list);
	}
	return list;
}

static int compare_elements(const void *a, const void *b)
{
	uint32_t x = ((const struct filter_element *)a)->ip,
		 y = ((const struct filter_element *)b)->ip;

	return (x > y) - (x < y);
}

static void note_missing(struct policies *policies, const struct set *from, const struct set *in)
{
	for (size_t i = 0; i < from->n_elements && !policies->too_many; i++)
		if (!set_has(in, from->elements[i]))
			note_element(policies, from, from->elements[i]);
}

static void store_elements(struct policies *policies, struct set *set, struct element_list list)
{
	struct set old = *set;

	if (list.n > 1)
		qsort(list.items, list.n, sizeof(*list.items), compare_elements);
	set->elements = list.items;
	set->n_elements = list.n;
	set->cap_elements = list.cap;
	if (set->lent) {
		note_missing(policies, &old, set);
		note_missing(policies, set, &old);
	} else {
		acl_filter_note(policies,
				(struct filter_change){ .what = FILTER_SET, .id = set->id });
	}
	free(old.elements);
	set->lent = true;
}

void set_measure(const struct policies *policies, struct set *set)
{
	set_estimate(policies, set);
	set->fresh = collect_elements(policies, set);
	set->has_fresh = true;
	set->size = set->fresh.n;
	set->knowledge = SET_MEASURED;
}

void set_commit(struct policies *policies, struct set *set, bool in_budget)
{
	if (in_budget && !set->has_fresh && (set->emptied || set->knowledge != SET_MEASURED))
		set_measure(policies, set);
	if (in_budget && set->has_fresh)
		store_elements(policies, set, set->fresh);
	else if (set->has_fresh)
		free(set->fresh.items);
	if (!in_budget && !set->emptied)
		store_elements(policies, set, (struct element_list){ 0 });
	set->has_fresh = false;
	set->emptied = !in_budget;
}
