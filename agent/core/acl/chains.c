/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compiles the policies of each local pod into one chain for each direction, and estimates a
 * policy's cost before it is compiled. Pods with the same policies and port numbers share their
 * chains.
 *
 * A pod that does not fit into its namespace's budget gets chains that allow nothing.
 */
#include "core/acl/private.h"

#include "base/xalloc.h"
#include "core/api/mutants.h"

/* Caches the sets of a rule, or of one of its ports, during chains_settle(). A set's id is a hash
 * of all the rule's peers, which is too expensive to compute again for each pod. */
struct rule_sets {
	const void *of;
	/* The number of sets in `at`. A rule without peers has one NULL set, which matches any
	 * address. */
	size_t n;
	struct set *at[RULE_SETS_MAX];
};

struct draft {
	struct policies *policies;
	struct sorted *known; /* the cache of struct rule_sets, sorted by `of` */
	const struct held_identity *identity;
	struct chain chain;
	size_t cap_rules, cap_sets, cap_names;
};

/* Whether the port's number must be looked up on the rule's peers. A named port is defined by the
 * receiving pod, so in an egress rule it may have a different number on each peer. The rule then
 * needs a set of (address, port) pairs. */
static bool is_named_by_peers(const struct policy_port *port, enum direction direction)
{
	return direction == EGRESS && port->name[0];
}

/* Lists the sets whose union is the rule's peers. `port` is a named egress port, or NULL. */
static size_t list_set_specs(const struct policy_rule *rule, enum direction direction,
			     const struct policy_port *port,
			     struct set_spec ret[static RULE_SETS_MAX])
{
	static const struct policy_peer all_pods = { .type = PEER_PODS };
	static const struct set_spec sorts[] = {
		{ FILTER_ADDRESSES, 0 }, { FILTER_RANGES, 4 },     { FILTER_RANGES, 16 },
		{ FILTER_ADDRESSES, 4 }, { FILTER_ADDRESSES, 16 }, /* nodes in an ipBlock */
	};
	size_t n = 0;

	for (size_t i = 0; i < (direction == INGRESS ? RULE_SETS_MAX : 3); i++) {
		struct set_spec spec = { .type = port ? FILTER_NAMED_PORT : sorts[i].type,
					 .family = sorts[i].family,
					 .n_peers = rule->n_peers,
					 .peers = rule->peers,
					 .port = port ? *port
						      : (struct policy_port){ .name = "" } };
		bool used = false;

		if (port && rule->n_peers == 0) {
			spec.n_peers = 1;
			spec.peers = &all_pods;
		}
		for (size_t p = 0; !used && p < spec.n_peers; p++)
			used = set_spec_includes(&spec, &spec.peers[p]);
		if (used)
			ret[n++] = spec;
	}
	return n;
}

/* ---- estimating a policy's size before it is compiled */

/* Adds the cost of the sets that a rule needs, and returns the number of those sets. */
static size_t add_sets_cost(struct policy_cost *cost, const struct policy_rule *rule,
			    enum direction direction, const struct policy_port *port, size_t times)
{
	struct set_spec specs[RULE_SETS_MAX];
	size_t n = list_set_specs(rule, direction, port, specs);

	for (size_t i = 0; i < n; i++) {
		cost->comparisons += times;
		for (size_t p = 0; p < specs[i].n_peers; p++) {
			const struct policy_peer *peer = &specs[i].peers[p];

			if (!set_spec_includes(&specs[i], peer))
				continue;
			if (peer->type == PEER_PODS)
				cost->comparisons += times * match_peer_comparisons(peer);
			else if (specs[i].type != FILTER_ADDRESSES)
				cost->networks += times * (1 + peer->n_except);
		}
	}
	return n;
}

static void add_rule_cost(struct policy_cost *cost, const struct policy_rule *rule,
			  enum direction direction)
{
	const struct policy_port *named = NULL;
	size_t n_named = 0, n_plain;

	for (size_t i = 0; i < rule->n_ports; i++)
		if (is_named_by_peers(&rule->ports[i], direction)) {
			named = &rule->ports[i];
			n_named++;
		}
	n_plain = rule->n_ports ? rule->n_ports - n_named : 1;
	if (named)
		cost->rules[direction] +=
			n_named * add_sets_cost(cost, rule, direction, named, n_named);
	if (n_plain > 0)
		cost->rules[direction] +=
			n_plain *
			(rule->n_peers ? add_sets_cost(cost, rule, direction, NULL, 1) : 1);
}

struct policy_cost chains_cost_of(const struct policy *policy)
{
	struct policy_cost cost = { .subject_comparisons =
					    match_selector_comparisons(&policy->subject.pods) };

	for (enum direction d = 0; d < DIRECTIONS; d++)
		for (size_t i = 0; policy->sides[d].applies && i < policy->sides[d].n_rules; i++)
			add_rule_cost(&cost, &policy->sides[d].rules[i], d);
	return cost;
}

/* ---- compiling policies into the rules of a chain */

static void add_rule(struct draft *draft, struct filter_rule rule, struct set *set)
{
	struct chain *chain = &draft->chain;
	size_t n = chain->n_rules++;

	VEC_RESERVE(chain->rules, draft->cap_rules, n + 1);
	VEC_RESERVE(chain->sets, draft->cap_sets, n + 1);
	rule.set = set ? set->id : 0;
	chain->rules[n] = rule;
	chain->sets[n] = set;
	if (set)
		set->refs++;
}

static const struct rule_sets *make_sets(struct draft *draft, const struct stored_object *stored,
					 const struct policy_rule *rule,
					 const struct policy_port *port)
{
	const void *of = port ? (const void *)port : rule;
	size_t place =
		SORTED_INDEX(draft->known, struct rule_sets, it, (uintptr_t)it->of < (uintptr_t)of);
	struct rule_sets *sets = sorted_at(draft->known, place);
	struct set_spec specs[RULE_SETS_MAX];
	size_t n;

	if (sets && sets->of == of)
		return sets;
	n = list_set_specs(rule, draft->chain.direction, port, specs);
	sets = xmalloc(sizeof(*sets));
	*sets = (struct rule_sets){ .of = of, .n = rule->n_peers == 0 ? 1 : n };
	for (size_t i = 0; i < n; i++) {
		specs[i].home = stored->space;
		sets->at[i] = set_make(draft->policies, &specs[i]);
	}
	acl_sorted_insert(draft->known, place, sets);
	return sets;
}

static void compile_rule(struct draft *draft, const struct stored_object *stored, const char *name,
			 const struct policy_rule *rule)
{
	static const struct policy_port any = { .name = "", .last = UINT16_MAX };
	struct filter_rule made = { .action = rule->action,
				    .tier = stored->object.policy.tier,
				    .policy = stored->id,
				    .policy_name = name };

	for (size_t i = 0; i < (rule->n_ports ? rule->n_ports : 1); i++) {
		const struct policy_port *port = rule->n_ports ? &rule->ports[i] : &any;
		bool by_peers = is_named_by_peers(port, draft->chain.direction);
		const struct rule_sets *sets;

		made.protocol = port->protocol;
		made.first = port->name[0] ? 0 : port->first;
		made.last = port->name[0] ? UINT16_MAX : port->last;
		if (port != &any && (port->protocol == 0 || made.first > made.last))
			/* A port with no protocol or an empty range must match nothing. Emit no
			 * rule for it, because protocol 0 in a compiled rule means "any
			 * protocol". */
			continue;
		if (port->name[0] && !by_peers) {
			made.first = made.last = match_named_port(draft->identity, port);
			if (made.first == 0)
				continue;
		}
		sets = make_sets(draft, stored, rule, by_peers ? port : NULL);
		for (size_t s = 0; s < sets->n; s++)
			add_rule(draft, made, sets->at[s]);
	}
}

static void add_denial(struct draft *draft, enum tier tier, uint64_t policy, const char *name)
{
	add_rule(draft,
		 (struct filter_rule){ .action = RULE_DENY,
				       .tier = tier,
				       .last = UINT16_MAX,
				       .policy = policy,
				       .policy_name = name },
		 NULL);
}

static void add_boundary(struct draft *draft)
{
	SCOPED_ARENA(arena);
	struct set_spec members = boundary_members(draft->identity, &arena);

	add_rule(draft,
		 (struct filter_rule){ .action = RULE_DENY,
				       .tier = TIER_ADMIN,
				       .boundary = boundary_of(draft->policies, draft->identity,
							       draft->chain.direction),
				       .last = UINT16_MAX,
				       .policy_name = "another network" },
		 set_make(draft->policies, &members));
}

static const char *keep_name(struct draft *draft, const struct object *policy)
{
	size_t scope_len = strlen(policy_scope(policy)), name_size = strlen(policy->name) + 1;
	char *name = xmalloc(scope_len + 1 + name_size);

	memcpy(name, policy_scope(policy), scope_len);
	name[scope_len] = '/';
	memcpy(name + scope_len + 1, policy->name, name_size);
	*VEC_PUSH(draft->chain.names, draft->chain.n_names, draft->cap_names) = name;
	return name;
}

static void compile_policy(struct draft *draft, const struct choice *choice)
{
	const struct policy *policy = &choice->stored->object.policy;
	const struct policy_side *side = &policy->sides[draft->chain.direction];
	const char *name = keep_name(draft, &choice->stored->object);

	draft->chain.excess |= choice->excess;
	for (size_t i = 0; i < side->n_rules; i++) {
		enum rule_effect effect = acl_choice_effect(choice, &side->rules[i]);

		if (effect == EFFECT_AS_WRITTEN)
			compile_rule(draft, choice->stored, name, &side->rules[i]);
		if (effect == EFFECT_DENY_ALL) {
			add_denial(draft, policy->tier, choice->stored->id, name);
			return;
		}
	}
}

/* Hashes a chain into its id, by which pods share it. The log message for a denied packet looks up
 * the responsible policies from this id. We therefore hash the policies as well as the rules:
 * otherwise two deny-all policies would share a chain, and the log could blame the wrong one. */
static uint64_t chain_id(const struct chain *chain, const struct choices *choices)
{
	crypto_generichash_state state;

	acl_id_begin(&state);
	acl_id_add_number(&state, chain->n_rules << 1 | chain->excess);
	for (size_t i = 0; i < chain->n_rules; i++) {
		const struct filter_rule *it = &chain->rules[i];

		acl_id_add_number(&state, it->set);
		acl_id_add_number(&state, it->policy);
		acl_id_add_number(&state,
				  (uint64_t)it->boundary << 56 | (uint64_t)it->action << 48 |
					  (uint64_t)it->tier << 40 | (uint64_t)it->protocol << 32 |
					  (uint64_t)it->first << 16 | it->last);
	}
	for (size_t i = 0; RULE(policy_chain_has_names, i < choices->n); i++)
		acl_id_add_number(&state, choices->items[i].stored->id);
	return acl_id_end(&state, 1 + chain->direction);
}

/* ---- the table of shared, reference-counted chains */

static size_t chain_index(const struct policies *policies, uint64_t id)
{
	return SORTED_INDEX(&policies->chains, struct chain, it, it->id < id);
}

struct chain *chain_find(const struct policies *policies, uint64_t id)
{
	struct chain *chain = sorted_at(&policies->chains, chain_index(policies, id));

	return chain && chain->id == id ? chain : NULL;
}

static void free_rules(struct chain *chain)
{
	for (size_t i = 0; i < chain->n_rules; i++)
		if (chain->sets[i])
			chain->sets[i]->refs--;
	for (size_t i = 0; i < chain->n_names; i++)
		free(chain->names[i]);
	free(chain->names);
	free(chain->rules);
	free(chain->sets);
}

static void release_chain(struct policies *policies, struct chain *chain)
{
	if (!chain || --chain->refs > 0)
		return;
	acl_filter_note(policies, (struct filter_change){ .what = FILTER_CHAIN, .id = chain->id });
	acl_sorted_remove(&policies->chains, chain_index(policies, chain->id));
	free_rules(chain);
	free(chain);
}

void chains_drop(struct policies *policies, struct local *local)
{
	for (size_t d = 0; d < DIRECTIONS; d++) {
		release_chain(policies, local->chains[d]);
		free(local->needs[d].sets);
	}
}

/* Compiles the pod's chain, and takes a reference. Returns NULL if all traffic is allowed. */
static struct chain *hold_chain(struct policies *policies, struct sorted *known,
				const struct local *local, enum direction direction)
{
	struct draft draft = { .policies = policies,
			       .known = known,
			       .identity = local->identity,
			       .chain.direction = direction };
	struct choices choices = { 0 };
	struct chain *chain;

	if (boundary_of(policies, local->identity, direction) != BOUNDARY_NONE)
		add_boundary(&draft);
	if (!local->open)
		choices = acl_choose(policies, local->identity, direction);
	if (local->closed)
		for (size_t i = 0; i < choices.n; i++)
			choices.items[i].disabled = true;
	for (size_t i = 0; i < choices.n; i++)
		if (!choices.isolated ||
		    choices.items[i].stored->object.policy.tier != TIER_BASELINE)
			compile_policy(&draft, &choices.items[i]);
	if (choices.isolated)
		add_denial(&draft, TIER_NAMESPACE, 0, NULL);
	draft.chain.id = draft.chain.n_rules > 0 ? chain_id(&draft.chain, &choices) : 0;
	free(choices.items);
	if (draft.chain.id == 0) {
		free_rules(&draft.chain);
		return NULL;
	}
	chain = chain_find(policies, draft.chain.id);
	if (chain) {
		free_rules(&draft.chain);
	} else {
		chain = xmemdup(&draft.chain, sizeof(*chain));
		acl_sorted_insert(&policies->chains, chain_index(policies, chain->id), chain);
		acl_filter_note(policies,
				(struct filter_change){ .what = FILTER_CHAIN, .id = chain->id });
	}
	chain->refs++;
	return chain;
}

/* ---- the budget of a namespace on this node */

static void note_need(struct need *need, const struct chain *chain)
{
	free(need->sets);
	*need = (struct need){ 0 };
	if (!chain)
		return;
	*need = (struct need){ chain->id, chain->n_rules,
			       xcalloc(chain->n_rules, sizeof(*need->sets)) };
	for (size_t i = 0; i < chain->n_rules; i++)
		need->sets[i] = chain->rules[i].set;
}

static void make_chains(struct policies *policies, struct sorted *known, struct local *local,
			bool closed)
{
	bool changed = !local->lent;

	local->closed = closed;
	for (enum direction d = 0; d < DIRECTIONS; d++) {
		struct chain *chain = hold_chain(policies, known, local, d);

		if (chain != local->chains[d])
			changed = true;
		release_chain(policies, local->chains[d]);
		local->chains[d] = chain;
		local->pod.chains[d] = chain ? chain->id : 0;
		if (!closed)
			note_need(&local->needs[d], chain);
	}
	if (changed)
		acl_filter_note_pod(policies, local);
	local->outdated = false;
	local->lent = true;
}

struct need_sum {
	size_t n_rules, n_sets;
	uint64_t sets[NS_SETS_MAX + 1]; /* the distinct set ids, in ascending order */
};

/* Adds one chain's rules and sets to its namespace's total. Returns false if the total then exceeds
 * the budget. */
static bool add_need(struct need_sum *sum, const struct need *need)
{
	for (size_t r = 0; r < need->n_rules && sum->n_sets <= NS_SETS_MAX; r++) {
		uint64_t id = need->sets[r];
		size_t at = VEC_LOWER_BOUND(sum->n_sets, i, sum->sets[i] < id);

		if (id == 0 || (at < sum->n_sets && sum->sets[at] == id))
			continue;
		memmove(&sum->sets[at + 1], &sum->sets[at], (sum->n_sets++ - at) * sizeof(id));
		sum->sets[at] = id;
	}
	sum->n_rules += need->n_rules;
	return GUARD(policy_space_rules, sum->n_rules <= NS_RULES_MAX) &&
	       GUARD(policy_space_sets, sum->n_sets <= NS_SETS_MAX);
}

/* The ids of the chains that a namespace's total includes, in ascending order. */
struct counted {
	size_t n, cap;
	uint64_t *chains;
};

static size_t place_of_chain(const struct counted *counted, uint64_t chain)
{
	return VEC_LOWER_BOUND(counted->n, i, counted->chains[i] < chain);
}

static bool is_counted(const struct counted *counted, const struct need *need)
{
	size_t at = place_of_chain(counted, need->chain);

	return need->chain == 0 || (at < counted->n && counted->chains[at] == need->chain);
}

/* Adds the pod's rules and sets to the total, counting shared ones once. Returns false, and adds
 * nothing, if the pod does not fit. */
static bool add_pod_needs(struct need_sum *sum, struct counted *counted, const struct local *local)
{
	const struct need *needs = local->needs;
	struct need_sum with;

	/* If the pod shares both chains with pods that are already counted, it adds nothing. Return
	 * before copying the 4 KiB `sum`, since this is the usual case and we get here for every
	 * local pod whenever a pod is added. */
	if (is_counted(counted, &needs[INGRESS]) && is_counted(counted, &needs[EGRESS]))
		return true;
	with = *sum;
	for (size_t d = 0; d < DIRECTIONS; d++)
		if (!is_counted(counted, &needs[d]) && !add_need(&with, &needs[d]))
			return false;
	*sum = with;
	for (size_t d = 0; d < DIRECTIONS; d++) {
		size_t at = place_of_chain(counted, needs[d].chain);

		if (!is_counted(counted, &needs[d]))
			*VEC_INSERT(counted->chains, counted->n, counted->cap, at) = needs[d].chain;
	}
	return true;
}

/* Decides which of a namespace's pods fit into its budget. Pods that fitted last time are counted
 * first, so that a new pod cannot use up the budget and get a running pod blocked. */
static void share_budget(struct local *first)
{
	struct need_sum sum = { 0 };
	struct counted counted = { 0 };

	for (struct local *local = first; local; local = local->sibling)
		local->did_fit = local->fits;
	for (int did_fit = 1; did_fit >= 0; did_fit--)
		for (struct local *local = first; local; local = local->sibling)
			if (local->did_fit == did_fit)
				local->fits = add_pod_needs(&sum, &counted, local);
	free(counted.chains);
}

static void settle_namespaces(struct policies *policies, struct sorted *known)
{
	policies->resume_at = instant_never();
	acl_locals_group(policies);
	for (size_t i = 0; i < policies->locals.n; i++) {
		struct local *first = policies->locals.at[i];

		if (!first->leads || budget_defers_namespace(policies, first))
			continue;
		for (struct local *local = first; local; local = local->sibling)
			if (local->outdated)
				make_chains(policies, known, local, false);
		share_budget(first);
		for (struct local *local = first; local; local = local->sibling)
			if (local->closed == local->fits)
				make_chains(policies, known, local, !local->fits);
	}
}

/* A shortcut for adding and deleting pods. Returns true if only pods without chains were added or
 * removed, in which case the budgets need not be recomputed. */
static bool settle_new_local(struct policies *policies, struct sorted *known)
{
	struct local *local = policies->new_local;

	if (policies->outdated || policies->too_many)
		return false;
	if (!local)
		return true;
	make_chains(policies, known, local, false);
	local->fits = !local->chains[INGRESS] && !local->chains[EGRESS];
	return local->fits;
}

void chains_settle(struct policies *policies)
{
	struct sorted known = { 0 };

	if (!settle_new_local(policies, &known))
		settle_namespaces(policies, &known);
	policies->new_local = NULL;
	acl_sorted_free(&known);
}
