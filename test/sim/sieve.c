/* SPDX-License-Identifier: Apache-2.0 */
#include "sieve.h"

struct sieve_element {
	struct sieve_element *next;
	uint32_t ip;
	bool kept; /* the filter does not want it */
};

struct sieve_set {
	struct sieve_set *next;
	uint64_t id;
	struct sieve_element *elements;
};

struct sieve_pod {
	struct sieve_pod *next;
	char host_if[IFNAME_LEN_MAX + 1];
	struct filter_chain chains[DIRECTIONS];
};

static const struct sieve_set *find_set(const struct sieve *sieve, uint64_t id)
{
	const struct sieve_set *set = sieve->sets;

	while (set && set->id != id)
		set = set->next;
	return set;
}

static const struct sieve_pod *find_pod(const struct sieve *sieve, const char *host_if)
{
	const struct sieve_pod *pod = sieve->pods;

	while (pod && strcmp(pod->host_if, host_if) != 0)
		pod = pod->next;
	return pod;
}

static void add_element(struct sieve *sieve, struct sieve_set *set, uint32_t ip, bool kept)
{
	set->elements = arena_memdup(&sieve->arena,
				     &(struct sieve_element){ set->elements, ip, kept },
				     sizeof(*set->elements));
}

static void add_set(struct sieve *new, const struct sieve *old, const struct filter *filter,
		    uint64_t id)
{
	const struct sieve_set *had = find_set(old, id);
	struct filter_element element;
	struct filter_set wanted;
	bool is_wanted = filter->set(filter->state, id, &wanted);

	if (id == 0 || find_set(new, id))
		return;
	assert(!is_wanted || wanted.type == FILTER_ADDRESSES);
	new->sets =
		arena_memdup(&new->arena, &(struct sieve_set){ new->sets, id }, sizeof(*new->sets));
	for (size_t at = 0; filter->next_element(filter->state, id, &at, &element);)
		add_element(new, new->sets, element.ip, false);
	for (const struct sieve_element *it = had ? had->elements : NULL; it; it = it->next)
		if (!is_wanted ||
		    (!filter->knows(filter->state, it->ip) &&
		     !filter->has(filter->state, id, (struct filter_element){ .ip = it->ip })))
			add_element(new, new->sets, it->ip, true);
}

static void add_pod(struct sieve *new, const struct sieve *old, const struct filter *filter,
		    const struct filter_pod *wanted)
{
	const struct sieve_pod *kept = wanted->held ? find_pod(old, wanted->host_if) : NULL;
	struct sieve_pod *pod =
		arena_memdup(&new->arena, &(struct sieve_pod){ .next = new->pods }, sizeof(*pod));

	new->pods = pod;
	memcpy(pod->host_if, wanted->host_if, sizeof(pod->host_if));
	for (size_t d = 0; d < DIRECTIONS; d++) {
		struct filter_chain *chain = &pod->chains[d];

		if (kept)
			*chain = kept->chains[d];
		else if (!wanted->held || old->needed)
			(void)filter->chain(filter->state, wanted->chains[d], chain);
		chain->rules = arena_memdup(&new->arena, chain->rules,
					    chain->n_rules * sizeof(*chain->rules));
		for (size_t i = 0; i < chain->n_rules; i++)
			add_set(new, old, filter, chain->rules[i].set);
	}
}

void sieve_follow(struct sieve *sieve, const struct filter *filter)
{
	struct sieve new = { .needed = filter->needed };
	struct filter_pod pod;

	arena_init(&new.arena, ARENA_UNLIMITED);
	for (size_t at = 0; filter->needed && filter->next_pod(filter->state, &at, &pod);)
		add_pod(&new, sieve, filter, &pod);
	sieve_clear(sieve);
	*sieve = new;
}

void sieve_add_pod(struct sieve *sieve, uint32_t ip)
{
	for (struct sieve_set *set = sieve->sets; set; set = set->next)
		for (struct sieve_element **at = &set->elements; *at;)
			if ((*at)->kept && (*at)->ip == ip)
				*at = (*at)->next;
			else
				at = &(*at)->next;
}

void sieve_clear(struct sieve *sieve)
{
	arena_done(&sieve->arena);
	*sieve = (struct sieve){ 0 };
}

bool sieve_isolates(const struct sieve *sieve)
{
	for (const struct sieve_pod *pod = sieve->pods; pod; pod = pod->next)
		if (pod->chains[INGRESS].n_rules > 0 || pod->chains[EGRESS].n_rules > 0)
			return true;
	return false;
}

static bool set_has_ip(const struct sieve_set *set, uint32_t ip)
{
	for (const struct sieve_element *it = set ? set->elements : NULL; it; it = it->next)
		if (it->ip == ip)
			return true;
	return false;
}

bool sieve_passes(const struct sieve *sieve, const char *host_if, enum direction direction,
		  uint32_t other, uint16_t port)
{
	const struct sieve_pod *pod = find_pod(sieve, host_if);

	if (!pod)
		return !sieve->needed;
	for (size_t i = 0; i < pod->chains[direction].n_rules; i++) {
		const struct filter_rule *rule = &pod->chains[direction].rules[i];

		if (rule->first <= port && port <= rule->last &&
		    (rule->set == 0 || set_has_ip(find_set(sieve, rule->set), other)))
			return rule->action == RULE_ALLOW;
	}
	return true;
}
