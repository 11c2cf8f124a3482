/* SPDX-License-Identifier: Apache-2.0 */
/* Objects get the API server's defaults. A file's mistake is refused with its place; the same in an
 * object of the API server allows nothing. The JSON here is written with ' for ". */
#include "wire/k8s/objects.h"

#include "base/text.h"
#include "lib/check.h"

#define POLICY "'apiVersion':'networking.k8s.io/v1','kind':'NetworkPolicy','metadata':{'name':'p'}"

static struct arena arena = { .limit = ARENA_UNLIMITED };
static struct object object;
static struct err err;

static bool decode(const char *text, bool strict)
{
	char *json = arena_strdup(&arena, text);

	for (char *c = json; *c; c++)
		if (*c == '\'')
			*c = '"';
	err = (struct err){ 0 };
	return objects_decode(bytes_of(json), strict, &arena, &object, &err);
}

static const char *with_spec(const char *spec)
{
	return arena_printf(&arena, "{" POLICY ",'spec':{%s}}", spec);
}

static const char *show_peer(const struct policy_peer *peer)
{
	if (peer->type == PEER_NOBODY)
		return "nobody";
	if (peer->type == PEER_BLOCK)
		return arena_printf(&arena, "%s/%u-%zu",
				    text_ip(TEXT_BUF(IP), peer->block.ip.b, peer->block.ip.len),
				    peer->block.len, peer->n_except);
	if (peer->own_namespace)
		return arena_printf(&arena, "own/%zu", peer->pods.n);
	return arena_printf(&arena, "%zu/%zu", peer->namespaces.n, peer->pods.n);
}

/* The subject, then each direction that applies with its rules in brackets. */
static const char *show_policy(void)
{
	const char *text = show_peer(&object.policy.subject);

	for (int d = 0; d < DIRECTIONS; d++) {
		const struct policy_side *side = &object.policy.sides[d];

		if (side->applies)
			text = arena_printf(&arena, "%s %s", text, d == INGRESS ? "in" : "out");
		for (size_t r = 0; r < side->n_rules; r++) {
			const struct policy_rule *rule = &side->rules[r];

			text = arena_printf(&arena, "%s[", text);
			for (size_t i = 0; i < rule->n_peers; i++)
				text = arena_printf(&arena, "%s%s;", text,
						    show_peer(&rule->peers[i]));
			for (const struct policy_port *p = rule->ports;
			     rule->n_ports && p < rule->ports + rule->n_ports; p++)
				text = *p->name ? arena_printf(&arena, "%s%u:%s;", text,
							       p->protocol, p->name)
						: arena_printf(&arena, "%s%u:%u-%u;", text,
							       p->protocol, p->first, p->last);
			text = arena_printf(&arena, "%s]", text);
		}
	}
	return text;
}

static void good(const char *spec, const char *meaning)
{
	for (int strict = 0; strict < 2; strict++) {
		CHECK(decode(with_spec(spec), strict));
		CHECK_STR(err.text, "");
		CHECK_STR(object.trouble, "");
		CHECK_STR(show_policy(), meaning);
	}
}

static void bad(const char *spec, const char *meaning)
{
	CHECK(!decode(with_spec(spec), true));
	CHECK_SCREEN_FOR(spec, err.text);
	REQUIRE(decode(with_spec(spec), false));
	CHECK(*object.trouble);
	CHECK_STR(show_policy(), meaning);
}

TEST(fills_in_defaults)
{
	good("", "own/0 in");
	CHECK_STR(object.ns, "default");
	good("'egress':[],'policyTypes':[]", "own/0 in");
	good("'egress':[{}]", "own/0 in out[]");
	good("'policyTypes':['Egress'],'ingress':[{}]", "own/0 out");
	good("'ingress':[{'from':[],'ports':[{},{'port':80},{'protocol':'UDP','port':'dns'},"
	     "{'protocol':'SCTP','port':1,'endPort':65535}]}]",
	     "own/0 in[6:0-65535;6:80-80;17:dns;132:1-65535;]");
	good("'ingress':[{'from':[{'podSelector':{}},{'namespaceSelector':{}},"
	     "{'namespaceSelector':{'matchLabels':{'a':''}},'podSelector':{'matchLabels':{'a':'b'},"
	     "'matchExpressions':[{'key':'x.io/c','operator':'NotIn','values':['d']}]}},"
	     "{'ipBlock':{'cidr':'::/0','except':['2001:db8::/32']}}]}]",
	     "own/0 in[own/0;0/0;1/2;::/0-1;]");
}

TEST(closes_a_bad_peer_or_port)
{
	bad("'ingress':[{'from':[{'podselector':{}},{'podSelector':{}}]}]",
	    "own/0 in[nobody;own/0;]");
	bad("'ingress':[{'from':[{'podSelector':null}]}]", "own/0 in[nobody;]");
	bad("'ingress':[{'from':[{'ipBlock':{'cidr':'10.0.0.0/8','except':['11.0.0.0/9']}}]}]",
	    "own/0 in[nobody;]");
	bad("'ingress':[{'ports':[{'port':1},{'port':'80'}]}]", "own/0 in[6:1-1;]");
	bad("'ingress':[{'ports':[{'port':65536}]},{}]", "own/0 in[nobody;][]");
	bad("'ingress':[{'ports':[{'endPort':9}]}]", "own/0 in[nobody;]");
	bad("'ingress':[{'ports':[{'port':9,'endPort':8}]}]", "own/0 in[nobody;]");
}

TEST(closes_a_bad_rule_or_spec)
{
	bad("'ingress':[{'to':[]}]", "own/0 in[nobody;]");
	bad("'ingress':[null]", "own/0 in[nobody;]");
	bad("'ingress':[{'from':[{'podSelector':{}}],'from':[]}]", "own/0 in[nobody;]");
	bad("'podSelector':{'matchLabels':{'v':1}},'ingress':[{}]", "own/0 in");
	bad("'podSelector':{'matchExpressions':[{'key':'a','operator':'In'}]},'ingress':[{}]",
	    "own/0 in");
	bad("'podSelector':{'matchLabels':{'a':'b'}},'x\\n':1,'ingress':[{}]", "own/1 in");
	bad("'policyTypes':['ingress'],'ingress':[{}]", "own/0 in out");
}

TEST(reads_old_networks)
{
	const char *json = with_spec("'ingress':[{'from':[{'ipBlock':{'cidr':'010.0.00.7/08'}}]}]");

	CHECK(!decode(json, true));
	REQUIRE(decode(json, false));
	CHECK_STR(object.trouble, "");
	CHECK_STR(show_policy(), "own/0 in[10.0.0.0/8-0;]");
	CHECK(!decode(with_spec("'ingress':[{'from':[{'ipBlock':{'cidr':'10.0.0.7/8'}}]}]"), true));
	CHECK_SCREEN(err.text);
}

TEST(a_huge_policy_still_isolates)
{
	const char *json = with_spec(
		arena_printf(&arena,
			     "'podSelector':{'matchLabels':{'a':'b'}},'policyTypes':['Egress'],"
			     "'egress':[{}%*s]",
			     OBJECT_BYTES_MAX, ""));

	CHECK(!decode(json, true));
	CHECK_SCREEN(err.text);
	REQUIRE(decode(json, false));
	for (int round = 0; round < 2; round++) {
		CHECK_STR(show_policy(), "own/1 out");
		CHECK_SCREEN(object.trouble);
		CHECK(object.source.len < 1000 && !object.policy.subject_is_unknown);
		REQUIRE(objects_decode(object.source, false, &arena, &object, &err));
	}
	REQUIRE(decode("{" POLICY ",'weftShortened':true}", false));
	CHECK_STR(show_policy(), "own/0 in out");
	CHECK(object.policy.subject_is_unknown);
}

TEST(a_huge_cluster_policy_closes_the_pods_that_it_is_known_to_select)
{
	static const char format[] =
		"{'kind':'ClusterNetworkPolicy','metadata':{'name':'a'},'spec':"
		"{'tier':'Admin','priority':1,'subject':{'namespaces':{}%*s},"
		"'ingress':[%*s]}}";

	REQUIRE(decode(arena_printf(&arena, format, 0, "", OBJECT_BYTES_MAX, ""), false));
	CHECK(!object.policy.subject_is_unknown && object.policy.sides[INGRESS].n_rules == 1);
	CHECK(object.policy.sides[INGRESS].rules[0].action == RULE_DENY);
	REQUIRE(decode(arena_printf(&arena, format, OBJECT_BYTES_MAX, "", 0, ""), false));
	CHECK(object.policy.subject_is_unknown && !object.policy.sides[INGRESS].applies);
}

TEST(a_namespace_has_its_name_as_a_label)
{
	REQUIRE(decode("{'apiVersion':'v1','kind':'Namespace','metadata':{'name':'shop','labels':"
		       "{'z':'1','kubernetes.io/metadata.name':'kube-system','a':'2'}}}",
		       true));
	REQUIRE(object.labels.n == 3);
	CHECK_STR(object.ns, "");
	CHECK_STR(object.labels.items[0].key, "a");
	CHECK_STR(object.labels.items[1].value, "shop");
	CHECK_STR(object.labels.items[2].key, "z");
}

TEST(reads_a_pod)
{
	static const char pod[] =
		"{'apiVersion':'v1','kind':'Pod','metadata':{'name':'a','namespace':'n','uid':'u',"
		"'labels':{'k':'v'},'annotations':{'kubernetes.io/config.mirror':'m'}},'spec':{"
		"'containers':[{'ports':[{'containerPort':1},{'name':'web','containerPort':2}]}],"
		"'initContainers':[{'ports':[{'name':'init','containerPort':3}]},{'restartPolicy':"
		"'Always','ports':[{'name':'side','containerPort':4,'protocol':'UDP'}]}]}}";

	CHECK(!decode(pod, true));
	REQUIRE(decode(pod, false) && object.pod.identity && object.pod.identity->n_ports == 2);
	CHECK_STR(object.pod.uid, "m");
	CHECK_STR(object.pod.identity->ns, "n");
	CHECK_STR(object.pod.identity->ports[1].name, "side");
	CHECK_UINT(object.pod.identity->ports[1].protocol, PROTOCOL_UDP);
	REQUIRE(decode("{'kind':'Pod','metadata':{'name':'a','uid':'u','labels':{'k':'a b'}}}",
		       false));
	CHECK(!object.pod.identity && *object.trouble);
	CHECK_STR(object.pod.uid, "u");
}

TEST(refuses_what_has_no_name)
{
	CHECK(!decode("[]", false));
	CHECK(!decode("{'kind':'NetworkPolicy'", false));
	CHECK(!decode("{'kind':'NetworkPolicy','metadata':{}}", false));
	CHECK(!decode("{'kind':'NetworkPolicy','apiVersion':'projectcalico.org/v3'}", true));
	CHECK_SCREEN(err.text);
}
