/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/acl_world.h"

struct arena arena;
struct policies *policies;
struct filter filter;

static void end_world(void)
{
	acl_free(policies);
	policies = NULL;
	arena_done(&arena);
}

void begin_world(void)
{
	if (policies)
		end_world();
	else
		atexit(end_world); /* LeakSanitizer then sees what acl_free() forgets */
	arena_init(&arena, ARENA_UNLIMITED);
	policies = acl_new();
	acl_set_range(policies, RANGE, PREFIX6);
	for (uint32_t block = 0; block < 1024; block++)
		acl_set_known(policies, POD(block * BLOCK_SIZE), true);
}

static struct object object_of(char *json)
{
	struct object object;
	struct err err;

	for (char *at = json; *at; at++)
		*at = *at == '\'' ? '"' : *at;
	REQUIRE(objects_decode(bytes_of(json), false, &arena, &object, &err));
	return object;
}

struct object policy_of(const char *ns, const char *name, const char *spec)
{
	return object_of(TEXT(
		"{'kind':'NetworkPolicy','metadata':{'namespace':'%s','name':'%s'},'spec':{%s}}",
		ns, name, spec));
}

struct object cluster_policy_of(const char *name, const char *spec)
{
	return object_of(
		TEXT("{'kind':'ClusterNetworkPolicy','metadata':{'name':'%s'},'spec':{%s}}", name,
		     spec));
}

struct object namespace_of(const char *name, const char *labels)
{
	return object_of(
		TEXT("{'kind':'Namespace','metadata':{'name':'%s','labels':{%s}}}", name, labels));
}

struct bytes packed_identity(const char *ns, const char *labels, const char *ports)
{
	struct object pod =
		object_of(TEXT("{'kind':'Pod','metadata':{'namespace':'%s','name':'p','uid':'u',"
			       "'labels':{%s}},'spec':{'containers':[{'ports':[%s]}]}}",
			       ns, labels, ports));

	REQUIRE(pod.pod.identity);
	return identity_pack(pod.pod.identity, &arena);
}

void put_object(struct object object)
{
	CHECK_STR(object.trouble, "");
	CHECK(acl_put(policies, &object));
}

void put_policy(const char *ns, const char *name, const char *spec)
{
	put_object(policy_of(ns, name, spec));
}

void delete_policy(const char *ns, const char *name)
{
	put_object((struct object){ OBJECT_POLICY, ns, name, .gone = true, .trouble = "" });
}

void put_local(uint32_t n, const char *ns, const char *labels, const char *ports)
{
	struct local_pod pod = {
		TEXT("we%u", n), POD(n), ns,
		labels ? identity_hold(policies, packed_identity(ns, labels, ports)) : NULL
	};

	acl_set_local(policies, &pod);
	identity_release(policies, pod.identity);
}

void put_remotes(uint32_t first, uint32_t n, const char *ns, const char *labels)
{
	const struct held_identity *kind = identity_hold(policies, packed_identity(ns, labels, ""));

	for (uint32_t i = 0; i < n; i++)
		acl_set_remote(policies, POD(first + i), kind);
	identity_release(policies, kind);
}

struct ip parse_address(const char *text)
{
	struct endpoint at = { 0 };
	struct err err;

	REQUIRE(text_parse_endpoint(text, 1, at.ip, &at.ip_len, &at.port, &err) == 0);
	return endpoint_ip(&at);
}

struct ip pod4(uint32_t n)
{
	return ip_from4(POD(n));
}

struct ip pod6(uint32_t n)
{
	return ip6_of(PREFIX6, RANGE, POD(n));
}

void export_filter(void)
{
	acl_export(policies, &arena, &filter);
}

struct evaluation evaluate_flow(struct flow flow)
{
	struct evaluation evaluation;

	acl_evaluate(policies, &flow, false, &arena, &evaluation);
	return evaluation;
}

bool chains_refuse(struct flow flow)
{
	return !ip_eq(&flow.from, &flow.to) &&
	       (acl_refuse(policies, &flow, EGRESS) || acl_refuse(policies, &flow, INGRESS));
}

bool allows(struct ip from, struct ip to, uint8_t protocol, uint16_t port)
{
	struct flow flow = { from, to, protocol, port };
	bool allowed = evaluate_flow(flow).allowed;

	export_filter();
	CHECK(chains_refuse(flow) != allowed);
	return allowed;
}

bool reaches(uint32_t from, uint32_t to, uint16_t port)
{
	return allows(pod4(from), pod4(to), PROTOCOL_TCP, port);
}

struct filter_chain chain_of(uint32_t n, enum direction direction)
{
	struct filter_chain chain = { 0 };
	struct filter_pod pod;

	export_filter();
	REQUIRE(filter.pod(filter.state, TEXT("we%u", n), &pod));
	(void)filter.chain(filter.state, pod.chains[direction], &chain);
	return chain;
}
