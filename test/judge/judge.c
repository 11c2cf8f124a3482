/* SPDX-License-Identifier: Apache-2.0 */
/*
 * judge < world.json: prints "allow" or "deny" for each flow, by core/acl/acl and its decoder
 * alone.
 *
 *	{"namespaces": [...], "pods": [...], "policies": [...],
 *	 "flows": [{"from": "ns/pod", "to": "ns/pod or address", "protocol": "TCP", "port": 80}]}
 *
 * Objects are as the API server sends them. A pod's address is its status.podIP, which must be
 * IPv4. All pods run on one node, and the program fails if that node's filter disagrees.
 */
#include <cjson/cJSON.h>
#include <stdio.h>

#include "base/text.h"
#include "base/vec.h"
#include "core/acl/private.h"
#include "wire/k8s/objects.h"
#include "wire/util/json.h"

struct court {
	struct arena arena;
	struct policies *policies;
	cJSON *addresses; /* by "ns/pod" */
};

static _Noreturn void give_up(const char *what, const char *why)
{
	fprintf(stderr, "judge: %s: %s\n", what, why);
	exit(2);
}

static cJSON *read_world(void)
{
	char *text = NULL;
	size_t len = 0, cap = 0, got;
	cJSON *world;

	do {
		text = vec_reserve(text, &cap, len + 4096, 1);
		got = fread(text + len, 1, cap - len, stdin);
		len += got;
	} while (got > 0);
	world = cJSON_ParseWithLength(text, len);
	free(text);
	if (!cJSON_IsObject(world))
		give_up("standard input", "expected a JSON object");
	return world;
}

static const char *text_in(const cJSON *object, const char *name, const char *otherwise)
{
	const char *text = cJSON_GetStringValue(json_member(object, name));

	return text ? text : otherwise;
}

/* The items of the API server's lists have no `kind`. */
static struct object decode(struct court *court, const cJSON *item, const char *kind)
{
	cJSON *copy = cJSON_Duplicate(item, true);
	struct object object;
	struct err err;

	cJSON_AddStringToObject(copy, "kind", kind);
	if (!objects_decode(bytes_of(json_print(copy, &court->arena)), false, &court->arena,
			    &object, &err))
		give_up(kind, err.text);
	return object;
}

static void add_pod(struct court *court, const cJSON *item, uint32_t number)
{
	struct object pod = decode(court, item, "Pod");
	const char *own = text_in(json_member(item, "status"), "podIP", NULL);
	struct local_pod local = { .host_if = arena_printf(&court->arena, "pod%u", number),
				   .ip = own ? pod.pod.ip : 0xf0000001 + number,
				   .ns = pod.ns };

	cJSON_AddStringToObject(court->addresses,
				arena_printf(&court->arena, "%s/%s", pod.ns, pod.name),
				own ? own : text_ip4(TEXT_BUF(IP4), local.ip));
	if (local.ip == 0 || cJSON_IsTrue(json_member(json_member(item, "spec"), "hostNetwork")))
		return;
	if (pod.pod.identity)
		local.identity = identity_hold(court->policies,
					       identity_pack(pod.pod.identity, &court->arena));
	acl_set_local(court->policies, &local);
	identity_release(court->policies, local.identity);
}

static void add_objects(struct court *court, const cJSON *list, const char *kind)
{
	const cJSON *item;

	cJSON_ArrayForEach(item, list)
	{
		struct object object = decode(court, item, kind);

		(void)acl_put(court->policies, &object);
	}
}

static struct ip address_of(const struct court *court, const char *end)
{
	struct endpoint at = { 0 };
	struct err err;

	if (text_parse_endpoint(text_in(court->addresses, end, end), 1, at.ip, &at.ip_len, &at.port,
				&err) < 0)
		give_up(end, "expected a pod of this world or an address");
	return endpoint_ip(&at);
}

static struct flow read_flow(const struct court *court, const cJSON *item)
{
	static const char *const names[] = { [PROTOCOL_ICMP] = "ICMP",
					     [PROTOCOL_TCP] = "TCP",
					     [PROTOCOL_UDP] = "UDP",
					     [PROTOCOL_SCTP] = "SCTP" };
	const char *protocol = text_in(item, "protocol", "TCP");
	const cJSON *port = json_member(item, "port");
	struct flow flow = { .from = address_of(court, text_in(item, "from", "")),
			     .to = address_of(court, text_in(item, "to", "")),
			     .port = port ? (uint16_t)port->valueint : 0 };

	while (!names[flow.protocol] || strcmp(names[flow.protocol], protocol) != 0)
		if (flow.protocol++ == PROTOCOL_SCTP)
			give_up(protocol, "expected TCP, UDP, SCTP or ICMP");
	return flow;
}

int main(void)
{
	struct court court = { .policies = acl_new(), .addresses = cJSON_CreateObject() };
	cJSON *world = read_world();
	const cJSON *pods = json_member(world, "pods"), *flows = json_member(world, "flows"), *item;
	struct filter filter;
	uint32_t number = 0;

	arena_init(&court.arena, ARENA_UNLIMITED);
	acl_set_range(court.policies, (struct prefix){ UINT32_MAX, 32 }, (struct prefix48){ 0 });
	add_objects(&court, json_member(world, "namespaces"), "Namespace");
	add_objects(&court, json_member(world, "policies"), "NetworkPolicy");
	cJSON_ArrayForEach(item, pods) add_pod(&court, item, number++);
	acl_export(court.policies, &court.arena, &filter);
	cJSON_ArrayForEach(item, flows)
	{
		struct flow flow = read_flow(&court, item);
		struct evaluation evaluation;
		bool refused = !ip_eq(&flow.from, &flow.to) &&
			       (acl_refuse(court.policies, &flow, EGRESS) ||
				acl_refuse(court.policies, &flow, INGRESS));

		acl_evaluate(court.policies, &flow, false, &court.arena, &evaluation);
		if (evaluation.allowed == refused)
			give_up(cJSON_PrintUnformatted(item),
				"the filter disagrees with the judge");
		puts(evaluation.allowed ? "allow" : "deny");
	}
	cJSON_Delete(world);
	cJSON_Delete(court.addresses);
	acl_free(court.policies);
	arena_done(&court.arena);
	return 0;
}
