/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Random facts change in random order. After each few changes the filter equals one that is made
 * from scratch, judges like acl_evaluate(), and equals a copy that follows its listed changes.
 * WEFT_WORLDS sets the number of worlds.
 */
#include "base/prng.h"
#include "lib/acl_world.h"

enum { PODS = 10, SPACES = 3, RULES = 5, ITEMS_MAX = 4096 };

/* One slot for each fact; it is given to the engine as it stands here. */
enum {
	REMOTE = 0,
	LOCAL = PODS,
	NODE = 2 * PODS,
	SPACE = 3 * PODS,
	POLICY = SPACE + SPACES,
	SETTINGS = POLICY + SPACES * RULES,
	SLOTS
};

struct fact {
	bool there, open, held;
	uint32_t ip;
	const char *ns;
	struct bytes kind;
	struct object object;
	struct ip outside;
};

struct copy {
	size_t n;
	struct item {
		uint64_t what, id, key, content;
	} items[ITEMS_MAX];
};

static struct prng prng;
static struct fact facts[SLOTS];
static struct copy followed, whole;

#define PICK(...)          \
	((const char *[]){ \
		__VA_ARGS__ })[below(sizeof((const char *[]){ __VA_ARGS__ }) / sizeof(char *))]

static uint32_t below(size_t n)
{
	return (uint32_t)prng_below(&prng, n);
}

static const char *some(size_t most, const char *(*make)(void))
{
	const char *text = "";

	for (size_t n = below(most + 1); n > 0; n--)
		text = TEXT("%s%s%s", text, text[0] ? "," : "", make());
	return text;
}

static const char *any_labels(void)
{
	return PICK("", "'x':'1'", "'x':'2'", "'x':'1','y':''", "'y':'1'");
}

static const char *any_requirement(void)
{
	const char *key = PICK("x", "x", "y", "kubernetes.io/metadata.name");

	return TEXT("{'key':'%s','operator':%s}", key,
		    PICK("'Exists'", "'DoesNotExist'", "'In','values':['1','n0']",
			 "'NotIn','values':['','2','n1']"));
}

static const char *any_selector(void)
{
	return TEXT("{'matchExpressions':[%s]}", some(1 + below(2), any_requirement));
}

static const char *any_exception(void)
{
	return PICK("'10.32.0.0/30'", "'10.32.0.2/31'", "'10.32.0.4/32'", "'10.32.0.8/29'");
}

static const char *any_peer(void)
{
	const char *pods = any_selector();

	switch (below(6)) {
	case 0:
		return TEXT("{'ipBlock':{'cidr':'10.32.0.0/28','except':[%s]}}",
			    some(3, any_exception));
	case 1:
		return TEXT("{'ipBlock':{'cidr':%s}}",
			    PICK("'192.0.2.0/31'", "'10.32.0.4/30'", "'2001:db8::/64'",
				 "'fd77::/48'", "'0.0.0.0/0','except':['0.0.0.0/1','192.0.2.1/32']",
				 "'::/0','except':['fd77::a20:0/126']"));
	case 2:
	case 3:
		return TEXT("{'podSelector':%s}", pods);
	default:
		return TEXT("{'podSelector':%s,'namespaceSelector':%s}", pods, any_selector());
	}
}

static const char *any_port(void)
{
	return PICK("{'port':1}", "{'port':2,'endPort':3}", "{'protocol':'UDP'}", "{'port':'a'}",
		    "{'port':'b'}", "{'port':'a','protocol':'UDP'}");
}

static const char *any_rule(const char *peers)
{
	const char *ports = some(2, any_port);

	return TEXT("{'%s':[%s],'ports':[%s]}", peers, some(3, any_peer), ports);
}

static const char *any_ingress(void)
{
	return any_rule("from");
}

static const char *any_egress(void)
{
	return any_rule("to");
}

/* An outer one is a ClusterNetworkPolicy, for which there is no reader yet. */
static struct object any_policy(size_t number, bool outer)
{
	const char *subject = any_selector(), *in = some(2, any_ingress),
		   *out = some(2, any_egress);
	struct object object = policy_of(
		TEXT("n%zu", number % SPACES), TEXT("p%zu", number),
		TEXT("'podSelector':%s,'ingress':[%s],'egress':[%s],'policyTypes':[%s]", subject,
		     in, out, PICK("'Ingress'", "'Egress'", "'Ingress','Egress'")));

	CHECK_STR(object.trouble, "");
	if (!outer)
		return object;
	object.ns = "";
	object.policy.tier = below(2) ? TIER_ADMIN : TIER_BASELINE;
	object.policy.priority = below(3);
	object.policy.subject.own_namespace = false;
	for (size_t d = 0; d < DIRECTIONS; d++) {
		struct policy_side *side = &object.policy.sides[d];
		struct policy_rule *rules =
			arena_memdup(&arena, side->rules, side->n_rules * sizeof(*rules));

		for (size_t i = 0; i < side->n_rules; i++)
			rules[i].action = below(3);
		side->rules = rules;
	}
	return object;
}

static void change_fact(size_t slot, bool tiers)
{
	struct fact *fact = &facts[slot];
	const char *labels = any_labels();

	*fact = (struct fact){ .there = below(3) > 0, .ns = TEXT("n%u", below(SPACES)) };
	fact->open = below(10) == 0;
	fact->held = below(20) == 0;
	fact->ip = POD(slot >= LOCAL && slot < NODE ? 1 + below(2 * PODS) : 1 + slot % PODS);
	if (slot < NODE && below(8) > 0)
		fact->kind = packed_identity(fact->ns, labels,
					     PICK("", "{'name':'a','containerPort':1}",
						  "{'name':'a','containerPort':2},{'name':'a',"
						  "'containerPort':3,'protocol':'UDP'}",
						  "{'name':'b','containerPort':3}"));
	else if (below(4) == 0)
		fact->ns = "";
	if (fact->there)
		fact->outside = parse_address(PICK("192.0.2.1", "192.0.2.2", "2001:db8::1"));
	if (slot >= SPACE && slot < POLICY)
		fact->object = namespace_of(TEXT("n%zu", slot - SPACE), labels);
	else if (slot >= POLICY && slot < SETTINGS)
		fact->object = any_policy(slot - POLICY, tiers && slot < POLICY + 3);
	fact->object.gone = !fact->there;
}

static struct prefix48 prefix6_now(void)
{
	return facts[SETTINGS].outside.len < 16 ? PREFIX6 : (struct prefix48){ { 0xfd, 0x78 } };
}

static void tell_fact(struct policies *to, size_t slot)
{
	const struct fact *fact = &facts[slot];
	const struct held_identity *kind = identity_hold(to, fact->kind);
	const char *host_if = TEXT("%zu", slot);

	if (slot < LOCAL)
		acl_set_remote(to, fact->ip, fact->there ? kind : NULL);
	else if (slot < NODE && fact->there)
		acl_set_local(to, &(struct local_pod){ host_if, fact->ip, fact->ns, kind,
						       fact->held, fact->open });
	else if (slot < NODE)
		acl_remove_local(to, host_if);
	else if (slot < SPACE)
		acl_set_node(to, fact->ip, fact->outside);
	else if (slot < SETTINGS)
		CHECK(acl_put(to, &fact->object));
	identity_release(to, kind);
	if (slot < SETTINGS)
		return;
	acl_expect_namespaces(to, fact->there);
	acl_set_range(to, RANGE, prefix6_now());
}

/* ---- copies of a filter */

static void add_item(struct copy *copy, struct item item)
{
	REQUIRE(copy->n < ITEMS_MAX);
	copy->items[copy->n++] = item;
}

static uint64_t mix(uint64_t sum, uint64_t value)
{
	return (sum ^ value) * 0x100000001b3 + 1;
}

static uint64_t key_of(struct filter_element element)
{
	return (uint64_t)element.ip << 16 | element.port;
}

static void copy_set(struct copy *copy, const struct filter *from, struct filter_set set)
{
	uint64_t content = mix(set.type, set.family);
	struct filter_element element;

	for (size_t i = 0; i < set.n_ranges; i++) {
		const struct filter_range *it = &set.ranges[i];

		CHECK(it->first.len == set.family && ip_cmp(&it->first, &it->last) <= 0);
		CHECK(i == 0 ||
		      (ip_cmp(&it[-1].last, &it->first) < 0 &&
		       (set.family == 16 || ip_to4(&it[-1].last) + 1 < ip_to4(&it->first))));
		content = mix(mix(content, ip_last4(&it->first)), ip_last4(&it->last));
	}
	add_item(copy, (struct item){ FILTER_SET, set.id, 0, content });
	for (size_t at = 0; from->next_element(from->state, set.id, &at, &element);)
		add_item(copy, (struct item){ FILTER_ELEMENT, set.id, key_of(element) });
}

static void copy_chain(struct copy *copy, const struct filter *from, struct filter_chain chain)
{
	uint64_t content = chain.direction;
	struct filter_set set;

	for (const struct filter_rule *it = chain.rules; it < chain.rules + chain.n_rules; it++) {
		CHECK(it->set == 0 || from->set(from->state, it->set, &set));
		content = mix(mix(mix(content, it->set), it->policy), it->action);
		content = mix(mix(mix(content, it->protocol), it->first), it->last);
	}
	add_item(copy, (struct item){ FILTER_CHAIN, chain.id, 0, content });
}

static void copy_pod(struct copy *copy, struct filter_pod pod)
{
	add_item(copy,
		 (struct item){ FILTER_POD, strtoul(pod.host_if, NULL, 10), 0,
				mix(mix(mix(pod.ip, pod.held), pod.chains[0]), pod.chains[1]) });
}

static void copy_filter(struct copy *copy, const struct filter *from)
{
	struct filter_chain chain;
	struct filter_set set;
	struct filter_pod pod;

	copy->n = 0;
	for (size_t at = 0; from->next_set(from->state, &at, &set);)
		copy_set(copy, from, set);
	for (size_t at = 0; from->next_chain(from->state, &at, &chain);)
		copy_chain(copy, from, chain);
	for (size_t at = 0; from->next_pod(from->state, &at, &pod);)
		copy_pod(copy, pod);
}

static void follow_change(const struct filter_change *change)
{
	struct item named = { change->what, change->id, key_of(change->element) };
	struct filter_chain chain;
	struct filter_set set;
	struct filter_pod pod;

	if (change->what == FILTER_POD)
		named.id = strtoul(change->host_if, NULL, 10);
	for (size_t i = followed.n; i-- > 0;) {
		const struct item *it = &followed.items[i];

		if (it->id == named.id &&
		    ((it->what == named.what && it->key == named.key) ||
		     (it->what == FILTER_ELEMENT && named.what == FILTER_SET)))
			followed.items[i] = followed.items[--followed.n];
	}
	if (change->what == FILTER_SET && filter.set(filter.state, change->id, &set))
		copy_set(&followed, &filter, set);
	if (change->what == FILTER_ELEMENT && filter.has(filter.state, change->id, change->element))
		add_item(&followed, named);
	if (change->what == FILTER_CHAIN && filter.chain(filter.state, change->id, &chain))
		copy_chain(&followed, &filter, chain);
	if (change->what == FILTER_POD && filter.pod(filter.state, change->host_if, &pod))
		copy_pod(&followed, pod);
}

static int compare_items(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(struct item));
}

static bool follows(const struct filter *other)
{
	copy_filter(&whole, other);
	qsort(whole.items, whole.n, sizeof(struct item), compare_items);
	qsort(followed.items, followed.n, sizeof(struct item), compare_items);
	return whole.n == followed.n &&
	       memcmp(whole.items, followed.items, whole.n * sizeof(struct item)) == 0;
}

/* ---- the three checks */

static void check_listed_changes(void)
{
	if (acl_changed(policies)) {
		export_filter();
		if (filter.too_many)
			copy_filter(&followed, &filter);
		for (size_t i = 0; i < filter.n_changes; i++)
			follow_change(&filter.changes[i]);
	}
	CHECK(follows(&filter));
}

static void check_from_scratch(void)
{
	struct policies *scratch = acl_new();
	struct filter other;

	for (size_t i = 0, first = below(SLOTS); i < SLOTS; i++)
		tell_fact(scratch, (first + i * 11) % SLOTS);
	acl_export(scratch, &arena, &other);
	CHECK(follows(&other) && other.needed == filter.needed);
	acl_free(scratch);
}

/* This node enforces the sides of its own pods. Of two with one address, the first counts. */
static bool is_enforced(uint32_t ip)
{
	for (size_t slot = LOCAL; slot < NODE; slot++)
		if (facts[slot].there && facts[slot].ip == ip)
			return !facts[slot].held;
	return false;
}

static void check_flow(size_t seen[static 2])
{
	uint32_t from = POD(1 + below(2 * PODS)), to = POD(1 + below(2 * PODS));
	struct flow flow = { ip_from4(from), ip_from4(to), below(3) ? PROTOCOL_TCP : PROTOCOL_UDP };
	struct evaluation evaluation;
	bool refused;

	flow.port = (uint16_t)(1 + below(3));
	if (below(3) == 0) {
		flow.from = ip6_of(prefix6_now(), RANGE, from);
		flow.to = ip6_of(prefix6_now(), RANGE, to);
	}
	evaluation = evaluate_flow(flow);
	refused = (is_enforced(from) && !evaluation.sides[EGRESS].allowed) ||
		  (is_enforced(to) && !evaluation.sides[INGRESS].allowed);
	CHECK(chains_refuse(flow) == refused);
	seen[0] += refused;
	seen[1] += is_enforced(to) && evaluation.sides[INGRESS].reason == RULING_RULE;
}

TEST(random_changes_give_the_same_filter)
{
	const char *wanted = getenv("WEFT_WORLDS");
	uint64_t worlds = wanted ? strtoul(wanted, NULL, 10) : 20;
	size_t seen[2] = { 0 };

	for (uint64_t seed = 1; seed <= worlds && !check_failed(); seed++) {
		prng_seed(&prng, seed);
		begin_world();
		for (size_t slot = 0; slot < SLOTS; slot++) {
			change_fact(slot, seed % 4 == 0);
			tell_fact(policies, slot);
		}
		for (int round = 0; round < 60 && !check_failed(); round++) {
			for (size_t n = 1 + below(4); n > 0; n--) {
				size_t slot = below(SLOTS);

				change_fact(slot, seed % 4 == 0);
				tell_fact(policies, slot);
			}
			check_listed_changes();
			check_from_scratch();
			for (int i = 0; i < 100; i++)
				check_flow(seen);
		}
		if (check_failed())
			printf("seed %" PRIu64 "\n", seed);
	}
	printf("seeds 1 to %" PRIu64 ": %zu flows refused, %zu decided by a rule\n", worlds,
	       seen[0], seen[1]);
	CHECK(seen[0] > 100 * worlds && seen[1] > 100 * worlds);
}
