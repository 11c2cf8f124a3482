/* SPDX-License-Identifier: Apache-2.0 */
/* Exports the compiled policy chains and address sets as a struct filter, which io/ruleset writes
 * to nftables. Each export lists the changes since the previous one. This file also explains which
 * size limit a namespace has exceeded. */
#include "core/acl/private.h"

#include "core/api/mutants.h"
#include "weft/limits.h"

static bool show_set(const struct set *set, struct filter_set *ret)
{
	if (!set)
		return false;
	*ret = (struct filter_set){ .id = set->id,
				    .type = set->spec.type,
				    .family = set->spec.family };
	if (ret->type == FILTER_RANGES) {
		ret->n_ranges = set->n_ranges;
		ret->ranges = set->ranges;
	}
	return true;
}

static bool show_chain(const struct chain *chain, struct filter_chain *ret)
{
	if (chain)
		*ret = (struct filter_chain){ .id = chain->id,
					      .direction = chain->direction,
					      .n_rules = chain->n_rules,
					      .rules = chain->rules };
	return chain != NULL;
}

static bool show_pod(const struct local *local, struct filter_pod *ret)
{
	if (!local || !local->lent)
		return false;
	*ret = local->pod;
	return true;
}

static bool get_set(const void *state, uint64_t id, struct filter_set *ret)
{
	return show_set(set_find(state, id), ret);
}

static bool get_chain(const void *state, uint64_t id, struct filter_chain *ret)
{
	return show_chain(chain_find(state, id), ret);
}

static bool get_pod(const void *state, const char *host_if, struct filter_pod *ret)
{
	return show_pod(acl_local_named(state, host_if), ret);
}

static bool has_element(const void *state, uint64_t id, struct filter_element element)
{
	const struct set *set = set_find(state, id);

	return set && set_has(set, element);
}

static bool next_set(const void *state, size_t *cursor, struct filter_set *ret)
{
	return show_set(sorted_at(&((const struct policies *)state)->sets, (*cursor)++), ret);
}

static bool next_chain(const void *state, size_t *cursor, struct filter_chain *ret)
{
	return show_chain(sorted_at(&((const struct policies *)state)->chains, (*cursor)++), ret);
}

static bool next_pod(const void *state, size_t *cursor, struct filter_pod *ret)
{
	const struct sorted *locals = &((const struct policies *)state)->locals;

	while (*cursor < locals->n)
		if (show_pod(locals->at[(*cursor)++], ret))
			return true;
	return false;
}

static bool next_element(const void *state, uint64_t id, size_t *cursor, struct filter_element *ret)
{
	const struct set *set = set_find(state, id);

	if (!set || *cursor >= set->n_elements)
		return false;
	*ret = set->elements[(*cursor)++];
	return true;
}

static bool knows_block(const void *state, uint32_t ip)
{
	return acl_know(state, ip);
}

enum match { MATCH_NOT, MATCH_UNKNOWN, MATCH };

static enum match match_set(const struct policies *policies, const struct set *set,
			    const struct ip *ip, uint16_t port)
{
	struct filter_element element = { acl_ip4(policies, ip),
					  set->spec.type == FILTER_NAMED_PORT ? port : 0 };

	if (set->spec.family != 0 && set->spec.family != ip->len)
		return MATCH_NOT;
	if (set->spec.type == FILTER_RANGES)
		return cidr_ranges_have(set->ranges, set->n_ranges, ip) ? MATCH : MATCH_NOT;
	if (set_has(set, element))
		return MATCH;
	return element.ip == 0 || GUARD(policy_refuses_known, acl_know(policies, element.ip))
		       ? MATCH_NOT
		       : MATCH_UNKNOWN;
}

static bool covers_port(const struct filter_rule *rule, const struct flow *flow)
{
	if (rule->protocol != 0 && rule->protocol != flow->protocol)
		return false;
	return flow->port >= rule->first && flow->port <= rule->last;
}

bool acl_refuse(const struct policies *policies, const struct flow *flow, enum direction direction)
{
	const struct ip *own = direction == INGRESS ? &flow->to : &flow->from;
	const struct ip *other = direction == INGRESS ? &flow->from : &flow->to;
	const struct local *local = acl_local_at(policies, acl_ip4(policies, own));
	const struct chain *chain = local && GUARD(policy_refuses_held, !local->pod.held)
					    ? local->chains[direction]
					    : NULL;
	enum tier from = TIER_ADMIN;

	for (size_t i = 0; chain && i < chain->n_rules; i++) {
		const struct filter_rule *rule = &chain->rules[i];
		enum match match;

		if (rule->tier < from || !covers_port(rule, flow))
			continue;
		match = chain->sets[i] ? match_set(policies, chain->sets[i], other, flow->port)
				       : MATCH;
		if (rule->boundary != BOUNDARY_NONE && match != MATCH_UNKNOWN)
			match = match == MATCH_NOT &&
						boundary_concerns(policies, rule->boundary, other)
					? MATCH
					: MATCH_NOT;
		if (match == MATCH && rule->action == RULE_PASS)
			from = rule->tier + 1;
		else if (match != MATCH_NOT)
			return match == MATCH && rule->action == RULE_DENY;
	}
	return false;
}

/* Whether the set covers every IPv4 address. A rule without a set (NULL) matches any address. */
static bool has_all_of_ipv4(const struct set *set)
{
	return !set ||
	       (set->spec.family == 4 && set->n_ranges == 1 && ip_to4(&set->ranges[0].first) == 0 &&
		ip_to4(&set->ranges[0].last) == UINT32_MAX);
}

bool acl_may_send_out(const struct policies *policies, uint32_t ip)
{
	const struct local *local = acl_local_at(policies, ip);
	const struct chain *chain = local ? local->chains[EGRESS] : NULL;
	enum tier from = TIER_ADMIN, passed_to = TIER_ADMIN;

	for (size_t i = 0; chain && i < chain->n_rules; i++) {
		const struct filter_rule *rule = &chain->rules[i];
		const struct set *set = chain->sets[i];

		if (rule->boundary == BOUNDARY_ALL)
			return false;
		if (rule->tier < from || (set && set->spec.type != FILTER_RANGES))
			continue;
		if (rule->action == RULE_ALLOW)
			return true;
		if (rule->action == RULE_PASS)
			passed_to = rule->tier + 1;
		if (rule->protocol != 0 || !has_all_of_ipv4(set))
			continue;
		/* This rule matches everything, so only traffic that was passed on gets further. */
		if (passed_to <= rule->tier)
			return false;
		from = passed_to;
	}
	return local != NULL;
}

bool acl_changed(const struct policies *policies)
{
	return policies->outdated || policies->new_local || policies->too_many ||
	       policies->n_changes > 0;
}

bool acl_has_chains(const struct policies *policies)
{
	return policies->chains.n > 0;
}

bool acl_isolates(const struct policies *policies)
{
	bool any = acl_has_chains(policies);

	for (size_t i = 0; !any && i < policies->locals.n; i++)
		any = ((const struct local *)policies->locals.at[i])->pod.held;
	return any;
}

void acl_export(struct policies *policies, struct arena *arena, struct filter *ret)
{
	chains_settle(policies);
	budget_settle_sets(policies);
	*ret = (struct filter){
		.state = policies,
		.needed = acl_isolates(policies),
		.set = get_set,
		.chain = get_chain,
		.pod = get_pod,
		.has = has_element,
		.next_set = next_set,
		.next_chain = next_chain,
		.next_pod = next_pod,
		.next_element = next_element,
		.knows = knows_block,
		.n_changes = policies->too_many ? 0 : policies->n_changes,
		.too_many = policies->too_many,
	};
	ret->changes =
		arena_memdup(arena, policies->changes, ret->n_changes * sizeof(*ret->changes));
	policies->n_changes = 0;
	policies->outdated = policies->too_many = false;
}

size_t acl_of_chain(const struct policies *policies, uint64_t chain, struct arena *arena,
		    const struct object *const **ret)
{
	const struct chain *found = chain_find(policies, chain);

	*ret = NULL;
	for (size_t i = 0; found && i < policies->locals.n; i++) {
		const struct local *local = policies->locals.at[i];

		if (local->chains[found->direction] == found) {
			struct choices choices =
				acl_choose(policies, local->identity, found->direction);
			size_t n = acl_choices_isolating(&choices, arena, ret);

			free(choices.items);
			return n;
		}
	}
	return 0;
}

static const char *describe_excess(const struct policies *policies, const struct local *local,
				   const struct chain *chain, struct arena *arena)
{
	struct choices choices = { 0 };
	const struct object *excess = NULL;

	if (acl_find(policies, OBJECT_POLICY, local->identity->ns, KUBE_CLOSING))
		return arena_printf(
			arena,
			"namespace %s has the largest policies and there is no room for them, so "
			"its pods' traffic is blocked: delete some policies",
			local->identity->ns);
	if (local->closed)
		return arena_printf(
			arena,
			"namespace %s needs more than %d rules or %d sets on this node, so some "
			"of its pods' traffic is blocked: use fewer rules or ports",
			local->identity->ns, NS_RULES_MAX, NS_SETS_MAX);
	if (chain->excess)
		choices = acl_choose(policies, local->identity, chain->direction);
	for (size_t i = 0; i < choices.n && !excess; i++)
		if (choices.items[i].excess)
			excess = &choices.items[i].stored->object;
	free(choices.items);
	if (excess)
		return arena_printf(arena,
				    "policy %s/%s has too many selectors, peers or ports, and "
				    "allows nothing: shorten it or other policies of its namespace",
				    policy_scope(excess), excess->name);
	for (size_t i = 0; i < chain->n_rules; i++)
		if (chain->sets[i] && chain->sets[i]->emptied)
			return arena_printf(
				arena,
				"the rules of namespace %s select or search too many pods, so "
				"they allow none: use fewer or narrower selectors",
				local->identity->ns);
	return NULL;
}

const char *acl_excess(const struct policies *policies, struct arena *arena)
{
	const char *text = NULL;

	for (size_t i = 0; i < policies->locals.n && !text; i++) {
		const struct local *local = policies->locals.at[i];

		for (size_t d = 0; d < DIRECTIONS && !text; d++)
			if (local->identity && local->chains[d])
				text = describe_excess(policies, local, local->chains[d], arena);
	}
	return text;
}
