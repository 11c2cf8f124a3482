/* SPDX-License-Identifier: Apache-2.0 */
/* Each rule of policy.md 2, asked of the judge and of the filter. */
#include "lib/acl_world.h"

#include "base/array.h"

enum { WEB = 1, DB, BARE, OTHER_WEB, OTHER_DB, NEW, NODE = 64 };

#define OF_DB    "'podSelector':{'matchLabels':{'app':'db'}}"
#define OF_WEB   "'podSelector':{'matchLabels':{'app':'web'}}"
#define TEAM_B   "'namespaceSelector':{'matchLabels':{'team':'b'}}"
#define ONLY_OUT "'policyTypes':['Egress']"
#define OUTSIDE  parse_address("192.0.2.7")
#define TCP      PROTOCOL_TCP
#define UDP      PROTOCOL_UDP

static void begin(void)
{
	begin_world();
	put_object(namespace_of("a", "'team':'a'"));
	put_object(namespace_of("b", "'team':'b'"));
	put_local(WEB, "a", "'app':'web','empty':''", "{'name':'main','containerPort':80}");
	put_local(DB, "a", "'app':'db'",
		  "{'name':'main','containerPort':5432},"
		  "{'name':'main','containerPort':53,'protocol':'UDP'}");
	put_local(BARE, "a", "", "");
	put_local(OTHER_WEB, "b", "'app':'web'", "");
	put_local(OTHER_DB, "b", "'app':'db'", "{'name':'main','containerPort':3306}");
}

static void admit(const char *peers)
{
	put_policy("a", "p", TEXT(OF_DB ",'ingress':[{'from':[%s]}]", peers));
}

/* The pods that reach DB, as digits. */
static const char *clients(void)
{
	char *text = arena_alloc(&arena, NEW + 1), *at = text;

	for (uint32_t n = WEB; n < NEW; n++)
		if (n != DB && reaches(n, DB, 80))
			*at++ = (char)('0' + n);
	return text;
}

TEST(a_policy_isolates_its_own_pods_for_its_types)
{
	begin();
	CHECK(reaches(WEB, DB, 80) && !filter.needed);
	put_policy("a", "p", OF_DB);
	CHECK(!reaches(WEB, DB, 80) && filter.needed);
	CHECK(reaches(DB, WEB, 80) && reaches(WEB, OTHER_DB, 80));
	put_policy("a", "p", OF_DB "," ONLY_OUT ",'ingress':[{'ports':[{'port':1}]}]");
	CHECK(reaches(WEB, DB, 80) && !reaches(DB, WEB, 80));
	put_policy("a", "p", OF_DB ",'egress':[{'ports':[{'port':1}]}]");
	CHECK(!reaches(WEB, DB, 80) && !reaches(DB, WEB, 80) && reaches(DB, WEB, 1));
	delete_policy("a", "p");
	CHECK(reaches(WEB, DB, 80) && !filter.needed);
}

TEST(policies_add_up_and_both_ends_must_agree)
{
	struct ruling ruling;

	begin();
	put_policy("a", "p", OF_DB ",'ingress':[{'ports':[{'port':1}]}]");
	put_policy("a", "q", OF_DB ",'ingress':[{'ports':[{'port':9}]},{'ports':[{'port':2}]}]");
	CHECK(reaches(WEB, DB, 1) && reaches(WEB, DB, 2) && !reaches(WEB, DB, 3));
	ruling = evaluate_flow((struct flow){ pod4(WEB), pod4(DB), TCP, 2 }).sides[INGRESS];
	REQUIRE(ruling.reason == RULING_RULE && ruling.rule == 1 && ruling.n_isolating == 2);
	CHECK_STR(ruling.by->name, "q");
	CHECK_UINT(chain_of(DB, INGRESS).rules[2].policy, acl_policy_id(ruling.by));
	put_policy("a", "r", OF_WEB "," ONLY_OUT ",'egress':[{'ports':[{'port':2},{'port':3}]}]");
	CHECK(!reaches(WEB, DB, 1) && reaches(WEB, DB, 2) && !reaches(WEB, DB, 3));
}

TEST(an_empty_rule_allows_all_and_ports_admit_no_icmp)
{
	begin();
	put_policy("a", "p", OF_DB ",'ingress':[]");
	CHECK(!allows(OUTSIDE, pod4(DB), PROTOCOL_ICMP, 0));
	put_policy("a", "p", OF_DB ",'ingress':[{'from':[],'ports':[]}]");
	CHECK(allows(OUTSIDE, pod4(DB), PROTOCOL_ICMP, 0) && allows(OUTSIDE, pod4(DB), 47, 0));
	put_policy("a", "p", OF_DB ",'ingress':[{'ports':[{'protocol':'SCTP'}]}]");
	CHECK(allows(OUTSIDE, pod4(DB), PROTOCOL_SCTP, 65535));
	CHECK(!allows(OUTSIDE, pod4(DB), PROTOCOL_ICMP, 0) && !reaches(WEB, DB, 80));
}

TEST(one_peer_is_and_two_are_or)
{
	begin();
	admit("{" OF_WEB "," TEAM_B "}");
	CHECK_STR(clients(), "4");
	admit("{" OF_WEB "},{" TEAM_B "}");
	CHECK_STR(clients(), "145");
	admit("{'podSelector':{}}");
	CHECK_STR(clients(), "13");
	admit("{'namespaceSelector':{}}");
	CHECK_STR(clients(), "1345");
	CHECK(!allows(OUTSIDE, pod4(DB), TCP, 80) && !reaches(NODE, DB, 80));
}

TEST(selectors_treat_a_missing_key_as_kubernetes_does)
{
	static const char *const cases[][2] = {
		{ "{'key':'app','operator':'In','values':['x','web']}", "14" },
		{ "{'key':'app','operator':'NotIn','values':['web']}", "35" },
		{ "{'key':'app','operator':'Exists'}", "145" },
		{ "{'key':'app','operator':'DoesNotExist'}", "3" },
		{ "{'key':'empty','operator':'In','values':['']}", "1" },
		{ "{'key':'empty','operator':'NotIn','values':['']}", "345" },
		{ "{'key':'app','operator':'Exists'},{'key':'empty','operator':'DoesNotExist'}",
		  "45" },
	};

	begin();
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		admit(TEXT("{'namespaceSelector':{},'podSelector':{'matchExpressions':[%s]}}",
			   cases[i][0]));
		CHECK_STR(clients(), cases[i][1]);
	}
}

TEST(a_namespace_that_was_not_heard_of_has_its_name_alone)
{
	begin();
	put_local(NEW, "c", "", "");
	admit("{'namespaceSelector':{'matchExpressions':[{'key':'team',"
	      "'operator':'DoesNotExist'}]}}");
	CHECK(reaches(NEW, DB, 80));
	acl_expect_namespaces(policies, true);
	CHECK(!reaches(NEW, DB, 80));
	put_object(namespace_of("c", ""));
	CHECK(reaches(NEW, DB, 80));
	put_object(namespace_of("c", "'team':'c'"));
	CHECK(!reaches(NEW, DB, 80));
	put_local(NEW, "d", "", "");
	admit("{'namespaceSelector':{'matchLabels':{'kubernetes.io/metadata.name':'d'}}}");
	CHECK(reaches(NEW, DB, 80) && !reaches(WEB, DB, 80));
}

TEST(a_range_of_ports_includes_both_ends)
{
	begin();
	put_policy("a", "p", OF_DB ",'ingress':[{'ports':[{'port':80,'endPort':90}]}]");
	CHECK(!reaches(WEB, DB, 79) && reaches(WEB, DB, 80));
	CHECK(reaches(WEB, DB, 90) && !reaches(WEB, DB, 91));
	CHECK(!allows(pod4(WEB), pod4(DB), UDP, 80));
}

TEST(the_receiver_names_the_port)
{
	begin();
	put_policy("a", "p", "'podSelector':{},'ingress':[{'ports':[{'port':'main'}]}]");
	CHECK(reaches(WEB, DB, 5432) && !reaches(WEB, DB, 80) && reaches(DB, WEB, 80));
	CHECK(!reaches(WEB, DB, 53) && !reaches(WEB, BARE, 80) && !reaches(WEB, BARE, 0));
	put_policy("a", "p",
		   OF_WEB
		   "," ONLY_OUT
		   ",'egress':[{'ports':[{'port':'main'},{'port':'main','protocol':'UDP'}]}]");
	CHECK(reaches(WEB, DB, 5432) && reaches(WEB, OTHER_DB, 3306) && !reaches(WEB, DB, 3306));
	CHECK(allows(pod4(WEB), pod4(DB), UDP, 53) && !allows(pod4(WEB), OUTSIDE, TCP, 80));
	put_policy("a", "p",
		   OF_WEB "," ONLY_OUT ",'egress':[{'ports':[{'port':'main'}],'to':["
			  "{'ipBlock':{'cidr':'10.32.0.4/30'}}]}]");
	CHECK(reaches(WEB, OTHER_DB, 3306) && !reaches(WEB, DB, 5432));
	CHECK(!allows(pod6(WEB), pod6(OTHER_DB), TCP, 3306));
}

TEST(an_exception_holds_for_its_own_block_only)
{
	begin();
	admit("{'ipBlock':{'cidr':'0.0.0.0/0','except':['10.32.0.0/30',"
	      "'10.32.0.4/32','255.0.0.0/8']}}");
	CHECK_STR(clients(), "5");
	CHECK(allows(parse_address("254.255.255.255"), pod4(DB), TCP, 80));
	CHECK(!allows(parse_address("255.255.255.255"), pod4(DB), TCP, 80));
	admit("{'ipBlock':{'cidr':'10.32.0.0/24','except':['10.32.0.0/29']}},"
	      "{'ipBlock':{'cidr':'10.32.0.3/32'}}");
	CHECK_STR(clients(), "3");
}

TEST(selectors_cover_both_families_and_blocks_one)
{
	struct ip forged = pod6(WEB);

	begin();
	admit("{" OF_WEB "}");
	CHECK(allows(pod6(WEB), pod6(DB), TCP, 80) && !allows(pod6(BARE), pod6(DB), TCP, 80));
	forged.b[0] = 0x20;
	CHECK(!allows(forged, pod6(DB), TCP, 80));
	admit("{'ipBlock':{'cidr':'0.0.0.0/0'}}");
	CHECK(reaches(WEB, DB, 80) && !allows(pod6(WEB), pod6(DB), TCP, 80));
	admit("{'ipBlock':{'cidr':'::/0'}}");
	CHECK(!reaches(WEB, DB, 80) && allows(pod6(WEB), pod6(DB), TCP, 80));
}

TEST(a_block_that_names_a_node_admits_its_address_in_the_range)
{
	begin();
	admit("{'ipBlock':{'cidr':'192.0.2.7/32'}}");
	CHECK(!reaches(NODE, DB, 80));
	acl_set_node(policies, POD(NODE), OUTSIDE);
	CHECK(reaches(NODE, DB, 80) && allows(pod6(NODE), pod6(DB), TCP, 80));
	acl_set_node(policies, POD(NODE), parse_address("2001:db8::7"));
	CHECK(!reaches(NODE, DB, 80));
	acl_set_node(policies, POD(NODE), OUTSIDE);
	CHECK(reaches(NODE, DB, 80));
	acl_set_node(policies, POD(NODE), (struct ip){ 0 });
	CHECK(!reaches(NODE, DB, 80));
	admit("{'ipBlock':{'cidr':'2001:db8::7/128'}}");
	acl_set_node(policies, POD(NODE), parse_address("2001:db8::7"));
	CHECK(reaches(NODE, DB, 80) && allows(pod6(NODE), pod6(DB), TCP, 80));
	put_remotes(NODE, 1, "b", "");
	CHECK(!reaches(NODE, DB, 80));
}

TEST(a_pod_is_reached_by_itself_and_by_its_node)
{
	struct flow flow = { OUTSIDE, pod4(DB), TCP, 80 };
	struct evaluation evaluation;

	begin();
	put_policy("a", "p", OF_DB ",'policyTypes':['Ingress','Egress']");
	CHECK(reaches(DB, DB, 80) && !reaches(DB, NODE, 80));
	acl_evaluate(policies, &flow, true, &arena, &evaluation);
	CHECK(evaluation.allowed && evaluation.sides[INGRESS].reason == RULING_OWN_NODE);
}

TEST(unknown_labels_match_empty_selectors_only)
{
	begin();
	put_local(NEW, "a", NULL, "");
	CHECK(reaches(WEB, NEW, 80) && !acl_identity_at(policies, POD(NEW)));
	put_policy("a", "p",
		   "'podSelector':{'matchExpressions':[{'key':'x',"
		   "'operator':'DoesNotExist'}]},'ingress':[{}]");
	CHECK(!reaches(WEB, NEW, 80) && reaches(NEW, WEB, 80));
	put_policy("a", "q", "'podSelector':{},'ingress':[{'ports':[{'port':1}]}]");
	CHECK(reaches(WEB, NEW, 1) && !reaches(WEB, NEW, 80));
	admit("{'podSelector':{'matchExpressions':[{'key':'app','operator':'NotIn',"
	      "'values':['x']}]}}");
	CHECK(!reaches(NEW, DB, 80));
	admit("{'namespaceSelector':{}}");
	CHECK(reaches(NEW, DB, 80));
	put_local(NEW, "", NULL, "");
	CHECK(!reaches(NEW, DB, 80) && !reaches(WEB, NEW, 1) && reaches(NEW, OTHER_DB, 80));
}

static void put_outer(const char *name, enum tier tier, uint32_t priority, enum rule_action action,
		      unsigned port)
{
	struct object object = policy_of(
		"a", name, TEXT(OF_DB ",'ingress':[{'ports':[{'port':%u,'endPort':9}]}]", port));
	struct policy_rule rule = object.policy.sides[INGRESS].rules[0];

	rule.action = action;
	object.ns = "";
	object.policy.tier = tier;
	object.policy.priority = priority;
	object.policy.subject.own_namespace = false;
	object.policy.sides[INGRESS].rules = &rule;
	put_object(object);
}

TEST(tiers_are_asked_in_order)
{
	begin();
	put_outer("z", TIER_ADMIN, 1, RULE_ALLOW, 9);
	put_outer("y", TIER_ADMIN, 2, RULE_PASS, 7);
	put_outer("x", TIER_ADMIN, 3, RULE_DENY, 6);
	put_outer("w", TIER_BASELINE, 0, RULE_DENY, 8);
	CHECK(reaches(WEB, DB, 9) && !reaches(WEB, DB, 8) && reaches(WEB, DB, 7));
	CHECK(!reaches(WEB, DB, 6) && reaches(WEB, DB, 5));
	put_policy("a", "p", OF_DB ",'ingress':[{'ports':[{'port':6},{'port':8}]}]");
	CHECK(reaches(WEB, DB, 9) && reaches(WEB, DB, 8) && !reaches(WEB, DB, 7));
	CHECK(!reaches(WEB, DB, 6) && !reaches(WEB, OTHER_DB, 8));
}

#define FROM_WEB "'from':[{'pods':{" TEAM_B "," OF_WEB "}}]"

/* A tenant can make a pod's labels unknown on purpose, by giving it too many. */
TEST(unknown_labels_do_not_escape_a_deny_rule)
{
	begin();
	put_local(NEW, "b", NULL, "");
	put_object(cluster_policy_of(
		"p", "'tier':'Admin','priority':1,'subject':{'namespaces':{}},'ingress':["
		     "{'action':'Accept',"
		     "'protocols':[{'tcp':{'destinationPort':{'number':1}}}]," FROM_WEB "},"
		     "{'action':'Deny'," FROM_WEB "}]"));
	CHECK(reaches(OTHER_WEB, DB, 1) && !reaches(OTHER_WEB, DB, 80));
	CHECK(!reaches(NEW, DB, 1) && !reaches(NEW, DB, 80));
	put_local(NEW, "b", "'app':'db'", "");
	CHECK(reaches(NEW, DB, 80));
	put_local(NEW, "b", NULL, "");
	CHECK(!reaches(NEW, DB, 80));
	put_local(NEW, "a", NULL, "");
	CHECK(reaches(NEW, DB, 80));
}
