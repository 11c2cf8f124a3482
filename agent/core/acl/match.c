/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The semantics of network policy (policy.md 2): what a selector matches, which policies apply to a
 * pod, and whether a flow is allowed. Sets and chains are built with the same functions. If a pod's
 * labels are unknown, a rule allows it only if it would with any labels, and denies it if it might.
 */
#include "core/acl/private.h"

#include "core/api/mutants.h"

#define NAME_LABEL "kubernetes.io/metadata.name"

static const char *label_value(const struct labels *labels, const char *key)
{
	const struct label *label =
		VEC_FIND(labels->items, labels->n, i, strcmp(labels->items[i].key, key));

	return label ? label->value : NULL;
}

/* `value` is NULL if the object has no label with the requirement's key. */
static bool requirement_holds(const struct requirement *requirement, const char *value)
{
	bool listed = false;

	if (requirement->op == SELECT_EXISTS || requirement->op == SELECT_DOES_NOT_EXIST)
		return (value != NULL) == (requirement->op == SELECT_EXISTS);
	for (size_t i = 0; value && !listed && i < requirement->n_values; i++)
		listed = strcmp(requirement->values[i], value) == 0;
	return listed == (requirement->op == SELECT_IN);
}

enum selected { SELECTED_NOT, SELECTED_PERHAPS, SELECTED };

static enum selected selects_identity(const struct selector *selector,
				      const struct held_identity *identity)
{
	enum selected selected = SELECTED;

	if (RULE(policy_unlabelled, identity->unlabelled))
		return selector->n == 0 ? SELECTED : SELECTED_PERHAPS;
	for (size_t i = 0; i < selector->n; i++) {
		const struct requirement *it = &selector->items[i];

		if (identity->incomplete && !boundary_is_label(it->key))
			selected = SELECTED_PERHAPS;
		else if (!requirement_holds(it, identity_label(identity, it->key)))
			return SELECTED_NOT;
	}
	return selected;
}

size_t match_selector_comparisons(const struct selector *selector)
{
	size_t comparisons = 0;

	for (size_t i = 0; i < selector->n; i++)
		comparisons += selector->items[i].n_values ? selector->items[i].n_values : 1;
	return comparisons;
}

size_t match_peer_comparisons(const struct policy_peer *peer)
{
	return 1 + match_selector_comparisons(&peer->namespaces) +
	       match_selector_comparisons(&peer->pods);
}

bool match_peer_ns(const struct policies *policies, const struct policy_peer *peer,
		   const struct ns_state *home, const struct ns_state *space)
{
	if (peer->type != PEER_PODS)
		return false;
	if (peer->own_namespace)
		return space == home;
	for (size_t i = 0; i < peer->namespaces.n; i++) {
		const struct requirement *it = &peer->namespaces.items[i];
		const char *value = NULL;

		if (strcmp(it->key, NAME_LABEL) == 0)
			value = space->name;
		else if (space->labels)
			value = label_value(space->labels, it->key);
		else if (RULE(policy_unheard_namespace, policies->namespaces_expected))
			return false;
		if (!requirement_holds(it, value))
			return false;
	}
	return true;
}

bool match_peer_identity(const struct policies *policies, const struct policy_peer *peer,
			 const struct ns_state *home, const struct held_identity *identity)
{
	enum selected selected;

	if (!match_peer_ns(policies, peer, home, identity->space))
		return false;
	selected = selects_identity(&peer->pods, identity);
	return selected == SELECTED || (selected == SELECTED_PERHAPS && peer->is_denied);
}

uint16_t match_named_port(const struct held_identity *identity, const struct policy_port *port)
{
	for (size_t i = 0; identity && i < identity->n_ports; i++) {
		struct named_port it = identity_port_at(identity, i);

		if (it.protocol == port->protocol && strcmp(it.name, port->name) == 0)
			return it.number;
	}
	return 0;
}

/* ---- choosing the policies that apply to a pod */

static enum selected policy_selects(const struct policies *policies,
				    const struct stored_object *stored,
				    const struct held_identity *identity)
{
	const struct policy *policy = &stored->object.policy;

	if (!identity)
		return SELECTED_PERHAPS;
	if (policy->tier != TIER_NAMESPACE &&
	    !match_peer_ns(policies, &policy->subject, stored->space, identity->space))
		return !identity->space->labels && policies->namespaces_expected ? SELECTED_PERHAPS
										 : SELECTED_NOT;
	return selects_identity(&policy->subject.pods, identity);
}

/* Collects the policies from `first` to `end` that apply to a pod. The total size of a namespace's
 * policies is limited, and a policy that does not fit is disabled: it isolates the pod but allows
 * nothing. Policies are counted in name order, so that all nodes disable the same ones. A policy
 * that exceeds a limit is not counted towards it, so smaller ones after it can still fit. */
static void choose_among(const struct policies *policies, size_t first, size_t end,
			 const struct held_identity *identity, enum direction direction,
			 struct choices *ret)
{
	size_t subject_comparisons = 0, comparisons = 0, networks = 0, rules = 0;

	for (size_t i = first; i < end; i++) {
		const struct stored_object *stored = policies->objects[OBJECT_POLICY].at[i];
		const struct policy *policy = &stored->object.policy;
		const struct policy_cost *cost = &stored->cost;
		bool asked = GUARD(policy_subject_comparisons,
				   subject_comparisons + cost->subject_comparisons <=
					   NS_SUBJECT_COMPARISONS_MAX);
		bool fits = asked &&
			    GUARD(policy_comparisons,
				  comparisons + cost->comparisons <= NS_COMPARISONS_MAX) &&
			    GUARD(policy_networks, networks + cost->networks <= NS_NETWORKS_MAX);
		enum selected selected;

		subject_comparisons += asked ? cost->subject_comparisons : 0;
		comparisons += fits ? cost->comparisons : 0;
		networks += fits ? cost->networks : 0;
		if (!policy->sides[direction].applies)
			continue;
		selected = asked ? policy_selects(policies, stored, identity) : SELECTED;
		if (selected == SELECTED_NOT)
			continue;
		if (selected == SELECTED && fits) {
			fits = GUARD(policy_rules,
				     rules + cost->rules[direction] <= CHAIN_RULES_MAX);
			rules += fits ? cost->rules[direction] : 0;
		}
		*VEC_PUSH(ret->items, ret->n, ret->cap) =
			(struct choice){ stored, .excess = selected == SELECTED && !fits,
					 .disabled = selected != SELECTED || !fits };
		if (policy->tier == TIER_NAMESPACE)
			ret->isolated = true;
	}
}

static int compare_choices(const void *a, const void *b)
{
	const struct object *x = &((const struct choice *)a)->stored->object;
	const struct object *y = &((const struct choice *)b)->stored->object;
	int order = strcmp(x->ns, y->ns);

	if (x->policy.tier != y->policy.tier)
		return x->policy.tier < y->policy.tier ? -1 : 1;
	if (x->policy.priority != y->policy.priority)
		return x->policy.priority < y->policy.priority ? -1 : 1;
	return order ? order : strcmp(x->name, y->name);
}

struct choices acl_choose(const struct policies *policies, const struct held_identity *identity,
			  enum direction direction)
{
	const struct sorted *all = &policies->objects[OBJECT_POLICY];
	const struct stored_object *head = sorted_at(all, 0);
	size_t n_outer = head && !head->object.ns[0] ? head->space->n_policies : 0;
	size_t first =
		identity ? SORTED_INDEX(all, struct object, it, strcmp(it->ns, identity->ns) < 0)
			 : n_outer;
	size_t end = identity ? first + identity->space->n_policies : all->n;
	struct choices choices = { 0 };

	choose_among(policies, 0, n_outer, identity, direction, &choices);
	choose_among(policies, first, end, identity, direction, &choices);
	if (n_outer > 0 && choices.n > 1)
		qsort(choices.items, choices.n, sizeof(*choices.items), compare_choices);
	return choices;
}

enum rule_effect acl_choice_effect(const struct choice *choice, const struct policy_rule *rule)
{
	if (rule->action == RULE_ALLOW)
		return choice->disabled ? EFFECT_NONE : EFFECT_AS_WRITTEN;
	for (size_t i = 0; i < rule->n_peers; i++)
		if (rule->peers[i].type == PEER_NOBODY)
			return EFFECT_DENY_ALL;
	return choice->disabled ? EFFECT_DENY_ALL : EFFECT_AS_WRITTEN;
}

size_t acl_choices_isolating(const struct choices *choices, struct arena *arena,
			     const struct object *const **ret)
{
	const struct object **isolating = arena_array(arena, choices->n, sizeof(void *));
	size_t n = 0;

	for (size_t i = 0; i < choices->n; i++)
		if (choices->items[i].stored->object.policy.tier == TIER_NAMESPACE)
			isolating[n++] = &choices->items[i].stored->object;
	*ret = isolating;
	return n;
}

/* ---- deciding whether the policies allow a flow */

struct end {
	const struct ip *ip;
	uint32_t ip4;
	struct holder holder;
	const struct local *local;
};

struct question {
	const struct policies *policies;
	const struct flow *flow;
	struct end ends[DIRECTIONS]; /* [INGRESS] is the receiver, [EGRESS] the sender */
};

static bool block_has(const struct policy_peer *peer, const struct ip *ip)
{
	for (size_t i = 0; i < peer->n_except; i++)
		if (ip_prefix_has(peer->except[i], ip))
			return false;
	return ip_prefix_has(peer->block, ip);
}

static bool peer_matches(const struct question *q, const struct policy_peer *peer,
			 const struct ns_state *home, enum direction direction)
{
	const struct end *other = &q->ends[direction == INGRESS ? EGRESS : INGRESS];
	const struct ip *node = &other->holder.node;

	if (peer->type != PEER_BLOCK)
		return other->holder.identity &&
		       match_peer_identity(q->policies, peer, home, other->holder.identity);
	if (direction == INGRESS && node->len > 0 && block_has(peer, node))
		return true;
	return block_has(peer, other->ip);
}

static bool port_matches(const struct question *q, const struct policy_port *port)
{
	uint16_t number = q->flow->port;

	if (port->protocol != q->flow->protocol)
		return false;
	if (port->name[0])
		return number != 0 &&
		       number == match_named_port(q->ends[INGRESS].holder.identity, port);
	return port->first <= number && number <= port->last;
}

static bool rule_matches(const struct question *q, const struct policy_rule *rule,
			 const struct ns_state *home, enum direction direction)
{
	bool peer = rule->n_peers == 0, port = rule->n_ports == 0;

	for (size_t i = 0; !port && i < rule->n_ports; i++)
		port = port_matches(q, &rule->ports[i]);
	for (size_t i = 0; port && !peer && i < rule->n_peers; i++)
		peer = peer_matches(q, &rule->peers[i], home, direction);
	return peer && port;
}

/* Finds the policy's first rule that matches the flow. Returns false if there is none. */
static bool ask_policy(const struct question *q, const struct choice *choice,
		       enum direction direction, size_t *ret_rule, enum rule_action *ret_action)
{
	const struct policy_side *side = &choice->stored->object.policy.sides[direction];

	for (size_t i = 0; i < side->n_rules; i++) {
		const struct policy_rule *rule = &side->rules[i];
		enum rule_effect effect = acl_choice_effect(choice, rule);

		if (effect == EFFECT_DENY_ALL ||
		    (effect == EFFECT_AS_WRITTEN &&
		     rule_matches(q, rule, choice->stored->space, direction))) {
			*ret_rule = i;
			*ret_action = effect == EFFECT_DENY_ALL ? RULE_DENY : rule->action;
			return true;
		}
	}
	return false;
}

static struct ruling evaluate_side(const struct question *q, enum direction direction,
				   struct arena *arena)
{
	const struct end *end = &q->ends[direction];
	const struct end *other = &q->ends[direction == INGRESS ? EGRESS : INGRESS];
	struct ruling ruling = { .allowed = true, .reason = RULING_NOT_ISOLATED };
	enum tier from = TIER_ADMIN;
	struct choices choices;

	if (!end->holder.identity && !end->local)
		return (struct ruling){ .allowed = true, .reason = RULING_NO_POD };
	if (boundary_refuses(q->policies, end->holder.identity, direction, other->ip))
		return (struct ruling){ .reason = RULING_OTHER_NETWORK };
	if (end->local && end->local->open)
		return ruling;
	choices = acl_choose(q->policies, end->holder.identity, direction);
	ruling.n_isolating = acl_choices_isolating(&choices, arena, &ruling.isolating);
	if (choices.isolated) {
		ruling.allowed = false;
		ruling.reason = RULING_ISOLATED;
	}
	for (size_t i = 0; i < choices.n && !ruling.by; i++) {
		const struct object *object = &choices.items[i].stored->object;
		enum tier tier = object->policy.tier;
		enum rule_action action;

		if (choices.items[i].excess && !ruling.excess)
			ruling.excess = object;
		if (tier < from || (tier == TIER_BASELINE && choices.isolated) ||
		    !ask_policy(q, &choices.items[i], direction, &ruling.rule, &action))
			continue;
		if (action == RULE_PASS) {
			from = tier + 1;
			continue;
		}
		ruling.allowed = action == RULE_ALLOW;
		ruling.reason = RULING_RULE;
		ruling.by = object;
	}
	free(choices.items);
	return ruling;
}

static struct end end_at(const struct policies *policies, const struct ip *ip)
{
	uint32_t ip4 = acl_ip4(policies, ip);

	return (struct end){ .ip = ip,
			     .ip4 = ip4,
			     .holder = acl_holder_at(policies, ip4),
			     .local = acl_local_at(policies, ip4) };
}

void acl_evaluate(const struct policies *policies, const struct flow *flow, bool same_node,
		  struct arena *arena, struct evaluation *ret)
{
	struct question q = { .policies = policies,
			      .flow = flow,
			      .ends = { [INGRESS] = end_at(policies, &flow->to),
					[EGRESS] = end_at(policies, &flow->from) } };

	ret->sides[EGRESS] = evaluate_side(&q, EGRESS, arena);
	ret->sides[INGRESS] = evaluate_side(&q, INGRESS, arena);
	if (ret->sides[INGRESS].reason != RULING_NO_POD) {
		if (q.ends[INGRESS].ip4 == q.ends[EGRESS].ip4)
			ret->sides[INGRESS] = ret->sides[EGRESS] =
				(struct ruling){ .allowed = true, .reason = RULING_ITSELF };
		else if (same_node)
			ret->sides[INGRESS] =
				(struct ruling){ .allowed = true, .reason = RULING_OWN_NODE };
	}
	ret->allowed = ret->sides[EGRESS].allowed && ret->sides[INGRESS].allowed;
}
