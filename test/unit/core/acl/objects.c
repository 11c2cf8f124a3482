/* SPDX-License-Identifier: Apache-2.0 */
/* A tenant writes hostile policies (policy.md 2.1). They close its own pods, and nobody else's. */
#include <time.h>

#include "lib/acl_world.h"

enum { TENANT = 1, CLIENT, VICTIM };

static void begin(void)
{
	begin_world();
	put_local(TENANT, "tenant", "'app':'t'", "");
	put_local(CLIENT, "other", "'app':'client'", "");
	put_local(VICTIM, "victim", "", "");
	put_policy("victim", "p",
		   "'podSelector':{},'ingress':[{'from':[{'namespaceSelector':{}}],"
		   "'ports':[{'port':1}]}]");
}

static void check_victim(void)
{
	CHECK(reaches(CLIENT, VICTIM, 1) && !reaches(CLIENT, VICTIM, 2));
}

/* n items with commas between them: head, a number from 1 on, tail. */
static const char *many(unsigned n, const char *head, const char *tail)
{
	char *text = arena_alloc(&arena, n * (strlen(head) + strlen(tail) + 8)), *at = text;

	for (unsigned i = 1; i <= n; i++)
		at += sprintf(at, "%s%s%u%s", i > 1 ? "," : "", head, i, tail);
	return text;
}

#define WIDE_HEAD "{'namespaceSelector':{},'podSelector':{'matchExpressions':[{'key':'k"
#define WIDE_TAIL "','operator':'DoesNotExist'}]}}"

static void put_rules(const char *name, const char *rules)
{
	put_policy("tenant", name, TEXT("'podSelector':{},'ingress':[%s]", rules));
}

static void check_excess(const char *name)
{
	struct ruling ruling =
		evaluate_flow((struct flow){ pod4(CLIENT), pod4(TENANT), PROTOCOL_TCP, 7 })
			.sides[INGRESS];
	const char *text;

	export_filter();
	text = acl_excess(policies, &arena);
	CHECK_STR(ruling.excess ? ruling.excess->name : NULL, name);
	CHECK(name ? text && strstr(text, TEXT("tenant/%s", name)) : !text);
	check_victim();
}

TEST(peers_and_ports_do_not_multiply)
{
	begin();
	put_rules("p", TEXT("{'from':[%s],'ports':[%s]}", many(1000, WIDE_HEAD, WIDE_TAIL),
			    many(1024, "{'port':", "}")));
	CHECK(reaches(CLIENT, TENANT, 1024) && !reaches(CLIENT, TENANT, 1025));
	CHECK_UINT(chain_of(TENANT, INGRESS).n_rules, 1025);
	check_excess(NULL);
}

TEST(a_policy_with_too_many_rules_allows_nothing)
{
	begin();
	put_rules("large", TEXT("{'ports':[%s]}", many(1025, "{'port':", "}")));
	put_rules("small", "{'ports':[{'port':2}]}");
	CHECK(!reaches(CLIENT, TENANT, 1) && reaches(CLIENT, TENANT, 2));
	CHECK_UINT(chain_of(TENANT, INGRESS).n_rules, 2);
	check_excess("large");
	delete_policy("tenant", "large");
	check_excess(NULL);
}

TEST(the_selectors_of_a_namespace_are_bounded_together)
{
	const char *rule;

	begin();
	rule = TEXT("{'from':[{'namespaceSelector':{'matchExpressions':[{'key':'k',"
		    "'operator':'NotIn','values':[%s]}]}}],",
		    many(9000, "'", "'"));
	put_rules("b", TEXT("%s'ports':[{'port':2}]}", rule));
	CHECK(reaches(CLIENT, TENANT, 2));
	put_rules("a", TEXT("%s'ports':[{'port':1}]}", rule));
	CHECK(reaches(CLIENT, TENANT, 1) && !reaches(CLIENT, TENANT, 2));
	check_excess("b");
}

TEST(named_ports_multiply_the_cost_of_peers)
{
	begin();
	put_policy("tenant", "p",
		   TEXT("'podSelector':{},'egress':[{'to':[%s],'ports':[%s]}]",
			many(100, WIDE_HEAD, WIDE_TAIL), many(100, "{'port':'p", "'}")));
	CHECK_UINT(chain_of(TENANT, EGRESS).n_rules, 1);
}

TEST(the_networks_of_a_namespace_are_bounded_together)
{
	struct filter_set set;
	const char *rule;

	begin();
	rule = TEXT("{'from':[{'ipBlock':{'cidr':'::/0','except':[%s]}}],",
		    many(9000, "'1:", "::/33'"));
	for (unsigned port = 1; port <= 4; port++)
		put_rules(TEXT("p%u", port), TEXT("%s'ports':[{'port':%u}]}", rule, port));
	CHECK(allows(pod6(CLIENT), pod6(TENANT), PROTOCOL_TCP, 3));
	CHECK(!allows(parse_address("1:8999::1"), pod6(TENANT), PROTOCOL_TCP, 3));
	CHECK(!allows(pod6(CLIENT), pod6(TENANT), PROTOCOL_TCP, 4));
	CHECK(filter.set(filter.state, chain_of(TENANT, INGRESS).rules[0].set, &set) &&
	      set.n_ranges == 9001);
	check_excess("p4");
}

static size_t count_elements(void)
{
	struct filter_element element;
	struct filter_set set;
	size_t n = 0;

	export_filter();
	for (size_t sets = 0; filter.next_set(filter.state, &sets, &set);)
		for (size_t at = 0; filter.next_element(filter.state, set.id, &at, &element);)
			n++;
	return n;
}

TEST(sets_that_grow_too_large_together_are_empty)
{
	struct flow flow = { pod4(CLIENT), pod4(TENANT), PROTOCOL_TCP, 1 };
	const char *text;

	begin();
	put_rules("p", many(256, "{'from':[" WIDE_HEAD, WIDE_TAIL "]}"));
	put_remotes(64, 1021, "other", "");
	CHECK_UINT(count_elements(), 257 * 1024);
	put_remotes(5, 1, "other", "");
	CHECK_UINT(count_elements(), 1025);
	CHECK(filter.too_many && chains_refuse(flow));
	text = acl_excess(policies, &arena);
	CHECK(text && strstr(text, "tenant"));
	check_victim();
	acl_set_remote(policies, POD(64), NULL);
	CHECK(reaches(CLIENT, TENANT, 1));
	check_excess(NULL);
}

static void check_warning(void)
{
	const char *text;

	export_filter();
	text = acl_excess(policies, &arena);
	CHECK(text != NULL);
	CHECK_SCREEN(text);
	check_victim();
}

/* The first pod's flow in the kernel; the judge does not know the budgets of a node. */
static bool is_tenant_closed(void)
{
	export_filter();
	return chains_refuse((struct flow){ pod4(CLIENT), pod4(TENANT), PROTOCOL_TCP, 1 });
}

TEST(the_rules_of_a_namespace_on_a_node_are_bounded)
{
	begin();
	put_rules("p", TEXT("{'ports':[%s]}", many(1023, "{'port':", "}")));
	for (unsigned i = 0; i < 4; i++)
		put_policy("tenant", TEXT("own%u", i),
			   TEXT("'podSelector':{'matchLabels':{'n':'%u'}}", i));
	for (unsigned i = 0; i < 9; i++)
		put_local(10 + i, "tenant", TEXT("'n':'%u'", i % 3), "");
	CHECK(!is_tenant_closed());
	put_local(0, "tenant", "'n':'3'", ""); /* the first by its name, and the last to come */
	CHECK(!is_tenant_closed() && chain_of(0, INGRESS).n_rules == 1);
	for (unsigned i = 0; i < 9; i++)
		CHECK(reaches(CLIENT, 10 + i, 1));
	check_warning();
	put_local(21, "tenant", "", "");
	CHECK(!is_tenant_closed() && reaches(CLIENT, 21, 1));
	for (unsigned i = 0; i < 9; i += 3)
		acl_remove_local(policies, TEXT("we%u", 10 + i));
	CHECK(!is_tenant_closed() && chain_of(0, INGRESS).n_rules > 1);
	check_excess(NULL);
}

/* As last lent; chain_of() would lend again. */
static size_t rules_lent_for(const char *host_if)
{
	struct filter_chain chain = { 0 };
	struct filter_pod pod = { 0 };

	CHECK(filter.pod(filter.state, host_if, &pod) &&
	      filter.chain(filter.state, pod.chains[INGRESS], &chain));
	return chain.n_rules;
}

/* No set lists these pods, so a new one is the only change. */
TEST(a_pod_that_comes_alone_meets_the_budget)
{
	begin_world();
	put_policy("tenant", "p",
		   TEXT("'podSelector':{},'ingress':[{'ports':[%s]}]",
			many(1023, "{'port':", "}")));
	for (unsigned i = 0; i < 5; i++)
		put_policy("tenant", TEXT("own%u", i),
			   TEXT("'podSelector':{'matchLabels':{'n':'%u'}}", i));
	for (unsigned i = 0; i < 5; i++) {
		put_local(i, "tenant", TEXT("'n':'%u'", i), "");
		export_filter();
	}
	CHECK(rules_lent_for("we3") > 1 && rules_lent_for("we4") == 1);
	acl_remove_local(policies, "we0");
	put_local(9, "other", "", "");
	export_filter();
	CHECK(rules_lent_for("we4") > 1);
}

TEST(the_sets_of_a_namespace_on_a_node_are_bounded)
{
	begin();
	put_rules("p", many(512, "{'from':[" WIDE_HEAD, WIDE_TAIL "]}"));
	put_rules("same", many(512, "{'from':[" WIDE_HEAD, WIDE_TAIL "]}"));
	CHECK(!is_tenant_closed());
	put_rules("same", "{'from':[{'podSelector':{}}]}");
	CHECK(is_tenant_closed() && count_elements() == 3);
	check_warning();
}

TEST(a_policy_with_too_large_a_subject_isolates_its_namespace)
{
	const char *spec;

	begin();
	spec = TEXT(
		"'podSelector':{'matchExpressions':[{'key':'k','operator':'In','values':[%s]}]}",
		many(9000, "'", "'"));
	put_policy("tenant", "a", spec);
	CHECK(reaches(CLIENT, TENANT, 1));
	put_policy("tenant", "b", spec);
	CHECK(!reaches(CLIENT, TENANT, 1));
	check_excess("b");
}

/* The set has one element, so only the effort can be too much. */
TEST(a_search_that_grows_too_long_finds_nobody)
{
	begin();
	put_rules("p", TEXT("{'from':[{'namespaceSelector':{},'podSelector':{'matchExpressions':["
			    "{'key':'app','operator':'In','values':['client',%s]}]}}]}",
			    many(2046, "'", "'")));
	put_remotes(64, 1017, "other", "");
	CHECK(!is_tenant_closed());
	put_remotes(5, 1, "other", "");
	CHECK(acl_changed(policies) && is_tenant_closed());
	check_warning();
	acl_set_remote(policies, POD(64), NULL);
	CHECK(acl_changed(policies) && !is_tenant_closed());
	check_excess(NULL);
}

TEST(a_list_of_namespaces_costs_each_pod_one_entry)
{
	begin();
	put_rules("p", TEXT("{'from':[{'namespaceSelector':{}},%s]}",
			    many(1000, "{'namespaceSelector':{'matchLabels':{'team':'", "'}}}")));
	put_remotes(64, 5000, "other", "");
	CHECK(!is_tenant_closed());
	check_excess(NULL);
}

static clock_t time_for_wide_selectors(unsigned n)
{
	clock_t before;

	begin();
	put_remotes(64, 30000, "other", "");
	put_rules("p", many(n, "{'from':[" WIDE_HEAD, WIDE_TAIL "]}"));
	before = clock();
	CHECK(is_tenant_closed());
	return clock() - before;
}

/* CPU time. Filling all sets would take 32 times as long. */
TEST(no_set_is_filled_once_the_budget_is_spent)
{
	clock_t few = time_for_wide_selectors(16);

	CHECK(time_for_wide_selectors(512) < 6 * few + CLOCKS_PER_SEC / 20);
	check_warning();
}

/* Leaves the tenant with 1,001 rules, and with a change to two that must wait. */
static void exhaust_credit(unsigned seconds)
{
	acl_set_time(policies, (struct instant){ 1000LL * seconds });
	export_filter();
	put_rules("p", TEXT("{'ports':[%s]}", many(1000, "{'port':", "}")));
	export_filter();
	put_rules("p", "{'ports':[{'port':1}]}");
	export_filter();
	CHECK_UINT(rules_lent_for("we1"), 1001);
}

TEST(a_costly_change_delays_only_its_namespace)
{
	begin();
	exhaust_credit(1);
	put_policy("victim", "p", "'podSelector':{}");
	put_local(9, "victim", "", "");
	export_filter();
	CHECK(rules_lent_for("we3") == 1 && rules_lent_for("we1") == 1001);
	REQUIRE(!acl_changed(policies) && acl_deadline(policies).ms < 3000);
	acl_set_time(policies, acl_deadline(policies));
	CHECK(acl_changed(policies));
	export_filter();
	CHECK(rules_lent_for("we1") == 2 && instant_is_never(acl_deadline(policies)));
}

TEST(a_new_pod_gets_the_newest_policies)
{
	begin();
	exhaust_credit(1);
	put_local(8, "other", "", "");
	put_local(9, "tenant", "", "");
	export_filter();
	CHECK(rules_lent_for("we9") == 2 && rules_lent_for("we1") == 2);
}
